//! The network between a replica and a remote component: reachability, added latency, and requests in transit.
//!
//! A task enters a remote component only after its request has crossed the network. While the component is down or
//! partitioned, the request is retransmitted until the client's timeout, and sent again as soon as the link recovers.
//! A crashed process refuses the request instead.
//! Without faults and without an explicit location, the task enters immediately and no event is scheduled.
//!
//! Not modelled: a request that takes effect although its client times out. The whole round trip is simulated before
//! the operation runs.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ComponentId, ReplicaId, TaskId};
use gameday_algorithms::network::{self, Route};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::{Place, Reachability};
use sim_core::order::Order;
use sim_core::{EventHandle, SimDuration, Time};

use super::Env;
use crate::chaos::{Fate, Side, Transmission};
use crate::component::{AccessContext, Admission, ComponentModel, Host};
use crate::requests::attribution::Mechanism;
use crate::world::Event;

/// The branch of a request's random stream that is reserved for the network, so that network draws do not change the
/// component's draws.
const NETWORK_RNG_BRANCH: u64 = 1 << 48;

/// The requests that have not reached their components yet.
#[derive(Clone, Default)]
pub(crate) struct Transits {
    /// The requests in transit, by task id.
    pending: BTreeMap<TaskId, Transit>,
    /// The client timeout of each remote component.
    timeouts: BTreeMap<ComponentId, SimDuration>,
    /// The time that the current request spent in transit. It is set while that request is delivered to its component.
    elapsed: SimDuration,
}

impl Transits {
    pub(super) fn set_timeout(&mut self, id: ComponentId, timeout: SimDuration) {
        self.timeouts.insert(id, timeout);
    }

    /// Returns the component that the task's request is travelling to, or `None` if the request is not in transit.
    pub(crate) fn destination(&self, task: TaskId) -> Option<ComponentId> {
        self.pending.get(&task).map(|transit| transit.component)
    }
}

#[derive(Clone, Copy)]
struct Transit {
    component: ComponentId,
    user: AccessContext,
    sent: Time,
    timer: EventHandle,
    next: Next,
    /// Whether the request is waiting for the link to recover.
    is_blocked: bool,
}

/// What happens when a request's timer fires.
#[derive(Clone, Copy)]
enum Next {
    Arrive,
    Retransmit,
    Fail(Outcome),
}

/// The result of sending a request and its response.
enum Trip {
    Takes(SimDuration),
    Fails(SimDuration, Outcome),
    Blocked,
}

impl Env<'_, '_> {
    /// Returns whether the servers of this component are running. Always true without a
    /// [location](crate::component::Settings::location). [`ComponentModel::disturbed`] announces changes.
    pub fn is_up(&self) -> bool {
        self.hosts.is_up(self.id)
    }

    /// Returns whether `replica` can use this component: it is up, and no partition, pause or expired certificate
    /// separates them. Always true without a [location](crate::component::Settings::location).
    /// [`ComponentModel::disturbed`] announces changes.
    pub fn is_reachable(&self, replica: ReplicaId) -> bool {
        if !self.links.are_disturbed() {
            return self.is_up();
        }
        let Some(server) = self.hosts.side(self.id) else { return true };
        let client = Side::Replica(replica);
        let is_refused = self.links.are_refused(client, server, self.servers, self.cluster);
        self.is_up() && !is_refused && !self.are_partitioned(client, server)
    }

    /// Whether `replica` was lost together with its node, so that its connections were never closed.
    pub(in crate::component) fn has_vanished(&self, replica: ReplicaId) -> bool {
        self.servers[replica].reachability == Reachability::Unreachable
    }

    /// Sends a further message from `user`'s replica to this component, such as the release of a lock. Returns the
    /// round-trip time, or `None` if the message does not get through.
    pub fn round_trip(&mut self, user: &AccessContext) -> Option<SimDuration> {
        let Some(server) = self.server().filter(|_| !self.is_direct()) else { return Some(SimDuration::ZERO) };
        match self.trip(&AccessContext { seed: user.seed.branch(NETWORK_RNG_BRANCH), ..*user }, server) {
            // Count a message that gets an error response as delivered, because a real client would resend it.
            Trip::Takes(time) | Trip::Fails(time, Outcome::Error) => Some(time),
            Trip::Fails(..) | Trip::Blocked => None,
        }
    }

    /// Returns how long the request has been in transit, during [`ComponentModel::enter`] and
    /// [`ComponentModel::unreachable`].
    pub fn time_in_transit(&self) -> SimDuration {
        self.transits.elapsed
    }

    /// Sends a task's request to the component. The task enters the component when the request arrives.
    #[inline]
    pub(crate) fn admit(&mut self, model: &mut dyn ComponentModel, user: &AccessContext) -> Admission {
        if self.is_direct() { model.enter(self, user) } else { self.transmit(model, user, self.now) }
    }

    /// Drops the request of a task that has ended. Returns false if it had already reached the component.
    pub(crate) fn recall(&mut self, task: TaskId) -> bool {
        let transit = self.transits.pending.remove(&task);
        transit.map(|transit| self.cancel(transit.timer)).is_some()
    }

    /// Handles the timer of a request in transit. Returns what its task does next.
    pub(crate) fn continue_transit(&mut self, model: &mut dyn ComponentModel, task: TaskId) -> Admission {
        let Transit { user, sent, next, .. } =
            self.transits.pending.remove(&task).expect("the timer's transit is pending");
        let admission = match next {
            Next::Arrive if self.is_reachable(user.replica) => self.deliver(sent, |env| model.enter(env, &user)),
            Next::Arrive | Next::Retransmit => self.transmit(model, &user, sent),
            Next::Fail(outcome) => self.deliver(sent, |env| model.unreachable(env, &user, outcome)),
        };
        if admission != Admission::Wait {
            self.resume(user.task, admission);
        }
        admission
    }

