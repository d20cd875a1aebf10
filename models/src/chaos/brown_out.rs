//! A service is slow and fails now and then: what a dependency in trouble looks like from outside.
//!
//! The trouble is behind the service, so that pods that come while it lasts have it too, unless its
//! victims are drawn by number.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::{Disrupt, Hits, Injection, Settings, check_factor, check_share};
use crate::service::Effect;
use crate::world::World;

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BrownOut {
    /// Work takes so many times as long. Default 5.
    pub slow: f64,
    /// This share of answers are errors. Default 10%.
    pub errors: Ratio,
}

impl Default for BrownOut {
    fn default() -> BrownOut {
        BrownOut { slow: 5.0, errors: Ratio::new(0.1) }
    }
}

impl Settings for BrownOut {
    fn validate(&self) -> Result<(), SettingsError> {
        check_factor(self.slow).map_err(|error| error.under("slow"))?;
        check_share("errors", self.errors)
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }
}

impl Disrupt for BrownOut {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.meets_newcomers();
        world.apply_effect(cx, injection, Effect::Slow(self.slow));
        world.apply_effect(cx, injection, Effect::Errors(self.errors.fraction()));
    }
}
