//! Imports third-party configuration, and inspects or runs the scenario.

mod alerts;
mod applications;
mod calls;
mod compose;
mod compose_mistakes;
mod connection_settings;
mod containers;
mod field_coverage;
mod kubernetes;
mod nginx;
mod routing;
mod stateful_sets;
mod support;
