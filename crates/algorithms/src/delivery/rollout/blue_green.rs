//! Blue-green deployment: starts a complete second replica set, then switches all traffic at once.
//!
//! Before the switch, the rollout waits for the new set and can test it with mirrored requests. Afterwards the old set
//! stays at its original size for a while, so a rollback is as fast as the switch. This needs twice the pods, and a
//! defect that appears only under load affects all traffic.
//!
//! Source: argoproj/argo-rollouts, rollout/bluegreen.go. Not modelled: manual promotion.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::analysis::{Analysis, Demand, Measurement, Run, Verdict};
use super::canary::WEIGHT_MAX;
use super::progress_deadline::{Progress, forward};
use super::{Phase, Plan, Reason, RollOut, Settings, Traffic, View, sync};
use crate::support::validation::refuse;

/// A blue-green deployment, modelled on Argo Rollouts: all traffic switches to a second replica set at once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BlueGreen {
    /// The number of pods of the new version until the pre-promotion analysis has passed. Default: the desired replica
    /// count. Upstream: Argo Rollouts `spec.strategy.blueGreen.previewReplicaCount`.
    pub preview_replicas: Option<u32>,
    /// The time that a pod must be ready before it counts as available. Default: 0s.
    /// Upstream: Argo Rollouts `spec.minReadySeconds`.
    pub min_ready: SimDuration,
    /// Whether requests are mirrored to the new version during the `before` analysis. Default: false.
    pub mirror: bool,
    /// The pre-promotion analysis, which must pass before the switch. Requires `mirror`, because the new version gets
    /// no requests otherwise. Default: none. Upstream: Argo Rollouts `spec.strategy.blueGreen.prePromotionAnalysis`.
    pub before: Option<Analysis>,
    /// The delay before the switch, once the new version is fully available and has passed `before`. Default: 0s.
    /// Upstream: Argo Rollouts `spec.strategy.blueGreen.autoPromotionSeconds`.
    pub auto_promotion: SimDuration,
    /// The post-promotion analysis, which must pass after the switch. The old pods stay while it runs. Default: none.
    /// Upstream: Argo Rollouts `spec.strategy.blueGreen.postPromotionAnalysis`.
    pub after: Option<Analysis>,
    /// The time that the old pods stay after promotion. Default: 30s.
    /// Upstream: Argo Rollouts `spec.strategy.blueGreen.scaleDownDelaySeconds`.
    pub scale_down_delay: SimDuration,
    /// The time that the new pods stay after an abort. Default: 30s.
    /// Upstream: Argo Rollouts `spec.strategy.blueGreen.abortScaleDownDelaySeconds`.
    pub abort_scale_down_delay: SimDuration,
    /// The time without progress after which the rollout counts as failed. Default: 10min.
    /// Upstream: Argo Rollouts `spec.progressDeadlineSeconds`.
    pub progress_deadline: SimDuration,
    /// Whether a missed progress deadline aborts the rollout instead of leaving it stalled. Default: false.
    /// Upstream: Argo Rollouts `spec.progressDeadlineAbort`.
    pub progress_deadline_abort: bool,
}

impl Default for BlueGreen {
    fn default() -> BlueGreen {
        BlueGreen {
            preview_replicas: None,
            min_ready: SimDuration::ZERO,
            mirror: false,
            before: None,
            auto_promotion: SimDuration::ZERO,
            after: None,
            scale_down_delay: SimDuration::from_secs(30),
            abort_scale_down_delay: SimDuration::from_secs(30),
            progress_deadline: SimDuration::from_secs(600),
            progress_deadline_abort: false,
        }
    }
}

