//! Load balancing by the lowest weighted score over CPU, memory, latency, errors and connections.
//!
//! Each signal is normalised to a value from 0 (best) to 1, and the score is their weighted sum:
//!
//! - CPU and memory: utilisation at the last scrape, so these signals lag.
//! - Latency: l / (l + L), where l is the backend's recent mean and L the mean over all backends; 0.5 is average.
//! - Errors: the recent error rate.
//! - Connections: c / (c + C), where c is (calls in flight + 1) / weight and C is the mean over all backends.
//!
//! Recent values decay with time constant `tau`. Each backend also has one fixed prior sample, with average latency and
//! no error. As its real samples decay, its score returns to that prior, so an avoided backend is tried again. Latency
//! and errors are tracked per caller region. Only successes and timeouts count towards latency, so fast rejections do
//! not improve a score.
//!
//! If the backends span several regions, l excludes the network round trip d to the backend's region. Instead,
//! `2d / (d + L)` is added to the latency signal. Distance therefore matters little for slow calls, and outweighs any
//! load for quick ones. The weight of errors is also multiplied by ten, so that a distant backend beats a near one that
//! fails a tenth of its calls. Backends are sampled from the nearest region and from one other random region.
//!
//! The algorithm is specific to gameday and has no reference implementation. It is inspired by the multi-signal
//! balancers of Netflix (2018) and Prequal (2024).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, SettingsError, SimDuration, Time};

use super::exponential_decay::decay_factor;
use super::peak_ewma::check_tau;
use super::power_of_choices::{Sample, check_choices};
use super::regional_stats::RegionalStats;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Picked, Sampling, Settings, Settled};
use crate::outcome::Outcome;
use crate::place::RegionId;
use crate::support::validation::refuse;

/// Load balancing by the lowest weighted score over CPU, memory, latency, errors and connections.
///
/// Limitations: this algorithm is specific to gameday, so no real load balancer has been compared with it. It knows the
/// latency between regions exactly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Adaptive {
    /// Weight of CPU utilisation in the score, 0 or more. Default: 1.
    pub cpu: f64,
    /// Weight of memory utilisation in the score, 0 or more. Default: 0.25.
    pub memory: f64,
    /// Weight of the latency signal in the score, 0 or more. The signal is a replica's recent latency relative to the
    /// mean of all replicas. It includes the network latency to other regions, so near replicas are preferred. Default:
    /// 1.
    pub latency: f64,
    /// Weight of the recent error rate in the score, 0 or more. Default: 2.
    pub errors: f64,
    /// Weight of the connections signal in the score, 0 or more. The signal is a replica's calls in flight relative to
    /// the mean of all replicas. Default: 1.
    pub connections: f64,
    /// Number of distinct replicas sampled and compared per call, 1 to 16. `None` compares all replicas, which herds
    /// traffic onto the one that looked best at the last scrape. Default: 2.
    pub choices: Option<u32>,
    /// Time constant in which latency and error samples decay to 1/e of their weight. Default: 10s.
    pub tau: SimDuration,
}

impl Default for Adaptive {
    fn default() -> Adaptive {
        Adaptive {
            cpu: 1.0,
            memory: 0.25,
            latency: 1.0,
            errors: 2.0,
            connections: 1.0,
            choices: Some(2),
            tau: SimDuration::from_secs(10),
        }
    }
}

impl Settings for Adaptive {
    fn validate(&self) -> Result<(), SettingsError> {
        let weights = [
            ("cpu", self.cpu),
            ("memory", self.memory),
            ("latency", self.latency),
            ("errors", self.errors),
            ("connections", self.connections),
        ];
        if let Some((name, weight)) = weights.iter().find(|(_, weight)| !weight.is_finite() || *weight < 0.0) {
            return Err(SettingsError::new(format_args!("the weight of {name} must be 0 or more, found {weight}")));
        }
        refuse!(weights.iter().all(|(_, weight)| *weight == 0.0), "", "at least one weight must be greater than 0");
        check_tau(self.tau)?;
        self.choices.map_or(Ok(()), check_choices)
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        let sample = self.choices.map(|choices| Sample::new(choices, Sampling::Distinct));
        let all = vec![Recent::default(); context.regions.len().max(1)];
        let own = RegionalStats::new(context);
        let distances = Distances::new(context);
        Box::new(Scoring { settings: self.clone(), sample, own, all, distances, regions: Vec::new() })
    }
}

