//! Tests of calibration from Prometheus metrics. Unless a test says otherwise, `shop` serves 100 req/s with a mean
//! latency of 20 ms.

use gameday_calibration::{Recordings, Verdict};
use serde_json::{Value, json};

use crate::support::fixtures::telemetry::{EPOCH, counter, histogram, reply, series};
use crate::support::{Calibrated, SHOP, calibrate, near};

/// The mean latency in milliseconds if calibration leaves the guessed service time unchanged.
const GUESSED: f64 = 2.0;

fn requests() -> Vec<Value> {
    counter("http_requests_total", "job=shop code=200", 100.0)
}

fn plain() -> Vec<Value> {
    [requests(), histogram("http_request_duration_seconds", "job=shop", 100.0, 0.02)].concat()
}

#[track_caller]
fn check(files: &[&str], mean: f64, error_rate: f64) -> Calibrated {
    let calibrated = calibrate(SHOP, files);
    near(calibrated.rate(), 100.0, 0.01);
    let run = calibrated.run(100);
    near(run.clients("mean"), mean, 0.08);
    near(run.error_rate(), error_rate, 0.1);
    calibrated
}

#[test]
fn gc_pause_metrics_are_not_used_as_request_latency() {
    let quantiles = [(0.0, 2e-5), (0.25, 4e-5), (0.5, 5e-5), (0.75, 7e-5), (1.0, 3e-4)];
    let pauses =
        quantiles.map(|(q, value)| series("go_gc_duration_seconds", &format!("job=shop quantile={q}"), |_| value));
    let calibrated = check(&[&reply(&[requests(), pauses.concat()])], GUESSED, 0.0);
    assert_eq!(calibrated.result.verdict, Verdict::Unvalidated);
    assert!(calibrated.reports("go_gc_duration_seconds"));
}

#[test]
fn calibration_takes_no_rate_or_latency_from_size_metrics_client_metrics_or_gauges() {
    let metrics = reply(&[
        histogram("http_client_request_duration_seconds", "job=shop", 5.0, 0.3),
        series("http_in_flight_requests", "job=shop", |_| 2.0),
        histogram("http_response_size_bytes", "job=shop", 100.0, 2_000.0),
        histogram("http_server_request_duration_seconds", "job=shop", 100.0, 0.02),
    ]);
    let calibrated = check(&[&metrics], 20.0, 0.0);
    assert!(calibrated.text().contains("http_server_request_duration_seconds"));
    assert!(calibrated.reports("http_response_size_bytes"));
}

#[test]
fn prometheus_text_format_timestamps_are_read_as_milliseconds() {
    let line = |at| format!("http_requests_total{{job=\"shop\",code=\"200\"}} {} {}\n", 100 * at, (EPOCH + at) * 1_000);
    let samples: String = (0..=120_u64).step_by(15).map(line).collect();
    check(&[&format!("# TYPE http_requests_total untyped\n{samples}")], GUESSED, 0.0);
}

#[test]
fn a_request_that_both_istio_proxies_report_counts_once() {
    let sides = ["source", "destination"].map(|side| {
        let labels = format!("destination_workload=shop reporter={side} response_code=200");
        let latency = histogram("istio_request_duration_milliseconds", &labels, 100.0, 20.0);
        [counter("istio_requests_total", &labels, 100.0), latency].concat()
    });
    check(&[&reply(&sides)], 20.0, 0.0);
}

#[test]
fn span_metrics_with_unset_status_count_as_successes() {
    let calls = [("UNSET", 60.0), ("OK", 20.0), ("ERROR", 20.0)].map(|(status, rate)| {
        let labels = format!("service_name=shop span_kind=SPAN_KIND_SERVER status_code=STATUS_CODE_{status}");
        counter("traces_span_metrics_calls_total", &labels, rate)
    });
    check(&[&reply(&calls)], GUESSED, 0.2);
}

#[test]
fn grpc_statuses_give_the_error_rate() {
    let istio = [(0, 80.0), (14, 20.0)].map(|(status, rate)| {
        let labels = "destination_workload=shop reporter=destination response_code=200";
        counter("istio_requests_total", &format!("{labels} grpc_response_status={status}"), rate)
    });
    check(&[&reply(&istio)], GUESSED, 0.2);
    let handled = |code, rate| counter("grpc_server_handled_total", &format!("job=shop grpc_code={code}"), rate);
    let latency = histogram("grpc_server_handling_seconds", "job=shop", 100.0, 0.02);
    check(&[&reply(&[handled("OK", 80.0), handled("Unavailable", 20.0), latency])], 20.0, 0.2);
}

#[test]
fn envoy_latency_histogram_is_read_as_milliseconds() {
    let latency = histogram("envoy_cluster_upstream_rq_time", "envoy_cluster_name=shop", 100.0, 20.0);
    let requests = counter("envoy_cluster_upstream_rq_total", "envoy_cluster_name=shop", 100.0);
    check(&[&reply(&[requests, latency])], 20.0, 0.0);
}

#[test]
fn a_native_histogram_gives_the_latency() {
    let sample = |at: u64| {
        let count = (100 * (600 + at)).to_string();
        let sum = (2 * (600 + at)).to_string();
        json!([EPOCH + at, { "count": count, "sum": sum, "buckets": [[0, "0.015625", "0.03125", count]] }])
    };
    let metric = json!({ "__name__": "http_request_duration_seconds", "job": "shop" });
    let native = json!({ "metric": metric, "histograms": (0..=120).step_by(15).map(sample).collect::<Value>() });
    check(&[&reply(&[requests(), vec![native]])], 20.0, 0.0);
}

#[test]
fn empty_query_results_and_nan_samples_are_ignored() {
    let mut unnamed = series("", "job=shop", |_| f64::NAN);
    unnamed[0]["metric"] = json!({ "job": "shop" });
    check(&[&reply(&[plain()]), &reply(&[]), &reply(&[unnamed])], 20.0, 0.0);
}

#[test]
fn the_error_of_a_failed_query_is_shown() {
    let failure = json!({ "status": "error", "errorType": "bad_data", "error": "exceeded maximum resolution" });
    let error = Recordings::default().read("reply.json", failure.to_string().as_bytes()).unwrap_err();
    assert!(error.contains("reply.json") && error.contains("exceeded maximum resolution"), "{error}");
}

#[test]
fn a_very_low_request_rate_is_not_rounded_to_zero() {
    let metrics = reply(&[counter("http_requests_total", "job=shop code=200", 0.0005)]);
    near(calibrate(SHOP, &[&metrics]).rate(), 0.0005, 0.02);
}

#[test]
fn a_grafana_export_gives_a_rate_over_time() {
    let row = |minute| format!("2026-01-05 10:{minute:02}:00,{}\n", if minute < 5 { 20 } else { 60 });
    let mut recordings = Recordings::default();
    let export = format!("\"Time\",\"requests\"\n{}", (0..10).map(row).collect::<String>());
    recordings.read("grafana.csv", export.as_bytes()).unwrap();
    let calibrated = Calibrated::new(&recordings, SHOP);
    let rate = calibrated.scenario.workloads[0].rate.as_ref().unwrap();
    let at = |seconds| sim_core::Time::ZERO + sim_core::SimDuration::from_secs_f64(seconds);
    near(rate.rate_mean(at(0.0), at(180.0)), 20.0, 0.02);
    near(rate.rate_mean(at(360.0), at(480.0)), 60.0, 0.02);
}
