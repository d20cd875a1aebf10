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
//! let limit: Option<&u32> = inputs.extensions.get(&ZONE_LIMIT, "services.shop");
//! ```
//!
//! A file then has `services: { "shop": (replicas: 4, zone_limit: 2) }`, as for any other field. The setting works
//! with `--set`, is stored with results, is part of a run's identity, and appears in the schema and the reference.
//!
//! A `Set` action that tries to change such a setting reports that it cannot.
//!
//! A field of an enum variant has the variant's name in its path: `components.*.Cache.pinned`. A step or a call policy can
//! be nested at any depth, so its path starts with `**`: `**.LeakyBucket.spill`.
//!
//! Each value is stored under the path of its owner, such as `faults[1]`. Code that replaces or copies part of a parsed
//! scenario must do the same to the values, with [`Extensions::remove`] or [`Extensions::copy`]. A check cannot have
//! such a setting, because comparisons merge the checks of several scenarios.
//!
//! The enums of strategies cannot gain a variant either. A new built-in strategy is an entry in `strategies`, and
//! becomes the `Custom` variant of its family, as a plug-in does.

mod find_in_text;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use indexmap::IndexMap;
use models::chaos::{ReplaceNodes, TaintNodes};
use models::plugin::Registration;
use models::policy::{CallPolicy, ConnectTimeout};
use models::scale::{Autoscaler, Jobs};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use self::find_in_text::{Occurrence, occurrences};
use crate::schema::allow::ALLOW;
use crate::schema::gaps::NOT_MODELLED;
use crate::schema::service_role::ROLE;
use crate::schema::unknowns::UNKNOWNS;
use crate::schema::{Unknown, UnknownRange, initial_state, metric_sources, pod_rules, release};
use crate::text::{self, Diagnostic, Source};

/// Every setting that is declared here instead of in a type of the schema.
const SETTINGS: &[&dyn Declaration] = &[
    &ALLOW,
    &NOT_MODELLED,
    &UNKNOWNS,
    &ROLE,
    &WHOLE,
    &KEEPS_FORMER_PRIMARY,
    &REPLACE,
    &TAINT,
    &initial_state::ZONE_NAMES,
    &initial_state::NODE_NAMES,
    &initial_state::CORDONED,
    &initial_state::DOWN,
    &initial_state::RUNNING,
    &pod_rules::OWNER,
    &pod_rules::SHARED_BUDGET,
    &pod_rules::QUOTAS,
    &pod_rules::VERSION_POD,
    &pod_rules::VERSION_PROBES,
    &pod_rules::HOST_PORTS,
    &pod_rules::PREEMPTS,
    &pod_rules::OVERHEAD,
    &pod_rules::STAYS_FOR,
    &pod_rules::MIN_DOMAINS,
    &pod_rules::HONOR_TAINTS,
    &pod_rules::HONOR_AFFINITY,
    &pod_rules::PER_VERSION,
    &pod_rules::COUNTED,
    &pod_rules::SAME_VERSION,
    &metric_sources::SOURCE,
    &metric_sources::SOURCES,
    &release::LOCK_TIMEOUT,
];

/// Extends a `Slow` fault to its target's `Sleep` steps.
const WHOLE: Setting<bool> = Setting::new(
    "Fault",
    "faults.*.whole",
    "Whether a `Slow` fault stretches the whole of its target's own response time: `Sleep` steps as well as `Work`. \
     Calls to other services and waits for components keep their speed. Default: false.",
);

const KEEPS_FORMER_PRIMARY: Setting<bool> = Setting::new(
    "Pool",
    "components.*.Pool.keeps_former_primary",
    "Whether connections to a primary stay in use after a failover, until their `lifetime` ends. They do if the former \
     primary keeps running, and the driver does not close a connection whose write is refused. Default: false.",
);

const REPLACE: Setting<ReplaceNodes> = Setting::new(
    "Drain",
    "faults.*.what.Drain.replace",
    "Makes the fault a cluster upgrade, which replaces the target nodes in turn. Default: all are drained at once, and \
     stay in the cluster.",
);
const TAINT: Setting<TaintNodes> = Setting::new(
    "Drain",
    "faults.*.what.Drain.taint",
    "Gives the target nodes this taint until the fault ends, in place of the cordon and the evictions of a drain. \
     Default: none.",
);

/// The provider of the strategies that gameday itself registers.
#[doc(hidden)]
pub const BUILT_IN: &str = "gameday";

/// The name of the autoscaler that runs Jobs.
pub(crate) const JOBS: &str = "Jobs";
/// The name of the policy that gives a call its own connect timeout.
pub(crate) const CONNECT_TIMEOUT: &str = "ConnectTimeout";

/// Every built-in strategy that is not a variant of its family's enum.
fn strategies() -> Vec<Registration> {
    vec![
        Registration::new::<Autoscaler, Jobs>(JOBS, BUILT_IN, |settings| settings),
        Registration::new::<CallPolicy, ConnectTimeout>(CONNECT_TIMEOUT, BUILT_IN, |settings| settings),
    ]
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
    role: Role,
}

