//! What a monitoring system makes of a run: series of samples, Prometheus' rules on them, and who is told of it.
//!
//! ```text
//! scrapes ──▶ series::Store ──▶ rules::Rules::tick ──▶ alertmanager::Alertmanager ──▶ who is told
//!                                   ▲
//!                 a user's file, or slo::Objective::rules
//! ```
//!
//! Pure: no files, no printing, no clock. Everything is told the time.

pub mod alertmanager;
pub mod anomaly;
pub mod logs;
pub mod matcher;
pub mod promql;
pub mod rules;
pub mod sampling;
pub mod series;
pub mod slo;
mod template;
pub mod trace_context;
pub mod watch;

/// A hash of the sources of this crate that affect simulation results.
#[doc(hidden)]
pub const SOURCE_HASH: &str = env!("SOURCE_HASH");
