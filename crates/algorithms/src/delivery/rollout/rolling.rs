//! The rolling update of a Kubernetes Deployment: replaces old pods with new ones, a few at a time.
//!
//! A rolling update guarantees only pod counts: at most `max_surge` above the desired count, and at most
//! `max_unavailable` below it. Every ready pod gets traffic, so a defective version that becomes ready ends up serving
//! all traffic. As in Kubernetes, a missed progress deadline is only reported. `undo` models a pipeline that runs
//! `kubectl rollout undo` when the deadline is missed or a check fails.
//!
//! For a StatefulSet, this strategy only tracks progress and decides on a rollback. The StatefulSet controller replaces
//! the pods.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::analysis::{Analysis, Demand, Measurement, Run, Verdict};
use super::canary::WEIGHT_MAX;
use super::progress_deadline::{Progress, status};
use super::{Phase, Plan, Reason, RollOut, SetView, Settings, View, earlier, sync};
use crate::kubernetes::amount::Amount;
use crate::support::validation::refuse;

/// A Kubernetes rolling update: replaces old pods with new ones, a few at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rolling {
    /// The maximum number of pods above the desired count. Percentages round up. It must be 0 for a StatefulSet.
    /// Default: 25%. Upstream: Kubernetes `spec.strategy.rollingUpdate.maxSurge`.
    pub max_surge: Amount,
    /// The maximum number of unavailable pods. Percentages round down. Default: 25%.
    /// Upstream: Kubernetes `spec.strategy.rollingUpdate.maxUnavailable`.
    pub max_unavailable: Amount,
    /// The time that a pod must be ready before it counts as available. Default: 0s.
    /// Upstream: Kubernetes `spec.minReadySeconds`.
    pub min_ready: SimDuration,
    /// The time without progress after which the rollout counts as failed. Default: 10min.
    /// Upstream: Kubernetes `spec.progressDeadlineSeconds`.
    pub progress_deadline: SimDuration,
    /// The number of old replica sets kept after they have been scaled to zero. With 0, a rollback is impossible once
    /// the old pods are gone. Default: 10. Upstream: Kubernetes `spec.revisionHistoryLimit`.
    pub revision_history_limit: u32,
    /// When a terminating pod stops counting towards the surge limit, so that it can be replaced.
    /// Default: `TerminationStarted`.
    pub pod_replacement: sync::PodReplacement,
    /// Whether to roll back, like `kubectl rollout undo`, when the progress deadline is missed or the analysis fails.
    /// Default: false.
    pub undo: bool,
    /// An analysis that runs during the update and triggers a rollback if it fails. Requires `undo`. Default: none.
    pub analysis: Option<Analysis>,
}

impl Default for Rolling {
    fn default() -> Rolling {
        Rolling {
            max_surge: Amount::Percent(25),
            max_unavailable: Amount::Percent(25),
            min_ready: SimDuration::ZERO,
            progress_deadline: SimDuration::from_secs(600),
            revision_history_limit: 10,
            pod_replacement: sync::PodReplacement::TerminationStarted,
            undo: false,
            analysis: None,
        }
    }
}

impl Rolling {
    /// The default update of a StatefulSet: one pod at a time, without surge.
    pub fn in_place() -> Rolling {
        Rolling { max_surge: Amount::Count(0), max_unavailable: Amount::Count(1), ..Rolling::default() }
    }

    /// Creates the rollout of a StatefulSet. The rollout pauses when no more than `held_back` pods still run the old
    /// version.
    pub fn build_for_stateful_set(&self, held_back: u32) -> Box<dyn RollOut> {
        Box::new(RollingUpdate::new(self, Some(held_back)))
    }

    /// Runs one sync of the Deployment controller. Returns the size of the new set, and the sizes of the old sets,
    /// newest first.
    pub fn sync(&self, replicas: u32, new: &SetView, old: &[SetView]) -> (u32, Vec<u32>) {
        let (surge, _) = sync::fenceposts(self.max_surge, self.max_unavailable, replicas);
        let occupied = |set: &SetView| sync::occupied(set, self.pod_replacement);
        let all = occupied(new) + old.iter().map(occupied).sum::<u32>();
        let grown = sync::grown(replicas, surge, new.spec, all);
        if grown != new.spec {
            return (grown, old.iter().map(|set| set.spec).collect());
        }
        let unavailable = sync::unavailable_max(self.max_surge, self.max_unavailable, replicas);
        (new.spec, sync::shrunk(replicas, unavailable, new, old))
    }

    /// Returns the sizes of the new and the old replica sets after the Deployment is scaled in the middle of an update.
    fn scaled(&self, view: &View<'_>, new: &SetView, old: &[SetView]) -> (u32, Vec<u32>) {
        let (before, _) = sync::fenceposts(self.max_surge, self.max_unavailable, view.replicas_before);
        let (surge, _) = sync::fenceposts(self.max_surge, self.max_unavailable, view.replicas);
        let max_before = Some(view.replicas_before + before);
        let sets: Vec<sync::Scaled> =
            std::iter::once(new).chain(old).map(|set| sync::Scaled { size: set.spec, max_before }).collect();
        let pods = new.pods + old.iter().map(|set| set.pods).sum::<u32>();
        let mut sizes = sync::proportional(&sets, view.replicas, surge, pods);
        (sizes.remove(0), sizes)
    }
}

