//! Tests a scenario at a given load and with given overrides, under the worst pod, node or zone loss that it must
//! survive.
//!
//! To save runs, a search simulates only the losses found to matter so far, and [checks the remaining
//! losses](System::add_worst_loss) once it has a result.

use std::sync::Arc;

use gameday_analysis::Template;
use gameday_analysis::assessment::Schedule;
use gameday_loader::schema::Scenario;
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::{Halt, Shared, TrialRunner};
use sim_core::condition::ConditionKind;

use crate::capacity_loss::{self, Loss};
use crate::capacity_settings::Question;
use crate::load_scaling::Load;
use crate::results::Recommended;

/// The number of replications with which each load and configuration is first tested.
pub(crate) const INITIAL_REPLICATIONS: u32 = 2;
/// The limit on replications × (services + workloads), which bounds the memory of a trial.
const SIZE_MAX: usize = 2_000;
/// Replications are added to a test only until they total this many requests.
const REQUESTS_MAX: f64 = 3e6;
/// If it is statistically uncertain whether a configuration passes, it is rerun with this many times as many
/// replications.
pub(crate) const REPLICATION_GROWTH: u32 = 4;
/// Below this margin, a replication has used the error budget of a whole round of eight.
const HOPELESS: f64 = 1.0 - (REPLICATION_GROWTH * INITIAL_REPLICATIONS) as f64;

/// A configuration to test: a multiple of the current load, and overrides of the scenario's settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Point {
    pub(crate) factor: f64,
    pub(crate) set: Vec<String>,
}

impl Point {
    pub(crate) fn new(factor: f64, set: &[String]) -> Point {
        Point { factor, set: set.to_vec() }
    }
}

/// The result of testing one load and configuration under its worst pod, node or zone loss.
#[derive(Clone)]
pub(crate) struct PointOutcome {
    pub(crate) factor: f64,
    pub(crate) trial: Arc<Trial>,
    pub(crate) loss: Loss,
    /// The overrides of the trial.
    pub(crate) overrides: Vec<String>,
}

#[derive(Clone)]
pub(crate) struct System<'a> {
    pub(crate) question: &'a Question,
    pub(crate) template: &'a Template,
    pub(crate) runner: &'a TrialRunner<'a>,
    pub(crate) load: &'a Load<'a>,
    pub(crate) losses: Vec<Loss>,
    /// The pod, node or zone losses found to matter so far. Searches simulate only these.
    pub(crate) active: Shared<Vec<Loss>>,
}

