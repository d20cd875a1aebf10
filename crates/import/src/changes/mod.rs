//! The differences between two versions of a system's configuration, each of which can be reverted alone.
//!
//! YAML is compared field by field, so formatting, comments and the file that holds an object do not count. Other
//! files are compared line by line. Charts and overlays are compared as they are rendered.

mod apply;
mod cluster_parts;
mod correspondence;
mod deployer_settings;
mod equivalence;
mod generated_values;
mod helm_and_kustomize_origins;
mod line_diff;
mod named_objects;
mod names;
mod object_diff;
mod references;
mod replication;
mod requirements;
mod revert;
mod yaml_field_diff;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;
use sim_core::rng::mix;

use self::object_diff::Documents;
use self::revert::Edit;
use crate::kubernetes::REJECTED;
use crate::layout::Snapshot;
use crate::summary::Position;
use crate::{File, ImportError, Location, Omission, System, stages};

/// A field or a line that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The position of the change in the new version or, for a removal, in the old version.
    #[serde(flatten)]
    pub position: Position,
    /// The last line of a multi-line change, if known.
    pub end_line: Option<u64>,
    /// Whether the field or line was added, removed or changed.
    pub action: Action,
    /// The changed object, such as `Deployment web`. Empty in a file without objects.
    pub object: String,
    /// The field's path in the object, or the first word of the line. Empty for a whole object or file.
    pub field: String,
    /// The old value, without anything that could be a secret.
    pub before: Option<String>,
    /// The new value, without anything that could be a secret.
    pub after: Option<String>,
    /// For a change in rendered Helm or Kustomize output, the position of the edited value or patch that most likely
    /// caused it. It is set only if the template itself is unchanged.
    pub set_by: Option<Position>,
    /// Why the import omits all or part of the change, if the omission can affect traffic.
    pub omitted: Option<String>,
    /// Always true, because gameday does not judge a setting by its name.
    #[serde(skip)]
    pub bears_on_resilience: bool,
    /// A checksum that distinguishes changes whose values are hidden or shortened in `before` and `after`. No output
    /// may depend on it, because a reader could use it to test guesses of a password.
    #[serde(skip)]
    pub checksum: Option<u16>,
    /// A checksum of new content that the results may show, such as a script. The id of the change includes it.
    #[serde(skip)]
    pub public_checksum: u64,
    /// The old and the new value of a field that holds no secret, such as an image. A review shows them in place of
    /// `before` and `after`, from which the id of the change derives.
    #[serde(skip)]
    pub public_values: Option<[Option<String>; 2]>,
    /// The names of the settings that the change touches. No output may show them.
    #[serde(skip)]
    names: BTreeSet<String>,
}

impl Change {
    /// Adds `content` to the checksum.
    pub fn with_content(self, content: &[u8]) -> Change {
        let bytes = content.iter().filter(|byte| **byte != b'\r');
        let hash = bytes.fold(self.checksum.map_or(0, u64::from), |hash, byte| mix(hash ^ u64::from(*byte)));
        Change { checksum: Some(hash as u16), ..self }
    }
}

/// What happened to a field or a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Only the new version has the field or line.
    Added,
    /// Only the old version has the field or line.
    Removed,
    /// The value differs between the versions.
    Changed,
}

impl Change {
    /// Creates a change at `line` of `file`, with no old or new value. Line 0 stands for the whole file.
    pub fn new(file: &str, line: u64, action: Action) -> Change {
        Change {
            position: Position::new(file, line, &[]),
            end_line: None,
            action,
            object: String::new(),
            field: String::new(),
            before: None,
            after: None,
            set_by: None,
            omitted: None,
            bears_on_resilience: true,
            checksum: None,
            public_checksum: 0,
            public_values: None,
            names: BTreeSet::new(),
        }
    }
}

impl Action {
    /// Classifies a change by whether the item exists in the old version, the new version or both.
    pub fn of(is_old: bool, is_new: bool) -> Action {
        match (is_old, is_new) {
            (true, true) => Action::Changed,
            (true, false) => Action::Removed,
            (false, _) => Action::Added,
        }
    }
}

