//! No failover: a shard without a leader waits until that is back, as a single server does, or a primary whose standbys
//! nobody promotes. No write is lost, and none is taken.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{RequestRng, Time};

use super::{Promote, Settings, Verdict, View};

/// Waits for the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Manual {}

impl Settings for Manual {
    fn build(&self) -> Box<dyn Promote> {
        Box::new(*self)
    }
}

impl Promote for Manual {
    fn look(&mut self, _now: Time, _view: &View<'_>, _draws: &mut RequestRng) -> Verdict {
        Verdict::Never
    }
}
