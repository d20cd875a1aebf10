//! The caller's side of a call: passing it through its policies, sending it to a backend and handling the response.

mod hinted_policies;
mod impatience;
mod parallel_attempts;
mod pending_queue;
mod shard_and_version_routing;

use std::collections::VecDeque;

use gameday_algorithms::balance::{Choice, Picked, Settled};
pub use gameday_algorithms::ids::{Call, CallId};
use gameday_algorithms::ids::{ComponentId, PodId, PolicyId, ReplicaId, SiteId, TaskId, WorkloadId};
use gameday_algorithms::outcome::{ErrorDetail, Outcome};
use gameday_algorithms::place::{Place, RegionId};
use gameday_algorithms::policy::{Admit, CallContext, CallState, Effect, FastPathHint, Settle, To, Wake};
use gameday_algorithms::support::slots::ListId;
use gameday_algorithms::support::table::Table;
pub(super) use hinted_policies::stop_timers;
pub(crate) use pending_queue::Queued;
use sim_core::sim::Cx;
use sim_core::{EventHandle, RequestRng, SimDuration, Time};

use crate::chaos::{Message, Side};
use crate::component::ComponentModel;
use crate::requests::Requests;
use crate::requests::attribution::{Kind, Repeat};
use crate::requests::plan::{CallSite, Position, SitePolicy};
use crate::requests::task::TaskRecord;
use crate::requests::workload::RequestClient;
use crate::world::{Due, Event, Fact, IN_FLIGHT_MAX, Transit, World};

/// A call in flight: a client's request, or a downstream call made by a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallRecord {
    pub(crate) origin: Origin,
    pub(crate) site: SiteId,
    pub(crate) client: RequestClient,
    /// The client's region.
    pub(crate) home: RegionId,
    /// The calling replica's ID plus 1, or 0 if the caller is not a replica.
    pub(crate) caller: u32,
    pub(crate) from: Place,
    pub(crate) key: u64,
    pub(crate) deadline: Time,
    pub(crate) began: Time,
    /// The seed from which all randomness in this call derives.
    pub(crate) seed: RequestRng,
    /// The seed of the client request that this call is part of. It is the same across retries at any level.
    pub(crate) request: RequestRng,
    /// The random number generator of the call's policies and balancer.
    pub(crate) rng: RequestRng,
    /// The number of policy layers that the call has entered and not yet left. For a fork (a parallel attempt, such as
    /// a hedge), this includes the parent call's outer layers.
    pub(crate) open: u8,
    /// For a fork (a parallel attempt, such as a hedge), the number of outer policy layers that belong to the parent
    /// call. Otherwise 0.
    pub(crate) floor: u8,
    /// The number of forks (parallel attempts, such as hedges) that the original call has started. It is 0 if this call
    /// has never forked.
    pub(crate) forks: u16,
    /// The index of the upstream (the replicas of one shard and version) that the call is routed to.
    pub(crate) upstream: u16,
    /// Whether the traffic split has already assigned the call to a version.
    pub(crate) version_chosen: bool,
    /// Whether the call's attempts reached a new version or ran while a release was changing pods.
    pub(crate) blame: Blame,
    /// The number of attempts made so far.
    pub(crate) attempts: u32,
    /// Where the last attempt was sent, if there was one.
    pub(crate) picked: Option<Picked>,
    /// The backends that further attempts must avoid, if any.
    pub(crate) tried: Option<ListId>,
    /// When the last attempt was sent.
    pub(crate) sent: Time,
    /// Whether the last attempt is still under way.
    pub(crate) in_flight: bool,
    /// Whether the attempt is waiting in the proxy's queue for a replica.
    pub(crate) is_queued: bool,
    /// Whether the next attempt goes to the same backend as the last.
    pub(crate) same_backend: bool,
    /// The confidence of the inference model that responded, scaled to `0..=u8::MAX`. Defaults to `u8::MAX`.
    pub(crate) confidence: u8,
    /// Whether this call has a record of delays and failures in `Requests::trails`. If not, the record in its slot is
    /// left over from an earlier call.
    pub(crate) has_trail: bool,
}

