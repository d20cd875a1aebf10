//! Tests that request metrics are exported under the names that common libraries and proxies use.

use super::{OUTAGE, assert_fired, fired, load, rules, scraped, total};
use crate::support::fixtures::prometheus_series::FROZEN;
use crate::support::simulate;

/// The request counters of common libraries and proxies, as (alert name, metric name, label matchers that select
/// errors).
const SPELLINGS: [(&str, &str, &str); 13] = [
    ("Grpc", "grpc_server_handled_total", r#"grpc_code!="OK""#),
    ("HistogramCount", "http_request_duration_seconds_count", r#"job="shop", code=~"5..""#),
    ("IngressNginx", "nginx_ingress_controller_requests", r#"ingress="shop", status=~"5..""#),
    ("IstioDestination", "istio_requests_total", r#"reporter="destination", response_code=~"5..""#),
    ("IstioSource", "istio_requests_total", r#"reporter="source", destination_workload="shop", response_code="500""#),
    ("Micrometer", "http_server_requests_seconds_count", r#"outcome="SERVER_ERROR", uri="/buy""#),
    ("Namespace", "http_requests_total", r#"namespace="prod", code=~"5..""#),
    ("Nginx", "nginx_http_requests_total", r#"status=~"^5..""#),
    ("OpenTelemetry", "http_server_request_duration_seconds_count", r#"http_response_status_code=~"5..""#),
    ("OpenTelemetryOld", "http_server_duration_milliseconds_count", r#"http_status_code=~"5..""#),
    ("Pod", "http_requests_total", r#"pod=~"shop-[a-z0-9]{8,10}-[a-z0-9]{5}", container="shop", status="500""#),
    ("ServiceLabel", "http_requests_total", r#"service="shop", code=~"5..""#),
    ("Spans", "traces_span_metrics_calls_total", r#"service_name="shop", status_code="STATUS_CODE_ERROR""#),
];

fn error_ratios() -> String {
    let ratio = |(_, metric, errors)| format!("sum(rate({metric}{{{errors}}}[1m])) / sum(rate({metric}[1m])) > 0.05");
    let ratios = SPELLINGS.map(ratio);
    rules(&SPELLINGS.iter().zip(&ratios).map(|((name, ..), expr)| (*name, &**expr)).collect::<Vec<_>>())
}

#[test]
fn error_ratio_alerts_fire_under_every_metric_naming_scheme_and_only_on_errors() {
    let namespace = r#"services.shop.metadata=(namespace: "prod")"#;
    let results = simulate(&load("spellings", OUTAGE, &error_ratios(), &[namespace]));
    assert_eq!(fired(&results), SPELLINGS.map(|(name, ..)| name));
    let healthy = simulate(&load("spellings", OUTAGE, &error_ratios(), &[namespace, "faults=[]"]));
    assert_eq!(fired(&healthy), [""; 0]);
}

#[test]
fn timeouts_of_a_paused_process_appear_in_proxy_metrics_but_not_in_its_own() {
    let overrides = [&FROZEN[..], &["monitoring.http_metrics=Process"]].concat();
    assert_eq!(fired(&simulate(&load("frozen", OUTAGE, &error_ratios(), &overrides))), ["IngressNginx", "Nginx"]);
    let alerts = [
        ("Source", r#"istio_requests_total{reporter="source", response_code="504", response_flags="UT"}"#),
        ("Destination", r#"istio_requests_total{reporter="destination", response_code="0", response_flags="DC"}"#),
        ("NoUpstream", r#"istio_requests_total{response_flags="UH"}"#),
    ];
    assert_fired("frozen", OUTAGE, &alerts, &FROZEN, &["Destination", "Source"]);
}

#[test]
fn server_metrics_count_every_failed_attempt_but_client_metrics_count_only_failed_requests() {
    let all = r#"istio_requests_total or http_server_requests_seconds_count or nginx_ingress_controller_requests"#;
    let overrides = [
        "workloads.users.policies=[Retry(attempts: 3)]",
        "services.shop.statuses=(error: 502)",
        r#"services.shop.endpoints.buy=[Work("0ms")]"#,
    ];
    let loaded = load("retries", OUTAGE, &rules(&[("A", all)]), &overrides);
    let all = scraped(&loaded);
    let results = simulate(&loaded);
    let failed = results.metric("workload", "users", "failed").unwrap().value;
    let istio = |reporter| total(&all, "istio_requests_total", &[("reporter", reporter), ("response_code", "502")]);
    assert_eq!(istio("source"), failed);
    assert_eq!(total(&all, "nginx_ingress_controller_requests", &[("status", "502")]), failed);
    // Half of all attempts fail. Of 8 requests, 4 fail the first attempt, 2 also fail the second and 1 also fails the
    // third. That makes about 7 failed attempts per failed request.
    assert!((5.0..9.0).contains(&(istio("destination") / failed)), "{} of {failed}", istio("destination"));
    assert_eq!(total(&all, "http_server_requests_seconds_count", &[("status", "502")]), istio("destination"));
}

#[test]
fn server_latency_histograms_include_requests_that_outlast_the_client_timeout() {
    let slow = "histogram_quantile(0.5, sum by (le) (rate(http_server_request_duration_seconds_bucket[1m]))) > 2.5";
    let overrides =
        ["faults[0].what=Slow(1500)", "services.shop.workers=20", r#"workloads.users.policies=[Timeout("1s")]"#];
    assert_fired("outlive", OUTAGE, &[("Slow", slow)], &overrides, &["Slow"]);
}

#[test]
fn counting_requests_does_not_change_the_run() {
    let digest = |expr| simulate(&load("digest", OUTAGE, &rules(&[("A", expr)]), &[])).digest;
    assert_eq!(digest("istio_requests_total < 0"), digest("up < 0"));
}

#[test]
fn histograms_export_a_bucket_for_every_le_label_value_that_a_rule_selects() {
    let slow = |bucket: &str| {
        let metric = bucket.split("_bucket").next().unwrap();
        format!("sum(rate({bucket}[1m])) / sum(rate({metric}_count[1m])) < 0.5")
    };
    let buckets = [
        ("A0.27", r#"http_request_duration_seconds_bucket{le="0.27"}"#),
        ("B0.3", r#"http_request_duration_seconds_bucket{le="0.3"}"#),
        ("C1", r#"http_request_duration_seconds_bucket{le="1"}"#),
        ("D1.0", r#"http_request_duration_seconds_bucket{le="1.0"}"#),
        ("E270", r#"istio_request_duration_milliseconds_bucket{le=~"270(\\.0)?"}"#),
        ("F290", r#"istio_request_duration_milliseconds_bucket{le="290"}"#),
    ];
    let expressions = buckets.map(|(_, bucket)| slow(bucket));
    let names = buckets.map(|(name, _)| name.replace('.', "_"));
    let alerts: Vec<(&str, &str)> = names.iter().zip(&expressions).map(|(name, expr)| (&**name, &**expr)).collect();
    let loaded = load("bounds", OUTAGE, &rules(&alerts), &["faults[0].what=Slow(140)", "services.shop.workers=20"]);
    assert_eq!(fired(&simulate(&loaded)), ["A0_27", "E270"]);
    let all = scraped(&loaded);
    let count = total(&all, "http_request_duration_seconds_count", &[]);
    for bound in ["0.3", "1", "1.0"] {
        assert_eq!(total(&all, "http_request_duration_seconds_bucket", &[("le", bound)]), count, "{bound}");
    }
}

#[test]
fn a_rule_that_spells_an_le_label_without_decimals_replaces_the_default_spelling() {
    let metric = "http_request_duration_seconds_bucket";
    let quantile = format!("histogram_quantile(0.9, rate({metric}[1m])) > 9");
    let named = format!(r#"{metric}{{le="1"}} < 0"#);
    let all = scraped(&load("spelling", OUTAGE, &rules(&[("A", &quantile), ("B", &named)]), &["duration=3min"]));
    assert!(total(&all, metric, &[("le", "1")]) > 0.0);
    assert_eq!(total(&all, metric, &[("le", "1.0")]), 0.0);
}
