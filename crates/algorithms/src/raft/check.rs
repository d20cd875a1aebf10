//! Checks Raft's safety properties after every step of every member.
//!
//! The checks cover the five properties in figure 3 of the Raft paper, and their consequences. They also cover the
//! property that implementations break most often: a committed entry is on the disks of a quorum. [`Checks`] observes
//! all members at once, and keeps its own record of every entry and of the commit index. To run a group without the
//! overhead of checks, use `()` as its observer.
//!
//! The code that drives the group must report which writes it has acknowledged to clients. Client histories are checked
//! by [`linearizable`](super::linearizable).
//!
//! Not checked here: liveness, which tests check with a timeout.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use sim_core::Time;

use super::configuration::{Configuration, MemberId, Members};
use super::group::{Host, Watch};
use super::journal::Loss;
use super::log::{Entry, Index, Payload, Position, Term};
use super::member::{Input, Member, Output, Role};
use crate::support::labelled::labelled;

labelled! {
    /// A property that Raft guarantees.
    pub enum Rule {
        /// A term has one leader at most.
        ElectionSafety = "election safety",
        /// A leader never changes or removes entries of its log.
        LeaderAppendOnly = "leader append-only",
        /// If two logs have an entry with the same index and term, they are identical up to that entry.
        LogMatching = "log matching",
        /// A committed entry is in the logs of all later leaders.
        LeaderCompleteness = "leader completeness",
        /// No two members commit different entries at the same index.
        StateMachineSafety = "state machine safety",
        /// A committed entry is on the disks of a quorum.
        CommittedOnQuorum = "committed on a quorum",
        /// A running member's term, commit index and applied index never decrease, and `applied <= commit <= last log
        /// index`.
        Order = "order",
        /// Every write acknowledged to a client is committed.
        Acknowledged = "acknowledged writes",
        /// The history of client operations is linearizable.
        Linearizable = "linearizability",
        /// Once all faults are cleared, a leader is elected and all members catch up.
        Liveness = "liveness",
    }
}

/// A violation of a Raft guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated property.
    pub rule: Rule,
    /// The time of the violation.
    pub at: Time,
    /// A description that names the members and entries involved.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.rule.label(), self.at, self.what)
    }
}

/// The last observed state of a member.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    term: Term,
    commit: Index,
    applied: Index,
    last: Index,
    leads: bool,
    /// The latest configuration in the member's log, and the index of its entry.
    configuration: (Index, Configuration),
}

/// What the checker knows about one log index: the first entry observed there, and the term of the entry committed
/// there, if any.
#[derive(Clone, Copy, Debug)]
struct Known {
    entry: Entry,
    previous: Term,
    committed: Option<Term>,
}

/// An observer that checks the safety properties of a Raft group.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    members: Vec<Seen>,
    leaders: BTreeMap<Term, MemberId>,
    /// The entries by index, starting at `first`. Old entries that all members have committed are discarded.
    known: VecDeque<Known>,
    first: Index,
    /// The entries that conflict with `known`: they have the same index as an entry there, but a different term. Each
    /// is stored with the term of the entry before it.
    others: BTreeMap<(Index, Term), (Entry, Term)>,
    /// The highest index that any member has committed. `committed_in` is the latest term in which that index advanced.
    committed: Index,
    committed_in: Term,
    violation: Option<Violation>,
}

/// The number of stored entries above which old ones are discarded.
const FORGET_EVERY: usize = 4_096;

impl Checks {
    /// Returns the first violation, if any.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Checks that a command acknowledged to a client is committed as entry `index`.
    pub fn acknowledged(&mut self, now: Time, index: Index, command: u64) {
        let is_committed = index <= self.committed;
        let known = index.checked_sub(self.first).and_then(|offset| self.known.get(offset as usize));
        if !is_committed
            || known.is_some_and(|known| {
                known.entry.payload != Payload::Command(command) && known.committed == Some(known.entry.term)
            })
        {
            self.report(now, Rule::Acknowledged, || {
                format!("acknowledged command {command} is not committed as entry {index}")
            });
        }
    }

