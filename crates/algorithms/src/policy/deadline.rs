//! Deadline propagation, as in gRPC.
//!
//! The caller and every downstream replica give up when the deadline passes. A replica drops an expired call instead of
//! processing it, and the calls that it makes inherit the remaining time.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Admit, CallContext, CallState, Policy, Settings, Settle, Wake, check_limit, other_limits};
use crate::outcome::Outcome;

/// A timeout that propagates to downstream calls and fails them with `DeadlineExceeded`, as in `Deadline("250ms")`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Deadline(pub SimDuration);

impl Settings for Deadline {
    fn validate(&self) -> Result<(), SettingsError> {
        check_limit(self.0)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        other_limits("Deadline", self.0).into()
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(*self)
    }
}

impl Policy for Deadline {
    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        // Save the call's previous deadline, which `settle` restores. If a retry policy wraps this one, each attempt
        // then gets its own time limit.
        call.memo.span = call.deadline.since(Time::ZERO);
        *call.deadline = (*call.deadline).min(now + self.0);
        let left = call.deadline.since(now);
        if left == SimDuration::ZERO { Admit::Reject(Outcome::DeadlineExceeded) } else { Admit::PassThenWake(left) }
    }

    fn settle(&mut self, _now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        *call.deadline = Time::ZERO + call.memo.span;
        Settle::Deliver(outcome)
    }

    fn wake(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Wake {
        Wake::End(Outcome::DeadlineExceeded)
    }

    fn deadline_before(&self, memo: &CallState) -> Option<Time> {
        Some(Time::ZERO + memo.span)
    }
}
