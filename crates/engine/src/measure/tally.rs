//! Counts requests by outcome, and derives success ratios and latencies from the counts.

use std::borrow::Cow;

use models::outcome::Outcome;
use sim_core::SimDuration;
use sim_core::stats::Histogram;

use super::demand::Unsent;

/// Number of [`Outcome`]s.
const OUTCOMES: usize = Outcome::ALL.len();
/// By chance, this many requests in flight can be slower than all successful ones, by up to this factor.
const SLOWEST_BY_CHANCE: (f64, u64) = (2.0, 2);

/// Request counts and latencies over a time interval.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    pub begun: u64,
    pub(crate) ended: [u64; OUTCOMES],
    pub latency: Histogram,
    /// Successful client requests that took longer than their workload's latency threshold.
    pub(crate) late: u64,
    /// The requests that were still hanging when a check's time window ended, but succeeded later. Counted only in the
    /// tallies of such windows.
    pub(super) hung: u64,
    /// How long the requests that are in flight at the end of the run have waited.
    pub(crate) waiting: Histogram,
    /// The requests in `waiting` that have exceeded the latency threshold.
    pub overdue: u64,
    /// The requests that blocked senders did not send, but that would have been good.
    unsent_good: u64,
    /// The unsent requests that would have failed.
    pub unsent_failed: u64,
    /// Lower bounds on the latencies of the unsent requests that would have been slow.
    pub unsent_late: Histogram,
}

impl Tally {
    pub fn ok(&self) -> u64 {
        self.count(Outcome::Ok)
            + self.count(Outcome::Degraded)
            + self.count(Outcome::Invalid)
            + self.count(Outcome::Wrong)
    }

    /// The number of requests that ended with `outcome`.
    pub fn count(&self, outcome: Outcome) -> u64 {
        self.ended[outcome as usize]
    }

    pub fn ended(&self) -> u64 {
        self.ended.iter().sum()
    }

    pub fn failed(&self) -> u64 {
        self.ended() - self.ok()
    }

    pub(crate) fn merge(&mut self, other: &Tally) {
        self.begun += other.begun;
        for (mine, theirs) in self.ended.iter_mut().zip(other.ended) {
            *mine += theirs;
        }
        self.late += other.late;
        self.hung += other.hung;
        self.overdue += other.overdue;
        self.latency.merge(&other.latency);
        self.waiting.merge(&other.waiting);
        self.unsent_good += other.unsent_good;
        self.unsent_failed += other.unsent_failed;
        self.unsent_late.merge(&other.unsent_late);
    }

    pub(super) fn add_unsent(&mut self, unsent: &Unsent) {
        self.unsent_good += unsent.good;
        self.unsent_failed += unsent.failed;
        self.unsent_late.record_n(unsent.latency.as_nanos(), unsent.late);
    }

    /// The number of requests that blocked senders did not send.
    pub fn unsent(&self) -> u64 {
        self.unsent_good + self.unsent_failed + self.unsent_late.count()
    }

    /// The number of unsent requests that would have succeeded, but only after more than `limit`.
    pub fn unsent_slower_than(&self, limit: SimDuration) -> f64 {
        self.unsent_late.count() as f64 * self.unsent_late.fraction_above(limit.as_nanos())
    }

    /// The fraction of requests that succeeded, within a threshold if one is given; `None` without requests.
    ///
    /// An unfinished request counts as bad once it has waited longer than the threshold or, without a threshold, if it
    /// hangs. A request that was still hanging at the end of a check's time window also counts as
    /// bad. The unsent requests count with the outcomes that they would have had.
    pub fn success_ratio(&self, within: Option<SimDuration>) -> Option<f64> {
        let late = match within {
            Some(within) => {
                self.ok() as f64 * self.latency.fraction_above(within.as_nanos()) + self.unsent_slower_than(within)
            }
            None => self.hung as f64,
        };
        let overdue = within.map_or_else(|| self.hanging(), |within| self.waiting_longer_than(within.as_nanos()));
        let all = (self.ended() + self.unsent()) as f64 + overdue;
        (all > 0.0).then(|| ((self.ok() + self.unsent() - self.unsent_failed) as f64 - late) / all)
    }

