//! Concurrency groups: at most one run or job of a group is in progress at a time.
//!
//! Follows GitHub Actions. By default, one further run can be pending, and a newer run replaces it even without
//! `cancel_in_progress`: of eight pushes in quick succession, only the first and the last are deployed. With `queue:
//! Max`, up to 100 runs wait in FIFO order, and a run that arrives at a full queue is cancelled.

use std::collections::VecDeque;

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

/// The maximum number of pending runs or jobs with `queue: Max`.
const PENDING_MAX: usize = 100;

/// A GitHub Actions concurrency group: at most one run or job of the group is in progress, across all pipelines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Concurrency {
    /// The name of the group (case-insensitive). Upstream: GitHub Actions `concurrency.group`.
    pub group: String,
    /// Whether a newer run or job cancels the one in progress. Default: false.
    /// Upstream: GitHub Actions `concurrency.cancel-in-progress`.
    #[serde(default)]
    pub cancel_in_progress: bool,
    /// How many runs or jobs can be pending while the group is busy. Default: `Single`.
    /// Upstream: GitHub Actions `concurrency.queue`.
    #[serde(default)]
    pub queue: Queue,
}

/// The queueing policy of a concurrency group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Queue {
    /// Only the newest run or job stays pending. The one that was pending before is cancelled.
    #[default]
    Single,
    /// Up to 100 runs or jobs stay pending, and start in arrival order.
    Max,
}

impl Concurrency {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.group.is_empty(), "group", "must not be empty");
        refuse!(
            self.cancel_in_progress && self.queue == Queue::Max,
            "queue",
            "`Max` cannot be combined with `cancel_in_progress`; remove one of them"
        );
        Ok(())
    }

    /// Whether both settings name the same group.
    pub fn is_same(&self, other: &Concurrency) -> bool {
        self.key() == other.key()
    }

    /// Returns the group's name in lower case, for look-ups.
    pub(super) fn key(&self) -> String {
        self.group.to_lowercase()
    }
}

/// The state of a concurrency group: the run or job in progress, and the pending ones.
#[derive(Clone, Debug)]
pub struct Group<T> {
    in_progress: Option<T>,
    pending: VecDeque<T>,
}

impl<T> Default for Group<T> {
    fn default() -> Group<T> {
        Group { in_progress: None, pending: VecDeque::new() }
    }
}

impl<T: Copy + PartialEq> Group<T> {
    /// Adds a run or job to the group, and returns the entries to cancel as a result. An entry that is cancelled while
    /// in progress must still [leave](Group::leave).
    pub fn enter(&mut self, entry: T, settings: &Concurrency) -> Vec<T> {
        let Some(busy) = self.in_progress else {
            self.in_progress = Some(entry);
            return Vec::new();
        };
        if settings.queue == Queue::Max && self.pending.len() >= PENDING_MAX {
            return vec![entry];
        }
        let replaced =
            if settings.queue == Queue::Single { std::mem::take(&mut self.pending) } else { VecDeque::new() };
        self.pending.push_back(entry);
        replaced.into_iter().chain(settings.cancel_in_progress.then_some(busy)).collect()
    }

    /// Removes a finished or cancelled run or job. Returns the one that starts in its place, if any.
    pub fn leave(&mut self, entry: T) -> Option<T> {
        self.pending.retain(|other| *other != entry);
        if self.in_progress != Some(entry) {
            return None;
        }
        self.in_progress = self.pending.pop_front();
        self.in_progress
    }

    /// Whether this run or job is the one in progress.
    pub fn is_in_progress(&self, entry: T) -> bool {
        self.in_progress == Some(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(cancel_in_progress: bool, queue: Queue) -> Concurrency {
        Concurrency { group: "production".to_owned(), cancel_in_progress, queue }
    }

    #[test]
    fn newest_run_replaces_the_pending_run() {
        let mut group = Group::default();
        let settings = settings(false, Queue::Single);
        let cancelled: Vec<Vec<u32>> = (1..=4).map(|run| group.enter(run, &settings)).collect();
        assert_eq!(cancelled, [vec![], vec![], vec![2], vec![3]]);
        assert_eq!((group.leave(1), group.leave(4)), (Some(4), None));
    }

    #[test]
    fn cancelled_run_blocks_the_group_until_it_ends() {
        let mut group = Group::default();
        let settings = settings(true, Queue::Single);
        assert_eq!((group.enter(1, &settings), group.enter(2, &settings)), (vec![], vec![1]));
        assert!(!group.is_in_progress(2));
        assert_eq!(group.leave(1), Some(2));
    }

    #[test]
    fn a_concurrency_group_in_max_queue_mode_holds_at_most_100_pending_runs() {
        let mut group = Group::default();
        let settings = settings(false, Queue::Max);
        assert!((0..=100).all(|run| group.enter(run, &settings).is_empty()));
        assert_eq!((group.enter(101, &settings), group.leave(0)), (vec![101], Some(1)));
    }
}
