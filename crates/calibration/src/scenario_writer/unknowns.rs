//! Writes the ranges of the scenario's `unknowns`.

use super::ron::{Item, group, quoted};
use crate::inferred_model::Model;
use crate::unknown_ranges::{Entry, PREFIX};

/// The recorded load is assumed to have used at most this fraction of the host.
const HOST_UTILISATION_MAX: f64 = 0.8;

/// Replaces the ranges of an earlier calibration, and narrows that of the host's cores.
pub(super) fn write(scenario: &mut Item, model: &Model) {
    let entry = |Entry { name, range, basis, measure }: &Entry| {
        let text = |field: &str, text: &str| Item::new(quoted(text)).named(field);
        let fields = vec![Item::new(range).named("range"), text("basis", basis), text("measure", measure)];
        group("(", fields).named(&quoted(&format!("{PREFIX}{name}")))
    };
    let unknowns = scenario.entry("unknowns", "{}");
    unknowns.members_mut().retain(|own| !own.name.starts_with(PREFIX));
    let needed = (model.services.iter().map(|service| service.used_cores).sum::<f64>() / HOST_UTILISATION_MAX).ceil();
    let ranges = unknowns.members_mut().iter_mut().filter_map(|own| own.at_mut(&["range"]));
    for range in ranges.filter(|range| range.head() == "HostCores") {
        for end in ["low", "high"] {
            if range.get(end).and_then(|own| own.head().parse::<f64>().ok()).is_some_and(|cores| cores < needed) {
                range.set(end, Item::literal(needed.to_string()));
            }
        }
    }
    model.ranges.iter().map(entry).for_each(|own| unknowns.push(own));
    for (name, ends) in &model.narrowed {
        for (end, value) in ["low", "high"].into_iter().zip(ends) {
            unknowns.at_mut(&[name, "range"]).into_iter().for_each(|range| range.set(end, Item::new(value)));
        }
    }
    if unknowns.members().is_empty() {
        scenario.remove("unknowns");
    }
}
