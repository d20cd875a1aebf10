//! Tests the errors and warnings about connection settings.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_loader::validate::{caveats, connection_hazards};

use super::load;

fn fields(api: &str, upstreams: &str, workload: &str) -> String {
    format!(
        r#"duration: "1s",
        services: {{
            "api": (endpoints: {{ "get": [Sleep("1ms")] }}, {api}),
            "web": (upstreams: {{ {upstreams} }}, endpoints: {{ "get": [Call(to: "api/get")] }}),
        }},
        workloads: {{ "users": (to: "web/get", rate: "1/s", {workload}) }}"#
    )
}

#[test]
fn settings_without_an_effect_are_rejected() {
    let cases = [
        (r#"server: (idle_timeout: "5s")"#, "", "", "no caller keeps connections to api"),
        ("server: (max_streams: 5)", r#""api": ()"#, "", "no caller of api uses HTTP/2"),
        (r#"server: (max_age_grace: "5s")"#, r#""api": ()"#, "", "requires `max_age`"),
        ("proxy: (maxconn: 5)", r#""api": ()"#, "", "has a proxy that queues requests"),
        ("", r#""apy": ()"#, "", "unknown service"),
        ("", r#""web": ()"#, "", "web does not call web"),
        ("", r#""api": (clients: 2)"#, "", "applies only to workloads"),
        ("", r#""api": (protocol: Grpc, keepalive: 2)"#, "", "applies only to `protocol: Http1`"),
        ("", r#""api": (ping: ())"#, "", "requires `protocol: Http2`"),
        ("", r#""api": (max_connections: 0)"#, "", "must be at least `min_connections`"),
        ("", "", "connection: ()", "how many client processes"),
    ];
    for (api, upstreams, workload, expected) in cases {
        let source = Source::new("test", format!("Scenario(name: \"test\", {})", fields(api, upstreams, workload)));
        let errors = gameday_analysis::parse(&source, Path::new(".")).expect_err(expected).render(false);
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn check_warns_of_the_keep_alive_race_and_of_a_zero_latency_network_that_hides_it() {
    let warnings = |network: &str, client: &str| {
        let fields = fields(r#"server: (idle_timeout: "5s")"#, &format!(r#""api": ({client})"#), "");
        let problems = connection_hazards(&load(&format!("{network} {fields}")).scenario);
        problems.iter().map(|problem| problem.code.to_string()).collect::<Vec<_>>().join(" ")
    };
    for client in ["", r#"idle_timeout: "5s""#, r#"idle_timeout: "60s", balancing: L7"#] {
        assert_eq!(warnings("network: (),", client), "W019");
        assert_eq!(warnings("", client), "W019 W021");
        assert_eq!(warnings(r#"network: (same_zone: "0s", same_region: "0s"),"#, client), "W019 W021");
    }
    for client in [r#"idle_timeout: "4s""#, "keepalive: 0", "protocol: Grpc"] {
        assert_eq!(warnings("", client), "");
    }
}

#[test]
fn check_warns_of_a_balancer_that_a_caller_bypasses() {
    let warnings = |client| connection_hazards(&load(&fields("health: ()", client, "")).scenario).len();
    assert_eq!((warnings(r#""api": (resolve: AtStart)"#), warnings(r#""api": ()"#)), (1, 0));
}

#[test]
fn validation_warns_if_the_run_cannot_reproduce_a_keep_alive_race_or_stale_canary_addresses() {
    let paths = |more: &str, api: &str, client: &str| {
        let loaded = load(&format!("{more} {}", fields(api, &format!(r#""api": ({client})"#), "")));
        caveats(&loaded.scenario, &loaded.inputs).into_iter().map(|problem| problem.path).collect::<Vec<_>>()
    };
    let racing = r#"server: (idle_timeout: "5s")"#;
    assert_eq!(
        paths("", racing, ""),
        ["services.api.server.idle_timeout"; 2],
        "the race, and that it is not simulated"
    );
    assert_eq!(paths("network: (),", racing, ""), ["services.api.server.idle_timeout"]);
    assert!(paths("", racing, "max_requests: 1").is_empty());
    let canary = r#"releases: [(service: "api", when: At("0s"), version: (name: "v2"),
        rollout: Canary(steps: [SetWeight(10), Pause("5min")]))],"#;
    assert_eq!(paths(canary, "", "balancing: L7, resolve: AtStart"), ["services.web.upstreams.api.resolve"]);
    assert!(paths(canary, "", "balancing: L7").is_empty());
}

#[test]
fn no_keep_alive_race_warning_if_pooled_connections_expire_before_the_server_timeout() {
    let warnings = |idle_timeout: &str| {
        let loaded = load(&format!(
            r#"duration: "1s", network: (), components: {{ "up": Pool(to: "api", max: 2, lifetime: "30min") }},
            services: {{
                "api": (server: (idle_timeout: "{idle_timeout}"), endpoints: {{ "get": [Sleep("1ms")] }}),
                "web": (endpoints: {{ "get": [Use(of: "up", steps: [Call(to: "api/get")])] }}),
            }},
            workloads: {{ "users": (to: "web/get", rate: "1/s") }}"#
        ));
        connection_hazards(&loaded.scenario).len()
    };
    assert_eq!((warnings("10min"), warnings("8h")), (1, 0));
}

#[test]
fn settings_for_calls_that_always_use_a_pool_are_rejected() {
    let parse = |more: &str| {
        let text = format!(
            r#"Scenario(name: "test", duration: "1s", components: {{ "up": Pool(to: "api", max: 2) }},
            services: {{
                "api": (endpoints: {{ "get": [Sleep("1ms")] }}),
                "web": (upstreams: {{ "api": (protocol: Grpc) }},
                    endpoints: {{ "get": [Use(of: "up", steps: [Call(to: "api/get")]), {more}] }}),
            }},
            workloads: {{ "users": (to: "web/get", rate: "1/s") }})"#
        );
        gameday_analysis::parse(&Source::new("test", text), Path::new(".")).err().map(|errors| errors.render(false))
    };
    assert!(parse("").is_some_and(|errors| errors.contains("web calls api only through a pool")));
    assert_eq!(parse(r#"Call(to: "api/get")"#), None);
}
