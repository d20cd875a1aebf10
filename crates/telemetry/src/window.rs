//! Restricts the records of a file to a period.

use std::ops::Range;

/// The period that is wanted, and what the current file has inside and outside it.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// In seconds since 1970. `None` admits every record.
    pub(crate) period: Option<Range<f64>>,
    /// The first and last time inside the period.
    inside: Option<(f64, f64)>,
    outside: Option<(f64, f64)>,
}

impl Window {
    pub(crate) fn new(period: Option<&Range<f64>>) -> Window {
        Window { period: period.cloned(), ..Window::default() }
    }

    /// Whether a record at `time` is wanted.
    pub(crate) fn admits(&mut self, time: f64) -> bool {
        let is_inside = self.period.as_ref().is_none_or(|period| (period.start..=period.end).contains(&time));
        let seen = if is_inside { &mut self.inside } else { &mut self.outside };
        *seen = Some(seen.map_or((time, time), |(first, last)| (first.min(time), last.max(time))));
        is_inside
    }

    /// The seconds that the file covers, if none of its records was wanted.
    pub(crate) fn missed(&self) -> Option<Range<u64>> {
        self.outside.filter(|_| self.inside.is_none()).map(seconds)
    }

    /// The seconds that the wanted records cover.
    pub(crate) fn covered(&self) -> Option<Range<u64>> {
        self.inside.map(seconds)
    }
}

fn seconds((first, last): (f64, f64)) -> Range<u64> {
    first as u64..last.ceil() as u64
}
