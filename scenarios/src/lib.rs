//! Scenarios: assembled into a world, run and measured; alone, or many as a study.
//!
//! ```text
//! language ──▶ assemble ──▶ run ──▶ measure ──▶ figures
//! ```

// This crate is fully optimised because it contains the event loop. Set-up and presentation code in `play`, `scorecard`
// and `study` is marked `#[inline]`, which moves its code generation to the caller: the unoptimised command line.

use std::io::Read;
use std::path::Path;

pub mod asked;
pub mod assemble;
pub mod built_in;
pub mod count;
mod figures;
pub mod measure;
pub mod monitor;
pub mod play;
pub mod run;
pub mod scorecard;
pub mod spans;
pub mod study;
pub mod task;
mod telemetry;

pub use language::{DataFiles, Loaded, catalog, inputs, layout, outages, schema, text, validate};
use text::{Diagnostics, Source};

use sim_core::order::Order;

/// Hashes of all sources that affect simulation results, one per crate.
#[doc(hidden)]
pub const SOURCE_HASHES: &[&str] =
    &[sim_core::SOURCE_HASH, models::SOURCE_HASH, monitoring::SOURCE_HASH, language::SOURCE_HASH, env!("SOURCE_HASH")];

/// Reads and checks a scenario file, or the [built-in](built_in) scenario of that name.
///
/// `overrides` are "path=value", applied to the file's text in order.
///
/// # Errors
///
/// Everything that is wrong with the file, each with its place; unless the text itself cannot be
/// read, which is one.
pub fn load(path: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    parse(&source(path, overrides)?, folder_of(path))
}

/// What may be a mistake in a scenario file that can be run: none, services that are asked for more than they can do,
/// services that need one another to start, rules that ask for what nothing measures, or figures that nobody has given.
///
/// # Errors
///
/// As [`load`].
pub fn warnings(path: &str, overrides: &[String]) -> Result<Diagnostics, Diagnostics> {
    let source = source(path, overrides)?;
    Ok(warnings_of(&parse(&source, folder_of(path))?, &source))
}

fn warnings_of(Loaded { scenario, inputs, .. }: &Loaded, source: &Source) -> Diagnostics {
    let mut found =
        [validate::overloads(scenario, inputs), validate::deadlocks(scenario), validate::unmeasured(inputs)].concat();
    found.extend(source.guessed());
    Diagnostics::locate(&found, source)
}

/// Reads and checks a scenario from `reader`, for messages called `name`; files that it names are
/// relative to the current folder.
///
/// # Errors
///
/// As [`load`].
pub fn load_from(reader: &mut dyn Read, name: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    let source = Source::read_from(reader, name)?;
    let source = overrides.iter().try_fold(source, |source, text| source.set(text))?;
    parse(&source, Path::new(""))
}

/// Checks a scenario whose text is at hand; files that it names are relative to `folder`.
///
/// # Errors
///
/// As [`load`].
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    check(schema::Scenario::from_source(source)?, source, folder)
}

fn check(scenario: schema::Scenario, source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    let loaded = language::check(scenario, source, built_in::data_files(source.name(), folder))?;
    match figures::expectations(&loaded.scenario) {
        problems if problems.is_empty() => Ok(loaded),
        problems => Err(Diagnostics::locate(&problems, source)),
    }
}

/// The scenario file with everything resolved, and a comment at what is a default.
///
/// # Errors
///
/// As [`load`].
pub fn explain(path: &str, overrides: &[String]) -> Result<String, Diagnostics> {
    let source = source(path, overrides)?;
    let loaded = parse(&source, folder_of(path))?;
    Ok(loaded.scenario.explained(&source))
}

/// The scenario files of `folder`, by name, and what each is about; none if it cannot be read.
pub fn library(folder: &Path) -> Vec<(String, String)> {
    let about = |file: &str| language::description(&Source::read(file)?);
    files(folder, |file| about(file).map_err(|mistake| mistake.message))
}

/// The famous outages that are built in, by name, and what each is about.
pub fn famous_outages() -> Vec<(String, String)> {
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
pub fn metrics(scenario: &schema::Scenario) -> Vec<sim_core::figure::Metric> {
    figures::known(&layout::Layout::of(scenario), schema::During::Whole)
}

/// The study files of `folder`, by name, and what each asks; none if it cannot be read.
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
    let told = |file: String| {
        let about = about(&file).unwrap_or_else(|mistake| format!("({mistake})"));
        (file, about)
    };
    files.into_iter().map(told).collect()
}

fn source(path: &str, overrides: &[String]) -> Result<Source, Diagnostics> {
    let read = built_in::read(path)?;
    Ok(overrides.iter().try_fold(read, |source, text| source.set(text))?)
}

fn folder_of(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}
