//! Writes sampled requests as OpenTelemetry traces and logs, in the JSON encoding of OTLP.
//!
//! Each line is one export request, as in the Collector's file exporter. Each call produces a client span at its
//! caller, with an event for each retry. It also produces a server span if a worker started its last attempt. The
//! server span is assumed to end one network delay before the response arrives. Each call also has a log record at the
//! called service.
//!
//! Source: the OTLP specification 1.9, "JSON Protobuf Encoding", and the semantic conventions for HTTP spans.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sim_core::results::{Trace, TracedCall};
use sim_core::rng::hash_words;

use crate::trace::trace_id;

/// The target number of calls per output line, which is one export request. Traces are never split, so a line can hold
/// slightly more. The target keeps each request within the 4 MB that receivers accept by default.
const BATCH: usize = 1_000;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;
const STATUS_ERROR: u8 = 2;
/// The OTLP `severityNumber` and `severityText` of the log levels used.
const INFO: (u8, &str) = (9, "INFO");
const ERROR: (u8, &str) = (17, "ERROR");
/// The outcomes that are not errors.
const SERVED: [&str; 5] = ["ok", "degraded", "wrong", "invalid", "cancelled"];

/// The name of a service or workload, and its replica if that is known.
type Resource<'a> = (&'a str, Option<u32>);
type Records<'a> = Vec<(Resource<'a>, Value)>;

/// The sampled requests of a run.
#[derive(Clone, Copy, Debug)]
pub struct Export<'a> {
    traces: &'a [Trace],
    seed: u64,
    start_ns: u64,
}

impl<'a> Export<'a> {
    /// Creates an export of the `traces` of a run with this `seed`. Simulated time zero maps to the Unix time
    /// `start_ns`.
    pub fn new(traces: &'a [Trace], seed: u64, start_ns: u64) -> Export<'a> {
        Export { traces, seed, start_ns }
    }

    /// Returns the traces as JSON lines, each a request body for OTLP's `/v1/traces`.
    pub fn traces(&self) -> String {
        self.lines(["resourceSpans", "scopeSpans", "spans"], &|trace, call| self.spans(trace, call))
    }

    /// Returns the logs as JSON lines, each a request body for OTLP's `/v1/logs`.
    pub fn logs(&self) -> String {
        self.lines(["resourceLogs", "scopeLogs", "logRecords"], &|trace, call| vec![self.log(trace, call)])
    }

    fn lines(&self, keys: [&str; 3], records: &dyn Fn(&'a Trace, &'a TracedCall) -> Records<'a>) -> String {
        let mut text = String::new();
        let mut batch = BTreeMap::<_, Vec<Value>>::new();
        let mut calls = 0;
        for (index, trace) in self.traces.iter().enumerate() {
            for (resource, record) in trace.calls.iter().flat_map(|call| records(trace, call)) {
                batch.entry(resource).or_default().push(record);
            }
            calls += trace.calls.len();
            if calls >= BATCH || index + 1 == self.traces.len() {
                let group = |(resource, records): (Resource<'_>, Vec<Value>)| {
                    let scope = json!({ "scope": { "name": "gameday" }, keys[2]: records });
                    json!({ "resource": { "attributes": describe(resource) }, keys[1]: [scope] })
                };
                let groups: Vec<Value> = std::mem::take(&mut batch).into_iter().map(group).collect();
                text += &format!("{}\n", json!({ keys[0]: groups }));
                calls = 0;
            }
        }
        text
    }

    /// Converts a simulated time to Unix nanoseconds, as a string because OTLP JSON encodes 64-bit integers that way.
    fn time(&self, ns: u64) -> String {
        self.start_ns.saturating_add(ns).to_string()
    }

    fn span_id(&self, trace: &Trace, call: &TracedCall, kind: u8) -> String {
        format!("{:016x}", hash_words(&[self.seed, trace.number, call.number, kind.into()]).max(1))
    }

    fn spans(&self, trace: &'a Trace, call: &'a TracedCall) -> Records<'a> {
        let (service, route) = target(call);
        let status = if is_error(call) { json!({ "code": STATUS_ERROR, "message": call.outcome }) } else { json!({}) };
        let span = |kind: u8, (from, to): (u64, u64), parent: Option<String>, mut attributes: Vec<Value>| {
            attributes.extend([text("http.request.method", "GET"), text("gameday.outcome", &call.outcome)]);
            attributes.extend(is_error(call).then(|| text("error.type", &call.outcome)));
            json!({
                "traceId": trace_id(trace, self.seed), "spanId": self.span_id(trace, call, kind),
                "parentSpanId": parent.unwrap_or_default(), "name": format!("GET {route}"), "kind": kind,
                "startTimeUnixNano": self.time(from), "endTimeUnixNano": self.time(to), "attributes": attributes,
                "status": status,
            })
        };
        let parent = call.parent.map(|index| &trace.calls[index]);
        // Only the parent's last attempt has a server span, so attach calls from earlier attempts to the parent's
        // client span.
        let is_in_last = parent.and_then(served).is_some_and(|(from, _)| from <= call.from_ns);
        let caller = parent.map_or((trace.workload.as_str(), None), |parent| {
            (target(parent).0, replica(parent).filter(|_| is_in_last))
        });
        let parent = parent.map(|parent| self.span_id(trace, parent, if is_in_last { SERVER } else { CLIENT }));
        let retries = call.attempts.len().saturating_sub(1) as u64;
        let mut attributes = vec![text("server.address", service), text("url.template", &route)];
        attributes.extend((retries > 0).then(|| number("http.request.resend_count", retries)));
        let mut client = span(CLIENT, (call.from_ns, call.to_ns), parent, attributes);
        let retry = |sent_ns| json!({ "timeUnixNano": self.time(sent_ns), "name": "retry" });
        client["events"] = call.attempts.iter().skip(1).map(|attempt| retry(attempt.sent_ns)).collect();
        let server = served(call).zip(call.attempts.last()).map(|(times, attempt)| {
            let attributes = vec![text("http.route", &route), number("gameday.queue_wait_ns", attempt.waited_ns)];
            ((service, attempt.replica), span(SERVER, times, Some(self.span_id(trace, call, CLIENT)), attributes))
        });
        [(caller, client)].into_iter().chain(server).collect()
    }

