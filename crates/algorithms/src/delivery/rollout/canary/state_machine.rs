//! The state machine of a canary release: advances through the steps, and aborts if an analysis fails.

use sim_core::{SimDuration, Time};

use super::counts::{self, Basic, Counts, Retreat, Routed, Scale};
use super::{Canary, CanaryScale, Step, WEIGHT_MAX};
use crate::delivery::rollout::analysis::{Measurement, Run, Verdict};
use crate::delivery::rollout::progress_deadline::{Progress, forward};
use crate::delivery::rollout::{Phase, Plan, Reason, RollOut, SetView, Traffic, View, earlier, sync};

/// The state of a running canary release.
#[derive(Clone, Default)]
pub(super) struct CanaryRollout {
    settings: Canary,
    weights: Vec<u32>,
    step: usize,
    /// When the present pause began.
    since: Option<Time>,
    /// The weight set by the latest step. `routed` is the weight last sent to the router.
    weight: u32,
    routed: u32,
    scale: Option<Scale>,
    run: Option<Run>,
    background: Option<Run>,
    progress: Progress,
    /// When the rollout ended and, if it was aborted, why.
    end: Option<(Time, Option<Reason>)>,
    judged: u64,
    measurement: Option<Measurement>,
}

impl CanaryRollout {
    pub(super) fn new(settings: &Canary) -> CanaryRollout {
        CanaryRollout { weights: settings.weights(), settings: settings.clone(), ..CanaryRollout::default() }
    }
}

impl RollOut for CanaryRollout {
    fn measurement(&self) -> Option<Measurement> {
        self.measurement
    }

    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        let mut phase = Phase::Progressing;
        let mut again = None;
        let mut reason = None;
        let stalls = self.end.is_none() && self.watch(now, view);
        if stalls {
            (phase, reason) = (Phase::Stalled, Some(Reason::Inconclusive));
        } else if self.end.is_none() {
            (phase, again, reason) = self.advance(now, view);
        }
        if let Some((_, Some(aborted))) = self.end {
            return self.roll_back(now, view, aborted);
        }
        let counts = self.counts(view);
        self.route(view, counts);
        let mut plan = Plan {
            stable: counts.stable,
            canary: counts.canary,
            older: vec![0; view.older.len()],
            traffic: self.traffic().map(|traffic| match (self.end, view.canary.available) {
                // Send no traffic to a canary that has no available pods. Argo Rollouts: "when newRS is not available …
                // never weight to canary".
                (None, 0) => Traffic::default(),
                _ => traffic,
            }),
            phase,
            reason,
            judged: self.judged,
            again: earlier(again, self.background.as_ref().and_then(Run::next)),
            done: false,
        };
        if let Some((since, None)) = self.end {
            self.finish(now, view, since, &mut plan);
        } else {
            plan.again = earlier(plan.again, self.progress.expires(now, self.settings.progress_deadline));
        }
        plan
    }
}

impl CanaryRollout {
    /// Runs the background analysis and checks the progress deadline. Returns true if the analysis is inconclusive,
    /// which stalls the rollout.
    fn watch(&mut self, now: Time, view: &View<'_>) -> bool {
        // The analysis starts once the canary gets traffic (Argo's `startingStep`), because there is nothing to measure
        // before.
        let is_seen = if self.settings.router { view.weight > 0 } else { view.canary.available > 0 };
        if let Some(analysis) = self.settings.analysis.as_ref().filter(|_| is_seen || self.background.is_some()) {
            let run = self.background.get_or_insert_with(|| Run::new(analysis, now));
            let verdict = run.look(now, view);
            run.update(&mut self.measurement);
            match verdict {
                Verdict::Failed(reason) => {
                    self.judged = run.requests();
                    self.abort(now, reason);
                    return false;
                }
                Verdict::Inconclusive => return true,
                Verdict::Running | Verdict::Successful => {}
            }
        }
        let waits = matches!(self.settings.steps.get(self.step), Some(Step::Pause(_) | Step::Analysis(_)));
        if waits {
            self.progress.restart();
        } else if self.progress.is_late(now, forward(view), self.settings.progress_deadline, false)
            && self.settings.progress_deadline_abort
        {
            self.abort(now, Reason::ProgressDeadline);
        }
        false
    }

