//! Replication strategies: which replicas of a shard accept writes, when a write is acknowledged, and how stale a read
//! can be.

pub(crate) mod kinds;
pub(crate) mod leader;
mod quorum;
mod single_leader;

use dyn_clone::DynClone;
use gameday_algorithms::ids::ReplicaId;
use gameday_algorithms::outcome::Outcome;
pub use leader::Reads;
pub use quorum::Quorum;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, RequestRng, SettingsError, SimDuration, Time};

#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::kinds::Replication;
pub use self::leader::Leader;
use super::CopyId;
use super::failover::clients::Client;
use super::members::Members;
use crate::component::{AccessContext, EligibleReplicas, Env, Reading};
use crate::requests::attribution::ReplicationLag;

/// The settings of a replication strategy.
pub trait Settings {
    /// Checks the settings. The error text has the form `field: message`.
    fn validate(&self) -> Result<(), SettingsError>;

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
    /// Called when a replica joins the shard. Its initial sync completes at `whole_at`. If that is `Time::MAX`, the
    /// database copies the shard to it, and reports when that is done.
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

    /// Called when a replica that was not [whole](Self::is_whole) has received a copy of the shard.
    fn finish_copy(&mut self, _now: Time, _copy: CopyId) {}

    /// Returns how long a replica waits before it starts to receive a copy.
    fn copy_delay(&self) -> SimDuration {
        SimDuration::ZERO
    }

    /// Whether a replica whose process has exited stays a member. `has_volume` is false if its disk is gone.
    fn keeps_place(&self, _copy: CopyId, has_volume: bool) -> bool {
        has_volume
    }

    /// Called when a member returns with a new, empty disk.
    fn wipe(&mut self, _copy: CopyId) {}

    /// Returns the writes that a replica has to apply next.
    fn unapplied(&self, _now: Time, _copy: CopyId) -> Option<Batch> {
        None
    }

    /// Called when a replica has applied that many of its [`unapplied`](Self::unapplied) writes.
    fn applied(&mut self, _now: Time, _copy: CopyId, _writes: u64) {}

    /// Returns a replica that has just been sent a ping.
    fn take_ping(&mut self) -> Option<CopyId> {
        None
    }

    /// Called when a replica has found time to answer a ping.
    fn answer_ping(&mut self, _now: Time, _copy: CopyId) {}

    /// Whether the leaders of the other shards watch this one, so that their state matters to it.
    fn is_watched_by_other_shards(&self) -> bool {
        false
    }

    /// Like [`answers`](Self::answers), for a client that may have a connection of its own.
    fn route(&mut self, env: &Env<'_, '_>, members: &Members, _client: Client, writes: bool) -> EligibleReplicas {
        self.answers(env.now, members, writes)
    }

    /// Called when a call that was [routed](Self::route) has failed.
    fn call_failed(&mut self, _now: Time, _members: &Members, _client: Client, _writes: bool, _outcome: Outcome) {}

    /// Returns the time before which the connection of a task's caller holds up its call.
    fn delivers_from(&self, _env: &Env<'_, '_>, _user: &AccessContext) -> Time {
        Time::ZERO
    }

    /// Called when the process of a replica of any service has exited.
    fn process_ended(&mut self, _env: &Env<'_, '_>, _replica: ReplicaId) {}

    /// Called before the run with the size of a write.
    fn set_record_size(&mut self, _size: Bytes) {}

    /// Called before the run if fresh reads must notice lost writes.
    fn keep_history(&mut self) {}

    /// Whether the leader has a follower to which it can hand its leadership.
    fn can_switch_over(&self, _now: Time) -> bool {
        false
    }

    /// Called when an operator asks a replica to hand its leadership to a follower.
    fn switch_over(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: CopyId) {}

    /// Returns the leader, even if it is down.
    fn leader(&self) -> Option<CopyId> {
        None
    }

    /// Returns how long each former leader has accepted writes beside its successor, with the index of that metric.
    fn unfinished(&self, _now: Time) -> Vec<(u8, SimDuration)> {
        Vec::new()
    }

    /// Panics if an internal invariant is broken. For tests.
    fn check(&self) {}

    /// Panics unless all running replicas have every write that is at least `long` old. For tests.
    fn check_recovered(&self, now: Time, long: SimDuration);
}

dyn_clone::clone_trait_object!(Replicate);

/// The writes that a replica has received and not applied.
#[derive(Clone, Copy, Debug)]
pub struct Batch {
    /// When the replica should start. `writes` is 0 if the first of them is still on its way.
    pub due: Time,
    pub writes: u64,
    /// The CPU time that one write takes.
    pub each: SimDuration,
}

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
