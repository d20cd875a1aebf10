//! The ids by which subsystems refer to each other's objects.
//!
//! This module depends on no subsystem, so code can use an id without importing the subsystem that owns the object.
//! Each subsystem re-exports its own ids.

use crate::place::NodeId;
use crate::support::slots::SlotId;
use crate::support::table::Id;

/// The sequence number of a fault injection, counted over all faults of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InjectionId(pub u32);

/// A fault's index, in the order in which faults were added to the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultId(pub u16);

/// A check's index, in the order in which checks were added to the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckId(pub u16);

/// An alert's index among all alerting rules, in file order, followed by the anomaly detectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlertId(pub u16);

/// The index of a trigger among those that wait for an entry of the journal or for a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TriggerId(pub u32);

/// Identifies the set of simulated defects that one version of a service has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DefectsId(pub(crate) u16);

/// A release's index, in the order in which releases were added to the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReleaseId(pub u16);

/// The index of a Deployment, which groups the versions of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeploymentId(pub u16);

/// A replica set's index, in the order in which replica sets were created.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaSetId(pub u16);

/// A node pool's index, in the order in which pools were added to the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PoolId(pub u16);

/// A component's index, in the scenario's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ComponentId(pub u16);

/// Identifies a consensus group by its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConsensusGroupId {
    /// The group of the cluster's control plane.
    ControlPlane,
    /// The group that replicates a component.
    Component(ComponentId),
    /// The group of the control plane of one region's cluster.
    RegionalControlPlane(crate::place::RegionId),
}

/// A pipeline's index, in the order in which pipelines were added to the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PipelineId(pub u16);

/// A job's index in its pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u16);

/// The index of a call site: a place in the scenario from which calls to a service are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SiteId(pub u16);

/// Identifies one of the policies that wrap the calls of a call site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PolicyId {
    /// The call site.
    pub site: SiteId,
    /// The policy's position at the call site, counted from the outermost.
    pub layer: u8,
}

/// An endpoint's index among the endpoints of all services.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndpointId(pub u16);

/// A workload's index, in the scenario's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkloadId(pub u16);

/// A service's index, in the scenario's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServiceId(pub u16);

/// A replica's index over all services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u32);

impl ReplicaId {
    /// Returns the replica's number among all replicas of the simulation, counted from 0.
    pub const fn number(self) -> u32 {
        self.0
    }
}

/// Identifies a call while it is in progress.
pub type CallId = SlotId<Call>;

/// Identifies a task while it is in progress.
pub type TaskId = SlotId<Task>;

/// Identifies a pod while it exists.
pub type PodId = SlotId<Pod>;

/// The type tag of a [`CallId`].
#[derive(Clone, Copy, Debug)]
pub struct Call {
    _private: (),
}

/// The type tag of a [`TaskId`].
#[derive(Clone, Copy, Debug)]
pub struct Task {
    _private: (),
}

/// The type tag of a [`PodId`].
#[derive(Clone, Copy, Debug)]
pub struct Pod {
    _private: (),
}

macro_rules! ids {
    ($($id:ident($number:ty)),+ $(,)?) => {
        $(impl Id for $id {
            #[inline]
            fn of(index: usize) -> $id {
                let number = <$number>::try_from(index);
                $id(number.unwrap_or_else(|_| panic!("more than {} ids of type {}", <$number>::MAX, stringify!($id))))
            }

            #[inline]
            fn index(self) -> usize {
                self.0 as usize
            }
        })+
    };
}

ids!(
    CheckId(u16),
    ComponentId(u16),
    DefectsId(u16),
    ReplicaSetId(u16),
    EndpointId(u16),
    FaultId(u16),
    DeploymentId(u16),
    NodeId(u32),
    PipelineId(u16),
    PoolId(u16),
    ReleaseId(u16),
    ReplicaId(u32),
    ServiceId(u16),
    SiteId(u16),
    WorkloadId(u16),
);
