//! A JSON schema in a file's own words: what can be chosen and set, with defaults and examples in RON.

use std::slice;

use serde_json::{Map, Value};

use super::{Choice, Setting};

/// One of several that a value can be.
struct Variant<'a> {
    name: &'a str,
    about: String,
    /// What stands in its parentheses.
    content: Option<&'a Value>,
}

/// The doc comment of a type or field, without line breaks and links.
fn about(schema: &Value) -> String {
    schema["description"].as_str().unwrap_or_default().replace('\n', " ").replace("[`", "`").replace("`]", "`")
}

/// A schema whose parts refer to each other.
pub(super) struct Types<'a>(pub(super) &'a Value);

impl<'a> Types<'a> {
    /// What can be chosen where `schema` is wanted; `place` is where that is in a file, with an @ for it.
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

    /// A part of a file, if it is one that has fields.
    pub(super) fn part(&self, schema: &'a Value, name: &str) -> Option<Choice> {
        let (name, about) = (name.to_owned(), about(schema));
        let part =
            || Choice { family: name.clone(), name, about, settings: self.settings(schema), example: String::new() };
        self.fields(schema).is_some().then(part)
    }

    /// What a reference stands for; anything else is itself.
    fn resolve(&self, schema: &'a Value) -> &'a Value {
        // A type that may be absent is one of two.
        let schema = schema["anyOf"].get(0).unwrap_or(schema);
        match schema["$ref"].as_str().and_then(|place| self.0.pointer(place.strip_prefix('#')?)) {
            Some(meant) => self.resolve(meant),
            None => schema,
        }
    }

    fn variants(&self, schema: &'a Value) -> Vec<Variant<'a>> {
        let schema = self.resolve(schema);
        let variants = schema["oneOf"].as_array().map_or(slice::from_ref(schema), Vec::as_slice);
        let named = |variant: &'a Value| -> Vec<(&'a str, Option<&'a Value>)> {
            let plain = variant["enum"].as_array().into_iter().flatten().chain(variant.get("const"));
            let own = variant["properties"].as_object().filter(|_| !std::ptr::eq(variant, schema));
            let own = own.into_iter().flatten().map(|(name, content)| (name.as_str(), Some(content)));
            plain.filter_map(Value::as_str).map(|name| (name, None)).chain(own).collect()
        };
        let one = |variant| {
            named(variant).into_iter().map(|(name, content)| Variant { name, about: about(variant), content })
        };
        variants.iter().flat_map(one).collect()
    }

    fn settings(&self, content: &'a Value) -> Vec<Setting> {
        match self.fields(content) {
            Some(fields) => fields.map(|(name, field, needed)| self.setting(name, field, needed)).collect(),
            None => vec![self.setting("", content, true)],
        }
    }

    /// Fields, each with its name and whether a file has to give it.
    fn fields(&self, schema: &'a Value) -> Option<impl Iterator<Item = (&'a str, &'a Value, bool)>> {
        let schema = self.resolve(schema);
        let is_needed = |name: &str| schema["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name));
        let is_struct = schema["type"] == "object" && schema["additionalProperties"] == false;
        let fields = schema["properties"].as_object().into_iter().flat_map(Map::iter);
        is_struct.then(|| fields.map(move |(name, field)| (name.as_str(), field, is_needed(name))))
    }

    fn setting(&self, name: &str, field: &'a Value, needed: bool) -> Setting {
        let default = (!needed).then(|| match (field.get("default"), field["type"].as_str()) {
            (Some(value), _) => self.value(field, value),
            (None, Some("array")) => "[]".to_owned(),
            (None, _) => "None".to_owned(),
        });
        // Where a default is shown, it shows what would do.
        let is_shown = default.as_ref().is_some_and(|default| !matches!(default.as_str(), "None" | "[]" | "{}"));
        let takes = self.takes(field, is_shown).unwrap_or_default();
        Setting { name: name.to_owned(), default, about: format!("{} {takes}", about(field)).trim().to_owned() }
    }

    /// Where to read on about a value, or what it takes.
    fn takes(&self, field: &'a Value, is_shown: bool) -> Option<String> {
        let field = reference(field).unwrap_or(field);
        let meant = self.resolve(field);
        if self.fields(field).is_some() || !self.variants(field).is_empty() {
            let name = match field["$ref"].as_str()? {
                "#" => self.0["title"].as_str()?,
                place => place.rsplit('/').next()?,
            };
            return Some(format!("See {}.", name.trim_end_matches(|c: char| c.is_ascii_digit())));
        }
        let expected = match meant["type"].as_str() {
            // Quantities, and only these, are described by an example.
            _ if about(meant).contains("such as \"") => about(meant),
            Some("integer") => "a whole number".to_owned(),
            Some("number") => "a number".to_owned(),
            Some("string") => "text".to_owned(),
            _ => return None,
        };
        (!is_shown).then(|| format!("Takes {expected}."))
    }

    /// `Name(…)` with `value` inside, or with its defaults.
    fn chosen(&self, name: &str, content: Option<&'a Value>, value: Option<&Value>) -> String {
        let Some(content) = content else { return name.to_owned() };
        let inside = value.map_or_else(|| self.example(content), |value| self.value(content, value));
        let is_bare = self.fields(content).is_some() || content["prefixItems"].is_array();
        match inside.strip_prefix('(') {
            Some(fields) if is_bare => format!("{name}({fields}"),
            _ => format!("{name}({inside})"),
        }
    }

    /// A value as a file has it, which the schema's own JSON does not tell: `{"Hpa": {}}` is `Hpa()`.
    fn value(&self, schema: &'a Value, value: &Value) -> String {
        let list = |of: &[Value], item: &dyn Fn(usize) -> &'a Value| {
            of.iter().enumerate().map(|(index, value)| self.value(item(index), value)).collect::<Vec<_>>().join(", ")
        };
        let meant = self.resolve(schema);
        let is_it = |one: &Variant<'_>| value == one.name || one.content.is_some() && value.get(one.name).is_some();
        let chosen = self.variants(schema).into_iter().find(is_it);
        match (chosen, value) {
            (_, Value::Null) => "None".to_owned(),
            (Some(Variant { name, content, .. }), value) => self.chosen(name, content, value.get(name)),
            (None, Value::Array(values)) => match meant["prefixItems"].as_array() {
                Some(items) => format!("({})", list(values, &|index| &items[index])),
                None => format!("[{}]", list(values, &|_| &meant["items"])),
            },
            (None, Value::Object(fields)) => match self.fields(schema) {
                Some(_) => {
                    let field = |(name, value): (&String, &Value)| {
                        format!("{name}: {}", self.value(&meant["properties"][name], value))
                    };
                    format!("({})", fields.iter().map(field).collect::<Vec<_>>().join(", "))
                }
                None => {
                    let entry = |(name, value): (&String, &Value)| {
                        format!("{name:?}: {}", self.value(&meant["additionalProperties"], value))
                    };
                    format!("{{{}}}", fields.iter().map(entry).collect::<Vec<_>>().join(", "))
                }
            },
            (None, value) => value.to_string(),
        }
    }

    /// Something that a file could say there: what its author gave as an example, the default, or else what the
    /// description shows in quotes.
    fn example(&self, schema: &'a Value) -> String {
        if let Some(example) = schema["examples"].get(0) {
            return self.value(schema, example);
        }
        if let Some(default) = schema.get("default").filter(|default| !default.is_null()) {
            return self.value(schema, default);
        }
        if let Some(fields) = self.fields(schema) {
            let is_said = |field: &Value| {
                field.get("default").is_some_and(|set| !set.is_null()) || field.get("examples").is_some()
            };
            let said = fields.filter(|(_, field, needed)| *needed || is_said(field));
            let said = said.map(|(name, field, _)| format!("{name}: {}", self.example(field)));
            return format!("({})", said.collect::<Vec<_>>().join(", "));
        }
        if let Some(Variant { name, content, .. }) = self.variants(schema).first() {
            return self.chosen(name, *content, None);
        }
        let meant = self.resolve(schema);
        let quoted = [schema, meant].map(|schema| schema["description"].as_str()?.split('"').nth(1));
        match meant["type"].as_str() {
            Some("string") => format!("{:?}", quoted[0].or(quoted[1]).unwrap_or("…")),
            Some("array") => match meant["prefixItems"].as_array() {
                Some(items) => {
                    format!("({})", items.iter().map(|item| self.example(item)).collect::<Vec<_>>().join(", "))
                }
                None => format!("[{}]", self.example(&meant["items"])),
            },
            Some("object") => format!("{{\"…\": {}}}", self.example(&meant["additionalProperties"])),
            Some("boolean") => "true".to_owned(),
            Some("number") => "1.0".to_owned(),
            _ => "1".to_owned(),
        }
    }
}

/// The reference to a type with a name: that of the value, of what may be absent, or of a list's items.
fn reference(schema: &Value) -> Option<&Value> {
    let inner = schema["anyOf"].get(0).or(schema.get("items")).or(schema.get("additionalProperties"));
    if schema.get("$ref").is_some() { Some(schema) } else { reference(inner?) }
}
