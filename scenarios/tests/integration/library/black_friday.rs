//! Tests the Black Friday scenario, in which traffic rises fourteenfold, with and without an autoscaler.

use sim_core::results::Results;

use super::result_helpers::{OPTIMISED, assert_between, at, mean_between, peak, points, share_ok, value};
use crate::support;

/// The factor by which the scenario's replicas and traffic are scaled. Unoptimised builds simulate a tenth.
const SIZE: f64 = if OPTIMISED { 1.0 } else { 0.1 };

const FIXED: &str = "services.shop.autoscaler=None";

fn black_friday(experiment: &[&str]) -> Results {
    if OPTIMISED { support::run("black-friday", experiment) } else { a_tenth(experiment) }
}

/// Runs the scenario with a tenth of the replicas and traffic.
fn a_tenth(experiment: &[&str]) -> Results {
    let tenth = [
        r#"workloads.crowd.rate=Ramp([("5min", "25/s"), ("305s", "170/s"), ("6min", "170/s"), ("8min", "350/s"), ("20min", "350/s"), ("25min", "25/s")])"#,
        "services.shop.replicas=10",
        "services.shop.autoscaler.min=10",
        "services.shop.autoscaler.max=100",
    ];
    support::run("black-friday", &[&tenth[..], experiment].concat())
}

