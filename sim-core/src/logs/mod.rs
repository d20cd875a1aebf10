//! The event logs of one replication, as plain data. Times are in simulated seconds.
//!
//! A field that is a `&'static str` holds the label of a variant that the models define, such as a release's phase.

mod alerts;
mod calls;
mod chaos;
mod cluster;
mod releases;

pub use alerts::{AlertEpisode, MonitoringFlaw, Page};
pub use calls::{CallEdge, ComponentUse, FirstCause, FunnelStep, Health, HealthPeriod};
pub use chaos::{Action, Injection, JournalEntry, JournalEvent, Partition};
pub use cluster::{
    ControllerDecision, Healing, HealingEnd, MemberRole, MemberStatus, NodeState, Placement, PodCounts, PodHolder,
    PodSample, Scaling, Stall, Unplaced,
};
pub use releases::{GitOpsRevert, Push, ReleaseEvent};

use crate::alert::AlertRule;

/// Every event log of one replication. A log is empty if the scenario has nothing that it describes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Logs {
    pub faults: Vec<Injection>,
    pub actions: Vec<Action>,
    pub journal: Vec<JournalEntry>,
    pub partitions: Vec<Partition>,
    pub unplaced: Vec<Unplaced>,
    pub healing: Vec<Healing>,
    pub scaling: Vec<Scaling>,
    pub placement: Vec<Placement>,
    pub stalls: Vec<Stall>,
    pub pod_states: Vec<PodSample>,
    pub members: Vec<MemberStatus>,
    pub decisions: Vec<ControllerDecision>,
    pub releases: Vec<ReleaseEvent>,
    pub pushes: Vec<Push>,
    pub gitops: Vec<GitOpsRevert>,
    pub call_graph: Vec<CallEdge>,
    pub component_uses: Vec<ComponentUse>,
    pub funnel: Vec<FunnelStep>,
    pub health: Vec<HealthPeriod>,
    /// Most frequent first.
    pub causes: Vec<FirstCause>,
    pub alerts: Vec<AlertEpisode>,
    pub pages: Vec<Page>,
    /// Every alerting rule with its outcome, in the order of the rule files.
    pub alert_rules: Vec<AlertRule>,
    pub monitoring_flaws: Vec<MonitoringFlaw>,
}
