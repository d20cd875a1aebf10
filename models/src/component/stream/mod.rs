//! The stream component: a partitioned log read by a consumer group, modelled on Kafka.
//!
//! A record's key determines its partition, and each partition has one consumer. A hot key or a slow record therefore
//! delays its own partition, and consumers beyond the partition count are idle. When consumers join, leave or die, a
//! rebalance reassigns partitions, and consumer lag grows meanwhile.
//!
//! The consumers are the replicas of a service, and processing a record is a call to one of them. A consumer polls a
//! batch, processes it and polls again. It processes one record per partition at a time; with fewer workers than
//! partitions, the partitions take turns. `log` models a partition, `group` the rebalance protocol and `assign` the
//! assignors.
//!
//! Not modelled: broker failures, network partitions between brokers and consumers, partition replication, byte-based
//! fetch limits (batches are limited only by record count), retention for other groups, and transactions. Use a
//! `Ledger` to deduplicate records.

pub mod assign;
pub mod group;
pub mod log;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::harm::Harm;
use sim_core::rng::hash_words;
use sim_core::strategy::CandidateChange;
use sim_core::{EventHandle, SimDuration, Time};
use sim_core::{SettingsError, forward_check, metric};

use self::assign::Assignor;
use self::group::{Group, Rules};
use self::log::{Commit, Log};
use super::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, HarmSignal, Kind, ProcessEvent, Reading, Settings, Use,
};
use crate::ids::{ReplicaId, SiteId};
use crate::outcome::Outcome;
use crate::support::refuse::refuse;

/// A partitioned log read by one consumer group, modelled on Kafka.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Stream {
    /// Endpoint that consumes the records, as "service/endpoint".
    pub to: String,
    /// Number of partitions, which is also the maximum number of active consumers.
    /// Upstream: Kafka `kafka-topics --partitions`.
    pub partitions: u32,
    /// Partition assignment strategy. Default: `Range`, as in Kafka. Upstream: Kafka `partition.assignment.strategy`.
    #[serde(default)]
    pub assignor: Assignor,
    /// Maximum number of records per poll, over all of a consumer's partitions. The consumer processes them before it
    /// gives up any partition. Default: 500. Upstream: Kafka `max.poll.records`.
    #[serde(default = "five_hundred")]
    pub max_poll_records: u32,
    /// Maximum time to process one polled batch. After that, the consumer's partitions are reassigned and the records
    /// are processed again. Default: 5min. Upstream: Kafka `max.poll.interval.ms`.
    #[serde(default = "five_minutes")]
    pub max_poll_interval: SimDuration,
    /// Offset commit strategy. `Before` gives at-most-once processing. Default: `Every("5s")`, applied between batches.
    #[serde(default = "every_five_seconds")]
    pub commit: Commit,
    /// Time without heartbeats after which a dead or paused consumer is removed from the group. Default: 45s.
    /// Upstream: Kafka `session.timeout.ms`.
    #[serde(default = "session_timeout")]
    pub session_timeout: SimDuration,
    /// Interval between consumer heartbeats, through which consumers also learn of rebalances. Default: 3s.
    /// Upstream: Kafka `heartbeat.interval.ms`.
    #[serde(default = "three_seconds")]
    pub heartbeat_interval: SimDuration,
    /// Delay before a consumer retries a failed record. Later records in the partition wait too. Default: 1s.
    #[serde(default = "a_second")]
    pub retry_delay: SimDuration,
}

fn five_hundred() -> u32 {
    500
}

fn five_minutes() -> SimDuration {
    SimDuration::from_secs(300)
}

fn every_five_seconds() -> Commit {
    Commit::Every(SimDuration::from_secs(5))
}

fn session_timeout() -> SimDuration {
    SimDuration::from_secs(45)
}

fn three_seconds() -> SimDuration {
    SimDuration::from_secs(3)
}

fn a_second() -> SimDuration {
    SimDuration::from_secs(1)
}

/// More partitions than this are a typing error.
const PARTITIONS_MAX: u32 = 10_000;
/// Keeps partitions apart from other uses of a key.
const PARTITIONS: u64 = 0x7061_7274_6974;

const PUBLISHED: u8 = 0;
const HANDLED: u8 = 1;
const HANDLED_AGAIN: u8 = 2;
const SKIPPED: u8 = 3;
const DELAY: u8 = 4;
const LAG: u8 = 5;
const LAG_OF_WORST: u8 = 6;
const STOPPED: u8 = 7;
const REBALANCES: u8 = 8;
const EXPELLED: u8 = 9;
const FLUSHED: u8 = 10;
const RETRIED: u8 = 11;

