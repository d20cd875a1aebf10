//! Persistence of an in-memory database: what a replica still has after its process restarts.
//!
//! A follower that restarts gets the missing writes back from its leader. A leader that restarts before a failover
//! stays the leader, and its followers discard everything that it has lost.
//!
//! Source: `save` and `appendonly` in redis.conf of Redis 7.0, and a measurement of a master's restart in Redis 8.8.
//!
//! Not modelled: the time to write or load a snapshot, the time in which followers copy a restarted leader, and the
//! last second of writes that `appendfsync everysec` loses in a power failure. The replicas of a shard take their
//! snapshots at the same times, and the run starts just after one.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::CopyId;
use super::log_replication::Position;

/// Persistence: the data that a replica still has after its process restarts, as in Redis 7.0.
///
/// Limitations: snapshots take no time, and followers copy a restarted leader at once. All replicas of a shard take
/// their snapshots together. `appendfsync everysec` is not modelled. A restarted leader also rolls back the followers
/// that it cannot reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Persistence {
    /// Nothing: the replica restarts empty, even after a graceful shutdown. Upstream: Redis `save ""`.
    Off,
    /// The last snapshot. A snapshot is also taken at a graceful shutdown and at the start of the run. Upstream: Redis
    /// RDB.
    Snapshots {
        /// Save points. A snapshot is taken when both the time and the number of writes since the last one reach those
        /// of a save point. Default: `[("1h", 1), ("5min", 100), ("1min", 10000)]`. Upstream: Redis `save`.
        #[serde(default = "save_points")]
        save: Vec<(SimDuration, u64)>,
    },
    /// Every committed write, as with a write-ahead log. Upstream: Redis `appendonly yes` with `appendfsync always`.
    AppendOnly,
}

fn save_points() -> Vec<(SimDuration, u64)> {
    [(3_600, 1), (300, 100), (60, 10_000)].map(|(secs, writes)| (SimDuration::from_secs(secs), writes)).to_vec()
}

impl Persistence {
    /// The persistence of a Redis server with the default configuration.
    pub(super) fn of_redis() -> Persistence {
        Persistence::Snapshots { save: save_points() }
    }

    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        let Persistence::Snapshots { save } = self else { return Ok(()) };
        refuse!(save.is_empty(), "save", "must have at least one save point; use `Off` for no snapshots");
        let is_too_small = |(after, writes): &(SimDuration, u64)| *after < SimDuration::from_secs(1) || *writes == 0;
        refuse!(save.iter().any(is_too_small), "save", "each save point must have at least 1s and 1 write");
        Ok(())
    }

    /// Creates the tracker of what one shard has saved to disk. Returns `None` if this persistence mode loses nothing
    /// on a restart.
    pub(super) fn build(self) -> Option<SavedData> {
        let save = match self {
            Persistence::Off => Vec::new(),
            Persistence::Snapshots { save } => save,
            Persistence::AppendOnly => return None,
        };
        Some(SavedData { save, ..SavedData::default() })
    }
}

/// How much of a shard's log its replicas have on disk.
#[derive(Clone, Debug, Default)]
pub(super) struct SavedData {
    /// The Redis save points, as pairs of elapsed time and write count that trigger a snapshot. If empty, nothing is
    /// saved.
    save: Vec<(SimDuration, u64)>,
    /// The time and log position of the last snapshot.
    snapshot: (Time, Position),
    last_write: Time,
    /// Replicas that are shutting down gracefully.
    leaving: BTreeSet<CopyId>,
    /// The position from which each stopped replica will restart.
    stopped: BTreeMap<CopyId, Position>,
}

impl SavedData {
    /// Takes a snapshot if one has become due since the last write. `last` is the position at which the log ends.
    fn advance(&mut self, now: Time, last: Position) {
        // Clamp the snapshot's position to the end of the log, which a failover may have truncated.
        let at = self.snapshot.0;
        let position = self.snapshot.1.min(last);
        let reached = self.save.iter().filter(|(_, writes)| last - position >= *writes);
        let wait = reached.map(|(after, _)| *after).min().filter(|after| *after <= now.since(at));
        self.snapshot = wait.map_or((at, position), |after| ((at + after).max(self.last_write), last));
    }

    /// Called before the leader appends a write to a log that ends at `last`.
    pub(super) fn write(&mut self, now: Time, last: Position) {
        self.advance(now, last);
        self.last_write = now;
    }

    /// Called when a replica begins a graceful shutdown.
    pub(super) fn shut_down(&mut self, copy: CopyId) {
        self.leaving.insert(copy);
    }

    /// Records the log position from which a stopped replica will restart. It had received the log up to `received`,
    /// and the leader's log ends at `last`.
    pub(super) fn stop(&mut self, now: Time, copy: CopyId, received: Position, last: Position) {
        self.advance(now, last);
        let saves = self.leaving.remove(&copy) && !self.save.is_empty();
        self.stopped.insert(copy, if saves { received } else { received.min(self.snapshot.1) });
    }

    /// Called when a replica's process starts again. Returns the position up to which it has the log.
    pub(super) fn restart(&mut self, now: Time, copy: CopyId, is_leader: bool) -> Option<Position> {
        let position = self.stopped.remove(&copy)?;
        if is_leader {
            self.snapshot = (now, position);
        }
        Some(position)
    }

    /// Forgets a removed replica, so that its id can be reused.
    pub(super) fn remove(&mut self, copy: CopyId) {
        self.leaving.remove(&copy);
        self.stopped.remove(&copy);
    }
}
