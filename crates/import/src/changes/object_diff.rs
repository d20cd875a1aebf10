//! Pairs the YAML documents of two versions, and lists the fields that differ.

use std::collections::BTreeMap;

use super::revert::Edit;
use super::yaml_field_diff::{self, Difference, Step};
use super::{Action, Change, apply, equivalence, relevance, sandbox};
use crate::yaml::{self, Node, Value};
use crate::{File, field_accounting, kubernetes, stages};

/// The maximum number of (removed, added) object pairs compared during rename detection.
const RENAMES_MAX: usize = 40_000;
/// A removed and an added object count as a rename only if they have at least this many values for each difference.
/// With 3, at most a third of their values may differ.
const RENAME_VALUES_PER_DIFFERENCE: usize = 3;
/// The API versions of common objects that Kubernetes has removed. Source: its Deprecated API Migration Guide.
const RETIRED_VERSIONS: &str = "extensions/v1beta1 apps/v1beta1 apps/v1beta2 networking.k8s.io/v1beta1 batch/v1beta1 \
    policy/v1beta1 autoscaling/v2beta1 autoscaling/v2beta2 rbac.authorization.k8s.io/v1beta1";

/// The documents of all YAML files, each with the index of its file. Lists of objects are replaced by their items.
#[derive(Debug)]
pub(super) struct Documents(pub(super) Vec<(usize, Node)>);

impl Documents {
    pub(super) fn from_files(files: &[File]) -> Documents {
        let mut all = Vec::new();
        for (index, file) in files.iter().enumerate().filter(|(_, file)| stages::is_yaml(file)) {
            for document in yaml::documents(&file.name, &file.text).unwrap_or_default() {
                let is_list = document.key("kind").peek().is_some_and(|kind| kind.ends_with("List"));
                match &document.key("items").value {
                    Value::List(items) if is_list => all.extend(items.iter().map(|item| (index, item.clone()))),
                    _ => all.push((index, document)),
                }
            }
        }
        Documents(all)
    }
}

/// The kind, name and namespace of a Kubernetes object. Any other YAML document is identified by the name of its file.
type Identity<'a> = [&'a str; 3];

pub(super) fn identity(node: &Node) -> Identity<'_> {
    match kubernetes::is_object(node) {
        true => ["kind", "metadata.name", "metadata.namespace"].map(|path| node.at(path).peek().unwrap_or_default()),
        false => ["", crate::referenced_files::file_name(node.location.file()), ""],
    }
}

/// For each document in `head`, the index of the matching document in `base`.
fn pair(base: &Documents, head: &Documents) -> Vec<Option<usize>> {
    // Try the strictest matching key first. The third key ignores the content hash that Kustomize appends to the names
    // of generated objects.
    let keys: [fn(Identity<'_>) -> Identity<'_>; 4] = [
        |all| all,
        |[kind, name, _]| [kind, name, ""],
        |[kind, name, _]| match kind {
            "ConfigMap" | "Secret" => [kind, name.rsplit_once('-').map_or(name, |(stem, _)| stem), ""],
            _ => [kind, name, ""],
        },
        |[kind, name, _]| [kind, if kind.is_empty() { "" } else { name }, ""],
    ];
    let mut pairs = vec![None; head.0.len()];
    let mut is_taken = vec![false; base.0.len()];
    for key in keys {
        let mut open: BTreeMap<[&str; 3], Vec<usize>> = BTreeMap::new();
        for (index, (_, node)) in base.0.iter().enumerate().rev().filter(|(index, _)| !is_taken[*index]) {
            open.entry(key(identity(node))).or_default().push(index);
        }
        for ((_, node), pair) in head.0.iter().zip(&mut pairs).filter(|(_, pair)| pair.is_none()) {
            *pair = open.get_mut(&key(identity(node))).and_then(Vec::pop);
            pair.iter().for_each(|index| is_taken[*index] = true);
        }
    }
    let mut gone: Vec<usize> = (0..base.0.len()).filter(|index| !is_taken[*index]).collect();
    if gone.len() * pairs.iter().filter(|pair| pair.is_none()).count() <= RENAMES_MAX {
        for ((_, node), pair) in head.0.iter().zip(&mut pairs).filter(|(_, pair)| pair.is_none()) {
            let candidates = (0..gone.len()).filter_map(|at| Some((distance(&base.0[gone[at]].1, node)?, at)));
            *pair = candidates.min().map(|(_, at)| gone.remove(at));
        }
    }
    pairs
}

/// Counts the differences that a rename does not explain. Returns `None` if the objects differ too much for a rename.
fn distance(old: &Node, new: &Node) -> Option<usize> {
    let ([kind, before, _], [other_kind, after, _]) = (identity(old), identity(new));
    if kind.is_empty() || kind != other_kind || before.is_empty() {
        return None;
    }
    let is_due_to_name = |difference: &Difference<'_>| {
        let texts = difference.old.and_then(Node::peek).zip(difference.new.and_then(Node::peek));
        texts.is_some_and(|(old, new)| old.replace(before, after) == new)
    };
    let others = yaml_field_diff::differences(Some(old), Some(new))
        .iter()
        .filter(|difference| !is_due_to_name(difference))
        .count();
    (RENAME_VALUES_PER_DIFFERENCE * others <= scalars(old).min(scalars(new))).then_some(others)
}

fn scalars(node: &Node) -> usize {
    match &node.value {
        Value::List(items) => items.iter().map(scalars).sum(),
        Value::Map(entries) => entries.iter().map(|(_, inner)| scalars(inner)).sum(),
        Value::Null | Value::Plain(_) => 1,
    }
}

