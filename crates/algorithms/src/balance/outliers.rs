//! Outlier detection: temporarily ejects backends that perform far worse than the rest.
//!
//! Consecutive failures eject a backend immediately. At the end of each interval, backends with an unusually low
//! success rate are ejected, and those whose ejection has expired return. The ejection time grows with each ejection
//! and shrinks again while the backend is healthy. The percentage of ejected backends is capped, so the default of 10%
//! never ejects from a pool of fewer than ten.
//!
//! Source: Envoy's `outlier_detection_impl.cc`, and `cluster_manager_impl.cc` for the merge window.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::BackendId;
use crate::outcome::{ErrorClass, ErrorDetail, Outcome};
use crate::support::validation::refuse;

/// Envoy outlier detection: temporarily ejects replicas that perform far worse than the rest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Outliers {
    /// Number of consecutive failures that ejects a replica; 0 disables this rule. Default: 5. Upstream: Envoy
    /// `consecutive_5xx`.
    pub in_a_row: u32,
    /// Number of consecutive gateway errors that ejects a replica: status 502, 503 or 504, or no response. If omitted,
    /// this rule is disabled. Upstream: Envoy `consecutive_gateway_failure`, Istio `consecutiveGatewayErrors`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_errors: Option<u32>,
    /// Interval between periodic checks, which compare the replicas' success rates and end expired ejections. Default:
    /// 10s. Upstream: Envoy `outlier_detection.interval`.
    pub interval: SimDuration,
    /// Base ejection time, multiplied by the replica's number of recent ejections. Default: 30s. Upstream: Envoy
    /// `base_ejection_time`.
    pub ejection: SimDuration,
    /// Maximum ejection time. Default: 5min. Upstream: Envoy `max_ejection_time`.
    pub ejection_max: SimDuration,
    /// Maximum percentage of replicas that may be ejected at once. Default: 10%. Upstream: Envoy
    /// `max_ejection_percent`.
    pub share_max: Ratio,
    /// Number of standard deviations below the mean success rate at which a replica is ejected; 0 disables this rule.
    /// Envoy gives the value in thousandths. Default: 1.9. Upstream: Envoy `success_rate_stdev_factor`.
    pub deviations: f64,
    /// Error rate at which a replica is ejected, regardless of the other replicas. If omitted, this rule is disabled.
    /// Upstream: Envoy `failure_percentage_threshold`.
    pub failures: Option<Ratio>,
    /// Number of replicas that must reach `requests_min` before success and error rates are evaluated. Default: 5.
    /// Upstream: Envoy `success_rate_minimum_hosts` and `failure_percentage_minimum_hosts`.
    pub backends_min: u32,
    /// Number of requests that a replica must handle in an interval for its rates to be evaluated. Default: 100.
    /// Upstream: Envoy `success_rate_request_volume` and `failure_percentage_request_volume`.
    pub requests_min: u32,
    /// The window in which routing updates are merged. If a replica is ejected or returns less than `merge_window`
    /// after the previous update, the next update is delayed by `merge_window`. A replica that fails as soon as it
    /// returns therefore keeps receiving traffic during that delay. Default: no delay; Envoy's default is 1s. Upstream:
    /// Envoy 1.40 `common_lb_config.update_merge_window`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub merge_window: Option<SimDuration>,
}

impl Default for Outliers {
    fn default() -> Outliers {
        Outliers {
            in_a_row: 5,
            gateway_errors: None,
            interval: SimDuration::from_secs(10),
            ejection: SimDuration::from_secs(30),
            ejection_max: SimDuration::from_secs(300),
            share_max: Ratio::new(0.1),
            deviations: 1.9,
            failures: None,
            backends_min: 5,
            requests_min: 100,
            merge_window: None,
        }
    }
}

