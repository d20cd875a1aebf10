//! Selects one replication of a scenario, for `--replication`.
//!
//! A replication is the first one of another seed. A scenario with that seed therefore repeats it in every command, and
//! so does the copy in a results folder.

use std::num::NonZeroU32;

use sim_core::Seed;

/// The overrides that leave only the replication `number` of a scenario with this `seed`.
pub(crate) fn overrides(seed: u64, number: NonZeroU32) -> [String; 2] {
    [format!("seed={}", Seed::new(seed).replication(number.get() - 1).number()), "replications=1".to_owned()]
}
