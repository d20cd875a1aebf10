//! The control plane: applies commands immediately, after a delay, or once its members have committed them.
//!
//! With members, each command is an entry in their [`raft`](crate::raft) log. It takes effect when the first member
//! applies it, which is after a majority has written it to disk. Without a leader, nothing is scheduled, scaled or
//! rolled back, but requests are still served. Commands wait for the next leader, because controllers retry until they
//! succeed. A command that appears twice in the log takes effect once. [`council`](crate::council) handles the
//! placement and faults of the members.
//!
//! Not modelled: reads (controllers read from caches), other writes such as pod readiness updates, and log snapshots.

use std::collections::BTreeMap;

use sim_core::sim::Cx;
use sim_core::{Seed, SimDuration};

use super::Cluster;
use super::command::IssuedId;
use crate::council::{ConsensusGroup, CouncilSettings};
use crate::ids::ConsensusGroupId;
use crate::raft::{Index, Input, MemberId, Output, Payload};
use crate::world::{Due, Event, Fact, World};

/// How decisions take effect.
#[derive(Clone, Debug, PartialEq)]
pub enum ControlPlane {
    /// After this span; zero is at once.
    After(SimDuration),
    /// Once its members agree.
    Agreed(Box<CouncilSettings>),
}

/// Commands, and the members that agree on them.
#[derive(Clone)]
pub(super) struct Decisions {
    council: ConsensusGroup,
    /// Commands without effect so far, by their number in the log.
    pending: BTreeMap<u64, IssuedId>,
    asked: u64,
    /// The last entry that has taken effect.
    applied: Index,
    /// Whether it was told that the members have broken a promise.
    is_broken: bool,
}

impl Decisions {
    pub(super) fn new(settings: &ControlPlane, seed: Seed) -> Option<Decisions> {
        let ControlPlane::Agreed(settings) = settings else { return None };
        let council = ConsensusGroup::new(settings, seed);
        let applied = council.ids().map(|id| council.member(id).applied()).max().unwrap_or(0);
        Some(Decisions { council, pending: BTreeMap::new(), asked: 0, applied, is_broken: false })
    }

    /// Hands commands to whoever leads; without a leader they wait for the next.
    fn propose(&mut self, commands: &[u64]) {
        if let Some(leader) = self.council.leader().filter(|_| !commands.is_empty()) {
            self.council.step(leader, Input::Propose(commands));
        }
    }

    /// The commands up to this entry, but for those that had their effect before.
    fn take_up_to(&mut self, member: MemberId, index: Index) -> Vec<IssuedId> {
        let log = self.council.member(member).log();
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
    /// The members of the control plane, if it has any.
    pub(crate) fn council(&self) -> Option<&ConsensusGroup> {
        self.decisions.as_ref().map(|decisions| &decisions.council)
    }

    /// The same, for what befalls them.
    pub(crate) fn council_mut(&mut self) -> Option<&mut ConsensusGroup> {
        self.decisions.as_mut().map(|decisions| &mut decisions.council)
    }
}

impl World {
    /// Lets the members of the control plane decide on one more command.
    pub(super) fn propose(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        self.convene_control_plane(cx);
        let decisions = self.cluster.decisions.as_mut().expect("only members are asked");
        decisions.asked += 1;
        decisions.pending.insert(decisions.asked, id);
        decisions.propose(&[decisions.asked]);
        decisions.council.schedule_next_step(cx, ConsensusGroupId::ControlPlane, Event::Convene);
    }

    /// It is time to look at the members.
    pub(crate) fn wake_members(&mut self, cx: &mut Cx<'_, World>) {
        if let Some(decisions) = &mut self.cluster.decisions {
            decisions.council.woken();
        }
        self.convene_control_plane(cx);
    }

    /// Lets the members catch up with the world; what they have agreed on takes effect.
    pub(crate) fn convene_control_plane(&mut self, cx: &mut Cx<'_, World>) {
        let Some(decisions) = &mut self.cluster.decisions else { return };
        while let Some((member, output)) = decisions.council.next(cx.now) {
            if let Output::Apply(index) = output {
                for id in decisions.take_up_to(member, index) {
                    let issued = self.cluster.commands[id];
                    self.cluster.commands.remove(id);
                    self.agenda.push_back(Due::Apply(issued.command, issued.at));
                }
                decisions.council.step(member, Input::Applied(index));
            }
        }
        if decisions.council.has_news() {
            cx.emit(Fact::Led { of: ConsensusGroupId::ControlPlane, leader: decisions.council.leader() });
            let waiting: Vec<u64> = decisions.pending.keys().copied().collect();
            decisions.propose(&waiting);
        }
        if let Some(rule) = decisions.council.broken().filter(|_| !decisions.is_broken) {
            decisions.is_broken = true;
            cx.emit(Fact::Broken { of: ConsensusGroupId::ControlPlane, rule });
        }
        decisions.council.schedule_next_step(cx, ConsensusGroupId::ControlPlane, Event::Convene);
    }
}
