//! Trials: variants of a scenario, each run and judged as `gameday run --reps N` would.
//!
//! All trials have the same seed, so they see the same requests. They are kept in the [store](crate::driver::Store) of a
//! study, so the work can be resumed and shared between processes.

pub mod guessed_values;
pub mod results;
pub mod runner;

use gameday_loader::Loaded;

/// `value` with four significant digits.
pub fn rounded(value: f64) -> f64 {
    format!("{value:.3e}").parse().unwrap_or(value)
}

/// The overrides that remove all faults, actions and releases. The pods of a rollout that is under way are placed afresh.
pub fn without_events(Loaded { scenario, .. }: &Loaded) -> Vec<String> {
    let is_rolling = |name: &&String| scenario.services[*name].initial_pods().iter().any(|pod| pod.version.is_some());
    let rolling = scenario
        .services
        .keys()
        .filter(is_rolling)
        .map(|name| format!("services.{}.running=[]", gameday_loader::text::key(name)));
    ["faults=[]", "actions=[]", "releases=[]", "pipelines={}"].map(String::from).into_iter().chain(rolling).collect()
}