/// Two versions of a configuration, and what differs between them.
#[derive(Debug)]
pub struct Comparison<'a> {
    base: &'a Snapshot,
    head: &'a Snapshot,
    old_documents: Documents,
    documents: Documents,
    /// The documents of each neighbour of `base`, and of `head`.
    neighbours: [Vec<Documents>; 2],
    /// For each of `documents`, the index of its old version.
    pairs: Vec<Option<usize>>,
    changes: Vec<Change>,
    edits: Vec<Edit>,
    harms: Vec<(usize, String)>,
}

impl<'a> Comparison<'a> {
    /// Compares the new version `head` with the old one, `base`.
    pub fn new(base: &'a Snapshot, head: &'a Snapshot) -> Comparison<'a> {
        let [old_documents, documents] = [base, head].map(|side| Documents::from_files(&side.files));
        let pairs = object_diff::pair(&old_documents, &documents);
        let mut harms = Vec::new();
        let mut found = object_diff::changes([base, head], [&old_documents, &documents], &pairs, &mut harms);
        found.extend(text_changes(base, head));
        let (mut changes, edits): (Vec<Change>, _) = found.into_iter().unzip();
        let drafts = [base, head].map(|side| side.imported.system.draft("", &[]));
        // An object that only the old version had rejected was never created, so there is nothing to update.
        harms.retain(|(index, harm)| {
            let rejected = drafts.each_ref().map(|draft| is_rejected(&changes[*index].object, draft.omissions()));
            !harm.ends_with(apply::IS_IMMUTABLE) || rejected != [true, false]
        });
        let referenced = newly_referenced_text(base, head);
        for change in &mut changes {
            // A newly referenced file has no change of its own, and any change can be the one that refers to it.
            if !referenced.is_empty() {
                *change = change.clone().with_content(referenced.as_bytes());
            }
            let is_old = change.action == Action::Removed;
            let imported = &if is_old { base } else { head }.imported;
            let omitted = omitted(change, drafts[usize::from(!is_old)].omissions());
            change.omitted = omitted.or(change.omitted.take());
            let renderings = &imported.inputs.renderings;
            change.position = Position::new(&change.position.file, change.position.line.unwrap_or(0), renderings);
            change.end_line = change.end_line.filter(|_| change.position.rendered_line.is_none());
        }
        helm_and_kustomize_origins::attribute(&mut changes, base, head);
        let neighbours = [base, head].map(cluster_parts::neighbouring_documents);
        Comparison { base, head, old_documents, documents, neighbours, pairs, changes, edits, harms }
    }

    /// The differences, by object and file.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// The index of each change that does harm when it is applied to the old version, such as that of an immutable
    /// field, and a description of the harm.
    pub fn harms_of_applying(&self) -> &[(usize, String)] {
        &self.harms
    }

    /// Imports the new version with the changes at `indices` reverted.
    ///
    /// # Errors
    ///
    /// If the reverted configuration contains nothing that can be imported.
    pub fn reverted(&self, indices: &[usize]) -> Result<System, ImportError> {
        let in_order: BTreeSet<&usize> = indices.iter().collect();
        revert::read(self, &in_order.into_iter().map(|index| &self.edits[*index]).collect::<Vec<_>>())
    }
}

impl Snapshot {
    /// Maps a location in the imported (possibly rendered) text to a position in the user's files.
    pub fn position(&self, location: &Location) -> Position {
        Position::new(location.file(), location.line().into(), &self.imported.inputs.renderings)
    }

    /// The input files that could not be read, and whose content might affect traffic.
    pub fn unread(&self) -> &[ImportError] {
        &self.imported.system.unread
    }
}

/// The (name, text) of each file, keyed by its path relative to the snapshot's root.
type Texts<'a> = BTreeMap<PathBuf, (&'a str, &'a str)>;

fn by_key<'a>(side: &'a Snapshot, texts: &'a BTreeMap<String, String>) -> Texts<'a> {
    texts.iter().map(|(name, text)| (side.key(name), (name.as_str(), text.as_str()))).collect()
}

