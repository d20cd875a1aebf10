//! Tests `advise`, the CI gates and fault search on systems with known root causes. The scenarios are in
//! `tests/incidents/`.
#![expect(clippy::print_stderr, reason = "the measurements are read with --nocapture")]

mod advice;
mod ci_gates;
mod hidden_parts;
mod output;
mod search;

use crate::support::incident_scenarios::{load, path, run};
