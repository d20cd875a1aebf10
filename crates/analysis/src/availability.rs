//! Turns an estimate of long-run availability into evidence and metrics, so that the usual assessment judges it.

mod data_counters;
mod findings;
mod targets;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_availability::{Effort, Estimate, Halt, Indicator, Question, Replay, Session};
use gameday_engine::alerting;
use gameday_loader::Loaded;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::requests::workload::WorkloadId;
use sim_core::SimDuration;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::logs::FirstCause;
use sim_core::results::Verdict;

pub use self::findings::{cause_name, name_of};
pub use self::targets::{DataLoss, Targets};
use crate::assessment::Evidence;
use crate::behaviour::{Behaviour, Detail};
use crate::cell::Cell;
use crate::record::RunRecord;
use crate::{Progress, metrics};

/// The effort of `gameday availability`, of a test, and of one replication of a study.
pub const FULL_EFFORT: Effort = Effort {
    precision: 0.15,
    for_precision: 200_000_000,
    for_clear_pass: 20_000_000,
    for_verdict: 1_000_000_000,
    for_calm_bound: 4_000_000,
    checks_itself: true,
};
pub(crate) const TEST_EFFORT: Effort =
    Effort { precision: 0.25, for_precision: 10_000_000, for_calm_bound: 0, ..FULL_EFFORT };
pub(crate) const STUDY_EFFORT: Effort = Effort { for_verdict: 50_000_000, ..TEST_EFFORT };

/// The metrics that are not estimated, such as latency, come from a run without faults of at most this length.
const CALM_RUN_MAX: SimDuration = SimDuration::from_secs(3_600);

/// What to tell users about [`Halt::Overloaded`].
pub const OVERLOADED: &str =
    "an episode exceeded the simulator's size limit, because requests pile up without end; give the calls a timeout";

/// One replication of a valid scenario that has `estimate_over`.
#[derive(Clone, Copy)]
pub struct Estimation<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// Its data files.
    pub inputs: &'a Inputs,
    /// Its measures and checks.
    pub targets: &'a Targets,
    /// The index of the replication.
    pub replication: u32,
}

impl<'a> Estimation<'a> {
    /// Runs the estimator.
    ///
    /// # Errors
    ///
    /// If it ends before it has any result.
    pub fn estimate(self, effort: Effort, session: &dyn Session, stop: &AtomicBool) -> Result<Estimate<'a>, Halt> {
        let Estimation { scenario, inputs, targets, replication } = self;
        let question =
            Question { scenario, inputs, over: targets.over, replication, measures: &targets.measures, effort };
        gameday_availability::estimate(question, session, stop)
    }

    /// The evidence if there was no time for [`Estimation::evidence`], for this `reason`. It cannot give a pass.
    pub fn unfinished_evidence(self, estimate: &Estimate<'_>, reason: &str) -> Evidence {
        let condition =
            Condition::new(ConditionKind::Incomplete, "", Verdict::Inconclusive, reason.to_owned(), String::new());
        self.evidence_with(estimate, Some(condition))
    }

    /// The evidence of `estimate` alone.
    pub fn partial_evidence(self, estimate: &Estimate<'_>) -> Evidence {
        self.evidence_with(estimate, None)
    }

    fn evidence_with(self, estimate: &Estimate<'_>, condition: Option<Condition>) -> Evidence {
        let mut findings = findings::of(estimate, self.targets);
        findings.extend(condition);
        let mut evidence = Evidence::estimated(self.scenario, self.targets.samples(estimate), findings);
        for loss in self.targets.data_losses.iter().filter(|loss| loss.harm.is_none()) {
            let occasion = loss.failing_measure(estimate).and_then(|measure| findings::occasion(estimate, measure));
            if let Some(occasion) = occasion {
                evidence.add_violation(&loss.component, format!("a write is lost or a read is stale {occasion}"));
            }
        }
        evidence
    }

    /// The most frequent first cause of the requests that a `measure` counts in a run of `replay`, and where it is.
    pub fn first_cause(self, replay: &Replay, measure: usize, stop: &AtomicBool) -> Option<(String, String)> {
        let finished = crate::simulation::replicate(&replay.scenario, self.inputs, 0, None, &(), stop)?;
        let rows = crate::diagnosis::first_causes(&Layout::of(&replay.scenario), &finished.replication.measure);

        let counted = |row: &FirstCause| {
            let is_of_row = |id: WorkloadId| self.scenario.workloads.keys()[usize::from(id.0)] == row.workload;
            let [failed, late] = [row.failed as f64, row.late as f64];
            let counts = self.targets.measures[measure].indicators.iter().map(|indicator| match *indicator {
                Indicator::Requests(id, Some(_)) if is_of_row(id) => failed + late,
                Indicator::Requests(id, None) if is_of_row(id) => failed,
                _ => 0.0,
            });
            counts.sum::<f64>()
        };
        let row = rows
            .iter()
            .filter(|row| counted(row) > 0.0)
            .max_by(|first, second| counted(first).total_cmp(&counted(second)))?;
        Some((row.cause.to_owned(), row.at.clone()))
    }

    /// The evidence of `estimate`, with the gaps that its faults expose, the data that is lost while the system starts,
    /// and the results at the ends of the scenario's unknowns. Returns `None` if `stop` was set.
    pub fn evidence(self, estimate: &Estimate<'_>, stop: &AtomicBool) -> Option<Evidence> {
        let mut evidence = self.partial_evidence(estimate);
        for drill in estimate.drills(stop).iter().filter(|_| self.replication == 0) {
            let finished = crate::simulation::replicate(&drill.scenario, self.inputs, 0, None, &(), stop)?;
            let (_, of_drill) = crate::record::measure(&Layout::of(&drill.scenario), self.inputs, &finished);
            evidence.add_gaps_of(self.scenario, &of_drill);
        }

        if self.targets.data_losses.iter().any(|loss| loss.harm.is_some()) {
            let mut start = alerting::undisturbed(self.scenario).expect("the scenario has a fault");
            start.duration = start.duration.min(estimate.settling_time());
            start.warm_up = SimDuration::ZERO;
            start.sample_every = None;
            let finished = crate::simulation::replicate(&start, self.inputs, self.replication, None, &(), stop)?;
            let (values, of_start) = crate::record::measure(&Layout::of(&start), self.inputs, &finished);
            evidence.add_losses_of_start(&of_start, &self.targets.lost_by_check(&values));
        }

        let at_other_values = |scenario: &Scenario, inputs: &Inputs| {
            let other = Estimation { scenario, inputs, ..self };
            match other.estimate(Effort { for_precision: 0, ..TEST_EFFORT }, &(), stop) {
                Ok(estimate) => (!estimate.is_partial).then(|| other.partial_evidence(&estimate)),
                Err(halt) => (halt == Halt::Overloaded).then(|| Evidence::incomplete(OVERLOADED.to_owned())),
            }
        };
        evidence.with_ranges((self.scenario, self.inputs), self.replication, &at_other_values, false, None)
    }
}

