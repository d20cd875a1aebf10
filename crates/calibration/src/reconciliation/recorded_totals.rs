//! Counts requests, calls and CPU time directly in the telemetry.
//!
//! This module must not use the inferred model, or an error of inference would be on both sides of the comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gameday_loader::schema::ServiceRole;
use sim_core::order::Order;
use telemetry::traces::{DatabaseAction, Kind, Protocol, Span, StoreKind, Traces};
use telemetry::{Interval, RequestStats, Resolver, ServiceName, Telemetry};

use crate::pauses::pauses;

/// What a total counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The requests in a log that does not name the service that got them.
    Clients,
    /// The requests to a service.
    Requests(String),
    /// The calls to all stores of one kind.
    Calls(ServiceRole),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Log,
    Metrics,
    Traces,
}

impl Origin {
    pub(super) fn name(self) -> &'static str {
        match self {
            Origin::Log => "log",
            Origin::Metrics => "metrics",
            Origin::Traces => "traces",
        }
    }
}

/// The count of one subject in one kind of telemetry.
#[derive(Clone, Debug)]
pub(super) struct Total {
    pub(super) subject: Subject,
    pub(super) origin: Origin,
    pub(super) count: f64,
    /// The count without the spans that may repeat another, and the calls that may not have arrived.
    pub(super) count_min: f64,
    /// The length of the recording, without its gaps.
    pub(super) seconds: f64,
}

/// The totals of all sources that cover a period.
#[derive(Default)]
pub(crate) struct Recorded {
    pub(super) totals: Vec<Total>,
    /// The period and the arrivals of the first source that has requests, in the order of [`Origin`].
    pub(crate) traffic: Option<(Range<f64>, Vec<Interval>)>,
    /// The gaps in that period.
    pub(crate) gaps: Vec<Range<f64>>,
}

impl Recorded {
    pub(crate) fn count(telemetry: &Telemetry, resolve: Resolver<'_>) -> Recorded {
        let (mut recorded, mut traced) = (Recorded::default(), Recorded::default());
        traced.add_spans(&telemetry.traces, resolve);
        if let Some(period) = telemetry.logs.period() {
            recorded.add_requests(Origin::Log, &telemetry.logs.requests(&period, resolve), &[], period);
        }
        if let Some(period) = telemetry.metrics.period() {
            let mut all = telemetry.metrics.requests(Some(&period), resolve);
            all.retain(|stats| !stats.is_erratic && !stats.is_frontend);
            let exact = recorded.traffic.as_ref().or(traced.traffic.as_ref()).map(|(_, arrivals)| arrivals.clone());
            recorded.add_requests(Origin::Metrics, &all, &exact.unwrap_or_default(), period);
        }
        recorded.totals.extend(traced.totals);
        if recorded.traffic.is_none() {
            (recorded.traffic, recorded.gaps) = (traced.traffic, traced.gaps);
        }
        recorded
    }

    fn add_requests(&mut self, origin: Origin, all: &[RequestStats], exact: &[Interval], period: Range<f64>) {
        let mut counts = BTreeMap::new();
        for stats in all.iter().filter(|stats| !stats.arrivals.is_empty()) {
            let subject = match &stats.service {
                Some(ServiceName::Known(name)) => Subject::Requests(name.clone()),
                None if origin == Origin::Log => Subject::Clients,
                // The import names the services that it cannot place.
                _ => continue,
            };
            let count: &mut [f64; 2] = counts.entry(subject).or_default();
            *count = count.map(|count| count + stats.total);
        }
        self.add(origin, counts, (all.iter().flat_map(|stats| &stats.arrivals).copied().collect(), exact), period);
    }

    fn add_spans(&mut self, traces: &Traces, resolve: Resolver<'_>) {
        let services = Vec::from_iter(traces.processes().iter().map(|process| resolve(&process.service)));
        let operation = |span: &Span| &traces.operations()[span.operation as usize];
        let mut counts: BTreeMap<Subject, [f64; 2]> = BTreeMap::new();
        // The calls to each service that have no server span.
        let mut unanswered: BTreeMap<Subject, f64> = BTreeMap::new();
        let callees = Vec::from_iter(
            traces.operations().iter().map(|own| resolve(&own.peer_service).or_else(|| resolve(&own.peer_host))),
        );
        let mut starts = Vec::new();
        for trace in traces.spans().chunk_by(|a, b| a.trace == b.trace) {
            if operation(&trace[0]).is_monitoring || trace.iter().all(|span| operation(span).kind == Kind::Client) {
                continue;
            }
            starts.push(trace[0].start);
            let by_id: BTreeMap<u64, &Span> = trace.iter().map(|span| (span.id, span)).collect();
            let parents = BTreeSet::from_iter(trace.iter().map(|span| span.parent));
            // The end of the latest call of each process to each kind of store.
            let mut busy_until = BTreeMap::new();
            for span in trace.iter().filter(|span| !operation(span).is_monitoring) {
                let service = &services[span.process as usize];
                let (subject, is_certain) = match (&operation(span).protocol, service) {
                    (Protocol::Database { store, action, .. }, _) => {
                        let role = if *store == StoreKind::Cache { ServiceRole::Cache } else { ServiceRole::Database };
                        let is_query = matches!(action, DatabaseAction::Read | DatabaseAction::Write);
                        let until = busy_until.entry((span.process, role)).or_insert(0);
                        let is_alone = is_query && span.start >= *until;
                        *until = if is_query { span.end.max(*until) } else { *until };
                        (Subject::Calls(role), is_alone)
                    }
                    (_, Some(name)) if operation(span).kind == Kind::Server => {
                        // Two instrumentations can each have a server span for one request.
                        let parent = by_id.get(&span.parent);
                        if parent.is_some_and(|parent| services[parent.process as usize] == *service) {
                            continue;
                        }
                        (Subject::Requests(name.clone()), true)
                    }
                    _ => {
                        let callee = callees[span.operation as usize].clone();
                        if let Some(callee) =
                            callee.filter(|_| operation(span).kind == Kind::Client && !parents.contains(&span.id))
                        {
                            *unanswered.entry(Subject::Requests(callee)).or_default() += 1.0;
                        }
                        continue;
                    }
                };
                let count = counts.entry(subject).or_default();
                *count = [count[0] + 1.0, count[1] + f64::from(is_certain)];
            }
        }
        counts.iter_mut().for_each(|(subject, count)| count[0] += unanswered.get(subject).unwrap_or(&0.0));
        starts.order_by_key(|start| *start);
        let arrivals =
            Vec::from_iter(starts.iter().map(|at| Interval { start: *at as f64 / 1e9, length: 0.0, count: 1.0 }));
        if let [first, .., last] = arrivals[..] {
            self.add(Origin::Traces, counts, (arrivals, &[]), first.start..last.start + 1e-3);
        }
    }

    fn add(
        &mut self,
        origin: Origin,
        counts: BTreeMap<Subject, [f64; 2]>,
        (arrivals, exact): (Vec<Interval>, &[Interval]),
        period: Range<f64>,
    ) {
        let gaps = pauses(&arrivals, exact, &period);
        let idle: f64 = gaps.iter().map(|gap| gap.end - gap.start).sum();
        let seconds = period.end - period.start - idle;
        if seconds >= 1.0 && !counts.is_empty() {
            let total = |(subject, [count, count_min]): (Subject, [f64; 2])| Total {
                subject,
                origin,
                count,
                count_min,
                seconds,
            };
            self.totals.extend(counts.into_iter().map(total));
            if self.traffic.is_none() {
                (self.traffic, self.gaps) = (Some((period, arrivals)), gaps);
            }
        }
    }
}
