//! Fault search: tries fault schedules on a scenario until one violates a goal, then shrinks that schedule.
//!
//! ```text
//! goal, schedule_space ──▶ searched_scenario ──▶ explore ──▶ counterexample
//! ```
//!
//! Each run depends only on overrides of the scenario and a replication number. A finding is saved as a scenario file
//! with those overrides applied, so `gameday run` reproduces it. [`sim_core::search`] chooses the next schedule.
//!
//! # Entry points
//!
//! - [`SearchedScenario::read`] loads a scenario and its goals.
//! - [`explore()`] searches within [`Limits`], and returns an [`Outcome`] and the [`Scope`] of what was tested.
//! - [`trace_counterexample`] traces the first request that a [`Finding`] affected.
//!
//! # Example
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use gameday_studies::driver::Driver;
//! use search::{Limits, SearchedScenario, Strategy, explore};
//!
//! let overrides = ["duration=20s", "warm_up=0s"].map(String::from);
//! let mut subject = SearchedScenario::read("hello", &overrides, &["error_rate < 1%".to_owned()]).unwrap();
//! let stop = AtomicBool::new(false);
//! let limits = Limits { runs: 6, driver: Driver::new(&(), &(), &stop), found: &|_| {} };
//! let (outcome, _) = explore(&mut subject, &[], &limits, Strategy::default()).unwrap();
//! assert!(outcome.runs <= 6);
//! for fault in outcome.finding.iter().flat_map(|finding| &finding.schedule) {
//!     println!("{}", fault.written());
//! }
//! ```

mod counterexample;
mod explore;
mod fault;
mod fault_validation;
mod goal;
mod incident_goals;
mod outcome;
mod run_comparison;
mod run_record;
mod schedule_space;
mod searched_scenario;
mod state_coverage;
mod surviving_replicas;
mod tested_scope;
pub mod text;

pub use counterexample::{CounterexampleTrace, trace_counterexample};
pub use explore::{Limits, Strategy, explore};
pub use fault::ScheduledFault;
pub use goal::{Goal, Measured};
pub use incident_goals::Incident;
pub use outcome::{Finding, Missed, Outcome};
pub use searched_scenario::SearchedScenario;
pub use tested_scope::{Scope, Untested};
