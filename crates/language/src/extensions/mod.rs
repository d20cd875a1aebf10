//! Declares new scenario settings that cannot be added as struct fields, because the public struct is exhaustive and a
//! new field would be a breaking change.
//!
//! For example, `Service` cannot gain a field `zone_limit`, because that would break struct literals. Instead, declare
//! the setting as follows, and list it in `SETTINGS`:
//!
//! ```
//! use language::extensions::Setting;
//!
//! const ZONE_LIMIT: Setting<u32> = Setting::new("Service", "services.*.zone_limit", "The most replicas per zone.");
//!
//! # let inputs = language::inputs::Inputs::default();
//! let limit: Option<&u32> = inputs.extensions.get(&ZONE_LIMIT, &["shop"]);
//! ```
//!
//! A file then has `services: { "shop": (replicas: 4, zone_limit: 2) }`, as for any other field. The setting works
//! with `--set`, is stored with results, is part of a run's identity, and appears in the schema and the reference.
//!
//! A `Set` action that tries to change such a setting reports that it cannot.
//!
//! Each value is stored under the name or list position of its owner. Experiments add and remove faults, actions,
//! releases, checks and workloads in a parsed scenario, but do not move the stored values to match. A test therefore
//! rejects a setting that is declared inside one of those sections.
//!
//! The enums of strategies cannot gain a variant either. A new built-in strategy is an entry in `strategies`, and
//! becomes the `Custom` variant of its family, as a plug-in does.

#[cfg(test)]
mod tests;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use gameday_syntax::outline::{Body, Kind, Node};
use models::plugin::Registration;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::text::{self, Diagnostic, Outline, Path, Segment, Source};

/// Every setting that is declared here instead of in a type of the schema.
const SETTINGS: &[&dyn Declaration] = &[];

/// The provider of the strategies that gameday itself registers.
#[doc(hidden)]
pub const BUILT_IN: &str = "gameday";

/// Every built-in strategy that is not a variant of its family's enum. An entry has the form
/// `Registration::new::<Balancer, Rendezvous>("Rendezvous", BUILT_IN, |settings| settings)`.
fn strategies() -> Vec<Registration> {
    Vec::new()
}

/// Makes the built-in [`strategies`] known to the parser and the catalogue. Repeated calls have no effect.
pub(crate) fn register_strategies() {
    for strategy in strategies() {
        // Ignore the error if a plug-in has already registered this name. The plug-in keeps the name, so that scenarios
        // that use it give the same results.
        let _ = strategy.register();
    }
}

fn settings() -> &'static [&'static dyn Declaration] {
    #[cfg(test)]
    if let Some(examples) = tests::EXAMPLES.get() {
        return examples;
    }
    SETTINGS
}

/// The declaration of a setting whose values have the type `T`.
#[derive(Debug)]
pub struct Setting<T> {
    field: Field,
    value: PhantomData<T>,
}

#[derive(Debug)]
struct Field {
    owner: &'static str,
    path: &'static str,
    #[cfg_attr(not(test), expect(dead_code, reason = "a test generates the stored schema"))]
    description: &'static str,
}

impl Field {
    fn name(&self) -> &'static str {
        self.path.rsplit_once('.').map_or(self.path, |(_, name)| name)
    }
}

impl<T> Setting<T> {
    /// Declares a setting as a field of the schema type named `owner`. In `path`, a `*` stands for any map key or list
    /// index.
    pub const fn new(owner: &'static str, path: &'static str, description: &'static str) -> Setting<T> {
        Setting { field: Field { owner, path, description }, value: PhantomData }
    }
}

/// The parsed value of any extension setting. The bounds preserve the auto traits of the public types that contain
/// these values.
trait Value: Any + fmt::Debug + Send + Sync + RefUnwindSafe {}

impl<T: Any + fmt::Debug + Send + Sync + RefUnwindSafe> Value for T {}

/// A [`Setting`] of any type.
trait Declaration {
    fn field(&self) -> &Field;

    fn parse(&self, value: &Source) -> Result<Arc<dyn Value>, Diagnostic>;

    #[cfg(test)]
    fn schema(&self, generator: &mut schemars::SchemaGenerator) -> schemars::Schema;
}

impl<T: Value + DeserializeOwned + JsonSchema> Declaration for Setting<T> {
    fn field(&self) -> &Field {
        &self.field
    }

    fn parse(&self, value: &Source) -> Result<Arc<dyn Value>, Diagnostic> {
        Ok(Arc::new(text::deserialize::<T>(value)?))
    }

    #[cfg(test)]
    fn schema(&self, generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        generator.subschema_for::<T>()
    }
}

/// The values that a scenario gives to the declared settings.
#[derive(Clone, Default)]
pub struct Extensions {
    /// Each value, keyed by its setting's path and by the map keys or list indices that replace each `*` in that path.
    values: BTreeMap<(&'static str, Vec<String>), Arc<dyn Value>>,
    /// Each entry of `values` as a `path=text` override, for writing the scenario back out.
    overrides: Vec<String>,
}

/// The `Debug` output is used to identify stored runs, so it shows only the parsed values and not their source text.
impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.values.fmt(f)
    }
}

impl Extensions {
    /// The value of `setting`, if the scenario has one. `keys` has a map key or list index for each `*` in its path.
    pub fn get<T: Any>(&self, setting: &Setting<T>, keys: &[&str]) -> Option<&T> {
        let path = setting.field.path;
        assert_eq!(keys.len(), path.matches('*').count(), "{path} needs one key for each `*`");
        let value: &dyn Any = &**self.values.get(&(path, keys.iter().map(|key| (*key).to_owned()).collect()))?;
        Some(value.downcast_ref().expect("a path is declared with one type"))
    }

