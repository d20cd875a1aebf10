//! Groups traced attempts into calls. Infers the caller's retries and timeouts, and whether it tolerates a failed call.
//!
//! A retry is a call to the same endpoint after one that failed. A timeout is inferred if the calls that failed without
//! a response all lasted about equally long.

use std::collections::{BTreeMap, BTreeSet};

use telemetry::traces::Status;

use super::Traced;
use super::proxies::Targets;
use crate::duration_statistics::{mean, median, quantile, sorted, variance};
use crate::formatting::{count, significant};
use crate::inferred_model::{Link, Mark, Model, Retry};
use crate::span_grouping::{Call, Request, resolution, seconds};

const ATTEMPTS_MAX: u32 = 10;
/// The real duration of a dependency's request is unknown if its caller timed out. It is assumed to be this multiple of
/// the timeout.
const CENSORED: f64 = 1.3;
/// At most this many failed calls of a request are tracked as candidates for a retry.
const OPEN_FAILURES_MAX: usize = 100;
/// The duration quantile used as an outlier-resistant estimate of the slowest successful call.
const LONGEST_QUANTILE: f64 = 0.99;
/// The duration quantile used as an outlier-resistant estimate of the fastest failed call.
const SHORT_ERROR_QUANTILE: f64 = 0.1;
/// The duration quantile used as an outlier-resistant estimate of the slowest failed call.
const LONG_ERROR_QUANTILE: f64 = 0.9;
/// It takes this many errors of equal duration to infer a timeout.
const TIMEOUT_ERRORS_MIN: usize = 5;
/// Errors have equal durations if they differ by less than this fraction, plus [`TIMER_JITTER_S`].
const TIMEOUT_SPREAD: f64 = 0.03;
/// The absolute tolerance, in seconds, for differences in duration between calls that hit the same timeout.
const TIMER_JITTER_S: f64 = 0.002;
/// Calls that fail within this many seconds are not interpreted as timeouts.
const TIMEOUT_MIN_S: f64 = 0.01;
/// Failed calls are interpreted as timeouts only if successful calls came close to their duration. The slowest success
/// must have taken more than this fraction of that duration.
const SUCCESS_REACH_MIN: f64 = 0.3;
/// A call counts as timed out if it lasts more than this fraction of the timeout.
const NEAR_TIMEOUT: f64 = 0.95;
/// The timeout is estimated as this quantile of the durations of the calls that timed out.
const TIMEOUT_QUANTILE: f64 = 0.25;
/// A timeout is rounded if that changes it by less than this fraction, plus [`ROUNDING_S`].
const ROUNDING_SHARE: f64 = 0.04;
/// The absolute tolerance, in seconds, for rounding an inferred timeout to a round number.
const ROUNDING_S: f64 = 0.001;
/// An inferred timeout must be at least this fraction of the slowest successful call's duration.
const TIMEOUT_OF_LONGEST_MIN: f64 = 0.9;
/// A retry policy is inferred only if enough failed calls were retried: at least one for every `RETRIED_ONE_IN` failed
/// calls that were not.
const RETRIED_ONE_IN: usize = 4;
/// An attempt limit predicts how many calls should fail on all their attempts. The inferred limit is raised if that
/// prediction exceeds the observed number by this many standard deviations.
const EXHAUSTED_SIGMAS: f64 = 3.0;
/// Jitter and growth are inferred only for a backoff above this many seconds.
const MEASURABLE_BACKOFF_S: f64 = 0.005;
/// A backoff has jitter if its coefficient of variation exceeds this.
const JITTER_CV_MIN: f64 = 0.35;
/// The minimum number of third attempts needed to estimate the backoff multiplier.
const SECOND_RETRIES_MIN: usize = 3;
/// The backoff multiplier to assume if the traces have too little data to measure it.
const DEFAULT_BACKOFF_FACTOR: f64 = 2.0;
/// A retry in less than this many seconds counts as immediate.
const BACKOFF_MIN_S: f64 = 0.002;
/// The threshold for telling loops from retries, in calls per request. A real retry is extra to a request's usual
/// calls, but in a loop, the call after a failure is one of them. So if each apparent retry is merged into the call
/// before it, requests with a loop seem to make fewer calls than the others. The repeats count as a loop if that
/// shortfall exceeds this value.
const LOOP_CALL_DEFICIT: f64 = 0.5;