/// How a release was involved in the attempts of a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Blame {
    /// No release was involved.
    #[default]
    None,
    /// A release was adding or removing pods.
    Change,
    /// An attempt went to the new version.
    Canary,
}

/// The originator of a call, which receives its outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    /// A client of this workload.
    Workload(WorkloadId),
    /// A task that makes a downstream call, and the position of the step that makes it.
    Task(TaskId, Position),
    /// The kubelet, which probes a pod.
    Probe(PodId, u8),
    /// A copy whose outcome is discarded, such as shadow traffic for a new version.
    Mirror,
    /// A component, such as a queue, that calls the replica `to` directly.
    Component { component: ComponentId, to: ReplicaId, number: u32, path: ComponentPath },
    /// A policy layer of another call, which sent this one as a parallel attempt.
    Fork(CallId, u8),
}

/// The way that the call of a component takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ComponentPath {
    /// From the component's servers, or from the pod that hosts it.
    Remote,
    /// The call does not cross the network.
    Local,
    /// From a client's replica to a pod that hosts the component.
    ToHost,
}

/// A policy's state for one call, and its pending timer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Layer {
    memo: CallState,
    pub(super) timer: Option<EventHandle>,
}

impl World {
    /// Passes a call through its policies, starting at `layer`, and sends it if they all admit it.
    pub(crate) fn admit(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) {
        let Some(call) = self.requests.calls.get_mut(id) else { return };
        let site = &mut self.requests.plan.sites[call.site];
        let from = usize::from(layer);
        let states = &mut self.requests.layers[id.index() * self.requests.depth + from..];
        call.open = layer;
        for (SitePolicy { policy, hint: habit }, state) in site.policies[from..].iter_mut().zip(states) {
            // Reset the layer's state, which may be left from before a retry by an outer layer.
            *state = Layer::default();
            let admitted = match *habit {
                FastPathHint::None => {
                    let admitted =
                        policy.admit(cx.now, &mut policy_context(id, call, state, &mut self.requests.effects));
                    apply_effects(
                        &mut self.agenda,
                        &mut self.requests.effects,
                        PolicyId { site: call.site, layer: call.open },
                    );
                    admitted
                }
                FastPathHint::Passes => Admit::Pass,
                FastPathHint::Wakes(after) => Admit::PassThenWake(after),
            };
            match admitted {
                Admit::Pass => {}
                Admit::PassThenWake(after) => {
                    state.timer = Some(cx.after(after, Event::Wake { call: id, layer: call.open }));
                }
                Admit::PassAfter(span) => {
                    call.open += 1;
                    state.timer = Some(cx.after(span, Event::Resume { call: id, layer: call.open }));
                    return self.requests.note_delay(id, Kind::Throttled, span);
                }
                Admit::Hold(timeout) => {
                    state.timer = timeout.map(|span| cx.after(span, Event::Wake { call: id, layer: call.open }));
                    call.open += 1;
                    return self.requests.note_wait(cx.now, id, Kind::Throttled);
                }
                Admit::Reject(outcome) => return self.settle(cx, id, outcome),
            }
            call.open += 1;
        }
        self.send(cx, id);
    }

    /// Sends a probe's call with its own `timeout`, because the versions of a service share the call site.
    pub(crate) fn admit_probe(&mut self, cx: &mut Cx<'_, World>, id: CallId, timeout: SimDuration) {
        let site = self.requests.calls[id].site;
        if let Some(SitePolicy { hint: FastPathHint::Wakes(after), .. }) =
            self.requests.plan.sites[site].policies.first_mut()
        {
            *after = timeout;
        }
        self.admit(cx, id, 0);
    }

