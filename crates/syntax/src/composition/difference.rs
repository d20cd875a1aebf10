//! Writes a changed scenario as a small file that extends the original.

use super::merge::{APPENDED, REMOVE, merges, replacement};
use super::{Combination, KINDS};
use crate::diagnostic::Diagnostics;
use crate::source::Source;
use crate::tree::{Item, WIDTH, comment_lines};

impl Source {
    /// The text of a file that extends this scenario, and gives the flat scenario `changed`. `path` is what it extends.
    ///
    /// # Errors
    ///
    /// The first syntax error of either scenario.
    pub fn extension(&self, path: &str, changed: &str, comment: &str) -> Result<String, Diagnostics> {
        let [base, changed] = [Item::parse(self)?, Item::parse(&Source::new("", changed))?];
        let mut file = Item::group("Scenario", '(', vec![Item::string(path).named("extends")]);
        *file.comments_mut() = comment_lines(comment, WIDTH);
        let Combination { environment, experiment } = self.selection();
        // The result was found for one combination, and could cancel the load or the faults of another.
        let first = self.combinations().remove(0);
        for ((kind, name), any) in
            KINDS.iter().zip([environment, experiment]).zip([first.environment, first.experiment])
        {
            match name {
                Some(name) => file.set(kind.selector, Item::string(&name)),
                None if any.is_some() => file.set(kind.definitions, Item::literal(REMOVE)),
                None => {}
            }
        }
        differences(&base, &changed, true).into_iter().for_each(|field| file.push(field));
        Ok(file.file())
    }
}

/// The members of a layer that turns the struct or map `base` into `changed`.
fn differences(base: &Item, changed: &Item, is_root: bool) -> Vec<Item> {
    let mut layer = changed.emptied();
    for new in changed.members() {
        match base.get(&new.name) {
            Some(old) if old.compact() == new.compact() => {}
            Some(old) => layer.set(&new.name, difference(old, new, is_root && APPENDED.contains(&&*new.name))),
            None => layer.set(&new.name, new.clone()),
        }
    }
    for old in base.members().iter().filter(|old| changed.get(&old.name).is_none()) {
        layer.set(&old.name, Item::literal(REMOVE));
    }
    layer.members_mut().iter_mut().for_each(|member| member.comments_mut().clear());
    layer.members().to_vec()
}

fn difference(old: &Item, new: &Item, is_appended: bool) -> Item {
    let (old_members, new_members) = (old.members(), new.members());
    if is_appended {
        let is_kept = |(old, new): (&Item, &Item)| old.compact() == new.compact();
        let added = new_members.get(old_members.len()..).filter(|_| old_members.iter().zip(new_members).all(is_kept));
        return added.map_or_else(|| replacement(new.clone()), |added| Item::group("", '[', added.to_vec()));
    }
    match new.bracket().filter(|_| merges(old, new)) {
        Some(bracket) => Item::group(new.head(), bracket, differences(old, new, false)),
        None => new.clone(),
    }
}
