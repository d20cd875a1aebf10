//! The record of one call's delays and failures.

use gameday_algorithms::ids::CallId;
use sim_core::{SimDuration, Time};

use super::Cause;

/// A delay and its cause, ordered by duration.
pub(super) type Delay = (SimDuration, Cause);

/// The total delay of a call per cause, for up to four causes. Entries are filled from the front. When all four are in
/// use, a delay with a new cause replaces the smallest total, provided that the new delay is longer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lost([Option<Delay>; 4]);

impl Lost {
    /// Adds a delay to the total for its cause. Causes that differ only in the call site share a total.
    #[inline]
    pub(super) fn add(&mut self, (span, cause): Delay) {
        for entry in &mut self.0 {
            match entry {
                None => return *entry = Some((span, cause)),
                Some((sum, known)) if known.is_like(cause) => return *sum += span,
                Some(_) => {}
            }
        }
        self.replace_least((span, cause));
    }

    #[cold]
    fn replace_least(&mut self, delay: Delay) {
        if let Some(least) = self.0.iter_mut().min() {
            *least = Some(delay).max(*least);
        }
    }

    #[inline]
    pub(super) fn largest(&self) -> Option<Delay> {
        self.0.iter().map_while(|entry| *entry).max()
    }

    #[inline]
    fn clear(&mut self) {
        let [first, second, third, fourth] = &mut self.0;
        if third.is_some() {
            *fourth = None;
        }
        (*first, *second, *third) = (None, None, None);
    }
}

/// The delays and failures of a call so far. Apart from `first`, the fields describe the current attempt.
///
/// The fields are ordered so that most calls touch only the first two cache lines.
#[derive(Clone, Debug)]
#[repr(C, align(64))]
pub(in crate::requests) struct Trail {
    /// The start and cause of the current wait.
    pub(super) waiting: Option<(Time, Cause)>,
    /// The largest delay within the current step's downstream call that ended last. That call is the step's critical
    /// path.
    pub(super) downstream_delay: Option<Delay>,
    /// The longest downstream call that had no significant delay.
    pub(super) longest: Option<Delay>,
    /// The number of downstream calls made in the current step. `first_call` holds the first, and `further_calls` the
    /// rest.
    call_count: usize,
    first_call: CallId,
    /// The cause of the first attempt that failed.
    pub(super) first: Option<Cause>,
    /// The cause of a failure in the current attempt. It is cleared if the attempt recovers, for example through a
    /// fallback.
    pub(super) failing: Option<Cause>,
    pub(super) lost: Lost,
    further_calls: Vec<CallId>,
}

impl Default for Trail {
    fn default() -> Trail {
        Trail {
            waiting: None,
            downstream_delay: None,
            longest: None,
            call_count: 0,
            first_call: CallId::from_word(0),
            first: None,
            failing: None,
            lost: Lost::default(),
            further_calls: Vec::new(),
        }
    }
}

impl Trail {
    /// Clears the delays and failures of the current attempt, ready for the next attempt.
    #[inline]
    pub(super) fn restart(&mut self) {
        (self.waiting, self.downstream_delay, self.longest, self.call_count, self.failing) =
            (None, None, None, 0, None);
        self.lost.clear();
    }

    /// Returns the duration up to `now` and the cause of the current wait, if the call is waiting.
    #[inline]
    pub(super) fn waited(&self, now: Time) -> Option<Delay> {
        self.waiting.filter(|(since, _)| *since < now).map(|(since, cause)| (now.since(since), cause))
    }

    /// Ends the current wait at `now`, and adds its duration to the call's lost time.
    #[inline]
    pub(super) fn end_wait(&mut self, now: Time) {
        if let Some(delay) = self.waited(now) {
            self.lost.add(delay);
        }
        self.waiting = None;
    }

    /// Ends the current step of the endpoint, and adds the step's delays to the call's totals. Clears any downstream
    /// failure, because a task that continues has recovered from it.
    #[inline]
    pub(super) fn end_step(&mut self, now: Time) {
        self.end_wait(now);
        self.add_downstream_delay();
        (self.failing, self.call_count) = (None, 0);
    }

    #[inline]
    fn add_downstream_delay(&mut self) {
        if let Some(delay) = self.downstream_delay.take() {
            self.lost.add(delay);
        }
    }

    #[inline(always)]
    pub(super) fn push_call(&mut self, call: CallId) {
        self.add_downstream_delay();
        match self.call_count.checked_sub(1) {
            None => self.first_call = call,
            Some(further) => {
                self.further_calls.truncate(further);
                self.further_calls.push(call);
            }
        }
        self.call_count += 1;
    }

    pub(super) fn pop_call(&mut self) {
        self.call_count = self.call_count.saturating_sub(1);
    }

    /// Returns the downstream calls made in the current step.
    #[inline]
    pub(super) fn calls(&self) -> impl Iterator<Item = CallId> {
        (0..self.call_count).map(|nth| if nth == 0 { self.first_call } else { self.further_calls[nth - 1] })
    }

    /// Prefetches the first two cache lines of this record, which hold the most used fields.
    #[inline(always)]
    pub(in crate::requests) fn prefetch(&self) {
        sim_core::prefetch(&self.call_count);
        sim_core::prefetch(&self.first);
    }
}