    /// Sends one attempt of a call to the backend that the balancer chooses.
    #[inline]
    pub(crate) fn send(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        let call = &mut self.requests.calls[id];
        let site = &self.requests.plan.sites[call.site];
        let service = site.service;
        let connects = site.connects;
        if site.has_egress
            && let Some(pod) = call.caller.checked_sub(1).and_then(|caller| self.servers[ReplicaId(caller)].pod)
            && self.cluster.refuses_egress(pod, service)
        {
            call.same_backend = false;
            return self.settle(cx, id, Outcome::Refused);
        }
        if call.same_backend {
            return self.send_to_same_backend(cx, id);
        }
        if let Some(connection) = self.requests.borrowed_connection(id) {
            return self.send_pooled(cx, id, connection);
        }
        if connects && self.send_on_channel(cx, id) {
            return;
        }
        let chosen = if self.servers[service].is_routed() { self.find_upstream(cx, id) } else { None };
        let disturbed = self.chaos.links().are_disturbed();
        if disturbed && let Some(outcome) = self.fails_at_once(cx, id, true) {
            return self.settle(cx, id, outcome);
        }
        let call = &mut self.requests.calls[id];
        let site = &self.requests.plan.sites[call.site];
        let service = &mut self.servers[site.service];
        let replica = if let Origin::Probe(pod, _) = call.origin {
            // A probe goes directly to its pod, without load balancing.
            let Some(replica) = self.cluster.pod(pod).and_then(|pod| pod.replica) else {
                return self.settle(cx, id, Outcome::NoBackend);
            };
            replica
        } else if let Origin::Component { to, .. } = call.origin {
            cx.emit(Fact::Sent { service: site.service, call: id });
            to
        } else {
            service.attempts += 1;
            let tried = self.requests.tried.get(call.tried);
            let choice = Choice::new(call.key, call.from.region, tried, &mut call.rng).for_request(call.request);
            // For a database, never fall back to a replica in `tried`. Besides the replicas already tried, that list
            // holds those that must not serve this call.
            let mut choice = choice.in_zone(call.from.zone).repeatable(service.data.is_none());
            let pool = &mut service.upstreams[usize::from(call.upstream)].pool;
            let picked = match chosen {
                None => pool.pick(cx.now, &mut choice),
                Some(backend) => pool.take(cx.now, backend),
            };
            let Some(picked) = picked else {
                if pool.is_crowded() {
                    let waits_for = pool.waits_for();
                    return self.queue_attempt(cx, id, waits_for);
                }
                if service.settings.holds_requests() && chosen.is_none() && !pool.has_backends_in_service() {
                    return self.queue_attempt(cx, id, None);
                }
                service.unserved += 1;
                if service.versions.is_some() {
                    self.unserved(cx.now, id);
                }
                return self.settle(cx, id, Outcome::NoBackend);
            };
            cx.emit(Fact::Sent { service: site.service, call: id });
            call.picked = Some(picked);
            service.replica(call.upstream, picked.backend)
        };
        call.attempts += 1;
        (call.sent, call.in_flight) = (cx.now, true);
        if connects { self.dispatch_on_channel(cx, id, replica) } else { self.dispatch(cx, id, replica) }
    }

    /// Sends an attempt to the same backend as the previous attempt, even if the balancer would not pick it.
    #[cold]
    fn send_to_same_backend(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        if self.requests.borrowed_connection(id).is_none() && self.bypasses_balancer(id) {
            // Use normal routing instead. This client can choose a connection, but cannot choose the replica behind it.
            self.requests.calls[id].same_backend = false;
            return self.send(cx, id);
        }
        let call = &mut self.requests.calls[id];
        let service_id = self.requests.plan.sites[call.site].service;
        let service = &mut self.servers[service_id];
        service.attempts += 1;
        let backend = call.picked.expect("a sent call has a backend").backend;
        call.same_backend = false;
        let Some(picked) = service.upstreams[usize::from(call.upstream)].pool.repeat(cx.now, backend) else {
            return self.queue_attempt(cx, id, Some(backend));
        };
        let replica = service.replica(call.upstream, backend);
        call.picked = Some(picked);
        call.attempts += 1;
        (call.sent, call.in_flight) = (cx.now, true);
        cx.emit(Fact::Sent { service: service_id, call: id });
        self.dispatch_on_channel(cx, id, replica);
    }

