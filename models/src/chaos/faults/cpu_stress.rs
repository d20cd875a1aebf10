//! CPU stress: another process takes a percentage of the target pods' CPU, like the stressors of Chaos Mesh and Litmus.
//!
//! For example, 50% models a stressor that competes equally with the service. If requests share cores, the stressor
//! takes its percentage of the cores and of the CPU limit. Otherwise it slows each worker down.
//!
//! Not modelled: the stressor's own usage does not appear in CPU metrics.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError, forward_check};

use crate::chaos::{Disrupt, Hits, Injection, Settings};
use crate::service::Effect;
use crate::spec::{Impact, Prerequisite, Properties, Slowdown};
use crate::world::World;

/// The stress is taken to leave at least this fraction of the CPU, which bounds the slowdown that analysis expects.
const CPU_LEFT_MIN: f64 = 0.01;

/// CPU stress: another process takes this percentage of the CPU, as in `CpuStress("50%")`.
///
/// Limitations: only the target pods slow down, not their neighbours on the node. The stressor's own usage is not added
/// to the CPU metrics.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct CpuStress(pub Ratio);

impl Settings for CpuStress {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.0 > Ratio::ZERO && self.0 < Ratio::ONE {
            true => Ok(()),
            false => {
                Err(SettingsError::new(format_args!("must be greater than 0% and less than 100%, found {}", self.0)))
            }
        }
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn properties(&self) -> Properties {
        let factor = 1.0 / (1.0 - self.0.fraction()).max(CPU_LEFT_MIN);
        Properties {
            needs: Some(Prerequisite::Work),
            slowdown: Some(Slowdown::Unstated),
            affects_containers: true,
            ..Properties::causing(&[Impact::Slowdown(factor)])
        }
    }
}

impl Disrupt for CpuStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Cpu(self.0.fraction()));
    }
}
