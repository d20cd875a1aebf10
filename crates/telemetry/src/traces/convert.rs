//! Converts the span of any format to a [`Span`] and its [`Operation`].
//!
//! Sources: OpenTelemetry's semantic conventions, before and after HTTP and databases became stable, and the
//! OpenTracing tags.

use std::borrow::Cow;
use std::ops::Range;

use sim_core::rng::{hash_name, hash_words};

use super::attributes::Attributes;
use super::span_cleanup::YEAR;
use super::span_names::{self, shorten};
use super::store::PENDING;
use super::{
    Kind, Link, Operation, Protocol, Relation, Span, Traces, callee_address, database, ids, messaging, status,
};
use crate::input::Node;
use crate::route;

/// A span may end up to this many nanoseconds before it starts, to allow for clock adjustments. Beyond that, it is
/// dropped.
const MAX_CLOCK_STEP: u64 = 1_000_000_000;
/// Spans that start up to this many seconds outside the window are stored, because their trace may cross its edge.
const MARGIN_S: f64 = 120.0;

const METHODS: [&str; 7] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];

/// Name prefixes of spans that are not requests, although they can be roots: .NET's connection set-up and Sidekiq's
/// internal loops.
const HOUSEKEEPING: [&str; 9] = [
    "HTTP connection_setup",
    "DNS lookup",
    "DNS reverse lookup",
    "socket connect",
    "TLS client handshake",
    "TLS server handshake",
    "Sidekiq::Launcher#",
    "Sidekiq::Scheduled::Poller#",
    "Sidekiq::Processor#",
];

/// A span as parsed from OTLP, Jaeger or Zipkin, before its attributes are interpreted.
#[derive(Debug, Default)]
pub(super) struct RawSpan<'a> {
    pub(super) trace: u128,
    pub(super) id: u64,
    pub(super) parent: u64,
    pub(super) is_follower: bool,
    pub(super) link: Option<Link>,
    pub(super) name: Cow<'a, str>,
    pub(super) kind: Kind,
    /// The start time, in nanoseconds since 1970.
    pub(super) start: Option<u64>,
    pub(super) end: Option<u64>,
    pub(super) attributes: Attributes<'a>,
    /// Whether OTLP's status is an error.
    pub(super) is_error: bool,
    pub(super) status_message: Node<'a>,
    /// OTLP's events or Jaeger's logs.
    pub(super) events: Node<'a>,
    pub(super) trace_state: Node<'a>,
}

/// Reads a span kind as OTLP's number or name, or as the value of a tag.
pub(super) fn kind(value: Node<'_>) -> Kind {
    let text = value.scalar();
    let text = text.strip_prefix(b"SPAN_KIND_").unwrap_or(text);
    let kinds = [
        ("2", "server", Kind::Server),
        ("3", "client", Kind::Client),
        ("4", "producer", Kind::Producer),
        ("5", "consumer", Kind::Consumer),
    ];
    let found =
        kinds.iter().find(|(number, name, _)| text == number.as_bytes() || text.eq_ignore_ascii_case(name.as_bytes()));
    found.map_or(Kind::Internal, |(.., kind)| *kind)
}

/// The kind of a span whose format has a field for it. The OpenTracing shim leaves that field unset, and writes a tag.
pub(super) fn declared_kind(field: Kind, attributes: &Attributes<'_>) -> Kind {
    if field == Kind::Internal { kind(attributes.get(&["span.kind"])) } else { field }
}

impl Traces {
    /// Adds a span. If its instrumentation scope is not known yet, pass `None` and call [`Traces::resolve_scope`]
    /// later.
    pub(super) fn add(&mut self, raw: &RawSpan<'_>, process: u32, scope: Option<&str>) {
        let is_valid = |&(start, end): &(u64, u64)| {
            (end > 0 || start == 0) && start.saturating_sub(end) < MAX_CLOCK_STEP && end.saturating_sub(start) < YEAR
        };
        let Some((start, end)) = raw.start.zip(raw.end).filter(is_valid) else {
            return self.unfinished.add(&raw.name);
        };
        let seconds = start as f64 / 1e9;
        let is_near = |period: &Range<f64>| (period.start - MARGIN_S..period.end + MARGIN_S).contains(&seconds);
        if !self.window.admits(seconds) && !self.window.period.as_ref().is_some_and(is_near) {
            return;
        }
        let trace = ids::trace_hash(raw.trace);
        if !self.store.accepts(trace) {
            return;
        }
        let operation = operation(raw);
        if !operation.is_monitoring {
            self.sampling.observe(raw, trace);
        }
        let is_message = matches!(operation.protocol, Protocol::Messaging { .. });
        let (partition, messages) =
            if is_message { messaging::partition_and_count(&raw.attributes) } else { (None, 1) };
        let operation = match scope {
            Some(scope) => self.operations.index(with_scope(operation, scope)),
            None => self.unscoped.index(operation) | PENDING,
        };
        let id = if raw.id == 0 { hash_words(&[start, end, hash_name(&raw.name)]).max(1) } else { raw.id };
        self.push(Span {
            trace,
            id,
            parent: if raw.parent == id { 0 } else { raw.parent },
            start,
            end: end.max(start),
            process,
            operation,
            link: raw.link,
            status: status::from_span(raw),
            relation: if raw.is_follower { Relation::FollowsFrom } else { Relation::ChildOf },
            partition,
            messages,
            is_server: raw.kind == Kind::Server,
        });
    }