    /// Sends an attempt across the network to its replica.
    #[inline(always)]
    pub(super) fn dispatch(&mut self, cx: &mut Cx<'_, World>, id: CallId, replica: ReplicaId) {
        if !(self.fast_path && self.dispatch_fast_path(cx, id, replica)) {
            self.dispatch_general(cx, id, replica);
        }
    }

    #[inline(never)]
    fn dispatch_general(&mut self, cx: &mut Cx<'_, World>, id: CallId, replica: ReplicaId) {
        let mut call = &self.requests.calls[id];
        let to = self.servers[replica].settings.place;
        let route = self.network.route(call.from, to);
        let mut seed = call.start_attempt(cx);
        if call.from.region != to.region {
            self.requests.note_delay(id, Kind::Distance, self.network.round_trip(route));
            call = &self.requests.calls[id];
        }
        if self.chaos.links().are_disturbed() {
            let message = Message { call: id, attempt: call.attempts, replica, route, seed, response: None };
            return self.carry(cx, message, cx.now);
        }
        let transit = self.transits[route.index()];
        let mut delay = SimDuration::ZERO;
        if let Transit::Random = transit {
            let Some(drawn) = self.network.delay(route, &mut seed) else {
                // The transport gives up on the message, which the caller receives as a `Lost` reply.
                let lost = Event::Reply { call: id, attempt: call.attempts, outcome: Outcome::Lost };
                cx.after(self.network.transport_timeout(route), lost);
                return self.requests.note_delay(id, Kind::Network, self.network.transport_timeout(route));
            };
            delay = drawn;
            self.note_transit(id, route, delay);
            call = &self.requests.calls[id];
        }
        let start = self.requests.plan.endpoints[self.requests.plan.sites[call.site].target].start;
        let task = self.requests.tasks.insert_with(|| TaskRecord::new(call, id, replica, route, start, seed));
        match transit {
            Transit::Fixed(delay) => _ = cx.after(delay, Event::Reach(task)),
            Transit::Random if delay > SimDuration::ZERO => _ = cx.after(delay, Event::Reach(task)),
            Transit::Instant | Transit::Random => self.reach(cx, task),
        }
    }

    /// Delivers the outcome of an attempt to its call, unless the call has stopped waiting for that attempt.
    #[inline(always)]
    pub(crate) fn reply(&mut self, cx: &mut Cx<'_, World>, id: CallId, attempt: u32, outcome: Outcome) {
        self.deliver_reply(cx, id, attempt, outcome, false);
    }

    /// Like [`World::reply`]. With `is_last`, nothing but the agenda follows in this event.
    #[inline(always)]
    pub(crate) fn deliver_reply(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: CallId,
        attempt: u32,
        outcome: Outcome,
        is_last: bool,
    ) {
        if !self.requests.calls.get(id).is_some_and(|call| call.awaits(attempt)) {
            return self.forget_attempt(cx.now, id, attempt);
        }
        if !(outcome == Outcome::Ok && self.fast_path && self.settle_fast_path(cx, id, is_last)) {
            self.reply_general(cx, id, outcome);
        }
    }

    /// Delivers the outcome of a call's current attempt without using the fast path.
    #[inline(never)]
    pub(super) fn reply_general(&mut self, cx: &mut Cx<'_, World>, id: CallId, mut outcome: Outcome) {
        if self.requests.connections.has_stream(id) {
            let Some(seen) = self.complete_stream(cx, id, outcome) else { return self.resend_refused(cx, id) };
            outcome = seen;
        }
        if outcome == Outcome::Lost {
            self.requests.give_up(id);
        }
        self.end_attempt(cx, id, outcome);
        self.settle(cx, id, outcome);
    }

    /// Performs gRPC's transparent retry (gRFC A6): resends a request that the server refused before processing it,
    /// without involving the call's policies.
    #[cold]
    fn resend_refused(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        self.end_attempt(cx, id, Outcome::Cancelled);
        self.requests.details.take(id, Outcome::Refused);
        self.requests.note_resumed(cx.now, id);
        self.send(cx, id);
    }

