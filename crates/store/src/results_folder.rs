//! Writes the results folder of a command. See docs/reference/output.md.
//!
//! Results are written to a temporary folder and moved into place in one step, so a crash never leaves a partial set.
//! A folder is replaced only if it has a gameday manifest, and then only the files that the manifest lists. Files that
//! the user added or edited are kept. Any other existing folder is rejected before the simulation starts.

mod edited_files;
mod partial_results;
mod user_files;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use edited_files::{CHECKSUMS, checksum};
use gameday_files::paths;
use partial_results::Partial;
use serde_json::{Value, json};
use sim_core::rng::hash_name;
use user_files::UserFiles;
use walkdir::WalkDir;

use crate::{cell_files, format, legacy_sweep};

/// The file that describes a results folder and lists the files that gameday wrote in it.
const MANIFEST: &str = "manifest.json";
/// The plan of a study. It is stored with the finished runs, and is written as soon as the study starts.
pub const PLAN: &str = "cells/plan.json";

/// The kind of results in a folder. Results of one kind never replace those of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Run,
    Study,
    Search,
    Availability,
    Capacity,
    Review,
    Audit,
    Tests,
    Verification,
}

impl Kind {
    /// The kinds that have a key, in the order in which they are looked for. Any other folder is a run.
    const MARKED: [Kind; 8] = [
        Kind::Search,
        Kind::Availability,
        Kind::Capacity,
        Kind::Review,
        Kind::Audit,
        Kind::Tests,
        Kind::Verification,
        Kind::Study,
    ];

    /// The key that marks a manifest or a plan as one of this kind.
    fn key(self) -> &'static str {
        match self {
            Kind::Run => "run",
            Kind::Study => "study",
            Kind::Search => "search",
            Kind::Availability => "availability",
            Kind::Capacity => "capacity",
            Kind::Review => "review",
            Kind::Audit => "audit",
            Kind::Tests => "tests",
            Kind::Verification => "verify",
        }
    }

    /// The manifest of results that record nothing there but their kind.
    pub fn manifest(self) -> Value {
        json!({ "gameday": env!("CARGO_PKG_VERSION"), self.key(): true })
    }

    /// The manifest of results that a budget or Ctrl-C can cut short.
    pub fn manifest_with(self, is_interrupted: bool) -> Value {
        format::merged(self.manifest(), json!({ "interrupted": is_interrupted }))
    }

    fn noun(self) -> &'static str {
        match self {
            Kind::Run => "run",
            Kind::Study => "study",
            Kind::Search => "search",
            Kind::Availability => "downtime estimate",
            Kind::Capacity => "capacity plan",
            Kind::Review => "review",
            Kind::Audit => "list of weak points",
            Kind::Tests => "test suite",
            Kind::Verification => "verification",
        }
    }
}

/// A results folder that is being written.
#[derive(Debug)]
pub struct Folder {
    /// The destination path, as the user gave it.
    place: PathBuf,
    kind: Kind,
    partial: Partial,
    files: BTreeSet<String>,
    checksums: BTreeMap<String, String>,
}

impl Folder {
    /// Starts writing a results folder whose destination is `place`.
    ///
    /// # Errors
    ///
    /// If [`check`] rejects `place`, or nothing can be written there.
    pub fn begin(place: &Path, kind: Kind) -> anyhow::Result<Folder> {
        check(place, kind)?;
        let cannot = || format!("cannot write to {}", place.display());

        // Only the default parent is hidden from Git, because a folder elsewhere may be a baseline to commit.
        let parent = Path::new("results");
        if place.parent() == Some(parent) && fs::create_dir(parent).is_ok() {
            fs::write(parent.join(".gitignore"), "*\n").with_context(cannot)?;
        }

        let partial = canonical(place).and_then(|real| Partial::begin(&real)).with_context(cannot)?;
        Ok(Folder { place: place.to_owned(), kind, partial, files: BTreeSet::new(), checksums: BTreeMap::new() })
    }

    /// Returns an empty folder to which an interrupted run should be written. If the destination already holds complete
    /// results, that is a sibling folder with the suffix `-interrupted`.
    pub fn for_unfinished(self) -> anyhow::Result<Folder> {
        let mut place = self.place.clone();
        if self.has_complete_results() {
            let mut name = place.file_name().unwrap_or_default().to_owned();
            name.push("-interrupted");
            place.set_file_name(name);
        }

        let kind = self.kind;
        drop(self);
        Folder::begin(&place, kind)
    }

    /// Whether the destination holds complete results.
    pub fn has_complete_results(&self) -> bool {
        read_own_json(&self.place.join(MANIFEST)).is_some_and(|manifest| manifest["interrupted"] != true)
    }

