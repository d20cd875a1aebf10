//! Tests that calibration detects recordings that are too unreliable to validate a scenario, and accepts those that
//! only look unreliable.

use gameday_calibration::Verdict;

use super::noisy_recordings::haproxy;
use crate::support::fixtures::telemetry::{
    CLIENT, EPOCH, combined, counter, database, histogram, log, reply, series, span, traces,
};
use crate::support::{EMPTY, calibrate, near, node_services};

#[track_caller]
fn assert_doubt(base: &str, files: &[&str], reason: &str) {
    let result = calibrate(base, files).result;
    assert!(result.verdict != Verdict::Matches && result.summary.contains(reason), "{}", result.summary);
}

/// A histogram of `front` whose scrapes alternate between two processes.
fn erratic() -> Vec<serde_json::Value> {
    let count = |at: f64| 600.0 + 2.5 * at - 3.0 * (at % 30.0);
    let part = |suffix: &str, labels: &str, factor: f64| {
        series(&format!("http_request_duration_seconds_{suffix}"), &format!("job=front {labels}"), |at| {
            factor * count(at)
        })
    };
    let buckets = [("le=0.01", 0.0), ("le=0.02", 0.6), ("le=0.03", 1.0), ("le=+Inf", 1.0)];
    let buckets = buckets.map(|(bound, factor)| part("bucket", bound, factor));
    [buckets.concat(), part("count", "", 1.0), part("sum", "", 0.019)].concat()
}

#[test]
fn log_rate_is_preferred_to_a_counter_that_keeps_falling() {
    let metrics = reply(&[erratic()]);
    let requests = log(50, 120, |_, time| combined(time, "GET /page", 200, ""));
    let recording = traces(5, 120, |trace, start| trace.root(start, start + 17.0));
    near(calibrate(EMPTY, &[&requests, &recording, &metrics]).rate(), 50.0, 0.02);
    assert_doubt(EMPTY, &[&recording, &metrics], "the request counters cannot be used");
}

#[test]
fn counter_that_keeps_falling_is_detected_when_split_across_files() {
    let part = |is_early: bool| {
        let mut all = erratic();
        for entry in &mut all {
            entry["values"]
                .as_array_mut()
                .unwrap()
                .retain(|point| (point[0].as_u64().unwrap() < EPOCH + 60) == is_early);
        }
        reply(&[all])
    };
    assert_doubt(EMPTY, &[&part(true), &part(false)], "several processes");
    let other = reply(&[histogram("http_request_duration_seconds", "job=a", 5.0, 0.02)]);
    assert_doubt(EMPTY, &[&reply(&[erratic()]), &other], "several processes");
}

#[test]
fn proxy_frontend_rate_is_kept_if_other_metrics_count_far_fewer_requests() {
    let frontend = counter("haproxy_frontend_http_responses_total", "proxy=shop code=2xx", 500.0);
    let metrics = reply(&[frontend, histogram("http_request_duration_seconds", "job=admin", 2.0, 0.02)]);
    near(calibrate(EMPTY, &[&metrics]).rate(), 502.0, 0.01);
    assert_doubt(EMPTY, &[&metrics], "a proxy received 60,000 requests, but the other metrics count only 240");
}

#[test]
fn validation_fails_if_a_fast_route_could_still_make_a_guessed_call() {
    let route = |labels: &str, rate, mean| histogram("http_request_duration_seconds", labels, rate, mean);
    let front = [route("job=front route=/home", 4.0, 0.012), route("job=front route=/item", 6.0, 0.2)].concat();
    assert_doubt(&node_services(&["a"]), &[&reply(&[front, route("job=a", 10.0, 0.05)])], "could make a fast call");
}

