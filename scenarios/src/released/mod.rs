//! The released functions and types that take a scenario. Each converts it, and calls its internal namesake, which has
//! the documentation. [`gameday_algorithms::released`] explains the conversion.
#![allow(clippy::disallowed_types, reason = "this module converts the released types")]
#![allow(missing_docs, reason = "these items are hidden, and their internal namesakes are documented")]

pub(crate) mod loading;
pub(crate) mod observers;
pub(crate) mod running;
pub mod study;
pub mod task;
