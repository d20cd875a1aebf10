//! The released forms of a database's settings.

use gameday_algorithms::{delegate_to_internal, released_default, released_family, released_struct};
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, RequestRng, SettingsError, SimDuration};

use crate::component::database::log_replication::{Commit, Synchronous};
use crate::component::database::replication::{self, Quorum, Reads, Replicate};
use crate::component::database::shards::Sharding;
use crate::component::database::{Backup, Persistence, failover};
use crate::component::{BuildContext, ComponentModel, Division, HarmSignal, Reading, Settings, Use};
use crate::spec;

released_struct! {
    /// A sharded, replicated database whose data is hosted by the replicas of a service.
    Database => spec::Database {
        sharding: Sharding,
        records: u64,
        record_size: Bytes,
        volumes: bool,
        copy_rate: Bytes,
        iops: Option<u32>,
        backup: Option<Backup>,
    }
    converted { replication: Replication, }
}

released_family! {
    /// Replication strategy: how the replicas of a shard are kept in sync.
    Replication: replication::Settings => spec::Replication {
        Leader(Leader) as converted,
        Quorum(Quorum),
    }
}

released_struct! {
    /// Single-leader (primary and standby) replication: one replica accepts all writes.
    Leader => spec::Leader {
        synchronous: Synchronous,
        commit: Commit,
        patience: Option<SimDuration>,
        apply: SimDuration,
        reads: Reads,
        maximum_lag_on_failover: Option<Bytes>,
        persistence: Option<Persistence>,
    }
    converted { failover: Failover, }
    added { ..Default::default() }
}

released_family! {
    /// Failover strategy: how a shard gets a new leader when its leader fails.
    Failover: failover::Settings => spec::Failover {
        Manual(failover::Manual),
        After(failover::After),
        Lease(failover::Lease),
        Raft(failover::Raft),
        RedisCluster(failover::RedisCluster),
    }
}

released_default!(Database, Leader);

impl Settings for Database {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn uses(&self) -> &'static [Use];
        fn only_reads(&self, operation: usize) -> bool;
        fn readings(&self) -> &'static [Reading];
        fn harms(&self) -> Vec<HarmSignal>;
        fn properties(&self) -> spec::ComponentProperties;
        fn has_contents(&self) -> bool;
        fn is_backed_up(&self) -> bool;
        fn readings_of_shards(&self) -> &'static [Reading];
        fn build(&self, context: BuildContext) -> Box<dyn ComponentModel>;
    }

    fn divides(&self, regions: u16) -> Option<Division<'_>> {
        Some(spec::Database::division(&self.sharding, &*self.replication, regions))
    }
}

impl Leader {
    delegate_to_internal! {
        /// Returns the persistence in effect, whose default depends on the failover strategy.
        pub fn effective_persistence(&self) -> Persistence;
    }
}

impl replication::Settings for Leader {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn readings(&self) -> &'static [Reading];
        fn has_transactions(&self) -> bool;
        fn copies_min(&self) -> (u32, bool);
        fn shards_min(&self) -> u16;
        fn build(&self, rng: RequestRng) -> Box<dyn Replicate>;
    }

    fn elected_by(&self) -> Option<&str> {
        self.failover.elected_by()
    }
}
