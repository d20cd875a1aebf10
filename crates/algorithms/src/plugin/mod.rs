//! Strategies from other crates, which scenario files name like the built-in ones.
//!
//! A family that is open to them has the variant `Custom`. Its deserialiser looks up each name that is not built in
//! among the [registered](Registration::register) strategies. The table is global, because serde passes no context.
//! Programs usually fill it through `gameday::Registry`.

mod custom;
mod family;

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::{PoisonError, RwLock};

use dyn_deserialize::Erased;
use schemars::{JsonSchema, Schema};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::custom::Custom;
pub use self::family::Family;
#[doc(hidden)]
pub use self::family::{Name, open_strategies};

/// What the settings of a custom strategy need besides the trait of their family. Derive `Debug`, `PartialEq`,
/// `Serialize`, `Deserialize` and `JsonSchema`. The doc comments of the type and its fields appear in `gameday list`.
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
    /// The name of its family's enum, such as `Balancer`.
    pub family: &'static str,
    /// Its name in scenario files.
    pub name: &'static str,
    /// The name and the version of the crate that provides it.
    pub provider: String,
    built_in: &'static [&'static str],
    settings: TypeId,
    schema: fn() -> Schema,
    /// An `Erased` that reads its family's enum.
    reader: Box<dyn Any + Send + Sync>,
}

/// The names of a family, the built-in ones first, and its custom strategies.
type Table = BTreeMap<&'static str, (&'static [&'static str], Vec<&'static Registration>)>;

static TABLE: RwLock<Table> = RwLock::new(BTreeMap::new());

impl Registration {
    /// The strategy `name` of the family `F`, whose settings are an `S`. `upcast` is `|settings| settings`.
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
            reader: Box::new(Erased::new(move |settings: S| F::custom(Custom::new(name, settings, upcast)))),
        }
    }

    /// The JSON schema of its settings.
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
        let (names, custom) = table.entry(family).or_insert((self.built_in, Vec::new()));
        if custom.iter().any(|known| (known.name, known.settings) == (name, self.settings)) {
            return Ok(());
        } else if names.contains(&name) || ["Some", "None"].contains(&name) {
            return Err(format!("the name {name} is already taken in `{family}`"));
        }
        // serde needs static names. A process registers a few strategies, once.
        *names = [*names, &[name]].concat().leak();
        custom.push(Box::leak(Box::new(self)));
        Ok(())
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}::{} of {}", self.family, self.name, self.provider)
    }
}

/// The custom strategies of this process, by family.
pub fn registered() -> Vec<&'static Registration> {
    TABLE.read().unwrap_or_else(PoisonError::into_inner).values().flat_map(|(_, custom)| custom).copied().collect()
}

/// The names of all strategies of a family, the `built_in` ones first.
#[doc(hidden)]
pub fn names(family: &str, built_in: &'static [&'static str]) -> &'static [&'static str] {
    TABLE.read().unwrap_or_else(PoisonError::into_inner).get(family).map_or(built_in, |(names, _)| names)
}

/// The reader of the custom strategy with this name, which must be among the [`names`] of `F`.
#[doc(hidden)]
pub fn reader<F: Family>(name: &str) -> &'static Erased<F> {
    let found = registered().into_iter().find(|entry| (entry.family, entry.name) == (F::NAME, name));
    found.and_then(|entry| entry.reader.downcast_ref()).expect("nothing is ever removed from the table")
}
