//! Measures fault injections: their targets, the time to detect and the time to recover.
//!
//! An injection is **detected** by the first violation of a steady-state check that depends on its victims. A check
//! that is already violated detects nothing. Without checks, it is detected when one of its pods fails a probe or is
//! restarted or evicted, one of its nodes is marked as lost, or the Raft group of its members has a new leader.
//!
//! If a symptom fits several injections (see `detection`), it belongs to those that are active. An instantaneous fault
//! counts as active for one minute. If none is active, it belongs to the last one that ended within a minute.
//!
//! The system has **recovered** when all checks hold again. Without checks, it has recovered when the injection's pods
//! and nodes are healthy again or replaced.
//!
//! Requests are counted by the second in which they end, to give the percentage of good requests before, during and
//! after an injection. Nothing is counted in a scenario without faults and checks.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario};
use gameday_loader::validate::RECORDED_INJECTIONS_MAX;
use models::chaos::{CheckId, Draws, FaultId, InjectionId, Victims};
use models::consensus::ConsensusGroupId;
use models::raft::MemberId;
use models::self_healing::{Affected, Cause};
use models::service::ServiceId;
use models::world::{Fact, World};
use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::cluster::Log;
use super::detection::{Links, Symptom};

/// The time after an injection's end in which a failed check is still attributed to it. Also the length of the
/// comparison periods before and after an injection.
pub const AROUND: SimDuration = SimDuration::from_secs(60);

/// The maximum number of targets that are recorded individually per injection.
const NAMED_MAX: usize = 100;

/// The maximum number of recorded signals.
const SIGNALS_MAX: usize = 100_000;

/// An event that may mark the detection of an injection, or the recovery from it.
#[derive(Clone, Copy, Debug)]
enum Signal {
    Failure(Symptom),
    /// The recovery from a failure that began at this time.
    Healed(Symptom, Time),
    AllChecksHold,
}

/// The measurements of faults, operator actions and steady-state checks in one replication.
#[derive(Clone, Debug, Default)]
pub struct ChaosMeter {
    /// Whether the scenario has any faults or steady-state checks, or may be given some.
    on: bool,
    checked: bool,
    /// The latency threshold of each workload.
    within: Vec<SimDuration>,
    /// For each second in which requests ended: that second, the number of good requests and the total.
    seconds: Vec<(u32, u32, u32)>,
    pub injections: Vec<InjectionRecord>,
    /// The random choices of victims. They are set when the run ends.
    pub draws: BTreeMap<FaultId, Draws>,
    /// The faults whose nemesis has drawn random numbers, and the strengths that any has set. Set when the run ends.
    pub randomly_scripted: Vec<FaultId>,
    pub strengths: BTreeMap<FaultId, Vec<(Time, f64)>>,
    /// [`World::stages`], when the run has ended.
    pub stages: Vec<(FaultId, models::nemesis::Stage)>,
    links: Links,
    /// The signals so far, each with the number of injections before it. They are matched with the injections when the
    /// run ends.
    signals: Vec<(Time, usize, Signal)>,
    /// The last leader of each Raft group.
    leaders: BTreeMap<ConsensusGroupId, MemberId>,
    pub injection_count: u64,
    /// The number of faults. Ids from this number on belong to operator actions.
    faults: usize,
    pub actions: Vec<ActionRecord>,
    /// The log of checks that started to fail or passed again.
    pub steady: Log<(CheckId, bool)>,
    /// The violations of each check.
    checks: Vec<CheckRecord>,
    pub halted: Option<(Time, CheckId)>,
}

/// An executed operator action, and when it was reverted.
#[derive(Clone, Copy, Debug)]
pub struct ActionRecord {
    pub action: FaultId,
    injection: InjectionId,
    pub done: Time,
    pub victims: u32,
    pub ended: Option<Time>,
}

/// The start of a check's current violation, and the number and total duration of its violations.
#[derive(Clone, Copy, Debug, Default)]
struct CheckRecord {
    since: Option<Time>,
    breaks: u64,
    broken: SimDuration,
}