/// What a setting affects, which decides what happens to it where extensions cannot be returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// The setting changes the simulation, so it cannot be left out.
    Simulation,
    /// The setting does not change the simulation, so it can be left out.
    Verdict,
    /// The owner has a field of this name, which reads a part of the value.
    Details,
}

impl Field {
    fn name(&self) -> &'static str {
        last_step(self.path)
    }
}

impl<T> Setting<T> {
    /// Declares a setting as a field of the schema type named `owner`. In `path`, `*` stands for any map key or list
    /// index, `**` for any number of levels, and a capitalised name requires that enum variant.
    pub const fn new(owner: &'static str, path: &'static str, description: &'static str) -> Setting<T> {
        Setting { field: Field { owner, path, description, role: Role::Simulation }, value: PhantomData }
    }

    /// Declares that the setting does not change the simulation. `Scenario::from_source` then skips it.
    pub(crate) const fn of_verdict(mut self) -> Setting<T> {
        self.field.role = Role::Verdict;
        self
    }

    /// Declares that the setting is a longer form of a field that its owner already has.
    pub(crate) const fn with_details(mut self) -> Setting<T> {
        self.field.role = Role::Details;
        self
    }
}

/// The parsed value of any extension setting. The bounds preserve the auto traits of the public types that contain
/// these values.
trait Value: Any + fmt::Debug + Send + Sync + RefUnwindSafe {}

impl<T: Any + fmt::Debug + Send + Sync + RefUnwindSafe> Value for T {}

/// A type-erased [`Setting`], so that settings with different value types can be listed together.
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
    /// Each value, keyed by the path of its owner and by its setting's declared path.
    values: BTreeMap<(String, &'static str), Entry>,
    /// The unknowns that follow from the values marked `// guess`.
    pub(crate) guessed: IndexMap<String, Unknown>,
}

#[derive(Clone)]
struct Entry {
    parsed: Arc<dyn Value>,
    /// The value as the scenario writes it.
    text: String,
}

/// The `Debug` output is used to identify stored runs, so it shows only the parsed values and not their source text.
impl fmt::Debug for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values = self.values.iter().map(|(place, entry)| (place, &entry.parsed));
        f.debug_map().entries(values).entries(&self.guessed).finish()
    }
}

impl Extensions {
    /// The value of `setting` in the struct at the path `owner`, such as `services.shop` or `faults[0]`. The path of the
    /// scenario itself is empty.
    pub fn get<T: Any>(&self, setting: &Setting<T>, owner: &str) -> Option<&T> {
        let value: &dyn Any = &*self.values.get(&(owner.to_owned(), setting.field.path))?.parsed;
        Some(value.downcast_ref().expect("a path is declared with one type"))
    }

    /// Whether the fault with this index has `whole: true`.
    pub fn slows_whole_response(&self, fault: usize) -> bool {
        self.get(&WHOLE, &format!("faults[{fault}]")) == Some(&true)
    }

    /// Whether the pool `name` has `keeps_former_primary: true`.
    #[doc(hidden)]
    pub fn keeps_former_primary(&self, name: &str) -> bool {
        self.stated_former_primary(name) == Some(true)
    }

    /// The `keeps_former_primary` of the pool `name`, if the scenario has that setting.
    #[doc(hidden)]
    pub fn stated_former_primary(&self, name: &str) -> Option<bool> {
        self.get(&KEEPS_FORMER_PRIMARY, &format!("components.{}", text::key(name))).copied()
    }

    /// What the `Drain` fault with this index does in place of a plain drain, if anything.
    #[doc(hidden)]
    pub fn drain_variants(&self, fault: usize) -> impl Iterator<Item = (&'static str, &dyn models::chaos::Settings)> {
        let owner = format!("faults[{fault}].what");
        let replace = self.get(&REPLACE, &owner).map(|own| (REPLACE.field.name(), own as _));
        replace.into_iter().chain(self.get(&TAINT, &owner).map(|own| (TAINT.field.name(), own as _)))
    }

    /// Removes the values in and below the struct, list or map at `path`.
    pub fn remove(&mut self, path: &str) {
        self.values.retain(|(owner, _), _| below(owner, path).is_none());
    }

    /// Removes the value of `setting` in the struct at the path `owner`.
    pub(crate) fn unset<T>(&mut self, setting: &Setting<T>, owner: &str) {
        self.values.remove(&(owner.to_owned(), setting.field.path));
    }

    /// Drops the ranges of the values marked `// guess`, for a caller that varies them itself.
    #[doc(hidden)]
    pub fn trust_guesses(&mut self) {
        self.guessed.clear();
    }

    /// Copies the values in and below the struct at the path `from` to the one at `to`.
    pub fn copy(&mut self, from: &str, to: &str) {
        for ((owner, setting), entry) in self.values.clone() {
            if let Some(rest) = below(&owner, from) {
                self.values.insert((format!("{to}{rest}"), setting), entry);
            }
        }
    }

