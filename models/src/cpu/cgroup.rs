//! One container's control group: its runnable threads and its CFS quota.
//!
//! The threads share the group's CPU equally. To avoid updating each of them when that share changes, a virtual clock
//! counts the CPU time that a permanently runnable thread would have received. A job ends when the clock has advanced
//! by the CPU time that the job needs (Kleinrock, Queueing Systems II, section 4.4).
//!
//! If the container runs event loops, its group has one thread per loop. Further jobs wait for a thread in FIFO order.

use std::cmp::Ordering;
use std::collections::{BinaryHeap, VecDeque};

use sim_core::{SimDuration, Time};

/// The CPU rate of one core. Rates are measured in millionths of a core.
pub(super) const CORE: u64 = 1_000_000;
/// The number of fractional bits of a cgroup's virtual clock, which counts in units of 2^-32 ns.
const FRACTION_BITS: u32 = 32;
/// A small allowance added to the quota, so that rounding does not throttle a job that needs exactly the quota.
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

/// Cumulative counters of a cgroup, like `cpu.stat`. CPU times are in nanoseconds times millionths of a core, so one
/// core for 1 ns counts as 1,000,000.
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

/// A runnable thread. Ordered in reverse, so that a max-heap yields the thread that finishes first.
#[derive(Clone, Copy, Debug)]
struct Thread<J> {
    /// The value of the cgroup's virtual clock at which this thread finishes its work.
    end: u128,
    /// Breaks ties in order of start.
    sequence: u64,
    job: J,
}

impl<J> Ord for Thread<J> {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.end, other.sequence).cmp(&(self.end, self.sequence))
    }
}

impl<J> PartialOrd for Thread<J> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    // Override `le` for speed: `BinaryHeap` calls it, and the default implementation takes several times as many
    // instructions.
    fn le(&self, other: &Self) -> bool {
        self.end > other.end || self.end == other.end && self.sequence >= other.sequence
    }
}

impl<J> PartialEq for Thread<J> {
    fn eq(&self, other: &Self) -> bool {
        self.sequence == other.sequence
    }
}

impl<J> Eq for Thread<J> {}

/// The CPU control group of one container. Its state is updated lazily with [`Cgroup::advance`], only when its threads
/// or its CPU rate change.
#[derive(Clone, Debug)]
pub(super) struct Cgroup<J> {
    pub(super) weight: u64,
    /// The highest CPU rate that the cgroup's threads can use together.
    pub(super) max_rate: u64,
    /// The maximum number of jobs that run at once: the number of event loops, or unlimited for a threaded process.
    pub(super) threads_max: usize,
    /// The CPU rate that the cgroup currently demands from its node.
    pub(super) demand: u64,
    /// The CPU rate that the node currently allocates to the cgroup.
    pub(super) rate: u64,
    /// The time of the cgroup's next event at the current `rate`: a job ends, the quota runs out or the CFS period
    /// ends.
    pub(super) due: Time,
    /// Whether the cgroup's threads were running below full speed at the last call of [`Cgroup::report_delayed`].
    pub(super) is_slow: bool,
    /// Whether the cgroup is in the scheduler's list of runnable cgroups.
    pub(super) is_runnable: bool,
    updated: Time,
    counters: Counters,
    quota: Option<Quota>,
    /// The value of `counters.used` at which the quota of the current period is spent.
    used_max: u128,
    is_throttled: bool,
    /// Since when a stressor has used up every period's quota, with the periods and throttled periods until then.
    exhausted: Option<Box<(Time, u64, u64)>>,
    clock: u128,
    threads: BinaryHeap<Thread<J>>,
    /// The jobs waiting for a free event loop, each with the CPU time that it needs.
    waiting: VecDeque<(J, SimDuration)>,
    sequence: u64,
}

impl Quota {
    /// Returns the CPU time allowed per period, in the unit of [`Counters::used`].
    fn allowance(&self) -> u128 {
        u128::from((self.runtime + SLACK).as_nanos()) * u128::from(CORE)
    }
}

/// Converts an amount of work in virtual clock units to a duration, rounding up.
#[inline]
fn duration_of(work: u128) -> SimDuration {
    SimDuration::from_nanos(u64::try_from(work.div_ceil(1 << FRACTION_BITS)).unwrap_or(u64::MAX))
}

