//! Lists each type of scenario and study files exactly once, and assigns it to a reference page (its topic).
//!
//! The schema has more named types than a user sees. Newtypes are replaced by their content, and a struct that only one
//! variant uses becomes the fields of that variant.
//!
//! Each topic has root types. A type belongs to the first topic whose roots lead to it without passing through another
//! root, so a new type needs no registration.

use serde_json::Value;

use super::schema_reader::{self, Types, about, base_name, is_optional, json_type, referenced};
use super::{OPERATOR_ACTION, all_types};

/// Each topic with its root types, by their names in the schema.
const TOPICS: &[(&str, &[&str])] = &[
    ("scenario", &["Scenario", "Expect", "Distribution"]),
    ("services", &["Service", "Balancer", "Component"]),
    ("workloads", &["Workload", "Keys"]),
    ("policies", &["CallPolicy", "Outcome", "Ledger"]),
    (
        "kubernetes",
        &["Region", "NetworkSettings", "NodePool", "Pod", "Probes", "DisruptionBudget", "Autoscaler", "Cluster"],
    ),
    ("rollouts", &["Release", "Rollout", "Pipeline"]),
    ("caches", &["Cache"]),
    ("databases", &["Database", "Pool", "PgBouncer", "Lock", "Store", "RaftGroup"]),
    ("queues", &["Queue", "Stream"]),
    ("llm", &["Llm", "Batcher", "Gpus", "Tokens"]),
    ("faults", &["Fault", "Schedule", "SteadyState", "Action"]),
    ("monitoring", &["Monitoring"]),
    ("study", &["Study"]),
];

/// Starts the optional last sentence of a doc comment, which names the equivalent setting in the modelled product.
const UPSTREAM: &str = "Upstream: ";

/// A struct or an enum.
#[derive(Clone, Debug)]
pub struct Definition {
    /// The name in the schema, which is unique.
    pub key: String,
    /// The name shown in running text.
    pub name: String,
    /// The name, followed by the field that uses the type if other types have the same name: `Step (Canary.steps)`.
    pub title: String,
    /// The topic, which is also the name of its reference page.
    pub topic: &'static str,
    /// The doc comment.
    pub description: Description,
    /// The type's fields; empty for an enum.
    pub fields: Vec<Field>,
    /// The type's variants; empty for a struct.
    pub variants: Vec<Variant>,
}

/// A doc comment, split into its main text and its "Upstream:" sentence.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Description {
    /// The text without the "Upstream:" sentence.
    pub text: String,
    /// The equivalent setting in the real product that is modelled, such as Kubernetes. Empty if there is none.
    pub upstream: String,
}

/// A field of a struct or of a variant.
#[derive(Clone, Debug)]
pub struct Field {
    /// The name used in a file.
    pub name: String,
    /// The type of the value.
    pub value: Vec<TypePart>,
    /// The default as RON; `None` if the field is required.
    pub default: Option<String>,
    /// The doc comment.
    pub description: Description,
}

/// A variant of an enum.
#[derive(Clone, Debug)]
pub struct Variant {
    /// The name used in a file.
    pub name: String,
    /// The doc comment of the variant.
    pub description: Description,
    /// The doc comment of the type that the variant wraps, unless that type has its own definition.
    pub details: Description,
    /// The type that the variant wraps; empty if the variant has `fields` or no content.
    pub value: Vec<TypePart>,
    /// The fields that only this variant has.
    pub fields: Vec<Field>,
}

/// A segment of a displayed type name. For example, `list of Call` consists of `list of` and `Call`.
#[derive(Clone, Debug)]
pub struct TypePart {
    /// The segment's displayed text.
    pub text: String,
    /// If this segment names a struct or enum, the key of that type's definition.
    pub definition: Option<String>,
    /// The units as Markdown, if this segment names a quantity type, such as a duration.
    pub unit: Option<&'static str>,
}

impl Description {
    fn new(comment: &str) -> Description {
        let (text, upstream) = comment.rsplit_once(UPSTREAM).unwrap_or((comment, ""));
        let upstream = upstream.strip_suffix('.').unwrap_or(upstream);
        Description { text: text.trim_end().to_owned(), upstream: upstream.to_owned() }
    }
}

impl TypePart {
    fn plain(text: &str) -> TypePart {
        TypePart { text: text.to_owned(), definition: None, unit: None }
    }
}

/// All definitions, by topic. Within a topic, a type follows the first type that uses it.
pub fn all() -> Vec<Definition> {
    from_schema(&all_types())
}

