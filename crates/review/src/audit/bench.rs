//! Runs the drills of a review on one or two versions of the audited system.

use std::sync::Arc;

use gameday_loader::schema::Scenario;
use gameday_loader::text::Diagnostics;
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::{Halt, TrialRunner};
use sim_core::condition::ConditionKind;
use sim_core::harm::Harm;
use sim_core::stats::mean;

use super::results::Exposure;
use crate::case::Case;
use crate::comparison::{Difference, DrillComparison, Runs};
use crate::drill::{Drill, Kind};
use crate::guess_ranges::with_slower_startups;
use crate::harm_metrics::Measure;
use crate::results::{Effect, Resources};
use crate::scope::Scope;
use crate::shared_conditions::{Candidate, Conditions};

/// The number of seeds with which a drill starts.
const SEEDS: u32 = 3;
/// Fewer failed or slow requests per run than this are no harm.
const BAD_MIN: f64 = 0.25;
const BLOCKAGES: [Harm; 2] = [Harm::BlockedDrain, Harm::BlockedRollout];

/// Two versions under the same conditions. They may be the same one.
pub(super) struct Bench<'a> {
    pub(super) sides: [Arc<Candidate>; 2],
    pub(super) comparison: DrillComparison<'a>,
    has_cluster: bool,
}

/// The runs of the first version in one drill.
pub(super) struct Outcome {
    pub(super) drill: Drill,
    pub(super) runs: Runs,
}

/// An improvement of the second version in one drill.
pub(super) struct Gain {
    drill: Drill,
    measure: Measure,
    /// The harm in the first version.
    pub(super) exposure: Exposure,
    /// The mean of the measure in the second version.
    pub(super) after: f64,
}

