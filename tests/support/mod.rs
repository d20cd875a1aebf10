//! The library's scenarios, and how tests run them.

pub(crate) mod browser;
mod glimpses;
pub(crate) mod scratch;
mod skip;

use std::path::PathBuf;

use scenarios::Loaded;
use sim_core::results::Results;

pub(crate) use glimpses::GLIMPSES;

/// Reports that the current test, or the rest of it, does not run. Panics under `CI` unless the reason is allowed.
pub(crate) fn skip(reason: &str) {
    skip::report(std::thread::current().name().unwrap_or("a test"), reason).unwrap();
}

/// The folder of the library.
pub(crate) fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("scenarios")
}

/// Loads a scenario of the library with overrides; panics with the diagnostics if that fails.
pub(crate) fn load(name: &str, overrides: &[&str]) -> Loaded {
    let path = folder().join(format!("{name}.ron"));
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let loaded = scenarios::load(path.to_str().expect("a path in text"), &overrides);
    loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false)))
}

/// Runs a scenario of the library with overrides, on the current threads.
pub(crate) fn run(name: &str, overrides: &[&str]) -> Results {
    let loaded = load(name, overrides);
    scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}
