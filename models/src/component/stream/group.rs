//! A Kafka consumer group: membership and rebalancing.
//!
//! The group rebalances when a member joins, leaves or times out. Members learn of a rebalance at their next heartbeat,
//! finish their current batch and rejoin. Partitions are assigned once all have rejoined. Until then, an eager member
//! consumes nothing. A cooperative member keeps consuming, and only the partitions that move pause until a second
//! rebalance assigns them. A dead or paused member is only detected by its session timeout, which stalls its partitions
//! and any rebalance for that long.
//!
//! A member rejoins and commits offsets only when it polls, after finishing its batch. A member that timed out or
//! exceeded the poll interval finishes its batch without committing, and rejoins as a new member.
//!
//! Source: Apache Kafka's classic protocol (`GroupCoordinator`, `AbstractCoordinator`, `ConsumerCoordinator`), KIP-62
//! and KIP-429.
//!
//! Not modelled: static membership, and the latency of protocol messages.

use std::collections::BTreeMap;

use sim_core::{SimDuration, Time};

use super::assign::{self, Assignor};

/// How long the coordinator waits for more members after the first one joins.
const INITIAL_DELAY: SimDuration = SimDuration::from_secs(3);

/// The settings of a consumer group.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// The partition assignment strategy.
    pub assignor: Assignor,
    /// The interval between heartbeats, through which members also learn of rebalances.
    pub heartbeat_interval: SimDuration,
    /// How long a member may send no heartbeats before it is expelled.
    pub session_timeout: SimDuration,
    /// The maximum time to process a batch, and the maximum time that a rebalance waits for members to rejoin.
    pub max_poll_interval: SimDuration,
    /// The interval at which members commit their offsets automatically, if they do.
    pub auto_commit_interval: Option<SimDuration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The member is consuming.
    Consuming,
    /// The member is consuming, and learns of a rebalance at this time.
    NotifiedAt(Time),
    /// The member knows of the rebalance, and rejoins at its next poll.
    Finishing,
    /// The member has rejoined and is waiting for the other members.
    Joined,
}

#[derive(Clone, Debug)]
struct Member {
    /// When the member joined. Its heartbeats are timed from then.
    since: Time,
    state: State,
    /// The deadline for the next poll, while the member is processing a batch.
    polls_by: Option<Time>,
    /// When the next auto-commit is due. The first poll at or after this time commits the member's offsets.
    commits_at: Time,
    silent_since: Option<Time>,
}

/// The members of a consumer group and their partition assignment.
#[derive(Clone, Debug)]
pub struct Group {
    rules: Rules,
    members: BTreeMap<u32, Member>,
    /// The member that owns each partition. An owner may have stopped sending heartbeats.
    owners: Vec<Option<u32>>,
    /// The partitions with an offset commit that [`Group::next_saved`] has not returned yet.
    committed: Vec<usize>,
    /// The start time and earliest end of the rebalance in progress, if any.
    rebalances: Option<(Time, Time)>,
    /// The number of completed rebalances.
    generation: u32,
}

impl Group {
    /// Creates a group with no members.
    pub fn new(rules: Rules, partitions: u32) -> Group {
        let owners = vec![None; partitions as usize];
        Group { rules, members: BTreeMap::new(), owners, committed: Vec::new(), rebalances: None, generation: 0 }
    }

    /// Adds a member, which starts a rebalance.
    pub fn join(&mut self, now: Time, member: u32) {
        let until = if self.members.is_empty() { now + INITIAL_DELAY } else { now };
        let joined =
            Member { since: now, state: State::Joined, polls_by: None, commits_at: Time::MAX, silent_since: None };
        self.members.insert(member, joined);
        self.rebalance(now, until);
        self.proceed(now);
    }

    /// Removes a member that has committed its offsets, which starts a rebalance.
    pub fn leave(&mut self, now: Time, member: u32) {
        if self.members.remove(&member).is_some() {
            self.rebalance(now, now);
            self.proceed(now);
        }
    }

