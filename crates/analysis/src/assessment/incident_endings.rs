//! Decides what it means that an incident is still open at the end of a run.
//!
//! For example, a database that has been down for five minutes has not recovered. A pod that crashed five seconds
//! before the end has not had the time to. If earlier crashes of that kind recovered, the run has already shown what
//! follows.

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_engine::measure::objective::SlowBudget;
use gameday_spec::layout::Layout;
use gameday_spec::schema::{During, Workload};
use models::traffic::Profile;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use crate::metrics::Replication;

/// The time that a system gets to recover before an open incident counts as unrecovered: a number of seconds, or this
/// fraction of the measured run if that is shorter.
const GRACE: (f64, f64) = (30.0, 0.25);
/// An earlier incident is comparable only if its peak was at least this fraction of the open incident's.
const COMPARABLE_PEAK: f64 = 0.5;
/// Incidents are chronic if they fill the first fraction of a run, and one of them lasts beyond the second.
const CHRONIC: (f64, f64) = (0.25, 2.0 / 3.0);

/// The seconds that the system gets to recover in this replication.
pub(super) fn grace_s(replication: &Replication) -> f64 {
    GRACE.0.min(GRACE.1 * replication.measure.measured(replication.end).as_secs_f64())
}

/// How an incident ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Ending {
    Recovered,
    /// The incident is open, but is like earlier ones that recovered, or is a random busy period that the checks judge.
    Transient,
    /// The run ended too soon to show whether the incident recovers, or stays recovered.
    TooRecent,
    /// The incident paused, but such incidents fill much of a run in which nothing changes.
    Chronic,
    /// The incident is open, or its harm cannot be undone.
    Lasting,
}

pub(super) struct Endings<'a> {
    layout: &'a Layout<'a>,
    replication: &'a Replication,
    /// The incidents that can be precedents for each other.
    incidents: &'a [DegradedPeriod],
    end_s: f64,
    grace_s: f64,
}

impl<'a> Endings<'a> {
    pub(super) fn new(layout: &'a Layout<'a>, replication: &'a Replication, incidents: &'a [DegradedPeriod]) -> Self {
        Endings { layout, replication, incidents, end_s: replication.end.as_secs_f64(), grace_s: grace_s(replication) }
    }

    pub(super) fn of(&self, incident: &DegradedPeriod) -> Ending {
        if incident.harm().is_permanent() {
            return Ending::Lasting;
        }
        if let Some(to_s) = incident.to_s {
            return self.of_closed(incident, to_s);
        }
        let injections = &self.replication.measure.chaos.injections;
        let active = || injections.iter().filter(|record| record.ended.is_none());
        let is_endless = |fault: u16| {
            let fault = &self.layout.scenario.faults[usize::from(fault)];
            fault.lasts.is_none() && fault.until.is_none()
        };
        let start_s = incident.from_s.unwrap_or(0.0);
        let is_young = self.end_s - start_s < self.grace_s;
        // A young incident is blamed on an endless fault only if no other fault came after that one.
        let suspects = if is_young { &injections[injections.len().saturating_sub(1)..] } else { injections };
        if suspects.iter().any(|record| record.ended.is_none() && is_endless(record.fault.0)) {
            return Ending::Lasting;
        }
        if self.has_precedent(incident) || self.is_busy_period(incident, is_young) {
            return Ending::Transient;
        }
        // A fault that was active when the incident began, and was cleared just before the end, also left no time.
        let was_just_cleared = active().next().is_none()
            && injections.iter().any(|record| {
                record.begun.as_secs_f64() <= start_s + self.layout.scenario.step().as_secs_f64()
                    && record.ended.is_some_and(|ended| self.end_s - ended.as_secs_f64() < self.grace_s)
            });
        if is_young || was_just_cleared { Ending::TooRecent } else { Ending::Lasting }
    }

