//! One random trial of a Raft group: clients read and write while members crash, are partitioned and are replaced. All
//! faults are then cleared, and the group must recover.
//!
//! A plan determines the faults and the settings. All safety checks are enabled, and each key's history is checked for
//! linearizability.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sim_core::{Distribution, Draw, RequestRng, Seed, SimDuration, Time};

use super::fault_plan::{Fault, Injection, Plan};
use crate::raft::check::{Checks, Rule, Violation};
use crate::raft::group::{Group, GroupSettings, Watch};
use crate::raft::linearizable::{Operation, is_linearizable};
use crate::raft::{Input, Loss, MemberId, Members, Mutant, Output, Payload, Reads, Role, Settings};

const KEYS: usize = 3;
const CLIENTS: usize = 5;
/// The maximum time between snapshots, each taken by a random member.
const SAVES_EVERY: SimDuration = SimDuration::from_millis(100);
/// The interval at which the trial polls for a new term or leader.
const POLL_INTERVAL: SimDuration = SimDuration::from_micros(500);
/// The time allowed for recovery, in multiples of the maximum election timeout.
const RECOVERY_TIMEOUTS: u64 = 20;

/// The replicated key-value state. Each key holds the number of the operation that last wrote it, or 0 if none has.
type State = [u64; KEYS];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RegisterOp {
    Write(u64),
    Read(u64),
}

/// An event that the test schedules.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// A client starts its next operation, and abandons the operation `waits_for` if that is still pending.
    Client {
        client: usize,
        waits_for: u64,
    },
    Save,
    Restart(MemberId),
    /// A member crashes during an election.
    CrashInElection(RequestRng),
    /// This leader crashes or is isolated.
    FailLeader(MemberId, RequestRng),
}

/// A client operation in flight.
struct PendingOperation {
    client: usize,
    key: usize,
    /// The member that received the operation.
    at: MemberId,
    called: u64,
    is_write: bool,
}

struct RaftTrial<W> {
    group: Group<(Checks, W)>,
    rng: RequestRng,
    agenda: BTreeMap<(Time, u64), Event>,
    /// A logical clock that orders events, calls and responses.
    stamp: u64,
    open: BTreeMap<u64, PendingOperation>,
    history: [Vec<Operation<RegisterOp>>; KEYS],
    /// The state and applied index of each member.
    states: Vec<(State, u64)>,
    /// The saved snapshots, indexed by snapshot ID.
    saved: Vec<State>,
    answered: usize,
    /// Whether all faults are over.
    faults_cleared: bool,
    /// The injections that are not yet due. `waiting` holds those that are due but are waiting for an election or a new
    /// leader.
    injections: VecDeque<Injection>,
    waiting: Vec<Injection>,
    /// A pair: (highest term of any member, latest term whose leader the trial has made to fail early).
    terms: (u64, u64),
    /// The member that each client called last.
    last_called: [MemberId; CLIENTS],
}

/// Runs a trial, optionally with a deliberate bug. Returns the observer, and either the number of completed operations
/// or a violation.
pub(super) fn run<W: Watch>(plan: &Plan, mutant: Option<Mutant>, watch: W) -> (W, Result<usize, Violation>) {
    let settings = settings(plan, mutant);
    settings.raft.validate().expect("the settings are valid");
    let seed = plan.seed;
    let members = plan.members;
    let rng = RequestRng::new(plan.seed).branch(0);
    let mut trial = RaftTrial {
        group: Group::new(&settings, Seed::new(seed), (Checks::default(), watch)),
        rng,
        agenda: BTreeMap::new(),
        stamp: 0,
        open: BTreeMap::new(),
        history: Default::default(),
        states: vec![Default::default(); members],
        saved: vec![State::default()],
        answered: 0,
        faults_cleared: false,
        injections: plan.injections.iter().copied().collect(),
        waiting: Vec::new(),
        terms: (0, 0),
        last_called: [MemberId(0); CLIENTS],
    };
    (0..CLIENTS).for_each(|client| trial.plan(SimDuration::from_millis(100), Event::Client { client, waits_for: 0 }));
    trial.plan(SAVES_EVERY, Event::Save);
    let result = trial.run_and_check(plan.clear_at, settings.raft.election_timeout.1 * RECOVERY_TIMEOUTS);
    (trial.group.into_watch().1, result)
}

