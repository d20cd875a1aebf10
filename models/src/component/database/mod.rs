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
mod copying;
pub mod failover;
pub(super) mod held_volumes;
pub mod leaderless;
pub mod log_replication;
pub(super) mod members;
mod membership;
pub mod merge;
pub mod migrations;
mod persistence;
mod properties;
mod replica_work;
pub mod replication;
mod restore;
pub mod rows;
pub(crate) mod settings;
pub mod shards;
mod table_lock;
#[cfg(test)]
mod tests;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{EndpointId, ReplicaId, ReplicaSetId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::RegionId;
use sim_core::metric_value::Better;
use sim_core::{Draw, RequestRng, SimDuration, Time, metric};

pub use self::backup::Backup;
use self::backup::Backups;
use self::copying::Transfer;
use self::failover::clients::Client;
use self::members::{Member, Members};
pub use self::migrations::Migration;
use self::migrations::SchemaVersions;
pub use self::persistence::Persistence;
use self::replica_work::Work;
use self::replication::{Replicate, Serving, Write};
use self::restore::{Archive, Step};
use self::rows::{Lock, Owner, Rows, TransactionId};
#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::settings::Database;
use self::shards::{Move, Shards};
use self::table_lock::{LockRequest, TableLock};
use super::timer::Timer;
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, DataOwner, EligibleReplicas, Env, Kind, ProcessEvent,
    Reading, RoutingQuery, Settings, SideEffect,
};
use crate::requests::attribution::{Mechanism, ReplicationLag};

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

const READ: u8 = 0;
const WRITE: u8 = 1;
const TRANSACTION: u8 = 2;
const COMMIT: u8 = 3;
/// A read that fails if it is stale. It is the last of the operations that a database offers.
const FRESH_READ: u8 = 4;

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

#[derive(Clone)]
struct Data {
    settings: settings::Database,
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
    /// The number of shards without a leader that make all shards reject requests.
    stopping_shards: usize,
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
    /// The index that [`FRESH_READ`] has among the operations of this database.
    fresh_read: u8,
    /// The work in progress on the replicas, besides their requests.
    work: BTreeMap<u32, Work>,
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
    stops_all: bool,
    /// The followers that are applying writes.
    applying: BTreeSet<CopyId>,
    /// The replicas that are receiving a copy of the shard.
    copying: BTreeMap<CopyId, Transfer>,
    /// The running replicas that are not members yet, because they wait for the volume of a lost node.
    without_volume: BTreeSet<ReplicaId>,
}

impl Shard {
    fn is_led_by(&self, replica: ReplicaId) -> bool {
        self.replication.leader().and_then(|id| self.members.get(id)).is_some_and(|member| member.replica == replica)
    }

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
    /// A stage of a replica's work has had its time.
    Work(u32),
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
    fn new(settings: &settings::Database, context: BuildContext) -> Data {
        let DataOwner { service, writes, regions } = context.kept_by.expect("a service hosts the database");
        let rng = RequestRng::new(context.seed.stream("shards").next_u64());
        let replication = |number: u16| {
            let mut replication = settings.replication.build(rng.branch(u64::from(number)));
            replication.set_record_size(settings.record_size);
            replication
        };
        let shard = |number| Shard {
            members: Members::default(),
            replication: replication(number),
            timer: Timer::default(),
            written_since_loss: None,
            is_lost: false,
            is_dropped: false,
            stops_all: false,
            applying: BTreeSet::new(),
            copying: BTreeMap::new(),
            without_volume: BTreeSet::new(),
        };
        let count = settings.sharding.shards(regions.len() as u16);
        let data = shards::Data {
            records: settings.records,
            record_size: settings.record_size,
            regions: regions.len() as u16,
            draws: rng.branch(u64::MAX),
        };
        let backups = settings.backup.clone().map(|backup| Backups::new(backup, rng.branch(u64::MAX - 1)));
        let is_lost = |reading: &Reading| reading.kind == Kind::Loss("writes");
        let lost = settings.readings().iter().position(is_lost).expect("every replication mode reports lost writes");
        Data {
            lost: lost as u8,
            archive: backups.map(Archive::new),
            schema: SchemaVersions::default(),
            migrating: BTreeSet::new(),
            table: TableLock::default(),
            locked_until: Time::ZERO,
            service,
            writes,
            regions,
            keys: settings.sharding.build(&data),
            shards: (0..count).map(shard).collect(),
            stopping_shards: 0,
            is_timed: false,
            settings: settings.clone(),
            rows: Rows::default(),
            waiting: BTreeMap::new(),
            inside: BTreeMap::new(),
            coordinators: BTreeMap::new(),
            gone: BTreeMap::new(),
            disks: BTreeMap::new(),
            due: BTreeMap::new(),
            numbers: 0,
            fresh_read: (settings.uses().len() - 1) as u8,
            work: BTreeMap::new(),
        }
    }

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

