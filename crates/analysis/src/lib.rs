//! Runs the replications of one scenario, and derives its metrics, checks, incidents and root causes.
//!
//! [`load`] reads a scenario, and [`run::run`] turns it into results. [`metrics`] interprets what the engine recorded,
//! and [`assessment`] decides the verdict.
//!
//! This crate is internal to gameday. Programs use it through `gameday` or `scenarios`.

pub mod assessment;
pub mod availability;
pub mod behaviour;
pub mod built_in;
mod calm;
pub mod cell;
pub mod derived_metrics;
pub mod diagnosis;
pub mod incidents;
pub mod metrics;
mod progress;
mod prometheus_series;
pub mod record;
pub mod report;
pub mod run;
pub mod safeguards;
mod scenario_loading;
mod scenario_template;
pub mod simulation;

pub use progress::Progress;
pub use prometheus_series::scraped_series;
pub use scenario_loading::{
    check_combinations, explain, folder_of, known_metrics, load, load_from, parse, warnings, warnings_of,
};
pub use scenario_template::Template;
