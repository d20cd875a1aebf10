//! Keeps the memory of a request until its last call has ended.
//!
//! A request that needs only some of its calls, or that mirrors one, responds while they still refer to its data. Only
//! the requests of services with a memory limit are tracked.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{CallId, ReplicaId, TaskId};

use crate::world::World;

#[derive(Clone, Default)]
pub(in crate::requests) struct OutstandingCalls {
    /// The task that has made each call.
    calls: BTreeMap<CallId, TaskId>,
    tasks: BTreeMap<TaskId, Caller>,
}

#[derive(Clone, Copy)]
struct Caller {
    replica: ReplicaId,
    calls: u32,
    has_responded: bool,
}

impl World {
    /// Records a call that can outlast its task.
    #[inline]
    pub(super) fn note_outstanding_call(&mut self, task: TaskId, call: CallId) {
        let replica = self.requests.tasks[task].replica;
        if self.servers[replica].held_max == u32::MAX {
            return;
        }

        let outstanding = &mut self.requests.outstanding;
        outstanding.calls.insert(call, task);
        outstanding.tasks.entry(task).or_insert(Caller { replica, calls: 0, has_responded: false }).calls += 1;
    }

    /// Keeps the memory of a task that responds, if any of its calls has not ended.
    #[inline]
    pub(super) fn retain_memory(&mut self, task: TaskId) {
        if self.requests.outstanding.tasks.is_empty() {
            return;
        }

        if let Some(caller) = self.requests.outstanding.tasks.get_mut(&task) {
            caller.has_responded = true;
            let (replica, service) = self.servers.with_service(caller.replica);
            replica.retained += 1;
            replica.update_request_limit(&service.settings);
        }
    }

    #[inline]
    pub(in crate::requests) fn end_outstanding_call(&mut self, call: CallId) {
        let OutstandingCalls { calls, tasks } = &mut self.requests.outstanding;
        if calls.is_empty() {
            return;
        }

        let Some(task) = calls.remove(&call) else { return };
        let caller = tasks.get_mut(&task).expect("the task of an outstanding call is tracked");
        caller.calls -= 1;
        if caller.calls == 0
            && let Some(Caller { replica, has_responded: true, .. }) = tasks.remove(&task)
        {
            let (replica, service) = self.servers.with_service(replica);
            replica.retained -= 1;
            replica.update_request_limit(&service.settings);
        }
    }

    /// Frees the memory of a process that has exited.
    pub(crate) fn forget_outstanding_calls(&mut self, id: ReplicaId) {
        let OutstandingCalls { calls, tasks } = &mut self.requests.outstanding;
        tasks.retain(|_, caller| caller.replica != id);
        calls.retain(|_, task| tasks.contains_key(task));

        let (replica, service) = self.servers.with_service(id);
        if std::mem::take(&mut replica.retained) > 0 {
            replica.update_request_limit(&service.settings);
        }
    }
}
