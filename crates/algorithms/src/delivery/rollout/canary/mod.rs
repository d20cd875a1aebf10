//! Canary release: shifts traffic in steps, with pauses and analyses between them. Models Argo Rollouts.
//!
//! A step that sets a weight first scales the canary, and shifts traffic only once those pods are available. A failed
//! analysis aborts the release. Traffic then returns to the stable version at once, or in steps if the stable set has
//! been scaled down.
//!
//! Source: argoproj/argo-rollouts, rollout/{canary,trafficrouting}.go. Not modelled: indefinite pauses, experiments and
//! header-based routing. An inconclusive analysis waits for manual intervention, which never happens.

pub mod counts;
mod state_machine;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};
use state_machine::CanaryRollout;

use super::analysis::{Analysis, Demand};
use super::{RollOut, Settings, sync};
use crate::kubernetes::amount::Amount;
use crate::support::validation::refuse;

/// The maximum traffic weight, which means 100% of the traffic.
pub const WEIGHT_MAX: u32 = 100;
/// The maximum number of canary pods, which is the same as the limit for a service.
const REPLICAS_MAX: u32 = 100_000;

/// A canary release, modelled on Argo Rollouts: traffic shifts to the new version in steps.
///
/// Limitations: Argo Rollouts' experiments and header-based routing are not modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Canary {
    /// The steps, in order. After the last one, the new version gets all traffic. Default: none.
    /// Upstream: Argo Rollouts `spec.strategy.canary.steps`.
    pub steps: Vec<Step>,
    /// Whether a traffic router splits requests by weight. If false, they split by the number of ready pods.
    /// Default: true. Upstream: Argo Rollouts `spec.strategy.canary.trafficRouting`.
    pub router: bool,
    /// The maximum number of pods above the desired count. Percentages round up. Applies only without a router.
    /// Default: 25%. Upstream: Argo Rollouts `spec.strategy.canary.maxSurge`.
    pub max_surge: Amount,
    /// The maximum number of unavailable pods. Percentages round down. Applies only without a router. Default: 25%.
    /// Upstream: Argo Rollouts `spec.strategy.canary.maxUnavailable`.
    pub max_unavailable: Amount,
    /// Whether the stable set scales down as traffic shifts to the canary. Requires a router. Default: false.
    /// Upstream: Argo Rollouts `spec.strategy.canary.dynamicStableScale`.
    pub dynamic_stable_scale: bool,
    /// The minimum number of pods in a non-empty replica set. Applies only with a router. Default: 1.
    /// Upstream: Argo Rollouts `spec.strategy.canary.minPodsPerReplicaSet`.
    pub min_pods: u32,
    /// The time that a pod must be ready before it counts as available. Default: 0s.
    /// Upstream: Argo Rollouts `spec.minReadySeconds`.
    pub min_ready: SimDuration,
    /// A background analysis that runs during all steps. Default: none.
    /// Upstream: Argo Rollouts `spec.strategy.canary.analysis`.
    pub analysis: Option<Analysis>,
    /// The time that the old pods stay after promotion. Applies only with a router. Default: 30s.
    /// Upstream: Argo Rollouts `spec.strategy.canary.scaleDownDelaySeconds`.
    pub scale_down_delay: SimDuration,
    /// The time that the new pods stay after an abort, or 0s to keep them. Applies only with a router. Default: 30s.
    /// Upstream: Argo Rollouts `spec.strategy.canary.abortScaleDownDelaySeconds`.
    pub abort_scale_down_delay: SimDuration,
    /// The time without progress after which the rollout counts as failed. Default: 10min.
    /// Upstream: Argo Rollouts `spec.progressDeadlineSeconds`.
    pub progress_deadline: SimDuration,
    /// Whether a missed progress deadline aborts the rollout instead of leaving it stalled. Default: false.
    /// Upstream: Argo Rollouts `spec.progressDeadlineAbort`.
    pub progress_deadline_abort: bool,
}

impl Default for Canary {
    fn default() -> Canary {
        Canary {
            steps: Vec::new(),
            router: true,
            max_surge: Amount::Percent(25),
            max_unavailable: Amount::Percent(25),
            dynamic_stable_scale: false,
            min_pods: 1,
            min_ready: SimDuration::ZERO,
            analysis: None,
            scale_down_delay: SimDuration::from_secs(30),
            abort_scale_down_delay: SimDuration::from_secs(30),
            progress_deadline: SimDuration::from_secs(600),
            progress_deadline_abort: false,
        }
    }
}

