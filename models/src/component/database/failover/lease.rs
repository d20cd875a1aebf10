//! A store decides: whoever holds a lock there leads, as Patroni has it for PostgreSQL.
//!
//! The lease of a leader who died has to run out first; one that cannot renew its lease steps down before that. See
//! [`Store`](crate::component::Store).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{RequestRng, Time};

use super::{Promote, Settings, Verdict, View};

/// The store in which the leader holds a lock, by its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Lease(pub String);

impl Settings for Lease {
    fn elected_by(&self) -> Option<&str> {
        Some(&self.0)
    }

    fn build(&self) -> Box<dyn Promote> {
        Box::new(UpToOthers)
    }
}

#[derive(Clone)]
struct UpToOthers;

impl Promote for UpToOthers {
    fn look(&mut self, _: Time, _: &View<'_>, _: &mut RequestRng) -> Verdict {
        Verdict::Never
    }
}
