//! Experiments that run many variants of a scenario.
//!
//! - [`driver`] runs and caches the replications that the others ask for.
//! - [`study`] runs sweeps, paired comparisons and the search for mitigations.
//! - [`confirm`] tests the trigger of each incident by running again without it.
//! - [`scorecard`] tests a system against resilience principles, and [`task`] scores the solution of an exercise.
//! - [`trials`] runs and judges the variants that `capacity`, `review` and `audit` ask for, one by one.
//!
//! This crate is internal to gameday. Programs use it through `gameday` or `scenarios`.

pub mod confirm;
pub mod drills;
pub mod driver;
pub mod paired;
pub mod scorecard;
pub mod study;
pub mod task;
pub mod trials;