/// A call with all its attempts.
pub(super) struct LogicalCall<'a> {
    pub(super) target: usize,
    pub(super) attempts: Vec<&'a Call>,
}

impl LogicalCall<'_> {
    pub(super) fn first(&self) -> &Call {
        self.attempts[0]
    }

    pub(super) fn last(&self) -> &Call {
        self.attempts[self.attempts.len() - 1]
    }
}

/// Groups a request's outgoing attempts into calls, joining each retry to its failed attempt. Connection checkouts are
/// skipped.
pub(super) fn logical_calls<'a>(request: &'a Request, traced: &Traced<'_>, targets: &Targets) -> Vec<LogicalCall<'a>> {
    let mut calls: Vec<LogicalCall<'a>> = Vec::new();
    let mut failed: Vec<usize> = Vec::new();
    for call in &request.calls {
        let Some(callee) = call.callee else { continue };
        let target = targets.resolve(request.service, traced.requests[callee as usize].endpoint);
        let is_retried = |index: &usize| {
            calls[*index].target == target && calls[*index].last().end <= call.start + resolution(call.start)
        };
        let index = failed.iter().position(is_retried).map_or(calls.len(), |position| failed.remove(position));
        match calls.get_mut(index) {
            Some(earlier) => earlier.attempts.push(call),
            None => calls.push(LogicalCall { target, attempts: vec![call] }),
        }
        let is_loop = traced.loops.contains(&(request.endpoint as usize, target));
        failed.extend((!call.is_ok() && !is_loop && failed.len() < OPEN_FAILURES_MAX).then_some(index));
    }
    calls
}

/// Statistics of the traced calls from one service to another, used to infer timeouts and retries.
#[derive(Default)]
struct History {
    calls: usize,
    successes: Vec<f64>,
    /// The durations of the attempts that are marked as timeouts. `errors` holds those of other attempts that failed
    /// without a response.
    timeouts: Vec<f64>,
    errors: Vec<f64>,
    failed_attempts: usize,
    /// The observed retry backoffs: those before the second attempt, and those before the third.
    backoffs: [Vec<f64>; 2],
    retried_by_client: usize,
    most_attempts: u32,
    /// The number of calls whose final attempt failed, as `[calls that were not retried, calls that were]`.
    failed: [usize; 2],
    retried_methods: BTreeSet<String>,
}

impl History {
    fn add(&mut self, call: &LogicalCall<'_>, method: &str) {
        self.calls += 1;
        self.most_attempts = self.most_attempts.max(call.attempts.len() as u32);
        for attempt in &call.attempts {
            self.failed_attempts += usize::from(!attempt.is_ok());
            match attempt.status {
                Status::Ok => self.successes.push(attempt.seconds()),
                Status::Timeout if attempt.has_span => self.timeouts.push(attempt.seconds()),
                Status::Error if attempt.has_span => self.errors.push(attempt.seconds()),
                _ => {}
            }
        }
        for (backoffs, pair) in self.backoffs.iter_mut().zip(call.attempts.windows(2)) {
            backoffs.push(seconds(pair[0].end, pair[1].start));
        }
        self.retried_by_client += usize::from(call.attempts.len() > 1 && call.first().has_span);
        if !call.last().is_ok() && call.last().is_awaited {
            self.failed[usize::from(call.attempts.len() > 1)] += 1;
        }
        self.retried_methods.extend((call.attempts.len() > 1).then(|| method.to_owned()));
    }

