//! One member of a Raft group: the complete algorithm as a pure state machine.
//!
//! A member performs no I/O. It receives an [`Input`] and produces a list of [`Output`]s, which must be carried out in
//! order. The same code therefore runs in test scripts, in benchmarks and in simulations with their own disks, clocks
//! and networks.
//!
//! ```text
//!    election timeout       quorum of votes
//! follower ──────▶ candidate ──────▶ leader ──▶ append to all ──▶ persisted on a quorum ──▶ committed ──▶ applied
//!    ▲ ◀─────────────────┴───────────────┘
//!              higher term seen
//! ```
//!
//! **Durability comes before acknowledgement.** A vote or an append response is held back until the disk has synced the
//! state behind it. This includes a member's vote for itself and a leader's own copy of an entry.
//!
//! **There are no ticks.** A member has one deadline and asks to be woken then. A message from the leader moves the
//! deadline, and the member ignores a wake-up that comes too early.
//!
//! Source: the Raft paper (Ongaro and Ousterhout, 2014), whose section numbers are cited below, and Ongaro's
//! dissertation. Flow control and skipping whole terms after a conflict follow etcd.
//!
//! Not modelled: command forwarding (a rejection names the leader instead), and time-based batching (commands proposed
//! in one call are sent in one message).

use std::collections::VecDeque;

use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::configuration::{Configuration, MemberId, Members};
use super::deliberate_bugs::Mutant;
use super::elections::Reason;
use super::journal::{Ballot, Journal, Loss, Undo, WriteId};
use super::log::{Entry, Index, Log, Payload, Position, Snapshot, Term};
use super::message::{Body, Message, Round};
use super::progress::{Flow, Progress};
use super::settings::{Reads, Settings};
use crate::support::labelled::labelled;

labelled! {
    /// A member's current role.
    pub enum Role {
        /// Replicates the leader's log.
        Follower = "follower",
        /// Checks whether it could win an election (pre-vote).
        PreCandidate = "pre-candidate",
        /// Asks for votes.
        Candidate = "candidate",
        /// Appends entries to the log and replicates them to the other members.
        Leader = "leader",
    }
}

/// An event that a member handles.
#[derive(Clone, Debug)]
pub enum Input<'a> {
    /// The member starts, for the first time or after a [crash](Member::crash).
    Start,
    /// The member's timer has fired, or its clock was set.
    Wake,
    /// The simulation stops skipping the heartbeats of an idle group (see [`Member::is_settled`]). The last skipped
    /// heartbeat would have been sent at this time.
    Rested(Time),
    /// A message arrives.
    Message(MemberId, Message),
    /// This write and all earlier ones have been handed to the operating system, but may not be durable yet.
    Written(WriteId),
    /// This write and all earlier ones are durable.
    Synced(WriteId),
    /// The application has applied all log entries up to this index.
    Applied(Index),
    /// Proposes these commands for the log, in order.
    Propose(&'a [u64]),
    /// A linearizable read with this ID. It may never complete if messages are lost or the leader changes.
    Read(u64),
    /// Changes the group's membership.
    Reconfigure {
        /// The new voters.
        voters: Members,
        /// The new learners, which receive the log but do not vote.
        learners: Members,
    },
    /// Transfers leadership to this member.
    Transfer(MemberId),
    /// The application has saved a snapshot of its state, so older entries can be compacted.
    Compact {
        /// The last log entry that the snapshot includes.
        index: Index,
        /// The application's ID for the snapshot. The application must be able to restore this snapshot until a later
        /// one is durable on all members.
        state: u64,
        /// The size of the saved state in bytes.
        bytes: u64,
    },
}

/// An action that the caller must perform for a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a message.
    Send(MemberId, Message),
    /// Simulate handing a write to the operating system, then report [`Input::Written`]. No data is passed, because the
    /// member keeps it and only the number of entries affects timing.
    Write {
        /// The ID of the write.
        write: WriteId,
        /// The number of log entries written.
        entries: u64,
    },
    /// Sync all writes up to this one to disk, then report [`Input::Synced`].
    Sync(WriteId),
    /// Apply the committed entries up to this index, then report [`Input::Applied`].
    Apply(Index),
    /// Replace the application's state with this snapshot. A `state` ID of 0 means the initial state of the group.
    Restore(Snapshot),
    /// The read with this ID may now be served from the member's current state.
    Readable(u64),
    /// This member cannot serve the read with this ID.
    ReadRefused(u64),
    /// The command was rejected because this member is not the leader, or is transferring leadership. Holds the command
    /// and, if another member is known to be the leader, that member.
    Refused(u64, Option<MemberId>),
    /// The membership change was rejected, for example because this member does not lead or an earlier change is in
    /// progress.
    ReconfigureRefused,
    /// Wake the member at this time on its own clock. This replaces any earlier timer.
    Wake(Time),
}

/// A linearizable read that waits for a quorum to confirm that this member is still the leader.
#[derive(Clone, Copy, Debug)]
struct PendingRead {
    from: MemberId,
    read: u64,
    index: Index,
    /// The round of heartbeats that a quorum must have answered.
    round: u64,
}

/// The context of a step: the time on the member's clock, and the list of outputs.
struct Cx<'a> {
    now: Time,
    out: &'a mut Vec<Output>,
}

/// A member of a group.
#[derive(Clone, Debug)]
pub struct Member {
    id: MemberId,
    settings: Settings,
    rng: RequestRng,

    // Persistent state.
    ballot: Ballot,
    log: Log,
    journal: Journal,
    /// How to undo the changes that the current input has made to persistent state. It is needed if a crash loses those
    /// changes.
    undo: Option<Undo>,
    /// The last write for which a sync has been requested.
    syncing: WriteId,
    /// The messages held back until a write is synced.
    awaiting_sync: VecDeque<(WriteId, MemberId, Message)>,

