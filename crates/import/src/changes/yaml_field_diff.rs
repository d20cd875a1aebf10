//! Computes the minimal differences between two YAML trees, and reverts individual differences.

use std::collections::BTreeMap;

use crate::units;
use crate::yaml::{Node, Value, shown_key};

/// One segment of a path in a YAML tree, from a node to one of its children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Key(String),
    /// A list element, given as (the value of its `name` field, its index in the list).
    Named(String, usize),
    Index(usize),
    /// A Compose service, as a whole, with its old and its new name.
    Renamed(String, String),
}

/// A value that was added, removed or replaced.
pub(super) struct Difference<'a> {
    pub(super) path: Vec<Step>,
    pub(super) old: Option<&'a Node>,
    pub(super) new: Option<&'a Node>,
}

impl Difference<'_> {
    /// Formats the path in the notation of import reports, such as `spec.containers[app].image`.
    pub(super) fn field(&self) -> String {
        let step = |step: &Step| match step {
            Step::Key(key) | Step::Renamed(_, key) => format!(".{}", shown_key(key)),
            Step::Named(name, _) => format!("[{}]", shown_key(name)),
            Step::Index(index) => format!("[{index}]"),
        };
        self.path.iter().map(step).collect::<String>().trim_start_matches('.').to_owned()
    }

    /// Returns the first and last line numbers of the new value, or of the old value if it was removed. For a list or
    /// multi-line string, the range starts at the first line that differs.
    pub(super) fn lines(&self) -> (u64, u64) {
        let Some(node) = self.new.or(self.old) else { return (0, 0) };
        let first = match (self.old.map(|old| &old.value), self.new.map(|new| &new.value)) {
            (Some(Value::Plain(old)), Some(Value::Plain(new))) if old.contains('\n') && new.contains('\n') => {
                node.line()
                    + 1
                    + old.lines().zip(new.lines()).take_while(|(before, after)| before == after).count() as u64
            }
            (Some(Value::List(old)), Some(Value::List(new))) => {
                let equal = old.iter().zip(new).take_while(|(before, after)| is_same(before, after)).count();
                new.get(equal).unwrap_or(node).line()
            }
            _ => node.line(),
        };
        (first, last_line(node).max(first))
    }
}

fn last_line(node: &Node) -> u64 {
    let inner = match &node.value {
        Value::List(items) => items.last(),
        Value::Map(entries) => entries.last().map(|(_, inner)| inner),
        Value::Null | Value::Plain(_) => None,
    };
    inner.map_or(0, last_line).max(node.line())
}

fn is_same(old: &Node, new: &Node) -> bool {
    differences(Some(old), Some(new)).is_empty()
}

/// The differences between two values, each of which may be missing.
pub(super) fn differences<'a>(old: Option<&'a Node>, new: Option<&'a Node>) -> Vec<Difference<'a>> {
    let mut found = Vec::new();
    compare(old, new, &mut Vec::new(), &mut found);
    found
}

fn compare<'a>(old: Option<&'a Node>, new: Option<&'a Node>, path: &mut Vec<Step>, found: &mut Vec<Difference<'a>>) {
    let children = match (old, new) {
        (Some(old), Some(new)) if old.tag != new.tag => None,
        (Some(old), Some(new)) if old.peek().is_some() && old.peek() == new.peek() => return,
        (Some(old), Some(new)) if is_same_quantity(old, new, path) => return,
        _ if old.is_none_or(Node::is_null) && new.is_none_or(Node::is_null) => return,
        (Some(old), Some(new)) => paired_children(&old.value, &new.value, path.last()),
        _ => None,
    };
    let Some(mut children) = children else { return found.push(Difference { path: path.clone(), old, new }) };
    let is_of_compose = matches!(&path[..], [Step::Key(key)] if key == "services");
    let renamings = if is_of_compose { pair_renamed_services(&mut children) } else { Vec::new() };
    for (step, old, new) in children {
        path.push(step);
        compare(old, new, path, found);
        path.pop();
    }
    // Add renames last so that they are undone last: the paths of the other differences use the new name.
    found.extend(renamings.into_iter().map(|(step, old, new)| Difference {
        path: [&path[..], &[step]].concat(),
        old,
        new,
    }));
}

/// Detects renamed Compose services by pairing each added service with the only removed service that has the same image
/// or build context.
fn pair_renamed_services<'a>(services: &mut Pairs<'a>) -> Pairs<'a> {
    let program =
        |node: &'a Node| ["image", "build", "build.context"].into_iter().find_map(|path| node.at(path).peek());
    let mut renamings = Vec::new();
    // Removed services come last, so deleting their entries does not shift the index of an added service.
    for at in 0..services.len() {
        let Some((Step::Key(name), None, Some(new))) = services.get(at).cloned() else { continue };
        let is_alike = |entry: &(Step, Option<&'a Node>, Option<&'a Node>)| {
            entry.2.is_none() && entry.1.and_then(program).is_some_and(|own| Some(own) == program(new))
        };
        let alike: Vec<usize> = (0..services.len()).filter(|other| is_alike(&services[*other])).collect();
        if let [other] = alike[..]
            && let (Step::Key(before), old, _) = services.remove(other)
        {
            services[at].1 = old;
            renamings.push((Step::Renamed(before, name), old, Some(new)));
        }
    }
    renamings
}

