//! A running stream: appends records to its partitions, and drives the poll loops of the consumers.
//!
//! A batch crosses the network once, so latency delays each poll and not each record. A consumer that cannot reach the
//! brokers finishes its batch, sends no heartbeats, and is removed from the group after the session timeout.

use std::collections::{BTreeMap, VecDeque};

use sim_core::rng::hash_words;
use sim_core::{EventHandle, SimDuration, Time};

use super::group::{Group, Rules};
use super::lags::Lags;
use super::log::{Commit, Log};
use super::{
    BUFFERED, DELAY, EXPELLED, FLUSHED, HANDLED, HANDLED_AGAIN, LAG, LAG_OF_WORST, PUBLISHED, REBALANCES, RETRIED,
    SKIPPED, STOPPED, Stream,
};
use crate::component::queue::publisher::{Outbox, published_at};
use crate::component::{AccessContext, Admission, ComponentModel, Env, ProcessEvent};
use crate::ids::{ReplicaId, SiteId};
use crate::outcome::Outcome;

/// Separates the hash that selects a partition from other uses of a key.
const PARTITIONS: u64 = 0x7061_7274_6974;

#[derive(Clone)]
pub(super) struct Partitions {
    settings: Stream,
    site: SiteId,
    partitions: Vec<Partition>,
    group: Group,
    lags: Lags,
    outbox: Outbox,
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
    /// Whether it is paused or cannot reach the brokers.
    is_silent: bool,
    /// Whether its batch is still crossing the network.
    is_fetching: bool,
}

/// The wake-up for the group's timeouts. Numbers below [`FETCHED`] are partitions whose retry delay has passed.
const CLOCK: u64 = u64::MAX;
/// Added to a member's number for the wake-up at which its batch arrives.
const FETCHED: u64 = 1 << 32;
/// Added to a member's number for the wake-up at which it repeats a fetch that got no response.
const REFETCH: u64 = 2 << 32;
/// Kafka's default `request.timeout.ms`.
const REQUEST_TIMEOUT: SimDuration = SimDuration::from_secs(30);

/// Whether the group hears nothing from a replica.
fn is_silent(env: &Env<'_, '_>, replica: ReplicaId) -> bool {
    env.is_paused(replica) || !env.is_reachable(replica)
}

impl Partitions {
    pub(super) fn new(settings: &Stream, site: SiteId) -> Partitions {
        let rules = Rules {
            assignor: settings.assignor,
            heartbeat_interval: settings.heartbeat_interval,
            session_timeout: settings.session_timeout,
            max_poll_interval: settings.max_poll_interval,
            auto_commit_interval: if let Commit::Every(interval) = settings.commit { Some(interval) } else { None },
        };
        let partition = Partition { log: Log::new(settings.commit), reader: None, rests: false };
        Partitions {
            settings: settings.clone(),
            site,
            partitions: vec![partition; settings.partitions as usize],
            group: Group::new(rules, settings.partitions),
            lags: Lags::new(settings.partitions),
            outbox: Outbox::new(&settings.publisher, BUFFERED),
            readers: BTreeMap::new(),
            programs: 0,
            calls: BTreeMap::new(),
            called: 0,
            generation: 0,
            timer: None,
        }
    }

    /// Does something to a partition's records, and keeps count.
    fn change<R>(&mut self, partition: usize, change: impl FnOnce(&mut Log<Record>) -> R) -> R {
        let log = &mut self.partitions[partition].log;
        let before = log.lag();
        let result = change(log);
        self.lags.change(before, log.lag());
        result
    }

