//! Join-Idle-Queue: picks an idle backend, or a random one if none is idle (Lu et al. 2011).
//!
//! Backends notify the balancer when they become idle, so it does not query them per call. This is almost as good as
//! joining the shortest queue while some backends are idle, and degrades to random selection under heavy load.
//!
//! Not modelled: the delay of idle notifications.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::load_buckets::Levels;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Picked, Settings, Settled};

/// Join-Idle-Queue: picks an idle replica, or a weighted random one if none is idle.
///
/// Limitations: the balancer learns without any delay that a replica is idle.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct JoinIdleQueue {}

impl Settings for JoinIdleQueue {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(IdleFirst { levels: Levels::default() })
    }
}

#[derive(Clone)]
struct IdleFirst {
    levels: Levels,
}

impl Balance for IdleFirst {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.levels.draw_idle(choice).or_else(|| backends.draw_weighted(choice))
    }

    fn sent(&mut self, _: Time, picked: Picked, backends: &Backends) {
        self.levels.update(picked.backend, backends);
    }

    fn settled(&mut self, _: Time, picked: Picked, _: &Settled, backends: &Backends) {
        self.levels.update(picked.backend, backends);
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.levels.changed(backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
