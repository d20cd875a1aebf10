//! Matches images with the Dockerfiles of a repository, by their names.

use std::collections::{BTreeMap, VecDeque};

use super::addresses_in_source_code::{FOLDERS_MAX, is_skipped};
use crate::applications::role_of_image;
use crate::container_config_files::{copies, mounted};
use crate::referenced_files::{FileSystem, file_name, folder, join, read_bounded};
use crate::system::MountedFile;
use crate::value_origin::Location;

/// How many levels below the root of a repository are searched.
const DEPTH_MAX: usize = 5;
/// Generic subfolder names, which do not identify a project.
const INNER_FOLDERS: [&str; 8] = ["src", "docker", "build", "deploy", "image", "container", "main", "package"];
/// The Maven and Gradle build files, which are also searched for because they can build an image without a Dockerfile.
const JAVA_BUILDS: [&str; 3] = ["pom.xml", "build.gradle", "build.gradle.kts"];
const PRODUCTION: [&str; 3] = ["prod", "production", "release"];
const NOT_PRODUCTION: [&str; 9] = ["dev", "development", "local", "test", "tests", "debug", "ci", "e2e", "base"];

/// How an image is built.
pub(super) struct Build {
    /// The path of the Dockerfile, or of the Maven or Gradle file.
    pub(super) file: String,
    pub(super) dockerfile: Option<MountedFile>,
}

/// A file that builds an image.
struct Candidate<'a> {
    root: &'a str,
    file: String,
    /// The words in the file's folder path below `root`, and in its variant name, such as `api` in `Dockerfile.api`.
    words: Vec<String>,
    /// How many of the last `words` must match the end of an image's name. Those words are the variant name, or else
    /// the name of the project's folder.
    name_length: usize,
    /// Breaks ties between the files of one folder. The lowest rank wins.
    rank: u8,
}

/// Strips the tag and digest from an image reference.
pub(super) fn repository(image: &str) -> &str {
    let image = image.split('@').next().unwrap_or(image).trim();
    image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(name, _)| name)
}

/// Searches below `roots` for the file that builds each of `images`. An image is omitted unless one file matches it
/// best.
///
/// `has_builds` is true if the Compose project has `build` sections. The Dockerfile in the repository's root is then
/// not assumed to build one of `images`.
pub(super) fn builds(
    images: &[&str],
    has_builds: bool,
    roots: &[String],
    files: &dyn FileSystem,
    notes: &mut Vec<String>,
) -> BTreeMap<String, Build> {
    let mut candidates = Vec::new();
    for root in roots.iter().filter(|_| !images.is_empty()) {
        // Search breadth first, so that reaching the folder limit omits only the deepest folders.
        let mut open = VecDeque::from([String::new()]);
        for _ in 0..FOLDERS_MAX {
            let Some(below) = open.pop_front() else { break };
            collect(root, &below, files, &mut candidates, &mut open);
        }
        if !open.is_empty() {
            let shown = if root.is_empty() { "." } else { root.as_str() };
            notes.push(format!("only the first {FOLDERS_MAX} folders in {shown} were searched for Dockerfiles"));
        }
    }
    let mut by_last_word: BTreeMap<Option<&String>, Vec<&Candidate<'_>>> = BTreeMap::new();
    candidates.iter().for_each(|candidate| by_last_word.entry(candidate.words.last()).or_default().push(candidate));
    let named = |image: &str| {
        let name = words(file_name(image));
        let common = |candidate: &Candidate<'_>| {
            candidate.words.iter().rev().zip(name.iter().rev()).take_while(|(a, b)| a == b).count()
        };
        let alike = by_last_word.get(&name.last())?.iter().copied();
        best(
            alike
                .filter(|candidate| common(candidate) >= candidate.name_length)
                .map(|candidate| (common(candidate), candidate)),
        )
    };
    let mut found: Vec<(&str, &Candidate<'_>)> =
        images.iter().filter_map(|image| Some((*image, named(image)?))).collect();
    // A root Dockerfile has no folder name to match. If exactly one image is unmatched and is not a known product,
    // assume that the root Dockerfile builds it.
    let is_unknown = |image: &&&str| role_of_image(image).is_none() && found.iter().all(|(known, _)| known != *image);
    if let [only] = images.iter().filter(is_unknown).take(2).collect::<Vec<_>>()[..] {
        let unnamed = by_last_word.get(&None).filter(|_| !has_builds).into_iter().flatten();
        found.extend(best(unnamed.map(|candidate| (0, *candidate))).map(|candidate| (*only, candidate)));
    }
    found
        .into_iter()
        .filter_map(|(image, candidate)| Some((image.to_owned(), build(image, candidate, files, notes)?)))
        .collect()
}

/// Picks the candidate that shares the most words with the image name, then the lowest rank. Returns `None` on a tie.
fn best<'a>(scored: impl Iterator<Item = (usize, &'a Candidate<'a>)>) -> Option<&'a Candidate<'a>> {
    let scored: Vec<_> = scored.map(|(common, candidate)| ((common, u8::MAX - candidate.rank), candidate)).collect();
    let highest = scored.iter().map(|(score, _)| *score).max()?;
    let mut best = scored.into_iter().filter(|(score, _)| *score == highest);
    best.next().filter(|_| best.next().is_none()).map(|(_, candidate)| candidate)
}