    role: Role,
    leader: Option<MemberId>,
    commit: Index,
    applied: Index,
    /// The confirmed reads, each with the index that must be applied before it is served.
    readable: VecDeque<(u64, Index)>,
    /// The snapshot being received, and the number of bytes received so far.
    incoming: Option<(Snapshot, u64)>,

    /// The time at which the election timeout expires.
    election_at: Time,
    /// The time until which vote requests are ignored, because the leader was heard from recently.
    ignore_votes_until: Time,
    /// The time for which the timer is set.
    wake_at: Time,

    /// The members that have granted this candidate a vote or pre-vote.
    supporters: Members,
    /// The reason for the latest decision about leadership, until the group records it.
    pub(super) reason: Option<Reason>,

    // Leader state.
    peers: Vec<Progress>,
    round: Round,
    /// The latest heartbeat round that a quorum has acknowledged.
    quorum_round: Round,
    heartbeat_at: Time,
    /// The time of the latest quorum check, and the members that have responded since.
    checked_at: Time,
    responsive: Members,
    reads: VecDeque<PendingRead>,
    /// The reads that arrived before any entry of this term was committed.
    early_reads: Vec<(MemberId, u64)>,
    /// The target and deadline of a leadership transfer.
    transfer: Option<(MemberId, Time)>,
    /// Whether the leader's read lease is invalid because it has told a transfer target to start an election. Other
    /// members vote in that election despite the lease.
    lease_is_void: bool,
}

impl Member {
    /// Creates a member with the initial `configuration`. A member that joins later starts with the default
    /// configuration, and learns the membership from the leader.
    pub fn new(id: MemberId, settings: Settings, configuration: Configuration, rng: RequestRng) -> Member {
        Member {
            id,
            settings,
            rng,
            ballot: Ballot::default(),
            log: Log::new(configuration),
            journal: Journal::default(),
            undo: None,
            syncing: 0,
            awaiting_sync: VecDeque::new(),
            role: Role::Follower,
            leader: None,
            commit: 0,
            applied: 0,
            readable: VecDeque::new(),
            incoming: None,
            election_at: Time::MAX,
            ignore_votes_until: Time::ZERO,
            wake_at: Time::MAX,
            supporters: Members::NONE,
            reason: None,
            peers: Vec::new(),
            round: Round::default(),
            quorum_round: Round::default(),
            heartbeat_at: Time::MAX,
            checked_at: Time::ZERO,
            responsive: Members::NONE,
            reads: VecDeque::new(),
            early_reads: Vec::new(),
            transfer: None,
            lease_is_void: false,
        }
    }

    /// Returns the member's ID.
    pub fn id(&self) -> MemberId {
        self.id
    }

    /// Returns the member's current role.
    #[inline]
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the latest term that the member has seen.
    #[inline]
    pub fn term(&self) -> Term {
        self.ballot.term
    }

    /// Returns the candidate that the member voted for in this term.
    pub fn vote(&self) -> Option<MemberId> {
        self.ballot.vote
    }

    /// Returns the leader, if this member knows it.
    pub fn leader(&self) -> Option<MemberId> {
        self.leader
    }

    /// Returns the commit index: the last entry known to be committed.
    #[inline]
    pub fn commit(&self) -> Index {
        self.commit
    }

    /// Returns the index of the last entry that the application has applied.
    #[inline]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the member's log.
    #[inline]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the latest membership configuration, committed or not.
    pub fn configuration(&self) -> &Configuration {
        &self.log.configuration().1
    }

    /// Returns the replication progress of another member, if this member is the leader.
    pub fn progress(&self, id: MemberId) -> Option<&Progress> {
        self.peers.get(id.index()).filter(|_| self.role == Role::Leader)
    }

    /// Whether the member is idle apart from the heartbeats of `leader`. The member's whole log must be committed and
    /// applied. If this member is the leader, all members in `up` must have the whole log too.
    pub fn is_settled(&self, leader: MemberId, term: Term, up: Members) -> bool {
        let last = self.log.last_index();
        let has_all = |id: MemberId| self.peers[id.index()].matched == last;
        let is_idle = self.awaiting_sync.is_empty() && self.reads.is_empty() && self.early_reads.is_empty();
        (self.leader, self.ballot.term, self.applied) == (Some(leader), term, last)
            && (is_idle && self.transfer.is_none() && !self.configuration().is_joint())
            && (self.role != Role::Leader || self.configuration().members().and(up).iter().all(has_all))
    }

    /// Whether the member is a leader with a leadership transfer in progress.
    pub fn is_handing_over(&self) -> bool {
        self.role == Role::Leader && self.transfer.is_some()
    }

    /// Returns the highest log index that would survive a power failure.
    pub fn safe(&self) -> Index {
        self.journal.safe(&self.log)
    }

    /// Crashes the member, keeping only the state on its disk. [`Input::Start`] restarts it.
    pub fn crash(&mut self, loss: Loss) {
        let fresh = Member::new(self.id, self.settings, Configuration::default(), self.rng);
        let dead = std::mem::replace(self, fresh);
        self.journal = dead.journal;
        if loss == Loss::Disk {
            self.journal.restart(self.journal.last());
            return;
        }
        (self.ballot, self.log) = (dead.ballot, dead.log);
        self.journal.recover(loss, &mut self.ballot, &mut self.log);
        if self.has(Mutant::LostVote) {
            self.ballot.vote = None;
        }
        let start = self.log.snapshot().last.index;
        (self.commit, self.applied) = (start, start);
    }

