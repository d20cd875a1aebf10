//! The earliest-deadline-first schedule that Envoy uses to turn weights into an order.
//!
//! Each backend has a deadline. A pick takes the earliest, advances the schedule's clock to it, and reschedules that
//! backend 1 / weight later. With weights that depend on load, this is weighted least request.
//!
//! Source: Envoy's `edf_scheduler.h`. Envoy rebuilds the schedule when backends change; here backends join and leave
//! the existing schedule.

use super::min_tree::MinTree;
use super::{BackendId, Backends};

/// An earliest-deadline-first schedule of the available backends.
#[derive(Clone, Default)]
pub(crate) struct Deadlines {
    /// The backends ordered by deadline, then by insertion. A deadline is stored as the bits of a positive float, which
    /// sort in the same order as the float.
    tree: MinTree<(u64, u64)>,
    now: f64,
    entered: u64,
}

impl Deadlines {
    /// Picks the candidate with the earliest deadline, and reschedules it 1 / `weight` later.
    pub(crate) fn pick(&mut self, tried: &[BackendId], weight: impl FnOnce(BackendId) -> f64) -> Option<BackendId> {
        let index = self.tree.first_except(tried.iter().map(|id| id.index()))?;
        let id = BackendId(index as u32);
        let (deadline, _) = self.tree.get(index).expect("the earliest backend has a deadline");
        // Never move the schedule's clock backwards: a backend that a retry skipped may have a deadline in the past.
        self.now = self.now.max(f64::from_bits(deadline));
        self.enter(id, weight(id));
        Some(id)
    }

    /// Adds backends that have become available to the schedule, and removes those that no longer are.
    pub(crate) fn changed(&mut self, backends: &Backends, weight: impl Fn(BackendId) -> f64) {
        self.tree.resize(backends.len());
        for id in (0..backends.len() as u32).map(BackendId) {
            if !backends.is_open(id) {
                self.tree.set(id.index(), None);
            } else if self.tree.get(id.index()).is_none() {
                self.enter(id, weight(id));
            }
        }
    }

    fn enter(&mut self, id: BackendId, weight: f64) {
        self.entered += 1;
        let deadline = self.now + 1.0 / weight;
        self.tree.set(id.index(), Some((deadline.to_bits(), self.entered)));
    }
}
