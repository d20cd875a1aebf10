//! The store component: a key-value store replicated with Raft, modelled on etcd.
//!
//! ```text
//! client ──▶ the member of its choice     ──▶ the leader ──▶ persisted on a quorum
//!    ▲                   │                                             │
//!    └─── response ──────┴─────── applied on the contacted member ◀────┘
//! ```
//!
//! A write completes when the contacted member has applied it. As in etcd, it waits while that member knows no leader,
//! and times out if it is lost on the way or with its leader. With `retry_writes`, the client repeats it whenever the
//! member dies, is partitioned or learns of a new leader. Commands are numbered, so one that appears twice in the log
//! takes effect once (Ongaro's dissertation, section 6.3). Reads follow the group's `reads` setting, except that `peek`
//! returns the member's local state immediately (etcd's serializable reads).
//!
//! A member that waits for its disk sends and applies nothing (`raft/blocking_disk_sync.rs`), so a slow disk on the leader delays
//! every operation and can cause an election. The writes that such a leader accepted are not retried, and time out.
//!
//! A value is the index of the write that produced it, which is enough to detect stale reads.
//!
//! Not modelled: member capacity, value sizes, range queries, transactions and watches. Messages between clients and
//! members have no jitter.

mod clients;
mod linearizability;
mod lock;
mod settings;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{ReplicaId, ServiceId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::raft::check::Rule;
use gameday_algorithms::raft::{Index, Input, MemberId, Members, Output, Payload, Role, Term};
use sim_core::rng::{Draw, RequestRng};
use sim_core::{EventHandle, SimDuration, Time};

use self::clients::Transit;
use self::linearizability::{Histories, OperationResult};
use self::lock::Locks;
pub use self::settings::{AtFollower, Store};
use self::snapshots::Snapshots;
use super::{AccessContext, Admission, BuildContext, ComponentModel, Env, ProcessEvent};
use crate::consensus::ConsensusGroup;
use crate::requests::attribution::Mechanism;

const GET: u8 = 0;
const PUT: u8 = 1;
const PEEK: u8 = 2;
const LOCK: u8 = 3;
/// The operation code for a replica's request to become its service's leader. Scenario steps cannot use this operation.
const CAMPAIGN: u8 = u8::MAX;

// The indices of the store's counter metrics. They start at 4, because 0 to 3 are the latencies of the store's
// operations.
const STALE: u8 = 4;
const COMMITTED: u8 = 5;
const GAVE_UP: u8 = 6;
const EXPIRED: u8 = 7;
const OVERRUN: u8 = 8;
const VIOLATIONS: u8 = 9;

/// A running store: its Raft group and the operations of its clients.
#[derive(Clone)]
struct StoreState {
    settings: Store,
    group: ConsensusGroup,
    /// The leader and term that each member knew at the last check.
    known: Vec<(Option<MemberId>, Term)>,
    /// The epoch of the group at that check.
    known_epoch: u64,
    /// The last entry that each member has applied. This is persisted on its disk.
    reached: Vec<Index>,
    /// The last entry that any member has applied.
    applied: Index,
    /// The members that have restored a snapshot, and still lack much of the log after it.
    catching_up: Members,
    /// The pending operations, including abandoned writes that may still take effect.
    operations: BTreeMap<u64, Operation>,
    /// The id of the operation that each task is waiting for.
    waiting: BTreeMap<TaskId, u64>,
    /// Each abandoned write, as a pair: the highest log index at which a leader has appended it, and its operation id.
    abandoned: BTreeSet<(Index, u64)>,
    last_id: u64,
    /// The last acknowledged write to each key.
    acknowledged: BTreeMap<u64, Index>,
    locks: Locks,
    /// The random stream that staggers the initial leases. For each service's initial leader, it draws the time since
    /// the last lease renewal. It also decides the race of a leader that resumes.
    phases: RequestRng,
    /// The random stream for the network between clients and members.
    losses: RequestRng,
    /// The services that elect their leader with a lock in this store.
    electorates: Vec<ServiceId>,
    histories: Option<Histories>,
    is_broken: bool,
    /// The deadline by which the Raft group must have a leader after all faults have ended. Set only if `check` is
    /// enabled.
    liveness_deadline: Option<Time>,
}

/// The sender of an operation: a task, or a replica that campaigns for leadership.
#[derive(Clone, Copy, Debug)]
struct Client {
    task: Option<TaskId>,
    does: u8,
    replica: ReplicaId,
    key: u64,
}

/// A client operation in progress.
#[derive(Clone)]
struct Operation {
    client: Client,
    since: Time,
    timeout_timer: EventHandle,
    /// The member that the client has contacted, if it can reach one.
    member: Option<MemberId>,
    stage: Stage,
    /// The timer of the message in flight: the request, the command forwarded to the leader, or the response.
    message: Option<EventHandle>,
    /// When the current request or response was first sent, and what becomes of its latest transmission.
    sent: Time,
    transit: Transit,
    /// Whether a member has proposed or forwarded the command, so that it may take effect.
    is_submitted: bool,
    /// The former leader that holds the forwarded command until it knows its successor.
    held_by: Option<MemberId>,
    /// The highest log index at which a leader has appended the command; 0 if none has.
    log_index: Index,
    /// The leader that last accepted the command.
    accepted_by: Option<MemberId>,
    /// The log index at which the command took effect, once it has.
    entry: Option<Index>,
    /// The last write acknowledged before the operation started, which a read must see.
    due: Index,
    /// The applied index of the member when it served the read.
    seen: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The request is in flight to the member, or no member is reachable.
    Sending,
    /// The member is processing the request.
    Processing,
    /// The response is in flight.
    Answered,
    /// The client has stopped waiting.
    Abandoned,
}

/// The kinds of timer. A timer's ID is `operation id * KINDS + kind`. The first kind, `MEMBERS`, is the Raft group's
/// own timer.
const MEMBERS: u64 = 0;
const ARRIVES: u64 = 1;
const FORWARDED: u64 = 2;
const RETURNS: u64 = 3;
const TIMES_OUT: u64 = 4;
const LEASE: u64 = 5;
const LEAVES: u64 = 6;
const LIVENESS_CHECK: u64 = 7;
const KINDS: u64 = 8;

/// How long a client waits before it tries another member after getting no response (etcd's `backoffWaitBetween`).
const PAUSE: SimDuration = SimDuration::from_millis(25);

/// How often a client retransmits a request to a machine that has lost power, in place of TCP's backoff.
const RETRANSMISSION: SimDuration = SimDuration::from_secs(1);

/// How often a leader that resumes appends the writes that have waited for it before it learns of its successor, and
/// so loses them. Two goroutines race for this in etcd, which lost them in two of nine recorded pauses.
const STALE_APPEND_CHANCE: f64 = 0.25;

/// The minimum time that a replica waits before it repeats its request to become its service's leader.
const CAMPAIGN_MIN: SimDuration = SimDuration::from_secs(1);

/// The liveness check requires a leader within this many election timeouts after the last fault ends.
const LIVENESS_TIMEOUTS: u64 = 20;

impl StoreState {
    fn new(settings: &Store, context: BuildContext) -> StoreState {
        let mut group_settings = context.council.expect("a store has members");
        group_settings.checked = settings.check;
        let mut group = ConsensusGroup::new(&group_settings, context.seed);
        if settings.blocking_sync {
            group.block_on_sync();
        }
        if let Some(Snapshots { size, send_per_second, restore_per_second, .. }) = settings.snapshots {
            group.load_state(size.count(), send_per_second.count() as f64, restore_per_second.count() as f64);
        }

        let reached: Vec<Index> = group.ids().map(|id| group.member(id).applied()).collect();
        StoreState {
            catching_up: Members::NONE,
            settings: settings.clone(),
            known: vec![(None, 0); reached.len()],
            known_epoch: 0,
            applied: reached.iter().copied().max().unwrap_or(0),
            reached,
            group,
            operations: BTreeMap::new(),
            waiting: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            last_id: 0,
            acknowledged: BTreeMap::new(),
            locks: Locks::default(),
            phases: RequestRng::new(context.seed.stream("leases").next_u64()),
            losses: RequestRng::new(context.seed.stream("packet loss").next_u64()),
            electorates: context.electorates,
            histories: settings.check.then(Histories::default),
            is_broken: false,
            liveness_deadline: None,
        }
    }

