//! Tests the diagnosis of generated systems. Each has one harmful change, and one harmless change as a decoy.
//!
//! Each system also has a healthy twin, which has only the decoy. To choose the seeds, and to write the scenarios to a
//! folder, run `GAMEDAY_SEEDS=0..200 GAMEDAY_KEEP=DIR cargo test --release -p gameday-analysis generated --
//! --nocapture`.

use std::path::Path;

use rayon::prelude::*;
use sim_core::results::{DegradedPeriod, Results};

use crate::support;
use crate::support::generated::{Case, seeds};

/// The maximum number of incidents that a run's summary describes.
const DESCRIBED: usize = 3;

/// The ways in which the diagnosis of a case can be wrong.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Miss {
    NoHarmReported,
    WrongRootCause,
    VictimCertain,
    FalseAlarm,
}

fn describe(results: &Results) -> String {
    let incident = |incident: &DegradedPeriod| {
        let links =
            incident.why.chain.iter().map(|cause| {
                format!("{} [{}]{}", cause.claim, cause.at, if cause.is_certain { "" } else { " (likely)" })
            });
        let chain = links.collect::<Vec<_>>().join(" <- ");
        format!("\n    {} of {}, size {}: {chain}", incident.harm().id(), incident.subject, incident.size())
    };
    results.troubles.iter().take(DESCRIBED).map(incident).collect()
}

fn diagnose(seed: u64) -> Vec<Miss> {
    let case = Case::generate(seed);
    if let Some(folder) = std::env::var_os("GAMEDAY_KEEP") {
        for (suffix, text) in [("", &case.harmed), ("-healthy", &case.healthy)] {
            std::fs::write(Path::new(&folder).join(format!("{seed}{suffix}.ron")), text).expect("the folder exists");
        }
    }
    let [harmed, healthy] = [&case.harmed, &case.healthy].map(|text| support::simulate(&case.load(text)));
    let incidents = &harmed.troubles;
    let misses = [
        (Miss::NoHarmReported, incidents.is_empty()),
        (Miss::WrongRootCause, !incidents.first().is_some_and(|worst| case.is_right(worst))),
        (Miss::VictimCertain, incidents.iter().take(DESCRIBED).any(|incident| case.blames_victim(incident))),
        (Miss::FalseAlarm, !healthy.troubles.is_empty()),
    ];
    let misses: Vec<Miss> = misses.into_iter().filter_map(|(miss, occurred)| occurred.then_some(miss)).collect();
    if !misses.is_empty() {
        let Case { change, places, decoy, .. } = &case;
        let twin = if healthy.troubles.is_empty() { String::new() } else { format!("\n  twin:{}", describe(&healthy)) };
        eprintln!("seed {seed}: {change} at {places:?}, decoy at {decoy}: {misses:?}{}{twin}", describe(&harmed));
    }
    misses
}

#[test]
fn diagnosis_finds_the_incident_and_root_cause_in_generated_systems() {
    support::assert_rate(&seeds(0..200), 0..200, check_diagnoses);
}

fn check_diagnoses(seeds: &[u64]) -> Result<(), String> {
    let misses: Vec<Miss> = seeds.par_iter().flat_map(|seed| diagnose(*seed)).collect();
    let [silent, wrong, victim, alarm] =
        [Miss::NoHarmReported, Miss::WrongRootCause, Miss::VictimCertain, Miss::FalseAlarm]
            .map(|kind| misses.iter().filter(|miss| **miss == kind).count());
    let all = seeds.len();
    eprintln!(
        "{all} systems: harm reported in {}, root cause right in {}, victim certain in {victim}, false alarms in {alarm}",
        all - silent,
        all - wrong
    );
    assert_eq!((silent, alarm), (0, 0), "every harm is reported, and no healthy twin has an incident");
    if 10 * wrong > all {
        return Err("the root cause is right in less than 90%".to_owned());
    }
    if 50 * victim > all {
        return Err("a victim is named as certain in more than 2%".to_owned());
    }
    Ok(())
}

#[test]
fn diagnosis_traces_open_breakers_and_network_faults_to_their_source() {
    for seed in [10_051, 10_176, 10_188] {
        assert_eq!(diagnose(seed), [], "seed {seed}");
    }
}
