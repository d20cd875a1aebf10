//! The table of releases: the outcome of each, its impact and its timing.

use sim_core::results::Results;

use super::Pen;
use super::table::{self, Column};
use crate::release::{self, METRICS, Release};

/// The importance of each column, in the order of [`METRICS`].
const IMPORTANCE: [u8; METRICS.len()] = [7, 4, 6, 5, 3, 2];

/// One row for each release. Empty if there are none.
pub(super) fn section(results: &Results, width: usize, pen: Pen) -> Vec<String> {
    let releases = release::releases(results);
    let names: Vec<&str> = releases.iter().map(|release| release.name).collect();
    let mut columns = vec![Column::new("outcome", 8, releases.iter().map(Release::outcome).collect())];
    for (at, (_, heading)) in METRICS.iter().enumerate() {
        columns.push(Column::new(heading, IMPORTANCE[at], releases.iter().map(|release| release.metric(at)).collect()));
    }
    table::lines("RELEASE", &names, columns, width, pen)
}
