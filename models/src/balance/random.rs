//! A backend at random, in proportion to its weight.
//!
//! Needs no knowledge and no state, so a thousand balancers that know nothing of each other do as
//! well as one. The price is chance itself: some backend always has a streak of bad luck, and n
//! queues fed at random behave like n separate M/M/1.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings};

/// Any backend, in proportion to its weight.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Random {}

impl Settings for Random {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(self.clone())
    }
}

impl Balance for Random {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        backends.draw_weighted(choice)
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
