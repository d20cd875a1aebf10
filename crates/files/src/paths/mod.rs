//! Resolves, compares and prints the paths of files.
//!
//! This file has what needs the file system. What differs between platforms is in [`Syntax`], which works on text, so
//! that the rules of Windows are tested everywhere.

mod syntax;

use std::io;
use std::path::{Component, Path, PathBuf};

pub use self::syntax::Syntax;

/// The folder that contains `path`; `.` for a bare name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Joins `folder` and `relative`, and removes `.` and `..` unless a symbolic link would make the result a different
/// file.
pub fn join(folder: &Path, relative: impl AsRef<Path>) -> PathBuf {
    let joined = folder.join(relative);
    let mut short = PathBuf::new();
    let mut climbs = false;
    for part in joined.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if short.file_name().is_some() => climbs |= short.pop(),
            _ => short.push(part),
        }
    }
    if short.as_os_str().is_empty() {
        short.push(".");
    }
    if climbs && joined.exists() && real(&short) != real(&joined) { joined } else { short }
}

/// The absolute path without symbolic links. Use it instead of [`Path::canonicalize`], whose result on Windows starts
/// with `\\?\`. Such a path equals none that the user, Git or `current_dir` gives.
///
/// # Errors
///
/// If there is no such file.
pub fn canonical(path: &Path) -> io::Result<PathBuf> {
    let whole = path.canonicalize()?;
    Ok(whole.to_str().map(|text| PathBuf::from(Syntax::HOST.plain(text))).unwrap_or(whole))
}

/// The canonical path, which identifies a file; `path` itself if there is no such file.
pub fn real(path: &Path) -> PathBuf {
    canonical(path).unwrap_or_else(|_| path.to_owned())
}

/// The canonical path of a file or folder that need not exist yet.
pub fn identity(path: &Path) -> PathBuf {
    let whole = Path::new(".").join(path);
    for ancestor in whole.ancestors() {
        if let (Ok(mut found), Ok(rest)) = (canonical(ancestor), whole.strip_prefix(ancestor)) {
            found.extend(rest);
            return found;
        }
    }
    path.to_owned()
}

/// The canonical path of the folder of `path`, with its name. Unlike [`identity`], this does not follow a link at
/// `path`.
pub fn in_real_folder(path: &Path) -> PathBuf {
    match path.file_name() {
        Some(name) => identity(parent(path)).join(name),
        None => identity(path),
    }
}

/// The root of the Git repository that contains `folder`.
pub fn repository_of(folder: &Path) -> Option<PathBuf> {
    real(folder).ancestors().find(|folder| folder.join(".git").exists()).map(Path::to_owned)
}

/// Whether `path` is `folder` or below it. Both must come from [`join`] on the same root.
pub fn is_within(path: &Path, folder: &Path) -> bool {
    path.starts_with(folder) || folder == Path::new(".") && path.is_relative()
}

/// A path as messages and scenarios show it, with forward slashes on every platform.
pub fn shown(path: &Path) -> String {
    Syntax::HOST.shown(&path.to_string_lossy())
}

/// The path that leads from `folder` to `path`, as it is [`shown`]. Both must be canonical.
pub fn relative(folder: &Path, path: &Path) -> String {
    Syntax::HOST.relative(&folder.to_string_lossy(), &path.to_string_lossy())
}

/// Whether `name` stays in any folder that it is joined to, symbolic links aside.
pub fn stays_inside(name: &Path) -> bool {
    Syntax::HOST.stays_inside(&name.to_string_lossy())
}

/// The relative path at which a temporary folder mirrors the absolute `path`.
pub fn mirrored(path: &Path) -> PathBuf {
    Syntax::HOST.mirrored(&path.to_string_lossy()).into()
}
