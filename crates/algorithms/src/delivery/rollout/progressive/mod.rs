//! Progressive delivery: shifts more traffic at each interval while the checks pass. Models Flagger.
//!
//! Flagger calls the stable Deployment the primary. When the canary reaches the maximum weight, Flagger updates the
//! primary to the new version and shifts traffic back to it. Here the new version's replica set scales up and gets all
//! traffic instead. The effect on requests is the same.
//!
//! As in Flagger, a check fails if there were no requests, so a version without traffic is never promoted.

pub mod ladder;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use self::ladder::{Ladder, StepWeights, TOTAL_WEIGHT};
use super::analysis::{Check, Demand, Measured, Measurement};
use super::progress_deadline::{Progress, forward};
use super::{Observed, Phase, Plan, Reason, RollOut, Settings, Traffic, View, earlier};
use crate::script::SavedState;
use crate::support::validation::refuse;

/// Flagger's minimum analysis interval.
pub const INTERVAL_MIN: SimDuration = SimDuration::from_secs(10);

/// Progressive delivery, modelled on Flagger: more traffic shifts to the new version at each interval while checks
/// pass.
///
/// Limitations: Flagger's webhooks and gates are not modelled. Promotion scales up the new replica set instead of
/// updating a primary, which makes no difference to requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Progressive {
    /// The time between evaluations of the checks, at least 10s. Default: 60s.
    /// Upstream: Flagger `spec.analysis.interval`.
    pub interval: SimDuration,
    /// The checks that the new version must pass. At least one is required. Upstream: Flagger `spec.analysis.metrics`.
    pub checks: Vec<Check>,
    /// The number of failed evaluations that triggers a rollback. Default: 1.
    /// Upstream: Flagger `spec.analysis.threshold`.
    pub threshold: u32,
    /// The percentage of traffic added at each step. Default: 10, unless `step_weights` is set.
    /// Upstream: Flagger `spec.analysis.stepWeight`.
    pub step_weight: Option<u32>,
    /// The traffic percentage of each step, in increasing order, as an alternative to `step_weight`. Default: none.
    /// Upstream: Flagger `spec.analysis.stepWeights`.
    pub step_weights: Vec<u32>,
    /// The traffic percentage at which the new version is promoted. Default: the last of `step_weights`, or 100.
    /// Upstream: Flagger `spec.analysis.maxWeight`.
    pub max_weight: Option<u32>,
    /// The percentage of traffic shifted back to the primary per interval during promotion. Default: 0, which shifts it
    /// all at once. Upstream: Flagger `spec.analysis.stepWeightPromotion`.
    pub step_weight_promotion: u32,
    /// The number of evaluations in an A/B or mirrored comparison, which replaces the weighted steps. Requires
    /// `matching` or `mirror`. Default: 0, which uses weights. Upstream: Flagger `spec.analysis.iterations`.
    pub iterations: u32,
    /// The percentage of users routed to the new version during `iterations`. If omitted, no user is routed to it.
    /// This approximates Flagger's `match` conditions on headers.
    pub matching: Option<Ratio>,
    /// Whether requests are first mirrored to the new version. Default: false.
    /// Upstream: Flagger `spec.analysis.mirror`.
    pub mirror: bool,
    /// The minimum number of requests to the new version per interval. With fewer, the checks fail. Default: 1.
    pub min_requests: u64,
    /// The time without progress after which the release is rolled back. Default: 10min.
    /// Upstream: Flagger `spec.progressDeadlineSeconds`.
    pub progress_deadline: SimDuration,
}

impl Default for Progressive {
    fn default() -> Progressive {
        Progressive {
            interval: SimDuration::from_secs(60),
            checks: Vec::new(),
            threshold: 1,
            step_weight: None,
            step_weights: Vec::new(),
            max_weight: None,
            step_weight_promotion: 0,
            iterations: 0,
            matching: None,
            mirror: false,
            min_requests: 1,
            progress_deadline: SimDuration::from_secs(600),
        }
    }
}

