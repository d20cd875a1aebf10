//! Clients who stay connected: phones that wait for messages, browsers with a WebSocket, agents of a fleet.
//!
//! They cost next to nothing while nothing happens, and all come at once when something does.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Distribution;
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, forward_check};

use crate::reading::{Kind, Reading};
use crate::support::refuse::refuse;

/// Clients who each hold a connection to one replica, and ask for another when it is lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Clients {
    /// How many there are. All for whom there is room are connected when the run begins.
    pub count: u32,
    /// How long one waits that has lost its connection, or got none, before it asks for one; after an answer that took no
    /// time, 1 ms at least. Default 1s, for all of them.
    #[serde(default = "a_second")]
    pub wait: Distribution,
    /// How often each asks its server for a sign of life: so it notices when a machine has fallen silent. Default 30s.
    #[serde(default = "half_a_minute")]
    pub heartbeat: SimDuration,
}

fn a_second() -> Distribution {
    Distribution::Constant(SimDuration::from_secs(1))
}

fn half_a_minute() -> SimDuration {
    SimDuration::from_secs(30)
}

impl Clients {
    /// What is told of them, by its place here.
    pub const READINGS: [Reading; 4] = [
        Reading { name: "connected", kind: Kind::Level("clients"), better: Better::Higher },
        Reading { name: "fullest", kind: Kind::Level("clients"), better: Better::Neither },
        Reading { name: "cut", kind: Kind::Count("clients"), better: Better::Lower },
        Reading { name: "away", kind: Kind::Span, better: Better::Lower },
    ];

    /// Changes worth trying.
    pub fn levers(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new("wait", r#"Uniform(low: "0s", high: "1min")"#, "reconnections spread over 1min")]
    }

    /// Says what is wrong with the settings, if anything.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "there has to be somebody who stays connected");
        self.wait.validate().map_err(|error| error.under("wait"))
    }

    forward_check!(pub fn check(&self));
}