    /// Passes an attempt's outcome back through the call's policies, innermost first, until a policy retries or the
    /// call ends.
    pub(super) fn settle(&mut self, cx: &mut Cx<'_, World>, id: CallId, mut outcome: Outcome) {
        let mut detail = None;
        if outcome.is_failure() {
            self.note_failure(cx.now, id, outcome);
            self.report_failure_to_data(cx.now, id, outcome);
            detail = self.requests.details.take(id, outcome);
        }
        let call = &mut self.requests.calls[id];
        let site = &mut self.requests.plan.sites[call.site];
        let first = id.index() * self.requests.depth;
        let has_failover = site.failover.is_some();
        while call.open > call.floor {
            let index = usize::from(call.open) - 1;
            let state = &mut self.requests.layers[first + index];
            let SitePolicy { policy, hint: habit, .. } = &mut site.policies[index];
            let settled = match habit {
                FastPathHint::Passes | FastPathHint::Wakes(_) if outcome.is_ok() => Settle::Deliver(outcome),
                _ => {
                    let context = &mut policy_context(id, call, state, &mut self.requests.effects);
                    let settled = gameday_algorithms::policy::settle(&mut **policy, cx.now, context, outcome, detail);
                    apply_effects(
                        &mut self.agenda,
                        &mut self.requests.effects,
                        PolicyId { site: call.site, layer: call.open - 1 },
                    );
                    settled
                }
            };
            match settled {
                Settle::Wait => return,
                Settle::Deliver(delivered) => {
                    stop_timer(cx, state);
                    if delivered != outcome {
                        (outcome, detail) = (delivered, ErrorDetail::of(delivered));
                    }
                }
                Settle::Retry { after, to, is_told } => {
                    let layer = call.open;
                    // A `Retry-After` header overrides the backoff.
                    let retry_after = if is_told && outcome.is_refusal() {
                        self.servers[site.service].settings.retry_after
                    } else {
                        None
                    };
                    let after = retry_after.unwrap_or(after);
                    if after == SimDuration::ZERO {
                        self.agenda.push_back(Due::Admit(id, layer));
                    } else {
                        stop_timer(cx, state);
                        state.timer = Some(cx.after(after, Event::Resume { call: id, layer }));
                    }
                    if let Some(picked) = call.picked.filter(|_| to == To::Another) {
                        self.requests.tried.push(&mut call.tried, picked.backend);
                    }
                    if site.connects && to == To::Another {
                        self.requests.connections.attempts.avoid_latest(id);
                    }
                    call.same_backend = to == To::TheSame && call.picked.is_some();
                    if call.forks > 0 {
                        self.end_forks(cx, id, layer);
                    }
                    return;
                }
            }
            call.open -= 1;
        }
        let is_from_workload = matches!(call.origin, Origin::Workload(_));
        if call.forks > 0 {
            self.end_forks(cx, id, 0);
        }
        if has_failover {
            self.requests.settle_failover(cx.now, id, outcome, detail);
        }
        if let Some(detail) = detail.filter(|_| !is_from_workload) {
            self.requests.pass_detail_up(self.requests.calls[id].origin, detail);
        }
        if self.requests.meter.is_some() {
            self.requests.meter_call(cx.now, id, outcome, detail);
        }
        self.finish_call(cx, id, outcome);
    }

    /// Fails a call without passing it through its policies, because the step's server group has no available server.
    #[cold]
    pub(super) fn fail_without_server(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        self.note_failure(cx.now, id, Outcome::NoBackend);
        self.requests.pass_detail_up(self.requests.calls[id].origin, ErrorDetail::NoReplica);
        self.finish_call(cx, id, Outcome::NoBackend);
    }

    /// Resumes a call at `layer` after a backoff or a rate-limit delay.
    pub(crate) fn resume(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) {
        self.requests.layers[id.index() * self.requests.depth + usize::from(layer) - 1].timer = None;
        self.admit(cx, id, layer);
    }

