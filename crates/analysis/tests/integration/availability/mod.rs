//! Tests estimates of long-run availability against closed forms, against plain runs, and on systems with a trap.

mod calendar;
mod closed_forms;
mod generated_years;
mod plain_runs;
mod risks;
mod traps;

use std::path::Path;

use gameday_analysis::assessment::{Assessment, assess};
use gameday_analysis::availability::{Estimation, FULL_EFFORT, Targets, cause_name};
use gameday_availability::{Effort, Estimate, Unavailability};
use gameday_loader::Loaded;
use gameday_loader::text::Source;

/// The precision of `gameday availability`, without the work on calm time and on verdicts.
const EFFORT: Effort = Effort { for_calm_bound: 0, for_verdict: 0, for_precision: 20_000_000, ..FULL_EFFORT };

fn parse(text: &str) -> Loaded {
    let loaded = gameday_analysis::parse(&Source::new("availability.ron", text), Path::new("."));
    loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)))
}

fn with_estimate<T>(loaded: &Loaded, effort: Effort, look: impl FnOnce(Estimation<'_>, &Estimate<'_>) -> T) -> T {
    let Loaded { scenario, inputs, .. } = loaded;
    let estimation = Estimation { scenario, inputs, targets: &Targets::new(scenario, inputs), replication: 0 };
    look(estimation, &estimation.estimate(effort, &(), &Default::default()).unwrap())
}

/// The unavailability in the first check, and the name of its top cause.
fn first_measure(loaded: &Loaded) -> (Unavailability, String) {
    with_estimate(loaded, EFFORT, |_, estimate| {
        let top = estimate.causes(0).first().map(|cause| cause_name(estimate, &cause.faults));
        (estimate.observed(0), top.unwrap_or_default())
    })
}

fn assessment(loaded: &Loaded) -> Assessment {
    with_estimate(loaded, Effort { for_precision: 0, for_verdict: 20_000_000, ..EFFORT }, |estimation, estimate| {
        assess(&[&estimation.evidence(estimate, &Default::default()).unwrap()])
    })
}

/// The seeds in `GAMEDAY_SEEDS`, or else a sample of those below `count`.
fn seeds(count: u64) -> Vec<u64> {
    match std::env::var("GAMEDAY_SEEDS").ok().as_deref().and_then(|text| text.split_once("..")) {
        Some((from, to)) => (from.parse().unwrap()..to.parse().unwrap()).collect(),
        None => crate::support::sampled("swarm", 0..count),
    }
}
