//! Accounts for every file that differs between the versions. A deployment file that no target has read is a doubt.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use gameday_files::paths::{canonical, real, shown};
use gameday_review::{ChangedFile, FileStatus, Review};
use import::layout::targets::is_deployment_change;
use walkdir::WalkDir;

use super::changed_settings::changed_lines;
use super::other_targets::OtherTargets;
use super::pairs::{Pair, Versions};
use crate::boundary::disk;
use crate::project::{FILE, SOURCE_FOLDER, joined};

/// The most files that one doubt names.
const NAMED_MAX: usize = 3;

/// The files that differ between two folders.
#[derive(Default)]
pub struct ChangedFiles {
    /// The canonical paths of the old and the new folder.
    pub(super) roots: [PathBuf; 2],
    /// The paths of the files in those.
    pub names: BTreeSet<PathBuf>,
    /// Those of `names` that are submodules, and are not checked out.
    pub(super) absent_submodules: BTreeSet<PathBuf>,
}

/// Whether two files have the same content. Git may convert the line endings of the work tree only.
pub(super) fn is_same(old: &[u8], new: &Path) -> bool {
    let lines = |bytes: &[u8]| Vec::from_iter(bytes.iter().copied().filter(|byte| *byte != b'\r'));
    new.is_file() && fs::read(new).is_ok_and(|new| old == new || lines(old) == lines(&new))
}

impl ChangedFiles {
    /// Compares two folders. Anything else has no list of files.
    pub fn between(old: &Path, new: &Path) -> ChangedFiles {
        let [Ok(old), Ok(new)] = [old, new].map(canonical) else { return ChangedFiles::default() };
        let mut names = BTreeSet::new();
        if old.is_dir() && new.is_dir() {
            names.extend(files_below(&old).chain(files_below(&new)));
        }
        names.retain(|name| {
            let [old, new] = [&old, &new].map(|root| root.join(name));
            let is_same_link =
                fs::read_link(&old).is_ok_and(|target| fs::read_link(&new).is_ok_and(|own| own == target));
            !is_same_link && (!old.is_file() || !fs::read(&old).is_ok_and(|bytes| is_same(&bytes, &new)))
        });
        ChangedFiles { roots: [old, new], names, ..ChangedFiles::default() }
    }

    /// Leaves out the files in `folder`, which has the results.
    pub fn without(mut self, folder: &Path) -> ChangedFiles {
        let folder = real(folder);
        self.names.retain(|name| !self.roots[1].join(name).starts_with(&folder));
        self
    }

    /// The canonical paths of both versions of the file `name`.
    fn versions(&self, name: &Path) -> [PathBuf; 2] {
        self.roots.each_ref().map(|root| real(&root.join(name)))
    }

    /// The canonical paths of both versions of all files.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.names.iter().flat_map(|name| self.versions(name)).collect()
    }

    /// Whether the file `name` is part of the copy of gameday that CI builds. Its example manifests are not the user's.
    fn is_own_source(&self, name: &Path) -> bool {
        let has_action = |root: &PathBuf| root.join(SOURCE_FOLDER).join("action.yml").is_file();
        name.starts_with(SOURCE_FOLDER) && self.roots.iter().any(has_action)
    }

    /// Lists the files in `review`. `read` has the canonical paths of those that its targets have read, and `failed` the
    /// files and folders of the targets that it could not render.
    pub(super) fn account(
        &self,
        versions: &Versions<'_>,
        pairs: &[Pair],
        read: &BTreeSet<PathBuf>,
        failed: &[PathBuf],
        review: &mut Review,
    ) {
        let disk = disk().staying_in_repositories();
        let mut settings = Vec::from_iter(versions.options.assume.iter().map(|file| real(Path::new(file))));
        for (folder, project) in versions.folders.iter().zip(&versions.projects) {
            let files = project.targets.values().flat_map(|own| &own.assume).chain(&project.assume).map(String::as_str);
            settings.extend(files.chain([FILE]).map(|file| real(&joined(folder, file))));
        }
        let here = real(Path::new("."));
        let project = real(&versions.folders[1]);
        let other_targets = LazyCell::new(|| OtherTargets::find(versions, pairs, &self.roots));
        let mut unread = Vec::new();
        for name in &self.names {
            let paths = self.versions(name);
            let new = self.roots[1].join(name);
            let shown = shown(new.strip_prefix(&here).unwrap_or(name));
            let has_failed = paths.iter().any(|path| failed.iter().any(|own| path.starts_with(own)));
            let status = if paths.iter().any(|path| read.contains(path)) {
                FileStatus::Read
            } else if paths.iter().any(|path| settings.contains(path)) {
                FileStatus::Settings
            } else if new.strip_prefix(&project).is_ok_and(|file| versions.projects[0].ignores(file)) {
                FileStatus::Ignored
            } else if self.absent_submodules.contains(name) {
                review.add_doubt(format!(
                    "The submodule {shown} was not read. Check it out, or list it under `ignore` in {FILE}."
                ));
                review.files.push(ChangedFile::new(shown, FileStatus::NotRead));
                continue;
            } else if has_failed {
                FileStatus::NotRead
            } else if self.is_own_source(name) || !is_deployment_change(name, &self.roots, &disk) {
                FileStatus::Other
            } else if other_targets.have(&paths) {
                FileStatus::OtherTarget
            } else {
                FileStatus::NotRead
            };
            unread.extend((status == FileStatus::NotRead && !has_failed).then(|| shown.clone()));
            let mut file = ChangedFile::new(shown, status);
            if status == FileStatus::Settings && disk.check(&new).is_ok() {
                let [old, new] = paths.each_ref().map(|path| fs::read_to_string(path).unwrap_or_default());
                file.lines = changed_lines(&old, &new);
            }
            review.files.push(file);
        }
        if !unread.is_empty() {
            let more = Some(unread.len().saturating_sub(NAMED_MAX)).filter(|count| *count > 0);
            let more = more.map(|count| format!(" and {count} more")).unwrap_or_default();
            review.add_doubt(format!(
                "The change to {}{more} was not read. In {FILE}, make it part of a target, or list it under `ignore`.",
                unread[..unread.len().min(NAMED_MAX)].join(", ")
            ));
        }
    }
}

/// The paths in `root` of all its files and links, apart from those of Git.
fn files_below(root: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = WalkDir::new(root).min_depth(1).into_iter().filter_entry(|entry| entry.file_name() != ".git");
    let files = entries.flatten().filter(|entry| !entry.file_type().is_dir());
    files.map(move |file| file.path().strip_prefix(root).expect("an entry is below its folder").to_owned())
}
