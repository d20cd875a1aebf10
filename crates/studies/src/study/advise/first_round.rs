//! The first round of the mitigation search: runs each candidate alone, the most promising first, as far as the budget
//! allows.

use std::io;

use super::candidate_order::Ordered;
use super::candidate_search::CandidateSearch;
use super::candidates::State;

/// The minimum number of candidates per thread that are run before the budget is recomputed.
const BATCH_MIN: usize = 2;

impl CandidateSearch<'_> {
    /// Runs each candidate change on its own, using two thirds of the run budget, or more if none helps. Returns the
    /// plan indices of the candidates that were run.
    pub(super) fn screen(&mut self, ordered: Ordered, each: u32) -> io::Result<Vec<usize>> {
        let before = self.spent();
        let mut screened = Vec::new();
        self.screen_group(&ordered.related, (before, each), &mut screened)?;
        self.announce(&screened);
        let is_short = ordered.related.len() + ordered.unrelated.len() > self.room(before);
        // Skip unrelated candidates if the budget is short and a complete fix is known, because verifying that fix is a
        // better use of runs.
        if !(is_short && self.has_complete_fix()) {
            let rest = if is_short { &ordered.by_suspicion } else { &ordered.unrelated };
            self.screen_group(rest, (before, each), &mut screened)?;
        }
        // While no candidate helps, spend the budget of the later rounds on candidates that have not been tried yet.
        while !screened.iter().any(|point| self.score(*point).helps()) && self.room(self.spent()) as u64 <= self.spare()
        {
            let all = ordered.related.iter().chain(&ordered.by_suspicion).copied();
            let waiting: Vec<usize> = all.filter(|offer| self.offers.all[*offer].state == State::Waiting).collect();
            let mut more = Vec::new();
            if !waiting.is_empty() {
                self.screen_group(&waiting, (self.spent(), each), &mut more)?;
            }
            if more.is_empty() {
                break;
            }
            screened.extend(more);
        }
        Ok(screened)
    }

    /// Returns how many candidates the first round may test. That is two thirds of the remaining run budget, where
    /// `before` is the number of runs spent before the round.
    fn room(&self, before: u64) -> usize {
        usize::try_from(self.runs.saturating_sub(before).saturating_mul(2) / 3).unwrap_or(usize::MAX)
    }

    /// Loads and runs the candidates `offers` in order while the budget allows, and adds their plan indices to
    /// `screened`.
    fn screen_group(
        &mut self,
        mut offers: &[usize],
        (before, each): (u64, u32),
        screened: &mut Vec<usize>,
    ) -> io::Result<()> {
        let first = screened.len();
        let least = BATCH_MIN * rayon::current_num_threads();
        while !offers.is_empty() && screened.len() < self.room(before) && !self.runner.is_stopped() {
            // Batches grow as the speed of the runs becomes known, and shrink as the budget runs out.
            let room = self.room(before) - screened.len();
            let size = screened.len().min(room / 2).max(least).min(room).min(offers.len());
            let (batch, rest) = offers.split_at(size);
            self.runner.grow(|configurations, stop| self.offers.load(batch, configurations, stop));
            let points = self.offers.points(batch);
            let affordable = (self.left() / size as u64).clamp(1, each.into()) as u32;
            self.runner.extend(&points, affordable)?;
            screened.extend(points);
            self.revise();
            offers = rest;
        }
        self.extend(&screened[first..], each).map(drop)
    }
}
