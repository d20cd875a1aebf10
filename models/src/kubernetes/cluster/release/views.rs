//! Builds the view that a rollout receives, and lists the replica sets of a service's versions.

use sim_core::Time;
use sim_core::sim::Cx;

use super::{Active, Deployment, Plan, SetView};
use crate::delivery::rollout::{Observed, View};
use crate::ids::{DeploymentId, ReleaseId, ReplicaSetId};
use crate::kubernetes::cluster::Cluster;
use crate::world::{Fact, World};

impl World {
    /// What the rollout wants, and when it wants to be asked again.
    pub(super) fn plan(&mut self, now: Time, id: DeploymentId, active: &mut Active) -> (Plan, Option<Time>) {
        let deployment = &self.cluster.deployments[id];
        let canary = self.cluster.releases[active.release].replica_set;
        let mut due = None;
        let mut set = |set: ReplicaSetId| {
            let (view, next) = self.set_view(now, deployment, active.release, set);
            due = crate::delivery::rollout::earlier(due, next);
            view
        };
        let canary_view = set(canary);
        // Who goes back to the version that serves has no other to leave but the older ones.
        let stable_view = if deployment.stable == canary { SetView::default() } else { set(deployment.stable) };
        let older: Vec<SetView> = active.older.iter().map(|older| set(*older)).collect();
        let version = |set: ReplicaSetId| usize::from(self.cluster.replica_sets[set].version);
        let (service, stable, wanted) = (deployment.service, version(deployment.stable), deployment.wanted);
        let canary = version(canary);
        let versions = self.servers.versions_of(service);
        let seen = [stable, canary].map(|version| std::mem::take(&mut versions.meters[version].recent));
        let [stable_seen, canary_seen]: &[Observed; 2] = &seen;
        let view = View {
            replicas: wanted,
            replicas_before: std::mem::replace(&mut active.replicas, wanted),
            stable: stable_view,
            canary: canary_view,
            older: &older,
            weight: versions.traffic.canary,
            stable_seen,
            canary_seen,
        };
        let plan = active.rollout.look(now, &view);
        let due = crate::delivery::rollout::earlier(due, plan.again);
        (plan, due)
    }

    /// A set, and when the next of its pods becomes available.
    fn set_view(
        &self,
        now: Time,
        deployment: &Deployment,
        release: ReleaseId,
        id: ReplicaSetId,
    ) -> (SetView, Option<Time>) {
        let rollout = &self.cluster.releases[release].rollout;
        let (min_ready, routes) = (rollout.min_ready(), rollout.routes());
        let replica_set = &self.cluster.replica_sets[id];
        let mut view = SetView {
            spec: deployment.asked[usize::from(replica_set.version)],
            pods: replica_set.active,
            ready: replica_set.ready,
            ..SetView::default()
        };
        let mut next = None;
        for &pod in &replica_set.pods {
            let record = &self.cluster.pods[pod];
            if !record.is_active() {
                view.ending += 1;
            } else if record.ready {
                let available = record.ready_changed + min_ready;
                // A router must not send requests to where the balancer knows nobody yet.
                let counts = available <= now && (!routes || self.is_routed(pod));
                view.available += u32::from(counts);
                next = crate::delivery::rollout::earlier(next, Some(available).filter(|available| *available > now));
            }
        }
        (view, next)
    }

    /// Tells what each version of services with releases has met so far.
    pub(crate) fn survey_versions(&self, cx: &mut Cx<'_, World>) {
        for deployment in &self.cluster.deployments {
            let versions = self.servers[deployment.service].versions.as_ref();
            let versions = versions.expect("a service with releases has versions");
            for (&replica_set, meter) in deployment.sets.iter().zip(&versions.meters) {
                let (requests, errors, wrong) = (meter.requests, meter.errors, meter.wrong);
                let ready = self.cluster.replica_sets[replica_set].ready;
                cx.emit(Fact::Versioned { replica_set, ready, requests, errors, wrong });
            }
        }
    }
}

impl Cluster {
    /// The service's versions that this set is the first of.
    pub(crate) fn headed_by(&self, id: ReplicaSetId) -> Option<&Deployment> {
        let deployment = self.replica_sets[id].deployment?;
        Some(&self.deployments[deployment]).filter(|deployment| deployment.sets[0] == id)
    }

    /// The first version of a set's service.
    pub(crate) fn head_of(&self, id: ReplicaSetId) -> ReplicaSetId {
        let deployment = self.replica_sets[id].deployment;
        deployment.map_or(id, |deployment| self.deployments[deployment].sets[0])
    }

    /// All versions that this set is the first of, itself included.
    pub(crate) fn versions(&self, id: ReplicaSetId) -> impl Iterator<Item = ReplicaSetId> + Clone + '_ {
        let deployment = self.headed_by(id);
        let others = deployment.map_or(&[][..], |deployment| &deployment.sets[1..]);
        std::iter::once(id).chain(others.iter().copied())
    }

    /// Replicas that are wanted of a replica set, or of a service with all its versions.
    pub(crate) fn wanted(&self, id: ReplicaSetId) -> u32 {
        let desired = self.replica_sets[id].desired;
        self.headed_by(id).map_or(desired, |deployment| deployment.wanted)
    }
}