    /// Handles `input` at time `now` on the member's own clock, and appends the resulting actions to `out`.
    pub fn step(&mut self, now: Time, input: Input<'_>, out: &mut Vec<Output>) {
        let cx = &mut Cx { now, out };
        match input {
            Input::Start => self.start(cx),
            Input::Wake => self.wake(cx),
            Input::Rested(heartbeat) => self.resume_from_idle(cx, heartbeat),
            Input::Message(from, message) => self.receive(cx, from, message),
            Input::Written(write) => self.written(cx, write),
            Input::Synced(write) => self.synced(cx, write),
            Input::Applied(index) => self.has_applied(cx, index),
            Input::Propose(commands) => self.propose(cx, commands),
            Input::Read(read) => self.read(cx, read),
            Input::Reconfigure { voters, learners } => self.reconfigure(cx, voters, learners),
            Input::Transfer(to) => self.transfer_leadership(cx, to),
            Input::Compact { index, state, bytes } => self.compact(index, state, bytes),
        }
        if let Some(undo) = self.undo.take() {
            let entries = self.log.last_index() - undo.kept.max(self.log.start().index);
            let write = self.journal.push(undo);
            cx.out.push(Output::Write { write, entries });
        }
        let deadline = self.deadline();
        if deadline < self.wake_at {
            self.wake_at = deadline;
            cx.out.push(Output::Wake(deadline));
        }
    }

    // ---- Time

    /// When the member last sent heartbeats, on its own clock.
    pub(super) fn last_heartbeat(&self) -> Time {
        self.round.sent
    }

    /// The time of the next heartbeat or election timeout.
    fn deadline(&self) -> Time {
        match self.role {
            Role::Leader => self.heartbeat_at,
            _ if self.may_campaign() => self.election_at,
            _ => Time::MAX,
        }
    }

    /// Whether the member may start an election. A removed member may still do so until its removal is committed,
    /// because it could be the only one with the whole log (dissertation 4.2.2). Its own vote does not count in that
    /// election.
    #[inline]
    fn may_campaign(&self) -> bool {
        self.configuration().electorate().contains(self.id) || self.log.may_vote(self.id, self.commit)
    }

    fn start(&mut self, cx: &mut Cx<'_>) {
        cx.out.push(Output::Restore(*self.log.snapshot()));
        self.reset_election_timer(cx);
        // With lease reads, ignore vote requests for one election timeout after starting. This member may have
        // acknowledged a leader just before it crashed. That leader's lease relies on this member not voting for
        // another candidate.
        if matches!(self.settings.reads, Reads::Lease(_)) {
            self.ignore_votes_until = cx.now + self.settings.election_timeout.0;
        }
    }

    /// Restarts the election timer with a new random timeout (section 5.2).
    fn reset_election_timer(&mut self, cx: &Cx<'_>) {
        let (shortest, longest) = self.settings.election_timeout;
        let more = self.rng.below((longest - shortest).as_nanos() as usize + 1);
        self.election_at = cx.now + shortest + SimDuration::from_nanos(more as u64);
    }

    fn wake(&mut self, cx: &mut Cx<'_>) {
        self.wake_at = Time::MAX;
        let deadline = self.deadline();
        if deadline <= cx.now {
            match self.role {
                Role::Leader => self.leader_tick(cx),
                _ => {
                    self.reason = Some(self.leader.map_or(Reason::NoLeader, Reason::LeaderSilent));
                    self.campaign(cx, false);
                }
            }
        } else if deadline < Time::MAX && deadline > cx.now + self.settings.election_timeout.1 {
            // A deadline this far ahead means that the member's clock was set back, so restart the timers.
            self.reset_election_timer(cx);
            self.heartbeat_at = self.heartbeat_at.min(cx.now);
        }
    }

    fn resume_from_idle(&mut self, cx: &mut Cx<'_>, heartbeat: Time) {
        self.wake_at = Time::MAX;
        let then = &mut Cx { now: heartbeat, out: cx.out };
        if self.role == Role::Leader {
            self.round = Round { number: self.round.number + 1, sent: heartbeat };
            self.quorum_round = self.round;
            self.peers.iter_mut().for_each(|peer| peer.round = self.round);
            self.heartbeat_at = heartbeat + self.settings.heartbeat;
            let every = self.settings.election_timeout.0;
            self.checked_at =
                self.checked_at + every * (heartbeat.since(self.checked_at).as_nanos() / every.as_nanos());
            self.responsive = self.configuration().members();
        } else if let Some(leader) = self.leader {
            self.follow(then, leader);
        }
    }

    /// Handles the leader's timer: checks the quorum, expires a leadership transfer and sends heartbeats.
    fn leader_tick(&mut self, cx: &mut Cx<'_>) {
        if self.has_lost_quorum(cx.now) {
            if self.settings.check_quorum {
                self.reason = Some(Reason::NoQuorum);
                self.step_down(cx);
                return;
            }
            self.reason = Some(Reason::QuorumUnchecked);
        }
        self.transfer = self.transfer.filter(|(_, until)| cx.now < *until);
        // Advance `heartbeat_at` only here. If the extra heartbeats sent for reads advanced it too, they would postpone
        // the quorum and transfer checks above.
        self.heartbeat_at = cx.now + self.settings.heartbeat;
        self.heartbeat(cx);
    }

    /// Checks once per shortest election timeout whether a quorum has responded since the previous check, as etcd does.
    fn has_lost_quorum(&mut self, now: Time) -> bool {
        // The clock may have been set back.
        self.checked_at = self.checked_at.min(now);
        if now < self.checked_at + self.settings.election_timeout.0 {
            return false;
        }

        self.checked_at = now;
        let responsive = std::mem::replace(&mut self.responsive, Members::NONE);
        !self.configuration().is_quorum(responsive.with(self.id))
    }

    /// Whether a member that times out alone cannot depose the leader.
    pub(super) fn resists_disruption(&self) -> bool {
        self.settings.pre_vote && self.settings.check_quorum
    }

    // ---- Elections (section 5.2, pre-vote: dissertation 9.6)

    fn campaign(&mut self, cx: &mut Cx<'_>, transfer: bool) {
        self.reset_election_timer(cx);
        self.leader = None;
        if self.settings.pre_vote && !transfer {
            self.role = Role::PreCandidate;
            self.supporters = Members::NONE.with(self.id);
            self.request_votes(cx, true, false);
            if self.has_quorum(self.supporters) {
                self.become_candidate(cx, false);
            }
        } else {
            self.become_candidate(cx, transfer);
        }
    }

