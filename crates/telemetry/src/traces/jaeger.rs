//! Reads a trace in the JSON of Jaeger's UI and of its `/api/traces`.

use std::collections::BTreeMap;

use sim_core::rng::hash_name;

use super::attributes::Attributes;
use super::convert::{self, RawSpan};
use super::store::PENDING;
use super::{Kind, Tally, Traces, ids};
use crate::input::{Fault, Node, Stream};

/// The maximum number of processes in one trace.
const MAX_PROCESSES: usize = 100_000;

/// A trace whose spans and processes are being read, in either order.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    /// The index in `slots` for the hash of each process ID.
    by_id: BTreeMap<u64, usize>,
    /// For each Jaeger process ID: the process's index once its definition has been read, and the number of spans that
    /// refer to it.
    slots: Vec<(Option<u32>, u64)>,
    tally: Tally,
}

impl Trace {
    fn slot(&mut self, id: &str) -> Option<usize> {
        let hash = hash_name(id);
        if self.slots.len() < MAX_PROCESSES && !self.by_id.contains_key(&hash) {
            self.by_id.insert(hash, self.slots.len());
            self.slots.push((None, 0));
        }
        self.by_id.get(&hash).copied()
    }

    pub(crate) fn read_processes(&mut self, stream: &mut Stream<'_>, traces: &mut Traces) -> Result<(), Fault> {
        stream.object(&mut |stream, id| {
            let node = stream.value()?;
            if let Some(slot) = self.slot(id) {
                self.slots[slot].0 = Some(process(node, traces));
            }
            Ok(())
        })
    }

    pub(crate) fn read_spans(&mut self, stream: &mut Stream<'_>, traces: &mut Traces) -> Result<(), Fault> {
        stream.array(&mut |stream| {
            let node = stream.value()?;
            let inline = node.get("process");
            let id = node.get("processID");
            if inline.is_object() {
                let process = process(inline, traces);
                traces.add(&span(node), process, Some(""));
                self.tally.spans += 1;
            } else if id.exists()
                && let Some(slot) = self.slot(&id.text())
            {
                traces.add(&span(node), PENDING | slot as u32, Some(""));
                self.slots[slot].1 += 1;
            } else {
                self.tally.add_broken(1, stream.position().0);
            }
            Ok(())
        })
    }

    /// Links the trace's spans to their processes. Spans whose process is not defined are counted as broken records on
    /// `line`.
    pub(crate) fn finish(mut self, traces: &mut Traces, line: u64) -> Tally {
        traces.store.resolve_processes(&|slot| self.slots.get(slot)?.0);
        for (process, spans) in self.slots {
            match process {
                Some(_) => self.tally.spans += spans,
                None => self.tally.add_broken(spans, line),
            }
        }
        self.tally
    }
}

fn process(node: Node<'_>, traces: &mut Traces) -> u32 {
    let mut attributes = Attributes::new(node.get("tags"));
    attributes.insert(b"service.name", node.get("serviceName"));
    traces.add_process(&attributes)
}

fn span(node: Node<'_>) -> RawSpan<'_> {
    let mut raw = RawSpan::default();
    let mut duration = None;
    let mut references = Node::default();
    for (key, value) in node.entries() {
        match key.scalar() {
            b"traceID" => raw.trace = ids::decode(value),
            b"spanID" => raw.id = ids::span_id(value),
            b"parentSpanID" => raw.parent = ids::span_id(value),
            b"operationName" => raw.name = value.text(),
            b"startTime" => raw.start = value.integer().and_then(|micros| micros.checked_mul(1_000)),
            b"duration" => duration = value.integer().and_then(|micros| micros.checked_mul(1_000)),
            b"tags" => raw.attributes = Attributes::new(value),
            b"logs" => raw.events = value,
            b"references" => references = value,
            _ => {}
        }
    }
    raw.end = raw.start.zip(duration).and_then(|(start, duration)| start.checked_add(duration));
    raw.kind = convert::kind(raw.attributes.get(&["span.kind"]));
    raw.trace_state = raw.attributes.get(&["w3c.tracestate"]);
    add_references(&mut raw, references);
    raw
}

/// Reads a span's references. Its parent is the first `CHILD_OF` reference in the same trace, or else the first
/// `FOLLOWS_FROM`. Jaeger also stores OpenTelemetry's links as `FOLLOWS_FROM`.
fn add_references(raw: &mut RawSpan<'_>, references: Node<'_>) {
    let own_trace = ids::trace_hash(raw.trace);
    let mut parent = None;
    let mut predecessor = None;
    for reference in references.elements() {
        let trace = Some(reference.get("traceID")).filter(|id| id.exists()).map_or(raw.trace, ids::decode);
        let Some(link) = ids::link(trace, reference.get("spanID")) else { continue };
        let is_local = link.trace == own_trace;
        if is_local && parent.is_none() && reference.get("refType").scalar() != b"FOLLOWS_FROM" {
            parent = Some(link.id);
        } else {
            predecessor = predecessor.or(is_local.then_some(link.id));
            raw.link = raw.link.or(Some(link));
        }
    }
    let stated = Some(raw.parent).filter(|id| *id != 0);
    raw.parent = parent.or(stated).or(predecessor).unwrap_or(0);
    raw.is_follower = parent.is_none() && predecessor == Some(raw.parent);
    if raw.is_follower && raw.kind != Kind::Consumer {
        raw.link = raw.link.filter(|link| link.id != raw.parent);
    }
}
