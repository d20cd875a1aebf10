//! Tests of trace file parsing and span storage. Span attributes are tested in `semantic_conventions`.

mod semantic_conventions;

use serde_json::{Value, json};
use sim_core::rng::hash_words;

use super::*;
use crate::{ReadOptions, Telemetry};

/// The base time of the test spans, in microseconds since 1970.
const T0: u64 = 1_700_000_000_000_000;

fn read_into(telemetry: &mut Telemetry, document: &Value) {
    let report = telemetry.read("t.json", &mut document.to_string().as_bytes(), &ReadOptions::default());
    assert_eq!(report.map(|report| (report.what, report.broken)), Ok(("spans", 0)));
}

fn read(document: &Value) -> Traces {
    let mut telemetry = Telemetry::default();
    read_into(&mut telemetry, document);
    telemetry.traces
}

/// Each span as "service kind name start..end < the service and kind of its parent".
fn outline(traces: &Traces) -> Vec<String> {
    let owner = |span: &Span| {
        let process = &traces.processes()[span.process as usize];
        let operation = &traces.operations()[span.operation as usize];
        format!("{} {:?} {}", process.service, operation.kind, operation.name)
    };
    let line = |span: &Span| {
        let parent = traces.spans().iter().find(|other| (other.trace, other.id) == (span.trace, span.parent));
        let [start, end] = [span.start, span.end].map(|nanos| nanos / 1_000 % T0);
        format!("{} {start}..{end} < {}", owner(span), parent.map_or("root".to_owned(), owner))
    };
    traces.spans().iter().map(line).collect()
}

fn attributes(object: &Value) -> Value {
    let entries = object.as_object().into_iter().flatten();
    entries.map(|(key, value)| json!({ "key": key, "value": { "stringValue": value } })).collect()
}

fn span(trace: u128, id: u64, parent: u64, kind: u8, start: u64, end: u64) -> Value {
    let nanos = |micros: u64| ((T0 + micros) * 1_000).to_string();
    json!({ "traceId": format!("{trace:032x}"), "spanId": format!("{id:016x}"),
        "parentSpanId": format!("{parent:016x}"),
        "name": "op", "kind": kind, "startTimeUnixNano": nanos(start), "endTimeUnixNano": nanos(end) })
}

fn resource(service: &str, spans: Vec<Value>) -> Value {
    json!({ "resource": { "attributes": attributes(&json!({ "service.name": service })) },
        "scopeSpans": [{ "scope": { "name": "library" }, "spans": spans }] })
}

fn otlp(spans: Vec<Value>) -> Value {
    json!({ "resourceSpans": [resource("Shop.Web", spans)] })
}

fn reversed(value: &Value) -> Value {
    match value {
        Value::Object(map) => map.iter().rev().map(|(key, value)| (key.clone(), reversed(value))).collect(),
        Value::Array(elements) => elements.iter().map(reversed).collect(),
        other => other.clone(),
    }
}

fn jaeger_span(id: u64, parent: u64, process: &str, kind: &str, start: u64, end: u64) -> Value {
    json!({ "traceID": "7", "spanID": id.to_string(), "operationName": "op", "processID": process,
        "startTime": T0 + start, "duration": end - start, "tags": [{ "key": "span.kind", "type": "string",
            "value": kind }],
        "references": [{ "refType": "CHILD_OF", "traceID": "7", "spanID": parent.to_string() }] })
}

fn jaeger(spans: &[Value]) -> Value {
    json!({ "traceID": "7", "spans": spans,
        "processes": { "p1": { "serviceName": "Shop.Web" }, "p2": { "serviceName": "Cart Service" } } })
}

#[test]
fn all_formats_give_the_same_spans_in_any_key_order() {
    let resources = json!([
        resource("Shop.Web", vec![span(7, 1, 0, 2, 0, 100), span(7, 2, 1, 3, 10, 90)]),
        resource("Cart Service", vec![span(7, 3, 2, 2, 20, 80), span(7, 4, 3, 3, 30, 70)]),
    ]);
    // With B3, the server span has the ID and the parent of the client span.
    let shared = [(1, 0, 0, "SERVER", 0), (2, 1, 0, "CLIENT", 10), (2, 1, 1, "SERVER", 20), (4, 2, 1, "CLIENT", 30)];
    let trace = jaeger(
        &shared
            .map(|(id, parent, at, kind, start)| jaeger_span(id, parent, ["p1", "p2"][at], kind, start, 100 - start)),
    );
    let zipkin = shared.map(|(id, parent, at, kind, start)| {
        let service = ["Shop.Web", "Cart Service"][at];
        json!({ "traceId": "7", "id": id.to_string(), "parentId": parent.to_string(), "name": "op", "kind": kind,
            "timestamp": T0 + start, "duration": 100 - 2 * start, "localEndpoint": { "serviceName": service } })
    });
    let documents = [
        json!({ "resourceSpans": resources }),
        json!({ "result": { "resourceSpans": resources } }),
        json!({ "trace": { "resourceSpans": resources }, "metrics": {} }),
        json!({ "batches": resources }),
        json!({ "data": [trace], "total": 0, "limit": 0, "errors": null }),
        json!([trace]),
        trace,
        json!(zipkin),
        json!([zipkin]),
    ];
    for document in documents.iter().flat_map(|document| [document.clone(), reversed(document)]) {
        let traces = read(&document);
        let expected = [
            "Shop.Web Server op 0..100 < root",
            "Shop.Web Client op 10..90 < Shop.Web Server op",
            "Cart Service Server op 20..80 < Shop.Web Client op",
            "Cart Service Client op 30..70 < Cart Service Server op",
        ];
        assert_eq!(outline(&traces), expected, "{document}");
        assert_eq!(traces.notes(), [""; 0]);
        let scope = if document.to_string().contains("library") { "library" } else { "" };
        assert!(traces.operations().iter().all(|operation| operation.scope == scope));
    }
}

