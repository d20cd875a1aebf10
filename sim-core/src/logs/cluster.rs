//! The logs of pods, nodes and controllers.

use crate::cause_kind::CauseKind;

/// The pods of a deployment that have no node at the end of the run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Unplaced {
    pub deployment: String,
    pub pods: u32,
    pub why: String,
}

/// An attempt to recover a pod or a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Healing {
    pub t_s: f64,
    pub subject: String,
    pub cause: &'static str,
    pub action: &'static str,
    pub end: HealingEnd,
    pub took_s: f64,
}

/// Whether a [`Healing`] succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealingEnd {
    Succeeded,
    Failed,
    Unfinished,
}

impl HealingEnd {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            HealingEnd::Succeeded => "yes",
            HealingEnd::Failed => "no",
            HealingEnd::Unfinished => "under way",
        }
    }
}

/// A change in the desired replica count of a deployment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Scaling {
    pub t_s: f64,
    pub deployment: String,
    pub from: u32,
    pub to: u32,
    pub reason: &'static str,
}

/// The pods of one deployment on one node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Placement {
    pub node: String,
    pub deployment: String,
    pub pods_at_start: u32,
    pub pods_at_end: u32,
}

/// A period in which a pod of a StatefulSet could not run.
#[derive(Clone, Debug, PartialEq)]
pub struct Stall {
    pub from_s: f64,
    pub until_s: Option<f64>,
    pub pod: String,
    pub reason: CauseKind,
    pub details: String,
}

/// The pods of a service, zone or node. They hold until its next sample.
#[derive(Clone, Debug, PartialEq)]
pub struct PodSample {
    pub t_s: f64,
    pub holder: PodHolder,
    pub name: String,
    /// The zone of a node, if the scenario has zones.
    pub zone: String,
    /// `None` for a service or a zone.
    pub node_state: Option<NodeState>,
    pub pods: PodCounts,
}

/// What a [`PodSample`] describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodHolder {
    Service,
    Zone,
    Node,
}

impl PodHolder {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            PodHolder::Service => "service",
            PodHolder::Zone => "zone",
            PodHolder::Node => "node",
        }
    }
}

/// The actual state of a node, which the control plane may not know yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    Up,
    Cordoned,
    Down,
    Removed,
}

impl NodeState {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            NodeState::Up => "up",
            NodeState::Cordoned => "cordoned",
            NodeState::Down => "down",
            NodeState::Removed => "removed",
        }
    }
}

/// The number of pods in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PodCounts {
    /// The ready pods of the service's first version.
    pub ready: u32,
    /// The ready pods of a version that was released during the run.
    pub updated: u32,
    /// The pods that are starting or fail a probe.
    pub unready: u32,
    pub terminating: u32,
    pub down: u32,
}

impl PodCounts {
    /// The counts in the order of the fields.
    pub const fn by_state(self) -> [u32; 5] {
        [self.ready, self.updated, self.unready, self.terminating, self.down]
    }

    pub fn total(self) -> u32 {
        self.by_state().iter().sum()
    }
}

/// A sample of the state of a Raft member.
#[derive(Clone, Debug, PartialEq)]
pub struct MemberStatus {
    pub t_s: f64,
    pub member: String,
    pub role: MemberRole,
    pub term: u64,
    pub commit: u64,
}

/// The role of a Raft member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberRole {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
    Down,
}

impl MemberRole {
    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            MemberRole::Follower => "follower",
            MemberRole::PreCandidate => "pre-candidate",
            MemberRole::Candidate => "candidate",
            MemberRole::Leader => "leader",
            MemberRole::Down => "down",
        }
    }
}

/// A decision of an autoscaler, a rollout or a Raft group that the report explains.
#[derive(Clone, Debug, PartialEq)]
pub struct ControllerDecision {
    pub from_s: f64,
    pub to_s: f64,
    pub controller: &'static str,
    pub subject: String,
    pub kind: CauseKind,
    pub decision: String,
    /// The settings behind the decision.
    pub settings: String,
}
