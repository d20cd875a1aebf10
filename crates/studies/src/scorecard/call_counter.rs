//! Counts the calls of each call site in each phase of a scorecard trial.
//!
//! A call belongs to the phase in which it started. A call that never ends counts as unsuccessful. Duplicate work from
//! hedged requests is not counted.

use std::collections::BTreeMap;

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario};
use models::outcome::Outcome;
use models::requests::call::CallId;
use models::service::ServiceId;
use models::world::{Fact, World};
use sim_core::sim::{self, Observer};
use sim_core::{SimDuration, Time, metric};

/// A call that takes longer than this is assumed to have no effective timeout.
const HUNG: SimDuration = SimDuration::from_secs(30);

/// A phase of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrialPhase {
    /// The fault has just started.
    Early,
    /// The fault is still active, and failure detectors have had time to react.
    Late,
    /// From 30 to 60 seconds after the fault has ended.
    Settled,
}

impl TrialPhase {
    /// The start and end of the phase, in seconds after the injection.
    const fn seconds(self) -> (u64, u64) {
        match self {
            TrialPhase::Early => (0, 20),
            TrialPhase::Late => (20, 60),
            TrialPhase::Settled => (90, 120),
        }
    }
}

/// The duration of the fault.
pub(super) const FAULT_DURATION: SimDuration = SimDuration::from_secs(TrialPhase::Late.seconds().1);
/// How long a trial runs after the injection, including time for the last calls to end.
pub(super) const OBSERVED_DURATION: SimDuration = SimDuration::from_secs(TrialPhase::Settled.seconds().1 + 10);

/// Counts of the calls that started in one phase.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Calls {
    pub begun: u64,
    pub ended: u64,
    /// Successful calls, including degraded responses.
    pub(super) succeeded: u64,
    pub(super) degraded: u64,
    /// Calls that succeeded within the latency threshold. Calls between services have no threshold.
    pub(super) good: u64,
    /// Calls that were never sent, because a circuit breaker was open or no backend was available.
    pub(super) short_circuited: u64,
    /// Calls that took longer than `HUNG`.
    pub(super) hung: u64,
    /// The total latency of failed and slow calls.
    pub(super) waited: SimDuration,
}

/// The measurements of one trial.
#[derive(Clone, Debug, Default)]
pub(super) struct TrialStats {
    /// Call counts, indexed by call site, then phase.
    pub(super) calls: Vec<[Calls; 3]>,
    /// Attempt counts, indexed by service, then phase.
    pub(super) sent: Vec<[u64; 3]>,
    /// The total number of attempts to each service.
    pub(super) attempts: Vec<u64>,
    /// The number of events simulated.
    pub(super) events: u64,
    /// The time from the injection to the first failed probe, lost node or failed steady-state check.
    pub(super) detected_after: Option<SimDuration>,
    /// The number of operations that `Ledger` components applied twice. `avoided` counts the duplicates that they
    /// detected and skipped.
    pub(super) done_again: u64,
    pub(super) avoided: u64,
    /// Calls that a server started to process more than once.
    pub(super) taken_again: u64,
    /// Seconds between the first attempt of a call and the second.
    pub(super) gaps: Vec<f64>,
}

/// The attempts of one call to the faulty service.
#[derive(Clone, Copy, Debug)]
struct Attempts {
    sent: u32,
    taken: u32,
    last: Time,
}

/// Collects the measurements of a trial.
pub(super) struct TrialObserver<'a> {
    layout: Layout<'a>,
    injected_at: Time,
    /// The service that the fault targets, if any.
    target: Option<ServiceId>,
    attempts: BTreeMap<CallId, Attempts>,
    stats: TrialStats,
}

