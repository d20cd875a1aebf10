//! A limit on how long a call may take, known to the caller alone.
//!
//! When it strikes, the caller goes on; the server is not told and works on in vain, which is what
//! makes overload feed itself. Around a retry it limits all attempts together, inside one each of them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::Lever;
use sim_core::{Span, Time};

use super::{Admit, Habit, Passage, Policy, Settings, Settle, Wake, check_limit, other_limits};
use crate::outcome::Outcome;

/// Ends a call with [`Outcome::Timeout`] after this span; written `Timeout("250ms")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Timeout(pub Span);

impl Settings for Timeout {
    fn check(&self) -> Result<(), String> {
        check_limit(self.0)
    }

    fn levers(&self) -> Vec<Lever> {
        let travels = "a deadline that travels along";
        let deadline = Lever::new("", format!("Deadline(\"{}\")", self.0), travels);
        std::iter::once(deadline).chain(other_limits("Timeout", self.0)).collect()
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(*self)
    }
}

impl Policy for Timeout {
    fn habit(&self) -> Habit {
        Habit::Wakes(self.0)
    }

    fn admit(&mut self, _now: Time, _call: &mut Passage<'_>) -> Admit {
        Admit::PassThenWake(self.0)
    }

    fn settle(&mut self, _now: Time, _call: &mut Passage<'_>, outcome: Outcome) -> Settle {
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, _call: &mut Passage<'_>) -> Wake {
        Wake::End(Outcome::Timeout)
    }
}
