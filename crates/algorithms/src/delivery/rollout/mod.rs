//! Rollout strategies: how a service moves from one version to the next.
//!
//! A rollout is a state machine. Whenever pods change, and at the time that it requested, it receives a [`View`] of the
//! replica sets and their request metrics. It returns a [`Plan`]: the desired size of each set, the traffic split and
//! the phase of the release. The caller turns the differences into commands, and later views show their effect.
//!
//! ```text
//! stable ●●●●●●●●●○      the last known good version
//! canary ●○              the new version: "new" in a Deployment, "preview" in a blue-green deployment
//! older  ●               sets left by earlier releases that were superseded
//! ```
//!
//! The strategies follow Kubernetes Deployments (`sync`, `Rolling`, `Recreate`), Argo Rollouts (`Canary`, `BlueGreen`,
//! `analysis`) and Flagger (`Progressive`). `AbTest` uses textbook statistics, and `DeployScript` models a typical
//! hand-written script.
//!
//! Not modelled: manual gates, Argo Rollouts experiments, and webhooks.

mod ab_test;
pub mod analysis;
pub mod bandit;
mod blue_green;
pub mod canary;
mod deploy_script;
mod progress_deadline;
pub mod progressive;
mod recreate;
mod rolling;
pub mod sync;

pub use ab_test::AbTest;
use analysis::{Analysis, Check, Demand};
pub use blue_green::BlueGreen;
pub use canary::Canary;
pub use deploy_script::DeployScript;
use dyn_clone::DynClone;
pub use progressive::Progressive;
pub use recreate::Recreate;
pub use rolling::Rolling;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::Histogram;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use crate::outcome::Outcome;
use crate::support::labelled::labelled;

/// The state machine that drives one release from the stable version to the new one.
///
/// [`Settings::build`] creates one per release. It must be deterministic, and it must implement `Clone` so that the
/// simulation can be copied. To make an implementation available, register its settings as a [plug-in](crate::plugin).
pub trait RollOut: DynClone {
    /// Returns the desired state, given the observed state in `view` at simulated time `now`.
    ///
    /// Called whenever the service's pods change, and at the last plan's [`Plan::again`]. Each plan states the whole
    /// desired state, not a change. It takes effect through the control plane, possibly after a delay, so check later
    /// views before relying on it. The request metrics in `view` cover only the time since the previous call;
    /// accumulate them with [`Observed::merge`].
    fn look(&mut self, now: Time, view: &View<'_>) -> Plan;

    /// The latest measurement of the rollout's analyses, for root-cause analysis. The default is none.
    fn measurement(&self) -> Option<analysis::Measurement> {
        None
    }
}

dyn_clone::clone_trait_object!(RollOut);

/// The settings of a rollout strategy: validates them, describes the strategy, and builds its [`RollOut`].
pub trait Settings {
    /// Validates the settings and returns the first error as `"field: message"`. The default accepts all settings.
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::validation::from_check(self.check())
    }

    /// The time that a pod must be ready before it counts in [`SetView::available`].
    fn min_ready(&self) -> SimDuration;

    /// Whether a traffic router splits requests between the versions, following [`Plan::traffic`]. If false, requests
    /// are balanced over the ready pods of all versions. The default is true.
    fn routes(&self) -> bool {
        true
    }

    /// The maximum surge and the maximum number of unavailable pods, in that order, for the given desired replica
    /// count.
    ///
    /// The simulation's invariant checks verify that the surge is never exceeded. The default, `None`, means that the
    /// strategy promises no limits.
    fn bounds(&self, _replicas: u32) -> Option<(u32, u32)> {
        None
    }

    /// The traffic that each analysis needs. An analysis is included only if its traffic weight is known in advance.
    /// Scenario validation compares this traffic with the workloads. The default is no requirement.
    fn demands(&self) -> Vec<Demand> {
        Vec::new()
    }

    /// The candidate changes that `gameday advise` evaluates, with paths relative to these settings. The default is
    /// none.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// Creates the state machine for one release. The settings have already been validated.
    fn build(&self) -> Box<dyn RollOut>;
}

crate::plugin::open_strategies! {
    /// The rollout strategy: how a service moves from one version to the next.
    ///
    /// Limitations: there are no manual gates, manual promotions, indefinite pauses or paused Deployments. A service
    /// with several `groups` cannot have releases. While a rollout splits traffic, a pod counts as available only once
    /// its load balancer knows it, whereas Argo Rollouts counts ready pods.
    pub enum Rollout: Settings {
        /// Kubernetes rolling update: replaces pods gradually, within `max_surge` and `max_unavailable`.
        Rolling(Rolling),
        /// Kubernetes Recreate: stops all old pods, then starts new ones. Causes downtime, but versions never overlap.
        Recreate(Recreate),
        /// Blue-green deployment: starts and checks a second replica set, then switches all traffic at once.
        BlueGreen(BlueGreen),
        /// Argo Rollouts canary: shifts traffic in steps, with pauses and analyses, and aborts on failure.
        Canary(Canary),
        /// Flagger canary: shifts more traffic each interval while checks pass. Also supports A/B and mirroring.
        Progressive(Progressive),
        /// Deploy script: pulls, backs up, replaces all replicas at once, and rolls back if health checks fail.
        DeployScript(DeployScript),
        /// A/B test: both versions serve a percentage of the traffic until one is significantly better.
        AbTest(AbTest),
    }
}