    fn become_candidate(&mut self, cx: &mut Cx<'_>, transfer: bool) {
        self.role = Role::Candidate;
        self.supporters = Members::NONE;
        self.begin_write();
        self.ballot = Ballot { term: self.ballot.term + 1, vote: Some(self.id) };
        self.send_after_sync(cx, self.id, Body::Voted { tentative: false, granted: true });
        self.request_votes(cx, false, transfer);
    }

    /// Sends vote or pre-vote requests to all other voters.
    fn request_votes(&mut self, cx: &mut Cx<'_>, tentative: bool, transfer: bool) {
        let last = self.log.last();
        let term = self.ballot.term + u64::from(tentative);
        for to in self.configuration().electorate().without(self.id).iter() {
            let message = Message { term, body: Body::Vote { last, tentative, transfer } };
            match tentative {
                true => cx.out.push(Output::Send(to, message)),
                // Send real vote requests only after the new term is on disk. Otherwise, after a crash, this member
                // could campaign again in the same term with a different log and reuse the votes.
                false => self.send_message_after_sync(cx, to, message),
            }
        }
    }

    fn has_quorum(&self, members: Members) -> bool {
        let configuration = match self.has(Mutant::JointIgnored) {
            true => Configuration::of(self.configuration().voters),
            false => *self.configuration(),
        };
        configuration.is_quorum(members)
    }

    /// Handles a vote or pre-vote request for `term`.
    fn handle_vote_request(&mut self, cx: &mut Cx<'_>, from: MemberId, term: Term, last: Position, tentative: bool) {
        let is_free = match self.ballot.vote {
            Some(voted) => voted == from,
            None => self.leader.is_none(),
        };
        let is_up_to_date = match self.has(Mutant::LogCompare) {
            true => (last.index, last.term) >= (self.log.last_index(), self.log.last().term),
            false => last >= self.log.last(),
        };
        let granted = (is_free || term > self.ballot.term) && is_up_to_date;
        let answer = Body::Voted { tentative, granted };
        if granted && !tentative {
            if self.ballot.vote.is_none() {
                self.begin_write();
                self.ballot.vote = Some(from);
            }
            self.reset_election_timer(cx);
            self.send_after_sync(cx, from, answer);
        } else {
            let term = if granted { term } else { self.ballot.term };
            cx.out.push(Output::Send(from, Message { term, body: answer }));
        }
    }

    fn handle_vote(&mut self, cx: &mut Cx<'_>, from: MemberId, tentative: bool) {
        if self.role != if tentative { Role::PreCandidate } else { Role::Candidate } {
            return;
        }
        self.supporters = self.supporters.with(from);
        if self.has_quorum(self.supporters) {
            match tentative {
                true => self.become_candidate(cx, false),
                false => self.become_leader(cx),
            }
        }
    }

    fn become_leader(&mut self, cx: &mut Cx<'_>) {
        (self.role, self.leader) = (Role::Leader, Some(self.id));
        let last = self.log.last_index();
        self.peers.resize_with(MemberId::LIMIT, Progress::new);
        self.peers.iter_mut().for_each(|peer| peer.reset(last));
        // Start the read lease now. That is safe, because no read is served until a quorum has accepted an entry of
        // this term.
        self.quorum_round = Round { sent: cx.now, ..self.round };
        self.heartbeat_at = cx.now + self.settings.heartbeat;
        self.checked_at = cx.now;
        self.responsive = Members::NONE;
        (self.transfer, self.lease_is_void) = (None, false);
        self.add(Payload::Blank);
        self.replicate(cx);
    }

    /// Turns the leader into a follower without a known leader, and rejects its own pending reads.
    fn step_down(&mut self, cx: &mut Cx<'_>) {
        (self.role, self.leader, self.transfer) = (Role::Follower, None, None);
        self.reset_election_timer(cx);
        let own = self.reads.drain(..).map(|read| (read.from, read.read)).chain(self.early_reads.drain(..));
        cx.out.extend(own.filter(|(from, _)| *from == self.id).map(|(_, read)| Output::ReadRefused(read)));
    }

    fn enter_term(&mut self, cx: &mut Cx<'_>, from: MemberId, term: Term) {
        self.begin_write();
        self.ballot = Ballot { term, vote: None };
        match self.role {
            Role::Leader => {
                self.reason = self.transfer.is_none().then_some(Reason::HigherTerm(from, term));
                self.step_down(cx);
            }
            _ if self.settings.wait_on_new_term => self.reset_election_timer(cx),
            _ => {}
        }
        (self.role, self.leader) = (Role::Follower, None);
    }

    // ---- Messages

    fn receive(&mut self, cx: &mut Cx<'_>, from: MemberId, Message { term, body }: Message) {
        if matches!(body, Body::Vote { transfer: false, .. }) && term >= self.ballot.term && self.ignores_votes(cx.now)
        {
            return;
        }
        if term > self.ballot.term {
            match body {
                // Pre-votes carry a prospective term, which must not advance this member's term.
                Body::Vote { tentative: true, .. } | Body::Voted { tentative: true, granted: true } => {}
                _ => self.enter_term(cx, from, term),
            }
        } else if term < self.ballot.term && !self.accepts_stale_ack(&body) {
            self.reject_stale(cx, from, &body);
            return;
        }
        if body.is_from_leader() {
            self.follow(cx, from);
        }
        match body {
            Body::Vote { last, tentative, .. } => self.handle_vote_request(cx, from, term, last, tentative),
            Body::Voted { tentative, granted: true } if term == self.ballot.term + u64::from(tentative) => {
                self.handle_vote(cx, from, tentative);
            }
            Body::Voted { .. } => {}
            Body::Append { previous, entries, commit } => self.append(cx, from, previous, &entries, commit),
            Body::Heartbeat { commit, round } => {
                self.commit_to(cx, commit);
                self.send(cx, from, Body::Heard { round });
            }
            Body::Chunk { snapshot, offset, bytes } => self.receive_chunk(cx, from, snapshot, offset, bytes),
            Body::Stand if self.may_campaign() => self.campaign(cx, true),
            Body::Stand => {}
            Body::ReadAt { read, index } => self.certify_read(cx, self.id, read, index),
            _ if self.role != Role::Leader => {}
            Body::Appended { matched } => self.appended(cx, from, matched),
            Body::Conflict { previous, hint } => self.conflict(cx, from, previous, hint),
            Body::Heard { round } => self.handle_heartbeat_response(cx, from, round),
            Body::Received { index, bytes } => self.received(cx, from, index, bytes),
            Body::Read { read } => self.lead_read(cx, from, read),
        }
    }