    /// Starts an operation now.
    fn call(&mut self, env: &mut Env<'_, '_>, client: Client) {
        self.call_after(env, client, SimDuration::ZERO);
    }

    /// Starts an operation whose first message is sent after `delay`.
    fn call_after(&mut self, env: &mut Env<'_, '_>, client: Client, delay: SimDuration) {
        self.last_id += 1;
        let id = self.last_id;
        let timeout = match client.task {
            Some(_) => self.settings.timeout,
            None => self.settings.timeout.max(CAMPAIGN_MIN),
        };
        let operation = Operation {
            client,
            since: env.now,
            timeout_timer: env.after(delay + timeout, id * KINDS + TIMES_OUT),
            member: None,
            stage: Stage::Sending,
            message: None,
            sent: env.now,
            transit: Transit::Arrives,
            is_submitted: false,
            held_by: None,
            log_index: 0,
            accepted_by: None,
            entry: None,
            due: self.acknowledged.get(&client.key).copied().unwrap_or(0),
            seen: 0,
        };
        self.operations.insert(id, operation);
        if let Some(task) = client.task {
            self.waiting.insert(task, id);
        }
        if let Some(histories) = self.histories.as_mut().filter(|_| matches!(client.does, GET | PUT)) {
            histories.called(id, client.key);
        }
        self.send(env, id, delay);
    }