impl Rollout {
    /// Returns the checks of every analysis in this rollout strategy.
    pub fn checks(&self) -> Vec<&Check> {
        let analyses: Vec<&Analysis> = match self {
            Rollout::Progressive(settings) => return settings.checks.iter().collect(),
            Rollout::AbTest(settings) => return settings.checks.iter().collect(),
            Rollout::Rolling(settings) => settings.analysis.iter().collect(),
            Rollout::BlueGreen(settings) => settings.before.iter().chain(&settings.after).collect(),
            Rollout::Canary(settings) => {
                let of_steps = settings.steps.iter().filter_map(|step| match step {
                    canary::Step::Analysis(analysis) => Some(analysis),
                    _ => None,
                });
                of_steps.chain(&settings.analysis).collect()
            }
            Rollout::Recreate(_) | Rollout::DeployScript(_) | Rollout::Custom(_) => Vec::new(),
        };
        analyses.into_iter().flat_map(|analysis| &analysis.checks).collect()
    }
}

impl Default for Rollout {
    fn default() -> Rollout {
        Rollout::Rolling(Rolling::default())
    }
}

/// Returns the safer rollout strategies that `gameday advise` tries as replacements.
fn safer_rollouts() -> Vec<CandidateChange> {
    let canary =
        r#"Canary(steps: [SetWeight(1), Analysis(checks: [ErrorRate(max: "2%")], interval: "30s", count: 2)])"#;
    // Also suggest larger canaries, because a 1% canary gets too few requests for its analysis unless traffic is high.
    let checks = r#"[ErrorRate(above_stable: "2%"), Latency(percentile: "50%", times_stable: 2.0)]"#;
    let larger = format!(r#"Canary(steps: [SetWeight(20), Analysis(checks: {checks}, interval: "20s", count: 2)])"#);
    let stepped = format!(
        r#"Progressive(interval: "20s", step_weights: [5, 10, 15, 20], progress_deadline: "1min", checks: {checks})"#
    );
    let analysis = r#"checks: [ErrorRate(above_stable: "2%")], interval: "1min", count: 2, min_requests: 5"#;
    let slow = format!("Canary(steps: [SetWeight(25), Analysis({analysis})])");
    vec![
        CandidateChange::new(
            "",
            "Rolling(max_surge: 1, max_unavailable: 0)",
            "use a rolling update with max_surge 1 and max_unavailable 0",
        ),
        CandidateChange::new("", canary, "use a 1% canary with automatic rollback"),
        CandidateChange::new("", stepped, "use a progressive canary that checks errors and latency"),
        CandidateChange::new("", larger, "use a 20% canary that checks errors and latency"),
        CandidateChange::new("", slow, "use a 25% canary that checks errors for two minutes"),
    ]
}

/// The pod counts of the replica set of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetView {
    /// The desired number of pods (`spec.replicas`).
    pub spec: u32,
    /// The number of pods that exist and are not terminating.
    pub pods: u32,
    /// The number of non-terminating pods that are ready.
    pub ready: u32,
    /// The number of pods that have been ready for at least [`Settings::min_ready`].
    pub available: u32,
    /// The number of terminating pods.
    pub ending: u32,
}

/// The request metrics of one version.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// The number of completed requests, whatever their outcome.
    pub requests: u64,
    /// The number of completed requests that failed.
    pub errors: u64,
    /// The number of completed requests that were retries of a failed attempt.
    pub retries: u64,
    /// The number of completed requests with an incorrect response, as reported by users or found by review.
    pub wrong: u64,
    /// The latencies of the requests with a correct response, in nanoseconds.
    pub latency: Histogram,
}

impl Observed {
    /// Records one completed request.
    pub fn record(&mut self, outcome: Outcome, latency: SimDuration) {
        self.requests += 1;
        match outcome {
            Outcome::Wrong => self.wrong += 1,
            _ if outcome.is_ok() => self.latency.record(latency.as_nanos()),
            _ => self.errors += 1,
        }
    }

