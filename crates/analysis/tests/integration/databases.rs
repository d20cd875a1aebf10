//! Tests databases against theory: stale reads, writes lost in failover, and conflicts between regions.

use sim_core::results::Results;

use crate::helpers::{near, value};

/// Runs `workloads` against a database with the given replica groups, in two regions that are 50 ms apart one way.
fn run(duration: &str, database: &str, groups: &str, workloads: &str, more: &str) -> Results {
    crate::helpers::run(format!(
        r#"Scenario(
            name: "data", duration: "{duration}", regions: {{ "here": (zones: 3), "there": (zones: 3) }},
            network: (same_node: "0s", same_zone: "0s", same_region: "0s", jitter: "0%", loss: "0%",
                      wan: [(between: ("here", "there"), latency: "50ms")]),
            components: {{ "rows": Database({database}) }},
            services: {{
                "data": (
                    groups: [{groups}], workers: None,
                    endpoints: {{ "read": [Use(of: "rows")], "write": [Use(of: "rows", to: "write")] }},
                ),
                "bank": (
                    regions: ["here"], workers: None,
                    endpoints: {{
                        "pay": [Use(of: "rows", to: "transaction", steps: [
                            Call(to: "data/write"), Call(to: "data/write", key: Another(Uniform(keys: 1000000))), Sleep("100ms"),
                        ])],
                    }},
                ),
            }},
            workloads: {{ {workloads} }}, {more}
        )"#
    ))
}

const FAR: &str = r#"(region: "here", replicas: 1), (region: "there", replicas: 2)"#;

fn of_rows(results: &Results, name: &str) -> f64 {
    value(results, "component", "rows", name)
}

