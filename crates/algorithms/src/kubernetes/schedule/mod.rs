//! The Kubernetes scheduler: assigns pods to nodes.
//!
//! [`Cluster`] holds the nodes, pod classes and placements. [`Scheduler`] takes pending pods, finds feasible nodes with
//! the [`Filter`]s, ranks them with the [`Score`]s, and preempts if no node is feasible. Strings are resolved when a
//! node or class is registered, so placing a pod needs only integer arithmetic. Scheduling 20,000 pods on 1,000 nodes
//! takes a fraction of a second.
//!
//! Follows kube-scheduler 1.34 with its default profile. Not modelled: limits on attached volumes, dynamic resources,
//! extenders, scheduling gates and multiple profiles.

mod balanced_allocation;
mod cluster;
mod cordoned_nodes;
pub mod defaults;
mod disruption_budgets;
mod filter_chain;
mod image_locality;
mod images;
mod inter_pod_affinity;
mod node;
mod node_affinity;
mod node_labels;
mod node_ports;
mod node_ranking;
mod node_search;
mod plugin;
mod pod_class;
mod pod_class_registration;
mod preemption;
mod queue;
mod resources_fit;
mod scheduler;
mod selector;
mod settings;
mod taint_toleration;
mod taints;
#[cfg(test)]
mod tests;
mod topology_domain_counts;
mod topology_spread;
mod unschedulable_reasons;
mod volumes;

pub use balanced_allocation::NodeResourcesBalancedAllocation;
pub use cluster::Cluster;
pub use cordoned_nodes::NodeUnschedulable;
pub use disruption_budgets::BudgetId;
pub(crate) use disruption_budgets::BudgetsLeft;
pub use filter_chain::FilterChain;
pub use image_locality::ImageLocality;
pub use inter_pod_affinity::InterPodAffinity;
pub use node::{NodeSpec, Placed};
pub use node_affinity::NodeAffinityMatch;
pub use node_ports::NodePorts;
pub use plugin::{Filter, FilterPlugin, Plug, Score, ScorePlugin};
pub use pod_class::{
    ClassId, ClassSpec, InitContainer, Namespaces, NodePolicy, Owner, PodAffinity, PodKey, PodTerm, Requests,
    SpreadConstraint, WhenUnsatisfiable,
};
pub use preemption::{Candidate, Victim, pick_node};
pub use queue::Unplaced;
pub use resources_fit::{FitStrategy, Insufficient, NodeResourcesFit, WeightedResource};
pub use scheduler::{Attempt, Scheduler};
pub use selector::{Labels, NodeAffinity, NodeTerm, Operator, Requirement, Selector};
pub use settings::{DefaultConstraint, DefaultSpread, SchedulerSettings, Ties, WeightedScore};
pub use taint_toleration::TaintToleration;
pub use taints::{Effect, Taint, Toleration};
pub use topology_spread::PodTopologySpread;
pub use unschedulable_reasons::{InsufficientResources, Reason, Rejection, Unfit};
