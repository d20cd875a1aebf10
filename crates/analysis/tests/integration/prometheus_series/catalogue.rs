//! Tests that the catalogue of Prometheus metrics matches the series that runs export.

use std::collections::BTreeSet;
use std::path::Path;

use gameday_loader::series::Exports;
use gameday_loader::series::all_metrics;
use monitoring::matcher::{Comparison, Matcher};
use monitoring::promql::{NoSeries, Selector};

use super::{CLUSTER, OUTAGE, load, parse, rules, scraped};

fn selector(metric: &str, labels: &[(&str, &str)]) -> Selector {
    let matcher = |(label, value): &(&str, &str)| Matcher::new(label, Comparison::Equal, value).unwrap();
    Selector::new([("__name__", metric)].iter().chain(labels).map(matcher).collect())
}

#[test]
fn the_metric_catalogue_matches_the_series_that_a_run_exports() {
    let overrides = [
        "duration=2min",
        "monitoring.scrape_interval=10s",
        r#"services.agent=(metadata: (kind: DaemonSet), pod: (cpu: "10m"), endpoints: { "read": [Work("1ms")] })"#,
        r#"services.shop.pod.containers[0].failure_rate="100%""#,
        r#"components={ "pool": Pool(to: "agent", max: 2) }"#,
        r#"services.db.pod.cpu="3""#,
        r#"actions=[(do: Scale(service: "db", to: 5), when: At("10s"))]"#,
        r#"releases=[(service: "shop", when: At("20s"), version: (name: "v2"))]"#,
        r#"faults=[
            (what: Crash, target: (service: "shop", count: 1), when: At("25s")),
            (what: Errors("50%"), target: (service: "db"), when: At("10s"), lasts: "20s"),
            (what: Pause, target: (service: "db"), when: At("40s"), lasts: "10s"),
            (what: LoseNodes, target: (service: "db", count: 1), when: At("55s"), lasts: "2min"),
        ]"#,
    ];
    let alerts = [("All", r#"{__name__=~".+"} and on (none) vector(0) < 0"#), ("Kubelet", r#"up{job=~"kube.*"} < 0"#)];
    let loaded = load("catalogue", CLUSTER, &rules(&alerts), &overrides);
    let all = scraped(&loaded);
    let exports = Exports::of(&loaded.scenario);
    let exported: BTreeSet<&str> = all.iter().map(|series| &*series.metric).collect();
    let listed: BTreeSet<&str> = all_metrics().map(|(name, ..)| name).collect();
    assert_eq!(exported.symmetric_difference(&listed).collect::<Vec<_>>(), [&""; 0]);
    // Check only the +Inf bucket of each histogram, because the other buckets differ only in `le`.
    for series in all.iter().filter(|series| series.labels.iter().all(|(name, value)| name != "le" || value == "+Inf"))
    {
        let labels: Vec<(&str, &str)> = series.labels.iter().map(|(name, value)| (&**name, &**value)).collect();
        assert_eq!(exports.covers(&selector(&series.metric, &labels)), Ok(()), "{} {labels:?}", series.metric);
    }
}

#[test]
fn the_catalogue_explains_why_a_selector_cannot_match() {
    let exports = Exports::of(&parse(OUTAGE, &[], Path::new(".")).unwrap().scenario);
    let covers = |metric, labels: &[(&str, &str)]| exports.covers(&selector(metric, labels));
    let value = |label: &str| Err(NoSeries::Value(label.to_owned()));
    assert_eq!(covers("node_cpu_seconds_total", &[]), Err(NoSeries::Metric));
    assert_eq!(covers("up", &[("cluster", "eu")]), Err(NoSeries::Label("cluster".to_owned())));
    assert_eq!(covers("up", &[("job", "apiserver")]), value("job"));
    assert_eq!(covers("http_requests_total", &[("job", "shop"), ("namespace", "prod")]), value("namespace"));
    assert_eq!(covers("http_requests_total", &[("code", "404")]), value("code"));
    assert_eq!(covers("kube_node_status_condition", &[("condition", "DiskPressure")]), value("condition"));
    let lack = NoSeries::Scenario("no service has a HorizontalPodAutoscaler".to_owned());
    assert_eq!(covers("kube_horizontalpodautoscaler_spec_max_replicas", &[]), Err(lack));
    assert_eq!(covers("http_requests_total", &[("code", "503"), ("pod", "shop-417")]), Ok(()));
    assert_eq!(covers("http_request_duration_seconds_bucket", &[("le", "0.123")]), Ok(()));
}

#[test]
fn only_the_series_that_rules_ask_for_are_scraped() {
    let rules = rules(&[("A", r#"kube_pod_status_phase{phase="Pending", pod=~"db-.*"} > 0"#)]);
    let all = scraped(&load("demand", CLUSTER, &rules, &["duration=1min"]));
    assert_eq!(all.iter().filter(|series| series.metric == "kube_pod_status_phase").count(), 2);
    assert!(all.iter().all(|series| series.metric != "kube_pod_status_ready"));
}
