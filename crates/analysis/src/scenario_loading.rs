//! Reads and validates scenarios, including the metric names in their checks.

use std::io::Read;
use std::path::Path;

use gameday_loader::text::{Diagnostic, Diagnostics, Source};
use gameday_loader::{Loaded, layout, schema, validate};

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
    check_combinations(&crate::built_in::read(path)?.set_all(overrides)?, folder_of(path))
}

/// Validates the composed scenario `source` in each of its environments and experiments. Returns the warnings, or else
/// the errors. Each appears once, however many combinations have it.
pub fn check_combinations(source: &Source, folder: &Path) -> Result<Diagnostics, Diagnostics> {
    let (mut warnings, mut errors) = (Vec::new(), Vec::new());
    let combinations = source.combinations();
    for combination in &combinations {
        let overrides = if *combination == source.selection() { Vec::new() } else { combination.overrides() };
        let checked = source.clone().set_all(&overrides).map_err(Diagnostics::from).and_then(|source| {
            let template = Template::new(source, folder)?;
            Ok(warnings_of(&template.load(&[])?, template.source()))
        });
        let all = if checked.is_ok() { &mut warnings } else { &mut errors };
        let (Ok(found) | Err(found)) = checked;
        for diagnostic in found.0 {
            let known = all.iter().position(|(known, _): &(Diagnostic, Vec<String>)| *known == diagnostic);
            let index = known.unwrap_or(all.len());
            all.extend(known.is_none().then(|| (diagnostic, Vec::new())));
            all[index].1.push(Vec::from_iter(combination.names()).join(", "));
        }
    }
    let qualify = |(mut diagnostic, found_in): (Diagnostic, Vec<String>)| {
        if found_in.len() < combinations.len() {
            diagnostic.message += &format!(" (in {})", found_in[0]);
        }
        diagnostic
    };
    let qualified = |all: Vec<_>| Diagnostics(all.into_iter().map(qualify).collect());
    if errors.is_empty() { Ok(qualified(warnings)) } else { Err(qualified(errors)) }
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
    let source = Source::read_from(reader, name)?.composed(Path::new(""), &crate::built_in::all())?;
    Template::new(source.set_all(overrides)?, Path::new(""))?.load(&[])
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
    Ok(template.load(&[])?.scenario.explained(template.source()))
}

/// Every metric that a run of `scenario` can report, including those that are omitted when zero or not observed.
pub fn known_metrics(scenario: &schema::Scenario) -> Vec<sim_core::metric_value::Metric> {
    metrics::known(&layout::Layout::of(scenario), schema::During::Whole)
}

/// The folder in which the scenario file at `path` finds its data files.
pub fn folder_of(path: &str) -> &Path {
    Path::new(path).parent().unwrap_or(Path::new(""))
}
