//! Collects the responses to a task's downstream calls and decides when the task can continue.
//!
//! A step can require all or some calls to succeed, take a majority vote, or try calls in order until one is
//! acceptable.

use gameday_algorithms::ids::SiteId;
use gameday_algorithms::outcome::Outcome;
use sim_core::{Draw, RequestRng};

use super::TaskRecord;
use crate::requests::plan::Wanted;

/// The branch of a request's random stream that decides whether a model's response is accepted.
const JUDGING: u64 = 1 << 39;

/// The state of the downstream calls of a task's current step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct JoinState {
    /// `pending` is the number of calls in flight, and `needed` is how many of them must still succeed.
    pub(super) pending: u16,
    pub(super) needed: u16,
    /// The number of calls already tried, in a step that makes them one at a time.
    pub(super) tried: u16,
    /// The index of the call site that failed first. Valid only if `tried` is not 0.
    pub(super) first_failed: u16,
    /// The weighted votes for the correct response minus those for the wrong response.
    lead: i32,
}

/// Whether the responses so far satisfy the step.
pub(super) enum JoinResult {
    /// The step has succeeded.
    Satisfied,
    /// The step must wait for more responses.
    Pending,
    /// The calls in flight can no longer satisfy the step.
    Failed,
}

impl JoinState {
    /// The state for `pending` parallel calls, of which `needed` must succeed.
    pub(super) fn new(pending: u16, needed: u16) -> JoinState {
        JoinState { pending, needed, ..JoinState::default() }
    }
}

impl TaskRecord {
    /// Records the outcome of a downstream call.
    #[inline]
    pub(super) fn record_response(
        &mut self,
        (sites, wanted, before): (&[SiteId], &Wanted, u32),
        site: SiteId,
        (outcome, confidence): (Outcome, u8),
    ) -> JoinResult {
        self.join.pending -= 1;
        match wanted {
            Wanted::Successes(_) | Wanted::Fallback { .. } => {
                self.join.needed -= u16::from(outcome.is_ok());
                self.lower_quality(outcome);
                match self.join.needed {
                    0 => JoinResult::Satisfied,
                    needed if needed > self.join.pending => JoinResult::Failed,
                    _ => JoinResult::Pending,
                }
            }
            Wanted::Majority { enough, weights, average } => {
                let voter = sites
                    .iter()
                    .position(|other| *other == site)
                    .expect("the response is from one of the step's calls");
                let weight = i32::from(weights[voter]) * if *average { i32::from(confidence) } else { 1 };
                self.count_vote(before, *enough, weight, outcome)
            }
            Wanted::Cascade { caught, false_alarms } => {
                let tried = self.join.tried;
                let is_last = usize::from(tried) + 1 == sites.len();
                let doubted = if outcome == Outcome::Wrong { *caught } else { *false_alarms };
                self.judge(before + u32::from(tried), is_last, doubted, outcome)
            }
        }
    }

    fn count_vote(&mut self, first: u32, enough: u16, weight: i32, outcome: Outcome) -> JoinResult {
        if outcome.is_ok() {
            self.join.needed -= 1;
            self.join.lead += if outcome == Outcome::Wrong { -weight } else { weight };
        }
        if outcome == Outcome::Degraded {
            self.lower_quality(outcome);
        }
        let JoinState { pending, needed, lead, .. } = self.join;
        if needed > 0 && pending > 0 {
            return JoinResult::Pending;
        }
        if needed == enough {
            return JoinResult::Failed;
        }
        if lead < 0 || lead == 0 && self.judging_rng(first).chance(0.5) {
            self.lower_quality(Outcome::Wrong);
        }
        JoinResult::Satisfied
    }

    /// Decides whether to accept the outcome of one call in a cascade, which tries ML models in turn until a response
    /// appears correct. A successful response is rejected with probability `doubted`.
    fn judge(&mut self, call: u32, is_last: bool, doubted: f64, outcome: Outcome) -> JoinResult {
        if outcome.is_ok() {
            self.join.lead = if outcome == Outcome::Wrong { -1 } else { 1 };
        }
        let is_doubted = !outcome.is_ok() || self.judging_rng(call).chance(doubted);
        // After the last call, fail only if no call has responded at all. Otherwise use an earlier response that was
        // rejected, which is better than none.
        if is_doubted && !is_last || self.join.lead == 0 {
            return JoinResult::Failed;
        }
        if self.join.lead < 0 {
            self.lower_quality(Outcome::Wrong);
        } else if outcome == Outcome::Degraded {
            self.lower_quality(outcome);
        }
        JoinResult::Satisfied
    }

    /// Returns the random stream for evaluating the response to the endpoint's call number `call`.
    fn judging_rng(&self, call: u32) -> RequestRng {
        self.seed.branch(JUDGING | u64::from(call))
    }
}
