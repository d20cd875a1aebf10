//! A line-by-line outline of block-style YAML: its keys, with their paths and lines.
//!
//! The search for projects looks at every YAML file of a repository, including templates that no parser accepts, and
//! needs only a few keys of each. Scanning lines is far cheaper than parsing them. The files that are then imported are
//! parsed in full.

use std::collections::BTreeSet;

use crate::File;

/// A key of a YAML text.
pub(crate) struct Key<'a, 'p> {
    /// The index of the document in the text.
    pub(crate) document: usize,
    /// The line number, from 1.
    pub(crate) line: u64,
    /// The path of keys from the document root to this key, without list indices.
    pub(crate) path: &'p [&'a str],
    /// The rest of the line, without quotes or a comment.
    pub(crate) value: &'a str,
}

/// Calls `visit` with each key of `text`, in order.
pub(crate) fn scan<'a>(text: &'a str, visit: &mut dyn FnMut(Key<'a, '_>)) {
    let mut path = Vec::new();
    let mut indents = Vec::<usize>::new();
    let mut document = 0;
    let mut block_scalar = None;
    for (line, whole) in (1..).zip(text.lines()) {
        let mut rest = whole.trim_start_matches(' ');
        if rest.is_empty() || block_scalar.is_some_and(|indent| whole.len() - rest.len() > indent) {
            continue;
        }
        if whole.starts_with("---") {
            document += 1;
            path.clear();
            indents.clear();
        }
        while let Some(item) = rest.strip_prefix("- ") {
            rest = item.trim_start_matches(' ');
        }
        let indent = whole.len() - rest.len();
        if rest.starts_with(['|', '>']) {
            block_scalar = Some(whole.len() - whole.trim_start_matches(' ').len());
        }
        let Some((key, value)) = split(rest) else { continue };
        while indents.last().is_some_and(|outer| *outer >= indent) {
            indents.pop();
            path.pop();
        }
        indents.push(indent);
        path.push(key);
        block_scalar = value.starts_with(['|', '>']).then_some(indent);
        visit(Key { document, line, path: &path, value });
    }
}

fn split(line: &str) -> Option<(&str, &str)> {
    if line.starts_with(['#', '{', '[']) {
        return None;
    }
    let line = line.split(" #").next().unwrap_or(line).trim_end();
    let (key, value) = line.split_once(": ").or_else(|| line.strip_suffix(':').map(|key| (key, "")))?;
    Some((unquoted(key), unquoted(value)))
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}

/// The identity of a Kubernetes object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) api_version: String,
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// The image of the object's first container.
    pub(crate) image: String,
}

/// The kinds whose pods serve requests or consume messages.
const WORKLOADS: [&str; 8] = [
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "Rollout",
    "ReplicaSet",
    "ReplicationController",
    "DeploymentConfig",
    "Pod",
];

impl Object {
    pub(crate) fn is_workload(&self) -> bool {
        WORKLOADS.contains(&self.kind.as_str()) || self.kind == "Service" && self.api_version.starts_with("serving.")
    }

    fn is_complete(&self) -> bool {
        !self.api_version.is_empty() && !self.kind.is_empty()
    }

    fn set(&mut self, path: &[&str], value: &str) {
        let field = match path {
            ["apiVersion"] => &mut self.api_version,
            ["kind"] => &mut self.kind,
            ["metadata", "name"] => &mut self.name,
            ["metadata", "namespace"] => &mut self.namespace,
            [.., "containers", "image"] if self.image.is_empty() => &mut self.image,
            ["metadata"] if value.starts_with('{') => {
                // This is an inline map, `metadata: { ... }`. Read only its direct entries, because a nested map such
                // as `labels` can also have a `name`.
                let mut depth = 0;
                for entry in value.split_inclusive([',', '{', '}']) {
                    if let (1, Some((key, value))) = (depth, split(entry.trim().trim_end_matches([',', '}']))) {
                        self.set(&["metadata", key], value);
                    }
                    depth += i32::from(entry.ends_with('{')) - i32::from(entry.ends_with('}'));
                }
                return;
            }
            _ => return,
        };
        value.clone_into(field);
    }
}

