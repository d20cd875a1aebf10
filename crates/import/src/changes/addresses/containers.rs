//! Compares the containers of two versions of a workload, for what can break a connection apart from its address.

use std::collections::BTreeSet;

use super::options::Options;
use super::settings::file;
use crate::calls::is_configuration;
use crate::nginx;
use crate::system::{MountedFile, Program, System, Workload};

/// What must be true for the workload `old` to work as `new`. Each is given with its system.
pub(super) fn conditions(old: (&System, &Workload), new: (&System, &Workload)) -> BTreeSet<String> {
    let ((old_system, old), (new_system, new)) = (old, new);
    let name = &old.name;
    let mut found = BTreeSet::new();
    for (index, before) in old.process.containers.iter().enumerate() {
        let same_name = new.process.containers.iter().find(|program| program.name == before.name);
        let Some(after) = same_name.or(new.process.main().filter(|_| index == 0)) else { continue };
        found.extend(Options::of(old_system, before).conditions(&Options::of(new_system, after), name));
        for mounted in &before.files {
            let path = &mounted.path;
            let later = later_reference(before, after, mounted);
            // A program can find a file by its path alone, as nginx does in conf.d.
            let is_gone = is_configuration(path) && file(after, path).is_none() && later <= Some(Reference::Folder);
            if is_gone || later < reference(before, mounted) {
                found.insert(format!("{name} still reads {path}, or does not need it"));
            }
            if let Some((old, new)) = file(before, path).zip(file(after, path)).filter(|(old, new)| old != new) {
                found.extend(nginx::location_conditions(path, [old, new]));
            }
        }
    }
    found
}

/// How exactly a setting names a file, from least to most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Reference {
    Folder,
    RelativePath,
    AbsolutePath,
}

/// The most exact reference to `mounted` in the arguments and variables of `program`.
fn reference(program: &Program, mounted: &MountedFile) -> Option<Reference> {
    let folder = mounted.path.rsplit_once('/').map(|(folder, _)| folder).filter(|folder| !folder.is_empty());
    let texts = program.arguments().chain(program.all_variables().map(|variable| &variable.value));
    let words = texts.flat_map(|text| text.value.split(['=', ':', ',', ';', ' ', '\n', '"', '\'']));
    let of_word = |word: &str| match mounted.path.strip_suffix(word.trim_start_matches("./")) {
        Some("") => Some(Reference::AbsolutePath),
        Some(start) if start.ends_with('/') && word.contains(['.', '/']) => Some(Reference::RelativePath),
        _ => (Some(word.trim_end_matches('/')) == folder).then_some(Reference::Folder),
    };
    words.filter_map(of_word).max()
}

/// The reference of `after` to the file `mounted` of `before`, which may have moved.
fn later_reference(before: &Program, after: &Program, mounted: &MountedFile) -> Option<Reference> {
    let is_same =
        |new: &&MountedFile| new.path == mounted.path || file(after, &new.path) == file(before, &mounted.path);
    after.files.iter().filter(is_same).filter_map(|new| reference(after, new)).max()
}
