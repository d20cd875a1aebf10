//! Schema of `unknowns`: the properties of the real system of which only a plausible range is known.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SimDuration;

/// A property of the real system of which only a range is known.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unknown {
    /// What varies, and how far.
    pub range: UnknownRange,
    /// Why the range is plausible. Default: no reason.
    #[serde(default)]
    pub basis: Option<String>,
    /// How to find the real value. An inconclusive run prints it. Default: no advice.
    #[serde(default)]
    pub measure: Option<String>,
}

impl Unknown {
    /// An unknown that gameday derives from a guess.
    pub fn new(range: UnknownRange, basis: String, measure: String) -> Unknown {
        Unknown { range, basis: Some(basis), measure: Some(measure) }
    }
}

/// What an unknown varies, and the ends of its range.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum UnknownRange {
    /// One setting of the composed scenario, as in `Setting(path: "services.web.pod.startup", best: "5s", worst: "2min")`.
    /// It is settled if `--set` or a command gives that setting a value.
    Setting {
        /// The path of the setting, as for `--set`.
        path: String,
        /// The most favourable value, as for `--set`.
        best: String,
        /// The least favourable value.
        worst: String,
    },
    /// The cores of one machine that all services share. It is settled once the scenario has `nodes`.
    HostCores {
        /// The fewest cores.
        low: u32,
        /// The most cores.
        high: u32,
    },
    /// A factor on the time of every `Work` and `Sleep` step.
    ServiceTime {
        /// The lowest factor.
        low: f64,
        /// The highest factor.
        high: f64,
    },
    /// A factor on the time of the `Work` steps of one service.
    CpuTime {
        /// The service.
        of: String,
        /// The lowest factor.
        low: f64,
        /// The highest factor.
        high: f64,
    },
    /// The fraction of the `Work` steps of some services that is CPU time. The others become `Sleep` steps.
    CpuShare {
        /// The services.
        of: Vec<String>,
        /// The lowest fraction.
        low: f64,
        /// The highest fraction, at most 1.
        high: f64,
    },
    /// The fraction of a service's own time that is really spent in the services that it calls.
    TimeIn {
        /// The services that it calls, directly or through each other. Each gets the whole fraction, since any of them
        /// could be the slow one.
        of: Vec<String>,
        /// The service that calls.
        from: String,
        /// The lowest fraction.
        low: f64,
        /// The highest fraction, at most 1.
        high: f64,
        /// Whether the caller's `Work` counts, and not only its `Sleep`. Default: false.
        #[serde(default)]
        takes_work: bool,
        /// The part of that time that is CPU time in the services that are called, from 0 to 1. Default: 0.
        #[serde(default)]
        cpu_share: f64,
    },
    /// The fraction of a service's own time for which a request holds a lock.
    LockShare {
        /// The service.
        of: String,
        /// The lowest fraction.
        low: f64,
        /// The highest fraction, at most 1.
        high: f64,
        /// The number of requests that can hold the lock together.
        holders: u32,
        /// Whether all replicas share one lock. Default: false.
        #[serde(default)]
        shared: bool,
    },
    /// A wait at the start of every request to some services, other than their probes.
    WaitTime {
        /// The services.
        of: Vec<String>,
        /// The shortest wait.
        low: SimDuration,
        /// The longest wait.
        high: SimDuration,
    },
    /// The number of times in a row that each step which calls a service is run. The calls share its service time.
    Calls {
        /// The service that is called.
        to: String,
        /// The fewest calls.
        low: u32,
        /// The most calls.
        high: u32,
    },
    /// The round trips that each request of a service adds to its calls of another, such as to open a connection or a
    /// transaction.
    RoundTrips {
        /// The service that calls.
        from: String,
        /// The service that is called.
        to: String,
        /// The fewest round trips.
        low: u32,
        /// The most round trips.
        high: u32,
    },
    /// The start-up time of some services, with a jitter of 10%.
    StartupTime {
        /// The services.
        of: Vec<String>,
        /// The shortest time.
        low: SimDuration,
        /// The longest time.
        high: SimDuration,
    },
    /// The memory that idle replicas of some services use, as a fraction of their limit.
    MemoryUse {
        /// The services.
        of: Vec<String>,
        /// The lowest fraction.
        low: f64,
        /// The highest fraction.
        high: f64,
    },
    /// The number of replicas that have each record of a `Database` with `Modulo` sharding. Any of them can serve it.
    Copies {
        /// The component. As it is written, it has one copy.
        of: String,
        /// The fewest copies.
        low: u32,
        /// The most copies.
        high: u32,
    },
}
