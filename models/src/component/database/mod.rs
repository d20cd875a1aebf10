//! The database component: sharded, replicated data hosted by the replicas of a service.
//!
//! ```text
//! call ──▶ the key's shard ──▶ an eligible replica ──▶ endpoint: Work, Use(of: "rows", to: "write") ──▶ acknowledged
//!               │                    │                                        │
//!             shards/           replication/                      rows.rs: row locks
//! ```
//!
//! The data lives on the replicas of the service whose endpoints use the component. It depends on their CPUs,
//! connections, nodes and zones, and is affected by every fault that affects them. The model tracks which replicas have
//! each write. Stale reads, writes lost in a failover and conflicts between regions all follow from that.
//!
//! Not modelled: the stored values.

pub mod backup;
pub mod failover;
pub mod leaderless;
pub mod log_replication;
mod members;
pub mod merge;
pub mod migrations;
mod persistence;
mod properties;
pub mod replication;
mod restore;
pub mod rows;
pub mod shards;
mod table_lock;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{EndpointId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Bytes, Draw, RequestRng, SettingsError, SimDuration, Time, forward_check, metric};

pub use self::backup::Backup;
use self::backup::Backups;
use self::members::{Member, Members};
pub use self::migrations::Migration;
use self::migrations::SchemaVersions;
pub use self::persistence::Persistence;
use self::replication::{Leader, Replicate, Replication, Serving, Write};
use self::restore::{Archive, OF_BACKUPS, Step};
use self::rows::{Lock, Owner, Rows, TransactionId};
use self::shards::{Move, Sharding, Shards};
use self::table_lock::{LockRequest, TableLock};
use super::timer::Timer;
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, DataOwner, Division, EligibleReplicas, Env, HarmSignal,
    Kind, ProcessEvent, Reading, RoutingQuery, Settings, SideEffect, Use,
};
use crate::requests::attribution::ReplicationLag;

/// Looking at this many shards is one step of [work](sim_core::work).
const SHARDS_PER_WORK: u64 = 8;

/// The index of one replica (one copy of the data) within its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CopyId(pub u16);

impl CopyId {
    fn from_index(index: usize) -> CopyId {
        CopyId(index as u16)
    }

    fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// A sharded, replicated database whose data is hosted by the replicas of a service.
///
/// Limitations: stored values are not modelled, only which replicas have each write. Transactions have no isolation
/// levels and no `SELECT FOR UPDATE`. Of the network faults, only `Partition` affects replication, and `gameday check`
/// warns about the others. A shard that loses all its disks continues empty if it has no backup. With a backup, it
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
    /// Bytes of a shard copied per second: in the initial sync of an empty replica, when ranges move, and in backups
    /// and restores. Default: 50MiB.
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

const READ: u8 = 0;
const WRITE: u8 = 1;
const TRANSACTION: u8 = 2;
const COMMIT: u8 = 3;

const STALE: u8 = 0;
const DESTROYED: u8 = 1;
const WAITED: u8 = 2;
const ABORTED: u8 = 3;
const IN_DOUBT: u8 = 4;

/// The metrics that every database reports.
pub(super) const COMMON: [Reading; 2] = [
    // Reads that missed an acknowledged write.
    Reading { name: metric::STALE, kind: Kind::Count("reads"), better: Better::Lower },
    // Records that are permanently lost and in no backup, because their table was dropped or their shard lost its last
    // disk.
    Reading { name: metric::DESTROYED, kind: Kind::Loss("records"), better: Better::Lower },
];

/// The additional metrics of a database with row locks. They are listed after those in `COMMON`.
pub(super) const OF_ROWS: [Reading; 3] = [
    // The time spent waiting for a row lock.
    Reading { name: "waited", kind: Kind::Span, better: Better::Lower },
    Reading { name: "aborted", kind: Kind::Count("transactions"), better: Better::Lower },
    // Prepared transactions whose coordinator has failed. Their rows stay locked.
    Reading { name: "in_doubt", kind: Kind::Level("transactions"), better: Better::Lower },
];

/// The metrics that are reported per shard.
const OF_SHARDS: [Reading; 4] = [
    Reading { name: "reads", kind: Kind::Count("reads"), better: Better::Neither },
    Reading { name: "writes", kind: Kind::Count("writes"), better: Better::Neither },
    Reading { name: "records", kind: Kind::Level("records"), better: Better::Neither },
    // Replicas that are running and have completed their initial sync.
    Reading { name: "copies", kind: Kind::Level("copies"), better: Better::Higher },
];
const READS: u8 = 0;
const WRITES: u8 = 1;
const RECORDS: u8 = 2;
const COPIES: u8 = 3;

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

