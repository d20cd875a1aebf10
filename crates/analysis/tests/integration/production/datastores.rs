//! Tests the failover, persistence and disk behaviour of etcd, Patroni and Redis.

use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use crate::support::incident_scenarios::{path, run};

fn value(results: &Results, subject: &str, metric: &str) -> f64 {
    let found = results.figures.iter().find(|result| result.metric.subject == subject && result.metric.name == metric);
    found.unwrap_or_else(|| panic!("no {metric} of {subject}")).value
}

#[track_caller]
fn assert_between(value: f64, low: f64, high: f64) {
    assert!((low..=high).contains(&value), "{value} is not between {low} and {high}");
}

/// The pods that were elected, in order, with the time in seconds.
fn elected(results: &Results) -> Vec<(&str, f64)> {
    let journal = results.tables().iter().filter(|table| table.name == "journal");
    let rows = journal.flat_map(|table| &table.rows).filter(|row| row[1] == "elected");
    rows.map(|row| (row[2].as_str(), row[0].parse().expect("a time in seconds"))).collect()
}

fn leaders(results: &Results) -> Vec<&str> {
    elected(results).into_iter().map(|(pod, _)| pod).collect()
}

fn diagnostics(name: &str, overrides: &[&str]) -> String {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let Err(diagnostics) = gameday_analysis::load(&path(&format!("{name}.ron")), &overrides) else {
        panic!("it loads")
    };
    diagnostics.render(false)
}

/// An override that lowers the load to ten writes per second, so that the Patroni scenarios run quickly.
const FEW_WRITES: &str = "workloads.writers.rate=10/s";

#[test]
fn patroni_promotes_the_most_advanced_replica() {
    // Test at two write rates. At the lower rate the lagging replica is within the lag limit, but must still not be
    // promoted.
    for overrides in [&[][..], &[FEW_WRITES]] {
        let results = run("patroni-behind", overrides);
        assert_eq!((leaders(&results), value(&results, "rows", "lost")), (vec!["db-0", "db-2"], 0.0));
        assert_between(elected(&results)[1].1, 90.0, 100.1);
    }
}

#[test]
fn patroni_promotes_a_lagging_replica_if_the_most_up_to_date_one_is_down_or_cannot_reach_etcd() {
    let faults = |third: &str| {
        format!(
            r#"faults=[
                (what: Partition, from: (service: "db", pod: 0), target: (service: "db", pod: 1), when: At("10s")),
                ({third}, when: At("69s")),
                (what: LoseNodes, target: (service: "db", pod: 0), when: At("70s")),
            ]"#
        )
    };
    let down = r#"what: Pause, target: (service: "db", pod: 2)"#;
    let cut_off = r#"what: Partition, from: (service: "db", pod: 2), target: (component: "etcd")"#;
    for third in [down, cut_off] {
        let results = run("patroni-behind", &[FEW_WRITES, &faults(third)]);
        assert_eq!(leaders(&results), ["db-0", "db-1"], "{third}");
        assert_between(value(&results, "rows", "lost"), 500.0, 700.0);
    }
}

#[test]
fn patroni_promotes_no_replica_beyond_the_lag_limit() {
    let lag = |more: &[&str]| run("patroni-lag", &[&[FEW_WRITES, "components.rows.record_size=20KiB"], more].concat());
    let results = lag(&[]);
    assert_eq!((leaders(&results), value(&results, "rows", "lost")), (vec!["db-0"], 0.0));
    assert_between(value(&results, "writers", "failed"), 1_550.0, 1_850.0);

    let raised = lag(&["components.rows.replication.maximum_lag_on_failover=30MiB"]);
    assert_eq!(leaders(&raised), ["db-0", "db-1"]);
    assert_between(value(&raised, "rows", "lost"), 1_100.0, 1_300.0);

    let returns = lag(&["faults[1].lasts=1min"]);
    assert_eq!((leaders(&returns), value(&returns, "rows", "lost")), (vec!["db-0", "db-0"], 0.0));
}

