//! The Recreate strategy of a Kubernetes Deployment: terminates all old pods, then starts the new ones.
//!
//! It suits applications that must never run two versions at once. The downtime is the slowest termination of an old
//! pod plus the startup of the first new one. As in Kubernetes, a missed progress deadline is only reported.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::progress_deadline::{Progress, forward};
use super::{Phase, Plan, Reason, RollOut, Settings, View, sync};

/// The Kubernetes Recreate strategy: all old pods terminate before the new ones start, which causes downtime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Recreate {
    /// The time that a pod must be ready before it counts as available. Default: 0s.
    /// Upstream: Kubernetes `spec.minReadySeconds`.
    pub min_ready: SimDuration,
    /// The time without progress after which the rollout is reported as stalled. Default: 10min.
    /// Upstream: Kubernetes `spec.progressDeadlineSeconds`.
    pub progress_deadline: SimDuration,
}

impl Default for Recreate {
    fn default() -> Recreate {
        Recreate { min_ready: SimDuration::ZERO, progress_deadline: SimDuration::from_secs(600) }
    }
}

impl Settings for Recreate {
    fn validate(&self) -> Result<(), SettingsError> {
        sync::check_deadline(self.progress_deadline, self.min_ready)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::safer_rollouts()
    }

    fn min_ready(&self) -> SimDuration {
        self.min_ready
    }

    fn routes(&self) -> bool {
        false
    }

    fn bounds(&self, replicas: u32) -> Option<(u32, u32)> {
        Some((0, replicas))
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(Recreating { settings: *self, progress: Progress::default() })
    }
}

/// The state of a running Recreate rollout.
#[derive(Clone)]
struct Recreating {
    settings: Recreate,
    progress: Progress,
}

impl RollOut for Recreating {
    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        let olds = || view.older.iter().chain([&view.stable]);
        let gone = olds().all(|set| set.pods + set.ending == 0);
        let canary = if gone { view.replicas } else { view.canary.spec };
        let status = forward(view);
        let complete = gone && status.is_complete(view.replicas);
        let deadline = self.settings.progress_deadline;
        let late = self.progress.is_late(now, status, deadline, complete);
        Plan {
            stable: 0,
            canary,
            older: vec![0; view.older.len()],
            phase: match (complete, late) {
                (true, _) => Phase::Promoted,
                (false, true) => Phase::Stalled,
                (false, false) => Phase::Progressing,
            },
            reason: late.then_some(Reason::ProgressDeadline),
            again: self.progress.expires(now, deadline).filter(|_| !complete),
            done: complete,
            ..Plan::default()
        }
    }
}
