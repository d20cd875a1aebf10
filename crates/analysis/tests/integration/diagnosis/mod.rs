//! Tests incident detection and root-cause analysis on scenarios whose true causes are known. They are in
//! `tests/incidents/`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod causes;
mod generated;
mod hanging;
mod harm;
mod intervals;
mod large_reports;
mod pairwise;

use crate::support::incidents::{load, path, run};