    /// Handles the arrival of a request at its member.
    fn arrive(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        let member = operation.member.expect("the operation was sent to a member");
        if !self.group.is_up(member) {
            if self.can_use(env, &self.operations[&id], member) {
                // The client retransmits until it times out or the machine returns.
                env.note_mechanism(Mechanism::PowerlessMember);
                return self.send_to(env, id, Some(member), RETRANSMISSION);
            }
            return self.send(env, id, PAUSE);
        }
        operation.stage = Stage::Processing;
        self.start_operation(env, id);
    }

    /// Processes an operation on the member that received it.
    fn start_operation(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let operation = &self.operations[&id];
        let Operation { entry, member, client, accepted_by, .. } = *operation;
        let member = member.expect("the operation was sent to a member");
        let leader = self.group.member(member).leader();
        let hangs = |id: MemberId| self.group.is_stalled(id) || self.group.is_paused(id);
        if self.group.leader().is_some_and(|id| leader.is_none() && !self.group.reaches(id, member)) {
            env.note_mechanism(Mechanism::IsolatedMember);
        }
        match client.does {
            _ if self.group.is_paused(member) => env.note_mechanism(Mechanism::PausedMember),
            PEEK => self.respond(env, id),
            GET => self.group.step(member, Input::Read(id)),
            _ if entry.is_some_and(|entry| entry <= self.reached[member.index()]) => self.respond(env, id),
            _ if !self.is_repeatable(operation) => {
                if operation.held_by.is_none() && entry.is_none() && accepted_by != leader {
                    env.note_mechanism(Mechanism::LostWrite);
                }
            }
            // Do not retry a write that a leader accepted before it stalled or paused. That leader is still
            // connected, so nothing signals the failure.
            _ if accepted_by.is_some_and(|by| hangs(by) && self.group.reaches(member, by)) => {}
            _ if self.leads(member) => self.propose(member, id),
            // Without a leader, the write waits until one is elected.
            _ => leader.into_iter().for_each(|leader| self.forward_or_redirect(env, id, member, leader)),
        }
    }

    /// Appends a write to the leader's log.
    fn propose(&mut self, leader: MemberId, id: u64) {
        self.group.step(leader, Input::Propose(&[2 * id]));
        let last = self.group.member(leader).log().last_index();
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        operation.log_index = last.max(operation.log_index);
        operation.accepted_by = Some(leader);
        operation.is_submitted = true;
    }

    fn leads(&self, member: MemberId) -> bool {
        self.group.member(member).role() == Role::Leader
    }

    /// Forwards or redirects a write that has arrived at a follower.
    fn forward_or_redirect(&mut self, env: &mut Env<'_, '_>, id: u64, member: MemberId, leader: MemberId) {
        let here = self.group.place(member);
        let there = self.group.place(leader);
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        let home = env.place(operation.client.replica);
        let is_reached = env.reaches(operation.client.replica, leader, there);
        operation.is_submitted |= self.settings.at_follower == AtFollower::Forward;
        match self.settings.at_follower {
            AtFollower::Forward if !self.group.forwards_freely(member, leader) => self.forwarded(id),
            AtFollower::Forward => {
                if let Some(timer) =
                    operation.message.replace(env.after(env.travel(here, there), id * KINDS + FORWARDED))
                {
                    env.cancel(timer);
                }
            }
            AtFollower::Refuse if is_reached => {
                // A client that is redirected to a stale leader backs off first.
                let pause = if self.leads(leader) { SimDuration::ZERO } else { PAUSE };
                self.send_to(env, id, Some(leader), env.travel(here, home) + pause);
            }
            AtFollower::Refuse => {}
        }
    }

