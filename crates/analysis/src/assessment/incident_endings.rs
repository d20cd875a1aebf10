//! Decides what it means that an incident is still open at the end of a run.
//!
//! For example, a database that has been down for five minutes has not recovered. A pod that crashed five seconds
//! before the end has not had the time to. If earlier crashes of that kind recovered, the run has already shown what
//! follows.

use std::cell::OnceCell;

use gameday_engine::measure::Measure;
use gameday_engine::measure::chaos::InjectionRecord;
use gameday_engine::measure::cluster::RecoveryEnd;
use gameday_engine::measure::objective::SlowBudget;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Scenario, Workload};
use models::traffic::Profile;
use models::world::Gauge;
use serde::{Deserialize, Serialize};
use sim_core::Time;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;
use sim_core::stats::mean;

use super::pile_up::{has_constant_load, has_constant_rate};
use super::{IncidentRecord, last_burst, unfinished_releases};
use crate::metrics::{LEVEL, Replication, utilisation};

/// The time that a system gets to recover before an open incident counts as unrecovered: a number of seconds, or this
/// fraction of the measured run if that is shorter.
const GRACE: (f64, f64) = (30.0, 0.25);
/// An earlier incident is comparable only if its peak was at least this fraction of the open incident's.
const COMPARABLE_PEAK: f64 = 0.5;
/// Incidents are chronic if they fill the first fraction of a run, and one of them lasts beyond the second.
const CHRONIC: (f64, f64) = (0.25, 2.0 / 3.0);
/// From this fraction of bad requests, an incident is a collapse rather than a busy period.
const COLLAPSE: f64 = 0.25;
/// A system has stopped responding if this many requests have arrived since its last success.
const UNANSWERED_MAX: u64 = 10;
/// The start or the end of an incident shows only beside this many sampling intervals without it.
const QUIET_STEPS: f64 = 3.0;
/// The utilisation, in percent, at which a service counts as saturated.
const SATURATED: f64 = 95.0;
/// An open incident can be this many times as long as its precedent, because two of them can overlap.
const OVERLAPPING_DRAWS: f64 = 2.0;
/// A service has a standing queue if this many requests wait per replica in a quarter of the sampling intervals.
const STANDING_QUEUE: f64 = 0.5;

/// The seconds that the system gets to recover in this replication.
pub(super) fn grace_s(replication: &Replication) -> f64 {
    GRACE.0.min(GRACE.1 * replication.measure.measured(replication.end).as_secs_f64())
}

/// Whether a service is saturated in the last quarter of the run, so that its queue may not be stable.
fn ends_saturated(scenario: &Scenario, measure: &Measure) -> bool {
    let series = utilisation(scenario, measure);
    let mut columns = series.groups.iter().flat_map(|group| &group.values);
    columns.any(|percents| mean(percents[3 * percents.len() / 4..].iter().copied()) >= SATURATED)
}

/// Whether a service is so busy that it has long busy periods.
fn has_standing_queue(replication: &Replication) -> bool {
    replication.measure.services.iter().any(|meter| {
        let waiting = &meter.gauges[Gauge::Waiting as usize].steps;
        let limit = STANDING_QUEUE * meter.gauges[Gauge::Running as usize].mean();
        4 * waiting.iter().filter(|(_, requests)| *requests > limit).count() > waiting.len()
    })
}

/// How an incident ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Ending {
    Recovered,
    /// The incident is open, but is like earlier ones that recovered, or is a random busy period that the checks judge.
    Transient,
    /// The run ended too soon to show whether the incident recovers, or stays recovered.
    TooRecent,
    /// The bad requests stopped with the traffic, and no good request followed.
    Unverified,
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
    has_faulty_pods: bool,
    ends_saturated: OnceCell<bool>,
}

impl<'a> Endings<'a> {
    pub(super) fn new(layout: &'a Layout<'a>, replication: &'a Replication, incidents: &'a [DegradedPeriod]) -> Self {
        Endings {
            layout,
            replication,
            incidents,
            end_s: replication.end.as_secs_f64(),
            grace_s: grace_s(replication),
            ends_saturated: OnceCell::new(),
            has_faulty_pods: unfinished_releases::has_faulty_pods(layout, replication),
        }
    }

