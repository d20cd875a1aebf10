//! Normalises Compose services, and merges them according to the Compose specification.
//!
//! Maps are joined, lists are appended, and other values are replaced. Commands are replaced as a whole, a volume
//! replaces the one with the same target, `!override` replaces any value, and `!reset` removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::{entries_mut, key_mut};
use crate::referenced_files::join;
use crate::yaml::{Node, Tag, Value};

/// The keys whose lists a later Compose file replaces instead of appending to.
const REPLACED: [&str; 3] = ["command", "entrypoint", "test"];

/// Converts a Compose service's short syntax to the long syntax, and resolves its relative paths against `folder`.
pub(super) fn normalise(service: &mut Node, folder: &str) {
    for (key, node) in entries_mut(service) {
        match key.as_str() {
            "environment" | "labels" | "annotations" | "sysctls" | "networks" => by_name(node),
            "depends_on" => {
                by_name(node);
                for (_, dependency) in entries_mut(node).iter_mut().filter(|(_, value)| value.is_null()) {
                    dependency.value = Value::Map(Vec::new());
                }
            }
            "deploy" => key_mut(node, "labels").into_iter().for_each(by_name),
            "build" => {
                nest(node, "context");
                key_mut(node, "args").into_iter().for_each(by_name);
                resolve(key_mut(node, "context"), folder);
            }
            "env_file" => {
                if node.peek().is_some() {
                    node.value = Value::List(vec![node.clone()]);
                }
                for file in items_mut(node) {
                    nest(file, "path");
                    resolve(key_mut(file, "path"), folder);
                }
            }
            "volumes" => items_mut(node).iter_mut().for_each(|volume| self::volume(volume, folder)),
            "configs" => items_mut(node).iter_mut().for_each(|config| nest(config, "source")),
            _ => {}
        }
    }
}

/// Resolves a relative path in `folder`.
pub(super) fn resolve(path: Option<&mut Node>, folder: &str) {
    if let Some(Node { value: Value::Plain(path), .. }) = path
        && !path.contains("://")
    {
        *path = Some(join(folder, path)).filter(|path| !path.is_empty()).unwrap_or_else(|| ".".to_owned());
    }
}

fn items_mut(node: &mut Node) -> &mut [Node] {
    match &mut node.value {
        Value::List(items) => items,
        _ => &mut [],
    }
}

/// Creates a node that holds `value` and has the source position of `like`.
fn derived(like: &Node, value: Value) -> Node {
    let mut node = Node::new(like.location.clone(), value);
    node.is_interpolated = like.is_interpolated;
    node
}

/// Turns a string into a map with that string at `key`.
fn nest(node: &mut Node, key: &str) {
    if node.peek().is_some() {
        node.value = Value::Map(vec![(key.to_owned(), derived(node, node.value.clone()))]);
    }
}

/// Turns a list such as `["A=1", "B"]` into a map. The last of several entries with one name applies.
fn by_name(list: &mut Node) {
    let Value::List(items) = &list.value else { return };
    let mut entries = Vec::new();
    let mut names = BTreeSet::new();
    for item in items.iter().rev() {
        let Some(text) = item.peek() else { return };
        let (name, value) = match text.split_once('=') {
            Some((name, value)) => (name, Value::Plain(value.to_owned())),
            None => (text, Value::Null),
        };
        if names.insert(name) {
            entries.push((name.to_owned(), derived(item, value)));
        }
    }
    entries.reverse();
    list.value = Value::Map(entries);
}

/// Turns `SOURCE:TARGET:MODE` into a map, and resolves the source path of a bind mount in `folder`.
fn volume(node: &mut Node, folder: &str) {
    if let Some(text) = node.peek() {
        let (source, target) = text.split_once(':').unwrap_or(("", text));
        let target = target.split(':').next().unwrap_or_default();
        let kind = if source.starts_with(['.', '/']) { "bind" } else { "volume" };
        let fields = [("type", kind), ("source", source), ("target", target)];
        node.value =
            Value::Map(fields.map(|(key, text)| (key.to_owned(), derived(node, Value::Plain(text.to_owned())))).into());
    }
    if node.key("type").peek() == Some("bind") {
        resolve(key_mut(node, "source"), folder);
    }
}

/// Merges `above`, the value of `key` in a later Compose file, into the earlier value `below`.
pub(super) fn merge(below: &mut Node, above: Node, key: &str) {
    if above.tag == Tag::Override
        || (REPLACED.contains(&key) && !above.is_null() && !matches!(above.value, Value::Map(_)))
    {
        *below = above;
        return;
    }
    match (&mut below.value, above.value) {
        (Value::Map(entries), Value::Map(more)) => merge_maps(entries, more, key),
        (Value::List(items), Value::List(more)) => {
            let mut later = BTreeSet::new();
            let is_kept =
                |item: &Node, later: &BTreeSet<&str>| identity(item, key).is_none_or(|id| !later.contains(id));
            let mut are_kept = Vec::new();
            for item in more.iter().rev() {
                are_kept.push(is_kept(item, &later));
                later.extend(identity(item, key));
            }
            items.retain(|item| is_kept(item, &later));
            items.extend(more.into_iter().filter(|_| are_kept.pop() == Some(true)));
        }
        (_, Value::Null) => {}
        (_, value) => {
            below.value = value;
            (below.location, below.is_interpolated) = (above.location, above.is_interpolated);
        }
    }
}

fn merge_maps(entries: &mut Vec<(String, Node)>, more: Vec<(String, Node)>, key: &str) {
    let positions: BTreeMap<String, usize> = more.iter().map(|(name, _)| name.clone()).zip(0..).collect();
    let mut more: Vec<Option<(String, Node)>> = more.into_iter().map(Some).collect();
    entries.retain_mut(|(name, below)| {
        match positions.get(name).and_then(|at| more[*at].take()) {
            Some((_, value)) if value.tag == Tag::Reset => return false,
            // Replace the variable even if its new value is null, which tells Compose to take it from the environment.
            Some((_, value)) if key == "environment" => *below = value,
            Some((_, value)) => merge(below, value, name),
            None => {}
        }
        true
    });
    entries.extend(more.into_iter().flatten());
}

/// The value by which elements of the list `key` are deduplicated.
fn identity<'a>(item: &'a Node, key: &str) -> Option<&'a str> {
    match key {
        "volumes" | "configs" => item.key("target").peek().or(item.key("source").peek()),
        "env_file" => item.key("path").peek(),
        _ => item.peek(),
    }
}

/// Removes the `!reset` values that remain after merging because no earlier file set their key.
pub(super) fn drop_resets(node: &mut Node) {
    match &mut node.value {
        Value::Map(entries) => {
            *entries = mem::take(entries).into_iter().filter(|(_, value)| value.tag != Tag::Reset).collect();
            entries.iter_mut().for_each(|(_, value)| drop_resets(value));
        }
        Value::List(items) => items.retain(|item| item.tag != Tag::Reset),
        Value::Null | Value::Plain(_) => {}
    }
}
