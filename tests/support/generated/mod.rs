//! Generates systems for testing root cause diagnosis. Each system has one harmful change and one harmless change (a
//! decoy). It also has a healthy variant, with only the decoy.

mod harmful_changes_and_decoys;
mod healthy_system;

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use harmful_changes_and_decoys::{DECOYS, Edit};
use healthy_system::{Link, System, pick};
use sim_core::results::DegradedPeriod;
use sim_core::{Draw, Seed};

/// A generated system and its known root cause.
pub struct Case {
    pub seed: u64,
    /// The kind of harmful change, such as "slow release".
    pub change: &'static str,
    /// The services, components or workloads that count as a correct location of the root cause.
    pub places: Vec<String>,
    /// The service that gets the harmless decoy change. The harmful change is elsewhere.
    pub decoy: &'static str,
    /// The scenario with both the harmful change and the harmless decoy.
    pub harmed: String,
    /// The scenario with only the harmless decoy change.
    pub healthy: String,
}

impl Case {
    pub fn generate(seed: u64) -> Case {
        let rng = &mut Seed::new(seed).stream("diagnosis");
        let mut healthy = System::generate(seed, rng);
        let (change, index) = harmful_changes_and_decoys::draw(&healthy, rng);
        let at_s = 90 + rng.below(61);
        let mut harmed = healthy.clone();
        let places = (change.apply)(&mut Edit { system: &mut harmed, rng, index, at_s });
        let is_bystander = |at: &usize| {
            let service = &healthy.services[*at];
            service.link == Link::Direct && *at != index && !places.iter().any(|place| place == service.name)
        };
        let all: Vec<usize> = (0..healthy.services.len()).filter(is_bystander).collect();
        // Half of the time, put the harmless decoy on a service that shows the incident's symptoms. The diagnosis is
        // most likely to blame a decoy that is on such a service and comes just before the symptoms start.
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
    pub fn load(&self, text: &str) -> Loaded {
        let source = Source::new(format!("generated seed {}", self.seed), text.to_owned());
        gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|errors| panic!("{}", errors.render(false)))
    }

    pub fn is_right(&self, incident: &DegradedPeriod) -> bool {
        incident.why.chain.last().is_some_and(|root| self.places.contains(&root.at))
    }

    /// Whether the diagnosis names a wrong root cause and presents it as certain.
    pub fn blames_victim(&self, incident: &DegradedPeriod) -> bool {
        let chain = &incident.why.chain;
        !chain.is_empty() && chain.iter().all(|cause| cause.is_certain) && !self.is_right(incident)
    }
}

/// Returns the seeds listed in `GAMEDAY_SEEDS`, or else the subset of `default` that this test run samples.
pub fn seeds(default: impl IntoIterator<Item = u64>) -> Vec<u64> {
    let Ok(list) = std::env::var("GAMEDAY_SEEDS") else { return crate::sampled("swarm", default) };
    let number = |text: &str| text.parse::<u64>().expect("GAMEDAY_SEEDS is a list such as 3,7,100..200");
    let range = |item: &str| match item.split_once("..") {
        Some((from, to)) => number(from)..number(to),
        None => number(item)..number(item) + 1,
    };
    list.split(',').flat_map(range).collect()
}
