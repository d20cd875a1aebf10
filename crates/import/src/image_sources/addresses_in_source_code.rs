//! Collects the lines of a program's source code and built-in settings that can contain an address.

use crate::referenced_files::{FileSystem, file_name, join, read_bounded};
use crate::value_origin::{Location, Origin, Sourced};

/// The maximum number of files searched per program.
const FILES_MAX: usize = 2_000;
/// The maximum number of folders listed per search.
pub(super) const FOLDERS_MAX: usize = 5_000;
const DEPTH_MAX: usize = 12;
/// Lines longer than this are assumed to be generated or minified, and are not searched.
const LINE_BYTES_MAX: usize = 400;
const CODE: [&str; 15] =
    ["go", "py", "js", "mjs", "cjs", "ts", "java", "kt", "scala", "cs", "rb", "php", "rs", "ex", "exs"];
const SETTINGS: [&str; 5] = ["yaml", "yml", "properties", "json", "toml"];
/// Name prefixes of application settings files. Other files with the same extensions are assumed to be data, manifests
/// or tool settings.
const SETTINGS_NAMES: [&str; 6] = ["application", "bootstrap", "appsettings", "config", "settings", "database"];
const SKIPPED_FOLDERS: &str = "node_modules vendor third_party venv site-packages target dist obj __pycache__ test \
    tests testdata __tests__ spec e2e fixtures mocks example examples docs doc static public scripts tools hack";
/// Words in the names of files that do not run in production.
const SKIPPED_WORDS: [&str; 10] =
    ["test", "tests", "spec", "mock", "dev", "development", "local", "example", "locustfile", "conftest"];
/// Lower-case substrings that suggest that a line contains an address.
const HINTS: [&str; 9] = ["://", "host", "addr", "url", "uri", "endpoint", "server", "broker", "feignclient"];

/// The result of searching a source folder.
pub(super) struct Code {
    pub(super) lines: Vec<Sourced<String>>,
    /// Notes on files and folders that were too large to search.
    pub(super) notes: Vec<String>,
}

/// Whether a folder with this name holds nothing that runs in production.
pub(crate) fn is_auxiliary(name: &str) -> bool {
    name.starts_with('.') || SKIPPED_FOLDERS.split(' ').any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether to skip a folder when searching. Symbolic links are skipped because they can form a loop or leave the
/// repository.
pub(super) fn is_skipped(folder: &str, files: &dyn FileSystem) -> bool {
    is_auxiliary(file_name(folder)) || files.is_link(folder)
}

pub(super) fn read(folder: &str, files: &dyn FileSystem) -> Code {
    let mut paths = Vec::new();
    let mut folders = 0;
    let mut notes = Vec::new();
    collect(folder, 0, files, &mut paths, &mut folders);
    let shown = if folder.is_empty() { "." } else { folder };
    if paths.len() > FILES_MAX {
        notes.push(format!("only the first {FILES_MAX} source files in {shown} were searched for addresses"));
    } else if folders > FOLDERS_MAX {
        notes.push(format!("only the first {FOLDERS_MAX} folders in {shown} were searched for addresses"));
    }
    let mut lines = Vec::new();
    for path in paths.iter().take(FILES_MAX) {
        let text = read_bounded(files, path, &mut notes).unwrap_or_default();
        let start = Location::new(path, 1, 1);
        let found = (1..).zip(text.lines().map(str::trim)).filter(|(_, line)| can_have_address(line));
        lines.extend(found.map(|(number, line)| Sourced::new(line.to_owned(), Origin::File(start.at(number, 1)))));
    }
    Code { lines, notes }
}

fn collect(folder: &str, depth: usize, files: &dyn FileSystem, paths: &mut Vec<String>, folders: &mut usize) {
    *folders += 1;
    if paths.len() > FILES_MAX || *folders > FOLDERS_MAX {
        return;
    }
    let names = files.list(folder);
    // Skip a subfolder that has its own Dockerfile, because it belongs to another program.
    if depth > 0 && !folder.ends_with("src") && names.iter().any(|name| name == "Dockerfile") {
        return;
    }
    for name in names {
        match name.strip_suffix('/') {
            Some(inner) if depth < DEPTH_MAX && !is_skipped(&join(folder, inner), files) => {
                collect(&join(folder, inner), depth + 1, files, paths, folders)
            }
            None if is_source(&name) => paths.push(join(folder, &name)),
            _ => {}
        }
    }
}

fn is_source(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let Some((stem, extension)) = name.rsplit_once('.') else { return false };
    let is_settings =
        SETTINGS.contains(&extension) && SETTINGS_NAMES.contains(&stem.split(['-', '.']).next().unwrap_or(stem));
    (CODE.contains(&extension) || is_settings) && !stem.split(['-', '_', '.']).any(|word| SKIPPED_WORDS.contains(&word))
}

fn can_have_address(line: &str) -> bool {
    let is_comment = ["//", "#", "*", "/*"].iter().any(|start| line.starts_with(start));
    if is_comment || line.len() > LINE_BYTES_MAX {
        return false;
    }
    let has_port =
        || line.as_bytes().windows(3).any(|three| three[0] == b':' && three[1..].iter().all(u8::is_ascii_digit));
    let lower = line.to_ascii_lowercase();
    HINTS.iter().any(|hint| lower.contains(hint)) || has_port()
}
