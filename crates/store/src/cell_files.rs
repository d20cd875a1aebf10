//! Lists the files of the stored runs ("cells") in a results folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use gameday_studies::study::{CellName, Fingerprint};

/// The folder of finished runs within a study's folder.
pub(crate) const FOLDER: &str = "cells";
/// The file extension of finished runs.
pub(crate) const CELL: &str = "cell";
pub(crate) fn is_cell(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == CELL)
}

/// Lists the stored runs (`.cell` files) in a results folder, sorted by name.
pub fn cell_files(place: &Path) -> anyhow::Result<BTreeMap<CellName, PathBuf>> {
    Ok(files(place)?.into_iter().filter(|(_, path)| is_cell(path)).collect())
}

/// Lists the files in `cells/` that are named after a run: stored results, lock files, and leftovers of either.
pub(crate) fn files(place: &Path) -> anyhow::Result<Vec<(CellName, PathBuf)>> {
    let folder = place.join(FOLDER);
    let entries = match fs::read_dir(&folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.with_context(|| format!("cannot read {}", folder.display()))?,
    };
    let named = |path: PathBuf| {
        let (point, run) = path.file_name()?.to_str()?.split_once('.')?.0.split_once('-')?;
        Some((
            CellName { point: Fingerprint(u64::from_str_radix(point, 16).ok()?), replication: run.parse().ok()? },
            path,
        ))
    };
    Ok(entries.flatten().filter_map(|entry| named(entry.path())).collect())
}