    pub(super) fn of(&self, incident: &DegradedPeriod) -> Ending {
        if incident.harm().is_permanent() {
            return Ending::Lasting;
        }
        let burst = self.last_burst(incident);
        let incident = burst.as_ref().unwrap_or(incident);
        if let Some(to_s) = incident.to_s {
            return self.of_closed(incident, to_s);
        }
        let injections = &self.replication.measure.chaos.injections;
        let active = || injections.iter().filter(|record| record.ended.is_none());
        let start_s = incident.from_s.unwrap_or(0.0);
        let is_young = self.end_s - start_s < self.grace_s;
        // A young incident is blamed on an endless fault only if no other fault came after that one.
        let suspects = if is_young { &injections[injections.len().saturating_sub(1)..] } else { injections };
        if suspects.iter().any(|record| self.is_endless(record)) {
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
        if is_young || was_just_cleared {
            return Ending::TooRecent;
        }

        self.after_last_fault(incident).unwrap_or(Ending::Lasting)
    }

    /// The last burst of an open incident, if it joins the bad requests of several random faults.
    fn last_burst(&self, incident: &DegradedPeriod) -> Option<DegradedPeriod> {
        if incident.harm() != Harm::Requests || incident.to_s.is_some() {
            return None;
        }

        let measure = &self.replication.measure;
        let meter = Subject::find(self.layout.scenario, &incident.kind, &incident.subject)?.meter(measure);
        let draws = Vec::from_iter(measure.chaos.injections.iter().filter(|record| self.is_random(record)));
        last_burst::find(incident, meter, &draws, self.grace_s)
    }

    /// Whether chance chose the time of an injection.
    fn is_random(&self, record: &InjectionRecord) -> bool {
        self.layout.scenario.faults[usize::from(record.fault.0)].when.is_random()
            || self.replication.measure.chaos.randomly_scripted.contains(&record.fault)
    }

    /// The time at which the last fault ended. `None` if one is still active, or if there are releases or actions.
    fn faults_end_s(&self) -> Option<f64> {
        if !self.layout.scenario.releases.is_empty() || !self.replication.measure.chaos.actions.is_empty() {
            return None;
        }

        let injections = &self.replication.measure.chaos.injections;
        let ends: Option<Vec<Time>> = injections.iter().map(|record| record.ended).collect();
        ends?.into_iter().max().map(Time::as_secs_f64)
    }

    /// How an incident ended that is open only because the traffic is sparse: no request was bad after the last fault.
    fn after_last_fault(&self, incident: &DegradedPeriod) -> Option<Ending> {
        let scenario = self.layout.scenario;
        let from_s = self.faults_end_s()? + scenario.step().as_secs_f64();
        if incident.harm() != Harm::Requests
            || self.end_s - self.faults_end_s()? < self.grace_s
            || self.has_open_repair(self.end_s)
        {
            return None;
        }

        let meter = Subject::find(scenario, &incident.kind, &incident.subject)?.meter(&self.replication.measure);
        let mut good = 0;
        for (_, outcomes) in meter.steps.iter().zip(&meter.outcomes).filter(|(step, _)| step.end.as_secs_f64() > from_s)
        {
            if outcomes.failed + outcomes.late + outcomes.overdue > 0 {
                return None;
            }
            good += outcomes.good;
        }
        Some(if good > 0 { Ending::Recovered } else { Ending::Unverified })
    }

    /// Whether a pod or a node that failed before `time_s` is still not back at the end.
    fn has_open_repair(&self, time_s: f64) -> bool {
        let mut recoveries = self.replication.measure.cluster.recoveries.0.iter();
        recoveries.any(|(_, (recovery, end))| {
            matches!(end, RecoveryEnd::Unfinished) && recovery.incident.since.as_secs_f64() <= time_s
        })
    }

    /// Whether a busy system is steady again at `from_s`: its faults are long over, and have changed no pod.
    fn has_settled(&self, from_s: f64) -> bool {
        let cluster = &self.replication.measure.cluster;
        self.faults_end_s().is_some_and(|end_s| end_s + self.grace_s < from_s)
            && cluster.recoveries.0.is_empty()
            && cluster.scalings.0.is_empty()
            && has_constant_load(self.layout.scenario)
            && has_standing_queue(self.replication)
    }

    /// How an incident ended whose bad requests stopped at `to_s`. A pause is no recovery if nothing changed that would
    /// explain one: a pool that is too small, or a breaker that flaps, also has quiet seconds.
    fn of_closed(&self, incident: &DegradedPeriod, to_s: f64) -> Ending {
        if incident.harm() == Harm::Requests
            && let Some(ending) = self.without_traffic(incident, to_s)
        {
            return ending;
        }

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
            && (incident.late == 0
                || objective.slow_budget != SlowBudget::Unstated
                || self.limits_latency()
                || self.has_mild_queues(index))
    }

    /// Whether the slow requests of `workload` come from stable queues in a steady system, and none is far too slow. The
    /// check on its failures then says enough.
    pub(super) fn has_mild_queues(&self, workload: usize) -> bool {
        let scenario = self.layout.scenario;
        let measure = &self.replication.measure;

        self.is_steady()
            && scenario.components.is_empty()
            && scenario.workloads[workload].users.is_none()
            && measure.slow[workload].objective.failure_budget.is_some()
            && measure.workloads[workload].outcomes.iter().all(|outcomes| outcomes.severe == 0)
            && !self.ends_saturated.get_or_init(|| ends_saturated(scenario, measure))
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

    /// Whether the incident is a random busy period of a steady system that still responds.
    ///
    /// A queue that really grows is found as a [pile-up](super::pile_up).
    fn is_busy_period(&self, incident: &DegradedPeriod, is_young: bool) -> bool {
        let scenario = self.layout.scenario;
        let measure = &self.replication.measure;
        let Some(index) = scenario.workloads.get_index_of(&incident.subject) else { return false };
        let silence = measure.workloads[index].steps.iter().rev().take_while(|step| step.ok == 0);
        let still_responds = silence.clone().map(|step| step.begun).sum::<u64>() < UNANSWERED_MAX
            && silence.map(|step| step.length.as_secs_f64()).sum::<f64>() < self.grace_s;
        let is_at_rest =
            self.is_undisturbed() && measure.cluster.recoveries.0.is_empty() && has_constant_load(scenario)
                || incident.from_s.is_some_and(|from_s| self.has_settled(from_s));
        if incident.harm() != Harm::Requests || !is_at_rest || !still_responds {
            return false;
        }

        // The checks see all of an incident that spans the run.
        let Some(from_s) = incident.from_s else { return self.is_judged(incident) && incident.share() < COLLAPSE };

        // A component can fill up or stall for good, whereas a plain queue has no state but its length.
        let has_only_queues = scenario.components.is_empty();
        let objective = measure.slow[index].objective;
        let has_no_data =
            scenario.components.values().all(|component| component.properties().application_limit().is_some());
        let is_mild = has_no_data && (incident.failed as f64) < COLLAPSE * incident.ended as f64;
        let is_brief = has_only_queues && self.end_s - from_s < CHRONIC.0 * self.end_s;
        let accepts_failures = incident.failed == 0 || objective.failure_budget.is_some() && (is_young || is_mild);
        let accepts_delays = incident.late == 0
            || objective.slow_budget != SlowBudget::Unstated
            || self.limits_latency()
            || self.has_mild_queues(index)
            || is_brief
            || self.has_comparable_recovery(incident);
        accepts_failures && accepts_delays
    }

    /// Whether nothing changes in the replication: it has no fault, action, release, restart, scaling or change of load.
    pub(super) fn is_steady(&self) -> bool {
        let cluster = &self.replication.measure.cluster;
        let is_constant = |workload: &Workload| workload.users.is_some() || has_constant_rate(workload);
        self.is_undisturbed()
            && cluster.recoveries.0.is_empty()
            && cluster.scalings.0.is_empty()
            && self.layout.scenario.workloads.values().all(is_constant)
    }

    /// Whether an injection is active at the end, and nothing would end it. A script would, if it has lifted a longer one.
    fn is_endless(&self, record: &InjectionRecord) -> bool {
        let fault = &self.layout.scenario.faults[usize::from(record.fault.0)];
        let mut all = self.replication.measure.chaos.injections.iter();
        let is_lifted_by_script = fault.when.is_scripted()
            && all.any(|other| {
                other.fault == record.fault
                    && other
                        .ended
                        .is_some_and(|ended| ended.since(other.begun) > self.replication.end.since(record.begun))
            });
        record.ended.is_none() && fault.lasts.is_none() && fault.until.is_none() && !is_lifted_by_script
    }

    /// How an incident ended whose traffic stopped at `to_s`. `None` if good requests followed.
    fn without_traffic(&self, incident: &DegradedPeriod, to_s: f64) -> Option<Ending> {
        // Long-lived clients stop their requests once they are connected. Those that are not are a hidden outage.
        if self.layout.scenario.workloads.get(&incident.subject).is_some_and(|workload| workload.clients.is_some()) {
            return None;
        }

        let measure = &self.replication.measure;
        let subject = Subject::find(self.layout.scenario, &incident.kind, &incident.subject).unwrap_or(Subject::Run);
        let meter = subject.meter(measure);
        let later = meter.steps.iter().zip(&meter.outcomes).filter(|(step, _)| step.end.as_secs_f64() > to_s);
        let good: u64 = later.map(|(_, outcomes)| outcomes.all() - outcomes.failed - outcomes.late).sum();

        let injections = &measure.chaos.injections;
        let from_s = incident.from_s.unwrap_or(0.0);
        let was_cleared = injections.iter().filter_map(|record| record.ended).any(|time| time.as_secs_f64() > from_s);
        let has_cause = self.has_faulty_pods || !was_cleared && injections.iter().any(|record| record.ended.is_none());
        // While the cause is still there, a few requests can be good by luck.
        let luck = libm::pow(1.0 - incident.share().min(1.0), good as f64);
        let may_be_luck = luck > 1.0 - LEVEL;
        if has_cause && may_be_luck {
            return Some(Ending::Lasting);
        }
        (good == 0 || may_be_luck && self.has_open_repair(to_s)).then_some(Ending::Unverified)
    }

    /// Describes an incident that chance started: one that began during or just after a temporary fault at a random
    /// time, or bad requests in a steady system whose checks limit its failures.
    pub(super) fn draw(&self, incident: &DegradedPeriod) -> Option<DrawnIncident> {
        let burst = self.last_burst(incident);
        let incident = burst.as_ref().unwrap_or(incident);
        let scenario = self.layout.scenario;
        let injections = &self.replication.measure.chaos.injections;
        let step_s = scenario.step().as_secs_f64();
        let from_s = incident.from_s.unwrap_or(self.replication.warm.0.as_secs_f64());
        let is_cause = |record: &InjectionRecord| {
            self.is_random(record)
                && record.begun.as_secs_f64() <= from_s + QUIET_STEPS * step_s
                && record.ended.is_none_or(|ended| from_s <= ended.as_secs_f64() + self.grace_s)
        };

        let fault = injections.iter().rfind(|record| is_cause(record)).map(|record| record.fault.0);
        let spans_run = incident.from_s.is_none() && incident.to_s.is_none();
        let index = scenario.workloads.get_index_of(&incident.subject);
        let budget = index.and_then(|index| self.replication.measure.slow[index].objective.failure_budget);
        let may_be_queue =
            incident.harm() == Harm::Requests && !spans_run && (incident.failed == 0 || budget.is_some());
        if fault.is_none() && !(may_be_queue && (self.is_steady() || self.has_settled(from_s))) {
            return None;
        }

        let is_other_cause =
            |record: &InjectionRecord| self.is_endless(record) || record.ended.is_none() && !self.is_random(record);
        if incident.harm().is_permanent() || self.has_faulty_pods || injections.iter().any(is_other_cause) {
            return None;
        }

        let length_s = incident.to_s.unwrap_or(self.end_s - QUIET_STEPS * step_s) - from_s;
        let peak = if incident.worst.0.is_finite() { incident.worst.0 } else { 0.0 };
        Some(DrawnIncident { fault, length_s, peak })
    }
}

/// An incident that starts at a random time. Among many replications, some must end during such an incident.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct DrawnIncident {
    /// The index of the fault. `None` for a busy period.
    pub(super) fault: Option<u16>,
    /// How long the incident is known to have lasted.
    length_s: f64,
    peak: f64,
}

impl IncidentRecord {
    /// Whether this incident recovered, and so shows how `open` would end. They can be from different replications.
    pub(super) fn is_precedent_of(&self, open: &IncidentRecord) -> bool {
        let Some((earlier, later)) = self.draw.zip(open.draw) else { return false };
        self.ending == Ending::Recovered
            && (self.harm, &self.subject, earlier.fault) == (open.harm, &open.subject, later.fault)
            && OVERLAPPING_DRAWS * earlier.length_s >= later.length_s
            && earlier.peak >= COMPARABLE_PEAK * later.peak
    }
}
