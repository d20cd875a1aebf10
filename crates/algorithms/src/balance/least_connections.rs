//! Least connections: picks the backend with the fewest calls in flight per unit of weight.
//!
//! A slow backend holds its calls longer and so receives fewer, a feedback that round robin lacks. Implementations
//! differ in how they break ties:
//!
//! - nginx (`ngx_http_upstream_least_conn_module.c`) compares calls / weight exactly and runs smooth weighted round
//!   robin among the tied backends only. nginx scans all backends per pick; this model avoids the scan when many have
//!   the same weight.
//! - HAProxy (`lb_fwlc.c`) orders backends by a rounded key: 0 when idle, otherwise (calls + 1) * 4096 / (16 * weight).
//!   It picks the backend that has had the lowest key longest. A backend is requeued whenever its key changes,
//!   including when a call ends.
//! - Join-the-shortest-queue, from queueing theory, picks one of the tied backends at random.

use std::cmp::Ordering;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, Time};

use super::least_connections_index::Ranks;
use super::load_buckets::Levels;
use super::min_tree::MinTree;
use super::smooth_round_robin::Credits;
use super::{BackendId, Backends, Balance, BuildContext, Choice, PassiveHealth, Picked, Settings, Settled};

/// Least connections: picks the replica with the fewest calls in flight per unit of weight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LeastConnections {
    /// How to break ties between equally loaded replicas. Default: `Nginx`.
    pub ties: Ties,
}

/// How least connections breaks ties between equally loaded replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Ties {
    /// Smooth weighted round robin among the tied replicas, as in nginx.
    #[default]
    Nginx,
    /// The tied replica whose load changed least recently, as in HAProxy.
    HaProxy,
    /// A random tied replica (join the shortest queue).
    Random,
}

impl Settings for LeastConnections {
    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        match self.ties {
            Ties::Nginx => Box::new(LeastThenSmooth::new(context.health.clone(), SCANNED_MAX)),
            Ties::HaProxy => Box::new(LeastThenOldest { queue: MinTree::default(), queued: 0 }),
            Ties::Random => Box::new(LeastThenRandom { levels: Levels::default() }),
        }
    }
}

/// The backend's calls in flight and its weight. Loads are compared by the ratio of the two.
fn load(backends: &Backends, id: BackendId) -> (u64, u64) {
    (u64::from(backends.connections[id.index()]), u64::from(backends.weights[id.index()]))
}

/// Returns the lowest load (calls in flight, weight) among the untried backends, and the number of backends with that
/// load.
fn least(backends: &Backends, tried: &[BackendId]) -> Option<((u64, u64), usize)> {
    let mut found: Option<((u64, u64), usize)> = None;
    for id in backends.candidates(tried) {
        let load = load(backends, id);
        found = match found {
            None => Some((load, 1)),
            Some((least, count)) => match (load.0 * least.1).cmp(&(least.0 * load.1)) {
                Ordering::Less => Some((load, 1)),
                Ordering::Equal => Some((least, count + 1)),
                Ordering::Greater => continue,
            },
        };
    }
    found
}

/// Returns the untried backends whose load equals `least`, in order of ID.
fn tied<'a>(backends: &'a Backends, tried: &'a [BackendId], least: (u64, u64)) -> impl Iterator<Item = BackendId> + 'a {
    backends.candidates(tried).filter(move |&id| {
        let (calls, weight) = load(backends, id);
        calls * least.1 == least.0 * weight
    })
}

/// With at most this many backends, scanning them all on each pick is faster than maintaining the `Ranks` index.
const SCANNED_MAX: usize = 32;

#[derive(Clone)]
struct LeastThenSmooth {
    credits: Credits,
    /// An index for finding the least loaded backend without scanning them all. It is used if there are many backends
    /// and their weights stay equal.
    ranks: Option<Ranks>,
    can_be_ranked: bool,
    scanned_max: usize,
}

impl LeastThenSmooth {
    fn new(health: Option<PassiveHealth>, scanned_max: usize) -> LeastThenSmooth {
        // The `Ranks` index needs equal weights. Disable it if there are passive health checks, because a failed call
        // then lowers a backend's weight temporarily.
        let can_be_ranked = health.is_none();
        LeastThenSmooth { credits: Credits::new(health), ranks: None, can_be_ranked, scanned_max }
    }
}

impl Balance for LeastThenSmooth {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        if let Some(ranks) = &mut self.ranks {
            let weight = backends.open_ids().first().map_or(0, |id| i64::from(backends.weights[id.index()]));
            return ranks.pick(choice.tried, weight);
        }
        let are_all_candidates = choice.tried.is_empty() && backends.open_ids().len() == backends.len();
        if are_all_candidates && self.can_be_ranked && backends.weights_are_equal() {
            return self.credits.pick_least_of_equals(backends);
        }

