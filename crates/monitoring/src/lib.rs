//! Models a monitoring stack in simulated time: Prometheus, Alertmanager, trace sampling and log shipping.
//!
//! ```text
//! scrapes ──▶ series::Store ──▶ rules::Rules::tick ──▶ alertmanager::Alertmanager ──▶ notifications
//!                                   ▲
//!                 a rule file, or slo::Objective::rules
//! ```
//!
//! [`watch::Watch`] connects these stages. [`promql::Query`] evaluates one expression, [`anomaly`] has the anomaly
//! detectors, and [`sampling`] and [`logs`] model the loss of traces and log lines.
//!
//! The crate does no I/O and reads no clock: callers pass the time. See `docs/guides/alert-testing.md` for usage and
//! `docs/reference/monitoring.md` for what is not modelled.
//!
//! # Example
//!
//! ```
//! use monitoring::promql::{Query, Settings};
//! use monitoring::series::Store;
//! use sim_core::Time;
//!
//! let mut store = Store::default();
//! let up = store.series("up", &[("job", "shop")]);
//! store.append(up, Time::ZERO, 0.0);
//!
//! let down = Query::parse("up == 0").unwrap().evaluate(&mut store, &Settings::default(), Time::ZERO).unwrap();
//! assert_eq!(store.label_strings(&down[0].labels)["job"], "shop");
//! ```

mod alert_template;
pub mod alertmanager;
pub mod anomaly;
pub mod limits;
pub mod logs;
pub mod matcher;
pub mod memo;
pub mod promql;
pub mod rules;
pub mod sampling;
pub mod series;
pub mod slo;
#[cfg(test)]
mod tests;
pub mod trace_context;
pub mod watch;
