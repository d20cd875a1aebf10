//! Carries what the user has added to a results folder, or has edited in it, over to the folder that replaces it.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::edited_files::is_edited;
use super::{Kind, is_folder, leaves_below, manifest, replaceable_files};

/// The user's files of the results folder `place`.
pub(super) struct UserFiles<'a> {
    pub(super) place: &'a Path,
    pub(super) kind: Kind,
    pub(super) warn: &'a dyn Fn(&str),
    /// The files that have been carried over, or need not be.
    pub(super) done: BTreeSet<PathBuf>,
}

impl UserFiles<'_> {
    /// Hard-links the user's files from the earlier results in `from` into the new ones in `to`.
    pub(super) fn carry_over(&mut self, from: &Path, to: &Path) -> anyhow::Result<()> {
        let results = replaceable_files(from, self.kind)?;
        let manifest = manifest(from).unwrap_or_default();
        for file in leaves_below(from)? {
            let is_result = results.contains(&file);
            if self.done.contains(&file) || is_result && !is_edited(from, &manifest, &file) {
                continue;
            }
            if is_result && has_same_content(&from.join(&file), &to.join(&file)) {
                continue;
            }

            let name = free_name(from, to, &file);
            let linked = link(from, to, &file, &name);
            // The user may have deleted the file in the meantime.
            if from.join(&file).symlink_metadata().is_ok() {
                linked.with_context(|| format!("cannot preserve {} in {}", file.display(), self.place.display()))?;
                if is_result || name != file {
                    let new_name =
                        if name == file { String::new() } else { format!(" as {}", self.place.join(&name).display()) };
                    let path = self.place.join(&file);
                    (self.warn)(&format!("{} may hold your edits, so it is kept{new_name}", path.display()));
                }
            }
            self.done.insert(file);
        }
        Ok(())
    }
}

fn has_same_content(first: &Path, second: &Path) -> bool {
    fs::read(first).is_ok_and(|content| fs::read(second).is_ok_and(|other| other == content))
}

/// The name that `file` gets in `to`. If a new result has its name, that ends in `.kept`, `.kept-2` and so on.
fn free_name(from: &Path, to: &Path, file: &Path) -> PathBuf {
    let exists_in = |folder: &Path, name: &Path| folder.join(name).symlink_metadata().is_ok();
    if is_folder(&from.join(file)) || !exists_in(to, file) {
        return file.to_owned();
    }

    let endings = (1..).map(|number| if number == 1 { "kept".to_owned() } else { format!("kept-{number}") });
    let mut names = endings.map(|ending| file.with_added_extension(ending));
    names.find(|name| !exists_in(from, name) && !exists_in(to, name)).expect("a folder has finitely many files")
}

/// Makes the file or empty folder `file` of `from` appear as `name` in `to`.
fn link(from: &Path, to: &Path, file: &Path, name: &Path) -> io::Result<()> {
    let source = from.join(file);
    if is_folder(&source) {
        return mirror_folders(from, to, file);
    }

    file.parent().map_or(Ok(()), |folder| mirror_folders(from, to, folder))?;
    // Not every file system supports hard links.
    fs::hard_link(&source, to.join(name)).or_else(|_| fs::copy(&source, to.join(name)).map(drop))
}

/// Creates the folder `name` and its parents below `to`, with the permissions that they have below `from`.
fn mirror_folders(from: &Path, to: &Path, name: &Path) -> io::Result<()> {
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