impl Settings for Stream {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.partitions == 0, "partitions", "must be at least 1");
        refuse!(
            self.partitions > PARTITIONS_MAX,
            "partitions",
            "must be at most {PARTITIONS_MAX}, got {}",
            self.partitions
        );
        refuse!(self.max_poll_records == 0, "max_poll_records", "must be at least 1");
        refuse!(self.max_poll_interval == SimDuration::ZERO, "max_poll_interval", "must be greater than 0s");
        refuse!(
            matches!(self.commit, Commit::Every(SimDuration::ZERO) | Commit::Records(0)),
            "commit",
            "must be greater than 0; use `Records(1)` to commit after every record"
        );
        refuse!(self.heartbeat_interval == SimDuration::ZERO, "heartbeat_interval", "must be greater than 0s");
        refuse!(
            self.session_timeout <= self.heartbeat_interval,
            "session_timeout",
            "must be longer than `heartbeat_interval` ({})",
            self.heartbeat_interval
        );
        refuse!(
            self.retry_delay == SimDuration::ZERO,
            "retry_delay",
            "must be greater than 0s, or a failing record would loop forever"
        );
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let partitions = self.partitions.saturating_mul(4).min(PARTITIONS_MAX);
        let mut levers = vec![CandidateChange::new("partitions", partitions, format!("{partitions} partitions"))];
        if self.assignor != Assignor::CooperativeSticky {
            levers.push(CandidateChange::new("assignor", "CooperativeSticky", "cooperative rebalancing"));
        }
        let missed = SimDuration::from_secs(10);
        if self.session_timeout > missed && missed > self.heartbeat_interval {
            levers.push(CandidateChange::new("session_timeout", format!("\"{missed}\""), "a shorter session timeout"));
        }
        levers
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("publish")] }
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        vec![("to", &self.to)]
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "published", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: "handled", kind: Kind::Count("records"), better: Better::Neither },
            Reading { name: metric::HANDLED_AGAIN, kind: Kind::Count("records"), better: Better::Lower },
            // Saved as done by a reader that died before it had done them, or failed.
            Reading { name: metric::SKIPPED, kind: Kind::Count("records"), better: Better::Lower },
            // From being published to being done.
            Reading { name: "delay", kind: Kind::Span, better: Better::Lower },
            Reading { name: "lag", kind: Kind::Level("records"), better: Better::Lower },
            // Of the partition that is furthest behind.
            Reading { name: "worst_lag", kind: Kind::Level("records"), better: Better::Lower },
            // Nobody reads them at present.
            Reading { name: "stopped", kind: Kind::Level("partitions"), better: Better::Lower },
            Reading { name: "rebalances", kind: Kind::Count("rebalances"), better: Better::Lower },
            // They live, but stood still or took too long for what they had polled.
            Reading { name: "expelled", kind: Kind::Count("readers"), better: Better::Lower },
            Reading { name: "flushed", kind: Kind::Count("records"), better: Better::Lower },
            Reading { name: "retried", kind: Kind::Count("records"), better: Better::Lower },
        ]
    }

    fn harms(&self) -> Vec<HarmSignal> {
        vec![
            HarmSignal::backlog(&["lag"], &["published"], "delay"),
            HarmSignal::every(Harm::DeadLetters, &[metric::SKIPPED, "flushed"]),
            HarmSignal::rate_with_failures(
                Harm::Redelivery,
                &[metric::HANDLED_AGAIN, "retried"],
                &["handled", "retried"],
                &["expelled"],
            ),
        ]
    }

    fn has_contents(&self) -> bool {
        true
    }

    fn has_backlog(&self) -> bool {
        true
    }

    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel> {
        let rules = Rules {
            assignor: self.assignor,
            heartbeat_interval: self.heartbeat_interval,
            session_timeout: self.session_timeout,
            max_poll_interval: self.max_poll_interval,
            auto_commit_interval: if let Commit::Every(interval) = self.commit { Some(interval) } else { None },
        };
        let partition = Partition { log: Log::new(self.commit), reader: None, rests: false };
        Box::new(Partitions {
            settings: self.clone(),
            site: surroundings.sites[0],
            partitions: vec![partition; self.partitions as usize],
            group: Group::new(rules, self.partitions),
            lags: Lags { partitions: BTreeMap::from([(0, self.partitions)]), sum: 0 },
            readers: BTreeMap::new(),
            programs: 0,
            calls: BTreeMap::new(),
            called: 0,
            generation: 0,
            timer: None,
        })
    }
}

