//! The scenario file: its text, what it may say, and whether that makes sense.
//!
//! ```text
//! text ──▶ schema ──▶ validate ──▶ layout
//! ```
//!
//! A crate of its own because readers of a large schema take minutes to compile: who changes how a run is
//! measured does not wait for them.

use std::path::Path;

pub mod bundles;
pub mod catalog;
mod files;
pub mod inputs;
pub mod layout;
pub mod outages;
pub mod schema;
pub mod text;
mod trace;
pub mod validate;

pub use files::DataFiles;
use inputs::Inputs;
use schema::{Fault, Scenario};
use text::{Diagnostic, Diagnostics, Guess, Source};

/// A scenario that has been read, checked and can be run.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// What the file says, defaults filled in.
    pub scenario: Scenario,
    /// The files that it names.
    pub inputs: Inputs,
    /// The file itself, with what was set on the command line.
    pub text: String,
    /// What in it nobody has given.
    pub guesses: Vec<Guess>,
}

impl Loaded {
    /// Writes everything that determines the result of a replication. Stored runs are named by a hash of this text.
    #[doc(hidden)]
    #[inline(never)]
    pub fn write_identity(&self, out: &mut dyn std::fmt::Write) -> std::fmt::Result {
        let scenario = Scenario { replications: 1, ..self.scenario.clone() };
        write!(out, "{}{:?}", scenario.written(), self.inputs)
    }
}

/// Reads and checks a scenario; files that it names are relative to `folder`. Whether the figures exist that it
/// expects something of is known only to who measures.
///
/// # Errors
///
/// Everything that is wrong with it, each with its place; unless the text itself cannot be read, which is one.
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    check(Scenario::from_source(source)?, source, DataFiles::in_folder(folder))
}

/// Reads the data files of a scenario that was parsed from `source`, and validates it.
///
/// # Errors
///
/// Every validation error, each with its location.
pub fn check(mut scenario: Scenario, source: &Source, files: DataFiles<'_>) -> Result<Loaded, Diagnostics> {
    let inputs = Inputs::read_from(&scenario, files);
    let problems = validate::validate(&scenario, &inputs);
    if !problems.is_empty() {
        return Err(Diagnostics::locate(&problems, source));
    }
    scenario.fill_in();
    Ok(Loaded { scenario, inputs, text: source.text().to_owned(), guesses: source.guesses() })
}

/// What a scenario says that it is about.
///
/// # Errors
///
/// The first thing that keeps it from being read.
pub fn description(source: &Source) -> Result<String, Diagnostic> {
    Scenario::from_source(source).map(|scenario| scenario.description)
}

impl Fault {
    /// Parses a fault without validating it.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    #[inline(never)]
    pub fn from_source(source: &Source) -> Result<Fault, Diagnostic> {
        text::deserialize(source)
    }
}

impl Scenario {
    /// Parses a scenario without validating it.
    ///
    /// Prefer this to the generic [`text::parse`], which compiles the whole deserializer again in the calling crate.
    ///
    /// # Errors
    ///
    /// The first syntax or type error.
    #[inline(never)]
    pub fn from_source(source: &Source) -> Result<Scenario, Diagnostic> {
        text::deserialize(source)
    }

    /// It as a file, with all its defaults.
    pub fn written(&self) -> String {
        text::write("Scenario", self)
    }

    /// It as a file, with a comment at what `source`, from which it was read, leaves to its default.
    pub fn explained(&self, source: &Source) -> String {
        text::write_explained("Scenario", self, source)
    }
}

/// A hash of the sources of this crate that affect simulation results.
#[doc(hidden)]
pub const SOURCE_HASH: &str = env!("SOURCE_HASH");
