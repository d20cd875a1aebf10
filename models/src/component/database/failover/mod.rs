//! Failover strategies, which choose a new leader for a shard that has lost its leader.
//!
//! A promoted follower has only the writes that reached it. Writes that the old leader acknowledged but had not
//! replicated are lost. Waiting longer does not reduce that loss, but is safer if the leader may return. The strategies
//! differ in when a follower is promoted and in which followers are eligible.
//!
//! Each strategy is a state machine that is given a view of the shard. A new one is built for each loss of a leader.

mod fixed_delay;
mod lease;
mod manual;
mod raft;
mod redis_cluster;
mod redis_gossip;

use dyn_clone::DynClone;
pub use fixed_delay::After;
pub(super) use lease::LeaderRace;
pub use lease::Lease;
pub use manual::Manual;
pub use raft::Raft;
pub use redis_cluster::RedisCluster;
use sim_core::{RequestRng, SettingsError, Time, strategies};

use super::CopyId;

strategies! {
    /// Failover strategy: how a shard gets a new leader when its leader fails.
    ///
    /// Limitations: `Lease` omits Patroni's `synchronous_mode`, failsafe mode, failover priorities and timeline checks.
    /// No operator action promotes a replica that exceeds `maximum_lag_on_failover`.
    pub enum Failover: Settings {
        /// No automatic failover: the shard waits for its leader to return.
        Manual(Manual),
        /// Promotes the most up-to-date follower after a fixed delay, like an operator or a managed service.
        After(After),
        /// Promotes the most up-to-date follower when the leader's lock in a `Store` expires, like Patroni 4.1.
        Lease(Lease),
        /// Raft election among the replicas after the election timeout, as in etcd, CockroachDB and TiKV.
        Raft(Raft),
        /// Redis Cluster 7.0 failover: the masters agree that the leader has failed, then vote for a replica.
        RedisCluster(RedisCluster),
    }
}

/// The settings of a failover strategy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        gameday_algorithms::support::validation::from_check(self.check())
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
    /// The number of shards whose leader is up and reachable.
    pub masters_reached: usize,
    /// The number of shards, including this one.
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
