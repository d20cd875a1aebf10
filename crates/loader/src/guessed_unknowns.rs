//! The ranges of the values that are marked `// guess`, for runs, reviews and capacity analyses.
//!
//! Start-up times, memory use and sharding become unknowns of a run that can depend on them. The range follows from the
//! mark, so it goes away when a user replaces the guess with a measured value.

use std::collections::BTreeMap;

use gameday_syntax::tree::Item;
use indexmap::IndexMap;
use sim_core::SimDuration;

use crate::inputs::Inputs;
use crate::schema::{Scenario, Service, Unknown, UnknownRange};
use crate::unknown_values::modulo_shards;

/// A real start-up can be this many times as fast or as slow as is typical of its runtime.
const STARTUP_FACTOR: f64 = 3.0;
/// Any start-up can take this many seconds, if the node must first pull the image.
const IMAGE_PULL_S: f64 = 30.0;
/// A container that runs today starts within this fraction of the time after which its probes would kill it.
const PROBE_MARGIN: f64 = 0.8;
/// The fractions of its limit that a container may use.
const MEMORY: (f64, f64) = (0.1, 0.9);
/// The fraction of its memory request that a container is guessed to use.
pub const MEMORY_GUESS: f64 = 0.6;

/// What a guessed value describes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum GuessedQuantity {
    Rate,
    ServiceTime,
    Workers,
    Memory,
    /// A start-up time of this many seconds.
    Startup(f64),
    Other,
}

impl GuessedQuantity {
    /// The lowest and the highest plausible factor on the guess.
    pub fn factors(self) -> (f64, f64) {
        match self {
            GuessedQuantity::Rate | GuessedQuantity::ServiceTime => (0.25, 4.0),
            // A guess of 200 threads may stand for 20 processes.
            GuessedQuantity::Workers => (0.1, 4.0),
            GuessedQuantity::Memory => (MEMORY.0 / MEMORY_GUESS, MEMORY.1 / MEMORY_GUESS),
            GuessedQuantity::Startup(seconds) => {
                let seconds = seconds.max(f64::EPSILON);
                let (low, high) = startup_range(seconds);
                (low / seconds, high / seconds)
            }
            // Any guess is taken to have the right order of magnitude.
            GuessedQuantity::Other => (0.1, 10.0),
        }
    }
}

/// The shortest and the longest plausible start-up time, in seconds, for a guess of `seconds`.
pub fn startup_range(seconds: f64) -> (f64, f64) {
    (seconds / STARTUP_FACTOR, IMAGE_PULL_S.max(STARTUP_FACTOR * seconds))
}

/// The longest start-up time, in seconds, that the probes of `service` make plausible.
pub fn startup_limit(service: &Service) -> f64 {
    service.probes.startup.as_ref().or(service.probes.liveness.as_ref()).map_or(f64::MAX, |probe| {
        let failures = f64::from(probe.failure_threshold.saturating_sub(1));
        PROBE_MARGIN * (probe.initial_delay.as_secs_f64() + failures * probe.period.as_secs_f64())
    })
}

pub(crate) fn of(scenario: &Scenario, inputs: &Inputs, tree: &Item) -> IndexMap<String, Unknown> {
    let has_events = !(scenario.faults.is_empty() && scenario.actions.is_empty() && scenario.releases.is_empty());
    if !has_events && scenario.pipelines.is_empty() && !scenario.services.values().any(|own| scenario.is_scaled(own)) {
        return IndexMap::new();
    }
    let guessed = |field: [&'static str; 2]| {
        let written = tree.all("services").iter().filter(move |own| own.at(&field).is_some_and(Item::has_guess));
        written.filter_map(|own| scenario.services.get_key_value(&own.name))
    };
    let mut by_range: BTreeMap<[SimDuration; 2], Vec<String>> = BTreeMap::new();
    for (name, service) in guessed(["pod", "startup"]) {
        let mean = service.pod.startup.as_ref().and_then(|own| own.mean(&inputs.recordings)).unwrap_or(0.0);
        let (low, high) = startup_range(mean);
        let ends = [low, high.min(startup_limit(service)).max(mean)];
        let ends = ends.map(|seconds| SimDuration::from_millis(100 * (10.0 * seconds).round() as u64));
        by_range.entry(ends).or_default().push(name.clone());
    }
    let unknown = |range, basis: &str, measure: &str| {
        Unknown::new(range, basis.to_owned(), format!("{measure}, and remove its `// guess`"))
    };
    let mut all = IndexMap::from_iter(by_range.into_iter().map(|([low, high], of)| {
        let basis = "a start-up varies threefold around what is typical, and pulling an image takes up to 30 s";
        let measure = "set `pod.startup` to the time that a new replica takes to listen";
        (format!("guessed-startup-{low}-{high}"), unknown(UnknownRange::StartupTime { of, low, high }, basis, measure))
    }));
    let of = Vec::from_iter(guessed(["memory", "base"]).map(|(name, _)| name.clone()));
    if !of.is_empty() && adds_memory(scenario) {
        let range = UnknownRange::MemoryUse { of, low: MEMORY.0, high: MEMORY.1 };
        let measure = "set `memory.base` from container_memory_working_set_bytes";
        all.insert("guessed-memory".to_owned(), unknown(range, "a container that runs fits its limit", measure));
    }
    for component in tree.all("components").iter().filter(|own| own.get("sharding").is_some_and(Item::has_guess)) {
        let name = &component.name;
        let is_single = component.at(&["replication", "failover"]).is_some_and(|own| own.head() == "Manual");
        if let Some(shards) = modulo_shards(scenario, name).filter(|shards| is_single && *shards > 1) {
            let range = UnknownRange::Copies { of: name.clone(), low: 1, high: shards.into() };
            let basis = "replication can be set up outside the configuration files";
            let measure = "set its `replication` and `sharding`";
            all.insert(format!("guessed-copies-{name}"), unknown(range, basis, measure));
        }
    }
    all
}

fn adds_memory(scenario: &Scenario) -> bool {
    scenario.faults.iter().any(|fault| fault.what.needs_memory())
        || scenario.releases.iter().any(|release| release.version.leak.is_some())
}
