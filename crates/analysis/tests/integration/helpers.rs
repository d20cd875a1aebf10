//! Helpers to run a scenario and compare its metrics with expected values.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::harm::Harm;
use sim_core::results::Results;

/// Runs a scenario's text.
pub(crate) fn run(text: String) -> Results {
    let loaded = gameday_analysis::parse(&Source::new("test.ron", text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

pub(crate) fn value(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.figure(kind, subject, name).unwrap_or_else(|| panic!("no {name} of {subject}")).value
}

/// Asserts that `found` is within the relative `tolerance` of `expected`.
pub(crate) fn near(found: f64, expected: f64, tolerance: f64) {
    assert!((found - expected).abs() <= tolerance * expected, "{found} is not {expected}");
}

/// Runs a scenario's text with `overrides`.
pub(crate) fn run_with(text: &str, overrides: &[&str]) -> Results {
    let overrides = Vec::from_iter(overrides.iter().map(|text| (*text).to_owned()));
    run(Source::new("test.ron", text).set_all(&overrides).unwrap().text().to_owned())
}

/// The claims of the causes of the first incident with this harm, from the symptom to the root.
pub(crate) fn causes_of(results: &Results, harm: Harm) -> String {
    let incident = results.troubles.iter().find(|incident| incident.harm() == harm).expect("there is such an incident");
    Vec::from_iter(incident.why.chain.iter().map(|cause| cause.claim.as_str())).join("; ")
}

/// The errors of a scenario's text with one override.
pub(crate) fn errors_with(text: &str, change: &str) -> String {
    let source = Source::new("test.ron", text).set(change).unwrap();
    gameday_analysis::parse(&source, Path::new("")).expect_err("the scenario is invalid").render(false)
}

/// Asserts that two runs have the same metrics of requests and services, and the same injections.
#[track_caller]
pub(crate) fn assert_same(first: &Results, second: &Results) {
    for kind in ["run", "workload", "service"] {
        assert_eq!(Vec::from_iter(first.of_kind(kind)), Vec::from_iter(second.of_kind(kind)));
    }
    let columns = ["begun_s", "ended_s", "victims", "hit"];
    assert_eq!(first.entries("faults", columns), second.entries("faults", columns));
}
