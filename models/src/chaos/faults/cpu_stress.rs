//! CPU stress: another process takes a percentage of the target pods' CPU, like the stressors of Chaos Mesh and Litmus.
//!
//! For example, 50% models a stressor that competes equally with the service. If requests share cores, the stressor
//! takes its percentage of the cores and of the CPU limit. Otherwise it slows each worker down.
//! `service/stressor.rs` accounts for its usage.

use std::ops::RangeInclusive;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Ratio, SettingsError};

use crate::chaos::{Disrupt, Hits, Impact, Injection, Prerequisite, Properties, Settings, Slowdown, check_share};
use crate::service::Effect;
use crate::world::World;

/// The stress leaves at least this fraction of the CPU, because the scheduler starves no thread completely.
const CPU_LEFT_MIN: f64 = 0.01;

/// CPU stress: another process takes this percentage of the CPU, as in `CpuStress("50%")`.
///
/// The stress counts in the container's CPU metrics, and competes with the other pods on its node. The container's CPU
/// is the least of its `cores` (or else `workers`), its CPU limit and its node's cores.
///
/// Limitations: the service gets only the rest, and at least 1%. A real stressor of equal priority yields more to a
/// service with many busy threads. A Raft member or a remote component slows down as with `Slow`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct CpuStress(pub Ratio);

impl CpuStress {
    fn share(self) -> f64 {
        self.0.fraction().min(1.0 - CPU_LEFT_MIN)
    }
}

impl Settings for CpuStress {
    fn validate(&self) -> Result<(), SettingsError> {
        check_share("", self.0)
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn affects_remote_components(&self) -> bool {
        true
    }

    fn befalls_members(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        let factor = 1.0 / (1.0 - self.share());
        Properties {
            needs: Some(Prerequisite::Cpu),
            slowdown: Some(Slowdown::Unstated),
            affects_containers: true,
            extends_to_new_pods: true,
            stresses_node: true,
            ..Properties::causing(&[Impact::Slowdown(factor)])
        }
    }
}

impl Disrupt for CpuStress {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if injection.is_outside_pods {
            return world.slow_servers(cx, injection, 1.0 / (1.0 - self.share()));
        }
        world.apply_effect(cx, injection, Effect::Cpu(self.share()));
    }

    fn strengths(&self) -> Option<RangeInclusive<f64>> {
        Some(0.0..=self.0.fraction())
    }

    fn set_strength(&mut self, strength: f64) {
        self.0 = Ratio::new(strength);
    }
}
