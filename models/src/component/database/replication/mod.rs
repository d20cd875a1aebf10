//! How the copies of a shard are kept alike: who takes writes, what they wait for, and what a read may miss.

mod leader;
mod quorum;

use dyn_clone::DynClone;
use sim_core::strategy::CandidateChange;
use sim_core::{RequestRng, SettingsError, SimDuration, Time, strategies};

pub use leader::{Leader, Reads};
pub use quorum::Quorum;

use super::CopyId;
use super::members::Members;
use crate::component::{AccessContext, EligibleReplicas, Env, Reading};
use crate::outcome::Outcome;

strategies! {
    /// How the copies of a shard are kept alike.
    pub enum Replication: Settings {
        /// One copy takes all writes, and the others follow it, as those of PostgreSQL, MySQL and Redis do.
        Leader(Leader),
        /// Any copy takes reads and writes, and answers when enough others have, as those of Cassandra and Dynamo do.
        Quorum(Quorum),
    }
}

/// What a replication is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// What it tells of itself, besides what every database does, and behind that what is told of backups.
    fn readings(&self) -> &'static [Reading];

    /// The store in which the leader holds a lock, by its name.
    fn elected_by(&self) -> Option<&str> {
        None
    }

    /// Whether a row can be kept from others until a transaction has ended.
    fn has_transactions(&self) -> bool {
        false
    }

    /// How many copies it needs to work at all, and whether each region does.
    fn copies_min(&self) -> (u32, bool) {
        (1, false)
    }

    /// How many shards it needs to work at all.
    fn shards_min(&self) -> u16 {
        1
    }

    /// The running replication of one shard, with chance of its own.
    fn build(&self, draws: RequestRng) -> Box<dyn Replicate>;
}

/// The replication of one shard.
pub trait Replicate: DynClone {
    /// A copy comes that has everything at this time.
    fn join(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, whole_at: Time);

    /// Whether a copy has everything that there was when it came.
    fn is_whole(&self, now: Time, copy: CopyId) -> bool;

    /// All data are lost, and copies begin with none.
    fn begin_anew(&mut self, now: Time);

    /// A copy is gone for good.
    fn leave(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId);

    /// How copies are, or whom they reach, has changed.
    fn changed(&mut self, env: &mut Env<'_, '_>, members: &Members);

    /// A store has elected a copy, or deposed it.
    fn elected(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: Option<CopyId>) {}

    /// A copy is about to end in an orderly way.
    fn hand_over(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _copy: CopyId) {}

    /// Who may answer.
    fn answers(&self, now: Time, members: &Members, writes: bool) -> EligibleReplicas;

    /// A copy reads a key. `None` if it cannot.
    fn read(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Option<Read>;

    /// A copy writes a key.
    fn write(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Write;

    /// A transaction has written a key (`None`), or has ended, and was committed or not. Not asked of who has none.
    fn decide(&mut self, _key: u64, _is_committed: Option<bool>) {}

    /// Whoever made a write waits for it no longer.
    fn give_up(&mut self, _writer: u64) {}

    /// Sees to what is due, and tells whose writes have ended. So many of all shards have somebody who takes writes.
    fn look(&mut self, _env: &mut Env<'_, '_>, _members: &Members, _serving: Serving) -> Vec<Ended> {
        Vec::new()
    }

    /// Whether all other shards answer nobody either, until this one has a leader.
    fn stops_all(&self, _now: Time) -> bool {
        false
    }

    /// When to look next.
    fn next(&self, _now: Time) -> Option<Time> {
        None
    }

    /// Whether it has a leader that votes when another shard needs one.
    fn is_serving(&self, _now: Time, _members: &Members) -> bool {
        false
    }

    /// Panics unless it is consistent with itself; for tests.
    fn check(&self) {}

    /// Panics unless all copies know what was written this long ago; for tests.
    fn check_recovered(&self, now: Time, long: SimDuration);
}

dyn_clone::clone_trait_object!(Replicate);

/// Whose write has ended, and how.
pub type Ended = (u64, Outcome);

/// How many shards there are, and how many of them have a leader that the others reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Serving {
    /// Those that have one.
    pub serving: usize,
    /// All of them.
    pub all: usize,
}

/// What a read finds.
pub struct Read {
    /// When it is answered.
    pub at: Time,
    /// How many acknowledged writes it misses.
    pub missed: usize,
}

/// What becomes of a write.
pub enum Write {
    /// It is acknowledged then.
    At(Time),
    /// [`Replicate::look`] tells when it is.
    Later,
    /// It is not.
    Fails(Outcome),
}