    forward_check!();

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
        const ALL: [Use; 4] = [
            Use::step("read"),
            Use::step("write"),
            Use::around("transaction").ending_with(COMMIT),
            Use::step("commit"),
        ];
        if self.replication.has_transactions() { &ALL } else { &ALL[..usize::from(TRANSACTION)] }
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
        Some(Division {
            shards: self.sharding.shards(regions),
            by_region: matches!(self.sharding, Sharding::ByRegion(_)),
            copies_min: self.replication.copies_min().0,
            each_region: self.replication.copies_min().1,
            shards_min: self.replication.shards_min(),
            elected_by: self.replication.elected_by(),
        })
    }

    fn properties(&self) -> super::Properties {
        properties::of(self)
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        let DataOwner { service, writes, regions } = context.kept_by.expect("a service hosts the database");
        let rng = RequestRng::new(context.seed.stream("shards").next_u64());
        let shard = |number| Shard {
            members: Members::default(),
            replication: self.replication.build(rng.branch(u64::from(number))),
            timer: Timer::default(),
            written_since_loss: None,
            is_lost: false,
            is_dropped: false,
        };
        let count = self.sharding.shards(regions.len() as u16);
        let data = shards::Data {
            records: self.records,
            record_size: self.record_size,
            regions: regions.len() as u16,
            draws: rng.branch(u64::MAX),
        };
        let backups = self.backup.clone().map(|backup| Backups::new(backup, rng.branch(u64::MAX - 1)));
        let is_lost = |reading: &Reading| reading.kind == Kind::Loss("writes");
        let lost = self.readings().iter().position(is_lost).expect("every replication mode reports lost writes");
        Box::new(Data {
            lost: lost as u8,
            archive: backups.map(Archive::new),
            schema: SchemaVersions::default(),
            migrating: BTreeSet::new(),
            table: TableLock::default(),
            locked_until: Time::ZERO,
            service,
            writes,
            regions,
            keys: self.sharding.build(&data),
            shards: (0..count).map(shard).collect(),
            is_stopped: false,
            is_timed: false,
            settings: self.clone(),
            rows: Rows::default(),
            waiting: BTreeMap::new(),
            inside: BTreeMap::new(),
            coordinators: BTreeMap::new(),
            gone: BTreeMap::new(),
            disks: BTreeMap::new(),
            due: BTreeMap::new(),
            numbers: 0,
        })
    }
}

#[derive(Clone)]
struct Data {
    settings: Database,
    /// The service whose replicas host the data.
    service: ServiceId,
    /// The endpoints of the hosting service that write to the database.
    writes: Vec<EndpointId>,
    /// The regions that keep data, in the order of their shards.
    regions: Vec<RegionId>,
    /// The map from keys to shards.
    keys: Shards,
    shards: Vec<Shard>,
    /// The index of the metric that counts lost acknowledged writes.
    lost: u8,
    archive: Option<Archive>,
    schema: SchemaVersions,
    /// The versions whose migration has started and not completed.
    migrating: BTreeSet<ReplicaSetId>,
    table: TableLock,
    /// The time until which a schema migration blocks all reads and writes.
    locked_until: Time,
    /// Whether all shards reject requests because one of them has no leader.
    is_stopped: bool,
    /// Whether the next run of the range balancer is scheduled.
    is_timed: bool,
    rows: Rows,
    /// The tasks whose operation has not completed, by task number.
    waiting: BTreeMap<u64, Waiting>,
    /// Each task's open transaction and its nesting depth. A nested transaction is part of the outer one.
    inside: BTreeMap<u64, (TransactionId, u32)>,
    /// The replica that began and coordinates each transaction.
    coordinators: BTreeMap<TransactionId, ReplicaId>,
    /// The transaction coordinators whose process has exited, each with the identity of its pod.
    gone: BTreeMap<ReplicaId, u64>,
    /// The time at which each replica's disk finishes its queued operations.
    disks: BTreeMap<ReplicaId, Time>,
    due: BTreeMap<u64, Due>,
    /// The last id assigned to a transaction or a scheduled event.
    numbers: u64,
}

