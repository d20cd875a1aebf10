//! The control plane: applies commands immediately, after a delay, or once a Raft group has committed them.
//!
//! With a Raft group, each command is an entry in the [`raft`](gameday_algorithms::raft) log. It takes effect when the
//! first member applies it, which is after a majority has written it to disk. Without a leader, nothing is scheduled,
//! scaled or rolled back, no lost node is detected and no endpoint is updated, but requests are still served. Commands
//! wait for the next leader, because controllers retry until they succeed. A command that appears twice in the log
//! takes effect once. [`consensus`](crate::consensus) handles the placement and faults of the members.
//!
//! Not modelled: reads (controllers read from caches), the latency of other writes, and log snapshots.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ConsensusGroupId, ReplicaId};
use gameday_algorithms::raft::{Index, Input, MemberId, Output, Payload};
use sim_core::sim::Cx;
use sim_core::{Seed, SimDuration};

use super::Cluster;
use super::command::IssuedId;
use crate::consensus::{ConsensusGroup, ConsensusGroupSettings};
use crate::world::{Due, Event, Fact, World};

/// How the control plane applies commands.
#[derive(Clone, Debug, PartialEq)]
pub enum ControlPlane {
    /// After a fixed delay, or immediately if the delay is zero.
    After(SimDuration),
    /// Once a Raft group has committed them.
    Agreed(Box<ConsensusGroupSettings>),
}

/// The Raft group of a control plane, and the commands that wait for it.
#[derive(Clone)]
pub(super) struct Decisions {
    id: ConsensusGroupId,
    group: ConsensusGroup,
    /// The commands that have not been applied yet, by their number in the log.
    pending: BTreeMap<u64, IssuedId>,
    last_number: u64,
    /// The replicas whose endpoint updates are waiting for the control plane to elect a leader.
    pub(super) stale_endpoints: Vec<ReplicaId>,
    /// The index of the last Raft log entry that has been applied.
    applied: Index,
    /// Whether a violation of Raft's guarantees has already been reported.
    is_broken: bool,
}

impl Decisions {
    /// Creates the Raft group of a control plane that all regions share. Returns a list with that one group, or an
    /// empty list if the control plane does not use Raft.
    pub(super) fn shared(settings: &ControlPlane, seed: Seed) -> Vec<Decisions> {
        let ControlPlane::Agreed(settings) = settings else { return Vec::new() };
        vec![Decisions::new(ConsensusGroupId::ControlPlane, settings, seed)]
    }

    pub(super) fn new(id: ConsensusGroupId, settings: &ConsensusGroupSettings, seed: Seed) -> Decisions {
        let group = ConsensusGroup::new(settings, seed);
        let applied = group.ids().map(|id| group.member(id).applied()).max().unwrap_or(0);
        Decisions {
            id,
            group,
            pending: BTreeMap::new(),
            last_number: 0,
            stale_endpoints: Vec::new(),
            applied,
            is_broken: false,
        }
    }

    fn schedule_next_step(&mut self, cx: &mut Cx<'_, World>) {
        let event = match self.id {
            ConsensusGroupId::RegionalControlPlane(region) => Event::ConveneRegion(region),
            _ => Event::Convene,
        };
        self.group.schedule_next_step(cx, self.id, event);
    }

    /// Proposes commands to the leader. Without a leader, they stay pending until one is elected.
    fn propose(&mut self, commands: &[u64]) {
        if let Some(leader) = self.group.leader().filter(|_| !commands.is_empty()) {
            self.group.step(leader, Input::Propose(commands));
        }
    }

    /// Removes and returns the pending commands in the log up to `index`, skipping those already applied.
    fn take_up_to(&mut self, member: MemberId, index: Index) -> Vec<IssuedId> {
        let log = self.group.member(member).log();
        let entries = (self.applied + 1..=index).filter_map(|index| log.get(index));
        let commands = entries.filter_map(|entry| match entry.payload {
            Payload::Command(number) => self.pending.remove(&number),
            _ => None,
        });
        let commands = commands.collect();
        self.applied = self.applied.max(index);
        commands
    }
}

impl Cluster {
    /// The Raft groups of the control planes.
    pub(crate) fn consensus_groups(&self) -> impl Iterator<Item = (ConsensusGroupId, &ConsensusGroup)> {
        self.decisions.iter().map(|decisions| (decisions.id, &decisions.group))
    }

    /// Whether the control plane with this index has a Raft group without a leader.
    pub(super) fn is_leaderless(&self, index: usize) -> bool {
        self.decisions.get(index).is_some_and(|decisions| decisions.group.leader().is_none())
    }

    /// Whether an update of the replica's endpoint is deferred by a control plane that still has no leader.
    pub(crate) fn endpoint_awaits_leader(&self, replica: ReplicaId) -> bool {
        self.decisions
            .iter()
            .any(|decisions| decisions.group.leader().is_none() && decisions.stale_endpoints.contains(&replica))
    }

    /// The Raft group with this index in [`Cluster::consensus_groups`].
    pub(crate) fn consensus_group_mut(&mut self, index: usize) -> Option<&mut ConsensusGroup> {
        self.decisions.get_mut(index).map(|decisions| &mut decisions.group)
    }
}

impl World {
    /// Proposes a command to the next control plane that must commit it, or applies the command if none remains. `done`
    /// is the index of the control plane that has just committed it, if any.
    pub(super) fn propose(&mut self, cx: &mut Cx<'_, World>, id: IssuedId, done: Option<usize>) {
        let issued = self.cluster.commands[id];
        let Some(index) = self.next_control_plane(issued.command, done) else {
            self.cluster.commands.remove(id);
            return self.agenda.push_back(Due::Apply(issued.command, issued.at));
        };
        self.advance_control_plane(cx, index);
        let decisions = &mut self.cluster.decisions[index];
        decisions.last_number += 1;
        decisions.pending.insert(decisions.last_number, id);
        decisions.propose(&[decisions.last_number]);
        decisions.schedule_next_step(cx);
    }

    /// Handles the timer of a control plane's Raft group.
    pub(crate) fn wake_members(&mut self, cx: &mut Cx<'_, World>, index: usize) {
        if let Some(group) = self.cluster.consensus_group_mut(index) {
            group.woken();
        }
        self.advance_control_plane(cx, index);
    }

    /// Advances the Raft group of a control plane to the present, and passes on the commands that it has committed.
    pub(crate) fn advance_control_plane(&mut self, cx: &mut Cx<'_, World>, index: usize) {
        let Some(decisions) = self.cluster.decisions.get_mut(index) else { return };
        let mut committed = Vec::new();
        while let Some((member, output)) = decisions.group.next(cx.now) {
            if let Output::Apply(entry) = output {
                committed.extend(decisions.take_up_to(member, entry));
                decisions.group.step(member, Input::Applied(entry));
            }
        }
        if decisions.group.refresh_leader() {
            cx.emit(Fact::Led { of: decisions.id, leader: decisions.group.leader() });
            let waiting: Vec<u64> = decisions.pending.keys().copied().collect();
            decisions.propose(&waiting);
        }
        if let Some(rule) = decisions.group.violation().filter(|_| !decisions.is_broken) {
            decisions.is_broken = true;
            cx.emit(Fact::Broken { of: decisions.id, rule });
        }
        decisions.schedule_next_step(cx);
        if decisions.group.leader().is_some() {
            std::mem::take(&mut decisions.stale_endpoints).into_iter().for_each(|id| self.update_endpoint(cx.now, id));
        }
        committed.into_iter().for_each(|id| self.propose(cx, id, Some(index)));
    }
}