    /// Releases a call that the policy at `layer` has queued. The call proceeds, or fails with `refused` if that is
    /// set.
    pub(crate) fn free(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8, refused: Option<Outcome>) {
        // Do nothing if the call has ended or is no longer held at this layer.
        if self.requests.calls.get(id).is_none_or(|call| call.open != layer + 1) {
            return;
        }
        stop_timer(cx, &mut self.requests.layers[id.index() * self.requests.depth + usize::from(layer)]);
        match refused {
            Some(outcome) => self.settle(cx, id, outcome),
            None => {
                self.requests.note_resumed(cx.now, id);
                self.admit(cx, id, layer + 1);
            }
        }
    }

    /// Handles a policy's timer. The policy can end the call or send a parallel attempt.
    pub(crate) fn wake(&mut self, cx: &mut Cx<'_, World>, id: CallId, layer: u8) {
        let index = usize::from(layer);
        let postponed = self.postponed_timeout(id, index);
        let call = &mut self.requests.calls[id];
        let state = &mut self.requests.layers[id.index() * self.requests.depth + index];
        state.timer = postponed.map(|after| cx.after(after, Event::Wake { call: id, layer }));
        if postponed.is_some() {
            return;
        }
        let policy = &mut self.requests.plan.sites[call.site].policies[index].policy;
        match policy.wake(cx.now, &mut policy_context(id, call, state, &mut self.requests.effects)) {
            Wake::Stay => {}
            Wake::End(outcome) => {
                self.close(cx, id, layer + 1, outcome);
                self.settle(cx, id, outcome);
            }
            Wake::Fork { then, elsewhere } => {
                state.timer = then.map(|after| cx.after(after, Event::Wake { call: id, layer }));
                self.fork(cx, id, layer, elsewhere);
            }
        }
    }

    /// Tells the target service's load balancer that the call's in-flight attempt, if any, has ended.
    #[inline(always)]
    fn end_attempt(&mut self, cx: &mut Cx<'_, World>, id: CallId, outcome: Outcome) {
        if self.requests.meter.is_some() {
            self.requests.meter_attempt(cx.now, id, outcome);
        }
        if !self.requests.connections.resolvers.is_empty() && self.requests.calls[id].in_flight {
            self.settle_address(cx.now, id, outcome);
        }
        let call = &mut self.requests.calls[id];
        if std::mem::take(&mut call.is_queued) {
            self.servers[self.requests.plan.sites[call.site].service].levels.waiting.fall(cx.now);
        }
        if std::mem::take(&mut call.in_flight)
            && let Some(picked) = call.picked
        {
            let service = self.requests.plan.sites[call.site].service;
            let service = &mut self.servers[service];
            let latency = cx.now.since(call.sent);
            let settled = Settled { outcome, latency, from: call.from.region };
            let details = &self.requests.details;
            let pool = &mut service.upstreams[usize::from(call.upstream)].pool;
            pool.settle_with(cx.now, picked, settled, || details.get(id, outcome));
            if service.settings.proxy.is_some() {
                self.agenda.push_back(Due::ServeQueue(service.replica(call.upstream, picked.backend)));
            }
            if service.versions.is_some() {
                self.observe(cx.now, id, picked, outcome, latency);
            }
        } else if let Some(consumer) = call.consumer(&self.components) {
            self.observe_delivery(cx.now, id, consumer, outcome);
        }
    }

