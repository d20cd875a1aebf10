//! Tests that calibration reports behaviour that a scenario cannot represent, and leaves out redundant parts.

use crate::support::fixtures::telemetry::{CLIENT, combined, database, histogram, log, reply, span, traces};
use crate::support::{EMPTY, calibrate, node_services};

#[test]
fn calibration_warns_that_a_call_between_two_queries_may_hold_a_connection() {
    let reports = |is_between: bool, has_commit: bool| {
        let recording = traces(10, 30, |trace, start| {
            let mut end = trace.query("db", start, 2.0);
            for is_call in [is_between, !is_between] {
                end = if is_call { trace.call("a", end, 20.0) } else { trace.query("db", end, 2.0) };
            }
            if has_commit {
                trace.add(database("COMMIT", "db", end, end + 1.0));
            }
            trace.root(start, end + 1.0);
        });
        calibrate(EMPTY, &[&recording]).reports("100% of its requests make another call between two queries to db")
    };
    assert_eq!([reports(true, false), reports(false, false), reports(true, true)], [true, false, false]);
}

#[test]
fn lookups_that_are_not_modelled_as_a_cache_are_reported() {
    let reports = |lookups: u32| {
        let recording = traces(10, 60, |trace, start| {
            let mut end = start;
            for _ in 0..lookups {
                trace.add(span("front", "GET", CLIENT, end, end + 1.0).tag("db.system", "redis"));
                end = if trace.uniform() < 0.2 { trace.call("a", end + 1.0, 10.0) } else { end + 1.0 };
            }
            trace.root(start, end);
        });
        calibrate(EMPTY, &[&recording]).reports("a cold cache causes cannot be predicted")
    };
    assert_eq!([reports(1), reports(4)], [false, true]);
}

#[test]
fn a_route_in_both_a_log_and_a_metric_has_one_endpoint() {
    let requests = log(10, 120, |number, time| combined(time, ["GET /a", "GET /b"][number as usize % 2], 200, "0.010"));
    let route = |path: &str| histogram("http_request_duration_seconds", &format!("job=front route={path}"), 5.0, 0.01);
    let calibrated = calibrate(&node_services(&[]), &[&requests, &reply(&[route("/a"), route("/b")])]);
    let names = calibrated.scenario.services["front"].endpoints.keys();
    assert_eq!(names.filter(|name| *name != "health").collect::<Vec<_>>(), ["get-a", "get-b"]);
}

#[test]
fn mismatch_summary_blames_the_call_count_if_a_service_is_called_too_often() {
    let base = r#"Scenario(name: "s", duration: "1min", services: {
        "front": (workers: None, endpoints: { "get": [Call(to: "a/get"), Call(to: "a/get")] }),
        "a": (workers: 1, endpoints: { "get": [Sleep("40ms")] }),
    }, workloads: { "customers": (to: "front", rate: "10/s") })"#;
    let service = |name: &str| histogram("http_request_duration_seconds", &format!("job={name}"), 10.0, 0.04);
    let summary = calibrate(base, &[&reply(&[service("front"), service("a")])]).result.summary;
    assert!(summary.contains("check how often it is called"), "{summary}");
}