    /// Passes a forwarded write to the member that the follower believes to be the leader.
    fn forwarded(&mut self, id: u64) {
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        let member = operation.member.expect("the operation was sent to a member");
        let Some(leader) = self.group.member(member).leader() else { return };

        if self.group.is_paused(leader) {
            operation.accepted_by = Some(leader);
        }
        if self.group.forwards_freely(member, leader) {
            self.relay(leader, id);
        } else {
            self.group.forward(member, leader, id);
        }
    }

    /// Handles a forwarded write on `member`, which passes it on if it no longer leads.
    fn relay(&mut self, member: MemberId, id: u64) {
        let Some(operation) = self.operations.get_mut(&id).filter(|operation| operation.stage == Stage::Processing)
        else {
            return;
        };
        operation.held_by = None;
        let mut race = self.phases.branch(self.group.member(member).term());

        match self.group.member(member).leader() {
            Some(leader) if leader == member => self.propose(leader, id),
            _ if self.settings.retry_writes || !self.group.is_up(member) => {}
            _ if operation.accepted_by == Some(member) && race.chance(STALE_APPEND_CHANCE) => {}
            Some(leader) => self.group.forward(member, leader, id),
            None => operation.held_by = Some(member),
        }
    }

    /// Sends the response from the contacted member.
    fn respond(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let Some(operation) = self.operations.get_mut(&id).filter(|operation| operation.stage == Stage::Processing)
        else {
            return;
        };
        if matches!(operation.client.does, LOCK | CAMPAIGN) && !self.locks.is_first(id) {
            return;
        }
        let member = operation.member.expect("the operation was sent to a member");
        let state = self.reached[member.index()];
        operation.stage = Stage::Answered;
        if let GET | PEEK = operation.client.does {
            env.emit(STALE, u64::from(state < operation.due));
            operation.seen = state;
        }
        operation.sent = env.now;
        operation.transmit(env, id, (&self.group, &mut self.losses), SimDuration::ZERO);
    }

    /// Delivers a response to its client, which retries if it can no longer reach the member.
    fn deliver_response(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let Operation { client, since, timeout_timer, member, entry, seen, .. } = self.operations[&id];
        let member = member.expect("a member has responded");
        if !env.reaches(client.replica, member, self.group.place(member)) && self.is_repeatable(&self.operations[&id]) {
            return self.send(env, id, PAUSE);
        }
        let now = env.now;
        env.cancel(timeout_timer);
        self.operations.remove(&id);
        let Some(task) = client.task else { return self.take_lead(env, id, client.replica) };
        self.waiting.remove(&task);
        env.emit(client.does, now.since(since).as_nanos());
        if client.does == LOCK {
            self.locks.mark_inside(id, task);
            return env.resume(task, Admission::GoIn);
        }
        if let Some(entry) = entry {
            let last = self.acknowledged.entry(client.key).or_default();
            *last = entry.max(*last);
        }
        if let Some(histories) = &mut self.histories {
            let result = entry.map_or(OperationResult::Read(seen), OperationResult::Write);
            let is_consistent = client.does == PEEK || histories.answered(id, client.key, result);
            let checks = self.group.checks().expect("a store with histories has Raft checks");
            if let Some(entry) = entry {
                checks.acknowledged(now, entry, 2 * id);
            }
            if !is_consistent {
                env.emit(VIOLATIONS, 1);
                checks.report(now, Rule::Linearizable, || format!("inconsistent history for key {}", client.key));
            }
        }
        env.resume(task, Admission::PassOver);
    }

    /// Ends an operation with an error. A replica that campaigns tries again.
    fn fail(&mut self, env: &mut Env<'_, '_>, id: u64, outcome: Outcome) {
        let Operation { client, since, .. } = self.operations[&id];
        self.give_up(env, id);

        if let Some(task) = client.task {
            env.emit(GAVE_UP, 1);
            env.resume(task, Admission::Fail(outcome));
        } else {
            self.call_after(env, client, CAMPAIGN_MIN.saturating_sub(env.now.since(since)));
        }
    }

    /// Abandons an operation. An abandoned write may still take effect.
    fn give_up(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let operation = self.operations.get_mut(&id).expect("the operation is pending");
        env.cancel(operation.timeout_timer);
        if let Some(timer) = operation.message.take() {
            env.cancel(timer);
        }
        let was_sent = operation.stage != Stage::Sending;
        operation.stage = Stage::Abandoned;
        let task = operation.client.task;
        let log_index = operation.log_index;
        // Keep tracking the write only while it can still take effect, which is until another entry is applied at its
        // log index.
        if was_sent && operation.entry.is_none() && log_index > self.applied {
            self.abandoned.insert((log_index, id));
        } else {
            self.operations.remove(&id);
        }
        if let Some(task) = task {
            self.waiting.remove(&task);
        }
        if let Some(histories) = &mut self.histories {
            histories.abandoned(id);
        }
        self.send_release(env, id);
    }

