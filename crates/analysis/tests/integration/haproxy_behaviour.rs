//! Tests proxy behaviour other than balancing. The expected values were measured on HAProxy 2.6 in front of ten
//! equivalent real servers.

use sim_core::results::Results;

use crate::helpers::{near, value};

/// Runs ten servers behind a proxy. Each is 1.7 ms away and processes one request at a time.
fn run(duration: &str, service: &str, workload: &str, more: &str) -> Results {
    crate::helpers::run(format!(
        r#"Scenario(
            name: "proxy", duration: "{duration}", replications: 1,
            regions: {{ "here": (city: None) }},
            network: (same_node: "1700us", same_zone: "1700us", same_region: "1700us", jitter: "0%"),
            services: {{
                "web": (
                    replicas: 10, workers: 1, {service},
                    endpoints: {{ "w": [Work(LogNormal(mean: "50ms", cv: 0.5))] }},
                ),
            }},
            workloads: {{ "crowd": (to: "web/w", {workload}) }},
            {more}
        )"#
    ))
}

#[test]
fn requests_queue_in_the_proxy_when_all_servers_are_at_maxconn() {
    let burst = r#"rate: Spike(base: "160/s", peak: "240/s", at: "50s", rise: "0s", hold: "20s", fall: "0s")"#;
    let run = |service: &str| run("2min", service, burst, "");
    for balancer in ["RoundRobin", "LeastConnections(ties: HaProxy)"] {
        let results = run(&format!(r#"balancer: {balancer}, proxy: (maxconn: 1, queue_timeout: "1s")"#));
        let of = |name: &str| value(&results, "workload", "crowd", name);
        // Real HAProxy gave a mean of 246 to 260 ms, a p95 of 1,045 to 1,046 ms, a p99 of 1,082 to 1,084 ms, and 3.3 to
        // 3.8% failures.
        near(of("latency.mean"), 253.0, 0.1);
        near(of("latency.p95"), 1_045.0, 0.03);
        near(of("latency.p99"), 1_083.0, 0.03);
        near(100.0 * of("failed") / of("requests"), 3.5, 0.2);
    }
    // With a queue at each server instead, p95 is 3.5 to 4 s and no request fails.
    let server_queues = run("balancer: LeastConnections(ties: HaProxy)");
    assert!(value(&server_queues, "workload", "crowd", "latency.p95") > 2_500.0);
}

#[test]
fn requests_to_a_dead_server_fail_until_detected_unless_redispatched() {
    let crash = r#"faults: [(what: Crash, target: (service: "web", pod: 0), when: At("30s"))]"#;
    let failed = |policies: &str, check: &str| {
        let service = format!(r#"pod: (startup: "30s"), proxy: (check: {check})"#);
        let workload = format!(r#"rate: "120/s", policies: [{policies}]"#);
        value(&run("90s", &service, &workload, crash), "workload", "crowd", "failed")
    };
    let retry =
        |more: &str| format!(r#"Retry(attempts: 4, first: "1s", factor: 1, jitter: None, on: [Refused], {more})"#);
    // Real HAProxy failed 57 and 59 requests without retries, 63 to 66 with three retries on the same server, and none
    // with redispatch. A dead server is detected after four to six seconds, and gets 12 req/s until then.
    for policies in [String::new(), retry("same_server: 3")] {
        let failed = failed(&policies, "()");
        assert!((44.0..76.0).contains(&failed), "{failed} with {policies}");
    }
    // Only the request that the server was processing when it crashed can fail.
    assert!(failed(&retry("same_server: 2, elsewhere: true"), "()") <= 1.0);
    assert!(failed(&retry("elsewhere: true"), "()") <= 1.0);
    // Frequent health checks detect the crash sooner. Infrequent ones take 12 to 18 s, and by then the server is
    // already restarting.
    assert!(failed("", r#"(inter: "500ms", fall: 2)"#) < 14.0);
    let seldom = failed("", r#"(inter: "6s", fall: 3)"#);
    assert!((144.0..216.0).contains(&seldom), "{seldom}");
}

#[test]
fn a_hashing_proxy_queues_requests_for_the_server_that_they_hash_to() {
    let worst = |balancer: &str| {
        let service = format!(r#"balancer: {balancer}, proxy: (maxconn: 1)"#);
        let results = run("1min", &service, r#"rate: "15/s", keys: Uniform(keys: 1)"#, "");
        let taken = (0..10).map(|at| value(&results, "server", &format!("web[{at}]"), "taken"));
        (taken.fold(0.0, f64::max), value(&results, "workload", "crowd", "requests"))
    };
    let (most, all) = worst("ConsistentHash()");
    assert_eq!(most, all);
    let (most, all) = worst("RoundRobin");
    assert!(most < all / 5.0);
}
