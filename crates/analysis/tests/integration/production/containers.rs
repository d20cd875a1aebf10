//! Tests pods with sidecars and init containers.

mod autoscaling;
mod lifecycle;
mod proxies;
mod validation;

use sim_core::results::Results;

use crate::support::fixtures::containers::{assert_cause, assert_near, load, metric, run, scenario};

/// Builds a scenario's `faults` field, which injects the fault `what` into `target` at each time in `seconds`.
fn faults(what: &str, target: &str, seconds: &[u32]) -> String {
    let fault = |at: &u32| format!(r#"(name: "at {at}", what: {what}, target: ({target}), when: At("{at}s"))"#);
    format!("faults: [{}],", seconds.iter().map(fault).collect::<Vec<_>>().join(", "))
}

fn failed(results: &Results) -> f64 {
    metric(results, "workload", "users", "failed")
}

fn restarts(results: &Results, container: &str) -> f64 {
    metric(results, "service", "api", &format!("containers.{container}.restarts"))
}
