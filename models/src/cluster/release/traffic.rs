//! The traffic of a service with releases: routes each request to a version, records metrics per version, and counts
//! the calls that a release harmed.
//!
//! A call is harmed if it finally failed or was too slow, and the release is to blame for at least one attempt. The
//! release is to blame in three cases: the new version served the attempt and has a change that explains the problem;
//! the rollout terminated the pod before the load balancer had removed it; or no pod was available. The release is not
//! blamed for faults of the network, of nodes, or of dependencies that both versions call in the same way.
//!
//! Each delivery of a message counts as a request to the version that consumes it. Consumers bypass the router, so a
//! version's share of the messages depends on its pod count and not on its traffic weight.
//!
//! Limitation: if a version has a defect, an injected fault with the same symptom cannot be distinguished from it.

use gameday_algorithms::balance::Picked;
use gameday_algorithms::ids::{CallId, PodId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::Deployment;
use crate::cluster::Cluster;
use crate::requests::attribution::{Kind, Part};
use crate::requests::call::Blame;
use crate::world::{Fact, World};

impl World {
    /// Records a call attempt in the metrics of the version that served it. If the attempt failed or was slow, also
    /// records whether the latest release is to blame.
    pub(crate) fn observe(&mut self, now: Time, id: CallId, picked: Picked, outcome: Outcome, latency: SimDuration) {
        let call = &self.requests[id];
        let service = self.requests.target(call.site).1;
        let replica = self.servers[service].replica(call.upstream, picked.backend);
        self.observe_at(now, id, replica, outcome, latency);
    }

    /// Records the delivery of a message, if its consumer's service has releases.
    #[cold]
    pub(crate) fn observe_delivery(&mut self, now: Time, id: CallId, consumer: ReplicaId, outcome: Outcome) {
        if self.servers[self.servers[consumer].service].versions.is_none() {
            return;
        }
        self.observe_at(now, id, consumer, outcome, now.since(self.requests[id].sent));
        // Do not blame the release for merely replacing a consumer's pod: the message is redelivered to another
        // consumer.
        if self.requests[id].blame == Blame::Change {
            self.requests[id].blame = Blame::None;
        }
    }

    fn observe_at(&mut self, now: Time, id: CallId, replica: ReplicaId, outcome: Outcome, latency: SimDuration) {
        let is_retry = self.requests[id].attempts > 1;
        let replica = &self.servers[replica];
        let service = replica.service;
        let version = replica.version;
        let pod = replica.pod;
        let versions = self.servers[service].versions.as_mut().expect("an observed service has versions");
        versions.observe(version, is_retry, outcome, latency);
        let late = versions.slow.is_some_and(|slow| latency > slow);
        if versions.watched && (!outcome.is_ok() || late) {
            let blame = self.cluster.blame(now, service, version, pod, outcome);
            if blame != Blame::Canary || self.is_due_to_release(now, id, service, outcome) {
                self.requests[id].blame = self.requests[id].blame.max(blame);
            }
        }
    }

    /// Whether the new version or its rollout explains why an attempt that it served failed or was slow.
    #[cold]
    fn is_due_to_release(&self, now: Time, id: CallId, service: ServiceId, outcome: Outcome) -> bool {
        let here = Part::Service(service);
        let cause = match outcome {
            Outcome::Refused | Outcome::Reset => {
                let kind = self.requests.failing(id).map(|cause| cause.kind);
                return !matches!(kind, Some(Kind::Certificate | Kind::Unresolved));
            }
            Outcome::QueueFull | Outcome::Shed => (Kind::Queue, here),
            Outcome::Error | Outcome::Dependency => {
                self.requests.failing(id).map_or((Kind::Error, here), |cause| (cause.kind, cause.at))
            }
            _ => match self.requests.latency_cause(now, id) {
                // A lost request with no specific cause of delay must have been sent to a pod that no longer exists, so
                // blame the release.
                cause if outcome == Outcome::Lost && cause.kind == Kind::LongWork => return true,
                cause => (cause.kind, cause.at),
            },
        };
        let (deployment, new) = self.cluster.last_release(service);
        let [first, new] = [deployment.sets[0], new].map(|set| &self.cluster.replica_sets[set].template);
        let defects = new.defects.map(|defects| &self.cluster[defects]);
        let has_other_steps = deployment.migrates || defects.is_some_and(|defects| !defects.endpoints.is_empty());
        let is_slower = new.speed < first.speed || defects.is_some_and(|defects| defects.under_load.is_some());
        let fails = defects
            .is_some_and(|defects| defects.error_rate > 0.0 || defects.bad_keys > 0.0 || defects.under_load.is_some());
        let dies = defects.is_some_and(|defects| defects.leak.is_some() || defects.crash_after.is_some());
        match cause {
            (
                Kind::Certificate | Kind::Unresolved | Kind::Network | Kind::Distance | Kind::Paused | Kind::LostNode,
                _,
            ) => false,
            _ if has_other_steps => true,
            // Blame contention at a component on the release only if the new version is slower, and so holds locks and
            // connections for longer.
            (Kind::Wait | Kind::Rejected, Part::Component(_)) => is_slower,
            (_, at) if at != here => false,
            (Kind::Error, _) => fails,
            (Kind::SlowServer | Kind::LongWork | Kind::Expired, _) => is_slower,
            _ => is_slower || dies || (deployment.is_changing(now) && self.cluster.ready(service) < deployment.wanted),
        }
    }

    /// Records whether a release is the reason that a call found no backend.
    pub(crate) fn unserved(&mut self, now: Time, id: CallId) {
        let call = &self.requests[id];
        let service = self.requests.target(call.site).1;
        let subset = (call.upstream % 2) as u8;
        if !self.servers.versions_of(service).watched {
            return;
        }
        let (deployment, new) = self.cluster.last_release(service);
        let new = &self.cluster.replica_sets[new];
        let fails = |&pod: &PodId| self.cluster.pods[pod].incident.is_some_and(|incident| incident.cause.is_own());
        let blame = match (deployment.is_changing(now), new.subset == subset) {
            (true, true) => Blame::Canary,
            (true, false) => Blame::Change,
            (false, true) if new.pods.iter().any(fails) => Blame::Canary,
            (false, _) => Blame::None,
        };
        self.requests[id].blame = self.requests[id].blame.max(blame);
    }

    /// Counts a finished call as harmed by a release if it finally failed or was too slow. Called only if the release
    /// was blamed for one of its attempts.
    #[cold]
    pub(crate) fn blame_release(
        &mut self,
        cx: &mut Cx<'_, World>,
        service: ServiceId,
        blame: Blame,
        outcome: Outcome,
        latency: SimDuration,
        key: u64,
    ) {
        let late = self.servers.versions_of(service).slow.is_some_and(|slow| latency > slow);
        if !outcome.is_ok() || late {
            let release = self.cluster.last_release(service).0.last.expect("the service has had a release");
            cx.emit(Fact::Harmed { release, canary: blame == Blame::Canary, key });
        }
    }
}

impl Deployment {
    /// Whether a release is replacing pods, or has only just finished doing so.
    fn is_changing(&self, now: Time) -> bool {
        self.active.is_some() || now < self.settled_at
    }
}

impl Cluster {
    /// Decides whether a failed or slow attempt is due to the last release: the new version served it, or its pod was
    /// terminated for the rollout.
    fn blame(&self, now: Time, service: ServiceId, version: u8, pod: Option<PodId>, outcome: Outcome) -> Blame {
        let (deployment, new) = self.last_release(service);
        let is_new = version == self.replica_sets[new].version;
        let pod = pod.map(|pod| &self.pods[pod]).filter(|pod| pod.deleting.is_none());
        match (outcome, pod) {
            (Outcome::Refused | Outcome::Reset | Outcome::Lost, None) if !deployment.is_changing(now) => Blame::None,
            (Outcome::Refused | Outcome::Reset | Outcome::Lost, None) if !is_new => Blame::Change,
            (Outcome::Refused | Outcome::Reset | Outcome::Lost, Some(pod))
                if pod.incident.is_some_and(|incident| !incident.cause.is_own()) =>
            {
                Blame::None
            }
            _ if is_new => Blame::Canary,
            _ => Blame::None,
        }
    }

    /// Returns a service's deployment, and the replica set of its most recent release.
    fn last_release(&self, service: ServiceId) -> (&Deployment, ReplicaSetId) {
        let deployment = self.deployments.iter().find(|deployment| deployment.service == service);
        let deployment = deployment.expect("the service has a deployment");
        let release = deployment.last.expect("the deployment has had a release");
        (deployment, self.releases[release].replica_set)
    }
}
