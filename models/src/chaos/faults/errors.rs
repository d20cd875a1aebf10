//! Error injection: a percentage of the target pods' responses become errors, after the work is done.
//!
//! Injected errors are independent of a pod's own error rate: 10% and 10% combine to 19%. Probes that call an endpoint
//! fail too, which can take the pods out of service. On a remote component, the failed operations have no effect.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use crate::chaos::network_rules::Disturbance;
use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings, check_share};
use crate::requests::attribution::Kind;
use crate::service::Effect;
use crate::world::World;

/// Error injection: this percentage of responses are errors, as in `Errors("20%")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Errors(pub Ratio);

impl Settings for Errors {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("", self.0)
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties {
            fails_responses: true,
            keeps_connections_open: true,
            extends_to_new_pods: true,
            fails_metric_queries: true,
            ..Properties::causing(&[Impact::Failures(Kind::Error, self.0.fraction())])
        }
    }
}

impl Disrupt for Errors {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if injection.target().component.is_some() {
            return world.chaos.disturb(injection, false, Disturbance::Errors(self.0.fraction()));
        }
        world.apply_effect(cx, injection, Effect::Errors(self.0.fraction()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.0.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = Ratio::new(strength);
    }
}
