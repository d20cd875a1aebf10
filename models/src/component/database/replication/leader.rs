//! The settings of single-leader replication: one replica accepts all writes, and the followers replay its log.
//!
//! The cost of a failover depends on what a write waits for, how the next leader is chosen, how soon the former one is
//! fenced, and where clients send their calls.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, RequestRng, SettingsError, SimDuration, metric};

use super::single_leader::SingleLeader;
use super::{Replicate, Settings};
use crate::component::database::failover::After;
use crate::component::database::failover::clients::Clients;
use crate::component::database::failover::fencing::Fencing;
use crate::component::database::failover::kinds::Failover;
use crate::component::database::failover::preset::Preset;
use crate::component::database::log_replication::{Commit, Synchronous};
use crate::component::database::persistence::Persistence;
use crate::component::database::restore::{OF_BACKUPS, with_backup_metrics};
use crate::component::database::{COMMON, OF_ROWS};
use crate::component::{Kind, Reading};

/// Single-leader (primary and standby) replication: one replica accepts all writes.
///
/// Limitations: there are no cascading or delayed replicas, and a former leader rewinds its log instantly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Leader {
    /// Followers that a write waits for, such as `Any(1)` or `First(1)`. Default: `Nobody` (asynchronous replication).
    /// Upstream: PostgreSQL `synchronous_standby_names`.
    pub synchronous: Synchronous,
    /// Commit level: how far a write must get before it is acknowledged. Default: `Received`.
    /// Upstream: PostgreSQL `synchronous_commit`.
    pub commit: Commit,
    /// How long a write waits for synchronous followers. After that, the leader replicates asynchronously until they
    /// catch up, as MySQL does after 10s. Default: no timeout. Upstream: MySQL `rpl_semi_sync_source_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patience: Option<SimDuration>,
    /// CPU time that a follower takes to apply one write. It applies them in one thread, which competes with its
    /// requests. Default: 50us.
    pub apply: SimDuration,
    /// Replicas that serve reads. Default: `Leader`.
    pub reads: Reads,
    /// Failover strategy, used when the leader fails. Default: `After("30s")`.
    pub failover: Failover,
    /// With `Lease` failover, the largest lag at which a follower is promoted. Each write counts as `record_size`. The
    /// lag is measured against the leader's position at its last renewal of the lock, so later writes can be lost too.
    /// If all followers lag by more, the shard waits for its leader to return. Default: 1MiB.
    /// Upstream: Patroni 4.1 `maximum_lag_on_failover`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maximum_lag_on_failover: Option<Bytes>,
    /// The data that a replica still has after a restart. If a leader restarts before a failover, its followers discard
    /// the writes that it has lost. Default: `Snapshots()` with `Sentinel` or `RedisCluster` failover, as in Redis 7.0,
    /// and otherwise `AppendOnly`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence: Option<Persistence>,
    /// When a former leader that still runs stops accepting writes. Default: `After("10s")` with `Sentinel` failover,
    /// `After("0s")` with `RedisCluster`, `After("200ms")` with `Lease`, and otherwise `Immediate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fencing: Option<Fencing>,
    /// How clients learn of a new leader. Default: `StayUntilError` with `Sentinel`, `RedisCluster` or `Lease`
    /// failover, and otherwise `Notified`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<Clients>,
    /// Whether a leader that is stopped gracefully first hands over to a follower, as a `preStop` hook or an operator
    /// can. Default: true with `Raft` failover. A `Lease` is always released.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hand_over: Option<bool>,
    /// The leader refuses writes while it has fewer connected followers. Default: no minimum.
    /// Upstream: Redis `min-replicas-to-write`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_replicas_to_write: Option<u16>,
    /// How long a silent follower still counts towards `min_replicas_to_write`. Default: 10s.
    /// Upstream: Redis `min-replicas-max-lag`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_replicas_max_lag: Option<SimDuration>,
    /// The most writes that the leader holds for a follower that copies the shard. Each counts as `record_size`. At
    /// this size, the copy starts again. 0B sets no limit. Default: 256MiB with `Sentinel` or `RedisCluster` failover,
    /// and otherwise no limit. Upstream: the hard limit of Redis 7.4 `client-output-buffer-limit replica`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_buffer: Option<Bytes>,
    /// Like `replica_buffer`, but the copy starts again only after a minute at this size. Default: 64MiB with
    /// `Sentinel` or `RedisCluster` failover, and otherwise no limit. Upstream: the soft limit of the same setting.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replica_buffer_soft: Option<Bytes>,
}

