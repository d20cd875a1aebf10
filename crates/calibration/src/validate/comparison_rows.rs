//! Builds the rows that compare the measured and simulated metrics of each endpoint.

use std::collections::{BTreeMap, BTreeSet};

use telemetry::Latency;

use super::{ERRORS, LATENCY_FLOOR, PERCENTILES};
use crate::duration_statistics::quantile;
use crate::fit::{Simulated, Simulation};
use crate::inferred_model::{Endpoint, Model, Observed};
use crate::{EndpointMetrics, Row};

/// A percentile is compared only if at least this many requests lie above it.
const BEYOND_MIN: f64 = 3.0;
/// A percentile in a histogram's first bucket is shown only if the bucket's upper bound is below this multiple of
/// [`LATENCY_FLOOR`].
const FIRST_BUCKET_FLOORS: f64 = 5.0;

/// Builds a row of measured and simulated metrics for each endpoint in the recording.
pub(super) fn endpoints<'a>(fitted: &Model, measured: &'a Model, simulation: &Simulation) -> Vec<(Row, &'a Endpoint)> {
    // Match endpoints by description rather than by name, because automatically numbered names can differ between parts
    // of a recording.
    let mut described: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
    let mut taken = BTreeSet::new();
    for (index, endpoint) in
        fitted.endpoints.iter().enumerate().filter(|(_, endpoint)| !endpoint.description.is_empty())
    {
        let key = (fitted.services[endpoint.service].name.as_str(), endpoint.description.as_str());
        described.entry(key).or_default().push(fitted.reference(index));
        taken.insert(fitted.reference(index));
    }
    let transit = |(index, endpoint): (usize, &Endpoint)| (fitted.reference(index), endpoint.transit.fitted);
    let transits: BTreeMap<String, f64> = fitted.endpoints.iter().enumerate().map(transit).collect();
    let mut rows = Vec::new();
    for (index, endpoint) in measured.endpoints.iter().enumerate() {
        if endpoint.observed.count <= 0.0 && endpoint.observed.latency.is_none() {
            continue;
        }
        let service = measured.services[endpoint.service].name.as_str();
        let own = measured.reference(index);
        let is_numbered = endpoint.name.rsplit('-').next().is_some_and(|last| last.parse::<u32>().is_ok());
        let place = match described.get(&(service, endpoint.description.as_str())) {
            Some(same) if !same.contains(&own) => same[0].clone(),
            None if is_numbered && taken.contains(&own) => format!("{service}, {}", endpoint.description),
            _ => own,
        };
        let run = simulation.endpoints.get(&place);
        // If latency was measured at the caller, add the network and framework overhead, which the simulation models in
        // the caller.
        let transit = transits.get(&place).copied().filter(|_| endpoint.observed.includes_queue).unwrap_or(0.0);
        let mut row = row(place, &endpoint.observed, run, simulation.seconds);
        row.simulated.latency.iter_mut().flatten().for_each(|latency| *latency += transit);
        rows.push((row, endpoint));
    }
    rows
}

/// The uncertainty range of a measured latency percentile, or `None` if too few requests lie above that percentile.
pub(super) fn range(latency: &Latency, index: usize) -> Option<(f64, f64)> {
    let share = PERCENTILES[index].1;
    let (low, high) = latency.quantile_bounds[index]?;
    if latency.count == 0.0 {
        return Some((low, high));
    }
    let error = ERRORS * (share * (1.0 - share) / latency.count).sqrt();
    let below = quantile(&latency.samples, share - error);
    let above = quantile(&latency.samples, share + error);
    (latency.count * (1.0 - share) >= BEYOND_MIN).then_some((low.min(below), high.max(above)))
}

pub(super) fn row(place: String, measured: &Observed, run: Option<&Simulated>, seconds: f64) -> Row {
    let percentile = |index: usize| {
        let latency = measured.latency.as_ref()?;
        // Omit a percentile that falls in a wide first histogram bucket, where its value is unknown.
        let is_known = |(low, high): &(f64, f64)| *low > 0.0 || *high < FIRST_BUCKET_FLOORS * LATENCY_FLOOR;
        range(latency, index).filter(is_known).map(|_| quantile(&latency.samples, PERCENTILES[index].1))
    };
    let simulated = run.map(|run| {
        let histogram = if measured.includes_queue { &run.latency } else { &run.after_queue };
        let percentile =
            |(_, share, _): (&str, f64, f64)| (!histogram.is_empty()).then(|| histogram.quantile(share) as f64 / 1e9);
        EndpointMetrics {
            rate: Some(run.attempts / seconds),
            ok: Some(1.0 - run.failed / run.attempts),
            latency: PERCENTILES.map(percentile),
        }
    });
    let measured = EndpointMetrics {
        rate: measured.rate,
        ok: measured.failed.map(|failed| 1.0 - failed),
        latency: [0, 1, 2].map(percentile),
    };
    Row { place, measured, simulated: simulated.unwrap_or_default() }
}
