//! Tests what clients cost and when they give up: consumers, outstanding calls, handshakes and dead members.

use sim_core::harm::Harm;

use crate::helpers::{causes_of, near, run_with, value};

#[test]
fn a_consumer_skips_a_record_after_its_last_attempt() {
    let scenario = r#"Scenario(
        name: "Stream", duration: "3min",
        components: { "orders": Stream(to: "billing", partitions: 4) },
        services: {
            "shop": (workers: None, endpoints: { "order": [Use(of: "orders")] }),
            "billing": (replicas: 2, workers: 1, endpoints: { "charge": [Call(to: "bank")] }),
            "bank": (endpoints: { "pay": [Work("2ms")] }),
        },
        workloads: { "users": (to: "shop", rate: "20/s", arrivals: Deterministic) },
        faults: [(what: Errors("100%"), target: (service: "bank"), when: At("1min"), lasts: "30s")],
    )"#;
    assert_eq!(value(&run_with(scenario, &[]), "component", "orders", "skipped"), 0.0);

    let results = run_with(scenario, &["components.orders.max_deliveries=10", "components.orders.retry_delay=0s"]);
    near(value(&results, "component", "orders", "skipped"), 600.0, 0.01);
    near(value(&results, "component", "orders", "retried"), 9.0 * 600.0, 0.01);
    assert!(causes_of(&results, Harm::DeadLetters).contains("max_deliveries of orders (10)"));
}

#[test]
fn a_request_keeps_its_memory_until_its_last_call_ends() {
    let scenario = r#"Scenario(
        name: "Quorum", duration: "2min",
        services: {
            "front": (workers: None, memory: (base: "200MiB", per_request: "1MiB", limit: "1GiB"), endpoints: {
                "quorum": [Quorum(need: 1, of: [(to: "fast"), (to: "slow", policies: [Timeout("20s")])])],
                "brief": [Quorum(need: 1, of: [(to: "fast"), (to: "slow", policies: [Timeout("5s")])])],
            }),
            "fast": (workers: None, endpoints: { "push": [Work("2ms")] }),
            "slow": (workers: None, endpoints: { "push": [Sleep("30s")] }),
        },
        workloads: { "users": (to: "front/quorum", rate: "100/s") },
    )"#;
    let failed = |overrides: &[&str]| value(&run_with(scenario, overrides), "workload", "users", "failed");

    // There is room for 824 requests, and 2,000 or 500 would be outstanding.
    assert!(failed(&[]) > 0.0);
    assert_eq!(failed(&["workloads.users.to=front/brief"]), 0.0);
}

#[test]
fn a_lost_syn_costs_a_second() {
    let scenario = r#"Scenario(
        name: "Loss", duration: "1min", network: (),
        services: {
            "web": (workers: None, upstreams: { "api": (max_requests: 1) }, endpoints: { "get": [Call(to: "api")] }),
            "api": (workers: None, endpoints: { "get": [Work("1ms")] }),
        },
        workloads: { "users": (to: "web", rate: "50/s") },
    )"#;
    let fault = r#"faults=[(what: Loss(share: "3%"), target: (service: "api"), when: At("0s"))]"#;

    for loss in [fault, "network.loss=3%"] {
        let p99 = value(&run_with(scenario, &[loss]), "workload", "users", "latency.p99");
        assert!((1_000.0..1_300.0).contains(&p99), "{loss}: {p99}");
    }
}

#[test]
fn a_client_without_keepalive_keeps_using_a_member_that_has_lost_power() {
    let scenario = r#"Scenario(
        name: "Power", duration: "4min", warm_up: "0s", regions: { "eu": (zones: 3) },
        components: { "kv": Store(balancing: RoundRobin) },
        services: { "app": (replicas: 6, workers: 200, endpoints: { "put": [Use(of: "kv", to: "put")] }) },
        workloads: { "users": (to: "app", rate: "20/s") },
        faults: [(what: LoseNodes, target: (component: "kv", member: Follower), when: At("1min"), lasts: "2min")],
    )"#;
    let results = run_with(scenario, &[]);
    near(value(&results, "workload", "users", "failed"), 113.0 * 20.0 / 3.0, 0.1);
    assert!(causes_of(&results, Harm::Requests).contains("whose machine is down"));

    assert!(value(&run_with(scenario, &["faults[0].what=Crash"]), "workload", "users", "failed") < 2.0);
}
