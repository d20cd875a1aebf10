//! Turns simulation results into reports: terminal text, HTML, charts, CSV, and formats for CI and monitoring tools.
//!
//! Every function is a pure function of [`Results`](sim_core::results::Results) (one scenario) or
//! [`StudyResults`](sim_core::study::StudyResults) (a sweep or comparison). The crate reads no files or clock and
//! prints nothing, so the same results always produce the same bytes. It does not depend on the models: the name and
//! unit of a metric (`latency.p99`, `failed.timeout`) decide how it is shown.
//!
//! | Output | One scenario | Sweep or comparison |
//! |---|---|---|
//! | Terminal text | [`terminal::brief()`], [`terminal::summary`] | [`terminal::study()`] |
//! | Self-contained HTML page | [`html::report`] | [`html::study()`] |
//! | Charts, as SVG or [`png()`] | [`plots`] | [`study_plots`] |
//! | CSV | [`csv::summary`], [`csv::all_series`] | [`csv::study()`] |
//! | CI | [`junit::text`], [`markdown::summary`], [`snapshot`] | [`describe_regression`] |
//! | Telemetry | [`openmetrics`], [`trace`], [`access_log`] | |
//!
//! The `parquet` feature adds Parquet export.
//!
//! # Example
//!
//! Results normally come from a simulation. These are built directly, to keep the example self-contained.
//!
//! ```
//! use sim_core::metric_value::MetricValue;
//! use sim_core::metric;
//! use sim_core::results::Results;
//!
//! let value = |name, unit, value| MetricValue::new("workload", "users", name, unit, value);
//! let results = Results {
//!     scenario: "checkout".to_owned(),
//!     description: String::new(),
//!     seed: 1,
//!     replications: 1,
//!     digest: 7,
//!     events: 24_000,
//!     requests: 6_000,
//!     simulated_seconds: 60.0,
//!     warm_up_seconds: 0.0,
//!     figures: vec![
//!         value(metric::REQUESTS, "requests", 6_000.0),
//!         value(metric::OK_SHARE, "%", 100.0),
//!         value(metric::LATENCY_P99, "ms", 42.0),
//!     ],
//!     limit_s: 1.0,
//!     ..Results::default()
//! };
//!
//! let summary = reports::terminal::summary(&results, 100, false);
//! assert!(summary.starts_with("checkout: NO INCIDENTS"));
//! assert!(summary.contains("REQUESTS  6,000 (100 req/s), none failed"));
//! assert!(reports::csv::summary(&results).contains("workload,users,latency.p99,42,,,ms"));
//! ```

pub mod access_log;
pub mod answer;
pub mod availability;
pub mod capacity;
mod check_descriptions;
mod cluster_lookup;
pub mod csv;
pub mod exposition;
mod failed_request_latency;
pub mod finding;
mod format;
pub mod format1;
pub mod grafana;
pub mod html;
mod journeys;
pub mod junit;
pub mod markdown;
mod metrics_by_subject;
pub mod openmetrics;
pub mod otlp;
#[cfg(feature = "parquet")]
pub mod parquet;
pub mod plot;
mod pod_states;
pub mod ranking;
mod release_lookup;
pub mod review;
pub mod shell_words;
pub mod snapshot;
mod study_text;
pub mod suite;
mod summary;
pub mod tables;
pub mod terminal;
pub mod text_table;
pub mod trace;
pub mod verdict;
pub mod verification;
mod worst_incident_summary;

#[cfg(test)]
mod run_fixtures;
#[cfg(test)]
mod study_fixtures;

pub use plot::{Plot, RunCharts, plots, png, study_plots};
pub use study_text::{Constraint, configuration_label, describe_regression};
pub use summary::trigger::describe_trigger;
pub use worst_incident_summary::describe_worst_incident;
