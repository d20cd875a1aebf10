//! Database backups and point-in-time recovery.
//!
//! Replication applies every change to all replicas, including mistakes, so no replica can bring back a dropped table.
//! A backup contains the data as of its start, and is unusable until it completes. If the write-ahead log is archived
//! too, a restore can roll forward to any time that the archive covers.
//!
//! Source: PostgreSQL's
//! [base backups and continuous archiving](https://www.postgresql.org/docs/17/continuous-archiving.html).
//!
//! ```text
//! backup ├──────┤                    ├──────┤
//! log    ──┬──────┬──────┬──────┬──────┬──────┬──✗ all disks lost, including the unarchived log segment
//! ```
//!
//! This module is a pure state machine, whose inputs are the time and the number of writes.
//!
//! Not modelled: incremental backups, and backups in which only some records are corrupt.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Draw, Ratio, RequestRng, SettingsError, SimDuration, Time};

/// Backup schedule and restore settings of a database.
///
/// Limitations: backups are always full, and either restore completely or fail. A restore does not reset the number of
/// records to that of the restored point in time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Backup {
    /// Interval between the starts of two backups, at least 1min. Default: 1d.
    pub every: SimDuration,
    /// Offset of the schedule: one backup starts this long after the start of the run, and the others at multiples of
    /// `every` before and after it. Default: 0s.
    pub at: SimDuration,
    /// Retention period of a backup. The newest backup is always kept. Default: 7d.
    pub keep: SimDuration,
    /// Interval at which the write-ahead log is archived, for point-in-time recovery. Default: the log is not archived.
    /// Upstream: PostgreSQL `archive_timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_every: Option<SimDuration>,
    /// Percentage of backups that fail to restore. Once a broken backup is discovered, the cause is fixed and later
    /// backups work. Default: 0%.
    pub broken: Ratio,
    /// Interval between restore drills, which test the newest backup without affecting the database. Default: no
    /// drills.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill_every: Option<SimDuration>,
    /// Duration of the integrity check that follows a restore, before the data is available. Default: 0s.
    pub verify: SimDuration,
}

const DAY: SimDuration = SimDuration::from_secs(86_400);

/// The minimum interval between backups, and between test restores (`drill_every`).
const EVERY_MIN: SimDuration = SimDuration::from_secs(60);

impl Default for Backup {
    fn default() -> Backup {
        Backup {
            every: DAY,
            at: SimDuration::ZERO,
            keep: DAY * 7,
            log_every: None,
            broken: Ratio::ZERO,
            drill_every: None,
            verify: SimDuration::ZERO,
        }
    }
}

impl Backup {
    /// Returns the changes to the backup settings that `gameday advise` may try.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let mut candidates = Vec::new();
        if self.log_every.is_none() {
            candidates.push(CandidateChange::new("log_every", "5min", "log archiving for point-in-time recovery"));
        }
        if self.broken > Ratio::ZERO && self.drill_every.is_none() {
            let every = self.every / 4;
            candidates.push(CandidateChange::new(
                "drill_every",
                format!("\"{every}\""),
                format!("a restore drill every {every}"),
            ));
        }
        candidates
    }

    /// The start time of the first backup in the run.
    pub(super) fn first(&self) -> SimDuration {
        SimDuration::from_nanos(self.at.as_nanos() % self.every.as_nanos())
    }

    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        let &Backup { every, at: _, keep, log_every, broken, drill_every, verify: _ } = self;
        refuse!(every < EVERY_MIN, "every", "must be at least {EVERY_MIN}, got {every}");
        refuse!(keep < every, "keep", "must be at least the backup interval of {every}, got {keep}");
        refuse!(
            log_every == Some(SimDuration::ZERO),
            "log_every",
            "must be greater than 0s; use 1s for near-continuous archiving"
        );
        refuse!(log_every.is_some_and(|log| log >= every), "log_every", "must be shorter than `every`");
        refuse!(broken > Ratio::ONE, "broken", "must be at most 100%, got {broken}");
        refuse!(drill_every.is_some_and(|drill| drill < EVERY_MIN), "drill_every", "must be at least {EVERY_MIN}");
        Ok(())
    }
}

/// A point in the database's history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// The simulated time.
    pub at: Time,
    /// The number of writes acknowledged by that time.
    pub writes: u64,
}

/// A loss or corruption of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The time of the loss.
    pub at: Time,
    /// The latest point to which the write-ahead log could recover the data.
    pub until: Moment,
}

#[derive(Clone, Copy, Debug)]
struct Saved {
    /// The point in the database's history that the backup contains.
    of: Moment,
    /// The backup's age at the start of the run, or zero if it was taken during the run.
    earlier: SimDuration,
    completed_at: Time,
    is_broken: bool,
}

