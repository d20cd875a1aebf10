//! Another program takes a share of some pods' cores, as Chaos Mesh's and Litmus' stressors do.
//!
//! A stressor as greedy as the service gets half. Where requests share the cores there are fewer of
//! them; where each worker has a core of its own, each core is slower. Left out: what the stressor
//! itself uses, which readings of CPU do not show.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use super::{Disrupt, Hits, Injection, Settings};
use crate::service::Effect;
use crate::world::World;

/// This share of the cores is taken; written `CpuStress("50%")`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct CpuStress(pub Ratio);

impl Settings for CpuStress {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.0 > Ratio::ZERO && self.0 < Ratio::ONE {
            true => Ok(()),
            false => {
                Err(SettingsError::new(format_args!("{} of the cores; it is more than none and less than all", self.0)))
            }
        }
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }
}

impl Disrupt for CpuStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Cpu(self.0.fraction()));
    }
}