/// The defaults of Redis for `replica_buffer` and `replica_buffer_soft`.
const REDIS_BUFFER: Bytes = Bytes::new(256 << 20);
const REDIS_BUFFER_SOFT: Bytes = Bytes::new(64 << 20);

impl Leader {
    /// Returns the persistence in effect, whose default depends on the failover strategy.
    pub fn effective_persistence(&self) -> Persistence {
        match (&self.persistence, &self.failover) {
            (Some(persistence), _) => persistence.clone(),
            (None, Failover::RedisCluster(_) | Failover::Sentinel(_)) => Persistence::of_redis(),
            (None, _) => Persistence::AppendOnly,
        }
    }

    /// Returns `replica_buffer` and `replica_buffer_soft` in bytes, where they set a limit.
    pub(crate) fn buffer_limits(&self) -> [Option<u64>; 2] {
        let is_redis = matches!(self.failover, Failover::RedisCluster(_) | Failover::Sentinel(_));
        [(self.replica_buffer, REDIS_BUFFER), (self.replica_buffer_soft, REDIS_BUFFER_SOFT)].map(|(stated, default)| {
            stated.or(is_redis.then_some(default)).map(Bytes::count).filter(|bytes| *bytes > 0)
        })
    }

    /// Returns the parts of the failover strategy, with those that these settings replace.
    pub(crate) fn preset(&self) -> Preset {
        let preset = self.failover.preset();
        Preset {
            fencing: self.fencing.unwrap_or(preset.fencing),
            clients: self.clients.unwrap_or(preset.clients),
            ..preset
        }
    }
}

impl Default for Leader {
    fn default() -> Leader {
        Leader {
            synchronous: Synchronous::default(),
            commit: Commit::default(),
            patience: None,
            apply: SimDuration::from_micros(50),
            reads: Reads::default(),
            failover: Failover::After(After(SimDuration::from_secs(30))),
            maximum_lag_on_failover: None,
            persistence: None,
            fencing: None,
            clients: None,
            hand_over: None,
            min_replicas_to_write: None,
            min_replicas_max_lag: None,
            replica_buffer: None,
            replica_buffer_soft: None,
        }
    }
}

/// Read routing: the replicas of a shard that serve reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Reads {
    /// Only the leader, so reads see every acknowledged write.
    #[default]
    Leader,
    /// Any replica, regardless of its replication lag. The service's load balancer chooses.
    Any,
    /// Any replica whose replication lag is at most this duration.
    Within(SimDuration),
}

pub(super) const LAG: u8 = (COMMON.len() + OF_ROWS.len()) as u8;
pub(super) const LOST: u8 = LAG + 1;
pub(super) const FAILOVERS: u8 = LAG + 2;
pub(super) const TWO_PRIMARIES: u8 = LAG + 3;

const READINGS: [Reading; COMMON.len() + OF_ROWS.len() + 4 + OF_BACKUPS.len()] = {
    let [stale, destroyed] = COMMON;
    let [waited, aborted, in_doubt] = OF_ROWS;
    with_backup_metrics([
        stale,
        destroyed,
        waited,
        aborted,
        in_doubt,
        // The replication lag of the replica that served a read.
        Reading { name: "lag", kind: Kind::Span, better: Better::Lower },
        // Acknowledged writes that were lost when a leader failed.
        Reading { name: metric::LOST, kind: Kind::Loss("writes"), better: Better::Lower },
        Reading { name: metric::FAILOVERS, kind: Kind::Count("failovers"), better: Better::Lower },
        // The time from a failover until the former leader stopped accepting writes.
        Reading { name: metric::TWO_PRIMARIES, kind: Kind::Span, better: Better::Lower },
    ])
};

