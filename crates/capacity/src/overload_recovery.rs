//! Finds the highest constant load at which a system recovers by itself from a short overload.
//!
//! The test compares the error rate and latency in two minutes of the same run: one before the overload, and one well
//! after it. It does not use the scenario's checks, because near the maximum load they fail by chance in half of all
//! minutes. A system whose long queue is still draining counts as recovering.

use std::sync::Arc;

use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::Halt;
use gameday_studies::trials::{rounded, without_events};
use sim_core::SimDuration;

use crate::capacity_loss::SETTLING;
use crate::load_limit_search::{Grid, Limit, Located};
use crate::results::Recovery;
use crate::system_under_test::System;

const WINDOW: SimDuration = SimDuration::from_secs(60);
const OVERLOAD: SimDuration = SimDuration::from_secs(10);
/// The time allowed for recovery: from the end of the overload until the system is measured again.
const WITHIN: SimDuration = SimDuration::from_secs(300);
/// The overload as a multiple of the load that saturates the busiest service.
const OVERLOAD_FACTOR: f64 = 2.0;
/// A system has not recovered if its error rate has risen by more than this many percentage points, or its mean latency
/// by more than `LATENCY_FACTOR_MAX` times.
const ERROR_POINTS_MAX: f64 = 5.0;
const LATENCY_FACTOR_MAX: f64 = 4.0;
/// A queue counts as draining if the final latency is below this fraction of the latency halfway through the recovery.
const DRAINING: f64 = 0.95;
/// A system is reported as metastable if it recovers from overload only below this fraction of its maximum load. Closer
/// to that maximum, even a stable system can fail the recovery test by chance.
const METASTABLE: f64 = 0.9;
const REPLICATIONS: u32 = 3;
/// When sizing the test overload, the busiest service's utilisation is taken as at least this fraction. This caps the
/// size of the overload.
const UTILISATION_MIN: f64 = 0.25;
/// The search for a load at which the system recovers goes no lower than the maximum load divided by this factor.
const SEARCH_RANGE: f64 = 32.0;
/// The search for the recovery limit first lowers the load by this factor.
const FIRST_STRIDE: f64 = 1.2;

/// Finds the highest load at which the system recovers from a short overload, or the reason why it cannot be measured.
/// `rate` is the scenario's current request rate.
pub(crate) fn find(
    system: &System<'_>,
    grid: &Grid,
    limit: &Limit,
    rate: f64,
) -> Result<Result<Recovery, String>, Halt> {
    let scenario = system.scenario();
    let loss = &limit.below.loss;
    let busiest = limit.below.trial.busiest().first().map_or(1.0, |(_, percent)| percent / 100.0);
    let overload = OVERLOAD_FACTOR * limit.factor() / busiest.clamp(UTILISATION_MIN, 1.0);
    let start = scenario.warm_up.max(if loss.is_fault() { SETTLING } else { WINDOW / 2 });
    let test = |index: i32| -> Result<Arc<Trial>, Halt> {
        let held = system.load.held(grid.factor(index), Some((overload, start + WINDOW, OVERLOAD)));
        let Some(held) = held else {
            return Ok(Arc::new(Trial::failed("it needs a `rate` in every workload".to_owned())));
        };
        let mut calm = scenario.clone();
        calm.faults.clear();
        let overrides = [held, without_events(&system.question.loaded), drill(start), loss.overrides(&calm)].concat();
        Ok(system.runner.run(system.template, &[overrides], REPLICATIONS)?.remove(0))
    };
    let top = grid.index(limit.below.factor);
    if let Some(error) = &test(top)?.error {
        return Ok(Err(error.clone()));
    }
    let mut below = grid.clone();
    below.range = grid.index(limit.factor() / SEARCH_RANGE)..=top;
    let (factor, failing) =
        match below.locate((top, grid.index(FIRST_STRIDE).max(1)), &mut |at| Ok(has_recovered(&*test(at)?)))? {
            Located::All => (limit.factor(), None),
            Located::UpTo(index) => (grid.factor(index), Some(index + 1)),
            Located::None => (0.0, Some(*below.range.start())),
        };
    // Skip causes that are attributed to a workload, because they only describe the injected overload.
    let sustaining =
        |trial: Arc<Trial>| trial.causes.iter().find(|(at, _)| !scenario.workloads.contains_key(at)).cloned();
    let cause = failing.map(test).transpose()?.and_then(sustaining).map(|(_, claim)| claim);
    Ok(Ok(Recovery {
        max_rate: rounded(factor * rate),
        is_metastable: factor < METASTABLE * limit.factor(),
        overload_rate: rounded(overload * rate),
        overload_s: OVERLOAD.as_secs_f64(),
        within_s: WITHIN.as_secs_f64(),
        cause,
    }))
}

/// Returns overrides that measure errors and latency in three windows: before the overload (from `start`),
/// halfway through recovery, and after it.
fn drill(start: SimDuration) -> Vec<String> {
    let later = start + WINDOW + OVERLOAD + WITHIN;
    let checks = [start, later - WITHIN / 2, later].map(|from| {
        let during = format!("during: Between(\"{from}\", \"{}\")", from + WINDOW);
        format!("(metric: \"run.error_rate\", below: \"100%\", {during}), (metric: \"run.latency.mean\", below: \"1h\", {during})")
    });
    vec![
        "sample_every=5s".to_owned(),
        format!("duration={}", later + WINDOW),
        format!("expect=[{}]", checks.join(", ")),
    ]
}

fn has_recovered(trial: &Trial) -> bool {
    let values: Vec<Option<f64>> =
        trial.assessment.checks().iter().map(|own| own.check.value.filter(|value| value.is_finite())).collect();
    let [.., Some(errors), Some(latency), _, halfway, Some(last_errors), Some(last)] = values[..] else { return false };
    let is_draining = halfway.is_some_and(|halfway| last < DRAINING * halfway);
    last_errors <= errors + ERROR_POINTS_MAX && (last <= LATENCY_FACTOR_MAX * latency || is_draining)
}
