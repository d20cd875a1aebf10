//! Failover: how a shard that has lost its leader gets a new one. It consists of these parts:
//!
//! | Part | Module |
//! |---|---|
//! | Watchers notice that the leader does not answer. | `detection.rs` |
//! | A successor is chosen and promoted. | One [`Promote`] for each strategy |
//! | The former leader stops accepting writes, sooner or later. | `fencing.rs` |
//! | Clients find the new leader. | `clients.rs` |
//! | A replica that returns rewinds, copies everything, or leads without data. | `preset.rs` |
//!
//! A strategy is a preset of those parts. A promoted follower has only the writes that reached it. Writes that the old
//! leader acknowledged but had not replicated are lost.

pub(crate) mod clients;
pub(super) mod detection;
pub(crate) mod fencing;
mod fixed_delay;
pub(crate) mod kinds;
mod lease;
mod manual;
pub(super) mod preset;
mod raft;
mod redis_cluster;
mod redis_gossip;
pub(crate) mod sentinel;

use dyn_clone::DynClone;
pub use fixed_delay::After;
pub(super) use lease::LeaderRace;
pub use lease::Lease;
pub use manual::Manual;
use preset::Preset;
pub use raft::Raft;
pub use redis_cluster::RedisCluster;
use sim_core::{RequestRng, SettingsError, Time};

#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::clients::Clients;
pub use self::fencing::Fencing;
pub use self::kinds::Failover;
pub use self::sentinel::Sentinel;
use super::CopyId;

/// The settings of a failover strategy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Returns the name of the `Store` component that holds the leader lock, if a store elects the leader.
    fn elected_by(&self) -> Option<&str> {
        None
    }

    /// Whether a leader that shuts down gracefully first transfers leadership to a follower.
    fn hands_over(&self) -> bool {
        false
    }

    /// Returns the minimum number of shards, for strategies in which the leaders of other shards vote.
    fn shards_min(&self) -> u16 {
        1
    }

    /// Returns the other parts of the failover. The default is an ideal failover.
    fn preset(&self) -> Preset {
        Preset::default()
    }

    /// Builds the state machine for one loss of a leader, from validated settings.
    fn build(&self) -> Box<dyn Promote>;
}

/// Chooses the next leader of a shard. Each instance handles one loss of a leader.
pub trait Promote: DynClone {
    /// Decides whether to promote a follower. Take all randomness from `rng`.
    ///
    /// Called when the leader is lost, at the time requested with [`Verdict::Again`], and whenever the shard's state
    /// may have changed.
    fn look(&mut self, now: Time, view: &View<'_>, rng: &mut RequestRng) -> Verdict;

    /// Whether the failover is so far along that it goes on even if the leader returns.
    fn goes_ahead(&self, _now: Time) -> bool {
        false
    }

    /// Whether all other shards currently reject requests too, because this shard has no leader.
    fn stops_all(&self, _now: Time) -> bool {
        false
    }
}

dyn_clone::clone_trait_object!(Promote);

/// The state of a shard that has no leader.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The time at which the leader was lost.
    pub lost_since: Time,
    /// The followers that are running and have completed their initial sync. They may be partitioned from the others.
    pub copies: &'a [Candidate],
    /// The number of replicas of the shard, including the lost leader and those that are down.
    pub all: usize,
    /// The number of voters that are up and take the leader for failed. In Redis Cluster, the voters are the masters.
    pub masters_reached: usize,
    /// The number of voters, including those that are down.
    pub masters: usize,
}

/// A follower that can be promoted.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// The follower's index within the shard.
    pub id: CopyId,
    /// The number of the leader's writes that the follower has not received.
    pub missing_writes: u64,
    /// The number of the shard's replicas that the follower can reach, including itself.
    pub reaches: usize,
}

/// The decision returned by [`Promote::look`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No promotion yet: call again at this time. [`Time::MAX`] waits for the next change of state.
    Again(Time),
    /// Promote this follower now.
    Promote(CopyId),
    /// No follower will be promoted: the shard waits for its leader to return.
    Never,
}
