//! Merges layers into one scenario.
//!
//! `Remove` and `Replace(…)` stay in the tree until the end, so that they also hold against the `defaults`.

use std::collections::BTreeSet;

use super::Mistake;
use crate::codes::Code;
use crate::outline::is_identifier;
use crate::path::{self, Path, Segment};
use crate::source::Origin;
use crate::suggest::Suggestion;
use crate::tree::Item;

/// The value that removes a field or an entry of an earlier layer.
pub(super) const REMOVE: &str = "Remove";
/// The wrapper of a value that replaces an earlier one instead of being merged with it.
pub(super) const REPLACE: &str = "Replace";
/// The top-level lists to which a layer appends.
pub(super) const APPENDED: [&str; 6] = ["faults", "actions", "releases", "expect", "allow", "not_modelled"];
/// The most values that defaults, parameters and wildcards may copy.
const COPIES_MAX: usize = 1_000_000;

#[derive(Default)]
pub(super) struct Merger {
    /// The origin of each `Remove` that has removed something.
    removals: BTreeSet<Option<Origin>>,
    /// The origins of the defaults that must reach a service, unless a later default replaces them.
    required: BTreeSet<Origin>,
    copies: usize,
}

impl Merger {
    /// Copies a value that is used in several places.
    pub(super) fn copy(&mut self, value: &Item) -> Result<Item, Mistake> {
        value.walk(&mut |_| self.copies += 1);
        if self.copies > COPIES_MAX {
            let message = format!("defaults, parameters and wildcards may copy at most {COPIES_MAX} values");
            return Err(Mistake::at(Code::Size, value, message));
        }
        let mut copy = value.clone();
        copy.comments_mut().clear();
        Ok(copy)
    }

    /// Requires `defaults`, or a part of them, to reach a service.
    pub(super) fn require(&mut self, defaults: &Item) {
        self.required.extend(origins(defaults));
    }

    /// Merges the fields of `layer` into `scenario`, and then applies its `set`.
    pub(super) fn apply(&mut self, scenario: &mut Item, mut layer: Item) -> Result<(), Mistake> {
        // `Some` is optional, and must not keep a struct from being merged.
        layer.edit_all(&mut |item| {
            if item.head() == "Some" && matches!(item.members(), [inner] if inner.key().is_empty() && inner.has_keys())
            {
                let inner = item.members_mut().remove(0);
                item.replace(inner);
            }
        });
        let set = layer.take("set").unwrap_or_default();
        for mut field in std::mem::take(layer.members_mut()) {
            let Some(base) = scenario.at_mut(&[&field.name]) else {
                scenario.push(field);
                continue;
            };
            if APPENDED.contains(&&*field.name) && [content(base).bracket(), field.bracket()] == [Some('['); 2] {
                field.members_mut().drain(..).for_each(|element| content(base).push(element));
            } else {
                self.merge(base, field)?;
            }
        }
        for entry in set.members() {
            let malformed = |why: &str| Mistake::at_key(Code::Override, entry, format!("invalid path: {why}"));
            let path = Path::parse(&entry.name).map_err(|(_, why)| malformed(why))?.0;
            match path.first() {
                Some(Segment::Key(root)) if root == "defaults" || !super::FIELDS.contains(&root.as_str()) => {}
                _ => return Err(malformed("it must start with a field of the composed scenario")),
            }
            self.set(scenario, &path, entry)?;
        }
        Ok(())
    }

    fn merge(&mut self, base: &mut Item, mut layer: Item) -> Result<(), Mistake> {
        if base.is(REMOVE) && !layer.is(REMOVE) && !is_replacement(&layer) {
            base.replace(replacement(layer));
            return Ok(());
        } else if !merges(content(base), &layer) {
            self.replace(base, layer);
            return Ok(());
        }
        let base = content(base);
        let is_map = base.bracket() == Some('{');
        let is_wildcard = |member: &Item| is_map && member.name.contains('*') && base.get(&member.name).is_none();
        let (wildcards, named): (Vec<_>, Vec<_>) = layer.members_mut().drain(..).partition(is_wildcard);
        for wildcard in wildcards {
            for index in matching(base, &wildcard.name).ok_or_else(|| not_found(base, &wildcard.name, &wildcard))? {
                let copy = self.copy(&wildcard)?;
                self.merge(&mut base.members_mut()[index], copy)?;
            }
        }
        for member in named {
            match base.at_mut(&[&member.name]) {
                Some(old) => self.merge(old, member)?,
                None => base.push(member),
            }
        }
        Ok(())
    }