/// Whether two Kubernetes resource requests or limits differ only in their units, as `500m` and `0.5` do.
fn is_same_quantity(old: &Node, new: &Node, path: &[Step]) -> bool {
    let is_resource = matches!(path, [.., Step::Key(outer), Step::Key(inner), _]
        if outer == "resources" && ["requests", "limits"].contains(&inner.as_str()));
    let [old, new] = [old, new].map(|node| node.peek().filter(|_| is_resource).and_then(units::quantity));
    old.zip(new).is_some_and(|(old, new)| (old - new).abs() <= 1e-12 * old)
}

type Pairs<'a> = Vec<(Step, Option<&'a Node>, Option<&'a Node>)>;
type Members<'a> = Vec<(&'a str, &'a Node)>;

/// Pairs the children of an old and a new YAML value. Returns `None` if the values can be compared only as a whole.
fn paired_children<'a>(old: &'a Value, new: &'a Value, last: Option<&Step>) -> Option<Pairs<'a>> {
    match (old, new) {
        (Value::Map(old), Value::Map(new)) => {
            let [old, new] = [old, new].map(|entries| entries.iter().map(|(key, node)| (key.as_str(), node)).collect());
            Some(by_name(&old, &new, |name, _| Step::Key(name.to_owned())))
        }
        (Value::List(old), Value::List(new)) => match (named(old), named(new)) {
            (Some(old), Some(new)) if !is_renamed_container(&old, &new, last) => {
                Some(by_name(&old, &new, |name, at| Step::Named(name.to_owned(), at)))
                    .filter(|pairs| is_in_order(pairs, &old))
            }
            _ => (old.len() == new.len()).then(|| {
                old.iter().zip(new).enumerate().map(|(at, (a, b))| (Step::Index(at), Some(a), Some(b))).collect()
            }),
        },
        _ => None,
    }
}

/// Whether two container lists differ in exactly one name.
fn is_renamed_container(old: &Members<'_>, new: &Members<'_>, last: Option<&Step>) -> bool {
    matches!(last, Some(Step::Key(key)) if key == "containers")
        && old.len() == new.len()
        && old.iter().zip(new).filter(|(old, new)| old.0 != new.0).count() == 1
}

/// Pairs each element with its name. Returns `None` unless all elements have unique names.
fn named(items: &[Node]) -> Option<Members<'_>> {
    let members: Members<'_> =
        items.iter().map(|item| Some((item.key("name").peek()?, item))).collect::<Option<_>>()?;
    (BTreeMap::from_iter(members.iter().copied()).len() == items.len()).then_some(members)
}

fn by_name<'a>(old: &Members<'a>, new: &Members<'a>, step: fn(&str, usize) -> Step) -> Pairs<'a> {
    let [before, after] = [old, new].map(|members| BTreeMap::from_iter(members.iter().copied()));
    let kept =
        new.iter().enumerate().map(|(at, (name, node))| (step(name, at), before.get(name).copied(), Some(*node)));
    let removed = old.iter().enumerate().filter(|(_, (name, _))| !after.contains_key(name));
    kept.chain(removed.map(|(at, (name, node))| (step(name, at), Some(*node), None))).collect()
}

/// Whether the elements common to both versions are in the same order. Order matters, because it sets route priority.
fn is_in_order(pairs: &Pairs<'_>, old: &Members<'_>) -> bool {
    let mut remaining = old.iter();
    let mut kept = pairs.iter().filter_map(|(_, old, new)| old.filter(|_| new.is_some()));
    kept.all(|node| remaining.any(|(_, other)| std::ptr::eq(*other, node)))
}

/// Gives the value at `path` its `old` value, or removes it if it had none.
pub(super) fn restore(node: &mut Node, path: &[Step], old: Option<&Node>) {
    let Some((step, rest)) = path.split_first() else {
        *node = old.cloned().unwrap_or_else(|| Node::new(node.location.clone(), Value::Null));
        return;
    };
    let is_removed = rest.is_empty() && old.is_none();
    match (step, &mut node.value) {
        (Step::Key(key), Value::Map(entries)) => match entries.iter().position(|(own, _)| own == key) {
            Some(at) if is_removed => drop(entries.remove(at)),
            Some(at) => restore(&mut entries[at].1, rest, old),
            None => entries.extend(old.map(|old| (key.clone(), old.clone()))),
        },
        (Step::Named(name, before), Value::List(items)) => {
            match items.iter().position(|item| item.key("name").peek() == Some(name)) {
                Some(at) if is_removed => drop(items.remove(at)),
                Some(at) => restore(&mut items[at], rest, old),
                None => old.into_iter().for_each(|old| items.insert((*before).min(items.len()), old.clone())),
            }
        }
        (Step::Renamed(before, after), Value::Map(entries)) => {
            entries.iter_mut().filter(|(key, _)| key == after).for_each(|(key, _)| key.clone_from(before));
        }
        (Step::Index(at), Value::List(items)) => restore(&mut items[*at], rest, old),
        _ => unreachable!("differences do not overlap, so the path still exists"),
    }
}
