//! Writes the results folder of a run, study, search, capacity plan or review. See docs/reference/output.md.
//!
//! Results are written to a temporary folder and moved into place in one step, so a crash never leaves a partial set.
//! A folder is replaced only if it has a gameday manifest, and then only the files that the manifest lists. Files that
//! the user added are kept. Any other existing folder is rejected before the simulation starts.

mod partial;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use serde_json::{Value, json};
use sim_core::rng::hash_name;

use partial::Partial;

use crate::stored::{self, format1};

/// The file that says what a folder holds and which files the program has made in it.
const MANIFEST: &str = "manifest.json";
/// What a study is at, among its finished runs: there as soon as it begins.
pub(crate) const PLAN: &str = "cells/plan.json";

/// What results are of; the ones never replace the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Run,
    Study,
    Search,
    Capacity,
    Review,
}

impl Kind {
    fn noun(self) -> &'static str {
        match self {
            Kind::Run => "run",
            Kind::Study => "study",
            Kind::Search => "search",
            Kind::Capacity => "capacity plan",
            Kind::Review => "review",
        }
    }
}

/// A results folder in the making.
#[derive(Debug)]
pub(crate) struct Folder {
    /// As the user calls it.
    place: PathBuf,
    kind: Kind,
    partial: Partial,
    files: BTreeSet<String>,
}

impl Folder {
    /// Begins a folder that will stand at `place`.
    ///
    /// # Errors
    ///
    /// As [`check`]; or if nothing can be written there.
    pub(crate) fn begin(place: &Path, kind: Kind) -> anyhow::Result<Folder> {
        check(place, kind)?;
        let cannot = || format!("cannot write to {}", place.display());
        let partial = real(place).and_then(|real| Partial::begin(&real)).with_context(cannot)?;
        Ok(Folder { place: place.to_owned(), kind, partial, files: BTreeSet::new() })
    }

    /// The folder for what is left of an interrupted run: another one, where whole results would be lost.
    pub(crate) fn for_unfinished(self) -> anyhow::Result<Folder> {
        if !self.would_replace_whole() {
            return Ok(self);
        }
        let mut name = self.place.file_name().unwrap_or_default().to_owned();
        name.push("-interrupted");
        Folder::begin(&self.place.with_file_name(name), self.kind)
    }

    /// Whether whole results stand in the place.
    pub(crate) fn would_replace_whole(&self) -> bool {
        ours(&self.place.join(MANIFEST)).is_some_and(|manifest| manifest["interrupted"] != true)
    }

    /// Whether results with all their files stand in the place, and the file `name` among them has this text.
    pub(crate) fn has_already(&self, name: &str, text: &str) -> bool {
        made_by_us(&self.place, self.kind).is_ok_and(|files| files.iter().all(|file| self.place.join(file).exists()))
            && fs::read_to_string(self.place.join(name)).is_ok_and(|there| there == text)
    }

    /// Where it will stand.
    pub(crate) fn place(&self) -> &Path {
        &self.place
    }

    /// Writes the file `name`, in which folders are separated by `/`.
    pub(crate) fn write(&mut self, name: &str, bytes: impl AsRef<[u8]>) -> anyhow::Result<()> {
        let name = short(name);
        let path = self.partial.results().join(&name);
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, bytes));
        written.with_context(|| format!("cannot write {name} for {}", self.place.display()))?;
        self.files.insert(name);
        Ok(())
    }

    /// As [`Folder::write`], unless `name` collides with a file or folder of the results. Returns the stored name.
    pub(crate) fn write_new(&mut self, name: &str, bytes: &[u8]) -> anyhow::Result<Option<String>> {
        let name = short(name);
        let collides = |file: &str| Path::new(file).starts_with(&name) || Path::new(&name).starts_with(file);
        if collides(MANIFEST) || self.files.iter().any(|file| collides(file)) {
            return Ok(None);
        }
        self.write(&name, bytes)?;
        Ok(Some(name))
    }

    /// Writes a file that is in its place at once, whole or not at all, and is no part of the results.
    pub(crate) fn write_now(&self, name: &str, bytes: impl AsRef<[u8]>) -> io::Result<()> {
        let (aside, path) = (self.partial.results().join(name), self.place.join(name));
        for folder in [&aside, &path].into_iter().filter_map(|path| path.parent()) {
            fs::create_dir_all(folder)?;
        }
        fs::write(&aside, bytes)?;
        fs::rename(&aside, &path)
    }

    /// Puts the folder in its place with `manifest`, to which it adds the files; returns their number.
    pub(crate) fn finish(mut self, manifest: Value) -> anyhow::Result<usize> {
        let mut manifest = stored::marked(manifest);
        self.files.insert(MANIFEST.to_owned());
        manifest["files"] = json!(self.files);
        self.write(MANIFEST, format!("{manifest:#}\n"))?;
        let (new, mut kept) = (self.partial.results(), BTreeSet::new());
        self.keep_others(&self.place, &new, &mut kept)?;
        let earlier = self.place.metadata();
        self.partial.put().with_context(|| format!("cannot move the new results to {}", self.place.display()))?;
        // Who may look at the folder is somebody's decision, too.
        if let Ok(earlier) = earlier {
            let _ = fs::set_permissions(&self.place, earlier.permissions());
        }
        // What has come between the two.
        self.keep_others(&new, &self.place, &mut kept)?;
        Ok(self.files.len())
    }

    /// Links what is not ours `from` one folder `to` the other, but for what has been `kept` already.
    fn keep_others(&self, from: &Path, to: &Path, kept: &mut BTreeSet<PathBuf>) -> anyhow::Result<()> {
        let ours = made_by_us(from, self.kind)?;
        let others = ends_below(from)?.into_iter().filter(|file| !ours.contains(file));
        for file in others.filter(|file| kept.insert(file.clone())) {
            let (source, mut path) = (from.join(&file), to.join(&file));
            let is_folder = is_folder(&source);
            let folder = if is_folder { Some(file.as_path()) } else { file.parent() };
            let made = folder.map_or(Ok(()), |folder| make_alike(from, to, folder));
            if is_folder {
                made.with_context(|| format!("cannot preserve {} in {}", file.display(), self.place.display()))?;
                continue;
            }
            // The new results have a file of that name, which the old ones had not.
            while path.symlink_metadata().is_ok() {
                path.as_mut_os_string().push(".kept");
            }
            let linked = made.and_then(|()| {
                // Not every file system has links.
                fs::hard_link(&source, &path).or_else(|_| fs::copy(&source, &path).map(drop))
            });
            // Whoever put it there may have taken it away again.
            if source.symlink_metadata().is_ok() {
                linked.with_context(|| format!("cannot preserve {} in {}", file.display(), self.place.display()))?;
            }
        }
        Ok(())
    }
}

