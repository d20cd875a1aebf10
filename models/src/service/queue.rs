//! A replica's bounded request queue, ordered by its queue discipline.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::ids::TaskId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// Queue discipline: the order in which a replica serves waiting requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Discipline {
    /// First in, first out.
    #[default]
    Fifo,
    /// Last in, first out. Under overload, this serves some requests in time, whereas `Fifo` makes them all late.
    Lifo,
    /// Highest priority first. When the queue is full, the newest request of the lowest priority is rejected.
    Priority,
    /// First in, first out on shared cores. The same as `Fifo` together with the service's `cores`.
    Sharing {
        /// Number of CPU cores per replica.
        cores: u32,
    },
}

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
    pub(crate) fn new(discipline: Discipline) -> WaitQueue {
        match discipline {
            Discipline::Fifo | Discipline::Sharing { .. } => WaitQueue::Fifo(VecDeque::new()),
            Discipline::Lifo => WaitQueue::Lifo(Vec::new()),
            Discipline::Priority => WaitQueue::Priority(BTreeMap::new()),
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, task: TaskId, priority: u8) {
        match self {
            WaitQueue::Fifo(queue) => queue.push_back(task),
            WaitQueue::Lifo(queue) => queue.push(task),
            WaitQueue::Priority(queues) => push_by_priority(queues, task, priority),
        }
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(queue) => queue.pop_front(),
            WaitQueue::Lifo(queue) => queue.pop(),
            WaitQueue::Priority(queues) => pop_by_priority(queues),
        }
    }

    /// Returns the next task to be served, without removing it. With the `Priority` discipline, returns the oldest task
    /// of the lowest priority instead.
    pub(crate) fn next(&self) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(queue) => queue.front().copied(),
            WaitQueue::Lifo(queue) => queue.last().copied(),
            WaitQueue::Priority(queues) => queues.values().find_map(|queue| queue.front().copied()),
        }
    }

    /// Evicts the newest task of the lowest priority, to make room for one of this `priority`. Returns `None` if no
    /// queued task has a lower priority.
    pub(crate) fn make_room(&mut self, priority: u8) -> Option<TaskId> {
        match self {
            WaitQueue::Fifo(_) | WaitQueue::Lifo(_) => None,
            WaitQueue::Priority(queues) => queues.range_mut(..priority).find_map(|(_, queue)| queue.pop_back()),
        }
    }

    /// Returns the key of the sub-queue that holds tasks of this `priority`, and whether that sub-queue is empty. FIFO
    /// and LIFO queues have a single sub-queue, with key 0.
    pub(crate) fn sub_queue(&self, priority: u8) -> (u8, bool) {
        match self {
            WaitQueue::Fifo(_) | WaitQueue::Lifo(_) => (0, self.is_empty()),
            WaitQueue::Priority(queues) => (priority, queues.get(&priority).is_none_or(VecDeque::is_empty)),
        }
    }

    pub(crate) fn clear(&mut self) {
        match self {
            WaitQueue::Fifo(queue) => queue.clear(),
            WaitQueue::Lifo(queue) => queue.clear(),
            WaitQueue::Priority(queues) => queues.values_mut().for_each(VecDeque::clear),
        }
    }

    #[inline(always)]
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        match self {
            WaitQueue::Fifo(queue) => queue.len(),
            WaitQueue::Lifo(queue) => queue.len(),
            WaitQueue::Priority(queues) => total_len(queues),
        }
    }
}

// The priority helpers below are not inlined, to keep the code for FIFO and LIFO queues small.

#[inline(never)]
fn push_by_priority(queues: &mut ByPriority, task: TaskId, priority: u8) {
    queues.entry(priority).or_default().push_back(task);
}

#[inline(never)]
fn pop_by_priority(queues: &mut ByPriority) -> Option<TaskId> {
    queues.values_mut().rev().find_map(VecDeque::pop_front)
}

#[inline(never)]
fn total_len(queues: &ByPriority) -> usize {
    queues.values().map(VecDeque::len).sum()
}
