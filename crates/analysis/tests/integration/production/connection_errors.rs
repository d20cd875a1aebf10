//! Tests how policies react to error statuses, and how connection problems are diagnosed.

mod causes;
mod real_measurements;
mod statuses;

use sim_core::results::Results;

fn metric(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).unwrap_or_else(|| panic!("{subject}.{name} is missing")).value
}
