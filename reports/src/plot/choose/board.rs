//! Builds the health timeline, which shows when each subject was up, degraded or down.

use super::{Chooser, FIRST_REPLICATION};
use crate::plot::chart::{BoardChart, BoardRow, Caption, Chart, Health, Stretch};
use crate::plot::display;

/// Rows that a reader can be asked to look at.
const ROWS_MAX: usize = 24;

impl Chooser<'_> {
    /// All parts if any was ever not well; where there are too many, those that were not.
    pub(super) fn board(&self) -> Option<Chart> {
        let columns = ["kind", "subject", "state", "from_s", "to_s", "evidence"];
        let mut rows: Vec<BoardRow> = Vec::new();
        for [kind, subject, state, from, to, evidence] in self.results.entries("health", columns) {
            let health = Health::ALL.into_iter().find(|health| health.label() == state)?;
            let (from_s, to_s) = (from.parse().ok()?, to.parse().ok()?);
            let stretch = Stretch { health, from_s, to_s, evidence: evidence.to_owned() };
            let key = (kind.to_owned(), subject.to_owned());
            match rows.last_mut().filter(|row| row.key == key) {
                Some(row) => row.stretches.push(stretch),
                None => {
                    let name = if subject.is_empty() { display::ALL_REQUESTS } else { subject }.to_owned();
                    rows.push(BoardRow { key, name, stretches: vec![stretch] });
                }
            }
        }
        let all = rows.len();
        let is_ill = |row: &BoardRow| row.stretches.iter().any(|stretch| stretch.health != Health::Up);
        if !rows.iter().any(is_ill) {
            return None;
        }
        if all > ROWS_MAX {
            rows.retain(is_ill);
            rows.truncate(ROWS_MAX);
        }
        let stretches = || rows.iter().flat_map(|row| &row.stretches);
        let from_s = stretches().map(|stretch| stretch.from_s).fold(f64::INFINITY, f64::min);
        let to_s = stretches().map(|stretch| stretch.to_s).fold(0.0, f64::max);
        let shown = if rows.len() < all {
            format!("{} of {all} subjects; only those that were degraded or down", rows.len())
        } else {
            String::new()
        };
        let first = if self.results.replications > 1 { FIRST_REPLICATION } else { "" };
        let caption =
            Caption::new("health".to_owned(), "Service health".to_owned(), self.subtitle(&[first.to_owned(), shown]));
        Some(Chart::Board(BoardChart { caption, rows, from_s, to_s }))
    }
}