#[derive(Clone)]
struct Scoring {
    settings: Adaptive,
    sample: Option<Sample>,
    own: RegionalStats<Recent>,
    /// Statistics of the recent calls to all backends combined, indexed by the caller's region.
    all: Vec<Recent>,
    distances: Distances,
    /// The available backends, grouped by region. Empty if they are all in one region, or if latency has no weight in
    /// the score.
    regions: Vec<(RegionId, Vec<BackendId>)>,
}

/// The extra round-trip time from each region to each other region, compared with a local call, in nanoseconds.
#[derive(Clone)]
struct Distances(Vec<Vec<f64>>);

impl Distances {
    fn new(context: &BuildContext) -> Distances {
        let row = |(from, row): (usize, &Vec<SimDuration>)| {
            row.iter().map(|one_way| 2.0 * one_way.as_nanos().saturating_sub(row[from].as_nanos()) as f64).collect()
        };
        Distances(context.distances.iter().enumerate().map(row).collect())
    }

    fn round_trip(&self, from: RegionId, to: RegionId) -> f64 {
        self.0.get(usize::from(from.0)).and_then(|row| row.get(usize::from(to.0))).copied().unwrap_or(0.0)
    }
}

/// Call, failure and latency totals as of the time `at`. Each call's contribution decays exponentially with its age.
#[derive(Clone, Copy, Default)]
struct Recent {
    calls: f64,
    failures: f64,
    /// `timed` is the number of calls that count towards latency. `nanos` is their total latency in nanoseconds.
    timed: f64,
    nanos: f64,
    at: Time,
}

impl Recent {
    fn decayed(self, now: Time, tau: SimDuration) -> Recent {
        let left = decay_factor(now.since(self.at), tau);
        Recent {
            calls: self.calls * left,
            failures: self.failures * left,
            timed: self.timed * left,
            nanos: self.nanos * left,
            at: now,
        }
    }

    fn observe(&mut self, now: Time, settled: &Settled, round_trip: f64, tau: SimDuration) {
        *self = self.decayed(now, tau);
        self.calls += 1.0;
        self.failures += f64::from(u8::from(settled.outcome.is_failure()));
        if matches!(settled.outcome, Outcome::Ok | Outcome::Timeout) {
            self.timed += 1.0;
            self.nanos += (settled.latency.as_nanos() as f64 - round_trip).max(0.0);
        }
    }
}

/// Normalises `value`: 0 if it is 0, 0.5 if it equals `typical`, and close to 1 if it is much larger.
fn relative(value: f64, typical: f64) -> f64 {
    if value + typical > 0.0 { value / (value + typical) } else { 0.5 }
}

/// The inputs needed to score the backends for one call.
struct Scores<'a> {
    settings: &'a Adaptive,
    own: &'a RegionalStats<Recent>,
    distances: &'a Distances,
    /// The weight of the error rate.
    errors: f64,
    from: RegionId,
    now: Time,
    latency_of_all: f64,
    connections_of_all: f64,
}