    fn abort(&mut self, now: Time, reason: Reason) {
        self.end = Some((now, Some(reason)));
    }

    /// Executes the canary steps until one has to wait. Returns the phase, the time of the next evaluation, and the
    /// reason for any stall or abort.
    fn advance(&mut self, now: Time, view: &View<'_>) -> (Phase, Option<Time>, Option<Reason>) {
        loop {
            let Some(step) = self.settings.steps.get(self.step).cloned() else { return self.promote(now, view) };
            let is_done = match step {
                Step::SetWeight(weight) => {
                    self.weight = weight;
                    self.is_reached(view)
                }
                Step::SetCanaryScale(scale) => {
                    self.scale = match scale {
                        CanaryScale::Replicas(replicas) => Some(Scale::Replicas(replicas)),
                        CanaryScale::Weight(weight) => Some(Scale::Weight(weight)),
                        CanaryScale::MatchTraffic => None,
                    };
                    view.canary.available >= self.counts(view).canary
                }
                Step::Pause(span) => {
                    let until = *self.since.get_or_insert(now) + span;
                    if now < until {
                        return (Phase::Paused, Some(until), None);
                    }
                    true
                }
                Step::Analysis(analysis) => {
                    let run = self.run.get_or_insert_with(|| Run::new(&analysis, now));
                    let verdict = run.look(now, view);
                    run.update(&mut self.measurement);
                    self.judged = run.requests();
                    match verdict {
                        Verdict::Running => return (Phase::Analysing, run.next(), None),
                        Verdict::Inconclusive => return (Phase::Stalled, None, Some(Reason::Inconclusive)),
                        Verdict::Failed(reason) => {
                            self.abort(now, reason);
                            return (Phase::Aborting, None, Some(reason));
                        }
                        Verdict::Successful => true,
                    }
                }
            };
            if !is_done {
                let late = self.progress.is_late(now, forward(view), self.settings.progress_deadline, false);
                let phase = if late { Phase::Stalled } else { Phase::Progressing };
                return (phase, None, late.then_some(Reason::ProgressDeadline));
            }
            (self.step, self.since, self.run) = (self.step + 1, None, None);
        }
    }

    /// Shifts all traffic to the new version after the last step.
    fn promote(&mut self, now: Time, view: &View<'_>) -> (Phase, Option<Time>, Option<Reason>) {
        (self.weight, self.scale) = (WEIGHT_MAX, None);
        if self.is_reached(view) {
            self.end = Some((now, None));
        }
        let late = self.progress.is_late(now, forward(view), self.settings.progress_deadline, self.end.is_some());
        match (self.end, late) {
            (Some(_), _) => (Phase::Promoted, None, None),
            (None, true) => (Phase::Stalled, None, Some(Reason::ProgressDeadline)),
            (None, false) => (Phase::Promoting, None, None),
        }
    }

    /// Whether the pod counts and the traffic split match the current weight.
    fn is_reached(&mut self, view: &View<'_>) -> bool {
        let counts = self.counts(view);
        if self.settings.router {
            self.route(view, counts);
            return self.routed == self.weight && view.weight == self.weight;
        }
        let target = counts::approximate(view.replicas, self.weight, WEIGHT_MAX, self.surge(view).0 > 0);
        let is_at_size = |set: &SetView, target: u32| set.spec == target && set.available >= target;
        is_at_size(&view.canary, target.canary)
            && is_at_size(&view.stable, target.stable)
            && view.older.iter().all(|set| set.spec == 0)
    }

    fn surge(&self, view: &View<'_>) -> (u32, u32) {
        sync::fenceposts(self.settings.max_surge, self.settings.max_unavailable, view.replicas)
    }