impl<'a> System<'a> {
    pub(crate) fn scenario(&self) -> &'a Scenario {
        &self.question.loaded.scenario
    }

    /// Whether runs measure only the steady state after a lost node or zone has been detected, with every workload held
    /// at its peak rate.
    pub(crate) fn settles(&self) -> bool {
        self.losses.iter().any(Loss::is_fault)
            && capacity_loss::can_settle(self.scenario())
            && self.load.held(1.0, None).is_some()
    }

    /// The maximum number of replications for a trial of the same size as `trial`.
    pub(crate) fn replications_max(&self, trial: &Trial) -> u32 {
        let Scenario { services, workloads, replications, .. } = self.scenario();
        let by_size = (SIZE_MAX / (services.len() + workloads.len())) as u32;
        let by_requests = (REQUESTS_MAX / trial.metric("run", "", "requests").unwrap_or(1.0)) as u32;
        self.question
            .replications
            .unwrap_or(by_size.min(by_requests).max(*replications).min(self.question.cap).max(INITIAL_REPLICATIONS))
    }

    /// Returns the scenario overrides for the load and settings of `point`, combined with a pod, node or zone `loss`.
    pub(crate) fn overrides(&self, point: &Point, loss: &Loss) -> Vec<String> {
        let mut all = match self.load.held(point.factor, None).filter(|_| self.settles()) {
            Some(held) => [held, capacity_loss::settling(self.scenario())].concat(),
            None => self.load.scaled(point.factor),
        };
        all.extend(point.set.iter().cloned());
        // Apply the point's overrides before removing a replica, because they may change the replica count.
        let resized = matches!(loss, Loss::Pod(..)).then(|| self.template.load(&point.set).ok()).flatten();
        all.extend(loss.overrides(resized.as_ref().map_or(self.scenario(), |loaded| &loaded.scenario)));
        all
    }

    /// Simulates each configuration in `points` under each of `losses`. The outcomes are ordered by point, then by
    /// loss.
    pub(crate) fn test_each(
        &self,
        points: &[Point],
        losses: &[Loss],
        replications: u32,
    ) -> Result<Vec<PointOutcome>, Halt> {
        let cases = || points.iter().flat_map(|point| losses.iter().map(move |loss| (point, loss)));
        let variants: Vec<Vec<String>> = cases().map(|(point, loss)| self.overrides(point, loss)).collect();
        let trials = self.runner.run(self.template, &variants, self.question.replications.unwrap_or(replications))?;
        let outcome = |(((point, loss), trial), overrides): (((&Point, &Loss), _), _)| PointOutcome {
            overrides,
            factor: point.factor,
            trial,
            loss: loss.clone(),
        };
        Ok(cases().zip(trials).zip(variants).map(outcome).collect())
    }

    /// Simulates each configuration in `points` under the active pod, node or zone losses, and returns its worst
    /// outcome.
    pub(crate) fn test_all(&self, points: &[Point], replications: u32) -> Result<Vec<PointOutcome>, Halt> {
        let active = self.active.lock().clone();
        Ok(self.test_each(points, &active, replications)?.chunks(active.len()).map(worst).collect())
    }

    pub(crate) fn test(&self, point: &Point, replications: u32) -> Result<PointOutcome, Halt> {
        Ok(self.test_all(std::slice::from_ref(point), replications)?.remove(0))
    }

    /// The number of replications for a trial that only steers a search, in place of `full`.
    pub(crate) fn steering(&self, full: u32) -> u32 {
        if self.runner.takes_shortcuts() { 1 } else { full }
    }

    /// Whether `point` passes, for a trial that only steers a search. It gets its `full` replications only if the first
    /// leaves that uncertain.
    pub(crate) fn screen(&self, point: &Point, full: u32) -> Result<bool, Halt> {
        let first = self.test(point, self.steering(full))?;
        let outcome = if first.trial.is_certain() { first } else { self.test(point, full)? };
        Ok(outcome.trial.passes())
    }

    /// The outcome of one replication of `point`, if it fails by so much that more could not make it pass.
    fn hopeless(&self, point: &Point) -> Result<Option<PointOutcome>, Halt> {
        let first = self.test(point, self.steering(INITIAL_REPLICATIONS))?;
        Ok((first.trial.margin() < HOPELESS && first.trial.is_certain()).then_some(first))
    }

    /// Tests the configuration `point` with increasing replications, up to `most`, until its pass or failure is
    /// statistically significant.
    pub(crate) fn decide(&self, point: &Point, most: u32) -> Result<PointOutcome, Halt> {
        if let Some(hopeless) = self.hopeless(point)? {
            return Ok(hopeless);
        }
        let mut replications = INITIAL_REPLICATIONS;
        loop {
            let outcome = self.test(point, replications)?;
            let most = most.min(self.replications_max(&outcome.trial));
            if outcome.trial.is_certain() || replications >= most {
                return Ok(outcome);
            }
            replications = most.min(REPLICATION_GROWTH * replications);
        }
    }

    /// Tests `point`, which is an answer, with the sample of a run and at least `least` replications.
    pub(crate) fn confirm(&self, point: &Point, least: u32) -> Result<PointOutcome, Halt> {
        let schedule = match self.question.replications {
            Some(_) => Schedule::EXACT,
            None => Schedule::of_run(Some(self.question.cap)),
        };

        let mut outcome = self.test(point, least)?;
        while let Some(more) = schedule.next(&outcome.trial.assessment) {
            outcome = self.test(point, more)?;
        }
        Ok(outcome)
    }

    /// Describes `outcome` as a run that the user can repeat. `rate` is its request rate.
    pub(crate) fn recommend(&self, outcome: &PointOutcome, rate: f64) -> Recommended {
        let assessment = &outcome.trial.assessment;
        let all: Vec<&String> = self.question.default_checks.iter().chain(&outcome.overrides).collect();
        let path =
            |set: &'_ String| set.split_once('=').map(|(path, _)| path.to_owned()).filter(|path| !path.ends_with('+'));
        let is_last =
            |at: &usize| path(all[*at]).is_none() || all[at + 1..].iter().all(|set| path(set) != path(all[*at]));
        Recommended {
            rate: rounded(rate),
            set: (0..all.len()).filter(is_last).map(|at| all[at].clone()).collect(),
            replications: assessment.replications(),
            verdict: assessment.verdict(),
        }
    }

    /// Tests `point` under the pod, node or zone losses that are not yet in `active`. The worst of these is added to
    /// `active` if the checks fail under it, or if `active` is empty. Returns whether a loss was added.
    pub(crate) fn add_worst_loss(&self, point: &Point, replications: u32) -> Result<bool, Halt> {
        let others: Vec<Loss> = self.losses.iter().filter(|loss| !self.active.lock().contains(loss)).cloned().collect();
        if others.is_empty() {
            return Ok(false);
        }
        let outcome = worst(&self.test_each(std::slice::from_ref(point), &others, replications)?);
        let matters = !outcome.trial.passes() || self.active.lock().is_empty();
        self.active.lock().extend(matters.then_some(outcome.loss));
        Ok(matters)
    }
}

/// Returns the worst outcome: a statistically significant failure, then any failure, then an uncertain pass. Ties go to a
/// loss that acted fully, and then to the smallest margin.
fn worst(outcomes: &[PointOutcome]) -> PointOutcome {
    let rank = |PointOutcome { trial, .. }: &PointOutcome| {
        let is_partial = trial.assessment.doubts().any(|doubt| doubt.kind == ConditionKind::NoEffect);
        (trial.passes(), trial.passes() == trial.is_certain(), is_partial)
    };
    let order = |a: &&PointOutcome, b: &&PointOutcome| {
        rank(a).cmp(&rank(b)).then(a.trial.margin().total_cmp(&b.trial.margin()))
    };
    outcomes.iter().min_by(order).expect("there is at least one loss").clone()
}
