//! The progress of work that consists of replications.

use std::sync::Mutex;

/// Receives the progress of a run or a study. Its methods are called from several threads.
pub trait Progress: Sync {
    /// Reports that this number of further `replications` is planned.
    fn planned(&self, _replications: usize) {}

    /// Reports a new estimate of the number of `replications` in all.
    fn replanned(&self, _replications: usize) {}

    /// Reports further progress. `share` is the number of replications completed since the last report, and may be a
    /// fraction. `events` is the number of events that this took, or zero if a stored result was reused.
    fn advanced(&self, _share: f64, _events: u64) {}

    /// Reports the best change that a search has found so far, and the overrides that apply it.
    fn found(&self, _change: &str, _set: &[String]) {}
}

/// Ignores progress.
impl Progress for () {}

/// Turns the cumulative share and events of one replication into the increments that `progress` expects.
pub(crate) fn increments(progress: &dyn Progress) -> impl Fn(f64, u64) + Sync {
    let reported = Mutex::new((0.0, 0));
    move |share, events| {
        let before = std::mem::replace(&mut *reported.lock().expect("no report panics"), (share, events));
        progress.advanced(share - before.0, events.saturating_sub(before.1));
    }
}
