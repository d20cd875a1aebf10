//! The status of a release, as reported to users.

use gameday_algorithms::ids::{ReleaseId, ReplicaSetId};
use gameday_algorithms::rollout::{Phase, Reason};
use sim_core::SimDuration;

use super::ReleaseRecord;
use crate::cluster::Cluster;
use crate::service::Servers;

/// The current status of a release.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReleaseStatus {
    /// The phase of the release, or `None` before it has started.
    pub phase: Option<Phase>,
    /// The reason for a rollback or a stall.
    pub reason: Option<Reason>,
    /// Whether the release is being, or has been, rolled back.
    pub rollback: bool,
    /// The percentage of traffic that the router sends to the new version. `None` if there is no router, or if the
    /// release is not in progress.
    pub share: Option<u32>,
    /// The status of the stable version.
    pub stable: VersionStatus,
    /// The status of the new version.
    pub canary: VersionStatus,
}

/// The pod counts and request metrics of one version.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct VersionStatus {
    /// The desired number of pods.
    pub desired: u32,
    /// Pods that are ready.
    pub ready: u32,
    /// Requests that ended since the release began.
    pub requests: u64,
    /// The fraction of this version's requests that failed since the release began.
    pub error_rate: Option<f64>,
    /// The 99th percentile latency of the successful requests.
    pub latency_p99: Option<SimDuration>,
}

impl ReleaseStatus {
    /// The new version's percentage of the traffic. Without a router, this is its percentage of the ready pods.
    pub(super) fn effective_share(&self) -> u32 {
        let old = self.stable.ready;
        let new = self.canary.ready;
        self.share.unwrap_or_else(|| (100 * new).checked_div(old + new).unwrap_or(0))
    }
}

impl Cluster {
    pub(super) fn release_status(&self, servers: &Servers, id: ReleaseId) -> ReleaseStatus {
        let ReleaseRecord { deployment, replica_set, rollout, phase, reason, .. } = &self.releases[id];
        let deployment = &self.deployments[*deployment];
        let versions = servers[deployment.service].versions.as_ref();
        let traffic = versions.map(|versions| versions.traffic.share()).filter(|_| rollout.routes());
        let active = deployment.active.as_ref().is_some_and(|active| active.release == id);
        ReleaseStatus {
            phase: *phase,
            reason: *reason,
            rollback: matches!(phase, Some(Phase::Aborting | Phase::RolledBack)),
            share: traffic.filter(|_| active),
            stable: self.version_status(servers, deployment.stable),
            canary: self.version_status(servers, *replica_set),
        }
    }

    fn version_status(&self, servers: &Servers, id: ReplicaSetId) -> VersionStatus {
        let set = &self.replica_sets[id];
        let versions = servers[set.service].versions.as_ref();
        let seen = &versions.expect("a service with releases has versions").meters[usize::from(set.version)].release;
        let p99 = (!seen.latency.is_empty()).then(|| SimDuration::from_nanos(seen.latency.quantile(0.99)));
        VersionStatus {
            desired: set.desired,
            ready: set.ready,
            requests: seen.requests,
            error_rate: seen.error_rate(),
            latency_p99: p99,
        }
    }
}
