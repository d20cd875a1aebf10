//! Estimates the availability of the scenario with a set of changes, and runs its replays.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_analysis::Template;
use gameday_analysis::assessment::assess;
use gameday_analysis::availability::{Estimation, OVERLOADED, Targets, name_of};
use gameday_availability::{
    Effort, Estimate, Halt, Indicator, Measure, PlainRun, Question, Replay, Session, Unavailability, plain_run,
};
use gameday_loader::Loaded;
use gameday_loader::text::{Code, Diagnostic, Diagnostics};
use sim_core::Time;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::results::{Check, Verdict};

use super::healthy_releases::blocks_healthy_release;
use super::{CHECKING, RANKING};
use crate::study::Level;
use crate::study::advise::candidates::changed_test;
use crate::study::advise::runner::repeats_calls;
use gameday_analysis::Progress;

/// The replays of at most this many causes are run, each with at least this part of the downtime.
const CAUSES_MAX: usize = 3;
const SHARE_MIN: f64 = 0.1;

/// The scenario with some changes, and its estimate.
#[derive(Clone)]
pub struct EstimatedDesign {
    pub changes: Vec<Level>,
    pub loaded: Arc<Loaded>,
    pub verdict: Verdict,
    pub checks: Vec<Check>,
    pub conditions: Vec<Condition>,
    /// The measure that is furthest from its limit without any change, and its unavailability in this design.
    pub measure: Measure,
    pub unavailability: f64,
    /// Only the design without any change has it.
    pub top_cause: Option<TopCause>,
    pub cost: f64,
    pub repeats_calls: bool,
    /// Whether it needs faster people, or rarer or shorter faults, whose price is unknown.
    pub has_other_costs: bool,
    /// Whether it fails because it loses data.
    pub loses_data: bool,
    /// The sum of the parts of their error budgets that the checked measures use, or else of their unavailabilities.
    pub(super) excess: f64,
    /// Whether only something other than its downtime keeps it from passing.
    pub(super) is_blocked: bool,
    /// The largest part of an error budget that it uses, if there is one.
    budget_used: Option<f64>,
    /// The estimate of each [kind of harm](gameday_analysis::availability::DataLoss) to the data of each component.
    data_losses: BTreeMap<(String, Option<Harm>), Unavailability>,
    does_not_recover: bool,
}

/// The largest cause of a design's downtime.
#[derive(Clone)]
pub struct TopCause {
    pub name: String,
    /// The first cause of the bad requests and where it is, if they need no fault.
    pub origin: Option<(String, String)>,
    pub share: f64,
}

impl EstimatedDesign {
    pub(super) fn is_within_budget(&self) -> bool {
        !self.does_not_recover && self.budget_used.is_some_and(|part| part < 1.0)
    }

    /// Whether it has a component that could lose data.
    pub(super) fn has_data(&self) -> bool {
        !self.data_losses.is_empty()
    }

    /// Whether each of its losses of data is one that `other` has too, and is within the interval of that.
    pub(super) fn loses_no_more_than(&self, other: &EstimatedDesign) -> bool {
        self.data_losses.iter().filter(|(_, loss)| loss.value > 0.0).all(|(kind, loss)| {
            other.data_losses.get(kind).is_some_and(|before| before.value > 0.0 && loss.value <= before.high)
        }) && (other.loses_data || !self.loses_data)
    }

    /// Whether it loses no more data than `other`, and recovers if that does.
    pub(super) fn is_as_safe_as(&self, other: &EstimatedDesign) -> bool {
        self.loses_no_more_than(other) && (other.does_not_recover || !self.does_not_recover)
    }

    /// The overrides of all its changes.
    pub fn settings(&self) -> Vec<String> {
        settings(&self.changes)
    }
}

/// A cause of the downtime of a measure, with its part and its replay.
pub(super) struct Cause {
    pub(super) share: f64,
    measure: Measure,
    overrides: Vec<String>,
}

pub(super) struct Estimator<'a> {
    template: &'a Template,
    base: Loaded,
    /// The indicators of the measure whose downtime is shown, once the base has been estimated.
    shown: Option<Vec<Indicator>>,
    pub(super) progress: &'a dyn Progress,
    pub(super) stop: &'a AtomicBool,
}

impl Session for Estimator<'_> {
    fn planned(&self, batches: usize) {
        self.progress.planned(batches);
    }

    fn completed(&self, _: u32, events: u64, _: &dyn Fn() -> String) {
        self.progress.advanced(1.0, events);
    }
}

