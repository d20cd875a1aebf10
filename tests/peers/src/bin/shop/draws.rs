//! The random draws, from the same streams and branches as gameday's.

use sim_core::zipf::Zipf;
use sim_core::{Distribution, Draw, Recordings, RequestRng, Rng, Sampler, Seed, SimDuration, ziggurat};

use crate::system::{KEYS, LOG_NORMALS, WORKLOADS};

pub(crate) struct Draws {
    arrivals: [Rng; 2],
    requests: [Rng; 2],
    /// The integral of each workload's rate up to its latest arrival.
    areas: [f64; 2],
    keys: Zipf,
    durations: [Sampler; 3],
}

impl Draws {
    pub(crate) fn new() -> Draws {
        let seed = Seed::new(1);
        Draws {
            arrivals: WORKLOADS.map(|(name, ..)| seed.stream(&format!("workload/{name}/arrivals"))),
            requests: WORKLOADS.map(|(name, ..)| seed.stream(&format!("workload/{name}/requests"))),
            areas: [0.0; 2],
            keys: Zipf::new(KEYS as u64, 1.0),
            durations: LOG_NORMALS.map(|(mean, cv)| {
                Distribution::LogNormal { mean: SimDuration::from_nanos(mean), cv }.sampler(&Recordings::default())
            }),
        }
    }

    pub(crate) fn next_arrival(&mut self, workload: usize) -> u64 {
        let rate = WORKLOADS[workload].1 * 1e-9;
        self.areas[workload] += ziggurat::exponential(&mut self.arrivals[workload]);
        (self.areas[workload] * (1.0 / rate) + 0.5) as u64
    }

    /// The seed and key of a workload's next request.
    pub(crate) fn request(&mut self, workload: usize) -> (RequestRng, usize) {
        let seed = RequestRng::new(self.requests[workload].next_u64());
        (seed, self.keys.draw(&mut seed.branch(0)) as usize)
    }

    /// No endpoint draws twice, so the generator's new state is not kept.
    pub(crate) fn duration(&self, distribution: usize, mut rng: RequestRng) -> u64 {
        self.durations[distribution].draw(&mut rng).as_nanos()
    }
}

/// The delay before a call's only retry.
pub(crate) fn backoff(seed: RequestRng) -> u64 {
    SimDuration::from_millis(100).scale(seed.branch(0).unit()).as_nanos()
}
