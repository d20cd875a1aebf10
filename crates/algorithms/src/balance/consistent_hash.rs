//! Consistent hashing: a key always maps to the same backend, and few keys move when backends are added or removed.
//!
//! It suits stateful backends such as caches, session stores and shards. Three lookup tables trade even load against
//! key movement:
//!
//! - `Ring`: each backend has a fixed number of points on a ring. A key belongs to the next point (Karger et al. 1997;
//!   nginx and ketama use 160 points per backend) or to the nearest point (HAProxy, 16 points per unit of weight). No
//!   key moves between two backends that remain.
//! - `SharedRing`: the ring has a minimum total size, and each backend gets its share, rounded up (Envoy). Changing the
//!   number of backends changes every backend's point count, so more keys move.
//! - `Maglev`: backends take turns filling a table, each along its own permutation (Eisenbud et al. 2016). Load is
//!   almost perfectly even, and slightly more keys move.
//!
//! A load bound, such as 125%, limits each backend's calls in flight to that percentage of its fair share. Further
//! calls go to the next backend (Mirrokni, Thorup and Zadimoghaddam 2018). A backend ejected by passive health checks
//! stays in the table while its keys go to the next backend. A backend that is down is removed from the table.
//!
//! The hash function is gameday's own, so a key does not map to the same backend as in a real proxy.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::rng::hash_words;
use sim_core::units::Ratio;
use sim_core::{SettingsError, Time};

use super::hash_table::HashTable;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings, WhenFull};
use crate::support::validation::refuse;

/// Consistent hashing: requests with the same key go to the same replica.
///
/// Limitations: the hash function is gameday's own, so a key does not map to the same replica as in a real proxy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ConsistentHash {
    /// Lookup table that maps keys to replicas. Default: `Ring(points: 160)`, as in nginx.
    pub table: Table,
    /// Bounded load: the most calls in flight that a replica may have, as a percentage of its fair share; at least
    /// 100%. If omitted, load is not bounded. Upstream: HAProxy `hash-balance-factor`.
    pub load_bound: Option<Ratio>,
}

/// The lookup table that maps keys to replicas in consistent hashing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Table {
    /// A hash ring with a fixed number of points per unit of weight, as in nginx and HAProxy.
    Ring {
        /// Ring points for a replica of weight 1, from 1 to 100,000. Default: 160, as in nginx and ketama.
        #[serde(default = "ketama_points")]
        points: u32,
        /// Whether a key belongs to the nearest point in either direction, as in HAProxy, instead of the next point.
        /// This spreads load more evenly. Default: false, as in nginx and ketama.
        #[serde(default)]
        nearest: bool,
    },
    /// A hash ring with a minimum total size, divided among the replicas by weight, as in Envoy.
    SharedRing {
        /// Minimum number of points on the ring, from 1 to 8,388,608. Default: 1024. Upstream: Envoy
        /// `minimum_ring_size`.
        #[serde(default = "envoy_points")]
        points_min: u32,
    },
    /// Maglev hashing: a lookup table that the replicas fill in turns.
    Maglev {
        /// Number of table entries: a prime up to 5,000,011, well above the number of replicas. Default: 65537.
        /// Upstream: Envoy `table_size`.
        #[serde(default = "maglev_size")]
        size: u32,
    },
}

fn ketama_points() -> u32 {
    160
}

fn envoy_points() -> u32 {
    1024
}

fn maglev_size() -> u32 {
    65_537
}

impl Default for Table {
    fn default() -> Table {
        Table::Ring { points: ketama_points(), nearest: false }
    }
}

impl Settings for ConsistentHash {
    fn validate(&self) -> Result<(), SettingsError> {
        let within = |name: &str, found: u32, max: u32| {
            let good = (1..=max).contains(&found);
            if good {
                Ok(())
            } else {
                Err(SettingsError::new(format_args!("{name} must be from 1 to {max}, found {found}")))
            }
        };
        match self.table {
            Table::Ring { points, .. } => within("points", points, 100_000)?,
            Table::SharedRing { points_min } => within("points_min", points_min, 8_388_608)?,
            Table::Maglev { size } => {
                within("size", size, 5_000_011)?;
                let is_prime = size > 1 && (2..).take_while(|d| d * d <= size).all(|d| size % d != 0);
                refuse!(!is_prime, "", "the size of a Maglev table must be prime, found {size}");
            }
        }
        match self.load_bound {
            Some(bound) if bound < Ratio::ONE => {
                Err(SettingsError::new(format_args!("load_bound must be 100% or more, found {bound}")))
            }
            _ => Ok(()),
        }
    }

    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(Hashing { table: HashTable::new(self.table), load_bound: self.load_bound.map(Ratio::fraction) })
    }
}

#[derive(Clone)]
struct Hashing {
    table: HashTable,
    load_bound: Option<f64>,
}

impl Hashing {
    /// Whether the backend can take another call within its load bound.
    fn has_room(&self, id: BackendId, backends: &Backends) -> bool {
        self.load_bound.is_none_or(|bound| {
            let share = f64::from(backends.weights[id.index()]) / backends.open_weight() as f64;
            let most = (bound * share * (backends.in_flight() + 1) as f64).ceil();
            f64::from(backends.connections[id.index()]) < most
        })
    }
}

impl Balance for Hashing {
    fn when_full(&self) -> WhenFull {
        WhenFull::WaitForIt
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let mut first = None;
        let mut met = 0;
        for id in self.table.owners_from(hash_words(&[choice.key])) {
            if !backends.is_candidate(id, choice.tried) {
                // Stop early if there is no candidate at all, instead of scanning the rest of a long table.
                met += 1;
                if met == backends.len() && backends.candidates(choice.tried).next().is_none() {
                    return None;
                }
                continue;
            }
            if self.has_room(id, backends) {
                return Some(id);
            }
            first = first.or(Some(id));
        }
        // No untried backend is within its load bound, so ignore the bound and use the first untried backend.
        first.or_else(|| backends.candidates(choice.tried).next())
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.table.update(backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