/// Extracts the type definitions from `schema`, which must come from [`all_types`].
pub(super) fn from_schema(schema: &Value) -> Vec<Definition> {
    let mut references = Vec::new();
    collect_references(schema, &mut references);
    let reader = Reader { schema, types: Types::compact(schema), references };
    let mut found = Vec::new();
    for (topic, roots) in TOPICS {
        for root in *roots {
            reader.define(root, topic, "", &mut found);
        }
    }
    let names: Vec<String> = found.iter().map(|(definition, _)| definition.name.clone()).collect();
    let qualify = |(mut definition, place): (Definition, String)| {
        if !place.is_empty() && names.iter().filter(|name| **name == definition.name).count() > 1 {
            definition.title = format!("{} ({place})", definition.name);
        }
        definition
    };
    found.into_iter().map(qualify).collect()
}

fn collect_references<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
    found.extend(value["$ref"].as_str().and_then(|target| target.strip_prefix("#/$defs/")));
    match value {
        Value::Array(items) => items.iter().for_each(|item| collect_references(item, found)),
        Value::Object(entries) => entries.values().for_each(|entry| collect_references(entry, found)),
        _ => {}
    }
}

fn is_root(key: &str) -> bool {
    TOPICS.iter().any(|(_, roots)| roots.contains(&key))
}

fn display_name(key: &str) -> &str {
    if key == OPERATOR_ACTION { "operator action" } else { base_name(key) }
}

struct Reader<'a> {
    schema: &'a Value,
    types: Types<'a>,
    /// The target of every `$ref` in the schema.
    references: Vec<&'a str>,
}

impl<'a> Reader<'a> {
    /// Adds the type `key`, which is used at `place`, and then the types that it uses.
    fn define(&self, key: &str, topic: &'static str, place: &str, found: &mut Vec<(Definition, String)>) {
        let schema = &self.schema["$defs"][key];
        let name = display_name(key);
        let description = Description::new(&about(schema));
        let fields = self.fields(schema);
        let mut variants: Vec<Variant> =
            self.types.variants(schema).iter().map(|variant| self.variant(variant)).collect();
        for variant in variants.iter_mut().filter(|variant| variant.description == description) {
            // A variant without its own doc comment gets the enum's, so clear that duplicate.
            variant.description = Description::default();
        }
        let mut used = Vec::new();
        let mut note = |owner: &str, member: &str, value: &[TypePart]| {
            let keys = value.iter().filter_map(|part| part.definition.clone());
            used.extend(keys.map(|key| (key, format!("{owner}.{member}"))));
        };
        fields.iter().for_each(|field| note(name, &field.name, &field.value));
        for variant in &variants {
            note(name, &variant.name, &variant.value);
            variant.fields.iter().for_each(|field| note(&variant.name, &field.name, &field.value));
        }
        let title = name[..1].to_uppercase() + &name[1..];
        let key = key.to_owned();
        let name = name.to_owned();
        found.push((Definition { key, name, title, topic, description, fields, variants }, place.to_owned()));
        for (key, place) in used {
            if !is_root(&key) && !found.iter().any(|(definition, _)| definition.key == key) {
                self.define(&key, topic, &place, found);
            }
        }
    }

    fn fields(&self, schema: &'a Value) -> Vec<Field> {
        let field = |(name, schema, is_required): (&str, &'a Value, bool)| {
            let default = (!is_required).then(|| self.types.default(schema));
            let mut value = self.type_name(schema);
            if is_optional(schema) && default.as_deref() != Some("None") {
                value.push(TypePart::plain(" or `None`"));
            }
            Field { name: name.to_owned(), value, default, description: Description::new(&about(schema)) }
        };
        self.types.fields(schema).unwrap_or_default().into_iter().map(field).collect()
    }

    fn variant(
        &self,
        &schema_reader::Variant { name, about: ref comment, content }: &schema_reader::Variant<'a>,
    ) -> Variant {
        let mut variant = Variant {
            name: name.to_owned(),
            description: Description::new(comment),
            details: Description::default(),
            value: Vec::new(),
            fields: Vec::new(),
        };
        let Some(content) = content else { return variant };
        let named = self.named(content);
        let is_shared =
            |key: &str| is_root(key) || self.references.iter().filter(|reference| **reference == key).count() > 1;
        let is_inlined = self.types.fields(content).is_some_and(|all| all.is_empty() || !named.is_some_and(is_shared));
        if is_inlined {
            variant.fields = self.fields(content);
        } else {
            variant.value = self.type_name(content);
        }
        if let Some(key) = referenced(content) {
            let is_quantity = self.types.quantity(content).is_some_and(|quantity| quantity.key == key);
            if is_inlined || !(is_quantity || named == Some(key)) {
                variant.details = Description::new(&about(&self.schema["$defs"][key]));
            }
        }
        variant
    }

