//! A small scenario that runs, for each entry of `gameday list`.
//!
//! `examples.ron` has a base scenario, and overlays for the entries that need more. The key of an overlay lists the
//! families and entries that it is for. An entry that no overlay writes out is added with only its required settings.

use std::path::Path;

use gameday_syntax::tree::Item;

use super::schema_reader::Types;
use super::{Choice, FAMILIES, stored_schema};
use crate::text::Source;

/// The text of a scenario that uses `choice`. `None` for a struct, or for a strategy of a plug-in.
pub fn scenario(choice: &Choice) -> Option<String> {
    let mut base = Item::new(include_str!("examples.ron"));
    let overlays = base.take("experiments")?;
    let full_name = format!("{} {}", choice.family, choice.name);
    let is_own = |overlay: &&Item| overlay.name.split(", ").any(|own| own == choice.family || own == full_name);
    let mut layers: Vec<Item> = overlays.members().iter().filter(is_own).cloned().collect();
    let mut is_written = false;
    for layer in layers.iter().filter(|layer| layer.name == full_name) {
        layer.walk(&mut |item| is_written |= item.head() == choice.name);
    }
    if !is_written {
        layers.push(shortest(choice)?);
    }
    let text = |(index, layer): (usize, Item)| (index.to_string(), layer.named("").file());
    let texts: Vec<(String, String)> = [base].into_iter().chain(layers).enumerate().map(text).collect();
    let library: Vec<(&str, &str)> = texts.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    let names = Item::group("", '[', library.iter().map(|(name, _)| Item::string(name)).collect());
    let flat =
        Source::new("", format!("Scenario(extends: {})", names.compact())).composed(Path::new(""), &library).ok()?;
    let mut flat = Item::parse(&flat).ok()?;
    flat.set("name", Item::string(&choice.name));
    if flat.compact().contains("requests.csv") {
        flat.comments_mut()
            .push("// requests.csv has the header t_s,requests,cpu_ms and rows such as 0,20,5.".to_owned());
    }
    Some(flat.file())
}

/// The fields of a scenario that add `choice` with only its required settings.
fn shortest(choice: &Choice) -> Option<Item> {
    let schema = stored_schema();
    let text = match FAMILIES.iter().find(|family| family.name == choice.family) {
        Some(family) => {
            let all = Types::compact(&schema).choices(&schema["$defs"][family.key], family.name, family.place);
            all.into_iter().find(|own| own.name == choice.name)?.example
        }
        None => Some(choice.example.clone()).filter(|_| choice.family == "bundles")?,
    };
    // The examples of the schema name no real service, and start after the end of this short run.
    let text = text
        .replace("service/endpoint", "db/query")
        .replace("\"mine\"", "\"data\"")
        .replace("At(\"5min\")", "At(\"20s\")");
    Some(Item::new(match text.split(':').next()? {
        "actions" | "components" | "cluster" | "faults" | "monitoring" => format!("({text})"),
        "policies" | "rate" | "arrivals" | "keys" => format!("(workloads: {{ \"users\": ({text}) }})"),
        _ => format!("(services: {{ \"shop\": ({text}) }})"),
    }))
}
