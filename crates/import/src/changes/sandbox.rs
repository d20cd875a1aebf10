//! Recognises changes that take files or privileges from a process. Only its image knows whether it needs them.

use std::collections::BTreeSet;

use super::yaml_field_diff::{Difference, Step};
use crate::yaml::Node;

/// The condition under which `difference` between the two `versions` of an object is safe, if it is such a change.
pub(super) fn condition(versions: [&Node; 2], difference: &Difference<'_>) -> Option<&'static str> {
    let path = &difference.path;
    let is_section = |name: &&str| ["securityContext", "volumeMounts", "volumes"].contains(name);
    let (at, section) = path.iter().enumerate().find_map(|(at, step)| Some((at, key(step).filter(is_section)?)))?;
    let [old, new] = [follow(versions[0], &path[..=at])?, follow(versions[1], &path[..=at])?];
    match section {
        "securityContext" => {
            let changed = path.get(at + 1).and_then(key);
            restrictions(old, new)
                .any(|name| changed.is_none_or(|changed| changed == name))
                .then_some("it is safe only if the process works as this user and with these privileges")
        }
        "volumeMounts" => {
            let volumes = follow(versions[0], &path[..at.saturating_sub(2)])?.key("volumes");
            let mut names = values(volumes, |own| own.key("name").peek());
            names.extend(values(versions[0].at("spec.volumeClaimTemplates"), |own| own.at("metadata.name").peek()));
            // A mount without a volume never worked.
            let has_volume = |mount: &&Node| mount.key("name").peek().is_some_and(|name| names.contains(name));
            let loses = items(old).iter().filter(has_volume).any(|old| !items(new).iter().any(|new| keeps(old, new)));
            loses.then_some("it is safe only if the process does not need the files or the write access that it loses")
        }
        _ => {
            let on_host = |volumes| values(volumes, |own| own.at("hostPath.path").peek());
            (difference.new.is_some() && !on_host(new).is_subset(&on_host(old)))
                .then_some("it is safe only if every node has the path of the new `hostPath` volume")
        }
    }
}

/// The fields of a security context whose change can keep a process from starting.
fn restrictions(old: &Node, new: &Node) -> impl Iterator<Item = &'static str> {
    let differs = |name| (name, old.key(name).peek() != new.key(name).peek());
    let is_turned_on = |name| (name, !is_on(old, name) && is_on(new, name));
    let has_more = |more: &Node, less: &Node, list| {
        !values(more.at(list), Node::peek).is_subset(&values(less.at(list), Node::peek))
    };
    let fields = [
        differs("runAsUser"),
        differs("runAsGroup"),
        differs("fsGroup"),
        is_turned_on("runAsNonRoot"),
        is_turned_on("readOnlyRootFilesystem"),
        ("privileged", is_on(old, "privileged") && !is_on(new, "privileged")),
        ("capabilities", has_more(new, old, "capabilities.drop") || has_more(old, new, "capabilities.add")),
    ];
    fields.into_iter().filter_map(|(name, restricts)| restricts.then_some(name))
}

/// Whether the mount `new` gives the access that `old` gave.
fn keeps(old: &Node, new: &Node) -> bool {
    old.key("mountPath").peek() == new.key("mountPath").peek() && (is_on(old, "readOnly") || !is_on(new, "readOnly"))
}

fn items(list: &Node) -> &[Node] {
    list.items().unwrap_or_default()
}

fn is_on(node: &Node, name: &str) -> bool {
    node.key(name).peek().is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn values(list: &Node, value: fn(&Node) -> Option<&str>) -> BTreeSet<&str> {
    items(list).iter().filter_map(value).collect()
}

fn key(step: &Step) -> Option<&str> {
    if let Step::Key(key) = step { Some(key) } else { None }
}

/// The node at `path`. A key that is missing gives an empty node.
fn follow<'a>(root: &'a Node, path: &[Step]) -> Option<&'a Node> {
    path.iter().try_fold(root, |node, step| match step {
        Step::Key(key) => Some(node.key(key)),
        Step::Named(name, _) => items(node).iter().find(|item| item.key("name").peek() == Some(name)),
        Step::Index(index) => items(node).get(*index),
        Step::Renamed(..) => None,
    })
}
