//! Schema of `not_modelled`: the parts of the real system that a scenario leaves out, and the events that expose them.
//!
//! An entry is a text, or a struct with details. `Scenario::not_modelled` is a released field that holds only texts, so
//! the details are read as an [extension](crate::extensions).

use std::fmt;

use schema_derive::JsonSchema;
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::Scenario;
use crate::extensions::Setting;
use crate::inputs::Inputs;

pub(crate) const NOT_MODELLED: Setting<Vec<GapEntry>> = Setting::new(
    "Scenario",
    "not_modelled",
    "Parts of the real system that this scenario leaves out; `gameday import` lists them. A run that exposes one is \
     inconclusive. An entry can be a plain text, which every run exposes. Delete an entry once you have modelled or \
     ruled it out. Default: none.",
)
.with_details();

/// A part of the real system that the scenario leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum Exposure {
    /// A fault or an operator action can affect the service, or one of its pods is restarted or replaced.
    Fault,
    /// A fault or an operator action can affect a component, or a service that the service depends on.
    DependencyFault,
    /// A new version of the service is released.
    Release,
    /// The replica count of the service changes.
    Scaling,
}

/// An entry of `not_modelled` in either form.
#[derive(Debug, JsonSchema)]
#[serde(transparent)]
pub(crate) struct GapEntry(Gap);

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
        Ok(Gap { what: text.to_owned(), ..Gap::default() })
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Gap, A::Error> {
        Gap::deserialize(MapAccessDeserializer::new(fields))
    }
}

/// Reads `not_modelled`, and keeps the text of each entry.
pub(super) fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Ok(Vec::<GapEntry>::deserialize(deserializer)?.into_iter().map(|entry| entry.0.what).collect())
}

impl Scenario {
    /// The entries of `not_modelled` with their details.
    pub fn declared_gaps(&self, inputs: &Inputs) -> Vec<Gap> {
        let written = inputs.extensions.get(&NOT_MODELLED, "").map_or(&[][..], Vec::as_slice);
        // A program may have edited the list of texts since the details were read.
        let gap = |(index, what): (usize, &String)| match written.get(index) {
            Some(GapEntry(gap)) if gap.what == *what => gap.clone(),
            _ => Gap { what: what.clone(), ..Gap::default() },
        };
        self.not_modelled.iter().enumerate().map(gap).collect()
    }
}