    /// Records a violation, unless an earlier one has been recorded.
    pub fn report(&mut self, at: Time, rule: Rule, what: impl FnOnce() -> String) {
        if self.violation.is_none() {
            self.violation = Some(Violation { rule, at, what: what() });
        }
    }

    /// Checks a step that has changed a member's state.
    fn changed(&mut self, now: Time, hosts: &[Host], id: MemberId, outputs: &[Output]) {
        let member = hosts[id.index()].member();
        let seen = self.members[id.index()];
        let now_seen = Seen {
            term: member.term(),
            commit: member.commit(),
            applied: member.applied(),
            last: member.log().last_index(),
            leads: member.role() == Role::Leader,
            configuration: seen.configuration,
        };
        self.members[id.index()] = now_seen;
        let still_leader = seen.leads && now_seen.leads && seen.term == now_seen.term;
        for output in outputs {
            if let Output::Write { entries, .. } = output {
                if still_leader && now_seen.last - entries != seen.last {
                    self.report(now, Rule::LeaderAppendOnly, || format!("{id} has changed its log"));
                }
                self.written(now, member, *entries);
            }
        }
        if now_seen.leads && !still_leader {
            self.elected(now, member);
        }
        if now_seen.commit > seen.commit {
            self.committed(now, hosts, member, &seen);
        }
        let is_ordered = now_seen.applied <= now_seen.commit && now_seen.commit <= now_seen.last;
        if seen.term > now_seen.term || seen.commit > now_seen.commit || seen.applied > now_seen.applied || !is_ordered
        {
            self.report(now, Rule::Order, || format!("{id} went from {seen:?} to {now_seen:?}"));
        }
    }

    /// Checks election safety and leader completeness when a member becomes leader.
    fn elected(&mut self, now: Time, member: &Member) {
        let id = member.id();
        let term = member.term();
        let first = *self.leaders.entry(term).or_insert(id);
        if first != id {
            self.report(now, Rule::ElectionSafety, || format!("{first} and {id} lead in term {term}"));
        }
        // Check leader completeness only if the leader's term is later than the term of the latest commit. Otherwise
        // the votes for this leader may have been cast before that commit, and only arrived now.
        if term > self.committed_in
            && let Some(Known { committed: Some(committed), .. }) = self.known(self.committed).copied()
            && self.committed > member.log().start().index
            && member.log().term(self.committed) != Some(committed)
        {
            let committed = Position { term: committed, index: self.committed };
            self.report(now, Rule::LeaderCompleteness, || format!("{id} leads in term {term} without {committed}"));
        }
    }

    fn known(&self, index: Index) -> Option<&Known> {
        self.known.get(index.checked_sub(self.first)? as usize)
    }

    /// Checks log matching for the last `count` entries of the member's log, which it has just written.
    fn written(&mut self, now: Time, member: &Member, count: u64) {
        let log = member.log();
        let from = log.last_index() - count;
        if self.known.is_empty() {
            self.first = from + 1;
        }
        let mut previous = log.term(from).unwrap_or(0);
        for index in from + 1..=log.last_index() {
            let entry = *log.get(index).expect("the log holds the written entries");
            let Some(offset) = index.checked_sub(self.first) else {
                previous = entry.term;
                continue;
            };
            if offset as usize == self.known.len() {
                self.known.push_back(Known { entry, previous, committed: None });
            } else {
                let known = &self.known[offset as usize];
                let (same, before) = match known.entry.term == entry.term {
                    true => (known.entry, known.previous),
                    false => *self.others.entry((index, entry.term)).or_insert((entry, previous)),
                };
                if same != entry || before != previous {
                    let id = member.id();
                    self.report(now, Rule::LogMatching, || {
                        format!("entry {index}@{} of {id} is {:?} after term {previous}, elsewhere {:?} after term {before}",
                            entry.term, entry.payload, same.payload)
                    });
                }
            }
            previous = entry.term;
        }
    }

