//! Error detail for policies, and the diagnosis of connection problems.

mod causes;
mod recorded;
mod statuses;

use sim_core::results::Results;

fn metric(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).unwrap_or_else(|| panic!("{subject}.{name} is missing")).value
}
