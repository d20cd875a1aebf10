//! Lists the network partitions of a run, for the maps.

use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Target;
use models::chaos::{Disruption, Impact};
use sim_core::logs::Partition;

/// Each injection of a partition.
pub fn log(layout: &Layout<'_>, measure: &Measure) -> Vec<Partition> {
    let mut rows = Vec::new();
    for record in &measure.chaos.injections {
        let Some(fault) = layout.scenario.faults.get(usize::from(record.fault.0)) else { continue };
        if !fault.what.properties().impacts.contains(&Impact::Partition) {
            continue;
        }

        let target = &fault.target;
        let [mut one, other] =
            [target, &fault.from].map(|side| side.describe().unwrap_or_else(|| "the rest".to_owned()));
        if fault.when.is_scripted() && !record.reach.members.is_empty() {
            one = format!("a part of {one}");
        }
        let is_one_way = matches!(&fault.what, Disruption::Partition(partition) if partition.one_way);
        let direction = if is_one_way { " in one direction" } else { "" };
        rows.push(Partition {
            from_s: record.begun.as_secs_f64(),
            to_s: record.ended.map(|ended| ended.as_secs_f64()),
            part: part(target),
            region: target.region.clone(),
            zone: target.zone_number(),
            other_part: part(&fault.from),
            description: format!("{one} is cut off from {other}{direction}"),
        });
    }
    rows
}

/// The service, component or workload that a target names, as in `services.shop`. Empty if it names none.
fn part(target: &Target) -> String {
    let names = [("services", &target.service), ("components", &target.component), ("workloads", &target.workload)];
    names.into_iter().find_map(|(kind, name)| Some(format!("{kind}.{}", name.as_ref()?))).unwrap_or_default()
}
