//! Builds the health timeline, which shows when each service or other entity was up, degraded or down.

use sim_core::logs::{Health, HealthPeriod};

use super::Chooser;
use crate::metrics_by_subject::subject_ranking::{Subject, counted};
use crate::plot::chart::{Caption, Chart, HealthChart, HealthRow, Period};
use crate::plot::display_names;
use crate::summary::sample;

/// The maximum number of rows in the timeline.
const ROWS_MAX: usize = 24;

impl Chooser<'_> {
    /// Builds the health timeline, or returns `None` if everything was always up. If there are too many rows, the
    /// healthy rows are replaced by a count.
    pub(super) fn health_timeline(&self) -> Option<Chart> {
        let subjects = self.ranking.health();
        let mut rows = Vec::from_iter(subjects.iter().map(|periods| self.health_row(periods)));
        let all = rows.len();
        let is_unhealthy = |row: &HealthRow| row.periods.iter().any(|period| period.health != Health::Up);
        if !rows.iter().any(is_unhealthy) {
            return None;
        }
        let unhealthy = rows.iter().filter(|row| is_unhealthy(row)).count();
        if all > ROWS_MAX {
            rows.retain(|row| is_unhealthy(row) || self.ranking.role((&row.key.0, &row.key.1)).is_some());
            rows.truncate(ROWS_MAX);
        }
        let unhealthy = unhealthy - rows.iter().filter(|row| is_unhealthy(row)).count();
        let omitted = [(unhealthy, "other degraded subject"), (all - rows.len() - unhealthy, "healthy subject")];
        let omitted: Vec<String> =
            omitted.into_iter().filter(|(count, _)| *count > 0).map(|(count, noun)| counted(count, noun)).collect();
        let shown: Vec<Subject<'_>> = rows.iter().map(|row| (row.key.0.as_str(), row.key.1.as_str())).collect();
        let notes = [
            sample::qualifier(self.results),
            self.root_note(&shown),
            if omitted.is_empty() { String::new() } else { format!("not shown: {}", omitted.join(" and ")) },
        ];
        let periods = || rows.iter().flat_map(|row| &row.periods);
        let from_s = periods().map(|period| period.from_s).fold(f64::INFINITY, f64::min);
        let to_s = periods().map(|period| period.to_s).fold(0.0, f64::max);
        let caption = Caption::new("health".to_owned(), "Service health".to_owned(), self.subtitle(&notes));
        Some(Chart::Health(HealthChart { caption, rows, from_s, to_s }))
    }

    fn health_row(&self, periods: &[HealthPeriod]) -> HealthRow {
        let period = |own: &HealthPeriod| Period {
            health: own.state,
            from_s: own.from_s,
            to_s: own.to_s,
            evidence: own.evidence.clone(),
        };
        let HealthPeriod { kind, subject, .. } = &periods[0];
        HealthRow {
            key: ((*kind).to_owned(), subject.clone()),
            name: if subject.is_empty() { display_names::ALL_REQUESTS.to_owned() } else { self.label((kind, subject)) },
            periods: periods.iter().map(period).collect(),
        }
    }
}
