//! Tests that incomplete or misleading recordings do not produce an optimistic scenario.

use crate::support::fixtures::telemetry::{
    CLIENT, PRODUCER, SERVER, combined, counter, database, log, reply, span, traces,
};
use crate::support::{EMPTY, calibrate, near};

fn page_log(rate: u32, seconds: u32) -> String {
    log(rate, seconds, |_, time| combined(time, "GET /page", 200, "0.020 0.020"))
}

#[test]
fn log_from_one_replica_is_scaled_up_to_the_traced_rate() {
    let recording = traces(20, 60, |trace, start| trace.root(start, start + 18.0));
    let calibrated = calibrate(EMPTY, &[&recording, &page_log(5, 60)]);
    near(calibrated.rate(), 20.0, 0.05);
    assert!(calibrated.reports("scaled up"));
}

#[test]
fn workload_rate_includes_traced_routes_missing_from_the_log() {
    let mut number = 0;
    let recording = traces(20, 60, |trace, start| {
        number += 1;
        trace.route(if number % 2 == 0 { "GET /page" } else { "GET /internal" }, start, start + 18.0, 200);
    });
    near(calibrate(EMPTY, &[&recording, &page_log(10, 60)]).rate(), 20.0, 0.05);
}

#[test]
fn handled_database_errors_infer_no_fallback_or_retry() {
    let recording = traces(10, 60, |trace, start| {
        for at in [start, start + 6.0, start + 12.0] {
            let is_duplicate = trace.uniform() < 0.02;
            trace.add(database("INSERT", "db", at, at + 5.0).failed(is_duplicate));
        }
        trace.root(start, start + 18.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    assert!(!calibrated.text().contains("Fallback(") && !calibrated.text().contains("Retry("));
    assert_eq!(calibrated.run(10).error_rate(), 0.0);
}

#[test]
fn repeated_calls_in_a_loop_are_not_mistaken_for_retries() {
    let recording = traces(10, 60, |trace, start| {
        for at in [start, start + 6.0, start + 12.0] {
            let status = if trace.uniform() < 0.05 { 503 } else { 200 };
            trace.add(span("front", "GET", CLIENT, at, at + 5.0).tag("server.address", "ads").status(status));
        }
        trace.root(start, start + 18.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    assert!(!calibrated.text().contains("Retry(") && calibrated.reports("survive its outage"));
    near(calibrated.run(10).calls("ads"), 3.0, 0.02);
}

#[test]
fn database_calls_are_kept_when_a_recursive_request_is_flattened() {
    let recording = traces(10, 30, |trace, start| {
        let client = trace.add(span("front", "GET", CLIENT, start, start + 16.0).tag("server.address", "front"));
        let inner = trace.add(span("front", "GET /page", SERVER, start + 1.0, start + 15.0).under(client));
        trace.add(database("SELECT", "db", start + 2.0, start + 12.0).under(inner));
        trace.root(start, start + 18.0);
    });
    near(calibrate(EMPTY, &[&recording]).run(10).calls("db"), 1.0, 0.02);
}

#[test]
fn gap_between_trace_exports_is_reported_and_does_not_lower_the_rate() {
    let recording = traces(5, 120, |trace, start| {
        let start = if start > 60_000.0 { start + 600_000.0 } else { start };
        trace.root(start, start + 18.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    near(calibrated.rate(), 5.0, 0.15);
    assert!(calibrated.reports("gap in the recording"));
}

#[test]
fn scenario_duration_is_extended_to_include_the_recorded_peak() {
    let recording = traces(10, 150, |trace, start| {
        // The first 900 requests are spread over 15 minutes.
        let start = if start < 90_000.0 { 10.0 * start } else { start + 810_000.0 };
        trace.root(start, start + 18.0);
    });
    assert!(calibrate(EMPTY, &[&recording]).scenario.duration.as_secs_f64() > 950.0);
}

#[test]
fn calibration_preserves_a_hand_written_lock_and_the_line_endings() {
    let base = r#"Scenario(
    name: "x",
    duration: "1min",
    components: { "bulkhead": Lock(holders: 10) },
    services: {
        "front": (workers: None, endpoints: {
            // The home page.
            "page": [
                Work("2ms"), // guess
                Use(of: "bulkhead", steps: [All([(to: "a"), (to: "b")])]),
            ],
        }),
        "a": (workers: None, endpoints: { "item": [Sleep("20ms")] }),
        "b": (workers: None, endpoints: { "item": [Sleep("20ms")] }),
    },
    workloads: { "customers": (to: "front/page", rate: "10/s") },
)
"#;
    let recording = traces(10, 30, |trace, start| {
        let end = trace.call("a", start, 20.0).max(trace.call("b", start, 20.0));
        trace.root(start, end);
    });
    let calibrated = calibrate(&base.replace('\n', "\r\n"), &[&recording]);
    let text = calibrated.text();
    assert!(text.matches("\"bulkhead\"").count() == 2 && text.contains("// The home page."), "{text}");
    assert_eq!(text.matches('\n').count(), text.matches("\r\n").count());
}

#[test]
fn messages_still_queued_when_the_recording_ends_are_not_modelled_as_lost() {
    // Messages arrive at 10 per second but the only consumer takes 150 ms each, so a backlog remains when the recording
    // ends.
    let mut free: f64 = 0.0;
    let recording = traces(10, 60, |trace, start| {
        let begin = free.max(start + 5.0);
        free = begin + 150.0;
        if free < 60_000.0 {
            return super::calls::publish(trace, start, (begin, free));
        }
        let sent = span("front", "jobs publish", PRODUCER, start, start + 3.0).tag("messaging.system", "rabbitmq");
        trace.add(sent.tag("messaging.destination.name", "jobs"));
        trace.root(start, start + 3.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    near(calibrated.run(5).calls("a"), 1.0, 0.03);
    assert!(calibrated.reports("already saturated"));
}

#[test]
fn cpu_metrics_from_a_different_day_than_the_traces_are_ignored() {
    let recording = traces(10, 60, |trace, start| trace.root(start + 9e7, start + 9e7 + 18.0));
    let cpu = reply(&[counter("process_cpu_seconds_total", "job=front", 0.01)]);
    let calibrated = calibrate(EMPTY, &[&recording, &cpu]);
    assert!(calibrated.reports("another period") && !calibrated.text().contains("process_cpu_seconds_total"));
}
