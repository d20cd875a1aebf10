//! Weighted random load balancing.
//!
//! It is stateless, so many independent balancers perform as well as one. Load is uneven over short periods: n backends
//! that receive calls at random behave like n separate M/M/1 queues.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::{BackendId, Backends, Balance, BuildContext, Choice, Follows, Settings};

/// Weighted random: picks a replica with probability proportional to its weight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Random {}

impl Settings for Random {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(self.clone())
    }
}

impl Balance for Random {
    fn follows(&self) -> Follows {
        Follows::Connections
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        backends.draw_weighted(choice)
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
