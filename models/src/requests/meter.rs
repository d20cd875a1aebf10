//! Counts requests by result and latency, as instrumented processes and proxies do.
//!
//! The simulation's `Fact` records report only how a call ended for its caller. A server's own metrics also include
//! failed attempts that were retried, work that continued after a timeout, and the status of each response. This meter
//! collects them. It is off unless monitoring needs it, and never changes the simulation.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{CallId, EndpointId, ReplicaId, SiteId, TaskId};
use gameday_algorithms::outcome::{ErrorDetail, Outcome};
use sim_core::{SimDuration, Time};

use super::Requests;
use super::attribution::Kind;
use super::call::Origin;

/// Where a request is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Viewpoint {
    /// Counted in the server's process. Every response counts, even if the caller no longer waits for it.
    Server,
    /// Counted in front of the server's process. Every attempt from this call site counts if it reached a pod.
    Attempt(SiteId),
    /// Counted at this call site. Each call counts once, after its retries.
    Call(SiteId),
    /// Counted at this call site. A call counts only if a DNS or certificate error stopped it from reaching the
    /// service.
    Unsent(SiteId),
}

/// The labels that identify one request counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MeterKey {
    /// The replica whose current process counted these requests. It is `None` if the counting process has since exited,
    /// or if the requests were not counted in a process.
    pub process: Option<ReplicaId>,
    /// Where the requests were counted.
    pub viewpoint: Viewpoint,
    /// The endpoint that was called.
    pub endpoint: EndpointId,
    /// The outcome of the requests.
    pub outcome: Outcome,
    /// The status of a failed response, if there was one.
    pub status: Option<u16>,
}

impl MeterKey {
    /// Creates the key for responses that are counted in the server and have no explicit HTTP status.
    pub fn server(process: Option<ReplicaId>, endpoint: EndpointId, outcome: Outcome) -> MeterKey {
        MeterKey { process, viewpoint: Viewpoint::Server, endpoint, outcome, status: None }
    }
}

/// A latency histogram.
#[derive(Clone, Debug, Default)]
pub struct LatencyCounts {
    /// The requests in each bucket of [`RequestMeter::bounds`], followed by those above the last bound.
    pub buckets: Vec<u64>,
    /// The sum of all latencies, in nanoseconds.
    pub sum_nanos: u128,
}

/// Cumulative request counters with latency histograms.
#[derive(Clone, Debug, Default)]
pub struct RequestMeter {
    bounds: Vec<SimDuration>,
    counts: BTreeMap<MeterKey, LatencyCounts>,
}

impl RequestMeter {
    /// A meter with these upper bucket bounds, which must be in ascending order.
    pub fn new(bounds: Vec<SimDuration>) -> RequestMeter {
        assert!(bounds.is_sorted(), "bucket bounds are in ascending order");
        RequestMeter { bounds, counts: BTreeMap::new() }
    }

    /// The upper bounds of the buckets.
    pub fn bounds(&self) -> &[SimDuration] {
        &self.bounds
    }

    /// All counters.
    pub fn counts(&self) -> impl Iterator<Item = (&MeterKey, &LatencyCounts)> {
        self.counts.iter()
    }

    /// Counts a request.
    pub fn record(&mut self, key: MeterKey, latency: SimDuration) {
        let bucket = self.bounds.partition_point(|bound| *bound < latency);
        let counts = self.counter(key);
        counts.buckets[bucket] += 1;
        counts.sum_nanos += u128::from(latency.as_nanos());
    }

    /// Resets a replica's counters when its process restarts. The old counts move to `process: None`, so totals are
    /// preserved.
    pub fn restart(&mut self, replica: ReplicaId) {
        let first = MeterKey::server(Some(replica), EndpointId(0), Outcome::Ok);
        while let Some((&key, _)) = self.counts.range(first..).next().filter(|(key, _)| key.process == first.process) {
            let earlier = self.counts.remove(&key).unwrap_or_default();
            let total = self.counter(MeterKey { process: None, ..key });
            total.buckets.iter_mut().zip(earlier.buckets).for_each(|(sum, count)| *sum += count);
            total.sum_nanos += earlier.sum_nanos;
        }
    }

