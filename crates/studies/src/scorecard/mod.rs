//! The resilience scorecard: tests a system against fifteen principles by injecting faults.
//!
//! A scenario can declare timeouts, but only a hung dependency shows whether they are in the right place. The scorecard
//! therefore takes down, pauses, drains and rolls out each service in turn, takes down a zone, and multiplies the load.
//! Each trial runs two minutes of identical traffic, so any difference from the baseline is due to the fault. Several
//! principles share a trial. The principles come from Nygard, Release It! (2018), and Google's Site Reliability
//! Engineering (2016).
//!
//! Not tested: simultaneous faults, traffic peaks later in the scenario, and services other than the six busiest.

mod advice;
mod call_counter;
mod goodput;
mod principles;
mod trial;

use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::assessment::{Assessment, UNSCORED};
use gameday_analysis::simulation::observe;
use gameday_loader::Loaded;
use gameday_loader::schema::During;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};
use sim_core::metric_value::MetricValue;
use sim_core::results::{Check, Results, Score, Verdict};
use sim_core::{Ratio, metric};

use self::call_counter::TrialStats;
use self::trial::{TrialFault, Trials, sites};
use gameday_analysis::Progress;

/// The maximum number of services to test. The busiest are chosen.
const SERVICES: u64 = 6;
/// The maximum number of trials per service.
const TRIALS_PER_SERVICE: u64 = 5;
/// The budget for all of the scorecard's trials, in simulation events. Simulating this many takes a few minutes on two
/// cores.
const EVENTS: u64 = 1_700_000_000;

/// Runs the trials and scores each principle. `run` holds the results of the unmodified scenario. Returns `None` if
/// `stop` was set before the end.
pub fn score(loaded: &Loaded, run: &Results, progress: &dyn Progress, stop: &AtomicBool) -> Option<Vec<Score>> {
    progress.planned(1);
    let baseline = run_trial(&TrialFault::Baseline, loaded, progress, stop)?;
    let most = (EVENTS / baseline.events.max(1) / TRIALS_PER_SERVICE).clamp(1, SERVICES) as usize;
    let faults = TrialFault::all(&loaded.scenario, &baseline.attempts, most);
    progress.planned(faults.len());
    let tried = |fault: TrialFault| run_trial(&fault, loaded, progress, stop).map(|stats| (fault, stats));
    let others: Vec<(TrialFault, TrialStats)> = faults.into_par_iter().with_max_len(1).filter_map(tried).collect();
    let trials = Trials { scenario: &loaded.scenario, sites: sites(&loaded.scenario), baseline, others };
    (!stop.load(Ordering::Relaxed)).then(|| principles::scores(&trials, run))
}

/// Adds the scorecard to `results`, along with the metric `resilience_score`. Also adds a check if the scenario sets
/// `min_resilience_score`.
pub fn attach(loaded: &Loaded, results: &mut Results, scores: Vec<Score>) {
    let score = Score::overall(&scores);
    if let Some(score) = score {
        let position = results.figures.iter().position(|value| value.metric.kind != "run");
        let value = MetricValue::new("run", "", metric::RESILIENCE_SCORE, "%", score).higher();
        results.figures.insert(position.unwrap_or(results.figures.len()), value);
    }
    results.checks.extend(loaded.scenario.min_resilience_score.map(|least| check(least, score)));
    let conditions = results.conditions().into_iter().filter(|condition| condition.subject != UNSCORED);
    results.conditions = conditions.collect();
    results.scorecard = scores;
}

/// The verdict of a run with this `assessment`, whose scorecard has given these `scores`.
pub fn verdict(loaded: &Loaded, assessment: &Assessment, scores: &[Score]) -> Verdict {
    let score = loaded.scenario.min_resilience_score.map(|least| check(least, Score::overall(scores)));
    assessment.verdict_with_score(score)
}

/// Judges an overall `score`, in percent, against a `min_resilience_score`.
pub fn check(least: Ratio, score: Option<f64>) -> Check {
    let (verdict, reason) = match score {
        // The margin is for rounding errors in the percentage.
        Some(score) if score + 1e-9 >= 100.0 * least.fraction() => (Verdict::Pass, ""),
        Some(_) => (Verdict::Fail, ""),
        None => (Verdict::Inconclusive, "the scorecard has no results"),
    };
    Check {
        figure: metric::RESILIENCE_SCORE.to_owned(),
        demand: format!("at least {least}"),
        during: During::Whole.to_string(),
        value: score,
        low: None,
        high: None,
        unit: "%".to_owned(),
        verdict,
        reason: reason.to_owned(),
    }
}

/// Runs one trial. Returns `None` if its fault does not apply to the scenario, or if it was stopped or exceeded the
/// simulator's size limit.
fn run_trial(fault: &TrialFault, loaded: &Loaded, progress: &dyn Progress, stop: &AtomicBool) -> Option<TrialStats> {
    let stats = fault.variant(loaded).and_then(|(variant, injected_at)| {
        observe(&variant.scenario, &variant.inputs, fault.observer(&variant.scenario, injected_at), stop)
            .map(call_counter::TrialObserver::finish)
    });
    progress.advanced(1.0, stats.as_ref().map_or(0, |stats| stats.events));
    stats
}
