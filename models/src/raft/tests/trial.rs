//! One random trial of a Raft group: clients read and write while members crash, are partitioned and are replaced. All
//! faults are then cleared, and the group must recover.
//!
//! A plan determines the faults and the settings. All safety checks are enabled, and each key's history is checked for
//! linearizability.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sim_core::{Distribution, Draw, RequestRng, Seed, SimDuration, Time};

use super::plan::{Fault, Plan, Strike};
use crate::raft::check::{Checks, Rule, Violation};
use crate::raft::group::{Group, GroupSettings, Watch};
use crate::raft::linearizable::{Operation, is_linearizable};
use crate::raft::{Input, Loss, MemberId, Members, Mutant, Output, Payload, Reads, Role, Settings};

const KEYS: usize = 3;
const CLIENTS: usize = 5;
/// The maximum time between snapshots, each taken by a random member.
const SAVES_EVERY: SimDuration = SimDuration::from_millis(100);
/// The interval at which the trial polls for a new term or leader.
const LOOKS_EVERY: SimDuration = SimDuration::from_micros(500);
/// The time allowed for recovery, in multiples of the maximum election timeout.
const PATIENCE: u64 = 20;

/// The value that each key has: the number of the operation that wrote it, or 0.
type State = [u64; KEYS];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum What {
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
    Ambush(RequestRng),
    /// This leader crashes or is isolated.
    Overthrow(MemberId, RequestRng),
}

/// A client operation in flight.
struct Open {
    client: usize,
    key: usize,
    /// The member that received the operation.
    at: MemberId,
    called: u64,
    is_write: bool,
}

struct Trial<W> {
    group: Group<(Checks, W)>,
    draws: RequestRng,
    agenda: BTreeMap<(Time, u64), Event>,
    /// A logical clock that orders events, calls and responses.
    stamp: u64,
    open: BTreeMap<u64, Open>,
    history: [Vec<Operation<What>>; KEYS],
    /// The state and applied index of each member.
    states: Vec<(State, u64)>,
    /// Snapshots, by their numbers.
    saved: Vec<State>,
    answered: usize,
    /// Whether all faults are over.
    is_calm: bool,
    /// The future injections, and those that are waiting for an election or a new leader.
    strikes: VecDeque<Strike>,
    waiting: Vec<Strike>,
    /// The highest term of any member, and the last term whose leader was made to fail early.
    terms: (u64, u64),
    /// The member that each client called last.
    asked: [MemberId; CLIENTS],
}

/// Runs a trial, optionally with a seeded bug. Returns the observer, and the number of completed operations or a
/// violation.
pub(super) fn run<W: Watch>(plan: &Plan, mutant: Option<Mutant>, watch: W) -> (W, Result<usize, Violation>) {
    let settings = settings(plan, mutant);
    settings.raft.check().expect("the settings make sense");
    let (seed, members, draws) = (plan.seed, plan.members, RequestRng::new(plan.seed).branch(0));
    let mut trial = Trial {
        group: Group::new(&settings, Seed::new(seed), (Checks::default(), watch)),
        draws,
        agenda: BTreeMap::new(),
        stamp: 0,
        open: BTreeMap::new(),
        history: Default::default(),
        states: vec![Default::default(); members],
        saved: vec![State::default()],
        answered: 0,
        is_calm: false,
        strikes: plan.strikes.iter().copied().collect(),
        waiting: Vec::new(),
        terms: (0, 0),
        asked: [MemberId(0); CLIENTS],
    };
    (0..CLIENTS).for_each(|client| trial.plan(SimDuration::from_millis(100), Event::Client { client, waits_for: 0 }));
    trial.plan(SAVES_EVERY, Event::Save);
    let result = trial.live(plan.calm, settings.raft.election_timeout.1 * PATIENCE);
    (trial.group.into_watch().1, result)
}

