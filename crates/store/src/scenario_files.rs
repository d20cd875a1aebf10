//! Finds gameday's files in a folder.

use std::path::{Path, PathBuf};

use gameday_loader::text::Source;
use gameday_syntax::source::has_ron_extension;
use walkdir::{DirEntry, WalkDir};

use crate::results_folder::{self, unreadable};

/// The folders of build output and dependencies, which are not searched.
const GENERATED: [&str; 2] = ["target", "node_modules"];

/// The files below `folder` that `is_wanted` accepts, in order.
///
/// Hidden folders, results folders and links to folders are not searched.
pub fn below(folder: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> anyhow::Result<Vec<PathBuf>> {
    let is_searched = |entry: &DirEntry| {
        let is_generated = GENERATED.iter().any(|name| entry.file_name() == *name);
        let is_skipped = entry.file_type().is_dir() && (is_generated || results_folder::kind(entry.path()).is_some());
        !is_skipped && !entry.file_name().to_string_lossy().starts_with('.')
    };

    let mut found = Vec::new();
    for entry in WalkDir::new(folder).min_depth(1).sort_by_file_name().into_iter().filter_entry(is_searched) {
        let entry = entry.map_err(unreadable)?;
        let path = entry.path().strip_prefix(".").unwrap_or(entry.path());
        if !entry.file_type().is_dir() && is_wanted(path) {
            found.push(path.to_owned());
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