    /// Whether the member ignores vote requests, because it leads or has heard from the leader recently (dissertation
    /// 4.2.3).
    fn ignores_votes(&self, now: Time) -> bool {
        let is_near = self.ignore_votes_until <= now + self.settings.election_timeout.0;
        self.settings.check_quorum && (self.role == Role::Leader || (now < self.ignore_votes_until && is_near))
    }

    /// Responds to a stale leader or candidate, so that it learns the current term.
    fn reject_stale(&self, cx: &mut Cx<'_>, from: MemberId, body: &Body) {
        match body {
            Body::Vote { tentative, .. } => self.send(cx, from, Body::Voted { tentative: *tentative, granted: false }),
            _ if body.is_from_leader() => self.send(cx, from, Body::Heard { round: Round::default() }),
            _ => {}
        }
    }

    /// Handles contact from the current term's leader: becomes its follower and restarts the election timer.
    fn follow(&mut self, cx: &Cx<'_>, leader: MemberId) {
        assert!(self.role != Role::Leader, "{leader} and {} are both leaders in term {}", self.id, self.ballot.term);
        (self.role, self.leader) = (Role::Follower, Some(leader));
        self.ignore_votes_until = cx.now + self.settings.election_timeout.0;
        self.reset_election_timer(cx);
    }

    fn send(&self, cx: &mut Cx<'_>, to: MemberId, body: Body) {
        cx.out.push(Output::Send(to, Message { term: self.ballot.term, body }));
    }

    // ---- The disk

    /// Opens the undo record that rolls back the current input's changes if a crash loses them. Must be called before
    /// any persistent state changes.
    fn begin_write(&mut self) -> &mut Undo {
        let ballot = self.ballot;
        let kept = self.log.last_index();
        self.undo.get_or_insert_with(|| Undo { ballot, kept, removed: Vec::new(), replaced: None })
    }

    /// Sends a message once all changes so far have been synced to disk.
    fn send_after_sync(&mut self, cx: &mut Cx<'_>, to: MemberId, body: Body) {
        self.send_message_after_sync(cx, to, Message { term: self.ballot.term, body });
    }

    fn send_message_after_sync(&mut self, cx: &mut Cx<'_>, to: MemberId, message: Message) {
        let write = self.journal.last() + u64::from(self.undo.is_some());
        let is_safe = write == self.journal.synced || (self.has(Mutant::EarlyAnswer) && to != self.id);
        match is_safe && to != self.id {
            true => cx.out.push(Output::Send(to, message)),
            false => self.awaiting_sync.push_back((write, to, message)),
        }
    }

    fn written(&mut self, cx: &mut Cx<'_>, write: WriteId) {
        self.journal.written = self.journal.written.max(write);
        self.sync(cx);
    }

    /// Requests a sync. Without `overlapping_syncs`, writes made during one sync are batched into the next.
    fn sync(&mut self, cx: &mut Cx<'_>) {
        let may_begin = self.settings.overlapping_syncs || self.syncing <= self.journal.synced;
        if may_begin && self.journal.written > self.syncing.max(self.journal.synced) {
            self.syncing = self.journal.written;
            cx.out.push(Output::Sync(self.syncing));
        }
    }

    fn synced(&mut self, cx: &mut Cx<'_>, write: WriteId) {
        if write <= self.journal.synced {
            return;
        }
        self.journal.sync(write);
        self.sync(cx);
        while let Some((_, to, message)) = self.awaiting_sync.pop_front_if(|(awaited, ..)| *awaited <= write) {
            if let Some((awaited, next_to, next)) = self.awaiting_sync.front_mut()
                && (*awaited <= write && *next_to == to && next.absorb(&message))
            {
                continue;
            }
            match to == self.id {
                true => self.receive(cx, to, message),
                false => cx.out.push(Output::Send(to, message)),
            }
        }
    }

    // ---- Replication (section 5.3)

    /// Appends an entry of the current term to the leader's log.
    fn add(&mut self, payload: Payload) {
        self.begin_write();
        self.log.push(Entry { term: self.ballot.term, payload });
    }

    fn propose(&mut self, cx: &mut Cx<'_>, commands: &[u64]) {
        if self.role != Role::Leader || self.transfer.is_some() {
            let leader = self.leader.filter(|leader| *leader != self.id);
            cx.out.extend(commands.iter().map(|command| Output::Refused(*command, leader)));
            return;
        }
        commands.iter().for_each(|command| self.add(Payload::Command(*command)));
        self.replicate(cx);
    }

    /// Sends new entries to all members. The leader acknowledges its own copy once that is synced.
    fn replicate(&mut self, cx: &mut Cx<'_>) {
        let matched = self.log.last_index();
        if self.has(Mutant::Unflushed) {
            self.peers[self.id.index()].matched = matched;
        }
        self.send_after_sync(cx, self.id, Body::Appended { matched });
        for to in self.configuration().members().without(self.id).iter() {
            self.send_appends(cx, to);
        }
    }

