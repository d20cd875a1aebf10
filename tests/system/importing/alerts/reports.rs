//! The outcomes in the terminal, the JSON, the report and the GitHub summary.

use serde_json::{Value, json};

use super::{ERRORS, OUTAGE, file};
use crate::support::scratch::Scratch;

#[test]
fn hundreds_of_rules_are_summarised_in_the_terminal_and_listed_elsewhere() {
    let scratch = Scratch::new("alerts-reports", "outage.ron", OUTAGE);
    let many: Vec<String> = (0..300).map(|n| format!("{{ alert: Other{n}, expr: metric_{} > 1 }}", n / 2)).collect();
    let own = [
        ERRORS,
        "{ alert: Watchdog, expr: vector(1) }",
        "{ alert: Down, expr: up == 0 }",
        "{ alert: Gone, expr: absent(x) }",
    ];
    scratch.write("rules.yaml", &file(&own.into_iter().chain(many.iter().map(String::as_str)).collect::<Vec<_>>()));
    let output = scratch.expect(0, "run outage.ron --rules rules.yaml --out out");
    let section = output.split("\n\n").find(|section| section.starts_with("MONITORING")).unwrap();
    insta::assert_snapshot!(section, @"
    MONITORING
      304 alerting rules: 1 fired, 1 fired without the fault, 1 silent, 300 not evaluable, 1 not
        applicable (see alert_rules.csv).
      Alerts that fired: Errors.
      Fired without the fault too (not a detection): Watchdog.
      Silent: Down.
      Not evaluable: Other0 and Other1 (metric metric_0 is not simulated); Other2 and Other3 (metric
        metric_1 is not simulated); Other4 and Other5 (metric metric_2 is not simulated); and 294 more.
      Not applicable (absence of something that is not simulated): Gone.
    ");

    let summary: Value = serde_json::from_str(&scratch.read("out/summary.json")).unwrap();
    assert_eq!(summary["troubles"][0]["detected"]["alert"], "Errors");
    let last = json!({
        "alert": "Other299", "group": "shop", "severity": "", "outcome": "not_evaluable", "fired_s": null,
        "partial": false, "reason": "metric metric_149 is not simulated",
    });
    assert_eq!(summary["alerts"][303], last);
    let page = scratch.read("out/report.html");
    assert!(
        page.contains("<summary>300 not evaluable</summary>") && page.contains("metric metric_149 is not simulated")
    );
}

#[test]
fn a_blank_line_ends_every_table_of_the_github_summary() {
    let mut results = super::run(&[ERRORS], &[r#"expect=[(metric: "Errors.rang", above: 0)]"#]);
    for kind in ["component", "shard"] {
        results.figures.push(sim_core::metric_value::MetricValue::new(kind, "orders", "writes", "writes", 3.0));
    }
    let text = reports::markdown::summary(&results, "gameday run");
    assert!(text.contains("| component |") && text.contains("| shard |"), "{text}");
    let lines: Vec<&str> = text.lines().collect();
    for three in lines.windows(3) {
        assert!(!three[0].starts_with('|') || three[1].starts_with('|') || three[1].is_empty(), "{three:?}");
        assert!(!three[2].starts_with("|---") || three[0].is_empty(), "{three:?}");
    }
}