impl Scores<'_> {
    fn score(&self, id: BackendId, backends: &Backends) -> f64 {
        let settings = self.settings;
        let index = id.index();
        let own = self.own.get(id, self.from).decayed(self.now, settings.tau);
        let latency = (own.nanos + self.latency_of_all) / (own.timed + 1.0);
        let connections = f64::from(backends.connections[index] + 1) / f64::from(backends.weights[index]);
        let round_trip = self.distances.round_trip(self.from, backends.regions[index]);
        let distance = if round_trip > 0.0 { 2.0 * relative(round_trip, self.latency_of_all) } else { 0.0 };
        settings.cpu * backends.cpu[index]
            + settings.memory * backends.memory[index]
            + settings.latency * (relative(latency, self.latency_of_all) + distance)
            + self.errors * (own.failures / (own.calls + 1.0))
            + settings.connections * relative(connections, self.connections_of_all)
    }

    /// Samples `choices` backends in the nearest region and `choices` in a random other region, and returns the one
    /// with the best score.
    fn best_across(
        &self,
        regions: &[(RegionId, Vec<BackendId>)],
        choices: usize,
        choice: &mut Choice<'_>,
        backends: &Backends,
    ) -> Option<BackendId> {
        // Start the search at a random region, so that calls are spread over equally near regions.
        let start = choice.draws.below(regions.len());
        let round_trip = |index: usize| self.distances.round_trip(self.from, regions[index].0);
        let indices = (start..regions.len()).chain(0..start);
        let nearest = indices.reduce(|best, next| if round_trip(next) < round_trip(best) { next } else { best })?;
        let other = (nearest + 1 + choice.draws.below(regions.len() - 1)) % regions.len();
        let mut best: Option<(f64, BackendId)> = None;
        for (_, ids) in [&regions[nearest], &regions[other]] {
            let first = choice.draws.below(ids.len());
            for number in 0..choices.min(ids.len()) {
                let offset =
                    if number == 0 || choices >= ids.len() { number } else { 1 + choice.draws.below(ids.len() - 1) };
                let id = ids[(first + offset) % ids.len()];
                let score = self.score(id, backends);
                if !choice.tried.contains(&id) && best.is_none_or(|(least, _)| score < least) {
                    best = Some((score, id));
                }
            }
        }
        best.map(|(_, id)| id)
    }
}

impl Balance for Scoring {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let open = backends.open_ids();
        if open.is_empty() {
            return None;
        }
        let all = self.all[usize::from(choice.region.0)];
        let scores = Scores {
            settings: &self.settings,
            own: &self.own,
            distances: &self.distances,
            errors: self.settings.errors * if self.regions.is_empty() { 1.0 } else { 10.0 },
            from: choice.region,
            now,
            latency_of_all: if all.timed > 0.0 { all.nanos / all.timed } else { 0.0 },
            connections_of_all: (backends.in_flight() + open.len() as u64) as f64 / backends.open_weight() as f64,
        };
        if let Some(choices) = self.settings.choices.filter(|_| !self.regions.is_empty())
            && let Some(best) = scores.best_across(&self.regions, choices as usize, choice, backends)
        {
            return Some(best);
        }
        if let Some(sample) = &mut self.sample {
            return sample.least(choice, backends, |id| scores.score(id, backends));
        }
        // Starting at a random position spreads calls over backends with equal scores.
        let (before, after) = open.split_at(choice.draws.below(open.len()));
        let candidates = after.iter().chain(before).filter(|id| !choice.tried.contains(id));
        let scored = candidates.map(|&id| (scores.score(id, backends), id));
        scored.reduce(|best, next| if next.0 < best.0 { next } else { best }).map(|(_, id)| id)
    }

    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        if settled.outcome != Outcome::Cancelled {
            let round_trip = self.distances.round_trip(settled.from, backends.regions[picked.backend.index()]);
            self.own.get_mut(picked.backend, settled.from).observe(now, settled, round_trip, self.settings.tau);
            self.all[usize::from(settled.from.0)].observe(now, settled, round_trip, self.settings.tau);
        }
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.own.resize(backends.len());
        self.regions.clear();
        for &id in backends.open_ids() {
            let region = backends.regions[id.index()];
            match self.regions.iter_mut().find(|(known, _)| *known == region) {
                Some((_, ids)) => ids.push(id),
                None => self.regions.push((region, vec![id])),
            }
        }
        if self.regions.len() < 2 || self.settings.latency == 0.0 {
            self.regions.clear();
        }
    }

    fn renewed(&mut self, backend: BackendId) {
        self.own.forget(backend);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
