//! Canary analysis: decides whether the new version performs as well as the stable one.
//!
//! At each interval, every check takes a measurement of the requests to both versions. A measurement succeeds, fails,
//! or is inconclusive because there were too few requests. The limits of Argo Rollouts turn the counts into a verdict.
//! Threshold checks use the last interval, and the statistical test uses all requests since the analysis began.
//!
//! Sources: Argo Rollouts' analysis runs (argoproj/argo-rollouts, analysis/analysis.go), and Kayenta for the
//! statistical test (see `mann_whitney`).

mod check;
mod failure_limits;
pub mod mann_whitney;
mod required_traffic;

pub use check::{Accuracy, Check, ErrorRate, LatencyCheck, MannWhitney, Measured};
pub use failure_limits::{CONSECUTIVE_ERROR_LIMIT, Counters, Limits, Status, verdict};
pub use required_traffic::Demand;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::{Observed, Reason, View};
use crate::script::SavedState;
use crate::support::validation::refuse;

/// An automated canary analysis, modelled on an Argo Rollouts AnalysisRun: periodic checks, and the limits that decide
/// the verdict.
///
/// Limitations: the first measurement comes after one `interval`, as if that were Argo's `initialDelay`. Each
/// measurement covers the time since the previous one. If the analysis is inconclusive, the rollout stays stalled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Analysis {
    /// The checks that the new version must pass. At least one is required.
    pub checks: Vec<Check>,
    /// The time between measurements, and before the first one. Default: 60s.
    /// Upstream: Argo Rollouts `metrics[].interval`.
    pub interval: SimDuration,
    /// The number of measurements. `None` continues until the release ends. Default: 1, whereas Argo Rollouts
    /// measures indefinitely if `interval` is set. Upstream: Argo Rollouts `metrics[].count`.
    pub count: Option<u32>,
    /// The number of failed measurements tolerated per check, or -1 for no limit. Default: 0.
    /// Upstream: Argo Rollouts `metrics[].failureLimit`.
    pub failure_limit: i32,
    /// The number of inconclusive measurements tolerated per check. Default: 0.
    /// Upstream: Argo Rollouts `metrics[].inconclusiveLimit`.
    pub inconclusive_limit: u32,
    /// The number of consecutive successful measurements after which a check passes. If omitted, checks do not pass
    /// early. Upstream: Argo Rollouts `metrics[].consecutiveSuccessLimit`.
    pub consecutive_success_limit: Option<u32>,
    /// The minimum number of requests to the new version for a measurement to be conclusive. Default: 20.
    pub min_requests: u64,
}

impl Default for Analysis {
    fn default() -> Analysis {
        Analysis {
            checks: Vec::new(),
            interval: SimDuration::from_secs(60),
            count: Some(1),
            failure_limit: 0,
            inconclusive_limit: 0,
            consecutive_success_limit: None,
            min_requests: 20,
        }
    }
}

impl Analysis {
    /// Validates an optional analysis, reporting errors under the settings path `place`.
    pub(super) fn check_in(place: &str, analysis: Option<&Analysis>) -> Result<(), SettingsError> {
        analysis.map_or(Ok(()), Analysis::validate).map_err(|error| error.under(place))
    }

    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.checks.is_empty(), "checks", "must contain at least one check");
        refuse!(self.interval == SimDuration::ZERO, "interval", "must be greater than 0s");
        refuse!(
            self.count == Some(0) || self.consecutive_success_limit == Some(0),
            "count",
            "`count` and `consecutive_success_limit` must be at least 1 if set"
        );
        refuse!(
            self.failure_limit < -1,
            "failure_limit",
            "must be at least 0, or -1 for no limit, found {}",
            self.failure_limit
        );
        // As in Argo Rollouts, the limits must not exceed `count`. Without a count, any limit is valid.
        let limits =
            [("failure_limit", self.failure_limit.into()), ("inconclusive_limit", self.inconclusive_limit.into())];
        if let Some(count) = self.count
            && let Some((name, limit)) = limits.into_iter().find(|(_, limit): &(_, i64)| *limit > i64::from(count))
        {
            return Err(SettingsError::at(name, format_args!("must be at most `count` ({count}), found {limit}")));
        }
        Check::check_all(&self.checks)
    }

    fn limits(&self) -> Limits {
        Limits {
            failure: Some(self.failure_limit),
            inconclusive: Some(self.inconclusive_limit),
            consecutive_error: None,
            consecutive_success: self.consecutive_success_limit,
            count: self.count,
            repeated: true,
        }
    }
}

