//! Tests failure rates for each candidate, and random repair times, against their exact values.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::SimDuration;
use sim_core::results::Results;

use super::{assert_near, value};
use crate::support::simulate;

/// Runs 100 hours of 6 pods on 9 nodes in 3 zones, with a store of 5 members and a cache.
fn try_run(fault: &str, fields: &str) -> Result<Results, String> {
    let text = format!(
        r#"Scenario(name: "rates", duration: "100h", sample_every: "1h", warm_up: "0s", regions: {{ "eu": (zones: 3) }},
        nodes: {{ "all": (count: 9, cpu: "8", memory: "16Gi") }},
        components: {{ "kv": Store(group: (members: 5)), "pages": Cache(shared: true) }},
        services: {{ "app": (replicas: 6, pod: (cpu: "1"), endpoints: {{
            "get": [Use(of: "kv", to: "peek"), Use(of: "pages", steps: [Work("1ms")])],
        }}) }},
        workloads: {{ "users": (to: "app/get", rate: "10/h", keys: Uniform(keys: 9), policies: [Timeout("1s")]) }},
        faults: [(name: "it", {fault})], {fields})"#
    );
    let loaded = gameday_analysis::parse(&Source::new("rates.ron", text), Path::new("."));
    loaded.map(|loaded| simulate(&loaded)).map_err(|errors| errors.render(false))
}

fn run(fault: &str, fields: &str) -> Results {
    try_run(fault, fields).unwrap_or_else(|errors| panic!("{errors}"))
}

#[track_caller]
fn assert_poisson(count: f64, mean: f64) {
    assert_near(count, mean, 3.0 * mean.sqrt());
}

const HOURLY: &str = r#"when: Each(mean: "1h"), lasts: "5s""#;

#[test]
fn a_week_has_seven_days_and_a_year_365() {
    assert_eq!("1y2w3d".parse::<SimDuration>().unwrap().to_string(), "382d");
}

#[test]
fn each_candidate_fails_at_the_stated_rate() {
    let cases = [
        ("Pause", 6.0),
        ("LoseNodes", 9.0),
        ("LoseNodes, target: (zone: 1)", 3.0),
        ("LoseZone", 3.0),
        ("LoseRegion", 1.0),
        (r#"Crash, target: (component: "pages")"#, 1.0),
    ];
    for (what, candidates) in cases {
        let results = run(&format!("what: {what}, {HOURLY}"), "");
        assert_poisson(value(&results, "fault", "it", "strikes"), 100.0 * candidates);
    }
}

#[test]
fn a_leader_fails_as_often_as_any_other_member() {
    let results = run(&format!(r#"what: LoseMembers, target: (component: "kv"), {HOURLY}"#), "");
    assert_poisson(value(&results, "fault", "it", "strikes"), 500.0);
    assert_poisson(value(&results, "component", "kv", "leader_changes"), 100.0);
}

#[test]
fn more_pods_fail_more_often() {
    let scale = r#"actions: [(do: Scale(service: "app", to: 24), when: At("50h"))]"#;
    let results = run(&format!("what: Pause, {HOURLY}"), scale);
    assert_poisson(value(&results, "fault", "it", "strikes"), 50.0 * 6.0 + 50.0 * 24.0);
}

#[test]
fn each_injection_draws_its_repair_time() {
    let outage = r#"what: Crash, target: (component: "kv"), when: Every(interval: "1h")"#;
    let results = run(&format!(r#"{outage}, lasts: Uniform(low: "100s", high: "300s")"#), "");

    assert_near(value(&results, "component", "kv", "leaderless"), 99.0 * 201.0, 1_800.0);
    assert_near(value(&results, "component", "kv", "leaderless.max"), 297.0, 6.0);
}

#[test]
fn settings_that_contradict_a_rate_or_a_repair_time_are_rejected() {
    let cases = [
        (r#"Pause, when: Each(mean: "1h"), target: (count: 2)"#, "remove `count`"),
        (r#"Pause, when: Each(mean: "0s")"#, "must be longer"),
        (r#"Flush("pages"), when: Each(mean: "1h")"#, "use Random"),
        (r#"Slow(2.0), when: Each(mean: "1h"), new_pods: true"#, "select existing pods"),
        (r#"DeletePods, when: At("1h"), lasts: Exponential(mean: "1min")"#, "remove this field"),
        (r#"Pause, when: At("1h"), lasts: Uniform(low: "2s", high: "1s")"#, "faults[0].lasts"),
    ];
    for (fault, expected) in cases {
        let errors = try_run(&format!("what: {fault}"), "").err().unwrap();
        assert!(errors.contains(expected), "{errors}");
    }
}
