//! Completion and hover: the fields, variants and names that fit at a place, and their documentation.

use std::collections::BTreeSet;

use gameday_loader::catalog::definitions::{Description, Field, TypePart, Variant};
use serde_json::{Value, json};

use crate::documents::{Document, Documents};
use crate::names::{self, Index};
use crate::schema::Schema;
use crate::tokens::{self, Place};

// The protocol's kinds of completion item.
const FIELD: u8 = 5;
const FILE: u8 = 17;
const REFERENCE: u8 = 18;
const VARIANT: u8 = 20;

/// The distributions that accept percentiles in place of their fields, and those percentiles.
const PERCENTILES: ([&str; 3], [&str; 5]) =
    (["LogNormal", "Weibull", "Exponential"], ["p50", "p90", "p95", "p99", "p999"]);

/// The completion items at `offset`.
pub(crate) fn items(schema: &Schema, documents: &Documents, (document, offset): (&Document, usize)) -> Value {
    let Some(Place { token, frames }) = tokens::at(&document.text, offset) else { return json!([]) };
    // A string without its closing quote extends to the end of the line, which must not be replaced.
    let is_open = token.is_string && !document.text[token.span.end..].starts_with('"');
    let range = document.range(token.span.start..if is_open { offset } else { token.span.end });
    let mut seen = BTreeSet::new();
    let mut items = Vec::new();
    let mut add = |label: &str, kind: u8, text: String, detail: &str, documentation: String| {
        items.extend(seen.insert(label.to_owned()).then(|| {
            json!({
                "label": label,
                "kind": kind,
                "detail": detail,
                "documentation": { "kind": "markdown", "value": documentation },
                "textEdit": { "range": range, "newText": text },
            })
        }));
    };
    let quoted = |name: &str| if token.is_string { name.to_owned() } else { format!("\"{name}\"") };
    let kinds = names::kinds(&frames);
    if names::is_in_extends(&frames) {
        for name in document.siblings().iter().filter_map(|path| path.file_name()?.to_str()) {
            add(name, FILE, quoted(name), "", String::new());
        }
    } else if !kinds.is_empty() {
        for name in Index::new(documents, document).names.iter().filter(|name| kinds.contains(&name.kind)) {
            add(&name.text, REFERENCE, quoted(&name.text), name.kind, String::new());
        }
    }
    let Some(frame) = frames.last().filter(|_| !token.is_string) else { return items.into() };
    let expected = schema.expected(&frames);
    let is_free = |name: &str| frame.key.is_none() && !frame.keys.contains(&name);
    let key = |name: &str| if token.is_key { name.to_owned() } else { format!("{name}: ") };
    for field in expected.fields.iter().filter(|field| is_free(&field.name)) {
        add(&field.name, FIELD, key(&field.name), &type_name(&field.value), field_documentation(field));
    }
    for name in PERCENTILES.1.into_iter().filter(|name| PERCENTILES.0.contains(&frame.name) && is_free(name)) {
        add(name, FIELD, key(name), "duration", "A percentile of the distribution.".to_owned());
    }
    if frame.bracket != '{' || frame.key.is_some() {
        for variant in schema.variants(expected.value) {
            add(
                &variant.name,
                VARIANT,
                variant.name.clone(),
                &type_name(&variant.value),
                variant_documentation(variant),
            );
        }
        for word in ["true", "false"].into_iter().filter(|_| type_name(expected.value).starts_with("boolean")) {
            add(word, VARIANT, word.to_owned(), "", String::new());
        }
    }
    items.into()
}

/// The documentation of the field or variant at `offset`.
pub(crate) fn hover(schema: &Schema, (document, offset): (&Document, usize)) -> Option<Value> {
    let Place { token, frames } = tokens::at(&document.text, offset).filter(|place| !place.token.is_string)?;
    let expected = schema.expected(&frames);
    let text = match token.is_key {
        true => field_documentation(expected.fields.iter().find(|field| field.name == token.text)?),
        false => variant_documentation(schema.variants(expected.value).iter().find(|own| own.name == token.text)?),
    };
    Some(json!({ "contents": { "kind": "markdown", "value": text }, "range": document.range(token.span) }))
}

fn type_name(value: &[TypePart]) -> String {
    value.iter().map(|part| part.text.as_str()).collect()
}

fn paragraphs(Description { text, upstream, .. }: &Description) -> String {
    if upstream.is_empty() { text.clone() } else { format!("{text}\n\nUpstream: {upstream}.") }
}

fn field_documentation(Field { name, value, default, description, .. }: &Field) -> String {
    let default = default.as_ref().map_or("required".to_owned(), |default| format!("default `{default}`"));
    format!("**{name}**: {}, {default}\n\n{}", type_name(value), paragraphs(description))
}

fn variant_documentation(Variant { name, description, details, value, fields, .. }: &Variant) -> String {
    let field = |field: &Field| format!("- `{}`: {}\n", field.name, field.description.text);
    let content = if value.is_empty() { String::new() } else { format!("({})", type_name(value)) };
    let is_repeated = details.text.starts_with(description.text.trim_end_matches('.'));
    let description = if is_repeated { &Description::default() } else { description };
    let parts = [
        format!("**{name}**{content}"),
        paragraphs(description),
        paragraphs(details),
        fields.iter().map(field).collect(),
    ];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n\n")
}
