//! Replication strategies: which replicas of a shard accept writes, when a write is acknowledged, and how stale a read
//! can be.

mod leader;
mod quorum;

use dyn_clone::DynClone;
use gameday_algorithms::outcome::Outcome;
pub use leader::{Leader, Reads};
pub use quorum::Quorum;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, RequestRng, SettingsError, SimDuration, Time, strategies};

use super::CopyId;
use super::members::Members;
use crate::component::{AccessContext, EligibleReplicas, Env, Reading};
use crate::requests::attribution::ReplicationLag;

strategies! {
    /// Replication strategy: how the replicas of a shard are kept in sync.
    pub enum Replication: Settings {
        /// Single leader: one replica accepts writes and the others follow it, as in PostgreSQL, MySQL and Redis.
        Leader(Leader),
        /// Leaderless: any replica accepts reads and writes and waits for a quorum, as in Cassandra and Dynamo.
        Quorum(Quorum),
    }
}

/// The settings of a replication strategy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        gameday_algorithms::support::validation::from_check(self.check())
    }

    /// Returns the changes to these settings that `gameday advise` may try, with paths relative to the settings.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// Returns the database's metrics in this order: those of every database, the strategy's own, and those of backups.
    /// One of them must have the kind `Kind::Loss("writes")`.
    fn readings(&self) -> &'static [Reading];

    /// Returns the name of the `Store` component that holds the leader lock, if a store elects the leader.
    fn elected_by(&self) -> Option<&str> {
        None
    }

    /// Whether the strategy supports transactions, which lock rows until they end.
    fn has_transactions(&self) -> bool {
        false
    }

    /// Returns the minimum number of replicas per shard, and whether that minimum applies to each region.
    fn copies_min(&self) -> (u32, bool) {
        (1, false)
    }

    /// Returns the minimum number of shards.
    fn shards_min(&self) -> u16 {
        1
    }

    /// Builds the replication state of one shard. `rng` is that shard's random stream.
    fn build(&self, rng: RequestRng) -> Box<dyn Replicate>;
}

/// The replication state of one shard.
///
/// The database reports membership changes, reads and writes. `members` maps each [`CopyId`] to the service replica
/// that hosts it. A write is identified by its task, as `user.task.word()`.
pub trait Replicate: DynClone {
    /// Called when a replica joins the shard. Its initial sync completes at `whole_at`.
    fn join(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, whole_at: Time);

    /// Whether a replica has completed its initial sync.
    fn is_whole(&self, now: Time, copy: CopyId) -> bool;

    /// Called when all of the shard's data is lost. Initial syncs in progress complete now, as there is nothing to
    /// copy.
    fn begin_anew(&mut self, now: Time);

    /// Called when a replica and its disk are permanently removed. It is no longer in `members`.
    fn leave(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId);

    /// Called when the state of a replica, or the connectivity between replicas, may have changed.
    fn changed(&mut self, env: &mut Env<'_, '_>, members: &Members);

    /// Decides whether a replica takes the leader lock when the store finds it free. `record_size` converts its lag
    /// from writes to bytes.
    fn accepts_lock(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: CopyId, _record_size: Bytes) -> bool {
        true
    }

    /// Whether, since the last call, the shard has lost its data because a replica with no data became its leader.
    fn take_emptied(&mut self) -> bool {
        false
    }

    /// Called when a store elects a replica as leader (`Some`), or deposes the leader (`None`).
    fn elected(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: Option<CopyId>) {}

    /// Called when a replica begins a graceful shutdown, so that a leader can transfer leadership.
    fn hand_over(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: CopyId) {}

    /// Returns the replicas that may serve a call. `writes` is true if the called endpoint writes.
    fn answers(&self, now: Time, members: &Members, writes: bool) -> EligibleReplicas;

    /// Reads `user.key` on a replica. Returns `None` if the read fails, for example without a quorum.
    fn read(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Option<Read>;

    /// Writes `user.key` on a replica.
    fn write(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Write;

    /// Called when a transaction has written `key` (`None`), and again when it commits (`Some(true)`) or aborts
    /// (`Some(false)`). Only called if [`Settings::has_transactions`] is true.
    fn decide(&mut self, _key: u64, _is_committed: Option<bool>) {}

    /// Called when the task that made a pending write stops waiting for it.
    fn give_up(&mut self, _writer: u64) {}

    /// Processes everything that is due, and returns the pending writes that have completed. Called at the time
    /// returned by [`next`](Self::next), and after changes of state.
    fn look(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _serving: Serving) -> Vec<Ended> {
        Vec::new()
    }

    /// Returns the lag of the connected follower that is furthest behind.
    fn lag(&self, _now: Time) -> ReplicationLag {
        ReplicationLag::default()
    }

    /// Whether all other shards also reject requests until this shard has a leader.
    fn stops_all(&self, _now: Time) -> bool {
        false
    }

    /// Returns the time at which [`look`](Self::look) must next be called, if any.
    fn next(&self, _now: Time) -> Option<Time> {
        None
    }

    /// Whether the shard has a working leader, which can vote in another shard's failover.
    fn is_serving(&self, _now: Time, _members: &Members) -> bool {
        false
    }

    /// Panics if an internal invariant is broken. For tests.
    fn check(&self) {}

    /// Panics unless all running replicas have every write that is at least `long` old. For tests.
    fn check_recovered(&self, now: Time, long: SimDuration);
}

dyn_clone::clone_trait_object!(Replicate);

/// A completed write: the id of its task, encoded as a `u64`, and its outcome.
pub type Ended = (u64, Outcome);

/// The shard counts of a database, for failover strategies in which other shards vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Serving {
    /// The number of shards that have a reachable leader.
    pub serving: usize,
    /// The total number of shards.
    pub all: usize,
}

/// The result of a read.
pub struct Read {
    /// The time at which the read completes.
    pub at: Time,
    /// The number of acknowledged writes that the read misses. The read is stale if this is not 0.
    pub missed: usize,
}

/// The result of a write.
pub enum Write {
    /// The write is acknowledged at this time.
    At(Time),
    /// The write is pending. [`Replicate::look`] returns it when it completes.
    Later,
    /// The write fails with this outcome.
    Fails(Outcome),
}
