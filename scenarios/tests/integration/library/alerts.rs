//! Tests the library scenarios about alerting and observability.

use gameday_test_support::WrittenTables;
use sim_core::results::{Alarm, Notice};

use crate::support;

/// The first alert that fired for the worst incident, and the seconds until it paged.
fn first_page(name: &str, more: &[&str]) -> Option<(String, f64)> {
    match &support::run(name, more).troubles[0].notice {
        Notice::By(Alarm { alert, paged_after_s, .. }) => {
            Some((alert.clone(), paged_after_s.expect("somebody is told")))
        }
        _ => None,
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn an_error_ratio_alert_misses_requests_that_never_arrive() {
    let first_page = |more: &[&str]| first_page("alerts-that-sleep", more);
    assert_eq!(first_page(&[]), None);
    assert_eq!(first_page(&["faults[0].what=DnsFailure()"]), None);
    let traffic = r#"monitoring.rules=["data/alerts/ratios.yaml", "data/alerts/traffic.yaml"]"#;
    assert_eq!(first_page(&[traffic]), Some(("TrafficMissing".to_owned(), 150.0)));
    assert_eq!(first_page(&[r#"faults[0].what=Errors("100%")"#]), Some(("ErrorRatio".to_owned(), 120.0)));
}

#[test]
#[ignore = "long suite: scenarios"]
fn pyrra_burn_rate_rules_page_later_than_the_workbook_rules() {
    let page_delays = |more: &[&str]| {
        let incidents = support::run("burn-rates", more).troubles;
        let after = |incident: &sim_core::results::DegradedPeriod| match &incident.notice {
            Notice::By(Alarm { paged_after_s: Some(after), .. }) => (incident.from_s.unwrap_or(0.0), *after),
            other => panic!("nobody was told: {other:?}"),
        };
        let mut pages: Vec<(f64, f64)> = incidents.iter().map(after).collect();
        pages.sort_by(|a, b| a.0.total_cmp(&b.0));
        pages.into_iter().map(|(_, after)| after).collect::<Vec<_>>()
    };
    let workbook = page_delays(&[]);
    let pyrra = page_delays(&["monitoring.slos.shop.alerts=Pyrra"]);
    assert_eq!(workbook, [60.0, 360.0, 660.0]);
    assert!(pyrra.iter().zip(&workbook).all(|(late, soon)| *late > 2.0 * soon), "{pyrra:?}");
}

#[test]
#[ignore = "long suite: scenarios"]
fn an_overloaded_collector_drops_traces_of_failed_requests() {
    let left = |more: &[&str]| {
        let results = support::run("no-trace-of-it", more);
        let metric = |of: &str, name: &str| results.figure("telemetry", of, name).map_or(0.0, |metric| metric.value);
        [metric("traces", "traced_of_failed"), metric("traces", "whole"), metric("logs", "lost_of_failed")]
            .map(|share| share.round())
    };
    assert_eq!(left(&[]), [19.0, 100.0, 25.0]);
    assert_eq!(
        left(&["monitoring.tracing.tail.decision_wait=10s", "monitoring.logs.by=Buffer()"]),
        [100.0, 100.0, 0.0]
    );
    assert_eq!(left(&[r#"monitoring.tracing=(head: "1%")"#])[0], 1.0);
    // When `shop` drops the trace context, there are twice as many traces, so the collector evicts each one before
    // deciding whether to sample it. With more memory, the collector keeps the traces, but all of them are incomplete.
    assert_eq!(left(&["services.shop.tracing=Drops"])[0], 0.0);
    assert_eq!(left(&["services.shop.tracing=Drops", "monitoring.tracing.tail.num_traces=200000"])[..2], [100.0, 0.0]);
}

#[test]
#[ignore = "long suite: scenarios"]
fn alertmanager_configuration_decides_the_number_of_pages_for_a_lost_zone() {
    let messages = |file: &str| {
        let results = support::run("noisy-pager", &[&format!("monitoring.alertmanager=data/alerts/{file}.yaml")]);
        results.figure("pager", "", "messages").expect("there is a pager").value
    };
    assert_eq!((messages("each-instance"), messages("symptoms-first")), (13.0, 1.0));
}

#[test]
fn a_silenced_alert_does_not_page() {
    let messages = |at: &str| {
        let silence =
            format!(r#"monitoring.silences=[(matchers: "alertname=InstanceDown", at: "{at}", lasts: "9min")]"#);
        let results = support::run("noisy-pager", &["duration=15min", "workloads.customers.rate=100/s", &silence]);
        results.figure("pager", "", "messages").expect("there is a pager").value
    };
    // The zone is lost at minute 10. The silence lasts 9 minutes, so it mutes `InstanceDown` if it starts at minute 9,
    // but not if it starts at minute 0. The error alert pages in both cases.
    assert_eq!((messages("0s"), messages("9min")), (13.0, 1.0));
}

/// The number of times that an alert fired.
fn times_fired(name: &str, alert: &str, more: &[&str]) -> f64 {
    support::run(name, more).figure("alert", alert, "rang").expect("there is such an alert").value
}

#[test]
#[ignore = "long suite: scenarios"]
fn an_instance_that_cannot_be_scraped_is_reported_down() {
    // Each fault stops Prometheus from scraping one zone's servers, by losing, pausing or partitioning them.
    for fault in ["LoseZone()", "Pause()", "Partition()"] {
        let fault = format!("faults[0].what={fault}");
        assert_eq!(times_fired("noisy-pager", "InstanceDown", &["duration=16min", &fault]), 12.0, "{fault}");
    }
}

#[test]
fn scrapes_that_get_lost_or_come_late_delay_alerts() {
    let page = |more: &[&str]| first_page("alerts-that-sleep", &[&[r#"faults[0].what=Errors("100%")"#], more].concat());
    let after = |more: &[&str]| page(more).expect("it rings").1;
    assert!(after(&["monitoring.scrape_delay=60s"]) >= after(&[]) + 60.0);
    assert_eq!(page(&["monitoring.scrapes_lost=100%"]), None);
}

#[test]
fn a_rollback_fires_an_alert() {
    let rules = r#"monitoring=(rules: ["data/alerts/deployments.yaml"])"#;
    assert_eq!(times_fired("bad-canary", "DeploymentFailed", &[rules]), 1.0);
}

#[test]
fn slow_responses_consume_a_latency_error_budget() {
    let slow =
        ["duration=3h", r#"faults=[(what: Slow(20), target: (service: "shop"), when: At("1h"), lasts: "20min")]"#];
    let spent = |slo: &str| {
        let slo = format!(r#"monitoring.slos={{ "shop": ({slo}) }}"#);
        let results = support::run("burn-rates", &[&slow[..], &[&slo]].concat());
        let metric = |kind, name| results.figure(kind, if kind == "alert" { "ErrorBudgetBurn" } else { "shop" }, name);
        let value = |kind, name| metric(kind, name).expect("it is measured").value;
        (value("alert", "rang") > 0.0, value("objective", "budget_spent"))
    };
    let (fires, late) = spent(r#"objective: "99%", within: "250ms""#);
    assert!(fires && late > 1.0, "{late} %");
    // Without a latency threshold no budget is spent, because the requests are slow but none fails.
    assert_eq!(spent(r#"objective: "99%""#), (false, 0.0));
}

#[test]
fn the_health_timeline_shows_when_each_service_was_down() {
    let results = support::run("alerts-that-sleep", &[r#"faults[0].what=Errors("100%")"#]);
    let timeline = results.entries("health", ["subject", "state", "from_s", "to_s"]);
    let periods = |subject| {
        timeline.iter().filter(move |row| row[0] == subject).map(|row| row[1..].join(" ")).collect::<Vec<_>>()
    };
    assert_eq!(periods("shop"), ["up 0 900", "down 900 1800", "up 1800 2400"]);
    assert_eq!(periods("stock"), ["up 0 2400"]);
}

#[test]
fn the_log_volume_is_right_when_the_total_exceeds_64_bits() {
    let overrides = ["duration=10s", "faults=[]", "expect=[]", "monitoring.logs.line=16777215TiB"];
    let results = support::run("no-trace-of-it", &overrides);
    let metric = |name: &str| results.figure("telemetry", "logs", name).expect("a metric").value;

    let megabytes_per_line = 16_777_215.0 * 1_099_511.627_776;
    assert!(metric("lines") > 1.0);
    assert!((metric("volume") / metric("lines") / megabytes_per_line - 1.0).abs() < 1e-9);
}
