//! Schema of `not_modelled`: the parts of the real system that a scenario leaves out, and the events that expose them.

use std::fmt;

use schema_derive::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A part of the real system that the scenario leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gap {
    /// What is left out.
    pub what: String,
    /// The service that it belongs to. Default: any service.
    #[serde(default)]
    pub service: Option<String>,
    /// The events in which it can change the result. Default: every run.
    #[serde(default)]
    pub exposed_by: Vec<Exposure>,
    /// What to add to the scenario in order to model it. Default: no suggestion.
    #[serde(default)]
    pub add: Option<String>,
}

/// An event that exposes a gap of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Exposure {
    /// A fault or an operator action can affect the service, or one of its pods is restarted or replaced.
    Fault,
    /// A fault or an operator action can affect a component, or a service that the service depends on.
    DependencyFault,
    /// A new version of the service is released.
    Release,
    /// The replica count of the service changes.
    Scaling,
    /// A drain can evict a pod of the service.
    Drain,
    /// `DeletePods` can delete a pod of the service.
    Deletion,
}

/// An entry of `not_modelled` in either form.
#[derive(Clone, Debug, PartialEq, Eq, JsonSchema)]
#[serde(transparent)]
pub struct GapEntry(pub Gap);

impl GapEntry {
    /// The entry that is written as the plain text `what`.
    pub fn plain(what: &str) -> GapEntry {
        GapEntry(Gap { what: what.to_owned(), ..Gap::default() })
    }
}

impl Serialize for GapEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if *self == GapEntry::plain(&self.0.what) {
            self.0.what.serialize(serializer)
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for GapEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<GapEntry, D::Error> {
        deserializer.deserialize_any(EntryVisitor).map(GapEntry)
    }
}

struct EntryVisitor;

impl<'de> Visitor<'de> for EntryVisitor {
    type Value = Gap;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text, or a struct such as (what: \"…\", service: \"web\", exposed_by: [Release])")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Gap, E> {
        Ok(GapEntry::plain(text).0)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Gap, A::Error> {
        Gap::deserialize(MapAccessDeserializer::new(fields))
    }
}
