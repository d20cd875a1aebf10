//! Detects backlogs: periods in which messages waited much longer than normal, or in which the backlog kept growing.
//!
//! The **delay** is measured on messages that have been processed. The **wait** is estimated for those still queued, as
//! the time that they took to arrive. If messages are processed in order, that is the age of the oldest one. Unlike the
//! delay, the wait also grows while nothing is processed.
//!
//! If the delay is much shorter than the wait, the processed messages bypassed the backlog. That happens when only one
//! partition of a stream is stuck.

use std::ops::Range;

use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

/// A queue's normal delay is the lowest mean delay over any group of this many consecutive messages.
const SAMPLES_MIN: f64 = 20.0;
/// A backlog of fewer messages than this is never an incident.
pub(super) const MESSAGES_MIN: f64 = 10.0;
/// A wait is harmful once it reaches twice the normal delay plus this many seconds.
pub(super) const WAIT: f64 = 30.0;
/// A smaller margin, in seconds, that replaces [`WAIT`] for a growing backlog. It applies if the backlog has lasted at
/// least `WAIT` seconds and is still growing when the run ends.
pub(super) const WAIT_GROWING: f64 = 5.0;
/// A backlog is significant if its size reaches this multiple of sqrt(n), where n is the number of messages that
/// arrived while it grew. A stable queue fluctuates by about sqrt(n).
const SIGNIFICANT: f64 = 4.0;
/// Processed messages count as bypassing the backlog if the backlog's wait exceeds this multiple of their delay. By
/// Little's law, the two are normally equal.
const BYPASSED: f64 = 4.0;
/// A pair of limits for a backlog to count as a harmless batch. The backlog may grow for at most the first value's
/// fraction of its duration, and may last at most the second value in seconds.
const BATCH: (f64, f64) = (0.2, 1_800.0);
/// Each limit on message waiting time is this multiple of the normal delay, plus a fixed margin.
const DELAY_FACTOR: f64 = 2.0;
/// A backlog counts as having peaked once it reaches this fraction of its maximum size.
pub(super) const NEAR_PEAK: f64 = 0.9;
/// A backlog that lasts to the end of the run is significant if its size is at least this fraction of the messages that
/// arrived while it grew.
const UNPROCESSED_SHARE: f64 = 0.8;
/// A backlog counts as a batch only if the arrival rate while it grows exceeds this multiple of the arrival rate while
/// it drains.
const BURST_FACTOR: f64 = 3.0;
/// To count as a harmless batch, a backlog must shrink steadily after its peak. The test starts this many sampling
/// intervals after the peak.
const DRAIN_DELAY_STEPS: usize = 2;
/// When testing whether a backlog arrived quickly enough to be a harmless batch, allow this many extra sampling
/// intervals, because batches are not aligned with the intervals.
const BATCH_MARGIN_STEPS: f64 = 2.0;

/// The state of a queue in each sampling interval.
pub(super) struct Backlog<'a> {
    /// The start and end of each sampling interval, in seconds. Not empty.
    pub(super) times: &'a [(f64, f64)],
    /// The mean number of messages that wait.
    pub(super) waiting: &'a [f64],
    pub(super) arrivals: &'a [f64],
    /// The number of messages that were processed, and the sum of their delays in seconds.
    pub(super) delays: &'a [(f64, f64)],
    /// The same values as `delays`, for each sampling interval of the warm-up. A backlog may have begun during the
    /// warm-up.
    pub(super) warm_up: &'a [(f64, f64)],
}

/// Counts, for each sampling interval, the `unprocessed` messages that are queued or stuck in a consumer.
///
/// `busy` is the number of busy workers. A message that a worker is processing counts as stuck only if it has taken
/// much longer than any earlier message.
pub(super) fn waiting(unprocessed: &Backlog<'_>, busy: &[f64]) -> Vec<f64> {
    let Backlog { times, waiting: level, delays, .. } = unprocessed;
    let arrived = unprocessed.arrived();
    let delay = |(count, seconds): &(f64, f64)| seconds / count.max(1.0);
    let mut longest = delays.iter().find(|(count, _)| *count > 0.0).map_or(0.0, delay);
    let step = |at: usize| {
        let since = times[at].0 - DELAY_FACTOR * longest - WAIT;
        let earlier = times.partition_point(|(_, end)| *end <= since).checked_sub(1);
        let busy = busy.get(at).copied().unwrap_or(0.0);
        let recent = earlier.map_or(busy, |earlier| arrived[at] - arrived[earlier]);
        if busy - recent < MESSAGES_MIN {
            longest = longest.max(delay(&delays[at]));
        }
        (level[at] - busy.min(recent)).max(0.0)
    };
    (0..times.len()).map(step).collect()
}

