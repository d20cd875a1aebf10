//! The settings of a database.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, SettingsError, metric};

use super::replication::kinds::Replication;
use super::replication::leader::Leader;
use super::restore::OF_BACKUPS;
use super::shards::Sharding;
use super::{Backup, COMMIT, Data, FRESH_READ, OF_SHARDS, Persistence, READ, WRITE, properties, replication};
use crate::component::properties::Properties;
use crate::component::{BuildContext, ComponentModel, Division, HarmSignal, Reading, Settings, Use};

/// A sharded, replicated database whose data is hosted by the replicas of a service.
///
/// Limitations: stored values are not modelled, only which replicas have each write. Transactions have no isolation
/// levels and no `SELECT FOR UPDATE`. A
/// shard that loses all its disks continues empty if it has no backup. With a backup, it
/// fails requests until a `Restore`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Database {
    /// Sharding strategy: how keys are divided among shards, each with its own replicas. Default: `Whole` (no
    /// sharding).
    pub sharding: Sharding,
    /// Number of records at the start of the run, with keys from 1 to this number. Default: 1000000.
    pub records: u64,
    /// Size of one record. Default: 1KiB.
    pub record_size: Bytes,
    /// Replication strategy within each shard. Default: `Leader()`.
    pub replication: Replication,
    /// Whether a replacement replica inherits its predecessor's disk, as with persistent volumes. Otherwise it starts
    /// empty and copies the shard. Default: true.
    pub volumes: bool,
    /// Bytes of a shard copied per second: when a replica needs a whole copy, when ranges move, and in backups and
    /// restores. A replica's copy is slower while the CPU, disk or network at either end is. Default: 50MiB.
    pub copy_rate: Bytes,
    /// Disk throughput of each replica, in reads and writes per second (IOPS). Default: unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub iops: Option<u32>,
    /// Backup settings. Unlike replication, backups protect against mistakes such as a dropped table. Default: no
    /// backups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Backup>,
}

impl Default for Database {
    fn default() -> Database {
        let replication = Replication::Leader(Leader::default());
        Database {
            sharding: Sharding::default(),
            records: 1_000_000,
            record_size: Bytes::new(1 << 10),
            replication,
            volumes: true,
            copy_rate: Bytes::new(50 << 20),
            iops: None,
            backup: None,
        }
    }
}

/// The maximum value of the `records` setting, far beyond the size of any real database.
const RECORDS_MAX: u64 = 1 << 50;

impl Database {
    pub(crate) fn division<'a>(
        sharding: &Sharding,
        replication: &'a dyn replication::Settings,
        regions: u16,
    ) -> Division<'a> {
        Division {
            shards: sharding.shards(regions),
            by_region: matches!(sharding, Sharding::ByRegion(_)),
            copies_min: replication.copies_min().0,
            each_region: replication.copies_min().1,
            shards_min: replication.shards_min(),
            elected_by: replication.elected_by(),
        }
    }
}

impl Settings for Database {
    fn validate(&self) -> Result<(), SettingsError> {
        self.sharding.validate().map_err(|error| error.within("sharding"))?;
        refuse!(self.records == 0, "records", "must be at least 1");
        refuse!(self.records > RECORDS_MAX, "records", "must be at most {RECORDS_MAX}, got {}", self.records);
        refuse!(self.copy_rate.count() == 0, "copy_rate", "must be at least 1B");
        refuse!(self.iops == Some(0), "iops", "must be at least 1; omit it for no limit");
        self.backup.iter().try_for_each(Backup::validate).map_err(|error| error.within("backup"))?;
        refuse!(
            self.backup.is_some()
                && matches!(&self.replication, Replication::Leader(leader) if leader.persistence == Some(Persistence::Off)),
            "backup",
            "requires data on disk, but `replication.persistence` is `Off`; use `Snapshots()`"
        );
        self.replication.validate().map_err(|error| error.within("replication"))
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let faster = self.iops.map(|iops| iops.saturating_mul(2));
        let disks = faster.map(|iops| CandidateChange::new("iops", iops, format!("disks with {iops} IOPS")));
        let mut candidates = Vec::from_iter(disks);
        if !self.volumes {
            candidates.push(CandidateChange::new("volumes", true, "persistent volumes"));
        }
        if !self.volumes || self.backup.is_some() || matches!(self.sharding, Sharding::Ranges(_)) {
            let rate = Bytes::new(self.copy_rate.count().saturating_mul(8));
            candidates.push(CandidateChange::new(
                "copy_rate",
                format!("\"{rate}\""),
                format!("a copy rate of {rate}/s"),
            ));
        }
        if matches!(&self.sharding, Sharding::Ranges(ranges) if !ranges.hashed) {
            candidates.push(CandidateChange::new("sharding.hashed", true, "hashed shard keys"));
        }
        candidates
            .extend(self.backup.iter().flat_map(Backup::candidate_changes).map(|candidate| candidate.below("backup")));
        // If `replication` has its default value, suggest replacing it as a whole. The scenario file may have omitted
        // `replication`, and the fields of an omitted setting cannot be overridden individually.
        let is_default = self.replication == Database::default().replication;
        candidates.extend(self.replication.levers().into_iter().map(|candidate| match is_default {
            true => CandidateChange::new(
                "replication",
                format!("Leader({}: {})", candidate.path, candidate.value),
                candidate.about,
            ),
            false => candidate.below("replication"),
        }));
        candidates
    }

    fn uses(&self) -> &'static [Use] {
        const ALL: [Use; 5] = [
            Use::step("read"),
            Use::step("write"),
            Use::around("transaction").ending_with(COMMIT),
            Use::step("commit"),
            Use::step("fresh_read"),
        ];
        const WITHOUT_TRANSACTIONS: [Use; 3] = [ALL[READ as usize], ALL[WRITE as usize], ALL[FRESH_READ as usize]];
        if self.replication.has_transactions() { &ALL } else { &WITHOUT_TRANSACTIONS }
    }

    fn only_reads(&self, operation: usize) -> bool {
        operation == usize::from(READ) || operation == self.uses().len() - 1
    }

    fn readings(&self) -> &'static [Reading] {
        let all = self.replication.readings();
        if self.backup.is_some() { all } else { &all[..all.len() - OF_BACKUPS.len()] }
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![
            HarmSignal::every(Harm::LostWrites, &[metric::LOST, metric::DESTROYED]),
            HarmSignal::rate(Harm::StaleReads, &[metric::STALE], &["reads"]),
        ]
    }

    fn properties(&self) -> Properties {
        properties::of(self)
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn is_backed_up(&self) -> bool {
        self.backup.is_some()
    }

    fn readings_of_shards(&self) -> &'static [Reading] {
        &OF_SHARDS
    }

    fn divides(&self, regions: u16) -> Option<Division<'_>> {
        Some(Database::division(&self.sharding, &*self.replication, regions))
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        Box::new(Data::new(self, context))
    }
}
