//! Tests faults on caches, brokers, locks and database followers, and the verdicts on what is not modelled about them.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::results::{Results, Verdict};

use super::{assert_near, errors, value};
use crate::support::simulate;

/// Runs a service `app` whose requests perform `operation` on the component `it`. The fault starts at 30 s.
fn run(component: &str, operation: &str, fault: &str) -> Results {
    run_on_keys(100_000, component, operation, fault)
}

fn run_on_keys(keys: u32, component: &str, operation: &str, fault: &str) -> Results {
    let text = format!(
        r#"Scenario(name: "servers", duration: "3min", warm_up: "0s", regions: {{ "eu": (zones: 3) }},
        components: {{ "it": {component} }},
        services: {{
            "app": (replicas: 2, workers: None, endpoints: {{ "do": [Work("1ms"), Sleep("1ms"), Use(of: "it", {operation})] }}),
            "worker": (endpoints: {{ "do": [Work("1ms")] }}),
        }},
        workloads: {{ "users": (to: "app/do", rate: "10/s", keys: Uniform(keys: {keys})) }},
        faults: [(when: At("30s"), {fault})], expect: [(slo: "users", good: "90%")])"#
    );
    let loaded = gameday_analysis::parse(&Source::new("servers.ron", text), Path::new("."));
    simulate(&loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false))))
}

const IT: &str = r#"target: (component: "it")"#;
const CACHE: &str = "Cache(shared: true, required: true)";
const LOOKUP: &str = r#"steps: [Work("1ms")]"#;
const STREAM: &str = r#"Stream(to: "worker/do", partitions: 4)"#;
const HOLD: &str = r#"to: "lock", steps: [Sleep("5s")]"#;

fn objects(results: &Results, text: &str) -> bool {
    results.conditions().iter().any(|condition| condition.verdict != Verdict::Pass && condition.message.contains(text))
}

