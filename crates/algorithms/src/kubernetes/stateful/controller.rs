//! The StatefulSet controller: decides which pods to create and delete. Each revision is a replica set.
//!
//! Source: `updateStatefulSet` in `stateful_set_control.go`. If `max_unavailable` is above 1, the controller behaves as
//! with the `MaxUnavailableStatefulSet` feature gate enabled. If it is 1, the controller behaves as with the gate
//! disabled.

use std::collections::BTreeMap;

use super::{PodManagement, StatefulSet, StatefulUpdate};
use crate::ids::ReplicaSetId;

/// The desired state of a StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    pub replicas: u32,
    /// The old revision, which pods with an ordinal below the partition keep.
    pub current: ReplicaSetId,
    /// The new revision, for pods with an ordinal at or above the partition.
    pub update: ReplicaSetId,
    /// The number of pods that can be unavailable during an update. At least 1.
    pub max_unavailable: u32,
}

/// An existing pod of the StatefulSet.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub revision: ReplicaSetId,
    pub readiness: Readiness,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The pod has been ready for at least `minReadySeconds`.
    Available,
    Unavailable,
    Terminating,
}

/// The pods that exist, by ordinal.
type Members = BTreeMap<u32, Member>;

/// A decision of the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Create a pod of this revision. [`Controller::admit`] gives its ordinal.
    Create(ReplicaSetId),
    /// Delete the pod with this ordinal.
    Delete(u32),
}

#[derive(Clone, Debug)]
pub struct Controller {
    settings: StatefulSet,
    /// The pods that have been requested but that the control plane has not created yet. Maps each ordinal to its
    /// revision.
    creating: BTreeMap<u32, ReplicaSetId>,
}

impl Controller {
    pub fn new(settings: StatefulSet) -> Controller {
        Controller { settings, creating: BTreeMap::new() }
    }

    /// Returns the next steps towards `spec`. Scaling takes precedence over updates.
    pub fn sync(&mut self, spec: &Spec, pods: &Members) -> Vec<Step> {
        let steps = self.decide(spec, pods);
        let missing = (0..spec.replicas).filter(|ordinal| self.is_vacant(*ordinal, pods));
        let creatable = |ordinal: &u32| self.predecessor(*ordinal, pods).is_none();
        let created: Vec<u32> = missing.take_while(creatable).collect();
        let create = |ordinal: u32| {
            let revision = self.revision(spec, ordinal, pods);
            self.creating.insert(ordinal, revision);
            Step::Create(revision)
        };
        created.into_iter().map(create).chain(steps).collect()
    }

    /// Returns the ordinal of the pod to create when the control plane applies a [`Step::Create`]. Returns `None` if a
    /// scale-in has since removed that ordinal.
    pub fn admit(&mut self, revision: ReplicaSetId, replicas: u32) -> Option<u32> {
        let (&ordinal, _) = self.creating.iter().find(|(_, pending)| **pending == revision)?;
        self.creating.remove(&ordinal);
        (ordinal < replicas).then_some(ordinal)
    }

    /// Returns the revision of the pod with this ordinal or, if there is no such pod, the revision that it would be
    /// created with.
    pub fn revision(&self, spec: &Spec, ordinal: u32, pods: &Members) -> ReplicaSetId {
        let known = pods.get(&ordinal).map(|pod| pod.revision).or_else(|| self.creating.get(&ordinal).copied());
        known.unwrap_or(if ordinal < self.settings.partition { spec.current } else { spec.update })
    }

    /// Whether an ordinal has no pod, and none is being created.
    pub fn is_vacant(&self, ordinal: u32, pods: &Members) -> bool {
        !pods.contains_key(&ordinal) && !self.creating.contains_key(&ordinal)
    }

    /// Returns the lowest ordinal whose pod must still become available before the pod of `ordinal` can be created.
    /// Returns `None` if there is nothing to wait for.
    pub fn predecessor(&self, ordinal: u32, pods: &Members) -> Option<u32> {
        self.is_ordered().then(|| (0..ordinal).find(|lower| !is_available(pods, *lower))).flatten()
    }

    fn is_ordered(&self) -> bool {
        self.settings.pod_management == PodManagement::OrderedReady
    }

