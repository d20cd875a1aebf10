//! Kubernetes: the API server, pods, nodes, the scheduler and the autoscalers.
//!
//! These modules only decide. `models::cluster` applies their decisions to the simulation.

pub mod amount;
pub mod api;
pub mod cluster_autoscaler;
pub mod node;
pub mod pod;
pub mod scale;
pub mod schedule;
pub mod self_healing;
pub mod stateful;
