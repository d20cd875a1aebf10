//! Diagnoses generated systems, each with one harmful change and one harmless decoy.
//!
//! The healthy twin of a system has only the decoy. To choose the seeds, and to write the scenarios to a folder, run
//! `GAMEDAY_SEEDS=0..200 GAMEDAY_KEEP=DIR cargo test --release --features full --test system generated -- --nocapture`.

mod changes;
mod system;

use std::path::Path;

use changes::{DECOYS, Edit};
use language::Loaded;
use language::text::Source;
use rayon::prelude::*;
use sim_core::results::{DegradedPeriod, Results};
use sim_core::{Draw, Seed};
use system::{Link, System, pick};

use crate::support;

/// The summary describes this many incidents.
const DESCRIBED: usize = 3;

/// A generated system and the truth about it.
pub(super) struct Case {
    pub(super) seed: u64,
    /// The kind of harmful change, such as "slow release".
    pub(super) change: &'static str,
    /// The services, components or workloads that count as a correct location of the root cause.
    pub(super) places: Vec<String>,
    /// The service that the decoy changes. The harmful change is elsewhere.
    pub(super) decoy: &'static str,
    /// The scenario with both changes.
    pub(super) harmed: String,
    /// The scenario with only the decoy.
    pub(super) healthy: String,
}

impl Case {
    pub(super) fn generate(seed: u64) -> Case {
        let rng = &mut Seed::new(seed).stream("diagnosis");
        let mut healthy = System::generate(seed, rng);
        let (change, index) = changes::draw(&healthy, rng);
        let at_s = 90 + rng.below(61);
        let mut harmed = healthy.clone();
        let places = (change.apply)(&mut Edit { system: &mut harmed, rng, index, at_s });
        let is_bystander = |at: &usize| {
            let service = &healthy.services[*at];
            service.link == Link::Direct && *at != index && !places.iter().any(|place| place == service.name)
        };
        let all: Vec<usize> = (0..healthy.services.len()).filter(is_bystander).collect();
        // A decoy on a service that shows the symptoms, just before they start, is the most tempting to blame.
        let victims: Vec<usize> = healthy.path(index).into_iter().filter(is_bystander).collect();
        let candidates = if !victims.is_empty() && rng.chance(0.5) { victims } else { all };
        let index = if candidates.is_empty() { 0 } else { pick(rng, &candidates) };
        let decoy = pick(rng, DECOYS);
        let at_s = at_s + 5 - rng.below(25);
        for system in [&mut harmed, &mut healthy] {
            decoy(&mut Edit { system, rng: &mut rng.clone(), index, at_s });
        }
        let decoy = healthy.services[index].name;
        Case { seed, change: change.name, places, decoy, harmed: harmed.text(), healthy: healthy.text() }
    }

    /// Parses one of the case's scenarios.
    pub(super) fn load(&self, text: &str) -> Loaded {
        let source = Source::new(format!("generated seed {}", self.seed), text.to_owned());
        gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|errors| panic!("{}", errors.render(false)))
    }

    fn is_right(&self, incident: &DegradedPeriod) -> bool {
        incident.why.chain.last().is_some_and(|root| self.places.contains(&root.at))
    }

    /// Whether the summary states a wrong root cause without calling it likely.
    fn blames_victim(&self, incident: &DegradedPeriod) -> bool {
        let chain = &incident.why.chain;
        !chain.is_empty() && chain.iter().all(|cause| cause.is_certain) && !self.is_right(incident)
    }
}

/// The seeds in `GAMEDAY_SEEDS`, or else the sample of `default`.
pub(super) fn seeds(default: std::ops::Range<u64>) -> Vec<u64> {
    let Ok(list) = std::env::var("GAMEDAY_SEEDS") else { return support::sampled("swarm", default) };
    let number = |text: &str| text.parse::<u64>().expect("GAMEDAY_SEEDS is a list such as 3,7,100..200");
    let range = |item: &str| match item.split_once("..") {
        Some((from, to)) => number(from)..number(to),
        None => number(item)..number(item) + 1,
    };
    list.split(',').flat_map(range).collect()
}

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
fn harm_is_reported_with_its_root_cause() {
    let seeds = seeds(0..200);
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
    assert!(10 * wrong <= all, "the root cause is right in at least 90%");
    assert!(50 * victim <= all, "a victim is named as certain in at most 2%");
}

#[test]
fn breakers_and_network_faults_are_followed_to_their_source() {
    for seed in [10_051, 10_176, 10_188] {
        assert_eq!(diagnose(seed), [], "seed {seed}");
    }
}
