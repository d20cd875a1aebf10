//! A compact summary for comparing two runs, to tell whether faults had any effect or whether a smaller version of the
//! system is as healthy as the original.

use std::collections::BTreeMap;

use gameday_loader::schema::{LIMIT_DEFAULT, Scenario};
use models::outcome::Outcome;
use models::world::{Fact, World};
use sim_core::rng::mix;
use sim_core::{Observer, SimDuration, Time};

/// The summary of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RunSummary {
    /// A hash of when and where each call ran and how it ended, and of what components reported.
    pub(crate) behaviour: u64,
    /// The fraction of client requests that did not get a full response in time.
    pub(crate) bad_share: f64,
    /// The mean latency of client requests, in seconds.
    pub(crate) latency_s: f64,
    /// The number of desired pods that were not ready at the end.
    pub(crate) unready: u32,
    /// The indices, in the scenario's `faults`, of the faults that found no target to affect.
    pub(crate) without_victims: Vec<usize>,
}

/// Collects the [`RunSummary`] of a run.
#[derive(Default)]
pub(crate) struct RunSummaryCollector {
    /// The latency threshold of each workload.
    limits: Vec<SimDuration>,
    summary: RunSummary,
    started: u64,
    ended: u64,
    good: u64,
    /// The number of desired pods that are not ready, by replica set.
    unready: BTreeMap<u16, u32>,
}

impl RunSummaryCollector {
    pub(crate) fn new(scenario: &Scenario) -> RunSummaryCollector {
        let limits = scenario.workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect();
        RunSummaryCollector { limits, ..RunSummaryCollector::default() }
    }

    pub(crate) fn finish(self) -> RunSummary {
        RunSummary {
            bad_share: self.started.saturating_sub(self.good) as f64 / self.started.max(1) as f64,
            latency_s: self.summary.latency_s / self.ended.max(1) as f64,
            unready: self.unready.values().sum(),
            ..self.summary
        }
    }

    fn record(&mut self, now: Time, detail: u64) {
        self.summary.behaviour = mix(self.summary.behaviour ^ now.as_nanos()).wrapping_add(detail);
    }
}

impl Observer<World> for RunSummaryCollector {
    fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Called { customer: Some(_), .. } => self.started += 1,
            Fact::Started { replica, .. } => self.record(now, replica.number().into()),
            Fact::Returned { customer, outcome, latency, .. } => {
                self.record(now, outcome as u64);
                if let Some((workload, _)) = customer {
                    let is_full = !outcome.is_failure() && outcome != Outcome::Degraded;
                    self.good += u64::from(is_full && latency <= self.limits[usize::from(workload.0)]);
                    self.ended += 1;
                    self.summary.latency_s += latency.as_secs_f64();
                }
            }
            Fact::Component { value, .. } => self.record(now, value),
            Fact::Counted { replica_set, desired, ready, .. } => {
                self.unready.insert(replica_set.0, desired.saturating_sub(ready));
            }
            Fact::Injected { fault, victims: 0, .. } => self.summary.without_victims.push(fault.0.into()),
            _ => {}
        }
    }
}