#[derive(Clone)]
struct Partitions {
    settings: Stream,
    site: SiteId,
    partitions: Vec<Partition>,
    group: Group,
    lags: Lags,
    /// By the number of the program.
    readers: BTreeMap<u32, Reader>,
    /// How many programs have joined.
    programs: u32,
    /// Whose calls are under way, and about which partition.
    calls: BTreeMap<u32, (u32, usize)>,
    called: u32,
    /// That of the group when this last looked at it.
    generation: u32,
    /// When the group looks at the clock.
    timer: Option<(Time, EventHandle)>,
}

#[derive(Clone)]
struct Record {
    by: AccessContext,
    since: Time,
    /// How often somebody has begun it.
    tries: u64,
}

#[derive(Clone)]
struct Partition {
    log: Log<Record>,
    /// Whose position it is.
    reader: Option<u32>,
    /// Whether its reader waits before it tries again.
    rests: bool,
}

/// A program that reads, or did and does not know yet that it was expelled.
#[derive(Clone)]
struct Reader {
    replica: ReplicaId,
    /// The partitions that it got when they were last assigned.
    partitions: Vec<usize>,
    /// What it has polled and not done, by partition: the number of the next record, and the records.
    batch: BTreeMap<usize, (u64, VecDeque<Record>)>,
    /// Whether it goes after the records that it is at.
    leaves: bool,
    /// Whether it stands still.
    is_paused: bool,
}

/// How far partitions are behind.
#[derive(Clone)]
struct Lags {
    /// How many are so far behind.
    partitions: BTreeMap<u64, u32>,
    sum: u64,
}

impl Lags {
    fn change(&mut self, from: u64, to: u64) {
        if from == to {
            return;
        }
        let count = self.partitions.get_mut(&from).expect("each partition is counted");
        *count -= 1;
        if *count == 0 {
            self.partitions.remove(&from);
        }
        *self.partitions.entry(to).or_default() += 1;
        self.sum = self.sum + to - from;
    }
}

/// The wake-up for the group; lower numbers are partitions whose reader has waited.
const CLOCK: u64 = u64::MAX;

impl Partitions {
    /// Does something to a partition's records, and keeps count.
    fn change<R>(&mut self, partition: usize, change: impl FnOnce(&mut Log<Record>) -> R) -> R {
        let log = &mut self.partitions[partition].log;
        let before = log.lag();
        let result = change(log);
        self.lags.change(before, log.lag());
        result
    }

    /// A reader that has nothing to do gets records, if there are any that it may have.
    fn poll(&mut self, env: &mut Env<'_, '_>, member: u32) {
        let reader = self.readers.get_mut(&member).expect("it is asked by its number");
        if !reader.batch.is_empty() || reader.leaves {
            return;
        }
        let may_read = |&number: &usize| {
            let partition = &self.partitions[number];
            !partition.rests && partition.log.lag() > 0 && self.group.reader(number) == Some(member)
        };
        let open: Vec<usize> = reader.partitions.iter().copied().filter(may_read).collect();
        if open.is_empty() {
            return;
        }
        self.group.begin(env.now, member);
        // Where there is no room for all they take turns.
        reader.partitions.rotate_left(1);
        let mut room = u64::from(self.settings.max_poll_records);
        for (&number, left) in open.iter().zip((1..=open.len() as u64).rev()) {
            let log = &mut self.partitions[number].log;
            let count = log.lag().min(room.div_ceil(left));
            if count > 0 {
                room -= count;
                let (first, records) = log.poll(count);
                let records = records.map(|record| {
                    record.tries += 1;
                    record.clone()
                });
                reader.batch.insert(number, (first, records.collect()));
            }
        }
        self.save();
        for number in open {
            self.work(env, member, number);
        }
        self.set_timer(env);
    }

    /// A reader begins the next record that it has of a partition, if it has any.
    fn work(&mut self, env: &mut Env<'_, '_>, member: u32, number: usize) {
        let reader = &self.readers[&member];
        let Some((_, records)) = reader.batch.get(&number) else { return };
        let Record { by, tries, .. } = records.front().expect("what is done is removed");
        self.called = self.called.wrapping_add(1);
        self.calls.insert(self.called, (member, number));
        env.call(self.site, reader.replica, self.called, &AccessContext { seed: by.seed.branch(*tries), ..*by });
    }