    /// Applies a member's committed entries up to `index`.
    #[inline(never)]
    fn apply(&mut self, env: &mut Env<'_, '_>, member: MemberId, index: Index) {
        let first = self.reached[member.index()] + 1;
        self.reached[member.index()] = index.max(self.reached[member.index()]);
        for entry in first..=index {
            let payload = self.group.member(member).log().get(entry).map(|entry| entry.payload);
            let Some(Payload::Command(command)) = payload else { continue };
            let id = command / 2;
            let is_end = command % 2 == 1;
            if entry > self.applied {
                if is_end { self.ended(env, id) } else { self.take_effect(env, id, entry) }
            }
            let operation = self.operations.get(&id).filter(|_| !is_end);
            if operation.is_some_and(|operation| operation.member == Some(member)) {
                self.respond(env, id);
            }
        }
        self.applied = index.max(self.applied);
        while let Some((_, id)) = self.abandoned.first().copied().filter(|(log_index, _)| *log_index <= self.applied) {
            self.abandoned.pop_first();
            self.operations.remove(&id);
        }
        self.group.step(member, Input::Applied(index));
        if self.catching_up.contains(member) && self.applied - index <= self.settings.group.raft.trailing {
            self.end_catching_up(env, member);
        }
        self.compact(member, index);
    }

    /// Executes a command when the first member applies it. Duplicates in the log are ignored.
    fn take_effect(&mut self, env: &mut Env<'_, '_>, id: u64, entry: Index) {
        let Some(operation) = self.operations.get_mut(&id).filter(|operation| operation.entry.is_none()) else {
            return;
        };
        operation.entry = Some(entry);
        let client = operation.client;
        let timeout_timer = operation.timeout_timer;
        let is_abandoned = operation.stage == Stage::Abandoned;
        env.emit(COMMITTED, 1);
        if is_abandoned {
            self.operations.remove(&id);
        }
        if let LOCK | CAMPAIGN = client.does {
            // Cancel the timeout, because a client that is queued for a lock waits indefinitely.
            env.cancel(timeout_timer);
            self.join(env, id, client, is_abandoned);
        } else if let Some(histories) = &mut self.histories {
            histories.written(client.key, entry);
        }
    }

    /// Handles the members' outputs, and then retries the operations waiting at members that have learnt of a new
    /// leader.
    #[inline(always)]
    fn catch_up(&mut self, env: &mut Env<'_, '_>) {
        loop {
            while let Some((member, output)) = self.group.next(env.now) {
                match output {
                    Output::Apply(index) => self.apply(env, member, index),
                    Output::Restore(snapshot) => {
                        if snapshot.last.index > self.reached[member.index()] {
                            self.note_restored(env, member, snapshot.last.index);
                        }
                        // Reset the applied index if the log is empty: the member started with an empty disk, so it has
                        // no state either.
                        let is_new = self.group.member(member).log().last_index() == 0;
                        let reached = &mut self.reached[member.index()];
                        *reached = if is_new { 0 } else { snapshot.last.index.max(*reached) };
                    }
                    Output::Readable(id) => {
                        let asked = self.operations.get(&id).and_then(|operation| operation.member);
                        if asked == Some(member) {
                            self.respond(env, id);
                        }
                    }
                    _ => {}
                }
            }
            if let Some((leader, id)) = self.group.next_forwarded() {
                self.relay(leader, id);
            } else if self.known_epoch == self.group.epoch() || !self.resume_operations(env) {
                return;
            }
        }
    }

