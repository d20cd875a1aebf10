//! Adjusts the own time and the transit of each endpoint after a run.

use super::Simulated;
use crate::model::{Body, Cpu, Model, OwnTime, Transit, Workload};

/// Fitting never reduces an endpoint's own time below this fraction of the measured value.
const KEPT_MIN: f64 = 0.05;
/// The largest relative change in one run.
const CHANGE_MAX: f64 = 0.4;
/// The factor on the assumed CPU time of a service, after a run that refutes it.
const REFUTED_FACTOR: f64 = 0.5;

/// The step size with which an endpoint's time approaches its target. The gain is reduced after each overshoot.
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
    /// Moves `current` towards `target`. `stretch` is the ratio of simulated to planned time. Queueing amplifies any
    /// change, so a larger `stretch` gives a smaller step.
    fn towards(&mut self, current: f64, target: f64, planned: f64, stretch: f64) -> f64 {
        let is_up = target > current;
        if self.was_up.replace(is_up).is_some_and(|was_up| was_up != is_up) {
            self.gain *= 0.6;
        }
        let change = self.gain * (target - current) / stretch.clamp(1.0, 3.0);
        current + change.clamp(-CHANGE_MAX * planned, if stretch < 1.1 { f64::MAX } else { CHANGE_MAX * planned })
    }
}

/// Adjusts all endpoints, and returns the largest relative change.
pub(super) fn adjust(model: &mut Model, runs: &[Option<&Simulated>], steps: &mut [Step], is_loaded: bool) -> f64 {
    let before = model.clone();
    let errors = latency_errors(&before, runs);
    model.endpoints.iter_mut().filter_map(|endpoint| endpoint.time.as_mut()).for_each(|time| time.caller_wait = 0.0);
    for (index, (run, step)) in runs.iter().zip(steps).enumerate() {
        let (Some(run), Some(time)) = (run.filter(|run| run.own.count >= 10.0), &before.endpoints[index].time) else {
            continue;
        };
        match time.is_whole_latency {
            true => fit_latency(model, index, (run, &errors), step),
            false if is_loaded => fit_traced(model, &before, index, run, step),
            false => {}
        }
    }
    // Evenly spaced requests never queue for a core, so only random arrivals can refute the assumed CPU time.
    let signed =
        |workload: &Workload| if workload.is_random { workload.observed.count } else { -workload.observed.count };
    let is_random = before.workloads.iter().map(signed).sum::<f64>() > 0.0;
    let refuted =
        (0..runs.len()).filter(|index| is_random && runs[*index].is_some_and(|run| refutes_cpu(&before, *index, run)));
    for service in refuted.map(|index| before.endpoints[index].service) {
        model.services[service].refuted_cpu = 1.0 - REFUTED_FACTOR * (1.0 - before.services[service].refuted_cpu);
    }
    let change = |index: usize| {
        let total = |model: &Model| model.planned_time(index) + model.endpoints[index].transit.fitted;
        let spread = |model: &Model| model.endpoints[index].time.as_ref().map_or(1.0, |time| time.spread);
        // The 2 ms floor ignores microsecond changes in fast endpoints, such as cache lookups.
        ((total(model) - total(&before)).abs() / total(&before).max(2e-3))
            .max((spread(model) - spread(&before)).abs() / 10.0)
    };
    (0..runs.len()).map(change).fold(0.0, f64::max)
}

/// Whether the assumed CPU time is too high: queueing for it gives the simulated latency more variance than was
/// measured.
fn refutes_cpu(model: &Model, index: usize, run: &Simulated) -> bool {
    let endpoint = &model.endpoints[index];
    let Some(time) = endpoint.time.as_ref().filter(|time| time.is_whole_latency) else { return false };
    let simulated = if endpoint.observed.includes_queue { &run.latency } else { &run.after_queue };
    let measured = time.measured.variance();
    let is_narrow = time.spread < 0.35;
    // Wait until the mean matches, so that excess variance cannot come from too long a service time.
    let is_settled = (simulated.mean() / 1e9 / time.measured.mean() - 1.0).abs() < 0.1;
    model.services[endpoint.service].cpu == Cpu::Unknown
        && endpoint.observed.count.min(run.own.count) >= 100.0
        && run.own.mean() > 1.05 * model.planned_time(index)
        && is_settled
        && (is_narrow || measured == 0.0)
        && histogram_variance(simulated) > 1.3 * measured
}

/// By how much the measured mean latency of each endpoint exceeds the simulated one.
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

