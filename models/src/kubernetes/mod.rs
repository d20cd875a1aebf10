//! Kubernetes: the API server, pods, nodes, the scheduler and the autoscalers.
//!
//! `cluster` applies decisions to the simulation. The other modules are pure state machines.

pub mod amount;
pub mod api;
pub mod cluster;
pub mod cluster_autoscaler;
pub mod node;
pub mod pod;
pub mod scale;
pub mod schedule;
pub mod self_healing;
pub mod stateful;