fn settings(plan: &Plan, mutant: Option<Mutant>) -> GroupSettings {
    let mut rng = RequestRng::new(plan.settings);
    let shortest = SimDuration::from_millis(40 + rng.below(60) as u64);
    let check_quorum = rng.chance(0.5);
    // Clock rates differ by at most 10%, so a lease of two thirds of the election timeout is safe.
    let has_lease = check_quorum && rng.chance(0.5);
    let reads = if has_lease { Reads::Lease(shortest.scale(0.66)) } else { Reads::Confirmed };
    let delay_max = [500, 2_000, 8_000][rng.below(3)];
    let sync_max = [200, 2_000, 10_000][rng.below(3)];
    GroupSettings {
        members: plan.members,
        voters: plan.voters,
        raft: Settings {
            // A narrow range of election timeouts often makes two members campaign at the same time.
            election_timeout: (shortest, shortest + [SimDuration::from_millis(30), shortest][rng.below(2)]),
            heartbeat: shortest / 4,
            pre_vote: rng.chance(0.5),
            check_quorum,
            wait_on_new_term: rng.chance(0.3),
            reads,
            batch: [1, 2, 8][rng.below(3)],
            in_flight: 1 + rng.below(8) as u32,
            chunk: 100,
            overlapping_syncs: rng.chance(0.2),
            trailing: rng.below(20) as u64,
            mutant,
        },
        delay: delay(SimDuration::from_micros(delay_max), [0.0, 0.05, 0.2][rng.below(3)]),
        loss: [0.0, 0.01, 0.1][rng.below(3)],
        duplicates: [0.0, 0.05][rng.below(2)],
        ordered: rng.chance(0.5),
        write: Distribution::Constant(SimDuration::from_micros(rng.below(2) as u64 * 50)),
        sync: Distribution::Uniform { low: SimDuration::from_micros(50), high: SimDuration::from_micros(sync_max) },
        sync_candidate: None,
        rests: rng.chance(0.5),
    }
}

/// Returns a message delay distribution. Most messages take up to `usual`, but the fraction `late` can take long enough
/// to arrive in a later term.
fn delay(usual: SimDuration, late: f64) -> Distribution {
    let uniform = |high| Distribution::Uniform { low: SimDuration::from_micros(50), high };
    Distribution::Mixture(vec![(1.0 - late, uniform(usual)), (late, uniform(SimDuration::from_millis(400)))])
}

impl<W: Watch> RaftTrial<W> {
    fn run_and_check(&mut self, clear_at: Time, timeout: SimDuration) -> Result<usize, Violation> {
        self.run_until(clear_at)?;
        self.clear_faults();
        self.run_until(clear_at + timeout / 2)?;
        // Repeat the membership sync, which starts the current members and stops the removed ones. A membership change
        // may have been reverted since the faults were cleared, which would leave a current member stopped.
        self.sync_membership();
        self.run_until(clear_at + timeout)?;
        if self.check_liveness().is_err() {
            // Without pre-vote, split votes can repeat many times, so allow more time for recovery.
            self.run_until(clear_at + timeout * 5)?;
            self.check_liveness()?;
        }
        self.check_histories()
    }

    fn plan(&mut self, within: SimDuration, event: Event) {
        let after = within.scale(self.rng.unit());
        self.after(after, event);
    }

    fn after(&mut self, span: SimDuration, event: Event) {
        self.stamp += 1;
        self.agenda.insert((self.group.now() + span, self.stamp), event);
    }

