//! Finds the metrics of components that count harm which cannot be undone: lost writes, dead letters and repeats.

use gameday_availability::Indicator;
use gameday_loader::schema::Scenario;
use models::component::{ComponentId, HarmSignal};
use sim_core::harm::Harm;
use sim_core::metric_value::Metric;

use crate::metrics::harm::SUBJECT_KIND;

/// A metric of a component that counts such harm, such as the `unsent` messages of a queue.
pub(super) struct DataCounter {
    pub(super) component: String,
    pub(super) name: &'static str,
    pub(super) harm: Harm,
    pub(super) indicator: Indicator,
}

impl DataCounter {
    /// The counters of `scenario`. Those of one component and kind of harm are adjacent.
    pub(super) fn all(scenario: &Scenario) -> Vec<DataCounter> {
        let mut counters = Vec::new();
        for (id, (component, settings)) in (0..).zip(&scenario.components) {
            for signal in settings.harms() {
                let HarmSignal::Every { harm, events, .. } = signal else { continue };
                for (index, reading) in (0..).zip(settings.readings()) {
                    if harm.is_permanent() && events.contains(&reading.name) {
                        let indicator = Indicator::Loss(ComponentId(id), index);
                        counters.push(DataCounter {
                            component: component.clone(),
                            name: reading.name,
                            harm,
                            indicator,
                        });
                    }
                }
            }
        }
        counters
    }

    /// Whether `metric` is this counter, or a total that includes it.
    pub(super) fn is_part_of(&self, metric: &Metric) -> bool {
        match metric.kind.as_str() {
            "run" => metric.name == self.harm.metric(),
            SUBJECT_KIND => metric.name == self.harm.metric() && metric.subject == self.component,
            "component" => metric.name == self.name && metric.subject == self.component,
            _ => false,
        }
    }
}
