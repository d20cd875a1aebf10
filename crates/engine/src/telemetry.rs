//! Models tracing and logging, to measure which requests can be investigated afterwards.
//!
//! A caller that propagates trace context sends it in its headers; a service that receives none starts a new trace. A
//! call that a replica processed produces a span and log lines when it ends. Only some are retained: traces are
//! [sampled](monitoring::sampling), and [log](monitoring::logs) shipping has limited throughput.
//!
//! A call leaves no telemetry if no replica started it while its caller waited, or if its replica died.
//!
//! Not modelled: telemetry from a replica that starts a call after the caller gave up, the overhead of telemetry, and
//! context propagation through queues (consumers start new traces).

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::schema::{LIMIT_DEFAULT, Monitoring, Propagation};
use models::outcome::Outcome;
use models::requests::call::CallId;
use models::service::{ReplicaId, ServiceId};
use models::world::{Fact, World};
use monitoring::logs::{Logs, Ship};
use monitoring::sampling::{Collector, Trace, Tracing};
use monitoring::trace_context::TraceContext;
use sim_core::rng::hash_words;
use sim_core::sim::Observer;
use sim_core::{SimDuration, Time};

/// The observer that models the traces and logs of one replication.
#[derive(Clone)]
pub(crate) struct Telemetry {
    /// Requests that started before this time are not counted.
    from: Time,
    calls: Calls,
    traces: Option<Traces>,
    logs: Option<LogPipeline>,
}

/// How much of a replication's traces and logs was retained.
#[derive(Clone, Debug, Default)]
pub struct TelemetryStats {
    /// The fraction of requests that have a retained trace, for `[all, failed, slow]` requests.
    pub traced: [Fraction; 3],
    /// The fraction of traced requests whose trace contains all their calls.
    pub complete: Fraction,
    /// The fraction of the exported spans, one per call, that were retained.
    pub spans: Fraction,
    /// The number of traces that the collector evicted before its sampling decision.
    pub forgotten: u64,
    /// For each service, the number of traces that it broke, either because it does not propagate the trace context or
    /// because it is not traced.
    pub broken_by: Vec<u64>,
    /// The fractions of log lines that were delivered, for successful calls and for failed calls.
    pub lines: [Fraction; 2],
}

/// A count and the total that it is part of.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fraction {
    /// The numerator.
    pub some: u64,
    /// The denominator.
    pub all: u64,
}

impl Fraction {
    fn add(&mut self, some: u64, all: u64) {
        (self.some, self.all) = (self.some + some, self.all + all);
    }
}

impl Telemetry {
    /// Returns `None` unless the settings enable tracing or logs. Requests that start before `from` are not counted.
    pub(crate) fn new(layout: &Layout<'_>, settings: &Monitoring, from: Time) -> Option<Telemetry> {
        let scenario = layout.scenario;
        let traces = settings.tracing.as_ref().map(|tracing| Traces {
            from,
            settings: tracing.clone(),
            collector: tracing.tail.as_ref().map(Collector::new),
            services: scenario.services.values().map(|service| service.tracing).collect(),
            limits: scenario.workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect(),
            requests: Vec::new(),
            stats: TelemetryStats { broken_by: vec![0; scenario.services.len()], ..TelemetryStats::default() },
        });
        let pipeline =
            |logs: &Logs| LogPipeline { settings: logs.clone(), shippers: BTreeMap::new(), lines: Default::default() };
        let logs = settings.logs.as_ref().map(pipeline);
        (traces.is_some() || logs.is_some()).then_some(Telemetry { from, calls: Calls::default(), traces, logs })
    }

    /// Ends the run and returns the retention statistics.
    pub(crate) fn finish(self) -> TelemetryStats {
        let stats = self.traces.map(Traces::finish).unwrap_or_default();
        TelemetryStats { lines: self.logs.map(|logs| logs.lines).unwrap_or_default(), ..stats }
    }
}

