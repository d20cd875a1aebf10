//! A `Batcher` makes one call per batch, and its requests share the outcome.

use sim_core::results::Verdict;

use crate::helpers::{near, run_with, value};

const PRODUCER: &str = r#"Scenario(name: "producer", duration: "2min",
    components: { "buffer": Batcher(time: [(1, "1ms"), (10, "1ms")], max_queue_delay: "1s", gpus: 0) },
    services: {
        "api": (workers: None, endpoints: { "put": [Use(of: "buffer", to: "send", steps: [Call(to: "broker")])] }),
        "broker": (workers: None, endpoints: { "produce": [Sleep("19ms")] }),
    },
    workloads: { "users": (to: "api", rate: "100/s") })"#;

#[test]
fn a_failed_call_fails_its_whole_batch() {
    let results = run_with(PRODUCER, &["services.broker.error_rate=20%"]);
    for name in ["ok", "failed"] {
        assert_eq!(value(&results, "run", "", name), 10.0 * value(&results, "service", "broker", name));
    }
    near(value(&results, "run", "", "ok_share"), 80.0, 0.05);
}

#[test]
fn an_instance_has_one_call_in_flight() {
    let results = run_with(PRODUCER, &["duration=10s", "workloads.users.rate=1200/s", "components.buffer.instances=2"]);
    near(value(&results, "run", "", "ok"), 10.0 * 2.0 * 10.0 / 0.02, 0.01);
}

#[test]
fn a_crash_ends_the_requests_of_a_call_in_flight() {
    let faults = r#"faults=[(what: Pause, target: (service: "broker"), when: At("10s"), lasts: "5s"),
        (what: Crash, target: (service: "api"), when: At("12s"))]"#;
    let results = run_with(PRODUCER, &[faults]);
    near(value(&results, "run", "", "failed.reset"), 200.0, 0.25);
    assert!(value(&results, "run", "", "ok") > 10_000.0);
}

#[test]
fn the_requests_of_one_call_are_one_observation() {
    let text = r#"Scenario(name: "rare", duration: "3min",
        components: { "batch": Batcher(time: [(1, "1ms"), (100, "1ms")], max_queue_delay: "2s", gpus: 0) },
        services: {
            "web": (workers: None, endpoints: { "put": [Use(of: "batch", to: "send", steps: [Call(to: "sink")])] }),
            "sink": (error_rate: "0.5%", endpoints: { "put": [Sleep("50ms")] }),
        },
        workloads: { "users": (to: "web", rate: "100/s") },
        expect: [(slo: "users", good: "99.9%", within: "9s")])"#;
    for seed in 1..=8 {
        assert_ne!(run_with(text, &[&format!("seed={seed}")]).verdict(), Verdict::Pass, "{seed}");
    }
    assert_eq!(run_with(text, &["services.sink.error_rate=0%", "expect[0].good=95%"]).verdict(), Verdict::Pass);
}