#[test]
fn base64_and_hexadecimal_ids_identify_the_same_span() {
    let mut telemetry = Telemetry::default();
    read_into(&mut telemetry, &otlp(vec![span(0x5b8efff798038103d269b633813fc60c, 0xeee19b7ec3c1b174, 0, 2, 0, 5)]));
    assert_eq!(telemetry.traces.spans().len(), 1);
    let same = json!({ "trace_id": "W47/95gDgQPSabYzgT/GDA==", "span_id": "7uGbfsPBsXQ=", "kind": "SPAN_KIND_SERVER",
        "start_time_unix_nano": T0 * 1_000, "end_time_unix_nano": (T0 + 5) * 1_000 });
    read_into(
        &mut telemetry,
        &json!({ "resource_spans": [{ "instrumentation_library_spans": [{ "spans": [same] }] }] }),
    );
    assert_eq!(telemetry.traces.spans().len(), 1);
    assert_eq!(telemetry.traces.notes(), ["removed 1 duplicate span"]);
}

#[test]
fn follows_from_references_and_otlp_links_point_to_the_producer_span() {
    let mut follower = jaeger_span(2, 1, "p2", "consumer", 10, 20);
    follower["references"][0]["refType"] = json!("FOLLOWS_FROM");
    let mut linked = span(8, 3, 0, 5, 30, 40);
    linked["links"] = json!([{ "traceId": "7", "spanId": "1" }]);
    let traces = read(&json!([jaeger(&[jaeger_span(1, 0, "p1", "producer", 0, 5), follower]), otlp(vec![linked])]));
    let [producer, follower, linked] =
        [1, 2, 3].map(|id| *traces.spans().iter().find(|span| span.id == id).expect("a span"));
    let link = Some(Link { trace: producer.trace, id: 1 });
    assert_eq!((follower.parent, follower.relation, follower.link), (1, Relation::FollowsFrom, link));
    assert_eq!((linked.parent, linked.relation, linked.link), (0, Relation::ChildOf, link));
}

#[test]
fn each_attempt_in_a_gameday_trace_export_becomes_separate_spans() {
    let call = |name: &str, id: &str, parent: Value, start: u64, length: u64, attempts: Value| {
        json!({ "ph": "X", "name": name, "ts": start, "dur": length,
            "args": { "outcome": "ok", "trace_id": "7", "span_id": id, "parent_span_id": parent,
                "attempts": attempts } })
    };
    let traces = read(&json!({ "displayTimeUnit": "ms", "traceEvents": [
        { "ph": "M", "name": "process_name" },
        call("web/show", "1", Value::Null, 0, 100, json!([{ "sent_us": 0.0, "started_us": 1.0, "replica": 0 }])),
        call("db/get", "2", json!("1"), 10, 50, json!([{ "sent_us": 10.0 }, { "sent_us": 30.0, "started_us": 35.0 }])),
    ] }));
    let expected = [
        "web Server show 0..100 < root",
        "web Client get 10..10 < web Server show",
        "web Client get 30..60 < web Server show",
        "db Server get 35..60 < web Client get",
    ];
    assert_eq!(outline(&traces), expected);
    assert_eq!(
        traces.spans().iter().map(|span| span.status == Status::Ok).collect::<Vec<_>>(),
        [true, false, true, true]
    );
}

#[test]
fn spans_with_impossible_times_are_skipped_and_reported() {
    let mut spans: Vec<Value> = (1..=5).map(|id| span(7, id, 0, 2, id, 100)).collect();
    spans[0]["endTimeUnixNano"] = json!("0");
    (spans[1]["startTimeUnixNano"], spans[1]["endTimeUnixNano"]) = (json!(5), json!(9));
    let traces = read(&otlp(spans));
    assert_eq!(traces.spans().len(), 3);
    let expected = [
        "skipped 1 span without a valid start and end, such as \"op\"",
        "skipped 1 span dated far from the others, such as \"op\"",
    ];
    assert_eq!(traces.notes(), expected);
}

