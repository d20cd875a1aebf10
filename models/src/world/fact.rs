//! Facts: everything that the simulation reports to its observers.

use sim_core::SimDuration;

use crate::council::Status;
use crate::delivery::pipeline::News;
use crate::delivery::rollout::{Phase, Reason as RolloutReason};
use crate::ids::{
    CallId, CheckId, ComponentId, ConsensusGroupId, EndpointId, FaultId, InjectionId, PipelineId, PolicyId, PoolId,
    ReleaseId, ReplicaId, ReplicaSetId, ServiceId, SiteId, WorkloadId,
};
use crate::kubernetes::api;
use crate::kubernetes::cluster::{ClusterGauge, Command};
use crate::kubernetes::incident::{Affected, Recovery};
use crate::kubernetes::pod::probe::ProbeKind;
use crate::kubernetes::scale::Reason;
use crate::outcome::Outcome;
use crate::place::{NodeId, RegionId};
use crate::policy::{Report, Turn};
use crate::raft::MemberId;
use crate::raft::check::Rule;
use crate::requests::setback::{DegradationCause, Holder, Lines, Repeat};

/// What happened and is worth telling.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(missing_docs, reason = "a field that is an id, or what its name says, needs no words")]
pub enum Fact {
    /// A call began: its caller asks, however many attempts that will take. If a customer asks: of which workload, and where.
    Called {
        site: SiteId,
        service: ServiceId,
        customer: Option<(WorkloadId, RegionId)>,
        call: CallId,
        /// The call, or its fork, on whose behalf it is made, which may have ended; none if there is no such call.
        parent: Option<CallId>,
        /// Its own number, that all its chance derives from.
        number: u64,
    },
    /// An attempt was sent to a backend.
    Sent { service: ServiceId, call: CallId },
    /// A breaker around calls is in another state; each server that calls has one of its own.
    Turned { policy: PolicyId, turn: Turn },
    /// A call was sent once more as `fork`, beside what is under way of it.
    Forked { call: CallId, fork: CallId },
    /// A replica took up an attempt that had stood in line for as long as it `waited`; its call may have ended meanwhile.
    Started { service: ServiceId, replica: ReplicaId, call: CallId, waited: SimDuration },
    /// A call ended, as its caller sees it: network, retries and all.
    Returned {
        site: SiteId,
        service: ServiceId,
        endpoint: EndpointId,
        outcome: Outcome,
        latency: SimDuration,
        /// Its id, which goes to another call from now on.
        call: CallId,
        /// The call on whose behalf it was made, which may have ended; none if a customer made it, or nobody
        /// is left who did.
        parent: Option<CallId>,
        /// The customer who asked, if it was one.
        customer: Option<(WorkloadId, RegionId)>,
        /// Its own number, that all its chance derives from.
        number: u64,
    },
    /// A customer's request has `failed`, or else was answered late, and what that is put down to.
    ServedBadly { customer: (WorkloadId, RegionId), failed: bool, latency: SimDuration, setback: DegradationCause },
    /// An attempt was sent beyond the one that was asked for.
    Repeated { site: SiteId, by: Repeat },
    /// A reading: so many hold something that others may wait for.
    Holding { holder: Holder, count: u64 },
    /// A reading of where requests wait in front of a service's servers.
    Lined { service: ServiceId, lines: Lines },
    /// A controller has decided.
    Commanded { command: Command },
    /// The control plane has applied a command.
    Applied {
        command: Command,
        /// Whether it changed anything.
        effective: bool,
        /// From the decision.
        after: SimDuration,
    },
    /// Something was healed, or could not be.
    Recovered(Recovery),
    /// A release is in another phase, or its traffic has another share.
    Released {
        release: ReleaseId,
        phase: Phase,
        /// Percent of the traffic that the new version is to get, where a router decides.
        share: Option<u32>,
        /// Why it goes back, or no further.
        reason: Option<RolloutReason>,
        /// Requests to the new version that a verdict rests on, once there is one.
        judged: u64,
        /// The share of requests that failed since it began, of the old version and of the new one.
        error_rates: [Option<f64>; 2],
    },
    /// A call fared badly in the end because of a release.
    Harmed {
        release: ReleaseId,
        /// Whether the new version had it, rather than that pods came and went.
        canary: bool,
        /// The key of who asked.
        key: u64,
    },
    /// A reading of a version of a service that has releases: its pods that are ready, and the attempts that it had and
    /// that have ended since the beginning.
    Versioned { replica_set: ReplicaSetId, ready: u32, requests: u64, errors: u64, wrong: u64 },
    /// Something has become of what was pushed; runs are numbered by their push.
    Pipeline { pipeline: PipelineId, run: u32, news: News },
    /// An autoscaler wants another size.
    Scaled { replica_set: ReplicaSetId, from: u32, to: u32, reason: Reason },
    /// An autoscaler has predicted a load.
    Forecast {
        replica_set: ReplicaSetId,
        /// Requests a second at the end of its horizon.
        value: f64,
        /// How wrong the prediction was that fell due, relative to the load.
        error: Option<f64>,
    },
    /// How the API has fared since the last reading.
    ApiRead(api::Reading),
    /// Name servers hear from the API again, or no longer.
    NamesRenewed(bool),
    /// A member leads its council from now on, or none.
    Led { of: ConsensusGroupId, leader: Option<MemberId> },
    /// A new member has taken the place of one that was replaced, and votes.
    Replaced { of: ConsensusGroupId, member: MemberId },
    /// A replica leads its service, or its shard, from now on.
    Elected { leader: Affected },
    /// The leader of a service, or of a shard, could not renew its lease, and leads no more.
    SteppedDown { leader: Affected },
    /// A council has broken a promise of Raft's.
    Broken { of: ConsensusGroupId, rule: Rule },
    /// A reading of a member.
    Asked { of: ConsensusGroupId, member: MemberId, status: Status },
    /// The control plane has not heard from a node for too long.
    NodeLost { node: NodeId },
    /// So many nodes were asked for, and the provider has none left.
    SoldOut { count: u32 },
    /// A node was asked for, and the provider begins with it after so long.
    Launched { after: SimDuration },
    /// The program of a pod starts, and counts from zero. So much has its replica worked for others, in nanoseconds of one core.
    Booted { replica: ReplicaId, worked: u64 },
    /// The program of a pod could not start without this service.
    Lacked { pod: Affected, service: ServiceId },
    /// The scheduler found no node for a pod.
    Unschedulable { replica_set: ReplicaSetId },
    /// A probe of a pod was answered, well and in time if that is `ok`.
    Probed { replica_set: ReplicaSetId, kind: ProbeKind, ok: bool },
    /// A fault began.
    Injected {
        fault: FaultId,
        injection: InjectionId,
        /// How many pods or nodes it hit.
        victims: u32,
        /// Whether it is over at once, with nothing to heal.
        at_once: bool,
    },
    /// An injection hit somebody.
    Hit { injection: InjectionId, victim: Affected },
    /// An injection is over.
    Reverted { fault: FaultId, injection: InjectionId },
    /// A check of the steady state has broken, or holds again.
    Steady { check: CheckId, holds: bool },
    /// The guard has healed all faults and lets no more come, because this check broke.
    Halted { check: CheckId },
    /// A component tells something of itself.
    Component {
        component: ComponentId,
        /// What: an index in [`Settings::readings`](crate::component::Settings::readings).
        reading: u8,
        value: u64,
    },
    /// A component tells something of one of its shards.
    Shard {
        component: ComponentId,
        shard: u16,
        /// What: an index in [`Settings::readings_of_shards`](crate::component::Settings::readings_of_shards).
        reading: u8,
        value: u64,
    },
    /// Something is told of the clients of a workload who stay connected.
    Client {
        workload: WorkloadId,
        /// What: an index in [`Clients::READINGS`](crate::traffic::Clients::READINGS).
        reading: u8,
        value: u64,
    },
    /// A policy tells something of itself.
    Policy { policy: PolicyId, report: Report },
    /// A reading of a replica set: the replicas it shall have, its pods that are not ending, and those of them that are
    /// ready.
    Counted { replica_set: ReplicaSetId, desired: u32, active: u32, ready: u32 },
    /// A reading of a pool: its nodes, and those of them that the control plane takes for ready.
    Pooled { pool: PoolId, nodes: u32, ready: u32 },
    /// A reading of the cluster.
    Surveyed { gauge: ClusterGauge, value: u64 },
    /// A reading of a service's gauge.
    Sampled {
        service: ServiceId,
        gauge: Gauge,
        value: u64,
        /// Since the beginning, in value times nanoseconds.
        integral: u64,
    },
}

/// What is sampled of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gauge {
    /// Requests in service on all replicas.
    Busy,
    /// Cores (or workers, where each has its own core) at work.
    Working,
    /// Requests waiting for a worker.
    Waiting,
    /// Replicas whose program runs.
    Running,
}