/// Passes the events of an estimate on to the progress of a study.
struct Events<'a>(&'a dyn Progress);

impl Session for Events<'_> {
    fn completed(&self, _: u32, events: u64, _: &dyn Fn() -> String) {
        self.0.advanced(0.0, events);
    }
}

/// The record of one replication of a scenario that has `estimate_over`. Returns `None` if `stop` was set.
pub(crate) fn record(
    loaded: &Loaded,
    replication: u32,
    effort: Effort,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> Option<RunRecord> {
    let Loaded { scenario, inputs, .. } = loaded;
    let targets = &Targets::new(scenario, inputs);
    let estimation = Estimation { scenario, inputs, targets, replication };

    // A thread that waited for nested work could start another run of the study, and hold the claim on this one.
    let thread = rayon::ThreadPoolBuilder::new().num_threads(1).build().ok()?;
    let estimate = match thread.install(|| estimation.estimate(effort, &Events(progress), stop)) {
        Err(Halt::Overloaded) => return Some(RunRecord::failed(OVERLOADED)),
        result => result.ok().filter(|estimate| !estimate.is_partial)?,
    };
    let mut evidence = thread.install(|| estimation.evidence(&estimate, stop))?;

    let mut calm = alerting::undisturbed(scenario).expect("the scenario has a fault");
    if calm.duration > calm.warm_up + CALM_RUN_MAX {
        calm.duration = calm.warm_up + CALM_RUN_MAX;
        calm.sample_every = None;
    }
    let layout = Layout::of(&calm);
    let finished = crate::simulation::replicate(&calm, inputs, replication, None, progress, stop)?;
    let mut values = metrics::metrics(&layout, &finished.replication);
    values.retain(|value| !["fault", "action", "release"].contains(&value.metric.kind.as_str()));
    targets.replace_metrics(&layout, &estimate, &mut values);

    evidence.behaviour = Some(Behaviour::new(&layout, &finished.replication, &values, Detail::Totals));
    let cell = Cell { events: estimate.events(), timeline: Vec::new(), ..Cell::new(values, &finished, replication) };
    Some(RunRecord { cell, evidence: Some(Arc::new(evidence)) })
}