/// The text of the files that only `head` refers to, such as a new `env_file`.
fn newly_referenced_text(base: &Snapshot, head: &Snapshot) -> String {
    let [old, new] = [base, head].map(|side| by_key(side, &side.opened));
    new.iter().filter(|(key, _)| !old.contains_key(*key)).map(|(_, (_, text))| *text).collect()
}

/// The changes in the files that are not compared as YAML.
fn text_changes(base: &Snapshot, head: &Snapshot) -> Vec<(Change, Edit)> {
    let [mut old, new] = [base, head].map(|side| {
        let inputs = side.files.iter().filter(|file| !stages::is_yaml(file));
        let inputs: Texts<'_> = inputs.map(|file| (side.key(&file.name), (&*file.name, &*file.text))).collect();
        [inputs, by_key(side, &side.skipped), by_key(side, &side.opened)]
    });
    // If each version has only one input file, compare the two even if their names differ.
    if let ([(_, file)], [key]) = (&Vec::from_iter(old[0].clone())[..], &Vec::from_iter(new[0].keys())[..]) {
        old[0] = Texts::from([((*key).clone(), *file)]);
    }
    let mut found = Vec::new();
    for (class, (old, new)) in old.iter().zip(&new).enumerate() {
        let is_input = class == 0;
        let is_opened = class == 2;
        for (key, file) in new {
            match old.get(key) {
                Some(before) => found.extend(line_diff::changes(*before, *file)),
                // Skip a newly referenced file: the line that refers to it is already reported as a change.
                None if is_opened => {}
                None => {
                    found.push((whole_file(file.0, file.1, Action::Added), Edit::RemoveFile(file.0.to_owned())));
                }
            }
        }
        for (_, (name, text)) in old.iter().filter(|(key, _)| !is_opened && !new.contains_key(*key)) {
            let file = is_input.then(|| File { name: (*name).to_owned(), text: (*text).to_owned() });
            found.push((whole_file(name, text, Action::Removed), Edit::RestoreFile(file)));
        }
    }
    found
}

fn whole_file(name: &str, text: &str, action: Action) -> Change {
    Change { names: names::of_texts(["", text]), ..Change::new(name, 0, action) }.with_content(text.as_bytes())
}

/// Whether Kubernetes rejects `object`, such as `Job migrate`.
fn is_rejected(object: &str, omissions: &[Omission]) -> bool {
    let mut own = omissions.iter().filter(|omission| format!("{} {}", omission.kind, omission.name) == object);
    own.any(|omission| omission.reason.as_ref().is_some_and(|reason| reason.ends_with(REJECTED)))
}

/// Why the import omits a setting that `change` touches, if it recognises that setting or if it is an annotation.
fn omitted(change: &Change, omissions: &[Omission]) -> Option<String> {
    let first = change.position.line.unwrap_or(0);
    let overlaps = |omission: &&Omission| {
        let line = u64::from(omission.location.line());
        let is_inside = |outer: &str, inner: &str| {
            inner
                .strip_prefix(outer)
                .is_some_and(|rest| outer.is_empty() || rest.is_empty() || rest.starts_with(['.', '[']))
        };
        let is_same_object =
            change.object.strip_prefix(&omission.kind).is_some_and(|name| omission.name.starts_with(name.trim()));
        match change.object.is_empty() {
            true => first == 0 || line == 0 || (first..=change.end_line.unwrap_or(first)).contains(&line),
            false => {
                is_same_object
                    && (is_inside(&omission.field, &change.field) || is_inside(&change.field, &omission.field))
            }
        }
    };
    let mut in_file = omissions
        .iter()
        .filter(|omission| omission.affects_traffic && omission.location.file() == change.position.file)
        .filter(|omission| !(omission.is_mistake() && change.action == Action::Removed))
        .filter(|omission| omission.reason.is_some() || omission.field.contains("metadata.annotations"));
    in_file.find(overlaps).map(|omission| match &omission.reason {
        Some(reason) if omission.is_mistake() => reason.clone(),
        // Such a reason often says what the simulation does instead, which is not true of the cluster.
        Some(reason) => format!("The simulation departs from the files here: {reason}."),
        None => "gameday has no such setting".to_owned(),
    })
}
