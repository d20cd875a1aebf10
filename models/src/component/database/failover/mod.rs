//! Failover: who leads a shard when its leader is gone.
//!
//! A copy that takes over has what had reached it, and nothing else: what the old leader had confirmed and not yet
//! passed on is lost. Waiting longer loses no less, but is safer where the leader may come back. So all of these differ
//! in when somebody takes over, and in who may.
//!
//! Each is a state machine that is told how things stand. It is built anew for each loss of a leader.

mod after;
mod bus;
mod lease;
mod manual;
mod raft;
mod redis_cluster;

use dyn_clone::DynClone;
use sim_core::{RequestRng, SettingsError, Time, strategies};

pub use after::After;
pub use lease::Lease;
pub use manual::Manual;
pub use raft::Raft;
pub use redis_cluster::RedisCluster;

use super::CopyId;

strategies! {
    /// Who leads a shard when its leader is gone.
    pub enum Failover: Settings {
        /// Nobody, until the leader is back.
        Manual(Manual),
        /// The copy that lacks least, after a fixed time, as an operator or a managed service promotes it.
        After(After),
        /// The copy that gets a lock in a store, as Patroni has it for PostgreSQL.
        Lease(Lease),
        /// The copy that the others elect, as soon as they miss the leader: etcd, CockroachDB, TiKV.
        Raft(Raft),
        /// The copy that most masters vote for, once they agree that the leader is gone, by the rules of Redis Cluster.
        RedisCluster(RedisCluster),
    }
}

/// What a failover is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// The store in which the leader holds a lock, by its name.
    fn elected_by(&self) -> Option<&str> {
        None
    }

    /// Whether a leader that ends in an orderly way gives its place to another before that.
    fn hands_over(&self) -> bool {
        false
    }

    /// How many shards there have to be, whose leaders vote.
    fn shards_min(&self) -> u16 {
        1
    }

    /// What decides when a leader is lost; the settings have been checked.
    fn build(&self) -> Box<dyn Promote>;
}

/// Decides who leads next.
pub trait Promote: DynClone {
    /// Looks at how things stand: when the leader is lost, at the time that it asked for, and whenever something has
    /// changed.
    fn look(&mut self, now: Time, view: &View<'_>, draws: &mut RequestRng) -> Verdict;

    /// Whether by now all other shards refuse requests too, until somebody leads this one.
    fn stops_all(&self, _now: Time) -> bool {
        false
    }
}

dyn_clone::clone_trait_object!(Promote);

/// How things stand for a shard without a leader.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// Since when it has had none.
    pub lost_since: Time,
    /// The copies that run and have everything, though they may be cut off.
    pub copies: &'a [Candidate],
    /// How many copies the shard has, the leader's and those that are away included.
    pub all: usize,
    /// Of how many shards the leaders are up and reached.
    pub masters_reached: usize,
    /// How many shards there are, this one included.
    pub masters: usize,
}

/// A copy that could lead.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// Which one.
    pub id: CopyId,
    /// How many of the leader's writes have not reached it.
    pub missing_writes: u64,
    /// How many copies it reaches, itself included.
    pub reaches: usize,
}

/// What follows from a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing yet: look again then; [`Time::MAX`] is when something has changed.
    Again(Time),
    /// This copy leads from now on.
    Promote(CopyId),
    /// Nobody will, before the leader is back.
    Never,
}
