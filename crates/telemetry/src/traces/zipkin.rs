//! Reads a span of Zipkin's v2 JSON.

use super::attributes::Attributes;
use super::convert::{self, RawSpan};
use super::{Kind, Traces, ids};
use crate::input::Node;

/// Whether an object is a span, as opposed to a log entry with a trace ID.
pub(crate) fn is_span(node: Node<'_>) -> bool {
    node.get("traceId").exists()
        && node.get("id").exists()
        && (node.any(&["localEndpoint", "remoteEndpoint"]).is_object()
            || (node.get("name").exists() && node.get("timestamp").integer().is_some_and(|micros| micros > 1 << 48)))
}

pub(crate) fn read_span(node: Node<'_>, traces: &mut Traces) {
    let local = node.get("localEndpoint");
    let remote = node.get("remoteEndpoint");
    // Read the process from the span's tags, because Zipkin exporters copy the resource attributes there.
    let mut attributes = Attributes::new(node.get("tags"));
    attributes.insert(b"service.name", local.get("serviceName"));
    attributes.insert(b"ip", local.any(&["ipv4", "ipv6"]));
    attributes.insert(b"peer.service", remote.get("serviceName"));
    attributes.insert(b"peer.ipv4", remote.any(&["ipv4", "ipv6"]));
    attributes.insert(b"peer.port", remote.get("port"));
    let process = traces.add_process(&attributes);
    let kind = match convert::declared_kind(convert::kind(node.get("kind")), &attributes) {
        Kind::Internal if node.get("shared").scalar() == b"true" => Kind::Server,
        kind => kind,
    };
    let nanos = |key: &str| node.get(key).integer()?.checked_mul(1_000);
    let start = nanos("timestamp");
    // Default to a duration of 0 for producer and consumer spans, which may be instantaneous.
    let duration = nanos("duration").or(matches!(kind, Kind::Producer | Kind::Consumer).then_some(0));
    let raw = RawSpan {
        trace: ids::decode(node.get("traceId")),
        id: ids::span_id(node.get("id")),
        parent: ids::span_id(node.get("parentId")),
        name: node.get("name").text(),
        kind,
        start,
        end: start.zip(duration).and_then(|(start, duration)| start.checked_add(duration)),
        trace_state: attributes.get(&["w3c.tracestate"]),
        attributes,
        ..RawSpan::default()
    };
    traces.add(&raw, process, Some(""));
}
