//! Tests the simulated Prometheus series of a run, and checks their export with promtool.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::fixtures::prometheus_series::{CLUSTER, FROZEN, OUTAGE, RULES, cases, rules};
use crate::support::scratch::Scratch;

const SCRAPE_S: usize = 15;

const DURATION_S: usize = 34 * 60;

/// Converts the scraped series of an export to promtool's notation, with a staleness marker in each gap.
///
/// Each sample is moved one second earlier. Range windows include their start in Prometheus 2 but not in Prometheus 3,
/// and the shift gives both versions the same samples.
fn input_series(export: &str) -> Vec<Value> {
    let mut all: BTreeMap<&str, BTreeMap<usize, f64>> = BTreeMap::new();
    for line in export.lines().filter(|line| !line.starts_with('#') && !line.starts_with("gameday_")) {
        let [time, value, series] = line.rsplitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let time = time.parse::<f64>().unwrap() - reports::openmetrics::EPOCH;
        all.entry(series).or_default().insert(time as usize, value.parse().unwrap());
    }
    let input = |(series, samples): (&str, BTreeMap<usize, f64>)| {
        let at =
            |time| format!("_x{} {} ", SCRAPE_S - 1, samples.get(&time).map_or("stale".to_owned(), f64::to_string));
        let values: String = (SCRAPE_S..=DURATION_S).step_by(SCRAPE_S).map(at).collect();
        json!({ "series": series, "values": values.trim() })
    };
    all.into_iter().map(input).collect()
}

/// Builds a promtool test that expects exactly the alerts that `alerts.csv` lists as firing at `time`.
fn firing_at(alerts: &str, time: usize) -> Value {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for row in alerts.lines().skip(1) {
        let [_, since, until, name, ..] = row.split(',').collect::<Vec<_>>()[..] else { panic!("{row}") };
        let [since, until] = [since, until].map(|cell| cell.parse().unwrap_or(usize::MAX));
        if (since..until).contains(&time) {
            *counts.entry(name).or_default() += 1;
        }
    }
    let sample = |(name, count)| json!({ "labels": format!(r#"{{alertname="{name}"}}"#), "value": count });
    let samples: Vec<Value> = counts.into_iter().map(sample).collect();
    let expr = r#"count by (alertname) (ALERTS{alertstate="firing"})"#;
    json!({ "expr": expr, "eval_time": format!("{time}s"), "exp_samples": samples })
}

#[test]
#[ignore = "long suite: tools"]
fn promtool_fires_the_same_alerts_as_the_simulation_on_the_exported_metrics() {
    if Command::new("promtool").arg("--version").output().is_err() {
        return crate::support::skip("promtool is not installed (Debian: prometheus)");
    }
    let scratch = Scratch::new("series-promtool", "cluster.ron", CLUSTER);
    scratch.write("rules.yaml", RULES);
    // Run the crash loop separately, because it would hide the other incidents of the same service.
    let cases = cases();
    let runs: [&[&str]; 2] = [&["crash loop"], &["lost node", "stuck rollout", "CPU throttling", "HPA at its maximum"]];
    for names in runs {
        let mut arguments =
            vec!["run", "cluster.ron", "--rules", "rules.yaml", "--export", "openmetrics", "--no-fail", "--out", "r"];
        let overrides = cases.iter().filter(|(name, ..)| names.contains(&&**name)).flat_map(|(_, set, _)| set);
        overrides.for_each(|setting| arguments.extend(["--set", setting]));
        assert_eq!(scratch.code(&arguments), 0);
        let alerts = scratch.read("r/alerts.csv");
        let checks: Vec<Value> = (SCRAPE_S..=DURATION_S).step_by(SCRAPE_S).map(|at| firing_at(&alerts, at)).collect();
        assert!(checks.iter().any(|check| check["exp_samples"].as_array().unwrap().len() >= 4), "{alerts}");
        let series = input_series(&scratch.read("r/openmetrics.txt"));
        let test = json!({ "interval": "1s", "input_series": series, "promql_expr_test": checks });
        let suite = json!({ "rule_files": ["rules.yaml"], "evaluation_interval": "15s", "tests": [test] });
        scratch.write("test.yaml", &suite.to_string());
        let promtool = Command::new("promtool").current_dir(&scratch.0).args(["test", "rules", "test.yaml"]).output();
        let promtool = promtool.unwrap();
        assert!(promtool.status.success(), "{}", String::from_utf8_lossy(&[promtool.stdout, promtool.stderr].concat()));
    }
}

#[test]
fn run_reports_an_alert_that_fires_only_on_errors_counted_by_a_proxy() {
    let ratio = r#"sum(rate(http_requests_total{job="shop",code=~"5.."}[1m])) / sum(rate(http_requests_total[1m]))"#;
    let scratch = Scratch::new("series-proxy", "outage.ron", OUTAGE);
    scratch.write("rules.yaml", &rules(&[("Errors", &format!("{ratio} > 0.05")), ("Down", "up == 0")]));
    let run = |overrides: [&str; 2]| {
        let output = scratch.code_and_output(&[
            "run",
            "outage.ron",
            "--rules",
            "rules.yaml",
            "--set",
            overrides[0],
            "--set",
            overrides[1],
        ]);
        output.1.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let output = run(FROZEN);
    assert_eq!(output.matches("only because a proxy counts").count(), 1, "{output}");
    assert!(output.contains("Errors: fired only because a proxy counts"), "{output}");
    // With injected errors, the output must not claim that the alert fired "only because a proxy counts" errors. A few
    // calls still time out, but the service's own error counts are enough to fire the alert.
    let faults = r#"faults=[
        (what: Errors("50%"), target: (service: "shop"), when: At("2min"), lasts: "4min"),
        (what: Pause, target: (service: "shop", count: 1), when: At("4min"), lasts: "10s"),
    ]"#;
    let output = run([faults, FROZEN[1]]);
    assert!(output.contains("Errors fired") && !output.contains("only because"), "{output}");
}
