//! Tests `gameday run --rules`: which files it reads, and what it reports about each alert.

use serde_json::{Value, json};

use crate::support::fixtures::alerts::{BUNDLE, ERRORS, OUTAGE, PROMPT, faults, file};
use crate::support::scratch::Scratch;

#[test]
fn rules_are_read_from_a_folder_and_its_other_manifests_are_not_copied_to_the_results() {
    let scratch = Scratch::new("alerts-folder", "outage.ron", OUTAGE);
    scratch.write("rules/bundle.yaml", &format!("\u{feff}{}", BUNDLE.replace('\n', "\r\n")));
    scratch.write("rules/team/prometheus.yml", "rule_files: [a.rules]\n");
    let text = format!("\u{feff}{}", file(&["{ alert: Wide, expr: up == 0 }"]));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(scratch.0.join("rules/team/a.rules"), utf16).unwrap();
    scratch.expect(0, "run outage.ron --rules rules --out first");
    let rules = scratch.read("first/alert_rules.csv");
    assert_eq!(
        rules.lines().map(|line| line.split(',').next().unwrap()).collect::<Vec<_>>(),
        ["alert", "Errors", "Down", "Wide"]
    );
    assert!(rules.contains("Errors,shop,1.0,fired,"), "{rules}");
    for (name, bytes) in scratch.files("first") {
        assert!(!String::from_utf8_lossy(&bytes).contains("hunter2"), "{}", name.display());
    }
    let stored = gameday_analysis::load(scratch.0.join("first/scenario.ron").to_str().unwrap(), &[]).unwrap();
    assert_eq!(stored.inputs.alerts(), ["Errors", "Down", "Wide"]);
}

#[test]
fn a_pager_delay_check_fails_as_not_measured_if_one_incident_never_pages() {
    let scratch = Scratch::new("alerts-unpaged", "outage.ron", OUTAGE);
    scratch.write("rules.yaml", &file(&[ERRORS]));
    let overrides = [faults("2min", "8min"), "duration=12min".to_owned(), format!("expect=[({PROMPT})]")];
    let mut arguments = vec!["run", "outage.ron", "--rules", "rules.yaml", "--out", "out"];
    arguments.extend(overrides.iter().flat_map(|setting| ["--set", setting.as_str()]));
    let (code, output) = scratch.code_and_output(&arguments);
    assert!(code != 0 && output.contains("FAIL  pager.delay: not measured (target: below 2min)"), "{output}");
}

#[test]
fn hundreds_of_rules_are_summarised_in_the_terminal_and_listed_in_the_result_files() {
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
    insta::assert_snapshot!(section, @r"
    MONITORING
      304 alerting rules: 1 fired, 1 fired without the fault, 1 silent, 300 not evaluable, 1 not
        applicable (see alert_rules.csv).
      Alerts that fired: Errors.
      Fired without the fault too (not a detection): Watchdog.
      Alerts that did not fire: Down.
      Alerts that could not be evaluated: Other0 and Other1 (metric metric_0 is not simulated); Other2
        and Other3 (metric metric_1 is not simulated); Other4 and Other5 (metric metric_2 is not
        simulated); and 294 more.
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
