//! Compares a simulation of the calibrated scenario with a part of the recording.
//!
//! Each measured percentile has an uncertainty range, from its sample size and the resolution of its source. The
//! simulated percentile must be within a tolerance of that range.

use super::comparison_rows::{self, range};
use super::{Comparison, ERRORS, LATENCY_FLOOR, Miss, PERCENTILES, mismatch_causes};
use crate::Row;
use crate::duration_statistics::quantile;
use crate::fit::{Simulated, Simulation};
use crate::formatting::{percent, time};
use crate::inferred_model::{Body, Endpoint, Model, Observed};
use crate::load_profile::rate_text;

const ERROR_RATE_TOLERANCE: f64 = 0.01;
const RATE_TOLERANCE: f64 = 0.2;
/// A route with at least this fraction of the requests, and at least `ROUTE_REQUESTS_MIN` requests, must match its
/// measured p50 within a factor of two or within `ROUTE_FLOOR` seconds.
const ROUTE_SHARE_MIN: f64 = 0.1;
const ROUTE_REQUESTS_MIN: f64 = 50.0;
const ROUTE_FLOOR: f64 = 0.005;
const ROUTE_ERROR_RATE_TOLERANCE: f64 = 0.05;
/// With fewer simulated requests than this, a difference within their sampling error is inconclusive.
const SIMULATED_MIN: f64 = 1_000.0;
/// The scenario is not validated if more than this fraction of the requests could not be compared with the simulation.
const UNCOMPARED_MAX: f64 = 0.5;
/// A measured percentile is precise enough to confirm a match only if its upper bound is within this factor of its
/// lower bound.
const RANGE_RATIO_MAX: f64 = 3.0;
/// Extra slack for the `RANGE_RATIO_MAX` test, as a multiple of [`LATENCY_FLOOR`]. It is added to the highest upper
/// bound that the test accepts, so that very short latencies can pass.
const RANGE_FLOORS: f64 = 2.0;
/// A service's request rate from traces is compared with the simulation only if it has at least this many requests.
const TRACED_REQUESTS_MIN: f64 = 50.0;
/// A service's request rate from logs or metrics is compared with the simulation only if it exceeds this many req/s.
const COUNTED_RATE_MIN: f64 = 0.5;
/// A busy route's simulated request rate must be at least this fraction of its measured rate.
const ROUTE_RATE_MIN: f64 = 0.5;
/// A route's simulated p50 must be at least this multiple of its measured p50.
const ROUTE_P50_MIN: f64 = 0.5;
/// A route's simulated p50 must be at most this multiple of its measured p50.
const ROUTE_P50_MAX: f64 = 2.0;

impl Comparison {
    /// Compares `simulation`, a run of the `fitted` model, with the recorded metrics in `measured`.
    pub(crate) fn new(fitted: &Model, measured: &Model, simulation: Option<&Simulation>) -> Comparison {
        let mut comparison = Comparison { objections: measured.objections.clone(), ..Comparison::default() };
        let Some(simulation) = simulation else {
            let text =
                "the scenario cannot handle the recorded load, and its run stopped with too many requests in flight";
            comparison.misses.push(Miss { size: f64::MAX, text: text.to_owned(), workload: None });
            return comparison;
        };
        let mut workloads: Vec<_> = measured.workloads.iter().collect();
        let mut uncompared = 0.0;
        workloads.sort_by(|a, b| b.observed.count.total_cmp(&a.observed.count));
        comparison.requests = workloads.iter().map(|workload| workload.observed.count).sum();
        for workload in workloads {
            let name = &workload.name;
            let observed = &workload.observed;
            let run = simulation.workloads.get(name);
            match run.and_then(|run| comparison.judge(name, observed, run)) {
                Some(agreement) => {
                    comparison.agreement.get_or_insert(agreement);
                    comparison.compared.push(name.clone());
                }
                None => uncompared += observed.count,
            }
            comparison.entry_points.push(comparison_rows::row(name.clone(), observed, run, simulation.seconds));
        }
        comparison.agreement.take_if(|_| uncompared > UNCOMPARED_MAX * comparison.requests);
        comparison.has_latency = measured.workloads.iter().any(|workload| workload.observed.latency.is_some());
        comparison.has_rate = measured.workloads.iter().any(|workload| workload.profile.is_some());
        let endpoints = comparison_rows::endpoints(fitted, measured, simulation);
        comparison.check_rates(fitted, simulation);
        let scale = comparison.scale();
        comparison.check_routes(&endpoints, scale);
        let workload = comparison.worst().and_then(|miss| miss.workload.clone());
        comparison.suspect = mismatch_causes::suspect(fitted, simulation, (&endpoints, scale), workload.as_deref());
        comparison.endpoints = endpoints.into_iter().map(|(row, _)| row).collect();
        comparison
    }

