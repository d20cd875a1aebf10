//! Keeps a value for a setting that a file states, although it has its default.
//!
//! For example, `get` returns `Some(&false)` for a fault with `whole: false`, and `copy` gives that value to another
//! fault. Programs can rely on this only for the settings of commit `afe42d22`, so the lists here never grow.

use gameday_spec::schema as internal;
use gameday_syntax::outline::{Body, Entry, Kind, Node};
use gameday_syntax::path::{Path, Segment};

use super::{Extensions, Place, Value};
use crate::text::Outline;

/// The settings whose default can be written. `*` stands for a map key or a list index.
const SETTINGS: &[&str] = &[
    ".allow",
    ".faults.*.whole",
    ".nodes.*.cordoned",
    ".nodes.*.down",
    ".nodes.*.names",
    ".not_modelled",
    ".quotas",
    ".regions.*.zone_names",
    ".services.*.autoscaler.sources",
    ".services.*.owner",
    ".services.*.role",
    ".unknowns",
];
/// The ends of the paths of such settings in a pod template, which has several owners.
const POD_SETTINGS: &[&str] = &[
    ".*.same_version",
    ".pod.host_ports",
    ".pod.preempts",
    ".spread.*.honor_affinity",
    ".spread.*.honor_taints",
    ".spread.*.min_domains",
    ".spread.*.per_version",
];

impl Extensions {
    /// Adds the settings that `text`, from which `whole` was read, sets to their defaults.
    pub(crate) fn add_stated_defaults(&mut self, whole: &internal::Scenario, text: &str) {
        let Ok(outline) = Outline::parse(text) else { return };
        let mut stated = Vec::new();
        find_settings(&outline.root, &mut Path::default(), "", &mut stated);
        if stated.is_empty() {
            return;
        }

        let written = whole.written();
        let written = Outline::parse(&written).expect("what is written can be read");
        for (owner, field) in stated {
            if let Some(value) = value_of(&written, &owner, &field.name, &text[field.value.span.clone()]) {
                self.values.entry(Place { owner: owner.to_string(), field: field.name }).or_insert(value);
            }
        }
    }
}

/// Adds the owner and the entry of each listed setting below `node`. `pattern` is the node's `path` in the lists' form.
fn find_settings(node: &Node, path: &mut Path, pattern: &str, found: &mut Vec<(Path, Entry)>) {
    let Kind::Group(group) = &node.kind else { return };

    let mut children = Vec::new();
    match &group.body {
        Body::Struct(fields) => {
            for field in fields {
                let pattern = format!("{pattern}.{}", field.name);
                if SETTINGS.contains(&pattern.as_str()) || POD_SETTINGS.iter().any(|end| pattern.ends_with(end)) {
                    found.push((path.clone(), field.clone()));
                }
                children.push((Segment::Key(field.name.clone()), pattern, &field.value));
            }
        }
        Body::Map(entries) => {
            for entry in entries {
                children.push((Segment::Key(entry.name.clone()), format!("{pattern}.*"), &entry.value));
            }
        }
        // A path leaves out a wrapper with one value, such as `Some(…)`.
        Body::Tuple(items) if items.len() == 1 => find_settings(&items[0], path, pattern, found),
        Body::Tuple(items) | Body::List(items) => {
            for (index, item) in items.iter().enumerate() {
                children.push((Segment::Index(index), format!("{pattern}.*"), item));
            }
        }
    }

    for (step, pattern, child) in children {
        path.0.push(step);
        find_settings(child, path, &pattern, found);
        path.0.pop();
    }
}

fn value_of(written: &Outline<'_>, owner: &Path, field: &str, stated: &str) -> Option<Value> {
    let (owner, []) = written.follow(&owner.0) else { return None };
    let Kind::Group(group) = &owner.node.kind else { return None };
    let entry = owner.node.entries()?.iter().find(|entry| entry.name == field);

    // A few defaults, such as `role: None`, are not written.
    let text = entry.map_or(stated, |entry| &written.text[entry.value.span.clone()]).to_owned();
    let owner_name = written.text[group.name.clone()].to_owned();
    Some(Value { text, owner_name, typed: Default::default() })
}