impl<'a> Estimator<'a> {
    pub(super) fn new(
        template: &'a Template,
        progress: &'a dyn Progress,
        stop: &'a AtomicBool,
    ) -> Result<Estimator<'a>, Diagnostics> {
        Ok(Estimator { template, base: template.load(&[])?, shown: None, progress, stop })
    }

    /// Whether a further `change` of `design` is valid, leaves the test as it is, and lets healthy releases through.
    pub(super) fn is_fair(&self, design: &EstimatedDesign, change: &Level) -> bool {
        let Ok(loaded) = self.template.load(&[design.settings(), change.settings.clone()].concat()) else {
            return false;
        };

        let base = &design.loaded.scenario;
        changed_test(base, &loaded.scenario).is_none() && !blocks_healthy_release(base, &loaded, self.stop)
    }

    pub(super) fn announce(&self, design: &EstimatedDesign) {
        let labels: Vec<&str> = design.changes.iter().map(|change| change.label.as_str()).collect();
        self.progress.found(&labels.join(", and "), &design.settings());
    }

    pub(super) fn estimate_base(&mut self, effort: Effort) -> Result<Option<EstimatedDesign>, Diagnostics> {
        match self.design(&[], self.base.clone(), effort) {
            Ok(design) => {
                self.shown = Some(design.measure.indicators.clone());
                Ok(Some(design))
            }
            Err(Halt::Stopped) => Ok(None),
            Err(Halt::Overloaded) => Err(Diagnostic::new(Code::InvalidValue, "--over", OVERLOADED).into()),
        }
    }

    /// `None` if the changes are invalid, or the estimate ended early.
    pub(super) fn estimate(&self, changes: &[Level], effort: Effort) -> Option<EstimatedDesign> {
        self.design(changes, self.template.load(&settings(changes)).ok()?, effort).ok()
    }

    fn design(&self, changes: &[Level], loaded: Loaded, effort: Effort) -> Result<EstimatedDesign, Halt> {
        let loaded = Arc::new(loaded);
        let targets = &Targets::new(&loaded.scenario, &loaded.inputs);
        let estimation = Estimation { scenario: &loaded.scenario, inputs: &loaded.inputs, targets, replication: 0 };
        let estimate = estimation.estimate(effort, self, self.stop)?;
        let evidence = match effort == RANKING || effort == CHECKING {
            _ if estimate.is_partial => return Err(Halt::Stopped),
            true => estimation.partial_evidence(&estimate),
            false => estimation.evidence(&estimate, self.stop).ok_or(Halt::Stopped)?,
        };
        let assessment = assess(&[&evidence]);
        let conditions = assessment.conditions().to_vec();
        let checks = assessment.check_results();

        let parts = parts_of_budgets(targets, &estimate);
        let shown = targets.measures.iter().position(|measure| self.shown.as_ref() == Some(&measure.indicators));
        let shown = shown.or(worst(&parts, targets)).unwrap_or(0);
        let has_limits = targets.measures.iter().any(|measure| !measure.limits.is_empty());
        let losses = targets.data_losses.iter();
        let data_losses = losses.map(|loss| ((loss.component.clone(), loss.harm), estimate.observed(loss.measure)));
        let loses_data = targets.data_losses.iter().any(|loss| loss.failing_measure(&estimate).is_some());
        let is_unrecovered = |condition: &Condition| {
            condition.kind == ConditionKind::Unrecovered
                && condition.harm.is_none()
                && condition.verdict != Verdict::Pass
        };
        let does_not_recover = conditions.iter().any(is_unrecovered);
        let is_met = |check: &Check| check.verdict == Verdict::Pass || check.value.is_none();

        Ok(EstimatedDesign {
            changes: changes.to_vec(),
            verdict: assessment.verdict(),
            measure: targets.measures[shown].clone(),
            unavailability: estimate.observed(shown).value,
            top_cause: changes.is_empty().then(|| self.top_cause(estimation, &estimate, shown)).flatten(),
            cost: estimate.cost(),
            repeats_calls: repeats_calls(&self.base.scenario, &loaded.scenario),
            has_other_costs: self.base.scenario.faults != loaded.scenario.faults
                || self.base.scenario.actions != loaded.scenario.actions,
            excess: parts.iter().map(|(_, part)| part).sum(),
            is_blocked: has_limits && !does_not_recover && !loses_data && checks.iter().all(is_met),
            budget_used: has_limits.then(|| parts.iter().map(|(_, part)| *part).fold(0.0, f64::max)),
            loses_data,
            data_losses: data_losses.collect(),
            does_not_recover,
            checks,
            conditions,
            loaded: loaded.clone(),
        })
    }

    fn top_cause(&self, estimation: Estimation<'_>, estimate: &Estimate<'_>, measure: usize) -> Option<TopCause> {
        let causes = estimate.causes(measure);
        let total: f64 = causes.iter().map(|cause| cause.unavailability).sum();
        let cause = causes.first()?;

        let replay = cause.faults.is_empty().then(|| estimate.replay_of_calm(measure, self.stop).ok()?).flatten();
        let origin = replay.and_then(|replay| estimation.first_cause(&replay, measure, self.stop));
        Some(TopCause { name: name_of(estimate, cause), origin, share: cause.unavailability / total })
    }

    /// The largest causes in the measure of `design` that is furthest from its limit, as far as they have replays.
    pub(super) fn top_causes(&self, design: &EstimatedDesign) -> Vec<Cause> {
        let Loaded { scenario, inputs, .. } = &*design.loaded;
        let targets = &Targets::new(scenario, inputs);
        let estimation = Estimation { scenario, inputs, targets, replication: 0 };
        let Ok(estimate) = estimation.estimate(RANKING, self, self.stop) else { return Vec::new() };
        let parts = parts_of_budgets(targets, &estimate);
        let Some((measure, _)) = parts.into_iter().max_by(|first, second| first.1.total_cmp(&second.1)) else {
            return Vec::new();
        };

        let causes = estimate.causes(measure);
        let total: f64 = causes.iter().map(|cause| cause.unavailability).sum();
        let mut replays: Vec<(f64, Option<Replay>)> = Vec::new();
        for stratum in estimate.unrecovered().iter().take(1).filter_map(|unrecovered| unrecovered.stratum.as_ref()) {
            if design.does_not_recover {
                replays.push((1.0, estimate.replay(stratum, measure, self.stop).ok().flatten()));
            }
        }
        for (rank, cause) in causes.iter().take(CAUSES_MAX).enumerate() {
            let share = cause.unavailability / total;
            let replay = match &cause.stratum {
                _ if rank > 0 && share < SHARE_MIN => break,
                Some(stratum) => estimate.replay(stratum, measure, self.stop),
                None => estimate.replay_of_calm(measure, self.stop),
            };
            replays.push((share, replay.ok().flatten()));
        }

        let cause = |(share, replay): (f64, Option<Replay>)| {
            Some(Cause { share, measure: targets.measures[measure].clone(), overrides: replay?.overrides(scenario) })
        };
        replays.into_iter().filter_map(cause).collect()
    }

    /// Runs the replay of a `cause` of `design` with a further `change`.
    pub(super) fn replay(
        &self,
        design: &EstimatedDesign,
        cause: &Cause,
        change: &[String],
        (until, events): (Time, u64),
    ) -> Option<PlainRun> {
        let plain = ["estimate_over=None".to_owned()];
        let Loaded { scenario, inputs, .. } =
            &self.template.load(&[&design.settings(), &plain[..], &cause.overrides, change].concat()).ok()?;
        let measures = std::slice::from_ref(&cause.measure);
        let question =
            Question { scenario, inputs, over: scenario.duration, replication: 0, measures, effort: RANKING };
        plain_run(question, until, events, self.stop).ok()
    }
}

