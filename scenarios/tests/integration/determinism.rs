//! Tests that the same file and seed give identical results: on repeated runs, on one or two threads, and with or
//! without optimisation.
//!
//! Every build compares its digests with a stored snapshot. After an intended change, update it with
//! `INSTA_UPDATE=always cargo test --release -p scenarios determinism`.

use gameday_engine::assemble::assemble;
use gameday_engine::measure::Measure;
use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use models::world::World;
use sim_core::results::Results;
use sim_core::{Seed, Sim, Time};

use crate::support::{self, SHORT_SCENARIOS};

fn on_threads(threads: usize, name: &str, overrides: &[&str]) -> Results {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().expect("a thread pool");
    pool.install(|| support::simulate(&support::load(name, overrides)))
}

/// Formats the results as text for comparison. Comparing them directly would fail, because undefined metrics are NaN.
fn text(results: &Results) -> String {
    format!("{results:?}")
}

#[test]
fn results_are_identical_across_thread_counts_repeated_runs_and_builds() {
    for &(name, overrides) in support::sampled_library() {
        let first = on_threads(1, name, overrides);
        assert!(text(&first) == text(&on_threads(2, name, overrides)), "{name} on two threads");
        assert!(text(&first) == text(&support::run(name, overrides)), "{name} once more");
    }

    let mut digests = String::new();
    for &(name, overrides) in SHORT_SCENARIOS {
        let results = support::run(name, overrides);
        assert!(results.replications >= 2, "{name}: threads need more than one replication to differ");
        digests += &format!("{name}: {:016x}\n", results.digest);
    }
    insta::assert_snapshot!("digests", digests);
}

#[test]
fn a_clone_of_a_running_simulation_ends_with_the_same_digest() {
    for &(name, overrides) in support::sampled_library() {
        let Loaded { scenario, inputs, .. } = support::load(name, overrides);
        let world = assemble(&scenario, &inputs, Seed::new(scenario.seed));
        let mut original = Sim::new(world, Measure::new(&Layout::of(&scenario)));
        original.prime(World::start);
        original.run_until(Time::ZERO + scenario.duration / 2);
        let mut clone = original.clone();
        // Run the clone to its end before continuing the original. If the two shared any state, the original's results
        // would then differ.
        for sim in [&mut clone, &mut original] {
            sim.run_until(Time::ZERO + scenario.duration);
        }
        assert_eq!(clone.digest(), original.digest(), "{name}");
        assert_eq!(clone.world().requests(), original.world().requests(), "{name}");
    }
}

#[test]
fn different_seeds_give_different_digests() {
    // Skip this scenario: it replays recorded requests and has no other randomness, so the seed has no effect.
    const RECORDED: &str = "llm-day";
    for &(name, overrides) in support::sampled_library().into_iter().filter(|(name, _)| *name != RECORDED) {
        let seed = |seed: &str| support::run(name, &[overrides, &[seed, "replications=1"]].concat());
        assert_ne!(seed("seed=101").digest, seed("seed=102").digest, "{name}");
    }
}

#[test]
fn the_first_replication_is_independent_of_the_replication_count() {
    // Compare the time series, which come from the first replication. Skip the "replications" series, which overlays
    // several replications.
    for &(name, overrides) in support::sampled_library() {
        let alone = support::run(name, &[overrides, &["replications=1"]].concat());
        let first = support::run(name, overrides);
        let series = |results: &Results| {
            format!("{:?}", results.series.iter().filter(|series| series.name != "replications").collect::<Vec<_>>())
        };
        assert!(series(&alone) == series(&first), "{name}");
    }
}

#[test]
fn the_general_request_path_gives_the_results_of_the_fast_path() {
    for &(name, overrides) in support::sampled_library() {
        let Loaded { scenario, inputs, .. } = support::load(name, overrides);
        let general =
            gameday_analysis::run::run_with(&scenario, &inputs, &World::disable_fast_path, &(), &Default::default());
        let fast = support::run(name, overrides);
        assert_eq!(general.results.digest, fast.digest, "{name}");
        assert!(text(&general.results) == text(&fast), "{name}: same events, but different results");
    }
}
