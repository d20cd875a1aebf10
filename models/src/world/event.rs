//! All events that the simulation can schedule.

use std::hash::{Hash, Hasher};

use gameday_algorithms::connection::ConnectionId;
use gameday_algorithms::ids::{
    CallId, CheckId, ComponentId, DeploymentId, FaultId, InjectionId, JobId, PipelineId, PodId, PoolId, ReleaseId,
    ReplicaId, ReplicaSetId, ServiceId, TaskId, WorkloadId,
};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{NodeId, RegionId};
use sim_core::RequestRng;

use crate::chaos::ResendId;
use crate::cluster::{IssuedId, PodEvent};

/// An event that is scheduled for a point in simulated time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// An open workload's next request arrives.
    Arrive(WorkloadId),
    /// The think time of a closed workload's user ends.
    Think { workload: WorkloadId, user: u32 },
    /// A returning client's think time ends, and it sends its next request.
    AskAgain { workload: WorkloadId, seed: RequestRng },
    /// An attempt reaches its replica.
    Reach(TaskId),
    /// A task's work or sleep has ended.
    Step(TaskId),
    /// The CPU timer of this replica's node fires: a job may have finished, or a CPU quota has run out or been renewed.
    Share(ReplicaId),
    /// A response reaches its caller.
    Reply { call: CallId, attempt: u32, outcome: Outcome },
    /// A policy's timer fires.
    Wake { call: CallId, layer: u8 },
    /// A retry backoff ends, and the call passes through its policies again, starting at the policy with index `layer`.
    Resume { call: CallId, layer: u8 },
    /// The gauges are sampled.
    Sample,
    /// The next step in the life of a pod.
    Pod { pod: PodId, event: PodEvent },
    /// Balancers learn whether a replica is ready for traffic.
    Endpoint(ReplicaId),
    /// The control plane commits a command.
    Apply(IssuedId),
    /// The API servers process their next time slice.
    ServeApi,
    /// A rejected command is sent to the API server again.
    AskApi { command: IssuedId, refusals: u8 },
    /// The API server has admitted a command.
    HandIn(IssuedId),
    /// The control plane's consensus group advances, and may commit commands.
    Convene,
    /// A pod's probe is due.
    Probe { pod: PodId, probe: u8 },
    /// The node lifecycle controller checks the nodes.
    MonitorNodes,
    /// The scheduler retries pending pods.
    Schedule,
    /// The cluster autoscaler runs.
    ScaleNodes,
    /// A requested node may have finished provisioning.
    Deliver { pool: PoolId, order: u32 },
    /// The cloud provider reclaims a spot node.
    Reclaim(NodeId),
    /// Kubelets check for memory pressure.
    CheckMemory,
    /// The metrics pipeline scrapes the pods.
    Scrape,
    /// A replica set's autoscaler runs.
    Autoscale(ReplicaSetId),
    /// A release begins.
    Release(ReleaseId),
    /// A rollout's reconcile timer fires.
    Look(DeploymentId),
    /// A team pushes a change to a CI/CD pipeline.
    Push { pipeline: PipelineId, team: u16 },
    /// A pipeline job's wait ends.
    Job { pipeline: PipelineId, run: u32, job: JobId },
    /// A node drain retries its evictions.
    Drain(NodeId),
    /// A node leaves the cluster.
    Remove(NodeId),
    /// A fault is injected.
    Inject(FaultId),
    /// An operator action advances to its next stage.
    Advance(InjectionId),
    /// An injected fault or operator action ends and is undone.
    Revert(InjectionId),
    /// A lost message is retransmitted.
    Resend(ResendId),
    /// This steady-state check has failed, so the chaos guard decides whether to stop all faults.
    Halt(CheckId),
    /// A steady-state check is evaluated.
    Judge(CheckId),
    /// A request on its way to a remote component arrives, is retransmitted or fails.
    Transit(TaskId),
    /// The controller of a StatefulSet syncs it again.
    SyncStatefulSet(ReplicaSetId),
    /// A pod's wait for its volume ends.
    AttachVolume(PodId),
    /// A connection's timer fires.
    Connection(ConnectionId),
    /// The calls that wait for a connection, of which this is the first, look for a free one again.
    ServeConnectionQueue(CallId),
    /// The next step in the life of a sidecar or an init container.
    Container { replica: ReplicaId, container: u8, event: PodEvent },
    /// The CPU timer of the scheduler with this index fires for a sidecar.
    ShareWithSidecar { host: u32 },
    /// A team pushes the correction of its push with the number `original`.
    PushCorrection { pipeline: PipelineId, team: u16, original: u32 },
    /// A service's GitOps controller polls the repository.
    PollGit(ServiceId),
    /// A service's GitOps controller reverts any drift.
    SelfHeal(ServiceId),
    /// The consensus group of a region's own control plane advances.
    ConveneRegion(RegionId),
    /// A replica set that a quota has refused tries to create its pods again.
    EndQuotaBackoff(ReplicaSetId),
    /// The pods whose toleration of a node's taint has run out are evicted.
    EvictIntolerantPods(NodeId),
    /// The handshake of a pod's probe ends.
    FinishHandshake(PodId),
    /// A proxy checks the health of a service's replicas.
    CheckHealth(ServiceId),
    /// The metric of the trigger's limit with this index is measured.
    CheckLimit { limit: u32 },
    /// The nemesis with this index is evaluated, because a trigger has fired or its period has passed.
    RunNemesis { nemesis: u32, is_triggered: bool },
    /// A user's think time ends, and the next step of the journey begins.
    TakeStep { workload: WorkloadId, user: u32 },
    /// A user on a journey runs out of patience.
    EndPatience { workload: WorkloadId, user: u32 },
    /// A component's timer fires, with the token that the component chose.
    Component(ComponentId, u64),
}

