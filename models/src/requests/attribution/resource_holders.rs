//! Samples which requests hold contended resources and what they wait for, like a thread dump of the whole system.
//!
//! A queue alone does not show whether a service lacks capacity or its workers are blocked on a dependency; this sample
//! does. It is taken with the gauges while calls are failing, requests are slow or messages are waiting. Contention
//! that starts and ends between two samples is missed.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{CallId, SiteId, TaskId, WorkloadId};
use sim_core::Time;
use sim_core::sim::Cx;

use super::{Cause, DegradationCause, Kind, Part};
use crate::requests::call::{CallRecord, Origin};
use crate::world::{Fact, World};

/// Limits how many task or call slots one sample may scan. The pair is a fixed allowance, and an extra allowance for
/// each request since the last sample. This keeps sampling cheap compared with simulating the requests.
const SCAN_BUDGET: (u64, u64) = (1_024, 4);

/// A limited resource that a request holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Held {
    /// A worker or the CPU of a saturated replica, or a slot in a component.
    Place(Part),
    /// A slot in the concurrency limit of an outgoing call, such as a bulkhead.
    Call(SiteId),
    /// The number of failures that a call site's circuit breakers tolerate, treated as a limited resource. Each attempt
    /// that failed since the last sample counts as a holder.
    Failure(SiteId),
}

/// A request that holds a limited resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Holder {
    /// The resource that is held.
    pub held: Held,
    /// The cause that delays the request, other than its own work.
    pub kept_by: Option<DegradationCause>,
    /// The workload that the request belongs to.
    pub workload: Option<WorkloadId>,
    /// Whether the work is wasted, because a caller upstream has given up.
    pub is_in_vain: bool,
}

impl World {
    /// Reports the failed attempts since the last sample, the holders of contended resources, and the queues.
    pub(in crate::requests) fn sample_holders(&mut self, cx: &mut Cx<'_, World>) {
        self.sample_observations(cx.now);
        self.requests.is_degraded |=
            !self.requests.failures.is_empty() || self.components.iter().any(|component| component.backlog() > 0);
        for ((site, cause), count) in std::mem::take(&mut self.requests.failures) {
            let holder =
                Holder { held: Held::Failure(site), kept_by: Some(cause.into()), workload: None, is_in_vain: false };
            cx.emit(Fact::Holding { holder, count });
        }
        let requests = &mut self.requests;
        let slots = requests.tasks.capacity().max(requests.calls.capacity()) as u64;
        if slots > SCAN_BUDGET.0 + SCAN_BUDGET.1 * (requests.begun - requests.begun_at_last_sample) {
            return self.record_states(cx.now, self.requests.is_degraded);
        }
        requests.begun_at_last_sample = requests.begun;
        let is_overdue = |call: &CallRecord| match call.origin {
            Origin::Workload(workload) => cx.now.since(call.began) > requests.workloads[workload].limit,
            _ => false,
        };
        let is_degraded = std::mem::take(&mut requests.is_degraded) || requests.calls.iter().any(is_overdue);
        self.record_states(cx.now, is_degraded);
        if !is_degraded {
            return;
        }
        self.holders(cx.now).into_iter().for_each(|(holder, count)| cx.emit(Fact::Holding { holder, count }));
        self.sample_queues(cx);
    }

    fn holders(&self, now: Time) -> BTreeMap<Holder, u64> {
        let requests = &self.requests;
        let mut holders = BTreeMap::new();
        let mut awaited: Vec<Option<CallId>> = vec![None; requests.tasks.capacity()];
        for id in requests.calls.ids() {
            let call = &requests.calls[id];
            if let Origin::Task(task, step) = call.origin
                && requests.tasks.get(task).is_some_and(|task| task.is_at(step))
            {
                awaited[task.index()] = Some(id);
            }
            let is_background = matches!(call.origin, Origin::Component { .. } | Origin::Probe(..));
            if call.in_flight && (is_background || !requests.plan.sites[call.site].allows_fast_path) {
                let kept_by = requests.main_delay(now, id, call).map(Cause::into);
                let workload = call.client.workload();
                let holder = Holder { held: Held::Call(call.site), kept_by, workload, is_in_vain: false };
                *holders.entry(holder).or_default() += 1;
            }
        }
        for id in requests.tasks.ids().filter(|id| requests.tasks[*id].is_in_service()) {
            let task = &requests.tasks[id];
            let replica = &self.servers[task.replica];
            let is_scarce = !replica.has_free_worker()
                || replica.workers == u32::MAX
                || replica.cgroup.is_some_and(|cgroup| self.servers.cpus.is_scarce(cgroup))
                || self.servers[replica.service].has_maxconn();
            let worker = is_scarce.then_some(Part::Service(replica.service));
            for part in worker.into_iter().chain(requests.inside_of(id).map(Part::Component)) {
                let kept_by =
                    awaited[id.index()].map(|call| requests.latency_cause(now, call)).or_else(|| self.delay_cause(id));
                let workload = task.workload().filter(|_| !self.is_background(id));
                let is_in_vain = self.is_wasted(id);
                *holders.entry(Holder { held: Held::Place(part), kept_by, workload, is_in_vain }).or_default() += 1;
            }
        }
        holders
    }

    /// Whether a task originates from a component's call, such as a message delivery. The workload that published the
    /// message does not determine when such a task runs.
    fn is_background(&self, id: TaskId) -> bool {
        let first = std::iter::successors(Some(id), |id| self.requests.caller(*id)).last();
        let call = first.and_then(|id| self.requests.calls.get(self.requests.tasks.get(id)?.call));
        call.is_some_and(|call| matches!(call.origin, Origin::Component { .. }))
    }

    fn is_wasted(&self, id: TaskId) -> bool {
        std::iter::successors(Some(id), |id| self.requests.caller(*id)).any(|id| !self.requests.is_awaited(id))
    }

    /// Returns what is delaying a task, given that the task is not waiting for a downstream call.
    fn delay_cause(&self, id: TaskId) -> Option<DegradationCause> {
        let replica_id = self.requests.tasks[id].replica;
        let replica = &self.servers[replica_id];
        match self.requests.awaited_component(id) {
            _ if replica.is_paused() => Some(self.on_replica(replica_id, Kind::Paused)),
            Some(component) => {
                let kind = if self.chaos.is_in_transit(id) { Kind::Network } else { Kind::Wait };
                Some(DegradationCause { at: Part::Component(component), ..self.on_replica(replica_id, kind) })
            }
            None => replica.is_slow().then(|| self.on_replica(replica_id, Kind::SlowServer)),
        }
    }
}