fn settings(plan: &Plan, mutant: Option<Mutant>) -> GroupSettings {
    let mut draws = RequestRng::new(plan.settings);
    let shortest = SimDuration::from_millis(40 + draws.below(60) as u64);
    let check_quorum = draws.chance(0.5);
    // Clock rates differ by at most 10%, so a lease of two thirds of the election timeout is safe.
    let has_lease = check_quorum && draws.chance(0.5);
    let reads = if has_lease { Reads::Lease(shortest.scale(0.66)) } else { Reads::Confirmed };
    let delay_max = [500, 2_000, 8_000][draws.below(3)];
    let sync_max = [200, 2_000, 10_000][draws.below(3)];
    GroupSettings {
        members: plan.members,
        voters: plan.voters,
        raft: Settings {
            // A narrow range often makes two members campaign at the same time.
            election_timeout: (shortest, shortest + [SimDuration::from_millis(30), shortest][draws.below(2)]),
            heartbeat: shortest / 4,
            pre_vote: draws.chance(0.5),
            check_quorum,
            wait_on_new_term: draws.chance(0.3),
            reads,
            batch: [1, 2, 8][draws.below(3)],
            in_flight: 1 + draws.below(8) as u32,
            chunk: 100,
            overlapping_syncs: draws.chance(0.2),
            trailing: draws.below(20) as u64,
            mutant,
        },
        delay: delay(SimDuration::from_micros(delay_max), [0.0, 0.05, 0.2][draws.below(3)]),
        loss: [0.0, 0.01, 0.1][draws.below(3)],
        duplicates: [0.0, 0.05][draws.below(2)],
        ordered: draws.chance(0.5),
        write: Distribution::Constant(SimDuration::from_micros(draws.below(2) as u64 * 50)),
        sync: Distribution::Uniform { low: SimDuration::from_micros(50), high: SimDuration::from_micros(sync_max) },
        sync_candidate: None,
        rests: draws.chance(0.5),
    }
}

/// Most messages take up to `usual`. The fraction `late` takes long enough to arrive in a later term.
fn delay(usual: SimDuration, late: f64) -> Distribution {
    let uniform = |high| Distribution::Uniform { low: SimDuration::from_micros(50), high };
    Distribution::Mixture(vec![(1.0 - late, uniform(usual)), (late, uniform(SimDuration::from_millis(400)))])
}

impl<W: Watch> Trial<W> {
    fn live(&mut self, calm: Time, patience: SimDuration) -> Result<usize, Violation> {
        self.run_until(calm)?;
        self.mend();
        self.run_until(calm + patience / 2)?;
        // A reverted membership change may have left a member stopped that belongs to the group.
        self.retire();
        self.run_until(calm + patience)?;
        if self.check_service().is_err() {
            // Without pre-vote, split votes can repeat many times, so allow longer.
            self.run_until(calm + patience * 5)?;
            self.check_service()?;
        }
        self.check_histories()
    }

    fn plan(&mut self, within: SimDuration, event: Event) {
        let after = within.scale(self.draws.unit());
        self.after(after, event);
    }

    fn after(&mut self, span: SimDuration, event: Event) {
        self.stamp += 1;
        self.agenda.insert((self.group.now() + span, self.stamp), event);
    }