    /// Returns the paths of the settings that differ between `self` and `other`, or that only one of them sets. Each
    /// path is split into segments.
    pub fn differences<'a>(&'a self, other: &'a Extensions) -> BTreeSet<Vec<&'a str>> {
        let mut paths = BTreeSet::new();
        for place @ (path, keys) in self.values.keys().chain(other.values.keys()) {
            if format!("{:?}", self.values.get(place)) != format!("{:?}", other.values.get(place)) {
                let mut keys = keys.iter().map(String::as_str);
                paths.insert(
                    path.split('.').filter_map(|step| if step == "*" { keys.next() } else { Some(step) }).collect(),
                );
            }
        }
        paths
    }

    /// Parses the declared settings in the scenario `source`.
    pub(crate) fn read(source: &Source) -> Result<Extensions, Diagnostic> {
        let mut extensions = Extensions::default();
        for Occurrence { setting, path, keys, value, .. } in occurrences(source) {
            let parsed = setting.parse(&source.without(&[0..value.start, value.end..source.text().len()]))?;
            extensions.values.insert((setting.field().path, keys), parsed);
            extensions.overrides.push(format!("{path}={}", &source.text()[value]));
        }
        Ok(extensions)
    }

    /// Inserts these extension values into `text`, the output of [`Scenario::written`](crate::schema::Scenario) for the
    /// same scenario.
    pub fn add_to(&self, text: String) -> String {
        let source = Source::new("", text).set_all(&self.overrides);
        source.expect("the values were read from this scenario").text().to_owned()
    }
}

/// The scenario `source` without the declared settings. Diagnostics keep their locations.
pub(crate) fn remove_from(source: &Source) -> Source {
    let mut fields: Vec<_> = occurrences(source).into_iter().map(|found| found.field).collect();
    fields.sort_by_key(|field| field.start);
    if fields.is_empty() { source.clone() } else { source.without(&fields) }
}

/// The names of the settings that are declared for the type `owner`.
pub(crate) fn names(owner: Option<&str>) -> Vec<&'static str> {
    let fields = settings().iter().map(|setting| setting.field());
    fields.filter(|field| Some(field.owner) == owner).map(Field::name).collect()
}

/// The JSON schema of a scenario, including the declared settings.
#[cfg(test)]
pub(crate) fn scenario_schema() -> serde_json::Value {
    let mut generator = schemars::SchemaGenerator::default();
    let properties: Vec<_> =
        settings().iter().map(|setting| (setting.field(), setting.schema(&mut generator))).collect();
    let mut schema = generator.into_root_schema_for::<crate::schema::Scenario>().to_value();
    for (field, mut property) in properties {
        property.insert("description".to_owned(), field.description.into());
        let owner = if field.owner == "Scenario" { &mut schema } else { &mut schema["$defs"][field.owner] };
        let known = owner["properties"].as_object_mut().expect("the owner is a struct of the schema");
        assert!(known.insert(field.name().to_owned(), property.to_value()).is_none(), "{} exists", field.path);
    }
    schema
}

/// One occurrence of an extension setting in a scenario's text.
#[derive(Clone)]
struct Occurrence {
    setting: &'static dyn Declaration,
    path: Path,
    keys: Vec<String>,
    /// The bytes from the field's name to the next field.
    field: Range<usize>,
    value: Range<usize>,
}

fn occurrences(source: &Source) -> Vec<Occurrence> {
    let mut found = Vec::new();
    // Parse the text only if it mentions a setting's name, because parsing every variant would slow down sweeps. Syntax
    // errors are left for the typed parser to report.
    if settings().iter().any(|setting| source.text().contains(setting.field().name()))
        && let Ok(outline) = Outline::parse(source.text())
    {
        for &setting in settings() {
            let root = Occurrence { setting, path: Path::default(), keys: Vec::new(), field: 0..0, value: 0..0 };
            root.follow(&outline.root, &setting.field().path.split('.').collect::<Vec<_>>(), &mut found);
        }
    }
    found
}

impl Occurrence {
    /// Collects the matches of the remaining `steps` of the setting's path, starting at `node`.
    fn follow(self, node: &Node, steps: &[&str], found: &mut Vec<Occurrence>) {
        let Some((&step, rest)) = steps.split_first() else {
            return found.push(Occurrence { value: node.span.clone(), ..self });
        };
        let Kind::Group(group) = &node.kind else { return };
        let child = |segment: Segment, key: String| {
            let mut child = self.clone();
            child.path.0.push(segment);
            child.keys.extend((step == "*").then_some(key));
            child
        };
        match &group.body {
            Body::Struct(_) | Body::Map(_) => {
                for (entry, field) in node.extents().filter(|(entry, _)| step == "*" || step == entry.name) {
                    let child = child(Segment::Key(entry.name.clone()), entry.name.clone());
                    Occurrence { field, ..child }.follow(&entry.value, rest, found);
                }
            }
            Body::List(items) if step == "*" => {
                for (index, item) in items.iter().enumerate() {
                    child(Segment::Index(index), index.to_string()).follow(item, rest, found);
                }
            }
            // Look inside a wrapper such as `Some(…)` without consuming a path segment, because paths omit wrappers.
            Body::Tuple(items) if items.len() == 1 => self.follow(&items[0], steps, found),
            Body::List(_) | Body::Tuple(_) => {}
        }
    }
}