impl Backlog<'_> {
    /// Finds the backlog incidents of the queue `subject`. `allowed` is the wait in seconds that the scenario's checks
    /// allow, and applies only if it is below the default limit.
    pub(super) fn incidents(&self, subject: &str, allowed: f64) -> Vec<DegradedPeriod> {
        let normal = self.normal_delay();
        let waits = self.waits();
        let limit = allowed.min(DELAY_FACTOR * normal + WAIT);
        let periods = self.periods(normal, &waits);
        periods.iter().filter_map(|steps| self.incident(subject, steps, (normal, limit), &waits)).collect()
    }

    /// The highest estimated wait or mean message delay in any sampling interval, in seconds.
    pub(super) fn longest_wait(&self) -> f64 {
        let waits = self.waits().into_iter().zip(self.waiting).filter(|(_, waiting)| **waiting >= 1.0);
        let delays = self.delays.iter().map(|(count, seconds)| seconds / count.max(1.0));
        waits.map(|(wait, _)| wait).chain(delays).fold(0.0, f64::max)
    }

    /// Returns the periods in which queued messages wait over a second longer than `normal`, or are bypassed by newer
    /// messages.
    fn periods(&self, normal: f64, waits: &[f64]) -> Vec<Range<usize>> {
        let mut periods: Vec<Range<usize>> = Vec::new();
        let is_held_up = |at: &usize| {
            let is_bypassed = self.waiting[*at] >= MESSAGES_MIN && self.is_bypassed(*at..at + 1, waits);
            (self.waiting[*at] >= 1.0 && waits[*at] > normal + 1.0) || is_bypassed
        };
        for at in (0..waits.len()).filter(is_held_up) {
            match periods.last_mut() {
                Some(period) if at <= period.end + 1 => period.end = at + 1,
                _ => periods.push(at..at + 1),
            }
        }
        periods
    }

    fn incident(
        &self,
        subject: &str,
        steps: &Range<usize>,
        (normal, limit): (f64, f64),
        waits: &[f64],
    ) -> Option<DegradedPeriod> {
        let peak = steps.clone().reduce(|a, b| if self.waiting[b] > self.waiting[a] { b } else { a })?;
        let size = self.waiting[peak];
        let last = steps.end - 1;
        let is_open = steps.end == self.times.len();
        // Backdate the start by the wait, because the backlog's first messages arrived before their wait was
        // noticeable.
        let began = self.middle(steps.start) - waits[steps.start];
        let first = self.times.partition_point(|(_, end)| *end <= began);
        // Measure growth only until the backlog is near its peak, because it may then plateau at a size limit.
        let grown = steps.clone().find(|at| self.waiting[*at] >= NEAR_PEAK * size)?;
        let arrived: f64 = self.arrivals[first..=grown].iter().sum();
        let is_bypassed = self.is_bypassed(steps.start..grown + 1, waits);
        let is_significant =
            size >= SIGNIFICANT * arrived.sqrt() || (is_open && size >= UNPROCESSED_SHARE * arrived) || is_bypassed;

        let delays = self.delays[steps.clone()].iter().map(|(count, seconds)| seconds / count.max(1.0));
        let stuck = if is_bypassed { self.times[grown].1 - began } else { 0.0 };
        let longest = waits[steps.clone()].iter().copied().chain(delays).fold(stuck, f64::max);
        let is_growing = is_open
            && self.waiting[last] >= NEAR_PEAK * size
            && self.times[last].1 - began >= WAIT
            && waits[last] >= DELAY_FACTOR * normal + WAIT_GROWING;
        let is_harm = size >= MESSAGES_MIN && is_significant && (longest >= limit || is_growing);
        let is_batch = is_harm && !is_open && self.is_batch(first..steps.end, grown, limit);
        tracing::debug!(
            subject,
            is_incident = is_harm && !is_batch,
            size,
            size_min = MESSAGES_MIN,
            wait_s = longest,
            limit_s = limit,
            is_significant,
            is_growing,
            is_batch,
            "tested a backlog"
        );
        if !is_harm || is_batch {
            return None;
        }
        let total = self.arrivals[first..steps.end].iter().sum::<f64>().max(size);
        Some(DegradedPeriod {
            from_s: (first > 0).then(|| self.times[steps.start].0),
            to_s: (!is_open).then(|| self.times[last].1),
            limit_s: limit,
            worst: (size / total, self.times[peak].0),
            ..super::incident(Harm::Backlog, subject, size.round() as u64, total as u64)
        })
    }

    /// Whether new messages bypass the backlog during `steps`: most of them are processed, with a delay far below the
    /// wait of the queued messages.
    fn is_bypassed(&self, steps: Range<usize>, waits: &[f64]) -> bool {
        let add = |sum: (f64, f64), step: &(f64, f64)| (sum.0 + step.0, sum.1 + step.1);
        let (processed, seconds) = self.delays[steps.clone()].iter().fold((0.0, 0.0), add);
        let wait = waits[steps.clone()].iter().sum::<f64>() / steps.len() as f64;
        processed > self.arrivals[steps].iter().sum::<f64>() / 2.0 && wait > BYPASSED * seconds / processed
    }

    /// Whether the backlog is a harmless batch: it arrived almost at once, and then drained without stalling.
    fn is_batch(&self, steps: Range<usize>, grown: usize, stall: f64) -> bool {
        let began = self.times[steps.start].0;
        let ended = self.times[steps.end - 1].1;
        let rise = self.times[grown].1 - began;
        // Require a burst of arrivals too. After a consumer outage, a backlog can also rise quickly and drain slowly.
        let rate = |steps: Range<usize>, seconds: f64| self.arrivals[steps].iter().sum::<f64>() / seconds;
        let is_burst =
            rate(steps.start..grown + 1, rise) > BURST_FACTOR * rate(grown + 1..steps.end, ended - began - rise);
        let mut lowest = f64::INFINITY;
        let mut since = began;
        let drains = (grown + DRAIN_DELAY_STEPS..steps.end).all(|at| {
            if self.waiting[at] < lowest {
                (lowest, since) = (self.waiting[at], self.times[at].0);
            }
            self.times[at].0 - since < stall
        });
        let step = self.times[grown].1 - self.times[grown].0;
        is_burst && drains && rise <= BATCH.0 * (ended - began) + BATCH_MARGIN_STEPS * step && ended - began <= BATCH.1
    }

    fn middle(&self, step: usize) -> f64 {
        self.times[step].0.midpoint(self.times[step].1)
    }

    /// Estimates the queue's normal delay in seconds, as the lowest mean delay of any group of consecutive messages.
    fn normal_delay(&self) -> f64 {
        let mut lowest = f64::INFINITY;
        let mut count = 0.0;
        let mut seconds = 0.0;
        for step in self.warm_up.iter().chain(self.delays) {
            (count, seconds) = (count + step.0, seconds + step.1);
            if count >= SAMPLES_MIN {
                (lowest, count, seconds) = (lowest.min(seconds / count), 0.0, 0.0);
            }
        }
        // If the run processed fewer than `SAMPLES_MIN` messages, use the lowest mean delay of any sampling interval.
        // The overall mean would be dominated by a backlog.
        let steps = self.delays.iter().filter(|(count, _)| *count > 0.0).map(|(count, seconds)| seconds / count);
        if lowest.is_finite() { lowest } else { steps.reduce(f64::min).unwrap_or(0.0) }
    }

    /// The cumulative number of arrivals at the end of each sampling interval.
    fn arrived(&self) -> Vec<f64> {
        let add = |total: &mut f64, count: &f64| {
            *total += count;
            Some(*total)
        };
        self.arrivals.iter().scan(0.0, add).collect()
    }

    /// Estimates the age of the oldest waiting message at the middle of each sampling interval, in seconds.
    fn waits(&self) -> Vec<f64> {
        let arrived = self.arrived();
        let rate = arrived[arrived.len() - 1] / (self.times[self.times.len() - 1].1 - self.times[0].0);
        let wait = |at: usize| {
            // `oldest` is the oldest waiting message's position in the order of arrival. Add 0.5, because a rounding
            // error could otherwise select the previous message, which may have arrived much earlier.
            let oldest = (arrived[at] - self.arrivals[at] / 2.0 - self.waiting[at] + 0.5).min(arrived[at]);
            // If the queue was empty in the previous sampling interval, assume that the oldest message arrived in this
            // one. Otherwise a burst early in the interval, which raises the mean queue length, would look like older
            // messages.
            let was_empty = at > 0 && self.waiting[at - 1] < 1.0;
            let step = if was_empty { at } else { arrived[..at].partition_point(|count| *count < oldest) };
            let (start, end) = self.times[step];
            let later = ((arrived[step] - oldest) / self.arrivals[step].max(1.0)).clamp(0.0, 1.0);
            // Messages from the warm-up are taken to have arrived at the mean rate.
            let is_earlier = !self.warm_up.is_empty() && !was_empty && oldest < 0.0 && rate > 0.0;
            let earlier = if is_earlier { -oldest / rate } else { 0.0 };
            (self.middle(at) - (end - later * (end - start))).max(0.0) + earlier
        };
        (0..self.times.len()).map(wait).collect()
    }
}
