//! Reads the `Time` column of a CSV export. Only the whole column shows whether `01/02/2026` starts with the day.

use std::collections::BTreeSet;

use gameday_files::dates::{self, DayOrder, Moment};

/// A smaller number is not a Unix time. It may be a spreadsheet's count of days.
const UNIX_TIME_MIN: f64 = 1e8;

/// The time of each row in seconds since 1970, for both orders of day and month.
#[derive(Debug, Default)]
pub(super) struct RowTimes {
    month_first: Vec<Option<f64>>,
    day_first: Vec<Option<f64>>,
    has_local_times: bool,
}

impl RowTimes {
    /// Reads the time of the next row, and returns the row's index. `None` if `cell` is not a time.
    pub(super) fn add(&mut self, cell: &str) -> Option<usize> {
        let [month_first, day_first] = [DayOrder::MonthFirst, DayOrder::DayFirst].map(|order| {
            let moment = Moment::parse(cell, order);
            self.has_local_times |= moment.is_some_and(|moment| !moment.has_zone);
            let seconds = moment.map(Moment::as_secs_f64).or_else(|| dates::from_epoch(cell.parse().ok()?));
            seconds.filter(|seconds| *seconds >= UNIX_TIME_MIN)
        });
        month_first.or(day_first)?;

        self.month_first.push(month_first);
        self.day_first.push(day_first);
        Some(self.day_first.len() - 1)
    }

    /// The time of each row, in the order that reads the most rows. If both do, it is the one that puts them closer
    /// together, because the other turns a day into a month.
    pub(super) fn finish(self, file: &str, warnings: &mut BTreeSet<String>) -> Vec<Option<f64>> {
        if self.has_local_times {
            warnings.insert(format!("the times in {file} have no time zone, so they are read as UTC"));
        }

        let [month_first, day_first] = [&self.month_first, &self.day_first].map(|times| misfit(times));
        if month_first == day_first && self.month_first != self.day_first {
            warnings.insert(format!("the dates in {file} can start with the day, but are read with the month first"));
        }
        let times = if day_first < month_first { self.day_first } else { self.month_first };
        if times.contains(&None) {
            warnings.insert(format!(
                "{file} has both orders of day and month, so the rows with the rarer one are left out"
            ));
        }
        times
    }
}

/// The number of rows without a time, and the whole seconds from the first of the others to the last.
fn misfit(times: &[Option<f64>]) -> (usize, u64) {
    let known = || times.iter().flatten().copied();
    let span = known().fold(f64::MIN, f64::max) - known().fold(f64::MAX, f64::min);
    (times.len() - known().count(), span as u64)
}