impl<J: Copy> Cgroup<J> {
    pub(super) fn new(weight: u64, max_rate: u64, quota: Option<Quota>) -> Cgroup<J> {
        Cgroup {
            weight,
            max_rate,
            threads_max: usize::MAX,
            demand: 0,
            rate: 0,
            due: Time::MAX,
            is_slow: false,
            is_runnable: false,
            updated: Time::ZERO,
            counters: Counters::default(),
            quota,
            used_max: quota.map_or(u128::MAX, |quota| quota.allowance()),
            is_throttled: false,
            exhausted: None,
            clock: 0,
            threads: BinaryHeap::new(),
            waiting: VecDeque::new(),
            sequence: 0,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.threads.is_empty()
    }

    /// The CPU time that the group may use in each period.
    pub(super) fn runtime(&self) -> Option<SimDuration> {
        self.quota.map(|quota| quota.runtime)
    }

    /// Changes the quota, if the group has one, starting with the current period.
    pub(super) fn set_runtime(&mut self, runtime: SimDuration) {
        let Some(quota) = &mut self.quota else { return };
        let used_before = self.used_max - quota.allowance();
        quota.runtime = runtime;
        self.used_max = used_before + quota.allowance();
    }

    /// The number of jobs that run or wait to run.
    pub(super) fn jobs(&self) -> usize {
        self.threads.len() + self.waiting.len()
    }

    /// Whether all event loops are busy, so that a new job must [wait](Cgroup::enqueue).
    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.threads.len() >= self.threads_max
    }

    #[inline(never)]
    pub(super) fn enqueue(&mut self, job: J, work: SimDuration) {
        self.waiting.push_back((job, work));
    }

    #[inline(never)]
    fn start_next(&mut self) {
        if let Some((job, work)) = self.waiting.pop_front() {
            self.push(job, work);
        }
    }

    #[inline(always)]
    pub(super) fn push(&mut self, job: J, work: SimDuration) {
        self.sequence += 1;
        let end = self.clock + (u128::from(work.as_nanos()) << FRACTION_BITS);
        self.threads.push(Thread { end, sequence: self.sequence, job });
    }

    pub(super) fn clear(&mut self) {
        self.threads.clear();
        self.waiting.clear();
    }

    #[inline(always)]
    pub(super) fn prefetch_threads(&self) {
        let threads = self.threads.as_slice();
        sim_core::prefetch(&threads[..threads.len().min(4)]);
    }

    /// The job that ends first.
    #[inline]
    pub(super) fn first_job(&self) -> Option<J> {
        self.threads.peek().map(|thread| thread.job)
    }

    /// Removes a job whose work is done, if there is one. The job that has waited longest takes its place.
    #[inline]
    pub(super) fn pop_finished(&mut self) -> Option<J> {
        if self.threads.peek()?.end > self.clock {
            return None;
        }
        let finished = self.threads.pop().map(|thread| thread.job);
        if !self.waiting.is_empty() {
            self.start_next();
        }
        finished
    }

    /// The rate at which every thread would have a core of its own.
    #[inline]
    fn full_rate(&self) -> u64 {
        self.threads.len() as u64 * CORE
    }

    /// Returns the usage counters extrapolated to `now` at the current CPU rate.
    pub(super) fn counters(&self, now: Time) -> Counters {
        let mut counters = self.counters;
        let nanos = u128::from(now.since(self.updated).as_nanos());
        counters.used += nanos * u128::from(self.rate);
        let denied = nanos * u128::from(self.full_rate().min(self.max_rate).saturating_sub(self.rate));
        *(if self.is_throttled { &mut counters.throttled } else { &mut counters.starved }) += denied;
        if let Some(&(since, periods, throttled_periods)) = self.exhausted.as_deref()
            && let Some(quota) = &self.quota
        {
            let elapsed = now.since(since).as_nanos() / quota.period.as_nanos();
            (counters.periods, counters.throttled_periods) = (periods + elapsed, throttled_periods + elapsed);
        }
        counters
    }

    /// Starts or stops counting every period as throttled.
    pub(super) fn set_exhausted(&mut self, now: Time, is_exhausted: bool) {
        let Counters { periods, throttled_periods, .. } = self.counters(now);
        (self.counters.periods, self.counters.throttled_periods) = (periods, throttled_periods);
        self.exhausted = is_exhausted.then(|| Box::new((now, periods, throttled_periods)));
    }

    /// Returns the usage counters as of the cgroup's last update.
    pub(super) fn latest_counters(&self) -> &Counters {
        &self.counters
    }

    /// Runs the threads until `now` at the current rate.
    #[inline(always)]
    pub(super) fn advance(&mut self, now: Time) {
        let nanos = u128::from(now.since(self.updated).as_nanos());
        if self.rate == self.full_rate() {
            self.counters.used += nanos * u128::from(self.rate);
            self.clock += nanos << FRACTION_BITS;
        } else if nanos > 0 {
            self.advance_slowly(now, nanos);
        }
        self.updated = now;
    }

    #[inline(never)]
    fn advance_slowly(&mut self, now: Time, nanos: u128) {
        self.counters = self.counters(now);
        if self.rate > 0 {
            self.clock += (nanos << FRACTION_BITS).saturating_mul(self.rate.into()) / u128::from(self.full_rate());
        }
    }

