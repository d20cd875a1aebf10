//! Replaces each `Param("load")` with the value that `params` gives it.

use std::collections::BTreeSet;

use super::merge::{Merger, origins};
use super::{KINDS, Mistake, Role};
use crate::codes::Code;
use crate::path::Segment;
use crate::suggest::Suggestion;
use crate::tree::Item;

pub(super) struct Parameters {
    /// The map of all parameters.
    values: Item,
    /// The values that an experiment or an override has given, each with whether it must be in the result. One of an
    /// experiment must only if something refers to it.
    changed: Vec<(Item, bool)>,
}

impl Parameters {
    /// The parameters after the `selected` files and overlays, and the command line's `overrides`.
    pub(super) fn new(
        layers: &[Item],
        selected: &[(&Item, Role)],
        overrides: Vec<(Vec<Segment>, Item)>,
        merger: &mut Merger,
    ) -> Result<Parameters, Mistake> {
        let names = declared_names(layers);
        let mut own = Parameters { values: Item::group("", '{', Vec::new()), changed: Vec::new() };
        for (overlay, role) in selected {
            for parameter in overlay.all("params") {
                own.values.set(&parameter.name, parameter.clone());
                own.changed.retain(|(earlier, _)| earlier.name != parameter.name);
                own.changed.extend((*role == Role::Experiment).then(|| (parameter.clone(), false)));
            }
        }
        for (path, mut value) in overrides {
            let name = if let Some(Segment::Key(name)) = path.get(1) { name.as_str() } else { "" };
            if !names.contains(name) {
                return Err(not_declared(name, Mistake::at_key(Code::Override, &value, ""), &names));
            }
            merger.set(&mut own.values, &path[1..], &value)?;
            own.changed.retain(|(earlier, _)| earlier.name != name);
            name.clone_into(&mut value.name);
            own.changed.push((value, true));
        }
        Ok(own)
    }

    /// Replaces the references in `item` with their values.
    pub(super) fn substitute(&mut self, item: &mut Item, merger: &mut Merger) -> Result<(), Mistake> {
        let Some(value) = reference(item).and_then(|name| self.values.get(&name)) else {
            return item.members_in_place().iter_mut().try_for_each(|member| self.substitute(member, merger));
        };
        let mut nested = None;
        value.walk(&mut |part| nested = nested.or(reference(part).map(|_| part)));
        if let Some(nested) = nested {
            return Err(Mistake::at(Code::InvalidValue, nested, "a parameter cannot refer to another one"));
        }
        self.changed.iter_mut().for_each(|(own, is_required)| *is_required |= own.name == value.name);
        let value = merger.copy(value)?;
        item.replace(if item.is_guess() { value.guessed() } else { value });
        Ok(())
    }

    /// Fails if a changed parameter is nowhere in the composed `scenario`. An experiment would then pass without its load.
    pub(super) fn check_effect(&self, scenario: &Item) -> Result<(), Mistake> {
        let mut required = self.changed.iter().filter(|(_, is_required)| *is_required).peekable();
        let present = required.peek().map(|_| origins(scenario)).unwrap_or_default();
        let Some((lost, _)) = required.find(|(value, _)| origins(value).is_disjoint(&present)) else { return Ok(()) };
        let mistake = Mistake::at(Code::InvalidValue, lost, format!("this value of `{}` has no effect", lost.name));
        Err(mistake
            .help(format!("no `Param({:?})` is left in this combination; a later file may replace it", lost.name)))
    }
}

/// The name of the parameter that `item` refers to, if it is a reference.
fn reference(item: &Item) -> Option<String> {
    let [name] = item.members() else { return None };
    (item.head() == "Param").then(|| name.as_string().unwrap_or_else(|| name.compact()))
}

fn declared_names(layers: &[Item]) -> BTreeSet<&str> {
    layers.iter().flat_map(|layer| layer.all("params")).map(|parameter| parameter.name.as_str()).collect()
}

/// Checks that the files declare and use each parameter, so that a misspelt name is never ignored.
pub(super) fn check_names(layers: &[Item]) -> Result<(), Mistake> {
    let declared = || layers.iter().flat_map(|layer| layer.all("params"));
    let names = declared_names(layers);
    let overlays = layers.iter().flat_map(|layer| KINDS.iter().flat_map(|kind| layer.all(kind.definitions)));
    if let Some(unknown) = overlays.flat_map(|own| own.all("params")).find(|own| !names.contains(&*own.name)) {
        return Err(not_declared(&unknown.name, Mistake::at_key(Code::UnknownReference, unknown, ""), &names));
    }
    let mut references = Vec::new();
    layers.iter().for_each(|layer| layer.walk(&mut |item| references.extend(reference(item).map(|name| (name, item)))));
    if let Some((name, item)) = references.iter().find(|(name, _)| !names.contains(name.as_str())) {
        return Err(not_declared(name, Mistake::at(Code::UnknownReference, &item.members()[0], ""), &names));
    }
    let used: BTreeSet<&String> = references.iter().map(|(name, _)| name).collect();
    if let Some(unused) = declared().find(|parameter| !used.contains(&parameter.name)) {
        let mistake =
            Mistake::at_key(Code::InvalidValue, unused, format!("the parameter `{}` is not used", unused.name));
        return Err(mistake.help(format!("write `Param({:?})` in place of a value", unused.name)));
    }
    Ok(())
}

fn not_declared(name: &str, place: Mistake, declared: &BTreeSet<&str>) -> Mistake {
    let suggestion = match declared.is_empty() {
        true => Suggestion::plain(format!("declare it at the top level: `params: {{ {name:?}: … }}`")),
        false => Suggestion::for_name(name, declared.iter().copied()),
    };
    Mistake { message: format!("the scenario has no parameter `{name}`"), ..place }.suggest(suggestion)
}