impl Settings for Leader {
    fn validate(&self) -> Result<(), SettingsError> {
        let waits = self.synchronous != Synchronous::Nobody;
        refuse!(
            waits && self.synchronous.count(2) == 0,
            "synchronous",
            "must wait for at least 1 follower; use `Nobody` for asynchronous replication"
        );
        refuse!(!waits && self.commit == Commit::Applied, "commit", "`Applied` requires `synchronous` followers");
        refuse!(!waits && self.patience.is_some(), "patience", "requires `synchronous` followers");
        refuse!(
            self.maximum_lag_on_failover.is_some() && self.failover.elected_by().is_none(),
            "maximum_lag_on_failover",
            "requires `Lease` failover"
        );
        refuse!(
            self.hand_over.is_some() && self.failover.elected_by().is_some(),
            "hand_over",
            "has no effect, because a leader that is stopped gracefully always releases its `Lease`"
        );
        refuse!(
            self.min_replicas_max_lag.is_some() && self.min_replicas_to_write.is_none(),
            "min_replicas_max_lag",
            "requires `min_replicas_to_write`"
        );
        self.persistence.iter().try_for_each(Persistence::validate).map_err(|error| error.within("persistence"))?;
        self.failover.validate().map_err(|error| error.within("failover"))
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::new();
        if self.reads == Reads::Leader {
            candidates.push(CandidateChange::new("reads", "Any", "reads from all replicas"));
        } else {
            let apply = format!("\"{}\"", self.apply / 2);
            candidates.push(CandidateChange::new("apply", apply, "followers that apply writes twice as fast"));
            candidates.push(CandidateChange::new("reads", "Leader", "reads from the leader only"));
        }
        if let Failover::After(After(wait)) = self.failover {
            for soon in [wait / 3, wait / 10] {
                let value = format!("After(\"{soon}\")");
                candidates.push(CandidateChange::new("failover", value, format!("failover after {soon}")));
            }
        }
        if let Failover::Sentinel(sentinel) = self.failover {
            let soon = sentinel.down_after / 3;
            let about = format!("Sentinels that take the leader for down after {soon}");
            candidates.push(CandidateChange::new("failover.down_after", format!("\"{soon}\""), about));
        }
        if self.preset().fencing != Fencing::Immediate && self.min_replicas_to_write.is_none() {
            candidates.push(CandidateChange::new("min_replicas_to_write", 1, "no writes without a follower"));
        }
        if self.preset().clients == Clients::StayUntilError {
            candidates.push(CandidateChange::new("clients", "Notified", "clients that are told of a failover"));
        }
        if self.synchronous == Synchronous::Nobody {
            candidates.push(CandidateChange::new("synchronous", "Any(1)", "synchronous replication to one follower"));
        }
        if self.effective_persistence() != Persistence::AppendOnly {
            candidates.push(CandidateChange::new("persistence", "AppendOnly", "an append-only file"));
        }
        candidates
    }

    fn readings(&self) -> &'static [Reading] {
        &READINGS
    }

    fn elected_by(&self) -> Option<&str> {
        self.failover.elected_by()
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn copies_min(&self) -> (u32, bool) {
        let followers = self.synchronous.count(2) as u32;
        (followers.max(self.min_replicas_to_write.unwrap_or(0).into()) + 1, false)
    }

    fn shards_min(&self) -> u16 {
        self.failover.shards_min()
    }

    fn build(&self, rng: RequestRng) -> Box<dyn Replicate> {
        Box::new(SingleLeader::new(self, rng))
    }
}
