//! Selects the cases of the long suites that a test run includes. A selected case runs with all its assertions.
//!
//! By default, only a few small cases of each suite run. `GAMEDAY_SAMPLE=7` adds one part of each suite, and the samples
//! 0 to 11 together cover every case. `GAMEDAY_FULL=scenarios,swarm` runs two suites completely, and `GAMEDAY_FULL=all`
//! runs all of them. `scripts/ignored_tests.py` selects the whole tests of a suite by the same variables.

use sim_core::rng::{hash_name, mix};

/// The message shown for a slow test case that this run does not include.
pub const REASON: &str = "not in the sample; GAMEDAY_FULL=all runs it";

/// One in this many cases of a list is a small case, which every run includes.
pub const SMALL_CASE_ONE_IN: usize = 100;

/// Whether `GAMEDAY_FULL` selects all of `suite`.
pub fn is_full(suite: &str) -> bool {
    let full = std::env::var("GAMEDAY_FULL").unwrap_or_default();
    let full: Vec<&str> = full.split_terminator(',').collect();
    for name in &full {
        let names = Vec::from_iter(suites().map(|(name, _)| name)).join(", ");
        assert!(*name == "all" || parts_of(name).is_some(), "GAMEDAY_FULL takes `all`, or a list of: {names}");
    }
    full.contains(&"all") || full.contains(&suite)
}

/// Whether `GAMEDAY_FULL` or `GAMEDAY_SAMPLE` selects this `case` of `suite`.
pub fn includes(suite: &str, case: &str) -> bool {
    let parts = parts_of(suite).expect("the suite is listed");
    if is_full(suite) {
        return true;
    }

    let Ok(sample) = std::env::var("GAMEDAY_SAMPLE") else { return false };
    let sample: u64 = sample.parse().expect("GAMEDAY_SAMPLE is a number");
    mix(hash_name(case)) % parts == sample % parts
}

/// Whether every run includes the case with this name, for a suite that has no list of its cases.
pub fn is_small_case(case: &str) -> bool {
    mix(hash_name(case)).is_multiple_of(SMALL_CASE_ONE_IN as u64)
}

/// The name of each long suite, and the number of parts into which it is split.
fn suites() -> impl Iterator<Item = (&'static str, u64)> {
    let lines = include_str!("../suites.txt").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).map(|(name, parts)| (name, parts.parse().expect("a number")))
}

fn parts_of(suite: &str) -> Option<u64> {
    suites().find(|(name, _)| *name == suite).map(|(_, parts)| parts)
}