#[derive(Clone)]
struct Shard {
    members: Members,
    replication: Box<dyn Replicate>,
    timer: Timer,
    /// The keys written since the shard lost all its data, if that has happened.
    written_since_loss: Option<BTreeSet<u64>>,
    /// Whether the data is lost, but can be restored from a backup.
    is_lost: bool,
    /// Whether the shard's tables were dropped and no backup has them. Requests fail until an operator recreates them.
    is_dropped: bool,
}

impl Shard {
    /// The replicas that are running and have completed their initial sync.
    fn synced_members(&self, now: Time) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(move |(id, member)| member.is_up && self.replication.is_whole(now, *id))
            .map(|(_, member)| member)
    }

    /// Returns how many records the shard actually stores. After data loss, this can be fewer than the `held` records
    /// that the shard map assigns to it.
    fn records(&self, held: u64) -> u64 {
        if self.is_lost { 0 } else { self.written_since_loss.as_ref().map_or(held, |keys| held.min(keys.len() as u64)) }
    }
}

#[derive(Clone, Copy)]
struct Waiting {
    user: AccessContext,
    since: Time,
}

/// A scheduled event of the database.
#[derive(Clone, Copy)]
enum Due {
    /// A task can start its read or write, after waiting for the disk, a migration or a row lock.
    Begin(u64),
    /// A task's operation completes with this outcome.
    Answer(u64, Outcome),
    /// The prepare votes of a transaction's shards have reached the coordinator.
    Decide(TransactionId, u64),
    /// A shard learns how a transaction ended.
    Notify(TransactionId, u16),
    /// A key range has been copied to its new shard.
    Moved(Move),
    /// A replica of this shard has completed its initial sync.
    Synced(u16),
    /// The balancer checks whether ranges must split or move.
    Balance,
    /// A step of a backup, a test restore or a real restore is due.
    Backup(Step),
    /// The migration for a version has completed. The flag is set if the old schema remains usable.
    Migrated(ReplicaSetId, bool),
    /// The migration for a version has waited for its `lock_timeout`.
    LockTimeout(ReplicaSetId),
    /// A migration tries again to get its lock.
    RequestTable(LockRequest),
}

/// The interval between runs of the range balancer, as in MongoDB.
const BALANCE_EVERY: SimDuration = SimDuration::from_secs(10);

/// The bytes per disk operation when data is copied.
const COPIED_AT_ONCE: u64 = 256 << 10;

impl Data {
    fn later(&mut self, env: &mut Env<'_, '_>, after: SimDuration, due: Due) {
        let number = self.number();
        self.due.insert(number, due);
        env.after(after, self.shards.len() as u64 + number);
    }

    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Maps a request's key to a record number. A request without a key carries a very large random number instead,
    /// which is wrapped into the range of existing records.
    fn record(&self, key: u64) -> u64 {
        let records = self.settings.records;
        if key / 2 > records.max(1 << 32) { 1 + key % records } else { key }
    }

    /// The shard of a key, for a client with this home region.
    fn shard_of(&self, key: u64, home: RegionId) -> u16 {
        let region = self.regions.iter().position(|region| *region == home).unwrap_or(0);
        self.keys.of(self.record(key), region as u16)
    }

