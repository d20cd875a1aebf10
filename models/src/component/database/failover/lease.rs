//! Failover by leader lease: the replica that holds a lock in a store is the leader, as with Patroni for PostgreSQL.
//!
//! A failed leader's lease must expire before another replica takes over. A leader that cannot renew its lease steps
//! down before it expires. See [`Store`](crate::component::Store).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{RequestRng, Time};

use super::{Promote, Settings, Verdict, View};

/// Name of the `Store` component that holds the leader lock.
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
