//! Measures a metric during the run, for a trigger or a nemesis. Each reading covers the time since the previous one.
//!
//! Durations are in seconds and percentages are fractions. A metric without observations, such as the latency of no
//! requests, is NaN.

use gameday_algorithms::ids::{ComponentId, ServiceId, WorkloadId};
use gameday_algorithms::metric_spec::Kind;
use gameday_algorithms::outcome::Outcome;
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

use crate::world::{Fact, Gauge, World};

/// What to measure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LiveSource {
    /// The requests of one workload, or of all.
    Requests(Option<WorkloadId>, Statistic),
    /// The calls to a service.
    Calls(ServiceId, Statistic),
    /// The mean of a gauge of a service, as a fraction of this capacity of each running replica.
    Utilisation(ServiceId, Gauge, f64),
    /// A service's current state.
    Service(ServiceId, ServiceLevel),
    /// The unfinished messages of a queue or a stream.
    Backlog(ComponentId),
    /// The reading with this index. A duration also has a statistic.
    Reading(ComponentId, u8, Kind, Statistic),
}

/// What to compute from calls, or from the values that a component reports.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Statistic {
    Rate,
    Failed,
    ErrorRate,
    OkShare,
    Mean,
    Quantile(f64),
}

/// A value that a service has at each instant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ServiceLevel {
    Waiting,
    InService,
    InFlight,
    Replicas,
    Ready,
    Memory,
}

#[derive(Clone)]
pub(super) struct LiveMetric {
    source: LiveSource,
    read_at: Time,
    window: Window,
    /// The last value that a component has reported.
    level: u64,
    /// The integrals of the gauge and of the running replicas at the last reading.
    integrals: [u64; 2],
}

#[derive(Clone, Default)]
struct Window {
    begun: u64,
    failed: u64,
    /// The latencies of successful calls, or the values of a component.
    values: Histogram,
}

impl LiveSource {
    /// Whether the metric is computed from facts.
    pub(super) fn listens(&self) -> bool {
        matches!(self, LiveSource::Requests(_, Statistic::Rate) | LiveSource::Calls(..) | LiveSource::Reading(..))
    }

    fn covers(&self, service: ServiceId, workload: Option<WorkloadId>) -> bool {
        match *self {
            LiveSource::Requests(wanted, _) => workload.is_some() && (wanted.is_none() || wanted == workload),
            LiveSource::Calls(wanted, _) => wanted == service,
            _ => false,
        }
    }
}

impl LiveMetric {
    pub(super) fn new(source: LiveSource) -> LiveMetric {
        LiveMetric { source, read_at: Time::ZERO, window: Window::default(), level: 0, integrals: [0; 2] }
    }

    /// Records the end of a client's request. That is much cheaper than finding it among the facts.
    #[inline(never)]
    pub(super) fn record_request(&mut self, workload: WorkloadId, outcome: Outcome, latency: SimDuration) {
        if matches!(self.source, LiveSource::Requests(wanted, _) if wanted.is_none_or(|id| id == workload)) {
            self.window.end(outcome, latency);
        }
    }

    pub(super) fn record(&mut self, fact: &Fact) {
        match *fact {
            Fact::Called { service, customer, .. } if self.source.covers(service, customer.unzip().0) => {
                self.window.begun += 1;
            }
            Fact::Returned { service, outcome, latency, .. } if self.source.covers(service, None) => {
                self.window.end(outcome, latency);
            }
            Fact::Component { component, reading, value } if matches!(self.source, LiveSource::Reading(id, index, ..) if id == component && index == reading) =>
            {
                self.level = value;
                self.window.values.record(value);
            }
            _ => {}
        }
    }

    /// Returns the value, and starts a new window.
    fn read(&mut self, world: &mut World, now: Time) -> f64 {
        let window = std::mem::take(&mut self.window);
        let seconds = now.since(std::mem::replace(&mut self.read_at, now)).as_secs_f64();

        match self.source {
            LiveSource::Requests(_, statistic) | LiveSource::Calls(_, statistic) => window.value(statistic, seconds),
            LiveSource::Reading(_, _, kind, statistic) => match kind {
                Kind::Span => window.value(statistic, seconds),
                Kind::Level(_) => self.level as f64,
                Kind::Share => window.values.sum() as f64 / window.values.count() as f64,
                Kind::Count(_) | Kind::Loss(_) => window.values.sum() as f64,
            },
            LiveSource::Backlog(id) => world.components[id].backlog() as f64,
            LiveSource::Service(id, level) => world.service_level(id, level),
            LiveSource::Utilisation(id, gauge, capacity) => {
                world.servers.update_cpu_gauges(now);
                let [used, running] = [gauge, Gauge::Running].map(|gauge| world.gauge(now, id, gauge).1);
                let [used_before, running_before] = std::mem::replace(&mut self.integrals, [used, running]);
                used.saturating_sub(used_before) as f64 / (capacity * (running - running_before) as f64)
            }
        }
    }
}

impl Window {
    #[inline(always)]
    fn end(&mut self, outcome: Outcome, latency: SimDuration) {
        if outcome.is_served() {
            self.values.record(latency.as_nanos());
        } else {
            self.failed += 1;
        }
    }

    fn value(&self, statistic: Statistic, seconds: f64) -> f64 {
        let ended = (self.failed + self.values.count()) as f64;
        match statistic {
            Statistic::Rate => self.begun as f64 / seconds,
            Statistic::Failed => self.failed as f64,
            Statistic::ErrorRate => self.failed as f64 / ended,
            Statistic::OkShare => self.values.count() as f64 / ended,
            _ if self.values.is_empty() => f64::NAN,
            Statistic::Mean => self.values.mean() / 1e9,
            Statistic::Quantile(quantile) => self.values.quantile(quantile) as f64 / 1e9,
        }
    }
}

impl World {
    /// Starts to measure a metric, and returns its index.
    pub(super) fn add_live_metric(&mut self, source: LiveSource) -> usize {
        let listener = &mut self.chaos.listener;
        listener.is_on |= source.listens();
        listener.watches_requests |= matches!(source, LiveSource::Requests(..));
        listener.metrics.push(LiveMetric::new(source));
        listener.metrics.len() - 1
    }

    pub(super) fn read_live_metric(&mut self, now: Time, index: usize) -> f64 {
        let mut metrics = std::mem::take(&mut self.chaos.listener.metrics);
        let value = metrics[index].read(self, now);
        self.chaos.listener.metrics = metrics;
        value
    }

    fn service_level(&self, id: ServiceId, level: ServiceLevel) -> f64 {
        let service = &self.servers[id];
        let sets = self.cluster.replica_sets().iter().filter(|set| set.service == id);
        let ready = service.all_replicas().map(|id| &self.servers[id]).filter(|replica| replica.is_ready_endpoint);

        match level {
            ServiceLevel::Waiting => service.levels.waiting.value() as f64,
            ServiceLevel::InService => service.levels.busy.value() as f64,
            ServiceLevel::InFlight => (service.levels.waiting.value() + service.levels.busy.value()) as f64,
            ServiceLevel::Replicas => sets.map(|set| f64::from(set.desired)).sum(),
            ServiceLevel::Ready => self.cluster.ready(id).into(),
            ServiceLevel::Memory => sim_core::stats::mean(ready.map(|replica| replica.memory_share(&service.settings))),
        }
    }
}
