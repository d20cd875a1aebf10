//! Tests that every library scenario runs, accounts for all requests and shows the effect that it describes. This
//! module also tests small cluster scenarios.
//!
//! A test uses the whole scenario, or a shortened one if that would take minutes in an unoptimised build. The snapshots
//! in snapshots/ record the shortened runs that tests/support defines. After an intended change, update them with
//! `INSTA_UPDATE=always cargo test --release -p scenarios library`.

mod alerts;
mod black_friday;
mod candidate_changes;
mod chaos;
mod clients;
mod cluster;
mod connection_pools;
mod consensus;
mod data_consistency;
mod every_file;
mod incidents;
mod infrastructure_failures;
mod mechanisms;
mod metrics;
mod model_comparisons;
mod operator_actions;
mod public_outages;
mod queues;
mod releases;
mod requests;
mod resilience;
mod scaling;
mod serving;
