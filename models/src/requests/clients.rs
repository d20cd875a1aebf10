//! Clients with persistent connections: placement, disconnection and reconnection.
//!
//! A connection starts as an ordinary request: the balancer picks a replica, and the endpoint's steps model the cost of
//! connecting, such as a login. On success, the client stays on that replica until its process exits or the connection
//! is closed, even if other replicas are added or removed. The client then waits and reconnects. An idle client is one
//! list entry and generates no events.
//!
//! A terminating replica does not wait for its clients, just as Go's `http.Server.Shutdown` does not wait for
//! WebSockets. Each client detects a failed node at its next heartbeat.
//!
//! Not modelled: traffic over the connections (use a separate workload), and message loss on them. A partition prevents
//! new connections but does not close existing ones.

use std::collections::BTreeMap;

use sim_core::dist::Sampler;
use sim_core::sim::Cx;
use sim_core::{Draw, SimDuration, Time};

use super::call::CallRecord;
use super::workload::{BREATH, Customer, Who};
use crate::balance::Choice;
use crate::ids::{CallId, ReplicaId, WorkloadId};
use crate::outcome::Outcome;
use crate::world::{Due, Event, Fact, World};

/// The readings of [`Clients`](crate::traffic::Clients::READINGS), in their order.
#[derive(Clone, Copy)]
enum ClientMetric {
    Connected,
    Fullest,
    Cut,
    Away,
}

/// The clients of a workload.
#[derive(Clone)]
pub struct Clients {
    wait: Sampler,
    heartbeat: SimDuration,
    /// By client: since when it has been without a connection, if it is.
    away_since: Vec<Option<Time>>,
    /// Those connected to each replica.
    at: BTreeMap<ReplicaId, Vec<u32>>,
    connected: u32,
}

impl Clients {
    /// So many clients, none of them connected yet.
    pub fn new(count: u32, wait: Sampler, heartbeat: SimDuration) -> Clients {
        let away_since = vec![Some(Time::ZERO); count as usize];
        Clients { wait, heartbeat, away_since, at: BTreeMap::new(), connected: 0 }
    }

    /// A client's request: its key is the client's own, so that servers know it again.
    pub(super) fn own(call: CallRecord) -> CallRecord {
        CallRecord { key: u64::from(call.customer.user()) + 1, ..call }
    }

    /// How many are connected to a replica.
    pub(crate) fn connected_to(&self, replica: ReplicaId) -> u32 {
        self.at.get(&replica).map_or(0, |clients| clients.len() as u32)
    }

    /// Says since when it was without a connection.
    fn connect(&mut self, client: u32, to: ReplicaId) -> Time {
        self.at.entry(to).or_default().push(client);
        self.connected += 1;
        self.away_since[client as usize].take().expect("who asks for a connection has none")
    }

    fn cut(&mut self, now: Time, of: ReplicaId) -> Vec<u32> {
        let clients = self.at.remove(&of).unwrap_or_default();
        self.connected -= clients.len() as u32;
        clients.iter().for_each(|client| self.away_since[*client as usize] = Some(now));
        clients
    }
}

impl World {
    /// How long those have been without a connection who have none now, by workload.
    pub fn clients_away(&self, now: Time) -> impl Iterator<Item = (WorkloadId, SimDuration)> {
        self.requests.workloads().entries().flat_map(move |(workload, of)| {
            let away = of.clients().into_iter().flat_map(|clients| clients.away_since.iter().flatten());
            away.map(move |since| (workload, now.since(*since)))
        })
    }

    /// What there is to read of connections now.
    pub(crate) fn read_clients(&self, cx: &mut Cx<'_, World>) {
        for (id, workload) in self.requests.workloads().entries() {
            if let Some(clients) = workload.clients() {
                let fullest = clients.at.values().map(Vec::len).max().unwrap_or(0);
                cx.emit(tell(id, ClientMetric::Connected, u64::from(clients.connected)));
                cx.emit(tell(id, ClientMetric::Fullest, fullest as u64));
            }
        }
    }

