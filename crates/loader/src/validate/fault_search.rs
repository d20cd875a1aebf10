//! Validates the `search` section: its fault kinds, targets and parameter ranges.

use models::chaos::Disruption;
use sim_core::SimDuration;

use super::Check;

/// The name of the operator action that `gameday search` uses to inject traffic surges.
const SURGE: &str = "Load";

impl Check<'_> {
    pub(super) fn search(&mut self) {
        let scenario = self.scenario;
        let Some(search) = &scenario.search else { return };
        let kinds = || Disruption::LIST.iter().map(|listing| listing.name).chain([SURGE]);
        for (index, name) in search.faults.iter().enumerate() {
            if kinds().all(|kind| kind != name) {
                self.unknown(&format!("search.faults[{index}]"), "fault", name, kinds());
            }
        }
        let parts = || {
            let names = scenario.services.keys().chain(scenario.components.keys()).chain(scenario.workloads.keys());
            names.map(String::as_str)
        };
        for (index, name) in search.targets.iter().enumerate() {
            if parts().all(|part| part != name) {
                self.unknown(&format!("search.targets[{index}]"), "service, component or workload", name, parts());
            }
        }
        let second = SimDuration::from_secs(1);
        let demands = [
            ("at_most", (1..=20).contains(&search.at_most), "between 1 and 20"),
            ("between", search.between.is_none_or(|(from, until)| from + second <= until), "a range of at least 1s"),
            ("lasts", search.lasts >= second, "at least 1s"),
            ("share", (0.01..=0.99).contains(&search.share.fraction()), "between 1% and 99%"),
            ("slowdown", (2..=1_000).contains(&search.slowdown), "between 2 and 1000"),
            ("delay", (second / 1_000..=second * 3_600).contains(&search.delay), "between 1ms and 1h"),
        ];
        for (field, _, demand) in demands.into_iter().filter(|(_, holds, _)| !holds) {
            self.invalid(&format!("search.{field}"), format!("`{field}` must be {demand}"));
        }
    }
}