    fn log(&self, trace: &Trace, call: &'a TracedCall) -> (Resource<'a>, Value) {
        let (service, route) = target(call);
        let (number, severity) = if is_error(call) { ERROR } else { INFO };
        let body = format!("GET {route} {} in {:.3} ms", call.outcome, (call.to_ns - call.from_ns) as f64 / 1e6);
        let record = json!({
            "timeUnixNano": self.time(call.to_ns), "observedTimeUnixNano": self.time(call.to_ns),
            "severityNumber": number, "severityText": severity, "body": { "stringValue": body },
            "attributes": [text("http.route", &route), text("gameday.outcome", &call.outcome)],
            "traceId": trace_id(trace, self.seed),
            "spanId": self.span_id(trace, call, if served(call).is_some() { SERVER } else { CLIENT }),
        });
        ((service, replica(call)), record)
    }
}

/// The called service, and its endpoint as a path.
fn target(call: &TracedCall) -> (&str, String) {
    let (service, endpoint) = call.target.split_once('/').unwrap_or((&call.target, ""));
    (service, format!("/{}", endpoint.trim_start_matches('/')))
}

fn is_error(call: &TracedCall) -> bool {
    !SERVED.contains(&call.outcome.as_str())
}

fn replica(call: &TracedCall) -> Option<u32> {
    call.attempts.last()?.replica
}

/// The start and end of the last attempt's server span, if a worker started that attempt.
fn served(call: &TracedCall) -> Option<(u64, u64)> {
    let attempt = call.attempts.last()?;
    let started = attempt.started_ns?;
    let delay = started.saturating_sub(attempt.sent_ns + attempt.waited_ns);
    Some((started, call.to_ns.saturating_sub(delay).max(started)))
}

fn describe((name, replica): Resource<'_>) -> Vec<Value> {
    let instance = replica.map(|number| text("service.instance.id", &format!("{name}-{number}")));
    [text("service.name", name)].into_iter().chain(instance).collect()
}

fn text(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}

fn number(key: &str, value: u64) -> Value {
    json!({ "key": key, "value": { "intValue": value.to_string() } })
}
