//! Tests the impact, detection and mitigation of faults in the Chaos Monkey, Gorilla and Kong scenarios, and in a full
//! game day.

use sim_core::results::Results;

use super::result_helpers::{assert_between, at, peak, points, rows, value};
use crate::support;

/// The row of faults.csv for the run's only injection.
fn injection(results: &Results) -> &[String] {
    let [row] = rows(results, "faults") else { panic!("there was one strike") };
    row
}

/// Parses the number in `column` of a row of faults.csv.
fn number(row: &[String], column: usize) -> f64 {
    row[column].parse().unwrap_or_else(|_| panic!("{row:?} has a number at {column}"))
}

const BEGUN: usize = 2;
const ENDED: usize = 3;
const VICTIMS: usize = 4;
const BEFORE: usize = 8;
const DURING: usize = 9;
const AFTER: usize = 10;

#[test]
fn retries_prevent_failures_when_chaos_monkey_kills_some_of_a_thousand_servers() {
    let run = |experiment: &[&str]| support::run("chaos-monkey", &[&["duration=4min"], experiment].concat());
    let results = run(&[]);
    let injections = rows(&results, "faults");
    assert_eq!(injections.iter().map(|row| number(row, BEGUN)).collect::<Vec<_>>(), [60.0, 120.0, 180.0, 240.0]);
    // Each minute, the fault hits 1% of 1,000 servers. Expect ten, give or take three standard deviations.
    injections.iter().for_each(|row| assert_between(number(row, VICTIMS), 1.0, 20.0));
    assert_eq!(value(&results, "served", "breaks"), 0.0);
    assert_eq!(value(&results, "customers", "failed"), 0.0);
    let once = run(&[r#"workloads.customers.policies=[Timeout("2s")]"#]);
    assert!(value(&once, "customers", "failed") > 5.0);
}

#[test]
fn chaos_gorilla_fails_a_zone_and_restores_it() {
    let run = |experiment: &[&str]| support::run("gorilla", experiment);
    let results = run(&[]);
    let row = injection(&results);
    assert_eq!([BEGUN, ENDED, VICTIMS].map(|column| number(row, column)), [300.0, 600.0, 6.0]);
    assert!(number(row, BEFORE) > 99.9 && number(row, AFTER) > 99.0);
    assert!(number(row, DURING) < number(row, BEFORE));
    // A check detects the fault, and the system recovers.
    assert!(value(&results, "served", "breaks") >= 1.0);
    assert!(!row[6].is_empty() && !row[7].is_empty(), "{row:?}");
    // With `guard=true`, the fault is aborted and the zone restored as soon as a check detects the fault.
    let guarded = run(&["guard=true"]);
    let row = injection(&guarded);
    assert_between(number(row, ENDED), 300.0, 320.0);
    assert!(rows(&guarded, "journal").iter().any(|row| row[1] == "halted"));
}

#[test]
fn chaos_kong_fails_a_region_and_the_other_takes_its_traffic() {
    let run = |experiment: &[&str]| support::run("kong", experiment);
    let results = run(&[]);
    let row = injection(&results);
    assert_eq!([BEGUN, ENDED, VICTIMS].map(|column| number(row, column)), [300.0, 600.0, 12.0]);
    assert!(number(row, BEFORE) > 99.9 && number(row, AFTER) > 99.0);
    assert_eq!(value(&results, "americans", "failed") + value(&results, "europeans", "failed"), 0.0);
    // With half as many servers, a region can serve its own traffic but not that of both regions.
    let small = run(&["services.shop.groups[0].replicas=7", "services.shop.groups[1].replicas=7"]);
    let failed = |results: &Results| value(results, "americans", "failed") + value(results, "europeans", "failed");
    assert!(failed(&small) > 1_000.0);
}

#[test]
fn short_timeouts_turn_injected_latency_into_failures() {
    let run = |experiment: &[&str]| support::run("latency-monkey", experiment);
    let policies = |list: &str| run(&[&format!("services.shop.endpoints.buy[1].policies={list}")]);
    let failed = |results: &Results| {
        let [ok, failed] = ["ok", "failed"].map(|name| value(results, "customers", name));
        100.0 * failed / (ok + failed)
    };
    // Expect about 4% of all requests to fail: one in eight fails while the fault is active, which is a third of the
    // run.
    let as_is = run(&[]);
    assert_between(failed(&as_is), 3.8, 4.4);
    assert_between(number(injection(&as_is), DURING), 86.0, 90.0);
    let no_timeout = policies("[]");
    assert_eq!(failed(&no_timeout), 0.0);
    assert_between(number(injection(&no_timeout), DURING), 97.0, 99.0);
    let often = policies(r#"[Retry(attempts: 8, first: "5ms"), Timeout("60ms")]"#);
    assert!(failed(&often) < 0.5, "{}", failed(&often));
    let short_timeout = policies(r#"[Retry(attempts: 3, first: "5ms"), Timeout("12ms")]"#);
    assert!(number(injection(&short_timeout), DURING) < 80.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_canary_rolls_back_a_bad_release_during_a_game_day() {
    let run = |experiment: &[&str]| support::run("gameday", &[&["duration=15min"], experiment].concat());
    let results = run(&[]);
    // The release starts when the autoscaler has passed 800 replicas.
    let ready = points(&results, "replicas", "shop", "ready");
    let deployed = rows(&results, "faults").iter().find(|row| row[0] == "release").expect("it strikes");
    let begun = number(deployed, BEGUN);
    assert_between(begun, 420.0, 480.0);
    assert_between(at(&ready, begun), 740.0, 870.0);
    assert!(peak(&ready) >= 1_000.0);
    // The canary receives 1% of the traffic for about 20 s.
    let share = points(&results, "versions", "shop v2", "share");
    assert_between(peak(&share), 0.5, 1.5);
    assert_eq!(value(&results, "shop v2", "rolled_back"), 1.0);
    assert_between(value(&results, "shop v2", "harmed"), 20.0, 120.0);
    assert_between(value(&results, "shop v2", "detect"), 15.0, 25.0);
    // Checks fail only during the surge, before the fleet has grown. The chaos monkey does not make any check fail.
    let journal = rows(&results, "journal");
    let broken: Vec<f64> = journal.iter().filter(|row| row[1] == "broken").map(|row| number(row, 0)).collect();
    assert!(broken.iter().all(|at| (300.0..400.0).contains(at)), "{broken:?}");

    let rolling = run(&[r#"services.shop.rollout=Rolling(max_surge: "25%", max_unavailable: 0)"#]);
    assert_eq!(value(&rolling, "shop v2", "promoted"), 1.0);
    assert!(value(&rolling, "shop v2", "harmed") > 500.0 * value(&results, "shop v2", "harmed"));
    let good = run(&["releases[0].version.error_rate=0%"]);
    assert_eq!(value(&good, "shop v2", "promoted"), 1.0);
    // A slow version is rolled back too, because the canary's traffic weight is fixed and its queues fill.
    let slow = run(&[r#"releases[0].version=(name: "v2", latency: 1.3)"#]);
    assert_eq!(value(&slow, "shop v2", "rolled_back"), 1.0);
}
