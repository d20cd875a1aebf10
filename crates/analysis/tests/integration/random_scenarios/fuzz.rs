//! Fuzzes scenario files. Each must either run or be rejected with a source location, and must never panic, hang or
//! exhaust the machine's resources.
//!
//! Each seed yields one mutant of a built-in or randomly generated scenario. The mutant is parsed, validated and, if
//! accepted, run for tens of thousands of events. Files that exposed bugs are kept in `tests/mistakes/`, with the
//! expected outcome in their first line.

use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use gameday_analysis::Progress;
use gameday_analysis::run::{Run, run};
use gameday_loader::text::Source;
use rayon::prelude::*;

use super::cluster::Cluster;
use super::generator::Generator;
use super::mutation::{Tokens, mutant};
use super::seeds;
use crate::support;

const MUTANTS: u64 = 3_000;
/// How many randomly generated scenarios of each kind are added to the fuzzer's inputs, so that they cover every
/// feature of the file format.
const GENERATOR_SEEDS: u64 = 60;

/// Stops a run at its first progress report.
#[derive(Default)]
struct StopEarly(AtomicBool);

impl Progress for StopEarly {
    fn advanced(&self, _share: f64, _events: u64) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The scenario files in a folder, sorted by name.
fn scenario_files(folder: &Path) -> BTreeSet<String> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path().display().to_string());
    paths.filter(|path| path.ends_with(".ron")).collect()
}

/// Loads a file and runs it briefly. Returns the diagnostics if it is rejected.
pub(super) fn attempt(text: &str) -> Result<Run, String> {
    let source = Source::new("file.ron", text);
    let mut loaded = gameday_analysis::parse(&source, &support::folder()).map_err(|errors| {
        let has_locations = errors.0.iter().all(|diagnostic| diagnostic.line.is_some() && diagnostic.column.is_some());
        assert!(has_locations && !errors.0.is_empty(), "refused without a place: {errors}");
        errors.render(false)
    })?;
    loaded.scenario.replications = 1;
    let stop = StopEarly::default();
    let run = run(&loaded.scenario, &loaded.inputs, &stop, &stop.0);
    for result in &run.results.figures {
        assert!(!result.value.is_infinite(), "{} {} is {}", result.metric.subject, result.metric.name, result.value);
    }
    Ok(run)
}

/// Returns the valid scenarios to mutate, each in two forms: its original text, and as `gameday explain` prints it.
pub(super) fn valid_files() -> Vec<Tokens> {
    let library = scenario_files(&support::folder()).into_iter().map(|file| fs::read_to_string(file).expect("a file"));
    let swarm = (0..GENERATOR_SEEDS).flat_map(|seed| [Generator::new(seed).scenario(), Cluster::new(seed).scenario()]);
    let both = |text: String| {
        let source = Source::new("file.ron", text);
        let loaded = gameday_analysis::parse(&source, &support::folder()).expect("a valid scenario");
        let resolved = loaded.scenario.written();
        [Tokens::new(source.text()), Tokens::new(&resolved)]
    };
    library.chain(swarm).flat_map(both).collect()
}

#[test]
fn mutated_scenario_files_either_run_or_are_rejected_with_an_error_location() {
    support::assert_rate(&seeds(MUTANTS), 0..MUTANTS, check_mutants);
}

fn check_mutants(seeds: &[u64]) -> Result<(), String> {
    let files = valid_files();
    let ran = AtomicU64::new(0);
    let failed = seeds.par_iter().find_map_first(|&number| {
        let text = mutant(number, &files);
        let outcome = catch_unwind(AssertUnwindSafe(|| attempt(&text)));
        ran.fetch_add(u64::from(matches!(outcome, Ok(Ok(_)))), Ordering::Relaxed);
        outcome.is_err().then_some((number, text))
    });
    if let Some((number, text)) = failed {
        panic!("mutant {number} fails:\n{text}");
    }
    let ran = ran.into_inner();
    let all = seeds.len() as u64;
    if ran * 10 > all { Ok(()) } else { Err(format!("only {ran} of {all} mutants are accepted")) }
}

#[test]
fn a_run_with_alert_rules_and_little_traffic_reports_progress_and_can_be_stopped() {
    let loaded = support::load("alerts-that-sleep", &["replications=1", "duration=1h", "workloads.customers.rate=1/s"]);
    let stop = StopEarly::default();
    assert!(run(&loaded.scenario, &loaded.inputs, &stop, &stop.0).interrupted);
}

#[test]
fn files_that_exposed_bugs_have_their_expected_outcome() {
    let folder = support::repository().join("tests/mistakes");
    for path in scenario_files(&folder) {
        let text = fs::read_to_string(&path).expect("a file");
        let expected = text.lines().next().and_then(|line| line.strip_prefix("// ")).expect("a first line that tells");
        let found = match attempt(&text) {
            Err(errors) => errors,
            Ok(Run { overload: Some(overload), .. }) => overload,
            Ok(_) => "runs".to_owned(),
        };
        assert!(found.contains(expected), "{path}: {found}");
    }
}
