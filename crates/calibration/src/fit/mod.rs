//! Removes the queueing from measured times, and divides what remains into CPU time and waiting.
//!
//! The scenario is simulated at the recorded rates. Any queueing that appears in the simulation was also part of the
//! measured time, so it is subtracted from that time. This repeats until the times converge. Without a known rate,
//! queueing cannot be removed.

mod cpu_time_fraction;
mod endpoint_times;
mod simulate;

use std::path::Path;

use gameday_loader::text::{Diagnostics, Source};

pub(crate) use self::simulate::{Simulated, Simulation, simulate};
use crate::base_scenario::Base;
use crate::inferred_model::{Body, Model};
use crate::scenario_writer;

const RUNS_MAX: usize = 14;
/// Fitting stops when no value changes by more than this fraction in one iteration.
const TOLERANCE: f64 = 0.005;
/// If a simulation is too saturated to finish, the service times that include queueing are multiplied by this factor.
const SATURATED_FACTOR: f64 = 0.6;
/// When a relative change in a time is computed, the denominator is at least this many seconds. Otherwise small changes
/// in very short times would prevent convergence.
const CHANGE_BASE_MIN_S: f64 = 2e-3;
/// An error rate is adjusted if it is off by more than this many standard errors.
const FAILURE_SIGMAS: f64 = 2.5;
/// The number of calls to a service is rescaled if its simulated and measured request rates differ by more than this
/// fraction.
const CALL_RATE_TOLERANCE: f64 = 0.05;
/// The smallest factor by which the calls to a service are scaled.
const CALL_FACTOR_MIN: f64 = 0.001;
/// The largest factor by which the calls to a service are scaled.
const CALL_FACTOR_MAX: f64 = 50.0;

/// Fits the model to the telemetry. Returns the fitted scenario and its last simulation. The simulation is `None` if
/// the recorded load saturates the scenario.
pub(crate) fn fit(
    base: &Base<'_>,
    model: &mut Model,
    folder: &Path,
    on_run: &dyn Fn(),
) -> Result<(gameday_loader::Loaded, Option<Simulation>), Diagnostics> {
    let is_loaded = model.workloads.iter().any(|workload| workload.profile.is_some());
    let mut steps = vec![endpoint_times::Step::default(); model.endpoints.len()];
    let rates: Vec<f64> = model.endpoints.iter().map(|endpoint| endpoint.observed.rate.unwrap_or(0.0)).collect();
    cpu_time_fraction::allocate(base, model, &rates, is_loaded);
    for run in 1.. {
        let source = Source::new(base.source.name(), scenario_writer::scenario(base, model, None));
        let loaded = gameday_analysis::parse(&source, folder)?;
        let simulation = simulate(&loaded, model);
        on_run();
        let before = model.clone();
        let change = match &simulation {
            Some(simulation) => adjust(base, model, simulation, &mut steps, is_loaded),
            None => shorten(model),
        };
        tracing::debug!(run, change, tolerance = TOLERANCE, is_saturated = simulation.is_none(), "fitting iteration");
        if change < TOLERANCE || run == RUNS_MAX {
            // Undo the last adjustment, so that the model matches the scenario that was run.
            let used: Vec<f64> = model.services.iter().map(|service| service.used_cores).collect();
            *model = before;
            model.services.iter_mut().zip(used).for_each(|(service, used)| service.used_cores = used);
            return Ok((loaded, simulation));
        }
    }
    unreachable!("the last run returns")
}

/// Moves the model towards the measurements, and returns the largest relative change.
fn adjust(
    base: &Base<'_>,
    model: &mut Model,
    simulation: &Simulation,
    steps: &mut [endpoint_times::Step],
    is_loaded: bool,
) -> f64 {
    let runs: Vec<Option<&Simulated>> =
        (0..model.endpoints.len()).map(|endpoint| simulation.endpoints.get(&model.reference(endpoint))).collect();
    let rates: Vec<f64> = runs.iter().map(|run| run.map_or(0.0, |run| run.attempts / simulation.seconds)).collect();
    let mut change = endpoint_times::adjust(model, &runs, steps, is_loaded);
    change = change.max(adjust_failures(model, &runs));
    if is_loaded {
        change = change.max(adjust_calls(model, &rates));
    }
    change.max(cpu_time_fraction::allocate(base, model, &rates, is_loaded))
}

/// Scales down the service times that still include queueing, after a simulation was too saturated to finish. Returns
/// how many were changed.
fn shorten(model: &mut Model) -> f64 {
    let times = model.endpoints.iter_mut().filter_map(|endpoint| endpoint.time.as_mut()).filter(|time| !time.is_exact);
    times.map(|time| (time.mean, time.cpu) = (time.mean * SATURATED_FACTOR, time.cpu * SATURATED_FACTOR)).count() as f64
}

/// Adjusts each untraced endpoint's own error rate so that, together with errors from its calls, it matches the
/// measured rate. Returns the largest change.
fn adjust_failures(model: &mut Model, runs: &[Option<&Simulated>]) -> f64 {
    let mut change: f64 = 0.0;
    for (endpoint, run) in model.endpoints.iter_mut().zip(runs).filter(|(endpoint, _)| endpoint.body == Body::Kept) {
        let (Some(failure), Some(run), Some(measured)) = (&mut endpoint.failure, run, endpoint.observed.failed) else {
            continue;
        };
        let excess = run.failed / run.attempts - measured;
        if excess.abs() > FAILURE_SIGMAS * (measured * (1.0 - measured) / run.attempts).sqrt() {
            let share = (failure.share - excess).clamp(0.0, measured);
            (change, failure.share) = (change.max((share - failure.share).abs()), share);
        }
    }
    change
}

/// Rescales the calls from untraced callers so that each service receives its measured request rate. Returns the
/// largest relative change.
fn adjust_calls(model: &mut Model, rates: &[f64]) -> f64 {
    let mut change: f64 = 0.0;
    for service in model.services.iter_mut().enumerate() {
        let Some((measured, factor)) = service.1.counted_rate.zip(service.1.call_factor.as_mut()) else { continue };
        let endpoints = model.endpoints.iter().zip(rates).filter(|(endpoint, _)| endpoint.service == service.0);
        let ratio = measured / endpoints.map(|(_, rate)| rate).sum::<f64>();
        if ratio.is_finite() && (ratio - 1.0).abs() > CALL_RATE_TOLERANCE {
            let next = (*factor * ratio).clamp(CALL_FACTOR_MIN, CALL_FACTOR_MAX);
            tracing::debug!(service = service.1.name, ratio, tolerance = CALL_RATE_TOLERANCE, "rescaled calls");
            (change, *factor) = (change.max((next / *factor - 1.0).abs()), next);
        }
    }
    change
}
