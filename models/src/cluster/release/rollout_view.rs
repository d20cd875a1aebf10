//! Collects the pod counts and metrics from which a rollout strategy decides, and lists the replica sets of a service's
//! versions.

use gameday_algorithms::ids::{DeploymentId, PodId, ReleaseId, ReplicaSetId};
use gameday_algorithms::rollout::{Observed, Rolling, Rollout, View, earlier};
use sim_core::Time;
use sim_core::sim::Cx;

use super::{ActiveRelease, Deployment, Plan, SetView};
use crate::cluster::Cluster;
use crate::service::{Servers, Versions};
use crate::world::{Fact, World};

/// The replica sets of a release in progress.
pub(super) struct Sets {
    stable: SetView,
    canary: SetView,
    older: Vec<SetView>,
    /// The version numbers of the stable and the new set.
    versions: [usize; 2],
    /// The desired replica count of all versions together.
    replicas: u32,
    /// The next time at which a ready pod will have been ready for long enough to count as available.
    next_available: Option<Time>,
}

impl ActiveRelease {
    /// Returns the rollout's plan, and the time at which it must be evaluated again.
    pub(super) fn plan(&mut self, now: Time, sets: &Sets, versions: &mut Versions) -> (Plan, Option<Time>) {
        let seen = sets.versions.map(|version| std::mem::take(&mut versions.meters[version].recent));
        let [stable_seen, canary_seen]: &[Observed; 2] = &seen;
        let view = View {
            replicas: sets.replicas,
            replicas_before: std::mem::replace(&mut self.replicas, sets.replicas),
            stable: sets.stable,
            canary: sets.canary,
            older: &sets.older,
            weight: versions.traffic.canary,
            stable_seen,
            canary_seen,
        };
        let plan = self.rollout.look(now, &view);
        let due = earlier(sets.next_available, plan.again);
        (plan, due)
    }
}

impl Cluster {
    /// Counts the pods of a release's replica sets. `is_routed` tells whether the load balancer uses a pod.
    pub(super) fn sets_of(
        &self,
        now: Time,
        id: DeploymentId,
        active: &ActiveRelease,
        is_routed: &dyn Fn(PodId) -> bool,
    ) -> Sets {
        let deployment = &self.deployments[id];
        let new = self.releases[active.release].replica_set;
        let mut next_available = None;
        let mut set = |set: ReplicaSetId| {
            let (view, next) = self.set_view(now, deployment, active.release, set, is_routed);
            next_available = earlier(next_available, next);
            view
        };
        let canary = set(new);
        // When rolling back to the stable version, treat the stable set as empty: only the older sets need replacing.
        let stable = if deployment.stable == new { SetView::default() } else { set(deployment.stable) };
        let older = active.older.iter().map(|older| set(*older)).collect();
        let versions = [deployment.stable, new].map(|set| usize::from(self.replica_sets[set].version));
        Sets { stable, canary, older, versions, replicas: deployment.wanted, next_available }
    }

    /// The pod counts of a set, and the time at which the next of its pods becomes available.
    fn set_view(
        &self,
        now: Time,
        deployment: &Deployment,
        release: ReleaseId,
        id: ReplicaSetId,
        is_routed: &dyn Fn(PodId) -> bool,
    ) -> (SetView, Option<Time>) {
        let rollout = &self.releases[release].rollout;
        let min_ready = rollout.min_ready();
        let routes = rollout.routes();
        let replica_set = &self.replica_sets[id];
        let mut view = SetView {
            spec: deployment.requested_sizes[usize::from(replica_set.version)],
            pods: replica_set.active,
            ready: replica_set.ready,
            ..SetView::default()
        };
        let mut next = None;
        for &pod in &replica_set.pods {
            let record = &self.pods[pod];
            if !record.is_active() {
                view.ending += 1;
            } else if record.ready {
                // The pods with which the run begins have been ready for long enough.
                let available = if record.ready_changed == Time::ZERO { now } else { record.ready_changed + min_ready };
                // With a traffic router, count a pod as available only once the load balancer uses it, so that traffic
                // is not shifted too early.
                let counts = available <= now && (!routes || is_routed(pod));
                view.available += u32::from(counts);
                next = earlier(next, Some(available).filter(|available| *available > now));
            }
        }
        (view, next)
    }

    /// Emits the request counts of each version of the services that have releases.
    pub(crate) fn emit_version_metrics(&self, cx: &mut Cx<'_, World>, servers: &Servers) {
        for deployment in &self.deployments {
            let versions = servers[deployment.service].versions.as_ref();
            let versions = versions.expect("a service with releases has versions");
            for (&replica_set, meter) in deployment.sets.iter().zip(&versions.meters) {
                let requests = meter.requests;
                let errors = meter.errors;
                let wrong = meter.wrong;
                let ready = self.replica_sets[replica_set].ready;
                cx.emit(Fact::Versioned { replica_set, ready, requests, errors, wrong });
            }
        }
    }

    /// Returns a StatefulSet's current revision, its update revision, and the rolling update settings of the release in
    /// progress, if any.
    pub(crate) fn revisions(&self, head: ReplicaSetId) -> (ReplicaSetId, ReplicaSetId, Option<&Rolling>) {
        let Some(deployment) = self.headed_by(head) else { return (head, head, None) };
        let stable = deployment.stable;
        let Some(active) = &deployment.active else { return (stable, stable, None) };
        let release = &self.releases[active.release];
        let rolling = if let Rollout::Rolling(rolling) = &release.rollout { Some(rolling) } else { None };
        (stable, if active.is_undone { stable } else { release.replica_set }, rolling)
    }

    /// Returns the deployment whose initial replica set is `id`, if any.
    pub(crate) fn headed_by(&self, id: ReplicaSetId) -> Option<&Deployment> {
        let deployment = self.replica_sets[id].deployment?;
        Some(&self.deployments[deployment]).filter(|deployment| deployment.sets[0] == id)
    }

    /// Returns the initial replica set of the deployment that `id` belongs to.
    pub(crate) fn head_of(&self, id: ReplicaSetId) -> ReplicaSetId {
        let deployment = self.replica_sets[id].deployment;
        deployment.map_or(id, |deployment| self.deployments[deployment].sets[0])
    }

    /// Returns `id` and, if it is the initial replica set of a deployment, the sets of all later versions.
    pub(crate) fn versions(&self, id: ReplicaSetId) -> impl Iterator<Item = ReplicaSetId> + Clone + '_ {
        let deployment = self.headed_by(id);
        let others = deployment.map_or(&[][..], |deployment| &deployment.sets[1..]);
        std::iter::once(id).chain(others.iter().copied())
    }

    /// Returns the desired replica count of a replica set or, for the initial set of a deployment, of all its versions
    /// together.
    pub(crate) fn wanted(&self, id: ReplicaSetId) -> u32 {
        let desired = self.replica_sets[id].desired;
        self.headed_by(id).map_or(desired, |deployment| deployment.wanted)
    }
}
