//! A node or zone as a target selects it.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// A reference to a node or a zone. Loading a scenario [replaces](crate::named_targets) each name with its number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum NameOrNumber<N> {
    /// The name, such as "worker-1".
    Name(String),
    /// The number, from 0.
    Number(N),
}

impl<N: Copy + fmt::Display> NameOrNumber<N> {
    /// The name, or the number after its `kind`, as in "node 3".
    pub(super) fn label(&self, kind: &str) -> String {
        match self {
            NameOrNumber::Name(name) => name.clone(),
            NameOrNumber::Number(number) => format!("{kind} {number}"),
        }
    }

    /// The number. `None` only for a name in a scenario that has not been loaded.
    pub fn number(&self) -> Option<N> {
        match self {
            NameOrNumber::Name(_) => None,
            NameOrNumber::Number(number) => Some(*number),
        }
    }
}

impl<'de, N: Deserialize<'de>> Deserialize<'de> for NameOrNumber<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NameOrNumber<N>, D::Error> {
        deserializer.deserialize_any(Either(PhantomData))
    }
}

struct Either<N>(PhantomData<N>);

impl<'de, N: Deserialize<'de>> Visitor<'de> for Either<N> {
    type Value = NameOrNumber<N>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name in quotes, or a whole number from 0")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<Self::Value, E> {
        Ok(NameOrNumber::Name(name.to_owned()))
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Self::Value, E> {
        let too_large = |_: E| E::custom(format_args!("{number} is too large"));
        N::deserialize(number.into_deserializer()).map(NameOrNumber::Number).map_err(too_large)
    }
}

impl<N: schemars::JsonSchema> schemars::JsonSchema for NameOrNumber<N> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        format!("NameOr{}", N::schema_name()).into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let mut schema = N::json_schema(generator);
        schema.insert("type".to_owned(), serde_json::json!(["integer", "string"]));
        schema
    }
}
