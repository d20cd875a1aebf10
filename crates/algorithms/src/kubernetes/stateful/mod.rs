//! StatefulSets: pods with stable ordinals, and the persistent volumes that they claim.
//!
//! Follows Kubernetes 1.34: `pkg/controller/statefulset`, the attach/detach controller and the scheduler's
//! `VolumeBinding` plugin. Claims are bound when their first pod is scheduled (`WaitForFirstConsumer`), and are
//! retained after a scale-in.
//!
//! Not modelled: the contents of volumes, limits on attached volumes per node, `ordinals.start`, claim retention
//! policies, and a force-deleted pod that keeps running on an isolated node.

mod controller;
mod volume;

pub use controller::{Controller, Member, Readiness, Spec, Step};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};
pub use volume::FORCE_DETACH_TIMEOUT;
pub use volume::{Claim, Wait};

use crate::ids::ReplicaSetId;
use crate::place::{Place, RegionId, ZoneId};
use crate::schedule::defaults::{HOSTNAME_KEY, REGION_KEY, ZONE_KEY};
use crate::support::validation::refuse;

/// A Kubernetes StatefulSet (1.34). Pods have ordinals from 0, and a pod is replaced only after it is gone. A pod on
/// an unreachable node therefore stays Terminating until the node returns, is deleted or is tainted out-of-service, or
/// until the pod is force-deleted.
///
/// Limitations: callers reach a StatefulSet through its balancer, and cannot address one ordinal. `ordinals.start` is
/// not modelled. A lost node is powered off, so a force-deleted pod never keeps running on an isolated node (split
/// brain).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct StatefulSet {
    /// Whether pods are created and deleted one at a time. Default: OrderedReady. Upstream: Kubernetes
    /// `spec.podManagementPolicy`.
    pub pod_management: PodManagement,
    /// How a release replaces pods. Default: RollingUpdate. Upstream: Kubernetes `spec.updateStrategy.type`.
    pub update: StatefulUpdate,
    /// The lowest ordinal that a release updates. Pods with a lower ordinal keep the old version, and the release
    /// pauses once the others are updated. It cannot change during a run, so the release stays paused, and so does a
    /// pipeline that waits for it. Default: 0. Upstream: Kubernetes `spec.updateStrategy.rollingUpdate.partition`.
    pub partition: u32,
    /// The persistent volume of each pod. Omit it for file storage that any node can mount, such as NFS. Default: none.
    /// Upstream: Kubernetes `spec.volumeClaimTemplates`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeClaim>,
}

impl StatefulSet {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let is_on_delete = self.update == StatefulUpdate::OnDelete;
        refuse!(is_on_delete && self.partition > 0, "partition", "has no effect with `update: OnDelete`");
        let attaches_local_disk = |volume: VolumeClaim| volume.scope == VolumeScope::Node && volume.attach.is_some();
        refuse!(
            self.volume.is_some_and(attaches_local_disk),
            "volume.attach",
            "has no effect with `scope: Node`, because a local volume is never attached"
        );
        Ok(())
    }

    /// The number of pods that a release leaves on the old version: those below the partition, or all pods with
    /// `OnDelete`.
    pub fn held_back(&self) -> u32 {
        match self.update {
            StatefulUpdate::RollingUpdate => self.partition,
            StatefulUpdate::OnDelete => u32::MAX,
        }
    }
}

/// The pod management policy of a StatefulSet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PodManagement {
    /// A pod is created only when all lower ordinals are ready. Scale-in and updates wait for every unready pod, so
    /// even a rollback waits until a broken pod is deleted.
    #[default]
    OrderedReady,
    /// Scaling creates or deletes all pods at once. Updates still proceed from the highest ordinal.
    Parallel,
}

/// The update strategy of a StatefulSet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StatefulUpdate {
    /// Replaces pods from the highest ordinal down, without surge, within the `max_unavailable` of the rollout.
    #[default]
    RollingUpdate,
    /// A pod gets the new version only when something else deletes it. The release pauses until then.
    OnDelete,
}

