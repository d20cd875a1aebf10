//! Adjusts two times of every endpoint after each fitting simulation. Its own time is the time that a request spends
//! outside calls. Its transit time is the client span's duration minus the server span's.

use super::{CHANGE_BASE_MIN_S, Simulated};
use crate::distribution_fit::SHORTEST;
use crate::inferred_model::{Body, Cpu, Model, OwnTime, Transit, Workload};

/// Fitting never reduces an endpoint's own time (the time outside its calls) below this fraction of the measured value.
const KEPT_MIN: f64 = 0.05;
/// The largest relative change to an endpoint's time in one fitting iteration.
const CHANGE_MAX: f64 = 0.4;
/// A service's assumed CPU time is multiplied by this factor when a simulation shows that it is too high.
const REFUTED_FACTOR: f64 = 0.5;
/// The fitting step size is multiplied by this factor whenever a correction reverses the direction of the previous one.
const REVERSAL_DAMPING: f64 = 0.6;
/// Queueing amplifies any change to a service time, so each correction is divided by the endpoint's stretch: the ratio
/// of its simulated time to its configured time. This is the largest stretch that is used.
const STRETCH_MAX: f64 = 3.0;
/// An endpoint counts as queueing if its simulated time exceeds this multiple of the time configured in its steps.
const QUEUEING_STRETCH: f64 = 1.1;
/// An endpoint's time is adjusted only if it had at least this many simulated requests.
const SIMULATED_MIN: f64 = 10.0;
/// Changes in `spread` are divided by this value in the convergence test, so that they weigh less than changes in the
/// mean. `spread` is the factor that scales an endpoint's standard deviation.
const SPREAD_DISCOUNT: f64 = 10.0;
/// If fitting has already scaled a service time's standard deviation below this fraction of the measured one, any
/// excess variance that remains is attributed to queueing for the CPU.
const NARROW_SPREAD: f64 = 0.35;
/// Simulated and measured latency variances are compared only once the mean latencies match within this fraction.
const SETTLED_ERROR: f64 = 0.1;
/// An assumed CPU time is rejected as too high only if the endpoint has at least this many requests, both in the
/// telemetry and in the simulation.
const REFUTING_REQUESTS_MIN: f64 = 100.0;
/// An assumed CPU time is rejected as too high only if the simulated time in the service exceeds this multiple of the
/// configured time.
const REFUTING_STRETCH: f64 = 1.05;
/// An assumed CPU time is rejected as too high only if the simulated latency variance exceeds this multiple of the
/// measured variance.
const REFUTING_VARIANCE: f64 = 1.3;
/// A difference in mean time within this many standard errors is ignored.
const NOISE_SIGMAS: f64 = 2.0;
/// A server span is taken to include queueing time if the transit time (client span minus server span) is less than
/// this fraction of the simulated queueing time.
const QUEUE_OUTSIDE_MIN: f64 = 0.5;
/// A threshold for the simulated waiting that the traces do not explain, as a fraction of the mean service time. The
/// variance of a traced service time is adjusted only above this threshold.
const SPREAD_WAIT_MIN: f64 = 0.03;
/// Decides whether to use the median transit time (client span minus server span) instead of the mean. The median is
/// used if simulated queueing explains enough of the difference between the two: `queueing > SKEW_EXPLAINED_MIN * (mean
/// - queueing - median)`.
const SKEW_EXPLAINED_MIN: f64 = 0.5;
/// A dependency's time is measured from client spans, which can include the caller's wait for its own event loop. At
/// most this fraction of the measured time is attributed to that wait.
const CALLER_WAIT_MAX: f64 = 0.8;
/// A distribution's width is left unchanged if the simulated and measured variances match within this fraction, plus
/// sampling error.
const VARIANCE_TOLERANCE: f64 = 0.03;
/// The relative sampling error of a variance is estimated as `VARIANCE_NOISE / sqrt(sample size)`.
const VARIANCE_NOISE: f64 = 6.0;
/// One iteration corrects this fraction of the error in variance.
const SPREAD_GAIN: f64 = 0.6;
/// A narrowed distribution keeps at least this fraction of its variance.
const VARIANCE_KEPT_MIN: f64 = 0.01;

