//! Backup, data loss and restore in a running database, using the state machines in `backup.rs` and `migrations.rs`.
//!
//! A backup reads the disk of one replica per shard, preferably a follower. It is abandoned if that replica's process
//! ends. If lost data has a backup, the data stays unavailable until an operator restores it. A restore returns all
//! shards to the same point in time, and a broken backup is only discovered when its restore ends.
//!
//! Requests to dropped tables fail, whether or not a backup exists. A restore that finds no usable backup recreates the
//! tables empty.
//!
//! Not modelled: the number of records at the restored point in time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gameday_algorithms::ids::ReplicaId;
use sim_core::metric_value::Better;
use sim_core::{SimDuration, Time};

use super::backup::{Backups, Loss, Restoration};
use super::{DESTROYED, Data, Due, Shard};
use crate::component::{Env, Kind, Reading};

/// The metrics that a database with backups reports, after all its others.
pub(super) const OF_BACKUPS: [Reading; 6] = [
    // Backups that completed.
    Reading { name: "backups", kind: Kind::Count("backups"), better: Better::Higher },
    // Backups that turned out to be broken in a real or test restore.
    Reading { name: "broken_backups", kind: Kind::Count("backups"), better: Better::Lower },
    // The time from the point to which the data was restored until the loss. Writes in that period were not recovered.
    Reading { name: "rpo", kind: Kind::Span, better: Better::Lower },
    // The time from a loss until the data was available again.
    Reading { name: "rto", kind: Kind::Span, better: Better::Lower },
    // The RPO and RTO measured by a test restore, assuming that all data was lost when the test started.
    Reading { name: "drill_rpo", kind: Kind::Span, better: Better::Lower },
    Reading { name: "drill_rto", kind: Kind::Span, better: Better::Lower },
];
const BACKUPS: u8 = 0;
const BROKEN: u8 = 1;
const RPO: u8 = 2;
const RTO: u8 = 3;
const DRILL_RPO: u8 = 4;
const DRILL_RTO: u8 = 5;

/// Returns the metrics in `own`, followed by the backup metrics.
pub(super) const fn with_backup_metrics<const OWN: usize, const ALL: usize>(own: [Reading; OWN]) -> [Reading; ALL] {
    let mut all = [OF_BACKUPS[0]; ALL];
    let mut next = 0;
    while next < ALL {
        all[next] = if next < OWN { own[next] } else { OF_BACKUPS[next - OWN] };
        next += 1;
    }
    all
}

/// A scheduled event of a backup, a test restore (drill) or a real restore.
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// A backup starts.
    Begin,
    /// The backup that started at this time completes.
    End(Time),
    /// A test restore of the newest backup begins.
    Drill,
    /// The test restore that started at this time ends.
    Drilled(Time, Restoration),
    /// A restore completes.
    Restored,
}

/// The backups of a database, and the state of any data loss and restore.
#[derive(Clone)]
pub(super) struct Archive {
    pub(super) backups: Backups,
    /// Whether the first backup has been scheduled.
    is_planned: bool,
    /// The replicas whose disks the running backup reads.
    read_from: Vec<ReplicaId>,
    /// The shards that have no available replica. Each maps to the data loss that will result if none of its replicas
    /// returns.
    silent: BTreeMap<u16, Loss>,
    /// The current data loss, if a backup can restore it.
    loss: Option<Loss>,
    /// The restore in progress, with the loss that it repairs.
    restoring: Option<(Loss, Restoration)>,
}

impl Archive {
    pub(super) fn new(backups: Backups) -> Archive {
        let (is_planned, read_from, silent, loss, restoring) = Default::default();
        Archive { backups, is_planned, read_from, silent, loss, restoring }
    }

    /// Whether the running backup reads this replica's disk.
    pub(super) fn reads(&self, replica: ReplicaId) -> bool {
        self.read_from.contains(&replica)
    }

    /// Handles the exit of a replica's process. A backup that reads from it is abandoned.
    pub(super) fn ended(&mut self, replica: ReplicaId) {
        if self.reads(replica) {
            self.give_up();
        }
    }

    /// Abandons the running backup, if there is one.
    fn give_up(&mut self) {
        self.backups.give_up();
        self.read_from.clear();
    }

    /// Records whether a shard has any available replica.
    pub(super) fn are_there(&mut self, now: Time, shard: u16, are_there: bool) {
        if are_there {
            self.silent.remove(&shard);
        } else {
            self.silent.entry(shard).or_insert_with(|| self.backups.loss(now, false));
        }
    }

