//! Round robin: picks each backend in turn.
//!
//! Call counts differ by at most one, so arrivals at each backend are more regular than with random selection. The
//! algorithm ignores call cost, backend speed and weights. For weights, use
//! [`SmoothWeightedRoundRobin`](super::SmoothWeightedRoundRobin).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::{BackendId, Backends, Balance, BuildContext, Choice, Follows, Settings};

/// Round robin: picks each replica in turn and ignores weights.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RoundRobin {}

impl Settings for RoundRobin {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(Turns { next: BackendId(0), position: 0 })
    }
}

#[derive(Clone)]
struct Turns {
    /// The backend at which the next pick starts searching.
    next: BackendId,
    /// The position of `next` in the list of available backends.
    position: usize,
}

impl Balance for Turns {
    fn follows(&self) -> Follows {
        Follows::Connections
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let open = backends.open_ids();
        for _ in 0..open.len() {
            let position = if self.position < open.len() { self.position } else { 0 };
            let id = open[position];
            self.position = position + 1;
            self.next = BackendId(id.0 + 1);
            if !choice.tried.contains(&id) {
                return Some(id);
            }
        }
        None
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.position = backends.open_ids().partition_point(|&id| id < self.next);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