    /// Sets the scope of the spans that were added without one.
    pub(super) fn resolve_scope(&mut self, scope: &str) {
        let operations = self.unscoped.take().into_iter();
        let indices: Vec<u32> =
            operations.map(|operation| self.operations.index(with_scope(operation, scope))).collect();
        self.store.resolve_operations(&indices);
    }

    /// Registers the process that these resource attributes describe, and returns its index in the process table.
    pub(super) fn add_process(&mut self, attributes: &Attributes<'_>) -> u32 {
        self.sampling.observe_resource(attributes);
        self.processes.index(attributes.process())
    }
}

fn with_scope(mut operation: Operation, scope: &str) -> Operation {
    if !scope.is_empty() {
        operation.scope = shorten(scope);
    }
    messaging::correct_by_scope(&mut operation);
    operation
}

fn operation(raw: &RawSpan<'_>) -> Operation {
    let attributes = &raw.attributes;
    let scope = shorten(&attributes.text(&["otel.scope.name", "otel.library.name", "component"]));
    let mut operation =
        Operation { kind: raw.kind, name: span_names::template(&raw.name), scope, ..Operation::default() };
    if database::is_result_iteration(&raw.name) {
        return Operation { kind: Kind::Internal, ..operation };
    }
    let protocol = match raw.kind {
        Kind::Server => rpc(raw).or_else(|| http(raw)).or_else(|| messaging::protocol(raw)),
        Kind::Producer | Kind::Consumer => messaging::protocol(raw),
        Kind::Client | Kind::Internal => {
            database::protocol(raw).or_else(|| messaging::protocol(raw)).or_else(|| rpc(raw)).or_else(|| http(raw))
        }
    };
    operation.protocol = protocol.unwrap_or_default();
    // Skip server spans when looking for a callee, because their address attributes describe the server itself and its
    // caller.
    if raw.kind != Kind::Server {
        operation.peer_service = shorten(&attributes.text(&["service.peer.name", "peer.service"]));
        (operation.peer_host, operation.peer_port) = callee_address::address(attributes);
    }
    let agent = attributes.text(&["user_agent.original", "http.user_agent", "user_agent"]);
    operation.is_monitoring = match &operation.protocol {
        _ if raw.name.split_once('.').is_some_and(|(_, rest)| rest.starts_with("health.v1.Health")) => true,
        _ if raw.kind == Kind::Internal && HOUSEKEEPING.iter().any(|start| raw.name.starts_with(start)) => true,
        Protocol::Http { route, .. } => route::is_monitoring(route, &agent),
        Protocol::Rpc { method } => method.starts_with("grpc.health.v1.Health"),
        Protocol::Unknown => path_in(&operation.name).is_some_and(|path| route::is_monitoring(path, &agent)),
        Protocol::Database { .. } | Protocol::Messaging { .. } => false,
    };
    operation
}

fn path_in(name: &str) -> Option<&str> {
    name.split(' ').find(|word| span_names::is_path(word))
}

fn http(raw: &RawSpan<'_>) -> Option<Protocol> {
    let attributes = &raw.attributes;
    let method = attributes.text(&["http.request.method", "http.method"]);
    let pattern = attributes.text(&["http.route", "url.template", "http.template"]);
    let target = attributes.text(&["url.path", "http.target", "http.path"]);
    let url = attributes.text(&["url.full", "http.url", "http.uri"]);
    if method.is_empty() && pattern.is_empty() && target.is_empty() && url.is_empty() {
        return None;
    }
    // A catch-all route pattern does not identify the endpoint, so use the request's actual path instead.
    let is_catch_all = matches!(&*pattern, "*" | "/*" | "/**") && !(target.is_empty() && url.is_empty());
    let path = [if is_catch_all { "" } else { &pattern }, &target, callee_address::path(&url)]
        .into_iter()
        .find(|path| !path.is_empty());
    let route = match path.or_else(|| path_in(&raw.name)) {
        Some(path) if path.starts_with(['/', '^']) || path.contains("://") => route::template(path),
        Some(path) => route::template(&format!("/{path}")),
        None => String::new(),
    };
    let route = route::as_deep_as(route, if target.is_empty() { callee_address::path(&url) } else { &target });
    let is_method = |word: &&str| METHODS.iter().any(|method| method.eq_ignore_ascii_case(word));
    let method = if method.is_empty() { raw.name.split(' ').find(is_method).unwrap_or_default() } else { &method };
    Some(Protocol::Http { method: shorten(method).to_ascii_uppercase(), route: shorten(&route) })
}

fn rpc(raw: &RawSpan<'_>) -> Option<Protocol> {
    let attributes = &raw.attributes;
    let service = attributes.text(&["rpc.service"]);
    let method = attributes.text(&["rpc.method", "grpc.path", "grpc.method"]);
    let is_rpc = !method.is_empty()
        || attributes.has(&["rpc.system.name", "rpc.system"])
        || attributes.has(&status::GRPC_KEYS)
        || attributes.get(&["component"]).scalar().windows(4).any(|word| word.eq_ignore_ascii_case(b"grpc"));
    let method = match (&*service, &*method) {
        _ if !is_rpc => return None,
        (_, "") => span_names::template(&raw.name),
        (service, method) if service.is_empty() || method.contains('/') => method.to_owned(),
        (service, method) => format!("{service}/{method}"),
    };
    Some(Protocol::Rpc { method: shorten(method.trim_start_matches('/')) })
}