    /// Sends a member its missing entries, as far as flow control allows.
    fn send_appends(&mut self, cx: &mut Cx<'_>, to: MemberId) {
        let last = self.log.last_index();
        loop {
            let peer = &mut self.peers[to.index()];
            let may_send = match peer.flow {
                Flow::Probe { waits } => !waits && peer.matched < last,
                Flow::Stream => peer.next <= last && peer.in_flight.len() < self.settings.in_flight as usize,
                Flow::Snapshot { .. } => false,
            };
            if !may_send {
                return;
            }
            let index = peer.next - 1;
            let term = match self.log.term(index) {
                Some(term) => term,
                None if self.settings.has(Mutant::ZeroTerm) => 0,
                None => {
                    peer.flow = Flow::Snapshot { snapshot: *self.log.snapshot(), received: 0 };
                    self.send_chunk(cx, to);
                    return;
                }
            };
            let entries = self.log.copy(peer.next.max(self.log.start().index + 1), self.settings.batch as usize);
            let is_probe = peer.flow != Flow::Stream;
            match is_probe {
                true => peer.flow = Flow::Probe { waits: true },
                false => {
                    peer.next += entries.len() as u64;
                    peer.in_flight.push_back(peer.next - 1);
                }
            }
            self.send(cx, to, Body::Append { previous: Position { term, index }, entries, commit: self.commit });
            if is_probe {
                return;
            }
        }
    }

    /// Handles an append message with the leader's entries after `previous`.
    fn append(&mut self, cx: &mut Cx<'_>, from: MemberId, previous: Position, entries: &[Entry], commit: Index) {
        if !self.log.contains(previous) {
            if previous.index < self.commit {
                // The message is stale. Committed entries match on all members, so acknowledge the commit index.
                self.send_after_sync(cx, from, Body::Appended { matched: self.commit });
            } else {
                let hint = self.log.last_up_to(previous.index, previous.term);
                self.send(cx, from, Body::Conflict { previous: previous.index, hint });
            }
            return;
        }
        let mut matched = previous.index;
        let mut new = entries;
        while let [entry, rest @ ..] = new
            && self.log.term(matched + 1) == Some(entry.term)
            && !self.has(Mutant::OverTruncate)
        {
            (matched, new) = (matched + 1, rest);
        }
        if !new.is_empty() || (self.has(Mutant::OverTruncate) && !entries.is_empty()) {
            self.begin_write();
            if matched < self.log.last_index() {
                self.truncate(matched);
            }
            new.iter().for_each(|entry| self.log.push(*entry));
        }
        let matched = previous.index + entries.len() as u64;
        self.send_after_sync(cx, from, Body::Appended { matched });
        self.commit_to(cx, commit.min(matched));
    }

    /// Removes the uncommitted entries after `index`.
    fn truncate(&mut self, index: Index) {
        assert!(index >= self.commit, "member {} would truncate committed entries", self.id);
        let removed = self.log.truncate(index);
        let undo = self.undo.as_mut().expect("an undo record is open");
        (undo.kept, undo.removed) = (index, removed);
    }

    fn appended(&mut self, cx: &mut Cx<'_>, from: MemberId, matched: Index) {
        self.responsive = self.responsive.with(from);
        let advanced = self.peers[from.index()].advance(matched);
        if from != self.id {
            self.send_appends(cx, from);
        }
        if advanced {
            self.advance_commit(cx);
        }
        if let Some((to, _)) = self.transfer
            && to == from
        {
            self.send_timeout_now(cx, to);
        }
    }

    /// Handles a rejected append: the follower lacks the entry at `previous`.
    fn conflict(&mut self, cx: &mut Cx<'_>, from: MemberId, previous: Index, hint: Position) {
        let peer = &mut self.peers[from.index()];
        let is_outdated = match peer.flow {
            Flow::Probe { .. } => previous + 1 != peer.next,
            Flow::Stream => previous <= peer.matched,
            Flow::Snapshot { .. } => true,
        };
        if is_outdated || (previous > hint.index + 50 && self.settings.has(Mutant::ConflictLivelock)) {
            return;
        }
        // Skip whole terms at once. `hint` is the follower's last entry that could match, so no entry with a later
        // index or term can match.
        let shared = self.log.last_up_to(hint.index, hint.term).index;
        let next = (shared + 1).min(previous).max(peer.matched + 1);
        let is_closer = next < peer.next;
        peer.probe(next);
        if is_closer {
            self.send_appends(cx, from);
        }
    }

    /// Commits up to the highest entry replicated on a quorum, but only if that entry is from the current term. Entries
    /// of earlier terms could still be overwritten (section 5.4.2 of the Raft paper).
    fn advance_commit(&mut self, cx: &mut Cx<'_>) {
        let (since, configuration) = *self.log.configuration();
        let reached = self.reached_by_quorum(&configuration);
        let is_own = self.log.term(reached) == Some(self.ballot.term) || self.has(Mutant::Figure8);
        if reached <= self.commit || !is_own {
            return;
        }
        self.commit_to(cx, reached);
        for (from, read) in std::mem::take(&mut self.early_reads) {
            self.lead_read(cx, from, read);
        }
        if since <= reached && configuration.is_joint() {
            self.leave_joint(cx, &configuration);
        } else if reached == self.log.last_index() {
            self.broadcast_commit(cx);
        }
        if since <= reached && !configuration.electorate().contains(self.id) {
            self.step_down(cx);
        }
    }

    /// Sends the new commit index to the followers that have been sent all entries. The commit index normally travels
    /// with the next append, but no append is pending for these followers.
    fn broadcast_commit(&mut self, cx: &mut Cx<'_>) {
        let previous = self.log.last();
        let commit = self.commit;
        for to in self.configuration().members().without(self.id).iter() {
            let peer = &self.peers[to.index()];
            if peer.flow == Flow::Stream && peer.next > previous.index {
                self.send(cx, to, Body::Append { previous, entries: Vec::new(), commit });
            }
        }
    }

    /// Advances the commit index to `index`, and tells the application to apply the entries.
    #[inline]
    fn commit_to(&mut self, cx: &mut Cx<'_>, index: Index) {
        let index = index.min(self.log.last_index());
        if index > self.commit {
            self.commit = index;
            cx.out.push(Output::Apply(index));
        }
    }