    /// The time to copy this number of records.
    fn copy_time(&self, records: u64) -> SimDuration {
        let bytes = records.saturating_mul(self.settings.record_size.count());
        SimDuration::from_secs(1).scale(bytes as f64 / self.settings.copy_rate.count() as f64)
    }

    /// How many records the largest shard has.
    fn largest(&self) -> u64 {
        self.keys.held().iter().map(|held| held.records).max().unwrap_or(0)
    }

    /// Splits oversized ranges, and starts the range moves that are due.
    fn balance(&mut self, env: &mut Env<'_, '_>) {
        while let Some(due) = self.keys.due(env.now) {
            if let shards::Due::Move(range) = due {
                self.later(env, self.copy_time(range.records), Due::Moved(range));
            }
        }
        self.emit_records(env);
    }

    /// Schedules the range balancer if `is_due`, unless it is already scheduled.
    fn balance_later(&mut self, env: &mut Env<'_, '_>, is_due: bool) {
        if is_due && !std::mem::replace(&mut self.is_timed, true) {
            self.later(env, BALANCE_EVERY, Due::Balance);
        }
    }

    fn emit_records(&self, env: &mut Env<'_, '_>) {
        for (number, held) in (0..).zip(self.keys.held()) {
            env.emit_for_shard(number, RECORDS, self.shards[usize::from(number)].records(held.records));
        }
    }

    fn emit_copies(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let copies = self.shards[usize::from(number)].synced_members(env.now).count() as u64;
        env.emit_for_shard(number, COPIES, copies);
        if let Some(archive) = &mut self.archive {
            archive.are_there(env.now, number, copies > 0);
        }
    }

