//! Measures fault injections: their targets, the time to detect and the time to recover.
//!
//! An injection that affected anything is **detected** by the first steady-state check that is violated while it is
//! active. An instantaneous fault counts as active for one minute. If no injection is active, a violation is attributed
//! to the last one, provided that it ended less than a minute earlier. A check that is already violated detects
//! nothing. Without checks, detection is the first failed probe, the first node that the control plane marks as lost,
//! or the first pod that a controller replaces or restarts.
//!
//! The system has **recovered** when all checks hold again. Without checks, it has recovered when everything that
//! became unhealthy between this injection and the next is healthy.
//!
//! Requests are counted by the second in which they end, to give the percentage of good requests before, during and
//! after an injection. Nothing is counted in a scenario without faults and checks.

use language::schema::{LIMIT_DEFAULT, Scenario};
use language::validate::RECORDED_INJECTIONS_MAX;
use models::chaos::{CheckId, FaultId, InjectionId};
use models::cluster::Command;
use models::self_healing::Affected;
use models::world::Fact;
use sim_core::{SimDuration, Time};

use super::cluster::Log;

/// The time after an injection's end in which a failed check is still attributed to it. Also the length of the
/// comparison periods before and after an injection.
pub const AROUND: SimDuration = SimDuration::from_secs(60);

/// The maximum number of targets that are recorded individually per injection.
const NAMED_MAX: usize = 100;

/// The measurements of faults, operator actions and steady-state checks in one replication.
#[derive(Clone, Debug, Default)]
pub struct ChaosMeter {
    /// Whether the scenario has any faults or steady-state checks.
    on: bool,
    checked: bool,
    /// The latency threshold of each workload.
    within: Vec<SimDuration>,
    /// For each second in which requests ended: that second, the number of good requests and the total.
    seconds: Vec<(u32, u32, u32)>,
    pub injections: Vec<InjectionRecord>,
    /// The index of the first injection whose detection or recovery may still be recorded.
    open: usize,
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
    pub detected: Option<Time>,
    pub recovered: Option<Time>,
}

impl InjectionRecord {
    /// Whether a symptom at `now` may be due to this injection.
    fn may_cause(&self, now: Time) -> bool {
        self.ended.is_none_or(|ended| now.since(ended) <= AROUND)
    }

    /// Whether the injection can have had an effect. A fault with a duration counts even if it hit no target, because
    /// it may hit one later or affect client messages.
    fn hits_anything(&self) -> bool {
        self.victims > 0 || self.ended != Some(self.begun)
    }

    /// Whether the injection is active. An instantaneous one counts as active for [`AROUND`].
    fn is_active(&self, now: Time) -> bool {
        self.ended.is_none_or(|ended| ended == self.begun && now.since(ended) <= AROUND)
    }
}

/// The whole seconds since the start of the run.
fn second(time: Time) -> u32 {
    u32::try_from(time.as_nanos() / 1_000_000_000).unwrap_or(u32::MAX)
}

impl ChaosMeter {
    /// Creates a meter for a scenario's faults and steady-state checks.
    pub(crate) fn new(scenario: &Scenario) -> ChaosMeter {
        let Scenario { faults, steady_state, workloads, .. } = scenario;
        ChaosMeter {
            on: !(faults.is_empty() && steady_state.is_empty()),
            checked: !steady_state.is_empty(),
            faults: faults.len(),
            within: workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect(),
            checks: vec![CheckRecord::default(); steady_state.len()],
            ..ChaosMeter::default()
        }
    }

    /// Whether the meter needs the outcomes of requests.
    #[inline(always)]
    pub(super) fn is_on(&self) -> bool {
        self.on
    }

