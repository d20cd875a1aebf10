//! Adds what watches a run in order to inject faults: nemeses, and triggers on metrics and on the journal.

use gameday_loader::live_names;
use models::chaos::{FaultId, LiveSource, Trigger, TriggerId};
use models::world::World;

use super::Assembly;

impl Assembly<'_> {
    pub(super) fn add_nemeses(&self, world: &mut World) {
        for (index, spec) in self.scenario.injections().enumerate() {
            let Some(settings) = spec.when.nemesis() else { continue };
            let faults = self.layout.faults_of_script(index).into_iter();
            let controlled = faults.map(|index| (FaultId(index as u16), self.layout.faults[index].clone())).collect();

            let context = self.layout.chaos_context(self.inputs);
            let metrics = settings.metrics().iter().map(|name| self.live_source(name)).collect();
            let triggers = spec.when.triggers().iter().map(|trigger| trigger.resolve(&context)).collect();
            world.add_nemesis(settings, controlled, metrics, triggers);
        }
    }

    pub(super) fn add_listeners(&self, world: &mut World) {
        let context = self.layout.chaos_context(self.inputs);
        for (id, trigger) in (0..).map(TriggerId).zip(&context.listened) {
            if let Trigger::Metric(limit) = trigger {
                let source = self.live_source(&limit.name);
                let range = live_names::range(limit, source).expect("the limit has been validated");
                world.await_limit(id, source, range, limit.window);
                continue;
            }

            let (name, known) = live_names::journal_subjects(&self.layout, trigger).unwrap_or_default();
            let subjects = known.into_iter().filter(|(other, _)| *other == name).map(|(_, subject)| subject);
            world.await_entry(id, trigger.clone(), subjects.collect());
        }
    }

    fn live_source(&self, name: &str) -> LiveSource {
        live_names::metrics_like(&self.layout, name)[name]
    }
}
