//! Tests event loops, which run each `Work` step to completion.

use sim_core::results::Results;

use crate::support::incident_scenarios::run;

/// Runs a service of event loops with Poisson arrivals. Its work takes 5 ms unless `overrides` change it.
fn run_loops(rate: u32, overrides: &[&str]) -> Results {
    let service = r#"services.proxy=(workers: None, event_loop: true, endpoints: {"get": [Work("5ms")]})"#;
    let users = format!(r#"workloads.users=(to: "proxy/get", rate: "{rate}/s")"#);
    run("idle-limit", &[&[service, &users], overrides].concat())
}

#[track_caller]
fn assert_near(results: &Results, (kind, subject, name): (&str, &str, &str), expected: f64, tolerance: f64) {
    let found = results.metric(kind, subject, name).unwrap().value;
    assert!((found / expected - 1.0).abs() <= tolerance, "{name}: expected {expected}, found {found}");
}

const MEAN: (&str, &str, &str) = ("workload", "users", "latency.mean");
const CPU: (&str, &str, &str) = ("service", "proxy", "cpu");
const COMPLETED: (&str, &str, &str) = ("workload", "users", "ok");

#[test]
fn the_latency_of_one_event_loop_matches_an_md1_queue() {
    // By the Pollaczek-Khinchine formula, the mean wait is ρ / (2 (1 - ρ)) service times, where ρ is the utilisation.
    // With processor sharing, the wait is twice as long.
    let results = run_loops(140, &[]);
    assert_near(&results, MEAN, 5.0 * (1.0 + 0.7 / 0.6), 0.04);
    assert_near(&results, CPU, 70.0, 0.02);
    assert_near(&run_loops(140, &["services.proxy.event_loop=false", "services.proxy.cores=1"]), MEAN, 5.0 / 0.3, 0.04);
}

#[test]
fn the_latency_of_several_event_loops_matches_an_mmc_queue() {
    let work = r#"services.proxy.endpoints.get=[Work(Exponential(mean: "5ms"))]"#;
    let results = run_loops(240, &[work, "services.proxy.cores=2"]);
    // By the Erlang C formula for two servers at 60% utilisation, 45% of requests wait. Their wait is exponential, with
    // a mean of 6.25 ms.
    assert_near(&results, MEAN, 5.0 + 0.45 * 6.25, 0.03);
    // The probability that latency exceeds t ms is 2.25 exp(-t / 6.25) - 1.25 exp(-t / 5), so the p99 is 32.8 ms.
    assert_near(&results, ("workload", "users", "latency.p99"), 32.8, 0.04);
}

#[test]
fn waiting_for_io_leaves_the_loop_free() {
    let steps = r#"services.proxy.endpoints.get=[Work("5ms"), Sleep("100ms")]"#;
    assert_near(&run_loops(100, &[steps]), MEAN, 100.0 + 5.0 * 1.5, 0.005);
}

#[test]
fn an_overloaded_loop_completes_requests_at_its_capacity() {
    let results = run_loops(300, &["duration=20s"]);
    assert_near(&results, COMPLETED, 20.0 * 200.0, 0.01);
    assert_near(&results, CPU, 100.0, 0.01);
    let chain = &results.troubles[0].why.chain;
    assert!(chain.iter().any(|cause| cause.claim == "the CPU of proxy is saturated"), "{chain:?}");
}

#[test]
fn a_cpu_limit_or_a_small_node_lowers_the_capacity() {
    assert_near(
        &run_loops(300, &["duration=20s", r#"services.proxy.pod.cpu_limit="500m""#]),
        COMPLETED,
        20.0 * 100.0,
        0.02,
    );
    let node = r#"nodes={"small": (count: 1, cpu: "1", memory: "4Gi")}"#;
    let pod = r#"services.proxy.pod=(cpu: "100m")"#;
    assert_near(&run_loops(300, &["duration=20s", node, pod, "services.proxy.cores=2"]), COMPLETED, 20.0 * 200.0, 0.02);
}

#[test]
fn a_loop_recovers_from_crashes_pauses_and_cancelled_requests() {
    for what in ["Crash", r#"Pause, lasts: "2s""#] {
        let fault = format!(r#"faults=[(what: {what}, target: (service: "proxy"), when: At("5s"))]"#);
        let timeout = r#"workloads.users.policies=[Timeout("100ms")]"#;
        assert_near(&run_loops(140, &[&fault, timeout, "warm_up=60s"]), MEAN, 5.0 * (1.0 + 0.7 / 0.6), 0.05);
    }
}
