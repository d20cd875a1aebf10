//! A connect timeout for one call, as nginx has one for each location.
//!
//! The policy passes every call. The connection that the call opens asks it for its limit.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Admit, CallContext, Policy, Settings, Settle};
use crate::connection::ClientConnections;
use crate::outcome::Outcome;
use crate::support::validation::refuse;

/// The connect timeout that `advise` tries. It allows one retransmission of a lost SYN packet.
const SHORT: SimDuration = SimDuration::from_secs(2);

/// Replaces the `connect_timeout` of the caller's connections for this call: `ConnectTimeout(after: "1s")`. A `Timeout`
/// directly before it does not end a call that is still connecting, as with nginx's `proxy_read_timeout`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectTimeout {
    /// Time limit for opening a connection. Upstream: nginx `proxy_connect_timeout`.
    pub after: SimDuration,
}

impl Settings for ConnectTimeout {
    fn validate(&self) -> Result<(), SettingsError> {
        let client = ClientConnections { connect_timeout: Some(self.after), ..ClientConnections::default() };
        refuse!(client.validate().is_err(), "after", "must be longer than 0s, and at most 127s, when Linux gives up");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let change =
            || CandidateChange::new("after", format!("\"{SHORT}\""), format!("set the connect timeout to {SHORT}"));
        Vec::from_iter((self.after > SHORT).then(change))
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(*self)
    }
}

impl Policy for ConnectTimeout {
    fn admit(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Admit {
        Admit::Pass
    }

    fn settle(&mut self, _now: Time, _call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        Settle::Deliver(outcome)
    }

    fn connect_timeout(&self) -> Option<SimDuration> {
        Some(self.after)
    }
}
