//! Access to the data files that a scenario names.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Where a scenario's data files are: in a folder, or built into the binary. A file in the folder wins.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct DataFiles<'a> {
    folder: &'a Path,
    built_in: &'static [(&'static str, &'static str)],
}

impl<'a> DataFiles<'a> {
    /// Files relative to `folder`.
    pub fn in_folder(folder: &'a Path) -> DataFiles<'a> {
        DataFiles { folder, built_in: &[] }
    }

    /// Falls back on `built_in`, a list of file names and contents.
    pub fn or_built_in(self, built_in: &'static [(&'static str, &'static str)]) -> DataFiles<'a> {
        DataFiles { built_in, ..self }
    }

    /// The path at which `file` is looked for first.
    pub fn path(self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    /// Opens `file`.
    ///
    /// # Errors
    ///
    /// If it cannot be read. The kind is `InvalidInput` if it is not a regular file.
    pub fn open(self, file: &str) -> io::Result<Box<dyn Read>> {
        if let Some(text) = self.built_in(file) {
            return Ok(Box::new(text.as_bytes()));
        }
        let path = self.path(file);
        // Checked first, because opening a pipe without a writer blocks.
        if !fs::metadata(&path)?.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
        }
        Ok(Box::new(File::open(path)?))
    }

    /// Whether error messages may quote `file`. They never quote a file outside the folder.
    pub(crate) fn may_quote(self, file: &str) -> bool {
        let folder = if self.folder.as_os_str().is_empty() { Path::new(".") } else { self.folder };
        let real = (folder.canonicalize(), self.path(file).canonicalize());
        self.built_in(file).is_some() || matches!(real, (Ok(folder), Ok(path)) if path.starts_with(&folder))
    }

    fn built_in(self, file: &str) -> Option<&'static str> {
        let (_, text) = self.built_in.iter().find(|(name, _)| *name == file)?;
        self.path(file).symlink_metadata().is_err().then_some(text)
    }
}