    /// Starts a task's read or write. Returns the outcome if it completes immediately.
    fn begin(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Option<Outcome> {
        let key = user.key;
        let shard = env.shard(user.replica).1;
        if user.does == READ {
            return self.read(env, user);
        }
        let is_new = self.keys.wrote(key);
        self.balance_later(env, is_new);
        let writer = user.task.word();
        let owner = self.transaction(env, user).map_or(Owner::Write(writer), |id| Owner::Transaction(id, writer));
        let locks = self.settings.replication.has_transactions();
        if locks && (!self.rows.are_free() || matches!(owner, Owner::Transaction(..))) {
            match self.rows.lock(owner, shard, key) {
                Lock::Got => {}
                Lock::Waits => {
                    self.wait(env, user);
                    return None;
                }
                Lock::Fails => {
                    // The write may have been granted the row lock after its transaction ended, so release that lock.
                    self.release(env, user);
                    return Some(Outcome::Error);
                }
            }
        }
        let ended = self.write(env, user);
        if let Some(outcome) = ended {
            self.written(env, user, outcome);
            self.release(env, user);
        } else if locks {
            self.rows.lock(owner, shard, key);
        }
        ended
    }

    /// Releases the row lock of a finished write, unless a transaction holds it.
    fn release(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        if !self.rows.are_free() {
            let next = self.rows.release(user.task.word(), env.shard(user.replica).1, user.key);
            self.resume_writers(env, next);
        }
    }

    /// Queues one operation on a replica's disk, after any blocking migration, and returns its completion time.
    fn reserve_disk(&mut self, env: &Env<'_, '_>, replica: ReplicaId) -> Time {
        let from = self.locked_until.max(env.now);
        let Some(iops) = self.settings.iops else { return from };
        // Subtract the IOPS that range moves and backups use from those available to requests.
        let moves = self.keys.is_busy(env.shard(replica).1);
        let is_saved = self.archive.as_ref().is_some_and(|archive| archive.reads(replica));
        let copying = (u64::from(moves) + u64::from(is_saved)) * (self.settings.copy_rate.count() / COPIED_AT_ONCE);
        let left = u64::from(iops).saturating_sub(copying).max(u64::from(iops).div_ceil(10));
        let disk = self.disks.entry(replica).or_default();
        *disk = from.max(*disk) + SimDuration::from_secs(1) / left;
        *disk
    }

    fn wait(&mut self, env: &Env<'_, '_>, user: &AccessContext) {
        self.waiting.insert(user.task.word(), Waiting { user: *user, since: env.now });
    }

    /// The shard member that a task reads or writes. `None` if the data is unavailable, or the schema is incompatible
    /// with the calling service's version.
    fn copy(&self, env: &Env<'_, '_>, user: &AccessContext) -> Option<CopyId> {
        let Shard { members, is_lost, is_dropped, .. } = &self.shards[usize::from(env.shard(user.replica).1)];
        let is_away = *is_lost || *is_dropped || self.archive.as_ref().is_some_and(Archive::is_restoring);
        members.on(user.replica).filter(|_| !is_away && self.fits(env, user))
    }

    fn read(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Option<Outcome> {
        let shard = env.shard(user.replica).1;
        let copy = self.copy(env, user);
        let Shard { members, replication, written_since_loss, .. } = &mut self.shards[usize::from(shard)];
        let Some(read) = copy.and_then(|copy| replication.read(env, members, copy, user)) else {
            return Some(Outcome::Error);
        };
        if read.missed > 0 || written_since_loss.as_ref().is_some_and(|keys| !keys.contains(&user.key)) {
            env.report_effect(user, SideEffect::Stale);
            env.emit(STALE, 1);
        }
        self.answer_at(env, user, read.at)
    }

    fn answer_at(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, at: Time) -> Option<Outcome> {
        if at <= env.now {
            return Some(Outcome::Ok);
        }
        self.wait(env, user);
        self.later(env, at.since(env.now), Due::Answer(user.task.word(), Outcome::Ok));
        None
    }

    /// Performs a write. Any row lock that it needs must already be held. Returns the outcome if the write completes
    /// immediately.
    fn write(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Option<Outcome> {
        let shard = env.shard(user.replica).1;
        let Some(copy) = self.copy(env, user) else { return Some(Outcome::Error) };
        let Shard { members, replication, written_since_loss, .. } = &mut self.shards[usize::from(shard)];
        if let Some(keys) = written_since_loss {
            keys.insert(user.key);
        }
        let write = replication.write(env, members, copy, user);
        if !matches!(write, Write::Fails(_)) {
            env.report_effect(user, SideEffect::Written);
        }
        match write {
            Write::At(at) => self.answer_at(env, user, at),
            Write::Fails(outcome) => Some(outcome),
            Write::Later => {
                self.wait(env, user);
                self.set_timer(env, shard);
                None
            }
        }
    }

    /// Resumes the writers that have been granted a row lock.
    fn resume_writers(&mut self, env: &mut Env<'_, '_>, next: impl IntoIterator<Item = u64>) {
        for writer in next {
            let since = self.waiting[&writer].since;
            env.emit(WAITED, env.now.since(since).as_nanos());
            // Use a separate event instead of recursion, because many writers may be queued on a hot row.
            self.later(env, SimDuration::ZERO, Due::Begin(writer));
        }
    }

    /// Completes the operation of a waiting task, and resumes the task.
    fn end(&mut self, env: &mut Env<'_, '_>, writer: u64, outcome: Outcome) {
        let Some(Waiting { user, .. }) = self.waiting.remove(&writer) else { return };
        if user.does == WRITE {
            self.written(env, &user, outcome);
        }
        self.release(env, &user);
        env.resume(user.task, admission_for(outcome));
    }

    /// Processes everything that is due on a shard.
    fn poll_shard(&mut self, env: &mut Env<'_, '_>, number: u16) {
        sim_core::work::count(self.shards.len() as u64 / SHARDS_PER_WORK);
        let is_serving = |shard: &&Shard| shard.replication.is_serving(env.now, &shard.members);
        let serving = Serving { serving: self.shards.iter().filter(is_serving).count(), all: self.shards.len() };
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let ended = replication.look(env, members, serving);
        if replication.take_emptied() {
            self.restart_empty(env, number);
        }
        ended.into_iter().for_each(|(writer, outcome)| self.end(env, writer, outcome));
        self.is_stopped = self.shards.iter().any(|shard| shard.replication.stops_all(env.now));
        self.set_timer(env, number);
    }

    /// Sets a shard's timer to its next replication event.
    fn set_timer(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let Shard { replication, timer, .. } = &mut self.shards[usize::from(number)];
        let next = replication.next(env.now).map(|at| at.max(env.now));
        timer.set(env, next, u64::from(number));
    }

    /// Updates all shards after a change in connectivity or in which replicas are running.
    fn refresh_shards(&mut self, env: &mut Env<'_, '_>) {
        for shard in &mut self.shards {
            shard.replication.changed(env, &shard.members);
        }
        (0..self.shards.len() as u16).for_each(|shard| self.poll_shard(env, shard));
    }

    /// Handles the exit of a replica's process. If its pod has been deleted, its volume passes to a replacement pod
    /// that is already running, if there is one. If the `volumes` setting is false, the deleted pod's disk is lost
    /// instead.
    fn stop(&mut self, env: &mut Env<'_, '_>, number: u16, replica: ReplicaId) {
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let Some(copy) = members.on(replica) else { return };
        let member = members.get_mut(copy).expect("the entry was just looked up");
        member.is_up = false;
        if !env.is_gone(replica, member.identity) {
            return;
        }
        if !self.settings.volumes {
            members.remove(copy);
            return replication.leave(env, members, copy);
        }
        let successor =
            members.iter().find(|(_, member)| member.is_up && member.is_early).map(|(id, member)| (id, *member));
        if let Some((id, successor)) = successor {
            members.remove(id);
            replication.leave(env, members, id);
            *members.get_mut(copy).expect("the member with the volume exists") =
                Member { is_early: false, ..successor };
        }
    }

    /// Adds a replica to its shard when its process starts listening.
    fn join(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let number = env.shard(replica).1;
        let identity = env.identity(replica);
        let place = env.place(replica);
        let records = self.keys.held()[usize::from(number)].records;
        let copying = self.copy_time(records);
        let volumes = self.settings.volumes;
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let member = Member { replica, identity, place, is_up: true, is_early: false };
        let is_own = |(_, member): &(CopyId, &Member)| member.replica == replica && member.identity == identity;
        let is_left = |(_, member): &(CopyId, &Member)| !member.is_up && env.is_gone(member.replica, member.identity);
        let own = members.iter().find(is_own).map(|(id, _)| id);
        let left: Vec<_> = members.iter().filter(is_left).map(|(id, _)| id).collect();
        // Prefer to reuse the volume of the previous pod in this replica slot, so that no replica ends up with two
        // volumes.
        let is_here = |id: &&CopyId| members.get(**id).is_some_and(|member| member.replica == replica);
        let successor = left.iter().find(is_here).or(left.first()).filter(|_| volumes);
        if let Some(id) = own.or(successor.copied()) {
            let before = members.get_mut(id).expect("the entry was just looked up");
            *before = Member { is_early: before.is_early && own.is_some(), ..member };
            return;
        }
        for id in &left {
            members.remove(*id);
            replication.leave(env, members, *id);
        }
        let is_there = members.iter().any(|(id, _)| replication.is_whole(env.now, id));
        if !is_there && env.now > Time::ZERO {
            self.lose(env, number..number + 1, false);
        }
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        let whole_at = if is_there && env.now > Time::ZERO { env.now + copying } else { env.now };
        let id = members.add(Member { is_early: volumes && env.now > Time::ZERO, ..member });
        replication.join(env, members, id, whole_at);
        if whole_at > env.now {
            self.later(env, whole_at.since(env.now), Due::Synced(number));
        }
    }
}

fn admission_for(outcome: Outcome) -> Admission {
    if outcome.is_ok() { Admission::PassOver } else { Admission::Fail(outcome) }
}

impl ComponentModel for Data {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let user = &AccessContext { key: self.record(user.key), ..*user };
        match user.does {
            TRANSACTION => {
                if let Some((_, times)) = self.inside.get_mut(&user.task.word()) {
                    *times += 1;
                } else if self.transaction(env, user).is_none() {
                    let id = self.number();
                    self.rows.begin(id);
                    self.inside.insert(user.task.word(), (id, 1));
                    self.coordinators.insert(id, user.replica);
                }
                return Admission::GoIn;
            }
            COMMIT => return self.commit(env, user),
            _ => {}
        }
        self.keys.asked(env.now, user.key);
        env.emit_for_shard(env.shard(user.replica).1, if user.does == READ { READS } else { WRITES }, 1);
        if self.queues_behind_migration(env, user) {
            return Admission::Wait;
        }
        let at = self.reserve_disk(env, user.replica);
        if at > env.now {
            self.wait(env, user);
            self.later(env, at.since(env.now), Due::Begin(user.task.word()));
            return Admission::Wait;
        }
        self.begin(env, user).map_or(Admission::Wait, admission_for)
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        if let Some(id) = self.exit_transaction(user) {
            self.release_table(env, id);
            self.close(id);
        }
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _: bool) {
        let user = &AccessContext { key: self.record(user.key), ..*user };
        if user.does == TRANSACTION {
            if let Some(id) = self.exit_transaction(user) {
                self.release_table(env, id);
                self.abort(env, id);
            }
            return;
        }
        let writer = user.task.word();
        let shard = env.shard(user.replica).1;
        if self.waiting.remove(&writer).is_none() || user.does != WRITE || self.rows.give_up(writer, shard, user.key) {
            return;
        }
        self.shards[usize::from(shard)].replication.give_up(writer);
        self.release(env, user);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let Some(number) = number.checked_sub(self.shards.len() as u64 + 1) else {
            self.shards[number as usize].timer.mark_fired();
            return self.poll_shard(env, number as u16);
        };
        match self.due.remove(&(number + 1)).expect("a due event was scheduled") {
            Due::Begin(writer) => {
                let Some(Waiting { user, .. }) = self.waiting.get(&writer).copied() else { return };
                if let Some(outcome) = self.begin(env, &user) {
                    self.waiting.remove(&writer);
                    env.resume(user.task, admission_for(outcome));
                }
            }
            Due::Answer(writer, outcome) => self.end(env, writer, outcome),
            Due::Decide(id, writer) => self.decide(env, id, writer),
            Due::Notify(id, shard) => {
                let next = self.rows.notify(id, shard);
                self.resume_writers(env, next);
                self.close(id);
            }
            Due::Moved(range) => {
                self.keys.moved(range);
                self.balance(env);
            }
            Due::Balance => {
                self.is_timed = false;
                self.balance(env);
                self.balance_later(env, self.settings.sharding.moves());
            }
            Due::Synced(number) => {
                let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
                replication.changed(env, members);
                self.emit_copies(env, number);
            }
            Due::Backup(step) => self.step(env, step),
            Due::Migrated(version, expands) => self.finish_migration(env, version, expands),
            Due::LockTimeout(version) => self.end_lock_wait(env, version),
            Due::RequestTable(request) => self.request_table(env, request),
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let (service, number) = env.shard(replica);
        if event == ProcessEvent::Ended && self.coordinators.values().any(|coordinator| *coordinator == replica) {
            self.gone.insert(replica, env.identity(replica));
        }
        if event == ProcessEvent::Listens && !self.gone.is_empty() {
            self.recover(env, replica);
        }
        if service != self.service {
            return;
        }
        let leads = self.leads(env, number, replica);
        match event {
            ProcessEvent::Listens => {
                self.join(env, replica);
                self.plan_backups(env);
                self.emit_records(env);
                self.balance_later(env, self.settings.sharding.moves());
            }
            ProcessEvent::Leaves | ProcessEvent::Leads | ProcessEvent::Follows => {
                let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
                let Some(copy) = members.on(replica) else { return };
                match event {
                    ProcessEvent::Leaves => replication.hand_over(env, members, copy),
                    ProcessEvent::Leads if replication.accepts_lock(env, members, copy, self.settings.record_size) => {
                        env.emit_elected(replica);
                        replication.elected(env, members, Some(copy));
                    }
                    ProcessEvent::Leads => _ = env.depose(replica),
                    _ => replication.elected(env, members, None),
                }
            }
            ProcessEvent::Ended => {
                self.stop(env, number, replica);
                self.archive.iter_mut().for_each(|archive| archive.ended(replica));
                if leads {
                    let next = self.rows.restart(number);
                    self.resume_writers(env, next);
                }
            }
        }
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        replication.changed(env, members);
        self.emit_copies(env, number);
        self.poll_shard(env, number);
    }

    /// Starts moving data to the shards that are still empty.
    fn reshard(&mut self, env: &mut Env<'_, '_>) {
        (0..self.shards.len() as u16).for_each(|shard| self.keys.set_draining(shard, false));
        self.balance(env);
    }

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        self.refresh_shards(env);
    }

    /// Drops all tables.
    fn flush(&mut self, env: &mut Env<'_, '_>) {
        self.lose(env, 0..self.shards.len() as u16, true);
        self.emit_records(env);
    }

    fn restore(&mut self, env: &mut Env<'_, '_>) {
        self.restore_backup(env);
    }

    fn migrate(&mut self, env: &mut Env<'_, '_>, version: ReplicaSetId, migration: &Migration) -> SimDuration {
        self.start_migration(env, version, migration)
    }

    fn is_primary(&self, now: Time, replica: ReplicaId) -> bool {
        let mut writers = self.shards.iter().map(|shard| shard.replication.answers(now, &shard.members, true));
        writers.any(|eligible| matches!(eligible, EligibleReplicas::Only(only) if only == replica))
    }

    fn is_migrating(&self, version: ReplicaSetId) -> bool {
        self.migrating.contains(&version)
    }

    fn set_lock_timeout(&mut self, version: ReplicaSetId, timeout: SimDuration) {
        self.table.timeouts.insert(version, timeout);
    }

    fn replication_lag(&self, now: Time) -> ReplicationLag {
        let lags = self.shards.iter().map(|shard| shard.replication.lag(now));
        lags.fold(ReplicationLag::default(), |all, shard| ReplicationLag {
            age: all.age.max(shard.age),
            writes: all.writes + shard.writes,
        })
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        self.unfinished_rto(now)
    }

    fn answers(&mut self, env: &mut Env<'_, '_>, query: &RoutingQuery) -> (u16, EligibleReplicas) {
        let number = query.shard.unwrap_or_else(|| self.shard_of(query.key, query.home));
        let Shard { members, replication, .. } = &self.shards[usize::from(number)];
        if self.is_stopped {
            return (number, EligibleReplicas::Nobody);
        }
        (number, replication.answers(env.now, members, self.writes.contains(&query.endpoint)))
    }

    fn check(&self) {
        self.keys.check();
        self.shards.iter().for_each(|shard| shard.replication.check());
        self.rows.check(|writer| self.waiting.contains_key(&writer));
        let will_end = |id: &TransactionId| {
            let is_notifying = self.due.values().any(|due| matches!(due, Due::Notify(notified, _) if notified == id));
            is_notifying
                || self.gone.contains_key(&self.coordinators[id])
                || self.inside.values().any(|(open, _)| open == id)
        };
        assert!(self.coordinators.keys().all(will_end), "a transaction will never end");
    }

    fn check_recovered(&self, now: Time, long: SimDuration) {
        self.shards.iter().for_each(|shard| shard.replication.check_recovered(now, long));
    }
}

impl Data {
    /// Whether this replica is the only one that accepts the shard's writes.
    fn leads(&self, env: &Env<'_, '_>, shard: u16, replica: ReplicaId) -> bool {
        let Shard { members, replication, .. } = &self.shards[usize::from(shard)];
        replication.answers(env.now, members, true) == EligibleReplicas::Only(replica)
    }
}

#[doc(hidden)]
pub use self::leaderless as spread;
#[doc(hidden)]
pub use self::log_replication as copies;
#[doc(hidden)]
pub use self::migrations as forms;
