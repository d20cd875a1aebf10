//! Leaderless replication: any replica accepts reads and writes, and responds once a quorum of replicas has responded.
//!
//! With replicas in several regions, a local quorum responds quickly and the regions converge later.
//! [`LeaderlessState`] tracks which replicas have each write. This module connects it to the simulated replicas and
//! network.

use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{RequestRng, SettingsError, SimDuration, Time, metric};

use super::super::CopyId;
use super::super::leaderless::{LeaderlessState, LinkDelays};
use super::super::members::Members;
use super::super::merge::Conflicts;
use super::{Read, Replicate, Settings, Write};
use crate::chaos::MessageDelays;
use crate::component::database::COMMON;
use crate::component::database::restore::{OF_BACKUPS, with_backup_metrics};
use crate::component::{AccessContext, EligibleReplicas, Env, Kind, Reading};

/// Leaderless (Dynamo-style) quorum replication: any replica accepts reads and writes.
///
/// Limitations: read repair, key deletion, tombstone expiry and the work that replicas do for each other's requests are
/// not modelled. Replicas hold whole records, so if you use this to approximate erasure coding, a shard's size and its
/// copy times are too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Quorum {
    /// Write quorum (W): the number of replicas that must have a write before it is acknowledged. Default: 2.
    pub write: u16,
    /// Read quorum (R): the number of replicas that a read waits for. Default: 2.
    pub read: u16,
    /// Whether only replicas in the coordinator's region count towards a quorum. Default: false.
    /// Upstream: Cassandra `LOCAL_QUORUM`.
    pub local: bool,
    /// Conflict resolution for concurrent writes. Default: `LastWriterWins`.
    pub conflicts: Conflicts,
}

impl Default for Quorum {
    fn default() -> Quorum {
        Quorum {
            write: 2,
            read: 2,
            local: false,
            conflicts: Conflicts::LastWriterWins { clock_error: SimDuration::ZERO },
        }
    }
}

const CONFLICTS: u8 = COMMON.len() as u8;
const LOST: u8 = CONFLICTS + 1;
const CONVERGENCE: u8 = LOST + 1;

const READINGS: [Reading; COMMON.len() + 3 + OF_BACKUPS.len()] = {
    let [stale, destroyed] = COMMON;
    with_backup_metrics([
        stale,
        destroyed,
        Reading { name: "conflicts", kind: Kind::Count("writes"), better: Better::Lower },
        // Acknowledged writes that were lost with the only disk that had them, or overwritten by a concurrent write.
        Reading { name: metric::LOST, kind: Kind::Loss("writes"), better: Better::Lower },
        // The time from a write until all replicas have it.
        Reading { name: "convergence", kind: Kind::Span, better: Better::Lower },
    ])
};

impl Settings for Quorum {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.write == 0, "write", "must be at least 1");
        refuse!(self.read == 0, "read", "must be at least 1");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let merged = || CandidateChange::new("conflicts", "Merge", "merging of conflicting writes");
        matches!(self.conflicts, Conflicts::LastWriterWins { .. }).then(merged).into_iter().collect()
    }

    fn readings(&self) -> &'static [Reading] {
        &READINGS
    }

    fn copies_min(&self) -> (u32, bool) {
        (u32::from(self.write.max(self.read)), self.local)
    }

    fn build(&self, rng: RequestRng) -> Box<dyn Replicate> {
        Box::new(Leaderless {
            settings: *self,
            state: LeaderlessState::new(self.conflicts),
            clocks: rng,
            away: Vec::new(),
            whole_at: Vec::new(),
        })
    }
}

#[derive(Clone)]
struct Leaderless {
    settings: Quorum,
    state: LeaderlessState,
    /// The random number generator that determines each replica's clock skew.
    clocks: RequestRng,
    /// Whether each replica was down, partitioned or syncing at the last update, and so may have missed writes.
    away: Vec<bool>,
    /// The time at which each replica completes its initial sync.
    whole_at: Vec<Time>,
}