    fn replace(&mut self, base: &mut Item, value: Item) {
        self.removals.extend(value.is(REMOVE).then_some(value.origin));
        base.replace(value);
    }

    /// Replaces the values at `path` below `item`, as `--set` does.
    pub(super) fn set(&mut self, item: &mut Item, path: &[Segment], value: &Item) -> Result<(), Mistake> {
        let Some((step, rest)) = path.split_first() else {
            let copy = self.copy(value)?;
            self.replace(item, copy);
            return Ok(());
        };
        if item.wraps(step) {
            return self.set(&mut item.members_mut()[0], path, value);
        }
        let name = Path(vec![step.clone()]).to_string();
        let found = match step {
            Segment::Key(key) => matching(item, key),
            Segment::Index(index) => (!item.has_keys() && *index < item.members().len()).then(|| vec![*index]),
            Segment::Variant(_) => None,
        };
        if let Some(indices) = found {
            return indices.into_iter().try_for_each(|index| self.set(&mut item.members_mut()[index], rest, value));
        }
        let is_variant = item.bracket().is_none() && is_identifier(item.head()) && !item.is("None") && !item.is(REMOVE);
        let is_struct = is_variant || item.bracket() == Some('(') && item.has_keys();
        let mut new = if rest.is_empty() { self.copy(value)? } else { Item::group("", '(', Vec::new()) };
        match step {
            Segment::Key(key) if is_struct && is_identifier(key) => {
                new.origin = new.origin.or(value.key_origin.map(Origin::pinned));
                item.set(key, new);
            }
            Segment::Key(key) if item.bracket() == Some('{') && rest.is_empty() && !key.contains('*') => {
                item.set(key, new)
            }
            Segment::Index(index)
                if item.bracket() == Some('[') && rest.is_empty() && *index == item.members().len() =>
            {
                item.push(new.named(""));
            }
            _ => return Err(not_found(item, name.trim_matches('"'), value)),
        }
        let added = item.members_mut().last_mut().expect("it was just added");
        added.key_origin = value.key_origin.map(Origin::pinned);
        if rest.is_empty() { Ok(()) } else { self.set(added, rest, value) }
    }

