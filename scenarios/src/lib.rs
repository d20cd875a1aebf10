//! Runs gameday scenarios: builds the simulated world, runs its replications and turns the measurements into results.
//!
//! ```text
//! language ──▶ assemble ──▶ run ──▶ measure ──▶ metrics (values, checks, root causes)
//! ```
//!
//! # Entry points
//!
//! - [`load`] and [`parse`] read and validate a scenario. [`Template`] derives many variants of one.
//! - [`run::run`] simulates it. [`run::run_with`] can first install a custom strategy.
//! - [`confirm::confirm`] tests the trigger of each incident by running again without it.
//! - [`study`] runs sweeps, paired comparisons, tuning and the search for mitigations.
//! - [`scorecard::score`] tests it against resilience principles.
//! - [`play`] runs it interactively.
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

// This crate is fully optimised because it contains the event loop. Set-up and presentation code in `play`, `scorecard`
// and `study` is marked `#[inline]`, which moves its code generation to the caller: the less optimised command line.

use std::io::Read;
use std::path::Path;

pub mod access_log;
mod alerting;
pub mod assemble;
pub mod built_in;
pub mod confirm;
pub mod counters;
pub mod derived_metrics;
pub mod measure;
mod metrics;
pub mod monitor;
pub mod play;
pub mod run;
pub mod scorecard;
pub mod spans;
pub mod study;
pub mod task;
mod telemetry;
mod template;
mod topology;

pub use language::{DataFiles, Loaded, catalog, inputs, layout, outages, schema, series, text, validate};
pub use template::Template;
use text::{Diagnostics, Source};

use sim_core::order::Order;

/// Hashes of all sources that affect simulation results, one per crate.
#[doc(hidden)]
pub const SOURCE_HASHES: &[&str] = &[
    sim_core::SOURCE_HASH,
    models::SOURCE_HASH,
    monitoring::SOURCE_HASH,
    language::SOURCE_HASH,
    language::SCRIPTING_HASH,
    env!("SOURCE_HASH"),
];

/// Reads and checks a scenario file, or the [built-in](built_in) scenario of that name.
///
/// `overrides` are "path=value", applied to the file's text in order.
///
/// # Errors
///
/// Every validation error with its location, or the first syntax error.
pub fn load(path: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    Template::read(path, overrides)?.load(&[])
}

/// The warnings for a valid scenario file: overloaded services, circular startup dependencies, alert rules on metrics
/// that are not exported, and placeholder inputs.
///
/// # Errors
///
/// As [`load`].
pub fn warnings(path: &str, overrides: &[String]) -> Result<Diagnostics, Diagnostics> {
    let template = Template::read(path, overrides)?;
    Ok(warnings_of(&template.load(&[])?, template.source()))
}

fn warnings_of(Loaded { scenario, inputs, .. }: &Loaded, source: &Source) -> Diagnostics {
    let mut found =
        [validate::overloads(scenario, inputs), validate::deadlocks(scenario), validate::unmeasured(inputs)].concat();
    found.extend(validate::strict_budgets(scenario));
    found.extend(validate::connection_hazards(scenario));
    found.extend(validate::unused_statuses(scenario));
    found.extend(validate::blocked_ejections(scenario));
    found.extend(validate::held_releases(scenario));
    found.extend(validate::ignored_min_ready(scenario));
    found.extend(validate::undeclared_egress(scenario));
    found.extend(validate::ineffective_faults(scenario));
    found.extend(validate::assumed_holds(scenario));
    found.extend(validate::ignored_weights(scenario));
    found.extend(validate::unreliable_sizes(scenario));
    found.extend(validate::unapplied_releases(scenario));
    found.extend(validate::not_modelled(scenario));
    found.extend(validate::failed_calibration(scenario));
    found.extend(source.guessed());
    Diagnostics::locate(&found, source)
}

/// Reads and validates a scenario from `reader`. Diagnostics call it `name`. Data files are relative to the current
/// folder.
///
/// # Errors
///
/// As [`load`].
pub fn load_from(reader: &mut dyn Read, name: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    Template::new(Source::read_from(reader, name)?.set_all(overrides)?, Path::new(""))?.load(&[])
}

/// Parses and validates the text of a scenario. Data files are relative to `folder`.
///
/// # Errors
///
/// As [`load`].
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    Template::new(source.clone(), folder)?.load(&[])
}

/// The text of the scenario with all defaults filled in and marked by comments.
///
/// # Errors
///
/// As [`load`].
pub fn explain(path: &str, overrides: &[String]) -> Result<String, Diagnostics> {
    let template = Template::read(path, overrides)?;
    Ok(template.load(&[])?.scenario.explained(template.source()))
}

/// The path and description of each scenario file in `folder`. Empty if the folder cannot be read.
pub fn library(folder: &Path) -> Vec<(String, String)> {
    let about = |file: &str| language::description(&Source::read(file)?);
    files(folder, |file| about(file).map_err(|mistake| mistake.message))
}

/// The name and description of each built-in public outage.
pub fn public_outages() -> Vec<(String, String)> {
    described(outages::OUTAGES)
}

/// The name and description of each scenario of the built-in library.
pub fn built_in_library() -> Vec<(String, String)> {
    described(built_in::SCENARIOS)
}

fn described(scenarios: &[(&str, &str)]) -> Vec<(String, String)> {
    // The outline is enough, and much faster than deserializing each scenario.
    let description = |text: &str| ron::from_str(&text[text::Outline::parse(text).ok()?.span("description")?]).ok();
    scenarios.iter().map(|&(name, text)| (name.to_owned(), description(text).unwrap_or_default())).collect()
}

/// Every metric that a run of `scenario` can report, including those that are omitted when zero or not observed.
pub fn metrics(scenario: &schema::Scenario) -> Vec<sim_core::metric_value::Metric> {
    metrics::known(&layout::Layout::of(scenario), schema::During::Whole)
}

/// The path and description of each study file in `folder`. Empty if the folder cannot be read.
#[inline]
pub fn studies(folder: &Path) -> Vec<(String, String)> {
    let about = |file: &str| study::Request::read(file).map(|request| request.description);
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

fn folder_of(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}

#[doc(hidden)]
pub use self::access_log as asked;

#[doc(hidden)]
pub use self::counters as count;

#[doc(hidden)]
pub use self::derived_metrics as derived;

#[doc(hidden)]
pub use self::public_outages as famous_outages;
