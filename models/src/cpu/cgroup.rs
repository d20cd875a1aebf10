//! One container's control group: its runnable threads and its CFS quota.
//!
//! The threads share the group's CPU equally. To avoid updating each of them when that share changes, a virtual clock
//! counts the work that a permanently runnable thread would have received. A job ends when the clock has advanced by
//! the job's work (Kleinrock, Queueing Systems II, section 4.4).

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use sim_core::{SimDuration, Time};

/// One core, in the unit of all CPU rates.
pub(super) const CORE: u64 = 1_000_000;
/// The virtual clock counts in 2^-32 ns.
const FRACTION_BITS: u32 = 32;
/// CPU time beyond the quota, so that rounding does not throttle a job that needs exactly the quota.
const SLACK: SimDuration = SimDuration::from_nanos(100);

/// A CFS bandwidth limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quota {
    /// The CPU time that the group may use in each period.
    pub(super) runtime: SimDuration,
    pub(super) period: SimDuration,
    /// The end of the current period.
    pub(super) period_end: Time,
}

/// Cumulative counters of a group, like `cpu.stat`. Times are in nanoseconds multiplied by a CPU rate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    pub(super) periods: u64,
    pub(super) throttled_periods: u64,
    pub(super) used: u128,
    /// CPU time that runnable threads did not get because the quota was spent.
    pub(super) throttled: u128,
    /// CPU time that runnable threads did not get because the node was saturated.
    pub(super) starved: u128,
}

#[derive(Clone, Debug)]
pub(super) struct Cgroup<J> {
    pub(super) weight: u64,
    /// The CPU rate that the node gives the group.
    pub(super) rate: u64,
    pub(super) counters: Counters,
    /// The highest rate that its threads can use together.
    pub(super) max_rate: u64,
    pub(super) quota: Option<Quota>,
    /// The value of `counters.used` when the current period began.
    used_before: u128,
    is_throttled: bool,
    clock: u128,
    /// Each job with the clock value at which it ends. The sequence number breaks ties.
    jobs: BinaryHeap<Reverse<(u128, u64, J)>>,
    sequence: u64,
}

impl<J: Copy + Ord> Cgroup<J> {
    pub(super) fn new(weight: u64, max_rate: u64, quota: Option<Quota>) -> Cgroup<J> {
        Cgroup {
            weight,
            rate: 0,
            counters: Counters::default(),
            max_rate,
            quota,
            used_before: 0,
            is_throttled: false,
            clock: 0,
            jobs: BinaryHeap::new(),
            sequence: 0,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(super) fn push(&mut self, job: J, work: SimDuration) {
        self.sequence += 1;
        self.jobs.push(Reverse((self.clock + (u128::from(work.as_nanos()) << FRACTION_BITS), self.sequence, job)));
    }

    pub(super) fn clear(&mut self) {
        self.jobs.clear();
    }

    /// Removes a job whose work is done, if there is one.
    pub(super) fn pop_finished(&mut self) -> Option<J> {
        let &Reverse((end, _, job)) = self.jobs.peek()?;
        (end <= self.clock).then(|| {
            self.jobs.pop();
            job
        })
    }

    /// The rate at which every thread would have a core of its own.
    fn full_rate(&self) -> u64 {
        self.jobs.len() as u64 * CORE
    }

    /// The rate that the group asks of its node.
    pub(super) fn demand(&self) -> u64 {
        if self.is_throttled { 0 } else { self.full_rate().min(self.max_rate) }
    }

    /// The counters after another `nanos` at the current rate.
    pub(super) fn counters_after(&self, nanos: u64) -> Counters {
        let mut counters = self.counters;
        counters.used += u128::from(nanos) * u128::from(self.rate);
        let denied = u128::from(nanos) * u128::from(self.full_rate().min(self.max_rate).saturating_sub(self.rate));
        *(if self.is_throttled { &mut counters.throttled } else { &mut counters.starved }) += denied;
        counters
    }

    /// Runs the threads for `nanos` at the current rate.
    pub(super) fn run(&mut self, nanos: u64) {
        self.counters = self.counters_after(nanos);
        let (time, full) = (u128::from(nanos) << FRACTION_BITS, self.full_rate());
        self.clock += if self.rate == full { time } else { time.saturating_mul(self.rate.into()) / u128::from(full) };
    }

    /// Starts a new period or throttles the group, as `now` requires. The group must have jobs.
    pub(super) fn enforce_quota(&mut self, now: Time) {
        let Some(quota) = &mut self.quota else { return };
        if now >= quota.period_end {
            let elapsed = now.since(quota.period_end).as_nanos() / quota.period.as_nanos() + 1;
            quota.period_end = quota.period_end + quota.period * elapsed;
            // The kernel's period timer stops only after a whole period without work, and counts that period too.
            self.counters.periods += if self.counters.periods == 0 { 1 } else { elapsed.min(2) };
            (self.used_before, self.is_throttled) = (self.counters.used, false);
        } else if !self.is_throttled && self.quota_left() == 0 {
            self.is_throttled = true;
            self.counters.throttled_periods += 1;
        }
    }

    fn quota_left(&self) -> u128 {
        let runtime = self.quota.map_or(SimDuration::MAX, |quota| quota.runtime + SLACK);
        (u128::from(runtime.as_nanos()) * u128::from(CORE)).saturating_sub(self.counters.used - self.used_before)
    }

    /// The nanoseconds from `now` until a job ends, the quota is spent or the period ends, at the current rate.
    pub(super) fn next_change(&self, now: Time) -> Option<u64> {
        let job = self.next_end();
        let Some(quota) = self.quota.filter(|_| self.max_rate > 0) else { return job };
        let next = quota.period_end.since(now).as_nanos().min(job.unwrap_or(u64::MAX));
        let (left, rate) = (self.quota_left(), u128::from(self.rate));
        Some(if u128::from(next) * rate > left { left.div_ceil(rate) as u64 } else { next })
    }

    fn next_end(&self) -> Option<u64> {
        let &Reverse((end, ..)) = self.jobs.peek()?;
        let (work, full) = (end.saturating_sub(self.clock), self.full_rate());
        let nanos = |time: u128| u64::try_from(time.div_ceil(1 << FRACTION_BITS)).unwrap_or(u64::MAX);
        match self.rate {
            0 => None,
            rate if rate == full => Some(nanos(work)),
            rate => {
                let nanos = work.checked_mul(u128::from(full)).map_or(u64::MAX, |all| nanos(all / u128::from(rate)));
                // One more nanosecond makes up for the truncation in `run`.
                Some(nanos.saturating_add(u64::from(nanos > 0)))
            }
        }
    }
}
