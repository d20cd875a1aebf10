//! Finds the scripts, recordings and rule files that have the same name in two scenarios, but different contents.
//!
//! The old scenario is made to name such a file by its absolute path. The scenarios then differ wherever they use the
//! file, so that its change is tested, reverted and attributed like that of any other value.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{self, PathBuf};

use gameday_analysis::built_in;
use import::changes::{Action, Change};
use language::inputs::Inputs;
use language::schema::Scenario;

use super::Side;
use crate::ron_tree::Item;

/// A data file whose content differs between the versions.
pub(super) struct ChangedFile {
    /// The file's name as a string literal, as both scenarios have it.
    name: Item,
    /// The absolute path of the old file as a string literal. `None` if the old file is built in.
    old: Option<Item>,
    new: PathBuf,
}

/// Returns the changed data files that both versions use, with the `overrides` applied.
pub(super) fn find(old: &Side, new: &Side, overrides: &[String]) -> Vec<ChangedFile> {
    let changed = |name: &String| {
        let old_path = path::absolute(old.folder().join(name)).ok().filter(|path| path.is_file());
        ChangedFile {
            name: Item::string(name),
            old: old_path.map(|path| Item::string(&path.to_string_lossy())),
            new: new.folder().join(name),
        }
    };
    let [old_names, new_names] = [old, new].map(|side| names(side, overrides));
    old_names.intersection(&new_names).filter(|name| content(old, name) != content(new, name)).map(changed).collect()
}

/// The data files of a version. Empty if it is invalid, which the review reports later.
fn names(side: &Side, overrides: &[String]) -> BTreeSet<String> {
    let Side::Scenario(source, _) = side else { return BTreeSet::new() };
    // An override can depend on the assumptions, which are not applied yet.
    let source = source.set_all(overrides).unwrap_or_else(|_| source.clone());
    Scenario::without_extensions(&source).map(|scenario| Inputs::files(&scenario)).unwrap_or_default()
}

fn content(side: &Side, name: &str) -> Option<Vec<u8>> {
    let Side::Scenario(source, folder) = side else { return None };
    let mut content = Vec::new();
    built_in::data_files(source.name(), folder).open(name).ok()?.read_to_end(&mut content).ok()?;
    Some(content)
}

impl ChangedFile {
    /// Makes `item` of the old scenario name the old file by its absolute path. Returns whether it names the file at all.
    pub(super) fn name_old_file(&self, item: &mut Item) -> bool {
        let Some(old) = &self.old else { return false };
        let mut is_named = false;
        item.walk(&mut |value| is_named |= value.as_str() == self.name.as_str());
        if item.as_str() == self.name.as_str() {
            item.replace_value(old);
        } else if is_named {
            item.members_mut().iter_mut().for_each(|member| _ = self.name_old_file(member));
        }
        is_named
    }

    /// Removes the absolute path from `change`. If the path is all that differs, the change points to the file instead.
    pub(super) fn describe(&self, change: &mut Change) {
        let Some(old) = &self.old else { return };
        let [old, name] = [old, &self.name].map(Item::compact);
        if change.before.as_ref() == Some(&old) && change.after.as_ref() == Some(&name) {
            change.position = Change::new(&self.new.to_string_lossy(), 0, Action::Changed).position;
            (change.before, change.after) = (None, None);
        } else {
            change.before = change.before.as_ref().map(|before| before.replace(&old, &name));
        }
    }

    /// The change for a file that only an override names, such as that of a `Set` action.
    pub(super) fn untested(&self) -> Change {
        let mut change = Change::new(&self.new.to_string_lossy(), 0, Action::Changed);
        change.omitted = Some("the review cannot test a change to this file; use `gameday compare`".to_owned());
        change
    }
}
