//! Runs scripted strategies, which are written in [Rhai](https://rhai.rs). See docs/guides/scripts.md.
//!
//! [`compile`] checks a script and returns the [`Program`] that builds its strategy. A script is a list of statements
//! whose last value is its decision. It gets its inputs as variables, and keeps what it puts into the map `state`.
//!
//! A script that fails during a run has no decision to return, and no result of that run may be used. The run
//! therefore unwinds with a [`Failure`], which [`Failure::catch`] turns into an error.

mod autoscaler;
mod balancer;
mod canary_check;
mod compilation;
mod engine;
mod lint;
mod nemesis;
mod queue_order;
mod retry;
mod return_value_check;
mod running_script;
mod runtime_error;
mod strict_comparisons;

#[cfg(doc)]
use models::script::Program;

pub use self::compilation::{Text, compile};
pub use self::runtime_error::Failure;
