//! The progress of work that consists of many replications.

/// Receives the progress of a study. Its methods are called from several threads.
pub trait Progress: Sync {
    /// Reports that the study has planned more replications. `cells` is their number.
    fn planned(&self, _cells: usize) {}

    /// Reports further progress. `share` is the number of replications completed since the last report, and may be a
    /// fraction. `events` is the number of events that this took, or zero if a stored result was reused.
    fn advanced(&self, _share: f64, _events: u64) {}

    /// Reports the best change that a search has found so far, and the overrides that apply it.
    fn found(&self, _change: &str, _set: &[String]) {}
}

/// Ignores progress.
impl Progress for () {}
