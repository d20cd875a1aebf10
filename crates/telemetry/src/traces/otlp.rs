//! Reads OTLP JSON, and the variants of it that protobuf libraries and Tempo write.

use super::attributes::Attributes;
use super::convert::{self, RawSpan};
use super::store::PENDING;
use super::{Process, Tally, Traces, ids};
use crate::input::{Fault, Node, Stream};

/// Reads the array of `resourceSpans`.
pub(crate) fn read(stream: &mut Stream<'_>, traces: &mut Traces, tally: &mut Tally) -> Result<(), Fault> {
    stream.array(&mut |stream| {
        let mut process = None;
        let spans_before = tally.spans;
        let result = stream.object(&mut |stream, key| match key {
            "resource" => {
                process = Some(traces.add_process(&Attributes::new(stream.value()?.get("attributes"))));
                Ok(())
            }
            "scopeSpans" | "scope_spans" | "instrumentationLibrarySpans" | "instrumentation_library_spans" => {
                stream.array(&mut |stream| read_scope(stream, traces, tally))
            }
            _ => stream.skip(),
        });
        if process.is_none() && result.is_err() {
            // Do not count these spans: the `resource` that names their service may be in the part that could not be
            // parsed.
            tally.spans = spans_before;
        } else if process.is_none() && tally.spans > spans_before {
            process = Some(traces.processes.index(Process::default()));
        }
        traces.store.resolve_processes(&|_| process);
        result
    })
}

fn read_scope(stream: &mut Stream<'_>, traces: &mut Traces, tally: &mut Tally) -> Result<(), Fault> {
    let mut scope: Option<String> = None;
    let result = stream.object(&mut |stream, key| match key {
        "scope" | "instrumentationLibrary" | "instrumentation_library" => {
            scope = Some(stream.value()?.get("name").text().into_owned());
            Ok(())
        }
        "spans" => stream.array(&mut |stream| {
            let node = stream.value()?;
            if node.is_object() {
                traces.add(&span(node), PENDING, scope.as_deref());
                tally.spans += 1;
            } else {
                tally.add_broken(1, stream.position().0);
            }
            Ok(())
        }),
        _ => stream.skip(),
    });
    traces.resolve_scope(scope.as_deref().unwrap_or_default());
    result
}

fn span(node: Node<'_>) -> RawSpan<'_> {
    let mut raw = RawSpan::default();
    for (key, value) in node.entries() {
        match key.scalar() {
            b"traceId" | b"trace_id" => raw.trace = ids::decode(value),
            b"spanId" | b"span_id" => raw.id = ids::span_id(value),
            b"parentSpanId" | b"parent_span_id" => raw.parent = ids::span_id(value),
            b"traceState" | b"trace_state" => raw.trace_state = value,
            b"name" => raw.name = value.text(),
            b"kind" => raw.kind = convert::kind(value),
            b"startTimeUnixNano" | b"start_time_unix_nano" => raw.start = value.integer(),
            b"endTimeUnixNano" | b"end_time_unix_nano" => raw.end = value.integer(),
            b"attributes" => raw.attributes = Attributes::new(value),
            b"events" => raw.events = value,
            b"status" => {
                raw.is_error = matches!(value.get("code").scalar(), b"2" | b"STATUS_CODE_ERROR" | b"ERROR" | b"Error");
                raw.status_message = value.get("message");
            }
            _ => {}
        }
    }
    raw.kind = convert::declared_kind(raw.kind, &raw.attributes);
    for entry in node.get("links").elements() {
        let link = ids::link(ids::decode(entry.any(&["traceId", "trace_id"])), entry.any(&["spanId", "span_id"]));
        // Detect `follows_from` from the link's attributes, where the OpenTracing shim and the Collector's Jaeger
        // receiver put the reference type.
        let reference = Attributes::new(entry.get("attributes")).get(&["opentracing.ref_type"]);
        raw.is_follower |= reference.scalar() == b"follows_from" && link.is_some_and(|link| link.id == raw.parent);
        raw.link = raw.link.or(link);
    }
    raw
}