/// The top-level keys and Kubernetes objects of a YAML file, which are enough to classify it during a folder scan.
#[derive(Debug, Default)]
pub(crate) struct Outline {
    /// The top-level keys of all documents that are not Kubernetes objects.
    pub(crate) keys: Vec<String>,
    /// The Kubernetes objects, each with the index of its document.
    pub(crate) objects: Vec<(usize, Object)>,
}

impl Outline {
    pub(crate) fn from_text(text: &str) -> Outline {
        let mut documents: Vec<(usize, Object, Vec<&str>)> = Vec::new();
        scan(text, &mut |key| {
            if documents.last().is_none_or(|(index, ..)| *index != key.document) {
                documents.push((key.document, Object::default(), Vec::new()));
            }
            let Some((_, object, keys)) = documents.last_mut() else { return };
            object.set(key.path, key.value);
            if let [top] = key.path {
                keys.push(top);
            }
        });
        let mut outline = Outline::default();
        for (index, object, keys) in documents {
            match object.is_complete() {
                true => outline.objects.push((index, object)),
                false => outline.keys.extend(keys.into_iter().map(str::to_owned)),
            }
        }
        outline
    }

    /// Builds the outline from parsed `documents`. JSON, flow-style YAML and `List` objects need this, because a line
    /// scan cannot find their objects.
    pub(crate) fn parsed(documents: &[crate::yaml::Node]) -> Outline {
        let mut outline = Outline::default();
        for (index, document) in documents.iter().enumerate() {
            let items = document.key("items").items().unwrap_or_default();
            let is_list = document.key("kind").text().is_some_and(|kind| kind.ends_with("List"));
            for node in if is_list { items } else { std::slice::from_ref(document) } {
                let text = |path| node.at(path).text_or("");
                let containers = node.at("spec.template.spec.containers").items().unwrap_or_default();
                // The items of a list such as `PodList` can leave their type to the list.
                let typed = if node.key("kind").is_null() { document } else { node };
                let kind = typed.key("kind").text_or("");
                let object = Object {
                    api_version: typed.key("apiVersion").text_or(""),
                    kind: if is_list { kind.trim_end_matches("List").to_owned() } else { kind },
                    name: text("metadata.name"),
                    namespace: text("metadata.namespace"),
                    image: containers.first().map(|first| first.key("image").text_or("")).unwrap_or_default(),
                };
                match object.is_complete() {
                    true => outline.objects.push((index, object)),
                    false => {
                        outline.keys.extend(node.entries().unwrap_or_default().iter().map(|(key, _)| key.to_string()))
                    }
                }
            }
        }
        outline
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.keys.iter().any(|known| known == key)
    }
}

/// The outline of any YAML or JSON text. It is empty if the text needs a parser and is malformed.
pub(crate) fn outline(text: &str) -> Outline {
    let scanned = Outline::from_text(text);
    let is_flow = text.lines().any(|line| {
        let line = line.strip_prefix("--- ").unwrap_or(line);
        line.starts_with('{') && !line.starts_with("{{")
    });
    if is_flow
        || text.trim_start().starts_with('{')
        || scanned.objects.iter().any(|(_, object)| object.kind.ends_with("List"))
    {
        return crate::yaml::documents("", text).map_or(scanned, |documents| Outline::parsed(&documents));
    }
    scanned
}

/// Lists the ConfigMaps that workloads load with `envFrom` but that `files` do not define.
pub(crate) fn missing_config_maps(files: &[File]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in files.iter().filter(|file| file.text.contains("configMapRef")) {
        let lines: Vec<&str> = file.text.lines().map(str::trim).chain([""]).collect();
        let references =
            lines.windows(3).filter(|lines| lines[0].ends_with("configMapRef:") && lines[2] != "optional: true");
        names.extend(
            references.filter_map(|lines| Some(lines[1].strip_prefix("name: ")?.trim_matches(['"', '\'']).to_owned())),
        );
    }
    let is_needed = !names.is_empty();
    for file in files.iter().filter(|file| is_needed && file.text.contains("ConfigMap")) {
        let objects = Outline::from_text(&file.text).objects;
        objects
            .iter()
            .filter(|(_, object)| object.kind == "ConfigMap")
            .for_each(|(_, object)| _ = names.remove(&object.name));
    }
    names
}