    /// How an incident ended whose bad requests stopped at `to_s`. A pause is no recovery if nothing changed that would
    /// explain one: a pool that is too small, or a breaker that flaps, also has quiet seconds.
    fn of_closed(&self, incident: &DegradedPeriod, to_s: f64) -> Ending {
        let scenario = self.layout.scenario;
        let measure = &self.replication.measure;
        let from_s = incident.from_s.unwrap_or(0.0);
        let is_constant = |workload: &Workload| matches!(workload.rate, None | Some(Profile::Constant(_)));
        let was_cleared = |record: &InjectionRecord| record.ended.is_some_and(|ended| ended.as_secs_f64() >= from_s);
        if incident.harm() != Harm::Requests
            || self.is_judged(incident)
            || !scenario.workloads.values().all(is_constant)
            || measure.chaos.injections.iter().any(was_cleared)
        {
            return Ending::Recovered;
        }
        let is_alike = |own: &&DegradedPeriod| (&own.kind, &own.subject) == (&incident.kind, &incident.subject);
        let length_s = |own: &DegradedPeriod| own.to_s.unwrap_or(self.end_s) - own.from_s.unwrap_or(0.0);
        let alike = || self.incidents.iter().filter(is_alike);
        let is_chronic = self.is_undisturbed()
            && (alike().count() > 1 || measure.cluster.scalings.0.is_empty())
            && alike().map(length_s).sum::<f64>() >= CHRONIC.0 * self.end_s
            && to_s >= CHRONIC.1 * self.end_s;
        if is_chronic {
            Ending::Chronic
        } else if self.end_s - to_s < self.grace_s && length_s(incident) > 2.0 * self.grace_s {
            Ending::TooRecent
        } else {
            Ending::Recovered
        }
    }

    /// Whether the system is undisturbed, and checks on the whole run say how many such bad requests are acceptable.
    fn is_judged(&self, incident: &DegradedPeriod) -> bool {
        let Some(index) = self.layout.scenario.workloads.get_index_of(&incident.subject) else { return false };
        let objective = self.replication.measure.slow[index].objective;
        self.is_undisturbed()
            && self.layout.scenario.expect.iter().all(|expect| expect.during == During::Whole)
            && (incident.failed == 0 || objective.failure_budget.is_some())
            && (incident.late == 0 || objective.slow_budget != SlowBudget::Unstated || self.limits_latency())
    }

    fn limits_latency(&self) -> bool {
        self.layout.scenario.expect.iter().any(|expect| {
            let is_of_latency = |name: &String| name.contains("latency") || name.ends_with("p50");
            expect.below.is_some() && expect.metric.as_ref().is_some_and(is_of_latency)
        })
    }

    /// Whether the scenario has no fault, action or release.
    pub(super) fn is_undisturbed(&self) -> bool {
        let scenario = self.layout.scenario;
        scenario.injections().next().is_none() && scenario.releases.is_empty() && scenario.pipelines.is_empty()
    }

    /// Whether a fault is injected repeatedly, and the system has recovered from such an incident before.
    fn has_precedent(&self, incident: &DegradedPeriod) -> bool {
        let Some(start_s) = incident.from_s else { return false };
        let injections = &self.replication.measure.chaos.injections;
        let latest = start_s + self.layout.scenario.step().as_secs_f64();
        let before = &injections[..injections.partition_point(|record| record.begun.as_secs_f64() <= latest)];
        let is_repeated =
            before.split_last().is_some_and(|(last, earlier)| earlier.iter().any(|record| record.fault == last.fault));
        is_repeated && self.has_comparable_recovery(incident)
    }

    /// Whether an earlier incident of the same subject was as long and about as severe, and recovered.
    fn has_comparable_recovery(&self, incident: &DegradedPeriod) -> bool {
        let start_s = incident.from_s.unwrap_or(0.0);
        let is_comparable = |earlier: &DegradedPeriod| {
            let lasted_s = earlier.from_s.zip(earlier.to_s).map(|(from, to)| to - from);
            (&earlier.kind, &earlier.subject) == (&incident.kind, &incident.subject)
                && lasted_s.is_some_and(|lasted_s| lasted_s >= self.end_s - start_s)
                && earlier.worst.0 >= COMPARABLE_PEAK * incident.worst.0
        };
        self.incidents.iter().any(is_comparable)
    }

    /// Whether the incident is a random busy period under constant load, in an undisturbed system that still responds,
    /// and either a check judges such requests or an earlier busy period recovered.
    fn is_busy_period(&self, incident: &DegradedPeriod, is_young: bool) -> bool {
        let scenario = self.layout.scenario;
        let measure = &self.replication.measure;
        let Some(index) = scenario.workloads.get_index_of(&incident.subject) else { return false };
        let objective = measure.slow[index].objective;
        let has_recovered_before = self.has_comparable_recovery(incident);
        incident.harm() == Harm::Requests
            && incident.from_s.is_some()
            && self.is_undisturbed()
            && measure.cluster.recoveries.0.is_empty()
            && super::pile_up::has_constant_load(scenario)
            && measure.workloads[index].steps.last().is_some_and(|step| step.ok > 0)
            && (incident.failed == 0 || is_young && objective.failure_budget.is_some())
            && (incident.late == 0
                || objective.slow_budget != SlowBudget::Unstated
                || self.limits_latency()
                || has_recovered_before)
    }
}
