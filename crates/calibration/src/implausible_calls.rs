//! Makes guessed calls less frequent, or removes them, if the calling endpoint is much faster than its callee. Such an
//! endpoint cannot be making the call on every request. Each change is reported.

use std::collections::BTreeSet;

use telemetry::Latency;

use crate::base_scenario::Base;
use crate::duration_statistics::quantile;
use crate::formatting::percent;
use crate::inferred_model::{Body, Model};

/// A guessed call is removed as impossible only if this quantile of the caller's latency is below the callee's median.
const SLOW_REQUEST_QUANTILE: f64 = 0.99;
/// An endpoint's guessed calls are made less frequent if its mean latency is below this fraction of its callee's.
const MUCH_FASTER: f64 = 0.5;
/// The latency quantile used to estimate a callee's fastest responses.
const FAST_CALL_QUANTILE: f64 = 0.05;

impl Model {
    /// An upper bound on the mean number of calls to `callees` per request to the untraced `endpoint`. More calls would
    /// not fit in the endpoint's measured latency.
    pub(crate) fn calls_possible(&self, endpoint: usize, callees: &[usize]) -> f64 {
        let Some((own, callee)) = self.much_faster(endpoint, callees) else { return f64::MAX };
        let is_impossible =
            quantile(&own.samples, SLOW_REQUEST_QUANTILE) < quantile(&callee.samples, 0.5) && !has_room(own, callee);
        if is_impossible { 0.0 } else { own.mean / callee.mean }
    }

    /// Returns the latencies of `endpoint` and of its fastest callee, if `endpoint` takes less than half as long as
    /// that callee.
    fn much_faster(&self, endpoint: usize, callees: &[usize]) -> Option<(&Latency, &Latency)> {
        let latency = |index: usize| self.endpoints[index].observed.latency.as_ref();
        let fastest = callees.iter().filter_map(|callee| latency(*callee)).min_by(|a, b| a.mean.total_cmp(&b.mean));
        latency(endpoint).zip(fastest).filter(|(own, callee)| own.mean < MUCH_FASTER * callee.mean)
    }
}

/// Whether the caller's median latency is long enough to contain one of the callee's fastest responses (its p5
/// latency).
fn has_room(own: &Latency, callee: &Latency) -> bool {
    quantile(&own.samples, 0.5) >= quantile(&callee.samples, FAST_CALL_QUANTILE)
}

/// Reports each guessed call that was removed or made less frequent. The change is uncertain if every request could
/// still make the call and get a fast response. In that case, the calibration cannot count as validated.
pub(crate) fn report(base: &Base<'_>, model: &mut Model) {
    let by_service = model.by_service();
    for index in 0..model.endpoints.len() {
        let endpoint = &model.endpoints[index];
        let own = endpoint.base.filter(|_| endpoint.body == Body::Kept);
        let sites = own.iter().flat_map(|own| &base.endpoints[endpoint.service][*own].sites);
        for callee in sites.map(|site| site.service).collect::<BTreeSet<usize>>() {
            let possible = model.calls_possible(index, &by_service[callee]);
            let service = &model.services[callee];
            if service.call_factor.is_none_or(|factor| factor <= possible) {
                continue;
            }
            let reference = model.reference(index);
            let name = &service.name;
            let share = if possible > 0.0 { format!("only {}", percent(possible)) } else { "none".to_owned() };
            let limit = format!("it is much faster than {name}, so {share} of its requests are assumed to call {name}");
            if model.much_faster(index, &by_service[callee]).is_some_and(|(own, callee)| has_room(own, callee)) {
                model.add_doubt(&reference, limit + ", though all could make a fast call", "add its traces");
            } else {
                model.add_unknown(&reference, limit, "add its traces");
            }
        }
    }
}