    /// A reader that has done what it had goes, or asks for more: if it can.
    fn finish(&mut self, now: Time, member: u32) {
        let reader = &self.readers[&member];
        if !reader.batch.is_empty() || reader.is_paused {
            return;
        }
        if reader.leaves {
            self.readers.remove(&member);
            for partition in self.partitions.iter_mut().filter(|partition| partition.reader == Some(member)) {
                partition.log.save();
            }
            self.group.leave(now, member);
        } else {
            self.group.poll(now, member);
        }
        self.save();
    }

    /// Keeps the positions that members of the group have just saved.
    fn save(&mut self) {
        while let Some(number) = self.group.next_saved() {
            self.partitions[number].log.save();
        }
    }

    /// The group looks who is there, and partitions may change hands.
    fn look(&mut self, env: &mut Env<'_, '_>) {
        self.pause(env);
        for member in self.group.pass(env.now) {
            env.emit(EXPELLED, u64::from(self.readers.contains_key(&member)));
            self.lose(member);
        }
        self.save();
        env.emit(REBALANCES, u64::from(self.group.generation() - self.generation));
        self.generation = self.group.generation();
        self.readers.values_mut().for_each(|reader| reader.partitions.clear());
        for number in 0..self.partitions.len() {
            let Some(owner) = self.group.owner(number) else { continue };
            self.hand_over(number, owner);
            if let Some(reader) = self.readers.get_mut(&owner) {
                reader.partitions.push(number);
            }
        }
        let members: Vec<u32> = self.readers.keys().copied().collect();
        for member in members {
            self.poll(env, member);
        }
        let stopped = (0..self.partitions.len()).filter(|&number| self.group.reader(number).is_none()).count();
        env.emit(STOPPED, stopped as u64);
        self.set_timer(env);
        self.tell_lag(env);
    }

    /// Nothing is heard of readers while they stand still.
    fn pause(&mut self, env: &Env<'_, '_>) {
        let has_turned = |(_, reader): &(&u32, &Reader)| env.is_paused(reader.replica) != reader.is_paused;
        let turned: Vec<u32> = self.readers.iter().filter(has_turned).map(|(member, _)| *member).collect();
        for member in turned {
            let reader = self.readers.get_mut(&member).expect("it was found");
            reader.is_paused = !reader.is_paused;
            if reader.is_paused {
                self.group.fall_silent(env.now, member);
            } else {
                self.group.go_on(member);
                self.finish(env.now, member);
            }
        }
        self.save();
    }

    /// A reader is out of the group. What it has done since it last saved its positions is done again.
    fn lose(&mut self, member: u32) {
        for number in 0..self.partitions.len() {
            if self.partitions[number].reader == Some(member) {
                self.partitions[number].reader = None;
                self.change(number, Log::rewind);
            }
        }
    }

    /// A partition is this reader's from now on, who begins where the last one saved its position.
    fn hand_over(&mut self, number: usize, owner: u32) {
        let before = self.partitions[number].reader.replace(owner);
        if before == Some(owner) {
            return;
        }
        // Who saves of its own accord does so when it joins, and not when it is told what it loses (KAFKA-14224).
        if before.is_some() && !matches!(self.settings.commit, Commit::Every(_)) {
            self.partitions[number].log.save();
        }
        self.change(number, Log::rewind);
    }

    fn set_timer(&mut self, env: &mut Env<'_, '_>) {
        // Most of those who are at their records are done before their time is up; so one look is enough for many.
        let Some(next) = self.group.next().filter(|next| self.timer.is_none_or(|(at, _)| *next < at)) else { return };
        if let Some((_, ticket)) = self.timer.take() {
            env.cancel(ticket);
        }
        self.timer = Some((next, env.after(next.since(env.now), CLOCK)));
    }

    fn tell_lag(&self, env: &mut Env<'_, '_>) {
        env.emit(LAG, self.lags.sum);
        env.emit(LAG_OF_WORST, self.lags.partitions.last_key_value().map_or(0, |(lag, _)| *lag));
    }
}