/// The period, targets, detection and recovery of one injection.
#[derive(Clone, Debug)]
pub struct InjectionRecord {
    pub fault: FaultId,
    pub injection: InjectionId,
    pub begun: Time,
    pub ended: Option<Time>,
    pub victims: u32,
    pub hit: Vec<Affected>,
    /// Everything that the injection hit. This field and the next two are set when the run ends.
    pub reach: Victims,
    pub detected: Option<Time>,
    pub recovered: Option<Time>,
}

impl InjectionRecord {
    /// Whether a symptom at `now` may be due to this injection.
    fn may_cause(&self, now: Time) -> bool {
        self.ended.is_none_or(|ended| now <= ended + AROUND)
    }

    /// Whether the injection is active. An instantaneous one counts as active for [`AROUND`].
    fn is_active(&self, now: Time) -> bool {
        self.ended.is_none_or(|ended| now < ended || ended == self.begun && now <= ended + AROUND)
    }
}

/// The whole seconds since the start of the run.
fn second(time: Time) -> u32 {
    u32::try_from(time.as_nanos() / 1_000_000_000).unwrap_or(u32::MAX)
}

impl ChaosMeter {
    /// Creates a meter for a scenario's faults and steady-state checks.
    pub(crate) fn new(layout: &Layout<'_>) -> ChaosMeter {
        let scenario = layout.scenario;
        let Scenario { faults, steady_state, workloads, .. } = scenario;
        ChaosMeter {
            on: !(faults.is_empty() && steady_state.is_empty()),
            checked: !steady_state.is_empty(),
            faults: faults.len(),
            links: Links::new(layout),
            within: workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect(),
            checks: vec![CheckRecord::default(); steady_state.len()],
            ..ChaosMeter::default()
        }
    }

    /// Measures from now on what a fault that is added during the run would need.
    pub fn expect_faults(&mut self) {
        self.on = true;
    }

    /// Takes over the faults of `layout`, which has all the earlier ones.
    pub(crate) fn set_faults(&mut self, layout: &Layout<'_>) {
        assert!(self.on, "the meter has expected faults from the start");
        self.faults = layout.scenario.faults.len();
        self.links = Links::new(layout);
    }

    /// Whether the meter needs the outcomes of requests.
    #[inline(always)]
    pub(super) fn is_on(&self) -> bool {
        self.on
    }

    /// Counts a workload's request that has ended. Call it only if the meter [is on](ChaosMeter::is_on).
    #[inline]
    pub(super) fn record_response(&mut self, now: Time, workload: usize, ok: bool, latency: SimDuration) {
        let is_good = ok && latency <= self.within[workload];
        match self.seconds.last_mut() {
            Some((last, good, all)) if *last == second(now) => (*good, *all) = (*good + u32::from(is_good), *all + 1),
            _ => self.count(now, is_good),
        }
    }

    /// Counts as bad a request that started at `sent` and has no response when the run ends.
    pub(super) fn record_unfinished(&mut self, sent: Time) {
        if self.on {
            self.count(sent, false);
        }
    }

    fn count(&mut self, now: Time, good: bool) {
        let second = second(now);
        // Check the last bucket before searching, because it is usually the right one.
        let at = match self.seconds.last() {
            Some((last, ..)) if *last == second => self.seconds.len() - 1,
            Some((last, ..)) if *last > second => self.seconds.partition_point(|(bucket, ..)| *bucket < second),
            _ => self.seconds.len(),
        };
        if self.seconds.get(at).is_none_or(|(bucket, ..)| *bucket != second) {
            self.seconds.insert(at, (second, 0, 0));
        }
        let (_, good_count, all) = &mut self.seconds[at];
        (*good_count, *all) = (*good_count + u32::from(good), *all + 1);
    }

    /// The percentage of good requests that ended between two times, at a resolution of one second.
    pub fn good(&self, from: Time, to: Time) -> Option<f64> {
        let (good_count, all) = self.counts(from, to);
        (all > 0).then(|| 100.0 * good_count as f64 / all as f64)
    }

