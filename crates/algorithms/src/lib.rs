//! Load balancers, call policies, Kubernetes controllers, rollout strategies and Raft as pure state machines.
//!
//! An algorithm takes the simulated time and an input, and returns a decision. It never sees the simulated world, so
//! its tests need no simulation. The `models` crate applies the decisions.
//!
//! This crate is internal to gameday. Programs use it through `models`, which re-exports its modules.

pub mod balance;
pub mod connection;
mod delivery;
pub mod ids;
mod kubernetes;
pub mod metric_spec;
pub mod nemesis;
pub mod network;
pub mod outcome;
pub mod place;
pub mod plugin;
pub mod policy;
pub mod queue_order;
pub mod raft;
pub mod script;
pub mod support;
#[cfg(test)]
mod test_settings;
pub mod traffic;

// The source folders group the modules by topic. Re-export the modules here, so that the folders do not appear in
// public paths.
pub use delivery::{gitops, rollout};
pub use kubernetes::{amount, api, cluster_autoscaler, node, pod, scale, schedule, self_healing, stateful};
pub use support::slots;
