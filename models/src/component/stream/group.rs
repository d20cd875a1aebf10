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

/// How long the coordinator waits for more members when the first one comes.
const INITIAL_DELAY: SimDuration = SimDuration::from_secs(3);

/// How a group is set.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// Who gets what.
    pub assignor: Assignor,
    /// How often members tell that they live, and learn of rebalances.
    pub heartbeat_interval: SimDuration,
    /// How long a member may be silent.
    pub session_timeout: SimDuration,
    /// How long a member may take for what it has polled, and a rebalance for those who have not joined.
    pub max_poll_interval: SimDuration,
    /// How often members save their positions of their own accord, if they do.
    pub auto_commit_interval: Option<SimDuration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It reads.
    Reads,
    /// It reads, and will then learn of a rebalance.
    Learns(Time),
    /// It knows, and joins when it polls.
    Finishes,
    /// It waits for the others.
    Joined,
}

#[derive(Clone, Debug)]
struct Member {
    /// When it came: its heartbeats count from there.
    since: Time,
    state: State,
    /// While it is at what it has polled: when it has to poll again.
    polls_by: Option<Time>,
    /// When it saves its positions, if it polls then.
    saves_at: Time,
    silent_since: Option<Time>,
}

/// The members of a group and what they read.
#[derive(Clone, Debug)]
pub struct Group {
    rules: Rules,
    members: BTreeMap<u32, Member>,
    /// Who reads each partition, or did when it fell silent.
    owners: Vec<Option<u32>>,
    /// Partitions whose position was saved, and nobody has asked.
    saved: Vec<usize>,
    /// While it rebalances: since when, and the earliest end.
    rebalances: Option<(Time, Time)>,
    /// How often partitions were assigned.
    generation: u32,
}

impl Group {
    /// Nobody reads these partitions yet.
    pub fn new(rules: Rules, partitions: u32) -> Group {
        let owners = vec![None; partitions as usize];
        Group { rules, members: BTreeMap::new(), owners, saved: Vec::new(), rebalances: None, generation: 0 }
    }

    /// A member comes.
    pub fn join(&mut self, now: Time, member: u32) {
        let until = if self.members.is_empty() { now + INITIAL_DELAY } else { now };
        let joined =
            Member { since: now, state: State::Joined, polls_by: None, saves_at: Time::MAX, silent_since: None };
        self.members.insert(member, joined);
        self.rebalance(now, until);
        self.proceed(now);
    }

    /// A member goes, after it has saved its positions.
    pub fn leave(&mut self, now: Time, member: u32) {
        if self.members.remove(&member).is_some() {
            self.rebalance(now, now);
            self.proceed(now);
        }
    }

    /// A member has died, or stands still.
    pub fn fall_silent(&mut self, now: Time, member: u32) {
        let Some(known) = self.members.get_mut(&member).filter(|known| known.silent_since.is_none()) else { return };
        known.silent_since = Some(now);
        if known.polls_by.is_none() {
            self.save_in_time(now, member);
        }
    }

    /// A member that stood still goes on.
    pub fn go_on(&mut self, member: u32) {
        if let Some(member) = self.members.get_mut(&member) {
            member.silent_since = None;
        }
    }

    /// A member that has polled gets records.
    pub fn begin(&mut self, now: Time, member: u32) {
        self.save_in_time(now, member);
        let polls_by = now + self.rules.max_poll_interval;
        self.members.get_mut(&member).expect("only members get records").polls_by = Some(polls_by);
    }

    /// Somebody has done what it got, and polls again. If it is no member any more, it comes back.
    pub fn poll(&mut self, now: Time, member: u32) {
        self.save_in_time(now, member);
        let Some(known) = self.members.get_mut(&member) else { return self.join(now, member) };
        known.polls_by = None;
        if self.rebalances.is_some() {
            self.proceed(now);
        }
    }

    /// A member that polls saves its positions if it is time.
    fn save_in_time(&mut self, now: Time, member: u32) {
        let (Some(interval), Some(known)) = (self.rules.auto_commit_interval, self.members.get_mut(&member)) else {
            return;
        };
        if known.saves_at <= now && matches!(known.state, State::Reads | State::Learns(_)) {
            // Who waits for records polls all the time, and has saved when it was time.
            let late = if known.polls_by.is_none() { now.since(known.saves_at).as_nanos() } else { 0 };
            known.saves_at = now + (interval - SimDuration::from_nanos(late % interval.as_nanos()));
            self.save(member);
        }
    }

