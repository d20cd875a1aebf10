//! Rewrites the data files that releases up to 0.4.0 copied beside the findings of a search.
//!
//! Those copies can hold more than was read, such as every column of a log. The manifest does not list them, so they
//! would outlive the results. They are rewritten only once, because the user may edit them afterwards.

use std::fs;
use std::path::Path;

use anyhow::Context;
use gameday_files::paths::canonical;
use gameday_loader::DataFiles;
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;

use crate::console::Console;
use gameday_store::results_folder::{self, Folder};

/// The field of the manifest that says that the copies hold only what was read.
pub(super) const MARKER: &str = "minimal_copies";

/// Whether the results in `folder` are marked as needing no rewriting.
pub(super) fn is_marked(folder: &Folder) -> bool {
    results_folder::manifest(folder.place()).is_some_and(|manifest| manifest[MARKER] == true)
}

/// Reduces each copy in `folder` to what its findings, and the scenario at `searched`, read from it. A file that does
/// not equal its original may be the user's, so it only gets a warning.
pub(super) fn rewrite(folder: &Folder, searched: &str, inputs: &Inputs, console: &Console) -> anyhow::Result<()> {
    let Ok(place) = canonical(folder.place()) else { return Ok(()) };
    if is_marked(folder) {
        return Ok(());
    }

    let mut uses = inputs.uses.clone();
    for entry in fs::read_dir(&place)? {
        if let Some(scenario) = finding(&entry?.path()) {
            uses.extend(Inputs::file_uses(&scenario));
        }
    }
    let originals = inputs.files.iter().map(|file| gameday_analysis::folder_of(searched).join(file));
    let originals = Vec::from_iter(originals.filter_map(|path| canonical(&path).ok()));

    for file in uses.files() {
        // A copy is never outside the folder or behind a link, and is not the original itself.
        let path = place.join(file);
        if !canonical(&path).is_ok_and(|real| real == path && real.starts_with(&place)) || originals.contains(&path) {
            continue;
        }

        let shown = folder.place().join(file);
        let content = fs::read(&path).with_context(|| format!("cannot read {}", shown.display()))?;
        let has_original = originals.iter().any(|original| fs::read(original).is_ok_and(|bytes| bytes == content));
        match uses.copy(DataFiles::in_folder(&place), file) {
            Ok(copy) if copy.as_bytes() == content => {}
            Ok(copy) if has_original => {
                folder.write_now(file, copy).with_context(|| format!("cannot replace {}", shown.display()))?;
            }
            _ => console.warning(&format!(
                "{} holds more than gameday reads, so check it for secrets before you share it",
                shown.display()
            )),
        }
    }
    Ok(())
}

/// The scenario at `path`, if that is a finding.
fn finding(path: &Path) -> Option<Scenario> {
    path.file_name()?.to_str()?.strip_prefix("finding-")?.strip_suffix(".ron")?;
    Scenario::from_source(&Source::new("", fs::read_to_string(path).ok()?)).ok()
}
