//! Tests that calibration infers the request rate and the mix of routes, including from sampled traces.

use std::fmt::Write;

use gameday_calibration::Options;

use crate::support::fixtures::telemetry::{EPOCH, combined, log, traces};
use crate::support::{EMPTY, SHOP, calibrate, calibrate_with, configured, near};

const COMPOSE: &str = r#"services:
  nginx: {image: "nginx:1.22", ports: ["80:80"]}
  front: {image: "node:22", command: node front.js, environment: {A_URL: "http://a:8000", B_URL: "http://b:8000"}}
  a: {image: "node:22"}
  b: {image: "node:22"}
"#;
const NGINX: &str = "events {}\nhttp { server { listen 80; location / { proxy_pass http://front:8000; } } }\n";

#[test]
fn routes_form_one_workload_with_the_recorded_mix() {
    let mut number = 0;
    // A quarter of the requests have traces. The 60 scrapes and probes are not part of the mix.
    let recording = traces(6, 60, |trace, start| {
        number += 1;
        let (route, end) = match (number % 6, number % 24) {
            (0, 0 | 12) => ("GET /metrics", start),
            (0, _) => ("GET /healthz", start),
            (1, _) => ("POST /orders", trace.call("b", start, 100.0)),
            _ => ("GET /products/<int:id>", trace.call("a", start, 10.0)),
        };
        trace.route(route, start, end, 200);
    });
    let requests = log(20, 60, |number, time| match number % 5 {
        0 => combined(time, "POST /orders", 200, &format!("0.{:03}", 72 + number % 61)),
        _ => combined(time, &format!("GET /products/{number}"), 200, &format!("0.{:03}", 9 + number % 7)),
    });
    for base in [EMPTY, &configured(&[("compose.yaml", COMPOSE), ("nginx.conf", NGINX)])] {
        let calibrated = calibrate(base, &[&requests, &recording]);
        assert_eq!(calibrated.scenario.workloads.len(), 1);
        assert_eq!(calibrated.scenario.workloads[0].mix.len(), 2);
        near(calibrated.rate(), 20.0, 0.03);
        let run = calibrated.run(30);
        near(run.goodput(), 30.0, 0.05);
        near(run.calls("a"), 0.8, 0.03);
        near(run.calls("b"), 0.2, 0.1);
        near(run.clients("p50"), 13.0, 0.15);
        assert!(run.clients("p95") > 90.0, "the slow route is not averaged with the fast one");
    }
}

/// Generates a 10% head sample of traces from 50 req/s. With `by_id`, only the lowest trace IDs appear, as with
/// OpenTelemetry's ratio sampler.
fn head_sample(by_id: bool) -> String {
    traces(5, 120, |trace, start| {
        trace.id.1 /= if by_id { 10 } else { 1 };
        let end = start + trace.about(18.0);
        trace.root(start, end);
    })
}

#[test]
fn full_request_rate_is_recovered_from_head_sampled_traces() {
    let options = Options { sample_ratio: Some(0.1), ..Options::default() };
    near(calibrate_with(options, EMPTY, &[&head_sample(false)]).rate(), 50.0, 0.05);
    near(calibrate(EMPTY, &[&head_sample(true)]).rate(), 50.0, 0.05);
    let requests = log(50, 120, |_, time| combined(time, "GET /page", 200, "0.020"));
    let counted = calibrate(EMPTY, &[&head_sample(false), &requests]);
    near(counted.rate(), 50.0, 0.02);
    assert!(counted.reports("10%") && !counted.reports("tail sampling"));
}

#[test]
fn an_unknown_sampling_ratio_is_reported() {
    let calibrated = calibrate(EMPTY, &[&head_sample(false)]);
    assert!(calibrated.result.unknowns.iter().any(|unknown| unknown.measure.contains("--sample-ratio")));
}

#[test]
fn a_sample_that_favours_errors_or_slow_requests_is_reported() {
    // Of all requests, 1% fail and 1% are slow.
    let requests = log(50, 60, |number, time| {
        let status = if number % 100 == 0 { 500 } else { 200 };
        let seconds = if number % 100 == 1 { 0.5 } else { 0.02 };
        combined(time, "GET /page", status, &format!("{seconds:.3}"))
    });
    for (status, length) in [(500, 18.0), (200, 498.0)] {
        let recording = traces(2, 60, |trace, start| match trace.uniform() < 0.25 {
            true => trace.route("GET /page", start, start + length, status),
            false => trace.root(start, start + 18.0),
        });
        assert!(calibrate(EMPTY, &[&recording, &requests]).reports("tail sampling"));
    }
}

#[test]
#[ignore = "long suite: recordings"]
fn request_rate_is_correct_when_a_recording_exceeds_the_span_limit() {
    // 6,000 traces of 100 spans, at 10 per second.
    let mut recording = String::new();
    for trace in 1..=6_000_u64 {
        let start = EPOCH * 1_000_000 + trace * 100_000;
        let common = format!(r#""traceId":"{trace:x}","localEndpoint":{{"serviceName":"shop"}},"timestamp":{start}"#);
        write!(recording, r#"[{{{common},"id":"1","kind":"SERVER","name":"get /","duration":20000}}"#).unwrap();
        for id in 2..=100 {
            write!(recording, r#",{{{common},"id":"{id}","parentId":"1","name":"step","duration":9}}"#).unwrap();
        }
        recording.push_str("]\n");
    }
    let calibrated = calibrate(SHOP, &[&recording]);
    assert!(calibrated.reports("more than 500,000 spans"));
    near(calibrated.rate(), 10.0, 0.05);
    near(calibrated.run(10).clients("mean"), 20.0, 0.02);
}
