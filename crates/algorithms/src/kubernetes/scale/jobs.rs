//! The pods of Jobs: one for each run that has not finished.
//!
//! A run is a request to the service, whose proxy holds it until a pod is free. A CronJob is therefore a workload with
//! even arrivals, and `backoffLimit` is its `Retry` policy.
//!
//! Not modelled: `activeDeadlineSeconds`, and a new pod for every run. A pod that finishes takes over a run whose own pod
//! has not started yet.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::constraint::{Constraint, Rule};
use super::{Bounds, Decision, Limits, Need, Reading, Reason, Scale, ScaleContext, Settings, Signal};

/// The time in which the Job controller notices a new or a finished run.
const PERIOD: SimDuration = SimDuration::from_secs(1);

/// Kubernetes Jobs: starts a pod for each request, and removes it when the request ends. Requires `proxy: (maxconn: 1)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Jobs {
    /// The most pods at a time. Further runs wait. Default: 500. Upstream: 1 for `concurrencyPolicy: Forbid`.
    pub max: u32,
}

impl Default for Jobs {
    fn default() -> Jobs {
        Jobs { max: 500 }
    }
}

impl Settings for Jobs {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: 0, max: self.max }.validate()
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: 0, max: self.max, period: ("max", PERIOD) })
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        vec![(String::new(), Need::Signal(Signal::Waiting(String::new())))]
    }

    fn levers(&self) -> Vec<CandidateChange> {
        Vec::from_iter((self.max > 1).then(|| CandidateChange::new("max", 1, "forbid concurrent runs")))
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        Box::new(*self)
    }
}

impl Scale for Jobs {
    fn decide(&mut self, _: Time, reading: &Reading<'_>) -> Decision {
        let runs = reading.signals.first().copied().flatten().map(|runs| (runs / 1_000) as u32);
        match runs.unwrap_or(reading.desired) {
            runs if runs > self.max => Decision::new(self.max, Reason::TooManyReplicas),
            runs => Decision::new(runs, Reason::DesiredWithinRange),
        }
    }

    /// Each run gets its pod at once, so only `max` can leave one without a pod.
    fn constraint(&self) -> Option<Constraint> {
        Some(Rule::Maximum.of("max"))
    }

    fn period(&self) -> SimDuration {
        PERIOD
    }

    fn looks_at_pods(&self) -> bool {
        false
    }

    fn keeps_busy_pods(&self) -> bool {
        true
    }
}
