//! Derives the rate, error rate and latency of endpoints from access logs and metrics.

mod call_rate_correction;
mod endpoint_matching;
mod proxy_count_check;

use std::collections::BTreeMap;
use std::ops::Range;

use telemetry::{Latency, RequestStats, Vantage};

pub(super) use self::call_rate_correction::mark_callees;
pub(super) use self::endpoint_matching::place;
use super::{FAST_FAILURE, SAMPLED_SHARE, SLOW_FAILURE, Traced};
use crate::base_scenario::{Base, Role};
use crate::distribution_fit::{SHORTEST, Shape};
use crate::duration_statistics::merged;
use crate::formatting::count;
use crate::inferred_model::{Body, Endpoint, Failure, Model, Observed, OwnTime};

/// Logs or metrics can show a higher mean latency than sampled traces do. Up to this many standard errors, the
/// difference is treated as sampling noise, and is modelled as time in the service itself.
const SAMPLING_SIGMAS: f64 = 3.0;

/// Request counts from a log or metric, with the service and endpoint that they belong to.
pub(super) struct Counted {
    pub(super) stats: RequestStats,
    pub(super) service: usize,
    /// The endpoint that handled the requests, or `None` if the counts cover a whole service with several endpoints.
    pub(super) endpoint: Option<usize>,
    /// The time range that the counts cover. Empty if it is unknown.
    pub(super) period: Range<f64>,
}

impl Counted {
    pub(super) fn rate(&self) -> Option<f64> {
        let seconds = self.period.end - self.period.start;
        (seconds > 0.0 && !self.stats.arrivals.is_empty()).then(|| self.stats.total / seconds)
    }
}

/// Combines the counts, error rates and latencies of several routes into one measurement.
pub(super) fn combined(all: &[&Counted]) -> Observed {
    let total: f64 = all.iter().map(|counts| counts.stats.total).sum();
    let failed = all.iter().filter_map(|counts| counts.stats.failed).reduce(|a, b| a + b).filter(|_| total > 0.0);
    let latencies =
        all.iter().filter_map(|counts| Some((counts.stats.total.max(1e-9), counts.stats.latency.as_ref()?)));
    Observed {
        count: total,
        rate: all.iter().filter_map(|counts| counts.rate()).reduce(|a, b| a + b),
        failed: failed.map(|failed| (failed / total).min(1.0)),
        latency: merged(&latencies.collect::<Vec<_>>()),
        includes_queue: all.iter().any(|counts| counts.stats.vantage == Vantage::Caller),
    }
}

/// Stores the measurements from logs and metrics in the model's endpoints.
pub(super) fn apply(counted: &[Counted], traced: &Traced<'_>, base: &Base<'_>, model: &mut Model) {
    let mut groups: BTreeMap<(usize, Option<usize>), Vec<&Counted>> = BTreeMap::new();
    counted.iter().for_each(|counts| groups.entry((counts.service, counts.endpoint)).or_default().push(counts));
    let by_service = model.by_service();
    for ((service, endpoint), group) in groups {
        let observed = combined(&group);
        if let Some(index) = endpoint.filter(|index| traced.count(*index) > 0) {
            add_to_traced(&mut model.endpoints[index], observed, traced, index);
            continue;
        }
        if endpoint.is_none() && by_service[service].iter().any(|index| traced.count(*index) > 0) {
            continue;
        }
        // If the counts are not split by route, apply the service's overall latency to each of its endpoints.
        for index in endpoint.map_or(by_service[service].clone(), |index| vec![index]) {
            let target = &mut model.endpoints[index];
            let role = target.base.map(|index| base.endpoints[service][index].role);
            if endpoint.is_some() || role != Some(Role::Fixed) {
                target.observed = Observed { rate: observed.rate.filter(|_| endpoint.is_some()), ..observed.clone() };
            }
            if !matches!(role, Some(Role::Fixed | Role::Forwarder)) {
                measure(target, &group);
            }
        }
    }
}

/// Updates a traced endpoint's measurements from `counted`. Logs and metrics take precedence because, unlike traces,
/// they are not sampled.
fn add_to_traced(endpoint: &mut Endpoint, counted: Observed, traced: &Traced<'_>, index: usize) {
    let own = &mut endpoint.observed;
    (own.rate, own.failed) = (counted.rate.or(own.rate), counted.failed.or(own.failed));
    let is_root = 2 * traced.roots(index).count() > traced.count(index);
    let is_sampled = own.count < SAMPLED_SHARE * counted.count;
    let Some(latency) = counted.latency.filter(|_| is_root && (counted.includes_queue || is_sampled)) else { return };
    if let Some(spans) = own.latency.as_ref().filter(|_| counted.includes_queue && !own.includes_queue) {
        endpoint.transit.measured = Some((latency.mean - spans.mean).max(0.0));
        if is_sampled {
            endpoint.transit.own_max =
                SAMPLING_SIGMAS * (crate::duration_statistics::variance(&spans.samples) / spans.count).sqrt();
        }
    }
    (own.count, own.latency, own.includes_queue) = (counted.count, Some(latency), counted.includes_queue);
}

fn measure(endpoint: &mut Endpoint, group: &[&Counted]) {
    endpoint.body = Body::Kept;
    let (Observed { count: total, failed, latency, .. }, example) = (&endpoint.observed, &group[0].stats);
    let shape = |latency: &Latency| {
        let shape = Shape::fit(&latency.samples);
        shape.scaled(latency.mean.max(SHORTEST) / shape.mean())
    };
    let latency = latency.as_ref().filter(|latency| !latency.samples.is_empty());
    endpoint.time = latency
        .map(|latency| OwnTime { is_whole_latency: true, ..OwnTime::new(shape(latency), latency.source.clone()) });
    let failures = group.iter().filter_map(|counts| counts.stats.failed.zip(counts.stats.failure_latency.as_ref()));
    let is_different = |failures: &Latency| {
        latency.is_none_or(|usual| !(FAST_FAILURE * usual.mean..SLOW_FAILURE * usual.mean).contains(&failures.mean))
    };
    endpoint.failure = failed.filter(|share| *share > 0.0).map(|share| Failure {
        share,
        status: example.failure_status.filter(|status| *status == 429 || (500..600).contains(status)).unwrap_or(500),
        time: merged(&failures.collect::<Vec<_>>()).filter(is_different).as_ref().map(shape),
        source: format!("{} of {} requests, {}", count(share * total), count(*total), example.source),
    });
}
