//! The rules by which a platform writes paths. Those of Windows follow the documentation of [`std::path::Prefix`].
//!
//! Not modelled: device paths such as `\\.\COM1`, and names that differ only in case. Canonical paths have one
//! spelling.

/// How a platform writes paths.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// Linux and macOS, where a backslash or a colon is part of a name.
    Posix,
    /// Both slashes separate names, and a path can start with a drive or a network share.
    Windows,
}

impl Syntax {
    /// The syntax of the platform that this program runs on.
    pub const HOST: Syntax = if cfg!(windows) { Syntax::Windows } else { Syntax::Posix };

    /// `path` without the prefix for long paths: `\\?\C:\shop` gives `C:\shop`. The standard library adds it where
    /// needed.
    pub fn plain(self, path: &str) -> String {
        let Some(rest) = path.strip_prefix(r"\\?\").filter(|_| self == Syntax::Windows) else {
            return path.to_owned();
        };
        match rest.strip_prefix(r"UNC\") {
            Some(share) => format!(r"\\{share}"),
            None if has_drive(rest) => rest.to_owned(),
            // A volume without a drive letter has no other name.
            None => path.to_owned(),
        }
    }

    /// The [plain](Syntax::plain) path with forward slashes.
    pub fn shown(self, path: &str) -> String {
        match self {
            Syntax::Posix => path.to_owned(),
            Syntax::Windows => self.plain(path).replace('\\', "/"),
        }
    }

    /// The path that leads from `folder` to `path`, which are both absolute. If they are on different drives, there is
    /// none, and this gives `path` itself.
    pub fn relative(self, folder: &str, path: &str) -> String {
        let [folder, path] = [folder, path].map(|text| self.shown(text));
        let (folder_root, from) = self.split(&folder);
        let (root, to) = self.split(&path);
        if !folder_root.trim_end_matches('/').eq_ignore_ascii_case(root.trim_end_matches('/')) {
            return path;
        }

        let [from, to] = [from, to].map(|rest| shortened(rest.split('/')));
        let common = from.iter().zip(&to).take_while(|(left, right)| left == right).count();
        let mut names = vec![".."; from.len() - common];
        names.extend(&to[common..]);
        if names.is_empty() { ".".to_owned() } else { names.join("/") }
    }

    /// Resolves `path` in `folder`, and removes `.` and `..` as far as possible. The path comes from a configuration
    /// file, which can have been written on Windows, so a backslash separates names in either syntax.
    pub fn resolve(self, folder: &str, path: &str) -> String {
        let [folder, path] = [folder, path].map(|text| self.shown(text));
        let is_whole = folder.is_empty() || !self.split(&path).0.is_empty();
        let whole = if is_whole { path } else { format!("{}/{path}", folder.trim_end_matches('/')) };

        let (root, rest) = self.split(&whole);
        format!("{root}{}", shortened(rest.split(['/', '\\'])).join("/"))
    }

    /// Whether `name` has no drive, no root and no `..`.
    pub fn stays_inside(self, name: &str) -> bool {
        let name = self.shown(name);
        // Joined by itself, a later name such as `C:` would replace the folder too.
        let is_drive = |part: &str| self == Syntax::Windows && has_drive(part);
        !name.starts_with('/') && name.split('/').all(|part| part != ".." && !is_drive(part))
    }

    /// The absolute `path` without its drive, its root and any `..`.
    pub fn mirrored(self, path: &str) -> String {
        let path = self.shown(path);
        let mut names = shortened(self.split(&path).1.split('/'));
        names.retain(|name| *name != "..");
        names.join("/")
    }

    /// Makes the paths below `folder` in `text` relative to that folder, whichever slashes they are written with.
    pub fn without_folder(self, text: &str, folder: &str) -> String {
        let start = format!("{}/", self.shown(folder));
        let text = text.replace(&start, "");
        match self {
            Syntax::Posix => text,
            Syntax::Windows => text.replace(&start.replace('/', "\\"), ""),
        }
    }

    /// Splits a [shown](Syntax::shown) path after its root, such as `/`, `C:/` or `//server/share/`.
    fn split(self, path: &str) -> (&str, &str) {
        let length = match self {
            Syntax::Windows if path.starts_with("//") => {
                path.match_indices('/').nth(3).map_or(path.len(), |(index, _)| index + 1)
            }
            Syntax::Windows if has_drive(path) => 2 + usize::from(path[2..].starts_with('/')),
            _ => usize::from(path.starts_with('/')),
        };
        path.split_at(length)
    }
}

fn has_drive(path: &str) -> bool {
    matches!(path.as_bytes(), [letter, b':', ..] if letter.is_ascii_alphabetic())
}

/// The `names` without `.`, and without each `..` that has a name to remove.
fn shortened<'a>(names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut kept = Vec::new();
    for name in names.filter(|name| !matches!(*name, "" | ".")) {
        if name == ".." && kept.last().is_some_and(|last| *last != "..") {
            kept.pop();
        } else {
            kept.push(name);
        }
    }
    kept
}