    /// Records that a member has stopped sending heartbeats, for example because it died or is paused.
    pub fn fall_silent(&mut self, now: Time, member: u32) {
        let Some(known) = self.members.get_mut(&member).filter(|known| known.silent_since.is_none()) else { return };
        known.silent_since = Some(now);
        if known.polls_by.is_none() {
            self.auto_commit(now, member);
        }
    }

    /// Records that a silent member has resumed its heartbeats.
    pub fn go_on(&mut self, member: u32) {
        if let Some(member) = self.members.get_mut(&member) {
            member.silent_since = None;
        }
    }

    /// Records that a member starts to process a batch.
    pub fn begin(&mut self, now: Time, member: u32) {
        self.auto_commit(now, member);
        let polls_by = now + self.rules.max_poll_interval;
        self.members.get_mut(&member).expect("only members get records").polls_by = Some(polls_by);
    }

    /// Records that a consumer has finished its batch and polls again. If it was expelled, it rejoins.
    pub fn poll(&mut self, now: Time, member: u32) {
        self.auto_commit(now, member);
        let Some(known) = self.members.get_mut(&member) else { return self.join(now, member) };
        known.polls_by = None;
        if self.rebalances.is_some() {
            self.proceed(now);
        }
    }

    /// Commits a polling member's offsets if its auto-commit interval has passed.
    fn auto_commit(&mut self, now: Time, member: u32) {
        let (Some(interval), Some(known)) = (self.rules.auto_commit_interval, self.members.get_mut(&member)) else {
            return;
        };
        if known.commits_at <= now && matches!(known.state, State::Consuming | State::NotifiedAt(_)) {
            // Keep an idle member's commits on their regular schedule: a real consumer polls continuously while idle,
            // so it would have committed on time.
            let late = if known.polls_by.is_none() { now.since(known.commits_at).as_nanos() } else { 0 };
            known.commits_at = now + (interval - SimDuration::from_nanos(late % interval.as_nanos()));
            self.commit(member);
        }
    }

    /// Commits the offsets of a member's partitions.
    fn commit(&mut self, member: u32) {
        let owned = self.owners.iter().enumerate().filter(|(_, owner)| **owner == Some(member));
        self.committed.extend(owned.map(|(partition, _)| partition));
    }

    /// Removes and returns the next partition whose offset has been committed.
    pub fn next_saved(&mut self) -> Option<usize> {
        self.committed.pop()
    }

    /// Returns the member that may currently poll a partition.
    pub fn reader(&self, partition: usize) -> Option<u32> {
        let owner = self.owners[partition]?;
        let Member { state, silent_since, .. } = self.members[&owner];
        let reads = matches!(state, State::Consuming | State::NotifiedAt(_));
        let may_read = reads || self.rules.assignor == Assignor::CooperativeSticky;
        (may_read && silent_since.is_none()).then_some(owner)
    }

    /// Returns the member that owns a partition, even if that member has stopped sending heartbeats.
    pub fn owner(&self, partition: usize) -> Option<u32> {
        self.owners[partition]
    }

    /// Returns the number of completed rebalances.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// Returns when [`Group::pass`] must be called next, unless another event comes first.
    pub fn next(&self) -> Option<Time> {
        let of_members = self.members.values().flat_map(|member| [self.expelled_at(member), member.learns_at()]);
        let is_ready = self.members.values().all(|member| member.state == State::Joined);
        let ends = self.rebalances.filter(|_| is_ready).map(|(_, until)| until);
        of_members.flatten().chain(ends).min()
    }

    /// Returns when a member is expelled unless it polls or resumes its heartbeats first.
    fn expelled_at(&self, member: &Member) -> Option<Time> {
        let Some(since) = member.silent_since else { return member.polls_by };
        let missed = since + self.rules.session_timeout;
        // A member that has not rejoined by the rebalance timeout is expelled.
        Some(self.rebalances.map_or(missed, |(began, _)| missed.min(began + self.rules.max_poll_interval)))
    }

