//! Resolves the names of nodes and zones in the targets of faults and actions, as in `target: (node: "worker-1")`.
//!
//! A [`Target`] holds only numbers. So the names are left out when a scenario is parsed, and their numbers are filled in
//! once the nodes and zones are known.

use std::collections::BTreeMap;
use std::ops::Range;

use gameday_syntax::outline::{Body, Kind, Node};
use gameday_syntax::suggest::Suggestion;
use gameday_syntax::tree::Item;

use crate::extensions::Extensions;
use crate::schema::{Scenario, Target};
use crate::text::{Code, Outline, Problem, Source};

/// One name in a target.
struct Name {
    /// `faults` or `actions`, the index there, `target` or `from`, and `node` or `zone`.
    place: (&'static str, usize, &'static str, &'static str),
    name: String,
    field: Range<usize>,
}

fn field<'a>(node: &'a Node, name: &str) -> Option<(&'a Node, Range<usize>)> {
    node.extents().find(|(entry, _)| entry.name == name).map(|(entry, extent)| (&entry.value, extent))
}

fn names(text: &str) -> Vec<Name> {
    let is_quoted = |(at, word): (usize, &str)| text[at + word.len()..].trim_start().starts_with('"');
    let has_any = text.contains("target:") || text.contains("from:");
    let has_any = has_any && ["node:", "zone:"].iter().any(|word| text.match_indices(word).any(is_quoted));
    let Some(outline) = has_any.then(|| Outline::parse(text).ok()).flatten() else { return Vec::new() };
    let mut all = Vec::new();
    for section in ["faults", "actions"] {
        let Some((Node { kind: Kind::Group(group), .. }, _)) = field(&outline.root, section) else { continue };
        let Body::List(injections) = &group.body else { continue };
        for (index, injection) in injections.iter().enumerate() {
            for (side, kind) in [("target", "node"), ("target", "zone"), ("from", "node"), ("from", "zone")] {
                let Some((value, extent)) = field(injection, side).and_then(|(own, _)| field(own, kind)) else {
                    continue;
                };
                let name = Item::new(&text[value.span.clone()]).as_string();
                all.extend(name.map(|name| Name { place: (section, index, side, kind), name, field: extent }));
            }
        }
    }
    all.sort_by_key(|name| name.field.start);
    all
}

/// The scenario `source` without the fields that have such names.
pub(crate) fn remove_from(source: Source) -> Source {
    let fields = Vec::from_iter(names(source.text()).into_iter().map(|name| name.field));
    if fields.is_empty() { source } else { source.without(&fields) }
}

/// Gives the targets of `scenario` the numbers of the nodes and zones that `source` names, and puts those names in the
/// titles. Returns a problem for each name that is unknown.
pub(crate) fn resolve(scenario: &mut Scenario, extensions: &Extensions, source: &Source) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut titles: BTreeMap<(&str, usize), Vec<(String, String)>> = BTreeMap::new();
    for Name { place: (section, index, side, kind), name, .. } in names(source.text()) {
        let known = if kind == "node" { nodes(scenario, extensions) } else { zones(scenario, extensions) };
        let target = match (section, side) {
            ("faults", "target") => &mut scenario.faults[index].target,
            ("faults", _) => &mut scenario.faults[index].from,
            _ => &mut scenario.actions[index].target,
        };
        let fits = |own: &Target| target.region.is_none() || own.region.is_none() || target.region == own.region;
        let Some((_, found)) = known.iter().find(|(known, own)| *known == name && fits(own)) else {
            let suggestion = match known.is_empty() {
                true => Suggestion::plain("name the nodes in the `names` of their pool, or use a number"),
                false => Suggestion::for_name(&name, known.iter().map(|(name, _)| name.as_str())),
            };
            let path = format!("{section}[{index}].{side}.{kind}");
            problems.push(
                Problem::new(Code::UnknownReference, path, format!("unknown {kind} {name:?}")).suggest(suggestion),
            );
            continue;
        };
        (target.node, target.zone) = (found.node.or(target.node), found.zone.or(target.zone));
        target.region = found.region.clone().or(target.region.take());
        titles.entry((section, index)).or_default().extend(found.describe().map(|numbered| (numbered, name)));
    }
    let mut given: BTreeMap<String, u32> = BTreeMap::new();
    for ((section, index), words) in titles {
        let (title, name) = match section {
            "faults" => (scenario.faults[index].title(), &mut scenario.faults[index].name),
            _ => (scenario.actions[index].title(), &mut scenario.actions[index].name),
        };
        if name.is_none() {
            let named = |title: String, (numbered, name): &(String, String)| title.replacen(numbered, name, 1);
            let title = words.iter().fold(title, named);
            let times = given.entry(title.clone()).and_modify(|times| *times += 1).or_insert(1);
            *name = Some(if *times > 1 { format!("{title} ({times})") } else { title });
        }
    }
    problems
}

fn nodes(scenario: &Scenario, extensions: &Extensions) -> Vec<(String, Target)> {
    let all = extensions.named_nodes(scenario).into_iter();
    all.map(|node| (node.name.clone(), Target { node: Some(node.number), ..Target::default() })).collect()
}

fn zones(scenario: &Scenario, extensions: &Extensions) -> Vec<(String, Target)> {
    let all = scenario.regions.iter().flat_map(|(name, region)| (0..region.zones).map(move |zone| (name, zone)));
    let named = |(region, zone): (&String, u16)| {
        let target = Target { region: Some(region.clone()), zone: Some(zone), ..Target::default() };
        (extensions.zone_name(region, zone.into()), target)
    };
    all.map(named).collect()
}
