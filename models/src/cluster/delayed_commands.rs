//! Records the commands that the control plane was slow to apply, for example because it had no leader or was
//! overloaded.

use gameday_algorithms::ids::{FaultId, ServiceId};
use gameday_algorithms::place::NodeId;
use sim_core::{SimDuration, Time};

use super::{Cluster, Command, ControlPlane};
use crate::world::World;

/// A command is reported as delayed if it takes at least this much longer than the control plane's configured delay.
/// The value is well above the few seconds that a leader election takes.
const DELAY_MIN: SimDuration = SimDuration::from_secs(30);

/// A command that waited for the control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DelayedCommand {
    /// The command.
    pub command: Command,
    /// The service whose pods or traffic the command changes. `None` for node commands and operator actions.
    pub service: Option<ServiceId>,
    /// If the command deletes a pod, that pod's node.
    pub node: Option<NodeId>,
    /// When a controller or an operator issued the command.
    pub issued: Time,
    /// When the command was applied. `None` if it is still waiting.
    pub applied: Option<Time>,
}

impl Cluster {
    /// Builds the record of a command that has waited from `issued` until `now`. `None` if that is too short to count
    /// as a delay.
    fn delay_of(&self, command: Command, issued: Time, now: Time) -> Option<DelayedCommand> {
        let configured = match self.settings.control_plane {
            ControlPlane::After(delay) => delay,
            ControlPlane::Agreed(_) => SimDuration::ZERO,
        };
        if now.since(issued).saturating_sub(configured) < DELAY_MIN {
            return None;
        }
        let replica_set = match command {
            Command::Scale { replica_set, .. }
            | Command::Create { replica_set }
            | Command::Resize { replica_set, .. } => Some(replica_set),
            Command::Release { release } | Command::Route { release, .. } => Some(self[release].replica_set),
            Command::Bind { pod, .. } | Command::Delete { pod, .. } => self.pod(pod).map(|pod| pod.replica_set),
            Command::AddNodes { .. } | Command::RemoveNode { .. } | Command::Act { .. } | Command::Undo { .. } => None,
        };
        let node =
            if let Command::Delete { pod, .. } = command { self.pod(pod).and_then(|pod| pod.node) } else { None };
        Some(DelayedCommand { command, service: replica_set.map(|id| self[id].service), node, issued, applied: None })
    }

    /// Records a command that is about to be applied, if it was delayed.
    pub(super) fn note_delay(&mut self, command: Command, issued: Time, now: Time) {
        let delayed = self.delay_of(command, issued, now);
        self.delayed.extend(delayed.map(|delayed| DelayedCommand { applied: Some(now), ..delayed }));
    }
}

impl World {
    /// The commands that have waited at least 30 s for the control plane by `now`, including those that still wait.
    pub fn delayed_commands(&self, now: Time) -> Vec<DelayedCommand> {
        let cluster = &self.cluster;
        let commits = cluster.gitops.waiting_commits(false);
        let waiting = cluster.commands.iter().map(|issued| (issued.command, issued.at)).chain(commits);
        let waiting = waiting.filter_map(|(command, at)| cluster.delay_of(command, at, now));
        cluster.delayed.iter().copied().chain(waiting).collect()
    }

    /// The operator actions that wait for the control plane or for a GitOps controller.
    pub fn pending_actions(&self) -> impl Iterator<Item = FaultId> {
        let issued = self.cluster.commands.iter().filter_map(|issued| match issued.command {
            Command::Act { action } => Some(action),
            _ => None,
        });
        issued.chain(self.cluster.gitops.waiting_actions())
    }
}
