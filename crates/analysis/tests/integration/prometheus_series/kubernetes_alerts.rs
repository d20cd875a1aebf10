//! Tests Kubernetes alerts. tests/reality/alert_rules.py runs the same incidents with any rule file.

use super::{CLUSTER, OUTAGE, assert_fired, fired, load, rules, scraped, total};
use crate::support::fixtures::prometheus_series::{RULES, cases};

#[test]
fn each_cluster_incident_fires_the_expected_alerts_and_a_healthy_run_fires_none() {
    for (name, overrides, mut expected) in cases() {
        let overrides: Vec<&str> = overrides.iter().map(String::as_str).collect();
        let results = crate::support::simulate(&load("incidents", CLUSTER, RULES, &overrides));
        expected.sort();
        assert_eq!(fired(&results), expected, "{name}");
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
fn series_report_oom_killed_containers_and_unschedulable_pods() {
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
fn kubelet_job_series_appear_only_if_a_rule_selects_that_job() {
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
