//! Tests that a scenario is rejected on loading if its monitoring would take far too much time or memory.

use super::{OUTAGE, parse, rules};
use crate::support::TempFolder;

/// Loads a scenario with the given `monitoring` settings and returns its errors. The settings can refer to a file
/// `x.yaml`, which contains `content`.
fn errors(test: &str, monitoring: &str, content: &str, duration: &str) -> String {
    let folder = TempFolder::new(&format!("monitoring-limits-{test}"), "x.yaml", content);
    let overrides = [format!("monitoring=({monitoring})"), format!("duration=\"{duration}\"")];
    parse(OUTAGE, &[&overrides[0], &overrides[1]], folder.path()).err().unwrap_or_default()
}

#[track_caller]
fn assert_has(errors: &str, expected: &str) {
    assert!(errors.contains(expected), "expected {expected:?} in {errors:?}");
}

#[test]
fn too_many_subquery_steps_are_refused_with_file_rule_and_limit() {
    let nested = |metric| format!("max_over_time(max_over_time({metric}[1h:1s])[1h:1s]) > 1");
    let errors_for = |expression: &str| errors("steps", r#"rules: ["x.yaml"]"#, &rules(&[("Deep", expression)]), "10h");
    assert_has(
        &errors_for(&nested("up")),
        "x.yaml:1: Deep: its subqueries exceed the limit of 100,000 steps per evaluation",
    );
    assert_has(&errors_for("max_over_time(up[1d:1s]) > 1"), "exceed the limit of 100,000,000 steps per run");
    // A rule on an unsimulated metric is never evaluated, so the step limit does not apply to it.
    assert_eq!(errors_for(&nested("not_simulated")), "");
    let detector =
        |query: &str| errors("detector", &format!("anomalies: {{ \"Odd\": (query: {query:?}) }}"), "", "10h");
    assert_has(&detector(&nested("up")), "100,000 steps per evaluation");
    assert_has(&detector("max_over_time(up[1d:1s])"), "100,000,000 steps per run");
}

#[test]
fn tiny_intervals_in_files_are_refused() {
    let group = "groups: [{ name: fast, interval: 1ms, rules: [{ alert: Down, expr: up == 0 }] }]";
    let of_group = errors("group", r#"rules: ["x.yaml"]"#, group, "10h");
    assert_has(&of_group, "x.yaml:1: group fast: an interval of 1ms exceeds the limit of 10,000,000 evaluations");
    let route = "{ route: { receiver: none, group_interval: 1ms }, receivers: [{ name: none }] }";
    let of_route = errors("route", r#"alertmanager: "x.yaml""#, route, "1h");
    assert_has(&of_route, "x.yaml: a group_interval of 1ms exceeds the limit of 1,000,000 flushes");
}

#[test]
fn out_of_range_slo_periods_and_monitoring_intervals_are_rejected() {
    let slo = |period: &str, alerts: &str| {
        format!("slos: {{ \"shop\": (objective: \"99%\", period: \"{period}\", alerts: {alerts}) }}")
    };
    for alerts in ["Workbook", "Pyrra"] {
        for (period, expected) in [("0s", "least 1d"), ("1ns", "least 1d"), ("213000d", "most 3650d")] {
            assert_has(&errors("period", &slo(period, alerts), "", "7min"), &format!("`period` must be at {expected}"));
        }
        for period in ["1d", "3650d"] {
            assert_eq!(errors("period", &slo(period, alerts), "", "7min"), "");
        }
    }
    for field in ["evaluation_interval", "scrape_interval"] {
        for (interval, expected) in [("0s", "least 1s"), ("1ns", "least 1s"), ("213000d", "most 365d")] {
            let found = errors("interval", &format!("{}, {field}: \"{interval}\"", slo("30d", "Workbook")), "", "7min");
            assert_has(&found, &format!("`{field}` must be at {expected}"));
        }
    }
    assert_has(&errors("delay", "scrape_delay: \"213000d\"", "", "7min"), "`scrape_delay` must be at most 365d");
    assert_has(&errors("long", "scrape_interval: \"1s\"", "", "200d"), "must repeat at most 10000000 times");
}

#[test]
fn slo_name_that_makes_its_generated_rules_invalid_gets_a_diagnostic() {
    let found = errors("name", r#"slos: { "{{ a": (service: "shop", objective: "99%") }"#, "", "7min");
    assert_has(&found, "cannot be used in a Prometheus rule");
}
