//! Parses and validates gameday scenario files.
//!
//! ```text
//! text ──▶ schema ──▶ validate ──▶ layout
//! ```
//!
//! - [`parse`] turns a [`Source`] into a validated scenario, or into diagnostics with locations.
//! - [`Template`] derives many variants of one scenario, without parsing it again.
//! - [`schema`] defines every field of a scenario, and [`catalog`] describes them for `gameday list`.
//! - [`text`] reads RON, applies `--set` overrides and renders diagnostics.
//! - [`layout`] maps names to the IDs that the simulation uses.
//!
//! `gameday-analysis` runs the result. This is a separate crate because the schema's deserializers are slow to
//! compile. The file format is documented in `docs/reference/`.
//!
//! # Example
//!
//! ```
//! use std::path::Path;
//!
//! use language::text::Source;
//!
//! let text = r#"Scenario(
//!     name: "Shop",
//!     duration: "1min",
//!     services: { "shop": (endpoints: { "buy": [Work("5ms")] }) },
//!     workloads: { "users": (to: "shop/buy", rate: "100/s") },
//! )"#;
//! let source = Source::new("shop.ron", text).set("services.shop.replicas=3").unwrap();
//! let loaded = language::parse(&source, Path::new(".")).unwrap();
//! assert_eq!(loaded.scenario.services["shop"].replica_count(), 3);
//! ```

use std::path::Path;

pub mod bundles;
pub mod catalog;
mod csv_recordings;
mod data_files;
pub mod extensions;
#[doc(hidden)]
pub mod guessed_unknowns;
pub mod inputs;
pub mod layout;
mod named_targets;
mod scenario_template;
pub mod schema;
pub mod series;
pub mod text;
#[doc(hidden)]
pub mod unknown_values;
pub mod validate;

pub use data_files::DataFiles;
use extensions::Extensions;
pub use gameday_syntax::outages;
use inputs::Inputs;
pub use scenario_template::Template;
use schema::{Fault, Scenario};
use text::{Diagnostic, Diagnostics, Guess, Source};

/// A validated scenario that is ready to run.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The scenario, with defaults filled in.
    pub scenario: Scenario,
    /// The data files that the scenario refers to.
    pub inputs: Inputs,
    /// The text of the scenario, composed and with overrides applied.
    pub text: String,
    /// The input values that are assumptions rather than measurements, marked `// guess` in the file.
    pub guesses: Vec<Guess>,
}

impl Loaded {
    /// Fills in the defaults of a valid `scenario`.
    fn new(mut scenario: Scenario, mut inputs: Inputs, source: &Source) -> Loaded {
        scenario.fill_in();
        let tree = source.tree_with_guesses();
        let marked = tree.iter().flat_map(|tree| source.marked_lines_of(tree));
        let guesses = Vec::from_iter(marked.map(|marked| marked.guess));
        if let Some(tree) = tree.filter(|_| !guesses.is_empty()) {
            inputs.extensions.guessed = guessed_unknowns::of(&scenario, &inputs, &tree);
        }
        Loaded { scenario, inputs, text: source.text().to_owned(), guesses }
    }

    /// Serialises the scenario to RON, including all defaults and its [`extensions`].
    pub fn written(&self) -> String {
        self.inputs.extensions.add_to(self.scenario.written())
    }

    /// A copy without faults, operator actions, releases or pipelines, and without their [`extensions`]. Its `text` is
    /// unchanged.
    #[doc(hidden)]
    pub fn uneventful(&self) -> Loaded {
        let mut inputs = self.inputs.clone();
        for section in ["faults", "actions", "releases", "pipelines"] {
            inputs.extensions.remove(section);
        }
        inputs.extensions.trust_guesses();
        Loaded { scenario: self.scenario.uneventful(), inputs, text: self.text.clone(), guesses: self.guesses.clone() }
    }
}

/// Parses and validates a scenario. Paths of data files and of extended files are relative to `folder`. The metric names in `expect` are not
/// checked here, because `gameday-analysis` defines them.
///
/// # Errors
///
/// The first syntax or type error, or else every validation error, each with its location.
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    let source = source.clone().composed(folder, outages::OUTAGES)?;
    check(Scenario::without_extensions(&source)?, &source, DataFiles::in_folder(folder))
}

/// Reads the data files of a scenario that was parsed from `source`, and validates it.
///
/// # Errors
///
/// Every validation error, each with its location.
pub fn check(mut scenario: Scenario, source: &Source, files: DataFiles<'_>) -> Result<Loaded, Diagnostics> {
    let extensions = Extensions::read(source)?;
    let mut problems = named_targets::resolve(&mut scenario, &extensions, source);
    let inputs = Inputs::read_from(&scenario, extensions, files);
    if problems.is_empty() {
        problems = validate::validate(&scenario, &inputs);
    }
    if !problems.is_empty() {
        return Err(Diagnostics::locate(&problems, source));
    }
    Ok(Loaded::new(scenario, inputs, source))
}

/// Returns the `description` field of a scenario.
///
/// # Errors
///
/// The first syntax or type error.
pub fn description(source: &Source) -> Result<String, Diagnostic> {
    Scenario::without_extensions(source).map(|scenario| scenario.description)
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
        text::deserialize(&extensions::remove_optional_from(source))
    }

    /// Parses a scenario without validating it, skipping the settings declared in [`extensions`], which [`check`] reads
    /// later. [`from_source`](Self::from_source) rejects those that change the simulation.
    #[doc(hidden)]
    pub fn without_extensions(source: &Source) -> Result<Scenario, Diagnostic> {
        text::deserialize(&extensions::remove_from(source))
    }

    /// Serialises the scenario to RON, including all defaults. Use [`Loaded::written`] to include its [`extensions`]
    /// too.
    pub fn written(&self) -> String {
        text::write("Scenario", self)
    }

    /// Serialises the scenario to RON, and marks each value that `source` omits with `// default`. If `source` is
    /// composed, the other values are marked with their file and line.
    pub fn explained(&self, source: &Source) -> String {
        text::write_explained("Scenario", self, source)
    }
}

/// A hash of the sources of this crate that affect simulation results.
#[doc(hidden)]
pub const SOURCE_HASH: &str = env!("SOURCE_HASH");

#[doc(hidden)]
pub use scripting::SOURCE_HASH as SCRIPTING_HASH;