    /// Returns the `$defs` key of the struct or enum that `schema` refers to, looking through newtypes.
    fn named(&self, schema: &'a Value) -> Option<&'a str> {
        let key = referenced(schema)?;
        let target = &self.schema["$defs"][key];
        match referenced(target) {
            Some(_) => self.named(target),
            None => (self.types.fields(target).is_some() || !self.types.variants(target).is_empty()).then_some(key),
        }
    }

    fn type_name(&self, schema: &'a Value) -> Vec<TypePart> {
        if let Some(quantity) = self.types.quantity(schema) {
            return vec![TypePart { unit: Some(quantity.unit), ..TypePart::plain(quantity.label) }];
        }
        if let Some(key) = self.named(schema) {
            return vec![TypePart { definition: Some(key.to_owned()), ..TypePart::plain(display_name(key)) }];
        }
        let schema = self.types.resolve(schema);
        if let Some(items) = schema["prefixItems"].as_array() {
            let mut parts = Vec::new();
            for item in items {
                parts.push(TypePart::plain(if parts.is_empty() { "(" } else { ", " }));
                parts.extend(self.type_name(item));
            }
            parts.push(TypePart::plain(")"));
            return parts;
        }
        let (text, inner) = match json_type(schema) {
            Some("array") => ("list of ", schema.get("items")),
            Some("object") => ("map of string to ", schema.get("additionalProperties")),
            other => (other.or(schema["title"].as_str()).unwrap_or("any"), None),
        };
        let mut parts = vec![TypePart::plain(text)];
        parts.extend(inner.map(|inner| self.type_name(inner)).unwrap_or_default());
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_type_has_one_topic_and_a_unique_title() {
        let all = all();
        for definition in &all {
            assert!(!definition.fields.is_empty() || !definition.variants.is_empty(), "{} is empty", definition.key);
            assert_eq!(all.iter().filter(|other| other.title == definition.title).count(), 1, "{}", definition.title);
        }
        for (title, topic) in [
            ("Step (Service.endpoints)", "services"),
            ("Step (Canary.steps)", "rollouts"),
            ("Step (Threshold.step)", "kubernetes"),
            ("Eviction", "caches"),
            ("Operator action", "faults"),
            ("Design", "study"),
        ] {
            assert_eq!(
                all.iter().find(|definition| definition.title == title).map(|definition| definition.topic),
                Some(topic),
                "{title}"
            );
        }
    }

    #[test]
    fn catalogue_fields_show_their_type_and_a_compact_default_value() {
        let all = all();
        for (owner, name, value, default) in [
            ("Scenario", "duration", "duration", None),
            ("Scenario", "bundles", "map of string to list of CallPolicy", Some("{}")),
            ("Scenario", "scorecard", "boolean", Some("false")),
            ("Service", "workers", "integer or `None`", Some("4")),
            ("Service", "pod", "Pod", Some("()")),
            ("Service", "tracing", "Propagation", Some("HandsOn")),
            ("Call", "key", "Key", Some("Own")),
            ("Database", "replication", "Replication", Some("Leader")),
            ("Search", "between", "(duration, duration)", Some("None")),
        ] {
            let fields = &all.iter().find(|definition| definition.key == owner).expect(owner).fields;
            let field = fields.iter().find(|field| field.name == name).expect(name);
            let written: String = field.value.iter().map(|part| part.text.as_str()).collect();
            assert_eq!((written.as_str(), field.default.as_deref()), (value, default), "{owner}.{name}");
        }
    }

    /// If the schema omits an enum field's default, `Types::default` assumes the first variant. When a new field makes
    /// this test fail, check that assumption before adding the field here.
    #[test]
    fn only_allowlisted_enum_fields_are_assumed_to_default_to_their_first_variant() {
        let schema = all_types();
        let types = Types::new(&schema);
        let mut inferred = Vec::new();
        for definition in schema["$defs"].as_object().unwrap().values() {
            for (name, field, is_required) in types.fields(definition).unwrap_or_default() {
                let is_inferred = !is_required && field.get("default").is_none() && field.get("$ref").is_some();
                if is_inferred && types.fields(field).is_none() {
                    inferred.push(name);
                }
            }
        }
        assert_eq!(inferred, ["tracing", "key", "balancing", "http_metrics"]);
    }

    #[test]
    fn a_description_is_split_into_its_text_and_its_reference_to_the_upstream_setting() {
        let Description { text, upstream } = Description::new("The wait. Upstream: Kubernetes `spec.minReadySeconds`.");
        assert_eq!((text.as_str(), upstream.as_str()), ("The wait.", "Kubernetes `spec.minReadySeconds`"));
    }
}