#[test]
fn keys_map_to_shards_and_writes_go_to_the_leader() {
    let groups = r#"(region: "here", replicas: 12)"#;
    let database = "sharding: Modulo(shards: 4), replication: Leader(reads: Any)";
    let taken = |workload: &str| {
        let results = run("5min", database, groups, &format!(r#""crowd": ({workload})"#), "");
        (0..12).map(|at| value(&results, "server", &format!("data[{at}]"), "taken")).collect::<Vec<_>>()
    };
    // Each shard has a quarter of the keys, and spreads their reads over three replicas.
    taken(r#"to: "data/read", rate: "400/s""#).iter().for_each(|taken| near(*taken, 10_000.0, 0.05));
    let mut writes = taken(r#"to: "data/write", rate: "400/s""#);
    writes.sort_by(f64::total_cmp);
    assert_eq!(writes[..8], [0.0; 8]);
    writes[8..].iter().for_each(|taken| near(*taken, 30_000.0, 0.05));
    let hot = taken(r#"to: "data/read", rate: "400/s", keys: Uniform(keys: 1)"#);
    assert_eq!(hot.iter().filter(|taken| **taken > 0.0).count(), 3, "{hot:?}");
}

#[test]
fn every_shard_has_a_replica_in_each_zone() {
    // Naive round-robin placement of three shards over three zones would put each shard in a single zone.
    for shards in [3, 4, 6] {
        let groups = format!(r#"(region: "here", replicas: {})"#, 3 * shards);
        let database = format!("sharding: Modulo(shards: {shards}), replication: Leader(reads: Any)");
        let faults =
            r#"faults: [(what: LoseNodes, target: (region: "here", zone: 1), when: At("10s"), lasts: "1min")]"#;
        let reads = r#""crowd": (to: "data/read", rate: "500/s", policies: [Retry(attempts: 5, first: "0s", elsewhere: true), Timeout("100ms")])"#;
        let results = run("1min", &database, &groups, reads, faults);
        assert_eq!(value(&results, "workload", "crowd", "failed"), 0.0, "{shards} shards");
    }
}

#[test]
fn replica_reads_are_stale_in_proportion_to_replication_lag() {
    // Each key is written once per second and takes 50 ms to replicate, so 1 in 20 reads from a remote replica is
    // stale.
    let workloads = r#""writers": (to: "data/write", rate: "100/s", keys: Uniform(keys: 100)),
                       "readers": (to: "data/read", rate: "1000/s", keys: Uniform(keys: 100))"#;
    let stale = |reads: &str| {
        let results = run("5min", &format!("replication: Leader(reads: {reads})"), FAR, workloads, "");
        of_rows(&results, "stale") / value(&results, "workload", "readers", "requests")
    };
    assert_eq!(stale("Leader"), 0.0);
    near(stale("Any"), 2.0 / 3.0 * (1.0 - libm::exp(-0.05)), 0.05);
    // Allow a few stale reads: a replica that was up to date when a request was sent may lag by the time it arrives.
    assert!(stale(r#"Within("0s")"#) < 0.001);
}

#[test]
fn a_partitioned_leader_loses_unreplicated_writes_on_failover() {
    let writers =
        r#""writers": (to: "data/write", rate: "100/s", arrivals: Deterministic(), policies: [Timeout("10s")])"#;
    let cut = r#"faults: [(what: Partition, from: (region: "there"), target: (region: "here"), when: At("60s"), lasts: "1min")]"#;
    let run = |settings: &str| {
        let results = run("5min", &format!("replication: Leader({settings})"), FAR, writers, cut);
        (of_rows(&results, "lost"), value(&results, "workload", "writers", "failed"))
    };
    // The clients are on the leader's side of the partition, so the leader accepts their writes for 20 s more. Those
    // writes are lost, as are the few that were still being replicated when the partition began.
    near(run(r#"failover: After("20s")"#).0, 2_005.0, 0.001);
    assert_eq!(run("failover: Manual()").0, 0.0);
    let (lost, failed) = run(r#"synchronous: Any(1), failover: After("20s")"#);
    assert!(lost == 0.0 && failed > 2_000.0, "{lost} lost, {failed} failed");
}

#[test]
fn writes_sent_to_replicas_survive_the_loss_of_the_leader() {
    let writers = r#""writers": (to: "data/write", rate: "100/s", arrivals: Deterministic())"#;
    let faults =
        r#"faults: [(what: LoseNodes, target: (region: "here", service: "data"), when: At("1min"), lasts: "1min")]"#;
    let lost = |settings: &str| of_rows(&run("3min", settings, FAR, writers, faults), "lost");
    assert_eq!(lost("replication: Leader()"), 0.0);
    // With `commit: Off`, the leader flushes a write up to 200 ms after acknowledging it, so at most 20 writes are lost
    // at 100 per second.
    let lost = lost("replication: Leader(commit: Off)");
    assert!((0.0..=20.0).contains(&lost), "{lost}");
}

#[test]
fn writes_to_the_same_row_are_serialised() {
    let writers = r#""writers": (to: "data/write", users: (count: 10, think: "0s"), keys: Uniform(keys: 1))"#;
    let results = run("1min", "replication: Leader(synchronous: Any(1))", FAR, writers, "");
    // A commit takes one round trip between the regions.
    near(value(&results, "workload", "writers", "requests"), 600.0, 0.02);
    near(value(&results, "workload", "writers", "latency.p50"), 1_000.0, 0.02);
}

#[test]
fn transactions_lock_rows_and_abort_if_the_coordinator_crashes() {
    let workloads = r#""payers": (to: "bank/pay", rate: "20/s", keys: Uniform(keys: 10)),
                       "writers": (to: "data/write", rate: "20/s", keys: Uniform(keys: 10), policies: [Timeout("2s")])"#;
    let crash = r#"faults: [(what: Crash, target: (service: "bank"), when: At("1min"))]"#;
    let database = "sharding: Modulo(shards: 2)";
    let groups = r#"(region: "here", replicas: 6)"#;
    let baseline = run("2min", database, groups, workloads, "");
    assert_eq!((value(&baseline, "workload", "writers", "failed"), of_rows(&baseline, "aborted")), (0.0, 0.0));
    // Each row is locked twice per second, for 100 ms each time. A write to a locked row waits 50 ms on average, or
    // longer if other writes are waiting too.
    near(value(&baseline, "workload", "writers", "latency.p99"), 200.0, 0.5);
    let results = run("2min", database, groups, workloads, crash);
    assert!(of_rows(&results, "aborted") > 0.0);
}

#[test]
fn redis_cluster_failover_time_matches_measurements() {
    let writers =
        r#""writers": (to: "data/write", rate: "1000/s", arrivals: Deterministic(), policies: [Timeout("100ms")])"#;
    let faults = r#"faults: [(what: LoseNodes, target: (service: "data", pod: 0), when: At("30s"), lasts: "1min")]"#;
    let groups = r#"(region: "here", replicas: 6)"#;
    let failed = |coverage: bool| {
        let failover = format!(r#"RedisCluster(node_timeout: "1s", require_full_coverage: {coverage})"#);
        let database = format!("sharding: Slots(shards: 3), replication: Leader(failover: {failover})");
        let results = run("2min", &database, groups, writers, faults);
        value(&results, "workload", "writers", "failed")
    };
    // A third of the Redis hash slots is unavailable for 2.0 to 2.7 s. If the cluster requires full slot coverage, all
    // requests fail once the nodes agree on the failure.
    assert!((1.7..3.2).contains(&(failed(false) * 3.0 / 1e3)), "{}", failed(false));
    assert!(failed(true) > 1.3 * failed(false), "{} and {}", failed(true), failed(false));
}

#[test]
fn multi_region_write_conflict_rate_matches_theory() {
    let groups = r#"(region: "here", replicas: 1), (region: "there", replicas: 1)"#;
    let workloads = r#""ours": (from: "here", to: "data/write", rate: "50/s", keys: Uniform(keys: 50)),
                       "theirs": (from: "there", to: "data/write", rate: "50/s", keys: Uniform(keys: 50))"#;
    let run = |conflicts: &str| {
        let database = format!("replication: Quorum(write: 1, read: 1, local: true, conflicts: {conflicts})");
        let results = crate::helpers::run(format!(
            r#"Scenario(
                name: "both", duration: "20min", regions: {{ "here": (zones: 1), "there": (zones: 1) }},
                network: (same_node: "0s", same_zone: "0s", same_region: "0s", jitter: "0%", loss: "0%",
                          wan: [(between: ("here", "there"), latency: "50ms")]),
                components: {{ "rows": Database({database}) }},
                services: {{ "data": (groups: [{groups}], workers: None, balancer: Geographic(),
                                      endpoints: {{ "write": [Use(of: "rows", to: "write")] }}) }},
                workloads: {{ {workloads} }}
            )"#
        ));
        let writes = value(&results, "run", "", "requests");
        near(of_rows(&results, "convergence.mean"), 50.0, 0.01);
        (of_rows(&results, "conflicts") / writes, of_rows(&results, "lost") / writes)
    };
    // The other region writes each key once per second, so 5% of writes follow a remote write within 50 ms.
    let (conflicts, lost) = run("LastWriterWins()");
    near(conflicts, 1.0 - libm::exp(-0.05), 0.07);
    near(lost, conflicts, 0.1);
    assert_eq!(run("Merge").1, 0.0);
}