/// Controls how far an endpoint's time moves towards its target in each fitting iteration. The `gain` is reduced after
/// each overshoot.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    gain: f64,
    was_up: Option<bool>,
}

impl Default for Step {
    fn default() -> Step {
        Step { gain: 1.0, was_up: None }
    }
}

impl Step {
    /// Returns `current` moved one step towards `target`. `planned` is the time configured in the endpoint's steps, and
    /// `stretch` is the ratio of the simulated time to it. Queueing amplifies any change, so a larger `stretch` gives a
    /// smaller step.
    fn towards(&mut self, current: f64, target: f64, planned: f64, stretch: f64) -> f64 {
        let is_up = target > current;
        if self.was_up.replace(is_up).is_some_and(|was_up| was_up != is_up) {
            self.gain *= REVERSAL_DAMPING;
        }
        let change = self.gain * (target - current) / stretch.clamp(1.0, STRETCH_MAX);
        current
            + change
                .clamp(-CHANGE_MAX * planned, if stretch < QUEUEING_STRETCH { f64::MAX } else { CHANGE_MAX * planned })
    }
}

/// Adjusts all endpoints, and returns the largest relative change.
pub(super) fn adjust(model: &mut Model, runs: &[Option<&Simulated>], steps: &mut [Step], is_loaded: bool) -> f64 {
    let before = model.clone();
    let errors = latency_errors(&before, runs);
    model.endpoints.iter_mut().filter_map(|endpoint| endpoint.time.as_mut()).for_each(|time| time.caller_wait = 0.0);
    for (index, (run, step)) in runs.iter().zip(steps).enumerate() {
        let (Some(run), Some(time)) = (run.filter(|run| run.own.count >= SIMULATED_MIN), &before.endpoints[index].time)
        else {
            continue;
        };
        match time.is_whole_latency {
            true => fit_latency(model, index, (run, &errors), step),
            false if is_loaded => fit_traced(model, &before, index, run, step),
            false => {}
        }
    }
    // Test whether the assumed CPU time is too high only if most requests arrive at random. The test needs queueing for
    // a core, which evenly spaced requests never cause.
    let signed =
        |workload: &Workload| if workload.is_random { workload.observed.count } else { -workload.observed.count };
    let is_random = before.workloads.iter().map(signed).sum::<f64>() > 0.0;
    let refuted =
        (0..runs.len()).filter(|index| is_random && runs[*index].is_some_and(|run| refutes_cpu(&before, *index, run)));
    for service in refuted.map(|index| before.endpoints[index].service) {
        tracing::debug!(service = before.services[service].name, "assumed CPU time reduced: latency varies too much");
        model.services[service].refuted_cpu = 1.0 - REFUTED_FACTOR * (1.0 - before.services[service].refuted_cpu);
    }
    let change = |index: usize| {
        let total = |model: &Model| model.planned_time(index) + model.endpoints[index].transit.fitted;
        let spread = |model: &Model| model.endpoints[index].time.as_ref().map_or(1.0, |time| time.spread);
        // Divide by at least `CHANGE_BASE_MIN_S`, so that microsecond changes in fast endpoints, such as cache lookups,
        // do not count as large relative changes.
        ((total(model) - total(&before)).abs() / total(&before).max(CHANGE_BASE_MIN_S))
            .max((spread(model) - spread(&before)).abs() / SPREAD_DISCOUNT)
    };
    (0..runs.len()).map(change).fold(0.0, f64::max)
}

/// Whether the assumed CPU time is too high. The sign of this is that requests queue for the CPU, which makes the
/// simulated latency vary more than the measured latency.
fn refutes_cpu(model: &Model, index: usize, run: &Simulated) -> bool {
    let endpoint = &model.endpoints[index];
    let Some(time) = endpoint.time.as_ref().filter(|time| time.is_whole_latency) else { return false };
    let simulated = if endpoint.observed.includes_queue { &run.latency } else { &run.after_queue };
    let measured = time.measured.variance();
    let is_narrow = time.spread < NARROW_SPREAD;
    // Run this test only once the mean latency matches. Before that, excess variance could come from a service time
    // that is still too long.
    let is_settled = (simulated.mean() / 1e9 / time.measured.mean() - 1.0).abs() < SETTLED_ERROR;
    model.services[endpoint.service].cpu == Cpu::Unknown
        && endpoint.observed.count.min(run.own.count) >= REFUTING_REQUESTS_MIN
        && run.own.mean() > REFUTING_STRETCH * model.planned_time(index)
        && is_settled
        && (is_narrow || measured == 0.0)
        && histogram_variance(simulated) > REFUTING_VARIANCE * measured
}

