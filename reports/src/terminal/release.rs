//! The table of releases: the outcome of each, its impact and its timing.

use sim_core::results::Results;

use super::Pen;
use super::table::{self, Column};
use crate::release_lookup::{self, METRICS, Release};

/// The priority of each column of the release table, in the order of [`METRICS`]. A narrow terminal drops the lowest
/// first.
const IMPORTANCE: [u8; METRICS.len()] = [7, 4, 6, 5, 3, 2];

/// Formats the release table, with one row per release. Empty if there are no releases.
pub(super) fn section(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let releases = release_lookup::releases(results);
    let names: Vec<&str> = releases.iter().map(|release| release.name).collect();
    let mut columns = vec![Column::new("outcome", 8, releases.iter().map(Release::outcome).collect())];
    for (at, (_, heading)) in METRICS.iter().enumerate() {
        columns.push(Column::new(heading, IMPORTANCE[at], releases.iter().map(|release| release.metric(at)).collect()));
    }
    table::lines("RELEASE", &names, columns, width, pen)
}
