//! The progress of work that consists of many replications.

/// Receives the progress of a study. Its methods are called from several threads.
pub trait Progress: Sync {
    /// Reports that `cells` more replications were planned.
    fn planned(&self, _cells: usize) {}

    /// Reports that `share` more cells were completed, by executing `events` events (zero for a stored cell).
    fn advanced(&self, _share: f64, _events: u64) {}
}

/// Ignores progress.
impl Progress for () {}
