//! Walks the spans of each trace from its roots, and groups them into requests and calls.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;
use telemetry::traces::{
    DatabaseAction, Kind, Link, MessageAction, Operation, Protocol, Relation, Span, Status, StoreKind, Traces,
};

use super::duplicates::merge_duplicates;
use super::{Call, Cause, Request, resolution};
use crate::formatting::{count, counted};
use crate::inferred_model::Model;

/// A call that ends slightly after its parent request still counts as one that the request waited for. It may end later
/// by up to its own duration divided by this value.
const OVERHANG_DIVISOR: u64 = 10;
/// Client spans without a parent request are reported as missing data if there is more than one of them per this many
/// calls that have a parent.
const ORPHANS_ONE_IN: usize = 20;

/// Identifies the call that published a message, as (index of its request, start time of the call). The start time is
/// used because a call's index changes while calls are added and sorted.
pub(super) type Producer = (u32, u64);

pub(super) struct Builder<'a> {
    operations: &'a [Operation],
    services: &'a [u32],
    /// The services that emit `process` spans for the messages that they consume. All other consumer spans of these
    /// services are treated as polls.
    processing: BTreeSet<u32>,
    requests: Vec<Request>,
    producers: BTreeMap<Link, Producer>,
    consumers: Vec<(u32, Producer)>,
    linked: Vec<(u32, Link)>,
    monitoring: usize,
    merged: usize,
    /// The number of outgoing calls that have no parent request, and the first such call's operation as an example.
    orphans: (usize, u32),
}

/// The request and the outgoing call, if any, that enclose a span.
#[derive(Clone, Copy, Debug, Default)]
struct Position {
    request: Option<u32>,
    /// The index of the enclosing call within that request.
    call: Option<usize>,
}

