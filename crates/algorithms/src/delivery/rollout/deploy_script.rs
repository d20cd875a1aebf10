//! A deploy script: pulls the image, takes a backup, replaces all replicas, and rolls back if health checks fail.
//!
//! Models the script that many teams run over SSH without a cluster: `docker compose pull`, a database dump, `up -d`,
//! and a health check loop. All replicas are replaced at once, which causes downtime. A version that starts
//! successfully passes, even if it fails requests later.
//!
//! The backup only takes time. Restoring from it is not modelled.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::{Phase, Plan, Reason, RollOut, Settings, View};
use crate::support::validation::refuse;

/// A deploy script that replaces all replicas at once, and restores the previous version if they do not become healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeployScript {
    /// The time to pull the new image. Default: 30s.
    pub pull: SimDuration,
    /// The time to take a backup, before any replica is replaced. The backup only takes time: nothing is restored from
    /// it. Default: 1min.
    pub backup: SimDuration,
    /// The maximum number of health checks. The script rolls back if none finds all replicas healthy. Default: 10.
    pub checks: u32,
    /// The time between health checks. Default: 20s.
    pub interval: SimDuration,
}

impl Default for DeployScript {
    fn default() -> DeployScript {
        let [pull, backup, interval] = [30, 60, 20].map(SimDuration::from_secs);
        DeployScript { pull, backup, checks: 10, interval }
    }
}

impl Settings for DeployScript {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.checks == 0, "checks", "must be at least 1");
        refuse!(self.interval == SimDuration::ZERO, "interval", "must be greater than 0s");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        super::safer_rollouts()
    }

    fn min_ready(&self) -> SimDuration {
        SimDuration::ZERO
    }

    fn routes(&self) -> bool {
        false
    }

    fn bounds(&self, replicas: u32) -> Option<(u32, u32)> {
        Some((0, replicas))
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(Running { settings: *self, replaces_at: None, checked: 0, healthy: false })
    }
}

/// The state of a running deploy script.
#[derive(Clone)]
struct Running {
    settings: DeployScript,
    /// The time at which the script stops the old replicas.
    replaces_at: Option<Time>,
    checked: u32,
    healthy: bool,
}

impl RollOut for Running {
    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        let DeployScript { pull, backup, checks, interval } = self.settings;
        let replaces_at = *self.replaces_at.get_or_insert(now + pull + backup);
        let older: Vec<u32> = view.older.iter().map(|set| set.spec).collect();
        if now < replaces_at {
            return Plan { stable: view.replicas, older, again: Some(replaces_at), ..Plan::default() };
        }
        let next = |checked: u32| replaces_at + interval * u64::from(checked + 1);
        while !self.healthy && self.checked < checks && now >= next(self.checked) {
            self.checked += 1;
            self.healthy = view.canary.available >= view.replicas;
        }
        let rolls_back = !self.healthy && self.checked == checks;
        let (new, old) = if rolls_back { (&view.stable, &view.canary) } else { (&view.canary, &view.stable) };
        // The new containers need the old containers' ports, so they start only after the old ones have stopped.
        let is_free = view.older.iter().chain([old]).all(|set| set.pods + set.ending == 0);
        let size = if is_free { view.replicas } else { new.spec };
        let done = is_free && if rolls_back { new.available >= view.replicas } else { self.healthy };
        let (stable, canary) = if rolls_back { (size, 0) } else { (0, size) };
        Plan {
            stable,
            canary,
            older: vec![0; older.len()],
            phase: match (rolls_back, done) {
                (false, false) => Phase::Progressing,
                (false, true) => Phase::Promoted,
                (true, false) => Phase::Aborting,
                (true, true) => Phase::RolledBack,
            },
            reason: rolls_back.then_some(Reason::ProgressDeadline),
            again: (!self.healthy && !rolls_back).then(|| next(self.checked)),
            done,
            ..Plan::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::rollout::{Observed, SetView};

    /// Runs the script in ten-second steps and returns its changes of state. Replicas take one step to stop or start,
    /// and new ones become ready only if `healthy`.
    fn transcript(healthy: bool) -> Vec<String> {
        let mut script = DeployScript { checks: 3, ..DeployScript::default() }.build();
        let mut stable = 2;
        let mut canary = 0;
        let seen = Observed::default();
        let mut lines = Vec::new();
        for second in (0..400).step_by(10) {
            let set = |pods: u32, ready: bool| {
                let available = if ready { pods } else { 0 };
                SetView { spec: pods, pods, ready: available, available, ending: 0 }
            };
            let view = View {
                replicas: 2,
                replicas_before: 2,
                stable: set(stable, true),
                canary: set(canary, healthy),
                older: &[],
                weight: 0,
                stable_seen: &seen,
                canary_seen: &seen,
            };
            let plan = script.look(Time::ZERO + SimDuration::from_secs(second), &view);
            (stable, canary) = (plan.stable, plan.canary);
            let line = format!("{stable} old, {canary} new, {}", plan.phase.label());
            if lines.last().is_none_or(|last: &String| !last.ends_with(&line)) {
                lines.push(format!("{second} s: {line}"));
            }
            if plan.done {
                break;
            }
        }
        lines
    }

    #[test]
    fn script_replaces_all_replicas_and_rolls_back_if_they_stay_unhealthy() {
        assert_eq!(
            transcript(true),
            [
                "0 s: 2 old, 0 new, progressing",
                "90 s: 0 old, 0 new, progressing",
                "100 s: 0 old, 2 new, progressing",
                "110 s: 0 old, 2 new, promoted",
            ]
            .map(str::to_owned)
        );
        assert_eq!(
            transcript(false)[2..],
            [
                "100 s: 0 old, 2 new, progressing",
                "150 s: 0 old, 0 new, aborting",
                "160 s: 2 old, 0 new, aborting",
                "170 s: 2 old, 0 new, rolled_back",
            ]
            .map(str::to_owned)
        );
    }
}
