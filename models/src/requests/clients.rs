//! Tracks clients with persistent connections: which are connected, and when the disconnected clients reconnect.
//!
//! A connection starts as an ordinary request: the balancer picks a replica, and the endpoint's steps model the cost of
//! connecting, such as a login. On success, the client stays on that replica until its process exits or the connection
//! is closed, even if other replicas are added or removed. The client then waits and reconnects. An idle client is one
//! entry of the [connection table](gameday_algorithms::connection) and generates no events.
//!
//! A terminating replica does not wait for its clients, just as Go's `http.Server.Shutdown` does not wait for
//! WebSockets. Each client detects a failed node at its next heartbeat.
//!
//! Not modelled: traffic over the connections (use a separate workload), and message loss on them. A partition prevents
//! new connections but does not close existing ones.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ReplicaId, WorkloadId};
use sim_core::dist::Sampler;
use sim_core::sim::Cx;
use sim_core::{Draw, SimDuration, Time};

use super::Requests;
use super::call::CallRecord;
use crate::world::{Event, Fact, World};

/// The metrics of persistent [`Clients`](gameday_algorithms::traffic::Clients::READINGS), in the order in which
/// `READINGS` declares them.
#[derive(Clone, Copy)]
enum ClientMetric {
    Connected,
    Fullest,
    Cut,
    Away,
}

impl ClientMetric {
    fn fact(self, workload: WorkloadId, value: u64) -> Fact {
        Fact::Client { workload, reading: self as u8, value }
    }
}

/// The persistent clients of a workload.
#[derive(Clone)]
pub struct Clients {
    wait: Sampler,
    heartbeat: SimDuration,
    /// The time at which each client lost its connection, or `None` while it is connected.
    away_since: Vec<Option<Time>>,
    /// The number of clients on each replica.
    per_replica: BTreeMap<ReplicaId, u32>,
    connected: u32,
}

impl Clients {
    /// Creates `count` clients that are not yet connected.
    pub fn new(count: u32, wait: Sampler, heartbeat: SimDuration) -> Clients {
        let away_since = vec![Some(Time::ZERO); count as usize];
        Clients { wait, heartbeat, away_since, per_replica: BTreeMap::new(), connected: 0 }
    }

    /// Gives a request the key of its client, so that hashing balancers recognise the client.
    pub(super) fn with_client_key(call: CallRecord) -> CallRecord {
        CallRecord { key: u64::from(call.client.user()) + 1, ..call }
    }

    pub(super) fn count(&self) -> u32 {
        self.away_since.len() as u32
    }

    pub(super) fn heartbeat(&self) -> SimDuration {
        self.heartbeat
    }

    /// The number of clients that are connected to a replica.
    pub(crate) fn connected_to(&self, replica: ReplicaId) -> u32 {
        self.per_replica.get(&replica).copied().unwrap_or(0)
    }

    /// The times at which the disconnected clients lost their connections.
    pub(super) fn away_since(&self) -> impl Iterator<Item = Time> {
        self.away_since.iter().flatten().copied()
    }
}

impl Requests {
    fn clients_of(&mut self, workload: WorkloadId) -> &mut Clients {
        self.workloads[workload].clients_mut().expect("the workload has persistent clients")
    }

    /// Emits the gauges of all persistent clients.
    pub(super) fn sample_clients(&self, cx: &mut Cx<'_, World>) {
        for (id, workload) in self.workloads.entries() {
            if let Some(clients) = workload.clients() {
                let fullest = clients.per_replica.values().copied().max().unwrap_or(0);
                cx.emit(ClientMetric::Connected.fact(id, u64::from(clients.connected)));
                cx.emit(ClientMetric::Fullest.fact(id, u64::from(fullest)));
            }
        }
    }

    /// Records that a client has connected to a replica.
    pub(super) fn client_connected(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, client: u32, to: ReplicaId) {
        let clients = self.clients_of(id);
        *clients.per_replica.entry(to).or_default() += 1;
        clients.connected += 1;
        let since = clients.away_since[client as usize].take().expect("only a disconnected client connects");
        if cx.now > Time::ZERO {
            cx.emit(ClientMetric::Connected.fact(id, u64::from(clients.connected)));
            cx.emit(ClientMetric::Away.fact(id, cx.now.since(since).as_nanos()));
        }
    }

    /// Records that clients have lost their connections to a replica, and schedules their reconnection. If a connection
    /// died without being closed, its client notices only at its next heartbeat.
    pub(super) fn clients_disconnected(
        &mut self,
        cx: &mut Cx<'_, World>,
        (id, from): (WorkloadId, ReplicaId),
        lost: &[u32],
        is_silent: bool,
    ) {
        let clients = self.clients_of(id);
        *clients.per_replica.entry(from).or_default() -= lost.len() as u32;
        clients.connected -= lost.len() as u32;
        lost.iter().for_each(|client| clients.away_since[*client as usize] = Some(cx.now));
        cx.emit(ClientMetric::Connected.fact(id, u64::from(clients.connected)));
        cx.emit(ClientMetric::Cut.fact(id, lost.len() as u64));
        let heartbeat = clients.heartbeat;
        for &client in lost {
            let noticed = if is_silent { heartbeat.scale(self.next_seed(id).unit()) } else { SimDuration::ZERO };
            self.reconnect_later(cx, id, client, noticed);
        }
    }

    /// Schedules a client's next connection attempt after a delay drawn from its `wait` distribution, plus `extra`.
    pub(super) fn reconnect_later(&mut self, cx: &mut Cx<'_, World>, id: WorkloadId, client: u32, extra: SimDuration) {
        let mut seed = self.next_seed(id);
        let wait = self.clients_of(id).wait.draw(&mut seed);
        cx.after(wait + extra, Event::Think { workload: id, user: client });
    }
}
