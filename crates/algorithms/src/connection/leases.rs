//! Tracks which task has borrowed each pooled connection. A task holds several connections if its uses of pools are
//! nested.

use super::ConnectionId;
use super::table::get_or_grow;
use crate::ids::TaskId;

#[derive(Clone, Copy, Debug, Default)]
struct Lease {
    holder: Option<TaskId>,
    /// The previous connection that the same task borrowed and still holds, if any.
    before: Option<ConnectionId>,
    /// Whether the response to an abandoned request may still arrive on this connection. If so, no other task can use
    /// it.
    is_tainted: bool,
}

/// The leases of all pooled connections.
#[derive(Clone, Default)]
pub struct Leases {
    /// The lease of each connection, indexed by the connection's slot.
    leases: Vec<Lease>,
    /// The connection that each task borrowed last, indexed by `TaskId::index`.
    latest: Vec<Option<ConnectionId>>,
}

impl Leases {
    /// Whether no connection was ever lent.
    #[inline]
    pub fn is_unused(&self) -> bool {
        self.latest.is_empty()
    }

    pub fn lend(&mut self, id: ConnectionId, task: TaskId) {
        let before = self.held_by(task).next();
        let lease = get_or_grow(&mut self.leases, id.index());
        (lease.holder, lease.before) = (Some(task), before);
        *get_or_grow(&mut self.latest, task.index()) = Some(id);
    }

    /// The connections that a task holds, the latest first.
    pub fn held_by(&self, task: TaskId) -> impl Iterator<Item = ConnectionId> {
        let latest = self.latest.get(task.index()).copied().flatten();
        let latest = latest.filter(|id| self.leases[id.index()].holder == Some(task));
        std::iter::successors(latest, |id| self.leases[id.index()].before)
    }

    /// Marks a connection as unusable by other tasks, because its holder has abandoned a response that may still
    /// arrive.
    pub fn taint(&mut self, id: ConnectionId) {
        self.leases[id.index()].is_tainted = true;
    }

    /// Marks the connections held by dead tasks as unusable by other tasks.
    pub fn taint_held_by(&mut self, has_died: impl Fn(TaskId) -> bool) {
        self.leases.iter_mut().for_each(|lease| lease.is_tainted |= lease.holder.is_some_and(&has_died));
    }

    /// Ends the connection's lease, if it has one. Returns false if the connection cannot be reused because a response
    /// on it was abandoned.
    pub fn take_back(&mut self, id: ConnectionId) -> bool {
        let Some(&Lease { holder, before, is_tainted }) = self.leases.get(id.index()) else { return true };
        if let Some(task) = holder {
            let next = self.held_by(task).find(|next| self.leases[next.index()].before == Some(id));
            match next {
                Some(next) => self.leases[next.index()].before = before,
                None => self.latest[task.index()] = before,
            }
            self.leases[id.index()].holder = None;
        }
        !is_tainted
    }

    /// Forgets a connection, so that its slot can be reused.
    pub fn remove(&mut self, id: ConnectionId) {
        if !self.take_back(id) {
            self.leases[id.index()].is_tainted = false;
        }
    }
}