impl Leaderless {
    /// Samples this request's network delays between the coordinator `copy` and every replica, including itself.
    fn delays(&self, env: &Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Vec<LinkDelays> {
        let from = members.get(copy);
        let delay = |to: CopyId| {
            let from = from?;
            let other = members.get(to)?;
            if to == copy {
                return Some((SimDuration::ZERO, SimDuration::ZERO));
            }
            let mut rng = user.seed.branch(to.0.into());
            let is_reached = self.whole_at[to.index()] <= env.now && members.are_in_touch(env, copy, to);
            if !is_reached {
                return None;
            }

            // `Env::delay` includes `network.loss`.
            let faults = MessageDelays { loss: 0.0, ..env.message_delays() };
            let [there, back] = env.added_delays(faults, (from.replica, other.replica), SimDuration::MAX, rng);
            Some((
                there + env.delay(from.place, other.place, &mut rng)?,
                back + env.delay(other.place, from.place, &mut rng)?,
            ))
        };
        (0..members.len()).map(CopyId::from_index).map(delay).collect()
    }

    /// Sends a reconnected replica the writes that it has missed. They arrive after `delay`.
    fn rejoin(&mut self, env: &mut Env<'_, '_>, copy: CopyId, delay: SimDuration) {
        let (took, lost) = self.state.rejoin(env.now, copy.index(), delay);
        took.into_iter().for_each(|took| env.emit(CONVERGENCE, took.as_nanos()));
        if lost > 0 {
            env.emit(LOST, lost);
        }
    }

    /// Whether each replica counts towards the quorum of a request that `copy` coordinates.
    fn counts(&self, members: &Members, copy: CopyId) -> Vec<bool> {
        let region = |id: CopyId| members.get(id).map(|member| member.place.region);
        (0..members.len())
            .map(CopyId::from_index)
            .map(|id| !self.settings.local || region(id) == region(copy))
            .collect()
    }
}

impl Replicate for Leaderless {
    fn join(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, whole_at: Time) {
        self.whole_at.resize(members.len(), Time::ZERO);
        self.away.resize(members.len(), false);
        self.whole_at[copy.index()] = whole_at;
        self.away[copy.index()] = whole_at > env.now;
        if whole_at <= env.now {
            self.rejoin(env, copy, SimDuration::ZERO);
        }
    }

    fn finish_copy(&mut self, now: Time, copy: CopyId) {
        self.whole_at[copy.index()] = now;
    }

    fn is_whole(&self, now: Time, copy: CopyId) -> bool {
        self.whole_at[copy.index()] <= now
    }

    fn begin_anew(&mut self, now: Time) {
        self.whole_at.iter_mut().for_each(|at| *at = now.min(*at));
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, _: &Members, copy: CopyId) {
        self.whole_at[copy.index()] = Time::MAX;
        let lost = self.state.leave(env.now, copy.index());
        if lost > 0 {
            env.emit(LOST, lost);
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, members: &Members) {
        let down = members.iter().filter(|(_, member)| !member.is_up).map(|(id, _)| id.index()).collect();
        let before = std::mem::replace(&mut self.state.down, down);
        // If a replica has come back, resync all replicas: it may have writes that no other has.
        let has_returned = !before.is_subset(&self.state.down);
        for (id, member) in members.iter() {
            // Ignore peers that are down when deciding whether a replica is partitioned, because they may never return.
            let others = || members.iter().filter(|(other, peer)| *other != id && peer.is_up);
            let is_cut = !member.is_up || others().any(|(other, _)| !members.are_in_touch(env, other, id));
            // Treat a replica in its initial sync as unreachable too, because it receives no writes.
            let is_away = is_cut || !self.is_whole(env.now, id);
            if (std::mem::replace(&mut self.away[id.index()], is_away) || has_returned) && !is_away {
                let delay = others().map(|(_, other)| env.travel(other.place, member.place)).min();
                self.rejoin(env, id, delay.unwrap_or(SimDuration::ZERO));
            }
        }
    }

    fn answers(&self, now: Time, members: &Members, _: bool) -> EligibleReplicas {
        let unfit = members.iter().filter(|(id, _)| self.whole_at[id.index()] > now).map(|(_, member)| member.replica);
        let unfit: Vec<_> = unfit.collect();
        if unfit.is_empty() { EligibleReplicas::Any } else { EligibleReplicas::AllBut(unfit) }
    }

    fn read(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Option<Read> {
        let delays = self.delays(env, members, copy, user);
        let counts = self.counts(members, copy);
        let need = usize::from(self.settings.read);
        let (at, missed) = self.state.read(env.now, user.key, &delays, |id| counts[id], need)?;
        Some(Read { at, missed })
    }

    fn write(&mut self, env: &mut Env<'_, '_>, members: &Members, copy: CopyId, user: &AccessContext) -> Write {
        let delays = self.delays(env, members, copy, user);
        let counts = self.counts(members, copy);
        let clock = self.settings.conflicts.clock(env.clock(user.replica), self.clocks.branch(copy.0.into()));
        let need = usize::from(self.settings.write);
        let written = self.state.write((env.now, clock), user.key, copy.index(), &delays, |id| counts[id], need);
        if written.is_conflict {
            env.emit(CONFLICTS, 1);
        }
        if written.lost > 0 {
            env.emit(LOST, written.lost);
        }
        if let Some(everywhere) = written.everywhere {
            env.emit(CONVERGENCE, everywhere.since(env.now).as_nanos());
        }
        written.at.map_or(Write::Fails(Outcome::Error), Write::At)
    }

    fn check_recovered(&self, now: Time, long: SimDuration) {
        self.state.check_recovered(now, long);
    }
}
