//! Finds the likely cause of a mismatch between the calibrated scenario and the recording.

use std::collections::BTreeSet;

use super::comparison_rows::range;
use super::{ERRORS, LATENCY_FLOOR};
use crate::Row;
use crate::fit::Simulation;
use crate::formatting::time;
use crate::inferred_model::{Body, Endpoint, Model};
use crate::load_profile::rate_text;

/// A mismatch is blamed on excess load only if the simulated rate exceeds the measured rate by more than this fraction.
const EXCESS_LOAD_MIN: f64 = 0.1;
/// Simulated waiting inside a service is treated as real only if it exceeds this many standard errors.
const WAIT_SIGMAS: f64 = 3.0;
/// A mismatch is blamed on queueing only if the simulated wait exceeds this fraction of the latency.
const WAIT_SHARE_MIN: f64 = 0.3;
/// An endpoint is blamed only if its p50 is off by more than this fraction.
const P50_TOLERANCE: f64 = 0.15;

/// Describes the likely cause of a mismatch. It examines the endpoints that `workload` reaches, or all endpoints if
/// that is `None`. `scale` converts simulated rates to measured ones.
pub(super) fn suspect(
    model: &Model,
    simulation: &Simulation,
    (rows, scale): (&[(Row, &Endpoint)], Option<f64>),
    workload: Option<&str>,
) -> Option<String> {
    let workload = model.workloads.iter().find(|candidate| Some(candidate.name.as_str()) == workload);
    let mut pending: Vec<String> =
        workload.iter().flat_map(|entry| &entry.mix).map(|entry| model.reference(entry.0)).collect();
    let mut reached: BTreeSet<String> = pending.iter().cloned().collect();
    while let Some(endpoint) = pending.pop() {
        let callees = simulation.endpoints.get(&endpoint).into_iter().flat_map(|run| run.calls.keys());
        pending.extend(callees.filter(|callee| reached.insert((*callee).clone())).cloned());
    }
    let is_reached = |endpoint: &str| reached.is_empty() || reached.contains(endpoint);
    let Some((service, wait)) = queueing(model, simulation, &is_reached) else { return furthest(rows, &is_reached) };
    let cause = match scale.and_then(|scale| excess_load(service, rows, scale)) {
        Some(load) => format!("which gets {load}, so check how often it is called"),
        None => "so check its workers, cores, replicas and pools".to_owned(),
    };
    Some(format!("requests wait {} at {service}, {cause}", time(wait)))
}

/// Returns "<simulated rate> instead of <measured rate>" if a service's simulated load is clearly higher than measured.
fn excess_load(service: &str, rows: &[(Row, &Endpoint)], scale: f64) -> Option<String> {
    let own = rows.iter().filter(|(row, _)| row.place.strip_prefix(service).is_some_and(|rest| rest.starts_with('/')));
    let metrics = |(row, endpoint): &(Row, &Endpoint)| {
        Some((row.measured.rate?, row.simulated.rate? * scale, endpoint.observed.count))
    };
    let (real, simulated, count) = own.filter_map(metrics).reduce(|a, b| (a.0 + b.0, a.1 + b.1, a.2 + b.2))?;
    let is_higher = simulated > real * (1.0 + (ERRORS / count.sqrt()).max(EXCESS_LOAD_MIN));
    is_higher.then(|| format!("{} instead of {}", rate_text(simulated), rate_text(real)))
}

/// Returns the service with the most queueing, and its mean waiting time. The waiting time must exceed
/// [`WAIT_SHARE_MIN`] of the latency, because that much waiting is unlikely under normal load.
fn queueing<'a>(
    model: &'a Model,
    simulation: &Simulation,
    is_reached: &dyn Fn(&str) -> bool,
) -> Option<(&'a str, f64)> {
    let wait = |index: usize| {
        let reference = model.reference(index);
        let run = simulation.endpoints.get(&reference).filter(|_| is_reached(&reference))?;
        let inside = match model.endpoints[index].body {
            Body::Fixed => 0.0,
            _ => run.own.mean() - model.planned_time(index) - model.held_time(index),
        };
        // Count the extra time inside the service as waiting only if it is statistically significant, because a few
        // samples from a long tail also raise the mean.
        let is_real = inside > WAIT_SIGMAS * (run.own.variance() / run.own.count).sqrt();
        let wait = run.queued.mean() + if is_real { inside } else { 0.0 };
        (wait > WAIT_SHARE_MIN * run.latency.mean() / 1e9 && wait > LATENCY_FLOOR).then_some((
            wait * run.attempts,
            wait,
            index,
        ))
    };
    let (_, wait, index) = (0..model.endpoints.len()).filter_map(wait).max_by(|a, b| a.0.total_cmp(&b.0))?;
    Some((&model.services[model.endpoints[index].service].name, wait))
}

/// Describes the endpoint whose simulated p50 differs the most from its measured p50.
fn furthest(rows: &[(Row, &Endpoint)], is_reached: &dyn Fn(&str) -> bool) -> Option<String> {
    let weighed = |(row, Endpoint { observed, .. }): &(Row, &Endpoint)| {
        let real = row.measured.latency[0]?;
        let simulated = row.simulated.latency[0]?;
        let (low, high) = range(observed.latency.as_ref()?, 0)?;
        // Weight by the relative difference as well as the absolute one. Callers inherit their callee's absolute error,
        // so the relative error is largest at the endpoint that causes it.
        let weight = (simulated - real).abs() * libm::log(simulated.max(1e-9) / real.max(1e-9)).abs() * observed.count;
        let differs = (simulated / real - 1.0).abs() > P50_TOLERANCE && !(low..=high).contains(&simulated);
        let text = || format!("{} has a p50 of {} instead of {}", row.place, time(simulated), time(real));
        (differs && weight > 0.0 && is_reached(&row.place)).then(|| (weight, text()))
    };
    rows.iter().filter_map(weighed).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, text)| text)
}