impl TrialObserver<'_> {
    pub(super) fn new(scenario: &Scenario, injected_at: SimDuration, target: Option<ServiceId>) -> TrialObserver<'_> {
        let layout = Layout::of(scenario);
        let stats = TrialStats {
            calls: vec![Default::default(); layout.sites.len()],
            sent: vec![Default::default(); scenario.services.len()],
            attempts: vec![0; scenario.services.len()],
            ..TrialStats::default()
        };
        TrialObserver { layout, injected_at: Time::ZERO + injected_at, target, attempts: BTreeMap::new(), stats }
    }

    pub(super) fn finish(self) -> TrialStats {
        self.stats
    }

    /// The index of the phase that contains `time`.
    fn phase(&self, time: Time) -> Option<usize> {
        let after = time.as_nanos().checked_sub(self.injected_at.as_nanos())? / 1_000_000_000;
        let is_in = |phase: &TrialPhase| (phase.seconds().0..phase.seconds().1).contains(&after);
        [TrialPhase::Early, TrialPhase::Late, TrialPhase::Settled].iter().position(is_in)
    }

    /// The latency threshold for calls from `site`.
    fn limit(&self, site: usize) -> SimDuration {
        match self.layout.sites[site].caller {
            Caller::Workload(id) => {
                let (name, _) =
                    self.layout.scenario.workloads.get_index(usize::from(id.0)).expect("the calling workload exists");
                self.layout.scenario.limit(name).unwrap_or(LIMIT_DEFAULT)
            }
            Caller::Service(_) | Caller::Probes | Caller::Component(_) => SimDuration::MAX,
        }
    }

    fn returned(&mut self, now: Time, site: usize, outcome: Outcome, latency: SimDuration) {
        let Some(phase) = self.phase(Time::from_nanos(now.as_nanos() - latency.as_nanos())) else { return };
        let is_good = outcome.is_served() && latency <= self.limit(site);
        let calls = &mut self.stats.calls[site][phase];
        calls.ended += 1;
        calls.succeeded += u64::from(outcome.is_served());
        calls.degraded += u64::from(outcome == Outcome::Degraded);
        calls.good += u64::from(is_good);
        calls.short_circuited += u64::from(matches!(outcome, Outcome::CircuitOpen | Outcome::NoBackend));
        calls.hung += u64::from(latency > HUNG);
        if !is_good {
            calls.waited += latency;
        }
    }

    fn sent(&mut self, now: Time, service: ServiceId, call: CallId) {
        self.stats.attempts[usize::from(service.0)] += 1;
        let Some(phase) = self.phase(now) else { return };
        self.stats.sent[usize::from(service.0)][phase] += 1;
        if self.target == Some(service) && phase != TrialPhase::Settled as usize {
            let attempts = self.attempts.entry(call).or_insert(Attempts { sent: 0, taken: 0, last: now });
            attempts.sent += 1;
            if attempts.sent == 2 {
                self.stats.gaps.push(now.since(attempts.last).as_secs_f64());
            }
            attempts.last = now;
        }
    }

    /// Records a ledger's count of duplicated or deduplicated operations.
    fn record_ledger_metric(&mut self, component: usize, reading: usize, value: u64) {
        let Some((_, component)) = self.layout.scenario.components.get_index(component) else { return };
        match component.readings().get(reading).map(|reading| reading.name) {
            Some(metric::DONE_AGAIN) => self.stats.done_again += value,
            Some("avoided") => self.stats.avoided += value,
            _ => {}
        }
    }
}

impl Observer<World> for TrialObserver<'_> {
    fn event(&mut self, _: Time, _: &<World as sim::World>::Event) {
        self.stats.events += 1;
    }

    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        match *fact {
            Fact::Called { site, .. } => {
                if let Some(phase) = self.phase(now) {
                    self.stats.calls[usize::from(site.0)][phase].begun += 1;
                }
            }
            Fact::Returned { site, outcome, latency, .. } => {
                self.returned(now, usize::from(site.0), outcome, latency);
            }
            Fact::Sent { service, call } => self.sent(now, service, call),
            Fact::Started { call, .. } => {
                if let Some(attempts) = self.attempts.get_mut(&call) {
                    attempts.taken += 1;
                    self.stats.taken_again += u64::from(attempts.taken == 2);
                }
            }
            Fact::Component { component, reading, value } => {
                self.record_ledger_metric(usize::from(component.0), usize::from(reading), value);
            }
            Fact::Probed { ok: false, .. } | Fact::NodeLost { .. } | Fact::Steady { holds: false, .. } => {
                let is_fault_active = self.injected_at <= now && now < self.injected_at + FAULT_DURATION;
                if is_fault_active && self.stats.detected_after.is_none() {
                    self.stats.detected_after = Some(now.since(self.injected_at));
                }
            }
            _ => {}
        }
    }
}
