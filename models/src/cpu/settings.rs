//! The CPU settings of a pod.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Cores, SettingsError, SimDuration, Time};

/// Warm-up of a new process, such as JIT compilation in a JVM: requests need more CPU time at first.
///
/// Limitations: the slowdown falls with time, not with the number of requests. A real JIT compiler warms up more slowly
/// if slow start holds back its traffic.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProcessWarmUp {
    /// How many times as much CPU time a request needs when the process starts to listen. The factor falls linearly
    /// to 1.
    pub slowdown: f64,
    /// Time from when the process starts to listen until it runs at full speed.
    pub duration: SimDuration,
}

impl ProcessWarmUp {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if !(self.slowdown > 1.0 && self.slowdown <= 1_000.0) {
            let found = self.slowdown;
            return Err(SettingsError::at(
                "slowdown",
                format_args!("must be above 1 and at most 1,000, found {found}"),
            ));
        }
        match self.duration {
            SimDuration::ZERO => Err(SettingsError::at("duration", format_args!("must be greater than 0"))),
            _ => Ok(()),
        }
    }

    /// Returns the slowdown factor at `now` of a process that began listening at `started`, or `None` after its
    /// warm-up.
    pub(crate) fn factor(&self, started: Time, now: Time) -> Option<f64> {
        let left = 1.0 - now.since(started).as_secs_f64() / self.duration.as_secs_f64();
        (left > 0.0).then_some(1.0 + (self.slowdown - 1.0) * left)
    }
}

/// How the pods of a service use CPU.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CpuSettings {
    /// The CPU limit, which is enforced as a CFS quota.
    pub limit: Option<Cores>,
    /// The number of cores that a pod's requests share. A service with the `Sharing` queue discipline uses that
    /// discipline's `cores` instead.
    pub cores: Option<u32>,
    /// Whether each core runs an event loop, which completes one piece of work at a time. Without `cores`, there is one
    /// loop.
    pub event_loop: bool,
    /// The temporary slowdown of a process after each start.
    pub warm_up: Option<ProcessWarmUp>,
}