#[test]
fn many_missing_spans_prevent_validation() {
    let recording = |unseen: u32, orphans: u32| {
        let mut number = 0;
        traces(10, 60, |trace, start| {
            number += 1;
            if number % 10 < orphans {
                trace.add(database("SELECT", "db", start, start + 5.0));
                return;
            }
            match number % 10 < unseen {
                true => {
                    _ = trace
                        .add(span("front", "GET", CLIENT, start, start + 5.0).tag("server.address", "a").status(200))
                }
                false => _ = trace.delayed_call("a", start, 0.0, 5.0),
            }
            trace.root(start, start + 10.0);
        })
    };
    assert_doubt(EMPTY, &[&recording(7, 0)], "have no server span");
    assert_doubt(EMPTY, &[&recording(0, 5)], "without a request in the traces");
    assert_eq!(calibrate(EMPTY, &[&recording(2, 0)]).result.verdict, Verdict::Matches);
    let later = log(10, 60, |_, time| combined(time, "GET /page", 200, "0.012")).replace("05/Jan", "06/Jan");
    assert_doubt(EMPTY, &[&recording(0, 0), &later], "apart from");
}

#[test]
fn calibration_reports_a_mismatch_if_a_busy_route_is_never_simulated() {
    let services = r#"services: { "app": (workers: None, endpoints: {
        "a": [Sleep("10ms")], "b": [Sleep("10ms")], "c": [Sleep("10ms")],
    }) }"#;
    let workloads = r#"workloads: { "customers": (mix: { "app/a": 1, "app/c": 1 }, rate: "10/s") }"#;
    let base = EMPTY.replace("services: {}", services).replace("workloads: {}", workloads);
    let requests = log(10, 60, |number, time| combined(time, ["GET /a", "GET /b"][number as usize % 2], 200, "0.010"));
    assert_doubt(&base, &[&requests], "app/b gets 0/s instead of 5/s");
}

#[test]
fn load_balancer_redirects_are_excluded_from_backend_latency() {
    let alb = log(10, 60, |number, time| {
        let outcome = if number % 5 < 3 { "- -1 -1 -1 301 -" } else { "10.0.0.1:80 0.000 0.100 0.000 200 200" };
        let time = format!("2026-01-05T{time}Z");
        let request = r#""GET / HTTP/1.1" "curl" - - - "-" "-" "-" 0"#;
        format!("http {time} app/lb/1 192.0.2.1:4 {outcome} 9 9 {request} {time}")
    });
    let calibrated = calibrate(EMPTY, &[&alb]);
    near(calibrated.run(4).clients("p50"), 100.0, 0.02);
    assert!(calibrated.reports("360 requests that the proxy answered by itself"));
}

#[test]
fn a_proxy_frontend_without_servers_is_not_imported_as_a_service() {
    let line = |number: u32, time: &str| match number % 15 {
        0 => haproxy(time, "in/<NOSRV>", 503, "GET / HTTP/1.1"),
        _ => haproxy(time, "web/w1", 200, "GET / HTTP/1.1"),
    };
    let calibrated = calibrate(EMPTY, &[&log(10, 60, line)]);
    assert_eq!(calibrated.services(), ["web"]);
    assert!(calibrated.reports("40 requests that failed at a frontend"));
}

#[test]
fn a_backend_excluded_by_name_is_reported() {
    let backend = |name: &str| counter("haproxy_backend_http_responses_total", &format!("proxy={name}"), 10.0);
    assert!(calibrate(EMPTY, &[&reply(&[backend("web"), backend("health")])]).reports("the proxy \"health\""));
}

#[test]
fn recording_gaps_are_excluded_from_the_validation_window_and_the_rate() {
    let after_gap = |from: f64| {
        traces(5, 40, |trace, start| {
            let start = if start > from { start + 600_000.0 } else { start };
            trace.root(start, start + 18.0);
        })
    };
    let result = calibrate(EMPTY, &[&after_gap(2_000.0)]).result;
    let held_out: f64 = result.summary.split(['(', ' ']).find_map(|word| word.parse().ok()).unwrap();
    near(held_out, 50.0, 0.35);
    let mut number = 0;
    let few = traces(1, 10, |trace, start| {
        number += 1;
        let start = if number == 10 { start + 1_300_000.0 } else { start };
        trace.root(start, start + 18.0);
    });
    let calibrated = calibrate(EMPTY, &[&few]);
    assert!(!calibrated.text().contains("\"0/s\"") && calibrated.rate() > 0.5);
}
