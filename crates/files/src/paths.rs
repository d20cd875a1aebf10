//! Resolves, compares and prints the paths of files.

use std::io;
use std::path::{Component, MAIN_SEPARATOR, Path, PathBuf};

/// The folder that contains `path`; `.` for a bare name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Joins `folder` and `relative`, and removes `.` and `..` unless a symbolic link would make the result a different
/// file.
pub fn join(folder: &Path, relative: impl AsRef<Path>) -> PathBuf {
    let joined = folder.join(relative);
    let short = shortened(&joined);
    let short = if short.as_os_str().is_empty() { PathBuf::from(".") } else { short };
    let climbs = joined.components().any(|part| part == Component::ParentDir);
    if climbs && joined.exists() && real(&short) != real(&joined) { joined } else { short }
}

/// `path` without `.`, and without each `..` that has a name to remove.
fn shortened(path: &Path) -> PathBuf {
    let mut short = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if short.file_name().is_some() => _ = short.pop(),
            _ => short.push(part),
        }
    }
    short
}

/// Resolves `path` in `folder` without looking at the disk. The path comes from a configuration file, which can have
/// been written on Windows, so a backslash separates names on every platform.
pub fn resolve(folder: &str, path: &str) -> String {
    shown(&shortened(&Path::new(&folder.replace('\\', "/")).join(path.replace('\\', "/"))))
}

/// The absolute path without symbolic links. Use it instead of [`Path::canonicalize`], whose result on Windows starts
/// with `\\?\`. Such a path equals none that the user, Git or `current_dir` gives.
///
/// # Errors
///
/// If there is no such file.
pub fn canonical(path: &Path) -> io::Result<PathBuf> {
    dunce::canonicalize(path)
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
    dunce::simplified(path).to_string_lossy().replace(MAIN_SEPARATOR, "/")
}

/// The path that leads from `folder` to `path`, as it is [`shown`]. Both must be canonical.
pub fn relative(folder: &Path, path: &Path) -> String {
    let way = pathdiff::diff_paths(shortened(path), shortened(folder)).unwrap_or_else(|| path.to_owned());
    if way.as_os_str().is_empty() { ".".to_owned() } else { shown(&way) }
}

/// Whether `name` stays in any folder that it is joined to, symbolic links aside.
pub fn stays_inside(name: &Path) -> bool {
    name.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// The relative path at which a temporary folder mirrors the absolute `path`.
pub fn mirrored(path: &Path) -> PathBuf {
    shortened(path).components().filter(|part| matches!(part, Component::Normal(_))).collect()
}
