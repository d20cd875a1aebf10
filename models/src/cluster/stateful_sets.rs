//! Runs StatefulSets: feeds pod states to the controller, tracks volume claims, and records why pods cannot run.
//!
//! A StatefulSet is identified by its first replica set. Each version has a replica set that holds its pods, but the
//! controller alone decides which pods exist. The serial number of a pod is its ordinal.

mod missing_pod_reasons;
mod volumes;

use std::collections::BTreeMap;

use gameday_algorithms::ids::{PodId, ReplicaSetId};
use gameday_algorithms::rollout::earlier;
use gameday_algorithms::self_healing::{Affected, Incident};
use gameday_algorithms::stateful::{Claim, Controller, Member, Readiness, Spec, Stall, StatefulSet, Step};
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use self::missing_pod_reasons::StallLog;
use super::{Cluster, PodRecord};
use crate::world::{Event, World};

/// The state of all StatefulSets.
#[derive(Clone, Default)]
pub(crate) struct StatefulSets {
    sets: BTreeMap<ReplicaSetId, Running>,
    stalls: StallLog,
}

#[derive(Clone)]
struct Running {
    settings: StatefulSet,
    /// `minReadySeconds` while no release is in progress.
    min_ready: SimDuration,
    controller: Controller,
    /// The volume claims, by ordinal. Claims outlive their pods.
    claims: BTreeMap<u32, Claim>,
    is_queued: bool,
    /// The time of the most recently set timer. The timer runs the controller again when a pod has been ready for
    /// `minReadySeconds`.
    wakes: Option<Time>,
}

/// A pod creation or deletion that the StatefulSet controller asks the control plane to apply.
pub(super) enum Decision {
    Create(ReplicaSetId),
    Delete(PodId),
}

impl StatefulSets {
    pub(super) fn add(&mut self, head: ReplicaSetId, settings: StatefulSet, min_ready: SimDuration) {
        let controller = Controller::new(settings);
        let claims = BTreeMap::new();
        self.sets.insert(head, Running { settings, min_ready, controller, claims, is_queued: false, wakes: None });
    }

    pub(super) fn stalls(&self) -> &[Stall] {
        self.stalls.periods()
    }

    fn running(&mut self, head: ReplicaSetId) -> &mut Running {
        self.sets.get_mut(&head).expect("the replica set belongs to a StatefulSet")
    }
}

impl Cluster {
    /// The settings of the StatefulSet that a replica set belongs to, if any.
    pub(crate) fn stateful_set(&self, id: ReplicaSetId) -> Option<&StatefulSet> {
        self.stateful.sets.get(&self.head_of(id)).map(|running| &running.settings)
    }

    /// Marks the StatefulSet that owns replica set `id` as queued for a sync, and returns its id. `None` if there is no
    /// StatefulSet or it is already queued.
    pub(super) fn queue_sync(&mut self, id: ReplicaSetId) -> Option<ReplicaSetId> {
        let head = self.head_of(id);
        let running = self.stateful.sets.get_mut(&head)?;
        (!std::mem::replace(&mut running.is_queued, true)).then_some(head)
    }

    /// Runs the controller of a StatefulSet.
    pub(super) fn sync_stateful_set(&mut self, cx: &mut Cx<'_, World>, head: ReplicaSetId) -> Vec<Decision> {
        let (spec, min_ready) = self.stateful_spec(head);
        let pods = self.ordinals(head);
        let (members, next) = self.members(cx.now, &pods, min_ready);
        let running = self.stateful.running(head);
        running.is_queued = false;
        if let Some(at) = next.filter(|at| running.wakes.replace(*at) != Some(*at)) {
            cx.at(at, Event::SyncStatefulSet(head));
        }
        let unused = running.claims.iter_mut().filter(|(ordinal, _)| !pods.contains_key(ordinal));
        unused.for_each(|(_, claim)| claim.vacate(cx.now));
        let steps = running.controller.sync(&spec, &members);
        self.count_revisions(head, &spec, &members);
        let reasons = self.stall_reasons(head, spec.replicas, &pods, &members);
        self.stateful.stalls.update(cx.now, head, &reasons);
        let decision = |step| match step {
            Step::Create(revision) => Decision::Create(revision),
            Step::Delete(ordinal) => Decision::Delete(pods[&ordinal]),
        };
        steps.into_iter().map(decision).collect()
    }