    /// Enforces the CFS quota, and recomputes the CPU rate that the cgroup demands from its node.
    #[inline(always)]
    pub(super) fn update_demand(&mut self) {
        if let Some(quota) = &self.quota
            && (self.updated >= quota.period_end || self.counters.used >= self.used_max)
            && !self.is_idle()
        {
            self.enforce_quota();
        }
        self.demand = if self.is_throttled { 0 } else { self.full_rate().min(self.max_rate) };
    }

    /// Starts a new period if the current one has ended, and otherwise throttles the group.
    #[inline(never)]
    fn enforce_quota(&mut self) {
        let Some(quota) = &mut self.quota else { return };
        if self.updated >= quota.period_end {
            let elapsed = self.updated.since(quota.period_end).as_nanos() / quota.period.as_nanos() + 1;
            quota.period_end = quota.period_end + quota.period * elapsed;
            // After an idle gap, count at most two CFS periods. The kernel counts the first whole period without work,
            // and then stops its period timer.
            self.counters.periods += if self.counters.periods == 0 { 1 } else { elapsed.min(2) };
            (self.used_max, self.is_throttled) = (self.counters.used + quota.allowance(), false);
        } else if !self.is_throttled {
            self.is_throttled = true;
            self.counters.throttled_periods += 1;
        }
    }

    /// Sets the cgroup's CPU rate, and recomputes the time of its next event.
    #[inline(always)]
    pub(super) fn set_rate(&mut self, rate: u64) {
        self.rate = rate;
        let Some(first) = self.threads.peek() else { return self.due = Time::MAX };
        let work = first.end.saturating_sub(self.clock);
        let next = if rate == self.full_rate() { duration_of(work) } else { self.slowed_duration_of(work) };
        self.set_due(rate, next);
    }

    /// Sets the time of the next event, if the first job ends after `next` at the current `rate`.
    #[inline(always)]
    fn set_due(&mut self, rate: u64, mut next: SimDuration) {
        if let Some(quota) = &self.quota
            && self.max_rate > 0
        {
            next = next.min(quota.period_end.since(self.updated));
            let left = self.used_max.saturating_sub(self.counters.used);
            if u128::from(next.as_nanos()) * u128::from(rate) > left {
                next = SimDuration::from_nanos(left.div_ceil(rate.into()) as u64);
            }
        }
        self.due = self.updated + next;
    }

    /// Starts the only thread of an idle group on a whole core. Returns false if the group cannot use one.
    #[inline(always)]
    pub(super) fn start_alone(&mut self, now: Time, job: J, work: SimDuration) -> bool {
        if !self.is_idle() || self.max_rate < CORE || self.is_throttled || self.counters.used >= self.used_max {
            return false;
        }

        // Only differences between values of the clock matter.
        (self.updated, self.clock) = (now, 0);
        self.push(job, work);
        if self.quota.as_ref().is_some_and(|quota| now >= quota.period_end) {
            self.enforce_quota();
        }
        (self.demand, self.rate, self.is_runnable) = (CORE, CORE, true);
        self.set_due(CORE, work);
        true
    }

    /// Ends the group's only job, if it has finished on a whole core.
    #[inline(always)]
    pub(super) fn finish_alone(&mut self, now: Time) -> Option<J> {
        let &[Thread { end, job, .. }] = self.threads.as_slice() else { return None };
        let nanos = u128::from(now.since(self.updated).as_nanos());
        if self.rate != CORE || !self.waiting.is_empty() || end > self.clock + (nanos << FRACTION_BITS) {
            return None;
        }

        self.threads.clear();
        self.counters.used += nanos * u128::from(CORE);
        (self.demand, self.rate, self.is_runnable) = (0, 0, false);
        (self.updated, self.due) = (now, Time::MAX);
        Some(job)
    }

    #[inline(never)]
    fn slowed_duration_of(&self, work: u128) -> SimDuration {
        match work.checked_mul(self.full_rate().into()) {
            Some(0) => SimDuration::ZERO,
            // `advance_slowly` rounds progress down, so add one nanosecond to ensure that the job has finished after
            // this duration.
            Some(_) if self.rate == CORE => duration_of(work * self.threads.len() as u128) + SimDuration::from_nanos(1),
            Some(all) if self.rate > 0 => duration_of(all / u128::from(self.rate)) + SimDuration::from_nanos(1),
            _ => SimDuration::MAX,
        }
    }

    /// If the threads have just dropped below full speed, calls `delayed` with each thread's job and the time at which
    /// that job would end at full speed.
    #[inline(always)]
    pub(super) fn report_delayed(&mut self, mut delayed: impl FnMut(J, Time)) {
        let is_slow = self.rate < self.full_rate();
        if !std::mem::replace(&mut self.is_slow, is_slow) && is_slow {
            for thread in &self.threads {
                delayed(thread.job, self.updated + duration_of(thread.end.saturating_sub(self.clock)));
            }
        }
    }
}