impl<'a> Bench<'a> {
    pub(super) fn new(case: &Case<'_>, runner: &'a TrialRunner<'a>) -> Result<Bench<'a>, Diagnostics> {
        let versions = case.versions()?;
        let conditions = Conditions::new(case, versions, true)?;
        let is_alone = std::ptr::eq(versions[0], versions[1]);
        let prepare = |version| conditions.prepare(version, "the system", case.base.folder()).map(Arc::new);
        let old = prepare(versions[0])?;
        let new = if is_alone { Arc::clone(&old) } else { prepare(versions[1])? };
        new.loaded.as_ref().map_err(Clone::clone)?;
        let scenario = &old.loaded.as_ref().map_err(Clone::clone)?.scenario;

        // A short guess would hide a weak point, such as a missing disruption budget.
        let slower_old = with_slower_startups(&old, scenario).map(Arc::new);
        let slower_new = if is_alone { slower_old.clone() } else { with_slower_startups(&new, scenario).map(Arc::new) };
        let sides = slower_old.zip(slower_new).map_or([old, new], <[Arc<Candidate>; 2]>::from);

        let comparison = DrillComparison::new(runner, case, [&sides[0], &sides[1]]).expect("both versions are valid");
        Ok(Bench { sides, comparison, has_cluster: case.base.has_cluster() })
    }

    pub(super) fn scenario(&self) -> &Scenario {
        self.sides[0].scenario().expect("`new` has checked it")
    }

    /// Whether the scenario has faults, actions or releases of its own.
    pub(super) fn has_events(&self) -> bool {
        let Scenario { faults, actions, releases, .. } = self.scenario();
        !(faults.is_empty() && actions.is_empty() && releases.is_empty())
    }

    /// The drills of these `kinds` that apply to `service`.
    pub(super) fn drills(&self, service: &str, kinds: &[Kind]) -> Vec<Drill> {
        let all = self.all_drills(service);
        kinds.iter().filter_map(|kind| all.iter().find(|drill| drill.kind == *kind).cloned()).collect()
    }

    pub(super) fn run(&self, drill: Drill) -> Result<Outcome, Halt> {
        Ok(Outcome { runs: self.comparison.run(&self.sides[0], &drill, SEEDS)?, drill })
    }

    /// Confirms a harmless `outcome` of a drill of `service` with more seeds. All drills of this number of `services`
    /// share the budget of one run.
    pub(super) fn confirm(&self, outcome: Outcome, service: &str, services: usize) -> Result<Outcome, Halt> {
        let seeds = self.comparison.confirming_seeds(&outcome.runs, services * self.all_drills(service).len());
        Ok(Outcome { runs: self.comparison.run(&self.sides[0], &outcome.drill, seeds)?, ..outcome })
    }

    fn all_drills(&self, service: &str) -> Vec<Drill> {
        let scope = Scope { changed: vec![service.to_owned()], ..Scope::default() };
        Drill::all(&scope, [self.scenario(); 2], self.has_cluster, &[])
    }

    fn mean(&self, outcome: &Outcome, measure: &Measure) -> f64 {
        mean(outcome.runs.values(measure))
    }

    /// The blocked operation that most runs have, if any.
    pub(super) fn blockage(&self, outcome: &Outcome) -> Option<Measure> {
        let mut all = BLOCKAGES.map(Measure::Harm).into_iter();
        all.find(|measure| !outcome.drill.is_bad_release() && self.mean(outcome, measure) > 0.5)
    }

    /// Whether the drill does more harm than no fault does.
    pub(super) fn is_harmful(&self, outcome: &Outcome) -> bool {
        let (requests, bad) = outcome.runs.traffic();
        let has_backlog = self.mean(outcome, &Measure::Harm(Harm::Backlog)) > 0.0;
        bad - self.comparison.background.share_in(&outcome.runs) * requests >= BAD_MIN
            || has_backlog
            || self.blockage(outcome).is_some()
    }

    /// The largest fraction of a workload's requests that fail or are slow, beyond those without a fault. It is the mean
    /// over the seeds, in the worst variant of the drill.
    pub(super) fn worst_share(&self, outcome: &Outcome) -> f64 {
        let share = |trial: &Trial| {
            let bad = |name: &String| {
                let background = self.comparison.background.share_max(name, &outcome.runs);
                Some(1.0 - trial.metric("workload", name, "good_share")? / 100.0 - background)
            };
            outcome.runs.workloads.iter().filter_map(bad).fold(0.0, f64::max)
        };
        outcome.runs.mean_of_worst_variant(&share)
    }

    /// The harm of an outcome, and its root cause if one is known.
    pub(super) fn exposure(&self, outcome: &Outcome, measure: &Measure) -> (Exposure, Option<String>) {
        let (worst, at) = outcome.runs.worst(&|trial| measure.value_in(trial, &outcome.runs.workloads));
        let exposure = Exposure {
            drill: outcome.drill.name().drill,
            description: outcome.drill.describe(),
            measure: measure.label(),
            is_share: measure.is_share(),
            before: rounded(self.mean(outcome, measure)),
            requests: (*measure == Measure::Requests).then(|| outcome.runs.traffic().0.round()),
            scenario: self.comparison.scenario(&self.sides[0], &outcome.drill, at),
        };
        (exposure, worst.causes.first().map(|(_, claim)| claim.clone()))
    }

    /// The gaps that an outcome exposes, each with its service if it has one.
    pub(super) fn gaps(outcome: &Outcome) -> Vec<(Option<String>, String)> {
        let assessment = outcome.runs.assessment();
        let gaps = assessment.doubts().filter(|own| own.kind == ConditionKind::Gap);
        gaps.map(|own| (own.service.clone(), own.message.clone())).collect()
    }

    /// The most important improvement of the second version in the drills that were `harmful`.
    pub(super) fn gain(&self, harmful: &[Outcome]) -> Result<Option<Gain>, Halt> {
        let mut gains: Vec<Difference> = Vec::new();
        for Outcome { drill, runs } in harmful {
            let seeds = runs.seeds();
            // After a first gain, only a drill that is blocked can show a more important one.
            if !gains.is_empty() && self.comparison.runner.takes_shortcuts() {
                let runs = self.comparison.run(&self.sides[0], drill, SEEDS)?;
                let is_blocked = |harm| runs.values(&Measure::Harm(harm)).iter().any(|own| *own > 0.0);
                if !BLOCKAGES.into_iter().any(is_blocked) {
                    continue;
                }
            }
            // Seeds are added only until a regression is clear, so ask whether taking the remedy away is one.
            let found = self.comparison.compare([&self.sides[1], &self.sides[0]], drill, seeds)?.unwrap_or_default();
            gains.extend(found.into_iter().filter(|own| own.effect == Effect::Worse));
        }
        // The drills come in the order of how often they happen for real.
        let Some(best) = gains.iter().find(|own| own.measure.is_blockage()).or(gains.first()) else { return Ok(None) };
        let runs = self.comparison.run(&self.sides[0], &best.drill, best.base.len() as u32)?;
        let (exposure, _) = self.exposure(&Outcome { drill: best.drill.clone(), runs }, &best.measure);
        let after = rounded(mean(best.base.iter().copied()));
        Ok(Some(Gain { drill: best.drill.clone(), measure: best.measure.clone(), exposure, after }))
    }

    /// Whether one run of this system confirms the `gain` that its `slice` has shown. The remedy must halve the harm
    /// here, even if it does nothing against the part that the slice lacks.
    pub(super) fn confirms(&self, gain: &Gain, slice: &Bench<'_>) -> Result<bool, Halt> {
        let whole = self.comparison.run(&self.sides[0], &gain.drill, 1)?;
        let sliced = slice.comparison.run(&slice.sides[0], &gain.drill, 1)?;

        let [harm, harm_in_slice] = [&whole, &sliced].map(|runs| mean(runs.values(&gain.measure)));
        let left = gain.after + (harm - harm_in_slice).max(0.0);
        Ok(whole.error().is_none() && 2.0 * left < harm)
    }

    /// The resources of both versions, each together with the `others` that they leave out.
    pub(super) fn cost(&self, others: &Resources) -> Result<[Resources; 2], Halt> {
        let cost = |side: &Candidate| {
            let idle = self.comparison.undivided().run(side, &Drill::of_system(Kind::NoFault), 1)?;
            Ok(Resources::of(side, &[idle.first()], &|_| true).plus(others))
        };
        Ok([cost(&self.sides[0])?, cost(&self.sides[1])?])
    }
}
