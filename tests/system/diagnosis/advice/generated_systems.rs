//! Tests `gameday advise` on generated systems. Its first recommendation must be safe, and must restore the SLO if any
//! candidate change can.
//!
//! Each recommendation is applied and simulated independently. To choose the seeds, run `GAMEDAY_SEEDS=0..30 cargo test
//! --release --test system advice::generated -- --nocapture`.

use std::path::Path;

use gameday_loader::text::Source;
use serde_json::Value;
use sim_core::harm::Harm;
use sim_core::results::{DegradedPeriod, Results, Verdict};

use super::{Subject, overrides};
use crate::support::generated::{Case, seeds};

/// The `--runs` budget for `advise`. A generated system has 200 to 1,500 candidate changes, so the order in which they
/// are tried matters.
const RUNS: u32 = 60;

/// Simulates the faulty version of a generated system with the overrides in `set`. Returns `None` if they make it
/// invalid.
fn simulate(case: &Case, set: &[&str]) -> Option<Results> {
    let source = set.iter().try_fold(Source::new("system.ron", &case.harmed), |source, set| source.set(set)).ok()?;
    Some(crate::support::simulate(&gameday_analysis::parse(&source, Path::new("")).ok()?))
}

/// Lists what is worse in `after` than in `before`: checks that it breaks, kinds of harm that it introduces, and
/// permanent harm that it increases.
fn damage(before: &Results, after: &Results) -> Vec<String> {
    let checks = before.checks.iter().zip(&after.checks);
    let broken = checks.filter(|(old, new)| old.verdict != Verdict::Fail && new.verdict == Verdict::Fail);
    let grew = |harm: &&Harm| {
        let [old, new] = [before, after].map(|results| {
            results.troubles.iter().filter(|incident| incident.harm() == **harm).map(DegradedPeriod::size).sum::<u64>()
        });
        // Allow a 5% increase, because counts differ a little between configurations even on identical traffic.
        (old == 0 || harm.is_permanent()) && 20 * new > 21 * old
    };
    broken
        .map(|(check, _)| check.figure.clone())
        .chain(Harm::ALL.iter().filter(grew).map(|harm| harm.label()))
        .collect()
}

/// Whether no SLO fails, and the measured value of each meets its target.
fn meets_slo(results: &Results) -> bool {
    results.checks.iter().filter(|check| check.slo().is_some()).all(|check| {
        let target: f64 = check.demand.trim_start_matches("at least ").trim_end_matches('%').parse().unwrap();
        check.verdict != Verdict::Fail && check.value.is_none_or(|value| value >= target)
    })
}

/// Tries every candidate change at the true root cause, and returns one that is safe and restores the SLO, if there is
/// one.
fn missed_fix(case: &Case, baseline: &Results, rejected: &[Vec<&str>]) -> Option<Vec<String>> {
    let scenario = case.load(&case.harmed).scenario;
    let all = scenario.candidate_changes().into_iter().map(|change| vec![change]).chain(scenario.raised_limits());
    let at_root = all.filter(|changes| case.places.iter().any(|place| changes[0].about.contains(place)));
    let mut sets =
        at_root.map(|changes| changes.iter().map(|change| format!("{}={}", change.path, change.value)).collect());
    sets.find(|set: &Vec<String>| {
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        let fixes = |after: Results| meets_slo(&after) && damage(baseline, &after).is_empty();
        // Confirm the fix with three replications, so that one lucky replication is not enough.
        let holds = || simulate(case, &[&set[..], &["replications=3"]].concat()).is_some_and(|all| meets_slo(&all));
        !rejected.contains(&set) && simulate(case, &set).is_some_and(fixes) && holds()
    })
}

/// Runs `advise` on the system generated from `seed`, and describes what is wrong with its advice, if anything.
fn fault(seed: u64) -> Option<String> {
    let case = Case::generate(seed);
    let advice = Subject::new(&format!("generated-{seed}"), &case.harmed).json(RUNS, &[]);
    let first = overrides(&advice["cures"][0]);
    let [baseline, changed] = [&[][..], &first].map(|set| simulate(&case, set).expect("the advice is valid"));
    let before = meets_slo(&baseline);
    let after = meets_slo(&changed);
    eprintln!("seed {seed}: {} at {:?}: {first:?}; meets the SLO: {before}, then {after}", case.change, case.places);
    let damage = damage(&baseline, &changed);
    // Decide which rejected candidates can still count as a missed fix. This test can verify a rejection for failed
    // checks or increased harm, so it evaluates such candidates itself. It cannot verify other reasons, so it accepts
    // those rejections.
    let is_visible =
        |reason: &Value| ["breaks_check", "worsens_check", "increases_harm"].iter().any(|kind| reason["kind"] == *kind);
    let rejected = advice["rejected"].as_array().unwrap().iter();
    let rejected = rejected.filter(|candidate| !candidate["reasons"].as_array().unwrap().iter().all(is_visible));
    let rejected: Vec<Vec<&str>> = rejected.map(overrides).collect();
    let fault = match after {
        _ if advice["is_well"] == true && !baseline.troubles.is_empty() => "it reports no harm".to_owned(),
        _ if !damage.is_empty() => format!("it damages {damage:?}"),
        true => return None,
        false if advice["cures"][0]["meets_slo"] == true => "it claims to meet the SLO".to_owned(),
        false => format!("it misses the fix {:?}", missed_fix(&case, &baseline, &rejected)?),
    };
    Some(format!("seed {seed}: {fault}"))
}

#[test]
fn the_first_recommendation_is_safe_and_restores_the_slo() {
    // Every test run includes the first seed, and the system of seed 8 is a small one.
    let faults: Vec<String> = seeds((8..30).chain(0..8)).into_iter().filter_map(fault).collect();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
