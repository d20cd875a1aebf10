//! Heartbeats, and the reads that they confirm (dissertation 6.4).

use sim_core::Time;

use super::{Cx, Member, Output, PendingRead};
use crate::raft::configuration::MemberId;
use crate::raft::deliberate_bugs::Mutant;
use crate::raft::log::{Index, Position};
use crate::raft::message::{Body, Round};
use crate::raft::progress::Flow;
use crate::raft::settings::Reads;

impl Member {
    /// Starts a round of heartbeats. A follower's response proves that it recognised no other leader when the round was
    /// sent.
    pub(super) fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        self.round = Round { number: self.round.number + 1, sent: cx.now };
        self.peers[self.id.index()].round = self.round;
        for to in self.configuration().members().without(self.id).iter() {
            let commit = self.commit.min(self.peers[to.index()].matched);
            self.send(cx, to, Body::Heartbeat { commit, round: self.round });
        }
        self.confirm(cx);
    }

    pub(super) fn handle_heartbeat_response(&mut self, cx: &mut Cx<'_>, from: MemberId, round: Round) {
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
        // Only one response of a round completes a majority, and counting is cheaper than finding the median.
        let round = |id: MemberId| self.peers[id.index()].round;
        let voters = self.configuration().voters;
        if 2 * voters.iter().filter(|id| round(*id) > self.quorum_round).count() > voters.len() {
            self.quorum_round = self.quorum_round.max(self.configuration().reached_by_quorum(round));
        }

        let confirmed = match self.has(Mutant::ReadQuorum) {
            true => self.round_below_quorum(),
            false => self.quorum_round.number,
        };
        while let Some(PendingRead { from, read, index, .. }) = self.reads.pop_front_if(|read| read.round <= confirmed)
        {
            self.certify_read(cx, from, read, index);
        }
    }

    pub(super) fn read(&mut self, cx: &mut Cx<'_>, read: u64) {
        match self.leader {
            Some(leader) if leader == self.id => self.lead_read(cx, leader, read),
            Some(leader) => self.send(cx, leader, Body::Read { read }),
            None => cx.out.push(Output::ReadRefused(read)),
        }
    }

    pub(super) fn lead_read(&mut self, cx: &mut Cx<'_>, from: MemberId, read: u64) {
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
    pub(super) fn certify_read(&mut self, cx: &mut Cx<'_>, from: MemberId, read: u64, index: Index) {
        if from != self.id {
            self.send(cx, from, Body::ReadAt { read, index });
        } else if index <= self.applied {
            cx.out.push(Output::Readable(read));
        } else {
            self.readable.push_back((read, index));
        }
    }
}
