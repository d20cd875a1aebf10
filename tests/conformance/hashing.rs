//! Compares consistent hashing with real proxies and an ensemble of random rings.
//!
//! The backend for a given key depends on the hash function, so the tests compare only how evenly keys are distributed
//! and how many move. A real ring is a single sample. It must be plausible within the simulated ensemble, which is
//! generated from different backend identities.

use models::balance::{BackendId, Balancer, BuildContext, Choice, ConsistentHash, Pool, Settled, Table};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use serde::Deserialize;
use sim_core::rng::hash_words;
use sim_core::{RequestRng, SimDuration, Time};

use crate::balance::each;
use crate::case::Case;

/// Servers in front of which stands a hash table, one of the ensemble that `seed` numbers.
struct Servers {
    pool: Pool,
    weight: u32,
    seed: u64,
}

impl Servers {
    fn new(count: u32, weight: u32, table: Table, seed: u64) -> Servers {
        let balancer = Balancer::ConsistentHash(ConsistentHash { table, load_bound: None });
        let mut servers = Servers { pool: Pool::new(balancer.build(&BuildContext::default()), None), weight, seed };
        (0..count).for_each(|_| servers.add());
        servers
    }

    fn add(&mut self) {
        let number = self.pool.backends().len() as u64;
        self.pool.add(self.weight, Place::default(), hash_words(&[self.seed, number]));
    }

    /// The server of each of the keys 0..keys.
    fn assign(&mut self, keys: u64) -> Vec<BackendId> {
        let mut draws = RequestRng::new(0);
        let mut owner = |key| {
            let mut choice = Choice::new(key, RegionId(0), &[], &mut draws);
            let picked = self.pool.pick(Time::ZERO, &mut choice).expect("all servers are up");
            self.pool.settle(
                Time::ZERO,
                picked,
                Settled { outcome: Outcome::Ok, latency: SimDuration::ZERO, from: RegionId(0) },
            );
            picked.backend
        };
        (0..keys).map(&mut owner).collect()
    }
}

/// The fullest and the emptiest server, relative to the average.
fn max_and_min(owners: &[BackendId], servers: u32) -> (f64, f64) {
    let mut counts = vec![0u32; servers as usize];
    owners.iter().for_each(|owner| counts[owner.index()] += 1);
    let average = owners.len() as f64 / f64::from(servers);
    let relative = |count: Option<&u32>| f64::from(*count.expect("there are servers")) / average;
    (relative(counts.iter().max()), relative(counts.iter().min()))
}

/// What one ring of a real proxy did with its keys, or one of ours.
#[derive(Clone, Copy, Deserialize)]
struct Figures {
    max_over_avg: f64,
    min_over_avg: f64,
    moved_on_remove_one: f64,
    keys_of_removed: f64,
    extra_moved_from_survivors: f64,
    moved_on_add_one: f64,
    keys_to_new: f64,
}