    fn has_applied(&mut self, cx: &mut Cx<'_>, index: Index) {
        // Ignore an outdated `Applied` report, which can arrive after a snapshot has replaced the state.
        if index > self.applied && index <= self.commit {
            self.applied = index;
            self.answer_reads(cx);
        }
    }

    /// Releases the confirmed reads whose index has been applied.
    fn answer_reads(&mut self, cx: &mut Cx<'_>) {
        while let Some((read, _)) = self.readable.pop_front_if(|(_, index)| *index <= self.applied) {
            cx.out.push(Output::Readable(read));
        }
    }

    // ---- Heartbeats and reads (dissertation 6.4)

    /// Starts a round of heartbeats. A follower's response proves that it recognised no other leader when the round was
    /// sent.
    fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        self.round = Round { number: self.round.number + 1, sent: cx.now };
        self.peers[self.id.index()].round = self.round;
        for to in self.configuration().members().without(self.id).iter() {
            let commit = self.commit.min(self.peers[to.index()].matched);
            self.send(cx, to, Body::Heartbeat { commit, round: self.round });
        }
        self.confirm(cx);
    }

    fn handle_heartbeat_response(&mut self, cx: &mut Cx<'_>, from: MemberId, round: Round) {
        self.responsive = self.responsive.with(from);
        let latest = self.round;
        let peer = &mut self.peers[from.index()];
        peer.round = if self.settings.has(Mutant::ReadReuse) { latest } else { peer.round.max(round) };
        match &mut peer.flow {
            // The follower has answered a heartbeat, so any earlier probing append has had time to arrive. Allow
            // another to be sent.
            Flow::Probe { waits } => *waits = false,
            Flow::Stream => self.probe_for_loss(cx, from),
            Flow::Snapshot { .. } => self.send_chunk(cx, from),
        }
        self.send_appends(cx, from);
        self.confirm(cx);
    }

    /// Sends an empty append to member `to` to detect lost appends. The follower rejects it if entries are missing. The
    /// next ordinary append would also reveal the loss, so the probe is sent only if no ordinary append can follow.
    fn probe_for_loss(&mut self, cx: &mut Cx<'_>, to: MemberId) {
        let peer = &mut self.peers[to.index()];
        let index = peer.next - 1;
        let is_last = index == self.log.last_index() || peer.in_flight.len() >= self.settings.in_flight as usize;
        if peer.matched < index && is_last {
            match self.log.term(index) {
                Some(term) => {
                    let previous = Position { term, index };
                    self.send(cx, to, Body::Append { previous, entries: Vec::new(), commit: self.commit });
                }
                None => peer.probe(index + 1),
            }
        }
    }

    /// Records the latest heartbeat round that a quorum has acknowledged, and confirms the reads waiting for it.
    fn confirm(&mut self, cx: &mut Cx<'_>) {
        let heard = self.configuration().reached_by_quorum(|id| self.peers[id.index()].round);
        self.quorum_round = self.quorum_round.max(heard);
        let confirmed = match self.has(Mutant::ReadQuorum) {
            true => self.round_below_quorum(),
            false => self.quorum_round.number,
        };
        while let Some(PendingRead { from, read, index, .. }) = self.reads.pop_front_if(|read| read.round <= confirmed)
        {
            self.certify_read(cx, from, read, index);
        }
    }

    fn read(&mut self, cx: &mut Cx<'_>, read: u64) {
        match self.leader {
            Some(leader) if leader == self.id => self.lead_read(cx, leader, read),
            Some(leader) => self.send(cx, leader, Body::Read { read }),
            None => cx.out.push(Output::ReadRefused(read)),
        }
    }

    fn lead_read(&mut self, cx: &mut Cx<'_>, from: MemberId, read: u64) {
        let index = self.commit;
        // A leader knows the true commit index only after it has committed an entry of its own term.
        let knows_commit = self.log.term(index) == Some(self.ballot.term) || self.has(Mutant::ReadEarly);
        if self.has(Mutant::LocalRead) {
            self.certify_read(cx, from, read, index);
        } else if !knows_commit {
            self.early_reads.push((from, read));
        } else if self.holds_lease(cx.now) {
            self.certify_read(cx, from, read, index);
        } else {
            self.reads.push_back(PendingRead { from, read, index, round: self.round.number + 1 });
            self.heartbeat(cx);
        }
    }

    fn holds_lease(&self, now: Time) -> bool {
        let is_void = self.lease_is_void && !self.has(Mutant::TransferRead);
        matches!(self.settings.reads, Reads::Lease(lease) if now < self.quorum_round.sent + lease) && !is_void
    }

    /// Confirms a read, which member `from` can serve once it has applied entry `index`.
    fn certify_read(&mut self, cx: &mut Cx<'_>, from: MemberId, read: u64, index: Index) {
        if from != self.id {
            self.send(cx, from, Body::ReadAt { read, index });
        } else if index <= self.applied {
            cx.out.push(Output::Readable(read));
        } else {
            self.readable.push_back((read, index));
        }
    }

    // ---- Membership changes (section 6)

    fn reconfigure(&mut self, cx: &mut Cx<'_>, voters: Members, learners: Members) {
        let (since, now) = *self.log.configuration();
        if self.role != Role::Leader || since > self.commit || now.is_joint() || voters.is_empty() {
            cx.out.push(Output::ReconfigureRefused);
            return;
        }
        let is_joint = voters != now.voters && !self.has(Mutant::SingleStep);
        let outgoing = if is_joint { now.voters } else { Members::NONE };
        self.enter_configuration(cx, Configuration { voters, outgoing, learners: learners.without_all(voters) });
    }

    /// Switches to the new voters alone, once the joint configuration is committed.
    fn leave_joint(&mut self, cx: &mut Cx<'_>, joint: &Configuration) {
        self.enter_configuration(cx, Configuration { outgoing: Members::NONE, ..*joint });
    }

    fn enter_configuration(&mut self, cx: &mut Cx<'_>, configuration: Configuration) {
        let last = self.log.last_index();
        for new in configuration.members().without_all(self.configuration().members()).iter() {
            self.peers[new.index()].reset(last);
            self.responsive = self.responsive.with(new);
        }
        self.add(Payload::Configuration(configuration));
        self.replicate(cx);
    }

    // ---- Leadership transfer (dissertation 3.10)

    fn transfer_leadership(&mut self, cx: &mut Cx<'_>, to: MemberId) {
        if self.role == Role::Leader && to != self.id && self.configuration().electorate().contains(to) {
            self.transfer = Some((to, cx.now + self.settings.election_timeout.0));
            self.send_timeout_now(cx, to);
        }
    }

    fn send_timeout_now(&mut self, cx: &mut Cx<'_>, to: MemberId) {
        if self.peers[to.index()].matched == self.log.last_index() {
            self.lease_is_void = true;
            self.send(cx, to, Body::Stand);
        }
    }

    // ---- Snapshots (section 7)

    fn compact(&mut self, index: Index, state: u64, bytes: u64) {
        assert!(index <= self.applied, "a state cannot contain entry {index}: applied is {}", self.applied);
        // Do not compact entries that a crash could still roll back.
        if index > self.log.snapshot().last.index && index <= self.safe() {
            self.log.compact(index, state, bytes, self.settings.trailing);
        }
    }

    /// Compacts all applied entries into a snapshot of `bytes`. Snapshots are then sent in pieces of `chunk` bytes.
    pub(super) fn replace_log_with_snapshot(&mut self, bytes: u64, chunk: u64) {
        self.settings.chunk = chunk;
        self.log.compact(self.applied, self.applied, bytes, 0);
    }

    fn send_chunk(&self, cx: &mut Cx<'_>, to: MemberId) {
        if let Flow::Snapshot { snapshot, received: offset } = self.peers[to.index()].flow {
            let bytes = self.settings.chunk.min(snapshot.bytes - offset);
            self.send(cx, to, Body::Chunk { snapshot, offset, bytes });
        }
    }

    /// Handles the acknowledgement of a snapshot chunk, and sends the next chunk.
    fn received(&mut self, cx: &mut Cx<'_>, from: MemberId, index: Index, bytes: u64) {
        if let Flow::Snapshot { snapshot, received } = &mut self.peers[from.index()].flow
            && snapshot.last.index == index
            && (bytes > *received || bytes == 0)
        {
            if bytes == 0 {
                // The transfer starts again, so it need not carry a snapshot that has become obsolete.
                *snapshot = *self.log.snapshot();
            }
            *received = bytes;
            self.send_chunk(cx, from);
        }
    }

    fn receive_chunk(&mut self, cx: &mut Cx<'_>, from: MemberId, snapshot: Snapshot, offset: u64, bytes: u64) {
        let index = snapshot.last.index;
        if index <= self.commit && !self.has(Mutant::SnapshotRace) {
            self.send_after_sync(cx, from, Body::Appended { matched: self.commit });
            return;
        }
        let received = self.incoming.filter(|(other, _)| *other == snapshot).map_or(0, |(_, received)| received);
        let received = if offset == received { received + bytes } else { received };
        self.incoming = Some((snapshot, received));
        if received < snapshot.bytes {
            self.send(cx, from, Body::Received { index, bytes: received });
            return;
        }
        self.incoming = None;
        if self.log.contains(snapshot.last) && !self.has(Mutant::SnapshotRace) {
            // The log already contains the snapshot's entries, so it is enough to commit them.
            self.commit_to(cx, index);
        } else {
            self.install(cx, snapshot);
        }
        self.send_after_sync(cx, from, Body::Appended { matched: index });
    }

    fn install(&mut self, cx: &mut Cx<'_>, snapshot: Snapshot) {
        let mut log = Log::from_snapshot(snapshot);
        if self.has(Mutant::StaleMembership) {
            log.keep_configuration_of(&self.log);
        }
        self.begin_write().replaced = Some(Box::new(std::mem::replace(&mut self.log, log)));
        let index = snapshot.last.index;
        (self.commit, self.applied) = (index, index);
        cx.out.push(Output::Restore(snapshot));
        self.answer_reads(cx);
    }
}

