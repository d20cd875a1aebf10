//! Fault search: tries fault schedules on a scenario until one violates a goal, then shrinks that schedule.
//!
//! ```text
//! goal, faults ──▶ subject ──▶ hunt ──▶ witness
//! ```
//!
//! Each run depends only on the text of a scenario and a replication number. A finding is one of those texts, so
//! `gameday run` reproduces it. [`sim_core::search`] chooses the next schedule.
//!
//! # Entry points
//!
//! - [`Subject::read`] loads a scenario and its goals.
//! - [`hunt()`] searches within [`Limits`] and returns an [`Outcome`].
//! - [`testimony`] traces the first request that a [`Finding`] affected.
//!
//! # Example
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//!
//! use search::{Limits, Subject, hunt};
//!
//! let overrides = ["duration=20s", "warm_up=0s"].map(String::from);
//! let mut subject = Subject::read("hello", &overrides, &["error_rate < 1%".to_owned()]).unwrap();
//! let limits = Limits { runs: 6, stop: &AtomicBool::new(false), store: &(), progress: &(), found: &|_| {} };
//! let outcome = hunt(&mut subject, &[], &limits).unwrap();
//! assert!(outcome.runs <= 6);
//! for fault in outcome.finding.iter().flat_map(|finding| &finding.schedule) {
//!     println!("{}", fault.written());
//! }
//! ```

mod faults;
mod goal;
mod hunt;
mod states;
mod subject;
mod trial;
mod witness;

pub use faults::ScheduledFault;
pub use goal::{Goal, Measured};
pub use hunt::{Finding, Limits, Missed, Outcome, hunt};
pub use subject::Subject;
pub use witness::{CounterexampleTrace, testimony};

#[doc(hidden)]
#[deprecated(note = "renamed to `ScheduledFault`")]
pub use self::ScheduledFault as Blow;

#[doc(hidden)]
#[deprecated(note = "renamed to `CounterexampleTrace`")]
pub use self::CounterexampleTrace as Testimony;
