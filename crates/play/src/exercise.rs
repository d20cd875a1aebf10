//! Judges the fix of an outage exercise, as `gameday run --task` does.

use gameday_analysis::Progress;
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use gameday_studies::task::{Attempt, SEEDS};

/// Says in one sentence whether the scenario in `file` fixes its outage.
///
/// # Errors
///
/// If the scenario has no task, or changes something that the task does not allow.
pub fn judge(loaded: Loaded, file: &str, progress: &dyn Progress) -> Result<String, Diagnostics> {
    let attempt = Attempt::new(loaded, file)?;
    progress.planned(SEEDS.len());

    let mut is_fixed = true;
    let mut good = 1.0_f64;
    let mut servers = 0.0_f64;
    for Loaded { scenario, inputs, .. } in SEEDS.map(|seed| attempt.on(seed)) {
        let run = gameday_analysis::run::run(&scenario, &inputs, &(), &Default::default());
        if let Some(overload) = run.overload {
            return Ok(format!("The task was not evaluated: {overload}."));
        }
        let score = attempt.score(&run.results);
        is_fixed &= score.is_fixed();
        good = good.min(score.good_share);
        servers = servers.max(score.servers);
        progress.advanced(1.0, run.results.events);
    }

    let verdict = if is_fixed { "Fixed" } else { "Not fixed" };
    let task = &attempt.task;
    Ok(format!(
        "{verdict}: worst case {:.2}% good requests (target {}) and {servers:.1} replicas (limit {}).",
        100.0 * good,
        task.good,
        task.servers
    ))
}
