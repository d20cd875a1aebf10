//! Combines the remedies of an audit into one diff.

use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use gameday_loader::text::Source;
use gameday_review::audit::{TestedRemedy, WeakPoint};
use import::layout::targets::{Patch, file_diff, redacted_file_diff};
use sim_core::order::Order;

use super::subjects::{Kind, Selection};

/// The diff of all remedies that patch a file. It can contain secrets. The remedies of a scenario get their own,
/// redacted diffs here.
pub fn complete(findings: &mut [WeakPoint], selection: &Selection) -> String {
    let mut remedies: Vec<&mut TestedRemedy> = findings.iter_mut().filter_map(|own| own.remedy.as_mut()).collect();
    // Apply them in the order in which they were tested.
    remedies.order_by_key(|own| own.needs.len());
    let Some(Kind::Scenario(source, _)) = selection.chosen.first() else {
        let mut patch = Patch::default();
        remedies.iter().for_each(|own| patch.extend(&own.patch));
        return patch.diff(&selection.root);
    };
    // A composed or built-in scenario has no file with its text.
    let file = Path::new(source.name());
    let Some(old) = fs::read_to_string(file).ok().filter(|text| text == source.text()) else { return String::new() };

    for remedy in &mut remedies {
        if let Ok(new) = Source::new("", &old).set_all(&remedy.overrides) {
            remedy.diff = redacted_file_diff(file, Some(&old), new.text(), &selection.root);
            remedy.is_patch = !remedy.diff.is_empty();
        }
    }

    let overrides = Vec::from_iter(remedies.iter().flat_map(|remedy| remedy.overrides.iter().cloned()));
    let new = Source::new("", &old).set_all(&overrides);
    new.map(|source| file_diff(file, Some(&old), source.text(), &selection.root)).unwrap_or_default()
}

/// Fails if `path` is a file that is not a diff, because it would be overwritten.
pub fn check_replaceable(path: &Path) -> anyhow::Result<()> {
    let is_other =
        path.is_file() && !fs::read(path).is_ok_and(|bytes| bytes.is_empty() || bytes.starts_with(b"diff --git "));
    ensure!(!is_other && !path.is_dir(), "{} exists and is not a diff; choose another file", path.display());
    Ok(())
}

pub fn write(path: &Path, diff: &str) -> anyhow::Result<()> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder
        .and_then(|()| gameday_store::whole_file::replace(path, diff))
        .with_context(|| format!("cannot write {}", path.display()))
}
