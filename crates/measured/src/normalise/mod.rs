//! Turns spans into requests: what one service did for one caller, and the calls that it made meanwhile.
//!
//! Spans inside a service are flattened, and the spans of several instrumentations for one operation are merged.
//! A call to a dependency without spans, such as a database, becomes a request to it with the client span's times.

mod dependencies;
mod duplicates;
mod services;
mod tree;

use std::ops::Range;

use telemetry::traces::{Status, Traces};

use crate::base::{Base, Names};
use crate::model::Model;

/// The error of a timestamp from a clock with whole milliseconds.
const COARSE_CLOCK_ERROR_NS: u64 = 1_100_000;
/// The error of any other timestamp.
const FINE_CLOCK_ERROR_NS: u64 = 20_000;

/// A request that a service handled. Times are in nanoseconds since 1970.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) trace: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) service: u32,
    /// The process that reported it, which for a dependency is the caller's.
    pub(crate) process: u32,
    pub(crate) operation: u32,
    /// Its endpoint in the model, once these are known.
    pub(crate) endpoint: u32,
    pub(crate) status: Status,
    pub(crate) source: Cause,
    /// Whether it is known only from the caller's span.
    pub(crate) is_dependency: bool,
    /// The number of messages in its batch.
    pub(crate) messages: u16,
    pub(crate) partition: Option<u16>,
    /// The outgoing calls, sorted by start time.
    pub(crate) calls: Vec<Call>,
}

/// What started a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// An external client: the request is the root of its trace.
    Client,
    /// The request's parent span is not in the recording.
    MissingParent,
    /// A call from the request with this index.
    Call(u32),
    /// A message, with the request to the broker that published it, if that is known.
    Message(Option<u32>),
}

/// One attempt of a call, as the caller saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The outermost client span's operation.
    pub(crate) operation: u32,
    /// The operation that names the peer, which can be that of a nested span.
    pub(crate) peer: u32,
    pub(crate) status: Status,
    pub(crate) callee: Option<u32>,
    /// The database, if this is a connection checkout. A checkout has no callee.
    pub(crate) database: Option<u32>,
    /// False if the caller has no client span, so that the times are those of the callee.
    pub(crate) has_span: bool,
    pub(crate) is_awaited: bool,
}

impl Request {
    pub(crate) fn seconds(&self) -> f64 {
        seconds(self.start, self.end)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.status == Status::Ok
    }
}

impl Call {
    pub(crate) fn seconds(&self) -> f64 {
        seconds(self.start, self.end)
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.status == Status::Ok
    }
}

/// The time between two timestamps; 0 if they are in the wrong order.
pub(crate) fn seconds(start: u64, end: u64) -> f64 {
    end.saturating_sub(start) as f64 / 1e9
}

/// The error of a span's times in nanoseconds. The Node.js SDK takes its start from a clock with whole milliseconds.
pub(crate) fn resolution(start: u64) -> u64 {
    if start.is_multiple_of(1_000_000) { COARSE_CLOCK_ERROR_NS } else { FINE_CLOCK_ERROR_NS }
}

/// The requests of the traces that begin in `window`. Callers come before their callees.
pub(crate) fn requests(
    traces: &Traces,
    window: &Range<u64>,
    (base, names): (&Base<'_>, &mut Names),
    model: &mut Model,
) -> Vec<Request> {
    let services = services::assign(traces, base, names, &mut model.notes);
    let mut builder = tree::Builder::new(traces, &services);
    for trace in traces.spans().chunk_by(|a, b| a.trace == b.trace) {
        if window.contains(&trace[0].start) {
            builder.add(trace);
        }
    }
    let (mut requests, producers) = builder.finish(model);
    dependencies::add(&mut requests, traces.operations(), (base, names), &mut model.notes);
    for (consumer, (request, start)) in producers {
        let calls = &requests[request as usize].calls;
        let published = calls.get(calls.partition_point(|call| call.start < start)).filter(|call| call.start == start);
        let published = published.and_then(|call| call.callee);
        requests[consumer as usize].source = Cause::Message(published);
    }
    requests
}