    fn counter(&mut self, key: MeterKey) -> &mut LatencyCounts {
        let buckets = self.bounds.len() + 1;
        self.counts.entry(key).or_insert_with(|| LatencyCounts { buckets: vec![0; buckets], sum_nanos: 0 })
    }
}

fn status(detail: Option<ErrorDetail>) -> Option<u16> {
    if let Some(ErrorDetail::Status(status)) = detail { Some(status) } else { None }
}

impl Requests {
    /// Counts the response of a task that is about to end.
    #[cold]
    pub(super) fn meter_response(&mut self, now: Time, id: TaskId, outcome: Outcome) {
        let task = &self.tasks[id];
        let call = self.calls.get(task.call).filter(|call| call.awaits(task.attempt));
        let status = status(call.map_or(ErrorDetail::of(outcome), |_| self.details.get(task.call, outcome)));
        if status.is_none() && matches!(outcome, Outcome::Refused | Outcome::Reset) || task.reached() > now {
            return;
        }
        // If the call has already ended, find the endpoint from the task's position in the list of compiled operations.
        let running = || {
            let earlier = self.plan.endpoints.entries().filter(|(_, endpoint)| endpoint.start <= task.position());
            earlier.max_by_key(|(_, endpoint)| endpoint.start).map(|(id, _)| id)
        };
        let Some(endpoint) = call.map(|call| self.target(call.site).0).or_else(running) else { return };
        let key = MeterKey { status, ..MeterKey::server(Some(task.replica), endpoint, outcome) };
        self.record(key, now.since(task.reached()));
    }

    /// Counts a call's in-flight attempt, if there is one, as ending now.
    #[cold]
    pub(super) fn meter_attempt(&mut self, now: Time, id: CallId, outcome: Outcome) {
        let call = &self.calls[id];
        let status = status(self.details.get(id, outcome));
        let is_lost = status.is_none() && (outcome == Outcome::Lost || self.is_unsent(id, outcome));
        if call.in_flight && !is_lost && !matches!(call.origin, Origin::Probe(..)) {
            let viewpoint = Viewpoint::Attempt(call.site);
            let endpoint = self.target(call.site).0;
            self.record(MeterKey { process: None, viewpoint, endpoint, outcome, status }, now.since(call.sent));
        }
    }

    /// Counts a call that ends now.
    #[cold]
    pub(super) fn meter_call(&mut self, now: Time, id: CallId, outcome: Outcome, detail: Option<ErrorDetail>) {
        let call = &self.calls[id];
        let status = status(detail);
        let process = match call.origin {
            Origin::Task(task, _) => self.tasks.get(task).map(|task| task.replica),
            Origin::Workload(_) | Origin::Component { .. } => None,
            Origin::Probe(..) | Origin::Mirror | Origin::Fork(..) => return,
        };
        let is_unsent = status.is_none() && self.is_unsent(id, outcome);
        let viewpoint = if is_unsent { Viewpoint::Unsent(call.site) } else { Viewpoint::Call(call.site) };
        let key = MeterKey { process, viewpoint, endpoint: self.target(call.site).0, outcome, status };
        self.record(key, now.since(call.began));
    }

    fn is_unsent(&self, id: CallId, outcome: Outcome) -> bool {
        let is_local = |kind| matches!(kind, Kind::Certificate | Kind::Unresolved);
        outcome.is_failure() && self.failing(id).is_some_and(|cause| is_local(cause.kind))
    }

    fn record(&mut self, key: MeterKey, latency: SimDuration) {
        if let Some(meter) = &mut self.meter {
            meter.record(key, latency);
        }
    }
}