    /// Whether the destination already has all its result files, and the file `name` contains exactly `text`.
    pub fn has_already(&self, name: &str, text: &str) -> bool {
        replaceable_files(&self.place, self.kind)
            .is_ok_and(|files| files.iter().all(|file| self.place.join(file).exists()))
            && fs::read_to_string(self.place.join(name)).is_ok_and(|there| there == text)
    }

    /// The destination path.
    pub fn place(&self) -> &Path {
        &self.place
    }

    /// Writes the file `name`, in which folders are separated by `/`.
    pub fn write(&mut self, name: &str, bytes: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let name = shorten(name);
        let path = self.partial.results().join(&name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, &bytes));
        written.with_context(|| format!("cannot write {name} for {}", self.place.display()))?;
        self.checksums.insert(name.clone(), checksum(bytes.as_ref()));
        self.files.insert(name);
        Ok(())
    }

    /// Writes a file that differs between identical runs. It has no checksum, which would make the manifest differ too.
    pub fn write_volatile(&mut self, name: &str, text: &str) -> anyhow::Result<()> {
        self.write(name, text)?;
        self.checksums.remove(name);
        Ok(())
    }

    /// Writes a file like [`Folder::write`] and returns its stored name, or returns `None` if `name` collides with an
    /// existing result file or folder.
    pub fn write_new(&mut self, name: &str, bytes: &[u8]) -> anyhow::Result<Option<String>> {
        let name = shorten(name);
        let collides = |file: &str| Path::new(file).starts_with(&name) || Path::new(&name).starts_with(file);
        if collides(MANIFEST) || self.files.iter().any(|file| collides(file)) {
            return Ok(None);
        }
        self.write(&name, bytes)?;
        Ok(Some(name))
    }

    /// Writes a file atomically and directly to the destination. It is not listed in the manifest.
    pub fn write_now(&self, name: &str, bytes: impl AsRef<[u8]>) -> io::Result<()> {
        let aside = self.partial.results().join(name);
        let path = self.place.join(name);
        for folder in [&aside, &path].into_iter().filter_map(|path| path.parent()) {
            fs::create_dir_all(folder)?;
        }
        fs::write(&aside, bytes)?;
        fs::rename(&aside, &path)
    }

    /// Writes `manifest` with the list of files, and moves the folder to its destination. Returns the number of files.
    ///
    /// `warn` gets a sentence about each file that is kept because the user may have edited it.
    pub fn finish(mut self, manifest: Value, warn: &dyn Fn(&str)) -> anyhow::Result<usize> {
        let mut manifest = format::marked(manifest);
        self.files.insert(MANIFEST.to_owned());
        manifest["files"] = json!(self.files);
        manifest[CHECKSUMS] = json!(self.checksums);
        self.write(MANIFEST, format!("{manifest:#}\n"))?;

        let new = self.partial.results();
        let mut user_files = UserFiles { place: &self.place, kind: self.kind, warn, done: BTreeSet::new() };
        user_files.carry_over(&self.place, &new)?;
        let earlier = self.place.metadata();
        self.partial.put().with_context(|| format!("cannot move the new results to {}", self.place.display()))?;
        // Keep the permissions of the previous folder, which the user may have set.
        if let Ok(earlier) = earlier {
            let _ = fs::set_permissions(&self.place, earlier.permissions());
        }
        // Scan the old folder again, to keep what the user wrote just before the folders were swapped.
        user_files.carry_over(&new, &self.place)?;
        Ok(self.files.len())
    }
}

/// Fails if `place` holds anything other than results of this `kind`, or cannot be used as a results folder.
pub fn check(place: &Path, kind: Kind) -> anyhow::Result<()> {
    // The runs of tests are a cache, which CI may have filled with any release. Those that cannot be read are repeated.
    if kind == Kind::Tests { check_summaries(place, &[MANIFEST]) } else { check_format(place) }?;
    replaceable_files(place, kind)?;
    let shown = place.display();
    let Ok(real) = paths::canonical(place) else {
        if place.is_symlink() {
            bail!("{shown} is a broken symbolic link; --out must be a folder");
        }
        if place.file_name().is_none() {
            bail!("{shown} is not a folder name; --out must be a new folder or a results folder");
        }
        return Ok(());
    };
    // Check now that the existing contents can be listed and replaced, so that the command fails before simulating
    // instead of afterwards.
    leaves_below(place)?;
    if !is_writable(&real) {
        bail!("{shown} is not writable; change its permissions or choose another folder");
    }
    // The folder is replaced when the results are complete, so it must not contain the working folder.
    if std::env::current_dir().is_ok_and(|current| current.starts_with(&real)) {
        bail!(
            "{shown} is or contains the current folder and cannot be replaced; use a subfolder such as {shown}/results"
        );
    }
    if is_mounted(&real) {
        bail!("{shown} is a mount point and cannot be replaced; use a subfolder such as {shown}/results");
    }
    Ok(())
}

