//! The volumes of StatefulSet pods: they restrict where a pod is placed, and delay its start until they are mounted.

use gameday_algorithms::ids::PodId;
use gameday_algorithms::place::{NodeId, RegionId, ZoneId};
use gameday_algorithms::schedule::{ClassId, PodKey};
use gameday_algorithms::stateful::{Claim, VolumeClaim, VolumeScope, Wait};
use sim_core::sim::Cx;

use crate::cluster::Cluster;
use crate::world::{Event, World};

impl Cluster {
    /// Returns a pod's scheduling class (its requests and placement constraints): the class `base`, restricted to the
    /// nodes that can use the pod's volume.
    pub(crate) fn class_with_volume(&mut self, pod: PodId, base: ClassId) -> ClassId {
        let Some((volume, Some(home))) = self.claim(pod).map(|(volume, claim)| (volume, claim.home())) else {
            return base;
        };
        let key = volume.scope.topology_key();
        self.scheduler.as_mut().map_or(base, |scheduler| scheduler.cluster_mut().pinned(base, key, home.node))
    }

    /// Whether a node in this zone could use the pod's volume. True for a pod without one.
    pub(crate) fn reaches_volume(&self, pod: PodId, (region, zone): (RegionId, ZoneId)) -> bool {
        let Some((volume, claim)) = self.claim(pod) else { return true };
        claim.home().is_none_or(|home| volume.scope.reaches(home, region, zone))
    }

    /// Provisions the volume of a pod that has got a node, unless its ordinal already has one.
    pub(crate) fn bind_volume(&mut self, pod: PodId, node: NodeId) {
        let place = self.nodes[node].place;
        let Some(claim) = self.claim_mut(pod).filter(|claim| claim.home().is_none()) else { return };
        claim.bind(place);
        let Some(base) = self.replica_sets[self.pods[pod].replica_set].class else { return };
        // Tell the scheduler that the pod is tied to its volume's location, so that the cluster autoscaler knows where
        // the pod can be moved.
        let class = self.class_with_volume(pod, base);
        if let Some(scheduler) = &mut self.scheduler {
            scheduler.cluster_mut().reclassify(PodKey(pod.word()), node, class);
        }
    }

    /// Mounts the volume of a pod that runs from time zero.
    pub(crate) fn mount_volume(&mut self, pod: PodId) {
        self.claim_mut(pod).into_iter().for_each(Claim::mount);
    }

    /// Whether a pod's volume is not yet mounted on its node.
    pub(crate) fn awaits_volume(&self, pod: PodId) -> bool {
        self.claim(pod).is_some_and(|(_, claim)| claim.wait().is_some())
    }

    /// Starts a pod on a live node: attaches its volume, if any, and then pulls its image.
    pub(crate) fn launch(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let Some((volume, _)) = self.claim(pod) else { return self.pull_image(cx, pod) };
        let until = match self.claim_mut(pod).map(|claim| claim.attach(cx.now)) {
            Some(Wait::Detach(until)) => until,
            _ => cx.now + volume.attach_time(),
        };
        self.unschedule_pod(cx, pod);
        self.pods[pod].timer = Some(cx.at(until, Event::AttachVolume(pod)));
    }

    /// Continues starting a pod once its volume has been detached from the old node, or attached to the new one.
    pub(crate) fn continue_launch(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.pods[pod].timer = None;
        match self.claim_mut(pod).filter(|claim| claim.is_attaching()) {
            Some(claim) => {
                claim.mount();
                self.pull_image(cx, pod);
            }
            None => self.launch(cx, pod),
        }
    }

    /// Records that a pod's node has stopped without unmounting its volume. A local disk needs no detachment.
    pub(crate) fn strand_volume(&mut self, pod: PodId, node: NodeId) {
        self.stranded.add(node, pod);
        if self.claim(pod).is_some_and(|(volume, _)| volume.scope != VolumeScope::Node) {
            self.claim_mut(pod).into_iter().for_each(|claim| claim.strand(node));
        }
    }

    /// Frees the volumes attached to a node that has recovered or been marked out of service. Returns the pods that
    /// were waiting for those volumes.
    pub(crate) fn release_volumes(&mut self, cx: &mut Cx<'_, World>, node: NodeId) -> Vec<PodId> {
        self.stranded.release(node);

        let mut freed = Vec::new();
        for (&head, running) in &mut self.stateful.sets {
            for (&ordinal, claim) in &mut running.claims {
                freed.extend(claim.release(node).then_some((head, ordinal)));
            }
        }
        let is_on_live_node = |pod: &PodId| self.pods[*pod].node.is_some_and(|node| self.nodes[node].alive);
        let waiting = freed.into_iter().filter_map(|(head, ordinal)| self.ordinals(head).remove(&ordinal));
        let waiting: Vec<PodId> = waiting.filter(is_on_live_node).collect();
        waiting.iter().for_each(|pod| self.launch(cx, *pod));
        waiting
    }

    /// Panics if a pod is where its volume cannot be used, or has started without it.
    pub(super) fn check_volume(&self, pod: PodId) {
        let record = &self.pods[pod];
        let (Some(node), Some((volume, claim))) = (record.node, self.claim(pod)) else { return };
        let place = self.nodes[node].place;
        let is_on_its_node =
            volume.scope != VolumeScope::Node || self.scheduler.is_none() || claim.home() == Some(place);
        assert!(
            is_on_its_node && self.reaches_volume(pod, (place.region, place.zone)),
            "{pod:?} cannot reach its volume"
        );
        assert!(record.started.is_none() || claim.wait().is_none(), "{pod:?} has started without its volume");
    }

    /// The volume settings of a pod, and the claim of its ordinal.
    pub(super) fn claim(&self, pod: PodId) -> Option<(VolumeClaim, Claim)> {
        let record = &self.pods[pod];
        let running = self.stateful.sets.get(&self.head_of(record.replica_set))?;
        Some((running.settings.volume?, running.claims.get(&record.serial).copied().unwrap_or_default()))
    }

    fn claim_mut(&mut self, pod: PodId) -> Option<&mut Claim> {
        let head = self.head_of(self.pods[pod].replica_set);
        let ordinal = self.pods[pod].serial;
        let running = self.stateful.sets.get_mut(&head).filter(|running| running.settings.volume.is_some())?;
        Some(running.claims.entry(ordinal).or_default())
    }
}