fn assert_dependencies_are_healthy(results: &Results) {
    for subject in ["tills", "stock", "cart", "payment"] {
        assert_between(value(results, subject, "ok_share"), 99.99, 100.0);
    }
    assert_between(value(results, "tills", "latency.p99"), 780.0, 860.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn an_autoscaler_follows_traffic_from_100_replicas_to_1000_and_back() {
    let results = black_friday(&[]);
    let [desired, ready] = ["desired", "ready"].map(|column| points(&results, "replicas", "shop", column));
    for replicas in [&desired, &ready] {
        assert_eq!(at(replicas, 300.0), 100.0 * SIZE);
        // Check the replica count one minute into the surge, at the peak, and at the end.
        assert_between(at(replicas, 360.0), 450.0 * SIZE, 550.0 * SIZE);
        assert_between(at(replicas, 620.0), 1_000.0 * SIZE, 1_000.0 * SIZE);
        assert_between(at(replicas, 1_200.0), 1_000.0 * SIZE, 1_000.0 * SIZE);
        assert_eq!(at(replicas, 2_095.0), 100.0 * SIZE);
    }
    let cpu = points(&results, "utilisation", "shop", "cpu");
    assert_between(mean_between(&cpu, 0.0, 300.0), 47.0, 53.0);
    for minute in 11..20 {
        assert_between(mean_between(&cpu, 60.0 * f64::from(minute), 60.0 * f64::from(minute + 1)), 65.0, 75.0);
    }

    let crowd = |from, to| share_ok(&results, "crowd", from, to);
    assert_between(crowd(0.0, 300.0), 0.99, 1.01);
    assert_between(crowd(305.0, 345.0), 0.4, 0.6);
    assert_between(crowd(370.0, 2_100.0), 0.999, 1.001);
    assert_between(value(&results, "crowd", "ok_share"), 98.8, 99.2);
    assert_between(value(&results, "shop", "replica_hours"), 374.0 * SIZE, 384.0 * SIZE);
    assert_dependencies_are_healthy(&results);
}

#[test]
#[ignore = "long suite: scenarios"]
fn the_surge_saturates_a_fixed_fleet_but_not_its_dependencies() {
    let results = black_friday(&[FIXED]);
    let cpu = points(&results, "utilisation", "shop", "cpu");
    assert_between(mean_between(&cpu, 0.0, 300.0), 47.0, 53.0);
    assert_between(mean_between(&cpu, 600.0, 1_200.0), 99.9, 100.0);
    assert_between(mean_between(&cpu, 1_560.0, 2_100.0), 47.0, 53.0);

    let crowd = |from, to| share_ok(&results, "crowd", from, to);
    assert_between(crowd(0.0, 300.0), 0.99, 1.01);
    // Seven of eight requests are rejected.
    assert_between(crowd(600.0, 1_200.0), 0.12, 0.14);
    assert_between(crowd(1_560.0, 2_100.0), 0.99, 1.01);
    // Goodput stays at about 90% of the fleet's capacity.
    let ok = points(&results, "traffic", "crowd", "ok");
    assert_between(mean_between(&ok, 360.0, 1_400.0) / (500.0 * SIZE), 0.88, 0.98);
    assert!(value(&results, "crowd", "failed.queue_full") > 0.98 * value(&results, "crowd", "failed"));
    assert_dependencies_are_healthy(&results);
}

#[test]
fn longer_queues_reduce_goodput_and_retries_do_not_raise_it() {
    let ok = |experiment| value(&a_tenth(&[FIXED, experiment]), "crowd", "ok");
    let sold = ok("seed=1");
    assert!(ok("services.shop.queue=100") < 0.3 * sold);
    assert_between(ok(r#"workloads.crowd.policies=[Timeout("5s")]"#) / sold, 0.98, 1.02);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_thousand_servers_are_seventy_percent_busy_at_the_peak() {
    let fleet = if OPTIMISED { "services.shop.replicas=1000" } else { "services.shop.replicas=100" };
    let results = black_friday(&[FIXED, fleet, "duration=20min"]);
    let cpu = points(&results, "utilisation", "shop", "cpu");
    assert_between(mean_between(&cpu, 620.0, 1_200.0), 69.0, 71.0);
    assert_between(value(&results, "crowd", "ok_share"), 99.99, 100.0);
}

#[test]
fn cpu_and_threshold_autoscalers_react_too_slowly() {
    let ok_share = |autoscaler: &str, more: &str| {
        let autoscaler = format!("services.shop.autoscaler={autoscaler}(min: 10, max: 100{more})");
        value(&a_tenth(&[&autoscaler]), "crowd", "ok_share")
    };
    // The HPA underestimates the surge, because CPU utilisation never exceeds 100%. The threshold autoscaler adds 20%
    // per minute, which is too slow.
    assert_between(ok_share("Hpa", r#", cpu: "70%""#), 92.0, 97.0);
    assert_between(ok_share("Threshold", ""), 65.0, 75.0);
}

/// Runs the 100x scenario with a tenth of the replicas and traffic.
fn hundredfold(experiment: &[&str]) -> Results {
    let tenth = [
        r#"workloads.crowd.rate=Ramp([("4min", "25/s"), ("270s", "2500/s"), ("8min", "2500/s"), ("10min", "250/s"), ("11min", "25/s")])"#,
        "services.shop.replicas=10",
        "services.shop.autoscaler.min=10",
        "services.shop.autoscaler.max=100",
    ];
    support::run("black-friday-100x", &[&tenth[..], experiment].concat())
}

/// The number of requests that succeed in the first two minutes of the sale.
fn opening(results: &Results) -> f64 {
    120.0 * mean_between(&points(results, "traffic", "crowd", "ok"), 240.0, 360.0)
}

#[test]
fn goodput_stays_near_capacity_under_100x_traffic_only_with_short_queues() {
    let results = hundredfold(&[]);
    let [offered, ok] = ["offered", "ok"].map(|column| points(&results, "traffic", "crowd", column));
    assert_between(mean_between(&offered, 300.0, 480.0), 2_450.0, 2_550.0);
    // With a load of five times the capacity, goodput is still about 90% of capacity.
    assert_between(mean_between(&ok, 380.0, 560.0), 440.0, 490.0);
    assert_eq!(peak(&points(&results, "replicas", "shop", "ready")), 100.0);
    let queued = hundredfold(&["services.shop.queue=1000"]);
    assert!(value(&queued, "crowd", "ok") < 0.1 * value(&results, "crowd", "ok"));
    assert_between(mean_between(&points(&queued, "traffic", "crowd", "ok"), 420.0, 480.0), 0.0, 5.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn predictive_and_scheduled_scaling_are_ready_for_the_surge() {
    let late = opening(&hundredfold(&[]));
    let predicted = r#"services.shop.autoscaler=Predictive(min: 10, max: 100, per_replica: "3.5/s", load: Workload("crowd"), horizon: "75s", season: "15min", step: "15s", history: (file: "data/black-friday-last-year.csv", scale: "10%"))"#;
    let predicted = hundredfold(&[predicted]);
    let ready = points(&predicted, "replicas", "shop", "ready");
    assert!(at(&ready, 240.0) > 95.0, "{} servers when the doors open", at(&ready, 240.0));
    let ready_all_day = opening(&hundredfold(&[FIXED, "services.shop.replicas=100"]));
    assert!(opening(&predicted) > 0.98 * ready_all_day && ready_all_day > 2.0 * late);
    let scheduled = hundredfold(&[
        r#"services.shop.autoscaler=Scheduled(min: 10, max: 100, windows: [(from: "3min", until: "12min", replicas: 100)])"#,
    ]);
    assert!(opening(&scheduled) > 0.98 * ready_all_day);
    let hours = |results: &Results| value(results, "shop", "replica_hours");
    assert!(hours(&scheduled) < hours(&predicted) && hours(&predicted) < 25.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn the_full_size_100x_scenario_has_the_expected_goodput() {
    let results = support::run("black-friday-100x", &[]);
    assert_eq!(results.requests, 7_479_495);
    assert_between(value(&results, "crowd", "ok"), 1_480_000.0, 1_520_000.0);
    let ok = points(&results, "traffic", "crowd", "ok");
    assert_between(mean_between(&ok, 240.0, 300.0), 450.0, 530.0);
    assert_between(mean_between(&ok, 360.0, 480.0), 4_500.0, 4_650.0);
}
