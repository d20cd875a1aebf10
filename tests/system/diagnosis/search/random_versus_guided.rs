//! Compares random and guided search by the number of runs that each needs to confirm a deliberately planted weakness.
//!
//! docs/reference/search.md has the command and the results.

use gameday_studies::driver::Driver;
use std::sync::atomic::{AtomicBool, Ordering};

use ::search::{Goal, Limits, SearchedScenario, Strategy, explore};
use sim_core::order::Order;
use sim_core::stats::Interval;

use super::{Search, path};

/// The files in `tests/incidents/search/`, each with the goal that its weakness violates.
const WEAKNESSES: [(&str, &str); 6] = [
    ("leader", "no lost writes"),
    ("poll-interval", "recovers within 12s"),
    ("two-providers", "no permanent harm"),
    ("unsafe-fallback", "no duplicate operations"),
    ("cold-cache", "ok_share > 95%"),
    ("three-providers", "no permanent harm"),
];
const SEEDS: u64 = 25;
/// The default run limit of `gameday search`. A search that finds nothing counts as this many runs.
const RUNS_MAX: u64 = 300;

/// Returns the number of runs that a search needs to confirm its first violation, or `None` if it finds none.
fn runs_to_find((name, goal): (&str, &str), seed: u64, strategy: Strategy) -> Option<u64> {
    let file = path(&format!("search/{name}.ron"));
    let mut subject = SearchedScenario::read(&file, &[format!("seed={seed}")], &[goal.to_owned()]).unwrap();
    let stop = AtomicBool::new(false);
    let found = |_: &Goal| stop.store(true, Ordering::Relaxed);
    let limits = Limits { runs: RUNS_MAX, driver: Driver::new(&(), &(), &stop), found: &found };
    let (outcome, _) = explore(&mut subject, &[], &limits, strategy).unwrap();
    assert!(outcome.missed.is_empty(), "{name} is harmed without faults on seed {seed}");
    outcome.finding.map(|_| outcome.runs)
}

/// Formats the geometric mean of some ratios with its 95% confidence interval. The ratios are given as their
/// `logarithms`.
fn ratio(logarithms: &[f64]) -> String {
    let Interval { low, high, .. } = Interval::of(logarithms, 0.95).unwrap();
    let [mean, low, high] = [low.midpoint(high), low, high].map(libm::exp2);
    format!("{mean:.2} ({low:.2} to {high:.2})")
}

#[test]
#[ignore = "a benchmark that takes minutes"]
#[expect(clippy::print_stdout, reason = "the table is the result")]
#[expect(clippy::disallowed_methods, reason = "the logarithms only affect two printed decimals")]
fn benchmark_prints_the_runs_that_random_and_guided_search_need_to_find_each_weakness() {
    let mut by_seed = vec![0.0; SEEDS as usize];
    for weakness in WEAKNESSES {
        let [random, guided] = [Strategy::Random, Strategy::Guided]
            .map(|strategy| (1..=SEEDS).map(|seed| runs_to_find(weakness, seed, strategy)).collect::<Vec<_>>());
        assert!(random.iter().chain(&guided).any(Option::is_some), "{} is never found", weakness.0);
        let runs = |found: &Option<u64>| found.unwrap_or(RUNS_MAX);
        let describe = |all: &[Option<u64>]| {
            let mut sorted: Vec<u64> = all.iter().map(runs).collect();
            sorted.order_by(Ord::cmp);
            format!("{} | {}", sorted[sorted.len() / 2], all.iter().flatten().count())
        };
        let pairs = guided.iter().zip(&random);
        let logarithms: Vec<f64> = pairs.map(|(a, b)| (runs(a) as f64 / runs(b) as f64).log2()).collect();
        by_seed.iter_mut().zip(&logarithms).for_each(|(mean, logarithm)| *mean += logarithm / WEAKNESSES.len() as f64);
        println!("| `{}` | {} | {} | {} |", weakness.0, describe(&random), describe(&guided), ratio(&logarithms));
    }
    println!("| All | | | | | {} |", ratio(&by_seed));
}

#[test]
fn guided_search_starts_with_the_same_schedules_as_random_search_and_then_diverges() {
    let injected = |more: &[&str]| {
        let arguments = [&["--expect", "ok_share > 1%"], more].concat();
        Search::new("guided", "search/cold-cache", &arguments).data["scope"].clone()
    };
    assert_eq!(injected(&["--runs", "12"]), injected(&["--runs", "12", "--guided"]));
    assert_ne!(injected(&["--runs", "40"]), injected(&["--runs", "40", "--guided"]));
}
