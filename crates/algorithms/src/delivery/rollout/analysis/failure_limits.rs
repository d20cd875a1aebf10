//! Turns counts of successful, failed and inconclusive measurements into a verdict, using the limits of Argo Rollouts.
//!
//! Source: argoproj/argo-rollouts, analysis/analysis.go (assessMetricStatus, assessRunStatus).

use super::Measured;

/// The default number of consecutive measurement errors that are tolerated.
pub const CONSECUTIVE_ERROR_LIMIT: u32 = 4;

/// Measurements of one metric so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of failed measurements.
    pub failed: u32,
    /// The number of successful measurements.
    pub successful: u32,
    /// The number of inconclusive measurements.
    pub inconclusive: u32,
    /// The number of most recent consecutive measurements that could not be taken.
    pub consecutive_error: u32,
    /// The number of most recent consecutive measurements that succeeded.
    pub consecutive_success: u32,
    /// The total number of measurements, excluding those that could not be taken.
    pub count: u32,
    /// Whether the latest measurement has completed, or `None` if none has started.
    pub last_is_complete: Option<bool>,
}

impl Counters {
    pub(super) fn add(&mut self, measured: Measured) {
        self.count += 1;
        self.last_is_complete = Some(true);
        self.consecutive_error = 0;
        self.consecutive_success = if measured == Measured::Successful { self.consecutive_success + 1 } else { 0 };
        match measured {
            Measured::Successful => self.successful += 1,
            Measured::Failed(_) => self.failed += 1,
            Measured::Inconclusive => self.inconclusive += 1,
        }
    }
}

/// The limits that decide the status of one metric. `None` selects a field's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The number of failed measurements tolerated. A negative value means no limit. Default: 0.
    pub failure: Option<i32>,
    /// The number of inconclusive measurements tolerated. Default: 0.
    pub inconclusive: Option<u32>,
    /// The number of consecutive measurement errors tolerated. Default: 4.
    pub consecutive_error: Option<u32>,
    /// The number of consecutive successes after which the metric passes. Default: none.
    pub consecutive_success: Option<u32>,
    /// The number of measurements to take. Default: 1, or unlimited if `repeated` is true.
    pub count: Option<u32>,
    /// Whether the metric has an interval, so that it is measured repeatedly.
    pub repeated: bool,
}

/// The status of a metric or of a whole analysis run. Later variants are worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// Nothing was measured yet.
    Pending,
    /// More measurements are needed.
    Running,
    /// The metric passed.
    Successful,
    /// The measurements did not allow a decision.
    Inconclusive,
    /// The metric could not be measured.
    Error,
    /// The metric failed.
    Failed,
}

impl Status {
    pub(super) fn is_bad(self) -> bool {
        self > Status::Successful
    }
}

impl Limits {
    /// Returns the status of a metric with these measurements. `terminating` is whether the run is being stopped.
    pub fn assess(&self, counters: &Counters, terminating: bool) -> Status {
        match counters.last_is_complete {
            None if terminating => return Status::Successful,
            None => return Status::Pending,
            Some(false) => return Status::Running,
            Some(true) => {}
        }
        if let Some(bad) = self.exceeded(counters) {
            return bad;
        }
        let success = self.consecutive_success.filter(|limit| *limit > 0);
        if success.is_some_and(|limit| counters.consecutive_success >= limit) {
            return Status::Successful;
        }
        let once = if self.repeated { None } else { Some(1) };
        let count = self.count.filter(|count| *count > 0).or(once);
        if count.is_some_and(|count| counters.count >= count) {
            let failure = self.failure.is_none_or(|limit| limit >= 0);
            return match (failure, success.is_some()) {
                (true, true) => Status::Inconclusive,
                (false, true) => Status::Failed,
                (_, false) => Status::Successful,
            };
        }
        if terminating { Status::Successful } else { Status::Running }
    }

    /// Returns the status for an exceeded limit, if any. If several are exceeded, `Error` takes precedence over
    /// `Inconclusive`, and `Inconclusive` over `Failed`.
    fn exceeded(&self, counters: &Counters) -> Option<Status> {
        let failure = u32::try_from(self.failure.unwrap_or(0)).ok();
        let limits = [
            (failure.is_some_and(|limit| counters.failed > limit), Status::Failed),
            (counters.inconclusive > self.inconclusive.unwrap_or(0), Status::Inconclusive),
            (counters.consecutive_error > self.consecutive_error.unwrap_or(CONSECUTIVE_ERROR_LIMIT), Status::Error),
        ];
        limits.into_iter().rev().find_map(|(exceeded, status)| exceeded.then_some(status))
    }
}

/// Returns the status of a run: `Running` while any metric is unfinished, and then the worst status of its metrics.
pub fn verdict(metrics: &[Status]) -> Status {
    let is_open = |status: &Status| matches!(status, Status::Pending | Status::Running);
    let worst = metrics.iter().copied().max().unwrap_or(Status::Successful);
    if metrics.iter().any(is_open) { Status::Running } else { worst }
}
