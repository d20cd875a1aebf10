//! Builds a simulated world from a scenario, runs its event loop and records what happens.
//!
//! [`assemble`] builds the world and [`event_loop`] runs it. The world reports what happens to its observers as `Fact`
//! values. [`measure`] counts those facts, and [`monitor`] is the simulated Prometheus. The other observers record data
//! for exports and for `gameday play`. `gameday-analysis` interprets the recordings.
//!
//! This crate is internal to gameday. Programs use it through `gameday` or `scenarios`.

pub mod access_log;
pub mod added_fault;
pub mod alerting;
pub mod assemble;
pub mod counters;
pub mod downtime_meter;
pub mod event_loop;
pub mod live_metrics;
pub mod measure;
pub mod monitor;
pub mod spans;
pub mod telemetry;
pub mod topology;