/// The result that restoring a backup would have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restoration {
    /// The start time of the backup, which identifies it.
    pub began: Time,
    /// The point to which the data is restored.
    pub to: Moment,
    /// The length of the period whose writes are lost (the achieved RPO).
    pub loses: SimDuration,
    /// The number of writes that must be replayed from the log.
    pub replayed: u64,
    /// Whether the restore will fail. The operator finds out only when it ends.
    pub is_broken: bool,
}

/// The backups of a database.
#[derive(Clone, Debug)]
pub struct Backups {
    settings: Backup,
    rng: RequestRng,
    /// The completed backups, oldest first.
    saved: Vec<Saved>,
    begun: Option<Moment>,
    /// The number of acknowledged writes in the current data.
    writes: u64,
    /// The point up to which the log is archived.
    logged: Moment,
    /// Whether a broken backup has been discovered, after which new backups always work.
    is_fixed: bool,
}

impl Backups {
    /// Creates the state from validated settings. It starts with the last backup taken before the run.
    pub fn new(settings: Backup, rng: RequestRng) -> Backups {
        let earlier = settings.every.saturating_sub(settings.first());
        let saved = Vec::new();
        let logged = Moment::default();
        let mut backups = Backups { settings, rng, saved, begun: None, writes: 0, logged, is_fixed: false };
        backups.add(Moment::default(), earlier, Time::ZERO);
        backups
    }

    fn add(&mut self, of: Moment, earlier: SimDuration, completed_at: Time) {
        let is_broken = self.rng.chance(self.settings.broken.fraction()) && !self.is_fixed;
        self.saved.push(Saved { of, earlier, completed_at, is_broken });
    }

    /// Records `count` newly acknowledged writes.
    pub fn wrote(&mut self, now: Time, count: u64) {
        self.save_log(now);
        self.writes += count;
    }

    /// Advances the log archive to the last archiving time up to `now`.
    fn save_log(&mut self, now: Time) {
        let Some(every) = self.settings.log_every else { return };
        let at = Time::from_nanos(now.as_nanos() - now.as_nanos() % every.as_nanos());
        if at > self.logged.at {
            self.logged = Moment { at, writes: self.writes };
        }
    }

    /// Returns the current point in the database's history.
    pub fn present(&self, now: Time) -> Moment {
        Moment { at: now, writes: self.writes }
    }

    /// Starts a backup. Returns false if the previous one is still running.
    pub fn begin(&mut self, now: Time) -> bool {
        let is_free = self.begun.is_none();
        self.begun.get_or_insert(Moment { at: now, writes: self.writes });
        is_free
    }

    /// Completes the backup that started at `began`, and deletes expired backups. Returns false if that backup was
    /// abandoned.
    pub fn end(&mut self, now: Time, began: Time) -> bool {
        let Some(of) = self.begun.take_if(|of| of.at == began) else { return false };
        self.add(of, SimDuration::ZERO, now);
        self.delete_old(now);
        true
    }

    /// Abandons the running backup.
    pub fn give_up(&mut self) {
        self.begun = None;
    }

    /// Deletes the backups that are older than the retention period, except the newest.
    fn delete_old(&mut self, now: Time) {
        let newest = self.saved.last().map(|backup| backup.completed_at);
        let is_kept = |backup: &Saved| now.since(backup.of.at) + backup.earlier <= self.settings.keep;
        self.saved.retain(|backup| Some(backup.completed_at) == newest || is_kept(backup));
    }

    /// Describes a loss of all data at `now`. After a mistake, such as a dropped table, the log is intact up to the
    /// last write. After the loss of all disks, only the archived part of the log survives.
    pub fn loss(&mut self, now: Time, by_mistake: bool) -> Loss {
        self.save_log(now);
        let present = self.present(now);
        let newest = self.saved.last().map_or(Moment::default(), |backup| backup.of);
        let is_logged = self.settings.log_every.is_some() && !by_mistake;
        let logged = if newest.at > self.logged.at { newest } else { self.logged };
        Loss { at: now, until: if is_logged { logged } else { present } }
    }

    /// Returns the result of restoring the newest backup from before `loss`, if there is one.
    pub fn newest(&mut self, now: Time, loss: &Loss) -> Option<Restoration> {
        self.delete_old(now);
        let is_from_before = |backup: &&Saved| backup.completed_at <= loss.at && backup.of.at <= loss.until.at;
        let &Saved { of, earlier, is_broken, .. } = self.saved.iter().rfind(is_from_before)?;
        let (to, earlier) =
            if self.settings.log_every.is_some() { (loss.until, SimDuration::ZERO) } else { (of, earlier) };
        let loses = loss.at.since(to.at) + earlier;
        Some(Restoration { began: of.at, to, loses, replayed: to.writes - of.writes, is_broken })
    }

    /// Discards a backup that turned out to be broken, and fixes the cause for later backups.
    pub fn found_broken(&mut self, backup: &Restoration) {
        self.saved.retain(|saved| saved.of.at != backup.began);
        self.is_fixed = true;
    }

