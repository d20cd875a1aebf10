//! Groups trace spans into requests. A request is one service's handling of one incoming call, with the outgoing calls
//! that it made.
//!
//! Spans inside a service are flattened, and the spans of several instrumentations for one operation are merged.
//! A call to a dependency without spans, such as a database, becomes a request to it with the client span's times.

mod duplicates;
mod service_assignment;
mod span_tree;
mod untraced_dependencies;

use std::ops::Range;

use telemetry::traces::{Status, Traces};

pub(crate) use self::untraced_dependencies::store_role;
use crate::base_scenario::{Base, Names};
use crate::inferred_model::Model;

/// The assumed maximum error of a span timestamp from a clock with millisecond resolution.
const COARSE_CLOCK_ERROR_NS: u64 = 1_100_000;
/// The assumed maximum error of a span timestamp from a clock finer than one millisecond.
const FINE_CLOCK_ERROR_NS: u64 = 20_000;

/// A request that a service handled. Times are in nanoseconds since 1970.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) trace: u64,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) service: u32,
    /// The process that emitted the request's span. For an untraced dependency, this is the caller's process.
    pub(crate) process: u32,
    pub(crate) operation: u32,
    /// The index of the request's endpoint in the model. It is set once the endpoints have been inferred.
    pub(crate) endpoint: u32,
    pub(crate) status: Status,
    pub(crate) source: Cause,
    /// Whether the request has no server span, and is known only from the caller's client span.
    pub(crate) is_dependency: bool,
    /// The number of messages that this request processes as one batch.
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
    /// A consumed message. Holds the index of the publish request to the broker, if known.
    Message(Option<u32>),
}

/// One attempt of a call, as the caller saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) start: u64,
    pub(crate) end: u64,
    /// The index of the operation of the call's outermost client span.
    pub(crate) operation: u32,
    /// The index of the span operation that identifies the called service. It can come from a span nested in the client
    /// span.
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

/// Estimates a span's timestamp error, in nanoseconds. A `start` time that is a whole number of milliseconds suggests a
/// coarse clock, as in the Node.js SDK.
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
    let services = service_assignment::assign(traces, base, names, &mut model.notes);
    let mut builder = span_tree::Builder::new(traces, &services);
    for trace in traces.spans().chunk_by(|a, b| a.trace == b.trace) {
        if window.contains(&trace[0].start) {
            builder.add(trace);
        }
    }
    let (mut requests, producers) = builder.finish(model);
    untraced_dependencies::add(&mut requests, traces.operations(), (base, names), &mut model.notes);
    for (consumer, (request, start)) in producers {
        let calls = &requests[request as usize].calls;
        let published = calls.get(calls.partition_point(|call| call.start < start)).filter(|call| call.start == start);
        let published = published.and_then(|call| call.callee);
        requests[consumer as usize].source = Cause::Message(published);
    }
    requests
}
