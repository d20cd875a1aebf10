//! Writes a file in one step, so that a full disk leaves neither a partial file nor a damaged old one.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use gameday_files::paths::{canonical, parent};
use tempfile::NamedTempFile;

/// The start and the end of the name of a temporary file.
const PREFIX: &str = ".gameday-";
const SUFFIX: &str = ".partial";

/// Creates the file at `path`. Fails if it exists.
pub fn create(path: &Path, text: &str) -> io::Result<()> {
    write_aside(path, text)?.persist_noclobber(path)?;
    Ok(())
}

/// Creates or replaces the file at `path`. Keeps its symbolic links and its permissions.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    if path.symlink_metadata().is_err() {
        return write_aside(path, text)?.persist(path).map(drop).map_err(|failed| failed.error);
    }
    // A pipe or a device cannot be replaced, and /dev/stdout can be a link to a file that a shell has open.
    if !path.is_file() || path.starts_with("/dev") {
        return fs::write(path, text);
    }

    let real = canonical(path)?;
    let permissions = fs::OpenOptions::new().append(true).open(&real)?.metadata()?.permissions();
    let aside = write_aside(&real, text)?;
    fs::set_permissions(&aside, permissions)?;
    aside.persist(&real)?;
    Ok(())
}

/// Removes the temporary files that killed processes have left beside `path`.
pub fn remove_abandoned(path: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(parent(path)) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(|name| name.starts_with(PREFIX) && name.ends_with(SUFFIX))
            && let Ok(file) = fs::File::open(entry.path())
            && file.try_lock().is_ok()
        {
            // Its writer or another process may just have moved or removed it.
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(())
}

/// Writes `text` to a file beside `path`, which is deleted unless it is persisted. Its lock shows that it is in use.
fn write_aside(path: &Path, text: &str) -> io::Result<NamedTempFile> {
    let mut builder = tempfile::Builder::new();
    // Override the temporary file's private permissions, so that the umask applies as for any new file.
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));

    let mut file = loop {
        let file = builder.prefix(PREFIX).suffix(SUFFIX).tempfile_in(path.with_file_name(""))?;
        // A file that cannot be locked is never taken for abandoned. One that was not yet locked may have been.
        if file.as_file().lock().is_err() || file.path().exists() {
            break file;
        }
    };
    file.as_file_mut().write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    Ok(file)
}
