//! Tests incident detection and root-cause analysis on scenarios whose true causes are known. They are in
//! `tests/incidents/`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod causes;
mod generated_systems;
mod hanging_requests;
mod harm;
mod intervals;
mod large_reports;
mod pairwise_combinations;

use crate::support::incidents::{load, path, run};
