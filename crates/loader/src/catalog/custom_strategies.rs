//! Adds the strategies that other crates have registered to the schema of a scenario.

use models::plugin::{self, Registration};
use serde_json::{Map, Value, json};

const DEFINITIONS: &str = "#/$defs/";

pub(super) fn add_to(schema: &mut Value) {
    plugin::registered().into_iter().for_each(|strategy| add(strategy, &mut schema["$defs"]));
}

fn add(strategy: &Registration, types: &mut Value) {
    let mut root = strategy.schema().to_value();
    let name = strategy.name;
    let mut own: Map<String, Value> = serde_json::from_value(root["$defs"].take()).unwrap_or_default();
    // Drop the strategy's type definitions that the scenario schema already has, such as durations. The remaining ones
    // get a prefix, so that they cannot clash with built-in types.
    own.retain(|key, schema| types.get(key) != Some(schema));
    let prefix = format!("{}{name}", strategy.family);
    let names: Vec<String> = own.keys().cloned().collect();
    let about = root["description"].as_str().unwrap_or("A custom strategy.").to_owned();
    root.as_object_mut()
        .into_iter()
        .for_each(|root| root.retain(|key, _| !["$defs", "$schema", "title"].contains(&&**key)));
    for (key, mut schema) in own.into_iter().chain([(String::new(), root)]) {
        rename_references(&mut schema, &prefix, &names);
        types[format!("{prefix}{key}")] = schema;
    }
    let variant = json!({
        "description": format!("{about} From {}.", strategy.provider),
        "type": "object",
        "properties": { name: { "$ref": format!("{DEFINITIONS}{prefix}") } },
        "required": [name],
        "additionalProperties": false,
    });
    let variants = types[strategy.family]["oneOf"].as_array_mut().expect("a family is an enum");
    // A plug-in takes the place of a built-in strategy of the same name.
    variants.retain(|built_in| built_in["required"] != variant["required"]);
    variants.push(variant);
}

/// Adds `prefix` to the target of each `$ref` that refers to one of `names`. A reference to the schema's root is
/// redirected to the definition named `prefix`.
fn rename_references(schema: &mut Value, prefix: &str, names: &[String]) {
    match schema {
        Value::Array(items) => items.iter_mut().for_each(|item| rename_references(item, prefix, names)),
        Value::Object(fields) => {
            let target = fields.get("$ref").and_then(Value::as_str);
            let name = target.map(|target| target.strip_prefix(DEFINITIONS).unwrap_or_default().to_owned());
            if let Some(name) = name.filter(|name| name.is_empty() || names.contains(name)) {
                fields["$ref"] = json!(format!("{DEFINITIONS}{prefix}{name}"));
            }
            fields.values_mut().for_each(|field| rename_references(field, prefix, names));
        }
        _ => {}
    }
}