/// What an analysis has found so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The analysis has not reached a verdict yet.
    Running,
    /// All checks passed.
    Successful,
    /// The new version failed a check for this reason.
    Failed(Reason),
    /// There were too few requests for a verdict.
    Inconclusive,
}

/// One round of checks, with the settings that decide what follows from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Measurement {
    pub at: Time,
    /// The worst result of a check.
    pub result: Measured,
    /// The requests to the new version in this round.
    pub requests: u64,
    pub min_requests: u64,
    pub interval: SimDuration,
    /// The name and the value of the setting that limits the number of failed rounds.
    pub failure_limit: (&'static str, i64),
}

/// The state of a running analysis.
#[derive(Clone, Debug)]
pub struct Run {
    settings: Analysis,
    next: Time,
    /// The request metrics of the stable and canary versions since the last measurement.
    window: [Observed; 2],
    /// The request metrics of the stable and canary versions since the analysis began.
    all: [Observed; 2],
    /// The measurement counts of each check, and the reason for its last failure.
    checks: Vec<(Counters, Option<Reason>)>,
    /// The variables that each scripted check keeps between measurements.
    states: Vec<SavedState>,
    verdict: Verdict,
    latest: Option<Measurement>,
}

impl Run {
    /// An analysis that begins now.
    pub fn new(settings: &Analysis, now: Time) -> Run {
        Run {
            next: now + settings.interval,
            window: Default::default(),
            all: Default::default(),
            checks: vec![Default::default(); settings.checks.len()],
            states: vec![SavedState::default(); settings.checks.len()],
            verdict: Verdict::Running,
            latest: None,
            settings: settings.clone(),
        }
    }

    /// Adds the new observations, takes a measurement if one is due, and returns the current verdict.
    pub fn look(&mut self, now: Time, view: &View<'_>) -> Verdict {
        if self.verdict != Verdict::Running {
            return self.verdict;
        }
        for (index, seen) in [view.stable_seen, view.canary_seen].into_iter().enumerate() {
            self.window[index].merge(seen);
        }
        if now >= self.next {
            self.measure(now);
            self.next = now + self.settings.interval;
        }
        self.verdict
    }

    /// Returns the time of the next measurement, or `None` if the analysis has finished.
    pub fn next(&self) -> Option<Time> {
        (self.verdict == Verdict::Running).then_some(self.next)
    }

    /// Returns the number of canary requests measured so far.
    pub fn requests(&self) -> u64 {
        self.all[1].requests
    }

    /// Replaces `known` with the latest measurement of this analysis, if that is newer.
    pub(super) fn update(&self, known: &mut Option<Measurement>) {
        if self.latest.map(|measurement| measurement.at) > known.map(|measurement| measurement.at) {
            *known = self.latest;
        }
    }

    fn measure(&mut self, now: Time) {
        for (all, window) in self.all.iter_mut().zip(&self.window) {
            all.merge(window);
        }

        let mut result = Measured::Successful;
        for ((check, state), (counters, reason)) in
            self.settings.checks.iter().zip(&mut self.states).zip(&mut self.checks)
        {
            let measured = check.measure(&self.window, &self.all, self.settings.min_requests, state);
            counters.add(measured);
            if let Measured::Failed(failure) = measured {
                *reason = Some(failure);
                result = measured;
            } else if result == Measured::Successful {
                result = measured;
            }
        }
        self.latest = Some(Measurement {
            at: now,
            result,
            requests: self.window[1].requests,
            min_requests: self.settings.min_requests.max(1),
            interval: self.settings.interval,
            failure_limit: ("failure_limit", self.settings.failure_limit.into()),
        });

        self.window.iter_mut().for_each(Observed::clear);
        let limits = self.settings.limits();
        let statuses: Vec<Status> = self.checks.iter().map(|(counters, _)| limits.assess(counters, false)).collect();
        // If any check has ended without success, the whole analysis stops. Assess the checks again with `terminating`
        // set, so that the unfinished ones end too.
        let terminating = statuses.iter().any(|status| status.is_bad());
        let statuses = self.checks.iter().map(|(counters, _)| limits.assess(counters, terminating));
        let statuses: Vec<Status> = statuses.collect();
        self.verdict = match verdict(&statuses) {
            Status::Pending | Status::Running => Verdict::Running,
            Status::Successful => Verdict::Successful,
            Status::Inconclusive => Verdict::Inconclusive,
            Status::Failed | Status::Error => {
                let failed = statuses.iter().position(|status| matches!(status, Status::Failed | Status::Error));
                let reason = failed.and_then(|index| self.checks[index].1);
                Verdict::Failed(reason.unwrap_or(Reason::Inconclusive))
            }
        };
    }
}