/// Helpers that implement the deliberate bugs used for mutation testing. See [`Mutant`].
impl Member {
    #[inline]
    fn has(&self, bug: Mutant) -> bool {
        self.settings.has(bug)
    }

    /// Whether the `StaleAcks` bug makes the leader accept an acknowledgement from an earlier term.
    fn accepts_stale_ack(&self, body: &Body) -> bool {
        self.has(Mutant::StaleAcks) && self.role == Role::Leader && matches!(body, Body::Appended { .. })
    }

    /// The highest index replicated on a quorum.
    fn reached_by_quorum(&self, configuration: &Configuration) -> Index {
        let matched = |id: MemberId| self.peers[id.index()].matched;
        if self.has(Mutant::LonelyCommit) {
            matched(self.id)
        } else if self.has(Mutant::Unsorted) {
            configuration.voters.iter().map(matched).nth(configuration.voters.len() / 2).unwrap_or(0)
        } else if self.has(Mutant::JointIgnored) {
            Configuration::of(configuration.voters).reached_by_quorum(matched)
        } else {
            configuration.reached_by_quorum(matched)
        }
    }

    /// For the `ReadQuorum` bug: the latest heartbeat round that has been acknowledged by a majority minus one member.
    fn round_below_quorum(&self) -> u64 {
        let voters = self.configuration().voters;
        let mut rounds: Vec<u64> = voters.iter().map(|id| self.peers[id.index()].round.number).collect();
        rounds.sort_unstable();
        rounds[(voters.len() / 2 + 1).min(voters.len() - 1)]
    }
}
