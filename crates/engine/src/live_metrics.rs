//! Live request metrics over a short sliding window. The sampling intervals of a run's time series are too long for
//! watching a failure develop.
//!
//! Time is divided into shorter fixed intervals. The window is the last complete interval plus the current partial one.
//! It therefore depends only on the simulated time, and not on how an interactive session stepped to that time. A call
//! is counted when it ends or when it exceeds its latency threshold, whichever comes first, so calls that hang show as
//! late.

use std::collections::BTreeMap;

use gameday_loader::layout::{Caller, Layout, Site};
use gameday_loader::schema::Scenario;
use models::requests::attribution::{DegradationCause, Kind, Part};
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use models::world::{Fact, World};
use sim_core::sim::Observer;
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

use crate::measure::{Calls, Measure};

/// Live metrics divide each sampling interval of the run's time series into this many intervals of their own. None is
/// shorter than one second.
const INTERVALS_PER_STEP: u64 = 5;

/// The observer that collects the live metrics of a replication.
#[derive(Clone)]
pub struct LiveMetrics {
    length: SimDuration,
    /// When the current interval ends.
    until: Time,
    intervals: [IntervalCounts; 2],
    /// The number of completed sampling intervals at the last call to `update_thresholds`.
    steps: usize,
    /// The latency threshold of each workload.
    pub workloads: Vec<SimDuration>,
    /// The latency threshold of each call site, or `None` if no client waits for its calls.
    sites: Vec<Option<SimDuration>>,
}

/// The request counts of one interval.
#[derive(Clone, Default)]
pub struct IntervalCounts {
    /// For each call site, the calls that began and the calls that ended within the latency threshold.
    pub sites: Vec<Calls>,
    /// The calls from each call site that exceeded the latency threshold, counted in the `begun` field. The other
    /// fields are unused.
    pub late: Vec<Calls>,
    /// The retries and other extra attempts from each call site. Only `begun` is used.
    pub repeats: Vec<Calls>,
    /// The latency of successful client requests.
    pub latency: Histogram,
    /// The failed and slow client requests, by cause, location and whether they failed.
    pub causes: BTreeMap<(Kind, Part, bool), u64>,
}

impl IntervalCounts {
    fn new(sites: usize) -> IntervalCounts {
        let calls = vec![Calls::default(); sites];
        IntervalCounts { sites: calls.clone(), late: calls.clone(), repeats: calls, ..IntervalCounts::default() }
    }
}

impl LiveMetrics {
    /// Starts with no requests counted, and with the latency thresholds of `measure`.
    pub fn new(layout: &Layout<'_>, measure: &Measure) -> LiveMetrics {
        let length = (layout.scenario.step() / INTERVALS_PER_STEP).max(SimDuration::from_secs(1));
        let intervals = [layout.sites.len(); 2].map(IntervalCounts::new);
        let mut metrics =
            LiveMetrics { length, until: Time::ZERO + length, intervals, steps: 0, workloads: vec![], sites: vec![] };
        metrics.set_thresholds(layout, measure);
        metrics
    }

    /// Updates the latency thresholds to match those of incident detection, which are higher for a system that is slow
    /// by design. The thresholds settle quickly and are costly to compute, so they are recomputed only when the number
    /// of completed sampling intervals has doubled.
    pub fn update_thresholds(&mut self, scenario: &Scenario, measure: &Measure) {
        let steps = measure.run.steps.len();
        if std::mem::replace(&mut self.steps, steps) != steps && steps.is_power_of_two() {
            self.set_thresholds(&Layout::of(scenario), measure);
        }
    }

    fn set_thresholds(&mut self, layout: &Layout<'_>, measure: &Measure) {
        let workloads = measure.slow.iter().zip(&measure.workloads);
        self.workloads = workloads.map(|(log, meter)| log.threshold(&meter.steps)).collect();
        let services: Vec<_> =
            measure.services.iter().map(|service| service.slow.threshold(&service.calls.steps)).collect();
        let threshold = |site: &Site| match site.caller {
            Caller::Workload(id) => Some(self.workloads[usize::from(id.0)]),
            Caller::Service(_) => Some(services[usize::from(site.callee.0)]),
            Caller::Component(_) | Caller::Probes => None,
        };
        self.sites = layout.sites.iter().map(threshold).collect();
    }

