//! The settings of a Raft group.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use super::deliberate_bugs::Mutant;
use crate::support::validation::refuse;

/// How a Raft group serves linearizable reads without writing to the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Reads {
    /// ReadIndex: the leader confirms its leadership with a quorum. Correct regardless of clock drift.
    /// Upstream: etcd `ReadOnlySafe`.
    #[default]
    Confirmed,
    /// Lease reads: the leader skips the confirmation for this long after it last reached a quorum. Faster, but reads
    /// can be stale if clock drift lets another leader be elected during the lease.
    /// Upstream: etcd `ReadOnlyLeaseBased`.
    Lease(SimDuration),
}

/// Raft settings, shared by all members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Minimum and maximum election timeout. A follower that hears from no leader for a random time in this range
    /// starts an election. Default: 1s to 2s. Upstream: etcd `--election-timeout`.
    pub election_timeout: (SimDuration, SimDuration),
    /// Interval between the leader's heartbeats. Default: 100ms. Upstream: etcd `--heartbeat-interval`.
    pub heartbeat: SimDuration,
    /// Whether a member checks that it could win an election before it increments its term, so that a partitioned
    /// member does not disrupt the group when it returns. Default: true. Upstream: etcd `--pre-vote`.
    pub pre_vote: bool,
    /// Whether a leader steps down when it cannot reach a quorum, and members that hear from a leader refuse to vote
    /// for another. Default: true. Upstream: etcd `CheckQuorum`.
    pub check_quorum: bool,
    /// Whether a member resets its election timer whenever it sees a higher term, as in etcd. Otherwise only granting a
    /// vote or hearing from the leader resets it, as in figure 2 of the Raft paper. Default: false.
    pub wait_on_new_term: bool,
    /// How linearizable reads are served. Default: `Confirmed`. Upstream: etcd `ReadOnlyOption`.
    pub reads: Reads,
    /// Maximum number of entries per append message. Default: 256.
    pub batch: u32,
    /// Maximum number of append messages in flight to one follower. Default: 64. Upstream: etcd `MaxInflightMsgs`.
    pub in_flight: u32,
    /// Maximum number of snapshot bytes per message. Default: 1048576 (1 MiB).
    pub chunk: u64,
    /// Whether a disk sync may start while another is in progress. Default: false.
    pub overlapping_syncs: bool,
    /// Number of already snapshotted log entries to keep, so that a slightly lagging follower can catch up without
    /// receiving the snapshot. Default: 5000. Upstream: etcd `SnapshotCatchUpEntries`.
    pub trailing: u64,
    /// The bug to enable in all members, for mutation testing.
    #[cfg(any(test, feature = "mutants"))]
    #[serde(skip)]
    pub mutant: Option<Mutant>,
}

/// The default timeouts are those of etcd.
impl Default for Settings {
    fn default() -> Settings {
        Settings {
            election_timeout: (SimDuration::from_secs(1), SimDuration::from_secs(2)),
            heartbeat: SimDuration::from_millis(100),
            pre_vote: true,
            check_quorum: true,
            wait_on_new_term: false,
            reads: Reads::Confirmed,
            batch: 256,
            in_flight: 64,
            chunk: 1 << 20,
            overlapping_syncs: false,
            trailing: 5_000,
            #[cfg(any(test, feature = "mutants"))]
            mutant: None,
        }
    }
}

impl Settings {
    /// Whether this deliberate bug is enabled for mutation testing.
    #[inline]
    pub(super) fn has(&self, bug: Mutant) -> bool {
        #[cfg(any(test, feature = "mutants"))]
        return self.mutant == Some(bug);
        #[cfg(not(any(test, feature = "mutants")))]
        return {
            let _ = bug;
            false
        };
    }

    /// Validates the settings.
    ///
    /// # Errors
    ///
    /// Returns the first invalid field.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let (shortest, longest) = self.election_timeout;
        refuse!(
            shortest > longest,
            "election_timeout",
            "the minimum ({shortest}) must not exceed the maximum ({longest})"
        );
        refuse!(self.heartbeat == SimDuration::ZERO, "heartbeat", "must be greater than 0s");
        refuse!(
            self.heartbeat >= shortest,
            "heartbeat",
            "must be shorter than the minimum election timeout of {shortest}, got {}",
            self.heartbeat
        );
        refuse!(self.batch == 0, "batch", "must be at least 1");
        refuse!(self.in_flight == 0, "in_flight", "must be at least 1");
        refuse!(self.chunk == 0, "chunk", "must be at least 1");
        if let Reads::Lease(lease) = self.reads {
            refuse!(
                !self.check_quorum,
                "reads",
                "`Lease` requires `check_quorum`, or another leader could be elected during the lease"
            );
            refuse!(
                lease >= shortest,
                "reads",
                "the lease must be shorter than the minimum election timeout of {shortest}, got {lease}"
            );
        }
        Ok(())
    }
}
