//! Tests that every library scenario runs, accounts for all requests and shows the effect that it describes. This
//! module also tests small cluster scenarios.
//!
//! A test uses the whole scenario, or a shortened one if that would take minutes in an unoptimised build. The snapshots
//! in snapshots/ record the shortened runs that tests/support defines. After an intended change, update them with
//! `INSTA_UPDATE=always cargo test --release -p scenarios library`.

mod advised_fixes;
mod alerts;
mod black_friday;
mod call_policies;
mod chaos;
mod cluster;
mod connection_pools;
mod consensus;
mod data_consistency;
mod every_file;
mod incidents;
mod infrastructure_failures;
mod llm_serving;
mod model_comparisons;
mod operator_actions;
mod persistent_clients;
mod public_outages;
mod queueing_and_balancing;
mod releases;
mod result_helpers;
mod scaling;
mod stream_consumers;
mod with_and_without_mechanism;