    /// The numbers of good requests and of all requests behind [`good`](Self::good).
    pub fn counts(&self, from: Time, to: Time) -> (u64, u64) {
        let place = |time: Time| self.seconds.partition_point(|(bucket, ..)| *bucket < second(time));
        let (from, to) = (place(from), place(to).max(place(from)));
        let sum =
            |(good_count, all), bucket: &(u32, u32, u32)| (good_count + u64::from(bucket.1), all + u64::from(bucket.2));
        self.seconds[from..to].iter().fold((0, 0), sum)
    }

    /// The injections that can change the load of `service`, or what its calls return.
    pub fn reaching(&self, layout: &Layout<'_>, service: ServiceId) -> Vec<&InjectionRecord> {
        if self.injections.is_empty() {
            return Vec::new();
        }
        let reaches = self.links.reaches(layout, service);
        self.injections.iter().filter(|record| reaches(record)).collect()
    }

    /// Whether there were more injections or actions than are recorded.
    pub fn is_truncated(&self) -> bool {
        self.injections.len().max(self.actions.len()) >= RECORDED_INJECTIONS_MAX
    }

    /// Records a simulation event about a fault, an operator action or the detection of a fault.
    pub(super) fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Injected { fault, injection, victims, at_once } if usize::from(fault.0) >= self.faults => {
                self.act(ActionRecord { action: fault, injection, done: now, victims, ended: at_once.then_some(now) });
            }
            Fact::Reverted { fault, injection } if usize::from(fault.0) >= self.faults => {
                let action = self.actions.iter_mut().find(|action| action.injection == injection);
                action.into_iter().for_each(|action| action.ended = Some(now));
            }
            Fact::Injected { fault, injection, victims, at_once } => {
                self.injection_count += 1;
                if self.injections.len() < RECORDED_INJECTIONS_MAX {
                    self.injections.push(InjectionRecord {
                        fault,
                        injection,
                        begun: now,
                        ended: at_once.then_some(now),
                        victims,
                        hit: Vec::new(),
                        reach: Victims::default(),
                        detected: None,
                        recovered: None,
                    });
                }
            }
            Fact::Hit { injection, victim } => {
                if let Some(record) = self.injections.last_mut().filter(|record| record.injection == injection)
                    && record.hit.len() < NAMED_MAX
                {
                    record.hit.push(victim);
                }
            }
            Fact::Reverted { injection, .. } => {
                if let Some(record) = self.injections.iter_mut().rfind(|record| record.injection == injection) {
                    record.ended = Some(now);
                }
            }
            Fact::Steady { check, holds } => self.steady(now, check, holds),
            Fact::Halted { check } => self.halted = Some((now, check)),
            // With steady-state checks, only they detect a fault.
            _ if self.checked || !self.on => {}
            Fact::ApiRead(reading) if reading.refused > 0.0 => self.signal(now, Signal::Failure(Symptom::ApiRefusals)),
            Fact::NodeLost { node } => self.signal(now, Signal::Failure(Symptom::Unhealthy(Affected::Node(node)))),
            Fact::Led { of, leader: Some(leader) } => {
                if let Some(former) = self.leaders.insert(of, leader) {
                    self.signal(now, Signal::Failure(Symptom::NewLeader(of, former)));
                }
            }
            Fact::Recovered(recovery) if recovery.success => {
                let incident = recovery.incident;
                let symptom = match incident.cause {
                    Cause::NodeLost => Symptom::LostWithNode(incident.affected),
                    _ => Symptom::Unhealthy(incident.affected),
                };
                self.signal(now, Signal::Healed(symptom, incident.since));
            }
            _ => {}
        }
    }

    fn act(&mut self, action: ActionRecord) {
        if self.actions.len() < RECORDED_INJECTIONS_MAX {
            self.actions.push(action);
        }
    }

    fn steady(&mut self, now: Time, check: CheckId, holds: bool) {
        self.steady.push(now, (check, holds));
        let record = &mut self.checks[usize::from(check.0)];
        if !holds {
            (record.since, record.breaks) = (Some(now), record.breaks + 1);
            return self.signal(now, Signal::Failure(Symptom::Violation(check)));
        }
        if let Some(since) = record.since.take() {
            record.broken += now.since(since);
        }
        if self.checks.iter().all(|record| record.since.is_none()) {
            self.signal(now, Signal::AllChecksHold);
        }
    }

    fn signal(&mut self, now: Time, signal: Signal) {
        if !self.injections.is_empty() && self.signals.len() < SIGNALS_MAX {
            self.signals.push((now, self.injections.len(), signal));
        }
    }

    /// Reads the victims of each injection from `world`, and finds its detection and recovery.
    pub(super) fn finish(&mut self, world: &World) {
        self.draws.clone_from(world.draws());
        self.randomly_scripted = world.randomly_scripted_faults();
        self.stages = world.stages();
        self.strengths.clone_from(world.strengths());
        for (record, (injection, victims)) in self.injections.iter_mut().zip(world.victims()) {
            debug_assert_eq!(record.injection, *injection, "the world and the meter record the same injections");
            record.reach = victims.clone();
        }
        let mut signals = std::mem::take(&mut self.signals);
        for &(at, pod) in world.pod_failures().iter().filter(|_| !self.checked) {
            let injected = self.injections.partition_point(|record| record.begun <= at);
            signals.push((at, injected, Signal::Failure(Symptom::Unhealthy(pod))));
        }
        signals.order_by_key(|(at, ..)| *at);
        // The injections that may still cause a symptom, and those that are detected but have not recovered.
        let mut recent: Vec<usize> = Vec::new();
        let mut unrecovered: Vec<usize> = Vec::new();
        let mut seen = 0;
        for (now, injected, signal) in signals {
            recent.extend(seen..injected);
            seen = seen.max(injected);
            recent.retain(|index| self.injections[*index].may_cause(now));
            match signal {
                Signal::Failure(symptom) => {
                    for index in self.owners(&recent, now, symptom) {
                        if self.injections[index].detected.is_none() {
                            self.injections[index].detected = Some(now);
                            unrecovered.push(index);
                        }
                    }
                }
                Signal::Healed(symptom, since) => self.healed(now, since, symptom),
                Signal::AllChecksHold => {
                    unrecovered.drain(..).for_each(|index| self.injections[index].recovered = Some(now));
                }
            }
        }
    }

    /// Returns the injections among `recent` that a symptom belongs to. Of those with the strongest link to it, these
    /// are the active ones or, if there are none, the last.
    fn owners(&self, recent: &[usize], now: Time, symptom: Symptom) -> Vec<usize> {
        let link = |index: &usize| self.links.link(&self.injections[*index], symptom);
        let Some(strongest) = recent.iter().filter_map(link).max() else { return Vec::new() };
        let linked = recent.iter().copied().filter(|index| link(index) == Some(strongest));
        let (active, ended): (Vec<_>, Vec<_>) = linked.partition(|index| self.injections[*index].is_active(now));
        // An election after a fault has ended shows only that the members have returned.
        let can_be_late = !matches!(symptom, Symptom::NewLeader(..));
        if active.is_empty() && can_be_late { Vec::from_iter(ended.last().copied()) } else { active }
    }

    /// Records a recovery from a failure that began at `since`, for the last injection before then that it belongs to.
    fn healed(&mut self, now: Time, since: Time, symptom: Symptom) {
        let earlier = &self.injections[..self.injections.partition_point(|record| record.begun <= since)];
        let candidates = earlier.iter().enumerate().filter(|(_, record)| record.may_cause(since));
        let linked = candidates.filter_map(|(index, record)| Some((self.links.link(record, symptom)?, index)));
        if let Some((_, index)) = linked.max() {
            let record = &mut self.injections[index];
            // If no detection was recorded, use the start of the failure, because a restart implies that the failure
            // was noticed at once. A node, however, can return before the control plane has missed it.
            if !matches!(symptom, Symptom::LostWithNode(_)) {
                record.detected.get_or_insert(since);
            }
            record.recovered = Some(now);
        }
    }

    /// The number and total duration of a check's violations up to `end`.
    pub fn broken(&self, check: usize, end: Time) -> (u64, SimDuration) {
        let record = self.checks.get(check).copied().unwrap_or_default();
        (record.breaks, record.broken + record.since.map_or(SimDuration::ZERO, |since| end.since(since)))
    }
}