/// Lists the changes. Adds the index of each one that does harm when it is applied, and that harm, to `harms`.
pub(super) fn changes(base: &Documents, head: &Documents, harms: &mut Vec<(usize, String)>) -> Vec<(Change, Edit)> {
    let mut found = Vec::new();
    let mut is_paired = vec![false; base.0.len()];
    for (document, ((_, new), pair)) in head.0.iter().zip(pair(base, head)).enumerate() {
        pair.iter().for_each(|index| is_paired[*index] = true);
        for difference in yaml_field_diff::differences(pair.map(|index| &base.0[index].1), Some(new)) {
            if equivalence::is_equivalent(identity(new)[0], &difference) {
                continue;
            }
            let mut change = describe(new, &difference);
            if pair.is_some_and(|index| changes_class([&base.0[index].1, new], &change.field)) {
                change.omitted = Some("another controller may serve it, with its own address and settings".to_owned());
            }
            let condition = pair.and_then(|index| sandbox::condition([&base.0[index].1, new], &difference));
            change.omitted = change.omitted.or(condition.filter(|_| !change.object.is_empty()).map(str::to_owned));
            let harm = pair.and_then(|index| apply::harm([base, head], [&base.0[index].1, new], &difference));
            harms.extend(harm.map(|harm| (found.len(), harm)));
            found.push((change, Edit::Field { document, path: difference.path, old: difference.old.cloned() }));
        }
    }
    for ((_, old), _) in base.0.iter().zip(is_paired).filter(|(_, is_paired)| !is_paired) {
        let whole = Difference { path: Vec::new(), old: Some(old), new: None };
        let mut change = describe(old, &whole);
        if supplies_secret_to(old, head) {
            change.omitted = Some("a pod still refers to its name, and may not start without it".to_owned());
        }
        found.push((change, Edit::RestoreDocument(old.clone())));
    }
    found
}

/// Whether the change of `field` gives an Ingress another class. Moving the class out of its annotation does not.
fn changes_class(versions: [&Node; 2], field: &str) -> bool {
    const ANNOTATION: &str = "kubernetes.io/ingress.class";
    let [old, new] = versions
        .map(|own| own.at("spec.ingressClassName").peek().or(own.at("metadata.annotations").key(ANNOTATION).peek()));
    old != new && (["spec.ingressClassName", "metadata.annotations"].contains(&field) || field.ends_with(ANNOTATION))
}

/// Whether `object`, such as an ExternalSecret, provides a secret that a pod in `documents` names and no object there has.
fn supplies_secret_to(object: &Node, documents: &Documents) -> bool {
    let [kind, name, _] = identity(object);
    let name = object.at("spec.target.name").peek().unwrap_or(name);
    let mut all = documents.0.iter().map(|(_, node)| node);
    let names_it = |node: &Node| {
        let pod = yaml::write::flow(node.at("spec.template.spec"));
        pod.split(|letter: char| !letter.is_alphanumeric() && !"-.".contains(letter)).any(|word| word == name)
    };
    let replaces_it = |node: &Node| identity(node)[0].contains("Secret") && identity(node)[1] == name;
    kind.contains("Secret") && all.clone().any(names_it) && !all.any(replaces_it)
}

/// Says what the drills miss of a difference that also changes the scenario.
fn unsimulated(document: &Node, difference: &Difference<'_>) -> Option<&'static str> {
    let [kind, ..] = identity(document);
    let is_default_priority = kind == "PriorityClass"
        && document.word("globalDefault") == Some("true")
        && ["", "globalDefault", "value"].contains(&difference.field().as_str())
        && difference.new.is_some();
    let is_retired = ["", "apiVersion"].contains(&difference.field().as_str())
        && difference.new.is_some()
        && document.word("apiVersion").is_some_and(|version| RETIRED_VERSIONS.split(' ').any(|own| own == version));
    match is_default_priority {
        _ if is_retired => Some("no Kubernetes since 1.26 serves this API version"),
        _ if difference.field() == "apiVersion" && !kind.is_empty() => {
            Some("it is safe only if the cluster serves this version, and all fields of the object exist in it")
        }
        true => Some("running pods keep their priority, so any new pod can preempt them on a full cluster"),
        false => {
            relevance::resizes_heap(kind, difference).then_some("the simulation does not use the size of the heap")
        }
    }
}

pub(super) fn describe(document: &Node, difference: &Difference<'_>) -> Change {
    let Difference { old, new, .. } = difference;
    let ([kind, name, _], field, (first, last)) = (identity(document), difference.field(), difference.lines());
    let file = new.or(*old).unwrap_or(document).location.file();
    let shown = |node: &Option<&Node>| {
        field_accounting::shown_value(node.filter(|_| kind != "Secret" && !field.is_empty())?, &field)
    };
    let (before, after) = match difference.path.last() {
        Some(Step::Renamed(before, after)) => (Some(before.clone()), Some(after.clone())),
        _ => (shown(old), shown(new)),
    };
    let change = Change {
        end_line: (last > first).then_some(last),
        object: if kind.is_empty() { String::new() } else { format!("{kind} {name}") },
        before,
        after,
        field: field.clone(),
        omitted: unsimulated(document, difference).map(str::to_owned),
        bears_on_resilience: relevance::bears_on_resilience(kind, difference),
        ..Change::new(file, first, Action::of(old.is_some(), new.is_some()))
    };
    // Neither a removal nor a value that is shown in full needs a checksum.
    let is_hidden = |new: &&Node| change.after.is_none() || change.after.as_deref() != new.peek();
    let Some(new) = new.filter(is_hidden) else { return change };
    let values = [old.map(yaml::write::flow).unwrap_or_default(), yaml::write::flow(new)];
    change.with_content(values.join("\n").as_bytes())
}