    /// Sends the blocked requests whose links have recovered, oldest first.
    pub(super) fn reconnect(&mut self, model: &mut dyn ComponentModel) {
        let blocked =
            self.transits.pending.values().filter(|transit| transit.component == self.id && transit.is_blocked);
        let mut recovered: Vec<(u64, usize)> = Vec::new();
        let mut tasks = Vec::new();
        for transit in blocked.filter(|transit| self.is_reachable(transit.user.replica)) {
            recovered.push((transit.sent.as_nanos(), tasks.len()));
            tasks.push(transit.user.task);
        }
        recovered.order_by(Ord::cmp);
        for (_, index) in recovered {
            let transit = self.transits.pending.get_mut(&tasks[index]).expect("a blocked transit is pending");
            transit.next = Next::Retransmit;
            self.cx.cancel(transit.timer);
            self.continue_transit(model, tasks[index]);
        }
    }

    #[inline]
    fn is_direct(&self) -> bool {
        !self.links.are_disturbed() && self.hosts.are_transparent()
    }

    fn server(&self) -> Option<(Side, Place)> {
        self.hosts.side(self.id).zip(self.hosts.get(self.id).map(Host::place))
    }

    fn deliver(&mut self, sent: Time, handle: impl FnOnce(&mut Self) -> Admission) -> Admission {
        self.transits.elapsed = self.now.since(sent);
        let admission = handle(self);
        self.transits.elapsed = SimDuration::ZERO;
        admission
    }

    /// Transmits a request that was first sent at `sent`.
    #[cold]
    fn transmit(&mut self, model: &mut dyn ComponentModel, user: &AccessContext, sent: Time) -> Admission {
        if sent == self.now && self.links.slow_servers.count(self.now, self.id) {
            self.note_mechanism(Mechanism::SaturatedServer);
        }
        let Some(server) = self.server() else {
            return self.deliver(sent, |env| model.enter(env, user));
        };
        let now = self.now;
        let has_crashed = !self.is_up() && self.hosts.has_machine(self.id);
        let trip = if has_crashed && !model.has_patient_clients() {
            match self.cross_network(user, server) {
                Trip::Takes(time) => Trip::Fails(time, Outcome::Refused),
                trip => trip,
            }
        } else {
            self.trip(user, server)
        };
        let (at, next) = match trip {
            Trip::Takes(SimDuration::ZERO) => return self.deliver(sent, |env| model.enter(env, user)),
            Trip::Takes(time) => (now + time, Next::Arrive),
            Trip::Fails(time, outcome) => (now + time, Next::Fail(outcome)),
            Trip::Blocked => {
                let route = self.route(user, server.1);
                match network::transmission_after(self.network.round_trip(route), sent, now) {
                    Some(at) => (at, Next::Retransmit),
                    None => (sent + self.network.transport_timeout(route), Next::Fail(Outcome::Lost)),
                }
            }
        };
        let timeout = self.transits.timeouts.get(&self.id).copied();
        let (at, next) = match timeout.map(|timeout| sent + timeout) {
            Some(deadline) if deadline <= at => (deadline, Next::Fail(Outcome::Timeout)),
            _ => (at, next),
        };
        let timer = self.cx.at(at.max(now), Event::Transit(user.task));
        let is_blocked = matches!(trip, Trip::Blocked);
        self.transits
            .pending
            .insert(user.task, Transit { component: self.id, user: *user, sent, timer, next, is_blocked });
        Admission::Wait
    }

    fn route(&self, user: &AccessContext, to: Place) -> Route {
        self.network.route(self.place(user.replica), to)
    }

    fn trip(&mut self, user: &AccessContext, server: (Side, Place)) -> Trip {
        if self.is_up() { self.cross_network(user, server) } else { Trip::Blocked }
    }

    /// Applies distance and network faults to a request and its response.
    fn cross_network(&mut self, user: &AccessContext, (server, place): (Side, Place)) -> Trip {
        let client = Side::Replica(user.replica);
        let route = self.route(user, place);
        let adds_distance = self.hosts.get(self.id).is_some_and(|host| host.adds_distance);
        let round_trip = self.network.round_trip(route);
        let lost = Trip::Fails(self.network.transport_timeout(route), Outcome::Lost);
        let mut total = SimDuration::ZERO;
        for (from, to, is_request) in [(client, server, true), (server, client, false)] {
            let mut seed = user.seed.branch(NETWORK_RNG_BRANCH + 1 + u64::from(is_request));
            if adds_distance {
                let Some(travel) = self.network.delay(route, &mut seed) else { return lost };
                total += travel;
            }
            let message = Transmission {
                is_request,
                needs_handshake: is_request,
                ..Transmission::new(from, to, round_trip, seed)
            };
            match self.links.fate(self.now, &message, self.servers, self.cluster) {
                Fate::Later(delay, _) => total += delay,
                Fate::Refused(delay) => return Trip::Fails((total + delay) * 2, Outcome::Refused),
                Fate::Again => return Trip::Blocked,
                Fate::Lost => return lost,
            }
        }
        match self.links.injects_error(
            client,
            server,
            user.seed.branch(NETWORK_RNG_BRANCH + 3),
            self.servers,
            self.cluster,
        ) {
            true => Trip::Fails(total, Outcome::Error),
            false => Trip::Takes(total),
        }
    }
}
