//! Harm, root causes, advice and gates on systems whose truth is known. The scenarios are in `tests/incidents/`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod advice;
mod causes;
mod confirmation;
mod gates;
mod generated;
mod hanging;
mod harm;
mod intervals;
mod pairwise;
mod search;
mod views;

use crate::support::incidents::{load, path, run};
