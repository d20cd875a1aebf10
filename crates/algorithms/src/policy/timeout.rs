//! A client-side timeout.
//!
//! When it expires, the caller moves on, but the replica is not notified and keeps working. This wasted work can make
//! an overload self-sustaining. A timeout outside a retry policy limits all attempts together; inside one, it limits
//! each attempt.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Admit, CallContext, FastPathHint, Policy, Settings, Settle, Wake, check_limit, other_limits};
use crate::outcome::Outcome;

/// Client-side timeout: fails a call with `Timeout` after this duration, as in `Timeout("250ms")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Timeout(pub SimDuration);

impl Settings for Timeout {
    fn validate(&self) -> Result<(), SettingsError> {
        check_limit(self.0)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let description = "propagate the timeout as a deadline";
        let deadline = CandidateChange::new("", format!("Deadline(\"{}\")", self.0), description);
        std::iter::once(deadline).chain(other_limits("Timeout", self.0)).collect()
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(*self)
    }
}

impl Policy for Timeout {
    fn habit(&self) -> FastPathHint {
        FastPathHint::Wakes(self.0)
    }

    fn admit(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Admit {
        Admit::PassThenWake(self.0)
    }

    fn settle(&mut self, _now: Time, _call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        Wake::End(Outcome::Timeout)
    }
}