    /// The counts of the window that ends at `now`, and its length.
    pub fn recent(&self, world: &World, now: Time) -> (IntervalCounts, SimDuration) {
        let mut metrics = self.clone();
        metrics.rotate(now);
        for (site, _, began) in world.open_calls() {
            metrics.count_late_call(site, now, now.since(began));
        }
        for ((workload, _, began), cause) in world.open_requests().zip(world.open_request_causes(now)) {
            metrics.count_late_request(workload, cause, now, now.since(began));
        }
        let [mut all, later] = metrics.intervals;
        let pairs = [(&mut all.sites, &later.sites), (&mut all.late, &later.late), (&mut all.repeats, &later.repeats)];
        for (sums, more) in pairs {
            sums.iter_mut().zip(more).for_each(|(sum, more)| sum.merge(more));
        }
        all.latency.merge(&later.latency);
        later.causes.into_iter().for_each(|(cause, count)| *all.causes.entry(cause).or_default() += count);
        (all, (now + self.length * 2).since(metrics.until).min(now.since(Time::ZERO)))
    }

    /// Returns the counts of the interval that contains the time `now - overdue`, or `None` if that interval has left
    /// the sliding window.
    fn interval_before(&mut self, now: Time, overdue: SimDuration) -> Option<&mut IntervalCounts> {
        let age = ((self.until.since(now) + overdue).as_nanos() - 1) / self.length.as_nanos();
        self.intervals.iter_mut().rev().nth(age as usize)
    }

    /// Counts a call as late if it has waited longer than its threshold, and returns whether it has.
    fn count_late_call(&mut self, site: SiteId, now: Time, waited: SimDuration) -> bool {
        let site = usize::from(site.0);
        let Some(threshold) = self.sites[site].filter(|threshold| waited > *threshold) else { return false };
        self.interval_before(now, waited - threshold).into_iter().for_each(|interval| interval.late[site].begun += 1);
        true
    }

    /// If a client request has exceeded its workload's latency threshold, counts it as slow because of `cause` and
    /// returns true.
    fn count_late_request(
        &mut self,
        workload: WorkloadId,
        cause: DegradationCause,
        now: Time,
        waited: SimDuration,
    ) -> bool {
        let threshold = self.workloads[usize::from(workload.0)];
        if waited <= threshold {
            return false;
        }
        if let Some(interval) = self.interval_before(now, waited - threshold) {
            *interval.causes.entry((cause.kind, cause.at, false)).or_default() += 1;
        }
        true
    }

    #[cold]
    fn rotate(&mut self, now: Time) {
        while now >= self.until {
            self.intervals.swap(0, 1);
            self.intervals[1] = IntervalCounts::new(self.intervals[0].sites.len());
            self.until = self.until + self.length;
        }
    }
}

impl Observer<World> for LiveMetrics {
    #[inline]
    fn fact(&mut self, now: Time, fact: &Fact) {
        if now >= self.until {
            self.rotate(now);
        }
        match *fact {
            Fact::Called { site, .. } => self.intervals[1].sites[usize::from(site.0)].begun += 1,
            Fact::Repeated { site, .. } => self.intervals[1].repeats[usize::from(site.0)].begun += 1,
            Fact::Returned { site, customer, outcome, latency, .. } => {
                if !self.count_late_call(site, now, latency) {
                    let calls = &mut self.intervals[1].sites[usize::from(site.0)];
                    calls.ended += 1;
                    calls.failed += u64::from(!outcome.is_served());
                }
                if customer.is_some() && outcome.is_served() {
                    self.intervals[1].latency.record(latency.as_nanos());
                }
            }
            Fact::ServedBadly { customer: (workload, _), failed, latency, setback } => {
                let is_late = self.count_late_request(workload, setback, now, latency);
                if failed && !is_late {
                    *self.intervals[1].causes.entry((setback.kind, setback.at, failed)).or_default() += 1;
                }
            }
            _ => {}
        }
    }
}
