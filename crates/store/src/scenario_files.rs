//! Finds gameday's files in a folder.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_loader::text::Source;
use gameday_syntax::source::has_ron_extension;

use crate::results_folder;

/// The folders of build output and dependencies, which are not searched.
const GENERATED: [&str; 2] = ["target", "node_modules"];

/// The files below `folder` that `is_wanted` accepts, in order.
///
/// Hidden folders, results folders and links to folders are not searched.
pub fn below(folder: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> anyhow::Result<Vec<PathBuf>> {
    let cannot = || format!("cannot read {}", folder.display());
    let mut entries = fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>).with_context(cannot)?;
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut found = Vec::new();
    for entry in entries.iter().filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')) {
        let path = entry.path();
        let path = path.strip_prefix(".").unwrap_or(&path);
        if !entry.file_type().with_context(cannot)?.is_dir() {
            found.extend(is_wanted(path).then(|| path.to_owned()));
        } else if !GENERATED.iter().any(|name| entry.file_name() == *name) && results_folder::kind(path).is_none() {
            found.extend(below(path, is_wanted)?);
        }
    }
    Ok(found)
}

/// Whether `path` is a `.ron` file whose text `is_wanted` accepts. One that cannot be read is, so that its error is
/// reported.
pub fn is_ron(path: &Path, is_wanted: fn(&str) -> bool) -> bool {
    let read = || Source::read_as_written(&path.to_string_lossy(), &[]).ok();
    has_ron_extension(path)
        && (path.is_file() || !path.exists())
        && read().is_none_or(|source| is_wanted(source.text()))
}
