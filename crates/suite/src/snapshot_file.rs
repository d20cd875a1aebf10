//! The place of a snapshot, for `gameday test` and `gameday snapshot`.

use std::fs;
use std::path::{Path, PathBuf};

use gameday_syntax::composition::Combination;

/// The path of a snapshot, in the folder `snapshots` beside the scenario: `shop.snap`, or `shop@staging@zone.snap`.
pub fn snapshot_path(file: &Path, combination: &Combination, extension: &str) -> PathBuf {
    let mut name = file.file_stem().unwrap_or_default().to_owned();
    combination.names().for_each(|part| name.push(format!("@{part}")));
    name.push(format!(".{extension}"));
    file.with_file_name("snapshots").join(name)
}

/// Writes a file atomically.
pub fn write(place: &Path, text: &str) -> std::io::Result<()> {
    if let Some(folder) = place.parent() {
        fs::create_dir_all(folder)?;
    }
    gameday_store::whole_file::replace(place, text)
}
