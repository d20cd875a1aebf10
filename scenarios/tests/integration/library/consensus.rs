//! Tests consensus groups: the cost of a replicated store, leader election, and consistency guarantees under faults.

use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use super::result_helpers::{assert_between, rows, share_ok, value};
use crate::support;

/// A member's role and term at `t` seconds.
fn role_and_term(results: &Results, member: &str, t: &str) -> (String, String) {
    let row = rows(results, "members").iter().find(|row| row[0] == t && row[1] == member);
    let row = row.unwrap_or_else(|| panic!("nobody asked {member} at {t} s"));
    (row[2].clone(), row[3].clone())
}

fn failed(results: &Results, workloads: &[&str]) -> f64 {
    workloads.iter().map(|workload| value(results, workload, "failed")).sum()
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_store_tolerates_the_loss_of_its_leader_and_slow_disks() {
    let run = |experiment: &[&str]| support::run("raft-kv", experiment);
    let all_failed = |results: &Results| failed(results, &["lookers", "buyers"]);
    let results = run(&[]);
    assert_eq!((all_failed(&results), value(&results, "carts", "violations")), (0.0, 0.0));
    assert_eq!(value(&results, "carts", "leader_changes"), 1.0);
    assert_between(value(&results, "carts", "leaderless"), 1.0, 2.1);
    let writes = super::result_helpers::points(&results, "put", "carts", "put");
    let mean = |from, to| super::result_helpers::mean_between(&writes, from, to);
    assert_between(mean(0.0, 180.0), 2.8, 3.2);
    assert_between(mean(362.0, 420.0), 28.0, 36.0);
    // Each successful write must be committed exactly once, even if it was forwarded to a leader more than once.
    assert_eq!(value(&results, "carts", "committed"), value(&results, "buyers", "ok"));

    assert!(all_failed(&run(&["components.carts.group.members=1"])) > 7_000.0);
    let slow = |count: &str| value(&run(&[&format!("faults[1].target.count={count}")]), "carts", "put.mean");
    assert!(slow("2") + 2.0 < slow("3"), "two slow disks of five are never waited for");
}

#[test]
fn a_minority_partition_serves_stale_reads_but_no_linearizable_ones() {
    let run = |experiment: &[&str]| support::run("split-brain", experiment);
    let results = run(&[]);
    assert_eq!(failed(&results, &["europeans", "glancers"]), 0.0);
    assert!(share_ok(&results, "readers", 184.0, 350.0) < 0.01);
    assert_between(value(&results, "config", "stale"), 3_200.0, 3_700.0);
    assert_eq!(value(&results, "config", "violations"), 0.0);
    let role = |results: &Results, member| role_and_term(results, member, "240").0;
    assert_eq!(role_and_term(&results, "config member 2", "240"), ("leader".to_owned(), "2".to_owned()));
    assert_eq!(role(&results, "config member 3"), "pre-candidate");

    // Without the quorum check, the old leader does not step down.
    let two = run(&["components.config.group.raft.check_quorum=false"]);
    assert_eq!([role(&two, "config member 2"), role(&two, "config member 3")], ["leader", "leader"]);
    assert_eq!(value(&two, "config", "violations"), 0.0);

    // Lease reads are safe only if the clocks are accurate.
    let lease = r#"components.config.group.raft.reads=Lease("900ms")"#;
    let slow_clocks = r#"faults=[(what: ClockSkew(drift: "80%", behind: true), target: (component: "config", region: "america"), when: At("1min")), (what: Partition, from: (region: "europe"), target: (region: "america"), when: At("3min"), lasts: "3min")]"#;
    let violations = |results: &Results| value(results, "config", "violations");
    assert_eq!((violations(&run(&[lease])), violations(&run(&[slow_clocks]))), (0.0, 0.0));
    let broken = run(&[lease, slow_clocks]);
    let guarantees: Vec<&str> =
        rows(&broken, "journal").iter().filter(|row| row[1] == "promise broken").map(|row| row[3].as_str()).collect();
    assert!(violations(&broken) >= 1.0, "each wrong answer counts");
    assert_eq!(guarantees, ["linearizability"]);
    // A violated guarantee fails the run, even though the scenario has no check for it.
    let failed = |results: &Results| {
        Vec::from_iter(
            results.checks.iter().filter(|check| check.verdict.label() == "fail").map(|check| check.figure.clone()),
        )
    };
    assert_eq!((failed(&results), failed(&broken)), (vec![], vec!["promises of config".to_owned()]));
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_leader_election_takes_about_as_long_as_the_shortest_election_timeout_of_any_follower() {
    let run = |experiment: &[&str]| {
        let results = support::run("raft-elections", experiment);
        assert_eq!(value(&results, "config", "leader_changes"), 119.0);
        value(&results, "config", "leaderless") / 119.0
    };
    // Each election timeout is between 1 and 2 s, so the first of four followers times out after 1.2 s on average.
    // Expect slightly less, because the timers started at the last heartbeat, before the leader failed.
    assert_between(run(&[]), 1.1, 1.25);
    let quick = r#"components.config.group.raft=(election_timeout: ("150ms", "300ms"), heartbeat: "50ms")"#;
    assert_between(run(&[quick]), 0.13, 0.19);
    let alike = r#"components.config.group.raft.election_timeout=("1s", "1001ms")"#;
    assert!(run(&[alike]) > 3.0, "members with equal election timeouts elect no leader");
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_rolling_restart_transfers_leadership_without_downtime() {
    let run = |experiment: &[&str]| {
        let results = support::run("rolling-members", experiment);
        assert_eq!(value(&results, "config", "violations"), 0.0);
        let metric = |name| value(&results, "config", name);
        (metric("leader_changes"), metric("leaderless"), failed(&results, &["readers", "writers"]))
    };
    let (elections, leaderless, all_failed) = run(&[]);
    assert_eq!((elections, all_failed), (2.0, 0.0));
    assert!(leaderless < 0.01, "who is told to stop hands over first, not {leaderless} s");
    let lost = |zone, minute| {
        format!(
            r#"(what: LoseMembers, target: (component: "config", zone: {zone}), when: At("{minute}min"), lasts: "30s")"#
        )
    };
    let power = format!("faults=[{}, {}, {}]", lost(0, 1), lost(1, 2), lost(2, 3));
    let (elections, leaderless, all_failed) = run(&["actions=[]", &power]);
    assert_eq!((elections, all_failed), (2.0, 0.0));
    assert_between(leaderless, 2.0, 4.2);
    // Restarting the second member early takes two of three members down at once, which loses the quorum.
    let early = r#"actions[1].when=At("75s")"#;
    assert!(run(&[early]).2 > 2_000.0);
    assert_eq!(run(&[early, "components.config.group.members=5"]).2, 0.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_member_that_lost_its_disk_is_down_until_it_is_replaced() {
    let run = |experiment: &[&str]| support::run("lost-disk", experiment);
    let all_failed = |results: &Results| failed(results, &["readers", "writers"]);
    let results = run(&[]);
    assert_eq!((all_failed(&results), value(&results, "config", "violations")), (0.0, 0.0));
    assert_eq!(role_and_term(&results, "config member 0", "240").0, "down");
    assert_eq!(role_and_term(&results, "config member 0", "241").0, "follower");
    let replaced = journal_entries(&results, "replaced");
    assert_eq!((replaced.len(), replaced[0].0.as_str()), (1, "config member 0"));
    assert_between(replaced[0].1, 240.0, 240.1);

    // One of the three members is already lost, so losing a second one loses the quorum. The last member cannot add a
    // replacement on its own.
    assert!(all_failed(&run(&["actions=[]"])) > 4_000.0);
    let late = run(&[r#"actions[0].when=At("6min")"#]);
    assert!(all_failed(&late) > 4_000.0);
    assert_between(journal_entries(&late, "replaced")[0].1, 450.0, 453.0);
}

#[test]
fn a_follower_catches_up_only_if_the_log_outlasts_its_snapshot() {
    let run = |experiment: &[&str]| support::run("snapshot-loop", experiment);
    let looping = run(&[]);
    assert_eq!(value(&looping, "config", "snapshots"), 5.0);
    assert_between(share_ok(&looping, "writers", 360.0, 400.0), 0.6, 0.7);
    assert!(looping.troubles[0].why.chain.iter().any(|cause| cause.kind.label() == "snapshot loop"));

    for (fix, snapshots) in [("group.raft.trailing=50000", 0.0), ("snapshots.hold_log=true", 1.0)] {
        let results = run(&[&format!("components.config.{fix}")]);
        assert_eq!(value(&results, "config", "snapshots"), snapshots, "{fix}");
        assert_between(share_ok(&results, "writers", 200.0, 400.0), 0.999, 1.001);
    }
}

#[test]
fn the_nemesis_pauses_three_leaders_and_then_cuts_off_a_minority() {
    let results = support::run("raft-nemesis", &[]);
    let injections = results.entries("faults", ["fault", "victims"]);
    assert_eq!(injections, [["pause", "1"], ["pause", "1"], ["pause", "1"], ["split", "2"]]);
    assert_between(value(&results, "kv", "leaderless"), 20.0, 26.0);

    let milder = support::run("raft-nemesis", &["faults[0].when.params.pauses=2"]);
    assert_between(value(&milder, "kv", "leaderless"), 3.0, 6.0);
}

/// The subject and time in seconds of each journal entry of this kind.
fn journal_entries(results: &Results, what: &str) -> Vec<(String, f64)> {
    let journal_entries = rows(results, "journal").iter().filter(|row| row[1] == what);
    journal_entries.map(|row| (row[2].clone(), row[0].parse().expect("a number of seconds"))).collect()
}

#[test]
fn a_new_primary_is_elected_when_the_lease_expires() {
    let run = |experiment: &[&str]| support::run("primary-failover", experiment);
    let results = run(&[]);
    assert_eq!(failed(&results, &["readers"]), 0.0);
    let elected = journal_entries(&results, "elected");
    assert_eq!((elected[0].0.as_str(), elected[1].0.as_str()), ("database-0", "database-1"));
    // The exact election time varies, because the old primary last renewed its lease up to 10 s before the fault.
    assert_between(elected[1].1, 140.0, 150.1);
    assert_between(failed(&results, &["writers"]) / 50.0, elected[1].1 - 122.0, elected[1].1 - 118.0);
    assert!(failed(&run(&["components.consensus.lease=10s"]), &["writers"]) < 600.0);
}

#[test]
fn a_primary_that_cannot_renew_its_lease_steps_down_before_a_successor_is_elected() {
    let run = |experiment: &[&str]| support::run("primary-failover", experiment);
    let cut_off = r#"faults[0]=(what: Partition, from: (service: "database", pod: 0), target: (component: "consensus"), when: At("2min"), lasts: "2min")"#;
    let results = run(&[cut_off]);
    let down = journal_entries(&results, "stepped down");
    let elected = journal_entries(&results, "elected");
    assert_eq!((down.len(), down[0].0.as_str(), elected[1].0.as_str()), (1, "database-0", "database-1"));
    assert_between(down[0].1, 130.0, 140.0);
    assert_between(elected[1].1 - down[0].1, 10.0, 10.1);
    let served = |from: f64, to: f64| share_ok(&results, "writers", from.ceil(), to.floor());
    assert_eq!(served(0.0, down[0].1), 1.0);
    assert_eq!(served(down[0].1, elected[1].1), 0.0);
    // The promotion takes 1.5 s.
    assert_eq!(served(elected[1].1 + 1.5, 300.0), 1.0);

    // While the store is down, no replica can take the lease. The primary still steps down, and is re-elected
    // afterwards.
    let silent =
        r#"faults[0]=(what: LoseMembers, target: (component: "consensus", count: 2), when: At("2min"), lasts: "2min")"#;
    let results = run(&[silent]);
    assert_eq!(journal_entries(&results, "stepped down").len(), 1);
    let elected = journal_entries(&results, "elected");
    assert_eq!((elected.len(), elected[1].0.as_str()), (2, "database-0"));
    assert_between(elected[1].1, 240.0, 252.0);
}