    fn timeout(&self) -> Option<(f64, usize)> {
        let successes = sorted(self.successes.clone());
        let longest = quantile(&successes, LONGEST_QUANTILE);
        let errors = sorted(self.errors.clone());
        let low = quantile(&errors, SHORT_ERROR_QUANTILE);
        let high = quantile(&errors, LONG_ERROR_QUANTILE);
        let are_alike = errors.len() >= TIMEOUT_ERRORS_MIN
            && high - low < TIMEOUT_SPREAD * low + TIMER_JITTER_S
            && low > TIMEOUT_MIN_S
            && longest > SUCCESS_REACH_MIN * low;
        // Require the errors to be slower than the median success. Otherwise their equal durations only show that the
        // dependency has a constant latency.
        let are_timeouts = self.timeouts.is_empty() && are_alike && quantile(&successes, 0.5) < NEAR_TIMEOUT * low;
        let lengths = if are_timeouts { errors } else { sorted(self.timeouts.clone()) };
        let length = quantile(&lengths, TIMEOUT_QUANTILE);
        tracing::debug!(
            calls = lengths.len(),
            length,
            length_min = TIMEOUT_OF_LONGEST_MIN * longest,
            "tested for a timeout"
        );
        // Round to one or two digits if that is close: timers fire slightly late, and configured timeouts are usually
        // round numbers.
        let round = [1, 2].map(|digits| significant(length, digits));
        let round = round.into_iter().find(|round| (round - length).abs() < ROUNDING_SHARE * length + ROUNDING_S);
        (length > 0.0 && length >= TIMEOUT_OF_LONGEST_MIN * longest)
            .then(|| (round.unwrap_or(significant(length, 3)), lengths.len()))
    }

    fn retry(&self, files: &str) -> Option<Retry> {
        let retried = self.backoffs[0].len();
        tracing::debug!(retried, retried_min = (self.failed[0] / RETRIED_ONE_IN).max(1), "tested for retries");
        if retried == 0 || retried < self.failed[0] / RETRIED_ONE_IN {
            return None;
        }
        // In the simulation, retries fail as often as first attempts. If the real retries fail less often, allow more
        // attempts, so that the final error rate still matches.
        let failure = self.failed_attempts as f64 / (self.failed_attempts + self.successes.len()) as f64;
        let exhausted = |attempts: u32| self.calls as f64 * libm::pow(failure, f64::from(attempts));
        let mut attempts = self.most_attempts.min(ATTEMPTS_MAX);
        let seen = self.failed[1] as f64;
        let mut source = format!("{} retried calls in {files}", count(retried as f64));
        if exhausted(attempts) > seen + EXHAUSTED_SIGMAS * exhausted(attempts).sqrt() + 1.0 {
            attempts = (attempts..ATTEMPTS_MAX).find(|more| exhausted(*more) <= seen + 1.0).unwrap_or(ATTEMPTS_MAX);
            source += &format!("; at most {} attempts were seen, but retries fail less often", self.most_attempts);
        }
        let first = mean(&self.backoffs[0]);
        let has_jitter = first > MEASURABLE_BACKOFF_S && variance(&self.backoffs[0]).sqrt() > JITTER_CV_MIN * first;
        let first = if has_jitter { 2.0 * first } else { median(self.backoffs[0].clone()) };
        let factor = match self.backoffs[1].len() >= SECOND_RETRIES_MIN && first > MEASURABLE_BACKOFF_S {
            true => (mean(&self.backoffs[1]) / mean(&self.backoffs[0]) * 2.0).round().max(2.0) / 2.0,
            false => DEFAULT_BACKOFF_FACTOR,
        };
        let backoff = (if first < BACKOFF_MIN_S { 0.0 } else { significant(first, 2) }, factor);
        let is_in_proxy = 2 * self.retried_by_client < retried;
        Some(Retry { attempts, backoff, has_jitter, is_in_proxy, mark: Mark::Measured(source) })
    }
}