    fn counts(&self, view: &View<'_>) -> Counts {
        if self.settings.router {
            let aborted = matches!(self.end, Some((_, Some(_))));
            let dynamic = self.settings.dynamic_stable_scale;
            let routed = Routed {
                replicas: view.replicas,
                weight: if aborted && dynamic { self.retreat(view).weight() } else { self.weight },
                weight_max: WEIGHT_MAX,
                scale: self.scale,
                pods_min: self.settings.min_pods,
                dynamic,
                aborted,
            };
            return routed.counts(Some(view.weight));
        }
        let (surge, unavailable) = self.surge(view);
        let unavailable = unavailable.min(view.replicas);
        let basic = Basic { replicas: view.replicas, weight: self.weight, weight_max: WEIGHT_MAX, surge, unavailable };
        basic.step(&view.stable, &view.canary, view.older.iter().map(|set| set.spec).sum())
    }

    fn retreat(&self, view: &View<'_>) -> Retreat<'_> {
        Retreat {
            replicas: view.replicas,
            steps: &self.weights,
            weight_max: WEIGHT_MAX,
            stable: view.stable.available,
            canary: view.canary.available,
        }
    }

    /// Shifts traffic to the canary once it has enough available pods. A lower weight applies at once.
    fn route(&mut self, view: &View<'_>, counts: Counts) {
        if view.canary.available >= counts.canary || self.weight < self.routed {
            self.routed = self.weight;
        }
    }

    fn traffic(&self) -> Option<Traffic> {
        self.settings.router.then_some(Traffic { canary: self.routed, ..Traffic::default() })
    }

    /// Scales down the old set after promotion, once the scale-down delay has passed.
    fn finish(&mut self, now: Time, view: &View<'_>, since: Time, plan: &mut Plan) {
        plan.phase = Phase::Promoted;
        let scale_down_at = since + self.settings.scale_down_delay;
        if self.settings.router && !self.settings.dynamic_stable_scale && now < scale_down_at {
            plan.again = Some(scale_down_at);
        } else {
            plan.stable = 0;
            plan.again = None;
            plan.done = view.stable.pods == 0 && view.older.iter().all(|set| set.pods == 0);
        }
    }

    /// Returns the plan for rolling back to the stable version.
    fn roll_back(&mut self, now: Time, view: &View<'_>, reason: Reason) -> Plan {
        (self.weight, self.scale) = (0, None);
        let mut counts = self.counts(view);
        let dynamic = self.settings.dynamic_stable_scale;
        // Shift all traffic back to the stable version at once. If its replica set has been scaled down, shift traffic
        // gradually instead, as its pods become available.
        self.routed = if dynamic { self.retreat(view).routed(self.routed) } else { 0 };
        let mut again = None;
        if self.settings.router && !dynamic {
            // The canary's scale-down delay starts once the stable set is fully available and has all the traffic.
            if view.stable.available < view.replicas || self.routed > 0 || view.weight > 0 {
                self.end = Some((now, Some(reason)));
            }
            let scale_down_at = self.end.map(|(since, _)| since + self.settings.abort_scale_down_delay);
            let for_ever = self.settings.abort_scale_down_delay == SimDuration::ZERO;
            if for_ever || Some(now) < scale_down_at {
                counts.canary = view.canary.spec;
                again = scale_down_at.filter(|_| !for_ever);
            }
        }
        let rolled_back = view.stable.available >= view.replicas && self.routed == 0 && view.weight == 0;
        let rolled_back = rolled_back && (self.settings.router || view.canary.spec == 0);
        Plan {
            stable: counts.stable,
            canary: counts.canary,
            older: vec![0; view.older.len()],
            traffic: self.traffic(),
            phase: if rolled_back { Phase::RolledBack } else { Phase::Aborting },
            reason: Some(reason),
            judged: self.judged,
            again,
            done: rolled_back && view.canary.spec + view.canary.pods == 0 && view.stable.spec == view.replicas,
        }
    }
}
