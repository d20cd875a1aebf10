//! Tests that calibration infers the order, number and outcome of calls from traces.

use gameday_calibration::Verdict;

use crate::support::fixtures::telemetry::{
    CLIENT, CONSUMER, PRODUCER, SERVER, Traces, counter, histogram, reply, span, traces,
};
use crate::support::{EMPTY, calibrate, configured, near, node_services};

/// Generates traces of requests that call services `a` and `b` in parallel, then `c`. The p50 latency is 171 ms.
pub(super) fn fan_out() -> String {
    traces(10, 60, |trace, start| {
        let both = trace.call("a", start, 100.0).max(trace.call("b", start, 100.0));
        let end = trace.call("c", both, 60.0);
        trace.root(start, end);
    })
}

#[test]
fn calibration_reproduces_the_latency_of_parallel_and_sequential_calls() {
    for base in [EMPTY, &node_services(&["a", "b", "c"])] {
        let calibrated = calibrate(base, &[&fan_out()]);
        assert_eq!(calibrated.result.verdict, Verdict::Matches);
        let run = calibrated.run(10);
        near(run.clients("p50"), 171.0, 0.05);
        ["a", "b", "c"].iter().for_each(|service| near(run.calls(service), 1.0, 0.01));
    }
}

#[test]
fn calibration_preserves_the_order_and_number_of_calls() {
    let recording = traces(5, 60, |trace, start| {
        let first = trace.call("z", start, 20.0);
        let end = (0..10).map(|_| trace.call("a", first, 30.0)).fold(0.0, f64::max);
        trace.root(start, end);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    near(calibrated.run(20).calls("a"), 10.0, 0.01);
    assert_eq!(calibrated.run_with(20, &["services.z.error_rate=100%"]).calls("a"), 0.0, "z is called first");
}

#[test]
fn traced_calls_replace_calls_guessed_from_configured_addresses() {
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        let mut end = (0..[0, 1, 3][number % 3]).fold(start, |at, _| trace.call("a", at, 10.0));
        if number % 5 == 0 {
            end = trace.call("b", end, 10.0);
        }
        trace.root(start, end);
    });
    let calibrated = calibrate(&node_services(&["a", "b", "c"]), &[&recording]);
    let run = calibrated.run(10);
    near(run.calls("a"), 4.0 / 3.0, 0.05);
    near(run.calls("b"), 0.2, 0.1);
    assert_eq!(run.calls("c"), 0.0);
    assert!(calibrated.reports("to c"));
}

#[test]
fn calibration_reproduces_the_mean_and_p95_of_a_variable_length_query_loop() {
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        let end = (0..=number % 12).fold(start, |at, _| trace.query("db", at, 5.0));
        trace.root(start, end);
    });
    let run = calibrate(EMPTY, &[&recording]).run(10);
    near(run.calls("db"), 6.5, 0.05);
    near(run.clients("mean"), 34.5, 0.05);
    near(run.clients("p95"), 61.0, 0.1);
}

/// Traces a request that makes up to two attempts to call service `a`, each with a 150 ms timeout. 10% of attempts get
/// a 503.
fn retried(trace: &mut Traces, start: f64) {
    let mut at = start;
    let mut is_ok = false;
    for _ in 0..2 {
        let length = trace.log_normal(70.0, 0.5);
        let status = if trace.uniform() < 0.1 { 503 } else { 200 };
        let end = at + length.min(150.0);
        let client = span("front", "GET", CLIENT, at, end).tag("server.address", "a");
        let client =
            if length > 150.0 { client.tag("error.type", "timeout").failed(true) } else { client.status(status) };
        let client = trace.add(client);
        trace.add(span("a", "GET /item", SERVER, at, at + length).under(client).status(status));
        (at, is_ok) = (end, length <= 150.0 && status == 200);
        if is_ok {
            break;
        }
    }
    trace.route("GET /page", start, at, if is_ok { 200 } else { 500 });
}

#[test]
fn inferred_retry_masks_errors_and_inferred_timeout_fails_slow_calls() {
    let slow = r#"faults=[(what: Latency(delay: Constant("200ms")), target: (service: "a"), when: At("0s"))]"#;
    for base in [EMPTY, &node_services(&["a"])] {
        let calibrated = calibrate(base, &[&traces(10, 60, retried)]);
        assert!(calibrated.text().contains("Retry(attempts: 2") && calibrated.text().contains("Timeout(\"150ms\")"));
        let run = calibrated.run(10);
        near(run.clients("ok_share"), 0.983, 0.01);
        near(run.calls("a"), 1.0, 0.01);
        assert_eq!(calibrated.run_with(10, &[slow]).error_rate(), 1.0);
    }
}

#[test]
fn errors_are_modelled_only_on_the_route_that_failed() {
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        let route = ["GET /flaky", "GET /solid"][number % 2];
        let end = start + trace.about(20.0);
        trace.route(route, start, end, if number % 10 == 0 { 500 } else { 200 });
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    near(calibrated.run(10).error_rate(), 0.1, 0.15);
    let solid = calibrated.result.endpoints.iter().find(|row| row.place == "front/get-solid").unwrap();
    assert_eq!(solid.simulated.ok, Some(1.0));
}

