//! The snapshots of a store: when members take them, and whether a follower is caught in a loop of them.

use gameday_algorithms::raft::{Index, Input, MemberId};
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Bytes, SettingsError};

use super::StoreState;
use crate::component::{Env, Settings};
use crate::requests::attribution::Mechanism;

/// The snapshots of a store. A follower needs one if the leader has compacted the entries that it lacks. If that has
/// happened again by the time that the snapshot is restored, the follower needs the next one, and may never catch up.
///
/// Limitations: the size is constant. A member that restarts loads its own snapshot instantly, so include that time in
/// the fault's `lasts`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Snapshots {
    /// Size of a snapshot. Default: 100MB.
    pub size: Bytes,
    /// Number of log entries between two snapshots. Each compacts the log, except for `group.raft.trailing` entries.
    /// Default: 10000. Upstream: etcd `--snapshot-count`.
    pub every: u64,
    /// Bytes that the leader sends per second. Default: 100MB.
    pub send_per_second: Bytes,
    /// Bytes that a follower restores per second. Default: 100MB.
    pub restore_per_second: Bytes,
    /// Whether the leader keeps its log until a follower has received and restored a snapshot. etcd keeps it only until
    /// 30s after the transfer, so leave this off if its restore takes longer. Default: false, as in Consul.
    pub hold_log: bool,
}

impl Default for Snapshots {
    fn default() -> Snapshots {
        let size = Bytes::new(100_000_000);
        Snapshots { size, every: 10_000, send_per_second: size, restore_per_second: size, hold_log: false }
    }
}

impl Snapshots {
    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.size.count() == 0, "size", "must be greater than 0");
        refuse!(self.every == 0, "every", "must be at least 1");
        refuse!(self.send_per_second.count() == 0, "send_per_second", "must be greater than 0");
        refuse!(self.restore_per_second.count() == 0, "restore_per_second", "must be greater than 0");
        Ok(())
    }
}

impl StoreState {
    /// Takes a snapshot on a member that has applied the entries up to `index`, if one is due.
    pub(super) fn compact(&mut self, member: MemberId, index: Index) {
        let Snapshots { size, every, hold_log, .. } =
            self.settings.snapshots.unwrap_or(Snapshots { size: Bytes::new(1), ..Snapshots::default() });
        let previous = self.group.member(member).log().snapshot().last.index;

        if index / every > previous / every && !(hold_log && self.is_catching_up_follower(member)) {
            self.group.step(member, Input::Compact { index, state: index, bytes: size.count() });
        }
    }

    /// Whether a leader sends a snapshot to a follower, or the entries that follow it.
    fn is_catching_up_follower(&self, leader: MemberId) -> bool {
        let member = self.group.member(leader);
        self.group.ids().filter(|id| self.group.is_up(*id) && self.group.reaches(leader, *id)).any(|id| {
            member.progress(id).is_some_and(|progress| progress.needs_snapshot() || self.catching_up.contains(id))
        })
    }

    pub(super) fn end_catching_up(&mut self, env: &mut Env<'_, '_>, member: MemberId) {
        self.catching_up = self.catching_up.without(member);
        if self.catching_up.is_empty() {
            env.note_mechanism(Mechanism::CaughtUp);
        }
    }

    /// Records that a member has restored a snapshot from the leader, which ends at `index`.
    pub(super) fn note_restored(&mut self, env: &mut Env<'_, '_>, member: MemberId, index: Index) {
        if self.settings.snapshots.is_none() {
            return;
        }
        env.emit(self.settings.readings().len() as u8 - 1, 1);
        self.catching_up = self.catching_up.with(member);

        if self.group.leader().is_some_and(|leader| self.group.member(leader).log().start().index > index) {
            env.note_mechanism(Mechanism::SnapshotLoop);
        }
    }
}
