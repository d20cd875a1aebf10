//! Tests releases: how quickly a bad version is detected, its impact, and the cost of rolling out a good one.

use sim_core::results::Results;

use super::result_helpers::{assert_between, peak, points, rows, value};
use crate::support;

/// The phases of a release in order, each with its share of the traffic.
fn phases(results: &Results, service: &str) -> Vec<(String, String)> {
    let rows = rows(results, "releases");
    rows.iter().filter(|row| row[1] == service).map(|row| (row[3].clone(), row[4].clone())).collect()
}

#[test]
fn a_rolling_update_with_surge_and_a_pre_stop_hook_fails_no_requests() {
    let results = support::run("rolling-zero-downtime", &[]);
    assert_eq!(value(&results, "customers", "failed"), 0.0);
    assert_eq!((value(&results, "shop v2", "promoted"), value(&results, "shop v2", "harmed")), (1.0, 0.0));
    let ready = points(&results, "replicas", "shop", "ready");
    assert!(ready.iter().all(|(_, ready)| (10.0..=11.0).contains(ready)), "one more, none less");
}

#[test]
fn without_a_pre_stop_hook_terminating_pods_refuse_requests() {
    let results = support::run("rolling-loses-requests", &[]);
    // Each of the ten pods receives a tenth of the 600 req/s, and refuses those requests for about a second.
    assert_between(value(&results, "customers", "failed.refused"), 350.0, 700.0);
    assert_eq!(value(&results, "customers", "failed"), value(&results, "customers", "failed.refused"));
    assert_eq!(value(&results, "shop v2", "promoted"), 1.0);
    let hook = support::run("rolling-loses-requests", &["services.shop.pod.termination.pre_stop=6s"]);
    assert_eq!(value(&hook, "customers", "failed"), 0.0);
}

#[test]
fn blue_green_switches_and_rolls_back_all_traffic_at_once() {
    let results = support::run("blue-green-switch", &[]);
    let share = points(&results, "versions", "shop green", "share");
    assert!(share.iter().filter(|(_, share)| (1.0..99.0).contains(share)).count() <= 2, "nothing in between");
    assert_eq!(peak(&share), 100.0);
    assert_eq!(value(&results, "shop green", "rolled_back"), 1.0);
    assert_between(value(&results, "shop green", "detect"), 9.0, 10.0);
    assert_between(value(&results, "shop green", "harmed"), 150.0, 260.0);
    let small = support::run("blue-green-switch", &["releases[0].version.error_rate=0.5%"]);
    assert_eq!(value(&small, "shop green", "promoted"), 1.0);
}

#[test]
fn a_bad_canary_is_rolled_back_before_it_gets_a_tenth_of_the_traffic() {
    let results = support::run("bad-canary", &[]);
    let phases = phases(&results, "shop");
    assert_eq!(phases.last().map(|(phase, _)| phase.as_str()), Some("rolled_back"));
    let shares = phases.iter().filter_map(|(_, share)| share.parse::<u32>().ok());
    assert!(shares.max() < Some(10), "{phases:?}");
    assert_between(value(&results, "shop v2", "harmed"), 5.0, 60.0);
}

#[test]
fn a_canary_without_dynamic_stable_scale_drives_the_autoscaler_to_its_maximum() {
    let run = |experiment: &str| support::run("canary-and-hpa", &[experiment, "duration=15min"]);
    assert_eq!(peak(&points(&run("seed=1"), "replicas", "shop", "desired")), 30.0);
    let dynamic = run("services.shop.rollout.dynamic_stable_scale=true");
    assert_between(peak(&points(&dynamic, "replicas", "shop", "desired")), 10.0, 12.0);
}

#[test]
fn a_release_triggers_scale_out_unless_it_has_a_readiness_probe() {
    let run = |experiment: &str| support::run("rollout-scales-hpa", &[experiment, "duration=8min"]);
    let bare = run("seed=1");
    assert_eq!(peak(&points(&bare, "replicas", "shop", "desired")), 15.0);
    assert!(value(&bare, "customers", "failed.refused") > 10_000.0);
    let probed = run("services.shop.probes=(readiness: (period: \"1s\"))");
    assert_eq!(peak(&points(&probed, "replicas", "shop", "desired")), 10.0);
    assert!(value(&probed, "customers", "failed") < 200.0);
}

#[test]
fn canary_strategies_limit_the_harm_of_a_bad_version() {
    let results = support::run("release-strategies", &["duration=3min"]);
    let harmed = |service: &str| value(&results, &format!("{service} v2"), "harmed");
    for service in ["rolling", "blue-green", "canary", "progressive"] {
        assert_eq!(value(&results, &format!("{service} v2"), "rolled_back"), 1.0, "{service}");
    }
    assert!(harmed("canary") < 30.0 && harmed("progressive") < 30.0, "at one percent of the traffic");
    assert!(harmed("rolling") > 100.0 && harmed("blue-green") > 100.0, "with most of it");
}

#[test]
fn a_breaking_migration_makes_a_rollback_fail_requests() {
    let run = |more: &[&str]| {
        let results = support::run("no-way-back", more);
        assert_eq!(value(&results, "shop v2", "rolled_back"), 1.0);
        (value(&results, "buyers", "failed"), value(&results, "shop v2", "harmed"), value(&results, "orders", "lost"))
    };
    let (failed, harmed, _) = run(&[]);
    assert!(failed > 145_000.0 && harmed < 40.0);
    let change = "releases[0].version.migration=(of: \"orders\", takes: \"20s\", locks: false, expands: true)";
    let (failed, harmed, _) = run(&[change]);
    assert_eq!(failed, harmed);
    let (failed, _, lost) = run(&["actions=[(do: Restore(\"orders\"), when: At(\"10min\"))]"]);
    assert!(failed < 45_000.0 && lost < 300.0, "{failed} failed, {lost} lost");
}

#[test]
#[ignore = "long suite: scenarios"]
fn canary_analysis_detects_a_bad_release_before_the_on_call_operator() {
    let run = |more: &[&str]| support::run("friday-deploy", more);
    let canary = r#"services.shop.rollout=Canary(steps: [SetWeight(10), Analysis(checks: [ErrorRate(max: "2%")], interval: "2min", count: 2)])"#;
    let rolling = run(&[]);
    let canary = run(&[canary]);
    // With a rolling update, the defect is found after 45 minutes. Another pipeline run already contains the defect by
    // then, and deploys it again.
    assert_between(value(&rolling, "shop", "harmed"), 8_000.0, 12_000.0);
    assert_between(value(&rolling, "shop", "restore"), 45.0 * 60.0, 60.0 * 60.0);
    assert_between(value(&canary, "shop", "harmed"), 10.0, 150.0);
    assert!(value(&canary, "shop", "restore") < 300.0);
    // A defect that tests catch harms no requests.
    let caught = run(&["pipelines.shop.jobs.test.catches=100%"]);
    assert_eq!([value(&caught, "shop", "change_failure_rate"), value(&caught, "shop", "harmed")], [0.0, 0.0]);
}