    /// A task's access with the number of its record, and with one of the constants for its operation.
    fn normalised(&self, user: &AccessContext) -> AccessContext {
        let does = if user.does == self.fresh_read { FRESH_READ } else { user.does };
        AccessContext { key: self.record(user.key), does, ..*user }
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
        if matches!(user.does, READ | FRESH_READ) {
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
        self.reserve_iops(env, replica, self.locked_until.max(env.now), 1)
    }

    /// Queues operations on a replica's disk that start no earlier than `from`, and returns their completion time.
    fn reserve_iops(&mut self, env: &Env<'_, '_>, replica: ReplicaId, from: Time, operations: u64) -> Time {
        let Some(iops) = self.settings.iops else { return from };
        // Subtract the IOPS that range moves, copies and backups use from those available to requests.
        let shard = env.shard(replica).1;
        let moves = self.keys.is_busy(shard) || self.shards[usize::from(shard)].is_copying(replica);
        let is_saved = self.archive.as_ref().is_some_and(|archive| archive.reads(replica));
        let copying = (u64::from(moves) + u64::from(is_saved)) * (self.settings.copy_rate.count() / COPIED_AT_ONCE);
        let left = u64::from(iops).saturating_sub(copying).max(u64::from(iops).div_ceil(10));
        let disk = self.disks.entry(replica).or_default();
        *disk = from.max(*disk) + SimDuration::from_secs(1) / left * operations;
        *disk
    }

    fn wait(&mut self, env: &Env<'_, '_>, user: &AccessContext) {
        self.waiting.insert(user.task.word(), Waiting { user: *user, since: env.now });
    }

    /// The shard member that a task reads or writes. `None` if the data is unavailable, or the schema is incompatible
    /// with the calling service's version.
    fn copy(&self, env: &Env<'_, '_>, user: &AccessContext) -> Option<CopyId> {
        let number = env.shard(user.replica).1;
        let Shard { members, is_lost, is_dropped, without_volume, .. } = &self.shards[usize::from(number)];
        let is_away = *is_lost || *is_dropped || self.archive.as_ref().is_some_and(Archive::is_restoring);
        members.on(user.replica).filter(|_| !is_away && !without_volume.contains(&user.replica) && self.fits(env, user))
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
            if user.does == FRESH_READ {
                env.note_mechanism(Mechanism::FailedStaleRead);
                return Some(Outcome::Error);
            }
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
        let Shard { members, replication, written_since_loss, copying, .. } = &mut self.shards[usize::from(shard)];
        if let Some(keys) = written_since_loss {
            keys.insert(user.key);
        }
        let write = replication.write(env, members, copy, user);
        if !matches!(write, Write::Fails(_)) {
            env.report_effect(user, SideEffect::Written);
            for transfer in copying.values_mut() {
                transfer.hold_write(env.now);
            }
        }
        self.set_timer(env, shard);
        match write {
            Write::At(at) => self.answer_at(env, user, at),
            Write::Fails(outcome) => Some(outcome),
            Write::Later => {
                self.wait(env, user);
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
        let index = usize::from(number);
        let is_serving = |shard: &&Shard| shard.replication.is_serving(env.now, &shard.members);
        let mut serving = Serving { serving: self.shards.len(), all: self.shards.len() };
        // Only a shard without a leader needs the votes of the others.
        if !is_serving(&&self.shards[index]) {
            sim_core::work::count(self.shards.len() as u64 / SHARDS_PER_WORK);
            serving.serving = self.shards.iter().filter(is_serving).count();
        }

        let Shard { members, replication, stops_all, .. } = &mut self.shards[index];
        let leader = replication.leader();
        let ended = replication.look(env, members, serving);
        let concerns_others = replication.leader() != leader && replication.is_watched_by_other_shards();
        self.stopping_shards -= usize::from(*stops_all);
        *stops_all = replication.stops_all(env.now);
        self.stopping_shards += usize::from(*stops_all);
        if replication.take_emptied() {
            self.restart_empty(env, number);
        }

        if !self.settings.volumes {
            self.remove_replaced_leader(env, number);
        }
        self.attach_volumes(env, number);
        self.advance_copies(env, number);
        for (writer, outcome) in ended {
            self.end(env, writer, outcome);
        }
        self.set_timer(env, number);
        if concerns_others {
            self.refresh_shards(env);
        }
    }

    /// Starts the work that is due on a shard, and sets its timer to its next event.
    fn set_timer(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let work = self.start_work(env, number);
        let look = self.shards[usize::from(number)].next_look_for_volumes(env.now);
        let Shard { replication, timer, copying, .. } = &mut self.shards[usize::from(number)];
        let copies = copying.values().filter_map(Transfer::next);
        let next = copies.chain(work).chain(look).chain(replication.next(env.now)).min();
        timer.set(env, next.map(|time| time.max(env.now)), u64::from(number));
    }

    /// Updates all shards after a change in connectivity or in which replicas are running.
    fn refresh_shards(&mut self, env: &mut Env<'_, '_>) {
        for shard in &mut self.shards {
            shard.replication.changed(env, &shard.members);
        }
        (0..self.shards.len() as u16).for_each(|shard| self.poll_shard(env, shard));
    }
}

fn admission_for(outcome: Outcome) -> Admission {
    if outcome.is_ok() { Admission::PassOver } else { Admission::Fail(outcome) }
}

impl ComponentModel for Data {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let user = &self.normalised(user);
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
        env.emit_for_shard(env.shard(user.replica).1, if user.does == WRITE { WRITES } else { READS }, 1);
        if self.queues_behind_migration(env, user) {
            return Admission::Wait;
        }
        let delivered = self.shards[usize::from(env.shard(user.replica).1)].replication.delivers_from(env, user);
        let at = self.reserve_disk(env, user.replica).max(delivered);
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
        let user = &self.normalised(user);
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
            Due::Work(id) => self.continue_work(env, id),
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
        if event == ProcessEvent::Ended {
            for shard in &mut self.shards {
                shard.replication.process_ended(env, replica);
            }
        }
        if service != self.service {
            return;
        }
        let leads = self.leads(env, number, replica);
        let is_waiting = self.shards[usize::from(number)].without_volume.contains(&replica);
        match event {
            ProcessEvent::Listens if self.must_wait_for_volume(env, number, replica) => {
                self.shards[usize::from(number)].without_volume.insert(replica);
            }
            ProcessEvent::Leads if is_waiting => _ = env.depose(replica),
            ProcessEvent::Leaves | ProcessEvent::Follows if is_waiting => return,
            ProcessEvent::Ended if is_waiting => self.stop_waiting_for_volume(env, number, replica),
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
                        env.note_lock_renewal(replica);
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
        let concerns_others = replication.is_watched_by_other_shards() && env.now > Time::ZERO;
        self.emit_copies(env, number);
        self.poll_shard(env, number);
        if concerns_others {
            self.refresh_shards(env);
        }
    }

    fn finish_cpu_work(&mut self, env: &mut Env<'_, '_>, id: u32) {
        self.continue_work(env, id);
    }

    fn prepare_for(&mut self, operation: u8) {
        if operation == self.fresh_read {
            for shard in &mut self.shards {
                shard.replication.keep_history();
            }
        }
    }

    fn can_switch_over(&self, now: Time, replica: ReplicaId) -> bool {
        self.shards.iter().any(|shard| shard.is_led_by(replica) && shard.replication.can_switch_over(now))
    }

    fn switch_over(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let number = env.shard(replica).1;
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        if let Some(copy) = members.on(replica) {
            replication.switch_over(env, members, copy);
            self.poll_shard(env, number);
        }
    }

    fn is_leader(&self, replica: ReplicaId) -> bool {
        self.shards.iter().any(|shard| shard.is_led_by(replica))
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
        let lags = self.shards.iter().map(|shard| shard.lag(now));
        lags.fold(ReplicationLag::default(), |all, shard| ReplicationLag {
            age: all.age.max(shard.age),
            writes: all.writes + shard.writes,
        })
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let of_shards = self.shards.iter().flat_map(|shard| shard.replication.unfinished(now));
        of_shards.chain(self.unfinished_rto(now)).collect()
    }

    fn route(&mut self, env: &mut Env<'_, '_>, query: &RoutingQuery, client: Client) -> (u16, EligibleReplicas) {
        let number = query.shard.unwrap_or_else(|| self.shard_of(query.key, query.home));
        let Shard { members, replication, stops_all, without_volume, .. } = &mut self.shards[usize::from(number)];
        let mut eligible = replication.route(env, members, client, self.writes.contains(&query.endpoint));
        for replica in without_volume.iter() {
            match &mut eligible {
                EligibleReplicas::Any => eligible = EligibleReplicas::AllBut(vec![*replica]),
                EligibleReplicas::AllBut(unfit) => unfit.push(*replica),
                EligibleReplicas::Only(only) if only == replica => eligible = EligibleReplicas::Nobody,
                EligibleReplicas::Only(_) | EligibleReplicas::Nobody => {}
            }
        }

        // The leader that the others take for failed does not tell its clients that the cluster is down.
        let goes_to_failed_leader = *stops_all && matches!(eligible, EligibleReplicas::Only(_));
        (number, if self.stopping_shards == 0 || goes_to_failed_leader { eligible } else { EligibleReplicas::Nobody })
    }

    fn call_failed(&mut self, now: Time, query: &RoutingQuery, client: Client, outcome: Outcome) {
        let number = query.shard.unwrap_or_else(|| self.shard_of(query.key, query.home));
        let Shard { members, replication, .. } = &mut self.shards[usize::from(number)];
        replication.call_failed(now, members, client, self.writes.contains(&query.endpoint), outcome);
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
