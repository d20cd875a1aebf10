//! Records why replicas are not serving traffic, as `kubectl get pods` and a proxy's admin page would show it.
//!
//! The states are read whenever contended resources are sampled (see `resource_holders.rs`), and then at every sample
//! until all replicas serve again. Only changes are kept. A state that starts and ends between two samples is missed.

use gameday_algorithms::ids::{ReplicaId, ServiceId};
use gameday_algorithms::place::Reachability;
use gameday_algorithms::support::table::Id;
use sim_core::{Bytes, Time};

use crate::cluster::Container;
use crate::requests::Requests;
use crate::service::{Replica, Service};
use crate::world::World;

/// A replica counts as idle if it started fewer than 1/`IDLE` as many requests as its service's busiest replica.
const IDLE: u64 = 10;

/// The numbers of a service's replicas that are in each abnormal state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStates {
    /// Pods that wait for a node.
    pub pending: u32,
    /// Replicas whose process does not listen, because it has ended or is still starting.
    pub down: u32,
    /// Replicas on nodes that are lost.
    pub lost: u32,
    /// Replicas whose process is paused.
    pub paused: u32,
    /// Replicas that listen, but are not ready.
    pub unready: u32,
    /// Ready replicas that outlier detection or passive health checks have ejected.
    pub ejected: u32,
    /// Replicas that run clearly below normal speed, for any reason but a CPU limit.
    pub slow: u32,
    /// Ready replicas that get less than a tenth of the requests of the busiest one.
    pub idle: u32,
    /// Database shards without a working primary: it is not listening, or the listening replicas are waiting for an
    /// election.
    pub leaderless: u32,
}

/// A database replica that declined to become the primary, because it lags by more than the limit for a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeclinedFailover {
    /// When the replica won the leader lock and declined it.
    pub at: Time,
    /// The service that the replica belongs to.
    pub service: ServiceId,
    /// How far the replica was behind the log position that the former primary last published.
    pub lag: Bytes,
    /// The maximum replication lag at which a replica may become the primary.
    pub limit: Bytes,
}

/// The history of the [`ReplicaStates`] of all services.
#[derive(Clone, Debug, Default)]
pub(in crate::requests) struct StateLog {
    changes: Vec<(Time, ServiceId, ReplicaStates)>,
    /// The latest states, by service.
    latest: Vec<ReplicaStates>,
    /// The number of requests that each replica had started when the states were last sampled.
    started: Vec<u64>,
    declined: Vec<DeclinedFailover>,
}

impl StateLog {
    fn started_since(&self, id: ReplicaId, replica: &Replica) -> u64 {
        replica.taken.saturating_sub(self.started.get(id.index()).copied().unwrap_or(0))
    }
}

impl Requests {
    pub(crate) fn note_declined_failover(&mut self, at: Time, service: ServiceId, lag: Bytes, limit: Bytes) {
        self.states.declined.push(DeclinedFailover { at, service, lag, limit });
    }
}

impl World {
    /// Returns the occasions on which a replica was too far behind to become the primary, in time order.
    pub fn declined_failovers(&self) -> &[DeclinedFailover] {
        &self.requests.states.declined
    }

    /// Returns each change in the states of a service's replicas, in time order. States are sampled only while calls
    /// fail, requests are slow or messages wait, and then until they are normal again.
    pub fn replica_states(&self) -> &[(Time, ServiceId, ReplicaStates)] {
        &self.requests.states.changes
    }

    pub(super) fn record_states(&mut self, now: Time, is_degraded: bool) {
        if !is_degraded && self.requests.states.latest.iter().all(|states| *states == ReplicaStates::default()) {
            return;
        }
        let mut log = std::mem::take(&mut self.requests.states);
        log.latest.resize(self.servers.services().len(), ReplicaStates::default());
        let mut pending = vec![0; log.latest.len()];
        for set in self.unplaced_pods() {
            pending[self.cluster[set].service.index()] += 1;
        }
        for (id, service) in self.servers.services().entries() {
            let states = ReplicaStates { pending: pending[id.index()], ..self.states_of(service, &log) };
            if std::mem::replace(&mut log.latest[id.index()], states) != states {
                log.changes.push((now, id, states));
            }
            for replica in service.all_replicas() {
                log.started.resize(log.started.len().max(replica.index() + 1), 0);
                log.started[replica.index()] = self.servers[replica].taken;
            }
        }
        self.requests.states = log;
    }

    fn states_of(&self, service: &Service, log: &StateLog) -> ReplicaStates {
        let mut states = ReplicaStates::default();
        let busiest = service.all_replicas().map(|id| log.started_since(id, &self.servers[id])).max().unwrap_or(0);
        for id in service.all_replicas() {
            let replica = &self.servers[id];
            let Some(pod) = replica.pod.and_then(|pod| self.cluster.pod(pod)) else { continue };
            let backends = service.upstreams[usize::from(replica.upstream)].pool.backends();
            let is_slow = replica.settings.gpu_speed < 0.8 || replica.condition.is_some() && replica.is_slow();
            let count = match replica.reachability {
                Reachability::Unreachable => &mut states.lost,
                _ if !pod.is_active() => continue,
                Reachability::Refusing => &mut states.down,
                _ if replica.is_paused() => &mut states.paused,
                _ if !pod.ready && pod.container() == Container::Running => &mut states.unready,
                _ if is_slow => &mut states.slow,
                _ if !backends.is_in_service(replica.backend) => continue,
                _ if !backends.is_open(replica.backend) => &mut states.ejected,
                _ if busiest >= IDLE && IDLE * log.started_since(id, replica) < busiest => &mut states.idle,
                _ => continue,
            };
            *count += 1;
        }
        if service.data.is_some() {
            // Do not report idle replicas for a database, whose followers and cold shards are idle by design.
            states.idle = 0;
            for shard in service.upstreams.chunks(usize::from(service.subsets())) {
                let primaries = shard
                    .iter()
                    .filter_map(|upstream| Some(upstream.replicas[upstream.pool.backends().elected()?.index()]));
                let listens = |id: ReplicaId| self.servers[id].reachability == Reachability::Listening;
                let awaits_election = || {
                    shard.iter().any(|upstream| upstream.pool.backends().awaits_election)
                        && shard.iter().flat_map(|upstream| upstream.replicas.iter().copied()).any(listens)
                };
                states.leaderless += u32::from(primaries.map(listens).max().map_or_else(awaits_election, |up| !up));
            }
        }
        states
    }
}
