//! Ends tasks, either with a response to the caller or because their replica has failed.

use sim_core::SimDuration;
use sim_core::sim::Cx;

use super::{ON_THE_WAY, TaskRecord};
use crate::chaos::Message;
use crate::component::ProcessEvent;
use crate::ids::{ReplicaId, TaskId};
use crate::kubernetes::incident::Cause;
use crate::outcome::Outcome;
use crate::requests::call::Origin;
use crate::requests::setback::Kind;
use crate::world::{Event, Transit, World};

impl World {
    /// Crashes a replica that has no memory for this task, which also ends all its other tasks.
    pub(super) fn run_out_of_memory(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        let of = self.requests.tasks[id].replica;
        self.answer(cx, id, Outcome::Reset);
        match self.servers[of].pod {
            Some(pod) => self.crash(cx, pod, Cause::OutOfMemory),
            None => {
                self.tell_components(cx, of, ProcessEvent::Ended);
                self.drop_tasks(cx, of, Some(Outcome::Reset));
                self.cut_clients(cx, of, false);
                // A replica without a pod restarts immediately.
                self.tell_components(cx, of, ProcessEvent::Listens);
            }
        }
    }

    /// Ends all tasks of a replica whose process has exited: with `outcome`, or without a response if its node is down.
    pub(crate) fn drop_tasks(&mut self, cx: &mut Cx<'_, World>, of: ReplicaId, outcome: Option<Outcome>) {
        self.servers.stop_jobs(cx, of);
        let (replica, service) = self.servers.with_service(of);
        let (busy, waiting) = (replica.busy, replica.line.len());
        // A paused process can have queued tasks even if none is in service.
        if busy == 0 && waiting == 0 {
            return;
        }
        replica.busy = 0;
        replica.line.clear();
        let levels = &mut service.levels;
        levels.busy.set(cx.now, levels.busy.value() - u64::from(busy));
        levels.waiting.set(cx.now, levels.waiting.value() - waiting as u64);
        let here =
            |id: &TaskId| self.requests.tasks[*id].replica == of && self.requests.tasks[*id].reached != ON_THE_WAY;
        let dropped: Vec<TaskId> = self.requests.tasks.ids().filter(here).collect();
        dropped.into_iter().for_each(|id| self.abort_task(cx, id, outcome));
    }

    /// Resets the requests that a replica has received through a proxy sidecar which has exited. Its process finishes
    /// them all the same. Returns their number.
    pub(crate) fn reset_proxied(&mut self, cx: &mut Cx<'_, World>, of: ReplicaId) -> u64 {
        let is_proxied = |id: &TaskId| {
            let task = &self.requests.tasks[*id];
            let call = self.requests.calls.get(task.call).filter(|call| call.awaits(task.attempt));
            task.replica == of
                && task.reached != ON_THE_WAY
                && call.is_some_and(|call| !matches!(call.origin, Origin::Probe(..)))
        };
        let reset: Vec<TaskId> = self.requests.tasks.ids().filter(is_proxied).collect();
        for &id in &reset {
            self.note_answer(id, Outcome::Reset);
            let TaskRecord { call, attempt, .. } = self.requests.tasks[id];
            cx.after(SimDuration::ZERO, Event::Reply { call, attempt, outcome: Outcome::Reset });
        }
        reset.len() as u64
    }

    /// Ends a task whose process has exited: with `outcome`, or without a response if its node is dead.
    pub(crate) fn abort_task(&mut self, cx: &mut Cx<'_, World>, id: TaskId, outcome: Option<Outcome>) {
        match outcome {
            Some(outcome) => self.answer(cx, id, outcome),
            None => self.lose(cx, id),
        }
    }

    /// Drops a task whose node is down. Its caller gets no response until the transport times out.
    pub(super) fn lose(&mut self, cx: &mut Cx<'_, World>, id: TaskId) {
        self.abandon_components(cx, id);
        self.leave_place(id);
        let &TaskRecord { call, attempt, route, .. } = &self.requests.tasks[id];
        self.requests.tasks.remove(id);
        if self.requests.calls.get(call).is_some_and(|call| call.awaits(attempt)) {
            cx.after(self.network.patience(route), Event::Reply { call, attempt, outcome: Outcome::Lost });
            self.requests.note_delay(call, Kind::LostNode, self.network.patience(route));
        } else {
            self.forget_attempt(cx.now, call, attempt);
        }
    }

    /// Removes a task and sends its response, if the caller is still waiting for it.
    pub(super) fn answer(&mut self, cx: &mut Cx<'_, World>, id: TaskId, outcome: Outcome) {
        if outcome.is_failure() {
            self.note_answer(id, outcome);
            if outcome.is_refusal() {
                self.requests.default_status(id, outcome);
            }
        }
        if self.requests.meter.is_some() {
            self.requests.meter_response(cx.now, id, outcome);
        }
        self.abandon_components(cx, id);
        self.leave_place(id);
        let task = &mut self.requests.tasks[id];
        let (call, attempt, route, replica) = (task.call, task.attempt, task.route, task.replica);
        let mut draws = task.draws;
        self.requests.tasks.remove(id);
        if !self.requests.calls.get(call).is_some_and(|call| call.awaits(attempt)) {
            return self.forget_attempt(cx.now, call, attempt);
        }
        if self.chaos.links().are_disturbed() {
            let message = Message { call, attempt, replica, route, seed: draws, answer: Some(outcome) };
            return self.carry(cx, message, cx.now);
        }
        let reply = Event::Reply { call, attempt, outcome };
        match self.transits[route.index()] {
            Transit::Instant => self.reply(cx, call, attempt, outcome),
            Transit::Fixed(delay) => _ = cx.after(delay, reply),
            Transit::Drawn => match self.network.delay(route, &mut draws) {
                Some(SimDuration::ZERO) => self.reply(cx, call, attempt, outcome),
                Some(delay) => {
                    cx.after(delay, reply);
                    self.note_transit(call, route, delay);
                }
                None => {
                    let lost = Event::Reply { call, attempt, outcome: Outcome::Lost };
                    cx.after(self.network.patience(route), lost);
                    self.requests.note_delay(call, Kind::Network, self.network.patience(route));
                }
            },
        }
    }
}
