//! Records what each injection hit and which pods showed a failure, so that a detection can be matched with its fault.

use std::collections::BTreeSet;

use gameday_algorithms::ids::{ConsensusGroupId, PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::place::{NodeId, ZoneId};
use gameday_algorithms::raft::MemberId;
use gameday_algorithms::self_healing::Affected;
use sim_core::Time;

use super::member_choice::MemberChoice;
use super::{Hits, Injection, InjectionId, Target};
use crate::world::World;

/// The maximum number of recorded injections.
const INJECTIONS_MAX: usize = 10_000;
/// The maximum number of recorded pod failures.
const FAILURES_MAX: usize = 100_000;

/// Everything that one injection of a fault hit.
#[derive(Clone, Debug, Default)]
pub struct Victims {
    /// The pods that were hit, or that ran on a node that was hit, by replica set and serial number. A network fault
    /// has them only if it reaches their probes.
    pub pods: BTreeSet<(ReplicaSetId, u32)>,
    /// The nodes that were hit.
    pub nodes: Vec<NodeId>,
    /// The Raft members that were hit or cut off.
    pub members: Vec<(ConsensusGroupId, MemberId)>,
    /// The services of `pods` or, for a network fault, of the pods at its target end.
    pub services: BTreeSet<ServiceId>,
    /// Both ends of the injection at its start, after a call of [`World::record_sides`].
    pub sides: Option<Box<Sides>>,
}

/// What an injection selected when it began, in enough detail to repeat it on a real cluster.
#[derive(Clone, Debug, Default)]
pub struct Sides {
    /// The pods that were hit, or that ran on a node that was hit, by replica set and serial number.
    pub pods: Vec<(ReplicaSetId, u32)>,
    /// Whether chance or a script chose among the candidates.
    pub is_drawn: bool,
    /// The zones that were lost as a whole.
    pub zones: Vec<ZoneId>,
    /// The pods that the `from` of a network fault matched.
    pub sending_pods: Vec<(ReplicaSetId, u32)>,
    /// The Raft members that `from` selected by role or number.
    pub sending_members: Option<Vec<(ConsensusGroupId, MemberId)>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct VictimLog {
    injections: Vec<(InjectionId, Victims)>,
    failures: Vec<(Time, Affected)>,
    /// The pods that are in `failures` since the last injection.
    failed: BTreeSet<(ReplicaSetId, u32)>,
    records_sides: bool,
}

impl World {
    /// Returns the victims of the first 10,000 injections of faults, in order.
    pub fn victims(&self) -> &[(InjectionId, Victims)] {
        &self.chaos.victims.injections
    }

    /// Adds [`Victims::sides`] to the victims of the following injections.
    pub fn record_sides(&mut self) {
        self.chaos.victims.records_sides = true;
    }

    /// Returns each pod's first failed probe or eviction after each injection, in time order.
    pub fn pod_failures(&self) -> &[(Time, Affected)] {
        &self.chaos.victims.failures
    }

    /// Records that a probe of `pod` failed, or that a controller evicts it.
    #[cold]
    pub(crate) fn note_pod_failure(&mut self, now: Time, pod: PodId) {
        let record = &self.cluster[pod];
        let log = &mut self.chaos.victims;
        let is_wanted = !log.injections.is_empty() && log.failures.len() < FAILURES_MAX;
        if is_wanted && log.failed.insert((record.replica_set, record.serial)) {
            log.failures.push((now, Affected::Pod(record.replica_set, record.serial)));
        }
    }

    /// Records the victims of an injection, before it is applied.
    pub(super) fn note_victims(&mut self, injection: &Injection, hits: Hits) {
        if self.chaos.victims.injections.len() >= INJECTIONS_MAX {
            return;
        }
        let mut victims =
            Victims { nodes: injection.nodes().to_vec(), members: injection.members.clone(), ..Victims::default() };
        let on_nodes = injection.nodes().iter().flat_map(|node| &self.cluster[*node].pods);
        let reaches_probes =
            hits == Hits::Messages && injection.from == Target::default() && !injection.target().selects_machines();
        for pod in injection.pods().iter().chain(on_nodes).map(|pod| &self.cluster[*pod]) {
            victims.services.insert(self.cluster.replica_sets()[pod.replica_set].service);
            if reaches_probes || !matches!(hits, Hits::Messages | Hits::Calls) {
                victims.pods.insert((pod.replica_set, pod.serial));
            }
        }
        let is_location = |side: &&Target| side.is_place() && (side.region.is_some() || side.zone.is_some());
        let sides = [injection.target(), &injection.from];
        if hits == Hits::Messages
            && sides.iter().all(|side| side.is_place() && side.workload.is_none())
            && let Some(side) = sides.into_iter().find(is_location)
        {
            let zones: Vec<_> = self.hosting_places(side).into_iter().map(|(_, zone)| zone).collect();
            victims.members = self.members_in(&zones);
        }
        let names_place = sides.iter().any(|target| target.region.is_some() || target.zone.is_some());
        let names_member = matches!(self.chaos.faults[injection.fault()].target_member, Some(MemberChoice::Number(_)));
        let names_role = self.chaos.names_role(injection.fault());
        if (names_place || names_member) && !names_role || matches!(hits, Hits::Zones | Hits::Regions) {
            self.note_members_by_place(injection.fault(), &victims.members);
        }
        if self.chaos.victims.records_sides {
            victims.sides = Some(Box::new(self.sides_of(injection, hits)));
        }
        self.chaos.victims.failed.clear();
        self.chaos.victims.injections.push((injection.id(), victims));
    }

    fn sides_of(&self, injection: &Injection, hits: Hits) -> Sides {
        let name = |pod: &PodId| (self.cluster[*pod].replica_set, self.cluster[*pod].serial);
        let on_nodes = injection.nodes().iter().flat_map(|node| &self.cluster[*node].pods);
        let is_network_fault = matches!(hits, Hits::Messages | Hits::Calls);
        let senders = if is_network_fault { self.cluster.pods_in(&injection.from) } else { Vec::new() };

        Sides {
            pods: injection.pods().iter().chain(on_nodes).map(name).collect(),
            is_drawn: injection.target().is_drawn() || self.chaos.faults[injection.fault()].schedule.chance().is_some(),
            zones: injection.zones.clone(),
            sending_pods: senders.iter().map(name).collect(),
            sending_members: injection.senders.clone(),
        }
    }

    /// Adds a pod that started during an injection to its victims.
    pub(super) fn note_new_victim(&mut self, id: InjectionId, pod: PodId) {
        let record = &self.cluster[pod];
        if let Some((_, victims)) = self.chaos.victims.injections.iter_mut().rfind(|(other, _)| *other == id) {
            victims.pods.insert((record.replica_set, record.serial));
        }
    }
}
