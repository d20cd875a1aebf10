//! Reads the Chrome trace that `gameday run --export trace` writes.
//!
//! An event is a call as its caller saw it. Each attempt becomes a client span in the caller and, if a worker started
//! it, a server span in the callee. The file does not record when an attempt before the last ended, nor when the
//! response left the callee.

use std::collections::BTreeMap;

use sim_core::rng::hash_words;

use super::span_names::shorten;
use super::store::MAX_TRACE_SPANS;
use super::{Kind, Operation, Process, Relation, Span, Status, Tally, Traces, ids};
use crate::input::{Fault, Node, Stream};

/// The server spans read so far for one request, kept so that later calls can find their parent span. In the file, a
/// call always comes after its caller.
#[derive(Default)]
struct Request {
    trace: u64,
    /// Maps (call ID, span start) to the server span's (ID, process).
    servers: BTreeMap<(u64, u64), (u64, u32)>,
}

/// Reads the array of `traceEvents`.
pub(crate) fn read(stream: &mut Stream<'_>, traces: &mut Traces, tally: &mut Tally) -> Result<(), Fault> {
    let mut request = Request::default();
    stream.array(&mut |stream| {
        let event = stream.value()?;
        if event.get("ph").scalar() != b"M" {
            match request.call(event, traces) {
                Some(spans) => tally.spans += spans,
                None => tally.add_broken(1, stream.position().0),
            }
        }
        Ok(())
    })
}

fn nanos(micros: Node<'_>) -> Option<u64> {
    micros.float().map(|micros| (micros * 1e3).round() as u64)
}

fn status(outcome: &str) -> Status {
    match &*outcome.to_ascii_lowercase() {
        "ok" | "success" | "degraded" | "invalid" | "wrong" => Status::Ok,
        "timeout" | "deadline_exceeded" => Status::Timeout,
        _ => Status::Error,
    }
}

impl Request {
    /// Adds the spans of a call, and returns their number.
    fn call(&mut self, event: Node<'_>, traces: &mut Traces) -> Option<u64> {
        let args = event.get("args");
        let target = event.get("name").text();
        let (service, endpoint) = target.split_once('/').unwrap_or((&target, ""));
        let whole = whole_call(event).filter(|_| args.get("attempts").is_array())?;
        if self.trace != whole.trace || self.servers.len() > MAX_TRACE_SPANS {
            *self = Request { trace: whole.trace, ..Request::default() };
        }
        let mut callers = self.servers.range((whole.parent, 0)..=(whole.parent, whole.start));
        let caller = callers.next_back().map(|(_, caller)| *caller);
        let mut attempts: Vec<Node<'_>> = args.get("attempts").elements().collect();
        // A call without attempts failed in the caller. Add an empty attempt so that it still gets a client span.
        attempts.resize(attempts.len().max(1), Node::default());
        let operation =
            |kind, peer_service| Operation { kind, name: shorten(endpoint), peer_service, ..Operation::default() };
        let mut count = 0;
        for (index, attempt) in attempts.iter().enumerate() {
            let sent = nanos(attempt.get("sent_us")).unwrap_or(whole.start);
            let started = nanos(attempt.get("started_us"));
            let mut span = Span { start: sent, end: whole.end.max(sent), ..whole };
            if index + 1 < attempts.len() {
                let id = hash_words(&[whole.id, index as u64]).max(1);
                span = Span { id, end: started.unwrap_or(sent).max(sent), status: Status::Error, ..span };
                traces.retried_attempts += 1;
            }
            if let Some((parent, process)) = caller {
                let id = hash_words(&[span.id]).max(1);
                let operation = traces.operations.index(operation(Kind::Client, shorten(service)));
                traces.push(Span { id, parent, process, operation, ..span });
                count += 1;
                let Some(started) = started else { continue };
                span = Span { parent: id, start: started.min(span.end), ..span };
            }
            let replica = shorten(&attempt.get("replica").text());
            let process =
                Process { service: shorten(service), instance: replica.clone(), replica, ..Process::default() };
            let process = traces.processes.index(process);
            let operation = traces.operations.index(operation(Kind::Server, String::new()));
            traces.push(Span { process, operation, is_server: true, ..span });
            self.servers.insert((whole.id, span.start), (span.id, process));
            count += 1;
        }
        Some(count)
    }
}

/// Builds a span that covers all attempts of a call. Its process and operation are not filled in.
fn whole_call(event: Node<'_>) -> Option<Span> {
    let args = event.get("args");
    let start = nanos(event.get("ts"))?;
    Some(Span {
        trace: ids::trace_hash(ids::decode(args.get("trace_id"))),
        id: ids::span_id(args.get("span_id")).max(1),
        parent: ids::span_id(args.get("parent_span_id")),
        start,
        end: start.checked_add(nanos(event.get("dur"))?)?,
        process: 0,
        operation: 0,
        link: None,
        status: status(&args.get("outcome").text()),
        relation: Relation::ChildOf,
        partition: None,
        messages: 1,
        is_server: false,
    })
}