    /// Adds the metrics of `other` to these.
    pub fn merge(&mut self, other: &Observed) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.retries += other.retries;
        self.wrong += other.wrong;
        self.latency.merge(&other.latency);
    }

    /// Resets all metrics to zero.
    pub fn clear(&mut self) {
        (self.requests, self.errors, self.retries, self.wrong) = (0, 0, 0, 0);
        self.latency.clear();
    }

    /// The fraction of requests that failed, from 0 to 1. `None` if there were no requests.
    pub fn error_rate(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.errors as f64 / self.requests as f64)
    }

    /// The fraction of responses that were correct, from 0 to 1, excluding failed requests. `None` if there were no
    /// responses.
    pub fn accuracy(&self) -> Option<f64> {
        let responses = self.requests - self.errors;
        (responses > 0).then(|| 1.0 - self.wrong as f64 / responses as f64)
    }
}

/// The observed state of a release, passed to [`RollOut::look`].
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The desired replica count of the service, set by the scenario or an autoscaler.
    pub replicas: u32,
    /// The desired replica count before its most recent change.
    pub replicas_before: u32,
    /// The replica set of the last known good version.
    pub stable: SetView,
    /// The replica set of the new version.
    pub canary: SetView,
    /// The replica sets left by earlier releases, newest first.
    pub older: &'a [SetView],
    /// The percentage of traffic that the router currently sends to the canary, from 0 to 100.
    pub weight: u32,
    /// The stable version's request metrics since the previous call of [`RollOut::look`].
    pub stable_seen: &'a Observed,
    /// The canary's request metrics since the previous call of [`RollOut::look`].
    pub canary_seen: &'a Observed,
}

/// The traffic split that a router applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The percentage of requests sent to the canary, from 0 to 100.
    pub canary: u32,
    /// Whether each request is also mirrored to the canary. The caller does not wait for the mirrored response.
    pub mirror: bool,
    /// The fraction of users who can reach the canary, in parts per million. If it is set, the `canary` percentage
    /// applies only to these users.
    pub users: Option<u32>,
}

impl Traffic {
    /// The percentage of all requests that the canary gets, assuming that all users send requests at the same rate.
    pub fn share(&self) -> u32 {
        self.users.map_or(self.canary, |users| (u64::from(self.canary) * u64::from(users)).div_ceil(1_000_000) as u32)
    }
}

labelled! {
    /// The phase of a release.
    #[derive(Default, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    pub enum Phase {
        /// Pods are starting or traffic is shifting.
        #[default]
        Progressing = "progressing",
        /// The rollout is in a timed pause.
        Paused = "paused",
        /// The rollout is waiting for the verdict of an analysis.
        Analysing = "analysing",
        /// An analysis was inconclusive or progress has stopped. The rollout needs manual intervention.
        Stalled = "stalled",
        /// The new version has been accepted and is taking over the traffic.
        Promoting = "promoting",
        /// The pods of the old version are being removed.
        Finalising = "finalising",
        /// The new version serves all traffic.
        Promoted = "promoted",
        /// The release is being rolled back.
        Aborting = "aborting",
        /// The rollback is complete, and the old version serves all traffic.
        RolledBack = "rolled_back",
    }
}

labelled! {
    /// The reason that a release was rolled back or stalled.
    pub enum Reason {
        /// The error rate of the new version exceeded a limit.
        ErrorRate = "error_rate",
        /// The latency of the new version exceeded a limit.
        Latency = "latency",
        /// A statistical test found the new version slower than the old one.
        Slower = "slower",
        /// There were too few requests for a verdict.
        Inconclusive = "inconclusive",
        /// The new version returned too many incorrect responses.
        Accuracy = "accuracy",
        /// The A/B test found no significant improvement.
        NoGain = "no_gain",
        /// Sample ratio mismatch: the new version served more or fewer requests than its allocation, so the test result
        /// is unreliable.
        SampleRatio = "sample_ratio",
        /// The progress deadline was exceeded.
        ProgressDeadline = "progress_deadline",
        /// Another release started before this one finished.
        Superseded = "superseded",
        /// A scripted check found the new version unhealthy.
        Script = "script",
    }
}

/// The desired state of a release, returned by [`RollOut::look`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The desired number of pods of the stable version.
    pub stable: u32,
    /// The desired number of pods of the new version.
    pub canary: u32,
    /// The desired number of pods of each older set, in the order of [`View::older`].
    pub older: Vec<u32>,
    /// The desired traffic split. `None` if there is no router, so that all ready pods get traffic.
    pub traffic: Option<Traffic>,
    /// The current phase of the release.
    pub phase: Phase,
    /// The reason for a rollback or a stall, if there is one.
    pub reason: Option<Reason>,
    /// The number of canary requests on which the verdict is based. Zero until there is a verdict.
    pub judged: u64,
    /// The time of the next call of [`RollOut::look`] if no pod changes before then. `None` sets no timer.
    pub again: Option<Time>,
    /// Whether the rollout has finished. From then on, the remaining version is only scaled to the desired replica
    /// count.
    pub done: bool,
}

/// Returns the earlier of two optional times.
pub fn earlier(first: Option<Time>, second: Option<Time>) -> Option<Time> {
    first.into_iter().chain(second).min()
}

#[cfg(test)]
mod tests;
