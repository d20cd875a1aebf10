//! Reads the variants and fields of types from a JSON schema, and formats their defaults and examples as RON.

use std::slice;

use serde_json::{Map, Value};

use super::{Choice, OPERATOR_ACTION, Setting};

/// A variant of an enum.
pub(super) struct Variant<'a> {
    pub(super) name: &'a str,
    pub(super) about: String,
    /// The schema of the value that the variant wraps, if any.
    pub(super) content: Option<&'a Value>,
}

/// A scalar type that is written with a unit.
pub(super) struct Quantity {
    /// The name of the type in the schema.
    pub(super) key: &'static str,
    /// The name of the type in the reference documentation.
    pub(super) label: &'static str,
    /// The usual units, as Markdown.
    pub(super) unit: &'static str,
    /// A description of the accepted values. `gameday list` prints it as the sentence "Takes ...".
    takes: &'static str,
    /// A valid value, as RON.
    example: &'static str,
}

const QUANTITIES: &[Quantity] = &[
    Quantity {
        key: "Span",
        label: "duration",
        unit: "`ms`, `s`, …",
        takes: "a duration with a unit, such as \"250ms\"",
        example: "\"250ms\"",
    },
    Quantity {
        key: "Rate",
        label: "rate",
        unit: "`/s`, `/min`, …",
        takes: "a rate with a unit, such as \"40/s\"",
        example: "\"40/s\"",
    },
    Quantity {
        key: "Ratio",
        label: "percentage",
        unit: "`%`",
        takes: "a percentage, such as \"70%\"",
        example: "\"70%\"",
    },
    Quantity {
        key: "Bytes",
        label: "size",
        unit: "`kB`, `MiB`, …",
        takes: "a size with a unit, such as \"512MiB\"",
        example: "\"512MiB\"",
    },
    Quantity {
        key: "Cores",
        label: "CPU",
        unit: "cores, `m`",
        takes: "a number of cores as a string, such as \"2\" or \"500m\"",
        example: "\"2\"",
    },
    Quantity {
        key: "Amount",
        label: "count or percentage",
        unit: "",
        takes: "a count, such as 3, or a whole percentage, such as \"30%\"",
        example: "1",
    },
    Quantity {
        key: "Bound",
        label: "limit",
        unit: "that of the metric",
        takes: "a number, or a quantity with its unit, such as \"250ms\" or \"99.9%\"",
        example: "1",
    },
];

/// The doc comment of a type, variant or field, on one line and without rustdoc links.
pub(super) fn about(schema: &Value) -> String {
    let text = schema["description"].as_str().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
    let mut plain = String::new();
    let mut rest = text.as_str();
    while let Some((before, after)) = rest.split_once('[') {
        plain.push_str(before);
        let is_in_code = plain.matches('`').count() % 2 == 1;
        rest = match after.split_once(']') {
            Some((label, after)) if !is_in_code && (label.starts_with('`') || after.starts_with('(')) => {
                plain.push_str(label);
                after.strip_prefix('(').and_then(|target| target.split_once(')')).map_or(after, |(_, after)| after)
            }
            _ => {
                plain.push('[');
                after
            }
        };
    }
    plain + rest
}

/// The name of a type without the number that schemars appends when several types share a name.
pub(super) fn base_name(key: &str) -> &str {
    key.trim_end_matches(|c: char| c.is_ascii_digit())
}

/// The name in `$defs` of the type that a possibly optional value refers to.
pub(super) fn referenced(schema: &Value) -> Option<&str> {
    schema["anyOf"].get(0).unwrap_or(schema)["$ref"].as_str()?.strip_prefix("#/$defs/")
}

/// The JSON type of a value, ignoring `null`.
pub(super) fn json_type(schema: &Value) -> Option<&str> {
    schema["type"].get(0).unwrap_or(&schema["type"]).as_str()
}

/// Whether a value can be `None`.
pub(super) fn is_optional(schema: &Value) -> bool {
    schema["anyOf"][1]["type"] == "null" || schema["type"][1] == "null"
}

/// Reads types from a JSON schema and its `$defs`, and formats their values as RON.
pub(super) struct Types<'a> {
    root: &'a Value,
    /// Whether values are written without the fields that have their defaults.
    is_compact: bool,
}