impl Observer<World> for Telemetry {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let Telemetry { from, calls, traces, logs } = self;
        match *fact {
            Fact::Called { service, customer, call, parent, number, .. } => {
                let caller = parent.map(|parent| calls.find(parent).and_then(|caller| caller.link.clone()));
                let link = match (traces, caller) {
                    // Start no span if tracing is off, or if the parent call has ended and its record has been
                    // overwritten.
                    (None, _) | (_, Some(None)) => None,
                    (Some(traces), caller) => {
                        let is_counted = customer.is_some() && now >= *from;
                        Some(traces.begin(now, service, number, caller.flatten().as_ref(), is_counted))
                    }
                };
                calls.put(Call { id: call, original: call, taken_by: None, link });
            }
            Fact::Forked { call, fork } => {
                let original = calls.find(call).map_or(call, |call| call.id);
                calls.put(Call { id: fork, original, taken_by: None, link: None });
            }
            Fact::Started { call, replica, .. } => {
                if let Some(call) = calls.find(call) {
                    call.taken_by = Some(replica);
                }
            }
            Fact::Returned { call, outcome, latency, customer, .. } => {
                let Some(Call { taken_by, link, .. }) = calls.find(call) else { return };
                let server = taken_by.filter(|_| outcome != Outcome::Reset);
                if let (Some(logs), Some(server)) = (logs, server) {
                    logs.write(now, server, outcome.is_failure(), now >= *from);
                }
                let (Some(traces), Some(link)) = (traces, link) else { return };
                if server.is_some() {
                    traces.end(now, link, outcome.is_failure());
                }
                if let Some((workload, _)) = customer {
                    let request = &mut traces.requests[link.request as usize];
                    request.has_failed = !outcome.is_served();
                    request.is_late = outcome.is_ok() && latency > traces.limits[usize::from(workload.0)];
                }
            }
            _ => {}
        }
    }
}

/// The telemetry state of calls, indexed by the slot of their `CallId`. A newer call overwrites the slot.
#[derive(Clone, Default)]
struct Calls(Vec<Option<Call>>);

/// The telemetry state of a call.
#[derive(Clone)]
struct Call {
    id: CallId,
    /// For a parallel attempt such as a hedge, the ID of the call that started it. Otherwise equal to `id`.
    original: CallId,
    taken_by: Option<ReplicaId>,
    link: Option<Link>,
}

impl Calls {
    /// Looks up the call `id` or, for a parallel attempt such as a hedge, the call that started it. Returns `None` if a
    /// newer call has overwritten the record.
    fn find(&mut self, id: CallId) -> Option<&mut Call> {
        let original = self.0.get(id.index())?.as_ref().filter(|call| call.id == id)?.original;
        self.0.get_mut(original.index())?.as_mut().filter(|call| call.id == original)
    }

    fn put(&mut self, call: Call) {
        let at = call.id.index();
        if self.0.len() <= at {
            self.0.resize_with(at + 1, || None);
        }
        self.0[at] = Some(call);
    }
}

/// Links a call to its request and its trace.
#[derive(Clone)]
struct Link {
    request: u32,
    service: ServiceId,
    began: Time,
    /// The call's span ID.
    span: u64,
    /// The trace context, or `None` if the service ignores tracing.
    context: Option<TraceContext>,
}

#[derive(Clone)]
struct Traces {
    from: Time,
    settings: Tracing,
    collector: Option<Collector>,
    services: Vec<Propagation>,
    /// The latency threshold of each workload.
    limits: Vec<SimDuration>,
    requests: Vec<Request>,
    stats: TelemetryStats,
}

/// The tracing state of a request.
#[derive(Clone, Default)]
struct Request {
    /// Whether this is a client request that started after the warm-up.
    is_counted: bool,
    has_failed: bool,
    is_late: bool,
    /// Whether the request is split over several traces, or passes through an untraced service.
    is_broken: bool,
    /// Whether any trace of the request was retained.
    is_kept: bool,
}