    /// Advances to `now`. Returns the members expelled for exceeding the session timeout or the poll interval.
    pub fn pass(&mut self, now: Time) -> Vec<u32> {
        let is_out = |member: &Member| self.expelled_at(member).is_some_and(|at| at <= now);
        let expelled: Vec<u32> = self.members.iter().filter(|(_, member)| is_out(member)).map(|(id, _)| *id).collect();
        if !expelled.is_empty() {
            self.members.retain(|id, _| !expelled.contains(id));
            self.rebalance(now, now);
        }
        for member in self.members.values_mut().filter(|member| member.learns_at().is_some_and(|at| at <= now)) {
            member.state = State::Finishing;
        }
        self.proceed(now);
        expelled
    }

    /// Starts or extends a rebalance. Members learn of it at their next heartbeat.
    fn rebalance(&mut self, now: Time, until: Time) {
        let interval = self.rules.heartbeat_interval;
        for member in self.members.values_mut().filter(|member| member.state == State::Consuming) {
            let beats = now.since(member.since).as_nanos() / interval.as_nanos() + 1;
            member.state = State::NotifiedAt(member.since + interval * beats);
        }
        let (since, before) = self.rebalances.unwrap_or((now, until));
        self.rebalances = (!self.members.is_empty()).then_some((since, before.max(until)));
        let Group { members, owners, .. } = self;
        for owner in owners {
            *owner = owner.filter(|owner| members.contains_key(owner));
        }
    }

    /// Rejoins the members that are ready to poll, and assigns the partitions once all members have rejoined.
    fn proceed(&mut self, now: Time) {
        let joins = |member: &Member| {
            member.state == State::Finishing && member.polls_by.is_none() && member.silent_since.is_none()
        };
        while let Some((&id, member)) = self.members.iter_mut().find(|(_, member)| joins(member)) {
            member.state = State::Joined;
            self.commit(id);
        }
        let is_ready = self.members.values().all(|member| member.state == State::Joined);
        if is_ready && self.rebalances.is_some_and(|(_, until)| until <= now) {
            self.assign(now);
        }
    }

    fn assign(&mut self, now: Time) {
        self.generation += 1;
        self.rebalances = None;
        let owned = |id| {
            let mine = self.owners.iter().zip(0..).filter(move |(owner, _)| **owner == Some(id));
            mine.map(|(_, partition)| (0, partition)).collect()
        };
        let members: Vec<assign::Member> =
            self.members.keys().map(|&id| assign::Member { topics: [0].into(), owns: owned(id), turn: id }).collect();
        let assigned = assign::assign(self.rules.assignor, &[self.owners.len() as u32], &members);
        let before: Vec<Option<u32>> = self.owners.iter_mut().map(Option::take).collect();
        for ((id, member), partitions) in self.members.iter_mut().zip(assigned) {
            member.state = State::Consuming;
            member.commits_at = now + self.rules.auto_commit_interval.unwrap_or(SimDuration::MAX);
            for (_, partition) in partitions {
                self.owners[partition as usize] = Some(*id);
            }
        }
        // A cooperative rebalance only revokes the partitions that move. Start a second rebalance to assign them, once
        // their previous owners have polled and rejoined.
        let taken: Vec<u32> =
            self.owners.iter().zip(before).filter_map(|(owner, before)| before.filter(|_| owner.is_none())).collect();
        if !taken.is_empty() {
            for id in &taken {
                self.members.get_mut(id).expect("the previous owner is a member").state = State::Finishing;
            }
            self.rebalance(now, now);
            self.proceed(now);
        }
    }
}

impl Member {
    /// Returns when the member learns of the pending rebalance.
    fn learns_at(&self) -> Option<Time> {
        if let State::NotifiedAt(at) = self.state { Some(at).filter(|_| self.silent_since.is_none()) } else { None }
    }
}