fn words(name: &str) -> Vec<String> {
    name.split(['-', '_', '.', '/']).filter(|word| !word.is_empty()).map(str::to_ascii_lowercase).collect()
}

/// Extracts the variant from a Dockerfile's name, such as `api` from `Dockerfile.api` or `api.Dockerfile`.
fn variant(name: &str) -> Option<Vec<String>> {
    let mut words = words(name);
    let at = words.iter().position(|word| word == "dockerfile" || word == "containerfile")?;
    words.remove(at);
    let is_other_file = words.last().is_some_and(|last| ["dockerignore", "md", "j2", "tpl"].contains(&last.as_str()));
    (!is_other_file).then_some(words)
}

/// Strips generic trailing folders, such as `src` and `docker`, from `path`.
fn project_folder(path: &str) -> &str {
    let path = path.trim_end_matches('/');
    if INNER_FOLDERS.contains(&file_name(path)) { project_folder(folder(path)) } else { path }
}

/// Returns the source folder of the image that `file` builds. Returns `None` for a file such as `Dockerfile.api`, which
/// builds only one of the folder's programs.
pub(super) fn code_folder(file: &str) -> Option<String> {
    let is_stage = |word: &String| PRODUCTION.contains(&word.as_str()) || NOT_PRODUCTION.contains(&word.as_str());
    let name = file_name(file);
    let is_whole = JAVA_BUILDS.contains(&name) || variant(name)?.iter().all(is_stage);
    is_whole.then(|| project_folder(folder(file)).to_owned())
}

/// Scans the folder `below`: adds its image build files to `found`, and queues its subfolders in `open`.
fn collect<'a>(
    root: &'a str,
    below: &str,
    files: &dyn FileSystem,
    found: &mut Vec<Candidate<'a>>,
    open: &mut VecDeque<String>,
) {
    for name in files.list(&join(root, below)) {
        let path = format!("{below}{name}");
        if name.ends_with('/') {
            if below.matches('/').count() < DEPTH_MAX && !is_skipped(&join(root, &path), files) {
                open.push_back(path);
            }
            continue;
        }
        let is_java = JAVA_BUILDS.contains(&name.as_str());
        let Some(mut own) = variant(&name).or(is_java.then(Vec::new)) else { continue };
        if own.iter().any(|word| NOT_PRODUCTION.contains(&word.as_str())) {
            continue;
        }
        let is_production = own.iter().any(|word| PRODUCTION.contains(&word.as_str()));
        own.retain(|word| !PRODUCTION.contains(&word.as_str()));
        let project = project_folder(below);
        let name_length = if own.is_empty() { words(file_name(project)).len() } else { own.len() };
        let rank = if is_java { 2 } else { u8::from(!is_production) };
        found.push(Candidate {
            root,
            file: join(root, &path),
            words: [words(project), own].concat(),
            name_length,
            rank,
        });
    }
}

/// Reads a candidate. Returns `None` if it is not really a Dockerfile, or if it uses `image` as a base image.
fn build(image: &str, candidate: &Candidate<'_>, files: &dyn FileSystem, notes: &mut Vec<String>) -> Option<Build> {
    let file = candidate.file.clone();
    if JAVA_BUILDS.contains(&file_name(&file)) {
        return Some(Build { file, dockerfile: None });
    }
    let text = read_bounded(files, &file, notes)?;
    let is_stage = |line: &&str| line.starts_with("FROM ") || (line.starts_with("from ") && !line.contains(" import "));
    let stages = text.lines().map(str::trim_start).filter(is_stage);
    let bases: Vec<&str> = stages.flat_map(str::split_whitespace).map(repository).collect();
    if bases.is_empty() || bases.contains(&image) {
        return None;
    }
    let dockerfile = mounted(context(candidate, &text, files), &text, Location::new(&file, 1, 1));
    Some(Build { file, dockerfile: Some(dockerfile) })
}

/// Guesses the build context. It considers the Dockerfile's folder and its ancestors up to the repository's root, and
/// picks the folder that contains the most of the copied files. The nearest folder wins a tie.
fn context(candidate: &Candidate<'_>, text: &str, files: &dyn FileSystem) -> String {
    let sources = copies(text);
    let exists = |path: String| {
        let is_it = |name: &String| name.trim_end_matches('/') == file_name(&path);
        files.list(folder(&path)).iter().any(is_it)
    };
    let root = join(candidate.root, "");
    let above = |path: &String| (path.len() > root.len()).then(|| join(folder(path), ""));
    let folders = std::iter::successors(Some(join(folder(&candidate.file), "")), above);
    let missing = |context: &String| sources.iter().filter(|copy| !exists(join(context, &copy.source))).count();
    folders.min_by_key(missing).unwrap_or_default()
}