    /// Checks the entries that the member has newly committed.
    fn committed(&mut self, now: Time, hosts: &[Host], member: &Member, seen: &Seen) {
        let log = member.log();
        for index in (seen.commit + 1).max(log.start().index).max(self.first)..=member.commit() {
            let Some(term) = log.term(index) else { continue };
            let offset = (index - self.first) as usize;
            let Some(known) = self.known.get_mut(offset) else { continue };
            let committed = *known.committed.get_or_insert(term);
            if committed != term {
                let id = member.id();
                self.report(now, Rule::StateMachineSafety, || {
                    format!("{id} commits {index}@{term}, others {index}@{committed}")
                });
            }
        }
        if member.commit() > self.committed {
            self.committed = member.commit();
            self.committed_in = self.committed_in.max(member.term());
            let ((since, before), (_, after)) = (seen.configuration, *member.log().configuration());
            if before == after {
                self.check_quorum(now, hosts, member, member.commit(), &before);
            } else {
                // Check the quorum of each membership separately: entries up to the membership change need the previous
                // quorum, and later entries need only the new voters.
                self.check_quorum(now, hosts, member, since.min(member.commit()), &before);
                self.check_quorum(now, hosts, member, member.commit(), &after);
            }
            if self.known.len() > FORGET_EVERY {
                self.discard_old_entries();
            }
        }
    }

    /// Checks that the entry at `index`, which `member` has just committed, is durable on the disks of a quorum.
    fn check_quorum(
        &mut self,
        now: Time,
        hosts: &[Host],
        member: &Member,
        index: Index,
        configuration: &Configuration,
    ) {
        let Some(term) = member.log().term(index) else { return };
        let entry = Position { term, index };
        let has_entry = |member: &Member| {
            (member.log().contains(entry) && member.safe() >= index) || member.log().snapshot().last.index >= index
        };
        let having: Members =
            hosts.iter().map(Host::member).filter(|member| has_entry(member)).map(Member::id).collect();
        let is_majority = |voters: Members| 2 * voters.and(having).len() > voters.len();
        if !is_majority(configuration.voters) || (configuration.is_joint() && !is_majority(configuration.outgoing)) {
            let id = member.id();
            self.report(now, Rule::CommittedOnQuorum, || {
                format!("{id} commits {entry}, which is on the disks of {having} only ({configuration})")
            });
        }
    }

    #[cold]
    fn discard_old_entries(&mut self) {
        let all_have = self.members.iter().map(|seen| seen.commit).min().unwrap_or(0).min(self.committed - 1);
        let gone = all_have.saturating_sub(self.first).min(self.known.len() as u64);
        self.known.drain(..gone as usize);
        self.first += gone;
        self.others = self.others.split_off(&(self.first, 0));
    }
}

impl Watch for Checks {
    #[inline]
    fn before(&mut self, _now: Time, member: &Member, _input: &Input<'_>) {
        let offset = member.id().index();
        if self.members.len() <= offset {
            self.members.resize(offset + 1, Seen::default());
        }
        // Read the initial membership from the log, because a member's outputs never report it.
        self.members[offset].configuration = *member.log().configuration();
    }

    #[inline]
    fn after(&mut self, now: Time, hosts: &[Host], id: MemberId, outputs: &[Output]) {
        let member = hosts[id.index()].member();
        let seen = &self.members[id.index()];

        // Most steps, such as those of a heartbeat, change nothing that is checked.
        let is_unchanged = (seen.term, seen.commit, seen.applied) == (member.term(), member.commit(), member.applied())
            && (seen.last, seen.leads) == (member.log().last_index(), member.role() == Role::Leader)
            && (seen.applied..=seen.last).contains(&seen.commit);
        if !is_unchanged || outputs.iter().any(|output| matches!(output, Output::Write { .. })) {
            self.changed(now, hosts, id, outputs);
        }
    }

    fn crashed(&mut self, _now: Time, member: &Member, _loss: Loss) {
        let commit = member.commit();
        let applied = member.applied();
        let last = member.log().last_index();
        let seen = Seen {
            term: member.term(),
            commit,
            applied,
            last,
            leads: false,
            configuration: *member.log().configuration(),
        };
        self.members[member.id().index()] = seen;
    }
}
