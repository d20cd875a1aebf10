//! Access to the files that an input refers to, such as those of `include`, `extends` and `env_file`.

use std::io;

use gameday_files::paths::resolve;

use crate::File;

/// A file of more than this many bytes is assumed to be data or generated, and is not searched for settings and
/// addresses.
const BYTES_MAX: u64 = 1 << 20;

/// The files that readers may open. Paths use `/`, and are relative to the same folder as the names of the inputs.
pub trait FileSystem {
    /// The text of a file.
    ///
    /// # Errors
    ///
    /// If the file does not exist, is not text, or must not be read.
    fn read(&self, path: &str) -> io::Result<String>;

    /// Lists a folder's entries in sorted order, with `/` after each subfolder. The list is empty if `folder` is not a
    /// folder.
    fn list(&self, folder: &str) -> Vec<String>;

    /// Whether `path` is a symbolic link. Searches do not follow links to folders, which can form loops.
    fn is_link(&self, _path: &str) -> bool {
        false
    }

    /// The size of a file in bytes, if it is known without reading the file.
    fn size(&self, _path: &str) -> Option<u64> {
        None
    }
}

/// Reads a file for searching. If the file is too large, adds a note to `notes` and returns `None`.
pub(crate) fn read_bounded(files: &dyn FileSystem, path: &str, notes: &mut Vec<String>) -> Option<String> {
    if files.size(path).is_none_or(|size| size <= BYTES_MAX) {
        let text = files.read(path).ok()?;
        if text.len() as u64 <= BYTES_MAX {
            return Some(text);
        }
    }
    notes.push(format!(
        "{path} is larger than {} MiB, so it was not searched for settings or addresses",
        BYTES_MAX >> 20
    ));
    None
}

/// A set of files in memory.
impl FileSystem for &[File] {
    fn read(&self, path: &str) -> io::Result<String> {
        let path = join("", path);
        let file = self.iter().find(|file| join("", &file.name) == path);
        file.map(|file| file.text.clone()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn list(&self, folder: &str) -> Vec<String> {
        let folder = join("", folder);
        let prefix = if folder.is_empty() || folder.ends_with('/') { folder } else { folder + "/" };
        let name =
            |file: &File| Some(join("", &file.name).strip_prefix(&prefix)?.split_inclusive('/').next()?.to_owned());
        let mut names: Vec<String> = self.iter().filter_map(name).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

/// The last part of a path.
pub(crate) fn file_name(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}

/// The folder of a file; empty for the current one.
pub(crate) fn folder(path: &str) -> &str {
    &path[..path.len() - file_name(path).len()]
}

/// Resolves `path` in `folder`, and removes `.` and `..` as far as possible.
pub(crate) fn join(folder: &str, path: &str) -> String {
    resolve(folder, path)
}
