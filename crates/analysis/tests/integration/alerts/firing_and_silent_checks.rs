//! Tests checks that expect an alert to stay silent or to fire. Such a check may pass only if the rule would behave the
//! same in production.

use gameday_loader::schema::Slo;

use super::{ERRORS, check, load, outcomes, run};

const SILENT: &str = r#"metric: "A.rang", below: 1"#;
const FIRES: &str = r#"metric: "A.rang", above: 0"#;
const RATE: &str = r#"sum(rate(http_requests_total{code="500"}[1m]))"#;

fn alert(expression: &str) -> String {
    format!("{{ alert: A, expr: '{expression}' }}")
}

/// Runs a check on each of `expressions`, and returns the results, one per line.
fn checks(expressions: &[&str], overrides: &[&str], limit: &str) -> String {
    expressions.iter().map(|expression| check(&[&alert(expression)], overrides, limit)).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_silence_check_is_inconclusive_if_the_rule_needs_data_from_before_the_run() {
    let expressions = [
        "up < up offset 1h",
        "increase(http_requests_total[1h]) > 1000",
        "max_over_time(rate(http_requests_total[3m])[4m:]) > 1000",
        "up < up offset 3m",
        "up < avg_over_time(up[3m])",
        "up < up offset 1m",
        "rate(http_requests_total[3m]) > 1000",
        "irate(http_requests_total[1h]) > 1000",
    ];
    insta::assert_snapshot!(checks(&expressions, &[], SILENT), @"
    Inconclusive A: it needs 1h of history, so the run must last at least 1h15s
    Inconclusive A: it needs 1h of history, so the run must last at least 1h
    Inconclusive A: it needs 7min of history, so the run must last at least 7min
    Inconclusive A: it needs 3min of history, so faults, releases and incidents must not start before 3min15s
    Inconclusive A: it needs 3min of history, so faults, releases and incidents must not start before 3min
    Pass
    Pass
    Pass
    ");
}

#[test]
fn missing_history_in_a_referenced_rule_makes_alert_and_pager_checks_inconclusive() {
    let rules = ["{ record: 'up:before', expr: up offset 1d }", &alert("up < up:before")];
    for limit in [SILENT, r#"metric: "pager.messages", below: 1"#] {
        assert!(check(&rules, &[], limit).starts_with("Inconclusive A: it needs 1d of history"));
    }
    let meta = ["{ alert: B, expr: up == 0, for: 1h }", &alert(r#"ALERTS{alertname="B"}"#)];
    assert!(check(&meta, &[], SILENT).starts_with("Inconclusive"));
    let rarely = "groups:\n- { name: a, interval: 1h, rules: [{ alert: A, expr: up == 0 }] }\n";
    let results = crate::support::simulate(&load(rarely, &[]).unwrap());
    assert_eq!(outcomes(&results), ["A silent it is not evaluated in time, so the run must last at least 1h"]);
}

#[test]
fn a_never_fires_check_is_inconclusive_if_an_offset_or_anomaly_detector_lacks_history() {
    let rule = alert("up < up offset 1m");
    let drop = r#"workloads.users.rate=Steps([("0s", "3/s"), ("30s", "1/s")])"#;
    assert!(check(&[&rule], &[drop], SILENT).ends_with("`warm_up` must be at least 1min15s"));
    assert_eq!(check(&[&rule], &[drop, "warm_up=90s"], SILENT), "Pass");
    let detector =
        |window| format!(r#"monitoring.anomalies={{ "A": (query: "sum(up)", by: ZScore(window: "{window}")) }}"#);
    assert!(check(&[], &[&detector("10min")], SILENT).starts_with("Inconclusive A: it needs 10min of history"));
    assert_eq!(check(&[], &[&detector("1min")], SILENT), "Pass");
}

#[test]
fn rules_that_use_the_date_or_time_of_day_make_checks_inconclusive() {
    let expressions = [
        "up == 1 and on () hour() > 9",
        "up == 1 unless on () day_of_week() == 4",
        "up == 1 and on () vector(time()) > 1700000000",
        "vector(1800000000 - time()) < 86400",
        "vector(time() % 86400) > 30000",
        "time() - timestamp(up) > 60",
        "timestamp(up) < time() - 60",
    ];
    insta::assert_snapshot!(checks(&expressions, &[], SILENT), @"
    Inconclusive A is only partly evaluable: hour() needs the date and time of day, which a run lacks
    Inconclusive A is only partly evaluable: day_of_week() needs the date and time of day, which a run lacks
    Inconclusive A is only partly evaluable: time() needs the date and time of day, which a run lacks
    Inconclusive A is only partly evaluable: time() needs the date and time of day, which a run lacks
    Inconclusive A is only partly evaluable: time() needs the date and time of day, which a run lacks
    Pass
    Pass
    ");
    let recorded = ["{ record: office, expr: hour() > 9 }", &alert("up == 1 and on () office")];
    assert!(check(&recorded, &[], SILENT).contains("hour() needs the date"));
}

#[test]
fn alert_checks_are_inconclusive_if_the_run_ends_too_early() {
    let slow = format!("{{ alert: A, expr: '{RATE} > 0.1', for: 3m }}");
    let pending = "Inconclusive A: pending for 2min of the required 3min when the run ended";
    assert_eq!(check(&[&slow], &["duration=270s"], SILENT), pending);
    assert_eq!(check(&[&slow.replace("3m", "5m")], &["duration=8min"], SILENT), "Pass");
    let many = alert("sum(increase(http_requests_total{code=\"500\"}[2m])) > 150");
    assert!(check(&[&many], &["duration=3min"], SILENT).ends_with("before it can see all of the last incident"));
    let pager = check(&[ERRORS], &["duration=170s"], r#"metric: "pager.messages", below: 1"#);
    assert!(pager.starts_with("Inconclusive"), "{pager}");
    let firing = check(&[ERRORS], &["duration=4min"], r#"metric: "Errors.rang_for", below: "3min""#);
    assert_eq!(firing, "Inconclusive Errors: it was still firing when the run ended");
    assert_eq!(check(&[], &[], r#"metric: "pager.messages", below: 1"#), "Inconclusive there are no alerting rules");
}

#[test]
fn a_never_fires_check_is_inconclusive_if_a_subexpression_can_never_return_a_result() {
    let expressions = [
        "sum by (job) (http_requests_total) / sum by (job, pod) (up) > 1",
        "up * on (instance) group_left sum by (instance) (kube_pod_info) == 1",
        "rate(http_requests_total[15s]) > 0",
        "histogram_quantile(0.9, sum by (job) (rate(http_request_duration_seconds_bucket[1m]))) > 0",
        r#"{__name__=~"up|probe_success"} == 0"#,
        r#"{__name__=~"u.*"} == 0"#,
        r#"kube_pod_status_phase{phase="Failed"} == 1"#,
        "up == 1 and on (pod) up == 0",
    ];
    insta::assert_snapshot!(checks(&expressions, &["services.shop.pod.cpu=100m"], SILENT), @r#"
    Inconclusive A is only partly evaluable: a join never matches, because only one side has the label pod
    Inconclusive A is only partly evaluable: a join never matches, because its sides have different values of instance
    Inconclusive A is only partly evaluable: a range of 15s holds too few samples of http_requests_total
    Inconclusive A is only partly evaluable: the input of histogram_quantile has no label le
    Inconclusive A is only partly evaluable: metric probe_success is not simulated
    Inconclusive A is only partly evaluable: {__name__=~"u.*"} can match metrics that are not simulated
    Inconclusive A is not evaluable: no series of kube_pod_status_phase has phase="Failed"
    Pass
    "#);
}

#[test]
fn a_silence_check_reports_histogram_buckets_that_keep_a_rule_from_firing() {
    let slow = r#"services.shop=(workers: None, endpoints: { "buy": [Sleep("20s")] })"#;
    let quantile = "histogram_quantile(0.9, sum by (le) (rate(nginx_http_request_duration_seconds_bucket[1m])))";
    let rules = [&*format!("{{ record: 'p90', expr: '{quantile}' }}"), &alert("p90 > 15")];
    assert!(check(&rules, &[slow, "faults=[]"], SILENT).ends_with("cannot exceed the highest simulated bucket, 10"));
    assert_eq!(check(&rules, &[], SILENT), "Pass");

    let bucket = |name, le| format!("{{ alert: {name}, expr: 'http_request_duration_seconds_bucket{le} < 0' }}");
    let rules = [bucket("All", ""), bucket("B", r#"{le="1.0"}"#), bucket("A", r#"{le="1"}"#)];
    let result = check(&rules.each_ref().map(String::as_str), &[], SILENT);
    assert!(result.ends_with("another rule spells that bound differently"), "{result}");
}

#[test]
fn a_firing_check_is_inconclusive_if_the_rule_might_not_fire_in_production() {
    let expressions = [
        format!("{RATE} > 0.1 and on () hour() < 6"),
        format!("{RATE} > 0.1 unless on () maintenance"),
        format!("{RATE} > (sum(baseline) or vector(0))"),
        r#"sum(rate(http_requests_total{code="500"}[1h])) / sum(rate(http_requests_total[1h])) > 0.1"#.to_owned(),
        format!("{RATE} > 0.1 or disk_free_bytes < 1"),
        format!("{} > 0.1", RATE.replace("1m", "4m")),
    ];
    insta::assert_snapshot!(checks(&expressions.each_ref().map(String::as_str), &[], FIRES), @"
    Inconclusive A: hour() needs the date and time of day, which a run lacks
    Inconclusive A: metric maintenance is not simulated
    Inconclusive A: metric baseline is not simulated
    Inconclusive A: it fired before the run had the 1h of history that it needs
    Pass
    Pass
    ");
}

#[test]
fn a_rule_on_the_alerts_series_is_partly_evaluable_if_a_selected_alert_is_unevaluable() {
    let other = |name, expression| format!("{{ alert: {name}, expr: {expression}, labels: {{ severity: info }} }}");
    let rules = [other("Down", "up == 0"), other("Disk", "disk_free_bytes < 1"), alert(r#"ALERTS{severity="info"}"#)];
    let result = check(&rules.each_ref().map(String::as_str), &[], SILENT);
    assert_eq!(result, "Inconclusive A is only partly evaluable: metric disk_free_bytes is not simulated");
}

#[test]
fn rules_valid_in_prometheus_3_are_evaluated() {
    let rules = [
        "{ alert: A, expr: up == 0, labels: { team-name: a }, annotations: { example.org/runbook: b } }",
        // Duplicate series on the right of the join are not an error while the left side is empty.
        "{ alert: B, expr: (up == 0) * on (job) up }",
    ];
    assert_eq!(outcomes(&run(&rules, &[])), ["A silent", "B silent"]);
}

#[test]
fn generated_slo_rules_use_the_plain_http_metric_names() {
    let loaded = load(&super::file(&[]), &[r#"monitoring.slos={ "shop": (objective: "99%") }"#]).unwrap();
    let errors = loaded.scenario.monitoring.unwrap().slos["shop"].clone();
    let ratio = r#"'sum(rate(http_requests_total{job="shop",code=~"5.."}[5m])) / sum(rate(http_requests_total{job="shop"}[5m]))'"#;
    assert!(errors.rules("shop").contains(ratio));
    let latency = Slo { within: Some(sim_core::SimDuration::from_secs(1)), ..errors }.rules("shop");
    let ratio = "'1 - sum(rate(http_request_duration_seconds_bucket{job=\"shop\",le=\"1.0\"}[5m])) / \
                 sum(rate(http_request_duration_seconds_count{job=\"shop\"}[5m]))'";
    assert!(latency.contains(ratio), "{latency}");
}
