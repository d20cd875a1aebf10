//! Checks recorded telemetry for signs of an incident or overload, and reports measurements that are missing for entry
//! points.

use crate::formatting::{percent, time};
use crate::inferred_model::Model;

/// An error rate above this fraction at an entry point suggests that the recording was made during an incident.
const FAILED_MAX: f64 = 0.25;
/// The minimum number of requests for reporting a high error rate or an unexplained wait.
const REQUESTS_MIN: f64 = 50.0;
/// Two thresholds for reporting an unexplained wait before a server span begins. The first is in seconds, and the
/// second is a fraction of the endpoint's latency. The wait must exceed both.
const UNEXPLAINED: (f64, f64) = (0.005, 0.1);
/// A high error rate is reported only for a workload with at least this fraction of all requests.
const BUSY_SHARE: f64 = 0.1;
/// Only the part of a transit time (client span minus server span) above this multiple of the fastest calls' transit
/// time counts as queueing.
const TRANSIT_FACTOR: f64 = 3.0;

pub(crate) fn check(model: &mut Model) {
    let total: f64 = model.workloads.iter().map(|workload| workload.observed.count).sum();
    for workload in model.workloads.clone() {
        let name = &workload.name;
        let observed = &workload.observed;
        let is_busy = observed.count >= REQUESTS_MIN.max(BUSY_SHARE * total);
        if let Some(failed) = observed.failed.filter(|failed| *failed > FAILED_MAX && is_busy) {
            let limit = format!("{} of its requests failed, which is modelled as random at any load", percent(failed));
            model.add_doubt(name, limit, "record a calm period");
        }
        let Some(latency) = &observed.latency else { continue };
        if observed.failed.is_none() {
            let limit = "its errors are not measured, so none are assumed".to_owned();
            model.add_unknown(name, limit, "add a request counter with a status label");
        }
        if latency.quantile_bounds[0].is_none() {
            let limit = "its median latency is not measured, so the shape of the distribution is assumed".to_owned();
            model.add_unknown(name, limit, "export the buckets of its histogram");
        }
    }
    for index in 0..model.endpoints.len() {
        let endpoint = &model.endpoints[index];
        let (Some(least), Some(latency)) = (endpoint.transit.least, &endpoint.observed.latency) else { continue };
        // Estimate queueing as the excess over the fastest calls, since network and framework overhead is about the
        // same for every call.
        let wait = endpoint.transit.fitted - TRANSIT_FACTOR * least;
        if wait > UNEXPLAINED.0.max(UNEXPLAINED.1 * latency.mean) && endpoint.observed.count >= REQUESTS_MIN {
            let limit = format!(
                "calls wait {} before its spans begin, which no known limit explains, so it is modelled as fixed",
                time(endpoint.transit.fitted - least)
            );
            let name = model.services[endpoint.service].name.clone();
            model.add_doubt(&name, limit, "record a calmer period, or check its `workers`");
        }
    }
}
