//! Tests when nginx learns new addresses, and how long it tries to connect to old ones.

use super::{COMPOSE, assert_has, error_rate, errors, metric, reported, run};
use crate::support::{Imported, import};

const RELEASE: &str = r#"releases=[(service: "alpha", when: At("10s"), version: (name: "v2"))]"#;
const DELETE_ONE: &str = r#"faults=[(what: DeletePods, target: (service: "alpha", pod: 0), when: At("10s"))]"#;

fn replicated(conf: &str) -> Imported {
    let compose = COMPOSE.replace("alpha: {", "alpha: { deploy: { replicas: 3 },");
    let imported = import(&[("compose.yaml", &compose), ("nginx.conf", conf)]);
    assert_eq!(reported(&imported), []);
    assert_eq!(gameday_loader::validate::connection_hazards(&imported.load(&[]).scenario), []);
    imported
}

fn pool(outer: &str, server: &str) -> Imported {
    replicated(&format!(
        "{outer} upstream pool {{ zone pool 64k; server alpha {server}; }}
        server {{ location / {{ proxy_pass http://pool; proxy_connect_timeout 1s; }} }}"
    ))
}

#[test]
fn nginx_finds_the_containers_of_a_release_only_with_resolve() {
    let release = |imported| errors(imported, &[RELEASE, "duration=10min"]);
    let (once, again) = (pool("", ""), pool("resolver 127.0.0.11 valid=5s;", "resolve"));
    assert_has(&once, "resolve: AtStart");
    assert_has(&again, r#"resolve: Every("5s")"#);
    assert_has(&pool("resolver 127.0.0.11;", "resolve"), r#"resolve: Every("10min")"#);
    assert!(release(&once) > 90.0 && release(&again) < 2.0, "{} and {}", release(&once), release(&again));
}

#[test]
fn nginx_ejects_the_address_of_a_container_that_is_gone() {
    for (server, is_ejected) in [("", true), ("max_fails=0", false)] {
        let results = run(&pool("", server), &[DELETE_ONE, "duration=10min"]);
        assert_eq!(error_rate(&results), 0.0);
        assert_eq!(metric(&results, "latency.p95") < 1_000.0, is_ejected, "{server}");
    }
}

#[test]
fn each_location_has_its_own_connect_timeout() {
    let imported = replicated(
        "upstream pool { server alpha max_fails=0; }
        server { location /health { proxy_pass http://pool; proxy_connect_timeout 4s; }
                 location / { proxy_pass http://pool; proxy_connect_timeout 1s; } }",
    );
    assert_has(&imported, r#"ConnectTimeout(after: "4s")"#);
    for (endpoint, milliseconds) in [("request", 1_000.0), ("health", 4_000.0)] {
        let to = format!(r#"workloads.customers.to="nginx/{endpoint}""#);
        let slow = metric(&run(&imported, &[&to, DELETE_ONE, "duration=5min"]), "latency.p95");
        assert!((slow / milliseconds - 1.0).abs() < 0.02, "{endpoint}: {slow}");
    }
}

#[test]
fn a_name_in_a_variable_needs_a_resolver() {
    let conf = |resolver| {
        format!("events {{}} http {{ {resolver} server {{ location / {{ proxy_pass http://alpha$uri; }} }} }}")
    };
    assert_eq!(reported(&super::composed(&conf(""))), [(1, "proxy_pass")]);
    assert_eq!(reported(&super::composed(&conf("resolver 127.0.0.11;"))), []);
}

#[test]
fn a_short_read_timeout_does_not_end_the_wait_for_a_stale_address() {
    let imported = replicated(
        "upstream pool { server alpha max_fails=0; }
        server { location / { proxy_pass http://pool; proxy_connect_timeout 3s; proxy_read_timeout 200ms; } }",
    );
    let slow = metric(&run(&imported, &[DELETE_ONE, "duration=5min"]), "latency.p95");
    assert!((2_950.0..3_050.0).contains(&slow), "{slow}");
}

#[test]
fn resolve_needs_a_zone() {
    let conf =
        "resolver 127.0.0.11; upstream a { server alpha resolve; } server { location / { proxy_pass http://a; } }";
    assert_eq!(reported(&super::composed(conf)), [(1, "server")]);
}