/// Hashes only two words per event, for speed. Each word costs a multiplication that must wait for the result of the
/// previous one.
///
/// The words are part of every digest, so those of a variant never change. A new variant takes an unused `kind`.
impl Hash for Event {
    #[inline(always)]
    fn hash<H: Hasher>(&self, digest: &mut H) {
        let (kind, qualifier, payload) = match *self {
            Event::Arrive(workload) => (0, 0, u64::from(workload.0)),
            Event::Think { workload, user } => (1, u64::from(workload.0), u64::from(user)),
            Event::AskAgain { workload, seed } => (29, u64::from(workload.0), seed.number()),
            Event::Reach(task) => (2, 0, task.word()),
            Event::Step(task) => (3, 0, task.word()),
            Event::Share(replica) => (4, 0, u64::from(replica.0)),
            Event::Reply { call, attempt, outcome } => (5, u64::from(attempt) << 8 | outcome as u64, call.word()),
            Event::Wake { call, layer } => (6, u64::from(layer), call.word()),
            Event::Resume { call, layer } => (7, u64::from(layer), call.word()),
            Event::Sample => (8, 0, 0),
            Event::Pod { pod, event } => (9, event as u64, pod.word()),
            Event::Endpoint(replica) => (10, 0, u64::from(replica.0)),
            Event::Apply(command) => (11, 0, command.word()),
            Event::Probe { pod, probe } => (12, u64::from(probe), pod.word()),
            Event::MonitorNodes => (13, 0, 0),
            Event::Drain(node) => (15, 0, u64::from(node.0)),
            Event::Remove(node) => (16, 0, u64::from(node.0)),
            Event::Scrape => (17, 0, 0),
            Event::Schedule => (19, 0, 0),
            Event::CheckMemory => (23, 0, 0),
            Event::ScaleNodes => (20, 0, 0),
            Event::Deliver { pool, order } => (21, u64::from(pool.0), u64::from(order)),
            Event::Reclaim(node) => (22, 0, u64::from(node.0)),
            Event::Autoscale(replica_set) => (18, 0, u64::from(replica_set.0)),
            Event::Release(release) => (40, 0, u64::from(release.0)),
            Event::Look(deployment) => (41, 0, u64::from(deployment.0)),
            Event::Push { pipeline, team } => (42, u64::from(pipeline.0), u64::from(team)),
            Event::Job { pipeline, run, job } => (43, u64::from(pipeline.0), u64::from(run) << 16 | u64::from(job.0)),
            Event::Inject(fault) => (14, 0, u64::from(fault.0)),
            Event::Revert(injection) => (14, 1, u64::from(injection.0)),
            Event::Advance(injection) => (14, 5, u64::from(injection.0)),
            Event::Resend(message) => (14, 3, message.word()),
            Event::Halt(check) => (14, 4, u64::from(check.0)),
            Event::Judge(check) => (14, 2, u64::from(check.0)),
            Event::Convene => (25, 0, 0),
            Event::ServeApi => (26, 0, 0),
            Event::AskApi { command, refusals } => (27, u64::from(refusals), command.word()),
            Event::HandIn(command) => (28, 0, command.word()),
            Event::Component(component, number) => (24, u64::from(component.0), number),
            Event::Transit(task) => (24, 0xffff, task.word()),
            Event::SyncStatefulSet(set) => (24, 0xfffe, u64::from(set.0)),
            Event::AttachVolume(pod) => (24, 0xfffd, pod.word()),
            Event::Connection(connection) => (24, 0xfffc, connection.word()),
            Event::ServeConnectionQueue(call) => (24, 0xfffc, 1 << 63 | call.word()),
            Event::Container { replica, container, event } => {
                (24, 0xfffb, u64::from(replica.0) << 16 | u64::from(container) << 8 | event as u64)
            }
            Event::ShareWithSidecar { host } => (24, 0xfffa, u64::from(host)),
            Event::PushCorrection { pipeline, team, original } => {
                (24, 0xfff9, u64::from(pipeline.0) << 48 | u64::from(team) << 32 | u64::from(original))
            }
            Event::PollGit(service) => (24, 0xfff8, 1 << 32 | u64::from(service.0)),
            Event::SelfHeal(service) => (24, 0xfff8, u64::from(service.0)),
            Event::ConveneRegion(region) => (24, 0xfff7, u64::from(region.0)),
            Event::EndQuotaBackoff(set) => (24, 0xfff6, u64::from(set.0)),
            Event::EvictIntolerantPods(node) => (24, 0xfff5, u64::from(node.0)),
            Event::FinishHandshake(pod) => (24, 0xfff4, pod.word()),
            Event::CheckHealth(service) => (24, 0xfff3, u64::from(service.0)),
            Event::CheckLimit { limit } => (24, 0xfff2, u64::from(limit)),
            Event::RunNemesis { nemesis, is_triggered } => {
                (24, 0xfff1, u64::from(is_triggered) << 32 | u64::from(nemesis))
            }
            Event::TakeStep { workload, user } => (24, 0xfff0, u64::from(workload.0) << 32 | u64::from(user)),
            Event::EndPatience { workload, user } => (24, 0xffef, u64::from(workload.0) << 32 | u64::from(user)),
        };
        digest.write_u64(kind << 56 | qualifier);
        digest.write_u64(payload);
    }
}

const _: () = assert!(size_of::<Event>() <= 16, "events must stay small, because they are copied often");