    /// Counts a workload's request that has ended. Call it only if the meter [is on](ChaosMeter::is_on).
    #[inline]
    pub(super) fn record_response(&mut self, now: Time, workload: usize, ok: bool, latency: SimDuration) {
        self.count(now, ok && latency <= self.within[workload]);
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
        let place = |time: Time| self.seconds.partition_point(|(bucket, ..)| *bucket < second(time));
        let (from, to) = (place(from), place(to).max(place(from)));
        let sum =
            |(good_count, all), bucket: &(u32, u32, u32)| (good_count + u64::from(bucket.1), all + u64::from(bucket.2));
        let (good_count, all) = self.seconds[from..to].iter().fold((0, 0), sum);
        (all > 0).then(|| 100.0 * good_count as f64 / all as f64)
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
                    let ended = at_once.then_some(now);
                    let hit = Vec::new();
                    let detected = None;
                    let recovered = None;
                    let record =
                        InjectionRecord { fault, injection, begun: now, ended, victims, hit, detected, recovered };
                    self.injections.push(record);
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
                let mut open = self.injections[self.open..].iter_mut();
                if let Some(record) = open.find(|record| record.injection == injection) {
                    record.ended = Some(now);
                }
            }
            Fact::Steady { check, holds } => self.steady(now, check, holds),
            Fact::Halted { check } => self.halted = Some((now, check)),
            Fact::ApiRead(reading) if reading.refused > 0.0 => self.alarm(now),
            Fact::Probed { ok: false, .. }
            | Fact::NodeLost { .. }
            | Fact::Commanded { command: Command::Delete { cause: Some(_), .. } } => self.alarm(now),
            Fact::Recovered(recovery) if recovery.success && !self.checked => {
                self.healed(now, recovery.incident.since);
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
            self.mark_detected(now);
            return;
        }
        if let Some(since) = record.since.take() {
            record.broken += now.since(since);
        }
        if self.checks.iter().all(|record| record.since.is_none()) {
            let open = self.injections[self.open..].iter_mut().filter(|record| record.detected.is_some());
            open.for_each(|record| _ = record.recovered.get_or_insert(now));
        }
    }

    /// Records a sign of failure, such as a failed probe or a lost node. Without checks, this counts as detection.
    fn alarm(&mut self, now: Time) {
        if !self.checked && self.open < self.injections.len() {
            self.mark_detected(now);
        }
    }

    /// Marks the active injections as detected or, if there are none, the one that was injected last.
    fn mark_detected(&mut self, now: Time) {
        // Skip injections that ended too long ago to be detected.
        while self.injections.get(self.open).is_some_and(|record| !record.may_cause(now) && record.ended.is_some()) {
            let checked = self.checked;
            let record = &self.injections[self.open];
            if checked && record.detected.is_some() && record.recovered.is_none() {
                break;
            }
            self.open += 1;
        }
        let hits = |record: &&mut InjectionRecord| record.hits_anything() && record.may_cause(now);
        let mut candidates: Vec<&mut InjectionRecord> = self.injections[self.open..].iter_mut().filter(hits).collect();
        match candidates.iter().any(|record| record.is_active(now)) {
            true => candidates.retain(|record| record.is_active(now)),
            false => drop(candidates.drain(..candidates.len().saturating_sub(1))),
        }
        candidates.into_iter().for_each(|record| _ = record.detected.get_or_insert(now));
    }

    /// Records a recovery from a failure that began at `since`, and attributes it to the last injection before then.
    fn healed(&mut self, now: Time, since: Time) {
        let last = self.injections.partition_point(|record| record.begun <= since);
        if let Some(record) = last.checked_sub(1).map(|index| &mut self.injections[index]) {
            // If no detection was recorded, use the start of the failure, because a restart implies that the failure
            // was noticed at once.
            record.detected.get_or_insert(since);
            record.recovered = Some(now);
        }
    }

    /// The number and total duration of a check's violations up to `end`.
    pub fn broken(&self, check: usize, end: Time) -> (u64, SimDuration) {
        let record = self.checks.get(check).copied().unwrap_or_default();
        (record.breaks, record.broken + record.since.map_or(SimDuration::ZERO, |since| end.since(since)))
    }
}
