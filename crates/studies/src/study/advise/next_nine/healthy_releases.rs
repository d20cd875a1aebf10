//! Tests that a new rollout strategy lets a healthy release through.
//!
//! A canary that gets too few requests rolls back every release, and so also the bad ones.

use std::sync::atomic::AtomicBool;

use gameday_analysis::run;
use gameday_engine::alerting::undisturbed;
use gameday_loader::Loaded;
use gameday_loader::schema::{Scenario, Version, When};
use sim_core::SimDuration;
use sim_core::metric::ROLLED_BACK;

use crate::study::advise::configurations::strategy;

/// A healthy release is tried this often, or until the runs have had this many events.
const RELEASES_MAX: u64 = 20;
const EVENTS_MAX: u64 = 2_000_000;

/// The start of that release, and the length of each run.
const START: SimDuration = SimDuration::from_secs(120);
const DURATION: SimDuration = SimDuration::from_secs(600);

/// Whether a rollout strategy that is new since `base` rolls back a healthy release.
pub(super) fn blocks_healthy_release(base: &Scenario, changed: &Loaded, stop: &AtomicBool) -> bool {
    let mut pairs = base.releases.iter().zip(&changed.scenario.releases).enumerate();
    pairs.any(|(index, (old, new))| {
        strategy(base, old) != strategy(&changed.scenario, new) && is_rolled_back(changed, index, stop)
    })
}

/// Whether the release at `index` is rolled back although it has no defect, and nothing else happens.
fn is_rolled_back(Loaded { scenario, inputs, .. }: &Loaded, index: usize, stop: &AtomicBool) -> bool {
    let mut quiet = undisturbed(scenario).unwrap_or_else(|| scenario.clone());
    quiet.releases[index].version = Version::bare(scenario.releases[index].version.name.clone());
    quiet.releases[index].when = Some(When::At(START));
    quiet.duration = DURATION;
    quiet.warm_up = SimDuration::ZERO;
    quiet.sample_every = None;
    quiet.estimate_over = None;
    quiet.replications = 1;
    quiet.expect.clear();

    let mut events = 0;
    for seed in 0..RELEASES_MAX {
        quiet.seed = seed;
        let results = run::run(&quiet, inputs, &(), stop).results;
        if results.of_kind("release").any(|value| value.metric.name == ROLLED_BACK && value.value > 0.0) {
            return true;
        }

        events += results.events;
        if events > EVENTS_MAX {
            break;
        }
    }
    false
}
