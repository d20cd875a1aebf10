//! Tracks when a release last made progress, and detects a missed progress deadline.

use sim_core::{SimDuration, Time};

use super::sync::{self, Status};
use super::{SetView, View};

/// The latest status of a release, and when it last improved.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress(Option<(Status, Time)>);

impl Progress {
    /// Records the current status. Returns true if there has been no progress for longer than `deadline`.
    pub(super) fn is_late(&mut self, now: Time, status: Status, deadline: SimDuration, is_complete: bool) -> bool {
        let (before, at) = self.0.get_or_insert((status, now));
        if status.is_progress(before) {
            *at = now;
        }
        *before = status;
        sync::is_late(Some(deadline), now.since(*at), is_complete)
    }

    /// Restarts the deadline, after a pause or at the start of a rollback.
    pub(super) fn restart(&mut self) {
        self.0 = None;
    }

    /// Returns when the progress deadline expires, if that is in the future.
    pub(super) fn expires(&self, now: Time, deadline: SimDuration) -> Option<Time> {
        let (_, at) = self.0?;
        Some(at + deadline + SimDuration::from_nanos(1)).filter(|expires| *expires > now)
    }
}

/// Computes a Deployment's status by summing the pod counts of its new and old replica sets.
pub(super) fn status<'a>(new: &SetView, old: impl IntoIterator<Item = &'a SetView> + Clone) -> Status {
    let sum = |count: fn(&SetView) -> u32| count(new) + old.clone().into_iter().map(count).sum::<u32>();
    Status {
        replicas: sum(|set| set.pods),
        updated: new.pods,
        ready: sum(|set| set.ready),
        available: sum(|set| set.available),
    }
}

/// Returns the status of a release, with the canary as the new set.
pub(super) fn forward(view: &View<'_>) -> Status {
    let old: Vec<SetView> = view.older.iter().copied().chain([view.stable]).collect();
    status(&view.canary, &old)
}