        let (least, count) = least(backends, choice.tried)?;
        let mut tied = tied(backends, choice.tried, least);
        // Use smooth weighted round robin only to break a tie. A single least loaded backend does not change the
        // round-robin credits.
        if count == 1 { tied.next() } else { self.credits.pick(backends, tied) }
    }

    fn sent(&mut self, _: Time, picked: Picked, backends: &Backends) {
        if let Some(ranks) = &mut self.ranks {
            ranks.update(picked.backend, backends);
        }
    }

    fn settled(&mut self, _: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        match &mut self.ranks {
            Some(ranks) => ranks.update(picked.backend, backends),
            None => self.credits.settled(picked.backend, settled, backends),
        }
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        let is_ranked = self.can_be_ranked && backends.weights_are_equal() && backends.len() > self.scanned_max;
        match self.ranks.take() {
            None if is_ranked => self.ranks = Some(Ranks::new(self.credits.take())),
            Some(ranks) if !is_ranked => self.credits.put(ranks.into_credits()),
            ranks => self.ranks = ranks,
        }
        match &mut self.ranks {
            Some(ranks) => ranks.changed(backends),
            None => self.credits.changed(backends),
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

#[derive(Clone)]
struct LeastThenOldest {
    /// The available backends, ordered by rounded load and then by when that load last changed.
    queue: MinTree<(u64, u64)>,
    queued: u64,
}

impl LeastThenOldest {
    fn requeue(&mut self, id: BackendId, backends: &Backends) {
        let key = backends.is_open(id).then(|| {
            let (calls, weight) = load(backends, id);
            if calls == 0 { 0 } else { (calls + 1) * 4096 / (16 * weight) }
        });
        if key != self.queue.get(id.index()).map(|(key, _)| key) {
            self.queued += 1;
            self.queue.set(id.index(), key.map(|key| (key, self.queued)));
        }
    }
}

impl Balance for LeastThenOldest {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, _: &Backends) -> Option<BackendId> {
        let tried = choice.tried.iter().map(|id| id.index());
        self.queue.first_except(tried).map(|index| BackendId(index as u32))
    }

    fn sent(&mut self, _: Time, picked: Picked, backends: &Backends) {
        self.requeue(picked.backend, backends);
    }

    fn settled(&mut self, _: Time, picked: Picked, _: &Settled, backends: &Backends) {
        self.requeue(picked.backend, backends);
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.queue.resize(backends.len());
        for index in 0..backends.len() as u32 {
            self.requeue(BackendId(index), backends);
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

#[derive(Clone)]
struct LeastThenRandom {
    levels: Levels,
}

impl Balance for LeastThenRandom {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        if backends.weights_are_equal() {
            return self.levels.draw_lowest(choice);
        }
        let (least, count) = least(backends, choice.tried)?;
        tied(backends, choice.tried, least).nth(choice.draws.below(count))
    }

    fn sent(&mut self, _: Time, picked: Picked, backends: &Backends) {
        self.levels.update(picked.backend, backends);
    }

    fn settled(&mut self, _: Time, picked: Picked, _: &Settled, backends: &Backends) {
        self.levels.update(picked.backend, backends);
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.levels.changed(backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use sim_core::RequestRng;

    use super::*;
    use crate::balance::Pool;
    use crate::outcome::Outcome;
    use crate::place::{Place, RegionId};

    proptest! {
        #[test]
        fn the_rank_index_picks_the_same_backend_as_a_full_scan(
            steps in prop::collection::vec((0u32..10, 0u32..9, prop::collection::vec(0u32..9, 0..4)), 1..200),
        ) {
            let mut pools = [0, usize::MAX].map(|scanned_max| {
                let mut pool = Pool::new(Box::new(LeastThenSmooth::new(None, scanned_max)), None);
                (0..9).for_each(|id| _ = pool.add(2, Place::default(), id));
                (pool, Vec::new())
            });
            for (what, which, tried) in steps {
                let tried: Vec<BackendId> = tried.into_iter().map(BackendId).collect();
                let picked = pools.each_mut().map(|(pool, in_flight)| {
                    match what {
                        0 => pool.set_up(BackendId(which), false),
                        1 => pool.set_up(BackendId(which), true),
                        2 => pool.set_weight(BackendId(which), 1 + which % 2),
                        3 => (0..9).for_each(|id| pool.set_weight(BackendId(id), 2)),
                        4 | 5 if !in_flight.is_empty() => {
                            let picked = in_flight.swap_remove(which as usize % in_flight.len());
                            let from = RegionId(0);
                            pool.settle(Time::ZERO, picked, Settled { outcome: Outcome::Ok, latency: Default::default(), from });
                        }
                        _ => {
                            let mut rng = RequestRng::new(1);
                            let picked = pool.pick(Time::ZERO, &mut Choice::new(0, RegionId(0), &tried, &mut rng));
                            in_flight.extend(picked);
                            return picked.map(|picked| picked.backend);
                        }
                    }
                    None
                });
                prop_assert_eq!(picked[0], picked[1]);
            }
        }
    }
}
