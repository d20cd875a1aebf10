//! Helpers to run a scenario and compare its metrics with expected values.

use std::path::Path;

use gameday_spec::text::Source;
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
