//! How the clients of a shard learn of a new leader.
//!
//! A client is one calling pod, or a whole workload. It has one connection to the leader. Pools and declared
//! connections choose their replica themselves.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ReplicaId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

/// How clients learn of a new leader. A client is one calling pod, or a whole workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Clients {
    /// They switch at the failover, as behind a proxy or with a subscription to Sentinel's `+switch-master`.
    #[default]
    Notified,
    /// Each keeps its connection until a call on it fails or times out, or the server closes it.
    StayUntilError,
}

/// The sender of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    Workload(WorkloadId, RegionId),
    Replica(ReplicaId),
}

/// The connection of each client that has one.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(BTreeMap<Client, Connection>);

#[derive(Clone, Copy, Debug)]
struct Connection {
    to: ReplicaId,
    flow: Flow,
}

/// A connection delivers its calls in order. After a partition, all wait for TCP to retransmit the first one.
#[derive(Clone, Copy, Debug)]
enum Flow {
    BlockedSince(Time),
    OpenFrom(Time),
}

impl Connections {
    pub(crate) fn of(&self, client: Client) -> Option<ReplicaId> {
        self.0.get(&client).map(|connection| connection.to)
    }

    pub(crate) fn open(&mut self, client: Client, to: ReplicaId) {
        self.0.insert(client, Connection { to, flow: Flow::OpenFrom(Time::ZERO) });
    }

    pub(crate) fn close(&mut self, client: Client) {
        self.0.remove(&client);
    }

    /// Closes the connections to a server, for the clients that `notice` it. A client that waits to retransmit does
    /// not.
    pub(crate) fn close_to(&mut self, now: Time, server: ReplicaId, notice: impl Fn(Client) -> bool) {
        self.0.retain(|client, connection| {
            let is_open = matches!(connection.flow, Flow::OpenFrom(time) if time <= now);
            connection.to != server || !is_open || !notice(*client)
        });
    }

    /// Records that a call cannot get through.
    pub(crate) fn block(&mut self, now: Time, client: Client) {
        if let Some(connection) = self.0.get_mut(&client)
            && let Flow::OpenFrom(_) = connection.flow
        {
            connection.flow = Flow::BlockedSince(now);
        }
    }

    /// Asks for each blocked connection when it `resumes`, given the time at which its first call was sent.
    pub(crate) fn unblock(&mut self, resumes: impl Fn(Client, ReplicaId, Time) -> Option<Time>) {
        for (client, connection) in &mut self.0 {
            if let Flow::BlockedSince(since) = connection.flow
                && let Some(time) = resumes(*client, connection.to, since)
            {
                connection.flow = Flow::OpenFrom(time);
            }
        }
    }

    /// The time before which no call of `client` reaches `server`.
    pub(crate) fn delivers_from(&self, client: Client, server: ReplicaId) -> Time {
        match self.0.get(&client) {
            Some(&Connection { to, flow: Flow::OpenFrom(time) }) if to == server => time,
            _ => Time::ZERO,
        }
    }
}

/// Whether a client gives up its connection after this outcome, even if the server is still a primary.
pub(crate) fn breaks_connection(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Timeout | Outcome::Lost | Outcome::Reset | Outcome::Refused | Outcome::NoBackend)
}
