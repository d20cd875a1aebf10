//! Kubernetes alerts, and promtool's verdict on the exported series. tests/reality/alert_rules.py runs the same
//! incidents with any rule file.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use super::{CLUSTER, OUTAGE, assert_fired, fired, load, rules, scraped, total};
use crate::support::scratch::Scratch;

const RULES: &str = include_str!("../files/series/rules.yaml");
const CASES: &str = include_str!("../files/series/cases.json");
const SCRAPE_S: usize = 15;
const DURATION_S: usize = 34 * 60;

/// The name, overrides and expected alerts of each incident.
fn cases() -> Vec<(String, Vec<String>, Vec<String>)> {
    let cases: BTreeMap<String, BTreeMap<String, Vec<String>>> = serde_json::from_str(CASES).unwrap();
    cases.into_iter().map(|(name, case)| (name, case["set"].clone(), case["mixin"].clone())).collect()
}

#[test]
fn each_incident_fires_its_own_alerts_and_a_healthy_run_none() {
    for (name, overrides, mut expected) in cases() {
        let overrides: Vec<&str> = overrides.iter().map(String::as_str).collect();
        let results = crate::support::simulate(&load("incidents", CLUSTER, RULES, &overrides));
        expected.sort();
        assert_eq!(fired(&results), expected, "{name}");
    }
}

/// The scraped series of an export in promtool's notation, with a staleness marker in each gap.
///
/// Samples are a second early, so that the closed windows of Prometheus 2 hold the same samples as those of version 3.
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

/// A promtool check that the alerts of `alerts.csv` are those that fire at `time`.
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
fn promtool_fires_the_same_alerts_on_the_export() {
    if Command::new("promtool").arg("--version").output().is_err() {
        return crate::support::skip("promtool is not installed (Debian: prometheus)");
    }
    let scratch = Scratch::new("series-promtool", "cluster.ron", CLUSTER);
    scratch.write("rules.yaml", RULES);
    // One run has all incidents but the crash loop, which would hide those of the same service.
    let cases = cases();
    let runs: [&[&str]; 2] = [&["crash loop"], &["lost node", "stuck rollout", "CPU throttling", "HPA at its maximum"]];
    for names in runs {
        let mut arguments =
            vec!["run", "cluster.ron", "--rules", "rules.yaml", "--export", "openmetrics", "--out", "r"];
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
fn an_export_without_rules_has_the_basic_series() {
    let loaded = super::parse(OUTAGE, &[], std::path::Path::new(".")).unwrap();
    let all = scraped(&loaded);
    let results = crate::support::simulate(&loaded);
    assert_eq!(total(&all, "up", &[("job", "shop")]), 2.0);
    let failed = results.metric("workload", "users", "failed").unwrap().value;
    assert_eq!(total(&all, "http_requests_total", &[("code", "500")]), failed);
    assert!(all.iter().all(|series| !series.metric.starts_with("istio_") && series.metric != "kube_pod_info"));
}

#[test]
fn an_oom_kill_and_an_unschedulable_pod_have_their_reasons() {
    let alerts = [
        ("Oom", r#"kube_pod_container_status_last_terminated_reason{reason="OOMKilled", container="shop"}"#),
        ("Error", r#"kube_pod_container_status_last_terminated_reason{reason="Error"}"#),
        ("Unschedulable", r#"kube_pod_status_unschedulable{pod=~"db-.*"} and on (pod) kube_pod_info{node=""}"#),
    ];
    let overrides = [
        "duration=3min",
        r#"services.db.pod.cpu="3""#,
        r#"faults=[(what: MemoryStress("1GiB"), target: (service: "shop"), when: At("1min"), lasts: "1min")]"#,
        r#"actions=[(do: Scale(service: "db", to: 5), when: At("1min"))]"#,
    ];
    assert_fired("reasons", CLUSTER, &alerts, &overrides, &["Oom", "Unschedulable"]);
}

#[test]
fn the_kubelets_job_appears_only_if_a_rule_names_it() {
    let count = |expr: &str, metric: &str, job: &str| {
        let all = scraped(&load("jobs", CLUSTER, &rules(&[("A", expr)]), &["duration=1min"]));
        let own = all.iter().filter(|series| series.metric == metric);
        own.filter(|series| series.labels.contains(&("job".to_owned(), job.to_owned()))).count()
    };
    assert_eq!(count("up == 0", "up", "kubelet"), 0);
    assert_eq!(count(r#"up{job=~"kubelet|shop"} == 0"#, "up", "kubelet"), 4);
    let cpu = "container_cpu_usage_seconds_total";
    for (job, other, containers) in [("shop", "kubelet", 2), ("kubelet", "shop", 4)] {
        let expr = format!(r#"{cpu}{{job="{job}"}} > 1000"#);
        assert_eq!((count(&expr, cpu, job), count(&expr, cpu, other)), (containers, 0));
    }
}
