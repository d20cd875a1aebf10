//! Pods with sidecars and init containers.

mod autoscaling;
mod imports;
mod lifecycle;
mod proxies;
mod validation;

use std::path::Path;

use language::Loaded;
use language::text::Source;
use sim_core::results::Results;

use crate::support;

/// A scenario of two minutes in which 10 req/s reach the service `api`. It has the fields `service`, and the scenario
/// also has the fields `rest`.
fn scenario(service: &str, rest: &str) -> String {
    format!(
        r#"Scenario(name: "Containers", duration: "2min", sample_every: "1s",
            services: {{
                "api": ({service}, endpoints: {{ "get": [Work("10ms")] }}),
                "db": (endpoints: {{ "query": [Work("1ms")] }}),
            }},
            workloads: {{ "users": (to: "api/get", rate: "10/s", arrivals: Deterministic()) }},
            expect: [(slo: "users", good: "99.9%", within: "1s")],
            {rest})"#
    )
}

fn load(text: &str) -> Loaded {
    gameday_analysis::parse(&Source::new("containers", text), Path::new(".")).unwrap_or_else(|error| panic!("{error}"))
}

fn run(text: &str) -> Results {
    support::simulate(&load(text))
}

/// The field `faults`, with one fault at each of these times.
fn faults(what: &str, target: &str, seconds: &[u32]) -> String {
    let fault = |at: &u32| format!(r#"(name: "at {at}", what: {what}, target: ({target}), when: At("{at}s"))"#);
    format!("faults: [{}],", seconds.iter().map(fault).collect::<Vec<_>>().join(", "))
}

fn metric(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).unwrap_or_else(|| panic!("{subject}.{name} is missing")).value
}

fn failed(results: &Results) -> f64 {
    metric(results, "workload", "users", "failed")
}

fn restarts(results: &Results, container: &str) -> f64 {
    metric(results, "service", "api", &format!("containers.{container}.restarts"))
}

#[track_caller]
fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found - expected).abs() <= tolerance, "expected {expected}, found {found}");
}

/// Asserts that the causal chain of the worst incident has a claim with these words.
#[track_caller]
fn assert_cause(results: &Results, words: &str) {
    let chain = &results.troubles.first().expect("there is an incident").why.chain;
    let claims: Vec<&str> = chain.iter().map(|cause| cause.claim.as_str()).collect();
    assert!(claims.iter().any(|claim| claim.contains(words)), "{words:?} is not in {claims:?}");
}
