//! Tests queues and streams under faults, and the behaviour of specific broker products.

mod canaries;
mod delivery_rules;
mod network;

use sim_core::results::Results;

/// The value of a metric.
#[track_caller]
fn value(results: &Results, subject: &str, name: &str) -> f64 {
    let found = results.figures.iter().find(|result| result.metric.subject == subject && result.metric.name == name);
    found.unwrap_or_else(|| panic!("{}: no {name} of {subject}", results.scenario)).value
}

#[track_caller]
fn assert_between(value: f64, low: f64, high: f64) {
    assert!((low..=high).contains(&value), "{value} is not between {low} and {high}");
}