/// Returns each endpoint's latency error in seconds: its measured mean latency minus its simulated mean latency.
fn latency_errors(model: &Model, runs: &[Option<&Simulated>]) -> std::collections::BTreeMap<String, f64> {
    let error = |(index, run): (usize, &Option<&Simulated>)| {
        let run = run.filter(|run| !run.latency.is_empty())?;
        let endpoint = &model.endpoints[index];
        let simulated = if endpoint.observed.includes_queue { &run.latency } else { &run.after_queue };
        endpoint.time.as_ref().filter(|time| time.is_whole_latency)?;
        Some((model.reference(index), endpoint.observed.latency.as_ref()?.mean - simulated.mean() / 1e9))
    };
    runs.iter().enumerate().filter_map(error).collect()
}

/// Fits the service time of an endpoint for which only the total latency was measured. The part of its latency error
/// that comes from its callees is ignored, because the same iteration corrects those callees.
fn fit_latency(
    model: &mut Model,
    index: usize,
    (run, errors): (&Simulated, &std::collections::BTreeMap<String, f64>),
    step: &mut Step,
) {
    let Some(error) = errors.get(&model.reference(index)) else { return };
    let of_callees: f64 =
        run.calls.iter().filter_map(|(callee, count)| Some(errors.get(callee)? * count / run.own.count)).sum();
    let has_cpu = matches!(model.services[model.endpoints[index].service].cpu, Cpu::Measured { .. });
    let planned = model.planned_time(index).max(SHORTEST);
    let endpoint = &mut model.endpoints[index];
    let Some(time) = &mut endpoint.time else { return };
    let simulated = if endpoint.observed.includes_queue { &run.latency } else { &run.after_queue };
    let variance = histogram_variance(simulated);
    let spread = time.spread;
    let stretch = (run.own.mean() + run.queued.mean()) / planned;
    // Check whether the simulated latency is too high because requests queue for the CPU. If so, reduce the variance of
    // the service time, because a CPU time that was measured must not be shortened.
    let queues_for_cpu =
        has_cpu && *error < 0.0 && stretch > QUEUEING_STRETCH && time.cpu > (1.0 - CHANGE_MAX) * time.mean;
    if queues_for_cpu || error.abs() < SETTLED_ERROR * time.measured.mean() {
        fit_spread(time, variance, run.own.count);
    }
    let least = if queues_for_cpu && time.spread < spread { time.cpu.min(time.mean) } else { 0.0 };
    if (error - of_callees).abs() > NOISE_SIGMAS * (variance / run.own.count).sqrt() {
        let target = time.mean + error - of_callees;
        // Without queueing, latency changes by exactly as much as the service time, so apply the whole correction at
        // once.
        let next = if stretch < QUEUEING_STRETCH { target } else { step.towards(time.mean, target, planned, stretch) };
        time.mean = next.max(least).min(time.measured.mean()).max(SHORTEST);
    }
}

