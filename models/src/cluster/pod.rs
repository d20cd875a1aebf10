//! The cluster's record of a pod.

use gameday_algorithms::ids::{ReplicaId, ReplicaSetId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::pod::Phase;
use gameday_algorithms::self_healing::{Action, Affected, Cause, Incident};
use sim_core::{EventHandle, RequestRng, SimDuration, Time};

use super::Cluster;
use super::blocked_drains_and_rollouts::FailedStart;
use super::containers::{Container, Containers, MAIN};
use super::probing::Probing;

/// A pod keeps this many failed starts: the first ones, and the latest.
const FAILED_STARTS_MAX: usize = 32;

/// The state of one pod.
#[derive(Clone, Debug)]
pub(crate) struct PodRecord {
    pub(crate) replica_set: ReplicaSetId,
    /// The pod's number within its replica set.
    pub(crate) serial: u32,
    pub(crate) phase: Phase,
    pub(crate) created: Time,
    /// How long the pod had existed when the run began.
    pub(super) age: SimDuration,
    /// The node to which a pod of a DaemonSet is tied.
    pub(super) home: Option<NodeId>,
    pub(super) is_never_ready: bool,
    /// The node that the scheduler has chosen.
    pub(crate) assigned: Option<NodeId>,
    /// The node that the pod is bound to. `replica` is the replica that it runs there.
    pub(crate) node: Option<NodeId>,
    pub(crate) replica: Option<ReplicaId>,
    pub(crate) containers: Containers,
    /// When the pod's first container started.
    pub(crate) started: Option<Time>,
    /// The number of requests that the replica had received when the main container last started. Only later requests
    /// count towards a per-request memory leak.
    pub(crate) served_before: u64,
    /// The probes of all the pod's containers.
    pub(crate) probes: Vec<Probing>,
    pub(crate) ready: bool,
    /// When `ready` last changed.
    pub(crate) ready_changed: Time,
    /// When the pod was deleted, if it is terminating.
    pub(crate) deleting: Option<Time>,
    /// Whether a fault, a drain or an eviction deleted the pod, rather than its controller.
    pub(super) is_disrupted: bool,
    /// Whether a command to delete the pod has been issued.
    pub(crate) marked: bool,
    /// The open incident that records the failure of this pod, or of the pod that it replaces. The incident ends when
    /// this pod starts serving.
    pub(crate) incident: Option<Incident>,
    /// The starts that have failed during `incident`.
    pub(super) failed_starts: Vec<FailedStart>,
    /// The timer that launches the pod's containers, for example at the end of the image pull.
    pub(crate) timer: Option<EventHandle>,
    /// The pod's random stream.
    pub(crate) rng: RequestRng,
}

/// A timed step in the lifecycle of a pod's container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodEvent {
    /// The container starts.
    Start,
    /// The process starts to accept connections.
    Listen,
    /// The process receives SIGTERM.
    Term,
    /// The process receives SIGKILL.
    Kill,
    /// The process crashes because of a defect, or a sidecar exceeds its memory limit.
    Crash,
}

impl Cluster {
    /// The record of a new pod of a replica set.
    pub(super) fn pod_record(&self, now: Time, replica_set: ReplicaSetId, serial: u32, rng: RequestRng) -> PodRecord {
        let owner = &self.replica_sets[replica_set];
        let others = self.containers.others((owner.service, replica_set));
        PodRecord {
            replica_set,
            serial,
            phase: Phase::Pending,
            created: now,
            age: SimDuration::ZERO,
            home: None,
            is_never_ready: owner.is_never_ready,
            assigned: None,
            node: None,
            replica: None,
            containers: Containers::new(now, others, &self.settings.crash_loop, rng),
            started: None,
            served_before: 0,
            probes: Probing::for_pod(&owner.template.probes, others),
            ready: false,
            ready_changed: now,
            deleting: None,
            is_disrupted: false,
            marked: false,
            incident: None,
            failed_starts: Vec::new(),
            timer: None,
            rng,
        }
    }
}

impl PodRecord {
    /// The state of the main container.
    pub(crate) fn container(&self) -> Container {
        self.containers[MAIN].state()
    }

    /// Records why a container must restart, and opens an incident unless the pod has one.
    pub(super) fn fail(&mut self, now: Time, container: u8, cause: Cause) {
        let own = &self.containers[container];
        if self.incident.is_some_and(|incident| incident.since < now && incident.since <= own.started()) {
            self.note_failed_start(now, cause, own.listens());
        }
        self.containers[container].fail(cause);
        let affected = Affected::Pod(self.replica_set, self.serial);
        self.incident.get_or_insert(Incident { affected, cause, action: Action::Restart, since: now });
    }

    /// Records that the pod, which has an incident, has failed to start.
    pub(super) fn note_failed_start(&mut self, now: Time, cause: Cause, uses_others: bool) {
        self.failed_starts.truncate(FAILED_STARTS_MAX - 1);
        self.failed_starts.extend(self.incident.map(|incident| FailedStart {
            replica_set: self.replica_set,
            serial: self.serial,
            since: incident.since.max(self.created),
            at: now,
            cause,
            uses_others: uses_others || incident.cause == Cause::MissingDependency,
        }));
    }

    /// Whether this pod counts towards its replica set's size: it is neither terminating nor finished.
    pub(crate) fn is_active(&self) -> bool {
        self.deleting.is_none() && !matches!(self.phase, Phase::Succeeded | Phase::Failed)
    }
}