    fn run_until(&mut self, end: Time) -> Result<(), Violation> {
        loop {
            let event = self.agenda.first_key_value().map_or(Time::MAX, |((at, _), _)| *at);
            let strike = self.strikes.front().map_or(Time::MAX, |strike| strike.at);
            let look = if self.waiting.is_empty() { Time::MAX } else { self.group.now() + LOOKS_EVERY };
            let next = event.min(strike).min(look);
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
            self.look();
            if next == event {
                let (_, event) = self.agenda.pop_first().expect("it was there");
                self.handle(event);
            } else if next == strike {
                let strike = self.strikes.pop_front().expect("it was there");
                let mut draws = RequestRng::new(strike.number);
                self.suffer(strike, self.somebody(&mut draws), &mut draws);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Client { client, waits_for } => self.ask(client, waits_for),
            Event::Restart(id) => self.group.start(id),
            _ if self.is_calm => {}
            Event::Save => {
                let id = self.anybody();
                self.compact(id);
                self.plan(SAVES_EVERY, Event::Save);
            }
            Event::Ambush(mut draws) => self.crash(self.somebody(&mut draws), &mut draws),
            Event::Overthrow(id, mut draws) => self.overthrow(id, &mut draws),
        }
    }

    /// Injects the faults that were waiting for an election or a new leader.
    fn look(&mut self) {
        let term = self.group.hosts().iter().map(|host| host.member().term()).max().unwrap_or(0);
        if std::mem::replace(&mut self.terms.0, term) < term
            && let Some(mut draws) = self.take(Fault::Ambush)
        {
            self.after(SimDuration::from_millis(5).scale(draws.unit()), Event::Ambush(draws));
        }
        if let Some(leader) = self.group.leader()
            && self.group.member(leader).term() > self.terms.1
            && let Some(mut draws) = self.take(Fault::ShortReign)
        {
            self.terms.1 = self.group.member(leader).term();
            let others = Members::first(self.group.hosts().len()).without(leader);
            self.group.cut(leader, others.iter().filter(|_| draws.chance(0.7)).collect());
            let reign = SimDuration::from_millis([5, 20, 80][draws.below(3)]).scale(draws.unit());
            self.after(reign, Event::Overthrow(leader, draws));
        }
    }

    /// Removes the first waiting injection of this kind, and returns its random number generator.
    fn take(&mut self, fault: Fault) -> Option<RequestRng> {
        let first = self.waiting.iter().position(|strike| strike.fault == fault)?;
        Some(RequestRng::new(self.waiting.remove(first).number))
    }

    /// Crashes a leader, or drops all its outgoing messages.
    fn overthrow(&mut self, id: MemberId, draws: &mut RequestRng) {
        if draws.chance(0.8) {
            self.group.heal();
        }
        match draws.chance(0.5) {
            true => self.crash(id, draws),
            false => self.group.cut(id, Members::first(self.group.hosts().len()).without(id)),
        }
    }

    /// Handles a member's output as its owner.
    fn serve(&mut self, id: MemberId, output: Output) {
        match output {
            Output::Apply(index) => self.apply(id, index),
            Output::Restore(snapshot) => {
                self.states[id.index()] = (self.saved[snapshot.state as usize], snapshot.last.index);
            }
            Output::Readable(number) => {
                if let Some(Open { key, .. }) = self.open.get(&number) {
                    let value = self.states[id.index()].0[*key];
                    self.answer(number, What::Read(value));
                }
            }
            Output::ReadRefused(number) | Output::Refused(number, _) => {
                if let Some(Open { client, .. }) = self.open.remove(&number) {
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
                    self.answer(number, What::Write(number));
                }
            }
        }
        self.group.step(id, Input::Applied(index));
    }

    fn answer(&mut self, number: u64, what: What) {
        let Open { client, key, called, .. } = self.open.remove(&number).expect("who is answered has asked");
        self.stamp += 1;
        self.history[key].push(Operation { called, answered: self.stamp, what });
        self.answered += 1;
        self.plan(self.pause(), Event::Client { client, waits_for: 0 });
    }

    fn ask(&mut self, client: usize, waits_for: u64) {
        if waits_for > 0 {
            match self.open.remove(&waits_for) {
                // The write may still take effect.
                Some(Open { key, called, is_write: true, .. }) => {
                    self.history[key].push(Operation { called, answered: u64::MAX, what: What::Write(waits_for) });
                }
                Some(_) => {}
                // The operation has already ended, so this timeout is stale.
                None => return,
            }
        }
        self.stamp += 1;
        let (number, called) = (self.stamp, self.stamp);
        // Call a random member, the same member as last time, or the current leader.
        let at = match (self.draws.below(5), self.group.leader()) {
            (0, _) | (_, None) => self.anybody(),
            (1 | 2, _) => self.asked[client],
            (_, Some(leader)) => leader,
        };
        self.asked[client] = at;
        let is_write = self.draws.chance(0.5);
        self.open.insert(number, Open { client, key: number as usize % KEYS, at, called, is_write });
        match is_write {
            true => self.group.step(at, Input::Propose(&[number])),
            false => self.group.step(at, Input::Read(number)),
        }
        let at = self.group.now() + SimDuration::from_millis(150);
        self.agenda.insert((at, number), Event::Client { client, waits_for: number });
    }

    /// The maximum client think time. It is longer after the faults are cleared, when a few operations are enough.
    fn pause(&self) -> SimDuration {
        SimDuration::from_millis(if self.is_calm { 100 } else { 10 })
    }

    fn anybody(&mut self) -> MemberId {
        MemberId(self.draws.below(self.group.hosts().len()) as u8)
    }

    /// Picks the target of a fault, with a bias towards the leader.
    fn somebody(&self, draws: &mut RequestRng) -> MemberId {
        let anybody = MemberId(draws.below(self.group.hosts().len()) as u8);
        draws.chance(0.4).then(|| self.group.leader()).flatten().unwrap_or(anybody)
    }

    fn crash(&mut self, id: MemberId, draws: &mut RequestRng) {
        let torn = Loss::Torn(draws.below(4) as u32);
        self.group.crash(id, [Loss::Process, Loss::Power, torn][draws.below(3)]);
        self.after(SimDuration::from_millis([10, 200][draws.below(2)]).scale(draws.unit()), Event::Restart(id));
    }

    fn suffer(&mut self, strike: Strike, id: MemberId, draws: &mut RequestRng) {
        let all = Members::first(self.group.hosts().len());
        let some = |draws: &mut RequestRng| all.iter().filter(|_| draws.chance(0.5)).collect::<Members>();
        match strike.fault {
            Fault::Ambush | Fault::ShortReign => self.waiting.push(strike),
            Fault::Crash => self.crash(id, draws),
            Fault::Partition => {
                let part = some(draws);
                self.group.partition(&[part, all.without_all(part)]);
            }
            Fault::Cut => {
                let to = some(draws);
                self.group.cut(id, to.without(id));
            }
            Fault::Heal => self.group.heal(),
            Fault::SlowDisk => {
                let slowness = [1.0, 10.0, 100.0][draws.below(3)];
                self.group.slow_disk(id, slowness);
            }
            Fault::Clock => {
                let rate = 0.95 + 0.1 * draws.unit();
                self.group.set_clock(id, self.group.clock(id), rate);
            }
            Fault::Transfer => {
                if let Some(leader) = self.group.leader() {
                    self.group.step(leader, Input::Transfer(id));
                    if draws.chance(0.5) {
                        // The old leader does not hear what comes of it.
                        all.without(leader).iter().for_each(|id| self.group.cut(id, Members::NONE.with(leader)));
                    }
                }
            }
            Fault::Reconfigure => {
                if let Some(leader) = self.group.leader() {
                    let voters = some(draws);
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
            let bytes = [50, 350][self.draws.below(2)];
            self.group.step(id, Input::Compact { index, state: self.saved.len() as u64 - 1, bytes });
        }
    }

    /// Ends all faults.
    fn mend(&mut self) {
        self.is_calm = true;
        self.waiting.clear();
        self.group.heal();
        self.group.set_links(&delay(SimDuration::from_millis(2), 0.0), 0.0, 0.0);
        for id in Members::first(self.group.hosts().len()).iter() {
            self.group.start(id);
            self.group.slow_disk(id, 1.0);
            self.group.set_clock(id, self.group.clock(id), 1.0);
        }
        self.retire();
    }

    /// Starts the current members and stops the removed ones, which would keep disrupting elections without pre-vote.
    fn retire(&mut self) {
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
    fn check_service(&mut self) -> Result<(), Violation> {
        let now = self.group.now();
        let complain = |what: String| Err(Violation { rule: Rule::Liveness, at: now, what });
        let Some(leader) = self.group.leader() else {
            return complain("nobody leads".to_owned());
        };
        let leader = self.group.member(leader);
        let behind = |id: &MemberId| leader.commit().saturating_sub(self.group.member(*id).commit()) > 100;
        if leader.log().last_index() - leader.commit() > 100 || leader.configuration().is_joint() {
            return complain(format!("{} commits nothing", leader.id()));
        }
        if let Some(id) = leader.configuration().members().iter().find(behind) {
            let (has, progress) = (self.group.member(id).commit(), leader.progress(id));
            return complain(format!("{id} has {has} of {}: {progress:?}", leader.commit()));
        }
        if leader.log().term(leader.commit()) != Some(leader.term()) || leader.role() != Role::Leader {
            return complain(format!("{} has committed nothing of its own", leader.id()));
        }
        Ok(())
    }

    fn check_histories(&mut self) -> Result<usize, Violation> {
        for (number, Open { key, called, is_write, .. }) in &self.open {
            if *is_write {
                self.history[*key].push(Operation { called: *called, answered: u64::MAX, what: What::Write(*number) });
            }
        }
        for (key, history) in self.history.iter_mut().enumerate() {
            history.sort_by_key(|operation| operation.called);
            let act = |value: &u64, what: &What| match what {
                What::Write(written) => Some(*written),
                What::Read(read) => (read == value).then_some(*value),
            };
            // A write that was neither acknowledged nor read can be ordered last, so drop it.
            let read: BTreeSet<u64> = history
                .iter()
                .filter_map(|operation| match operation.what {
                    What::Read(value) => Some(value),
                    What::Write(_) => None,
                })
                .collect();
            history.retain(|operation| match operation.what {
                What::Write(value) => operation.answered < u64::MAX || read.contains(&value),
                What::Read(_) => true,
            });
            if is_linearizable(&0, history, act) == Some(false) {
                let what = format!("no order explains the {} operations on key {key}", history.len());
                return Err(Violation { rule: Rule::Linearizable, at: self.group.now(), what });
            }
        }
        Ok(self.answered)
    }
}
