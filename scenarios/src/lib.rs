//! The scenario library, and the functions that list, load and run a scenario.
//!
//! Most programs need only the `gameday` crate. This one is for programs that read a scenario's settings, or that change
//! the simulated world before it runs, as `examples/custom_balancer.rs` does.
//!
//! # Example
//!
//! ```
//! use std::path::Path;
//! use std::sync::atomic::AtomicBool;
//!
//! use scenarios::text::Source;
//!
//! let text = r#"Scenario(
//!     name: "example", duration: "10s",
//!     services: { "web": (replicas: 2, endpoints: { "page": [Work("1ms")] }) },
//!     workloads: { "users": (to: "web/page", rate: "50/s") },
//!     expect: [(metric: "error_rate", below: "1%")],
//! )"#;
//! let loaded = scenarios::parse(&Source::new("example.ron", text), Path::new("")).unwrap();
//! let run = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &AtomicBool::new(false));
//! assert_eq!(run.results.checks[0].value, Some(0.0));
//! ```

use std::path::Path;

pub use gameday_analysis::{built_in, load, parse};
use gameday_loader::text::Source;
pub use gameday_loader::{Loaded, inputs, outages, schema, text};
use sim_core::order::Order;

/// Runs a loaded scenario.
pub mod run {
    pub use gameday_analysis::run::{run, run_with};
}

/// The path and description of each scenario file in `folder`. Empty if the folder cannot be read.
pub fn library(folder: &Path) -> Vec<(String, String)> {
    let about = |file: &str| gameday_loader::description(&Source::read(file)?);
    files(folder, |file| about(file).map_err(|mistake| mistake.message))
}

/// The name and description of each built-in public outage.
pub fn public_outages() -> Vec<(String, String)> {
    described(outages::OUTAGES)
}

/// The name and description of each of the [`built_in::SCENARIOS`].
pub fn built_in_library() -> Vec<(String, String)> {
    described(built_in::SCENARIOS)
}

/// The name and description of each built-in study.
pub fn built_in_studies() -> Vec<(String, String)> {
    described(&built_in::studies())
}

fn described(scenarios: &[(&str, &str)]) -> Vec<(String, String)> {
    // Parse only the file's outline to find the description. That is much faster than deserialising each scenario.
    let description = |text: &str| ron::from_str(&text[text::Outline::parse(text).ok()?.span("description")?]).ok();
    scenarios.iter().map(|&(name, text)| (name.to_owned(), description(text).unwrap_or_default())).collect()
}

/// The path and description of each study file in `folder`. Empty if the folder cannot be read.
pub fn studies(folder: &Path) -> Vec<(String, String)> {
    let about = |file: &str| gameday_studies::study::Request::read(file).map(|request| request.description);
    files(folder, |file| about(file).map_err(|found| found.0[0].message.clone()))
}

fn files(folder: &Path, about: impl Fn(&str) -> Result<String, String>) -> Vec<(String, String)> {
    let entries = std::fs::read_dir(folder).into_iter().flatten();
    let mut files: Vec<String> = entries.filter_map(|entry| entry.ok()?.path().to_str().map(str::to_owned)).collect();
    files.retain(|file| file.ends_with(".ron"));
    files.order_by(Ord::cmp);
    let describe = |file: String| {
        let about = about(&file).unwrap_or_else(|mistake| format!("({mistake})"));
        (file, about)
    };
    files.into_iter().map(describe).collect()
}
