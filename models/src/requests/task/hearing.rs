//! Collects the responses to a task's downstream calls and decides when the task can continue.
//!
//! A step can require all or some calls to succeed, take a majority vote, or try calls in order until one is
//! acceptable.

use sim_core::{Draw, RequestRng};

use super::TaskRecord;
use crate::ids::SiteId;
use crate::outcome::Outcome;
use crate::requests::plan::Wanted;

/// Separates the random stream that judges responses from the request's other streams.
const DOUBT: u64 = 1 << 39;

/// The state of the downstream calls of a task's current step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JoinState {
    /// The calls in flight, and how many of them must still succeed.
    pub(super) pending: u16,
    pub(super) needed: u16,
    /// The number of calls already tried, in a step that makes them one at a time.
    pub(super) fallen: u16,
    /// The weighted vote margin of the correct response. Negative if the wrong one is ahead.
    lead: i32,
}

/// Whether the responses so far satisfy the step.
pub(super) enum Heard {
    /// The step has succeeded.
    Enough,
    /// The step must wait for more responses.
    TooLittle,
    /// The calls in flight can no longer satisfy the step.
    Nothing,
}

impl JoinState {
    /// The state for `pending` parallel calls, of which `needed` must succeed.
    pub(super) fn of(pending: u16, needed: u16) -> JoinState {
        JoinState { pending, needed, ..JoinState::default() }
    }
}

impl TaskRecord {
    /// Records the outcome of a downstream call.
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

    /// Judges the outcome of one call in a cascade. A response is rejected with probability `doubted`.
    fn judge(&mut self, call: u32, is_last: bool, doubted: f64, outcome: Outcome) -> Heard {
        if outcome.is_ok() {
            self.hearing.lead = if outcome == Outcome::Wrong { -1 } else { 1 };
        }
        let is_doubted = !outcome.is_ok() || self.doubt(call).chance(doubted);
        // If the last call fails, an earlier rejected response is better than none.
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

    /// The random stream that judges the response to the endpoint's call with this number.
    fn doubt(&self, call: u32) -> RequestRng {
        self.seed.branch(DOUBT | u64::from(call))
    }
}
