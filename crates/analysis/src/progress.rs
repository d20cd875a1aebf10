//! The progress of work that consists of many replications.

/// Receives the progress of a study. Its methods are called from several threads.
pub trait Progress: Sync {
    /// Reports that `cells` more replications were planned.
    fn planned(&self, _cells: usize) {}

    /// Reports that `share` more replications (possibly a fraction) were completed, by executing `events` events.
    /// `events` is zero for a stored replication.
    fn advanced(&self, _share: f64, _events: u64) {}
}

/// Ignores progress.
impl Progress for () {}