impl ComponentModel for Partitions {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let number = (hash_words(&[user.key, PARTITIONS]) % self.partitions.len() as u64) as usize;
        let record = Record { by: *user, since: env.now, tries: 0 };
        self.change(number, |log| log.append(record));
        env.emit(PUBLISHED, 1);
        if let Some(reader) = self.group.reader(number) {
            self.poll(env, reader);
        }
        self.tell_lag(env);
        Admission::PassOver
    }

    fn answered(&mut self, env: &mut Env<'_, '_>, call: u32, outcome: Outcome) {
        let (member, number) = self.calls.remove(&call).expect("each call is about a record");
        // Who has died has no use for an answer.
        let Some(reader) = self.readers.get_mut(&member) else { return };
        let (next, records) = reader.batch.get_mut(&number).expect("it is at a record");
        let is_reader = self.partitions[number].reader == Some(member);
        if outcome.is_ok() || self.settings.commit == Commit::Before {
            let done = *next;
            *next += 1;
            let since = records.pop_front().expect("it is at one").since;
            if records.is_empty() || reader.leaves {
                reader.batch.remove(&number);
            }
            let is_again = self.change(number, |log| log.finish(done, is_reader));
            env.emit(if outcome.is_ok() { HANDLED } else { SKIPPED }, 1);
            if is_again {
                env.emit(HANDLED_AGAIN, 1);
            } else if outcome.is_ok() {
                env.emit(DELAY, env.now.since(since).as_nanos());
            }
        } else {
            reader.batch.remove(&number);
            if is_reader {
                env.emit(RETRIED, 1);
                self.partitions[number].rests = true;
                env.after(self.settings.retry_delay, number as u64);
            }
        }
        self.work(env, member, number);
        self.finish(env.now, member);
        if self.group.generation() > self.generation || !self.readers.contains_key(&member) {
            return self.look(env);
        }
        self.poll(env, member);
        self.set_timer(env);
        self.tell_lag(env);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        if number == CLOCK {
            self.timer = None;
            return self.look(env);
        }
        self.partitions[number as usize].rests = false;
        if let Some(reader) = self.group.reader(number as usize) {
            self.poll(env, reader);
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if !env.is_behind(replica, self.site) {
            return;
        }
        let member = self.readers.iter().rfind(|(_, reader)| reader.replica == replica).map(|(member, _)| *member);
        match (program, member) {
            (ProcessEvent::Listens, None) => {
                self.programs += 1;
                let (partitions, batch) = Default::default();
                let reader = Reader { replica, partitions, batch, leaves: false, is_paused: false };
                self.readers.insert(self.programs, reader);
                self.group.join(env.now, self.programs);
            }
            (ProcessEvent::Leaves, Some(member)) => {
                self.readers.get_mut(&member).expect("it was found").leaves = true;
                self.finish(env.now, member);
            }
            (ProcessEvent::Ended, Some(member)) => {
                self.group.fall_silent(env.now, member);
                let reader = self.readers.remove(&member).expect("it was found");
                if self.settings.commit == Commit::Before {
                    env.emit(SKIPPED, reader.batch.values().map(|(_, records)| records.len() as u64).sum());
                }
            }
            _ => {}
        }
        self.look(env);
    }

    /// A reader may stand still now, or go on.
    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        if self.readers.values().any(|reader| env.is_paused(reader.replica) != reader.is_paused) {
            self.look(env);
        }
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let undone = self.partitions.iter().flat_map(|partition| partition.log.undone());
        undone.map(|record| (DELAY, now.since(record.since))).collect()
    }

    fn backlog(&self) -> u64 {
        self.lags.sum
    }

    /// Consumers finish the records that they are processing.
    fn flush(&mut self, env: &mut Env<'_, '_>) {
        let in_progress: usize = self.readers.values().map(|reader| reader.batch.len()).sum();
        env.emit(FLUSHED, self.lags.sum.saturating_sub(in_progress as u64));
        for reader in self.readers.values_mut() {
            reader.batch.values_mut().for_each(|(_, records)| records.truncate(1));
        }
        for number in 0..self.partitions.len() {
            self.change(number, Log::flush);
        }
        self.tell_lag(env);
    }

    fn check(&self) {
        let lag: u64 = self.partitions.iter().map(|partition| partition.log.lag()).sum();
        assert_eq!(lag, self.lags.sum, "what was published is done, or still to be done");
        let at_work: usize = self.readers.values().map(|reader| reader.batch.len()).sum();
        let calls = self.calls.values().filter(|(member, _)| self.readers.contains_key(member)).count();
        assert_eq!(at_work, calls, "a reader is at one record of each partition that it has polled");
    }
}