/// Fits a traced endpoint's service time and client-to-server overhead (transit), so that they match the measurements
/// once simulated waiting is added.
fn fit_traced(model: &mut Model, before: &Model, index: usize, run: &Simulated, step: &mut Step) {
    let planned = before.planned_time(index);
    let carried = before.carried_transit(index);
    let is_event_loop = model.services[model.endpoints[index].service].is_event_loop;
    let endpoint = &mut model.endpoints[index];
    let Some(time) = &mut endpoint.time else { return };
    // Compute the simulated waiting inside the service, and ignore it if it is within sampling noise.
    let inside = run.own.mean() - planned - before.held_time(index) - before.publishing_time(index);
    let inside = if inside > NOISE_SIGMAS * (run.own.variance() / run.own.count).sqrt() { inside } else { 0.0 };
    let mut unexplained = (inside - time.known_wait).max(0.0);
    let mut queued = run.queued.mean();
    // A request waits for an event loop once before its span begins, and again during each of its calls. Divide the
    // total wait evenly among these occasions.
    if is_event_loop {
        let at_start = unexplained / (1.0 + before.sum_over_calls(index, &|_| 1.0));
        (queued, unexplained) = (queued + at_start, unexplained - at_start);
    }
    // CPU time that does not fit inside the spans must be spent outside them, so subtract it from the transit time.
    let outside = (time.cpu - time.measured.mean() - before.held_time(index) - carried).max(0.0);
    let fitted = (transit(endpoint.transit, queued) - outside).max(0.0);
    time.own_transit = fitted.min(endpoint.transit.own_max);
    endpoint.transit.fitted = fitted - time.own_transit;
    // If the transit time (client span minus server span) is much shorter than the simulated queueing time, the server
    // span must include queueing. Subtract that queueing from the service time too.
    let gap = endpoint.transit.measured.filter(|gap| *gap < QUEUE_OUTSIDE_MIN * queued && !is_event_loop);
    unexplained += gap.map_or(0.0, |gap| queued - gap);
    if is_event_loop {
        time.mean = time.measured.mean() - unexplained.min(carried);
        return charge_dependencies(model, index, unexplained - unexplained.min(carried));
    }
    if !time.is_exact {
        let target = (time.measured.mean() - unexplained).max(KEPT_MIN * time.measured.mean());
        time.mean =
            step.towards(time.mean, target, planned, 1.0 + inside / planned.max(SHORTEST)).min(time.measured.mean());
        if unexplained > SPREAD_WAIT_MIN * time.measured.mean() && time.known_wait == 0.0 {
            fit_spread(time, run.own.variance(), run.own.count);
        }
    }
}

/// Returns the measured transit time (client span minus server span), less the `queued` time, which the simulation
/// already adds.
fn transit(transit: Transit, queued: f64) -> f64 {
    let rest = transit.measured.unwrap_or(0.0) - queued;
    // If queueing explains much of the difference between the mean and the median, treat the rest as noise and use the
    // median.
    if transit.typical > 0.0 && queued > SKEW_EXPLAINED_MIN * (rest - transit.typical) {
        rest.min(transit.typical)
    } else {
        rest
    }
}

/// Subtracts the time that `caller` waits for its own event loop from the measured times of its dependencies. Those
/// times come from the caller's client spans, which include that wait.
fn charge_dependencies(model: &mut Model, caller: usize, wait: f64) {
    let dependencies = std::cell::RefCell::new(Vec::new());
    let calls = model.sum_over_calls(caller, &|callee| {
        let is_dependency = matches!(model.endpoints[callee].body, Body::Dependency(_));
        dependencies.borrow_mut().extend(is_dependency.then_some(callee));
        f64::from(is_dependency)
    });
    for callee in dependencies.into_inner() {
        if let Some(time) = &mut model.endpoints[callee].time {
            time.caller_wait = (wait / calls.max(1.0)).min(CALLER_WAIT_MAX * time.measured.mean());
        }
    }
}

/// Narrows or widens the distribution, so that the simulated variance becomes the measured one.
fn fit_spread(time: &mut OwnTime, simulated: f64, count: f64) {
    let measured = time.measured.variance();
    if measured > 0.0 && (simulated / measured - 1.0).abs() > VARIANCE_TOLERANCE + VARIANCE_NOISE / count.sqrt() {
        let squared = time.spread * time.spread + SPREAD_GAIN * (1.0 - simulated / measured);
        time.spread = squared.clamp(VARIANCE_KEPT_MIN, 1.0).sqrt();
    }
}

/// The variance of a latency histogram, in seconds squared.
fn histogram_variance(histogram: &sim_core::stats::Histogram) -> f64 {
    let square = |bucket: sim_core::stats::Bucket| {
        let distance = (bucket.lower as f64 + bucket.upper as f64) / 2.0 - histogram.mean();
        bucket.count as f64 * distance * distance
    };
    histogram.buckets().map(square).sum::<f64>() / histogram.count().max(1) as f64 / 1e18
}