/// Fails if a newer release wrote the results at `place`.
pub fn check_format(place: &Path) -> anyhow::Result<()> {
    if manifest(place).or_else(|| plan(place)).is_none() {
        return Ok(());
    }

    let names =
        [MANIFEST, PLAN, "summary.json", "study.json", "search.json", "capacity.json", "review.json", "audit.json"];
    check_summaries(place, &names)?;
    cell_files(place)?.values().try_for_each(|path| format::check_cell_marker(path))
}

/// Fails if a newer release wrote one of the JSON files with these `names` at `place`.
fn check_summaries(place: &Path, names: &[&str]) -> anyhow::Result<()> {
    for name in names {
        let path = place.join(name);
        // Skip a missing or damaged file here. The code that needs the file reports the error.
        if let Some(file) = gameday_files::text::read(&path).ok().and_then(|text| format::parse_json(&text).ok()) {
            format::check_marker(&file, &path)?;
        }
    }
    Ok(())
}

/// The manifest of the results at `place`, if there are any.
pub fn manifest(place: &Path) -> Option<Value> {
    read_own_json(&place.join(MANIFEST))
}

/// Reads `cells/plan.json`, which describes the study or search that is running or last ran in the folder `place`.
pub fn plan(place: &Path) -> Option<Value> {
    read_own_json(&place.join(PLAN))
}

/// The kind of results in `place`, finished or not. `None` if it has none.
pub fn kind(place: &Path) -> Option<Kind> {
    let marked = |file: &Value| Kind::MARKED.into_iter().find(|kind| file.get(kind.key()).is_some());
    match manifest(place) {
        Some(manifest) => Some(marked(&manifest).unwrap_or(Kind::Run)),
        None if legacy_sweep::plan(place).is_some() => Some(Kind::Study),
        None => plan(place).map(|plan| marked(&plan).unwrap_or(Kind::Study)),
    }
}

/// The files at `place` that results of this `kind` may replace.
///
/// # Errors
///
/// If `place` holds anything other than earlier results of that kind.
fn replaceable_files(place: &Path, wanted: Kind) -> anyhow::Result<BTreeSet<PathBuf>> {
    let shown = place.display();
    if place.metadata().is_ok_and(|metadata| !metadata.is_dir()) {
        bail!("{shown} is a file; --out must be a folder");
    }
    if is_free(place, wanted).with_context(|| format!("cannot read {shown}"))? {
        return Ok(BTreeSet::new());
    }
    match (kind(place), wanted) {
        (None, _) => bail!("{shown} contains other files; --out must be a new or empty folder, or a results folder"),
        (Some(found), _) if found != wanted => {
            bail!(
                "{shown} contains a {}, which a {} cannot replace; choose another folder with --out",
                found.noun(),
                wanted.noun()
            )
        }
        _ => {}
    }
    let Some(manifest) = read_own_json(&place.join(MANIFEST)) else {
        let unfinished =
            legacy_sweep::plan(place).map(|_| [legacy_sweep::PLAN, legacy_sweep::BUILD].map(PathBuf::from));
        return Ok(unfinished.into_iter().flatten().collect());
    };
    if let Some(files) = manifest["files"].as_array() {
        return Ok(files.iter().filter_map(|file| file.as_str().map(PathBuf::from)).collect());
    }
    // Exclude the stored replications in `cells/` from the replaceable files, so that they are preserved like the
    // user's files.
    let mut found: BTreeSet<PathBuf> = leaves_below(place)?.into_iter().collect();
    found.retain(|file| !file.starts_with("cells") && !is_folder(&place.join(file)));
    if let Some(other) = found.iter().find(|file| !is_of_first_version(file)) {
        bail!("{shown} contains {} as well as earlier results; move it or choose another folder", other.display());
    }
    Ok(found)
}

/// Whether `place` is missing or empty, apart from an empty `cells` folder that another process may just have created.
/// For tests, that folder may be full, because a CI job restores it from its cache.
fn is_free(place: &Path, kind: Kind) -> io::Result<bool> {
    let mut entries = match fs::read_dir(place) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(true),
        read => read?,
    };
    let is_empty = |folder: &Path| fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
    let is_store =
        |entry: fs::DirEntry| entry.file_name() == "cells" && (kind == Kind::Tests || is_empty(&entry.path()));
    Ok(entries.all(|entry| entry.is_ok_and(is_store)))
}

