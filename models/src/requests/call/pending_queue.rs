//! A proxy's queue of pending calls. A call waits here while its replicas are at their connection limit, or until a
//! replica becomes ready.

use gameday_algorithms::balance::{BackendId, Settled};
use gameday_algorithms::ids::{CallId, ReplicaId};
use gameday_algorithms::outcome::Outcome;
use sim_core::sim::Cx;
use sim_core::{EventHandle, SimDuration, Time};

use super::{Blame, CallRecord, Origin};
use crate::requests::attribution::Kind;
use crate::world::{Due, Event, Fact, World};

/// An attempt in the proxy's queue. The entry may be stale, because the attempt can end while it is queued.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Queued {
    call: CallId,
    attempt: u32,
    /// The backend that the attempt must use, or `None` for any.
    waits_for: Option<BackendId>,
    until: Time,
    timer: EventHandle,
}

impl World {
    /// Queues an attempt for the backend `waits_for`, or else for the first one with a free slot.
    #[cold]
    pub(super) fn queue_attempt(&mut self, cx: &mut Cx<'_, World>, id: CallId, waits_for: Option<BackendId>) {
        let call = &mut self.requests.calls[id];
        let service = &mut self.servers[self.requests.plan.sites[call.site].service];
        let upstream = &mut service.upstreams[usize::from(call.upstream)];
        call.attempts += 1;
        (call.sent, call.in_flight, call.is_queued, call.picked) = (cx.now, true, true, None);
        let attempt = call.attempts;
        let timeout = service.settings.proxy.expect("only proxies queue calls").queue_timeout;
        let timer = cx.after(timeout, Event::Reply { call: id, attempt, outcome: Outcome::QueueFull });
        let until = cx.now + timeout;
        upstream.pending_queue.push_back(Queued { call: id, attempt, waits_for, until, timer });
        service.levels.waiting.rise(cx.now);
        self.requests.note_wait(cx.now, id, Kind::Queue);
    }

    /// Handles a caller giving up on an attempt. The proxy still forwards the attempt, which occupies a connection slot
    /// until the replica has finished it.
    #[cold]
    pub(super) fn abandon(&mut self, cx: &mut Cx<'_, World>, id: CallId) {
        let call = &mut self.requests.calls[id];
        let service = &mut self.servers[self.requests.plan.sites[call.site].service];
        call.in_flight = false;
        if !std::mem::take(&mut call.is_queued) {
            let Some(picked) = call.picked else { return };
            let replica = service.replica(call.upstream, picked.backend);
            self.requests.abandoned.insert((id, call.attempts), (replica, picked));
            return;
        }
        let copy = CallRecord {
            origin: Origin::Mirror,
            blame: Blame::None,
            open: 0,
            floor: 0,
            forks: 0,
            tried: None,
            in_flight: true,
            is_queued: true,
            ..*call
        };
        let attempt = call.attempts;
        let upstream = usize::from(call.upstream);
        let copy = self.requests.begin(cx, || copy);
        let mut queue = service.upstreams[upstream].pending_queue.iter_mut();
        if let Some(queued) = queue.find(|queued| queued.call == id && queued.attempt == attempt) {
            queued.call = copy;
            cx.cancel(queued.timer);
            let left = queued.until.since(cx.now);
            queued.timer = cx.after(left, Event::Reply { call: copy, attempt, outcome: Outcome::QueueFull });
        }
    }

    /// Handles the end of a cancelled or abandoned attempt, and frees any slot that it held.
    pub(crate) fn forget_attempt(&mut self, now: Time, call: CallId, attempt: u32) {
        if self.requests.cancelled.is_empty() && self.requests.abandoned.is_empty() {
            return;
        }
        self.requests.cancelled.remove(&(call, attempt));
        if let Some((replica, picked)) = self.requests.abandoned.remove(&(call, attempt)) {
            let from = self.servers[replica].settings.place.region;
            let settled = Settled { outcome: Outcome::Cancelled, latency: SimDuration::ZERO, from };
            self.servers.pool_of(replica).settle(now, picked, settled);
            self.agenda.push_back(Due::ServeQueue(replica));
        }
    }

    /// Sends the attempts that were queued for `replica` back to the load balancer, because that replica has left
    /// service.
    #[cold]
    pub(crate) fn reassign_queued(&mut self, replica: ReplicaId) {
        let (record, service) = self.servers.with_service(replica);
        let backend = record.backend;
        let upstream = &service.upstreams[usize::from(record.upstream)];
        if upstream.pool.has_locality() {
            // Let every replica check the queue for work. If the removed replica was the last in its zone, idle
            // replicas in other zones may now take its calls.
            self.agenda.extend(upstream.replicas.iter().copied().map(Due::ServeQueue));
        }
        upstream.pending_queue.iter().filter(|queued| queued.waits_for == Some(backend)).for_each(|queued| {
            self.agenda.push_back(Due::Reassign(queued.call, queued.attempt));
        });
    }

    /// Selects a new backend for an attempt, if it is still queued.
    pub(crate) fn reassign(&mut self, cx: &mut Cx<'_, World>, id: CallId, attempt: u32) {
        if self.requests.calls.get(id).is_some_and(|call| call.awaits(attempt) && call.is_queued) {
            self.end_attempt(cx, id, Outcome::Cancelled);
            self.requests.note_resumed(cx.now, id);
            self.send(cx, id);
        }
    }

    /// If `replica` has a free connection slot, sends it the first queued attempt that may use it.
    #[cold]
    pub(crate) fn serve_pending_queue(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId) {
        let (record, service) = self.servers.with_service(replica);
        let service_id = record.service;
        let backend = record.backend;
        let index = record.upstream;
        let upstream = &mut service.upstreams[usize::from(index)];
        let calls = &mut self.requests.calls;
        let waits =
            |queued: &Queued| calls.get(queued.call).is_some_and(|call| call.awaits(queued.attempt) && call.is_queued);
        while upstream.pending_queue.pop_front_if(|queued| !waits(queued)).is_some() {}
        let pool = &mut upstream.pool;
        let may_use = |queued: &Queued| {
            queued.waits_for.is_none_or(|only| only == backend)
                && waits(queued)
                && (queued.waits_for.is_some() || pool.allows(cx.now, calls[queued.call].from, backend))
        };
        let Some(position) = upstream.pending_queue.iter().position(may_use) else { return };
        let Some(picked) = upstream.pool.take(cx.now, backend) else { return };
        let queued = upstream.pending_queue.remove(position).expect("the position is in the queue");
        service.levels.waiting.fall(cx.now);
        cx.cancel(queued.timer);
        let call = &mut calls[queued.call];
        (call.sent, call.is_queued, call.picked) = (cx.now, false, Some(picked));
        cx.emit(Fact::Sent { service: service_id, call: queued.call });
        self.requests.note_resumed(cx.now, queued.call);
        self.dispatch_on_channel(cx, queued.call, replica);
        // Check the queue again, because the replica may have more free slots, for example if it has just started.
        self.agenda.push_back(Due::ServeQueue(replica));
    }
}
