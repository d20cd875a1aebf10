//! Loads and runs the scenarios in `tests/incidents/`.

use gameday_loader::Loaded;
use sim_core::results::Results;

/// The path of a file in `tests/incidents/`.
pub fn path(file: &str) -> String {
    let path = super::repository().join("tests/incidents").join(file);
    path.to_str().expect("the path is UTF-8").to_owned()
}

/// Loads `tests/incidents/NAME.ron` with overrides.
pub fn load(name: &str, overrides: &[&str]) -> Loaded {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let loaded = gameday_analysis::load(&path(&format!("{name}.ron")), &overrides);
    loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false)))
}

/// The results of `tests/incidents/NAME.ron` with overrides. Tests that need the same run share it.
pub fn run(name: &str, overrides: &[&str]) -> Results {
    super::run_shared(&load(name, overrides))
}

/// Returns the description of every cause in the causal chains of all incidents, one per line.
pub fn causes(results: &Results) -> String {
    let claims = results.troubles.iter().flat_map(|incident| &incident.why.chain).map(|cause| cause.claim.as_str());
    claims.collect::<Vec<_>>().join("\n")
}
