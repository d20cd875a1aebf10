//! The duration of a fault: `"30min"`, or a distribution of repair times.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sim_core::{Distribution, SimDuration};

/// A distribution whose constant is always written as a bare duration, the only form that earlier releases read.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultDuration(pub Distribution);

impl FaultDuration {
    /// The duration, if it does not vary.
    pub fn fixed(&self) -> Option<SimDuration> {
        if let Distribution::Constant(duration) = self.0 { Some(duration) } else { None }
    }

    /// The JSON schema of an optional duration.
    pub fn optional_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        let distribution = generator.subschema_for::<Distribution>();
        schemars::json_schema!({ "anyOf": [distribution, { "type": "null" }, generator.subschema_for::<SimDuration>()] })
    }
}

impl From<SimDuration> for FaultDuration {
    fn from(duration: SimDuration) -> FaultDuration {
        FaultDuration(Distribution::Constant(duration))
    }
}

impl Serialize for FaultDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.fixed() {
            Some(duration) => duration.serialize(serializer),
            None => self.0.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for FaultDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultDuration, D::Error> {
        Distribution::deserialize(deserializer).map(FaultDuration)
    }
}
