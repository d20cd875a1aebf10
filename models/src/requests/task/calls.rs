//! Makes the downstream calls of a task, and continues the task when they have ended.

use gameday_algorithms::ids::{CallId, ServiceId, SiteId, TaskId};
use gameday_algorithms::outcome::Outcome;
use sim_core::sim::Cx;

use super::TaskRecord;
use super::responses::{JoinResult, JoinState};
use crate::requests::Requests;
use crate::requests::attribution::DegradedAt;
use crate::requests::call::{CallRecord, Origin};
use crate::requests::failover::Next;
use crate::requests::plan::{Asks, Op, Position, Wanted};
use crate::world::{Due, Fact, World};

/// The branch of a request's random stream that a failover step uses for load balancing.
const FAILOVER: u64 = 1 << 47;

impl World {
    /// Makes all calls of a task's step at once.
    #[inline(never)]
    pub(super) fn call_out(&mut self, cx: &mut Cx<'_, World>, id: TaskId, needed: u16) {
        let task = &mut self.requests.tasks[id];
        let at = task.at as usize;
        let Op::Call { sites, before, .. } = &self.requests.plan.ops[at] else {
            unreachable!("only call steps make calls")
        };
        let calls = sites.len() as u16;
        let before = u64::from(*before);
        task.join = JoinState::new(calls, needed);
        for arm in 0..calls {
            let Op::Call { sites, .. } = &self.requests.plan.ops[at] else {
                unreachable!("only call steps make calls")
            };
            let call = self.call(cx, id, sites[usize::from(arm)], before + u64::from(arm));
            if calls > 1 {
                self.note_outstanding_call(id, call);
            }
        }
    }

    /// Sends a call that the task does not wait for, so it is never a cause of the task's delay or failure.
    #[cold]
    pub(super) fn send_mirror(&mut self, cx: &mut Cx<'_, World>, id: TaskId, site: SiteId, number: u32) {
        let call = self.call(cx, id, site, u64::from(number));
        self.note_outstanding_call(id, call);
        self.requests.forget_latest_call(id);
        self.requests.tasks[id].at += 1;
    }

    /// Makes one call of a task. `number` is its index among the calls of the endpoint.
    #[inline(never)]
    fn call(&mut self, cx: &mut Cx<'_, World>, id: TaskId, site: SiteId, number: u64) -> CallId {
        let call = self.begin_call(cx, id, site, number);
        self.agenda.push_back(Due::Call(call));
        call
    }

    #[inline(always)]
    pub(super) fn begin_call(&mut self, cx: &mut Cx<'_, World>, id: TaskId, site: SiteId, number: u64) -> CallId {
        self.requests.make_room_for_call(cx);
        let task = &self.requests.tasks[id];
        let target = &self.requests.plan.sites[site];
        let upstream =
            if let Asks::EachShard = target.asks { self.shard(task, site, number, target.service) } else { 0 };
        let seed = task.seed.branch(number);
        let key = target.asks.key(task.key, seed, &mut self.requests.new_keys);
        let from = self.servers[task.replica].settings.place;
        let call = self.requests.calls.insert_with(|| CallRecord {
            client: task.client,
            home: task.home,
            caller: task.replica.number() + 1,
            key,
            upstream,
            deadline: task.deadline,
            request: task.request,
            ..CallRecord::new(Origin::Task(id, task.at), site, from, seed, cx.now)
        });
        let service = target.service;
        let parent = Some(task.call);
        let number = seed.number();
        cx.emit(Fact::Called { site, service, customer: None, call, parent, number });
        self.requests.note_call(id, call);
        call
    }

    /// Returns the index of the backend pool (upstream) for one call of a fan-out to all shards. The nth call goes to
    /// the first pool of the nth shard.
    #[cold]
    fn shard(&self, task: &TaskRecord, site: SiteId, number: u64, service: ServiceId) -> u16 {
        let ops = &self.requests.plan.ops[..=task.at as usize];
        let earlier = match &ops[task.at as usize] {
            Op::Call { sites, before, .. } => {
                sites[..(number - u64::from(*before)) as usize].iter().filter(|other| **other == site).count()
            }
            // For a mirrored call, find its index in the fan-out by counting the preceding `Mirror` operations, because
            // each shard's call is a separate operation.
            _ => ops.iter().rev().skip(1).take_while(|op| matches!(op, Op::Mirror(other, _) if *other == site)).count(),
        };
        let upstreams = self.servers[service].upstreams.len();
        (earlier * usize::from(self.servers[service].subsets()) % upstreams) as u16
    }

