//! Helpers that the tests of several crates share.

pub mod browser;
pub mod exposition;
pub mod fixtures;
pub mod generated;
pub mod incident_scenarios;
pub mod large_systems;
mod short_scenarios;
pub mod skip;
pub mod slow_case_sampling;
mod temp_folder;
mod written_tables;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use gameday_loader::Loaded;
pub use short_scenarios::SHORT_SCENARIOS;
use sim_core::results::Results;
pub use temp_folder::TempFolder;
pub use written_tables::WrittenTables;

/// Reports that the current test, or the rest of it, is skipped. If the `CI` environment variable is set, panics unless
/// the reason is an allowed one.
pub fn skip(reason: &str) {
    skip::report(&test_name(), reason).unwrap();
}

/// Returns the `cases` of the long `suite` that this test run includes, and reports the rest as skipped.
///
/// Every run includes the first hundredth of the cases, and at least one, so put a small case first.
pub fn sampled<T>(suite: &str, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let cases = Vec::from_iter(cases);
    let small_cases = (cases.len() / slow_case_sampling::SMALL_CASE_ONE_IN).max(1);
    let is_included = |index: usize| index < small_cases || slow_case_sampling::includes(suite, &index.to_string());
    let (run, rest): (Vec<_>, Vec<_>) = cases.into_iter().enumerate().partition(|(index, _)| is_included(*index));

    if !rest.is_empty() {
        skip::report(
            &format!("{}, {} of {} cases", test_name(), rest.len(), run.len() + rest.len()),
            slow_case_sampling::REASON,
        )
        .unwrap();
    }
    run.into_iter().map(|(_, case)| case).collect()
}

/// Asserts that enough generated cases succeed. `check` runs the given seeds, and returns an error if the success rate
/// is too low.
///
/// A small sample can fail by chance, so a failure is checked again with `all` seeds, unless the seeds were set
/// explicitly with `GAMEDAY_SEEDS`.
pub fn assert_rate(seeds: &[u64], all: Range<u64>, check: impl Fn(&[u64]) -> Result<(), String>) {
    if seeds.is_empty() {
        return;
    }
    let all: Vec<u64> = all.collect();
    let is_sample = seeds != all && std::env::var_os("GAMEDAY_SEEDS").is_none();
    match check(seeds) {
        Err(_) if is_sample => check(&all).unwrap(),
        outcome => outcome.unwrap(),
    }
}

/// Returns the library scenarios that this test run samples, each with the overrides that shorten it.
pub fn sampled_library() -> Vec<&'static (&'static str, &'static [&'static str])> {
    sampled("scenarios", SHORT_SCENARIOS)
}

fn test_name() -> String {
    std::thread::current().name().expect("the test harness names its threads").to_owned()
}

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this package is in tests/support")
}

/// The folder that contains the library scenarios.
pub fn folder() -> PathBuf {
    repository().join("scenarios")
}

/// Loads a scenario of the library with overrides; panics with the diagnostics if that fails.
pub fn load(name: &str, overrides: &[&str]) -> Loaded {
    let path = folder().join(format!("{name}.ron"));
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let loaded = gameday_analysis::load(path.to_str().expect("a path in text"), &overrides);
    loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false)))
}

/// Loads a built-in scenario or outage by its name.
pub fn load_built_in(name: &str) -> Loaded {
    gameday_analysis::load(name, &[]).unwrap()
}

/// The results of a scenario of the library with overrides. Tests that need the same run share it.
pub fn run(name: &str, overrides: &[&str]) -> Results {
    run_shared(&load(name, overrides))
}

/// Simulates a scenario, or returns the cached results if another test has already run it. Its data files must be those
/// of the library.
pub fn run_shared(loaded: &Loaded) -> Results {
    static RUNS: Mutex<BTreeMap<String, Results>> = Mutex::new(BTreeMap::new());
    let key = loaded.scenario.written();
    if let Some(results) = RUNS.lock().unwrap().get(&key) {
        return results.clone();
    }
    // Simulate without holding the lock, because a rayon thread that waited for another thread's run could deadlock.
    let results = simulate(loaded);
    RUNS.lock().unwrap().insert(key, results.clone());
    results
}

/// Simulates a scenario on the current rayon thread pool, without caching the results.
pub fn simulate(loaded: &Loaded) -> Results {
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}
