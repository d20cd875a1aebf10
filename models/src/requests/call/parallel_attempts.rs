//! Forks: parallel attempts of a call, as used by hedging.
//!
//! A call's policies are nested layers, and one of them requests the fork. The fork is a separate call that passes
//! through only the layers inside that one, with its own timers and retries. Its outcome goes to the requesting layer
//! of the original call.

use gameday_algorithms::balance::BackendId;
use gameday_algorithms::ids::{CallId, PolicyId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::policy::{Settle, To};
use sim_core::sim::Cx;

use super::{Blame, CallRecord, Origin, apply_effects, policy_context, stop_timer};
use crate::requests::Requests;
use crate::world::{Due, Fact, World};

/// The spacing between the attempt numbers of forks (parallel attempts, such as hedges). Fork n starts at n times this
/// value, so each attempt has its own random stream.
const ATTEMPTS: u32 = 1 << 16;
/// The base index of the random streams of forks, chosen so that they do not collide with the streams of attempts.
const FORKS: u64 = 1 << 33;

impl Requests {
    /// Removes a task that has not started yet, provided that its attempt was cancelled. Returns whether it was
    /// removed.
    #[inline(always)]
    pub(crate) fn drop_cancelled(&mut self, id: TaskId) -> bool {
        let is_cancelled = !self.cancelled.is_empty() && {
            let task = &self.tasks[id];
            self.cancelled.remove(&(task.call, task.attempt))
        };
        if is_cancelled {
            self.tasks.remove(id);
        }
        is_cancelled
    }
}

impl World {
    /// Sends a parallel attempt of a call through the policy layers inside `layer`.
    #[cold]
    pub(super) fn fork(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8, elsewhere: bool) {
        let requests = &mut self.requests;
        let mut call = requests.calls[id];
        let policies = &requests.plan.sites[call.site].policies;
        let layers = id.index() * requests.depth;
        // Give the parallel attempt the deadline that the call had before the inner policies changed it. The outermost
        // policy that changed the deadline saved the old value.
        let mut inner = usize::from(layer) + 1..usize::from(call.open);
        let before = inner.find_map(|at| policies[at].policy.deadline_before(&requests.layers[layers + at].memo));
        call.deadline = before.unwrap_or(call.deadline);
        let others = requests.forks.entry(id).or_default();
        let in_use = others.iter().filter_map(|fork| requests.calls.get(*fork)?.picked).chain(call.picked);
        let in_use: Vec<BackendId> = in_use.filter(|_| elsewhere).map(|picked| picked.backend).collect();
        let mut tried = None;
        for backend in requests.tried.get(call.tried).to_vec().into_iter().chain(in_use) {
            requests.tried.push(&mut tried, backend);
        }
        // Find the original call and use its counter to number this fork, so that nested forks also get distinct random
        // streams.
        let mut first = id;
        while let Origin::Fork(call, _) = requests.calls[first].origin {
            first = call;
        }
        let number = requests.calls[first].forks.saturating_add(1);
        requests.calls[first].forks = number;
        requests.calls[id].forks = number;
        let fork = requests.begin(cx, || CallRecord {
            origin: Origin::Fork(id, layer),
            floor: layer + 1,
            rng: call.seed.branch(FORKS | u64::from(number)),
            attempts: u32::from(number) * ATTEMPTS,
            blame: Blame::None,
            picked: None,
            in_flight: false,
            is_queued: false,
            same_backend: false,
            forks: 0,
            tried,
            ..call
        });
        requests.forks.entry(id).or_default().push(fork);
        if requests.plan.sites[call.site].connects {
            requests.connections.attempts.fork(id, fork, elsewhere);
        }
        cx.emit(Fact::Forked { call: id, fork });
        self.agenda.push_back(Due::Admit(fork, layer + 1));
    }

    /// Passes the outcome of a fork to the layer that sent it, which decides how the call continues.
    #[cold]
    pub(super) fn fork_ended(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8, outcome: Outcome, blame: Blame) {
        let detail = self.requests.details.take_from_fork(outcome);
        let call = &mut self.requests.calls[id];
        call.blame = call.blame.max(blame);
        let at = usize::from(layer);
        let state = &mut self.requests.layers[id.index() * self.requests.depth + at];
        let policy = &mut self.requests.plan.sites[call.site].policies[at].policy;
        let context = &mut policy_context(id, call, state, &mut self.requests.effects);
        match gameday_algorithms::policy::settle(&mut **policy, cx.now, context, outcome, detail) {
            Settle::Wait => {}
            Settle::Deliver(delivered) => {
                stop_timer(cx, state);
                self.close(cx, id, layer + 1, Outcome::Cancelled);
                self.requests.calls[id].open = layer;
                detail.into_iter().for_each(|detail| self.requests.details.set(id, outcome, detail));
                self.settle(cx, id, delivered);
            }
            Settle::Retry { to, .. } => self.fork(cx, id, layer, to == To::Another),
        }
    }

    /// Cancels a call in policy layer `layer` and all layers inside it, innermost first. Reports `outcome` to the load
    /// balancer for the attempt in flight.
    pub(super) fn close(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8, outcome: Outcome) {
        let requests = &mut self.requests;
        let call = &mut requests.calls[id];
        let policies = &mut requests.plan.sites[call.site].policies;
        let first = id.index() * requests.depth;
        while call.open > layer {
            let inner = usize::from(call.open) - 1;
            let state = &mut requests.layers[first + inner];
            stop_timer(cx, state);
            let mut context = policy_context(id, call, state, &mut requests.effects);
            policies[inner].policy.settle(cx.now, &mut context, Outcome::Cancelled);
            apply_effects(&mut self.agenda, &mut requests.effects, PolicyId { site: call.site, layer: inner as u8 });
            call.open -= 1;
        }
        let service = requests.plan.sites[call.site].service;
        let attempt = call.attempts;
        let is_in_flight = call.in_flight && self.abandon_stream(cx, id);
        let keeps_slot = is_in_flight && self.servers[service].has_maxconn();
        if outcome == Outcome::Cancelled && is_in_flight && !keeps_slot {
            self.requests.cancelled.insert((id, attempt));
        }
        if self.requests.calls[id].forks > 0 {
            self.end_forks(cx, id, layer);
        }
        if keeps_slot {
            return self.abandon(cx, id);
        }
        self.end_attempt(cx, id, outcome);
    }

    /// Cancels the parallel attempts (forks) of a call that were started by the policy at `layer` or by a policy inside
    /// it.
    #[cold]
    pub(super) fn end_forks(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) {
        let calls = &self.requests.calls;
        // Skip the forks that have already ended.
        let forks = self.requests.forks.remove(&id).into_iter().flatten().filter(|fork| calls.get(*fork).is_some());
        let (over, left): (Vec<CallId>, Vec<CallId>) = forks.partition(|fork| calls[*fork].floor > layer);
        for fork in over {
            let floor = self.requests.calls[fork].floor;
            self.close(cx, fork, floor, Outcome::Cancelled);
            self.requests.tried.remove(self.requests.calls[fork].tried);
            self.requests.calls.remove(fork);
        }
        if !left.is_empty() {
            self.requests.forks.insert(id, left);
        }
    }
}
