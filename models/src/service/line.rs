//! A replica's bounded request queue, ordered by its queue discipline.

use std::collections::{BTreeMap, VecDeque};

use crate::ids::TaskId;

type ByPriority = BTreeMap<u8, VecDeque<TaskId>>;

/// Tasks that wait for a worker.
#[derive(Clone, Debug)]
pub(crate) enum WaitQueue {
    /// First come, first served.
    Fifo(VecDeque<TaskId>),
    /// Last come, first served.
    Lifo(Vec<TaskId>),
    /// Highest priority first, with one FIFO queue for each priority seen so far.
    Priority(ByPriority),
}

impl WaitQueue {
    #[inline]
    pub(crate) fn push(&mut self, task: TaskId, priority: u8) {
        match self {
            WaitQueue::Fifo(line) => line.push_back(task),
            WaitQueue::Lifo(line) => line.push(task),
            WaitQueue::Priority(lines) => push_by_priority(lines, task, priority),
        }
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(line) => line.pop_front(),
            WaitQueue::Lifo(line) => line.pop(),
            WaitQueue::Priority(lines) => pop_by_priority(lines),
        }
    }

    /// The next task to be served or, with priorities, the oldest task of the lowest priority.
    pub(crate) fn next(&self) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(line) => line.front().copied(),
            WaitQueue::Lifo(line) => line.last().copied(),
            WaitQueue::Priority(lines) => lines.values().find_map(|line| line.front().copied()),
        }
    }

    /// Evicts the newest task of the lowest priority, to make room for one of this `priority`. Returns `None` if no
    /// queued task has a lower priority.
    pub(crate) fn make_room(&mut self, priority: u8) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(_) | WaitQueue::Lifo(_) => None,
            WaitQueue::Priority(lines) => lines.range_mut(..priority).find_map(|(_, line)| line.pop_back()),
        }
    }

    /// The key of the sub-queue for this `priority` (0 if there is only one queue), and whether it is empty.
    pub(crate) fn behind(&self, priority: u8) -> (u8, bool) {
        match self {
            WaitQueue::Fifo(_) | WaitQueue::Lifo(_) => (0, self.is_empty()),
            WaitQueue::Priority(lines) => (priority, lines.get(&priority).is_none_or(VecDeque::is_empty)),
        }
    }

    pub(crate) fn clear(&mut self) {
        match self {
            WaitQueue::Fifo(line) => line.clear(),
            WaitQueue::Lifo(line) => line.clear(),
            WaitQueue::Priority(lines) => lines.values_mut().for_each(VecDeque::clear),
        }
    }

    #[inline(always)]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        match self {
            WaitQueue::Fifo(line) => line.len(),
            WaitQueue::Lifo(line) => line.len(),
            WaitQueue::Priority(lines) => total_len(lines),
        }
    }
}

// These are not inlined, so that the other disciplines stay short.

#[inline(never)]
fn push_by_priority(lines: &mut ByPriority, task: TaskId, priority: u8) {
    lines.entry(priority).or_default().push_back(task);
}

#[inline(never)]
fn pop_by_priority(lines: &mut ByPriority) -> Option<TaskId> {
    lines.values_mut().rev().find_map(VecDeque::pop_front)
}

#[inline(never)]
fn total_len(lines: &ByPriority) -> usize {
    lines.values().map(VecDeque::len).sum()
}
