//! Gives each SARIF result a file, relative to the root of the repository. GitHub resolves paths from there, and
//! rejects the whole log if one result has no location.

use std::fs;
use std::path::{Path, PathBuf};

use gameday_files::paths::{identity, parent, relative, repository_of};
use reports::review::Report;

/// The files that stand for a chart or an overlay.
const MAIN_FILES: [&str; 4] = ["Chart.yaml", "kustomization.yaml", "kustomization.yml", "Kustomization"];

/// The files at which the results of an audit or a review can be shown.
pub struct Locations {
    /// The root of the repository. Without one, it is the current folder, or else the folder of the input.
    root: PathBuf,
    input: PathBuf,
    /// The name of each target, and the file for its results that have none of their own.
    targets: Vec<(String, PathBuf)>,
    /// The canonical paths of the changed files, which include the deleted ones.
    changed: Vec<PathBuf>,
}

impl Locations {
    /// `input` is the file or folder that the command was given.
    pub fn new(input: &Path) -> Locations {
        let input = identity(input);
        let folder = if input.is_dir() { input.as_path() } else { parent(&input) };
        let here = Some(identity(Path::new("."))).filter(|here| input.starts_with(here));
        let root = repository_of(folder).or(here).unwrap_or_else(|| folder.to_owned());
        Locations { root, input, targets: Vec::new(), changed: Vec::new() }
    }

    /// Allows results at the `changed` files, even if they no longer exist.
    pub fn with_changed(self, changed: Vec<PathBuf>) -> Locations {
        Locations { changed, ..self }
    }

    /// Adds the target `name`. The first of its canonical `paths` that gives a file in the repository stands for it.
    pub(crate) fn add_target(&mut self, name: &str, paths: impl IntoIterator<Item = PathBuf>) {
        if let Some(file) = paths.into_iter().find_map(|path| self.file(path)) {
            self.targets.push((name.to_owned(), file));
        }
    }

    /// The report as a SARIF log.
    pub fn sarif(&self, report: &Report) -> String {
        report.sarif(&|id, position| {
            let (file, line) =
                position.and_then(|(name, line)| self.named(name, line)).unwrap_or_else(|| (self.fallback(id), None));
            (relative(&self.root, &file), line)
        })
    }

    /// The file that a result names, with its line if that is a line of this file.
    fn named(&self, name: &str, line: Option<u64>) -> Option<(PathBuf, Option<u64>)> {
        match name.strip_suffix(" (rendered)") {
            Some(folder) => Some((self.file(identity(Path::new(folder)))?, None)),
            None => Some((self.file(identity(Path::new(name)))?, line)),
        }
    }

    /// The file for the result `id`. If there are several targets, an id starts with the name of its own.
    fn fallback(&self, id: &str) -> PathBuf {
        let matching = self.targets.iter().filter(|(name, _)| id.starts_with(name.as_str()));
        match matching.max_by_key(|(name, _)| name.len()).or(self.targets.first()) {
            Some((_, file)) => file.clone(),
            None => self.file(self.input.clone()).unwrap_or_else(|| self.input.clone()),
        }
    }

    /// The file at `path`, or the main file of that folder, if the repository has or had it.
    fn file(&self, path: PathBuf) -> Option<PathBuf> {
        let file = if path.is_dir() { main_file(&path)? } else { path };
        (file.starts_with(&self.root) && (file.is_file() || self.changed.contains(&file))).then_some(file)
    }
}

/// The file that stands for a chart or an overlay, or else the first YAML file in `folder`.
fn main_file(folder: &Path) -> Option<PathBuf> {
    if let Some(file) = MAIN_FILES.iter().map(|name| folder.join(name)).find(|file| file.is_file()) {
        return Some(file);
    }

    let files = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")).min()
}
