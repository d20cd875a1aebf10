#![doc = include_str!("../README.md")]
//!
//! This crate is internal to gameday.

mod allocation;
mod baseline;
mod batch;
mod calendar;
mod causes;
mod data_loss;
mod drift;
mod durations;
mod episode;
mod estimator;
mod failure_process;
mod lasting_harm;
mod ledger;
mod omissions;
mod period_risk;
mod quotas;
mod replay;
mod settling;
mod strata;
mod system;
mod tails;
mod timeline;
mod timetable;
mod tour;
mod unsampled;
mod whole_period;

pub use allocation::Effort;
pub use calendar::mean_rates;
pub use causes::{Cause, Unrecovered};
pub use data_loss::Frequency;
pub use estimator::{Estimate, Session, estimate};
pub use gameday_engine::downtime_meter::Indicator;
pub use ledger::Unavailability;
pub use omissions::Omission;
pub use replay::{PlainRun, Replay, plain_run};
pub use strata::Stratum;
pub use system::{Measure, Question, write_rate};
pub use timeline::{Defect, Halt};

const fn minutes(count: u64) -> sim_core::SimDuration {
    sim_core::SimDuration::from_secs(60 * count)
}