impl Settings for Rolling {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            self.analysis.is_some() && !self.undo,
            "analysis",
            "has no effect without `undo: true`; set that, or remove the analysis"
        );
        sync::check_bounds(self.max_surge, self.max_unavailable)?;
        sync::check_deadline(self.progress_deadline, self.min_ready)?;
        Analysis::check_in("analysis", self.analysis.as_ref())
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
        Some(sync::fenceposts(self.max_surge, self.max_unavailable, replicas))
    }

    fn demands(&self) -> Vec<Demand> {
        self.analysis.iter().filter_map(|analysis| Demand::for_analysis("analysis", WEIGHT_MAX, analysis)).collect()
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(RollingUpdate::new(self, None))
    }
}

/// The state of a running rolling update.
#[derive(Clone)]
struct RollingUpdate {
    settings: Rolling,
    /// For a StatefulSet, the number of pods that its controller does not update.
    held_back: Option<u32>,
    /// The desired replica count at the previous sync.
    replicas: Option<u32>,
    progress: Progress,
    /// The reason for the rollback, if there is one.
    undone: Option<Reason>,
    judged: u64,
    measurement: Option<Measurement>,
    run: Option<Run>,
}

impl RollOut for RollingUpdate {
    fn measurement(&self) -> Option<Measurement> {
        self.measurement
    }

    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        self.judge(now, view);
        if self.is_late(now, view) && self.settings.undo && self.undone.is_none() {
            self.undo(view, Reason::ProgressDeadline);
        }
        let late = self.is_late(now, view);
        let (new, old) = self.sides(view);
        let rescaled = self.replicas.replace(view.replicas).is_some_and(|before| before != view.replicas);
        let settings = &self.settings;
        let (grown, mut older) = match self.held_back {
            Some(_) => (new.spec, old.iter().map(|set| set.spec).collect()),
            None if rescaled => settings.scaled(view, &new, &old),
            None => settings.sync(view.replicas, &new, &old),
        };
        let other = older.remove(self.other(older.len() - 1));
        let (stable, canary) = if self.undone.is_some() { (grown, other) } else { (other, grown) };
        let complete = status(&new, &old).is_complete(view.replicas);
        // An analysis runs to its end even after the update is complete, and can still roll it back.
        let watched = self.run.as_ref().and_then(Run::next);
        let stalls = self.progress.expires(now, self.settings.progress_deadline).filter(|_| !complete);
        Plan {
            stable,
            canary,
            older,
            traffic: None,
            phase: match (self.undone, complete) {
                (None, true) => Phase::Promoted,
                (Some(_), true) => Phase::RolledBack,
                _ if late => Phase::Stalled,
                (None, false) if self.is_held(view) => Phase::Paused,
                (None, false) => Phase::Progressing,
                (Some(_), false) => Phase::Aborting,
            },
            reason: self.undone.or(late.then_some(Reason::ProgressDeadline)),
            judged: self.judged,
            again: earlier(watched, stalls),
            done: complete && watched.is_none(),
        }
    }
}

impl RollingUpdate {
    fn new(settings: &Rolling, held_back: Option<u32>) -> RollingUpdate {
        let settings = settings.clone();
        let progress = Progress::default();
        RollingUpdate {
            settings,
            held_back,
            replicas: None,
            progress,
            undone: None,
            judged: 0,
            measurement: None,
            run: None,
        }
    }

    /// Whether a StatefulSet's update is paused: every pod except the `held_back` ones is updated, and all pods are
    /// available.
    fn is_held(&self, view: &View<'_>) -> bool {
        let Some(held_back @ 1..) = self.held_back else { return false };
        let (new, old) = self.sides(view);
        let status = status(&new, &old);
        status.updated >= view.replicas.saturating_sub(held_back) && status.available >= view.replicas
    }

    /// Returns the set to scale up, and the sets to scale down, newest first. During a rollback, the failed version is
    /// the newest of the old sets.
    fn sides(&self, view: &View<'_>) -> (SetView, Vec<SetView>) {
        let back = self.undone.is_some();
        let (new, other) = if back { (view.stable, view.canary) } else { (view.canary, view.stable) };
        let mut old: Vec<SetView> = view.older.to_vec();
        old.insert(self.other(old.len()), other);
        (new, old)
    }

    /// Returns the index of the version being replaced in the newest-first list of old replica sets. Normally that is
    /// the stable version, at `last`. During a rollback it is the failed new version, at 0.
    fn other(&self, last: usize) -> usize {
        if self.undone.is_some() { 0 } else { last }
    }

    fn judge(&mut self, now: Time, view: &View<'_>) {
        let Some(analysis) = self.settings.analysis.as_ref().filter(|_| self.undone.is_none()) else { return };
        if self.run.is_none() && view.canary.available == 0 {
            return;
        }
        let run = self.run.get_or_insert_with(|| Run::new(analysis, now));
        let verdict = run.look(now, view);
        run.update(&mut self.measurement);
        match verdict {
            Verdict::Failed(reason) => self.undo(view, reason),
            _ => self.judged = self.run.as_ref().map_or(0, Run::requests),
        }
    }

    /// Starts a rollback, if the previous replica set still exists.
    fn undo(&mut self, view: &View<'_>, reason: Reason) {
        if self.settings.revision_history_limit > 0 || view.stable.spec + view.stable.pods > 0 {
            self.judged = self.run.as_ref().map_or(0, Run::requests);
            self.undone = Some(reason);
            self.run = None;
            self.progress.restart();
        }
    }

    /// Whether the progress deadline has passed. The deadline is suspended while a StatefulSet's update is paused.
    fn is_late(&mut self, now: Time, view: &View<'_>) -> bool {
        if self.is_held(view) {
            self.progress.restart();
            return false;
        }
        let (new, old) = self.sides(view);
        let status = status(&new, &old);
        self.progress.is_late(now, status, self.settings.progress_deadline, status.is_complete(view.replicas))
    }
}
