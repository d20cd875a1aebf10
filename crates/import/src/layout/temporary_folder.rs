//! Private temporary folders, which can also be removed when the process is interrupted.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use gameday_files::paths::{parent, shown, stays_inside};
use tempfile::TempDir;

use super::Disk;

/// Why a temporary copy cannot be made.
#[derive(Debug, thiserror::Error)]
pub(super) enum CopyError {
    #[error("cannot create a folder in {}: {kind}", shown(.place))]
    CreateFolder { place: PathBuf, kind: std::io::ErrorKind },
    #[error("cannot write {}: {error}", shown(.path))]
    Write { path: PathBuf, error: std::io::Error },
    #[error("cannot copy to {}, which is outside the temporary folder", shown(.name))]
    Outside { name: PathBuf },
}

static EXISTING: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

fn existing() -> MutexGuard<'static, Vec<PathBuf>> {
    EXISTING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A folder that only the user can read, because values files contain secrets. It is removed when it is dropped.
pub(super) struct PrivateFolder(TempDir);

impl PrivateFolder {
    /// Creates a folder where `disk` may read it.
    pub(super) fn create(disk: &Disk) -> Result<PrivateFolder, CopyError> {
        let place = disk.boundary().map_or_else(std::env::temp_dir, Path::to_owned);
        PrivateFolder::create_in(&place).map_err(|error| CopyError::CreateFolder { place, kind: error.kind() })
    }

    /// The whole path of `name` in this folder. A name with a drive, a root or `..` is refused.
    pub(super) fn join(&self, name: impl AsRef<Path>) -> Result<PathBuf, CopyError> {
        let name = name.as_ref();
        if !stays_inside(name) {
            return Err(CopyError::Outside { name: name.to_owned() });
        }

        Ok(self.path().join(name))
    }

    /// Writes the file at the relative path `name`, and returns its whole path.
    pub(super) fn write(&self, name: impl AsRef<Path>, bytes: impl AsRef<[u8]>) -> Result<PathBuf, CopyError> {
        let path = self.join(name)?;
        match std::fs::create_dir_all(parent(&path)).and_then(|()| std::fs::write(&path, bytes)) {
            Ok(()) => Ok(path),
            Err(error) => Err(CopyError::Write { path, error }),
        }
    }

    fn create_in(place: &Path) -> std::io::Result<PrivateFolder> {
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let mut existing = existing();
        let folder = builder.prefix(".gameday-chart-").tempdir_in(place)?;
        existing.push(folder.path().to_owned());
        Ok(PrivateFolder(folder))
    }

    /// The folder itself. For a path in it, use [`join`](PrivateFolder::join).
    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for PrivateFolder {
    fn drop(&mut self) {
        existing().retain(|path| path != self.path());
    }
}

/// Removes the temporary folders of all imports in progress. Call it before the process exits without unwinding.
pub fn remove_temporary_folders() {
    for path in existing().drain(..) {
        // Ignore a failure, because the process is about to exit.
        let _ = std::fs::remove_dir_all(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_folder_refuses_a_path_that_leaves_it() {
        let outer = tempfile::tempdir().unwrap();
        let original = outer.path().join("web.yaml");
        std::fs::write(&original, "original").unwrap();
        let folder = PrivateFolder::create_in(outer.path()).unwrap();

        for name in [original.as_path(), Path::new("../web.yaml"), Path::new("base/../../web.yaml")] {
            assert!(matches!(folder.write(name, "copy"), Err(CopyError::Outside { .. })), "{name:?}");
        }

        assert_eq!(std::fs::read_to_string(&original).unwrap(), "original");
        assert_eq!(folder.write("base/web.yaml", "copy").unwrap(), folder.path().join("base/web.yaml"));
    }
}
