//! The names that a scenario and the files that it extends define, and the strings that refer to them.

use std::ops::Range;

use gameday_files::paths::real;
use serde_json::{Value, json};

use crate::documents::{Document, Documents};
use crate::tokens::{self, Frame, Place};

/// The kind of the names `service/endpoint`. Every other kind is the field whose keys the names are.
const ENDPOINTS: &str = "endpoints";
/// The kinds of name, each with the fields and variants whose string refers to one.
const KINDS: [(&str, &[&str]); 11] = [
    (ENDPOINTS, &["to", "mix", "connect"]),
    ("services", &["to", "mix", "service", "server"]),
    ("workloads", &["slo", "workload", "metric"]),
    ("components", &["of", "component", "queue", "metric", "Flush", "Restore", "Reshard"]),
    ("bundles", &["Bundle"]),
    ("params", &["Param"]),
    ("regions", &["region", "from"]),
    ("nodes", &["pool"]),
    ("steady_state", &["guard", "SteadyState"]),
    ("environments", &["environment"]),
    ("experiments", &["experiment"]),
];

pub(crate) struct Name {
    pub(crate) kind: &'static str,
    pub(crate) text: String,
    /// The index of the file that defines the name, and the bytes of its key there.
    file: usize,
    span: Range<usize>,
}

/// The names of a document. Those of the files that it extends come first.
#[derive(Default)]
pub(crate) struct Index {
    files: Vec<Document>,
    pub(crate) names: Vec<Name>,
}

impl Index {
    pub(crate) fn new(documents: &Documents, document: &Document) -> Index {
        let mut index = Index::default();
        index.add(documents, document);
        index
    }

    fn add(&mut self, documents: &Documents, document: &Document) {
        if self.files.iter().any(|known| real(&known.path) == real(&document.path)) {
            return;
        }
        let file = self.files.len();
        self.files.push(document.clone());
        let (mut bases, mut names) = (Vec::new(), Vec::new());
        tokens::scan(&document.text, usize::MAX, &mut |frames, token| {
            let (kind, text) = match owner_keys(frames)[..] {
                ["extends", ..] if token.is_string => return bases.push(token.text),
                _ if !token.is_key || !token.is_string || token.text.contains('*') => return,
                [section] => (section, token.text.to_owned()),
                ["services", service, ENDPOINTS] => (ENDPOINTS, format!("{service}/{}", token.text)),
                _ => return,
            };
            let kind = KINDS.iter().map(|(kind, _)| *kind).find(|known| *known == kind);
            names.extend(kind.map(|kind| Name { kind, text, file, span: token.span.clone() }));
        });
        for base in bases.into_iter().filter_map(|base| documents.read(&document.folder().join(base))) {
            self.add(documents, &base);
        }
        self.names.extend(names);
    }
}

/// The keys that lead to a place, from the scenario or from the environment or experiment that it is in.
fn owner_keys<'a>(frames: &[Frame<'a>]) -> Vec<&'a str> {
    let keys: Vec<&str> = frames.iter().filter_map(|frame| frame.key).collect();
    let is_overlay = matches!(keys[..], ["environments" | "experiments", _, _, ..]);
    keys[if is_overlay { 2 } else { 0 }..].to_vec()
}

/// The kinds of name that a string at this place can be.
pub(crate) fn kinds(frames: &[Frame<'_>]) -> Vec<&'static str> {
    let Some(frame) = frames.last() else { return Vec::new() };
    let keys = owner_keys(frames);
    let is_map_key = frame.bracket == '{' && frame.key.is_none();
    let context = match frame.key {
        // In `Use`, `to` is an operation.
        Some("to") if frame.name == "Use" => "",
        None if !frame.name.is_empty() => frame.name,
        _ => keys.last().copied().unwrap_or_default(),
    };
    let is_match = |(kind, contexts): &&(&str, &[&str])| contexts.contains(&context) || is_map_key && keys == [*kind];
    KINDS.iter().filter(is_match).map(|(kind, _)| *kind).collect()
}

pub(crate) fn is_in_extends(frames: &[Frame<'_>]) -> bool {
    frames.first().is_some_and(|root| root.key == Some("extends"))
}

/// The location of the file or the name that the string at `offset` refers to.
pub(crate) fn definition(documents: &Documents, (document, offset): (&Document, usize)) -> Option<Value> {
    let Place { token, frames } = tokens::at(&document.text, offset).filter(|place| place.token.is_string)?;
    if is_in_extends(&frames) {
        let base = documents.read(&document.folder().join(token.text))?;
        return Some(json!({ "uri": base.uri, "range": base.range(0..0) }));
    }
    let index = Index::new(documents, document);
    let kinds = kinds(&frames);
    // A metric starts with a name, and a reference to an endpoint that does not exist still names a service.
    let candidates = [token.text].into_iter().chain(token.text.split(['.', '/']));
    let find = |text: &str| {
        let named = || index.names.iter().filter(|name| name.text == text);
        named().find(|name| kinds.contains(&name.kind)).or_else(|| named().next())
    };
    let name = candidates.filter_map(find).next()?;
    let file = &index.files[name.file];
    Some(json!({ "uri": file.uri, "range": file.range(name.span.clone()) }))
}