pub(super) fn infer(traced: &mut Traced<'_>, targets: &Targets, model: &mut Model) {
    traced.loops = loops(traced, targets);
    let mut histories: BTreeMap<(usize, usize), History> = BTreeMap::new();
    // Count the failed calls for each pair of caller and callee endpoints, as `[those whose parent request failed,
    // those whose parent request succeeded]`.
    let mut failures: BTreeMap<(usize, usize), [usize; 2]> = BTreeMap::new();
    for request in &traced.requests {
        for call in logical_calls(request, traced, targets) {
            let callee = &model.endpoints[call.target];
            histories.entry((request.service as usize, callee.service)).or_default().add(&call, &callee.route.method);
            if !call.last().is_ok() && call.last().is_awaited {
                failures.entry((request.endpoint as usize, call.target)).or_default()[usize::from(request.is_ok())] +=
                    1;
            }
        }
    }
    for (link, history) in histories {
        let _span = tracing::debug_span!("calls", from = model.services[link.0].name, to = model.services[link.1].name)
            .entered();
        let source = |calls: usize| Mark::Measured(format!("{} timeouts in {}", count(calls as f64), traced.files));
        let timeout = history.timeout().map(|(seconds, calls)| (seconds, source(calls)));
        let retry = history.retry(traced.files);
        tracing::debug!(?timeout, ?retry, "inferred call policies");
        let retried_methods = history.retried_methods;
        model.links.insert(link, Link { timeout, retry, retried_methods, ..Link::default() });
    }
    for ((caller, callee), [fatal, tolerated]) in
        failures.into_iter().filter(|(_, [fatal, tolerated])| *tolerated > (*fatal).max(1))
    {
        let link = (model.endpoints[caller].service, model.endpoints[callee].service);
        model.links.entry(link).or_default().optional.insert((caller, callee));
        let from = model.reference(caller);
        let to = model.reference(callee);
        let all = fatal + tolerated;
        let limit =
            format!("{from} survived {tolerated} of {all} failures of {to}, and is assumed to survive its outage too");
        model.add_unknown(
            &model.services[link.1].name.clone(),
            limit,
            "check the caller's error handling, or remove the `Fallback`",
        );
    }
    extend_timed_out(traced, model);
}

/// Finds calls that are made in a loop, which can look like retries after a failure. A retry adds to a request's number
/// of calls, whereas a loop makes the same number whether or not one fails.
fn loops(traced: &Traced<'_>, targets: &Targets) -> BTreeSet<(usize, usize)> {
    // For each pair of caller and callee endpoints, collect the number of calls that each request makes. The first list
    // is for requests without an apparent retry, and the second for requests with one.
    let mut counts: BTreeMap<(usize, usize), [Vec<f64>; 2]> = BTreeMap::new();
    for request in traced.requests.iter().filter(|request| request.is_ok()) {
        let mut own: BTreeMap<usize, (f64, bool)> = BTreeMap::new();
        for call in logical_calls(request, traced, targets) {
            let (count, is_retried) = own.entry(call.target).or_default();
            (*count, *is_retried) = (*count + 1.0, *is_retried || call.attempts.len() > 1);
        }
        for (target, (count, is_retried)) in own {
            counts.entry((request.endpoint as usize, target)).or_default()[usize::from(is_retried)].push(count);
        }
    }
    counts.retain(|_, [plain, retried]| {
        !plain.is_empty() && !retried.is_empty() && mean(retried) < mean(plain) - LOOP_CALL_DEFICIT
    });
    counts.into_keys().collect()
}

/// Treats a dependency's timed-out request as a slow success: the caller stopped waiting, so it took longer than the
/// span shows.
fn extend_timed_out(traced: &mut Traced<'_>, model: &Model) {
    for index in 0..traced.requests.len() {
        let request = &traced.requests[index];
        let crate::span_grouping::Cause::Call(caller) = request.source else { continue };
        let link = (traced.requests[caller as usize].service as usize, request.service as usize);
        let timeout = model.links.get(&link).and_then(|link| link.timeout.as_ref());
        let has_no_response = request.is_dependency && matches!(request.status, Status::Timeout | Status::Error);
        if let Some((timeout, _)) =
            timeout.filter(|(timeout, _)| has_no_response && request.seconds() > NEAR_TIMEOUT * timeout)
        {
            let request = &mut traced.requests[index];
            (request.status, request.end) = (Status::Ok, request.start + (CENSORED * timeout * 1e9) as u64);
        }
    }
}