    /// Ends a call and delivers its outcome to its origin.
    fn finish_call(&mut self, cx: &mut Cx<'_, World>, id: CallId, outcome: Outcome) {
        let &CallRecord {
            site,
            origin,
            began,
            client,
            from,
            tried,
            seed,
            blame,
            key,
            upstream,
            picked,
            confidence,
            ..
        } = &self.requests.calls[id];
        let latency = cx.now.since(began);
        self.requests.note_end(cx, id, origin, (outcome, latency));
        self.requests.calls.remove(id);
        self.requests.tried.remove(tried);
        let &CallSite { service, target: endpoint, .. } = &self.requests.plan.sites[site];
        if let Origin::Probe(pod, probe) = origin {
            return self.probe_answered(cx, pod, probe, outcome);
        }
        if let Origin::Mirror = origin {
            return;
        }
        if let Origin::Fork(call, layer) = origin {
            return self.fork_ended(cx, call, layer, outcome, blame);
        }
        if blame != Blame::None {
            self.blame_release(cx, service, blame, outcome, latency, key);
        }
        let parent = match origin {
            Origin::Task(task, _) => self.requests.tasks.get(task).map(|task| task.call),
            _ => None,
        };
        let requester = if let Origin::Workload(workload) = origin { Some((workload, from.region)) } else { None };
        cx.emit(Fact::Returned {
            site,
            service,
            endpoint,
            outcome,
            latency,
            call: id,
            parent,
            customer: requester,
            number: seed.number(),
        });
        match origin {
            Origin::Probe(..) | Origin::Mirror | Origin::Fork(..) => {}
            Origin::Component { component, number, path: ComponentPath::ToHost, .. } => {
                self.with_component(cx, component, |component, env| component.host_answered(env, number, outcome));
            }
            Origin::Component { component, number, .. } => {
                self.with_component(cx, component, |component, env| component.answered(env, number, outcome));
            }
            Origin::Task(task, step) => {
                self.end_outstanding_call(id);
                self.agenda.push_back(Due::Joined(task, step, site, (outcome, confidence)));
            }
            Origin::Workload(workload) => {
                if self.chaos.is_watched() {
                    self.chaos.watch(workload, outcome, latency);
                }
                if self.requests.workloads[workload].clients().is_some() {
                    let at = picked.map(|picked| self.servers[service].replica(upstream, picked.backend));
                    return self.connection_answered(cx, (workload, client), (outcome, latency), at);
                }
                self.requests.answered(cx, workload, client, (outcome, latency), seed);
            }
        }
    }
}

impl CallRecord {
    /// Creates a call that begins now, for an anonymous client without a priority.
    #[inline]
    pub(crate) fn new(origin: Origin, site: SiteId, from: Place, seed: RequestRng, now: Time) -> CallRecord {
        CallRecord {
            origin,
            site,
            client: RequestClient::NONE,
            home: from.region,
            caller: 0,
            from,
            key: 0,
            deadline: Time::MAX,
            began: now,
            seed,
            request: seed,
            rng: seed.branch(0),
            open: 0,
            floor: 0,
            forks: 0,
            upstream: 0,
            version_chosen: false,
            blame: Blame::None,
            attempts: 0,
            picked: None,
            tried: None,
            sent: now,
            in_flight: false,
            is_queued: false,
            same_backend: false,
            confidence: u8::MAX,
            has_trail: false,
        }
    }

    /// The replica that receives this call, if the call delivers a message of a queue or stream.
    pub(crate) fn consumer(&self, components: &Table<ComponentId, Box<dyn ComponentModel>>) -> Option<ReplicaId> {
        let Origin::Component { component, to, path, .. } = self.origin else { return None };
        (path != ComponentPath::ToHost && components[component].delivers_messages()).then_some(to)
    }

    /// Returns the random seed of the current attempt. If the attempt is a retry or hedge, also reports that to
    /// observers.
    #[inline(always)]
    pub(super) fn start_attempt(&self, cx: &mut Cx<'_, World>) -> RequestRng {
        if self.attempts == 1 {
            // Special-case the first attempt for speed: with a constant argument, half of the seed hashing is done at
            // compile time.
            return self.seed.branch(1);
        }
        if self.attempts > 1 {
            let by = if let Origin::Fork(..) = self.origin { Repeat::Hedge } else { Repeat::Retry };
            cx.emit(Fact::Repeated { site: self.site, by });
        }
        self.seed.branch(self.attempts.into())
    }

    /// Whether the call is still waiting for this attempt.
    #[inline]
    pub(crate) fn awaits(&self, attempt: u32) -> bool {
        self.in_flight && self.attempts == attempt
    }
}

fn policy_context<'a>(
    id: CallId,
    call: &'a mut CallRecord,
    layer: &'a mut Layer,
    effects: &'a mut Vec<Effect>,
) -> CallContext<'a> {
    CallContext {
        id,
        caller: call.caller,
        priority: call.client.priority,
        client: call.client.user(),
        key: call.key,
        deadline: &mut call.deadline,
        draws: &mut call.rng,
        memo: &mut layer.memo,
        effects,
    }
}