    /// Continues the operations that wait at members that have learnt of a new leader. Returns false if none has.
    #[cold]
    fn resume_operations(&mut self, env: &mut Env<'_, '_>) -> bool {
        self.known_epoch = self.group.epoch();
        let mut informed = Members::NONE;
        for (id, known) in self.group.ids().zip(&mut self.known) {
            // A paused member counts as knowing no leader, so that its operations start when it resumes.
            let member = self.group.member(id);
            let current = (member.leader().filter(|_| !self.group.is_paused(id)), member.term());
            if std::mem::replace(known, current) != current && current.0.is_some() {
                informed = informed.with(id);
            }
        }
        if informed.is_empty() {
            return false;
        }

        let processing = self.operations.iter().filter(|(_, operation)| operation.stage == Stage::Processing);
        for id in Vec::from_iter(processing.map(|(id, _)| *id)) {
            let Operation { member, held_by, .. } = self.operations[&id];
            if let Some(holder) = held_by.filter(|member| informed.contains(*member)) {
                self.relay(holder, id);
            } else if member.is_some_and(|member| informed.contains(member)) {
                self.start_operation(env, id);
            }
        }
        true
    }

    /// Handles a timer other than that of the Raft group.
    #[inline(never)]
    fn handle_timer(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let id = number / KINDS;
        let kind = number % KINDS;
        let mut transit = Transit::Arrives;
        if (ARRIVES..=RETURNS).contains(&kind) {
            let operation = self.operations.get_mut(&id).expect("the operation is pending");
            operation.message = None;
            transit = operation.transit;
        }
        self.catch_up(env);
        match kind {
            ARRIVES | RETURNS if transit != Transit::Arrives => self.handle_undelivered(env, id),
            ARRIVES => self.arrive(env, id),
            FORWARDED => self.forwarded(id),
            RETURNS => self.deliver_response(env, id),
            TIMES_OUT => self.fail(env, id, Outcome::Timeout),
            LEASE => self.check_lease(env, id),
            LEAVES => self.end_claim(id),
            LIVENESS_CHECK => self.check_liveness(env.now),
            _ => {}
        }
    }

    /// Reports a liveness violation if there is still no leader by `liveness_deadline`.
    fn check_liveness(&mut self, now: Time) {
        let is_due = self.liveness_deadline.is_some_and(|due| due <= now);
        if is_due && self.group.leader().is_none() {
            let checks = self.group.checks().expect("Raft checks are enabled");
            checks.report(now, Rule::Liveness, || "no leader although no fault is active".to_owned());
        }
    }

    /// Processes the Raft group's pending work, reports leader changes and violations, and schedules its next event.
    fn schedule_next_step(&mut self, env: &mut Env<'_, '_>) {
        self.catch_up(env);
        if self.group.refresh_leader() {
            env.emit_leader(self.group.leader());
        }
        if let Some(rule) = self.group.violation().filter(|_| !self.is_broken) {
            self.is_broken = true;
            // Do not count a linearizability violation here, because it was already counted when the offending response
            // was delivered.
            env.emit(VIOLATIONS, u64::from(rule != Rule::Linearizable));
            env.emit_violation(rule);
        }
        if env.schedule_next_step(&mut self.group, MEMBERS) {
            self.fail_over_clients(env);
        }
    }
}

impl ComponentModel for StoreState {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let AccessContext { task, does, replica, key, .. } = *user;
        self.call(env, Client { task: Some(task), does, replica, key });
        Admission::Wait
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        self.unlock(env, user);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        match event {
            ProcessEvent::Listens => self.campaign(env, replica),
            ProcessEvent::Leaves => self.resign(env, replica),
            ProcessEvent::Ended => self.die(env, replica),
            ProcessEvent::Follows => self.decline(env, replica),
            ProcessEvent::Leads => {}
        }
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _: bool) {
        if self.is_inside(user) {
            return self.unlock(env, user);
        }
        let id = *self.waiting.get(&user.task).expect("a waiting task has an operation");
        self.give_up(env, id);
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        if number == MEMBERS {
            self.group.woken();
        } else {
            self.handle_timer(env, number);
        }
        self.schedule_next_step(env);
    }

    fn council(&self) -> Option<&ConsensusGroup> {
        Some(&self.group)
    }

    fn council_mut(&mut self) -> Option<&mut ConsensusGroup> {
        Some(&mut self.group)
    }

    fn convene(&mut self, env: &mut Env<'_, '_>) {
        self.catch_up(env);
        self.fail_over_clients(env);
        for member in self.catching_up.iter() {
            if !self.group.is_up(member) {
                self.end_catching_up(env, member);
            }
        }
        self.schedule_next_step(env);
        if self.settings.check && self.group.is_healthy() != self.liveness_deadline.is_some() {
            let grace_period = self.settings.group.raft.election_timeout.1 * LIVENESS_TIMEOUTS;
            self.liveness_deadline = self.group.is_healthy().then_some(env.now + grace_period);
            env.after(grace_period, LIVENESS_CHECK);
        }
    }
}