#[test]
fn a_crashed_server_refuses_requests_unless_its_clients_retry() {
    let crash = format!(r#"what: Crash, {IT}, lasts: "18s""#);
    for (component, operation, failed) in
        [(CACHE, LOOKUP, 10.0), (r#"Queue(to: "worker/do")"#, "", 10.0), (STREAM, "", 0.0)]
    {
        assert_near(errors(&run(component, operation, &crash), "users"), failed, 2.0);
    }

    let optional = run("Cache(shared: true)", LOOKUP, &crash);
    assert!(value(&optional, "workload", "users", "latency.p99") < 20.0);

    let behind_delay = format!(r#"{crash}), (when: At("30s"), what: Latency(delay: "500ms"), {IT}, lasts: "17s""#);
    assert_near(
        value(&run("Cache(shared: true)", LOOKUP, &behind_delay), "workload", "users", "latency.p99"),
        500.0,
        20.0,
    );
}

#[test]
fn a_slowdown_that_could_saturate_a_server_does_not_pass() {
    for (component, operation) in [(CACHE, LOOKUP), (STREAM, ""), ("Store()", r#"to: "peek""#)] {
        for (factor, saturates) in [(100, false), (1000, true)] {
            let results = run(component, operation, &format!(r#"what: Slow({factor}.0), {IT}, lasts: "30s""#));
            assert_eq!(objects(&results, "may saturate"), saturates, "{component} at {factor}");
        }
    }
}

#[test]
fn loss_that_could_expel_consumers_does_not_pass() {
    for (share, target, expels) in [(60, "worker", true), (10, "worker", false), (60, "app", false)] {
        let results = run(STREAM, "", &format!(r#"what: Loss(share: "{share}%"), target: (service: "{target}")"#));
        assert_eq!(objects(&results, "heartbeats"), expels, "{share}% on {target}");
    }
}

#[test]
fn a_slow_follower_delays_synchronous_writes() {
    let median = |settings: &str, what: &str| {
        let database = format!("Database(replication: Leader(synchronous: Any(1), {settings}))");
        let results = run(&database, r#"to: "write""#, &format!(r#"what: {what}, target: (service: "app", pod: 1)"#));
        value(&results, "workload", "users", "latency.p50")
    };
    assert_near(median("", "DiskStress(200.0)"), 204.0, 10.0);
    assert_near(median(r#"commit: Applied, apply: "2ms""#, "Slow(10.0), whole: true"), 33.0, 5.0);
}

#[test]
fn a_lock_is_released_through_any_member_but_not_through_a_cut() {
    let expired = |member: &str| {
        let cut =
            format!(r#"what: Partition, from: (service: "app"), target: (component: "it", {member}), lasts: "2min""#);
        value(&run("Store()", HOLD, &cut), "component", "it", "expired")
    };
    assert_eq!(expired("member: Leader"), 0.0);
    assert_near(expired(""), 50.0, 20.0);
}

#[test]
fn a_short_cut_only_delays_the_release_of_a_lock() {
    let cut = format!(r#"what: Partition, from: (service: "app"), {IT}, lasts: "300ms""#);
    let results = run_on_keys(1, "Store()", r#"to: "lock", steps: [Sleep("70ms")]"#, &cut);
    assert!(value(&results, "workload", "users", "latency.p99") < 3_000.0);
}

#[test]
fn the_lease_of_a_lock_survives_a_delay_of_less_than_two_thirds_of_it() {
    for (delay, expires) in [(1500, false), (2500, true)] {
        let fault = format!(r#"what: Latency(delay: "{delay}ms"), from: (service: "app"), {IT}"#);
        assert_eq!(value(&run(r#"Store(lease: "3s")"#, HOLD, &fault), "component", "it", "expired") > 0.0, expires);
    }
}

#[test]
fn a_snapshot_loop_does_not_pass_even_if_no_client_uses_the_member() {
    let store = r#"Store(group: (raft: (trailing: 50)), snapshots: (size: "1GB", every: 50))"#;
    let results = run(store, r#"to: "put""#, r#"what: Crash, target: (component: "it", zone: 2), lasts: "20s""#);
    assert!(objects(&results, "one snapshot after another"));

    let member = r#"target: (component: "it", zone: 2)"#;
    let faults = format!(r#"what: Crash, {member}, lasts: "20s"), (when: At("2min"), what: LoseMembers, {member}"#);
    assert!(!objects(&run(store, r#"to: "put""#, &faults), "one snapshot after another"));
}

#[test]
fn a_cut_at_a_numbered_member_does_not_pass_until_it_has_hit_the_leader() {
    for (numbered, other) in [("from", "target"), ("target", "from")] {
        let spares_leader = |number: &u32| {
            let ends = format!(
                r#"{numbered}: (component: "it", member: Number({number})), {other}: (component: "it", member: Follower)"#
            );
            objects(
                &run("Store()", r#"to: "peek""#, &format!(r#"what: Partition, lasts: "5s", {ends}"#)),
                "the leader of it",
            )
        };
        assert_eq!((0..3).filter(spares_leader).count(), 2, "{numbered}");
    }
}

#[test]
fn heartbeats_of_consumers_that_may_time_out_are_a_gap() {
    for broker in [STREAM, r#"Queue(to: "worker/do")"#] {
        for (what, is_gap) in [
            (r#"Loss(share: "99%")"#, true),
            (r#"Latency(delay: "40s")"#, true),
            (r#"Bandwidth(per_second: "1kB")"#, true),
            (r#"Loss(share: "5%")"#, false),
            (r#"Bandwidth(per_second: "1MB")"#, false),
        ] {
            let results = run(broker, "", &format!(r#"what: {what}, target: (service: "worker"), lasts: "90s""#));
            assert_eq!(objects(&results, "on the heartbeats of the consumers"), is_gap, "{broker}, {what}");
        }
    }
}