    /// Returns the total measured request rate divided by the total simulated rate, or `None` if the recording has no
    /// rate.
    fn scale(&self) -> Option<f64> {
        let rates = self.entry_points.iter().filter_map(|row| row.measured.rate.zip(row.simulated.rate));
        let (measured, simulated) = rates.reduce(|a, b| (a.0 + b.0, a.1 + b.1))?;
        (simulated > 0.0).then(|| measured / simulated)
    }

    /// Records the mismatches of an entry point. Returns a description of its latency, or `None` if there is too little
    /// data.
    fn judge(&mut self, name: &str, measured: &Observed, run: &Simulated) -> Option<String> {
        let chance = |share: f64, count: f64| match count < SIMULATED_MIN {
            true => ERRORS * (share * (1.0 - share) / count).sqrt(),
            false => 0.0,
        };
        let mut is_decided = true;
        let is_busy = measured.count >= ROUTE_SHARE_MIN * self.requests;
        let mut miss = |size: f64, is_certain: bool, text: String| match is_certain {
            true => self.misses.push(Miss { size, text, workload: Some(name.to_owned()) }),
            false => {
                is_decided = false;
                self.undecided.extend(is_busy.then_some(text));
            }
        };
        if let Some(real) = measured.failed.filter(|_| measured.count > 0.0) {
            let simulated = run.failed / run.attempts;
            let tolerance = ERROR_RATE_TOLERANCE
                + ERRORS * (real.max(simulated) * (1.0 - real.min(simulated)) / measured.count).sqrt();
            let distance = (simulated - real).abs();
            tracing::debug!(name, matches = distance <= tolerance, real, simulated, tolerance, "compared error rates");
            if distance > tolerance {
                let text = format!("{name} has an error rate of {} instead of {}", percent(simulated), percent(real));
                miss(distance / tolerance, distance > tolerance + chance(real.midpoint(simulated), run.attempts), text);
            }
        }
        let latency = measured.latency.as_ref()?;
        let mut agreed = Vec::new();
        let histogram = if measured.includes_queue { &run.latency } else { &run.after_queue };
        let at = |share: f64| histogram.quantile(share.clamp(0.0, 1.0)) as f64 / 1e9;
        for (index, (percentile, share, tolerance)) in PERCENTILES.into_iter().enumerate() {
            let Some((low, high)) = range(latency, index).filter(|_| !histogram.is_empty()) else { continue };
            let real = quantile(&latency.samples, share);
            let simulated = at(share);
            let size = |error: f64| {
                ((low - at(share + error)).max(at(share - error) - high) - LATENCY_FLOOR) / (tolerance * real)
            };
            tracing::debug!(name, matches = size(0.0) <= 1.0, simulated, low, high, tolerance, "compared {percentile}");
            if size(0.0) > 1.0 {
                let text = format!("{name} has a {percentile} of {} instead of {}", time(simulated), time(real));
                miss(size(0.0), size(chance(share, histogram.count() as f64)) > 1.0, text);
            }
            // Count the percentile as a match only if it was measured precisely. A wide histogram bucket would match
            // almost anything.
            if high < RANGE_RATIO_MAX * low + RANGE_FLOORS * LATENCY_FLOOR {
                agreed.push(format!("a {percentile} of {} (measured {})", time(simulated), time(real)));
            }
        }
        match &agreed[..] {
            [only] if is_decided => Some(format!("{name} has {only}")),
            [first, .., last] if is_decided => Some(format!("{name} has {first} and {last}")),
            _ => None,
        }
    }

