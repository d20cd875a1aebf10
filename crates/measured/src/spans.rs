//! Reads distributed traces, and derives each service's self time and outgoing calls.
//!
//! The connected spans of one request within a service form one visit. Its self time is its duration minus the time
//! spent waiting for sequential or parallel calls. A call to an uninstrumented dependency, such as a database, is known
//! only from the client span, and counts as a visit to that dependency.
//!
//! Formats: Jaeger JSON, OpenTelemetry (OTLP) JSON, and the output of `gameday run --export trace`. Not supported:
//! links between traces, and the time that a request is queued before its span starts.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::seen::{Made, Operation, Seen, is_failure};

/// A piece of a trace.
#[derive(Clone, Debug, Default)]
pub(crate) struct Span {
    trace: String,
    id: String,
    /// Empty for the first.
    parent: String,
    what: Operation,
    /// In nanoseconds since 1970.
    from: u64,
    to: u64,
    failed: bool,
    /// Whom it asks, if it is the side of a call that asks.
    asks: Option<String>,
}

/// Reads a document of traces; none if it is none.
pub(crate) fn read(document: &Value) -> Option<Vec<Span>> {
    let list = |value: &Value, names: &[&str]| names.iter().find_map(|name| value.get(name)?.as_array().cloned());
    if let Some(events) = list(document, &["traceEvents"]) {
        return Some(events.iter().filter_map(own).flatten().collect());
    }
    let inner = document.get("trace").unwrap_or(document);
    if let Some(resources) = list(inner, &["resourceSpans", "batches"]) {
        let mut spans = Vec::new();
        for resource in resources {
            let service = Attributes::of(&resource["resource"], "attributes").text(&["service.name"]);
            for scope in list(&resource, &["scopeSpans", "instrumentationLibrarySpans"]).unwrap_or_default() {
                let all = list(&scope, &["spans"]).unwrap_or_default();
                spans.extend(all.iter().filter_map(|span| otlp(span, service.as_deref().unwrap_or_default())));
            }
        }
        return Some(spans);
    }
    let traces = list(document, &["data"]).unwrap_or_else(|| vec![document.clone()]);
    let jaegers = traces.iter().filter_map(|trace| Some((trace, list(trace, &["spans"])?)));
    let spans: Vec<Vec<Span>> = jaegers
        .map(|(trace, spans)| spans.iter().filter_map(|span| jaeger(span, &trace["processes"])).collect())
        .collect();
    (!spans.is_empty()).then(|| spans.concat())
}

/// The attributes of a span: lists of keys and values, whose values are wrapped in OTLP.
struct Attributes<'a>(&'a [Value]);

