//! Brownout: a service is slow and fails intermittently, as a degraded dependency does.
//!
//! The fault represents a problem in something that the service relies on, not in its pods. It therefore also affects
//! pods that start while it is active, unless the target selects a random subset.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings, check_factor, check_share};
use crate::requests::attribution::Kind;
use crate::service::Effect;
use crate::world::World;

/// Brownout: a service is slow and fails intermittently.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BrownOut {
    /// Factor by which service time increases; greater than 1. Default: 5.
    pub slow: f64,
    /// Percentage of responses that are errors. Default: 10%.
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

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn properties(&self) -> Properties {
        let impacts = [Impact::Slowdown(self.slow), Impact::Failures(Kind::Error, self.errors.fraction())];
        Properties {
            fails_responses: true,
            extends_to_new_pods: true,
            always_hits_new_pods: true,
            ..Properties::causing(&impacts)
        }
    }
}

impl Disrupt for BrownOut {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        injection.include_new_pods();
        world.apply_effect(cx, injection, Effect::Slow(self.slow));
        world.apply_effect(cx, injection, Effect::Errors(self.errors.fraction()));
    }
}