/// The manifest or plan at `path`, if it exists and gameday wrote it.
fn read_own_json(path: &Path) -> Option<Value> {
    let value = format::parse_json(&gameday_files::text::read(path).ok()?).ok()?;
    value["gameday"].is_string().then_some(value)
}

/// Whether `name` is a file that gameday 0.1 could have written. That version's manifests have no file list.
fn is_of_first_version(name: &Path) -> bool {
    let ending = name.extension().and_then(OsStr::to_str).unwrap_or_default();
    match name.parent().and_then(Path::to_str) {
        Some("") => FIRST_VERSION.split_whitespace().any(|known| name == Path::new(known)),
        Some("series") => ending == "csv",
        Some("plots") => ending == "svg" || ending == "png",
        Some("parquet") => ending == "parquet",
        _ => false,
    }
}

const FIRST_VERSION: &str = "manifest.json report.html summary.json summary.csv scenario.ron timing.json \
    openmetrics.txt metrics.prom trace.json call_graph.csv faults.csv healing.csv journal.csv releases.csv scaling.csv \
    unplaced.csv holdups.csv plan.json build study.json sweep.csv replications.csv differences.csv winners.csv";

/// Whether `path` is a folder, and not a symbolic link to one.
fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

/// Lists every file and empty folder under `folder` as a relative path, without following links. Returns nothing if
/// `folder` does not exist.
fn leaves_below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut leaves: Vec<PathBuf> = Vec::new();
    for entry in WalkDir::new(folder).min_depth(1) {
        let entry = match entry {
            Err(error) if error.io_error().is_some_and(|cause| cause.kind() == ErrorKind::NotFound) => continue,
            entry => entry.map_err(unreadable)?,
        };
        if entry.file_type().is_dir() && is_mounted(entry.path()) {
            bail!("{} is a mount point inside the results folder and cannot be moved", entry.path().display());
        }

        let name = entry.path().strip_prefix(folder).expect("an entry is below its folder");
        // A folder comes just before its first entry.
        leaves.pop_if(|last| name.parent() == Some(last));
        leaves.push(name.to_owned());
    }
    Ok(leaves)
}

/// Names the file or folder at which a walk has failed.
pub(crate) fn unreadable(error: walkdir::Error) -> anyhow::Error {
    let context = format!("cannot read {}", error.path().unwrap_or(Path::new("a folder")).display());
    anyhow::Error::from(error.into_io_error().expect("links are not followed, so there is no loop")).context(context)
}

/// The canonical path of `place`. Creates its parent folder if necessary.
fn canonical(place: &Path) -> io::Result<PathBuf> {
    if place.exists() {
        return paths::canonical(place);
    }
    let parent = paths::parent(place);
    fs::create_dir_all(parent)?;
    Ok(paths::canonical(parent)?.join(place.file_name().unwrap_or_default()))
}

/// Whether a folder is a mount point, which cannot be replaced.
#[cfg(unix)]
fn is_mounted(folder: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;
    let disk = |path: &Path| path.metadata().map(|metadata| metadata.dev()).ok();
    folder.parent().is_none_or(|parent| disk(folder) != disk(parent))
}

/// Whether this process may change what is in a folder.
#[cfg(any(target_os = "linux", target_vendor = "apple"))]
fn is_writable(folder: &Path) -> bool {
    use rustix::fs::{Access, access};
    access(folder, Access::WRITE_OK | Access::EXEC_OK).is_ok()
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
fn is_writable(folder: &Path) -> bool {
    folder.metadata().is_ok_and(|metadata| !metadata.permissions().readonly())
}

#[cfg(not(unix))]
fn is_mounted(folder: &Path) -> bool {
    folder.parent().is_none()
}

/// File stems longer than this many bytes are shortened. Most file systems allow names of 255 bytes, but some allow
/// only 143.
const STEM_MAX: usize = 120;

/// Shortens a long file name so that every file system accepts it. A hash keeps different names distinct.
fn shorten(name: &str) -> String {
    let (folder, file) = name.rsplit_once('/').map_or(("", name), |(folder, file)| (&name[..=folder.len()], file));
    let (stem, ending) = file.rsplit_once('.').unwrap_or((file, ""));
    if stem.len() <= STEM_MAX {
        return name.to_owned();
    }
    format!("{folder}{}-{:016x}.{ending}", &stem[..stem.floor_char_boundary(STEM_MAX)], hash_name(stem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_are_shortened_and_stay_distinct() {
        let long = |end: &str| shorten(&format!("plots/{}{end}.svg", "ü".repeat(200)));
        assert!(long("1").starts_with("plots/üü") && long("1").ends_with(".svg") && long("1").len() < 150);
        assert_ne!(long("1"), long("2"));
        assert_eq!(shorten("plots/replicas-shop.svg"), "plots/replicas-shop.svg");
    }
}
