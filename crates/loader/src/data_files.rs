//! Access to the data files that a scenario names.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use gameday_files::paths::{canonical, join, shown};

/// The files that a user has opened in a browser, which has no file system: the text of each, by its path.
pub type OpenedFiles = Arc<BTreeMap<String, String>>;

/// Where a scenario's data files are: in a folder, or built into the binary. A file in the folder wins.
#[derive(Clone, Copy, Debug)]
pub struct DataFiles<'a> {
    folder: &'a Path,
    built_in: &'static [(&'static str, &'static str)],
    cache: Option<&'a Cache>,
    /// If set, these files replace the file system.
    opened: Option<&'a OpenedFiles>,
}

/// The parsed contents of data files, keyed by a description of what was read.
type Cache = Arc<Mutex<BTreeMap<String, Box<dyn Any + Send>>>>;

/// Data files that are read and parsed only once, however many variants of a scenario name them.
#[derive(Clone)]
pub(crate) struct CachedFiles {
    folder: PathBuf,
    built_in: &'static [(&'static str, &'static str)],
    cache: Cache,
    opened: Option<OpenedFiles>,
}

/// The text leaves out the folder, because it is a part of what identifies a stored run.
impl fmt::Debug for CachedFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl CachedFiles {
    pub(crate) fn new(files: DataFiles<'_>) -> CachedFiles {
        CachedFiles {
            folder: files.folder.to_owned(),
            built_in: files.built_in,
            cache: files.cache.cloned().unwrap_or_default(),
            opened: files.opened.cloned(),
        }
    }

    pub(crate) fn get(&self) -> DataFiles<'_> {
        DataFiles {
            folder: &self.folder,
            built_in: self.built_in,
            cache: Some(&self.cache),
            opened: self.opened.as_ref(),
        }
    }
}

impl<'a> DataFiles<'a> {
    /// Files relative to `folder`.
    pub fn in_folder(folder: &'a Path) -> DataFiles<'a> {
        DataFiles { folder, built_in: &[], cache: None, opened: None }
    }

    /// Falls back on `built_in`, a list of file names and contents.
    pub fn or_built_in(self, built_in: &'static [(&'static str, &'static str)]) -> DataFiles<'a> {
        DataFiles { built_in, ..self }
    }

    /// Reads from `opened` instead of the file system.
    pub fn among(self, opened: &'a OpenedFiles) -> DataFiles<'a> {
        DataFiles { opened: Some(opened), ..self }
    }

    /// The path of `file` among [`OpenedFiles`].
    pub fn opened_path(self, file: &str) -> String {
        shown(&join(self.folder, file))
    }

    /// The path at which `file` is looked for first.
    pub fn path(self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    /// Opens `file`.
    ///
    /// # Errors
    ///
    /// If the file cannot be read. The error kind is `InvalidInput` if it is not a regular file.
    pub fn open(self, file: &str) -> io::Result<Box<dyn Read>> {
        if let Some(text) = self.opened.and_then(|opened| opened.get(&self.opened_path(file))) {
            return Ok(Box::new(io::Cursor::new(text.clone())));
        }
        if let Some(text) = self.built_in(file) {
            return Ok(Box::new(text.as_bytes()));
        }
        if self.opened.is_some() {
            return Err(io::Error::other(gameday_syntax::source::NOT_OPENED));
        }

        let path = self.path(file);
        // Check the file type before opening it, because opening a pipe with no writer blocks.
        if !fs::metadata(&path)?.is_file() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "not a regular file"));
        }
        Ok(Box::new(File::open(path)?))
    }

    /// Calls `read` and returns its result. If the files are [cached](CachedFiles), reuses the result of an earlier
    /// call with the same `key`.
    pub(crate) fn cached<T: Clone + Send + 'static>(self, key: fmt::Arguments<'_>, read: impl FnOnce() -> T) -> T {
        let Some(cache) = self.cache else { return read() };
        let key = key.to_string();
        let lock = || cache.lock().unwrap_or_else(PoisonError::into_inner);
        let known = lock().get(&key).and_then(|value| value.downcast_ref::<T>()).cloned();
        known.unwrap_or_else(|| {
            let value = read();
            lock().insert(key, Box::new(value.clone()));
            value
        })
    }

    /// Whether error messages may quote the contents of `file`. They may if it is built in or is inside the scenario's
    /// folder.
    pub(crate) fn may_quote(self, file: &str) -> bool {
        if self.opened.is_some() {
            return true;
        }

        let folder = if self.folder.as_os_str().is_empty() { Path::new(".") } else { self.folder };
        let real = (canonical(folder), canonical(&self.path(file)));
        self.built_in(file).is_some() || matches!(real, (Ok(folder), Ok(path)) if path.starts_with(&folder))
    }

    fn built_in(self, file: &str) -> Option<&'static str> {
        let (_, text) = self.built_in.iter().find(|(name, _)| *name == file)?;
        self.path(file).symlink_metadata().is_err().then_some(text)
    }
}