/// A persistent volume that one node at a time can mount (`ReadWriteOnce`). If its node fails, it is detached only 6
/// minutes after the pod is gone, unless the node returns or is tainted out-of-service.
///
/// Limitations: only a StatefulSet has volumes, one per pod, so a Deployment that mounts a PersistentVolumeClaim is not
/// tied to a zone. A claim is bound when its first pod is scheduled, and is never deleted. Attaching never fails, and
/// takes the same time even if a pod returns to the same node. The forced detachment after 6 minutes cannot be
/// disabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct VolumeClaim {
    /// Where the volume can be used, relative to the node of its first pod. Default: Zone. Upstream: the `nodeAffinity`
    /// of a Kubernetes PersistentVolume.
    pub scope: VolumeScope,
    /// The time to attach and mount the volume, before a new pod's image is pulled. It depends on the provider, so
    /// measure it. Default: 10s, or none with `scope: Node`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attach: Option<SimDuration>,
}

impl VolumeClaim {
    /// The time to attach and mount the volume, with the default resolved.
    pub fn attach_time(&self) -> SimDuration {
        let default = if self.scope == VolumeScope::Node { SimDuration::ZERO } else { SimDuration::from_secs(10) };
        self.attach.unwrap_or(default)
    }
}

/// The nodes that can use a persistent volume.
///
/// Limitations: a regional volume can be used in every zone of its region. On GKE, it can be used in only two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum VolumeScope {
    /// A local disk. Its pod can only run on that node, and stays Pending if the node is removed. Requires `nodes`.
    Node,
    /// Zonal block storage, such as Amazon EBS. Its pod can only run in that availability zone.
    #[default]
    Zone,
    /// Block storage that is replicated across the zones of a region, such as Azure ZRS disks.
    Region,
}

impl VolumeScope {
    /// The node label whose value is the same on all nodes that can use a volume.
    pub fn topology_key(self) -> &'static str {
        match self {
            VolumeScope::Node => HOSTNAME_KEY,
            VolumeScope::Zone => ZONE_KEY,
            VolumeScope::Region => REGION_KEY,
        }
    }

    /// Whether a node in `zone` of `region` could use a volume that was provisioned at `home`.
    pub fn reaches(self, home: Place, region: RegionId, zone: ZoneId) -> bool {
        match self {
            VolumeScope::Region => home.region == region,
            VolumeScope::Node | VolumeScope::Zone => home.zone == zone,
        }
    }
}

/// A period in which one of a StatefulSet's pods could not run because of the StatefulSet's rules, for example while
/// its volume was still attached to a lost node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    /// Identifies the StatefulSet by the replica set of its first revision, whichever revision the pod has.
    pub replica_set: ReplicaSetId,
    /// The ordinal of the pod.
    pub ordinal: u32,
    /// What the pod waited for.
    pub reason: StallReason,
    /// The start of the period.
    pub from: Time,
    /// The end of the period, or `None` if it still lasts.
    pub until: Option<Time>,
}

impl Stall {
    /// A stall that has not ended yet.
    pub fn begin(replica_set: ReplicaSetId, ordinal: u32, reason: StallReason, from: Time) -> Stall {
        Stall { replica_set, ordinal, reason, from, until: None }
    }
}

/// Why an ordinal of a StatefulSet has no running pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StallReason {
    /// The ordinal's previous pod still exists, on a node that is down.
    NodeUnreachable,
    /// The pod's volume is still attached to a lost node.
    VolumeNotDetached,
    /// The pod's volume is being attached.
    VolumeAttaching,
    /// The pod cannot be scheduled on any node that can use its volume. The `Place` is where the volume was
    /// provisioned.
    VolumeOutOfReach(VolumeScope, Place),
    /// The pod is not created until the pod with the given lower ordinal is ready.
    Predecessor(u32),
}
