//! Generates the reference tables of the fields and variants of each scenario type.

use std::collections::BTreeMap;

use gameday_loader::catalog::definitions::{Definition, Description, Field, TypePart, Variant};

use super::markdown::{anchor, code, escape, paragraph, table};

/// The link to the reference section that explains how quantities and units are written.
const UNITS: &str = "scenario.md#units";

/// Renders a Markdown section for each scenario type that belongs to `topic`.
pub(super) fn page(topic: &str, all: &[Definition]) -> String {
    let mut text = "## Types\n\n".to_owned();
    for definition in all.iter().filter(|definition| definition.topic == topic) {
        text.push_str(&format!("### {}\n\n{}", definition.title, introduction(&definition.description)));
        text.push_str(&fields(&definition.fields, all));
        text.push_str(&variants(definition, all));
    }
    text
}

/// Links to all types and to all variants that have a section, in alphabetical order.
pub(super) fn index(all: &[Definition]) -> String {
    let mut links = BTreeMap::new();
    for definition in all {
        let variants = definition.variants.iter().filter(|variant| has_section(variant));
        for title in variants.map(|variant| heading(variant, definition)).chain([definition.title.clone()]) {
            let link = format!("[{title}]({}.md#{})", definition.topic, anchor(&title));
            links.insert((title.to_uppercase(), definition.topic), link);
        }
    }
    let mut text = "## Index of types\n".to_owned();
    let mut letter = None;
    for ((title, _), link) in &links {
        let first = title.chars().next();
        text.push_str(if first == letter { ",\n  " } else { "\n- " });
        text.push_str(link);
        letter = first;
    }
    text
}

fn introduction(Description { text, upstream, .. }: &Description) -> String {
    let (about, limitations) = text.split_at(text.find("Limitations: ").unwrap_or(text.len()));
    let about = if upstream.is_empty() { about.to_owned() } else { format!("{about} Upstream: {upstream}.") };
    paragraph(&about) + &paragraph(limitations)
}

fn fields(fields: &[Field], all: &[Definition]) -> String {
    if fields.is_empty() {
        return String::new();
    }
    let row = |field: &Field| {
        vec![
            code(&field.name),
            type_name(&field.value, all),
            field.default.as_deref().map_or_else(|| "required".to_owned(), code),
            units(&field.value),
            escape(&field.description.upstream),
            escape(without_default(field)),
        ]
    };
    let rows: Vec<Vec<String>> = fields.iter().map(row).collect();
    table(&["Field", "Type", "Default", "Unit", "Upstream", "Description"], &rows)
}

/// The description of a field, without a sentence that only repeats the Default column.
fn without_default(field: &Field) -> &str {
    let text = field.description.text.as_str();
    let (Some(default), Some((rest, stated))) = (&field.default, text.rsplit_once(" Default: ")) else {
        return text;
    };
    let stated = stated.trim_end_matches('.').trim_matches(['`', '"']);
    let is_nothing = stated == "none" && ["None", "[]", "{}"].contains(&default.as_str());
    if is_nothing || stated == default.trim_matches('"') { rest } else { text }
}

fn variants(definition: &Definition, all: &[Definition]) -> String {
    if definition.variants.is_empty() {
        return String::new();
    }
    let mut rows = Vec::new();
    let mut sections = String::new();
    for variant in &definition.variants {
        let Variant { description, details, .. } = variant;
        let mut name = code(&variant.name);
        if has_section(variant) {
            let heading = heading(variant, definition);
            name = format!("[{name}](#{})", anchor(&heading));
            let about = if details.text.is_empty() { description } else { details };
            sections.push_str(&format!("#### {heading}\n\n{}{}", introduction(about), fields(&variant.fields, all)));
        }
        let value = if variant.fields.is_empty() { type_name(&variant.value, all) } else { "named fields".to_owned() };
        let upstream = if description.upstream.is_empty() { &details.upstream } else { &description.upstream };
        rows.push(vec![name, value, units(&variant.value), escape(upstream), escape(&description.text)]);
    }
    table(&["Variant", "Value", "Unit", "Upstream", "Description"], &rows) + &sections
}

/// Whether a variant needs its own section, because it has fields or more documentation than its table row shows.
fn has_section(variant: &Variant) -> bool {
    !variant.fields.is_empty() || variant.details.text.len() > variant.description.text.len()
}

fn heading(variant: &Variant, definition: &Definition) -> String {
    format!("{} ({})", variant.name, definition.name)
}

fn type_name(parts: &[TypePart], all: &[Definition]) -> String {
    let part = |part: &TypePart| match all.iter().find(|definition| Some(&definition.key) == part.definition.as_ref()) {
        Some(target) => format!("[{}]({}.md#{})", part.text, target.topic, anchor(&target.title)),
        None if part.unit.is_some() => format!("[{}]({UNITS})", part.text),
        None => part.text.clone(),
    };
    parts.iter().map(part).collect()
}

fn units(parts: &[TypePart]) -> String {
    let mut units: Vec<&str> = parts.iter().filter_map(|part| part.unit).collect();
    units.dedup();
    units.join("; ")
}
