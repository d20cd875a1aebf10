//! Collects the responses to a task's downstream calls and decides when the task can continue.
//!
//! A step can require all or some calls to succeed, take a majority vote, or try calls in order until one is
//! acceptable.

use sim_core::{Draw, RequestRng};

use super::TaskRecord;
use crate::ids::SiteId;
use crate::outcome::Outcome;
use crate::requests::plan::Wanted;

/// Keeps what an answer is taken for apart from all else that follows from a request.
const DOUBT: u64 = 1 << 39;

/// What a task has of its present calls.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JoinState {
    /// Calls under way, and how many of them must still succeed.
    pub(super) pending: u16,
    pub(super) needed: u16,
    /// How many of those that it calls one after the other have had their turn.
    pub(super) fallen: u16,
    /// By how much the right answer is ahead; below zero for a wrong one.
    lead: i32,
}

/// Whether that will do.
pub(super) enum Heard {
    /// It has what it wanted.
    Enough,
    /// Not yet.
    TooLittle,
    /// It has nothing that would do, and nothing more will come of those that are under way.
    Nothing,
}

impl JoinState {
    /// So many calls are made at once, of which so many must succeed.
    pub(super) fn of(pending: u16, needed: u16) -> JoinState {
        JoinState { pending, needed, ..JoinState::default() }
    }
}

impl TaskRecord {
    /// One of its calls has ended.
    #[inline]
    pub(super) fn hear(
        &mut self,
        (sites, wanted, before): (&[SiteId], &Wanted, u32),
        site: SiteId,
        (outcome, confidence): (Outcome, u8),
    ) -> Heard {
        self.hearing.pending -= 1;
        match wanted {
            Wanted::Successes(_) | Wanted::Fallback { .. } => {
                self.hearing.needed -= u16::from(outcome.is_ok());
                self.lower(outcome);
                if outcome.is_ok() && self.hearing.fallen > 0 {
                    self.lower(Outcome::Degraded);
                }
                match self.hearing.needed {
                    0 => Heard::Enough,
                    needed if needed > self.hearing.pending => Heard::Nothing,
                    _ => Heard::TooLittle,
                }
            }
            Wanted::Majority { enough, weights, average } => {
                let voter = sites.iter().position(|other| *other == site).expect("who answers was asked");
                let weight = i32::from(weights[voter]) * if *average { i32::from(confidence) } else { 1 };
                self.count_vote(before, *enough, weight, outcome)
            }
            Wanted::Cascade { caught, false_alarms } => {
                let fallen = self.hearing.fallen;
                let is_last = usize::from(fallen) + 1 == sites.len();
                let doubted = if outcome == Outcome::Wrong { *caught } else { *false_alarms };
                self.judge(before + u32::from(fallen), is_last, doubted, outcome)
            }
        }
    }

    fn count_vote(&mut self, first: u32, enough: u16, weight: i32, outcome: Outcome) -> Heard {
        if outcome.is_ok() {
            self.hearing.needed -= 1;
            self.hearing.lead += if outcome == Outcome::Wrong { -weight } else { weight };
        }
        if outcome == Outcome::Degraded {
            self.lower(outcome);
        }
        let JoinState { pending, needed, lead, .. } = self.hearing;
        if needed > 0 && pending > 0 {
            return Heard::TooLittle;
        }
        if needed == enough {
            return Heard::Nothing;
        }
        if lead < 0 || lead == 0 && self.doubt(first).chance(0.5) {
            self.lower(Outcome::Wrong);
        }
        Heard::Enough
    }

    /// Who is asked one after the other has answered or failed; an answer is doubted so often.
    fn judge(&mut self, call: u32, is_last: bool, doubted: f64, outcome: Outcome) -> Heard {
        if outcome.is_ok() {
            self.hearing.lead = if outcome == Outcome::Wrong { -1 } else { 1 };
        }
        let is_doubted = !outcome.is_ok() || self.doubt(call).chance(doubted);
        // Where nobody else answers, one that was doubted is better than none.
        if is_doubted && !is_last || self.hearing.lead == 0 {
            return Heard::Nothing;
        }
        if self.hearing.lead < 0 {
            self.lower(Outcome::Wrong);
        } else if outcome == Outcome::Degraded {
            self.lower(outcome);
        }
        Heard::Enough
    }

    /// The chance that decides what an answer is taken for, by which of its endpoint's calls has brought it.
    fn doubt(&self, call: u32) -> RequestRng {
        self.seed.branch(DOUBT | u64::from(call))
    }
}