impl Settings for BlueGreen {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.preview_replicas == Some(0), "preview_replicas", "must be at least 1");
        refuse!(
            self.mirror && self.before.is_none(),
            "mirror",
            "requires a `before` analysis, because requests are mirrored only while it runs"
        );
        refuse!(
            self.before.is_some() && !self.mirror,
            "before",
            "requires `mirror: true`, because the new version gets no requests before the switch"
        );
        sync::check_deadline(self.progress_deadline, self.min_ready)?;
        for (place, analysis) in [("before", &self.before), ("after", &self.after)] {
            if matches!(analysis, Some(Analysis { count: None, consecutive_success_limit: None, .. })) {
                return Err(SettingsError::at(
                    place,
                    format_args!("the analysis never ends; set `count` or `consecutive_success_limit`"),
                ));
            }
            Analysis::check_in(place, analysis.as_ref())?;
        }
        Ok(())
    }

    fn min_ready(&self) -> SimDuration {
        self.min_ready
    }

    fn demands(&self) -> Vec<Demand> {
        let analyses = [("before", &self.before), ("after", &self.after)];
        analyses
            .into_iter()
            .filter_map(|(place, analysis)| Demand::for_analysis(place, WEIGHT_MAX, analysis.as_ref()?))
            .collect()
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(BlueGreenRollout {
            settings: self.clone(),
            stage: Stage::Preview,
            progress: Progress::default(),
            judged: 0,
            measurement: None,
        })
    }
}

/// The stage of a blue-green deployment.
#[derive(Clone)]
enum Stage {
    /// The preview pods of the new version are starting.
    Preview,
    /// The pre-promotion analysis is running on mirrored requests.
    Before(Run),
    /// The new set is scaling up to its full size. Holds the time at which it became fully available.
    Ready(Option<Time>),
    /// Traffic has switched, and the post-promotion analysis is running.
    After(Run),
    /// The new version was promoted at this time.
    Promoted(Time),
    /// The rollout was aborted at this time, for this reason.
    Aborted(Time, Reason),
    /// An analysis was inconclusive. The flag is whether traffic has already switched.
    Stalled(bool),
}

/// The state of a running blue-green deployment.
#[derive(Clone)]
struct BlueGreenRollout {
    settings: BlueGreen,
    stage: Stage,
    progress: Progress,
    judged: u64,
    measurement: Option<Measurement>,
}

impl RollOut for BlueGreenRollout {
    fn measurement(&self) -> Option<Measurement> {
        self.measurement
    }

    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        let late = self.is_late(now, view);
        if late && self.settings.progress_deadline_abort {
            self.stage = Stage::Aborted(now, Reason::ProgressDeadline);
        }
        while self.advance(now, view) {}
        let all = view.replicas;
        let preview = self.settings.preview_replicas.unwrap_or(all).min(all);
        let mut plan =
            Plan { stable: all, canary: all, older: vec![0; view.older.len()], judged: self.judged, ..Plan::default() };
        let mut traffic = Traffic::default();
        match &self.stage {
            Stage::Preview => {
                plan.canary = preview;
                plan.phase = if late { Phase::Stalled } else { Phase::Progressing };
            }
            Stage::Before(run) => {
                (plan.canary, traffic.mirror) = (preview, self.settings.mirror);
                (plan.phase, plan.again) = (Phase::Analysing, run.next());
            }
            Stage::Ready(since) => {
                plan.again = since.map(|since| since + self.settings.auto_promotion);
                plan.phase = match since {
                    Some(_) => Phase::Paused,
                    None if late => Phase::Stalled,
                    None => Phase::Progressing,
                };
            }
            Stage::After(run) => {
                traffic.canary = WEIGHT_MAX;
                (plan.phase, plan.again) = (Phase::Promoting, run.next());
            }
            Stage::Promoted(since) => {
                traffic.canary = WEIGHT_MAX;
                self.retire_stable(now, *since + self.settings.scale_down_delay, view, &mut plan);
            }
            Stage::Aborted(since, reason) => {
                plan.reason = Some(*reason);
                self.retire_canary(now, *since + self.settings.abort_scale_down_delay, view, &mut plan);
            }
            Stage::Stalled(switched) => {
                traffic.canary = if *switched { WEIGHT_MAX } else { 0 };
                (plan.phase, plan.reason) = (Phase::Stalled, Some(Reason::Inconclusive));
            }
        }
        if late && plan.phase == Phase::Stalled {
            plan.reason = plan.reason.or(Some(Reason::ProgressDeadline));
        } else if let Stage::Preview | Stage::Ready(None) = self.stage {
            plan.again = self.progress.expires(now, self.settings.progress_deadline);
        }
        plan.traffic = Some(traffic);
        plan
    }
}