    /// Gives each service its defaults, and resolves `Remove` and `Replace`.
    pub(super) fn finish(&mut self, scenario: &mut Item) -> Result<(), Mistake> {
        let mut defaults = scenario.take("defaults").filter(|defaults| !defaults.is(REMOVE));
        if let Some((defaults, services)) = defaults.as_mut().map(content).zip(scenario.at_mut(&["services"])) {
            self.resolve(defaults)?;
            for service in content(services).members_in_place().iter_mut().map(content).filter(|own| own.has_keys()) {
                let mut merged = Item::group("", '(', self.copy(defaults)?.members().to_vec());
                merged.origin = service.origin;
                self.merge(&mut merged, service.clone())?;
                service.replace(merged);
            }
            let reached = origins(services);
            let is_lost = |origin: &Origin| self.required.contains(origin) && !reached.contains(origin);
            let mut lost = None;
            defaults.walk(&mut |own| lost = lost.or(Some(own).filter(|own| own.origin.as_ref().is_some_and(is_lost))));
            if let Some(lost) = lost {
                let mistake =
                    Mistake::at(Code::InvalidValue, lost, "this default has no effect: every service has its own");
                return Err(
                    mistake.help(r#"to change all services, use `services: { "*": (…) }` or `--set services.*.…`"#)
                );
            }
        }
        let named = ["services", "components", "workloads", "nodes"].into_iter().flat_map(|name| scenario.all(name));
        // An entry with the fields that define a service, a workload or a pool merely has `*` in its name.
        let is_definition =
            |item: &Item| ["endpoints", "to", "mix", "cpu"].iter().any(|field| item.get(field).is_some());
        let is_wildcard = |item: &&Item| item.name.contains('*') && item.head().is_empty() && !is_definition(item);
        if let Some(wildcard) = named.into_iter().find(is_wildcard) {
            let mistake = Mistake::at_key(Code::UnknownReference, wildcard, "this wildcard matches nothing");
            return Err(mistake.help("it changes the entries of earlier files; for all services, use `defaults`"));
        }
        self.resolve(scenario)?;
        // A service without endpoints is most likely meant to change one that has another name.
        let (defined, others): (Vec<_>, Vec<_>) =
            scenario.all("services").iter().partition(|own| own.get("endpoints").is_some());
        let is_added =
            |own: &&&Item| defined.iter().all(|other| other.origin.map(Origin::file) != own.origin.map(Origin::file));
        match others.iter().find(is_added).filter(|_| !defined.is_empty()) {
            Some(service) => {
                let message = format!("`{}` has no endpoints, and is not a service of an extended file", service.name);
                let suggestion = Suggestion::for_name(&service.name, defined.iter().map(|own| own.name.as_str()));
                Err(Mistake::at_key(Code::UnknownReference, service, message).suggest(suggestion))
            }
            None => Ok(()),
        }
    }

    fn resolve(&self, item: &mut Item) -> Result<(), Mistake> {
        while is_replacement(item) {
            let value = item.members_mut().remove(0);
            item.replace(value);
        }
        let removed = || item.members().iter().filter(|member| member.is(REMOVE));
        if let Some(idle) = removed().find(|member| !self.removals.contains(&member.origin)) {
            return Err(not_found(item, &idle.name, idle));
        } else if removed().next().is_some() {
            item.members_mut().retain(|member| !member.is(REMOVE));
        }
        item.members_in_place().iter_mut().try_for_each(|member| self.resolve(member))
    }
}

/// The origins of the values without members in `item`.
pub(super) fn origins(item: &Item) -> BTreeSet<Origin> {
    let mut found = BTreeSet::new();
    item.walk(&mut |own| found.extend(own.origin.filter(|_| own.members().is_empty())));
    found
}

/// Whether `layer` is merged with `base`: both are maps, or structs that do not name different variants.
pub(super) fn merges(base: &Item, layer: &Item) -> bool {
    let is_same = base.head() == layer.head() || base.head().is_empty() || layer.head().is_empty();
    base.has_keys() && layer.has_keys() && base.bracket() == layer.bracket() && is_same
}

fn is_replacement(item: &Item) -> bool {
    item.head() == REPLACE && item.members().len() == 1 && !item.has_keys()
}

pub(super) fn replacement(value: Item) -> Item {
    Item::group(REPLACE, '(', vec![value.named("")])
}

/// The value inside `Replace(…)`, or else `item` itself.
fn content(item: &mut Item) -> &mut Item {
    if is_replacement(item) { &mut item.members_in_place()[0] } else { item }
}

/// The indices of the members of `item` that `pattern` names, if there are any.
fn matching(item: &Item, pattern: &str) -> Option<Vec<usize>> {
    let members = || item.members().iter().enumerate();
    let exact = members().find(|(_, member)| member.name == pattern && item.has_keys()).map(|(index, _)| vec![index]);
    let is_match = |member: &Item| pattern.contains('*') && path::matches(pattern, &member.name) && !member.is(REMOVE);
    exact
        .or_else(|| Some(Vec::from_iter(members().filter(|own| is_match(own.1)).map(|own| own.0))))
        .filter(|own| !own.is_empty())
}

/// The error for an `entry` that refers to the member `name`, which `parent` does not have.
fn not_found(parent: &Item, name: &str, entry: &Item) -> Mistake {
    let place = if parent.name.is_empty() { "here".to_owned() } else { format!("in `{}`", parent.name) };
    let mistake = Mistake::at_key(Code::UnknownReference, entry, format!("there is no `{name}` {place}"));
    let names = parent.members().iter().filter(|own| !own.is(REMOVE)).map(|own| own.name.as_str());
    match parent.has_keys() {
        true => mistake.suggest(Suggestion::for_name(name, names)),
        false => mistake.help(format!("the value is {}", crate::outline::shortened(&parent.compact()))),
    }
}
