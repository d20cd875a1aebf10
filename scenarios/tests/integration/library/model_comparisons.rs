//! Tests the scenarios that compare several models or versions on the same requests: how accurate each is, and what it
//! costs to measure that.

use super::result_helpers::{assert_between, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn peeking_at_an_ab_test_raises_false_positives() {
    let promoted = |more: &[&str]| value(&support::run("ab-test", more), "shop v2", "promoted");
    assert_between(promoted(&[]), 0.75, 0.88);
    let no_gain = "releases[0].version.latency=1";
    let false_positives = promoted(&[no_gain]);
    assert_between(false_positives, 0.0, 0.05);
    let peeks = ["looks=20", "bounds=Pocock", "confidence=75.2%"].map(|set| format!("services.shop.rollout.{set}"));
    let peeks: Vec<&str> = peeks.iter().map(String::as_str).chain([no_gain]).collect();
    assert!(
        promoted(&peeks) > 0.05 + false_positives / 2.0,
        "whoever stops at the first good look is fooled more often"
    );
}

#[test]
#[ignore = "long suite: scenarios"]
fn an_ab_test_keeps_a_low_false_positive_rate_when_queueing_correlates_latencies() {
    // Run an A/A test: both versions are identical and 70% utilised, so any winner is a false positive. For comparison,
    // a significance test that wrongly treats requests as independent finds a winner in 17 of 40 runs.
    let found = support::run(
        "ab-test",
        &[
            "replications=80",
            "duration=200s",
            "releases[0].version.latency=1",
            "services.shop.workers=1",
            r#"workloads.customers.rate=Steps([("0s", "28/s"), ("21s", "56/s")])"#,
            "services.shop.rollout.within=400ms",
            "services.shop.rollout.duration=3min",
        ],
    );
    assert_between(value(&found, "shop v2", "promoted"), 0.0, 0.06);
}

#[test]
fn shadow_traffic_overloads_a_shared_database() {
    let run = |more: &[&str]| {
        let results = support::run("shadow-that-hurts", more);
        (value(&results, "customers", "failed"), value(&results, "shop v2", "promoted"))
    };
    let (failed, promoted) = run(&[]);
    assert_between(failed, 2_000.0, 3_500.0);
    assert_eq!(promoted, 0.0, "it is blamed for what its copies do to the database");
    assert_eq!(run(&["services.database.replicas=4"]), (0.0, 1.0));
}

#[test]
fn an_ensemble_of_correlated_models_gains_little_accuracy() {
    let run = |more: &[&str]| {
        let results = support::run("ensemble", more);
        (value(&results, "customers", "accuracy"), value(&results, "customers", "latency.p99"))
    };
    let (together, deadline) = run(&[]);
    assert_between(together, 91.0, 92.2);
    assert_between(deadline, 90.0, 101.0);
    assert_between(run(&["workloads.customers.to=shop/oak"]).0, 89.5, 90.5);
    let own = ["oak", "elm", "ash"].map(|model| format!("services.{model}.endpoints.judge[1].correlation=0%"));
    assert_between(run(&own.each_ref().map(String::as_str)).0, 96.5, 97.5);
    assert!(run(&["services.oak.endpoints.judge[1].accuracy=96%"]).0 < 95.0, "the good one is outvoted");
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_model_cascade_keeps_accuracy_with_fewer_large_replicas() {
    let run = |to: &str, large: u32| {
        let more = [
            format!("workloads.people.to=router/{to}"),
            format!("services.large.replicas={large}"),
            format!("nodes.h100.count={large}"),
        ];
        let results = support::run("small-model-first", &more.each_ref().map(String::as_str));
        ["accuracy", "latency.p50"].map(|name| value(&results, "people", name))
    };
    let [small, cascade, large, three] = [run("small", 1), run("cascade", 1), run("large", 1), run("large", 3)];
    assert!(small[0] < 69.0 && cascade[0] > 78.0 && three[0] < cascade[0] + 2.5, "{small:?} {cascade:?} {three:?}");
    assert!(large[1] > 20.0 * cascade[1] && three[1] > 0.8 * cascade[1], "{large:?} {cascade:?} {three:?}");
}