impl<'a> Types<'a> {
    /// Creates a schema reader that formats values with all their fields.
    pub(super) fn new(root: &'a Value) -> Types<'a> {
        Types { root, is_compact: false }
    }

    /// Creates a schema reader that omits fields with default values: `Leader`, not `Leader(synchronous: …)`.
    pub(super) fn compact(root: &'a Value) -> Types<'a> {
        Types { root, is_compact: true }
    }

    /// Builds a catalogue entry for each variant of an enum. `place` is an example snippet with `@` where the variant
    /// goes.
    pub(super) fn choices(&self, schema: &'a Value, family: &str, place: &str) -> Vec<Choice> {
        let choice = |Variant { name, about, content }: Variant<'a>| Choice {
            family: family.to_owned(),
            name: name.to_owned(),
            about,
            settings: content.map_or_else(Vec::new, |content| self.settings(content)),
            example: place.replace('@', &self.chosen(name, content, None)),
        };
        self.variants(schema).into_iter().map(choice).collect()
    }

    /// Builds the catalogue entry for the struct that `schema` describes. Returns `None` for any other type.
    pub(super) fn part(&self, schema: &'a Value, name: &str) -> Option<Choice> {
        let name = name.to_owned();
        let about = about(schema);
        let part =
            || Choice { family: name.clone(), name, about, settings: self.settings(schema), example: String::new() };
        self.fields(schema).is_some().then(part)
    }

    /// Follows references and unwraps optional values.
    pub(super) fn resolve(&self, schema: &'a Value) -> &'a Value {
        // An optional value is `anyOf` the type and null.
        let schema = schema["anyOf"].get(0).unwrap_or(schema);
        match schema["$ref"].as_str().and_then(|place| self.root.pointer(place.strip_prefix('#')?)) {
            Some(resolved) => self.resolve(resolved),
            None => schema,
        }
    }

    /// The quantity type of a value, directly or through a newtype such as `Timeout`.
    pub(super) fn quantity(&self, schema: &'a Value) -> Option<&'static Quantity> {
        let key = referenced(schema)?;
        QUANTITIES.iter().find(|quantity| quantity.key == key).or_else(|| self.quantity(&self.root["$defs"][key]))
    }

    /// The variants of an enum; empty for any other type.
    pub(super) fn variants(&self, schema: &'a Value) -> Vec<Variant<'a>> {
        let schema = self.resolve(schema);
        let variants = schema["oneOf"].as_array().map_or(slice::from_ref(schema), Vec::as_slice);
        let named = |variant: &'a Value| -> Vec<(&'a str, Option<&'a Value>)> {
            let plain = variant["enum"].as_array().into_iter().flatten().chain(variant.get("const"));
            let own = variant["properties"].as_object().filter(|_| !std::ptr::eq(variant, schema));
            let own = own.into_iter().flatten().map(|(name, content)| (name.as_str(), Some(content)));
            plain.filter_map(Value::as_str).map(|name| (name, None)).chain(own).collect()
        };
        let expand = |variant| {
            named(variant).into_iter().map(|(name, content)| Variant { name, about: about(variant), content })
        };
        variants.iter().flat_map(expand).collect()
    }

    fn settings(&self, content: &'a Value) -> Vec<Setting> {
        match self.fields(content) {
            Some(fields) => fields.into_iter().map(|(name, field, needed)| self.setting(name, field, needed)).collect(),
            None => vec![self.setting("", content, true)],
        }
    }

    /// The name and schema of each field of a struct, and whether it is required.
    pub(super) fn fields(&self, schema: &'a Value) -> Option<Vec<(&'a str, &'a Value, bool)>> {
        let schema = self.resolve(schema);
        let is_needed =
            |name: &str| schema["required"].as_array().is_some_and(|all| all.iter().any(|required| required == name));
        let is_struct = schema["type"] == "object" && schema["additionalProperties"] == false;
        let fields = schema["properties"].as_object().into_iter().flat_map(Map::iter);
        is_struct.then(|| fields.map(move |(name, field)| (name.as_str(), field, is_needed(name))).collect())
    }

    /// The default of a field that is not required, as RON.
    pub(super) fn default(&self, field: &'a Value) -> String {
        if let Some(value) = field.get("default") {
            return self.value(field, value);
        }
        // schemars leaves out a default if serde would skip it when serialising. Infer such a default from the field's
        // type.
        let inferred = match json_type(field) {
            _ if is_optional(field) => "None",
            Some("array") => "[]",
            Some("object") => "{}",
            Some("boolean") => "false",
            _ if self.fields(field).is_some() => "()",
            _ => self.variants(field).first().map_or("None", |variant| variant.name),
        };
        inferred.to_owned()
    }

    fn setting(&self, name: &str, field: &'a Value, needed: bool) -> Setting {
        let default = (!needed).then(|| self.default(field));
        // A non-empty default already shows the value's format, so the format need not be described as well.
        let is_shown = default.as_ref().is_some_and(|default| !matches!(default.as_str(), "None" | "[]" | "{}"));
        let takes = self.takes(field, is_shown).unwrap_or_default();
        Setting { name: name.to_owned(), default, about: format!("{} {takes}", about(field)).trim().to_owned() }
    }

    /// Builds the help sentence for a field's type, such as "Takes a duration..." or "See Pod."
    fn takes(&self, field: &'a Value, is_shown: bool) -> Option<String> {
        let field = reference(field).unwrap_or(field);
        let resolved = self.resolve(field);
        if self.fields(field).is_some() || !self.variants(field).is_empty() {
            let name = match field["$ref"].as_str()? {
                "#" => self.root["title"].as_str()?,
                place => place.rsplit('/').next()?,
            };
            return Some(format!("See {}.", if name == OPERATOR_ACTION { "OperatorAction" } else { base_name(name) }));
        }
        let expected = match (self.quantity(field), json_type(resolved)) {
            (Some(quantity), _) => quantity.takes,
            (_, Some("integer")) => "a whole number",
            (_, Some("number")) => "a number",
            (_, Some("string")) => "a string",
            _ => return None,
        };
        (!is_shown).then(|| format!("Takes {expected}."))
    }

    /// Formats the variant `name` as RON. Its content is `value` if given, and otherwise an example.
    fn chosen(&self, name: &str, content: Option<&'a Value>, value: Option<&Value>) -> String {
        let Some(content) = content else { return name.to_owned() };
        let inside = value.map_or_else(|| self.example(content), |value| self.value(content, value));
        let is_bare = self.fields(content).is_some() || content["prefixItems"].is_array();
        match inside.strip_prefix('(') {
            Some(")") if self.is_compact => name.to_owned(),
            Some(fields) if is_bare => format!("{name}({fields}"),
            _ => format!("{name}({inside})"),
        }
    }

    /// Converts a JSON value to RON. The conversion needs the value's `schema`: for example, `{"Hpa": {}}` is the
    /// variant `Hpa()` and not a map.
    fn value(&self, schema: &'a Value, value: &Value) -> String {
        let list = |of: &[Value], item: &dyn Fn(usize) -> &'a Value| {
            of.iter().enumerate().map(|(index, value)| self.value(item(index), value)).collect::<Vec<_>>().join(", ")
        };
        let resolved = self.resolve(schema);
        let is_match = |variant: &Variant<'_>| {
            value == variant.name || variant.content.is_some() && value.get(variant.name).is_some()
        };
        let chosen = self.variants(schema).into_iter().find(is_match);
        match (chosen, value) {
            (_, Value::Null) => "None".to_owned(),
            (Some(Variant { name, content, .. }), value) => self.chosen(name, content, value.get(name)),
            (None, Value::Array(values)) => match resolved["prefixItems"].as_array() {
                Some(items) => format!("({})", list(values, &|index| &items[index])),
                None => format!("[{}]", list(values, &|_| &resolved["items"])),
            },
            (None, Value::Object(fields)) => match self.fields(schema) {
                Some(_) => {
                    let field = |(name, value): (&String, &Value)| {
                        format!("{name}: {}", self.value(&resolved["properties"][name], value))
                    };
                    let is_shown = |(name, value): &(&String, &Value)| {
                        !self.is_compact || resolved["properties"][*name]["default"] != **value
                    };
                    format!("({})", fields.iter().filter(is_shown).map(field).collect::<Vec<_>>().join(", "))
                }
                None => {
                    let entry = |(name, value): (&String, &Value)| {
                        format!("{name:?}: {}", self.value(&resolved["additionalProperties"], value))
                    };
                    format!("{{{}}}", fields.iter().map(entry).collect::<Vec<_>>().join(", "))
                }
            },
            (None, value) => value.to_string(),
        }
    }

    /// Builds an example value as RON. Uses the schema's example, or else its default, or else a made-up value. A
    /// made-up string is the first quoted text in the schema's description.
    fn example(&self, schema: &'a Value) -> String {
        if let Some(example) = schema["examples"].get(0) {
            return self.value(schema, example);
        }
        if let Some(default) = schema.get("default").filter(|default| !default.is_null()) {
            return self.value(schema, default);
        }
        if let Some(fields) = self.fields(schema) {
            let has_example = |field: &Value| {
                !self.is_compact && field.get("default").is_some_and(|set| !set.is_null())
                    || field.get("examples").is_some()
            };
            let shown = fields.into_iter().filter(|(_, field, needed)| *needed || has_example(field));
            let shown = shown.map(|(name, field, _)| format!("{name}: {}", self.example(field)));
            return format!("({})", shown.collect::<Vec<_>>().join(", "));
        }
        if let Some(Variant { name, content, .. }) = self.variants(schema).first() {
            return self.chosen(name, *content, None);
        }
        if let Some(quantity) = self.quantity(schema) {
            return quantity.example.to_owned();
        }
        let resolved = self.resolve(schema);
        let quoted = [schema, resolved].map(|schema| schema["description"].as_str()?.split('"').nth(1));
        match resolved["type"].as_str() {
            Some("string") => format!("{:?}", quoted[0].or(quoted[1]).unwrap_or("…")),
            Some("array") => match resolved["prefixItems"].as_array() {
                Some(items) => {
                    format!("({})", items.iter().map(|item| self.example(item)).collect::<Vec<_>>().join(", "))
                }
                None => format!("[{}]", self.example(&resolved["items"])),
            },
            Some("object") => format!("{{\"…\": {}}}", self.example(&resolved["additionalProperties"])),
            Some("boolean") => "true".to_owned(),
            Some("number") => "1.0".to_owned(),
            _ => "1".to_owned(),
        }
    }
}

/// Finds the `$ref` to a named type in `schema`, looking inside optional values, lists and maps.
fn reference(schema: &Value) -> Option<&Value> {
    let inner = schema["anyOf"].get(0).or(schema.get("items")).or(schema.get("additionalProperties"));
    if schema.get("$ref").is_some() { Some(schema) } else { reference(inner?) }
}