impl BlueGreenRollout {
    /// Whether the new version's replica set has missed the progress deadline.
    fn is_late(&mut self, now: Time, view: &View<'_>) -> bool {
        match self.stage {
            Stage::Preview | Stage::Ready(None) => {
                self.progress.is_late(now, forward(view), self.settings.progress_deadline, false)
            }
            _ => {
                self.progress.restart();
                false
            }
        }
    }

    /// Moves to the next stage if the current one is complete. Returns whether it did.
    fn advance(&mut self, now: Time, view: &View<'_>) -> bool {
        let settings = &self.settings;
        let preview = settings.preview_replicas.unwrap_or(view.replicas).min(view.replicas);
        let mut verdict = |run: &mut Run| {
            let verdict = run.look(now, view);
            run.update(&mut self.measurement);
            self.judged = run.requests();
            verdict
        };
        let next = match &mut self.stage {
            Stage::Preview if view.canary.available >= preview => match &settings.before {
                Some(analysis) => Stage::Before(Run::new(analysis, now)),
                None => Stage::Ready(None),
            },
            Stage::Before(run) => match verdict(run) {
                Verdict::Running => return false,
                Verdict::Successful => Stage::Ready(None),
                Verdict::Failed(reason) => Stage::Aborted(now, reason),
                Verdict::Inconclusive => Stage::Stalled(false),
            },
            Stage::Ready(None) if view.canary.available >= view.replicas => Stage::Ready(Some(now)),
            Stage::Ready(Some(since)) if now >= *since + settings.auto_promotion => match &settings.after {
                Some(analysis) => Stage::After(Run::new(analysis, now)),
                None => Stage::Promoted(now),
            },
            Stage::After(run) => match verdict(run) {
                Verdict::Running => return false,
                Verdict::Successful => Stage::Promoted(now),
                Verdict::Failed(reason) => Stage::Aborted(now, reason),
                Verdict::Inconclusive => Stage::Stalled(true),
            },
            _ => return false,
        };
        self.stage = next;
        true
    }

    /// Scales down the old version's replica set once traffic has switched and `scale_down_at` has passed.
    fn retire_stable(&self, now: Time, scale_down_at: Time, view: &View<'_>, plan: &mut Plan) {
        let switched = view.weight == WEIGHT_MAX;
        plan.phase = if switched { Phase::Promoted } else { Phase::Promoting };
        if now < scale_down_at || !switched {
            plan.again = Some(scale_down_at).filter(|scale_down_at| now < *scale_down_at);
        } else {
            plan.stable = 0;
            plan.done = view.stable.pods == 0 && view.older.iter().all(|set| set.pods == 0);
        }
    }

    /// Scales down the new version's replica set once traffic has switched back and `scale_down_at` has passed.
    fn retire_canary(&self, now: Time, scale_down_at: Time, view: &View<'_>, plan: &mut Plan) {
        let switched_back = view.weight == 0;
        plan.phase = if switched_back { Phase::RolledBack } else { Phase::Aborting };
        if now < scale_down_at || !switched_back {
            plan.canary = view.canary.spec;
            plan.again = Some(scale_down_at).filter(|scale_down_at| now < *scale_down_at);
        } else {
            plan.canary = 0;
            plan.done = view.canary.pods == 0;
        }
    }
}
