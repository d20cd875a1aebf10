//! Selects the slow test cases that run by default, as a seeded random sample. A selected case runs with all its
//! assertions.
//!
//! `GAMEDAY_FULL=all` runs every case. `GAMEDAY_FULL=scenarios,swarm` runs every case of those two suites.
//! `GAMEDAY_SAMPLE=7` draws another sample.

use sim_core::rng::{hash_name, mix};

/// The message shown for a slow test case that is skipped because this run's random subset does not include it.
pub const REASON: &str = "not in the sample; GAMEDAY_FULL=all runs it";

const SUITES: [&str; 4] = ["all", "conformance", "scenarios", "swarm"];
/// By default, one in this many slow test cases runs.
const ONE_IN: u64 = 12;

/// Whether `case` is selected for this test run, either by the seeded sample or because `GAMEDAY_FULL` includes its
/// `suite`.
pub fn includes(suite: &str, case: &str) -> bool {
    let full = std::env::var("GAMEDAY_FULL").unwrap_or_default();
    let full: Vec<&str> = full.split_terminator(',').collect();
    assert!(full.iter().all(|name| SUITES.contains(name)), "GAMEDAY_FULL takes a list of {SUITES:?}");
    let seed: u64 = std::env::var("GAMEDAY_SAMPLE").map_or(0, |seed| seed.parse().expect("GAMEDAY_SAMPLE is a number"));
    full.contains(&"all") || full.contains(&suite) || mix(hash_name(case)) % ONE_IN == seed % ONE_IN
}
