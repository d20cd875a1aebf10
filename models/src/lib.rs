//! The parts of a distributed system as plain state machines, and the world that joins them.
//!
//! No files, no wall clocks, no metrics, no plots: models are told the time and answer with effects.

pub mod balance;
pub mod chaos;
pub mod check;
pub mod component;
pub mod council;
mod delivery;
mod ids;
mod kubernetes;
pub mod network;
pub mod outcome;
pub mod place;
pub mod policy;
pub mod raft;
pub mod reading;
pub mod requests;
pub mod service;
mod support;
pub mod traffic;
pub mod world;

// Folders group the modules by subject. The public paths are flat.
pub use delivery::{pipeline, rollout};
pub use kubernetes::{amount, api, cluster, cluster_autoscaler, incident, node, pod, scale, schedule};
pub use support::slots;

/// A hash of the sources of this crate that affect simulation results.
#[doc(hidden)]
pub const SOURCE_HASH: &str = env!("SOURCE_HASH");
