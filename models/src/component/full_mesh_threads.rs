//! The full mesh component: each replica keeps a thread per peer, so a growing fleet exhausts threads on every replica.
//!
//! A replica counts its peers at startup and learns of later ones by gossip. With more peers than threads, it cannot
//! maintain its map of the fleet. It then fails every request that needs the map, and recovers only when it restarts,
//! even if the fleet shrinks again.
//!
//! Source: the outage of the Amazon Kinesis front end on 25 November 2020.
//!
//! Not modelled: the cost and the loss of gossip messages.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{ReplicaId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, EventHandle, Rng, SettingsError, SimDuration};

use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, ProcessEvent, Reading, Settings, Use};

/// A full mesh: each replica that uses it keeps one thread per peer.
///
/// Limitations: the cost and the loss of gossip messages are not modelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Mesh {
    /// Maximum number of peer threads per replica. A replica with more peers fails every use of the mesh until it
    /// restarts.
    pub threads: u32,
    /// Maximum time for a replica to learn of a new peer. Default: 0s.
    #[serde(default)]
    pub gossip: SimDuration,
}

const PEERS: u8 = 0;
const OUT_OF_THREADS: u8 = 1;

impl Settings for Mesh {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.threads == 0 { Err(SettingsError::at("threads", format_args!("must be at least 1"))) } else { Ok(()) }
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let threads = self.threads.saturating_mul(2);
        vec![CandidateChange::new("threads", threads, format!("a limit of {threads} threads"))]
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("route")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "peers", kind: Kind::Level("servers"), better: Better::Lower },
            Reading { name: "out_of_threads", kind: Kind::Level("servers"), better: Better::Lower },
        ]
    }

    fn build(&self, BuildContext { users, seed, .. }: BuildContext) -> Box<dyn ComponentModel> {
        let users = users.into_iter().collect();
        let (servers, healthy, failing) = Default::default();
        Box::new(Fleet { settings: self.clone(), users, servers, healthy, failing, rng: seed.stream("gossip") })
    }
}

#[derive(Clone)]
struct Fleet {
    settings: Mesh,
    users: BTreeSet<ServiceId>,
    servers: BTreeMap<ReplicaId, Server>,
    /// The replicas that are `Healthy`. `failing` counts the replicas that are `OutOfThreads`.
    healthy: BTreeSet<ReplicaId>,
    failing: u64,
    rng: Rng,
}

#[derive(Clone, Copy)]
enum Server {
    Healthy,
    /// The fleet has more peers than this replica has threads for, but the replica has not yet learnt that through
    /// gossip.
    Unaware(EventHandle),
    OutOfThreads,
}

impl Fleet {
    fn peers(&self) -> u64 {
        self.servers.len().saturating_sub(1) as u64
    }

    fn is_too_large(&self) -> bool {
        self.peers() > u64::from(self.settings.threads)
    }

    /// Sets the state of a replica, or removes it. Returns its previous state.
    fn set(&mut self, replica: ReplicaId, state: Option<Server>) -> Option<Server> {
        let previous = self.servers.remove(&replica);
        self.servers.extend(state.map(|state| (replica, state)));
        self.healthy.remove(&replica);
        self.healthy.extend(matches!(state, Some(Server::Healthy)).then_some(replica));
        let fails = |state| u64::from(matches!(state, Some(Server::OutOfThreads)));
        self.failing = self.failing + fails(state) - fails(previous);
        previous
    }

    fn join(&mut self, env: &mut Env<'_, '_>, new: ReplicaId) {
        self.set(new, Some(Server::Healthy));
        if !self.is_too_large() {
            return;
        }
        self.set(new, Some(Server::OutOfThreads));
        for replica in std::mem::take(&mut self.healthy) {
            let delay = self.settings.gossip.scale(self.rng.unit());
            self.set(replica, Some(Server::Unaware(env.after(delay, replica.number().into()))));
        }
    }

    fn emit_gauges(&self, env: &mut Env<'_, '_>) {
        env.emit(PEERS, self.peers());
        env.emit(OUT_OF_THREADS, self.failing);
    }
}

impl ComponentModel for Fleet {
    fn enter(&mut self, _: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        match self.servers.get(&user.replica) {
            Some(Server::OutOfThreads) => Admission::Fail(Outcome::Error),
            _ => Admission::PassOver,
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        if !matches!(event, ProcessEvent::Listens | ProcessEvent::Ended)
            || !self.users.contains(&env.upstream(replica).0)
        {
            return;
        }
        if let Some(Server::Unaware(timer)) = self.set(replica, None) {
            env.cancel(timer);
        }
        if event == ProcessEvent::Listens {
            self.join(env, replica);
        }
        self.emit_gauges(env);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let server = if self.is_too_large() { Server::OutOfThreads } else { Server::Healthy };
        self.set(ReplicaId(number as u32), Some(server));
        self.emit_gauges(env);
    }
}