    /// Returns the paths of the settings that differ between `self` and `other`, or that only one of them sets.
    pub fn differences(&self, other: &Extensions) -> BTreeSet<String> {
        let shown = |side: &Extensions, place| side.values.get(place).map(|entry| format!("{:?}", entry.parsed));
        let places = self.values.keys().chain(other.values.keys());
        places.filter(|place| shown(self, *place) != shown(other, *place)).map(field_path).collect()
    }

    /// The path of each value, such as `faults[0].whole`, and the value as the scenario writes it.
    #[doc(hidden)]
    pub fn written(&self) -> impl Iterator<Item = (String, &str)> {
        self.values.iter().map(|(place, entry)| (field_path(place), entry.text.as_str()))
    }

    /// Parses the declared settings in the scenario `source`.
    pub(crate) fn read(source: &Source) -> Result<Extensions, Diagnostic> {
        let mut values = BTreeMap::new();
        let found = occurrences(source);
        for (index, Occurrence { setting, owner, value, .. }) in found.iter().enumerate() {
            // A value such as a pod template can have declared settings of its own.
            let nested = found[index + 1..].iter().map(|own| own.field.clone()).take_while(|own| own.end <= value.end);
            let outside = std::iter::once(0..value.start).chain(nested).chain(Some(value.end..source.text().len()));
            let parsed = setting.parse(&source.without(&Vec::from_iter(outside)))?;
            let text = source.text()[value.clone()].to_owned();
            values.insert((owner.clone(), setting.field().path), Entry { parsed, text });
        }
        let mut extensions = Extensions { values, guessed: IndexMap::new() };
        extensions.settle_overridden_unknowns(source);
        Ok(extensions)
    }

    /// Drops the range of each setting that an override has given a value, as `capacity` does with the load.
    fn settle_overridden_unknowns(&mut self, source: &Source) {
        let Some(mut unknowns) = self.get(&UNKNOWNS, "").cloned() else { return };
        unknowns
            .retain(|_, own| !matches!(&own.range, UnknownRange::Setting { path, .. } if source.has_override_at(path)));
        let entry = self.values.get_mut(&(String::new(), UNKNOWNS.field.path));
        entry.into_iter().for_each(|entry| entry.parsed = Arc::new(std::mem::take(&mut unknowns)));
    }

    /// Inserts these extension values into `text`, the output of [`Scenario::written`](crate::schema::Scenario) for the
    /// same scenario.
    pub fn add_to(&self, text: String) -> String {
        let overrides: Vec<String> = self.written().map(|(path, value)| format!("{path}={value}")).collect();
        let source = Source::new("", text).set_all(&overrides);
        source.expect("the values were read from this scenario").text().to_owned()
    }
}

/// The path of a value in a scenario, from the path of its owner and the declared path of its setting.
fn field_path((owner, setting): &(String, &str)) -> String {
    let name = last_step(setting);
    if owner.is_empty() { name.to_owned() } else { format!("{owner}.{name}") }
}

fn last_step(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(_, name)| name)
}

/// The rest of `path` after `ancestor`, or `None` if `path` is not in or below it.
fn below<'a>(path: &'a str, ancestor: &str) -> Option<&'a str> {
    path.strip_prefix(ancestor).filter(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// The scenario `source` without the declared settings, and without the names of nodes and zones in targets. Diagnostics
/// keep their locations.
pub(crate) fn remove_from(source: &Source) -> Source {
    crate::named_targets::remove_from(without(source, &[Role::Simulation, Role::Verdict]))
}

/// The scenario `source` without the settings that only relax the verdict.
pub(crate) fn remove_optional_from(source: &Source) -> Source {
    without(source, &[Role::Verdict])
}

fn without(source: &Source, roles: &[Role]) -> Source {
    let found = occurrences(source).into_iter().filter(|found| roles.contains(&found.setting.field().role));
    let mut fields: Vec<_> = found.map(|found| found.field).collect();
    fields.dedup_by(|inner, outer| inner.end <= outer.end);
    if fields.is_empty() { source.clone() } else { source.without(&fields) }
}

/// The names of the settings that are declared for the type `owner`.
pub(crate) fn names(owner: Option<&str>) -> Vec<&'static str> {
    let fields = settings().iter().map(|setting| setting.field());
    let declared = fields.filter(|field| Some(field.owner) == owner && field.role != Role::Details).map(Field::name);
    declared.chain(gameday_syntax::composition::FIELDS.into_iter().filter(|_| owner == Some("Scenario"))).collect()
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
        assert_eq!(owner["type"], "object", "the owner of {} is a struct of the schema", field.path);
        let fields = owner.as_object_mut().map(|own| own.entry("properties").or_insert(serde_json::json!({})));
        let known = fields.and_then(serde_json::Value::as_object_mut).expect("a struct has named fields");
        let replaced = known.insert(field.name().to_owned(), property.to_value());
        assert_eq!(replaced.is_some(), field.role == Role::Details, "{} exists only if it has details", field.path);
    }
    for field in ["node", "zone"] {
        schema["$defs"]["Target"]["properties"][field]["type"] = serde_json::json!(["integer", "string", "null"]);
    }
    schema
}
