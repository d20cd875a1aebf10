//! Canary: traffic in steps, with pauses and analyses in between, as Argo Rollouts does it.
//!
//! Weight, pods, traffic: a step that sets a weight first brings the canary to the size that it needs, and
//! only when those pods are available moves the traffic. An analysis that fails aborts: all traffic goes
//! back at once, or step by step where the stable set has shrunk meanwhile.
//!
//! Source: argoproj/argo-rollouts, rollout/{canary,trafficrouting}.go. Left out: pauses without end,
//! experiments, header routes; an inconclusive analysis waits for a person who never comes.

pub mod counts;
mod stepping;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, forward_check};
use stepping::Stepping;

use super::analysis::{Analysis, Demand};
use super::{RollOut, Settings, sync};
use crate::kubernetes::amount::Amount;
use crate::support::refuse::refuse;

/// All of the traffic.
pub const WEIGHT_MAX: u32 = 100;

/// A release in steps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Canary {
    /// What is done, one after the other; at the end the new version gets everything. Default nothing.
    pub steps: Vec<Step>,
    /// Whether a router divides the traffic; if not, the numbers of pods do. Default true.
    pub router: bool,
    /// Without a router, pods above the wanted number; percentages round up. Default 25%.
    pub max_surge: Amount,
    /// Without a router, pods missing below it; percentages round down. Default 25%.
    pub max_unavailable: Amount,
    /// With a router, whether the stable set shrinks as the canary gets its traffic. Default false.
    pub dynamic_stable_scale: bool,
    /// With a router, the fewest pods of a set that is not empty. Default 1.
    pub min_pods: u32,
    /// How long a pod must be ready to count. Default 0s.
    pub min_ready: SimDuration,
    /// What is looked at all the time. Default nothing.
    pub analysis: Option<Analysis>,
    /// With a router, how long the old set stays after the promotion. Default 30s.
    pub scale_down_delay: SimDuration,
    /// With a router, how long the new set stays after an abort; 0s for ever. Default 30s.
    pub abort_scale_down_delay: SimDuration,
    /// Without progress for longer than this it has failed. Default 10min.
    pub progress_deadline: SimDuration,
    /// Whether it is aborted then, rather than left as it is. Default false.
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

/// A step of a canary.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// The new version gets so many percent of the traffic.
    SetWeight(u32),
    /// Nothing changes for so long.
    Pause(SimDuration),
    /// An analysis has to succeed.
    Analysis(Analysis),
    /// The new version gets so many pods, whatever its traffic; only with a router.
    SetCanaryScale(CanaryScale),
}

/// How large the canary is, apart from its traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum CanaryScale {
    /// So many pods.
    Replicas(u32),
    /// As many as so many percent of the traffic would need.
    Weight(u32),
    /// As many as its traffic needs, again.
    MatchTraffic,
}

impl Settings for Canary {
    fn validate(&self) -> Result<(), SettingsError> {
        for (index, step) in self.steps.iter().enumerate() {
            let wrong = |text: String| Err(SettingsError::at("steps", format_args!("step {}: {text}", index + 1)));
            match step {
                Step::SetWeight(weight) | Step::SetCanaryScale(CanaryScale::Weight(weight)) if *weight > WEIGHT_MAX => {
                    return wrong(format!("{weight} is more than all of the traffic, {WEIGHT_MAX}"));
                }
                Step::SetCanaryScale(_) if !self.router => {
                    return wrong("without a router the number of pods is the traffic".to_owned());
                }
                Step::Analysis(Analysis { count: None, consecutive_success_limit: None, .. }) => {
                    return wrong("an analysis without `count` never ends".to_owned());
                }
                Step::Analysis(analysis) => Analysis::check_in(&format!("steps[{index}]"), Some(analysis))?,
                _ => {}
            }
        }
        refuse!(self.dynamic_stable_scale && !self.router, "dynamic_stable_scale", "it needs a router");
        match self.router {
            false => sync::check_bounds(self.max_surge, self.max_unavailable)?,
            true => self.check_unbounded()?,
        }
        sync::check_deadline(self.progress_deadline, self.min_ready)?;
        Analysis::check_in("analysis", self.analysis.as_ref())
    }

    forward_check!();

    fn min_ready(&self) -> SimDuration {
        self.min_ready
    }

    fn routes(&self) -> bool {
        self.router
    }

    fn bounds(&self, replicas: u32) -> Option<(u32, u32)> {
        (!self.router).then(|| sync::fenceposts(self.max_surge, self.max_unavailable, replicas))
    }

    /// Those of the analyses that are steps, each at the weight that was set last; and of the one in the background, if
    /// its first interval passes at the first weight.
    fn demands(&self) -> Vec<Demand> {
        if !self.router {
            return Vec::new();
        }
        let (mut demands, mut weight, mut paused) = (Vec::new(), 0, SimDuration::ZERO);
        let mut background = self.analysis.as_ref();
        for (index, step) in self.steps.iter().enumerate() {
            match step {
                Step::SetWeight(next) => {
                    background = background.filter(|_| weight == 0);
                    weight = *next;
                }
                Step::Pause(span) if weight > 0 => paused += *span,
                Step::Analysis(analysis) => demands.extend(Demand::of(&format!("steps[{index}]"), weight, analysis)),
                Step::Pause(_) | Step::SetCanaryScale(_) => {}
            }
            if let Some(analysis) = background.filter(|analysis| paused >= analysis.interval) {
                demands.extend(Demand::of("analysis", weight, analysis));
                background = None;
            }
        }
        demands
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(Stepping::new(self))
    }
}

impl Canary {
    /// With a router there are as many pods as the traffic needs, whatever the bounds.
    fn check_unbounded(&self) -> Result<(), SettingsError> {
        let default = Canary::default();
        let name = match self {
            _ if self.max_surge != default.max_surge => "max_surge",
            _ if self.max_unavailable != default.max_unavailable => "max_unavailable",
            _ => return Ok(()),
        };
        Err(SettingsError::at(name, format_args!("with a router it bounds nothing; remove it, or add `router: false`")))
    }

    fn weights(&self) -> Vec<u32> {
        let weight = |step: &Step| if let Step::SetWeight(weight) = step { Some(*weight) } else { None };
        self.steps.iter().filter_map(weight).collect()
    }
}