/// Queues any effects that a policy's decision has beyond the current call, such as releasing a waiting call.
#[inline(always)]
fn apply_effects(agenda: &mut VecDeque<Due>, effects: &mut Vec<Effect>, policy: PolicyId) {
    if !effects.is_empty() {
        queue_effects(agenda, effects, policy);
    }
}

#[inline(never)]
fn queue_effects(agenda: &mut VecDeque<Due>, effects: &mut Vec<Effect>, policy: PolicyId) {
    agenda.extend(effects.drain(..).map(|effect| match effect {
        Effect::Frees(call, refused) => Due::Free(call, policy.layer, refused),
        Effect::Turns(turn) => Due::BreakerChanged(policy, turn),
    }));
}

#[inline(always)]
fn stop_timer(cx: &mut Cx<'_, World>, layer: &mut Layer) {
    if let Some(timer) = layer.timer.take() {
        cx.cancel(timer);
    }
}

impl Requests {
    /// Reports a call's outcome to the failover logic of the step that made the call. That logic chooses the step's
    /// next call.
    #[cold]
    fn settle_failover(&mut self, now: Time, id: CallId, outcome: Outcome, detail: Option<ErrorDetail>) {
        let CallRecord { origin, site, began, .. } = self.calls[id];
        let (Origin::Task(task, step), Some(call)) = (origin, self.plan.sites[site].failover) else { return };
        let task = self.tasks.get(task).is_some_and(|task| task.is_at(step)).then_some(task);
        self.plan.failovers.settle(now, (task, call), (outcome, now.since(began)), detail);
    }

    /// Creates a call, which must then be [admitted](World::admit). It starts with no recorded delays or failures, even
    /// if it is a copy of another call.
    #[inline(always)]
    pub(crate) fn begin(&mut self, cx: &mut Cx<'_, World>, make: impl FnOnce() -> CallRecord) -> CallId {
        self.make_room_for_call(cx);
        self.calls.insert_with(|| CallRecord { has_trail: false, ..make() })
    }

    #[inline(always)]
    pub(super) fn make_room_for_call(&mut self, cx: &mut Cx<'_, World>) {
        if self.calls.is_full() {
            self.add_call_slot(cx);
        }
    }

    /// Grows the per-call tables by one slot, and halts the run if too many calls are in flight.
    #[cold]
    fn add_call_slot(&mut self, cx: &mut Cx<'_, World>) {
        let slots = self.calls.capacity() + 1;
        if slots > IN_FLIGHT_MAX {
            cx.halt();
        }
        self.layers.resize(slots * self.depth, Layer::default());
    }
}

impl Requests {
    /// Schedules the arrival of a request or response after `delay`.
    pub(crate) fn arrive_after(&mut self, cx: &mut Cx<'_, World>, message: Message, delay: SimDuration) {
        let Message { call: id, attempt, replica, route, seed, response: answer } = message;
        if let Some(outcome) = answer {
            cx.after(delay, Event::Reply { call: id, attempt, outcome });
            return;
        }
        let call = &self.calls[id];
        let target = self.plan.sites[call.site].target;
        let start = self.plan.endpoints[target].start;
        let task = self.tasks.insert_with(|| TaskRecord::new(call, id, replica, route, start, seed));
        cx.after(delay, Event::Reach(task));
    }

    /// Returns the caller as one end of a network link. Returns `None` for probes, mirrored calls and calls by
    /// components that no replica sends, or if the calling task has ended.
    pub(crate) fn side_of(&self, id: CallId) -> Option<Side> {
        let call = &self.calls[id];
        match call.origin {
            Origin::Workload(workload) => Some(Side::Client(workload, call.from.region)),
            Origin::Task(task, _) => self.tasks.get(task).map(|task| Side::Replica(task.replica())),
            Origin::Fork(call, _) => self.side_of(call),
            Origin::Component { .. } => call.caller.checked_sub(1).map(|number| Side::Replica(ReplicaId(number))),
            Origin::Probe(..) | Origin::Mirror => None,
        }
    }
}