    /// All clients are connected when the run begins, as they have been for long; who finds no server asks for one.
    pub(crate) fn begin_connected(&mut self, cx: &mut Cx<'_, World>) {
        let ids: Vec<WorkloadId> = self.requests.workloads().ids().collect();
        for id in ids {
            let count = self.requests.workloads[id].clients().map_or(0, |clients| clients.away_since.len() as u32);
            for client in 0..count {
                let seed = self.requests.next_seed(id);
                let user = Who::user(client);
                let call = self.requests.workloads[id].call(id, user, seed, cx.now, &mut self.requests.new_keys);
                let call = self.requests.begin(cx, || Clients::own(call));
                match self.place(cx, call).filter(|replica| self.servers[*replica].has_room()) {
                    Some(replica) => self.connect(cx, id, client, replica),
                    None => self.return_later(cx, id, client, SimDuration::ZERO),
                }
                self.requests.calls.remove(call);
            }
        }
    }

    /// The replica that a request would be sent to.
    fn place(&mut self, cx: &mut Cx<'_, World>, id: CallId) -> Option<ReplicaId> {
        let service = self.requests.target(self.requests.calls[id].site).1;
        let chosen = if self.servers[service].is_routed() { self.find_upstream(cx, id) } else { None };
        let CallRecord { key, from, upstream, draws, .. } = &mut self.requests.calls[id];
        let mut choice = Choice::new(*key, from.region, &[], draws).in_zone(from.zone);
        self.servers[service].place(cx.now, *upstream, chosen, &mut choice)
    }

    /// A client's request for a connection has ended, at this replica if it got so far.
    pub(crate) fn connection_answered(
        &mut self,
        cx: &mut Cx<'_, World>,
        (id, client): (WorkloadId, Customer),
        (outcome, latency): (Outcome, SimDuration),
        at: Option<ReplicaId>,
    ) {
        // The server may have ended while its answer was on the way, or have got too many others.
        match at.filter(|replica| outcome.is_ok() && self.servers[*replica].has_room()) {
            Some(replica) => self.connect(cx, id, client.user(), replica),
            None => self.return_later(
                cx,
                id,
                client.user(),
                if latency == SimDuration::ZERO { BREATH } else { SimDuration::ZERO },
            ),
        }
    }

    fn connect(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, client: u32, to: ReplicaId) {
        let clients = self.requests.workloads[id].clients_mut().expect("only clients connect");
        let since = clients.connect(client, to);
        let connected = clients.connected;
        self.servers.connect(to);
        if cx.now > Time::ZERO {
            cx.emit(tell(id, ClientMetric::Connected, u64::from(connected)));
            cx.emit(tell(id, ClientMetric::Away, cx.now.since(since).as_nanos()));
        }
    }

    /// Whoever is connected to a replica is so no longer. They know at once, or if it fell silent, by and by.
    pub(crate) fn cut_clients(&mut self, cx: &mut Cx<'_, World>, of: ReplicaId, silently: bool) {
        if !silently {
            self.cut_connections(cx, of);
        }
        if self.servers[of].connected == 0 {
            return;
        }
        let ids: Vec<WorkloadId> = self.requests.workloads().ids().collect();
        for id in ids {
            let Some(clients) = self.requests.workloads[id].clients_mut() else { continue };
            let (cut, heartbeat) = (clients.cut(cx.now, of), clients.heartbeat);
            if cut.is_empty() {
                continue;
            }
            cx.emit(tell(id, ClientMetric::Connected, u64::from(clients.connected)));
            cx.emit(tell(id, ClientMetric::Cut, cut.len() as u64));
            self.servers.disconnect_clients(of, cut.len() as u32);
            for client in cut {
                let noticed =
                    if silently { heartbeat.scale(self.requests.next_seed(id).unit()) } else { SimDuration::ZERO };
                self.return_later(cx, id, client, noticed);
            }
        }
        self.agenda.extend(self.servers.has_line(of).then_some(Due::ServeLine(of)));
    }

    /// A client without a connection asks for one when it has waited, and for so long besides.
    fn return_later(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, client: u32, besides: SimDuration) {
        let mut seed = self.requests.next_seed(id);
        let clients = self.requests.workloads[id].clients().expect("only clients come back");
        cx.after(clients.wait.draw(&mut seed) + besides, Event::Think { workload: id, user: client });
    }
}

fn tell(workload: WorkloadId, what: ClientMetric, value: u64) -> Fact {
    Fact::Client { workload, reading: what as u8, value }
}