impl Traces {
    /// Starts a span, with the trace context from the caller's headers. A call without a `caller` starts a new request.
    fn begin(&mut self, now: Time, service: ServiceId, number: u64, caller: Option<&Link>, is_counted: bool) -> Link {
        let request = caller.map_or(self.requests.len() as u32, |caller| caller.request);
        if caller.is_none() {
            self.requests.push(Request { is_counted, ..Request::default() });
        }
        let span = hash_words(&[number]).max(1);
        let link = Link { request, service, began: now, span, context: None };
        if self.services[usize::from(service.0)] == Propagation::Ignores {
            self.break_by(request, service);
            return link;
        }
        let sent = caller.and_then(|caller| {
            let propagates = self.services[usize::from(caller.service.0)] == Propagation::HandsOn;
            caller.context.as_ref().filter(|_| propagates).map(|context| context.send(caller.span))
        });
        let sent = sent.unwrap_or_default();
        let headers: Vec<(&str, &str)> = sent.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let context = TraceContext::receive(&headers).unwrap_or_else(|| {
            if let Some(caller) = caller.filter(|caller| caller.context.is_some()) {
                self.break_by(request, caller.service);
            }
            let [high, low] = [1, 2].map(|half| u128::from(hash_words(&[number, half])));
            let trace_id = high << 64 | low.max(1);
            let sampled = self.settings.begins(trace_id);
            TraceContext { trace_id, parent_id: span, sampled, random: true, state: Vec::new() }
        });
        Link { context: Some(context), ..link }
    }

    fn break_by(&mut self, request: u32, service: ServiceId) {
        let request = &mut self.requests[request as usize];
        request.is_broken = true;
        self.stats.broken_by[usize::from(service.0)] += u64::from(request.is_counted);
    }

    /// Ends a span, and exports it if its trace is sampled.
    fn end(&mut self, now: Time, link: &Link, has_error: bool) {
        let Some(context) = link.context.as_ref().filter(|context| context.sampled) else { return };
        let Link { request, began, .. } = *link;
        let part = Trace { id: context.trace_id, request, from: began, to: now, calls: 1, has_error };
        self.stats.spans.all += u64::from(began >= self.from);
        self.decide(now);
        if self.collector.as_mut().is_none_or(|collector| collector.receive(now, &part)) {
            self.keep(&part);
        }
    }

    fn decide(&mut self, now: Time) {
        while let Some(trace) = self.collector.as_mut().and_then(|collector| collector.decide(now)) {
            self.keep(&trace);
        }
    }

    fn keep(&mut self, trace: &Trace) {
        self.requests[trace.request as usize].is_kept = true;
        self.stats.spans.some += if trace.from >= self.from { u64::from(trace.calls) } else { 0 };
    }

    fn finish(mut self) -> TelemetryStats {
        // Let the collector decide on all the traces that it still buffers.
        self.decide(Time::MAX);
        let mut stats = self.stats;
        stats.forgotten = self.collector.map_or(0, |collector| collector.forgotten());
        for Request { has_failed, is_late, is_broken, is_kept, .. } in
            self.requests.into_iter().filter(|request| request.is_counted)
        {
            for (traced, applies) in stats.traced.iter_mut().zip([true, has_failed, is_late]) {
                traced.add(u64::from(applies && is_kept), u64::from(applies));
            }
            stats.complete.add(u64::from(is_kept && !is_broken), u64::from(is_kept));
        }
        stats
    }
}

#[derive(Clone)]
struct LogPipeline {
    settings: Logs,
    shippers: BTreeMap<ReplicaId, Box<dyn Ship>>,
    lines: [Fraction; 2],
}

impl LogPipeline {
    /// Writes a server's log lines for a finished call.
    fn write(&mut self, now: Time, server: ReplicaId, has_failed: bool, is_counted: bool) {
        let Logs { ok, failed, line, by } = &self.settings;
        let lines = if has_failed { *failed } else { *ok };
        let taken = self.shippers.entry(server).or_insert_with(|| by.build(*line)).take(now, lines);
        if is_counted {
            self.lines[usize::from(has_failed)].add(u64::from(taken), u64::from(lines));
        }
    }
}
