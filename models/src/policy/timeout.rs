//! A limit on how long a call may take, known to the caller alone.
//!
//! When it strikes, the caller goes on; the server is not told and works on in vain, which is what
//! makes overload feed itself. Around a retry it limits all attempts together, inside one each of them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use super::{Admit, CallContext, FastPathHint, Policy, Settings, Settle, Wake, check_limit, other_limits};
use crate::outcome::Outcome;

/// Ends a call with [`Outcome::Timeout`] after this span; written `Timeout("250ms")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Timeout(pub SimDuration);

impl Settings for Timeout {
    fn validate(&self) -> Result<(), SettingsError> {
        check_limit(self.0)
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let travels = "a deadline that travels along";
        let deadline = CandidateChange::new("", format!("Deadline(\"{}\")", self.0), travels);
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
