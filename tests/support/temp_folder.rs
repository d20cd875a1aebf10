//! A temporary folder for the files that a scenario refers to.

use std::path::Path;

use tempfile::TempDir;

/// A folder that is removed when this is dropped.
pub struct TempFolder(TempDir);

impl TempFolder {
    /// Creates a temporary folder, whose name starts with `test`, and writes `text` to `file` in it.
    pub fn new(test: &str, file: &str, text: &str) -> TempFolder {
        let folder = TempFolder(TempDir::with_prefix(test).unwrap());
        folder.write(file, text);
        folder
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    pub fn write(&self, file: &str, text: &str) {
        std::fs::write(self.path().join(file), text).unwrap();
    }
}