    /// The fraction of client requests that succeeded within their workload's latency threshold. A request in flight
    /// counts as bad once it has waited longer than the threshold, or if it hangs.
    pub fn good(&self) -> Option<f64> {
        let all = (self.ended() + self.unsent()) as f64 + self.hanging().max(self.overdue as f64);
        (all > 0.0).then(|| (self.ok() - self.late + self.unsent_good) as f64 / all)
    }

    /// The number of requests in flight that have waited longer than the slowest successful request took.
    ///
    /// The slowest request of a healthy run can be one that is in flight at the end, so it is zero if
    /// [chance](SLOWEST_BY_CHANCE) explains them.
    fn hanging(&self) -> f64 {
        let slowest = self.latency.max();
        let count = self.waiting_longer_than(slowest);
        let (count_max, factor_max) = SLOWEST_BY_CHANCE;
        if count <= count_max && self.waiting.max() <= slowest.saturating_mul(factor_max) { 0.0 } else { count }
    }

    fn waiting_longer_than(&self, nanoseconds: u64) -> f64 {
        self.waiting.count() as f64 * self.waiting.fraction_above(nanoseconds)
    }

    /// The `q` quantile of the latency of all requests. Failed and overdue requests rank as the slowest, and count as
    /// taking at least `failure_latency`.
    pub fn latency_of_all(&self, q: f64, failure_latency: SimDuration) -> Option<SimDuration> {
        let (latency, failed) = self.all_requests();
        let all = latency.count() + failed;
        let success_quantile = q * all as f64 / latency.count() as f64;
        (all > 0).then(|| match success_quantile <= 1.0 {
            true => SimDuration::from_nanos(latency.quantile(success_quantile)),
            false => failure_latency.max(SimDuration::from_nanos(latency.max())),
        })
    }

    /// The latencies of the requests that succeeded or would have, and the number of the others.
    pub fn all_requests(&self) -> (Cow<'_, Histogram>, u64) {
        let mut latency = Cow::Borrowed(&self.latency);
        if self.unsent() > self.unsent_failed {
            let typical = self.latency.quantile(0.5);
            latency.to_mut().record_n(typical, self.unsent_good);
            latency.to_mut().merge(&self.unsent_late);
        }
        (latency, self.failed() + self.overdue + self.unsent_failed)
    }

    /// The sum of `parts`.
    pub fn total(parts: &[Tally]) -> Tally {
        let mut total = Tally::default();
        parts.iter().for_each(|part| total.merge(part));
        total
    }

    /// Sums `parts`. If there is only one, it is borrowed rather than copied.
    pub(super) fn sum<'a>(parts: &mut dyn Iterator<Item = &'a Tally>) -> Cow<'a, Tally> {
        let mut sum = parts.next().map(Cow::Borrowed).unwrap_or_default();
        parts.for_each(|part| sum.to_mut().merge(part));
        sum
    }

    #[inline(always)]
    pub(super) fn end(&mut self, outcome: Outcome, latency: SimDuration) {
        self.ended[outcome as usize] += 1;
        if outcome.is_served() {
            self.latency.record(latency.as_nanos());
        }
    }

    /// Counts a request that is still in flight.
    pub(super) fn wait(&mut self, waited: SimDuration, limit: SimDuration) {
        self.waiting.record(waited.as_nanos());
        self.overdue += u64::from(waited > limit);
    }

    /// Resets the counts of a sampling interval, keeping the allocated memory.
    pub(super) fn clear(&mut self) {
        self.begun = 0;
        self.ended = [0; OUTCOMES];
        self.late = 0;
        self.latency.clear();
    }
}
