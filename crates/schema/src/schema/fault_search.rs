//! Schema of `search`: limits on the faults that `gameday search` generates. `gameday run` ignores them.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SimDuration};

/// Limits on the faults that `gameday search` generates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Search {
    /// The fault types to try, such as "Crash", "Latency" and "Load" (a traffic surge). Default: every supported type
    /// that has a target in the scenario.
    pub faults: Vec<String>,
    /// The services and components to inject faults into, and the workloads whose traffic may surge. Default: all of
    /// them, plus availability zones, regions and the control plane.
    pub targets: Vec<String>,
    /// Maximum number of faults per run. Default: 3.
    pub at_most: u32,
    /// Time window for faults: the earliest injection, and the time by which all faults have ended. Default: from 10%
    /// to 75% of the measured period.
    pub between: Option<(SimDuration, SimDuration)>,
    /// Maximum duration of a fault. A drained node stays cordoned until the end of the run. Default: 2min.
    pub lasts: SimDuration,
    /// Maximum percentage of pods, responses, messages, cores or a memory limit that a fault affects. Default: 50%.
    pub share: Ratio,
    /// Maximum factor by which a fault slows down work. It also limits traffic surges, which multiply the traffic by at
    /// most `max(slowdown / 3, 2)`. Default: 10.
    pub slowdown: u32,
    /// Maximum network latency that a fault adds to a message. Default: 1s.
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
