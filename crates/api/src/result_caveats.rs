//! The caveats that are shown beside the results of a run: guessed inputs, warnings and the calibration verdict.

use language::Loaded;
use sim_core::results::Table;

/// Builds the tables that say how far a run's results can be trusted: guessed inputs, caveats and the calibration
/// verdict.
pub fn qualifications(loaded: &Loaded, is_interrupted: bool) -> impl Iterator<Item = Table> {
    [guesses(loaded), caveats(loaded, is_interrupted), calibration(loaded)].into_iter().flatten()
}

/// The table of the values that are marked `// guess`, if there are any.
fn guesses(loaded: &Loaded) -> Option<Table> {
    let rows = loaded.guesses.iter().map(|guess| vec![guess.line.to_string(), guess.text.clone()]);
    (!loaded.guesses.is_empty()).then(|| Table::new("guesses", "line,text", rows.collect()))
}

/// The table of the warnings that qualify the result, if there are any.
fn caveats(loaded: &Loaded, is_interrupted: bool) -> Option<Table> {
    let found = language::validate::caveats(&loaded.scenario, &loaded.inputs).into_iter();
    let mut rows: Vec<_> =
        found.map(|caveat| vec![caveat.path, caveat.message, caveat.help.unwrap_or_default()]).collect();
    if is_interrupted {
        let row =
            ["interrupted", "the checks cover only the completed part of the run", "run it to its end for a verdict"];
        rows.insert(0, row.map(str::to_owned).into());
    }
    (!rows.is_empty()).then(|| Table::new("caveats", "path,message,help", rows))
}

/// The table with the verdict of calibration, if the scenario was calibrated.
fn calibration(loaded: &Loaded) -> Option<Table> {
    let calibration = loaded.scenario.calibration.as_ref()?;
    let row = vec![calibration.verdict.label().to_owned(), calibration.summary.clone()];
    Some(Table::new("calibration", "verdict,summary", vec![row]))
}
