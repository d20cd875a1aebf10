//! No automatic failover: a shard waits for its leader to return, like a single server or a primary whose standbys are
//! never promoted. No writes are lost to a promotion, and none are accepted in the meantime.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{RequestRng, Time};

use super::{Promote, Settings, Verdict, View};

/// No automatic failover: the shard waits for its leader to return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Manual {}

impl Settings for Manual {
    fn build(&self) -> Box<dyn Promote> {
        Box::new(*self)
    }
}

impl Promote for Manual {
    fn look(&mut self, _now: Time, _view: &View<'_>, _rng: &mut RequestRng) -> Verdict {
        Verdict::Never
    }
}
