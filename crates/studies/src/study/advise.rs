//! Finds safe mitigations for `gameday advise` by testing candidate changes on identical traffic.
//!
//! ```text
//! candidates ──▶ candidate_order ──▶ candidate_search (first_round, enlarge, combine, select) ──▶ ranking
//!                  └─ suspect_services └─ criteria (goal, checks, harm), release_promotion_check
//! ```
//!
//! A candidate is rejected if it breaks or worsens a check, increases any kind of harm, blocks a healthy release, or
//! changes the test itself. The others are ranked by the checks that they leave failing, then by the goal, then by cost.
//!
//! Not tested: more than three changes at once, and most pairs in which neither change helps alone.

mod candidate_order;
mod candidate_search;
mod candidates;
mod checks;
mod configurations;
mod criteria;
mod evaded_faults;
mod first_round;
mod goal;
mod next_nine;
mod race;
mod ranking;
mod release_promotion_check;
mod report;
mod reserved_progress;
mod runner;
mod suspect_services;

use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::assessment::Schedule;
use gameday_analysis::report::{SampledReport, Sampling, sample};
use gameday_analysis::run::Run;
use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use sim_core::results::Results;

use self::candidate_search::CandidateSearch;
pub use self::candidates::Candidates;
use self::candidates::State;
pub(super) use self::checks::{CHECK, fill_check_values};
use self::criteria::Criteria;
pub use self::next_nine::{EstimatedDesign, Ladder, next_nine};
use self::ranking::Ranking;
pub use self::report::{
    Advice, CheckResult, ExtraCost, Mitigation, Outcome, Reason, Recommendation, Rejection, Shift, Standing,
};
use self::reserved_progress::ReservedProgress;
use self::runner::Runner;
use super::definition::Request;
use super::execute::Work;
use crate::driver::Driver;

/// The default budgets of `gameday advise`, in simulation events. The first takes about half a CPU minute. The second
/// takes a few minutes, and is used only if the first finds no fix.
const EVENTS: [u64; 2] = [180_000_000, 1_500_000_000];
/// Each budget has at least three runs per candidate. For the first, that counts up to this many runs.
const FIRST_RUNS_MAX: u64 = 300;
/// The most replications of each candidate in the first round.
const FIRST_MAX: u64 = 10;
/// Two effects count as equal if they differ by less than this fraction of the largest effect.
pub const INDIFFERENCE: f64 = crate::paired::Margin::ADVISE.relative;