/// A step of a canary release.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// Sends this percentage of the traffic (0 to 100) to the new version. Upstream: Argo Rollouts `setWeight`.
    SetWeight(u32),
    /// Pauses the rollout for this duration. Upstream: Argo Rollouts `pause.duration`.
    Pause(SimDuration),
    /// Runs an analysis, which must succeed for the rollout to continue. Upstream: Argo Rollouts `analysis`.
    Analysis(Analysis),
    /// Scales the canary independently of its traffic weight. Requires a router.
    /// Upstream: Argo Rollouts `setCanaryScale`.
    SetCanaryScale(CanaryScale),
}

/// The size of the canary, set independently of its traffic weight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum CanaryScale {
    /// A fixed number of pods. Upstream: Argo Rollouts `setCanaryScale.replicas`.
    Replicas(u32),
    /// The number of pods needed for this percentage of the traffic (0 to 100).
    /// Upstream: Argo Rollouts `setCanaryScale.weight`.
    Weight(u32),
    /// Returns to scaling the canary with its traffic weight.
    /// Upstream: Argo Rollouts `setCanaryScale.matchTrafficWeight`.
    MatchTraffic,
}

impl Settings for Canary {
    fn validate(&self) -> Result<(), SettingsError> {
        for (index, step) in self.steps.iter().enumerate() {
            let step_error = |text: String| Err(SettingsError::at("steps", format_args!("step {}: {text}", index + 1)));
            match step {
                Step::SetWeight(weight) | Step::SetCanaryScale(CanaryScale::Weight(weight)) if *weight > WEIGHT_MAX => {
                    return step_error(format!("the weight must be at most {WEIGHT_MAX}, found {weight}"));
                }
                Step::SetCanaryScale(CanaryScale::Replicas(count)) if *count > REPLICAS_MAX => {
                    return step_error(format!("too many replicas: the limit is {REPLICAS_MAX}, found {count}"));
                }
                Step::SetCanaryScale(_) if !self.router => {
                    return step_error("`SetCanaryScale` requires `router: true`".to_owned());
                }
                Step::Analysis(Analysis { count: None, consecutive_success_limit: None, .. }) => {
                    return step_error(
                        "the analysis never ends; set `count` or `consecutive_success_limit`".to_owned(),
                    );
                }
                Step::Analysis(analysis) => Analysis::check_in(&format!("steps[{index}]"), Some(analysis))?,
                _ => {}
            }
        }
        refuse!(self.dynamic_stable_scale && !self.router, "dynamic_stable_scale", "requires `router: true`");
        match self.router {
            false => sync::check_bounds(self.max_surge, self.max_unavailable)?,
            true => self.check_unbounded()?,
        }
        sync::check_deadline(self.progress_deadline, self.min_ready)?;
        Analysis::check_in("analysis", self.analysis.as_ref())
    }

    fn min_ready(&self) -> SimDuration {
        self.min_ready
    }

    fn routes(&self) -> bool {
        self.router
    }

    fn bounds(&self, replicas: u32) -> Option<(u32, u32)> {
        (!self.router).then(|| sync::fenceposts(self.max_surge, self.max_unavailable, replicas))
    }

    /// Returns the minimum traffic that each analysis step needs, given the canary's weight at that step. The
    /// background analysis is included only if its first measurement happens before the second weight change.
    fn demands(&self) -> Vec<Demand> {
        if !self.router {
            return Vec::new();
        }
        let mut demands = Vec::new();
        let mut weight = 0;
        let mut paused = SimDuration::ZERO;
        let mut background = self.analysis.as_ref();
        for (index, step) in self.steps.iter().enumerate() {
            match step {
                Step::SetWeight(next) => {
                    background = background.filter(|_| weight == 0);
                    weight = *next;
                }
                Step::Pause(span) if weight > 0 => paused += *span,
                Step::Analysis(analysis) => {
                    demands.extend(Demand::for_analysis(&format!("steps[{index}]"), weight, analysis))
                }
                Step::Pause(_) | Step::SetCanaryScale(_) => {}
            }
            if let Some(analysis) = background.filter(|analysis| paused >= analysis.interval) {
                demands.extend(Demand::for_analysis("analysis", weight, analysis));
                background = None;
            }
        }
        demands
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(CanaryRollout::new(self))
    }
}

impl Canary {
    /// Returns an error if `max_surge` or `max_unavailable` differs from its default. Neither has any effect with a
    /// router, because the pod counts then follow the traffic weights.
    fn check_unbounded(&self) -> Result<(), SettingsError> {
        let default = Canary::default();
        let name = match self {
            _ if self.max_surge != default.max_surge => "max_surge",
            _ if self.max_unavailable != default.max_unavailable => "max_unavailable",
            _ => return Ok(()),
        };
        Err(SettingsError::at(name, format_args!("has no effect with a router; remove it, or set `router: false`")))
    }

    fn weights(&self) -> Vec<u32> {
        let weight = |step: &Step| if let Step::SetWeight(weight) = step { Some(*weight) } else { None };
        self.steps.iter().filter_map(weight).collect()
    }
}
