//! Finds the nodes and zones of a live cluster that cannot be drained or lost as it stands.

use gameday_studies::trials::runner::Halt;

use super::bench::Bench;
use super::{Auditor, sentence};
use crate::drill::{Drill, Kind};
use crate::harm_metrics::Measure;

/// A drain is an outage if it costs a workload this fraction of its requests, which is 2 s of them.
const DRAIN_SHARE: f64 = 2.0 / 260.0;
/// The loss of a zone is an outage from this fraction on. Fewer are lost until the zone is known to be down.
pub(super) const ZONE_SHARE: f64 = 0.4;

impl Auditor<'_> {
    pub(super) fn audit_nodes_and_zones(&mut self, bench: &Bench<'_>) -> Result<(), Halt> {
        let Ok(loaded) = &bench.sides[0].loaded else { return Ok(()) };
        let scenario = &loaded.scenario;
        if scenario.services.values().all(|service| service.initial_pods().is_empty()) {
            return Ok(());
        }
        let mut drills = Vec::new();
        let has_zones = scenario.regions.values().map(|own| u32::from(own.zones)).sum::<u32>() > 1;
        for (region, settings) in scenario.regions.iter().filter(|_| has_zones) {
            for zone in 0..settings.zones {
                let name = settings.zone_names.get(usize::from(zone)).cloned().unwrap_or(zone.to_string());
                drills.push((
                    name.clone(),
                    "zone-cannot-be-lost",
                    ZONE_SHARE,
                    Kind::NamedZone(name, region.clone(), zone),
                ));
            }
        }
        for node in scenario.named_nodes().into_iter().filter(|node| !node.is_down) {
            drills.push((
                node.name.clone(),
                "node-cannot-be-drained",
                DRAIN_SHARE,
                Kind::NamedDrain(node.name.clone()),
            ));
        }
        for (name, kind, share_max, drill) in drills {
            let outcome = bench.run(Drill::of_system(drill))?;
            if let Some(error) = outcome.runs.error() {
                self.doubt(format!("The drill in which {} could not be run: {error}.", outcome.drill.describe()));
                continue;
            }
            for loss in outcome.losses().iter().filter(|loss| !self.idle_losses.contains(loss)) {
                self.audit.findings.push(self.lost_data(bench, &outcome, &name, loss));
            }
            let share = bench.worst_share(&outcome);
            let measure = bench.blockage(&outcome).or((share >= share_max).then_some(Measure::Requests));
            let (exposure, cause) = bench.exposure(&outcome, measure.as_ref().unwrap_or(&Measure::Requests));
            let start = format!("If {}", exposure.description);
            if measure.is_some() {
                let cause = sentence(&format!("{start}, {}", cause.unwrap_or("requests fail".to_owned())));
                self.report(&name, kind, cause, Some(exposure), None);
            } else {
                Bench::gaps(&outcome).into_iter().for_each(|(_, gap)| self.gap(&start, &gap));
            }
        }
        Ok(())
    }
}
