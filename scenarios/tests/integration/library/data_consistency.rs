//! Tests the scenarios about stale, lost or misplaced data, and the cost of each mitigation.

use super::result_helpers::{assert_between, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn lagging_replicas_return_stale_reads() {
    let run = |more: &[&str]| {
        let results = support::run("replica-lag", more);
        (value(&results, "profiles", "stale"), value(&results, "", "failed"))
    };
    let (stale, failed) = run(&[]);
    assert_between(stale, 8_500.0, 9_600.0);
    assert_eq!(failed, 0.0);
    assert_eq!(run(&["components.profiles.replication.apply=1ms"]), (0.0, 0.0));
    let (stale, failed) = run(&["components.profiles.replication.reads=Leader"]);
    assert!(stale == 0.0 && failed > 10_000.0, "the leader alone has no time for all");
}

#[test]
fn a_failover_loses_unreplicated_writes() {
    let run = |replication: &str| {
        let results = support::run("failover-loses-writes", &[&format!("components.orders.replication={replication}")]);
        (value(&results, "orders", "lost"), value(&results, "buyers", "failed"))
    };
    let (lost, failed) = run(r#"Leader(reads: Any, failover: After("30s"))"#);
    assert_between(lost, 5_800.0, 6_200.0);
    assert_eq!(failed, 0.0);
    let (lost, failed) = run("Leader(synchronous: Any(1))");
    assert!(lost == 0.0 && failed > 5_500.0);
    let (lost, failed) = run("Leader(synchronous: Majority, failover: Raft())");
    assert!(lost == 0.0 && failed < 600.0, "{lost} lost, {failed} failed");
}

#[test]
#[ignore = "long suite: scenarios"]
fn more_shards_do_not_relieve_a_hot_key() {
    let failed = |more: &[&str]| value(&support::run("hot-key", more), "fans", "failed");
    let hot = failed(&[]);
    assert_between(hot, 40_000.0, 44_000.0);
    let shards = ["components.stock.sharding=Modulo(shards: 24, hashed: true)", "services.database.replicas=72"];
    assert!(failed(&shards) > 0.6 * hot);
    assert_eq!(failed(&["workloads.fans.to=shop/glance"]), 0.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn partitioned_active_regions_lose_conflicting_writes() {
    let lost = |more: &[&str]| value(&support::run("active-active", more), "baskets", "lost");
    assert_between(lost(&[]), 4_800.0, 5_400.0);
    assert!(lost(&["faults=[]"]) < 60.0);
    assert_eq!(lost(&["components.baskets.replication.conflicts=Merge"]), 0.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn data_loss_from_disk_failures_matches_theory() {
    let destroyed = |overrides: &[&str]| value(&support::run("durability", overrides), "archive", "destroyed") / 1e6;
    // Theory predicts that 8.4 of 100 shards are lost per year. The standard error over twenty years is 0.6.
    assert_between(destroyed(&["replications=20"]), 6.5, 10.3);
    let fires = r#"faults[0]=(what: LoseNodes, target: (service: "storage", count: 20), when: Random(mean: "219h"))"#;
    assert!(destroyed(&["replications=2", fires]) > 30.0, "failures that come together are another matter");
}

#[test]
#[ignore = "long suite: scenarios"]
fn backups_recover_from_a_deletion_and_replicas_do_not() {
    let run = |more: &[&str]| {
        let results = support::run("restore-drill", more);
        let [lost, rpo, rto] = ["lost", "rpo.mean", "rto.mean"].map(|metric| value(&results, "orders", metric));
        (lost, rpo / 60e3, rto / 60e3)
    };
    let (lost, rpo, rto) = run(&[]);
    assert_between(lost, 295_000.0, 305_000.0);
    // The backup was taken at 02:00. Recovery takes ten minutes for the operator to react, plus the time to copy 95 GiB
    // at 50 MiB/s.
    assert!(rpo == 1_100.0 && (rto - 42.55).abs() < 0.05, "{rpo}, {rto}");
    assert_eq!(run(&["services.database.replicas=9"]), (lost, rpo, rto));
    assert_between(run(&["components.orders.backup.verify=15min"]).2, 57.5, 57.6);
    let (lost, rpo, _) = run(&["components.orders.backup.log_every=5min"]);
    assert_eq!((lost, rpo), (0.0, 0.0));
    let broken = "components.orders.backup.broken=100%";
    assert_eq!(value(&support::run("restore-drill", &[broken]), "orders", "destroyed"), 50e6);
    // A 33-minute test restore at 06:00 finds the broken backup, so a new backup is taken.
    assert_between(run(&[broken, "components.orders.backup.drill_every=6h"]).1, 825.0, 829.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn splitting_the_newest_shard_prevents_its_overload() {
    let run = |more: &[&str]| support::run("ten-million-users", more);
    let results = run(&[]);
    assert!(value(&results, "", "failed") < 1_000.0);
    // The shard starts with a million users. After the split, it has half of them plus those added since.
    assert_between(value(&results, "users[9]", "records"), 600_000.0, 900_000.0);
    assert!(value(&run(&["actions=[]"]), "", "failed") > 50_000.0);
}