#[test]
fn a_tolerated_404_does_not_fail_the_caller() {
    let recording = traces(10, 30, |trace, start| {
        let status = if trace.uniform() < 0.5 { 404 } else { 200 };
        trace.add(span("front", "GET", CLIENT, start, start + 5.0).tag("server.address", "avatars").status(status));
        trace.root(start, start + 18.0);
    });
    assert_eq!(calibrate(EMPTY, &[&recording]).run(10).error_rate(), 0.0);
}

/// Traces a request that publishes a message in 3 ms. Service `a` processes it during `period` (start, end).
pub(super) fn publish(trace: &mut Traces, start: f64, period: (f64, f64)) {
    let queue = |span: crate::support::fixtures::telemetry::Span| {
        span.tag("messaging.system", "rabbitmq").tag("messaging.destination.name", "jobs")
    };
    let sent = trace.add(queue(span("front", "jobs publish", PRODUCER, start, start + 3.0)));
    trace.add(queue(span("a", "jobs process", CONSUMER, period.0, period.1)).under(sent));
    trace.root(start, start + 3.0);
}

#[test]
fn a_request_does_not_wait_for_the_consumer_of_its_message() {
    let recording = traces(10, 60, |trace, start| {
        let end = start + 20.0 + trace.about(300.0);
        publish(trace, start, (start + 20.0, end));
    });
    let run = calibrate(EMPTY, &[&recording]).run(10);
    near(run.clients("p50"), 5.0, 0.1);
    near(run.calls("a"), 1.0, 0.02);
    near(run.metric("service", "a", "mean"), 300.0, 0.05);
}

#[test]
fn follows_from_spans_become_calls_that_the_request_does_not_wait_for() {
    let trace = |number: u64| {
        let start = (crate::support::fixtures::telemetry::EPOCH + number) * 1_000_000;
        let span = |id: &str, service: &str, delay: u64, duration: u64, references: serde_json::Value| {
            serde_json::json!({ "traceID": format!("{number:x}"), "spanID": id, "operationName": "handle",
                "startTime": start + delay, "duration": duration, "references": references,
                "process": { "serviceName": service } })
        };
        let follows =
            serde_json::json!([{ "refType": "FOLLOWS_FROM", "traceID": format!("{number:x}"), "spanID": "1" }]);
        let spans =
            [span("1", "front", 0, 20_000, serde_json::json!([])), span("2", "mailer", 10_000, 400_000, follows)];
        serde_json::json!({ "spans": spans })
    };
    let recording = serde_json::json!({ "data": (1..=100).map(trace).collect::<Vec<_>>() }).to_string();
    let run = calibrate(EMPTY, &[&recording]).run(1);
    near(run.clients("p50"), 20.0, 0.05);
    near(run.calls("mailer"), 1.0, 0.02);
}

#[test]
fn crashing_the_server_of_a_calibrated_cache_sends_more_reads_to_the_database() {
    let compose = r#"services:
  front:
    image: node:22
    ports: ["80:8000"]
    environment: {REDIS_URL: "redis://cache:6379", DATABASE_URL: "postgresql://db/app"}
  cache: {image: "redis:7", restart: always}
  db: {image: "postgres:16"}
"#;
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        let read = start + trace.about(1.0);
        trace.add(span("front", "GET", CLIENT, start, read).tag("db.system", "redis").tag("net.peer.name", "cache"));
        let end = if number % 5 == 0 { trace.query("db", read, 20.0) } else { read };
        trace.root(start, end);
    });
    let calibrated = calibrate(&configured(&[("compose.yaml", compose)]), &[&recording]);
    near(calibrated.run(10).calls("db"), 0.2, 0.1);
    let run = calibrated.run_with(10, &[r#"faults=[(what: Crash, target: (service: "cache"), when: At("1s"))]"#]);
    assert!(run.calls("db") > 0.6, "{} queries per request", run.calls("db"));
}

#[test]
#[ignore = "long suite: recordings"]
fn calibration_corrects_call_counts_from_metrics_without_traces() {
    let service = |name: &str, rate: f64, mean: f64| {
        let labels = format!("job={name}");
        [counter("http_requests_total", &labels, rate), histogram("http_request_duration_seconds", &labels, rate, mean)]
    };
    let metrics = reply(&[service("front", 10.0, 0.03), service("a", 30.0, 0.004), service("b", 2.5, 0.004)].concat());
    let calibrated = calibrate(&node_services(&["a", "b"]), &[&metrics]);
    near(calibrated.rate(), 10.0, 0.01);
    let run = calibrated.run(10);
    near(run.calls("a"), 3.0, 0.05);
    near(run.calls("b"), 0.25, 0.1);
    near(run.clients("mean"), 30.0, 0.1);
}
