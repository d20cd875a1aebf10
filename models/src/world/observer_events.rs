//! Facts: everything that the simulation reports to its observers.

use gameday_algorithms::api;
use gameday_algorithms::ids::{
    CallId, CheckId, ComponentId, ConsensusGroupId, EndpointId, FaultId, InjectionId, PipelineId, PolicyId, PoolId,
    ReleaseId, ReplicaId, ReplicaSetId, ServiceId, SiteId, WorkloadId,
};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{NodeId, RegionId};
use gameday_algorithms::pod::probe::ProbeKind;
use gameday_algorithms::policy::{Report, Turn};
use gameday_algorithms::raft::MemberId;
use gameday_algorithms::raft::check::Rule;
use gameday_algorithms::rollout::{Phase, Reason as RolloutReason};
use gameday_algorithms::scale::Reason;
use gameday_algorithms::self_healing::{Affected, Recovery};
use sim_core::SimDuration;

use crate::cluster::{ClusterGauge, Command};
use crate::consensus::Status;
use crate::pipeline::PipelineEvent;
use crate::requests::attribution::{DegradationCause, Holder, QueuedReplicas, Repeat};

/// Something that happened in the simulation, as reported to observers.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fact {
    /// A call began; it may take several attempts. For a client request, `customer` holds the workload and region.
    Called {
        site: SiteId,
        service: ServiceId,
        customer: Option<(WorkloadId, RegionId)>,
        call: CallId,
        /// The call or fork that caused this call, if any. It may have ended already.
        parent: Option<CallId>,
        /// The call's unique number, which seeds all its random values.
        number: u64,
    },
    /// An attempt was sent to a backend.
    Sent { service: ServiceId, call: CallId },
    /// A circuit breaker changed state. Each calling replica has its own breaker.
    Turned { policy: PolicyId, turn: Turn },
    /// A call was hedged: `fork` was sent in parallel with the attempts in flight.
    Forked { call: CallId, fork: CallId },
    /// A replica started an attempt that was queued for `waited`. Its call may have ended meanwhile.
    Started { service: ServiceId, replica: ReplicaId, call: CallId, waited: SimDuration },
    /// A call ended. The outcome and latency are as the caller sees them, including the network and retries.
    Returned {
        site: SiteId,
        service: ServiceId,
        endpoint: EndpointId,
        outcome: Outcome,
        latency: SimDuration,
        /// The call's id, which may be reused from now on.
        call: CallId,
        /// The call that caused this call, which may have ended. `None` for a client request, or if the caller no
        /// longer exists.
        parent: Option<CallId>,
        /// The workload and region, if this was a client request.
        customer: Option<(WorkloadId, RegionId)>,
        /// The call's unique number, which seeds all its random values.
        number: u64,
    },
    /// A client request `failed` or was too slow. `setback` is the cause that it is attributed to.
    ServedBadly { customer: (WorkloadId, RegionId), failed: bool, latency: SimDuration, setback: DegradationCause },
    /// An additional attempt of a call was sent, such as a retry.
    Repeated { site: SiteId, by: Repeat },
    /// A sample of the number of requests that hold a contended resource.
    Holding { holder: Holder, count: u64 },
    /// A sample of the queues in front of a service's replicas.
    Lined { service: ServiceId, lines: QueuedReplicas },
    /// A controller issued a command.
    Commanded { command: Command },
    /// The control plane has applied a command.
    Applied {
        command: Command,
        /// Whether the command changed the cluster's state.
        effective: bool,
        /// The time since the command was issued.
        after: SimDuration,
    },
    /// A self-healing action succeeded or failed.
    Recovered(Recovery),
    /// A release changed its phase or its percentage of traffic.
    Released {
        release: ReleaseId,
        phase: Phase,
        /// The new version's target percentage of traffic, if a router splits the traffic.
        share: Option<u32>,
        /// Why the release is rolled back or stalled.
        reason: Option<RolloutReason>,
        /// The number of requests to the new version that the canary analysis evaluated. It is set once the analysis
        /// has a result.
        judged: u64,
        /// The error rates of the old and the new version since the release began.
        error_rates: [Option<f64>; 2],
    },
    /// A call finally failed or was too slow because of a release.
    Harmed {
        release: ReleaseId,
        /// True if the new version served the call; false if pod replacement caused the harm.
        canary: bool,
        /// The request's key (see the workload's `keys`), which identifies the affected client.
        key: u64,
    },
    /// A sample of one version of a service with releases: its ready pods, and its completed attempts since the start
    /// of the run.
    Versioned { replica_set: ReplicaSetId, ready: u32, requests: u64, errors: u64, wrong: u64 },
    /// A pipeline run made progress. `run` is the number of the push that started it.
    Pipeline { pipeline: PipelineId, run: u32, news: PipelineEvent },
    /// An autoscaler changed the desired replica count.
    Scaled { replica_set: ReplicaSetId, from: u32, to: u32, reason: Reason },
    /// An autoscaler has predicted a load.
    Forecast {
        replica_set: ReplicaSetId,
        /// The predicted requests per second at the end of the forecast horizon.
        value: f64,
        /// The relative error of the earlier forecast for the current time: |predicted − actual| / actual.
        error: Option<f64>,
    },
    /// The API server's statistics since the previous sample.
    ApiRead(api::Reading),
    /// The cluster's DNS stopped receiving updates from the API server (false), or receives them again (true).
    NamesRenewed(bool),
    /// A consensus group has a new leader, or none.
    Led { of: ConsensusGroupId, leader: Option<MemberId> },
    /// A replacement member has become a voter.
    Replaced { of: ConsensusGroupId, member: MemberId },
    /// A replica became the leader of its service or shard.
    Elected { leader: Affected },
    /// The leader of a service or shard could not renew its lease, and stepped down.
    SteppedDown { leader: Affected },
    /// A consensus group violated one of Raft's guarantees.
    Broken { of: ConsensusGroupId, rule: Rule },
    /// A sample of the status of a consensus group's member.
    Asked { of: ConsensusGroupId, member: MemberId, status: Status },
    /// The control plane has not heard from a node for too long.
    NodeLost { node: NodeId },
    /// The cloud provider has no capacity for `count` requested nodes.
    SoldOut { count: u32 },
    /// A node was requested. The provider starts to provision it after the delay `after`.
    Launched { after: SimDuration },
    /// A pod's process started, so its counters reset. `worked` is the CPU time, in nanoseconds, that earlier processes
    /// used on the same replica.
    Booted { replica: ReplicaId, worked: u64 },
    /// A pod's process could not start because `service` was unavailable.
    Lacked { pod: Affected, service: ServiceId },
    /// The scheduler found no node for a pod.
    Unschedulable { replica_set: ReplicaSetId },
    /// A pod's probe completed. `ok` is true if it succeeded in time.
    Probed { replica_set: ReplicaSetId, kind: ProbeKind, ok: bool },
    /// A fault began.
    Injected {
        fault: FaultId,
        injection: InjectionId,
        /// The number of pods or nodes that the fault affected.
        victims: u32,
        /// Whether the fault is instantaneous, with nothing to revert.
        at_once: bool,
    },
    /// An injection affected `victim`.
    Hit { injection: InjectionId, victim: Affected },
    /// An injection ended.
    Reverted { fault: FaultId, injection: InjectionId },
    /// A steady-state check started to fail, or passes again.
    Steady { check: CheckId, holds: bool },
    /// This check failed, so the chaos guard reverted all faults and blocks new ones.
    Halted { check: CheckId },
    /// A component reports a metric.
    Component {
        component: ComponentId,
        /// The metric, as an index into [`Settings::readings`](crate::component::Settings::readings).
        reading: u8,
        value: u64,
    },
    /// A component reports a metric of one of its shards.
    Shard {
        component: ComponentId,
        shard: u16,
        /// The metric, as an index into
        /// [`Settings::readings_of_shards`](crate::component::Settings::readings_of_shards).
        reading: u8,
        value: u64,
    },
    /// A metric of a workload's clients with long-lived connections.
    Client {
        workload: WorkloadId,
        /// The metric, as an index into [`Clients::READINGS`](gameday_algorithms::traffic::Clients::READINGS).
        reading: u8,
        value: u64,
    },
    /// A policy reports its state.
    Policy { policy: PolicyId, report: Report },
    /// A sample of a replica set's desired, active (not terminating) and ready pod counts.
    Counted { replica_set: ReplicaSetId, desired: u32, active: u32, ready: u32 },
    /// A sample of a node pool's size, and of the number of its nodes that the control plane considers ready.
    Pooled { pool: PoolId, nodes: u32, ready: u32 },
    /// A sample of a cluster-wide gauge.
    Surveyed { gauge: ClusterGauge, value: u64 },
    /// A sample of a service's gauge.
    Sampled {
        service: ServiceId,
        gauge: Gauge,
        value: u64,
        /// The gauge's integral since the start of the run, in value times nanoseconds.
        integral: u64,
    },
}

/// A gauge that is sampled for each service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gauge {
    /// Requests in service on all replicas.
    Busy,
    /// Busy cores, or busy workers if each has its own core.
    Working,
    /// Requests waiting for a worker.
    Waiting,
    /// Replicas whose process is running.
    Running,
}
