//! Tests how regional routing and startup dependencies determine the impact and duration of large outages.

use sim_core::results::Results;

/// European clients send 100 req/s to the nearer of two regions, which is down for six minutes.
fn region_lost(balancer: &str) -> Results {
    crate::helpers::run(format!(
        r#"Scenario(
            name: "region", duration: "12min",
            regions: {{ "us-east": (city: "new-york"), "europe": (city: "frankfurt") }},
            services: {{ "shop": (
                groups: [(region: "us-east", replicas: 4), (region: "europe", replicas: 4)],
                balancer: {balancer}, endpoints: {{ "buy": [Work("5ms")] }},
            ) }},
            workloads: {{ "europeans": (from: "europe", to: "shop/buy", rate: "100/s", policies: [Timeout("1s")]) }},
            faults: [(what: LoseRegion, target: (region: "europe"), when: At("2min"), lasts: "6min")],
        )"#
    ))
}

#[test]
fn requests_fail_until_routing_leaves_a_lost_region() {
    for (balancer, seconds) in [
        ("Anycast()", 10.0),
        // The lost nodes are detected after 45 s, and balancers are updated one second later.
        ("Geographic()", 46.0),
        // Failover takes 84.6 s for the health checks, plus half of the mean DNS TTL. The TTL is 60 s, or 300 s for 9%
        // of clients.
        ("GeoDns()", 125.4),
        ("GeoDns(request_interval: \"10s\", extended: \"0%\")", 58.2),
    ] {
        let failed = crate::helpers::value(&region_lost(balancer), "workload", "europeans", "failed");
        crate::helpers::near(failed, 100.0 * seconds, 0.06);
    }
}

/// All nodes lose power, which returns at 1 min 30 s.
const POWER_CUT: &str = r#"(what: LoseNodes, target: (count: 12), when: At("1min"), lasts: "30s")"#;

/// Runs a web server, an API and a database, each of which depends on the next. Returns the seconds from the return of
/// power, at 1 min 30 s, to the last failed request.
fn recovery_seconds(needs: impl Fn(&str) -> String, faults: &str) -> f64 {
    let web = needs("api");
    let api = needs("db");
    let results = crate::helpers::run(format!(
        r#"Scenario(
            name: "power", duration: "10min", sample_every: "1s",
            services: {{
                "web": (replicas: 5, pod: (startup: "4s", {web}), endpoints: {{ "get": [Call(to: "api")] }}),
                "api": (replicas: 5, pod: (startup: "5s", {api}), endpoints: {{ "ask": [Call(to: "db")] }}),
                "db": (replicas: 2, pod: (startup: "1min"), endpoints: {{ "read": [Work("1ms")] }}),
            }},
            workloads: {{ "crowd": (to: "web", rate: "100/s") }},
            faults: [{faults}],
        )"#
    ));
    let traffic = results.series.iter().find(|series| series.name == "traffic").expect("traffic is a series");
    let crowd = traffic.groups.iter().find(|group| group.subject == "crowd").expect("the crowd has a group");
    let failed = traffic.columns.iter().position(|column| column.name == "failed").expect("failures are a column");
    let last = crowd.t_s.iter().zip(&crowd.values[failed]).rfind(|(_, failed)| **failed > 0.0);
    last.expect("requests fail during the power loss").0 - 90.0
}

#[test]
fn startup_dependencies_prolong_recovery_from_a_total_outage() {
    // Without startup dependencies, recovery takes only the minute that the database needs to start.
    crate::helpers::near(recovery_seconds(|_| String::new(), POWER_CUT), 60.0, 0.05);
    // Times count from the return of power. The API exits at 5, 20 and 45 s, backs off for 40 s, and reaches the
    // database at 90 s. The web server exits again at 86 s, just before that, and so backs off for another 80 s.
    crate::helpers::near(recovery_seconds(|of| format!("needs: [\"{of}\"]"), POWER_CUT), 170.0, 0.05);
    // A service that waits for its dependency instead of exiting recovers as early as possible.
    crate::helpers::near(recovery_seconds(|of| format!("needs: [\"{of}\"], waits: true"), POWER_CUT), 71.0, 0.05);
    // A circular dependency never recovers.
    let circle = |of: &str| format!("needs: [\"{}\"]", if of == "db" { "web" } else { of });
    crate::helpers::near(recovery_seconds(circle, POWER_CUT), 510.0, 0.01);
}

#[test]
fn a_pod_partitioned_from_its_dependency_cannot_start() {
    // The web server crashes at 60 s, and exits at 64, 78 and 102 s. By its next start, at 142 s, the partition has
    // healed.
    let cut = r#"
        (what: Partition, from: (service: "web"), target: (service: "api"), when: At("50s"), lasts: "70s"),
        (what: Crash, target: (service: "web", count: 5), when: At("1min")),
    "#;
    crate::helpers::near(recovery_seconds(|of| format!("needs: [\"{of}\"]"), cut), 56.0, 0.05);
}
