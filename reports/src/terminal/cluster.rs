//! The cluster's tables: replica counts, self-healing, and the mean use of nodes, pods, CPU and memory.

use sim_core::results::Results;

use super::table::{self, Column};
use super::{BOLD, GAP, Pen, indented};
use crate::cluster_lookup::{self, FLEET, Fleet, HealingOutcomes};
use crate::format;
use crate::metrics_by_subject::subject_ranking::Ranking;

/// The priority of each column of the replica table, in the order of [`FLEET`]. A narrow terminal drops the lowest
/// first.
const IMPORTANCE: [u8; FLEET.len()] = [7, 6, 2, 3, 5, 4, 4];

/// The sections on replicas, self-healing and resources. Any of them may be empty.
pub(super) fn sections(results: &Results, width: usize, pen: Pen) -> [Vec<String>; 3] {
    [replicas(results, width, pen), healing(results, width, pen), resources(results, width, pen)]
}

fn replicas(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let mut fleets = cluster_lookup::fleets(results);
    Ranking::new(results).sort(&mut fleets, |fleet| (("service", fleet.service), 0.0));
    let names: Vec<&str> = fleets.iter().map(|fleet| fleet.service).collect();
    let cell =
        |fleet: &Fleet<'_>, at: usize| fleet.values[at].map_or(format::MISSING.to_owned(), cluster_lookup::count);
    let column = |(at, (_, heading)): (usize, &(&str, &str))| {
        Column::new(heading, IMPORTANCE[at], fleets.iter().map(|fleet| cell(fleet, at)).collect())
    };
    table::lines("REPLICAS", &names, FLEET.iter().enumerate().map(column).collect(), width, pen)
}

fn healing(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let healed = cluster_lookup::healing_outcomes(results);
    let name = |entry: &HealingOutcomes| match (entry.cause.as_str(), entry.action.as_str()) {
        ("drained", "drain") => "node drain".to_owned(),
        (cause, action) => format!("{cause}: {}", cluster_lookup::spaced(action)),
    };
    let names: Vec<String> = healed.iter().map(name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let column = |heading, importance, cell_text: &dyn Fn(&HealingOutcomes) -> String| {
        Column::new(heading, importance, healed.iter().map(cell_text).collect())
    };
    let count = |count: f64| if count > 0.0 { format::count(count) } else { format::MISSING.to_owned() };
    let columns = vec![
        column("succeeded", 4, &|entry| format::count(entry.succeeded)),
        column("failed", 3, &|entry| count(entry.failed)),
        column("in progress", 2, &|entry| count(entry.unfinished)),
        column("mean duration", 1, &|entry| format::measured_duration(entry.took_s)),
    ];
    table::lines("SELF-HEALING", &names, columns, width, pen)
}

/// Formats the RESOURCES section, with one line per resource. Resources with only one value share the last line.
fn resources(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let facts = cluster_lookup::facts(results);
    let heading = (!facts.is_empty()).then(|| pen.paint(BOLD, "RESOURCES"));
    let (long, short): (Vec<String>, Vec<String>) =
        facts.into_iter().map(|(name, fact)| format!("{name}: {fact}")).partition(|fact| fact.contains(" · "));
    let lines = long.into_iter().chain([short.join(" · ")]).flat_map(|line| indented(&line, GAP, width));
    heading.into_iter().chain(lines).collect()
}