    /// Gives an idle consumer its next batch, if its partitions have records.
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
        if self.fetch(env, member) {
            for number in open {
                self.work(env, member, number);
            }
        }
        self.set_timer(env);
    }

    /// Sends the request for a consumer's batch. Returns whether the batch arrives immediately.
    fn fetch(&mut self, env: &mut Env<'_, '_>, member: u32) -> bool {
        let reader = self.readers.get_mut(&member).expect("only members fetch");
        let Record { by, .. } = reader.batch.values().find_map(|(_, records)| records.front()).expect("it has a batch");
        let request = AccessContext { replica: reader.replica, seed: by.seed.branch(env.now.as_nanos()), ..*by };
        let (delay, wake) = env.round_trip(&request).map_or((REQUEST_TIMEOUT, REFETCH), |time| (time, FETCHED));
        reader.is_fetching = delay > SimDuration::ZERO;
        if reader.is_fetching {
            env.after(delay, wake + u64::from(member));
        }
        !reader.is_fetching
    }

    /// Continues a fetch that was delayed, or that must be repeated.
    fn resume_fetch(&mut self, env: &mut Env<'_, '_>, member: u32, repeats: bool) {
        if !self.readers.contains_key(&member) || (repeats && !self.fetch(env, member)) {
            return;
        }
        let reader = self.readers.get_mut(&member).expect("it was found");
        reader.is_fetching = false;
        for number in reader.batch.keys().copied().collect::<Vec<usize>>() {
            self.work(env, member, number);
        }
    }

    /// Appends a record to the partition of its key.
    fn append(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, since: Time) {
        let number = (hash_words(&[user.key, PARTITIONS]) % self.partitions.len() as u64) as usize;
        self.change(number, |log| log.append(Record { by: *user, since, tries: 0 }));
        env.emit(PUBLISHED, 1);
        if let Some(reader) = self.group.reader(number) {
            self.poll(env, reader);
        }
        self.tell_lag(env);
    }

    /// Starts a consumer's next fetched record of a partition, if there is one.
    fn work(&mut self, env: &mut Env<'_, '_>, member: u32, number: usize) {
        let reader = &self.readers[&member];
        let Some((_, records)) = reader.batch.get(&number) else { return };
        let Record { by, tries, .. } = records.front().expect("what is done is removed");
        self.called = self.called.wrapping_add(1);
        self.calls.insert(self.called, (member, number));
        env.call_local(self.site, reader.replica, self.called, &AccessContext { seed: by.seed.branch(*tries), ..*by });
    }

    /// A reader that has done what it had goes, or asks for more: if it can.
    fn finish(&mut self, now: Time, member: u32) {
        let reader = &self.readers[&member];
        if !reader.batch.is_empty() || reader.is_silent {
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

    /// Tells the group which consumers have stopped or resumed their heartbeats.
    fn pause(&mut self, env: &Env<'_, '_>) {
        let has_turned = |(_, reader): &(&u32, &Reader)| is_silent(env, reader.replica) != reader.is_silent;
        let turned: Vec<u32> = self.readers.iter().filter(has_turned).map(|(member, _)| *member).collect();
        for member in turned {
            let reader = self.readers.get_mut(&member).expect("it was found");
            reader.is_silent = !reader.is_silent;
            if reader.is_silent {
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
        env.emit(LAG, self.lags.total());
        env.emit(LAG_OF_WORST, self.lags.worst());
    }
}

impl ComponentModel for Partitions {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let since = published_at(env);
        self.append(env, user, since);
        Admission::PassOver
    }

    fn unreachable(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, outcome: Outcome) -> Admission {
        self.outbox.hold(env, user, outcome)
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
        if number == Outbox::WAKE {
            for (user, since) in self.outbox.take_arrived(env) {
                self.append(env, &user, since);
            }
            return;
        }
        if number >= FETCHED {
            return self.resume_fetch(env, (number % FETCHED) as u32, number >= REFETCH);
        }
        self.partitions[number as usize].rests = false;
        if let Some(reader) = self.group.reader(number as usize) {
            self.poll(env, reader);
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if program == ProcessEvent::Ended {
            self.outbox.lose(env, replica);
        }
        if !env.is_behind(replica, self.site) {
            return;
        }
        let member = self.readers.iter().rfind(|(_, reader)| reader.replica == replica).map(|(member, _)| *member);
        match (program, member) {
            (ProcessEvent::Listens, None) => {
                self.programs += 1;
                let (partitions, batch) = Default::default();
                // A consumer that cannot reach the brokers joins when it can.
                let is_silent = !env.is_reachable(replica);
                let reader = Reader { replica, partitions, batch, leaves: false, is_silent, is_fetching: false };
                self.readers.insert(self.programs, reader);
                if !is_silent {
                    self.group.join(env.now, self.programs);
                }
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

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        self.outbox.retry(env);
        if self.readers.values().any(|reader| is_silent(env, reader.replica) != reader.is_silent) {
            self.look(env);
        }
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let undone = self.partitions.iter().flat_map(|partition| partition.log.undone());
        let published = undone.map(|record| record.since).chain(self.outbox.published());
        published.map(|since| (DELAY, now.since(since))).collect()
    }

    fn backlog(&self) -> u64 {
        self.lags.total()
    }

    fn delivers_messages(&self) -> bool {
        true
    }

    /// Consumers finish the records that they are processing.
    fn flush(&mut self, env: &mut Env<'_, '_>) {
        let in_progress: usize = self.readers.values().map(|reader| reader.batch.len()).sum();
        env.emit(FLUSHED, self.lags.total().saturating_sub(in_progress as u64));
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
        assert_eq!(lag, self.lags.total(), "what was published is done, or still to be done");
        let at_work: usize =
            self.readers.values().filter(|reader| !reader.is_fetching).map(|reader| reader.batch.len()).sum();
        let calls = self.calls.values().filter(|(member, _)| self.readers.contains_key(member)).count();
        assert_eq!(at_work, calls, "a reader is at one record of each partition that it has polled");
    }
}
