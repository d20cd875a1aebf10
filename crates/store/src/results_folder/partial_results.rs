//! The temporary folder, `NAME.partial-N`, in which a process writes results until they are complete.
//!
//! Each process has its own folder and holds a file lock in it. The operating system releases the lock when the process
//! exits, so a later process can distinguish an abandoned folder from one that is in use.
//!
//! Files are not synced to disk, so a power failure can lose results that were just written.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The names of the entries in a temporary folder: the new results, the old results while they are being replaced, and
/// the lock file.
const NEW: &str = "new";
const OLD: &str = "old";
const LOCK: &str = "lock";

/// The content of the lock file. All gameday releases use this exact text to recognise a temporary folder as safe to
/// delete, so it must not change.
const ABOUT: &str = "gameday is writing results here, or was killed while it did; its next run clears this away.\n";

/// A temporary folder for results that are still being written. Dropping it deletes the folder and its contents.
#[derive(Debug)]
pub(super) struct Partial {
    /// The destination of the results.
    place: PathBuf,
    folder: PathBuf,
    _lock: File,
}

impl Partial {
    /// Creates a temporary folder for the results destined for `place`, and removes any that killed processes left
    /// behind.
    pub(super) fn begin(place: &Path) -> io::Result<Partial> {
        clear_abandoned(place)?;
        let mut number = 0;
        loop {
            number += 1;
            let mut folder = prefix(place);
            folder.push(number.to_string());
            let folder = place.with_file_name(folder);
            match fs::create_dir(&folder) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
                made => made?,
            }
            match lock(&folder) {
                Ok(Some(lock)) => return Ok(Partial { place: place.to_owned(), folder, _lock: lock }),
                // Another process mistook the folder for an abandoned one and removed it before this process could lock
                // it. Try the next folder number.
                Ok(None) => {}
                Err(error) => {
                    let _ = fs::remove_dir_all(&folder);
                    return Err(error);
                }
            }
        }
    }

    /// The folder in which the new results are written. After [`Partial::put`], it holds the old results instead.
    pub(super) fn results(&self) -> PathBuf {
        self.folder.join(NEW)
    }

    /// Moves the new results to their destination, atomically if the system can exchange two folders.
    ///
    /// Otherwise the destination is briefly missing. If the process is killed then, [`clear_abandoned`] restores the
    /// old results.
    pub(super) fn put(&self) -> io::Result<()> {
        let new = self.results();
        let old = self.folder.join(OLD);
        while exchange(&new, &self.place).is_err() {
            let replaces = match fs::rename(&self.place, &old) {
                Err(error) if error.kind() == ErrorKind::NotFound => false,
                moved => moved.map(|()| true)?,
            };
            match fs::rename(&new, &self.place) {
                Ok(()) if replaces => return fs::rename(&old, &new),
                Ok(()) => return Ok(()),
                // Another process moved its results to the destination first. Try again, so that this process's results
                // replace them.
                Err(error) if matches!(error.kind(), ErrorKind::DirectoryNotEmpty | ErrorKind::AlreadyExists) => {
                    if replaces {
                        fs::remove_dir_all(&old)?;
                    }
                }
                Err(error) => {
                    if replaces {
                        fs::rename(&old, &self.place)?;
                    }
                    return Err(error);
                }
            }
        }
        Ok(())
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // Ignore a failure to delete the temporary folder, because the next run removes it.
        let _ = remove(&self.folder);
    }
}

/// The name prefix of the temporary folders for `place`.
fn prefix(place: &Path) -> std::ffi::OsString {
    let mut name = place.file_name().unwrap_or_default().to_owned();
    name.push(".partial-");
    name
}

/// Locks a new temporary folder. Returns `None` if another process has removed or locked it in the meantime.
fn lock(folder: &Path) -> io::Result<Option<File>> {
    let path = folder.join(LOCK);
    let mut file = match File::create_new(&path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::AlreadyExists) => return Ok(None),
        made => made?,
    };
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => return Ok(None),
        locked => locked?,
    }
    file.write_all(ABOUT.as_bytes())?;
    // Check that the lock file is still the one that was opened. Before the lock was taken, another process may have
    // removed the folder and created a new one with the same name.
    if !same_file(&file, &path)? {
        return Ok(None);
    }
    fs::create_dir(folder.join(NEW))?;
    Ok(Some(file))
}

/// Whether `path` still names the open file.
fn same_file(file: &File, path: &Path) -> io::Result<bool> {
    let Ok(named) = fs::metadata(path) else { return Ok(false) };
    let open = file.metadata()?;
    #[cfg(unix)]
    let identity = |file: &fs::Metadata| std::os::unix::fs::MetadataExt::ino(file);
    #[cfg(not(unix))]
    let identity = |file: &fs::Metadata| file.created().ok();
    Ok(identity(&open) == identity(&named))
}

/// Removes the temporary folders for `place` that dead processes left behind. If a process was killed after moving the
/// old results away and before moving the new ones in, restores the old results.
fn clear_abandoned(place: &Path) -> io::Result<()> {
    let prefix = prefix(place);
    for entry in fs::read_dir(place.parent().unwrap_or(Path::new("/")))? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.as_encoded_bytes().strip_prefix(prefix.as_encoded_bytes());
        if !number.is_some_and(|number| number.iter().all(u8::is_ascii_digit)) || !entry.file_type()?.is_dir() {
            continue;
        }
        let folder = entry.path();
        // The process died before creating the lock file or after removing it. Remove the folder only if it is empty.
        let Ok(lock) = File::options().write(true).open(folder.join(LOCK)) else {
            let _ = fs::remove_dir(&folder);
            continue;
        };
        if !is_ours(&folder) || lock.try_lock().is_err() || !same_file(&lock, &folder.join(LOCK))? {
            continue;
        }
        let old = folder.join(OLD);
        if old.exists() && !place.exists() {
            fs::rename(old, place)?;
        }
        // Ignore a failure to delete the abandoned folder, because the new temporary folder can use another number.
        let _ = remove(&folder);
    }
    Ok(())
}

/// Whether `folder` contains only the entries that [`lock`] and [`Partial::put`] create, and so is safe to delete.
fn is_ours(folder: &Path) -> bool {
    let (Ok(text), Ok(entries)) = (fs::read_to_string(folder.join(LOCK)), fs::read_dir(folder)) else { return false };
    let only = |names: &[&str]| entries.flatten().all(|entry| names.iter().any(|name| entry.file_name() == *name));
    if text == ABOUT { only(&[LOCK, NEW, OLD]) } else { ABOUT.starts_with(&text) && only(&[LOCK]) }
}

/// Removes a temporary folder. The lock file is deleted last, because other processes only clean up folders that have
/// one.
fn remove(folder: &Path) -> io::Result<()> {
    for part in [NEW, OLD] {
        match fs::remove_dir_all(folder.join(part)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::remove_file(folder.join(LOCK))?;
    fs::remove_dir(folder)
}

/// Swaps two folders atomically.
#[cfg(any(target_os = "linux", target_vendor = "apple"))]
fn exchange(first: &Path, second: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    Ok(renameat_with(CWD, first, CWD, second, RenameFlags::EXCHANGE)?)
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
fn exchange(_first: &Path, _second: &Path) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}
