//! Capacity planning: the highest load at which a scenario's checks pass, and the cheapest sizes for a target load.
//!
//! ```text
//! capacity_settings ──▶ system_under_test (load_scaling, capacity_loss)
//!     ──▶ load_limit_search
//!     ──▶ load_limit_range, bottleneck, overload_recovery, sizing, guess_sensitivity ──▶ capacity_analysis
//! ```
//!
//! Each load and size is a [trial](gameday_studies::trials).
//!
//! # Example
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use gameday_capacity::Question;
//! use gameday_studies::driver::Driver;
//!
//! let mut question = Question::read("hello", &["duration=3min".to_owned()]).unwrap();
//! question.replications = Some(2);
//! let capacity = question.answer(Driver::new(&(), &(), &AtomicBool::new(false))).unwrap();
//! assert!(capacity.max_rate.is_some());
//! ```

mod bottleneck;
mod capacity_analysis;
mod capacity_loss;
mod capacity_settings;
mod guess_sensitivity;
mod load_limit_range;
mod load_limit_search;
mod load_scaling;
mod next_load_limit;
mod overload_recovery;
mod results;
mod sizing;
mod system_under_test;
pub mod text;

pub use capacity_settings::{Question, Survive, Target};
pub use results::{
    Bottleneck, Capacity, Change, Cost, CurvePoint, GuessEffect, Guesses, Recommended, Recovery, Sizing, Status,
    UtilisationBound, WidestUnknown,
};
