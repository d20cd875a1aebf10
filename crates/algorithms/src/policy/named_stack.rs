//! A reference to a named stack of policies. It must be expanded before the policies are built.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

use super::{Policy, Settings};

/// A named stack of policies, as in `Bundle("resilience4j")`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Bundle(pub String);

impl Settings for Bundle {
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Panics, because a bundle must be expanded into its policies before they are built.
    fn build(&self) -> Box<dyn Policy> {
        unreachable!("bundle {:?} must be expanded before it is built", self.0)
    }
}
