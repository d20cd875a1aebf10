//! Parses the label lists in the catalogue of Prometheus metrics, and applies the scenario's label mappings to them.
//!
//! A list is separated by spaces. Its entries have these forms:
//!
//! | Entry | Value of the label |
//! |---|---|
//! | `pod` | The field of the same name |
//! | `instance<target` | Another field |
//! | `job=kubelet` | A constant |
//! | `status:true\|false` | The field of the same name, which has one of these values |
//! | `*`, `label_*` | One label for each of the service's pod labels, with this prefix |

use indexmap::IndexMap;

use super::catalogue::{Family, Group};
use super::names::{ServiceNames, label_name};
use crate::schema::SeriesMapping;

/// A label of a metric.
#[derive(Clone, Debug)]
pub(super) struct Label<'a> {
    pub(super) name: String,
    pub(super) value: Value<'a>,
    /// The mappings that replace the label's value, in order of application.
    pub(super) replacements: Vec<&'a IndexMap<String, String>>,
}

/// Where the value of a label comes from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Value<'a> {
    Constant(&'a str),
    Field(&'a str),
    /// The value comes from a field. Holds the field's name, and its possible values separated by `|`.
    OneOf(&'a str, &'a str),
}

impl<'a> Label<'a> {
    fn new(name: &str, value: Value<'a>) -> Label<'a> {
        Label { name: name.to_owned(), value, replacements: Vec::new() }
    }

    fn parse(entry: &'a str) -> Label<'a> {
        let Some(at) = entry.find(['<', '=', ':']) else { return Label::new(entry, Value::Field(entry)) };
        let name = &entry[..at];
        let rest = &entry[at + 1..];
        match &entry[at..=at] {
            "<" => Label::new(name, Value::Field(rest)),
            "=" => Label::new(name, Value::Constant(rest)),
            _ => Label::new(name, Value::OneOf(name, rest)),
        }
    }

    /// Maps a simulated label value to the value that rules see.
    pub(super) fn mapped<'b>(&'b self, value: &'b str) -> &'b str {
        self.replacements
            .iter()
            .fold(value, |value, replacements| replacements.get(value).map_or(value, String::as_str))
    }
}

/// The labels of a family's series for `service`.
pub(super) fn parse<'a>(group: &Group, family: &Family, service: Option<&'a ServiceNames>) -> Vec<Label<'a>> {
    let entries = || group.labels.split_whitespace().chain(family.labels.split_whitespace());
    let mut labels: Vec<Label<'a>> = entries().filter(|entry| !entry.ends_with('*')).map(Label::parse).collect();
    let prefix = entries().find_map(|entry| entry.strip_suffix('*'));
    if let Some((prefix, service)) = prefix.zip(service) {
        let own = if prefix.is_empty() { &service.target_labels } else { &service.pod_labels };
        for (key, value) in own {
            let name = label_name(&format!("{prefix}{key}"));
            if labels.iter().all(|label| label.name != name) {
                labels.push(Label::new(&name, Value::Constant(value)));
            }
        }
    }
    labels
}

/// Applies a mapping to the labels of a metric.
pub(super) fn apply<'a>(mapping: &'a SeriesMapping, labels: &mut Vec<Label<'a>>) {
    let mut renamed = Vec::new();
    labels.retain_mut(|label| {
        label.replacements.extend(mapping.values.get(&label.name));
        let name = mapping.rename.get(&label.name);
        renamed.extend(name.map(|name| Label { name: name.clone(), ..label.clone() }));
        name.is_none()
    });
    let constants = mapping.labels.iter().map(|(name, value)| Label::new(name, Value::Constant(value)));
    for label in renamed.into_iter().chain(constants) {
        labels.retain(|other| other.name != label.name);
        if !matches!(label.value, Value::Constant("")) {
            labels.push(label);
        }
    }
}

/// Formats a label list for the reference documentation, showing constant and enumerated values.
pub(super) fn describe(list: &str) -> String {
    let entry = |entry: &str| match Label::parse(entry) {
        Label { name, value: Value::Constant(value), .. } => format!("{name}=\"{value}\""),
        Label { name, value: Value::OneOf(_, values), .. } => format!("{name} ({})", values.replace('|', " / ")),
        Label { name, .. } => name,
    };
    list.split_whitespace()
        .map(|label| if label == "*" { "app" } else { label })
        .map(entry)
        .collect::<Vec<_>>()
        .join(", ")
}