    /// Whether a restore is in progress, during which all reads and writes fail.
    pub(super) fn is_restoring(&self) -> bool {
        self.restoring.is_some()
    }

    /// If lost data is waiting to be restored, the time at which it became unavailable.
    pub(super) fn unavailable_since(&self) -> Option<Time> {
        self.restoring.map(|(loss, _)| loss).or(self.loss).map(|loss| loss.at)
    }
}

impl Data {
    /// Schedules the first backup and the first test restore, unless that has been done.
    pub(super) fn plan_backups(&mut self, env: &mut Env<'_, '_>) {
        let planned = self.archive.as_mut().map(|archive| std::mem::replace(&mut archive.is_planned, true));
        if let Some(backup) = self.settings.backup.clone().filter(|_| planned == Some(false)) {
            self.later(env, backup.first(), Due::Backup(Step::Begin));
            backup.drill_every.into_iter().for_each(|every| self.later(env, every, Due::Backup(Step::Drill)));
        }
    }

    /// Converts an index in `OF_BACKUPS` to an index in all of the database's metrics.
    fn backup_metric_index(&self, reading: u8) -> u8 {
        (self.settings.replication.readings().len() - OF_BACKUPS.len()) as u8 + reading
    }

    fn emit_backup_metric(&self, env: &mut Env<'_, '_>, reading: u8, value: u64) {
        env.emit(self.backup_metric_index(reading), value);
    }

    /// Handles a scheduled backup event.
    pub(super) fn step(&mut self, env: &mut Env<'_, '_>, step: Step) {
        let Some((archive, settings)) = self.archive.as_mut().zip(self.settings.backup.as_ref()) else { return };
        match step {
            Step::Begin => {
                let every = settings.every;
                self.back_up(env);
                self.later(env, every, Due::Backup(Step::Begin));
            }
            Step::End(began) => {
                if archive.backups.end(env.now, began) {
                    archive.read_from.clear();
                    self.emit_backup_metric(env, BACKUPS, 1);
                }
            }
            Step::Drill => {
                let every = settings.drill_every.expect("restore drills are enabled");
                let loss = archive.backups.loss(env.now, false);
                let found = archive.backups.newest(env.now, &loss).filter(|_| archive.unavailable_since().is_none());
                if let Some(found) = found {
                    self.later(env, self.restore_time(&found), Due::Backup(Step::Drilled(env.now, found)));
                }
                self.later(env, every, Due::Backup(Step::Drill));
            }
            Step::Drilled(_, found) if found.is_broken => {
                archive.backups.found_broken(&found);
                // The test restore found a broken backup. Abandon any backup still running, which would have the same
                // defect, and start a new one.
                archive.give_up();
                self.emit_backup_metric(env, BROKEN, 1);
                self.back_up(env);
            }
            Step::Drilled(began, found) => {
                self.emit_backup_metric(env, DRILL_RPO, found.loses.as_nanos());
                self.emit_backup_metric(env, DRILL_RTO, env.now.since(began).as_nanos());
            }
            Step::Restored => self.restored(env),
        }
    }

    /// Starts a backup, if all data is available.
    fn back_up(&mut self, env: &mut Env<'_, '_>) {
        if self.shards.iter().any(|shard| shard.is_dropped) {
            return;
        }
        let held = self.keys.held();
        let shards = (0..).zip(&self.shards).zip(&held).filter(|(_, held)| held.records > 0);
        let source = |((number, shard), _): ((u16, &Shard), _)| {
            shard
                .synced_members(env.now)
                .map(|member| member.replica)
                .min_by_key(|replica| self.leads(env, number, *replica))
        };
        let sources: Option<Vec<ReplicaId>> = shards.map(source).collect();
        let takes = self.copy_time(self.largest());
        let Some(archive) = self.archive.as_mut().filter(|archive| archive.unavailable_since().is_none()) else {
            return;
        };
        if let Some(sources) = sources
            && archive.backups.begin(env.now)
        {
            archive.read_from = sources;
            self.later(env, takes, Due::Backup(Step::End(env.now)));
        }
    }

    /// The time to restore a backup, replay its log and verify it. All shards are restored in parallel.
    fn restore_time(&self, restoration: &Restoration) -> SimDuration {
        let verify = self.settings.backup.as_ref().map_or(SimDuration::ZERO, |backup| backup.verify);
        self.copy_time(self.largest() + restoration.replayed / self.shards.len() as u64) + verify
    }

