//! Loads and validates gameday scenarios, as the internal types of [`schema`].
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
//! `gameday-analysis` runs the result. The file format is documented in `docs/reference/`.
//!
//! # Example
//!
//! ```
//! use std::path::Path;
//!
//! use gameday_loader::text::Source;
//!
//! let text = r#"Scenario(
//!     name: "Shop",
//!     duration: "1min",
//!     services: { "shop": (endpoints: { "buy": [Work("5ms")] }) },
//!     workloads: { "users": (to: "shop/buy", rate: "100/s") },
//! )"#;
//! let source = Source::new("shop.ron", text).set("services.shop.replicas=3").unwrap();
//! let loaded = gameday_loader::parse(&source, Path::new(".")).unwrap();
//! assert_eq!(loaded.scenario.services["shop"].replica_count(), 3);
//! ```

use std::path::Path;

pub mod catalog;
mod csv_recordings;
mod data_files;
pub mod guessed_unknowns;
pub mod inputs;
pub mod layout;
pub mod live_names;
mod scenario_template;
pub mod series;
pub mod unknown_values;
pub mod validate;

pub use data_files::{DataFiles, OpenedFiles};
use gameday_schema::named_targets;
pub use gameday_schema::{bundles, schema, text};
pub use gameday_syntax::outages;
use inputs::Inputs;
pub use scenario_template::Template;
use schema::{Scenario, UnknownRange};
use text::{Diagnostic, Diagnostics, Guess, Problem, Source};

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
    /// Serialises the scenario to RON, including all defaults.
    pub fn written(&self) -> String {
        self.scenario.written()
    }

    /// Fills in the defaults of a valid `scenario`.
    fn new(mut scenario: Scenario, mut inputs: Inputs, source: &Source) -> Loaded {
        scenario.fill_in();
        let tree = source.tree_with_guesses();
        let marked = tree.iter().flat_map(|tree| source.marked_lines_of(tree));
        let guesses = Vec::from_iter(marked.map(|marked| marked.guess));
        if let Some(tree) = tree.filter(|_| !guesses.is_empty()) {
            inputs.guessed_unknowns = guessed_unknowns::of(&scenario, &inputs, &tree);
        }
        Loaded { scenario, inputs, text: source.text().to_owned(), guesses }
    }

    /// A copy without faults, operator actions, releases or pipelines. Its `text` is unchanged.
    pub fn uneventful(&self) -> Loaded {
        let mut inputs = self.inputs.clone();
        inputs.guessed_unknowns.clear();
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
    check(Scenario::from_source(&source)?, &source, DataFiles::in_folder(folder))
}

/// Reads the data files of a scenario that was parsed from `source`, and validates it.
///
/// # Errors
///
/// Every validation error, each with its location.
pub fn check(mut scenario: Scenario, source: &Source, files: DataFiles<'_>) -> Result<Loaded, Diagnostics> {
    let mut problems = settle(&mut scenario, source);
    let inputs = Inputs::read_from(&scenario, files);
    if problems.is_empty() {
        problems = validate::validate(&scenario, &inputs);
    }
    if !problems.is_empty() {
        return Err(Diagnostics::locate(&problems, source));
    }
    Ok(Loaded::new(scenario, inputs, source))
}

/// Resolves the names in targets, adds the outages of SLAs, and drops the range of each unknown setting that an
/// override has given a value, as `capacity` does with the load. Returns a problem for each name that is unknown.
fn settle(scenario: &mut Scenario, source: &Source) -> Vec<Problem> {
    scenario.unknowns.retain(|_, unknown| match &unknown.range {
        UnknownRange::Setting { path, .. } => !source.has_override_at(path),
        _ => true,
    });
    scenario.add_sla_outages();
    named_targets::resolve(scenario)
}

/// Returns the `description` field of a scenario.
///
/// # Errors
///
/// The first syntax or type error.
pub fn description(source: &Source) -> Result<String, Diagnostic> {
    Scenario::from_source(source).map(|scenario| scenario.description)
}