fn settings(changes: &[Level]) -> Vec<String> {
    changes.iter().flat_map(|change| change.settings.clone()).collect()
}

/// Each wanted measure with the part of its error budget that it uses, or with its unavailability if it has none. An
/// outage that does not end lasts for half the period. Beside error budgets, a loss of data that fails the estimate
/// counts as a whole one, so that only a change which ends it helps.
fn parts_of_budgets(targets: &Targets, estimate: &Estimate<'_>) -> Vec<(usize, f64)> {
    let unrecovered = estimate.unrecovered();
    let mut parts = Vec::new();
    for (index, measure) in targets.measures.iter().enumerate().filter(|(_, measure)| measure.is_wanted) {
        let rate: f64 = unrecovered.iter().map(|unrecovered| unrecovered.rate * unrecovered.lasting[index]).sum();
        let value = estimate.observed(index).value + (rate * targets.over.as_secs_f64() / 2.0).min(1.0);
        parts.push((index, value / measure.limits.iter().copied().fold(1.0, f64::min).max(1e-15)));
    }
    if targets.measures.iter().any(|measure| !measure.limits.is_empty()) {
        parts.extend(targets.data_losses.iter().filter_map(|loss| Some((loss.failing_measure(estimate)?, 1.0))));
    }
    parts
}

/// The measure of requests or of a leader that uses most of its budget.
fn worst(parts: &[(usize, f64)], targets: &Targets) -> Option<usize> {
    let is_time =
        |index: usize| matches!(targets.measures[index].indicators[0], Indicator::Requests(..) | Indicator::Leader(_));
    let worst = parts.iter().filter(|(index, _)| is_time(*index)).max_by(|first, second| first.1.total_cmp(&second.1));
    worst.map(|(index, _)| *index).or((0..targets.measures.len()).find(|index| is_time(*index)))
}
