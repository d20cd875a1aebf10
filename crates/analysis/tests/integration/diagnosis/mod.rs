//! Tests incident detection and root-cause analysis on scenarios whose true causes are known. They are in
//! `tests/incidents/`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod causes;
mod confidence_intervals;
mod controllers;
mod generated_systems;
mod hanging_requests;
mod large_reports;
mod non_request_harm;
mod policy_and_component_pairs;
mod random_victims;
mod sampling;
mod stuck_messages;

use crate::support::incident_scenarios::{load, path, run};
