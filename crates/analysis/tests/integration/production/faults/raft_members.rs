//! Tests that network and process faults reach Raft members.
//!
//! The figures of etcd are those of 3.4.16 with three members, pre-vote and 20 writes per second.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use super::value;
use crate::support::simulate;

const BETWEEN_MEMBERS: &str = r#"from: (component: "kv"), target: (component: "kv")"#;

fn try_run(fields: &str) -> Result<Results, String> {
    try_run_store("", fields)
}

fn try_run_store(settings: &str, fields: &str) -> Result<Results, String> {
    let text = format!(
        r#"Scenario(name: "store", duration: "3min", regions: {{ "eu": (zones: 3) }},
        components: {{ "kv": Store(check: true, {settings}) }},
        services: {{ "app": (replicas: 3, workers: None, endpoints: {{ "put": [Use(of: "kv", to: "put")] }}) }},
        workloads: {{ "users": (to: "app/put", rate: "20/s", keys: Uniform(keys: 100)) }}, {fields})"#
    );
    let loaded = gameday_analysis::parse(&Source::new("store.ron", text), Path::new("."));
    loaded.map(|loaded| simulate(&loaded)).map_err(|errors| errors.render(false))
}

fn run(fields: &str) -> Results {
    let results = try_run(fields).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(store(&results, "violations"), 0.0);
    results
}