#[test]
fn downsampling_keeps_whole_traces_regardless_of_input_order() {
    let mut spans: Vec<Value> = (0..3_000).map(|at| span(at % 1_000, at as u64 + 1, 0, 2, 0, 5)).collect();
    let mut sample = |is_reversed: bool| {
        let mut telemetry = Telemetry::default();
        telemetry.traces.store.limit = 600;
        spans.reverse();
        let document = otlp(spans.clone());
        read_into(&mut telemetry, &if is_reversed { reversed(&document) } else { document });
        (telemetry.traces.spans().to_vec(), telemetry.traces.kept_share())
    };
    let (kept, share) = sample(false);
    assert_eq!((kept.clone(), share), sample(true));
    assert_eq!(kept.len(), 600);
    assert!(kept.chunk_by(|a, b| a.trace == b.trace).all(|trace| trace.len() == 3));
    // The standard error of the share is 0.013, so this tolerance is about three standard errors.
    assert!((share - 0.2).abs() < 0.04, "{share}");
}

#[test]
fn span_names_beyond_the_limit_are_merged_into_one_operation() {
    let word = |at: u64| at.to_string().bytes().map(|digit| char::from(digit + 55)).collect::<String>();
    let mut spans: Vec<Value> = (1..=2_500).map(|id| span(7, id, 0, 2, 0, 5)).collect();
    spans.iter_mut().zip(0..).for_each(|(span, at)| span["name"] = json!(word(at)));
    let traces = read(&otlp(spans));
    assert_eq!((traces.spans().len(), traces.operations().len()), (2_500, 2_001));
    assert!(traces.notes()[0].ends_with("merged for 500 spans"));
}

#[test]
fn sampling_ratio_is_inferred_from_the_trace_ids_of_each_sdk() {
    let ratio = |id: &dyn Fn(u64, u64, u64) -> Option<(u64, u64)>| {
        let ids = (0..).filter_map(|at| id(at, hash_words(&[at, 1]), hash_words(&[at, 2]))).take(300);
        let spans = ids.map(|(high, low)| span(u128::from(high) << 64 | u128::from(low), 1, 0, 2, 0, 5));
        read(&otlp(spans.collect())).sampling().map(|sampling| sampling.ratio)
    };
    let kept_if = |keeps: fn(u64, u64) -> bool| ratio(&|_, high, low| keeps(high, low).then_some((high, low)));
    assert_eq!(kept_if(|_, low| low < u64::MAX / 10), Some(0.1));
    assert_eq!(kept_if(|_, low| (low as i64).unsigned_abs() < u64::MAX / 8), Some(0.25));
    assert_eq!(kept_if(|high, _| (high as i64).unsigned_abs() < u64::MAX / 200), Some(0.01));
    assert_eq!(kept_if(|high, low| ((high ^ low) >> 32) as u32 ^ ((high ^ low) as u32) < u32::MAX / 2), Some(0.5));
    assert_eq!(kept_if(|_, _| true), None);
    assert_eq!(ratio(&|at, _, _| Some((0, at))), None, "a counter");
    assert_eq!(ratio(&|at, _, _| Some((0xabc, at))), None, "a counter with a prefix");
    assert_eq!(ratio(&|_, _, low| Some((0, low >> 1))), None, "64 bits");
    assert_eq!(ratio(&|_, high, low| Some((high >> 1, low >> 1))), None, "63 bits in each half");
    assert_eq!(ratio(&|at, high, low| Some(((0x6553_f100 + at) << 32 | high >> 32, low))), None, "X-Ray");
    assert_eq!(ratio(&|_, high, low| Some((high, 1 << 63 | low >> 2))), None, "a UUID");
}

#[test]
fn sampling_ratio_is_read_from_tags_and_trace_state() {
    let ratio = |state: &str, tags: Value| {
        let mut root = span(7, 1, 0, 2, 0, 5);
        (root["traceState"], root["attributes"]) = (json!(state), attributes(&tags));
        read(&otlp(vec![root])).sampling().map(|sampling| sampling.ratio)
    };
    assert_eq!(ratio("a=b,ot=rv:1;th:c", json!({})), Some(0.25));
    assert_eq!(ratio("", json!({ "sampler.type": "const", "sampler.param": true })), Some(1.0));
    assert_eq!(ratio("", json!({ "sampler.type": "probabilistic", "sampler.param": 0.001 })), Some(0.001));
    assert_eq!(ratio("", json!({ "sampler.type": "ratelimiting", "sampler.param": 0.5 })), None);
    assert_eq!(ratio("", json!({ "SampleRate": 20 })), Some(0.05));
}
