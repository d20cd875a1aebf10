//! Applies a file of assumptions to an imported scenario, and writes one from a calibrated scenario.

use std::path::Path;

use gameday_loader::text::{Diagnostics, Source};
use gameday_review::Assumptions;

use crate::console::Console;

/// Applies the assumptions file at `path` to `source`. Returns `source` unchanged if `path` is `None`.
pub(super) fn apply(source: Source, path: Option<&str>, console: &Console) -> Result<Source, Diagnostics> {
    let Some(path) = path else { return Ok(source) };
    let assumed = Assumptions::read(path)?.apply(&source)?;
    assumed.unused.iter().for_each(|text| console.warning(text));
    Ok(Source::new(source.name(), assumed.text))
}

/// Writes an assumptions file with the values that calibration added to `imported`. Warns about any entries that a
/// later import would ignore.
pub(super) fn write(imported: &Source, calibrated: &Source, path: &Path, console: &Console) -> anyhow::Result<()> {
    let failure = |errors: Diagnostics| anyhow::anyhow!("{}", errors.render(false));
    let text = Assumptions::extract(imported, calibrated).map_err(failure)?;
    let written = Assumptions::parse(&Source::new(path.to_string_lossy(), text.as_str())).map_err(failure)?;
    written.apply(imported).map_err(failure)?.unused.iter().for_each(|text| console.warning(text));
    crate::commands::new::write(&text, Some(path), console)
}