impl Outliers {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.gateway_errors == Some(0), "gateway_errors", "must be at least 1");
        refuse!(
            self.in_a_row > 0 && self.gateway_errors.is_some_and(|count| count >= self.in_a_row),
            "gateway_errors",
            "has no effect unless it is less than `in_a_row` ({}), or `in_a_row` is 0",
            self.in_a_row
        );
        refuse!(self.interval == SimDuration::ZERO, "interval", "must be longer than 0s");
        refuse!(self.ejection == SimDuration::ZERO, "ejection", "must be longer than 0s");
        refuse!(
            self.ejection_max < self.ejection,
            "ejection_max",
            "{} must be at least `ejection` ({})",
            self.ejection_max,
            self.ejection
        );
        refuse!(self.share_max > Ratio::ONE, "share_max", "must be at most 100%, found {}", self.share_max);
        refuse!(self.share_max == Ratio::ZERO, "share_max", "must be greater than 0%");
        refuse!(!(self.deviations.is_finite() && self.deviations >= 0.0), "deviations", "must be 0 or more");
        refuse!(self.failures == Some(Ratio::ZERO), "failures", "must be greater than 0%");
        Ok(())
    }
}

/// The outlier detection state of one backend.
#[derive(Clone, Copy, Debug, Default)]
struct Record {
    in_a_row: u32,
    gateway_errors: u32,
    /// The numbers of requests and failures in the current interval.
    requests: u32,
    failures: u32,
    ejected: Option<Time>,
    /// Whether routing currently excludes this backend. It lags behind `ejected` while `merge_window` delays a routing
    /// update.
    is_excluded: bool,
    /// The number of recent ejections, which multiplies the ejection time.
    times: u32,
    returned: Time,
    /// Whether the backend is out of service, regardless of ejection.
    is_down: bool,
}

/// The outlier detection state of all backends in a pool.
#[derive(Clone, Debug)]
pub(crate) struct OutlierRecords {
    settings: Outliers,
    records: Vec<Record>,
    next: Time,
    /// When routing was last updated.
    updated: Option<Time>,
    /// When the routing update that `merge_window` has delayed will be applied.
    update_due: Option<Time>,
    /// Whether routing was updated since `judge` last reported it.
    has_update: bool,
}

impl OutlierRecords {
    pub(crate) fn new(settings: Outliers) -> OutlierRecords {
        OutlierRecords {
            next: Time::ZERO + settings.interval,
            settings,
            records: Vec::new(),
            updated: None,
            update_due: None,
            has_update: false,
        }
    }

    pub(crate) fn push(&mut self) {
        self.records.push(Record::default());
    }

    pub(crate) fn is_excluded(&self, id: BackendId) -> bool {
        self.records[id.index()].is_excluded
    }

    /// Resets a backend's record when it leaves service or returns, possibly as a different replica.
    pub(crate) fn set_up(&mut self, id: BackendId, up: bool) {
        self.records[id.index()] = Record { is_down: !up, ..Record::default() };
    }

    /// Runs the periodic outlier checks and delayed routing updates that are due, and returns whether routing has
    /// changed.
    pub(crate) fn judge(&mut self, now: Time) -> bool {
        while self.next <= now {
            let at = self.next;
            self.apply_due_update(at);
            let returned = self.end_expired_ejections(at);
            if self.compare(at) || returned {
                self.schedule_update(at);
            }
            let interval = self.settings.interval;
            for record in &mut self.records {
                (record.requests, record.failures) = (0, 0);
                if record.ejected.is_none() && at.since(record.returned) >= interval {
                    record.times = record.times.saturating_sub(1);
                }
            }
            self.next = at + interval;
            // Skip intervals without requests, because they change nothing while no backend is ejected.
            if self.records.iter().all(|record| record.ejected.is_none() && record.times == 0) && self.next <= now {
                let behind = now.since(self.next).as_nanos() / self.settings.interval.as_nanos();
                self.next = self.next + self.settings.interval * behind;
            }
        }
        self.apply_due_update(now);
        std::mem::take(&mut self.has_update)
    }

    /// Updates routing after an ejection or return: immediately, unless the last update is within the merge window.
    fn schedule_update(&mut self, now: Time) {
        match (self.settings.merge_window, self.updated) {
            (Some(window), Some(updated)) if window > SimDuration::ZERO && now <= updated + window => {
                self.update_due.get_or_insert(now + window);
            }
            _ => self.update(now),
        }
    }

