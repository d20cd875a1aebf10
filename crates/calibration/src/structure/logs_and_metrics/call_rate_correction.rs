//! Uses a service's request rate from logs or metrics to correct how often untraced services call it.

use std::collections::{BTreeMap, BTreeSet};

use super::Counted;
use crate::base_scenario::{Base, Role};
use crate::inferred_model::{Body, Model};

/// Marks the services that have untraced callers, so that those calls are later scaled to match the request rate in
/// logs or metrics. `factor` corrects that rate for gaps in the recording.
pub(in crate::structure) fn mark_callees(counted: &[Counted], factor: f64, base: &Base<'_>, model: &mut Model) {
    let mut callers: BTreeMap<usize, Vec<bool>> = BTreeMap::new();
    for endpoint in &model.endpoints {
        let Some(own) = endpoint.base.map(|index| &base.endpoints[endpoint.service][index]) else { continue };
        for site in &own.sites {
            let is_plain = matches!(own.steps[site.step], gameday_loader::schema::Step::Call(_));
            callers
                .entry(site.service)
                .or_default()
                .push(is_plain && own.role == Role::Placeholder && !matches!(endpoint.body, Body::Traced(_)));
        }
    }
    let entries: BTreeSet<usize> =
        model.workloads.iter().flat_map(|entry| &entry.mix).map(|(entry, _)| model.endpoints[*entry].service).collect();
    for (service, are_open) in callers.into_iter().filter(|(service, _)| !entries.contains(service)) {
        let rate =
            counted.iter().filter(|counts| counts.service == service).filter_map(Counted::rate).reduce(|a, b| a + b);
        model.services[service].counted_rate = rate.map(|rate| rate * factor);
        model.services[service].call_factor =
            (rate.is_some() && are_open.iter().all(|is_open| *is_open)).then_some(1.0);
    }
}
