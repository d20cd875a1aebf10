//! Reads and validates scenarios, including the metric names in their checks.

use std::io::Read;
use std::path::Path;

use language::text::{Diagnostics, Source};
use language::{Loaded, layout, schema, validate};

use crate::{Template, metrics};

/// Reads and checks a scenario file, or the [built-in](crate::built_in) scenario of that name.
///
/// `overrides` are "path=value", applied to the file's text in order.
///
/// # Errors
///
/// Every validation error with its location, or the first syntax error.
pub fn load(path: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    Template::read(path, overrides)?.load(&[])
}

/// The warnings for a valid scenario file: those that a run shows, and one for its placeholder inputs.
///
/// # Errors
///
/// Returns the same validation and syntax errors as [`load`].
pub fn warnings(path: &str, overrides: &[String]) -> Result<Diagnostics, Diagnostics> {
    let template = Template::read(path, overrides)?;
    Ok(warnings_of(&template.load(&[])?, template.source()))
}

/// The [`warnings`] for a scenario that was loaded from `source`.
pub fn warnings_of(Loaded { scenario, inputs, .. }: &Loaded, source: &Source) -> Diagnostics {
    let mut found = validate::caveats(scenario, inputs);
    // A run notes that it stays within the calibrated conditions, but that is no warning.
    found.retain(|problem| problem.path != "calibration");
    found.extend(source.guessed());
    Diagnostics::locate(&found, source)
}

/// Reads and validates a scenario from `reader`. Diagnostics call it `name`. Data files are relative to the current
/// folder.
///
/// # Errors
///
/// Returns the same validation and syntax errors as [`load`].
pub fn load_from(reader: &mut dyn Read, name: &str, overrides: &[String]) -> Result<Loaded, Diagnostics> {
    Template::new(Source::read_from(reader, name)?.set_all(overrides)?, Path::new(""))?.load(&[])
}

/// Parses and validates the text of a scenario. Data files are relative to `folder`.
///
/// # Errors
///
/// Returns the same validation and syntax errors as [`load`].
pub fn parse(source: &Source, folder: &Path) -> Result<Loaded, Diagnostics> {
    Template::new(source.clone(), folder)?.load(&[])
}

/// The text of the scenario with all defaults filled in and marked by comments.
///
/// # Errors
///
/// Returns the same validation and syntax errors as [`load`].
pub fn explain(path: &str, overrides: &[String]) -> Result<String, Diagnostics> {
    let template = Template::read(path, overrides)?;
    let Loaded { scenario, inputs, .. } = template.load(&[])?;
    Ok(inputs.extensions.add_to(scenario.explained(template.source())))
}

/// Every metric that a run of `scenario` can report, including those that are omitted when zero or not observed.
pub fn known_metrics(scenario: &schema::Scenario) -> Vec<sim_core::metric_value::Metric> {
    metrics::known(&layout::Layout::of(scenario), schema::During::Whole)
}

/// The folder in which the scenario file at `path` finds its data files.
pub fn folder_of(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}