/// A run with one fault at 30 s.
fn with_fault(fault: &str) -> Results {
    run(&format!(r#"faults: [(when: At("30s"), {fault})]"#))
}

fn on_member(member: &str, fault: &str) -> Results {
    with_fault(&format!(r#"target: (component: "kv", member: {member}), {fault}"#))
}

fn store(results: &Results, metric: &str) -> f64 {
    value(results, "component", "kv", metric)
}

fn latency(results: &Results, statistic: &str) -> f64 {
    value(results, "workload", "users", &format!("latency.{statistic}"))
}

fn elections_and_failures(results: &Results) -> (f64, f64) {
    (store(results, "leader_changes"), store(results, "gave_up"))
}

#[track_caller]
fn assert_agrees(simulated: f64, measured: f64) {
    assert!((measured / 1.5..=measured * 1.5).contains(&simulated), "{simulated}, but etcd has {measured}");
}

#[test]
fn twelve_short_cuts_cause_no_election_and_lose_no_write() {
    let cuts = r#"what: Partition, when: Every(interval: "10s", until: "130s"), lasts: "300ms""#;
    let results = run(&format!("faults: [({cuts}, {BETWEEN_MEMBERS})]"));
    assert_eq!(elections_and_failures(&results), (0.0, 0.0));
    assert_agrees(latency(&results, "p999"), 739.0);
}

#[test]
fn heavy_packet_loss_delays_writes_by_seconds_and_fails_some() {
    let fault = format!(r#"faults: [(what: Loss(share: "20%"), when: At("1s"), {BETWEEN_MEMBERS})]"#);
    for fields in [&fault, r#"network: (loss: "20%")"#] {
        let results = run(fields);
        assert_agrees(store(&results, "put.p99"), 5_800.0);
        assert!(store(&results, "gave_up") > 0.01 * store(&results, "committed"), "{fields}");
    }
}

#[test]
fn each_message_draws_its_own_delay() {
    let results = with_fault(&format!(r#"what: Latency(delay: "500ms", share: "0.5%"), {BETWEEN_MEMBERS}"#));
    assert!(latency(&results, "p50") < 10.0);
    assert!(latency(&results, "p999") > 500.0);
}

#[test]
fn only_a_pause_beyond_the_election_timeout_deposes_the_leader() {
    let short = on_member("Leader", r#"what: Pause, lasts: "700ms""#);
    assert_eq!(elections_and_failures(&short), (0.0, 0.0));
    assert_agrees(latency(&short, "p999"), 700.0);

    let (elections, failures) = elections_and_failures(&on_member("Leader", r#"what: Pause, lasts: "10s""#));
    assert_eq!(elections, 1.0);
    assert!(failures > 0.0);
}

#[test]
fn a_leader_that_resumes_usually_passes_the_waiting_writes_on() {
    let pause = r#"faults: [(what: Pause, target: (component: "kv", member: Leader), when: At("30s"), lasts: "3s")]"#;
    let losses = (1..=20).filter(|seed| store(&run(&format!("seed: {seed}, {pause}")), "gave_up") > 0.0).count();
    assert!((1..10).contains(&losses), "{losses}");
}

#[test]
fn a_fault_causes_an_election_only_if_it_hits_the_leader() {
    let lasting = ["Pause", "Partition", "Partition(one_way: true)", "LoseMembers"];
    for what in lasting.map(|what| format!(r#"{what}, lasts: "20s""#)).iter().map(String::as_str).chain(["Crash"]) {
        let elections = |member| store(&on_member(member, &format!("what: {what}")), "leader_changes");
        assert_eq!(["Leader", "Follower"].map(elections), [1.0, 0.0], "{what}");
        assert_eq!(["Number(0)", "Number(1)", "Number(2)"].map(elections).iter().sum::<f64>(), 1.0, "{what}");
    }
}

#[test]
fn an_operator_replaces_the_follower_that_was_lost() {
    let target = r#"target: (component: "kv", member: Follower)"#;
    for seed in 1..=6 {
        let results = run(&format!(
            r#"seed: {seed}, faults: [(what: LoseMembers(disk: Empty), {target}, when: At("5s"))],
            actions: [(do: Replace(boot: "1s"), {target}, when: At("10s"))]"#
        ));
        let roles = results.entries("members", ["role"]).concat();
        assert!(!roles[roles.len() - 3..].contains(&"down"), "{seed}");
    }
}

#[test]
fn a_crash_of_the_leader_is_no_loss_of_quorum() {
    for seed in 1..=6 {
        let crash = r#"(what: Crash, target: (component: "kv", member: Leader), when: At("10s"))"#;
        let results = run(&format!("seed: {seed}, faults: [{crash}]"));
        assert_eq!(results.entries("decisions", ["kind"]).concat(), ["election timeout"], "{seed}");
    }
}

#[test]
fn a_member_that_cannot_exist_is_rejected() {
    let cases = [
        (r#"target: (component: "kv", member: Number(3))"#, "numbered 0 to 2"),
        (r#"target: (component: "kv", member: Follower, count: 3)"#, "followers is 2"),
        (r#"target: (component: "kv", member: Leader, count: 2)"#, "selects one member"),
        (r#"target: (service: "app", member: Leader)"#, "must be a database with `Leader` replication"),
        (r#"from: (component: "kv", member: Number(3))"#, "numbered 0 to 2"),
    ];
    for (selector, expected) in cases {
        let errors = try_run(&format!(r#"faults: [(what: Partition, when: At("1s"), {selector})]"#)).err().unwrap();
        assert!(errors.contains(expected), "{errors}");
    }
}

#[test]
fn the_writes_that_went_to_a_crashed_leader_fail_unless_clients_retry() {
    let crash = r#"faults: [(what: Crash, target: (component: "kv", member: Leader), when: At("30s"), lasts: "20s")]"#;
    let results = run(crash);
    assert_agrees(store(&results, "gave_up"), 20.0 * store(&results, "leaderless"));

    let retried = try_run_store("retry_writes: true", crash).unwrap();
    assert_eq!(elections_and_failures(&retried), (1.0, 0.0));
}

#[test]
fn a_new_member_waits_for_its_snapshot() {
    let target = r#"target: (component: "kv", member: Follower)"#;
    let replace = format!(r#"actions: [(do: Replace(boot: "1s"), {target}, when: At("10s"))]"#);
    let results = try_run_store(r#"snapshots: (size: "1GB", restore_per_second: "50MB")"#, &replace).unwrap();

    let journal = results.entries("journal", ["t_s", "what"]);
    let replaced: f64 = journal.iter().find(|entry| entry[1] == "replaced").unwrap()[0].parse().unwrap();
    super::assert_near(replaced, 10.0 + 1.0 + 10.0 + 20.0, 3.0);
    assert_eq!((store(&results, "snapshots"), store(&results, "violations")), (1.0, 0.0));
}

#[test]
fn a_paused_member_does_not_restore_its_snapshot() {
    let target = r#"target: (component: "kv", member: Number(1))"#;
    let fields = format!(
        r#"actions: [(do: Replace(boot: "1s"), {target}, when: At("10s"))],
        faults: [(what: Pause, {target}, when: At("30s"), lasts: "80s")]"#
    );
    let results = try_run_store(r#"snapshots: (size: "1GB", restore_per_second: "50MB")"#, &fields).unwrap();

    let journal = results.entries("journal", ["t_s", "what"]);
    let replaced: f64 = journal.iter().find(|entry| entry[1] == "replaced").unwrap()[0].parse().unwrap();
    super::assert_near(replaced, 10.0 + 1.0 + 10.0 + 20.0 + 80.0, 3.0);
}

#[test]
fn an_interrupted_transfer_restarts_with_the_current_snapshot() {
    let store_settings = r#"group: (raft: (trailing: 100)), snapshots: (size: "1GB", every: 500, hold_log: true)"#;
    let crash = r#"what: Crash, target: (component: "kv", member: Number(1))"#;
    let faults =
        format!(r#"faults: [({crash}, when: At("10s"), lasts: "25s"), ({crash}, when: At("40s"), lasts: "80s")]"#);
    assert_eq!(store(&try_run_store(store_settings, &faults).unwrap(), "snapshots"), 1.0);
}

#[test]
fn a_cut_can_start_at_a_member() {
    let cut = r#"what: Partition(one_way: true), from: (component: "kv", member: Leader), lasts: "20s""#;
    assert_eq!(store(&with_fault(&format!(r#"{cut}, target: (component: "kv")"#)), "leader_changes"), 1.0);
    assert_eq!(store(&on_member("Follower", cut), "leader_changes"), 0.0);
}

#[test]
fn slow_disks_in_a_region_delay_its_members() {
    let results = with_fault(r#"what: DiskStress(200.0), target: (region: "eu")"#);
    assert!(latency(&results, "p50") > 100.0);
}

#[test]
fn a_member_without_a_component_belongs_to_the_control_plane() {
    for what in ["Pause", "Crash", "Partition", r#"Loss(share: "90%")"#] {
        let results = run(&format!(
            r#"cluster: (control_plane: Raft()),
            faults: [(what: {what}, target: (member: Leader), when: At("30s"), lasts: "20s")]"#
        ));
        let elections = results.of_kind("cluster").find(|result| result.metric.name == "leader_changes");
        assert_eq!(elections.unwrap().value, 1.0, "{what}");
        assert_eq!(elections_and_failures(&results), (0.0, 0.0), "{what}");
    }
}
