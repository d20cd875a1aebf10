//! A full mesh: each server keeps a thread for every other, so a fleet that grows runs out of threads on all its servers.
//!
//! A server counts its peers when it starts, and hears of later ones by gossip. With more peers than threads it can no longer
//! keep its map of the fleet, and fails whoever needs that until its program starts again: a fleet that shrinks mends nobody.
//! So it was with the front end of Amazon Kinesis on 25 November 2020. Left out: what the messages cost, and lost ones.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, EventHandle, Rng, SettingsError, SimDuration, forward_check};

use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, Kind, ProcessEvent, Reading, Settings, Use};
use crate::ids::{ReplicaId, ServiceId};
use crate::outcome::Outcome;

/// The servers that use it keep a thread for each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Mesh {
    /// How many threads a server can have for its peers. With more peers it fails every use, until it is started again.
    pub threads: u32,
    /// Within how long a server hears of a new one. Default at once.
    #[serde(default)]
    pub gossip: SimDuration,
}

const PEERS: u8 = 0;
const OUT_OF_THREADS: u8 = 1;

impl Settings for Mesh {
    fn validate(&self) -> Result<(), SettingsError> {
        if self.threads == 0 {
            Err(SettingsError::at("threads", format_args!("no server could have a peer")))
        } else {
            Ok(())
        }
    }

    forward_check!();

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
        Box::new(Fleet { settings: self.clone(), users, servers: BTreeMap::new(), rng: seed.stream("gossip") })
    }
}

#[derive(Clone)]
struct Fleet {
    settings: Mesh,
    users: Vec<ServiceId>,
    servers: BTreeMap<ReplicaId, Server>,
    rng: Rng,
}

#[derive(Clone, Copy)]
enum Server {
    Well,
    /// The news that there are too many is on its way.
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

    fn join(&mut self, env: &mut Env<'_, '_>, new: ReplicaId) {
        self.servers.insert(new, Server::Well);
        if !self.is_too_large() {
            return;
        }
        self.servers.insert(new, Server::OutOfThreads);
        for (replica, server) in self.servers.iter_mut().filter(|(_, server)| matches!(server, Server::Well)) {
            let delay = self.settings.gossip.scale(self.rng.unit());
            *server = Server::Unaware(env.after(delay, replica.number().into()));
        }
    }

    fn tell(&self, env: &mut Env<'_, '_>) {
        let failing = self.servers.values().filter(|server| matches!(server, Server::OutOfThreads));
        env.emit(PEERS, self.peers());
        env.emit(OUT_OF_THREADS, failing.count() as u64);
    }
}

impl ComponentModel for Fleet {
    fn enter(&mut self, _: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        match self.servers.get(&user.replica) {
            Some(Server::OutOfThreads) => Admission::Fail(Outcome::Error),
            _ => Admission::PassOver,
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if !matches!(program, ProcessEvent::Listens | ProcessEvent::Ended)
            || !self.users.contains(&env.upstream(replica).0)
        {
            return;
        }
        if let Some(Server::Unaware(news)) = self.servers.remove(&replica) {
            env.cancel(news);
        }
        if program == ProcessEvent::Listens {
            self.join(env, replica);
        }
        self.tell(env);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let server = if self.is_too_large() { Server::OutOfThreads } else { Server::Well };
        self.servers.insert(ReplicaId(number as u32), server);
        self.tell(env);
    }
}
