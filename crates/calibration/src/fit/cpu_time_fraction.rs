//! Decides how much of each endpoint's time is CPU time.
//!
//! A service's measured CPU usage is divided among its endpoints in proportion to the time that they spend outside
//! calls. CPU usage in excess of that time is taken to occur outside the spans, and is divided equally among requests.
//! On a small host, it becomes [background work](crate::background_cpu).

use super::CHANGE_BASE_MIN_S;
use crate::background_cpu;
use crate::base_scenario::Base;
use crate::inferred_model::{Body, Cpu, Model};

/// Without CPU measurements, a request's time outside calls is assumed to be CPU time. That CPU time is reduced if it
/// would give a utilisation above this value, because the recorded system is assumed not to be overloaded.
const UTILISATION_MAX: f64 = 0.5;
/// Two limits on the assumed CPU time of a request that mostly waits. The first is in seconds, and the second is a
/// fraction of the request's time outside calls. The lower one applies.
const WAITING: (f64, f64) = (5e-4, 0.1);
/// A request's CPU time may exceed its traced time by this fraction, to allow for span export and garbage collection.
/// CPU usage beyond that is treated as background work.
const UNSEEN: f64 = 0.25;
/// A CPU time is updated only if it changes by more than this fraction.
const CHANGE_MIN: f64 = 0.004;
/// Relative changes in CPU time are divided by this value, so that they weigh less in deciding whether the fit has
/// converged.
const CHANGE_DISCOUNT: f64 = 2.0;
/// The default allowance for the CPU time that a call uses outside its spans, in seconds. It is raised if a larger gap
/// was measured between the client and server spans.
const CALL_OVERHEAD_S: f64 = 1e-3;

/// Sets the CPU time of each endpoint, given the endpoints' request `rates`. Returns the largest relative change.
pub(super) fn allocate(base: &Base<'_>, model: &mut Model, rates: &[f64], is_loaded: bool) -> f64 {
    let mut change: f64 = 0.0;
    for (service, endpoints) in model.by_service().into_iter().enumerate() {
        let timed: Vec<usize> = endpoints.into_iter().filter(|index| model.endpoints[*index].time.is_some()).collect();
        let times: Vec<f64> = timed.iter().map(|index| own_time(model, *index)).collect();
        // Exclude failed requests from the rate if their duration is modelled separately, because they skip the
        // endpoint's normal work.
        let working = |index: &usize| {
            let failure = model.endpoints[*index].failure.as_ref().filter(|failure| failure.time.is_some());
            rates[*index] * (1.0 - failure.map_or(0.0, |failure| failure.share))
        };
        let working: Vec<f64> = timed.iter().map(working).collect();
        let sum =
            |values: &mut dyn Iterator<Item = f64>| values.zip(&working).map(|(value, rate)| value * rate).sum::<f64>();
        let busy = sum(&mut times.iter().copied());
        let rate = sum(&mut std::iter::repeat(1.0));
        let unknown = model.services[service]
            .cores
            .filter(|_| is_loaded)
            .map_or(1.0, |cores| (UTILISATION_MAX * cores / busy).min(1.0));
        let cpu = |(index, own): (&usize, &f64)| match model.services[service].cpu {
            Cpu::Measured { cores, .. } if is_loaded && rate > 0.0 => match cores < busy {
                true => own * cores / busy,
                false => own + ((cores - busy) / rate).min(room(model, *index, *own)),
            },
            Cpu::Saturating => *own,
            Cpu::Waiting if model.services[service].cores.is_none() => 0.0,
            Cpu::Waiting => WAITING.0.min(WAITING.1 * own),
            Cpu::Measured { .. } | Cpu::Unknown => own * unknown * (1.0 - model.services[service].refuted_cpu),
        };
        let mut cpu: Vec<f64> = timed.iter().zip(&times).map(cpu).collect();
        let used = sum(&mut cpu.iter().copied());
        // Without a measured time of its own, an endpoint's CPU time is all that is known of its duration.
        let has_time = |index: usize| model.endpoints[index].time.as_ref().is_some_and(|own| !own.source.is_empty());
        if background_cpu::applies(base, service) {
            let all = cpu.iter_mut().zip(&times).zip(&timed).filter(|(_, index)| has_time(**index));
            all.for_each(|((cpu, own), _)| *cpu = cpu.min(own.max(0.0)));
        }
        model.services[service].used_cores = used;
        model.services[service].background_cores = used - sum(&mut cpu.iter().copied());
        for (index, cpu) in timed.iter().zip(cpu) {
            let Some(time) = &mut model.endpoints[*index].time else { continue };
            // Ignore tiny changes, because simulated rates are noisy.
            if (cpu - time.cpu).abs() > CHANGE_MIN * time.cpu {
                change = change.max((cpu - time.cpu).abs() / cpu.max(CHANGE_BASE_MIN_S) / CHANGE_DISCOUNT);
                time.cpu = cpu;
            }
        }
    }
    change
}

/// The mean time that a request spends in the service itself, including while it holds connections. CPU time can be
/// attributed to all of this time.
fn own_time(model: &Model, endpoint: usize) -> f64 {
    let is_event_loop = model.services[model.endpoints[endpoint].service].is_event_loop;
    let time =
        model.endpoints[endpoint].time.as_ref().map_or(0.0, |time| match is_event_loop && !time.is_whole_latency {
            true => time.measured.mean(),
            false => time.mean,
        });
    time + model.held_time(endpoint)
}

/// Returns how much more CPU time than `own` may be attributed to a request. `own` is the request's measured time in
/// the service.
fn room(model: &Model, index: usize, own: f64) -> f64 {
    let endpoint = &model.endpoints[index];
    let transit = |index: usize| model.endpoints[index].transit.measured.unwrap_or(0.0);
    match &endpoint.time {
        // Do not limit the CPU time if no other measurement of the endpoint's duration exists.
        Some(time)
            if time.source.is_empty()
                && (endpoint.body == Body::Kept || model.sum_over_calls(index, &transit) == 0.0) =>
        {
            f64::MAX
        }
        // Allow CPU time for each outgoing call too, because a client library's work is hidden inside the call's span.
        _ => {
            UNSEEN * own
                + endpoint.transit.measured.unwrap_or(CALL_OVERHEAD_S)
                + model.sum_over_calls(index, &|callee| transit(callee).max(CALL_OVERHEAD_S))
        }
    }
}