impl<'a> Builder<'a> {
    pub(super) fn new(traces: &'a Traces, services: &'a [u32]) -> Builder<'a> {
        let operations = traces.operations();
        let is_processing = |span: &&Span| action(&operations[span.operation as usize]) == Some(MessageAction::Process);
        let processing = traces.spans().iter().filter(is_processing).map(|span| services[span.process as usize]);
        let (requests, producers, consumers, linked) = Default::default();
        let processing = processing.collect();
        Builder {
            operations,
            services,
            processing,
            requests,
            producers,
            consumers,
            linked,
            monitoring: 0,
            merged: 0,
            orphans: (0, 0),
        }
    }

    pub(super) fn add(&mut self, spans: &[Span]) {
        let indices: BTreeMap<u64, usize> = spans.iter().enumerate().map(|(index, span)| (span.id, index)).collect();
        let mut children = vec![Vec::new(); spans.len()];
        let mut pending = Vec::new();
        for (index, span) in spans.iter().enumerate() {
            match indices.get(&span.parent).filter(|parent| **parent != index) {
                Some(parent) => children[*parent].push(index),
                None => pending.push((index, Position::default())),
            }
        }
        pending.reverse();
        let first = self.requests.len();
        while let Some((index, outer)) = pending.pop() {
            let span = &spans[index];
            if self.operation(span).is_monitoring {
                self.monitoring += 1;
                continue;
            }
            let is_step = |child: &&usize| self.is_inner_call(span, &spans[**child]);
            let is_wrapper = children[index].iter().filter(is_step).count() > 1;
            let position = self.place(span, outer, is_wrapper);
            let operation = self.operation(span);
            let is_poll = matches!(action(operation), Some(MessageAction::Receive | MessageAction::Settle));
            if position.request.is_none() && children[index].is_empty() && is_call(operation) && !is_poll {
                self.orphans = (self.orphans.0 + 1, if self.orphans.0 == 0 { span.operation } else { self.orphans.1 });
            }
            pending.extend(children[index].iter().rev().map(|child| (*child, position)));
        }
        for request in &mut self.requests[first..] {
            request.calls.order_by_key(|call| (call.start, u64::MAX - call.end));
            self.merged += merge_duplicates(&mut request.calls, self.operations);
            let end = request.end;
            let is_ok = request.is_ok();
            for call in request.calls.iter_mut().filter(|_| is_ok) {
                // Count a database error as a success if the request itself succeeded: it was an expected error, such
                // as a duplicate key.
                let protocol = &self.operations[call.operation as usize].protocol;
                if call.status == Status::Error
                    && matches!(protocol, Protocol::Database { store: StoreKind::Database, .. })
                {
                    call.status = Status::Ok;
                }
                call.is_awaited &=
                    call.end <= end + (2 * resolution(call.start)).max((call.end - call.start) / OVERHANG_DIVISOR);
            }
            request.calls.shrink_to_fit();
        }
    }

    /// Returns all requests, and pairs each message-consuming request with the call that published its message, where
    /// known.
    pub(super) fn finish(mut self, model: &mut Model) -> (Vec<Request>, Vec<(u32, Producer)>) {
        let linked = self.linked.iter().filter_map(|(consumer, link)| Some((*consumer, *self.producers.get(link)?)));
        self.consumers.extend(linked);
        if let (orphans @ 1.., example) = self.orphans {
            let calls = counted(orphans, "call");
            let name = &self.operations[example as usize].name;
            let text = format!("left out {calls} without a request in the traces, such as {name:?}");
            let placed: usize = self.requests.iter().map(|request| request.calls.len()).sum();
            match ORPHANS_ONE_IN * orphans > placed {
                true => model.add_missing(
                    orphans as f64 / (orphans + placed).max(self.requests.len()) as f64,
                    "traces",
                    text + ", so their callees get too little load",
                    "export whole traces, or add a workload for background jobs",
                ),
                false => model.notes.push(text),
            }
        }
        let notes = &mut model.notes;
        if self.monitoring > 0 {
            notes.push(format!(
                "left out {} of health checks, scrapes and housekeeping",
                counted(self.monitoring, "span")
            ));
        }
        if self.merged > 0 {
            let merged = count(self.merged as f64);
            notes.push(format!("{merged} client spans repeat another span of the same call, and were counted once"));
        }
        (self.requests, self.consumers)
    }

    fn operation(&self, span: &Span) -> &'a Operation {
        &self.operations[span.operation as usize]
    }

    /// Whether `child` is a call nested in the client span `outer`. If so, `outer` may be only a wrapper, for example
    /// around several retries.
    fn is_inner_call(&self, outer: &Span, child: &Span) -> bool {
        let outer_operation = self.operation(outer);
        let operation = self.operation(child);
        let is_checkout = |operation: &Operation| {
            matches!(operation.protocol, Protocol::Database { action: DatabaseAction::Checkout, .. })
        };
        child.process == outer.process
            && child.start < outer.end
            && is_call(operation)
            && operation.protocol != Protocol::Unknown
            && !is_checkout(operation)
            && !is_checkout(outer_operation)
            && action(outer_operation).is_none()
    }

    fn is_consumer(&self, span: &Span) -> bool {
        let operation = self.operation(span);
        match action(operation) {
            Some(MessageAction::Process) => true,
            // Treat a `receive` span as the processing of a message only if the service emits no `process` spans. In
            // such a service, the `receive` span covers the message handler.
            Some(MessageAction::Receive) => {
                operation.kind == Kind::Consumer
                    && !self.processing.contains(&self.services[span.process as usize])
                    && (span.parent != 0 || span.link.is_some())
            }
            Some(_) => false,
            None => operation.kind == Kind::Consumer,
        }
    }

    fn place(&mut self, span: &Span, outer: Position, is_wrapper: bool) -> Position {
        let operation = self.operation(span);
        let service = self.services[span.process as usize];
        let parent = outer.request.map(|request| &self.requests[request as usize]);
        let is_same_service = parent.is_some_and(|parent| parent.service == service);
        let follows_call = span.relation == Relation::FollowsFrom && outer.call.is_some() && !is_same_service;
        if self.is_consumer(span) || follows_call {
            let is_nested = is_same_service
                && outer.call.is_none()
                && parent.is_some_and(|parent| matches!(parent.source, Cause::Message(_)));
            return if is_nested { outer } else { self.consume(span, outer) };
        }
        if matches!(action(operation), Some(MessageAction::Receive | MessageAction::Settle)) {
            // A poll or an acknowledgement is idle time, so create no request or call for it. Its child spans must not
            // count as work of the request that sent the message.
            let is_passed_on = is_same_service || operation.kind == Kind::Consumer;
            return if is_passed_on { outer } else { Position::default() };
        }
        let Some(request) = outer.request else {
            let cause = if span.parent == 0 { Cause::Client } else { Cause::MissingParent };
            // Skip a client span with no enclosing request: it comes from a poll or a load generator, and its callee
            // becomes the root request.
            return if is_call(operation) { Position::default() } else { self.begin(span, cause) };
        };
        if !is_same_service || (operation.kind == Kind::Server && outer.call.is_some()) {
            return self.respond(span, request, outer.call);
        }
        if !is_call(operation) && outer.call.is_none() {
            self.add_handler(span, request);
        }
        if !is_call(operation) || is_wrapper {
            return outer;
        }
        let calls = &mut self.requests[request as usize].calls;
        let enclosing = outer.call.filter(|call| {
            span.start + resolution(span.start) < calls[*call].end.max(1) || span.end <= calls[*call].end
        });
        let call = enclosing.unwrap_or_else(|| {
            calls.push(call(span, true));
            calls.len() - 1
        });
        if enclosing.is_some() && operation.protocol != Protocol::Unknown {
            self.merged += 1;
            let outer = &self.operations[calls[call].peer as usize];
            // Prefer the nested span's host if the outer span names only the database product as its peer.
            let is_product =
                matches!(&outer.protocol, Protocol::Database { system, .. } if *system == outer.peer_service);
            if !names_peer(outer) || is_product && outer.peer_host.is_empty() && !operation.peer_host.is_empty() {
                calls[call].peer = span.operation;
            }
        }
        if action(operation).is_some() || operation.kind == Kind::Producer {
            self.producers.insert(Link { trace: span.trace, id: span.id }, (request, calls[call].start));
        }
        Position { request: Some(request), call: Some(call) }
    }

    /// Extends a message-consuming request to the end of its handler span. In Zipkin's Brave library, the handler
    /// starts after the poll span has ended.
    fn add_handler(&mut self, span: &Span, request: u32) {
        let request = &mut self.requests[request as usize];
        let is_poll = action(&self.operations[request.operation as usize]) == Some(MessageAction::Receive);
        if is_poll && span.end > request.end {
            request.end = span.end;
            request.status = if request.is_ok() { span.status } else { request.status };
        }
    }

    fn begin(&mut self, span: &Span, source: Cause) -> Position {
        self.requests.push(Request {
            trace: span.trace,
            start: span.start,
            end: span.end,
            service: self.services[span.process as usize],
            process: span.process,
            operation: span.operation,
            endpoint: 0,
            status: span.status,
            source,
            is_dependency: false,
            messages: span.messages.max(1),
            partition: span.partition,
            calls: Vec::new(),
        });
        Position { request: Some(self.requests.len() as u32 - 1), call: None }
    }

    /// Starts a request for the callee's `span`, and links it to the call that request `caller` made.
    fn respond(&mut self, span: &Span, caller: u32, index: Option<usize>) -> Position {
        let position = self.begin(span, Cause::Call(caller));
        let own = Call { callee: position.request, ..call(span, false) };
        let Some(index) = index else {
            self.requests[caller as usize].calls.push(own);
            return position;
        };
        match self.requests[caller as usize].calls[index].callee {
            None => self.requests[caller as usize].calls[index].callee = position.request,
            // A second server span under one client span means that a proxy retried. Record each attempt as a separate
            // call.
            Some(earlier) => {
                let Request { start, end, status, .. } = self.requests[earlier as usize];
                let calls = &mut self.requests[caller as usize].calls;
                calls[index] = Call { start, end, status, has_span: false, ..calls[index] };
                calls.push(Call { operation: calls[index].operation, peer: calls[index].peer, ..own });
            }
        }
        position
    }

    /// Begins the request that processes a message.
    fn consume(&mut self, span: &Span, outer: Position) -> Position {
        let position = self.begin(span, Cause::Message(None));
        let consumer = self.requests.len() as u32 - 1;
        let Some(request) = outer.request else {
            self.linked.extend(span.link.map(|link| (consumer, link)));
            return position;
        };
        let producer = &mut self.requests[request as usize];
        let start = outer.call.map_or(producer.end, |call| producer.calls[call].start);
        if outer.call.is_none() && !producer.calls.iter().rev().any(|call| call.start == start) {
            // There is no producer span, so assume that the message was sent when the producing request ended.
            producer.calls.push(Call { start, end: start, status: Status::Ok, ..call(span, false) });
        }
        self.consumers.push((consumer, (request, start)));
        position
    }
}

fn call(span: &Span, has_span: bool) -> Call {
    let Span { start, end, operation, status, .. } = *span;
    let is_awaited = span.relation == Relation::ChildOf;
    Call { start, end, operation, peer: operation, status, callee: None, database: None, has_span, is_awaited }
}

fn action(operation: &Operation) -> Option<MessageAction> {
    match operation.protocol {
        Protocol::Messaging { action, .. } => Some(action),
        _ => None,
    }
}

fn is_call(operation: &Operation) -> bool {
    matches!(operation.kind, Kind::Client | Kind::Producer)
        || (operation.kind == Kind::Internal && matches!(operation.protocol, Protocol::Database { .. }))
}

pub(super) fn names_peer(operation: &Operation) -> bool {
    !operation.peer_service.is_empty() || !operation.peer_host.is_empty()
}