/// Refuses to write results of a `kind` to `place` if something else stands there, or no folder can.
pub(crate) fn check(place: &Path, kind: Kind) -> anyhow::Result<()> {
    check_format(place)?;
    made_by_us(place, kind)?;
    let shown = place.display();
    let Ok(real) = place.canonicalize() else {
        if place.is_symlink() {
            bail!("{shown} is a broken symbolic link; --out must be a folder");
        }
        if place.file_name().is_none() {
            bail!("{shown} is not a folder name; --out must be a new folder or a results folder");
        }
        return Ok(());
    };
    // What cannot be kept or replaced in the end is refused now.
    ends_below(place)?;
    if !is_writable(&real) {
        bail!("{shown} is not writable; change its permissions or choose another folder");
    }
    // Its place is taken by another folder when the results are whole.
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
pub(crate) fn check_format(place: &Path) -> anyhow::Result<()> {
    if manifest(place).or_else(|| plan(place)).is_none() {
        return Ok(());
    }
    for name in [MANIFEST, PLAN, "summary.json", "study.json", "search.json", "capacity.json", "review.json"] {
        let path = place.join(name);
        // A missing or damaged file is reported by the code that needs it.
        if let Some(file) = fs::read_to_string(&path).ok().and_then(|text| stored::parse_json(&text).ok()) {
            stored::check_marker(&file, &path)?;
        }
    }
    crate::study::cell_files(place)?.values().try_for_each(|path| stored::check_cell_marker(path))
}

/// The manifest of the results at `place`, if there are any.
pub(crate) fn manifest(place: &Path) -> Option<Value> {
    ours(&place.join(MANIFEST))
}

/// What those who share the work at `place` are at, or were.
pub(crate) fn plan(place: &Path) -> Option<Value> {
    ours(&place.join(PLAN))
}

/// What kind of results stands at `place`, finished or not; `None` if none do.
pub(crate) fn kind(place: &Path) -> Option<Kind> {
    match manifest(place) {
        Some(manifest) if manifest.get("search").is_some() => Some(Kind::Search),
        Some(manifest) if manifest.get("capacity").is_some() => Some(Kind::Capacity),
        Some(manifest) if manifest.get("review").is_some() => Some(Kind::Review),
        Some(manifest) if manifest.get("study").is_none() => Some(Kind::Run),
        Some(_) => Some(Kind::Study),
        None if format1::plan(place).is_some() => Some(Kind::Study),
        None if plan(place).is_some_and(|plan| plan.get("capacity").is_some()) => Some(Kind::Capacity),
        None if plan(place).is_some_and(|plan| plan.get("review").is_some()) => Some(Kind::Review),
        None => plan(place).map(|plan| if plan.get("search").is_some() { Kind::Search } else { Kind::Study }),
    }
}

/// The files at `place` that results of this `kind` may replace.
///
/// # Errors
///
/// If anything stands there but earlier results of that kind.
fn made_by_us(place: &Path, wanted: Kind) -> anyhow::Result<BTreeSet<PathBuf>> {
    let shown = place.display();
    if place.metadata().is_ok_and(|metadata| !metadata.is_dir()) {
        bail!("{shown} is a file; --out must be a folder");
    }
    if is_free(place).with_context(|| format!("cannot read {shown}"))? {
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
    let Some(manifest) = ours(&place.join(MANIFEST)) else {
        let unfinished = format1::plan(place).map(|_| [format1::PLAN, format1::BUILD].map(PathBuf::from));
        return Ok(unfinished.into_iter().flatten().collect());
    };
    if let Some(files) = manifest["files"].as_array() {
        return Ok(files.iter().filter_map(|file| file.as_str().map(PathBuf::from)).collect());
    }
    // Finished runs are no results, and stay like all that is not ours.
    let mut found: BTreeSet<PathBuf> = ends_below(place)?.into_iter().collect();
    found.retain(|file| !file.starts_with("cells") && !is_folder(&place.join(file)));
    if let Some(other) = found.iter().find(|file| !is_of_first_version(file)) {
        bail!("{shown} contains {} as well as earlier results; move it or choose another folder", other.display());
    }
    Ok(found)
}

/// Whether nothing stands at `place`, or what another process is just beginning a study with: an empty `cells`.
fn is_free(place: &Path) -> io::Result<bool> {
    let mut entries = match fs::read_dir(place) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(true),
        read => read?,
    };
    let is_empty = |folder: &Path| fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none());
    Ok(entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "cells" && is_empty(&entry.path()))))
}