    /// Handles the loss of these shards' data. If a backup exists, the data is unavailable until it is restored.
    /// Otherwise the shards start empty. `by_mistake` means that the tables were dropped, so the shards lose their
    /// tables as well as their records.
    pub(super) fn lose(&mut self, env: &mut Env<'_, '_>, shards: Range<u16>, by_mistake: bool) {
        let now = env.now;
        if let Some(archive) = &mut self.archive {
            let silent = archive.silent.get(&shards.start).copied().filter(|_| !by_mistake);
            let loss = silent.unwrap_or_else(|| archive.backups.loss(now, by_mistake));
            if archive.unavailable_since().is_some() || archive.backups.newest(now, &loss).is_some() {
                archive.loss.get_or_insert(loss);
                for shard in &mut self.shards[usize::from(shards.start)..usize::from(shards.end)] {
                    shard.is_lost = true;
                    shard.replication.begin_anew(now);
                }
                return;
            }
        }
        for number in shards {
            self.destroy(env, number);
            self.shards[usize::from(number)].is_dropped |= by_mistake;
        }
    }

    /// Empties a shard whose leader restarted without any data. The shard keeps serving requests.
    pub(super) fn restart_empty(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let held = self.keys.held()[usize::from(number)].records;
        let shard = &mut self.shards[usize::from(number)];
        env.emit(DESTROYED, shard.records(held));
        shard.written_since_loss = Some(BTreeSet::new());
        self.emit_records(env);
    }

    /// Permanently discards a shard's data, including on replicas that were still in their initial sync.
    fn destroy(&mut self, env: &mut Env<'_, '_>, number: u16) {
        let held = self.keys.held()[usize::from(number)].records;
        let shard = &mut self.shards[usize::from(number)];
        shard.is_lost = false;
        env.emit(DESTROYED, if shard.is_dropped { 0 } else { held });
        shard.replication.begin_anew(env.now);
        shard.written_since_loss = Some(BTreeSet::new());
    }

    /// If lost data is still waiting to be restored, returns the index of the RTO metric and the time since the loss.
    pub(super) fn unfinished_rto(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let since = self.archive.as_ref().and_then(Archive::unavailable_since);
        since.map(|since| (self.backup_metric_index(RTO), now.since(since))).into_iter().collect()
    }

    /// Starts restoring the newest backup from before the data loss. If no data was lost, uses the newest backup from
    /// before the last breaking migration.
    pub(super) fn restore_backup(&mut self, env: &mut Env<'_, '_>) {
        let Some(archive) = self.archive.as_mut().filter(|archive| !archive.is_restoring()) else { return };
        let until = self.schema.last().unwrap_or(archive.backups.present(env.now));
        let loss = archive.loss.unwrap_or(Loss { at: env.now, until });
        self.try_next(env, loss);
    }

    fn try_next(&mut self, env: &mut Env<'_, '_>, loss: Loss) {
        let Some(archive) = &mut self.archive else { return };
        let found = archive.backups.newest(env.now, &loss);
        archive.restoring = found.map(|found| (loss, found));
        if let Some(found) = found {
            return self.later(env, self.restore_time(&found), Due::Backup(Step::Restored));
        }
        // No usable backup is left, so the operator recreates the tables empty.
        archive.loss = None;
        let lost = (0..self.shards.len() as u16).filter(|shard| self.shards[usize::from(*shard)].is_lost);
        lost.collect::<Vec<_>>().into_iter().for_each(|shard| self.destroy(env, shard));
        self.shards.iter_mut().for_each(|shard| shard.is_dropped = false);
        self.emit_records(env);
    }

    fn restored(&mut self, env: &mut Env<'_, '_>) {
        let Some(archive) = &mut self.archive else { return };
        let (loss, found) = archive.restoring.take().expect("a restore is in progress");
        if found.is_broken {
            archive.backups.found_broken(&found);
            self.emit_backup_metric(env, BROKEN, 1);
            return self.try_next(env, loss);
        }
        archive.give_up();
        archive.silent.clear();
        archive.loss = None;
        let lost = archive.backups.go_back(env.now, found.to);
        self.schema.go_back(found.to.at);
        self.shards.iter_mut().for_each(|shard| (shard.is_lost, shard.is_dropped) = (false, false));
        self.emit_records(env);
        env.emit(self.lost, lost);
        self.emit_backup_metric(env, RPO, found.loses.as_nanos());
        self.emit_backup_metric(env, RTO, env.now.since(loss.at).as_nanos());
    }
}
