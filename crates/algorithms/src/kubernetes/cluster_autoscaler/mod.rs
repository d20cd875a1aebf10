//! The Kubernetes cluster autoscaler: adds nodes for pending pods and removes unneeded nodes.
//!
//! [`ClusterAutoscaler::step`] takes the current state and returns the actions to perform. It decides where a pod would
//! fit by running the scheduler's filters on copies of the [`Cluster`](crate::kubernetes::schedule::Cluster).
//!
//! Follows cluster autoscaler 1.31, except that `scale_down_eligibility` follows 1.35. Not modelled: accelerators,
//! balancing similar node groups, and pods whose local storage blocks scale-down.

mod autoscaler;
mod expander;
mod node_estimator;
mod node_removal;
mod pending_pods;
mod scale_down_eligibility;
mod settings;
mod state_and_actions;
#[cfg(test)]
mod tests;
mod unneeded_nodes;
mod utilization;

pub use autoscaler::{ClusterAutoscaler, UNREMOVABLE_RECHECK_TIME};
pub use expander::{Expand, Expander, LeastNodes, LeastWaste, MostPods, Offer, Price, Random};
pub use node_estimator::{Estimate, PodGroup, estimate};
pub use scale_down_eligibility::{Ineligible, eligible};
pub use settings::ClusterAutoscalerSettings;
pub use state_and_actions::Zones;
pub use state_and_actions::{Action, NodeView, Pool, PoolId, Starting, View};
pub use unneeded_nodes::{PoolSize, Removable, Unneeded};
pub use utilization::LONG_TERMINATING_EXTRA;
pub use utilization::{Utilization, utilization};
