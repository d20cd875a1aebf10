//! What a scenario file may say of `gameday search`: the bounds within which faults are drawn. A run does nothing with them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SimDuration};

/// What a search may do to the system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Search {
    /// The kinds of faults, such as "Crash" and "Latency". Default all that a search knows and that find something to hit.
    pub faults: Vec<String>,
    /// The services and components that may be hit. Default all, and zones, regions and the control plane.
    pub targets: Vec<String>,
    /// How many faults a run has at most. Default 3.
    pub at_most: u32,
    /// From when faults strike, and when all are over. Default from a tenth to three quarters of what is measured.
    pub between: Option<(SimDuration, SimDuration)>,
    /// How long a fault lasts at most. Default 2min.
    pub lasts: SimDuration,
    /// The largest share that a fault takes: of pods, answers, messages or cores. Default 50%.
    pub share: Ratio,
    /// How many times as long work takes at most. Default 10.
    pub slowdown: u32,
    /// The most that is added to a message's time. Default 1s.
    pub delay: SimDuration,
}

impl Default for Search {
    fn default() -> Search {
        Search {
            faults: Vec::new(),
            targets: Vec::new(),
            at_most: 3,
            between: None,
            lasts: SimDuration::from_secs(120),
            share: "50%".parse().expect("this is a share"),
            slowdown: 10,
            delay: SimDuration::from_secs(1),
        }
    }
}
