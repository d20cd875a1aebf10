//! Commands: the decisions of controllers, which the control plane applies.

use sim_core::sim::Cx;
use sim_core::{SimDuration, Time};

use super::ControlPlane;
use crate::delivery::rollout::Traffic;
use crate::ids::{FaultId, InjectionId, PodId, PoolId, ReleaseId, ReplicaSetId};
use crate::kubernetes::incident::Cause;
use crate::place::NodeId;
use crate::support::slots::SlotId;
use crate::world::{Due, Event, Fact, World};

/// A decision of a controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "ids and numbers of what their command speaks of")]
pub enum Command {
    /// The replica set shall have so many replicas; of a service with releases, all versions together.
    Scale { replica_set: ReplicaSetId, replicas: u32 },
    /// The replica set gets one more pod.
    Create { replica_set: ReplicaSetId },
    /// A pod goes to a node.
    Bind { pod: PodId, node: NodeId },
    /// Nodes are asked for.
    AddNodes { pool: PoolId, count: u32 },
    /// A node is emptied and given back.
    RemoveNode { node: NodeId },
    /// A release begins.
    Release { release: ReleaseId },
    /// The pods of one version shall be so many.
    Resize { replica_set: ReplicaSetId, replicas: u32 },
    /// The traffic of a service is to be divided so, on behalf of a release.
    Route { release: ReleaseId, traffic: Traffic },
    /// Somebody does something.
    Act { action: FaultId },
    /// What somebody did, or what came to the nodes, is taken back.
    Undo { injection: InjectionId },
    /// A pod is to end, because of this if anything is wrong.
    Delete { pod: PodId, cause: Option<Cause> },
}

/// A command on its way.
#[derive(Clone, Copy, Debug)]
pub struct Issued {
    pub(crate) command: Command,
    pub(super) at: Time,
}

/// Names a command on its way.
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
        if has_api { self.ask_api_first(cx, id) } else { self.hand_in(cx, id) }
    }

    /// A command is before the control plane.
    pub(crate) fn hand_in(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        match self.cluster.settings.control_plane {
            ControlPlane::After(delay) => _ = cx.after(delay, Event::Apply(id)),
            ControlPlane::Agreed(_) => self.propose(cx, id, None),
        }
    }

    /// The control plane has taken in a command.
    pub(crate) fn commit(&mut self, cx: &mut Cx<'_, World>, id: IssuedId) {
        let Issued { command, at } = self.cluster.commands[id];
        self.cluster.commands.remove(id);
        self.apply(cx, command, at);
    }

    /// A command takes effect, unless what it speaks of is gone.
    pub(crate) fn apply(&mut self, cx: &mut Cx<'_, World>, command: Command, issued: Time) {
        self.cluster.note_delay(command, issued, cx.now);
        let effective = match command {
            Command::Scale { replica_set, replicas } => self.scale(cx, replica_set, replicas),
            Command::Release { release } => self.begin_release(cx, release),
            Command::Resize { replica_set, replicas } => self.set_replicas(cx, replica_set, replicas),
            Command::Route { release, traffic } => self.set_traffic(release, traffic),
            Command::Create { replica_set } => self.create_pod(cx, replica_set),
            Command::Bind { pod, node } => self.bind(cx, pod, node),
            Command::AddNodes { pool, count } => self.cluster.order_nodes(cx, pool, count),
            Command::RemoveNode { node } => self.give_back(cx, node),
            Command::Act { action } => {
                let is_done = self.strike(cx, action);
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
