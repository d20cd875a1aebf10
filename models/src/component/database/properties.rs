//! What validation and analysis know about a database.

use super::Database;
use super::failover::Failover;
use super::replication::{Leader, Reads, Replication};
use super::shards::Sharding;
use crate::component::properties::{HostedData, Primary, Properties};

pub(super) fn of(database: &Database) -> Properties {
    let data = HostedData {
        records: database.records,
        record_size: database.record_size,
        modulo_shards: if let Sharding::Modulo(modulo) = &database.sharding { Some(modulo.shards) } else { None },
        primary: if let Replication::Leader(leader) = &database.replication { Some(primary(leader)) } else { None },
        has_timestamps: matches!(database.replication, Replication::Quorum(_)),
    };
    Properties { data: Some(data), rejects_after: None, ..Properties::default() }
}

fn primary(leader: &Leader) -> Primary {
    let heartbeat_timeout = match &leader.failover {
        Failover::Raft(raft) => Some(raft.0.election_timeout.0),
        Failover::RedisCluster(cluster) => Some(cluster.node_timeout),
        Failover::Manual(_) | Failover::After(_) | Failover::Lease(_) => None,
    };
    Primary { serves_all_reads: leader.reads == Reads::Leader, heartbeat_timeout }
}