impl Progressive {
    fn steps(&self) -> StepWeights {
        let default = if self.step_weights.is_empty() { 10 } else { 0 };
        StepWeights {
            step_weight: self.step_weight.unwrap_or(default),
            step_weights: self.step_weights.clone(),
            max_weight: self.max_weight,
            step_weight_promotion: self.step_weight_promotion,
            threshold: self.threshold,
            iterations: self.iterations,
            matches: self.matching.is_some(),
            mirror: self.mirror,
        }
    }
}

impl Settings for Progressive {
    fn validate(&self) -> Result<(), SettingsError> {
        let weights = self.step_weight.iter().chain(&self.step_weights).chain(&self.max_weight);
        let weights = weights.chain([&self.step_weight_promotion]);
        if let Some(weight) = weights.copied().find(|weight| *weight > TOTAL_WEIGHT) {
            return Err(SettingsError::new(format_args!(
                "traffic weights must be at most {TOTAL_WEIGHT}, found {weight}"
            )));
        }
        refuse!(
            self.interval < INTERVAL_MIN,
            "interval",
            "must be at least {INTERVAL_MIN} (Flagger's minimum), found {}",
            self.interval
        );
        refuse!(
            self.step_weights.windows(2).any(|pair| pair[0] >= pair[1]) || self.step_weights.first() == Some(&0),
            "step_weights",
            "must be greater than 0 and strictly increasing"
        );
        refuse!(
            self.step_weight.is_some() && !self.step_weights.is_empty(),
            "step_weights",
            "cannot be combined with `step_weight`; remove one of them"
        );
        refuse!(self.step_weight == Some(0), "step_weight", "must be at least 1");
        refuse!(self.matching.is_some() && self.iterations == 0, "matching", "requires `iterations`");
        refuse!(
            self.iterations > 0 && self.matching.is_none() && !self.mirror,
            "iterations",
            "requires `matching` or `mirror: true`, or the new version gets no requests"
        );
        refuse!(self.threshold == 0, "threshold", "must be at least 1");
        refuse!(self.progress_deadline == SimDuration::ZERO, "progress_deadline", "must be greater than 0s");
        refuse!(self.matching.is_some_and(|share| share > Ratio::ONE), "matching", "must be at most 100%");
        refuse!(self.checks.is_empty(), "checks", "must contain at least one check");
        Check::check_all(&self.checks)
    }

    fn min_ready(&self) -> SimDuration {
        SimDuration::ZERO
    }

    /// Returns the minimum traffic that the new version needs in the first analysis interval. With less, the release is
    /// rolled back.
    fn demands(&self) -> Vec<Demand> {
        let first = self.step_weights.first().copied().or(self.step_weight).unwrap_or(10);
        let percent = match (self.matching, self.iterations) {
            (Some(share), _) => 100.0 * share.fraction(),
            (None, 0) => first.into(),
            // A test with `iterations` but no `matching` mirrors every request, so the new version sees all traffic.
            (None, _) => 100.0,
        };
        let interval = self.interval;
        let requests = self.min_requests;
        vec![Demand { place: String::new(), percent, interval, setting: "interval", requests }]
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(ProgressiveRollout {
            states: vec![SavedState::default(); self.checks.len()],
            steps: self.steps(),
            settings: self.clone(),
            ladder: Ladder::default(),
            next: None,
            taken_over: false,
            window: Default::default(),
            progress: Progress::default(),
            reason: None,
            judged: 0,
            measurement: None,
        })
    }
}

/// The state of a running progressive release.
#[derive(Clone)]
struct ProgressiveRollout {
    /// The variables that each scripted check keeps between evaluations.
    states: Vec<SavedState>,
    settings: Progressive,
    steps: StepWeights,
    ladder: Ladder,
    /// When the checks are next evaluated.
    next: Option<Time>,
    /// Whether the primary runs the new version.
    taken_over: bool,
    /// The request metrics of the stable and canary versions since the checks were last evaluated.
    window: [Observed; 2],
    progress: Progress,
    /// The reason for the most recent failure of a check or of the progress deadline.
    reason: Option<Reason>,
    judged: u64,
    measurement: Option<Measurement>,
}