    /// Checks each busy route separately. Errors in two routes can cancel out at the entry point, but would show once a
    /// fault affects one of them.
    fn check_routes(&mut self, endpoints: &[(Row, &Endpoint)], scale: Option<f64>) {
        let is_busy =
            |endpoint: &Endpoint| endpoint.observed.count >= (ROUTE_SHARE_MIN * self.requests).max(ROUTE_REQUESTS_MIN);
        // Skip untraced dependencies, because their client spans include time spent waiting in the caller.
        let is_own = |endpoint: &Endpoint| !matches!(endpoint.body, Body::Dependency(_));
        let miss = |(row, endpoint): &(Row, &Endpoint)| {
            let observed = &endpoint.observed;
            let text =
                route_rate(row, scale).or_else(|| route_errors(row, observed)).or_else(|| route_p50(row, observed))?;
            tracing::debug!("route mismatch: {text}");
            // Set the size of a route's mismatch to 0, so that the report lists it after any mismatch at an entry
            // point.
            Some(Miss { size: 0.0, text, workload: None })
        };
        let misses: Vec<Miss> =
            endpoints.iter().filter(|(_, endpoint)| is_busy(endpoint) && is_own(endpoint)).filter_map(miss).collect();
        self.misses.extend(misses);
    }

    /// Checks the load on each service. With the wrong load it would saturate at the wrong point, even if its latency
    /// matches now.
    fn check_rates(&mut self, model: &Model, simulation: &Simulation) {
        let total: f64 = model.workloads.iter().filter_map(|workload| workload.observed.rate).sum();
        let workloads = model.workloads.iter().filter_map(|workload| simulation.workloads.get(&workload.name));
        let simulated_total: f64 = workloads.map(|run| run.attempts).sum();
        for (service, endpoints) in model.services.iter().zip(model.by_service()) {
            let observed = endpoints.iter().map(|endpoint| &model.endpoints[*endpoint].observed);
            let requests: f64 = observed.clone().map(|measured| measured.count).sum();
            let traced = observed
                .filter_map(|measured| measured.rate)
                .reduce(|a, b| a + b)
                .filter(|_| requests >= TRACED_REQUESTS_MIN);
            let Some(real) = service.counted_rate.filter(|rate| *rate > COUNTED_RATE_MIN).or(traced) else { continue };
            let runs = endpoints.iter().filter_map(|endpoint| simulation.endpoints.get(&model.reference(*endpoint)));
            let simulated = runs.map(|run| run.attempts).sum::<f64>() / simulated_total * total;
            // For a rate from traces, flag only a simulated rate that is too low: traces can miss requests, so they
            // give a lower bound.
            let is_off = match service.counted_rate {
                Some(_) => (simulated / real - 1.0).abs() > RATE_TOLERANCE,
                None => simulated / real < 1.0 - RATE_TOLERANCE - ERRORS / requests.sqrt(),
            };
            tracing::debug!(name = service.name, is_off, real, simulated, tolerance = RATE_TOLERANCE, "compared rates");
            if is_off && simulated.is_finite() && total > 0.0 {
                let text = format!("{} gets {simulated:.1} requests per second instead of {real:.1}", service.name);
                self.misses.push(Miss { size: (simulated / real - 1.0).abs() / RATE_TOLERANCE, text, workload: None });
            }
        }
    }
}

/// Describes the mismatch if a route's simulated rate is far below its measured rate. A higher rate is accepted,
/// because traces can miss requests.
fn route_rate(row: &Row, scale: Option<f64>) -> Option<String> {
    let real = row.measured.rate?;
    let simulated = row.simulated.rate.unwrap_or(0.0) * scale?;
    let text = || format!("{} gets {} instead of {}", row.place, rate_text(simulated), rate_text(real));
    (simulated < ROUTE_RATE_MIN * real).then(text)
}

fn route_errors(row: &Row, observed: &Observed) -> Option<String> {
    let real = observed.failed?;
    let simulated = 1.0 - row.simulated.ok?;
    let chance = ERRORS * (real.max(simulated) * (1.0 - real.min(simulated)) / observed.count).sqrt();
    let text = || format!("{} has an error rate of {} instead of {}", row.place, percent(simulated), percent(real));
    ((simulated - real).abs() > ROUTE_ERROR_RATE_TOLERANCE + chance).then(text)
}

fn route_p50(row: &Row, observed: &Observed) -> Option<String> {
    let (low, high) = range(observed.latency.as_ref()?, 0)?;
    let simulated = row.simulated.latency[0]?;
    let nearest = simulated.max(low).min(high);
    let is_off = (simulated - nearest).abs() > ROUTE_FLOOR
        && !(ROUTE_P50_MIN * nearest..=ROUTE_P50_MAX * nearest).contains(&simulated);
    is_off.then(|| format!("{} has a p50 of {} instead of {}", row.place, time(simulated), time(nearest)))
}
