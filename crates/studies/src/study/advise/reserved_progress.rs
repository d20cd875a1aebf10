//! Shows the progress of a search against its whole budget. Its rounds would each run from 0 to 100%.

use std::sync::Mutex;

use gameday_analysis::Progress;

pub(super) struct ReservedProgress<'a> {
    shown: &'a dyn Progress,
    /// The number of runs that the search has asked for, and the number that `shown` knows of.
    counts: Mutex<(usize, usize)>,
}

impl<'a> ReservedProgress<'a> {
    pub(super) fn new(shown: &'a dyn Progress) -> ReservedProgress<'a> {
        ReservedProgress { shown, counts: Mutex::default() }
    }

    /// Announces that the search will take up to this number of runs in all.
    pub(super) fn reserve(&self, runs: usize) {
        let (_, announced) = &mut *self.counts.lock().expect("no thread panics while it holds the lock");
        self.shown.planned(runs.saturating_sub(*announced));
        *announced = runs.max(*announced);
    }
}

impl Progress for ReservedProgress<'_> {
    fn planned(&self, cells: usize) {
        let mut counts = self.counts.lock().expect("no thread panics while it holds the lock");
        counts.0 += cells;
        let asked = counts.0;
        drop(counts);
        self.reserve(asked);
    }

    fn advanced(&self, share: f64, events: u64) {
        self.shown.advanced(share, events);
    }

    fn found(&self, change: &str, set: &[String]) {
        self.shown.found(change, set);
    }
}
