//! The differences between two versions of a system's configuration, each of which can be reverted alone.
//!
//! YAML is compared field by field, so formatting, comments and the file that holds an object do not count. Other
//! files are compared line by line. Charts and overlays are compared as they are rendered.

mod addresses;
mod apply;
mod equivalence;
mod helm_and_kustomize_origins;
mod line_diff;
mod object_diff;
mod relevance;
mod revert;
mod sandbox;
mod yaml_field_diff;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;
use sim_core::rng::mix;

use self::object_diff::Documents;
use self::revert::Edit;
use crate::layout::Snapshot;
use crate::summary::Position;
use crate::{File, ImportError, Location, Omission, System, stages};

/// A field or a line that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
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
    /// False if the change looks like that of an application setting, such as a feature flag.
    #[serde(skip)]
    pub bears_on_resilience: bool,
    /// A checksum that distinguishes changes whose values are hidden or shortened in `before` and `after`.
    #[doc(hidden)]
    #[serde(skip)]
    pub checksum: Option<u16>,
}

impl Change {
    /// Adds `content` to the checksum. The checksum has only 16 bits, because the content can be secret.
    #[doc(hidden)]
    pub fn with_content(self, content: &[u8]) -> Change {
        let bytes = content.iter().filter(|byte| **byte != b'\r');
        let hash = bytes.fold(self.checksum.map_or(0, u64::from), |hash, byte| mix(hash ^ u64::from(*byte)));
        Change { checksum: Some(hash as u16), ..self }
    }

    /// Whether the change raises a request or limit of CPU, memory or storage. Few nodes have other resources, such as
    /// GPUs, so more of those can keep a pod from starting.
    #[doc(hidden)]
    pub fn raises_resources(&self) -> bool {
        let is_common =
            [".cpu", ".memory", ".storage", ".ephemeral-storage"].iter().any(|own| self.field.ends_with(own));
        is_common && self.resources().is_some_and(|(old, new)| new > old)
    }

    /// Whether the change asks for more of a resource that few nodes have, such as GPUs or huge pages.
    #[doc(hidden)]
    pub fn needs_scarce_resources(&self) -> bool {
        let Some((_, name)) = self.field.split_once(".resources") else { return false };
        let is_scarce = |text: &str| text.contains('/') || text.contains("hugepages-");
        self.after.as_deref().is_some_and(|after| is_scarce(name) || is_scarce(after)) && !self.lowers_resources()
    }

    /// Whether the change lowers a container's request or limit.
    #[doc(hidden)]
    pub fn lowers_resources(&self) -> bool {
        self.resources().is_some_and(|(old, new)| new < old)
    }

    fn resources(&self) -> Option<(f64, f64)> {
        let [old, new] = [&self.before, &self.after].map(|own| own.as_deref().and_then(crate::units::quantity));
        old.zip(new).filter(|_| self.field.contains(".resources."))
    }
}

/// What happened to a field or a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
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
    documents: Documents,
    changes: Vec<Change>,
    edits: Vec<Edit>,
    harms: Vec<(usize, String)>,
}

impl<'a> Comparison<'a> {
    /// Compares the new version `head` with the old one, `base`.
    pub fn new(base: &'a Snapshot, head: &'a Snapshot) -> Comparison<'a> {
        let documents = Documents::from_files(&head.files);
        let mut harms = Vec::new();
        let mut found = object_diff::changes(&Documents::from_files(&base.files), &documents, &mut harms);
        found.extend(text_changes(base, head));
        let (mut changes, edits): (Vec<Change>, _) = found.into_iter().unzip();
        let drafts = [base, head].map(|side| side.imported.system.draft("", &[]));
        let referenced = newly_referenced_text(base, head);
        for change in &mut changes {
            // A newly referenced file has no change of its own, and any change can be the one that refers to it.
            if !referenced.is_empty() {
                *change = change.clone().with_content(referenced.as_bytes());
            }
            let is_old = change.action == Action::Removed;
            let imported = &if is_old { base } else { head }.imported;
            let omitted = omitted(change, drafts[usize::from(!is_old)].omissions(), &imported.system);
            change.omitted = omitted.or(change.omitted.take());
            let renderings = &imported.inputs.renderings;
            change.position = Position::new(&change.position.file, change.position.line.unwrap_or(0), renderings);
            change.end_line = change.end_line.filter(|_| change.position.rendered_line.is_none());
        }
        helm_and_kustomize_origins::attribute(&mut changes, base, head);
        Comparison { base, head, documents, changes, edits, harms }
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
                    let change = Change::new(file.0, 0, Action::Added).with_content(file.1.as_bytes());
                    found.push((change, Edit::RemoveFile(file.0.to_owned())));
                }
            }
        }
        for (_, (name, text)) in old.iter().filter(|(key, _)| !is_opened && !new.contains_key(*key)) {
            let file = is_input.then(|| File { name: (*name).to_owned(), text: (*text).to_owned() });
            found.push((Change::new(name, 0, Action::Removed).with_content(text.as_bytes()), Edit::RestoreFile(file)));
        }
    }
    found
}

/// If `change` touches a setting that affects traffic but is not imported, returns why the first such setting is
/// omitted.
fn omitted(change: &Change, omissions: &[Omission], system: &System) -> Option<String> {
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
        .filter(|omission| change.bears_on_resilience || system.bears_on_resilience(omission));
    in_file
        .find(overlaps)
        .map(|omission| omission.reason.clone().unwrap_or_else(|| "gameday has no such setting".to_owned()))
}
