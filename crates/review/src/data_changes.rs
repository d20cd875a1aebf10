//! Finds the scripts, recordings and rule files that have the same name in two scenarios, but different contents.
//!
//! The old scenario is made to name such a file by its absolute path. The scenarios then differ wherever they use the
//! file, so that its change is tested, reverted and attributed like that of any other value.

use std::io::Read;
use std::path;

use gameday_analysis::built_in;
use gameday_loader::DataFiles;
use gameday_loader::inputs::{FileUses, Inputs};
use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;
use gameday_syntax::tree::Item;
use import::changes::{Action, Change};
use sim_core::rng::hash_name;

use super::{Case, Side};

/// A data file whose content differs between the versions.
pub(super) struct ChangedFile {
    /// The file's name as a string literal, as both scenarios have it.
    name: Item,
    /// The absolute path of the old file as a string literal. `None` if the old file is built in.
    old: Option<Item>,
    /// The change to the file as a whole.
    whole: Change,
}

/// Returns the changed data files that both versions use.
pub(super) fn find(case: &Case<'_>) -> Vec<ChangedFile> {
    let Case { base: old, head: new, .. } = *case;
    let old_uses = uses(case, old);
    let new_uses = uses(case, new);
    let changed = |name: &String| {
        let mut whole = Change::new(&new.folder().join(name).to_string_lossy(), 0, Action::Changed)
            .with_content(&content(new, name).unwrap_or_default());
        let copy = data_files(new).and_then(|files| new_uses.copy(files, name).ok());
        whole.public_checksum = hash_name(&copy.unwrap_or_default().replace('\r', ""));

        let old_path = path::absolute(old.folder().join(name)).ok().filter(|path| path.is_file());
        ChangedFile { name: Item::string(name), old: old_path.map(|path| Item::string(&path.to_string_lossy())), whole }
    };
    let shared = new_uses.files().filter(|name| old_uses.files().any(|old_name| old_name == *name));
    shared.filter(|name| content(old, name) != content(new, name)).map(changed).collect()
}

/// The data files that a version names, with the assumptions and overrides applied. Empty if the version is invalid,
/// which the review reports later.
pub(super) fn uses(case: &Case<'_>, side: &Side) -> FileUses {
    // An import writes no file names.
    if side.snapshot().is_some() && case.assumptions.is_none() && case.overrides.is_empty() {
        return FileUses::default();
    }
    let scenario = || {
        let mut source = Source::new("", side.version().ok()?.scenario.file());
        if let Some(assumptions) = case.assumptions {
            source = Source::new("", assumptions.apply(&source).ok()?.text);
        }
        Scenario::from_source(&source.set_all(case.overrides).ok()?).ok()
    };
    scenario().map(|scenario| Inputs::file_uses(&scenario)).unwrap_or_default()
}

fn data_files(side: &Side) -> Option<DataFiles<'_>> {
    let Side::Scenario(source, folder) = side else { return None };
    Some(built_in::data_files(source.name(), folder))
}

/// The content of a data file, without carriage returns: Git may convert the line endings of the work tree only.
fn content(side: &Side, name: &str) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    data_files(side)?.open(name).ok()?.read_to_end(&mut content).ok()?;
    content.retain(|byte| *byte != b'\r');
    Some(content)
}

impl ChangedFile {
    /// Makes `item` of the old scenario name the old file by its absolute path. Returns whether it names the file at all.
    pub(super) fn name_old_file(&self, item: &mut Item) -> bool {
        let Some(old) = &self.old else { return false };
        let mut is_named = false;
        item.walk(&mut |value| is_named |= value.as_string() == self.name.as_string());
        if item.as_string() == self.name.as_string() {
            item.set_literal(old.head().to_owned());
        } else if is_named {
            item.members_in_place().iter_mut().for_each(|member| _ = self.name_old_file(member));
        }
        is_named
    }

    /// Removes the absolute path from `change`. If the path is all that differs, the change points to the file instead.
    pub(super) fn describe(&self, change: &mut Change) {
        let Some(old) = &self.old else { return };
        let [old, name] = [old, &self.name].map(Item::compact);
        let Some(before) = change.before.as_mut().filter(|before| before.contains(&old)) else { return };
        *before = before.replace(&old, &name);
        // One change can name several files.
        change.checksum = self.whole.checksum.map(|own| own.wrapping_add(change.checksum.unwrap_or(0)));
        change.public_checksum = change.public_checksum.wrapping_add(self.whole.public_checksum);
        if change.before == change.after {
            change.position = self.whole.position.clone();
            (change.before, change.after) = (None, None);
        }
    }

    /// The change for a file that only the assumptions or an override name.
    pub(super) fn untested(&self) -> Change {
        let mut change = self.whole.clone();
        change.omitted = Some("the review cannot test a change to this file; use `gameday compare`".to_owned());
        change
    }
}
