//! Finds how many requests share one outcome because a `Batcher` makes one call for all of them.

use std::collections::BTreeMap;

use gameday_engine::measure::Measure;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Service, Step, walk};
use sim_core::metric_value::MetricValue;

/// For each subject that depends on such a call, the largest mean size of a batch. `values` are the run's metrics.
pub(super) fn mean_sizes(layout: &Layout<'_>, measure: &Measure, values: &[MetricValue]) -> BTreeMap<Subject, f64> {
    let scenario = layout.scenario;
    let mut found = Vec::new();
    for ((name, component), meters) in scenario.components.iter().zip(&measure.components) {
        if component.properties().inference.is_some_and(|inference| inference.batches_calls)
            && let Some(waits) = meters.iter().find(|meter| meter.reading.name == "wait")
            && let Some(batches) =
                values.iter().find(|value| value.metric.subject == *name && value.metric.name == "batches")
        {
            let size = waits.spans.count() as f64 / batches.value.max(1.0);
            let senders = scenario.services.values().enumerate().filter(|(_, service)| sends_batches(service, name));
            found.extend(senders.map(|(index, _)| (Subject::Service(index), size)));
        }
    }

    let mut sizes = BTreeMap::new();
    while let Some((subject, size)) = found.pop() {
        if sizes.get(&subject).is_some_and(|known| *known >= size) {
            continue;
        }
        sizes.insert(subject, size);

        for site in layout.sites.iter().filter(|site| Subject::Service(site.callee.0.into()) == subject) {
            match site.caller {
                Caller::Service(id) => found.push((Subject::Service(id.0.into()), size)),
                Caller::Workload(id) => {
                    found.extend([(Subject::Workload(id.0.into()), size), (Subject::Run, size)]);
                    found.extend((0..measure.regions.len()).map(|index| (Subject::Region(index), size)));
                }
                Caller::Component(_) | Caller::Probes => {}
            }
        }
    }
    sizes
}

/// Only the operation `send` of a `Batcher` has nested steps.
fn sends_batches(service: &Service, batcher: &str) -> bool {
    let mut found = false;
    for steps in service.endpoints.values() {
        walk("", steps, &mut |_, step| {
            found |= matches!(step, Step::Use(usage) if usage.of == batcher && !usage.steps.is_empty());
        });
    }
    found
}
