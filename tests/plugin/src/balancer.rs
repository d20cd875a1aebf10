use gameday::models::balance::{BackendId, Backends, Balance, BuildContext, Choice, Settings};
use gameday::sim_core::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Fills one replica after the other, so that the last ones stay idle.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FillFirst {
    /// The number of calls in flight at which a replica counts as full.
    full: u32,
}

impl Settings for FillFirst {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(self.clone())
    }
}

impl Balance for FillFirst {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let load = |id: &BackendId| backends.connections[id.index()];
        let with_room = backends.candidates(choice.tried).find(|id| load(id) < self.full);
        with_room.or_else(|| backends.candidates(choice.tried).min_by_key(load))
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
