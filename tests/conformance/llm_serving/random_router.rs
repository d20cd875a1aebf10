//! Checks the randomised policies of sglang's router, whose individual choices cannot be replayed.

use models::balance::{BackendId, Balancer, BuildContext, Choice, Picked, Pool, PowerOfChoices, Random, Settled};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use serde::Deserialize;
use sim_core::{RequestRng, SimDuration, Time};

use super::Routing;

const SEEDS: u64 = 200;

#[derive(Deserialize)]
pub(super) struct Observed {
    requests_per_worker_observed: Vec<u32>,
}

/// Each worker's recorded number of requests must be within 3.5 standard deviations of the model's mean.
pub(super) fn compare(input: &Routing, observed: &Observed) -> Result<(), String> {
    let observed = &observed.requests_per_worker_observed;
    if observed.len() != input.workers as usize || observed.iter().sum::<u32>() as usize != input.requests.len() {
        return Err(format!("{observed:?} does not account for every worker and request"));
    }
    let mut counts = Vec::new();
    for seed in 0..SEEDS {
        counts.extend(route(input, seed)?);
    }
    let mean = counts.iter().sum::<f64>() / counts.len() as f64;
    let deviation =
        (counts.iter().map(|count| (count - mean) * (count - mean)).sum::<f64>() / counts.len() as f64).sqrt();
    match observed.iter().find(|count| (f64::from(**count) - mean).abs() > 3.5 * deviation) {
        Some(count) => Err(format!("a worker received {count} requests, expected {mean:.1} +- {deviation:.1}")),
        None => Ok(()),
    }
}

/// Routes the requests and returns the count per worker. Fails if power-of-two-choices ever picks the single busiest
/// worker.
fn route(input: &Routing, seed: u64) -> Result<Vec<f64>, String> {
    let (balancer, avoids_busiest) = match input.policy.as_str() {
        "power_of_two" => (Balancer::PowerOfChoices(PowerOfChoices::default()), input.workers > 1),
        "random" => (Balancer::Random(Random::default()), false),
        other => return Err(format!("the policy {other} is not random, so `worker_of_each` is required")),
    };
    let mut pool = Pool::new(balancer.build(&BuildContext::default()), None);
    (0..input.workers).for_each(|worker| _ = pool.add(1, Place::default(), u64::from(worker)));
    let mut rng = RequestRng::new(seed);
    let mut counts = vec![0.0; input.workers as usize];
    let mut running: Vec<(u64, SimDuration, Picked)> = Vec::new();
    for (index, request) in input.requests.iter().enumerate() {
        let now = Time::ZERO + SimDuration::from_millis(request.at_ms);
        for (_, latency, picked) in running.extract_if(.., |(until, ..)| *until <= request.at_ms) {
            pool.settle(now, picked, Settled { outcome: Outcome::Ok, latency, from: RegionId(0) });
        }
        let picked = pool.pick(now, &mut Choice::new(0, RegionId(0), &[], &mut rng)).ok_or("no worker")?;
        let load = |worker: BackendId| running.iter().filter(|(.., other)| other.backend == worker).count();
        let mut others = (0..input.workers).map(BackendId).filter(|worker| *worker != picked.backend);
        if avoids_busiest && others.all(|worker| load(worker) < load(picked.backend)) {
            return Err(format!("request {index} went to the busiest worker"));
        }
        counts[picked.backend.0 as usize] += 1.0;
        running.push((request.at_ms + request.takes_ms, SimDuration::from_millis(request.takes_ms), picked));
    }
    Ok(counts)
}
