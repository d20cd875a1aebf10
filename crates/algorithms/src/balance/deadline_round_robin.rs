//! Weighted round robin with Envoy's earliest-deadline-first ordering.
//!
//! Weights {4,2,1} give ABAACBA, where nginx gives ABACABA: the shares are the same and only the order differs. Envoy
//! starts at a random position in the cycle; this model starts at the beginning.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::earliest_deadline_first::Deadlines;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings};

/// Weighted round robin with Envoy's earliest-deadline-first ordering.
///
/// Limitations: the schedule starts at the beginning of its cycle, whereas Envoy starts at a random position. Replicas
/// join and leave the running schedule, whereas Envoy rebuilds it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeadlineRoundRobin {}

impl Settings for DeadlineRoundRobin {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(Schedule { deadlines: Deadlines::default() })
    }
}

#[derive(Clone)]
struct Schedule {
    deadlines: Deadlines,
}

impl Balance for Schedule {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.deadlines.pick(choice.tried, |id| f64::from(backends.weights[id.index()]))
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.deadlines.changed(backends, |id| f64::from(backends.weights[id.index()]));
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
