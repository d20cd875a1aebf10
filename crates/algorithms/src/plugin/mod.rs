//! Strategies from other crates, which scenario files name like the built-in ones.
//!
//! A strategy enum that accepts plug-ins (a "family", such as `Balancer`) has a `Custom` variant. Its deserialiser
//! looks up each name among the [registered](Registration::register) strategies, and then among the built-in ones. A
//! plug-in therefore keeps its name when a later release adds a strategy of that name. The registry is global,
//! because serde passes no context. Programs usually fill it through `gameday::Registry`.

mod custom_settings;
mod strategy_family;

use std::any::{Any, TypeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::{Mutex, PoisonError, RwLock};

use dyn_deserialize::Erased;
use schemars::{JsonSchema, Schema};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::custom_settings::Custom;
pub use self::strategy_family::Family;
pub use self::strategy_family::{Name, open_strategies};

/// The traits that every plug-in's settings type needs, in addition to the settings trait for its kind of strategy.
/// Derive `Debug`, `PartialEq`, `Serialize`, `Deserialize` and `JsonSchema`. The doc comments of the type and its
/// fields appear in `gameday list`.
pub trait CustomSettings:
    fmt::Debug + PartialEq + Serialize + DeserializeOwned + JsonSchema + Send + Sync + RefUnwindSafe + 'static
{
}

impl<S> CustomSettings for S where
    S: fmt::Debug + PartialEq + Serialize + DeserializeOwned + JsonSchema + Send + Sync + RefUnwindSafe + 'static
{
}

/// A custom strategy with its name.
pub struct Registration {
    /// The name of the enum that this strategy extends, such as `Balancer`.
    pub family: &'static str,
    /// The strategy's name in scenario files.
    pub name: &'static str,
    /// The name and version of the crate that provides the strategy.
    pub provider: String,
    built_in: &'static [&'static str],
    settings: TypeId,
    schema: fn() -> Schema,
    /// A boxed `Erased` deserialiser, which reads this strategy's settings as a [`Custom`].
    reader: Box<dyn Any + Send + Sync>,
}

/// The registered plug-ins, by the name of the enum that they extend.
static TABLE: RwLock<BTreeMap<&'static str, Vec<&'static Registration>>> = RwLock::new(BTreeMap::new());

impl Registration {
    /// Describes a plug-in called `name` that extends the strategy enum `F` and has settings of type `S`. Pass
    /// `|settings| settings` as `upcast`.
    pub fn new<F: Family, S: CustomSettings>(
        name: &'static str,
        provider: &str,
        upcast: fn(&S) -> &F::Settings,
    ) -> Registration {
        Registration {
            family: F::NAME,
            name,
            provider: provider.to_owned(),
            built_in: F::BUILT_IN,
            settings: TypeId::of::<S>(),
            schema: || schemars::schema_for!(S),
            reader: Box::new(Erased::new(move |settings: S| Custom::new(name, settings, upcast))),
        }
    }

    /// Returns the JSON schema of the strategy's settings.
    pub fn schema(&self) -> Schema {
        (self.schema)()
    }

    /// Makes the strategy available in this process. Registering the same one again has no effect.
    ///
    /// # Errors
    ///
    /// If its name is not a RON identifier, or belongs to another strategy of its family.
    pub fn register(self) -> Result<(), String> {
        let Registration { family, name, .. } = self;
        if !name.starts_with(|character: char| character.is_ascii_uppercase())
            || !name.chars().all(|character| character.is_ascii_alphanumeric())
        {
            return Err(format!(
                "the name of a strategy must be letters and digits with a capital first, found {name:?}"
            ));
        }
        let mut table = TABLE.write().unwrap_or_else(PoisonError::into_inner);
        let custom = table.entry(family).or_default();
        let namesake = custom.iter().find(|registration| registration.name == name);
        if namesake.is_some_and(|registration| registration.settings == self.settings) {
            return Ok(());
        } else if namesake.is_some() || self.built_in.contains(&name) || ["Some", "None"].contains(&name) {
            return Err(format!("the name {name} is already taken in `{family}`"));
        }
        custom.push(Box::leak(Box::new(self)));
        Ok(())
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}::{} of {}", self.family, self.name, self.provider)
    }
}

/// Returns all plug-in strategies registered in this process, ordered by the enum that they extend.
pub fn registered() -> Vec<&'static Registration> {
    TABLE.read().unwrap_or_else(PoisonError::into_inner).values().flatten().copied().collect()
}

/// Returns the names of all built-in and registered strategies of the enum called `family`, the built-in ones first.
pub fn names(family: &str, built_in: &'static [&'static str]) -> &'static [&'static str] {
    static LISTS: Mutex<BTreeSet<&'static [&'static str]>> = Mutex::new(BTreeSet::new());

    let table = TABLE.read().unwrap_or_else(PoisonError::into_inner);
    let Some(custom) = table.get(family) else { return built_in };
    let added = custom.iter().map(|registration| registration.name).filter(|name| !built_in.contains(name));
    let all: Vec<&'static str> = built_in.iter().copied().chain(added).collect();

    // serde needs the list to be `'static`, so each distinct list is leaked once.
    let mut lists = LISTS.lock().unwrap_or_else(PoisonError::into_inner);
    let list = lists.get(&all[..]).copied().unwrap_or_else(|| all.leak());
    lists.insert(list);
    list
}

/// Returns the deserialiser of the settings of the plug-in called `name`, if the family `F` has one.
pub fn reader<F: Family>(name: &str) -> Option<&'static Erased<Custom<F::Settings>>> {
    let table = TABLE.read().unwrap_or_else(PoisonError::into_inner);
    let registration: &'static Registration =
        table.get(F::NAME)?.iter().find(|registration| registration.name == name)?;
    registration.reader.downcast_ref()
}
