//! Commands: the decisions of controllers, which the control plane applies.

use gameday_algorithms::ids::{FaultId, InjectionId, PodId, PoolId, ReleaseId, ReplicaSetId};
use gameday_algorithms::place::NodeId;
use gameday_algorithms::rollout::Traffic;
use gameday_algorithms::self_healing::Cause;
use gameday_algorithms::support::slots::SlotId;
use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::ControlPlane;
use crate::world::{Due, Event, Fact, World};

/// A decision of a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Sets the desired replica count. For a service with releases, this is the total over all versions.
    Scale { replica_set: ReplicaSetId, replicas: u32 },
    /// Creates a pod in a replica set.
    Create { replica_set: ReplicaSetId },
    /// Binds a pod to a node.
    Bind { pod: PodId, node: NodeId },
    /// Requests new nodes from the cloud provider.
    AddNodes { pool: PoolId, count: u32 },
    /// Drains a node and returns it to the cloud provider.
    RemoveNode { node: NodeId },
    /// Starts a release.
    Release { release: ReleaseId },
    /// Sets the desired number of pods of one version.
    Resize { replica_set: ReplicaSetId, replicas: u32 },
    /// Sets the traffic split of a release.
    Route { release: ReleaseId, traffic: Traffic },
    /// Performs an operator action.
    Act { action: FaultId },
    /// Reverts an operator action, or a fault that only the control plane can end, such as `GreedyAgents`.
    Undo { injection: InjectionId },
    /// Deletes a pod. `cause` is set if a failure or disruption is the reason.
    Delete { pod: PodId, cause: Option<Cause> },
}

/// A command that has been issued and not applied yet.
#[derive(Clone, Copy, Debug)]
pub struct Issued {
    pub(crate) command: Command,
    pub(super) at: Time,
}

/// Identifies a command until it is applied.
pub type IssuedId = SlotId<Issued>;

impl World {
    /// Hands a command to the control plane.
    pub(crate) fn command(&mut self, cx: &mut Cx<'_, World>, command: Command) {
        cx.emit(Fact::Commanded { command });
        let has_api = self.cluster.api.is_some();
        if let (ControlPlane::After(SimDuration::ZERO), false) = (&self.cluster.settings.control_plane, has_api) {
            return self.agenda.push_back(Due::Apply(command, cx.now));
        }
        let id = self.cluster.commands.insert_with(|| Issued { command, at: cx.now });
        if has_api { self.submit_to_api(cx, id) } else { self.submit_to_control_plane(cx, id) }
    }

    /// Passes a command to the control plane, after the API servers, if any, have accepted it.
    pub(crate) fn submit_to_control_plane(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        match self.cluster.settings.control_plane {
            ControlPlane::After(delay) => _ = cx.after(delay, Event::Apply(id)),
            ControlPlane::Agreed(_) => self.propose(cx, id, None),
        }
    }

    /// Applies a command once the control plane's delay has passed.
    pub(crate) fn commit(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        let Issued { command, at } = self.cluster.commands[id];
        self.cluster.commands.remove(id);
        self.apply(cx, command, at);
    }

    /// Applies a command, unless the object that it refers to no longer exists.
    pub(crate) fn apply(&mut self, cx: &mut Cx<'_, World>, command: Command, issued: Time) {
        self.cluster.note_delay(command, issued, cx.now);
        self.cluster.idle.wake_autoscaler();
        let effective = match command {
            Command::Scale { replica_set, replicas } => self.scale(cx, replica_set, replicas),
            Command::Release { release } => self.begin_release(cx, release),
            Command::Resize { replica_set, replicas } => self.set_replicas(cx, replica_set, replicas),
            Command::Route { release, traffic } => self.set_traffic(release, traffic),
            Command::Create { replica_set } => self.create_pod(cx, replica_set),
            Command::Bind { pod, node } => self.bind(cx, pod, node),
            Command::AddNodes { pool, count } => self.cluster.order_nodes(cx, pool, count),
            Command::RemoveNode { node } => self.scale_down_node(cx, node),
            Command::Act { action } => {
                let is_done = self.apply_fault(cx, action);
                self.note_action(cx, action, is_done);
                is_done
            }
            Command::Undo { injection } => self.revert(cx, injection),
            Command::Delete { pod, cause } => self.delete_pod(cx, pod, cause),
        };
        cx.emit(Fact::Applied { command, effective, after: cx.now.since(issued) });
        self.touch_command(command);
    }
}
