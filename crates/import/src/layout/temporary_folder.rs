//! Private temporary folders, which can also be removed when the process is interrupted.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tempfile::TempDir;

static EXISTING: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

fn existing() -> MutexGuard<'static, Vec<PathBuf>> {
    EXISTING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A folder that only the user can read, because values files contain secrets. It is removed when it is dropped.
pub(super) struct PrivateFolder(TempDir);

impl PrivateFolder {
    pub(super) fn create_in(place: &Path) -> std::io::Result<PrivateFolder> {
        let mut builder = tempfile::Builder::new();
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let mut existing = existing();
        let folder = builder.prefix(".gameday-chart-").tempdir_in(place)?;
        existing.push(folder.path().to_owned());
        Ok(PrivateFolder(folder))
    }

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