    /// Calls the next alternative in a step that tries its targets in turn, such as a fallback. If none is left, the
    /// task continues with a default response or fails.
    #[inline(never)]
    pub(super) fn call_next(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        let Requests { tasks, plan, .. } = &mut self.requests;
        let task = &mut tasks[id];
        let (sites, before, or_default) = match &plan.ops[task.at as usize] {
            Op::Call { sites, wanted: Wanted::Fallback { or_default }, before } => (sites, *before, *or_default),
            Op::Call { sites, wanted: Wanted::Cascade { .. }, before } => (sites, *before, false),
            _ => return self.finish_task(cx, id, Outcome::Dependency),
        };
        let failed = usize::from(task.join.tried);
        let number = u64::from(before) + failed as u64;
        let next = match plan.sites[sites[0]].failover {
            Some(call) => {
                let rng = task.seed.branch(FAILOVER | number);
                plan.failovers.next(cx.now, (id, call.step), failed, (task.key, rng))
            }
            None if failed < sites.len() => Next::Call(failed),
            None if or_default => Next::Default,
            None => Next::Fail,
        };
        (task.join.pending, task.join.needed) = (1, 1);
        match next {
            Next::Call(index) => {
                let site = sites[index];
                self.call(cx, id, site, number);
            }
            Next::NoServer => {
                let site = sites[0];
                let call = self.begin_call(cx, id, site, number);
                self.fail_without_server(cx, call);
            }
            Next::Default => {
                let site = if failed > 0 { SiteId(task.join.first_failed) } else { sites[0] };
                task.join = JoinState::default();
                task.at += 1;
                self.requests.degrade(id, DegradedAt::Fallback(site));
                self.run(cx, id);
            }
            Next::Fail => {
                task.join.pending = 0;
                self.finish_task(cx, id, Outcome::Dependency);
            }
        }
    }

    /// Handles the end of a downstream call, and continues the task if it has enough responses.
    ///
    /// Calls whose responses are no longer needed are not cancelled, and run to completion. Nothing but the
    /// agenda may follow this function in its event.
    #[inline(never)]
    pub(crate) fn joined(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: TaskId,
        step: Position,
        site: SiteId,
        answer @ (outcome, _): (Outcome, u8),
    ) {
        let Some(task) = self.requests.tasks.get_mut(id).filter(|task| task.is_at(step)) else {
            return;
        };
        let replica = task.replica;
        if self.servers[replica].condition.is_some()
            && self.servers.defer_if_paused(replica, Due::Joined(id, step, site, answer))
        {
            return self.note_held(cx.now, id);
        }
        let Requests { tasks, plan, .. } = &mut self.requests;
        let Op::Call { sites, wanted, before } = &plan.ops[step as usize] else {
            unreachable!("a task waits only at a call step")
        };
        let task = &mut tasks[id];
        match task.record_response((sites, wanted, *before), site, answer) {
            JoinResult::Pending => {}
            JoinResult::Satisfied => {
                let join = std::mem::take(&mut task.join);
                task.at += 1;
                if join.tried > 0 && matches!(wanted, Wanted::Fallback { .. }) {
                    self.requests.degrade(id, DegradedAt::Fallback(SiteId(join.first_failed)));
                }
                self.run_last(cx, id);
            }
            JoinResult::Failed => {
                task.join.pending = 0;
                if task.join.tried == 0 {
                    task.join.first_failed = site.0;
                }
                task.join.tried += 1;
                match outcome {
                    // Skip the fallbacks, because an invalid request would fail on them too.
                    Outcome::Invalid => self.finish_task(cx, id, Outcome::Invalid),
                    _ => self.call_next(cx, id),
                }
            }
        }
    }
}