    fn apply_due_update(&mut self, now: Time) {
        if let Some(due) = self.update_due.filter(|due| *due <= now) {
            self.update(due);
        }
    }

    fn update(&mut self, now: Time) {
        (self.updated, self.update_due, self.has_update) = (Some(now), None, true);
        for record in &mut self.records {
            record.is_excluded = record.ejected.is_some();
        }
    }

    fn end_expired_ejections(&mut self, now: Time) -> bool {
        let Outliers { ejection, ejection_max, .. } = self.settings;
        let mut changed = false;
        for record in &mut self.records {
            let lasts = (ejection * u64::from(record.times)).min(ejection_max);
            if record.ejected.is_some_and(|since| now.since(since) >= lasts) {
                *record =
                    Record { times: record.times, is_excluded: record.is_excluded, returned: now, ..Record::default() };
                changed = true;
            }
        }
        changed
    }

    /// Ejects the backends whose success or error rate makes them outliers. Returns whether any was ejected.
    fn compare(&mut self, now: Time) -> bool {
        let Outliers { deviations, failures, backends_min, requests_min, .. } = self.settings;
        let rates: Vec<(usize, f64)> = self
            .records
            .iter()
            .enumerate()
            .filter(|(_, record)| record.ejected.is_none() && record.requests >= requests_min.max(1))
            .map(|(index, record)| (index, 1.0 - f64::from(record.failures) / f64::from(record.requests)))
            .collect();
        if rates.len() < backends_min as usize || rates.is_empty() {
            return false;
        }
        let count = rates.len() as f64;
        let mean = rates.iter().map(|(_, rate)| rate).sum::<f64>() / count;
        let variance = rates.iter().map(|(_, rate)| (rate - mean) * (rate - mean)).sum::<f64>() / count;
        let least = mean - deviations * variance.sqrt();
        let is_outlier = |rate: f64| {
            (deviations > 0.0 && rate < least) || failures.is_some_and(|most| 1.0 - rate >= most.fraction())
        };
        let outliers = rates.into_iter().filter(|(_, rate)| is_outlier(*rate));
        outliers.fold(false, |changed, (index, _)| self.eject(now, index) || changed)
    }

    fn eject(&mut self, now: Time, index: usize) -> bool {
        let Outliers { ejection, ejection_max, share_max, .. } = self.settings;
        let ejected = self.records.iter().filter(|record| record.ejected.is_some()).count() + 1;
        let all = self.records.iter().filter(|record| !record.is_down).count();
        let may = 100.0 * ejected as f64 / all as f64 <= 100.0 * share_max.fraction();
        let record = &mut self.records[index];
        if may && record.ejected.replace(now).is_none() && ejection * u64::from(record.times) < ejection_max + ejection
        {
            record.times += 1;
        }
        may
    }

    /// Records the outcome of a call, and returns whether it ejected the backend.
    pub(crate) fn settled(&mut self, now: Time, id: BackendId, outcome: Outcome, detail: Option<ErrorDetail>) -> bool {
        let record = &mut self.records[id.index()];
        if outcome == Outcome::Cancelled || record.ejected.is_some() {
            return false;
        }
        record.requests += 1;
        // Treat 429 like a success. Envoy counts only 5xx and missing responses, so it does not eject a replica that
        // sheds load with 429.
        let Some(detail) = detail.filter(|detail| *detail != ErrorDetail::Status(429)) else {
            (record.in_a_row, record.gateway_errors) = (0, 0);
            return false;
        };
        record.failures += 1;
        record.in_a_row += 1;
        record.gateway_errors = if ErrorClass::GatewayError.contains(detail) { record.gateway_errors + 1 } else { 0 };
        if Some(record.gateway_errors) == self.settings.gateway_errors {
            record.gateway_errors = 0;
            record.in_a_row %= self.settings.in_a_row.max(1);
        } else if record.in_a_row == self.settings.in_a_row {
            record.in_a_row = 0;
        } else {
            return false;
        }
        self.apply_due_update(now);
        let is_ejected = self.eject(now, id.index());
        if is_ejected {
            self.schedule_update(now);
        }
        is_ejected
    }
}