impl<'a> Attributes<'a> {
    fn of(span: &'a Value, name: &str) -> Attributes<'a> {
        Attributes(span[name].as_array().map_or(&[], Vec::as_slice))
    }

    fn text(&self, names: &[&str]) -> Option<String> {
        let value = names.iter().find_map(|name| self.0.iter().find(|one| one["key"] == **name))?.get("value")?;
        let value = value.as_object().and_then(|wrapped| wrapped.values().next()).unwrap_or(value);
        Some(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }

    /// Whom a span asks that sends none itself.
    fn peer(&self) -> String {
        let names =
            ["peer.service", "db.system.name", "db.system", "messaging.system", "server.address", "net.peer.name"];
        self.text(&names).unwrap_or_default()
    }

    fn failed(&self) -> bool {
        let status = self.text(&["http.response.status_code", "http.status_code"]);
        self.text(&["error"]).is_some_and(|error| error == "true")
            || self.text(&["otel.status_code"]).is_some_and(|code| code == "ERROR")
            || status.is_some_and(|status| is_failure(&status))
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).or_else(|| value.as_f64().map(|number| number as u64))
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn otlp(span: &Value, service: &str) -> Option<Span> {
    let attributes = Attributes::of(span, "attributes");
    let asks = matches!(text(&span["kind"]).as_str(), "SPAN_KIND_CLIENT" | "SPAN_KIND_PRODUCER")
        || matches!(span["kind"].as_u64(), Some(3 | 4));
    let status = &span["status"]["code"];
    Some(Span {
        trace: text(&span["traceId"]),
        id: text(&span["spanId"]),
        parent: text(&span["parentSpanId"]),
        what: Operation { service: service.to_owned(), name: text(&span["name"]) },
        from: number(&span["startTimeUnixNano"])?,
        to: number(&span["endTimeUnixNano"])?,
        failed: attributes.failed() || *status == 2 || *status == "STATUS_CODE_ERROR",
        asks: asks.then(|| attributes.peer()),
    })
}

fn jaeger(span: &Value, processes: &Value) -> Option<Span> {
    let tags = Attributes::of(span, "tags");
    let process = span.get("process").or_else(|| processes.get(span["processID"].as_str()?))?;
    let references = span["references"].as_array();
    let parent = references.and_then(|all| all.iter().find(|one| one["traceID"] == span["traceID"]));
    let from = number(&span["startTime"])? * 1_000;
    let asks = tags.text(&["span.kind"]).is_some_and(|kind| kind == "client" || kind == "producer");
    Some(Span {
        trace: text(&span["traceID"]),
        id: text(&span["spanID"]),
        parent: text(parent.map_or(&span["parentSpanID"], |parent| &parent["spanID"])),
        what: Operation { service: text(&process["serviceName"]), name: text(&span["operationName"]) },
        from,
        to: from + number(&span["duration"])? * 1_000,
        failed: tags.failed(),
        asks: asks.then(|| tags.peer()),
    })
}

/// An event of our own trace: a call as its caller saw it, each attempt by itself. How long those took that failed is not there.
fn own(event: &Value) -> Option<Vec<Span>> {
    let (about, what) = (&event["args"], event["name"].as_str()?);
    let (service, name) = what.split_once('/').unwrap_or((what, ""));
    let nanos = |value: &Value| value.as_f64().map(|micros| (micros * 1e3).round() as u64);
    let from = nanos(&event["ts"])?;
    let mut sent: Vec<u64> =
        about["attempts"].as_array()?.iter().filter_map(|attempt| nanos(&attempt["sent_us"])).collect();
    let last = Span {
        trace: text(&about["trace_id"]),
        id: text(&about["span_id"]),
        parent: text(&about["parent_span_id"]),
        what: Operation { service: service.to_owned(), name: name.to_owned() },
        from: sent.pop().unwrap_or(from),
        to: from + nanos(&event["dur"])?,
        failed: is_failure(about["outcome"].as_str()?),
        asks: None,
    };
    let before = sent.into_iter().enumerate();
    let failed = |(at, from)| Span { id: format!("{}.{at}", last.id), from, to: from, failed: true, ..last.clone() };
    Some(before.map(failed).chain([last.clone()]).collect())
}

/// What the services did, and for whom.
#[derive(Debug, Default)]
pub(crate) struct Visits {
    pub(crate) seen: BTreeMap<Operation, Seen<Operation>>,
    /// How often something was asked by nobody who is traced.
    pub(crate) first: BTreeMap<Operation, f64>,
}

/// Puts spans together.
pub(crate) fn visits(spans: &[Span]) -> Visits {
    let places: BTreeMap<(&str, &str), usize> =
        spans.iter().enumerate().map(|(at, span)| ((&*span.trace, &*span.id), at)).collect();
    let parent =
        |at: usize| places.get(&(&*spans[at].trace, &*spans[at].parent)).copied().filter(|parent| *parent != at);
    // A visit begins where somebody else asks; a service that asks itself does so through a span that says so.
    let begins = |at: usize| {
        parent(at).is_none_or(|above| {
            let (above, span) = (&spans[above], &spans[at]);
            above.what.service != span.what.service || (above.asks.is_some() && span.asks.is_none())
        })
    };
    // The first span of the visit that a span belongs to; a circle of parents ends where it began.
    let visit = |at: usize| {
        let mut first = at;
        for _ in 0..spans.len() {
            if begins(first) {
                break;
            }
            first = parent(first).unwrap_or(first);
        }
        first
    };
    let mut made: BTreeMap<usize, Vec<Made<Operation>>> = BTreeMap::new();
    let mut answered = vec![false; spans.len()];
    let mut visits = Visits::default();
    for (at, span) in spans.iter().enumerate().filter(|(at, _)| begins(*at)) {
        let Some(above) = parent(at) else {
            *visits.first.entry(span.what.clone()).or_default() += 1.0;
            continue;
        };
        answered[above] = true;
        // Who asked has waited for the network too.
        let seen = if spans[above].asks.is_some() { &spans[above] } else { span };
        let call = Made { callee: span.what.clone(), from: seen.from, to: seen.to, failed: span.failed };
        made.entry(visit(above)).or_default().push(call);
    }
    for (at, span) in spans.iter().enumerate().filter(|(at, _)| !answered[*at]) {
        let Some(service) = span.asks.clone().filter(|service| !service.is_empty() && !begins(at)) else { continue };
        let callee = Operation { service, name: span.what.name.clone() };
        visits.seen.entry(callee.clone()).or_default().visit(
            (span.from, span.to.max(span.from)),
            span.failed,
            Vec::new(),
        );
        let call = Made { callee, from: span.from, to: span.to, failed: span.failed };
        made.entry(visit(at)).or_default().push(call);
    }
    for (at, span) in spans.iter().enumerate().filter(|(at, _)| begins(*at)) {
        let calls = made.remove(&at).unwrap_or_default();
        let seen = visits.seen.entry(span.what.clone()).or_default();
        seen.visit((span.from, span.to.max(span.from)), span.failed, calls);
    }
    visits
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn told(spans: &[Span]) -> Vec<String> {
        let visits = visits(spans);
        let told = visits.seen.iter().map(|(what, seen)| {
            let calls: Vec<&str> = seen.calls.keys().map(|callee| &*callee.service).collect();
            let (latency, own) = (seen.latency.mean() / 1e6, seen.own.mean() / 1e6);
            format!(
                "{} {}: {latency:.0} ms, own {own:.0}, {} failed, calls {calls:?}",
                what.service, what.name, seen.failed
            )
        });
        told.collect()
    }

    /// A shop that asks its stock and its database at once, and works for 30 ms.
    const EXPECTED: [&str; 3] = [
        "redis GET: 40 ms, own 40, 0 failed, calls []",
        "shop GET /cart: 100 ms, own 30, 0 failed, calls [\"redis\", \"stock\"]",
        "stock reserve: 50 ms, own 50, 0 failed, calls []",
    ];

    #[test]
    fn jaegers_own_time() {
        let span = |id: &str, parent: &str, name: &str, process: &str, from: u64, millis: u64, tags: Value| {
            json!({ "traceID": "t", "spanID": id, "operationName": name, "processID": process, "startTime": 1_000_000 + from * 1_000,
                "duration": millis * 1_000, "tags": tags, "references": [{ "refType": "CHILD_OF", "traceID": "t", "spanID": parent }] })
        };
        let client = |peer: &str| json!([{ "key": "span.kind", "type": "string", "value": "client" }, { "key": "db.system", "type": "string", "value": peer }]);
        let document = json!({ "data": [{
            "traceID": "t",
            "processes": { "p1": { "serviceName": "shop" }, "p2": { "serviceName": "stock" } },
            "spans": [
                span("a", "", "GET /cart", "p1", 0, 100, json!([])),
                span("b", "a", "inside", "p1", 5, 90, json!([])),
                span("c", "b", "call", "p1", 10, 60, client("")),
                span("d", "c", "reserve", "p2", 15, 50, json!([])),
                span("e", "b", "GET", "p1", 40, 40, client("redis")),
            ],
        }] });
        assert_eq!(told(&read(&document).expect("Jaeger")), EXPECTED);
    }

    #[test]
    fn a_status_fails_as_in_a_log() {
        for (status, failed) in [(200, false), (404, false), (429, true), (503, true)] {
            let tags = [json!({ "key": "http.status_code", "type": "int64", "value": status })];
            assert_eq!(Attributes(&tags).failed(), failed, "{status}");
        }
    }

    #[test]
    fn otlp_is_the_same() {
        let span = |id: &str, parent: &str, name: &str, kind: u64, from: u64, millis: u64, attributes: Value| {
            let at = |millis: u64| (1_700_000_000_000_000_000 + millis * 1_000_000).to_string();
            json!({ "traceId": "t", "spanId": id, "parentSpanId": parent, "name": name, "kind": kind, "attributes": attributes,
                "startTimeUnixNano": at(from), "endTimeUnixNano": at(from + millis) })
        };
        let of = |service: &str, spans: Value| {
            json!({ "resource": { "attributes": [{ "key": "service.name", "value": { "stringValue": service } }] },
                "scopeSpans": [{ "spans": spans }] })
        };
        let redis = json!([{ "key": "db.system", "value": { "stringValue": "redis" } }]);
        let shop = json!([
            span("a", "", "GET /cart", 2, 0, 100, json!([])),
            span("c", "a", "call", 3, 10, 60, json!([])),
            span("e", "a", "GET", 3, 40, 40, redis),
        ]);
        let stock = json!([span("d", "c", "reserve", 2, 15, 50, json!([]))]);
        let document = json!({ "resourceSpans": [of("shop", shop), of("stock", stock)] });
        assert_eq!(told(&read(&document).expect("OTLP")), EXPECTED);
        assert!(read(&json!({ "status": 200 })).is_none());
    }
}
