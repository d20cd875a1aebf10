//! Schema of `allow`: the results that a scenario accepts, although they would otherwise prevent a pass.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;

/// A result that does not prevent a pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Allowance {
    /// An unrecovered incident of one kind of harm, such as "degraded_responses", or of one subject, such as
    /// "orders.backlog".
    Harm(String),
    /// A violation of the steady state with this name.
    SteadyState(String),
    /// The guard stops the faults.
    Abort,
    /// The fault or operator action with this name has no effect, or only a part of its effect. With the name of a
    /// workload: its peak comes after the end of the run. With the name of a release, such as "shop v2": its analysis
    /// gets too little traffic.
    NoEffect(String),
    /// The pods of the service with this name keep restarting, or GitOps keeps deleting them. For a store, a member
    /// keeps restoring snapshots.
    Restarts(String),
    /// The pods of a node need more memory than it has. The real node is known to stay ready when that happens.
    FullNode,
}

impl Allowance {
    /// Splits the text of an [`Allowance::Harm`] into its subject, if it has one, and the identifier of the harm.
    pub fn split(text: &str) -> (Option<&str>, &str) {
        text.rsplit_once('.').map_or((None, text), |(subject, harm)| (Some(subject), harm))
    }

    /// Whether this allows `harm` to `subject`.
    pub fn covers(&self, harm: Harm, subject: &str) -> bool {
        let Allowance::Harm(text) = self else { return false };
        let (named, id) = Allowance::split(text);
        id == harm.id() && named.is_none_or(|named| named == subject)
    }
}