    /// Assigns an ordinal to a pod of `revision` that is being created. Also returns the open incident of the pod that
    /// it replaces.
    pub(super) fn admit_ordinal(&mut self, revision: ReplicaSetId) -> Option<(u32, Option<Incident>)> {
        let head = self.head_of(revision);
        let replicas = self.wanted(head);
        let ordinal = self.stateful.running(head).controller.admit(revision, replicas)?;
        let sets: Vec<ReplicaSetId> = self.versions(head).collect();
        let incident = sets.into_iter().find_map(|set| {
            let replacing = &mut self.replica_sets[set].replacing;
            replacing.remove(replacing.iter().position(|incident| incident.affected == Affected::Pod(set, ordinal))?)
        });
        Some((ordinal, incident))
    }

    /// Panics unless the StatefulSet of a replica set is consistent, and its controller has nothing left to decide.
    pub(crate) fn check_stateful_set(&self, id: ReplicaSetId) {
        let head = self.head_of(id);
        let pods = self.ordinals(head);
        let (spec, min_ready) = self.stateful_spec(head);
        let sets = || self.versions(head).map(|set| &self.replica_sets[set]);
        assert_eq!(
            pods.len(),
            sets().map(|set| set.pods.len()).sum::<usize>(),
            "an ordinal of {head:?} has several pods"
        );
        assert_eq!(sets().map(|set| set.desired).sum::<u32>(), spec.replicas, "desired pods of {head:?}");
        // The current time is not known here, so pass time zero. Any pod that might not yet have been ready for
        // `minReadySeconds` then counts as unavailable.
        let (members, _) = self.members(Time::ZERO, &pods, min_ready);
        let steps = self.stateful.sets[&head].controller.clone().sync(&spec, &members);
        assert!(!steps.iter().any(|step| matches!(step, Step::Create(_))), "{head:?} has not created a pod");
        pods.values().for_each(|pod| self.check_volume(*pod));
    }

    /// The desired state of a StatefulSet, and the `minReadySeconds` that its controller waits for.
    fn stateful_spec(&self, head: ReplicaSetId) -> (Spec, SimDuration) {
        let replicas = self.wanted(head);
        let (current, update, rolling) = self.revisions(head);
        let max_unavailable = rolling.map_or(1, |rolling| rolling.max_unavailable.of_rounded_down(replicas).max(1));
        let running = &self.stateful.sets[&head];
        let min_ready = rolling.map_or(running.min_ready, |rolling| rolling.min_ready);
        (Spec { replicas, current, update, max_unavailable }, min_ready)
    }

    /// The pods of a StatefulSet, by ordinal.
    fn ordinals(&self, head: ReplicaSetId) -> BTreeMap<u32, PodId> {
        let mut ordinals = BTreeMap::new();
        for &pod in self.versions(head).flat_map(|set| &self.replica_sets[set].pods) {
            ordinals.insert(self.pods[pod].serial, pod);
        }
        ordinals
    }

    /// The controller's view of the pods, and the time at which the next of them becomes available.
    fn members(
        &self,
        now: Time,
        pods: &BTreeMap<u32, PodId>,
        min_ready: SimDuration,
    ) -> (BTreeMap<u32, Member>, Option<Time>) {
        let mut members = BTreeMap::new();
        let mut next = None;
        for (&ordinal, &pod) in pods {
            let PodRecord { replica_set, ready, ready_changed, deleting, marked, .. } = self.pods[pod];
            let available_at = ready_changed + min_ready;
            let readiness = if deleting.is_some() || marked {
                Readiness::Terminating
            } else if !ready {
                Readiness::Unavailable
            } else if min_ready == SimDuration::ZERO || ready_changed == Time::ZERO || available_at <= now {
                // Pods that are ready at the start of the run count as having passed `minReadySeconds` already.
                Readiness::Available
            } else {
                next = earlier(next, Some(available_at));
                Readiness::Unavailable
            };
            members.insert(ordinal, Member { revision: replica_set, readiness });
        }
        (members, next)
    }

    /// Sets each version's desired size to the number of StatefulSet ordinals assigned to that version. Drops the open
    /// incidents of pods that will not be replaced.
    fn count_revisions(&mut self, head: ReplicaSetId, spec: &Spec, members: &BTreeMap<u32, Member>) {
        let sets: Vec<ReplicaSetId> = self.versions(head).collect();
        let mut sizes = vec![0; sets.len()];
        let controller = &self.stateful.sets[&head].controller;
        for ordinal in 0..spec.replicas {
            sizes[usize::from(self.replica_sets[controller.revision(spec, ordinal, members)].version)] += 1;
        }
        let is_wanted =
            |incident: &Incident| matches!(incident.affected, Affected::Pod(_, ordinal) if ordinal < spec.replicas);
        for (set, size) in sets.into_iter().zip(&sizes) {
            self.replica_sets[set].desired = *size;
            self.replica_sets[set].replacing.retain(is_wanted);
        }
        if let Some(deployment) = self.replica_sets[head].deployment {
            self.deployments[deployment].requested_sizes = sizes;
        }
    }
}