    /// Rewinds the data to an earlier point. Returns the number of writes that are lost.
    pub fn go_back(&mut self, now: Time, to: Moment) -> u64 {
        self.saved.retain(|backup| backup.of.at <= to.at);
        self.logged = Moment { at: now, ..to };
        std::mem::replace(&mut self.writes, to.writes) - to.writes
    }
}

#[cfg(test)]
mod tests {
    use sim_core::stats::redundancy;

    use super::*;

    const HOUR: SimDuration = SimDuration::from_secs(3600);

    fn at(hour: u64) -> Time {
        Time::ZERO + HOUR * hour
    }

    /// Simulates 20 hours with one write per hour, and a backup that runs from 02:00 to 03:00.
    fn day(settings: Backup) -> Backups {
        let mut backups = Backups::new(Backup { at: HOUR * 26, ..settings }, RequestRng::new(7));
        for hour in 0..20 {
            match hour {
                2 => assert!(backups.begin(at(2))),
                3 => assert!(backups.end(at(3), at(2))),
                _ => {}
            }
            backups.wrote(at(hour), 1);
        }
        backups
    }

    fn restored(backups: &mut Backups, loss: &Loss) -> Option<(u64, SimDuration)> {
        let restoration = backups.newest(loss.at, loss)?;
        Some((restoration.to.writes, restoration.loses))
    }

    #[test]
    fn a_backup_contains_the_data_as_of_its_start() {
        let mut backups = day(Backup::default());
        let loss = backups.loss(at(20), true);
        assert_eq!(restored(&mut backups, &loss), Some((2, HOUR * 18)));
        assert_eq!(backups.go_back(at(21), Moment { at: at(2), writes: 2 }), 18);
        // Rewinding to the same point again must report no further lost writes.
        assert_eq!(backups.go_back(at(22), Moment { at: at(2), writes: 2 }), 0);
    }

    #[test]
    fn an_incomplete_backup_cannot_be_restored() {
        let mut backups = day(Backup::default());
        assert!(backups.begin(at(20)) && !backups.begin(at(21)));
        let loss = backups.loss(at(20), true);
        assert_eq!(restored(&mut backups, &loss), Some((2, HOUR * 18)));
        backups.give_up();
        assert!(!backups.end(at(21), at(20)));
    }

    #[test]
    fn the_unarchived_log_survives_a_dropped_table_but_not_disk_loss() {
        let mut backups = day(Backup { log_every: Some(HOUR * 3), ..Backup::default() });
        let mistake = backups.loss(at(20), true);
        let fire = backups.loss(at(20), false);
        assert_eq!(restored(&mut backups, &mistake), Some((20, SimDuration::ZERO)));
        assert_eq!(restored(&mut backups, &fire), Some((18, HOUR * 2)));
    }

    #[test]
    fn data_loss_matches_the_analytical_rpo() {
        const MINUTE: SimDuration = SimDuration::from_secs(60);
        for log_every in [None, Some(HOUR)] {
            let mut backups = Backups::new(Backup { log_every, ..Backup::default() }, RequestRng::new(7));
            assert!(backups.begin(at(0)) && backups.end(at(3), at(0)) && backups.begin(at(24)));
            // For each minute until the next backup completes, compute the data loss if all disks failed at that
            // minute.
            let mut loses = |minute| {
                let now = at(3) + MINUTE * minute;
                let loss = backups.loss(now, false);
                backups.newest(now, &loss).expect("a complete backup exists").loses
            };
            let lost: Vec<SimDuration> = (0..24 * 60).map(&mut loses).collect();
            let (worst, mean) = redundancy::Backups { every: DAY, takes: HOUR * 3, log_every }.loss();
            assert_eq!(lost.iter().copied().max(), Some(worst.saturating_sub(MINUTE)));
            assert_eq!(lost.into_iter().sum::<SimDuration>() + MINUTE * (12 * 60), mean * (24 * 60));
        }
    }

    #[test]
    fn a_broken_backup_falls_back_to_an_older_one_and_later_backups_work() {
        let mut backups = day(Backup { broken: Ratio::ONE, ..Backup::default() });
        let loss = backups.loss(at(20), true);
        for loses in [HOUR * 18, HOUR * 42] {
            let found = backups.newest(at(20), &loss).expect("two backups exist");
            assert!(found.is_broken && found.loses == loses);
            backups.found_broken(&found);
        }
        assert_eq!(backups.newest(at(20), &loss), None);
        assert!(backups.begin(at(20)) && backups.end(at(21), at(20)));
        let loss = backups.loss(at(22), true);
        assert!(!backups.newest(at(22), &loss).expect("a backup exists").is_broken);
    }

    #[test]
    fn expired_backups_are_deleted_except_the_newest() {
        let mut backups = day(Backup { keep: DAY, ..Backup::default() });
        backups.delete_old(at(60));
        assert_eq!(backups.saved.len(), 1);
        let loss = backups.loss(at(60), true);
        assert!(backups.newest(at(60), &loss).is_some());
    }
}
