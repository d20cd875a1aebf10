//! Tests of trace formats, and of the services and durations that calibration infers from client spans.

use serde_json::{Value, json};

use crate::support::fixtures::telemetry::{CLIENT, EPOCH, ROOT, SERVER, database, span, traces};
use crate::support::{EMPTY, calibrate, configured, near, node_services};

#[test]
fn database_span_matches_a_service_by_host_or_adds_a_new_service() {
    let compose = r#"services:
  front: {image: "node:22", ports: ["80:8000"], environment: {DATABASE_URL: "postgresql://db/app"}}
  db: {image: "postgres:16"}
"#;
    let recording = traces(10, 60, |trace, start| {
        let end = start + trace.about(50.0);
        trace
            .add(span("front", "SELECT", CLIENT, start, end).tag("db.system", "postgresql").tag("net.peer.name", "db"));
        trace.add(span("front", "GET", CLIENT, end, end + 2.0).tag("db.system", "redis").tag("net.peer.name", "cache"));
        trace.root(start, end + 2.0);
    });
    let calibrated = calibrate(&configured(&[("compose.yaml", compose)]), &[&recording]);
    assert_eq!(calibrated.services(), ["cache", "db", "front"]);
    let run = calibrated.run(10);
    near(run.metric("service", "db", "mean"), 50.0, 0.05);
    near(run.calls("cache"), 1.0, 0.01);
}

#[test]
fn client_spans_create_one_service_per_distinct_host_or_peer_name() {
    let recording = traces(10, 30, |trace, start| {
        let first = trace.query("orders-db", start, 5.0);
        let at = trace.query("users-db", first, 5.0);
        let search = trace.add(span("front", "search", CLIENT, at, at + 11.0).tag("db.system.name", "elasticsearch"));
        trace.add(span("front", "POST", CLIENT, at + 0.5, at + 10.5).under(search).tag("server.address", "search"));
        let charge = span("front", "Pay/Charge", CLIENT, at + 11.0, at + 21.0);
        trace.add(charge.tag("service.peer.name", "payments").tag("server.address", "egress"));
        trace.root(start, at + 21.0);
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    let (search, others): (Vec<_>, Vec<_>) =
        calibrated.services().into_iter().partition(|name| name.ends_with("search"));
    assert_eq!((search.len(), others), (1, vec!["front", "orders-db", "payments", "users-db"]));
    near(calibrated.run(10).clients("mean"), 33.0, 0.05);
}

#[test]
fn a_query_that_two_libraries_trace_counts_once() {
    for is_nested in [false, true] {
        let recording = traces(10, 30, |trace, start| {
            let end = (0..2).fold(start, |at, _| {
                let end = at + trace.about(50.0);
                let outer = trace.add(database("SELECT app", "db", at, end));
                trace.add(database("SELECT", "db", at + 0.1, end - 0.1).under(if is_nested { outer } else { ROOT }));
                end
            });
            trace.root(start, end);
        });
        let run = calibrate(EMPTY, &[&recording]).run(10);
        near(run.calls("db"), 2.0, 0.01);
        near(run.clients("mean"), 102.0, 0.05);
    }
}

#[test]
fn a_client_span_with_only_a_url_is_a_call() {
    let recording = traces(10, 60, |trace, start| {
        let middle = start + trace.about(100.0);
        let end = start + 200.0;
        trace.add(span("front", "GET", CLIENT, start, middle).tag("http.url", "http://a:8000/item"));
        trace.add(span("front", "GET", CLIENT, middle, end).tag("url.full", "https://b/item?id=1"));
        trace.root(start, end);
    });
    let run = calibrate(&node_services(&["a", "b"]), &[&recording]).run(2);
    near(run.metric("service", "a", "mean"), 100.0, 0.05);
    near(run.calls("b"), 1.0, 0.01);
    assert!(run.metric("service", "front", "cpu") < 0.01, "the wait is not the caller's CPU time");
}

#[test]
fn calibration_preserves_the_latency_between_client_and_server_spans() {
    let recording = traces(10, 60, |trace, start| {
        let length = trace.about(20.0);
        let end = trace.delayed_call("a", start, 40.0, length);
        trace.root(start, end);
    });
    near(calibrate(EMPTY, &[&recording]).run(10).clients("p50"), 61.6, 0.05);
}

#[test]
fn a_traced_call_to_localhost_is_kept() {
    let recording = traces(10, 30, |trace, start| {
        let end = start + trace.about(20.0);
        let client = trace.add(span("front", "GET", CLIENT, start, end).tag("server.address", "localhost"));
        trace.add(span("a", "GET /item", SERVER, start, end).under(client));
        trace.root(start, end);
    });
    let calibrated = calibrate(&node_services(&["a"]), &[&recording]);
    assert_eq!(calibrated.services(), ["a", "front"]);
    near(calibrated.run(10).calls("a"), 1.0, 0.01);
}

#[test]
fn jaeger_v3_zipkin_and_overlapping_exports_give_the_same_system() {
    let otlp = traces(10, 10, |trace, start| {
        let end = trace.delayed_call("stock", start, 0.0, 18.0);
        trace.root(start, end);
    });
    let resource = |line| serde_json::from_str::<Value>(line).unwrap()["resourceSpans"][0].take();
    let jaeger = json!({ "result": { "resourceSpans": otlp.lines().map(resource).collect::<Value>() } }).to_string();
    let zipkin = (1..=100_u64).flat_map(|number| {
        let spans = [(1, "front", "SERVER", 0), (2, "front", "CLIENT", 1_000), (3, "stock", "SERVER", 1_000)];
        spans.map(|(id, service, kind, margin)| {
            json!({ "traceId": format!("{number:016x}"), "id": format!("{id:016x}"), "kind": kind, "name": "get /page",
                "parentId": (id > 1).then(|| format!("{:016x}", id - 1)), "localEndpoint": { "serviceName": service },
                "timestamp": EPOCH * 1_000_000 + number * 100_000 + margin, "duration": 20_000 - 2 * margin })
        })
    });
    for files in [&[jaeger.as_str()][..], &[&zipkin.collect::<Value>().to_string()], &[&otlp, &otlp]] {
        let calibrated = calibrate(EMPTY, files);
        assert!(calibrated.scenario.services.values().map(|service| service.endpoints.len()).eq([1, 1]));
        near(calibrated.rate(), 10.0, 0.05);
        let run = calibrated.run(10);
        near(run.calls("stock"), 1.0, 0.01);
        near(run.clients("p50"), 20.0, 0.05);
    }
}

#[test]
fn service_names_that_share_a_prefix_or_contain_punctuation_stay_separate_services() {
    let names = ["Shop.Web", "Shop.Orders", "Cart Service", "team/stock", "team/mail"];
    let recording = traces(10, 10, |trace, start| {
        names.iter().zip(0..).fold(0, |parent, (name, depth)| {
            let margin = f64::from(depth);
            trace.add(span(name, "get", SERVER, start + margin, start + 20.0 - margin).under(parent))
        });
    });
    let calibrated = calibrate(EMPTY, &[&recording]);
    assert_eq!(calibrated.services().len(), names.len());
    let run = calibrated.run(10);
    calibrated.services().iter().for_each(|service| near(run.calls(service), 1.0, 0.01));
    near(run.clients("p50"), 20.0, 0.05);
}