    /// The pods to delete, for a scale-in or an update.
    fn decide(&self, spec: &Spec, pods: &Members) -> Vec<Step> {
        if self.predecessor(spec.replicas, pods).is_some() {
            return Vec::new();
        }
        let surplus = || pods.range(spec.replicas..);
        if self.is_ordered()
            && let Some((&highest, pod)) = surplus().next_back()
        {
            let first_unavailable = surplus().find(|(_, pod)| pod.readiness != Readiness::Available);
            let may_delete = match pod.readiness {
                Readiness::Available => true,
                Readiness::Unavailable => first_unavailable.is_some_and(|(first, _)| *first == highest),
                Readiness::Terminating => false,
            };
            return Vec::from_iter(may_delete.then_some(Step::Delete(highest)));
        }
        let living = surplus().rev().filter(|(_, pod)| pod.readiness != Readiness::Terminating);
        living.map(|(ordinal, _)| *ordinal).chain(self.outdated(spec, pods)).map(Step::Delete).collect()
    }

    /// The ordinals that a rolling update replaces next.
    fn outdated(&self, spec: &Spec, pods: &Members) -> Vec<u32> {
        if self.settings.update == StatefulUpdate::OnDelete {
            return Vec::new();
        }
        let is_outdated = |ordinal: &u32| {
            pods.get(ordinal).is_some_and(|pod| pod.revision != spec.update && pod.readiness != Readiness::Terminating)
        };
        let mut descending = (self.settings.partition..spec.replicas).rev();
        if spec.max_unavailable == 1 {
            let next = descending.find(|ordinal| is_outdated(ordinal) || !is_available(pods, *ordinal));
            return Vec::from_iter(next.filter(is_outdated));
        }
        let unavailable = (0..spec.replicas).filter(|ordinal| !is_available(pods, *ordinal)).count();
        descending.filter(is_outdated).take((spec.max_unavailable as usize).saturating_sub(unavailable)).collect()
    }
}

fn is_available(pods: &Members, ordinal: u32) -> bool {
    pods.get(&ordinal).is_some_and(|pod| pod.readiness == Readiness::Available)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: ReplicaSetId = ReplicaSetId(0);
    const NEW: ReplicaSetId = ReplicaSetId(1);

    /// Runs one controller sync towards revision `NEW`. Each character of `pods` describes the pod with that ordinal:
    /// `o` and `n` are available pods of the old and the new revision, `O` and `N` are unavailable ones, `t` is
    /// terminating and `-` is missing.
    fn sync(pod_management: PodManagement, pods: &str, replicas: u32, max_unavailable: u32) -> Vec<Step> {
        let member = |(ordinal, state): (u32, char)| {
            let readiness = match state {
                '-' => return None,
                't' => Readiness::Terminating,
                'o' | 'n' => Readiness::Available,
                _ => Readiness::Unavailable,
            };
            Some((ordinal, Member { revision: if "nN".contains(state) { NEW } else { OLD }, readiness }))
        };
        let pods = (0..).zip(pods.chars()).filter_map(member).collect();
        let mut controller = Controller::new(StatefulSet { pod_management, ..StatefulSet::default() });
        controller.sync(&Spec { replicas, current: OLD, update: NEW, max_unavailable }, &pods)
    }

    #[test]
    fn ordered_ready_and_parallel_create_and_delete_the_same_pods_as_kubernetes() {
        use Step::{Create, Delete};
        type Steps<'a> = &'a [Step];
        let cases: [(&str, u32, u32, Steps<'_>, Steps<'_>); 10] = [
            ("n--", 3, 1, &[Create(NEW)], &[Create(NEW), Create(NEW)]),
            ("N-n", 3, 1, &[], &[Create(NEW)]),
            ("tnn", 3, 1, &[], &[]),
            ("nnn", 1, 1, &[Delete(2)], &[Delete(2), Delete(1)]),
            ("nNN", 1, 1, &[], &[Delete(2), Delete(1)]),
            ("nnN", 1, 1, &[Delete(2)], &[Delete(2), Delete(1)]),
            ("oon", 3, 1, &[Delete(1)], &[Delete(1)]),
            ("ooN", 3, 1, &[], &[]),
            ("nnO", 3, 1, &[], &[Delete(2)]),
            ("oooN", 4, 3, &[], &[Delete(2), Delete(1)]),
        ];
        for (pods, replicas, max_unavailable, ordered, parallel) in cases {
            assert_eq!(sync(PodManagement::OrderedReady, pods, replicas, max_unavailable), ordered, "{pods}");
            assert_eq!(sync(PodManagement::Parallel, pods, replicas, max_unavailable), parallel, "{pods}");
        }
    }
}