    /// A member saves how far it is with what it owns.
    fn save(&mut self, member: u32) {
        let owned = self.owners.iter().enumerate().filter(|(_, owner)| **owner == Some(member));
        self.saved.extend(owned.map(|(partition, _)| partition));
    }

    /// The next partition whose reader has just saved how far it is.
    pub fn next_saved(&mut self) -> Option<usize> {
        self.saved.pop()
    }

    /// Who may poll a partition at present.
    pub fn reader(&self, partition: usize) -> Option<u32> {
        let owner = self.owners[partition]?;
        let Member { state, silent_since, .. } = self.members[&owner];
        let reads = matches!(state, State::Reads | State::Learns(_));
        let may_read = reads || self.rules.assignor == Assignor::CooperativeSticky;
        (may_read && silent_since.is_none()).then_some(owner)
    }

    /// Who has a partition, silent or not.
    pub fn owner(&self, partition: usize) -> Option<u32> {
        self.owners[partition]
    }

    /// How often partitions were assigned.
    pub fn generation(&self) -> u32 {
        self.generation
    }

    /// When [`Group::pass`] is due, if nothing else happens before.
    pub fn next(&self) -> Option<Time> {
        let of_members = self.members.values().flat_map(|member| [self.expelled_at(member), member.learns_at()]);
        let is_ready = self.members.values().all(|member| member.state == State::Joined);
        let ends = self.rebalances.filter(|_| is_ready).map(|(_, until)| until);
        of_members.flatten().chain(ends).min()
    }

    /// When a member is out, if it does not stir before.
    fn expelled_at(&self, member: &Member) -> Option<Time> {
        let Some(since) = member.silent_since else { return member.polls_by };
        let missed = since + self.rules.session_timeout;
        // Who has not joined by the end of a rebalance is not waited for.
        Some(self.rebalances.map_or(missed, |(began, _)| missed.min(began + self.rules.max_poll_interval)))
    }

    /// Time passes. Who was silent or did not poll for too long, and is expelled.
    pub fn pass(&mut self, now: Time) -> Vec<u32> {
        let is_out = |member: &Member| self.expelled_at(member).is_some_and(|at| at <= now);
        let expelled: Vec<u32> = self.members.iter().filter(|(_, member)| is_out(member)).map(|(id, _)| *id).collect();
        if !expelled.is_empty() {
            self.members.retain(|id, _| !expelled.contains(id));
            self.rebalance(now, now);
        }
        for member in self.members.values_mut().filter(|member| member.learns_at().is_some_and(|at| at <= now)) {
            member.state = State::Finishes;
        }
        self.proceed(now);
        expelled
    }

    /// Members are told at their next heartbeats.
    fn rebalance(&mut self, now: Time, until: Time) {
        let interval = self.rules.heartbeat_interval;
        for member in self.members.values_mut().filter(|member| member.state == State::Reads) {
            let beats = now.since(member.since).as_nanos() / interval.as_nanos() + 1;
            member.state = State::Learns(member.since + interval * beats);
        }
        let (since, before) = self.rebalances.unwrap_or((now, until));
        self.rebalances = (!self.members.is_empty()).then_some((since, before.max(until)));
        let Group { members, owners, .. } = self;
        for owner in owners {
            *owner = owner.filter(|owner| members.contains_key(owner));
        }
    }

    /// Whoever polls joins, and when all have joined the partitions are assigned.
    fn proceed(&mut self, now: Time) {
        let joins = |member: &Member| {
            member.state == State::Finishes && member.polls_by.is_none() && member.silent_since.is_none()
        };
        while let Some((&id, member)) = self.members.iter_mut().find(|(_, member)| joins(member)) {
            member.state = State::Joined;
            self.save(id);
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
            member.state = State::Reads;
            member.saves_at = now + self.rules.auto_commit_interval.unwrap_or(SimDuration::MAX);
            for (_, partition) in partitions {
                self.owners[partition as usize] = Some(*id);
            }
        }
        // What was only taken away is handed over as soon as whoever had it has polled, and joined again.
        let taken: Vec<u32> =
            self.owners.iter().zip(before).filter_map(|(owner, before)| before.filter(|_| owner.is_none())).collect();
        if !taken.is_empty() {
            for id in &taken {
                self.members.get_mut(id).expect("who had it is there").state = State::Finishes;
            }
            self.rebalance(now, now);
            self.proceed(now);
        }
    }
}

impl Member {
    /// When it learns of a rebalance.
    fn learns_at(&self) -> Option<Time> {
        if let State::Learns(at) = self.state { Some(at).filter(|_| self.silent_since.is_none()) } else { None }
    }
}
