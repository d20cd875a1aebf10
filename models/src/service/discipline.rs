//! The family of queue disciplines.
//!
//! Stored scenarios write `Fifo` without settings, which `open_strategies!` cannot declare. serde therefore derives the
//! built-in variants, and this module looks up the plug-ins.

use std::fmt;

use gameday_algorithms::plugin::{self, Custom, Family, Name};
use gameday_algorithms::queue_order::{Queue, QueueOrder, Settings};
use gameday_algorithms::script::ScriptedOrder;
use schemars::JsonSchema;
use serde::de::value::{EnumAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sim_core::{Draw, RequestRng, Time};

/// Queue discipline: the order in which a replica serves waiting requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(remote = "Self", rename = "Discipline", deny_unknown_fields)]
pub enum Discipline {
    /// First in, first out.
    #[default]
    Fifo,
    /// Last in, first out. Under overload, this serves some requests in time, whereas `Fifo` makes them all late.
    Lifo,
    /// Highest priority first. When the queue is full, the newest request of the lowest priority is rejected.
    Priority,
    /// First in, first out on shared cores. The same as `Fifo` together with the service's `cores`.
    Sharing {
        /// Number of CPU cores per replica.
        cores: u32,
    },
    /// Random order: every waiting request is equally likely to be next.
    Random,
    /// Your own order, as a Rhai script that reads the age, size and priority of each waiting request.
    Script(ScriptedOrder),
    /// An order that another crate has registered.
    #[serde(skip)]
    Custom(Custom<dyn Settings>),
}

impl Discipline {
    /// The settings of a discipline that looks at the whole queue to pick a request.
    pub fn order(&self) -> Option<&dyn Settings> {
        match self {
            Discipline::Fifo | Discipline::Lifo | Discipline::Priority | Discipline::Sharing { .. } => None,
            Discipline::Random => Some(&RandomOrder),
            Discipline::Script(script) => Some(script),
            Discipline::Custom(custom) => Some(custom.settings()),
        }
    }
}

#[derive(Clone)]
struct RandomOrder;

impl Settings for RandomOrder {
    fn build(&self) -> Box<dyn QueueOrder> {
        Box::new(RandomOrder)
    }
}

impl QueueOrder for RandomOrder {
    fn pick(&mut self, _: Time, queue: &Queue, rng: &mut RequestRng) -> usize {
        rng.below(queue.requests().len())
    }
}

impl Family for Discipline {
    const NAME: &'static str = "Discipline";
    const BUILT_IN: &'static [&'static str] = &["Fifo", "Lifo", "Priority", "Sharing", "Random", "Script"];
    type Settings = dyn Settings;

    fn custom(custom: Custom<dyn Settings>) -> Discipline {
        Discipline::Custom(custom)
    }
}

fn names() -> &'static [&'static str] {
    plugin::names(Discipline::NAME, Discipline::BUILT_IN)
}

impl Serialize for Discipline {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Discipline::Custom(custom) = self else { return Discipline::serialize(self, serializer) };
        let index = names().iter().position(|name| *name == custom.name()).unwrap_or_default();
        serializer.serialize_newtype_variant(Discipline::NAME, index as u32, custom.name(), custom)
    }
}

impl<'de> Deserialize<'de> for Discipline {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Discipline, D::Error> {
        deserializer.deserialize_enum(Discipline::NAME, names(), Variants)
    }
}

struct Variants;

impl<'de> Visitor<'de> for Variants {
    type Value = Discipline;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("enum Discipline")
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<Discipline, A::Error> {
        let (name, content) = data.variant_seed(Name(names()))?;
        match plugin::reader::<Discipline>(name) {
            Some(reader) => content.newtype_variant_seed(reader).map(Discipline::Custom),
            None => Discipline::deserialize(EnumAccessDeserializer::new(BuiltIn(name, content))),
        }
    }
}

/// A variant whose name has been read, with its unread content.
struct BuiltIn<V>(&'static str, V);

impl<'de, V: VariantAccess<'de>> EnumAccess<'de> for BuiltIn<V> {
    type Error = V::Error;
    type Variant = V;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, V), V::Error> {
        Ok((seed.deserialize(StrDeserializer::new(self.0))?, self.1))
    }
}
