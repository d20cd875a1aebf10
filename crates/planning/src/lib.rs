//! Capacity planning: the highest load at which a scenario's checks pass, and the cheapest sizes for a target load.
//! [`review`] compares two versions of a system, and [`Assumptions`] carry measurements from one import to the next.
//!
//! ```text
//! capacity_settings ──▶ system_under_test (load_scaling, capacity_loss)
//!     ──▶ load_limit_search (variant_runner, variant_results)
//!     ──▶ load_limit_range, bottleneck, overload_recovery, sizing, guess_sensitivity ──▶ capacity_analysis
//! ```
//!
//! A trial is the scenario with some overrides, run and judged as `gameday run --reps N` would. All trials have the same
//! seed, so they see the same requests. They are kept in the [store](gameday_experiments::study::Store) of a study, so the work can
//! be resumed and shared between processes.
//!
//! # Example
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use planning::{Question, Runner};
//!
//! let mut question = Question::read("hello", &["duration=3min".to_owned()]).unwrap();
//! question.replications = Some(2);
//! let capacity = question.answer(&Runner::new(&(), &(), &AtomicBool::new(false))).unwrap();
//! assert!(capacity.max_rate.is_some());
//! ```

mod assumptions;
mod bottleneck;
mod capacity_analysis;
mod capacity_loss;
mod capacity_settings;
mod guess_sensitivity;
mod guessed_values;
mod load_limit_range;
mod load_limit_search;
mod load_scaling;
mod next_load_limit;
mod overload_recovery;
mod results;
pub mod review;
mod sizing;
mod system_under_test;
mod variant_results;
mod variant_runner;

pub use assumptions::{Assumed, Assumptions};
pub use capacity_settings::{Question, Survive, Target};
pub use results::{
    Bottleneck, Capacity, Change, CheckValue, Cost, CurvePoint, GuessEffect, Guesses, Recommended, Recovery, Sizing,
    Status, UtilisationBound, WidestUnknown,
};
pub use variant_runner::{Error, Runner};
