//! Errors and warnings about connection settings.

use std::path::Path;

use scenarios::text::Source;
use scenarios::validate::connection_hazards;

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
        let errors = scenarios::parse(&source, Path::new(".")).expect_err(expected).render(false);
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn check_warns_of_the_race_and_of_a_network_that_hides_it() {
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
