//! Tests the supported forms of Prometheus rule files. A file is valid if promtool accepts it.

use gameday_test_support::WrittenTables;

use super::{ERRORS, file, load, outcomes, run};
use crate::support::fixtures::alerts::BUNDLE;

fn names(text: &str) -> Result<Vec<String>, String> {
    load(text, &[]).map(|loaded| loaded.inputs.alerts())
}

#[test]
fn rules_are_loaded_from_multi_document_yaml_files() {
    assert_eq!(names(BUNDLE).unwrap(), ["Errors", "Down"]);
    assert_eq!(names(&BUNDLE.replace("PrometheusRule", "VMRule")).unwrap(), ["Errors", "Down"]);
    let generated =
        format!("\n---\n# Generated.\n\n{}\n---\n{}...\n", file(&[ERRORS]), file(&["{ alert: B, expr: up }"]));
    assert_eq!(names(&generated).unwrap(), ["Errors", "B"]);
    let aliases = vec!["{ alert: A, expr: up, labels: *common }"; 200];
    let anchored = file(&[&["{ alert: A, expr: up, labels: &common { team: a } }"], &aliases[..]].concat());
    assert_eq!(names(&anchored).unwrap().len(), 201);
}

#[test]
fn rule_errors_report_line_numbers_relative_to_the_whole_file() {
    for (from, to, expected) in [
        ("> 0.1", "=> 0.1", ":21: Errors: "),
        ("up == 0", "up = 0", ":35: Down: "),
        (
            "    groups:\n    - name: shop\n      rules:\n      - alert",
            "    group:\n    - rules:\n      - alert",
            "unknown field `group`",
        ),
    ] {
        let problem = names(&BUNDLE.replace(from, to)).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }
    assert!(names("kind: Service\napiVersion: v1\n").unwrap_err().contains("no rules found"));
    assert!(names("version: prometheus/v1\nslos: []\n").unwrap_err().contains("sloth generate"));
}

#[test]
fn rules_that_promtool_rejects_are_rejected() {
    for (rule, message) in [
        ("alert: A, expr: up, annotations: { a: '{{ $lables.job }}' }", "undefined template variable $lables"),
        ("alert: A, expr: up, annotations: { a: '{{ $value | humanise }}' }", "unknown template function humanise"),
        ("alert: A, expr: up, annotations: { a: '{{ $value' }", "unclosed {{"),
        ("alert: A, expr: up, annotations: { a: '{{ $labels.app-name }}' }", "unexpected character '-'"),
        ("alert: A, expr: up, labels: { a: '{{ if $value }}' }", "missing {{ end }}"),
        ("alert: A, expr: up, labels: { '': c }", "invalid label or annotation name"),
        ("record: 'a{b}', expr: up", "invalid recording rule name"),
        ("alert: A, expr: up, labels: { a: '{{ $value, }}' }", "comma in template"),
        ("alert: A, expr: 'up{job=~\"a)|(b\"}'", "invalid regular expression"),
        ("alert: A, expr: ''", "must have an expr"),
        ("alert: A, expr: sine(up)", "unknown function sine"),
        ("alert: A, expr: 'sin(up[1m])'", "expected an instant vector"),
        ("alert: A, expr: 'up{job=~\"a**\"}'", "invalid regular expression"),
    ] {
        let problem = names(&file(&[&format!("{{ {rule} }}")])).unwrap_err();
        assert!(problem.contains(message), "{rule}: {problem}");
    }
}

#[test]
fn rules_that_promtool_accepts_are_evaluated_or_reported_individually() {
    let rules = [
        r#"{ alert: Braces, expr: 'http_requests_total{handler=~"/orders/{id}|buy",code="500"} > 0' }"#,
        r#"{ alert: Quoted, expr: 'http_requests_total{handler=~`\Qb.y\E`} > 0' }"#,
        r#"{ alert: Pinned, expr: 'sum(http_requests_total{code="500"} @ end()) atan2 1 > 1', keep_firing_for: 1m }"#,
        r#"{ alert: Routed, expr: 'sum(http_requests_total{code="500"})', labels: { to: '{{ if $value }}me{{ end }}' } }"#,
        "{ alert: Dated, expr: up @ 1609746000 }",
        "{ alert: Range, expr: 'up[5m]' }",
    ];
    let results = run(&rules, &[]);
    insta::assert_snapshot!(outcomes(&results).join("\n"), @r#"
    Braces fired
    Quoted not_evaluable no series of http_requests_total has handler=~"\\Qb.y\\E"
    Pinned fired
    Routed fired
    Dated not_evaluable the @ modifier is not supported with a timestamp, because a run has no date
    Range not_evaluable the result must not be a range vector: use a function such as rate(metric[5m])
    "#);
    assert!(results.entries("alerts", ["alert", "labels"]).contains(&["Routed", "to=me"]));
}

#[test]
fn the_limit_and_query_offset_of_a_rule_group_are_applied() {
    let each_pod = "{ alert: Pod, expr: 'sum by (instance) (http_requests_total{code=\"500\"}) > 0' }";
    let with = |setting: &str| {
        let text = file(&[each_pod]).replace("  rules:", &format!("  {setting}\n  rules:"));
        crate::support::simulate(&load(&text, &[]).unwrap()).logs.alert_rules.remove(0)
    };
    assert_eq!(with("query_offset: 1m").fired_s, with("limit: 2").fired_s.map(|seconds| seconds + 60.0));
    assert_eq!(with("limit: 1").reason, "evaluation failed: 2 results exceed the group's limit of 1");
}