#[test]
fn a_dropped_table_fails_requests_with_or_without_a_backup() {
    let early = ["duration=90s", r#"faults=[(what: Flush("tickets"), when: At("1min"))]"#];
    let without = run("dropped-table", &early);
    let with = run("dropped-table", &[early[0], early[1], r#"components.tickets.backup=(every: "1d")"#]);
    assert_between(value(&without, "staff", "failed"), 400.0, 560.0);
    assert_eq!(value(&without, "staff", "failed"), value(&with, "staff", "failed"));
    assert_eq!((value(&without, "tickets", "destroyed"), value(&with, "tickets", "destroyed")), (1e6, 0.0));
}

/// Runs the Redis restart scenario at 10 writes per second per shard, and returns the numbers of lost writes and
/// destroyed records.
fn redis_loses(persistence: &str, overrides: &[&str]) -> (f64, f64) {
    let persistence = format!("components.keys.replication.persistence={persistence}");
    let results = run("redis-restart", &[&["workloads.writers.rate=30/s", &persistence], overrides].concat());
    (value(&results, "keys", "lost"), value(&results, "keys", "destroyed"))
}

#[test]
fn a_redis_master_restarts_with_only_what_it_saved() {
    let results = run("redis-restart", &[]);
    assert_between(value(&results, "keys", "lost"), 1_500.0, 1_850.0);
    assert_eq!(leaders(&results), [""; 0]);

    let (lost, destroyed) = redis_loses("Off", &[]);
    assert_between(lost, 430.0, 570.0);
    assert_between(destroyed, 330_000.0, 337_000.0);
    // Redis took its last snapshot at 40 s, so only the writes after that are lost.
    let (lost, destroyed) = redis_loses(r#"Snapshots(save: [("20s", 1)])"#, &[]);
    assert_between(lost, 70.0, 130.0);
    assert_eq!(destroyed, 0.0);
    assert_eq!(redis_loses("AppendOnly", &[]), (0.0, 0.0));
}

#[test]
fn redis_keeps_its_data_if_a_replica_with_the_data_takes_over() {
    let slow_start = "services.redis.pod.startup=40s";
    assert_eq!(redis_loses("Off", &[slow_start]), (0.0, 0.0));
    assert_eq!(redis_loses("Off", &["faults[0].target.pod=3"]), (0.0, 0.0));
    // The replica restarts too, so there is nothing left to promote.
    let all = r#"faults[0].target=(service: "redis", count: 6)"#;
    assert_eq!(redis_loses("Off", &[slow_start, all]).1, 1e6);
}

#[test]
fn invalid_failover_persistence_and_backup_settings_are_rejected() {
    let redis = |overrides: &[&str]| diagnostics("redis-restart", overrides);
    assert!(redis(&["components.keys.replication.maximum_lag_on_failover=1MiB"]).contains("requires `Lease`"));
    assert!(redis(&["components.keys.replication.persistence=Snapshots(save: [])"]).contains("at least one save"));
    let backup = ["components.keys.replication.persistence=Off", r#"components.keys.backup=(every: "1d")"#];
    assert!(redis(&backup).contains("requires data on disk"));
}

/// The etcd scenario with its safety checks on, and the leader's disk slow from the start to the end.
fn etcd(overrides: &[&str]) -> Results {
    let short = ["duration=30s", r#"faults[0].when=At("1s")"#, "components.etcd.check=true"];
    let results = run("etcd-disk", &[&short, overrides].concat());
    assert_eq!(value(&results, "etcd", "violations"), 0.0);
    results
}

#[test]
fn an_etcd_leader_whose_fsync_outlasts_the_election_timeout_is_replaced() {
    // In two experiments with real etcd 3.4.23, a new leader was elected after 1.7 and 1.8 s, and 31 and 34 writes
    // failed.
    let results = etcd(&[]);
    assert_eq!(value(&results, "etcd", "leader_changes"), 1.0);
    assert_between(value(&results, "users", "failed"), 15.0, 50.0);

    let background = etcd(&["components.etcd.blocking_sync=false"]);
    assert_eq!((value(&background, "etcd", "leader_changes"), value(&background, "users", "failed")), (0.0, 0.0));
}

#[test]
fn a_slow_fsync_on_the_etcd_leader_delays_every_write() {
    // In an experiment with real etcd 3.4.23, the leader stayed the same and the median latency rose by 468 ms.
    let results = etcd(&["faults[0].what=DiskStress(30.0)"]);
    assert_eq!((value(&results, "etcd", "leader_changes"), value(&results, "users", "failed")), (0.0, 0.0));
    assert_between(value(&results, "etcd", "put.mean"), 400.0, 530.0);
}
