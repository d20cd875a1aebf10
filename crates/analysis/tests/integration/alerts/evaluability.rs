//! Tests alerts that cannot be evaluated. The results must give the reason, and a check that such an alert stays silent
//! must not pass.

use sim_core::results::Verdict;

use super::{ERRORS, file, load, outcomes, run};

#[test]
fn each_alert_is_reported_as_fired_as_silent_or_as_not_evaluable_with_a_reason() {
    let rules = [
        ERRORS,
        "{ alert: Down, expr: up == 0 }",
        "{ alert: Slow, expr: 'sum(rate(http_requests_total{code=\"500\"}[1m])) > 0.1', for: 5m }",
        "{ alert: Patient, expr: up == 0, for: 1h }",
        "{ alert: Metric, expr: disk_free_bytes < 1 }",
        "{ alert: Label, expr: 'up{tenant=\"a\"} == 0' }",
        "{ alert: Value, expr: 'up{job=\"shpo\"} == 0' }",
        "{ alert: Function, expr: 'histogram_count(up) > 1' }",
        "{ alert: Join, expr: 'up * on (deployment) kube_deployment_spec_replicas == 0' }",
        "{ alert: Twins, expr: 'up / on (job) up > 1' }",
    ];
    insta::assert_snapshot!(outcomes(&run(&rules, &[])).join("\n"), @r#"
    Errors fired
    Down silent
    Slow silent pending for 3min15s of the required 5min
    Patient silent the run is too short for `for: 1h`
    Metric not_evaluable metric disk_free_bytes is not simulated
    Label not_evaluable up has no label tenant
    Value not_evaluable no series of up has job="shpo"
    Function not_evaluable function histogram_count is not supported
    Join not_evaluable only one side of on(deployment) has the label deployment
    Twins not_evaluable evaluation failed: found duplicate series on the "one" side of the match
    "#);
}

#[test]
fn rules_are_evaluated_despite_missing_metrics_in_or_and_on_the_right_of_unless() {
    let rules = [
        "{ alert: Either, expr: 'disk_free_bytes < 1 or sum(rate(http_requests_total{code=\"500\"}[1m])) > 0.1' }",
        "{ alert: Neither, expr: disk_free_bytes < 1 or up == 0 }",
        "{ alert: Excepted, expr: 'sum(rate(http_requests_total{code=\"500\"}[1m])) > 0.1 unless on () maintenance' }",
        "{ alert: Exception, expr: maintenance unless up }",
        "{ alert: Both, expr: up == 1 and on () maintenance }",
        "{ alert: Default, expr: '(sum(rate(orders_total[1m])) or vector(0)) < 1' }",
        "{ alert: Ratio, expr: '1 - (sum(good_total) or vector(0)) / sum(http_requests_total) > 0.1' }",
        "{ alert: Inverted, expr: vector(1) unless on () heartbeat }",
        "{ alert: GoneOrDown, expr: absent(heartbeat) or up == 0 }",
    ];
    let results = run(&rules, &[]);
    insta::assert_snapshot!(outcomes(&results).join("\n"), @"
    Either fired a part was not evaluated: metric disk_free_bytes is not simulated
    Neither silent a part was not evaluated: metric disk_free_bytes is not simulated
    Excepted fired a part was not evaluated: metric maintenance is not simulated
    Exception not_evaluable metric maintenance is not simulated
    Both not_evaluable metric maintenance is not simulated
    Default not_evaluable metric orders_total is not simulated
    Ratio not_evaluable metric good_total is not simulated
    Inverted not_applicable metric heartbeat is not simulated
    GoneOrDown silent a part was not evaluated: metric heartbeat is not simulated
    ");
    let partial: Vec<String> =
        results.logs.alert_rules.clone().into_iter().filter(|rule| rule.partial).map(|rule| rule.alert).collect();
    assert_eq!(partial, ["Either", "Neither", "GoneOrDown"]);
}

#[test]
fn alert_evaluability_is_traced_through_recording_rules_and_their_labels() {
    let rules = [
        "{ record: 'job:errors', expr: 'sum by (job) (rate(http_requests_total{code=\"500\"}[1m]))', labels: { slo: a } }",
        "{ record: 'job:errors', expr: 'sum by (job) (rate(orders_failed_total[1m]))', labels: { slo: b } }",
        "{ record: 'all:errors', expr: 'sum(job:errors{slo=\"b\"})' }",
        "{ record: 'job:twins', expr: up / on (job) up }",
        "{ record: cycle, expr: cycle or up }",
        "{ alert: Known, expr: 'job:errors{slo=\"a\",job=\"shop\"} > 0.1' }",
        "{ alert: TwoSteps, expr: 'all:errors > 0.1' }",
        "{ alert: OtherSlo, expr: 'job:errors{slo=\"c\"} > 0.1' }",
        "{ alert: OtherJob, expr: 'job:errors{slo=\"a\",job=\"shpo\"} > 0.1' }",
        "{ alert: Aggregated, expr: 'job:errors{slo=\"a\",handler=\"buy\"} > 0.1' }",
        "{ alert: Failed, expr: 'job:twins > 1' }",
        "{ alert: Cycle, expr: cycle == 0 }",
        "{ alert: Meta, expr: 'ALERTS{alertname=\"TwoSteps\"}' }",
    ];
    insta::assert_snapshot!(outcomes(&run(&rules, &[])).join("\n"), @r#"
    Known fired
    TwoSteps not_evaluable metric orders_failed_total is not simulated
    OtherSlo not_evaluable no rule records job:errors{slo="c"}
    OtherJob not_evaluable no series of http_requests_total has job="shpo"
    Aggregated not_evaluable a recording rule aggregates the label handler away
    Failed not_evaluable recording rule job:twins failed: found duplicate series on the "one" side of the match
    Cycle silent
    Meta not_evaluable metric orders_failed_total is not simulated
    "#);
}

#[test]
fn a_check_that_an_alert_never_fires_passes_only_if_the_alert_is_evaluable() {
    let rules = [
        "{ alert: Down, expr: up == 0 }",
        "{ alert: Disk, expr: disk_free_bytes < 1 }",
        "{ alert: Half, expr: disk_free_bytes < 1 or up == 0 }",
    ];
    let silent =
        ["Down.rang", "Disk.rang", "Half.rang", "pager.messages"].map(|name| format!("(metric: {name:?}, below: 1)"));
    let checks = run(&rules, &[&format!("expect=[{}]", silent.join(", "))]).checks;
    let verdicts: Vec<Verdict> = checks.iter().map(|check| check.verdict).collect();
    assert_eq!(verdicts, [Verdict::Pass, Verdict::Inconclusive, Verdict::Inconclusive, Verdict::Inconclusive]);
    assert_eq!(checks[1].reason, "Disk is not evaluable: metric disk_free_bytes is not simulated");
    let patient = run(&["{ alert: Down, expr: up == 0, for: 1h }"], &[&format!("expect=[{}]", silent[0])]);
    assert_eq!(patient.checks[0].verdict, Verdict::Inconclusive);
    assert_eq!(run(&rules[..1], &[&format!("expect=[{}]", silent[3])]).checks[0].verdict, Verdict::Pass);
}

#[test]
fn validation_warns_about_unevaluable_alerts_and_caps_the_warnings() {
    let warnings = |rules: &[&str]| -> Vec<String> {
        let loaded = load(&file(rules), &[]).unwrap();
        gameday_loader::validate::unmeasured(&loaded.inputs).into_iter().map(|warning| warning.message).collect()
    };
    assert_eq!(warnings(&[ERRORS]), [""; 0]);
    assert_eq!(warnings(&[]), ["the rule files have no alerting rules"]);
    let label = warnings(&["{ alert: A, expr: 'up{tenant=\"a\"} == 0' }"]);
    assert_eq!(label, ["alert A is not evaluable: up has no label tenant"]);
    let many: Vec<String> = (0..300).map(|n| format!("{{ alert: A{n}, expr: metric_{n} > 1 }}")).collect();
    let many = warnings(&many.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!((many.len(), &*many[10]), (11, "290 more of the 300 alerts cannot be fully evaluated"));
}
