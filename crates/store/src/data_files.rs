//! Copies a scenario's data files, so that a stored or extracted scenario is self-contained.

use std::fs;
use std::io::{ErrorKind, Read};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use gameday_analysis::built_in;
use gameday_files::paths::stays_inside;
use gameday_loader::{DataFiles, Loaded};

/// A data file that a scenario refers to, with only what the scenario reads from it.
pub struct DataFile {
    /// The path as the scenario writes it.
    name: String,
    content: String,
}

/// Reads the data files of the scenario `loaded`, which came from `path`, along with their licence notices.
pub fn read(path: &str, loaded: &Loaded) -> anyhow::Result<Vec<DataFile>> {
    // The scenario has been loaded, so a file that is not in its folder is that of a built-in scenario.
    let source = DataFiles::in_folder(gameday_analysis::folder_of(path)).or_built_in(built_in::DATA);
    let mut files = Vec::new();
    for name in &loaded.inputs.files {
        let content = loaded.inputs.uses.copy(source, name).map_err(|error| anyhow!("cannot copy {error}"))?;
        files.push(DataFile { name: name.clone(), content });

        let mut original = Vec::new();
        let read = source.open(name).and_then(|mut file| file.read_to_end(&mut original));
        read.with_context(|| format!("cannot read {}", source.path(name).display()))?;
        if let Some((name, text)) = built_in::notice(&original) {
            files.push(DataFile { name: name.to_owned(), content: text.into() });
        }
    }
    Ok(files)
}

/// Stores `files` with `store`, and returns the scenario `text` with the paths of the copies.
///
/// `store` is called with candidate paths until it accepts one. It returns the path that it wrote, or `None` if the
/// candidate is taken.
pub fn copy(
    files: &[DataFile],
    mut text: String,
    mut store: impl FnMut(&str, &[u8]) -> anyhow::Result<Option<String>>,
) -> anyhow::Result<String> {
    for file in files {
        // Never give a copy the name of another data file, because references to that name would then be ambiguous.
        let is_free = |path: &String| *path == file.name || files.iter().all(|other| other.name != *path);
        for path in file.paths().filter(is_free) {
            if let Some(path) = store(&path, file.content.as_bytes())? {
                text = rename(&text, &file.name, &path);
                break;
            }
        }
    }
    Ok(text)
}

impl DataFile {
    /// Candidate paths for a copy of this file, in order of preference. All are inside the results folder and outside
    /// `cells/`.
    fn paths(&self) -> impl Iterator<Item = String> {
        let parts: Vec<_> = Path::new(&self.name).components().filter(|part| *part != Component::CurDir).collect();
        let is_inside = stays_inside(Path::new(&self.name));
        let parts: Vec<_> = parts.iter().map(|part| part.as_os_str().to_string_lossy()).collect();
        let path = match &parts[..] {
            [first, .., last] if !is_inside || first == "cells" => format!("data/{last}"),
            _ => parts.join("/"),
        };
        (1..).map(move |number| if number == 1 { path.clone() } else { format!("data-{number}/{path}") })
    }
}

/// Replaces a path in a scenario's string literals, including those nested in the overrides of a `Set` action.
fn rename(text: &str, from: &str, to: &str) -> String {
    let spellings = |path: &str| {
        let quoted = format!("{path:?}");
        // Also match the form with escaped single quotes, which RON's writer produces.
        let escaped = path.escape_debug();
        [quoted.escape_debug().to_string(), format!("\"{escaped}\""), format!("={escaped}\""), quoted]
    };
    spellings(from).iter().zip(spellings(to)).fold(text.to_owned(), |text, (from, to)| text.replace(from, &to))
}

/// Returns the built-in data files that the scenario `text` mentions, along with their licence notices. A mention in a
/// comment, such as a suggested override, also counts.
pub fn built_in_files(text: &str) -> Vec<(&'static str, &'static str)> {
    let used = built_in::DATA.iter().filter(|(name, _)| text.contains(name));
    let mut files: Vec<_> =
        used.flat_map(|&file| [Some(file), built_in::notice(file.1.as_bytes())]).flatten().collect();
    files.sort_unstable();
    files.dedup();
    files
}

/// Writes `files` next to `scenario`, and returns the paths that were created. Fails without writing anything if one
/// already exists with different content.
pub fn extract(files: &[(&str, &str)], scenario: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut missing = Vec::new();
    for (name, text) in files {
        let path = scenario.with_file_name(name);
        match fs::read(&path) {
            Ok(content) if content == text.as_bytes() => {}
            Ok(_) => bail!("{} exists and differs from the built-in file; choose another folder", path.display()),
            Err(error) if error.kind() == ErrorKind::NotFound => missing.push((path, text)),
            Err(error) => return Err(error).context(format!("cannot read {}", path.display())),
        }
    }
    for (path, text) in &missing {
        let written =
            path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| crate::whole_file::replace(path, text));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(missing.into_iter().map(|(path, _)| path).collect())
}
