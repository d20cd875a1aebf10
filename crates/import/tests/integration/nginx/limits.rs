//! Tests the import of nginx's request limits, connection limits and caches.

use super::{APP, COMPOSE, assert_has, assert_near, compact, error_rate, errors, http, location, reported, run, slow};
use crate::support::import;

const EACH: &str = "limit_req_zone $binary_remote_addr zone=each:1m rate=100r/s;";
const ALL: &str = "limit_req_zone $server_name zone=all:1m rate=2r/s;";

/// Asserts that about 83% of requests were rejected. At 10 req/s, a limit of 2 req/s with no burst admits one request
/// every 0.6 s on average.
#[track_caller]
fn assert_limited(percent: f64) {
    assert_near(percent, 83.0, 3.0);
}

#[test]
fn nginx_is_limited_by_its_connections_and_not_by_workers() {
    let [workers, sleep] = slow("app", "200ms");
    let rate = "workloads.customers.rate=100/s";
    assert_eq!(errors(&location("", ""), &[&workers, &sleep, rate, "duration=10s"]), 0.0);
    // Each request uses two of the 16 connections, so 8 can run at once. With an offered load of 20, Erlang's loss
    // formula gives 63% rejected.
    let small = format!(
        "events {{ worker_connections 16; }} http {{ {APP} server {{ location / {{ proxy_pass http://app; }} }} }}"
    );
    assert_near(errors(&import(&[("nginx.conf", &small)]), &[&workers, &sleep, rate, "duration=10s"]), 63.0, 5.0);
}

#[test]
fn all_limit_req_directives_in_a_location_apply() {
    let imported = location(&format!("{EACH} {ALL}"), "limit_req zone=each burst=100 nodelay; limit_req zone=all;");
    assert_limited(errors(&imported, &[]));
    assert_eq!(reported(&imported), []);
}

#[test]
fn limits_in_a_location_override_all_inherited_limits() {
    let outer = format!("{EACH} {ALL} limit_req zone=all;");
    assert_limited(errors(&location(&outer, ""), &[]));
    assert_eq!(errors(&location(&outer, "limit_req zone=each burst=5;"), &[]), 0.0);
}

#[test]
fn limit_zone_key_decides_whether_clients_share_a_limit() {
    let keyed = |key: &str| {
        let zone = format!("map $uri $one {{ default $host; }} limit_req_zone {key} zone=z:1m rate=2r/s;");
        errors(&location(&zone, "limit_req zone=z;"), &[])
    };
    ["$host", "$server_name", "everyone", "${scheme}$http_host", "$one"]
        .into_iter()
        .map(keyed)
        .for_each(assert_limited);
    for key in ["$binary_remote_addr", "$host$remote_addr", "$http_x_api_key", "''"] {
        assert!(keyed(key) < 2.0, "{key}");
    }
}

#[test]
fn limit_req_dry_run_rejects_no_requests() {
    let imported = location(ALL, "limit_req zone=all; limit_req_dry_run on;");
    assert_eq!((errors(&imported, &[]), reported(&imported)), (0.0, vec![]));
}

#[test]
fn limit_req_delay_is_imported_only_with_a_burst() {
    assert_has(
        &location(ALL, "limit_req zone=all burst=12 delay=8;"),
        r#"rate: "2/s", burst: 12, at_once: false, delay: 8"#,
    );
    assert_has(
        &location(&ALL.replace("2r/s", "30r/m"), "limit_req zone=all delay=8;"),
        r#""30/min", burst: 0, at_once: false)"#,
    );
}

#[test]
fn locations_and_services_using_one_limit_req_zone_share_its_rate_limit() {
    let locations = "location /a { proxy_pass http://app; } location /b { proxy_pass http://app; }";
    let imported = http(&format!("{APP} {ALL}\nserver {{ limit_req zone=all; {locations} }}"));
    let traffic = r#"workloads={"customers": (mix: {"nginx/a": 1, "nginx/b": 1}, rate: "10/s")}"#;
    assert_limited(errors(&imported, &[traffic]));
    assert_eq!(reported(&imported), [(4, "limit_req")]);
    let pool = format!(
        "{ALL} upstream pool {{ server alpha; server beta; }}
         server {{ location / {{ limit_req zone=all; proxy_pass http://pool; }} }}"
    );
    assert_limited(errors(&import(&[("compose.yaml", COMPOSE), ("nginx.conf", &pool)]), &[]));
}

#[test]
fn limit_conn_limits_concurrent_requests() {
    let [workers, sleep] = slow("app", "1s");
    let limited = |key: &str| location(&format!("limit_conn_zone {key} zone=open:1m;"), "limit_conn open 5;");
    // With 5 connections and an offered load of 10, Erlang's loss formula gives 56% rejected.
    assert_near(errors(&limited("$server_name"), &[&workers, &sleep]), 56.0, 6.0);
    let per_client = limited("$binary_remote_addr");
    assert_eq!(errors(&per_client, &[&workers, &sleep]), 0.0);
    assert_near(errors(&per_client, &[&workers, &sleep, "workloads.customers.keys=Uniform(keys: 1)"]), 56.0, 6.0);
}

#[test]
fn proxy_cache_hides_a_backend_outage_only_if_it_may_serve_stale_responses() {
    let cached =
        |more: &str| location("proxy_cache_path /cache keys_zone=pages:1m;", &format!("proxy_cache pages; {more}"));
    let outage = |more: &str| {
        let fault = r#"faults=[(what: Errors("100%"), target: (service: "app"), when: At("10s"))]"#;
        error_rate(&run(&cached(more), &["workloads.customers.keys=Uniform(keys: 5)", fault]))
    };
    let stale =
        "proxy_cache_valid 200 1s; proxy_cache_use_stale error timeout updating http_500 http_502 http_503 http_504;";
    assert_near(outage("proxy_cache_valid 200 1s;"), 65.0, 6.0);
    assert_eq!(outage(stale), 0.0);
    assert_eq!(reported(&cached(stale)), []);
    assert_has(
        &cached("proxy_cache_valid 10m; proxy_cache_lock on;"),
        r#"Cache(entries: 8192, ttl: "10min", coalesce: Lock(timeout: "5s"))"#,
    );
    // Without `proxy_cache_valid`, caching depends on response headers, so the cache is reported instead of modelled.
    assert!(!compact(&cached("")).contains("Cache("));
    assert_eq!(reported(&cached("")), [(4, "proxy_cache")]);
}
