//! Records why members start elections and why leaders step down. Root-cause analysis reads the record.

use sim_core::Time;

use super::{MemberId, Members, Term};

/// The maximum number of recorded decisions of one group.
pub const DECISIONS_MAX: usize = 10_000;

/// Why a member acted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The member heard nothing from this leader for an election timeout, and started an election.
    LeaderSilent(MemberId),
    /// The member knew no leader for an election timeout, and started an election.
    NoLeader,
    /// The leader stepped down, because no quorum responded for an election timeout.
    NoQuorum,
    /// No quorum responded for an election timeout, but the leader stayed, because `check_quorum` is off.
    QuorumUnchecked,
    /// The leader stepped down, because this member sent it this higher term.
    HigherTerm(MemberId, Term),
}

/// A member's decision, and the actual state of the group at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    pub at: Time,
    pub member: MemberId,
    pub reason: Reason,
    /// The running members with which this member could exchange messages, itself included.
    pub connected: Members,
    /// Whether those members were a quorum.
    pub has_quorum: bool,
}

/// The decisions of a group's members, in time order.
#[derive(Clone, Debug, Default)]
pub(super) struct Decisions {
    pub(super) all: Vec<Decision>,
    /// The latest decision of each member that has made one.
    latest: Vec<Decision>,
}

impl Decisions {
    /// Adds a decision. A member that is cut off repeats its decision until it returns, so that is recorded once.
    pub(super) fn record(&mut self, decision: Decision) {
        let recurs = matches!(decision.reason, Reason::NoLeader | Reason::QuorumUnchecked) && !decision.has_quorum;
        let is_known = self.latest.iter().any(|earlier| Decision { at: decision.at, ..*earlier } == decision);
        if recurs && is_known || self.all.len() == DECISIONS_MAX {
            return;
        }

        self.latest.retain(|earlier| earlier.member != decision.member);
        self.latest.push(decision);
        self.all.push(decision);
    }
}
