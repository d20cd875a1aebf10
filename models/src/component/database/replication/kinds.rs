//! The list of replication strategies that a scenario can name.

use sim_core::strategies;

use super::leader::Leader;
use super::{Quorum, Settings};

strategies! {
    /// Replication strategy: how the replicas of a shard are kept in sync.
    pub enum Replication: Settings {
        /// Single leader: one replica accepts writes and the others follow it, as in PostgreSQL, MySQL and Redis.
        Leader(Leader),
        /// Leaderless: any replica accepts reads and writes and waits for a quorum, as in Cassandra and Dynamo.
        Quorum(Quorum),
    }
}