impl Figures {
    fn named(&self) -> [(&'static str, f64); 7] {
        [
            ("max_over_avg", self.max_over_avg),
            ("min_over_avg", self.min_over_avg),
            ("moved_on_remove_one", self.moved_on_remove_one),
            ("keys_of_removed", self.keys_of_removed),
            ("extra_moved_from_survivors", self.extra_moved_from_survivors),
            ("moved_on_add_one", self.moved_on_add_one),
            ("keys_to_new", self.keys_to_new),
        ]
    }

    /// Spreads the keys, takes out the middle server, puts it back and adds one at the end.
    fn measure(keys: u64, count: u32, weight: u32, table: Table, seed: u64) -> Figures {
        let mut servers = Servers::new(count, weight, table, seed);
        let before = servers.assign(keys);
        let removed = BackendId(count / 2);
        servers.pool.set_up(removed, false);
        let without = servers.assign(keys);
        servers.pool.set_up(removed, true);
        servers.add();
        let with = servers.assign(keys);
        let share = |count: usize| count as f64 / keys as f64;
        let moved = |after: &[BackendId]| share(before.iter().zip(after).filter(|(a, b)| a != b).count());
        let (max_over_avg, min_over_avg) = max_and_min(&before, count);
        let of = |owners: &[BackendId], server| share(owners.iter().filter(|&&owner| owner == server).count());
        let extra = before.iter().zip(&without).filter(|&(a, b)| a != b && *a != removed).count();
        Figures {
            max_over_avg,
            min_over_avg,
            moved_on_remove_one: moved(&without),
            keys_of_removed: of(&before, removed),
            extra_moved_from_survivors: share(extra),
            moved_on_add_one: moved(&with),
            keys_to_new: of(&with, BackendId(count)),
        }
    }
}

/// The table and the servers' weight that a recorded policy had.
fn table(policy: &str) -> Option<(Table, u32)> {
    let number = |text: &str| text.parse::<u32>().ok();
    if let Some(size) = policy.strip_prefix("envoy ring") {
        Some((Table::SharedRing { points_min: number(size)? }, 1))
    } else if let Some(size) = policy.strip_prefix("envoy maglev") {
        Some((Table::Maglev { size: number(size)? }, 1))
    } else if policy.starts_with("nginx") {
        let (before, _) = policy.split_once(" points per server")?;
        Some((Table::Ring { points: number(before.rsplit(' ').next()?)?, nearest: false }, 1))
    } else if policy.starts_with("haproxy") {
        let (_, weight) = policy.rsplit_once("weight ")?;
        Some((Table::Ring { points: 16, nearest: true }, number(weight)?))
    } else {
        None
    }
}

/// Real proxies' tables: one of each was recorded.
pub(crate) fn consistent_hash(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Recorded {
        policy: String,
        keys: u64,
        servers: u32,
        #[serde(flatten)]
        figures: Figures,
    }
    const SEEDS: u64 = 20;
    each(
        file,
        |case: &Recorded| format!("{}, {} servers", case.policy, case.servers),
        |case| {
            let (table, weight) = table(&case.policy).ok_or_else(|| format!("unknown policy {:?}", case.policy))?;
            let measure = |seed| Figures::measure(case.keys, case.servers, weight, table, seed);
            let ensemble: Vec<Figures> = (0..SEEDS).map(measure).collect();
            let keeps_survivors = matches!(table, Table::Ring { .. });
            if keeps_survivors && ensemble.iter().any(|figures| figures.extra_moved_from_survivors > 0.0) {
                return Err("keys of servers that stayed have moved".to_owned());
            }
            for (index, (name, recorded)) in case.figures.named().into_iter().enumerate() {
                credible(recorded, ensemble.iter().map(|figures| figures.named()[index].1))
                    .map_err(|error| format!("{name}: {error}"))?;
            }
            Ok(())
        },
    )
}

/// Whether `recorded` may be one more of `ensemble`: within four standard deviations and half a
/// point of its mean (Envoy's sums of floats now and then give a server a point too many).
fn credible(recorded: f64, ensemble: impl ExactSizeIterator<Item = f64> + Clone) -> Result<(), String> {
    let count = ensemble.len() as f64;
    let mean = ensemble.clone().sum::<f64>() / count;
    let variance = ensemble.map(|value| (value - mean) * (value - mean)).sum::<f64>() / (count - 1.0);
    let room = 4.0 * variance.sqrt() + 0.005;
    if (recorded - mean).abs() <= room {
        Ok(())
    } else {
        Err(format!("recorded {recorded}, here {mean:.4} +- {room:.4}"))
    }
}

/// Rings with so many points a server: the fullest and emptiest, in 400 rings of another program.
pub(crate) fn ring_balance_ensemble(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Bands {
        servers: u32,
        virtual_nodes_per_server: u32,
        max_over_avg_p05: f64,
        max_over_avg_p95: f64,
        min_over_avg_p05: f64,
        min_over_avg_p95: f64,
    }
    let rows: Result<Vec<Bands>, csv::Error> = csv::Reader::from_reader(file.as_bytes()).deserialize().collect();
    let run = |bands: &Bands| {
        let table = Table::Ring { points: bands.virtual_nodes_per_server, nearest: false };
        // So many keys that their own chance, a tenth of the variance, hardly shows beside the points'.
        let keys_per_server = (10 * u64::from(bands.virtual_nodes_per_server)).max(2_000);
        let keys = keys_per_server * u64::from(bands.servers);
        let measure = |seed| {
            let owners = Servers::new(bands.servers, 1, table, seed).assign(keys);
            let (max, min) = max_and_min(&owners, bands.servers);
            // The bands are given to three decimals.
            let within = |value: f64, low: f64, high: f64| (low - 0.0005..=high + 0.0005).contains(&value);
            let max_within = within(max, bands.max_over_avg_p05, bands.max_over_avg_p95);
            let min_within = within(min, bands.min_over_avg_p05, bands.min_over_avg_p95);
            [max_within, min_within]
        };
        eight_of_ten(measure)
    };
    match rows {
        Ok(rows) => rows
            .iter()
            .map(|row| {
                Case::new(format!("{} servers, {} points", row.servers, row.virtual_nodes_per_server), || run(row))
            })
            .collect(),
        Err(error) => Case::unreadable(error),
    }
}

/// Whether both figures are inside their bands in at least 8 of 10 seeds.
///
/// The bands hold nine tenths of all rings, so 3 of 10 lie outside now and then by chance alone,
/// in one row of seven or so; such a row is asked again with 100 seeds, of which 80 must be inside.
fn eight_of_ten(measure: impl Fn(u64) -> [bool; 2]) -> Result<(), String> {
    let mut inside = [0; 2];
    for seed in 0..100 {
        let found = measure(seed);
        inside[0] += u32::from(found[0]);
        inside[1] += u32::from(found[1]);
        if seed == 9 && inside.iter().all(|&count| count >= 8) {
            return Ok(());
        }
    }
    if inside.iter().all(|&count| count >= 80) {
        return Ok(());
    }
    Err(format!("of 100 rings only {} (max) and {} (min) are inside the bands", inside[0], inside[1]))
}
