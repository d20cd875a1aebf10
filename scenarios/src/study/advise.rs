//! Finds safe mitigations for `gameday advise` by testing candidate changes on identical traffic.
//!
//! ```text
//! candidates ──▶ order (by root cause) ──▶ trial (screen, enlarge, combine, select) ──▶ ranking
//!                                            └─ criteria (goal, checks, harm), rollouts
//! ```
//!
//! A candidate is rejected if it breaks or worsens a check, increases any kind of harm, blocks a healthy release, or
//! changes the test itself. The others are ranked by the checks that they leave failing, then by the goal, then by cost.
//!
//! Not tested: more than three changes at once, and most pairs in which neither change helps alone.

mod bench;
mod candidates;
mod checks;
mod criteria;
mod evasion;
mod goal;
mod order;
mod ranking;
mod report;
mod rollouts;
mod trial;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use language::Loaded;
use language::schema::Scenario;
use language::text::Diagnostics;

use self::bench::Bench;
pub use self::candidates::Candidates;
pub(super) use self::checks::{CHECK, check_values};
use self::criteria::Criteria;
pub use self::report::{
    Advice, CheckResult, ExtraCost, Mitigation, Outcome, Reason, Recommendation, Rejection, Shift, Standing,
};
use self::trial::Trial;
use super::execute::Work;
use super::factor::Factor;
use super::prepare::Prepared;
use super::request::Request;
use crate::run::Run;

/// The default number of events to simulate: some minutes on two cores.
const EVENTS: u64 = 1_500_000_000;
/// The most replications of each candidate in the first round.
const FIRST_MAX: u64 = 10;
/// Two effects count as equal if they differ by less than this fraction of the largest effect.
pub const INDIFFERENCE: f64 = 0.05;

impl Request {
    /// As [`candidates`](Request::candidates), without those that were rejected.
    ///
    /// # Errors
    ///
    /// As [`candidates`](Request::candidates).
    #[inline]
    pub fn advisable(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Prepared, Diagnostics> {
        Ok(self.candidates(own, stop)?.prepared)
    }

    /// As [`recommend`](Request::recommend), but returns only the ranking.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    #[inline]
    pub fn advise(&self, prepared: Prepared, work: &Work<'_>, runs: &dyn Fn(u64) -> u64) -> io::Result<Option<Advice>> {
        let candidates = Candidates { prepared, rejected: Vec::new() };
        Ok(self.recommend(candidates, work, runs)?.map(|recommendation| recommendation.advice))
    }

    /// Diagnoses the scenario, tests the candidates and ranks those that are safe and help.
    ///
    /// `work` supplies everything but the plan and its scenarios. After the first run, `runs` receives the default
    /// number of runs and returns the budget, which excludes the diagnosis. Returns `None` if `work` was stopped before
    /// the baseline was complete.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    #[inline]
    pub fn recommend(
        &self,
        candidates: Candidates,
        work: &Work<'_>,
        runs: &dyn Fn(u64) -> u64,
    ) -> io::Result<Option<Recommendation>> {
        let Candidates { mut prepared, mut rejected } = candidates;
        let (base, changes) = (prepared.scenarios[0].clone(), prepared.plan.points.len() - 1);
        let mut diagnosis = simulate(&base, 1, work.stop);
        if work.stop.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let points = 1 + changes as u64;
        let mut runs = runs((EVENTS / diagnosis.results.events.max(1)).max(3 * points));
        let each = (runs / (6 * points)).clamp(1, FIRST_MAX) as u32;

        let reported = prepared.plan.metrics.len();
        let mut criteria = Criteria::new(&mut prepared.plan, &base.scenario, &diagnosis.results);
        let mut bench = Bench::new(prepared, work);
        let own = base.scenario.replications;
        bench.extend(&[0], each.max(own.min((runs / 4).try_into().unwrap_or(u32::MAX))))?;
        if criteria.first_incident(&bench).is_none() {
            // Harm that occurs in only some of the scenario's own replications must not be missed, whatever the budget.
            runs += bench.missing(&[0], own);
            bench.extend(&[0], own)?;
        }
        if bench.samples[0].is_empty() {
            return Ok(None);
        }
        let needed = criteria.first_incident(&bench).map_or(own, |replication| replication + 1);
        if needed > 1 {
            diagnosis = simulate(&base, needed, work.stop);
        }
        let Run { results: mut baseline, overload, .. } = diagnosis;
        if overload.is_none() {
            // If it is stopped, the triggers remain marked as inferred.
            crate::confirm::confirm(&base.scenario, &base.inputs, &mut baseline, work.progress, work.stop);
        }
        let is_default = self.goal.as_deref() == Some(goal::DEFAULT);
        let standing = if is_default { goal::choose(&mut bench, &criteria, &baseline) } else { Standing::Curable };
        criteria.aim(&bench, is_default);

        let mut trial = Trial::new(self, bench, criteria, runs);
        let has_work = standing != Standing::Well && overload.is_none();
        let probability =
            if has_work { trial.search(order::by_cause(&trial.bench.prepared, &baseline), each)? } else { None };
        let ranking = trial.rank(&baseline, reported)?;
        rejected.splice(0..0, trial.rejections());
        let tested = |samples: &[Vec<_>]| samples.iter().filter(|samples| !samples.is_empty()).count();
        let (offered, derived) = trial.bench.samples[1..].split_at(changes);
        let advice = Advice {
            metric: ranking.metric,
            results: ranking.results,
            // The selection says nothing about a ranking that a later run has overturned.
            probability: probability.filter(|_| !ranking.mitigations.is_empty()),
            cures: ranking.mitigations,
            trouble: baseline.troubles.first().cloned(),
            standing,
            within: base.scenario.limit_of_all(),
            tried: (tested(offered), changes),
            pairs: tested(derived),
            runs: trial.spent(),
        };
        Ok(Some(Recommendation {
            advice,
            missed: if baseline.replications >= own { baseline.missed() } else { Vec::new() },
            baseline,
            overload,
            without_change: ranking.without_change,
            outcomes: ranking.outcomes,
            rejected,
        }))
    }
}

/// Runs the first replications of a scenario in full, because cells keep no incidents or causes.
#[inline]
fn simulate(loaded: &Loaded, replications: u32, stop: &AtomicBool) -> Run {
    crate::run::run(&Scenario { replications, ..loaded.scenario.clone() }, &loaded.inputs, &(), stop)
}