/// The manifest or plan at `path`, if there is one and it is this program's.
fn ours(path: &Path) -> Option<Value> {
    let value = stored::parse_json(&fs::read_to_string(path).ok()?).ok()?;
    value["gameday"].is_string().then_some(value)
}

/// Whether version 0.1 may have written the file `name`; its manifests listed none.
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

/// Whether a folder stands there, and no link to one.
fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

/// Makes the folder `name` below `to`, and those that it stands in, with the permissions that they have below `from`.
fn make_alike(from: &Path, to: &Path, name: &Path) -> io::Result<()> {
    let mut outermost_first: Vec<&Path> = name.ancestors().filter(|part| !part.as_os_str().is_empty()).collect();
    outermost_first.reverse();
    for part in outermost_first {
        match fs::create_dir(to.join(part)) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => {
                made.and_then(|()| fs::set_permissions(to.join(part), from.join(part).metadata()?.permissions()))?
            }
        }
    }
    Ok(())
}

/// Every file and every empty folder below `folder`, by its path from there; none if it does not exist. Links are
/// not followed.
fn ends_below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let (mut ends, mut folders) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(next) = folders.pop() {
        let path = folder.join(&next);
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            read => read.with_context(|| format!("cannot read {}", path.display()))?,
        };
        let mut is_empty = true;
        for entry in entries {
            let entry = entry.with_context(|| format!("cannot read {}", path.display()))?;
            let kind = entry.file_type().with_context(|| format!("cannot read {}", entry.path().display()))?;
            if kind.is_dir() && is_mounted(&entry.path()) {
                bail!("{} is a mount point inside the results folder and cannot be moved", entry.path().display());
            }
            let list = if kind.is_dir() { &mut folders } else { &mut ends };
            list.push(next.join(entry.file_name()));
            is_empty = false;
        }
        if is_empty && next != Path::new("") {
            ends.push(next);
        }
    }
    Ok(ends)
}

/// `place` without links and dots; the folder that it stands in is made.
fn real(place: &Path) -> io::Result<PathBuf> {
    if place.exists() {
        return place.canonicalize();
    }
    let parent = place.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(parent)?;
    Ok(parent.canonicalize()?.join(place.file_name().unwrap_or_default()))
}

/// Whether a folder is where another disk begins, so that nothing can take its place.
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

/// The longest part of a path that is left as it is, in bytes; many systems end at 255, some at 143.
const LONGEST: usize = 120;

/// `name` with a last part that every system takes: a long one is cut, and a hash of it keeps two apart.
fn short(name: &str) -> String {
    let (folder, file) = name.rsplit_once('/').map_or(("", name), |(folder, file)| (&name[..=folder.len()], file));
    let (stem, ending) = file.rsplit_once('.').unwrap_or((file, ""));
    if stem.len() <= LONGEST {
        return name.to_owned();
    }
    format!("{folder}{}-{:016x}.{ending}", &stem[..stem.floor_char_boundary(LONGEST)], hash_name(stem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_are_cut_and_stay_apart() {
        let long = |end: &str| short(&format!("plots/{}{end}.svg", "ü".repeat(200)));
        assert!(long("1").starts_with("plots/üü") && long("1").ends_with(".svg") && long("1").len() < 150);
        assert_ne!(long("1"), long("2"));
        assert_eq!(short("plots/replicas-shop.svg"), "plots/replicas-shop.svg");
    }
}