/// Fits an endpoint of which only the whole latency is known. Its callees are corrected at the same time.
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
    let planned = model.planned_time(index).max(1e-6);
    let endpoint = &mut model.endpoints[index];
    let Some(time) = &mut endpoint.time else { return };
    let simulated = if endpoint.observed.includes_queue { &run.latency } else { &run.after_queue };
    let variance = histogram_variance(simulated);
    let spread = time.spread;
    let stretch = (run.own.mean() + run.queued.mean()) / planned;
    // Measured CPU time cannot be shortened, so too much queueing for it comes from too much variation.
    let queues_for_cpu = has_cpu && *error < 0.0 && stretch > 1.1 && time.cpu > (1.0 - CHANGE_MAX) * time.mean;
    if queues_for_cpu || error.abs() < 0.1 * time.measured.mean() {
        fit_spread(time, variance, run.own.count);
    }
    let least = if queues_for_cpu && time.spread < spread { time.cpu.min(time.mean) } else { 0.0 };
    if (error - of_callees).abs() > 2.0 * (variance / run.own.count).sqrt() {
        let target = time.mean + error - of_callees;
        // Without queueing, latency changes one for one with the own time, so apply the whole correction at once.
        let next = if stretch < 1.1 { target } else { step.towards(time.mean, target, planned, stretch) };
        time.mean = next.max(least).min(time.measured.mean()).max(1e-6);
    }
}

/// Fits an endpoint whose own time and transit are traced, so that they match the measurements once simulated waiting
/// is added.
fn fit_traced(model: &mut Model, before: &Model, index: usize, run: &Simulated, step: &mut Step) {
    let planned = before.planned_time(index);
    let carried = before.carried_transit(index);
    let is_event_loop = model.services[model.endpoints[index].service].is_event_loop;
    let endpoint = &mut model.endpoints[index];
    let Some(time) = &mut endpoint.time else { return };
    // The mean of a run differs a little from the planned one by chance.
    let inside = run.own.mean() - planned - before.held_time(index);
    let inside = if inside > 2.0 * (run.own.variance() / run.own.count).sqrt() { inside } else { 0.0 };
    let mut unexplained = (inside - time.known_wait).max(0.0);
    let mut queued = run.queued.mean();
    // An event loop makes a request wait before its span begins, and again in the span of each call.
    if is_event_loop {
        let at_start = unexplained / (1.0 + before.sum_over_calls(index, &|_| 1.0));
        (queued, unexplained) = (queued + at_start, unexplained - at_start);
    }
    // CPU time beyond the spans is spent before and after them.
    let outside = (time.cpu - time.measured.mean() - before.held_time(index) - carried).max(0.0);
    let fitted = (transit(endpoint.transit, queued) - outside).max(0.0);
    time.own_transit = fitted.min(endpoint.transit.own_max);
    endpoint.transit.fitted = fitted - time.own_transit;
    // If callers see much less time outside the span than requests queue, the span includes the queue.
    let gap = endpoint.transit.measured.filter(|gap| *gap < 0.5 * queued && !is_event_loop);
    unexplained += gap.map_or(0.0, |gap| queued - gap);
    if is_event_loop {
        time.mean = time.measured.mean() - unexplained.min(carried);
        return charge_dependencies(model, index, unexplained - unexplained.min(carried));
    }
    if !time.is_exact {
        let target = (time.measured.mean() - unexplained).max(KEPT_MIN * time.measured.mean());
        time.mean =
            step.towards(time.mean, target, planned, 1.0 + inside / planned.max(1e-6)).min(time.measured.mean());
        if unexplained > 0.03 * time.measured.mean() && time.known_wait == 0.0 {
            fit_spread(time, run.own.variance(), run.own.count);
        }
    }
}

/// The transit of a call without the `queued` time that a run adds to it.
fn transit(transit: Transit, queued: f64) -> f64 {
    let rest = transit.measured.unwrap_or(0.0) - queued;
    // If queueing explains much of the gap between the mean and the median, treat the rest as noise and use the median.
    if transit.typical > 0.0 && queued > 0.5 * (rest - transit.typical) { rest.min(transit.typical) } else { rest }
}

/// Subtracts a caller's wait for its event loop from the dependencies whose client spans include that wait.
fn charge_dependencies(model: &mut Model, caller: usize, wait: f64) {
    let dependencies = std::cell::RefCell::new(Vec::new());
    let calls = model.sum_over_calls(caller, &|callee| {
        let is_dependency = matches!(model.endpoints[callee].body, Body::Dependency(_));
        dependencies.borrow_mut().extend(is_dependency.then_some(callee));
        f64::from(is_dependency)
    });
    for callee in dependencies.into_inner() {
        if let Some(time) = &mut model.endpoints[callee].time {
            time.caller_wait = (wait / calls.max(1.0)).min(0.8 * time.measured.mean());
        }
    }
}

/// Narrows or widens the distribution, so that the simulated variance becomes the measured one.
fn fit_spread(time: &mut OwnTime, simulated: f64, count: f64) {
    let measured = time.measured.variance();
    if measured > 0.0 && (simulated / measured - 1.0).abs() > 0.03 + 6.0 / count.sqrt() {
        let squared = time.spread * time.spread + 0.6 * (1.0 - simulated / measured);
        time.spread = squared.clamp(0.01, 1.0).sqrt();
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