    fn run_until(&mut self, end: Time) -> Result<(), Violation> {
        loop {
            let event = self.agenda.first_key_value().map_or(Time::MAX, |((at, _), _)| *at);
            let injection = self.injections.front().map_or(Time::MAX, |injection| injection.at);
            let poll = if self.waiting.is_empty() { Time::MAX } else { self.group.now() + POLL_INTERVAL };
            let next = event.min(injection).min(poll);
            if let Some((id, output)) = self.group.next(next.min(end)) {
                self.serve(id, output);
                continue;
            }
            if let Some(violation) = self.group.watch().0.violation() {
                return Err(violation.clone());
            }
            if next > end {
                return Ok(());
            }
            self.poll();
            if next == event {
                let (_, event) = self.agenda.pop_first().expect("the queue is not empty");
                self.handle(event);
            } else if next == injection {
                let injection = self.injections.pop_front().expect("the queue is not empty");
                let mut rng = RequestRng::new(injection.seed);
                self.inject(injection, self.fault_target(&mut rng), &mut rng);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Client { client, waits_for } => self.start_operation(client, waits_for),
            Event::Restart(id) => self.group.start(id),
            _ if self.faults_cleared => {}
            Event::Save => {
                let id = self.random_member();
                self.compact(id);
                self.plan(SAVES_EVERY, Event::Save);
            }
            Event::CrashInElection(mut rng) => self.crash(self.fault_target(&mut rng), &mut rng),
            Event::FailLeader(id, mut rng) => self.fail_leader(id, &mut rng),
        }
    }

    /// Injects the faults that were waiting for an election or a new leader.
    fn poll(&mut self) {
        let term = self.group.hosts().iter().map(|host| host.member().term()).max().unwrap_or(0);
        if std::mem::replace(&mut self.terms.0, term) < term
            && let Some(mut rng) = self.take(Fault::CrashInElection)
        {
            self.after(SimDuration::from_millis(5).scale(rng.unit()), Event::CrashInElection(rng));
        }
        if let Some(leader) = self.group.leader()
            && self.group.member(leader).term() > self.terms.1
            && let Some(mut rng) = self.take(Fault::ShortLivedLeader)
        {
            self.terms.1 = self.group.member(leader).term();
            let others = Members::first(self.group.hosts().len()).without(leader);
            self.group.cut(leader, others.iter().filter(|_| rng.chance(0.7)).collect());
            let tenure = SimDuration::from_millis([5, 20, 80][rng.below(3)]).scale(rng.unit());
            self.after(tenure, Event::FailLeader(leader, rng));
        }
    }

    /// Removes the first waiting injection of this kind, and returns its random number generator.
    fn take(&mut self, fault: Fault) -> Option<RequestRng> {
        let first = self.waiting.iter().position(|injection| injection.fault == fault)?;
        Some(RequestRng::new(self.waiting.remove(first).seed))
    }

    /// Crashes a leader, or drops all its outgoing messages.
    fn fail_leader(&mut self, id: MemberId, rng: &mut RequestRng) {
        if rng.chance(0.8) {
            self.group.heal();
        }
        match rng.chance(0.5) {
            true => self.crash(id, rng),
            false => self.group.cut(id, Members::first(self.group.hosts().len()).without(id)),
        }
    }

    /// Acts as the application for a member: applies entries, restores snapshots and completes client operations.
    fn serve(&mut self, id: MemberId, output: Output) {
        match output {
            Output::Apply(index) => self.apply(id, index),
            Output::Restore(snapshot) => {
                self.states[id.index()] = (self.saved[snapshot.state as usize], snapshot.last.index);
            }
            Output::Readable(number) => {
                if let Some(PendingOperation { key, .. }) = self.open.get(&number) {
                    let value = self.states[id.index()].0[*key];
                    self.complete(number, RegisterOp::Read(value));
                }
            }
            Output::ReadRefused(number) | Output::Refused(number, _) => {
                if let Some(PendingOperation { client, .. }) = self.open.remove(&number) {
                    self.plan(SimDuration::from_millis(20), Event::Client { client, waits_for: 0 });
                }
            }
            _ => {}
        }
    }

    fn apply(&mut self, id: MemberId, index: u64) {
        for index in self.states[id.index()].1 + 1..=index {
            let entry = self.group.member(id).log().get(index).copied();
            let (state, applied) = &mut self.states[id.index()];
            *applied = index;
            if let Some(Payload::Command(number)) = entry.map(|entry| entry.payload) {
                state[number as usize % KEYS] = number;
                if self.open.get(&number).is_some_and(|open| open.at == id) {
                    let now = self.group.now();
                    self.group.watch_mut().0.acknowledged(now, index, number);
                    self.complete(number, RegisterOp::Write(number));
                }
            }
        }
        self.group.step(id, Input::Applied(index));
    }

    fn complete(&mut self, number: u64, what: RegisterOp) {
        let PendingOperation { client, key, called, .. } = self.open.remove(&number).expect("the operation is pending");
        self.stamp += 1;
        self.history[key].push(Operation { called, answered: self.stamp, what });
        self.answered += 1;
        self.plan(self.pause(), Event::Client { client, waits_for: 0 });
    }

    fn start_operation(&mut self, client: usize, waits_for: u64) {
        if waits_for > 0 {
            match self.open.remove(&waits_for) {
                // An abandoned write may still take effect, so record it in the history as having no response.
                Some(PendingOperation { key, called, is_write: true, .. }) => {
                    self.history[key].push(Operation {
                        called,
                        answered: u64::MAX,
                        what: RegisterOp::Write(waits_for),
                    });
                }
                Some(_) => {}
                // The operation has already ended, so this timeout is stale.
                None => return,
            }
        }
        self.stamp += 1;
        let number = self.stamp;
        let called = self.stamp;
        // Call a random member, the same member as last time, or the current leader.
        let at = match (self.rng.below(5), self.group.leader()) {
            (0, _) | (_, None) => self.random_member(),
            (1 | 2, _) => self.last_called[client],
            (_, Some(leader)) => leader,
        };
        self.last_called[client] = at;
        let is_write = self.rng.chance(0.5);
        self.open.insert(number, PendingOperation { client, key: number as usize % KEYS, at, called, is_write });
        match is_write {
            true => self.group.step(at, Input::Propose(&[number])),
            false => self.group.step(at, Input::Read(number)),
        }
        let at = self.group.now() + SimDuration::from_millis(150);
        self.agenda.insert((at, number), Event::Client { client, waits_for: number });
    }

    /// The maximum client think time. It is longer after the faults are cleared, when a few operations are enough.
    fn pause(&self) -> SimDuration {
        SimDuration::from_millis(if self.faults_cleared { 100 } else { 10 })
    }

    fn random_member(&mut self) -> MemberId {
        MemberId(self.rng.below(self.group.hosts().len()) as u8)
    }

    /// Picks the target of a fault, with a bias towards the leader.
    fn fault_target(&self, rng: &mut RequestRng) -> MemberId {
        let random_member = MemberId(rng.below(self.group.hosts().len()) as u8);
        rng.chance(0.4).then(|| self.group.leader()).flatten().unwrap_or(random_member)
    }

    fn crash(&mut self, id: MemberId, rng: &mut RequestRng) {
        let torn = Loss::Torn(rng.below(4) as u32);
        self.group.crash(id, [Loss::Process, Loss::Power, torn][rng.below(3)]);
        self.after(SimDuration::from_millis([10, 200][rng.below(2)]).scale(rng.unit()), Event::Restart(id));
    }

    fn inject(&mut self, injection: Injection, id: MemberId, rng: &mut RequestRng) {
        let all = Members::first(self.group.hosts().len());
        let some = |rng: &mut RequestRng| all.iter().filter(|_| rng.chance(0.5)).collect::<Members>();
        match injection.fault {
            Fault::CrashInElection | Fault::ShortLivedLeader => self.waiting.push(injection),
            Fault::Crash => self.crash(id, rng),
            Fault::Partition => {
                let part = some(rng);
                self.group.partition(&[part, all.without_all(part)]);
            }
            Fault::Cut => {
                let to = some(rng);
                self.group.cut(id, to.without(id));
            }
            Fault::Heal => self.group.heal(),
            Fault::SlowDisk => {
                let slowness = [1.0, 10.0, 100.0][rng.below(3)];
                self.group.slow_disk(id, slowness);
            }
            Fault::Clock => {
                let rate = 0.95 + 0.1 * rng.unit();
                self.group.set_clock(id, self.group.clock(id), rate);
            }
            Fault::Transfer => {
                if let Some(leader) = self.group.leader() {
                    self.group.step(leader, Input::Transfer(id));
                    if rng.chance(0.5) {
                        // Cut all links to the old leader, so that it does not learn the result of the leadership
                        // transfer.
                        all.without(leader).iter().for_each(|id| self.group.cut(id, Members::NONE.with(leader)));
                    }
                }
            }
            Fault::Reconfigure => {
                if let Some(leader) = self.group.leader() {
                    let voters = some(rng);
                    let learners = all.without_all(voters);
                    if voters.len() >= 2 {
                        self.group.step(leader, Input::Reconfigure { voters, learners });
                    }
                }
            }
        }
    }

    fn compact(&mut self, id: MemberId) {
        let (state, index) = self.states[id.index()];
        if index > 0 && index <= self.group.member(id).applied() {
            self.saved.push(state);
            let bytes = [50, 350][self.rng.below(2)];
            self.group.step(id, Input::Compact { index, state: self.saved.len() as u64 - 1, bytes });
        }
    }

    /// Ends all faults.
    fn clear_faults(&mut self) {
        self.faults_cleared = true;
        self.waiting.clear();
        self.group.heal();
        self.group.set_links(&delay(SimDuration::from_millis(2), 0.0), 0.0, 0.0);
        for id in Members::first(self.group.hosts().len()).iter() {
            self.group.start(id);
            self.group.slow_disk(id, 1.0);
            self.group.set_clock(id, self.group.clock(id), 1.0);
        }
        self.sync_membership();
    }

    /// Starts the current members and stops the removed ones. Without pre-vote, a removed member would keep disrupting
    /// elections.
    fn sync_membership(&mut self) {
        let latest = self
            .group
            .hosts()
            .iter()
            .map(|host| host.member())
            .max_by_key(|member| (member.log().last(), member.configuration().voters.len()));
        let members = latest.expect("a group has members").configuration().members();
        for id in Members::first(self.group.hosts().len()).iter() {
            match members.contains(id) {
                true => self.group.start(id),
                false => self.group.crash(id, Loss::Process),
            }
        }
    }

    /// Checks liveness: there is a leader, it commits entries, and all members have nearly caught up.
    fn check_liveness(&mut self) -> Result<(), Violation> {
        let now = self.group.now();
        let violation = |what: String| Err(Violation { rule: Rule::Liveness, at: now, what });
        let Some(leader) = self.group.leader() else {
            return violation("no member is the leader".to_owned());
        };
        let leader = self.group.member(leader);
        let behind = |id: &MemberId| leader.commit().saturating_sub(self.group.member(*id).commit()) > 100;
        if leader.log().last_index() - leader.commit() > 100 || leader.configuration().is_joint() {
            return violation(format!("{} commits nothing", leader.id()));
        }
        if let Some(id) = leader.configuration().members().iter().find(behind) {
            let has = self.group.member(id).commit();
            let progress = leader.progress(id);
            return violation(format!("{id} has {has} of {}: {progress:?}", leader.commit()));
        }
        if leader.log().term(leader.commit()) != Some(leader.term()) || leader.role() != Role::Leader {
            return violation(format!("{} has committed nothing of its own", leader.id()));
        }
        Ok(())
    }

    fn check_histories(&mut self) -> Result<usize, Violation> {
        for (number, PendingOperation { key, called, is_write, .. }) in &self.open {
            if *is_write {
                self.history[*key].push(Operation {
                    called: *called,
                    answered: u64::MAX,
                    what: RegisterOp::Write(*number),
                });
            }
        }
        for (key, history) in self.history.iter_mut().enumerate() {
            history.sort_by_key(|operation| operation.called);
            let apply = |value: &u64, what: &RegisterOp| match what {
                RegisterOp::Write(written) => Some(*written),
                RegisterOp::Read(read) => (read == value).then_some(*value),
            };
            // Drop each write that was never acknowledged and whose value was never read. Such a write can always be
            // ordered last, so it cannot affect linearizability.
            let read: BTreeSet<u64> = history
                .iter()
                .filter_map(|operation| match operation.what {
                    RegisterOp::Read(value) => Some(value),
                    RegisterOp::Write(_) => None,
                })
                .collect();
            history.retain(|operation| match operation.what {
                RegisterOp::Write(value) => operation.answered < u64::MAX || read.contains(&value),
                RegisterOp::Read(_) => true,
            });
            if is_linearizable(&0, history, apply) == Some(false) {
                let what = format!("no order explains the {} operations on key {key}", history.len());
                return Err(Violation { rule: Rule::Linearizable, at: self.group.now(), what });
            }
        }
        Ok(self.answered)
    }
}
