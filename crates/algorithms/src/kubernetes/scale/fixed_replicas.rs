//! No autoscaling: the deployment keeps its configured replica count.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use super::hpa::settings::sync_period_default;
use super::{Decision, Reading, Reason, Scale, ScaleContext, Settings};

/// No autoscaling: keeps the configured replica count.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Unscaled {}

impl Settings for Unscaled {
    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        Box::new(self.clone())
    }
}

impl Scale for Unscaled {
    fn decide(&mut self, _now: Time, reading: &Reading<'_>) -> Decision {
        Decision::new(reading.desired, Reason::NotScaled)
    }

    fn period(&self) -> SimDuration {
        sync_period_default()
    }
}
