//! GitOps: a controller that pulls a service's desired state from Git, and reverts changes made in the cluster.
//!
//! Argo CD watches the cluster. It reverts the first change at once. If changes repeat, it backs off between syncs: 2
//! s, 6 s, 18 s and so on, up to 5 min. A new commit resets this backoff. Flux reverts changes only at its interval.
//! With either, applying a commit also reverts all other changes.
//!
//! Sources: Argo CD 3.5, `autoSync` and `selfHealRemainingBackoff` in controller/appcontroller.go; the Flux
//! documentation of `Kustomization.spec.interval`.
//!
//! Not modelled: the time that a sync takes, sync waves, hooks and windows, pruning, and outages of Git or the
//! controller.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use crate::ids::{FaultId, ReleaseId, ServiceId};
use crate::support::validation::refuse;

const BACKOFF_FIRST: SimDuration = SimDuration::from_secs(2);
const BACKOFF_FACTOR: u64 = 3;
const BACKOFF_MAX: SimDuration = SimDuration::from_secs(300);

/// A GitOps controller, such as Argo CD or Flux. It applies commits, and reverts manual changes to the service.
///
/// Limitations: a sync takes no time and never fails. Sync waves, hooks, windows, pruning and outages of Git are not
/// modelled. Each service is an application of its own, with its own backoff.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GitOps {
    /// When manual changes are reverted. Default: `Watch`.
    pub self_heal: SelfHeal,
    /// The interval at which Git is polled. Releases and committed actions wait for the next poll; 0s models a webhook.
    /// Default: 3min. Upstream: Argo CD `timeout.reconciliation` plus its jitter.
    pub poll: SimDuration,
    /// Whether the manifest in Git sets the replica count, which then also overrides an autoscaler. Default: true unless
    /// the service has an autoscaler. Upstream: Kubernetes `spec.replicas`.
    pub replicas: Option<bool>,
}

/// When a GitOps controller reverts changes that were made in the cluster.
///
/// Limitations: polls and `Every` happen at multiples of their interval, without jitter. Flux can restart its interval
/// after a commit, and then reverts a change later than here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum SelfHeal {
    /// At once, and with a backoff from 2s to 5min if changes repeat. Upstream: Argo CD `selfHeal: true`.
    Watch,
    /// At this interval. Upstream: Flux `Kustomization.spec.interval`.
    Every(SimDuration),
    /// Only when the next commit is applied. Upstream: Argo CD `selfHeal: false`.
    Never,
}

/// How an operator changes a service that a GitOps controller manages.
///
/// Limitations: a suspended controller never resumes. A committed `Set` with `lasts` is reverted without waiting for a
/// poll.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum ChangeRoute {
    /// Directly in the cluster, as with kubectl. The controller reverts the change.
    #[default]
    Direct,
    /// By a commit, which takes effect at the next poll.
    Commit,
    /// Directly, after suspending the controller for the rest of the run. Later commits are not applied.
    Suspend,
}

impl Default for GitOps {
    fn default() -> GitOps {
        GitOps { self_heal: SelfHeal::Watch, poll: SimDuration::from_secs(180), replicas: None }
    }
}

impl GitOps {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            matches!(self.self_heal, SelfHeal::Every(interval) if interval < SimDuration::from_secs(1)),
            "self_heal",
            "the interval must be at least 1s"
        );
        Ok(())
    }

    /// Returns the time of the controller's next Git poll, which applies any commit made at `now`.
    pub fn next_poll(&self, now: Time) -> Time {
        next_multiple(now, self.poll)
    }
}

/// The first multiple of `interval` after `now`, or `now` if the interval is zero.
fn next_multiple(now: Time, interval: SimDuration) -> Time {
    let passed = now.as_nanos().checked_rem(interval.as_nanos()).unwrap_or(0);
    now + SimDuration::from_nanos(interval.as_nanos() - passed)
}

/// The backoff between self-healing syncs. It holds the number of reverts since the current commit, and the time of the
/// last revert.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backoff {
    attempts: u32,
    last: Time,
}

impl Backoff {
    /// Returns when the controller will revert a manual cluster change made at `now`, or `None` if self-healing is off.
    pub fn due(&self, now: Time, self_heal: SelfHeal) -> Option<Time> {
        match (self_heal, self.attempts.checked_sub(1)) {
            (SelfHeal::Never, _) => None,
            (SelfHeal::Every(interval), _) => Some(next_multiple(now, interval)),
            (SelfHeal::Watch, None) => Some(now),
            (SelfHeal::Watch, Some(steps)) => {
                Some(now.max(self.last + (BACKOFF_FIRST * BACKOFF_FACTOR.pow(steps.min(5))).min(BACKOFF_MAX)))
            }
        }
    }

    pub fn record(&mut self, now: Time) {
        *self = Backoff { attempts: self.attempts.saturating_add(1), last: now };
    }
}

/// A change that a GitOps controller reverted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reverted {
    /// When the controller decided to revert the change.
    pub at: Time,
    /// The service that was changed.
    pub service: ServiceId,
    /// What differed from Git.
    pub drift: Drift,
    /// The release that the controller deployed to restore the version in Git, if the version had drifted.
    pub release: Option<ReleaseId>,
}

impl Reverted {
    pub fn new(at: Time, service: ServiceId, drift: Drift, release: Option<ReleaseId>) -> Reverted {
        Reverted { at, service, drift, release }
    }
}

/// A difference between the cluster and Git.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drift {
    /// The replica counts differ. The first is the count in the cluster, and the second is the count in Git.
    Replicas(u32, u32),
    /// The deployed version differs from the version in Git.
    Version,
    /// The service's settings differ from Git, because the `Set` action with this id changed them.
    Settings(FaultId),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + SimDuration::from_secs(seconds)
    }

    #[test]
    fn argo_cd_self_heal_delay_triples_from_2s_up_to_5min() {
        let mut backoff = Backoff::default();
        let mut now = at(100);
        let mut waits = Vec::new();
        for _ in 0..8 {
            let due = backoff.due(now, SelfHeal::Watch).unwrap();
            waits.push(due.since(now).as_secs_f64());
            now = due;
            backoff.record(now);
        }
        assert_eq!(waits, [0.0, 2.0, 6.0, 18.0, 54.0, 162.0, 300.0, 300.0]);
        assert_eq!(backoff.due(at(5_000), SelfHeal::Watch), Some(at(5_000)));
    }

    #[test]
    fn flux_reverts_drift_only_at_its_next_interval() {
        let every = SelfHeal::Every(SimDuration::from_secs(600));
        assert_eq!(
            [1, 599, 600].map(|now| Backoff::default().due(at(now), every)),
            [600, 600, 1_200].map(|due| Some(at(due)))
        );
        assert_eq!(Backoff::default().due(at(1), SelfHeal::Never), None);
    }
}
