//! Replacement of a Raft member, following the procedure in etcd's operations guide.
//!
//! ```text
//! remove the old member ──▶ boot a new machine ──▶ catch up as a learner ──▶ promote to voter
//! ```
//!
//! The old member is removed first. With one of three members dead, neither order tolerates a further failure. But
//! adding a fourth member first would raise the quorum to three, which is lost if that member never starts.
//!
//! The new member is a learner until it has 90% of the leader's log, and is then promoted (`member add --learner`,
//! `member promote`). A leader transfers leadership before it is removed, and a running member is not removed if that
//! would lose the quorum (`strict-reconfig-check`). Membership changes are log entries, so no member can be replaced
//! without a quorum. Multiple replacements run one at a time.
//!
//! Not modelled: the time to transfer a large snapshot, and moving a member to a new location. The new member reuses
//! the old member's name.

use gameday_algorithms::place::Place;
use gameday_algorithms::raft::{Configuration, Input, MemberId, Members};
use sim_core::order::Order;
use sim_core::{SimDuration, Time};

use super::{ConsensusGroup, MemberFault};
use crate::chaos::Target;

/// A member that is being replaced.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replacement {
    id: MemberId,
    /// The boot time of the new machine.
    boot: SimDuration,
    step: Step,
}

/// The current step of a replacement.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// The old member is being removed.
    Removing,
    /// The new machine is booting until this time.
    Booting(Time),
    /// The new member is joining the group.
    Joining,
}

impl ConsensusGroup {
    /// Queues the replacement of a member.
    pub(super) fn replace(&mut self, id: MemberId, boot: SimDuration) {
        self.replacing.push_back(Replacement { id, boot, step: Step::Removing });
    }

    /// Returns the replaceable members that match `target`: those with empty disks first, then others that are down,
    /// and the leader last.
    pub(super) fn replacement_candidates(&self, target: &Target) -> Vec<MemberId> {
        let fits = |id: &MemberId| {
            let Place { region, zone, .. } = self.place(*id);
            target.holds(region, zone) && self.replacing.iter().all(|other| other.id != *id)
        };
        let mut candidates: Vec<MemberId> = self.ids().filter(fits).collect();
        candidates.order_by_key(|id| (!self.blank.contains(*id), self.is_up(*id), self.leader() == Some(*id)));
        candidates
    }

    /// Takes the next step of the current replacement, if possible. Returns the new member once it has become a voter.
    #[inline(never)]
    pub(super) fn advance_replacement(&mut self, now: Time) -> Option<MemberId> {
        let Replacement { id, boot, step } = *self.replacing.front()?;
        if let Step::Booting(at) = step {
            let is_silent = |(_, other, fault): &(_, MemberId, MemberFault)| {
                *other == id && matches!(fault, MemberFault::Silence(_))
            };
            if at <= now && !self.faults.iter().any(is_silent) {
                self.blank = self.blank.without(id);
                self.group.start(id);
                self.replacing[0].step = Step::Joining;
            }
            return None;
        }
        let leader = self.group.leader()?;
        let (since, Configuration { voters, learners, outgoing }) = *self.member(leader).log().configuration();
        if since > self.member(leader).commit() || !outgoing.is_empty() {
            return None;
        }
        let is_member = voters.or(learners).contains(id);
        match step {
            Step::Removing if is_member && !self.can_spare(id, voters) => {}
            Step::Removing if self.member(id).is_handing_over() => {}
            Step::Removing if leader == id => self.hand_over(id),
            Step::Removing if is_member => self.reconfigure(leader, voters.without(id), learners.without(id)),
            Step::Removing => {
                self.lose_disk(id);
                self.replacing[0].step = Step::Booting(now + boot);
            }
            // The new member has lost its disk too, so the replacement starts again.
            _ if self.blank.contains(id) => self.replacing[0].step = Step::Removing,
            _ if voters.contains(id) => {
                self.replacing.pop_front();
                return Some(id);
            }
            _ if !is_member => self.reconfigure(leader, voters, learners.with(id)),
            _ if self.has_caught_up(leader, id) => self.reconfigure(leader, voters.with(id), learners.without(id)),
            _ => {}
        }
        None
    }

    fn reconfigure(&mut self, leader: MemberId, voters: Members, learners: Members) {
        self.step(leader, Input::Reconfigure { voters, learners });
    }

    /// Whether removing this member is safe: it is down anyway, or a majority of the remaining voters is running.
    fn can_spare(&self, id: MemberId, voters: Members) -> bool {
        let left = voters.without(id);
        let running = left.iter().filter(|other| self.is_up(*other)).count();
        !self.is_up(id) || 2 * running > left.len()
    }

    /// Whether a learner has nine tenths of the leader's log, and may be promoted.
    fn has_caught_up(&self, leader: MemberId, id: MemberId) -> bool {
        let leader = self.member(leader);
        leader.progress(id).is_some_and(|learner| 10 * learner.matched >= 9 * leader.log().last_index())
    }

    /// Returns when the replacement machine finishes booting.
    pub(super) fn boots_at(&self, now: Time) -> Time {
        match self.replacing.front() {
            Some(Replacement { step: Step::Booting(at), .. }) if *at > now => *at,
            _ => Time::MAX,
        }
    }
}