impl Request {
    /// Diagnoses the scenario, tests the candidates and ranks those that are safe and help. Returns `None` if `work`
    /// was stopped before the baseline was complete.
    ///
    /// `work` supplies the store, the progress receiver and the stop flag. Its plan is ignored.
    ///
    /// The callback `runs(default, spent)` returns the total budget in runs, excluding the diagnosis. It receives the
    /// default budget and the number of runs so far. It is called after the first run, and then periodically.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    pub fn recommend(
        &self,
        candidates: Candidates,
        work: &Work<'_>,
        runs: &dyn Fn(u64, u64) -> u64,
    ) -> io::Result<Option<Recommendation>> {
        let Candidates { mut configs, offers } = candidates;
        let base = configs.baseline.clone();
        let Some(first) = simulate(&base, 1, work.driver.stop) else { return Ok(None) };
        let points = 1 + offers.all.len() as u64;
        let [quick, thorough] = EVENTS.map(|events| events / first.run.results.events.max(1));
        let thorough = thorough.max(3 * points);
        let default = Cell::new(quick.max(FIRST_RUNS_MAX.min(3 * points)));
        let planned = runs(default.get(), 0);
        let first_round = |planned: u64| (planned / (6 * points)).clamp(1, FIRST_MAX) as u32;
        let mut each = first_round(planned);

        let progress = ReservedProgress::new(work.driver.progress);
        let work = &Work { driver: Driver { progress: &progress, ..work.driver }, ..*work };

        let reported = configs.plan.metrics.len();
        let mut criteria = Criteria::new(&mut configs.plan, &base.scenario, &first.assessment);
        let mut runner = Runner::new(configs, work);
        let own = base.scenario.replications;
        runner.extend(&[0], each.max(own.min((planned / 4).try_into().unwrap_or(u32::MAX))))?;
        // If the baseline has had no incident yet, run all of the scenario's replications, even over budget, so that
        // rare harm is not missed.
        let mut extra = if criteria.first_incident(&runner).is_none() { runner.missing(&[0], own) } else { 0 };
        if extra > 0 && !runner.extend(&[0], own)? {
            return Ok(None);
        }
        // That the baseline passes is an answer too, so it needs the sample of a run.
        let mut baseline = runner.assess(0, usize::MAX);
        while baseline.is_acceptable()
            && let Some(more) = Schedule::of_run(None).next(&baseline)
        {
            extra += runner.missing(&[0], more);
            if !runner.extend(&[0], more)? {
                return Ok(None);
            }
            baseline = runner.assess(0, usize::MAX);
        }
        // A candidate can only be judged on replications that include the harm.
        let of_incident = criteria.first_incident(&runner).map_or(own, |replication| replication + 1);
        let of_failure =
            baseline.example().filter(|_| !baseline.is_acceptable()).map_or(0, |replication| replication + 1);
        let needed = of_incident.max(of_failure);
        if needed > own {
            each = each.max(needed);
        }
        let diagnosis = if needed > 1 { simulate(&base, needed, work.driver.stop) } else { Some(first) };
        let Some(SampledReport { explanation: mut baseline, run: Run { overload, .. }, .. }) = diagnosis else {
            return Ok(None);
        };
        if overload.is_none() {
            // Ignore the result: if confirmation is interrupted, the triggers simply remain marked as inferred.
            crate::confirm::confirm(
                &base.scenario,
                &base.inputs,
                &mut baseline,
                work.driver.progress,
                work.driver.stop,
            );
        }
        let is_default = self.goal.as_deref() == Some(goal::DEFAULT);
        let standing = if is_default { goal::choose(&mut runner, &criteria, &baseline) } else { Standing::Curable };
        criteria.set_targets(&runner, is_default);

        let budget = |spent: u64| runs(default.get(), spent).saturating_add(extra);
        let mut trial = CandidateSearch::new(offers, runner, criteria, &budget);
        let has_work = standing != Standing::Well && overload.is_none();
        loop {
            let mut probability = None;
            if has_work && !trial.runner.is_stopped() {
                progress.reserve(trial.runs.try_into().unwrap_or(usize::MAX));
                let ordered = candidate_order::by_cause(&trial.offers.all, &trial.runner.configs, &baseline);
                probability = trial.search(ordered, each)?;
            }
            let ranking = trial.rank(&baseline, reported)?;

            let before = trial.runs;
            let is_fixed = ranking.outcomes.first().is_some_and(|outcome| outcome.is_acceptable);
            let was_quick = default.replace(thorough) < thorough;
            trial.revise();
            if !has_work
                || is_fixed
                || !was_quick
                || trial.runs <= before.max(trial.spent())
                || trial.runner.is_stopped()
            {
                return Ok(Some(trial.conclude(ranking, (baseline, overload), standing, probability)));
            }
            each = each.max(first_round(trial.runs));
        }
    }
}

impl CandidateSearch<'_> {
    fn conclude(
        self,
        ranking: Ranking,
        (baseline, overload): (Results, Option<String>),
        standing: Standing,
        probability: Option<f64>,
    ) -> Recommendation {
        let states = || self.offers.all.iter().map(|offer| offer.state);
        let is_tested =
            |state: &State| matches!(state, State::Loaded(point) if !self.runner.samples[*point].is_empty());
        let tried = (states().filter(is_tested).count(), states().filter(|state| *state != State::Dropped).count());
        let base = self.runner.configs.base();
        let advice = Advice {
            metric: ranking.metric,
            results: ranking.results,
            // Omit the probability that the top mitigation is the best if later runs rejected every mitigation.
            probability: probability.filter(|_| !ranking.mitigations.is_empty()),
            cures: ranking.mitigations,
            trouble: baseline.troubles.first().cloned(),
            standing,
            within: base.limit_of_all(),
            tried,
            pairs: self.tested().len() - tried.0,
            runs: self.spent(),
        };
        Recommendation {
            advice,
            missed: if baseline.replications >= base.replications { baseline.missed() } else { Vec::new() },
            baseline,
            overload,
            without_change: ranking.without_change,
            outcomes: ranking.outcomes,
            rejected: self.rejections().into_iter().chain(self.offers.rejected.iter().cloned()).collect(),
            was_stopped: self.runner.is_stopped(),
            plan: self.runner.configs.plan,
        }
    }
}

/// Runs a scenario's first replications with full results, which the diagnosis needs. `None` if the run was stopped.
fn simulate(loaded: &Loaded, replications: u32, stop: &AtomicBool) -> Option<SampledReport> {
    let loaded = Loaded { scenario: Scenario { replications, ..loaded.scenario.clone() }, ..loaded.clone() };
    let sampling = Sampling { schedule: Schedule::EXACT, are_stated: true, keep: &|_, _| {} };
    let report = (!stop.load(Ordering::Relaxed)).then(|| sample(&loaded, sampling, &(), stop))?;
    (!report.run.interrupted || !stop.load(Ordering::Relaxed)).then_some(report)
}
