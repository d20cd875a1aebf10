//! Settings for clients with persistent connections, such as mobile push clients, WebSocket browsers and fleet agents.
//!
//! These clients cause almost no load while connected, but reconnect in a thundering herd after a failure.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::Distribution;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration};

use crate::metric_spec::{Kind, Reading};
use crate::support::validation::refuse;

/// Persistent connections: each client stays connected to one replica, and reconnects if it is disconnected.
///
/// Limitations: the connections carry no messages, so model those with a separate workload that has a `rate`. A
/// partition prevents new connections, but does not close existing ones.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Clients {
    /// Number of clients. They start the run connected, as far as the replicas have capacity.
    pub count: u32,
    /// Delay before a client reconnects after a disconnection or a failed attempt. If the attempt failed instantly, the
    /// delay is at least 1ms. Default: a constant 1s.
    #[serde(default = "a_second")]
    pub wait: Distribution,
    /// Interval between each client's heartbeats, by which it detects a failed node. Default: 30s.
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
    /// The metrics that persistent clients report. Recorded values refer to a metric by its index in this array.
    pub const READINGS: [Reading; 4] = [
        Reading { name: "connected", kind: Kind::Level("clients"), better: Better::Higher },
        Reading { name: "fullest", kind: Kind::Level("clients"), better: Better::Neither },
        Reading { name: "cut", kind: Kind::Count("clients"), better: Better::Lower },
        Reading { name: "away", kind: Kind::Span, better: Better::Lower },
    ];

    /// Returns the candidate changes for `gameday advise`.
    pub fn candidate_changes(&self) -> Vec<CandidateChange> {
        vec![CandidateChange::new("wait", r#"Uniform(low: "0s", high: "1min")"#, "spread reconnections over 1min")]
    }

    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.count == 0, "count", "must be at least 1");
        self.wait.validate().map_err(|error| error.under("wait"))
    }
}
