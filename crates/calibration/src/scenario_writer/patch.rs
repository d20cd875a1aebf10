//! Edits the tree of the base scenario. Paths refer to the base scenario, so removals wait until the end.

use std::collections::BTreeMap;

use super::ron::{Item, group};
use crate::base_scenario::Base;

/// The value that stands in place of a removed one. It is not valid RON, so no scenario has it.
const REMOVED: &str = "<removed>";

/// How often each name appears in a scenario. A string such as `"a.b"` also counts for its prefix `a`.
#[derive(Default)]
pub(super) struct Mentions(BTreeMap<String, usize>);

impl Mentions {
    fn add(&mut self, item: &Item) {
        item.walk(&mut |own| {
            let key = own.key().starts_with('"').then(|| own.name.clone());
            for text in key.into_iter().chain(own.as_string()).filter(|_| !own.is(REMOVED)) {
                let ends = text.match_indices('.').map(|(at, _)| at).chain([text.len()]);
                ends.for_each(|end| *self.0.entry(text[..end].to_owned()).or_default() += 1);
            }
        });
    }

    fn count(&self, name: &str) -> usize {
        self.0.get(name).copied().unwrap_or(0)
    }
}

pub(super) struct Patch<'a, 'b> {
    base: &'a Base<'b>,
    scenario: Item,
}

impl<'a, 'b> Patch<'a, 'b> {
    pub(super) fn new(base: &'a Base<'b>) -> Patch<'a, 'b> {
        Patch { base, scenario: base.tree.clone() }
    }

    /// The scenario after the edits so far.
    pub(super) fn scenario(&mut self) -> &mut Item {
        &mut self.scenario
    }

    pub(super) fn replace(&mut self, path: &str, value: &Item) {
        self.scenario.find_mut(path).into_iter().for_each(|old| old.replace(value.clone()));
    }

    /// Replaces a field together with its name.
    pub(super) fn replace_field(&mut self, path: &str, field: &Item) {
        if let Some(old) = self.scenario.find_mut(path) {
            old.replace(field.clone());
            *old = std::mem::take(old).named(field.key());
        }
    }

    /// Sets a field of the struct at `parent`, and adds it at the start if it is missing.
    pub(super) fn set(&mut self, parent: &str, name: &str, value: Item) {
        let known = self.base.tree.find(parent).map_or(0, |own| own.members().len());
        match self.scenario.find_mut(parent) {
            Some(parent) if parent.get(name).is_some() => parent.set(name, value),
            Some(parent) => {
                let added = parent.members().len().saturating_sub(known);
                parent.members_mut().insert(added, value.named(name));
            }
            None => {}
        }
    }

    /// Adds items to a top-level list or map, which starts with `opening`, and is added if it is missing.
    pub(super) fn extend(&mut self, field: &str, opening: &str, items: Vec<Item>) {
        if !items.is_empty() && self.scenario.get(field).is_none() {
            self.put(field, group(opening, Vec::new()));
        }
        items.into_iter().for_each(|item| self.scenario.entry(field, "[]").push(item));
    }

    /// Sets a top-level field, and adds it at the end if it is missing.
    pub(super) fn put(&mut self, field: &str, value: Item) {
        self.scenario.set(field, value);
    }

    /// Removes a field, entry or element, with the comments above it.
    pub(super) fn remove(&mut self, path: &str) {
        self.replace(path, &Item::literal(REMOVED));
    }

    /// Counts the names that the scenario has after the edits so far.
    pub(super) fn mentions(&self) -> Mentions {
        let mut mentions = Mentions::default();
        mentions.add(&self.scenario);
        mentions
    }

    /// Whether `name` appears outside the values at the `skipped` paths, according to `mentions`.
    pub(super) fn has_mention(&self, mentions: &Mentions, name: &str, skipped: &[&str]) -> bool {
        let mut own = Mentions::default();
        skipped.iter().filter_map(|path| self.scenario.find(path)).for_each(|item| own.add(item));
        mentions.count(name) > own.count(name)
    }

    pub(super) fn apply(mut self) -> String {
        self.scenario.edit_all(&mut |item| {
            if item.members().iter().any(|member| member.is(REMOVED)) {
                item.members_mut().retain(|member| !member.is(REMOVED));
            }
        });
        self.scenario.file_like(self.base.source.text())
    }
}
