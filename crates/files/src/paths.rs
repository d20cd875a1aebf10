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
    let whole = path.canonicalize()?;
    Ok(whole.to_str().and_then(without_long_prefix).map_or(whole, PathBuf::from))
}

/// A canonical path of Windows without its prefix for long paths, which the standard library adds where it is needed.
/// `None` if it has none. The crate `dunce` would keep the prefix of a network share.
fn without_long_prefix(path: &str) -> Option<String> {
    match path.strip_prefix(r"\\?\UNC\") {
        Some(share) => Some(format!(r"\\{share}")),
        // A volume without a drive letter has no other name.
        None => path.strip_prefix(r"\\?\").filter(|rest| rest.get(1..2) == Some(":")).map(str::to_owned),
    }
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
    path.to_string_lossy().replace(MAIN_SEPARATOR, "/")
}

/// The path that leads from `folder` to `path`, as it is [`shown`]. Both must be canonical.
pub fn relative(folder: &Path, path: &Path) -> String {
    let way = pathdiff::diff_paths(shortened(path), shortened(folder)).unwrap_or_else(|| path.to_owned());
    if way.as_os_str().is_empty() { ".".to_owned() } else { shown(&way) }
}

/// Whether `name` stays in any folder that it is joined to, symbolic links aside.
pub fn stays_inside(name: &Path) -> bool {
    // On Windows, a later name such as `C:` would replace the folder too, if it were joined by itself.
    let mut parts = name.iter().flat_map(|part| Path::new(part).components());
    parts.all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// The relative path at which a temporary folder mirrors the absolute `path`.
pub fn mirrored(path: &Path) -> PathBuf {
    shortened(path).components().filter(|part| matches!(part, Component::Normal(_))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drive_and_a_share_lose_the_prefix_for_long_paths() {
        assert_eq!(without_long_prefix(r"\\?\C:\shop").unwrap(), r"C:\shop");
        assert_eq!(without_long_prefix(r"\\?\UNC\server\share\shop").unwrap(), r"\\server\share\shop");
        assert_eq!(without_long_prefix(r"\\?\Volume{1}\shop"), None);
        assert_eq!(without_long_prefix("/shop"), None);
    }
}
