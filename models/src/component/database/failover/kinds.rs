//! The list of failover strategies that a scenario can name.

use sim_core::strategies;

use super::sentinel::Sentinel;
use super::{After, Lease, Manual, Raft, RedisCluster, Settings};

strategies! {
    /// Failover strategy: how a shard gets a new leader when its leader fails. Each also sets the defaults of the
    /// `fencing`, `clients` and `hand_over` of `Leader`.
    ///
    /// Limitations: `Lease` omits Patroni's `synchronous_mode`, failsafe mode, failover priorities and timeline checks.
    /// No operator action promotes a replica that exceeds `maximum_lag_on_failover`.
    pub enum Failover: Settings {
        /// No automatic failover: the shard waits for its leader to return, or for a `Switchover`.
        Manual(Manual),
        /// Promotes the most up-to-date follower after a fixed delay, and fences the former leader at once.
        After(After),
        /// Promotes the most up-to-date follower when the leader's lock in a `Store` expires, like Patroni 4.1.
        Lease(Lease),
        /// Raft election among the replicas after the election timeout, as in etcd, CockroachDB and TiKV.
        Raft(Raft),
        /// Redis Cluster 7.0 failover: the masters agree that the leader has failed, then vote for a replica.
        RedisCluster(RedisCluster),
        /// Redis Sentinel 7.4: the Sentinels agree that the leader has failed, then promote a replica.
        Sentinel(Sentinel),
    }
}