impl RollOut for ProgressiveRollout {
    fn measurement(&self) -> Option<Measurement> {
        self.measurement
    }

    fn look(&mut self, now: Time, view: &View<'_>) -> Plan {
        for (window, seen) in self.window.iter_mut().zip([view.stable_seen, view.canary_seen]) {
            window.merge(seen);
        }
        let next = *self.next.get_or_insert(now);
        if now >= next {
            self.tick(now, view);
            self.next = Some(now + self.settings.interval);
        }
        let phase = self.ladder.phase.unwrap_or_default();
        let promoted = phase == Phase::Promoted;
        let canary = if phase == Phase::RolledBack { 0 } else { view.replicas };
        let back = phase == Phase::RolledBack && view.weight > 0;
        let over = match phase {
            Phase::Promoted => view.stable.pods == 0,
            Phase::RolledBack => view.canary.pods == 0,
            _ => false,
        };
        Plan {
            stable: if promoted { 0 } else { view.replicas },
            canary: if back { view.canary.spec } else { canary },
            older: vec![0; view.older.len()],
            traffic: Some(self.traffic()),
            phase,
            reason: self.reason.filter(|_| phase == Phase::RolledBack),
            judged: self.judged,
            again: if matches!(phase, Phase::Promoted | Phase::RolledBack) { None } else { earlier(self.next, None) },
            done: over && view.older.iter().all(|set| set.pods == 0),
        }
    }
}

impl ProgressiveRollout {
    fn traffic(&self) -> Traffic {
        let users = self.settings.matching.filter(|_| !self.taken_over);
        Traffic {
            canary: if self.taken_over { TOTAL_WEIGHT } else { self.ladder.canary },
            mirror: self.ladder.mirrored,
            users: users.map(|share| (share.fraction() * 1e6) as u32),
        }
    }

    /// Evaluates the release at the end of an analysis interval.
    fn tick(&mut self, now: Time, view: &View<'_>) {
        let begins = self.ladder.phase.is_none();
        let ready = view.canary.available >= view.replicas;
        if !begins && self.ladder.has_canary() && !ready {
            let late = self.progress.is_late(now, forward(view), self.settings.progress_deadline, false);
            if late {
                self.reason = Some(Reason::ProgressDeadline);
                self.ladder.roll_back();
            }
            return;
        }
        self.progress.restart();
        let [stable, canary] = &self.window;
        let verdict = self.settings.checks.iter().zip(&mut self.states).map(|(check, state)| {
            let window = [stable.clone(), canary.clone()];
            match check.measure(&window, &window, self.settings.min_requests, state) {
                Measured::Successful => None,
                Measured::Failed(reason) => Some(reason),
                Measured::Inconclusive => Some(Reason::Inconclusive),
            }
        });
        let failed = verdict.flatten().next();
        let seen = canary.requests;
        let before = self.ladder.phase;
        let mut judged = false;
        self.ladder.tick(&self.steps, || {
            judged = true;
            failed.is_none()
        });
        if judged {
            self.measurement = Some(Measurement {
                at: now,
                result: match failed {
                    None => Measured::Successful,
                    Some(Reason::Inconclusive) => Measured::Inconclusive,
                    Some(reason) => Measured::Failed(reason),
                },
                requests: seen,
                min_requests: self.settings.min_requests.max(1),
                interval: self.settings.interval,
                failure_limit: ("threshold", self.settings.threshold.into()),
            });
            self.judged += seen;
            self.reason = failed.or(self.reason);
        }
        // Once Flagger has updated the primary, all traffic reaches the new version.
        self.taken_over |= before == Some(Phase::Promoting) || self.ladder.phase == Some(Phase::Finalising);
        self.window.iter_mut().for_each(Observed::clear);
    }
}
