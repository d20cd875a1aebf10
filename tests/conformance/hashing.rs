//! Compares consistent hashing with real proxies and with a set (ensemble) of random rings.
//!
//! The backend for a given key depends on the hash function, so the tests compare only how evenly keys are distributed
//! and how many move. A real proxy's ring is a single random sample. The tests simulate many rings by varying the
//! backends' identities, and the real ring's results must be plausible among theirs.

use models::balance::{BackendId, Balancer, BuildContext, Choice, ConsistentHash, Pool, Settled, Table};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use serde::Deserialize;
use sim_core::rng::hash_words;
use sim_core::{RequestRng, SimDuration, Time};

use crate::case_result::Case;
use crate::csv_table::Row;
use crate::json_cases::{flat, parameters};

/// Servers behind a consistent hash table. Each `seed` gives them different identities, and so a different ring.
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

    /// Returns the server that each of the keys `0..keys` hashes to.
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

/// The largest and smallest number of keys per server, relative to the average.
fn max_and_min(owners: &[BackendId], servers: u32) -> (f64, f64) {
    let mut counts = vec![0u32; servers as usize];
    owners.iter().for_each(|owner| counts[owner.index()] += 1);
    let average = owners.len() as f64 / f64::from(servers);
    let relative = |count: Option<&u32>| f64::from(*count.expect("there are servers")) / average;
    (relative(counts.iter().max()), relative(counts.iter().min()))
}

/// The measurements of one recorded or simulated hash ring: how evenly the keys are spread, and how many move.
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

    /// Measures how evenly the keys are spread, and how many move when the middle server is removed or a new server is
    /// added.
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
        let fraction_owned =
            |owners: &[BackendId], server| share(owners.iter().filter(|&&owner| owner == server).count());
        let extra = before.iter().zip(&without).filter(|&(a, b)| a != b && *a != removed).count();
        Figures {
            max_over_avg,
            min_over_avg,
            moved_on_remove_one: moved(&without),
            keys_of_removed: fraction_owned(&before, removed),
            extra_moved_from_survivors: share(extra),
            moved_on_add_one: moved(&with),
            keys_to_new: fraction_owned(&with, BackendId(count)),
        }
    }
}

/// Parses the name of a recorded proxy's hashing policy into the equivalent hash table and server weight.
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

/// Compares the hash tables of real proxies, each recorded once, with a simulated ensemble.
pub(crate) fn consistent_hash(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Recorded {
        policy: String,
        keys: u64,
        servers: u32,
        /// The remaining fields. They are parsed in a second step, because a flattened struct would ignore unknown
        /// keys.
        #[serde(flatten)]
        figures: serde_json::Value,
    }
    const SEEDS: u64 = 20;
    flat(
        file,
        &[],
        |case: &Recorded| format!("{}, {} servers", case.policy, case.servers),
        |case| {
            let (table, weight) = table(&case.policy).ok_or_else(|| format!("unknown policy {:?}", case.policy))?;
            let metrics: Figures = parameters(&case.figures)?;
            let measure = |seed| Figures::measure(case.keys, case.servers, weight, table, seed);
            let ensemble: Vec<Figures> = (0..SEEDS).map(measure).collect();
            let keeps_survivors = matches!(table, Table::Ring { .. });
            if keeps_survivors && ensemble.iter().any(|metrics| metrics.extra_moved_from_survivors > 0.0) {
                return Err("keys of servers that stayed have moved".to_owned());
            }
            for (index, (name, recorded)) in metrics.named().into_iter().enumerate() {
                credible(recorded, ensemble.iter().map(|metrics| metrics.named()[index].1))
                    .map_err(|error| format!("{name}: {error}"))?;
            }
            Ok(())
        },
    )
}

/// Checks that `recorded` differs from the mean of the simulated `ensemble` by at most four standard deviations plus
/// 0.005. The 0.005 allows for floating-point sums in Envoy, which occasionally give a server an extra point on the
/// ring.
fn credible(recorded: f64, ensemble: impl ExactSizeIterator<Item = f64> + Clone) -> Result<(), String> {
    let count = ensemble.len() as f64;
    let mean = ensemble.clone().sum::<f64>() / count;
    let variance = ensemble.map(|value| (value - mean) * (value - mean)).sum::<f64>() / (count - 1.0);
    let tolerance = 4.0 * variance.sqrt() + 0.005;
    if (recorded - mean).abs() <= tolerance {
        Ok(())
    } else {
        Err(format!("recorded {recorded}, here {mean:.4} +- {tolerance:.4}"))
    }
}

/// Compares the most and least loaded servers with those of 400 rings from an independent implementation.
pub(crate) fn ring_balance_ensemble(file: &str) -> Vec<Case> {
    let run = |row: &Row| {
        row.skip(&["max_over_avg_p50", "min_over_avg_p50"]);
        let servers = row.count("servers")?;
        let points = row.count("virtual_nodes_per_server")?;
        // The expected ranges are rounded to three decimals, so widen them by half of the last digit.
        let band = |name: &str| -> Result<_, String> {
            Ok(row.number(&format!("{name}_p05"))? - 0.0005..=row.number(&format!("{name}_p95"))? + 0.0005)
        };
        let max_band = band("max_over_avg")?;
        let min_band = band("min_over_avg")?;
        // Use enough keys that their sampling variance is only a tenth of the variance caused by the placement of
        // virtual nodes.
        let keys = (10 * u64::from(points)).max(2_000) * u64::from(servers);
        eight_of_ten(|seed| {
            let owners = Servers::new(servers, 1, Table::Ring { points, nearest: false }, seed).assign(keys);
            let (max, min) = max_and_min(&owners, servers);
            [max_band.contains(&max), min_band.contains(&min)]
        })
    };
    let case = |row: &Row| {
        let name = format!("{} servers, {} points", row.label("servers"), row.label("virtual_nodes_per_server"));
        Case::sampled(name, || row.run(run))
    };
    Row::all(file).map_or_else(Case::unreadable, |rows| rows.iter().map(case).collect())
}

/// Checks that the maximum and minimum server loads are inside their expected ranges for at least 8 of 10 seeds.
///
/// Each range covers only 90% of all random rings, so about one test case in seven misses this target by chance. Such a
/// case is repeated with 100 seeds, of which 80 must be inside.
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
