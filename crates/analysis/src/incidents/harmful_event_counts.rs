//! Detects harm that is counted in events, such as dead letters or stale reads.
//!
//! Where every event is harm, events that are close together form one incident. Where a low rate is normal, an incident
//! is a period that maximises the number of events above a threshold rate (a maximum-sum segment).

use std::ops::Range;

use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

/// The longest gap between harmful events within one incident, as (fraction of the run, seconds). The shorter of the
/// two applies.
const PAUSE: (f64, f64) = (0.05, 60.0);
/// An event rate is estimated only from at least this many operations.
const SAMPLES_MIN: f64 = 20.0;
/// More separate groups of events than this are reported as one intermittent incident.
const GROUPS_MAX: usize = 3;
/// The run is split into this many equal parts, and the lowest event rate among them is taken as normal.
const PARTS: usize = 8;
/// An event rate counts as raised if it is at least this multiple of the normal rate.
const RAISED: f64 = 2.0;
/// A rise must be this many standard errors above the rate in the rest of the run.
const SIGNIFICANT: f64 = 4.0;
/// A period needs at least this many failures to count as one with repeated failures. For example, this many
/// expulsions from a consumer group make redeliveries an incident at any rate.
const FAILURES_MIN: f64 = 3.0;
/// A gap without harmful events never ends an incident if it lasts at most this many sampling intervals.
const PAUSE_STEPS_MIN: f64 = 2.0;
/// With little or no traffic, a gap without harmful events must be longer to end an incident. It must exceed this
/// multiple of the usual gap limit (`PAUSE`).
const IDLE_PAUSES: f64 = 10.0;
/// Harmful events count as frequent if their rate in the rest of the run exceeds `floor / FREQUENT_DIVISOR`, where
/// `floor` is the lowest rate that can be an incident.
const FREQUENT_DIVISOR: f64 = 10.0;
/// If harmful events are frequent in the rest of the run, the significance threshold [`SIGNIFICANT`] is multiplied by
/// this factor.
const FREQUENT_MARGIN_FACTOR: f64 = 1.5;
/// If harmful events are rare in the rest of the run, the significance threshold [`SIGNIFICANT`] is divided by this
/// number.
const RARE_MARGIN_DIVISOR: f64 = 2.0;
/// The start or end of a run counts as healthy if it has no harmful events for longer than this multiple of the longest
/// gap between events.
const QUIET_FACTOR: usize = 2;
/// The start or end of a run counts as healthy only if it has no harmful events for more than this many sampling
/// intervals.
const QUIET_STEPS_MIN: usize = 2;
/// The start or end of a run must be free of harmful events for some time to count as healthy. That required time is
/// capped at the run's length divided by this number.
const QUIET_RUN_DIVISOR: usize = 4;

/// The thresholds that decide whether the rate of an event is harmful.
struct RateThresholds {
    /// An incident needs at least this many harmful events.
    events: f64,
    /// An event rate below this value is never an incident.
    floor: f64,
    /// An event rate above this value is an incident even if it is normal for the run.
    ceiling: f64,
    /// The event rate is averaged over at least this many seconds.
    window: f64,
}

impl RateThresholds {
    fn for_harm(harm: Harm) -> RateThresholds {
        match harm {
            // Losing a consumer always redelivers a few seconds of messages. Average over 60 s, so that this normal
            // burst stays below the `floor` rate and is not an incident.
            Harm::Redelivery => RateThresholds { events: 5.0, floor: 0.1, ceiling: 0.25, window: 60.0 },
            Harm::StaleReads => RateThresholds { events: 10.0, floor: 0.01, ceiling: 0.5, window: 10.0 },
            _ => RateThresholds { events: 10.0, floor: 0.02, ceiling: 0.1, window: 10.0 },
        }
    }
}

/// The number of harmful events and the total number of operations in each sampling interval.
pub(super) struct Counts<'a> {
    /// The start and end of each sampling interval, in seconds. Not empty.
    pub(super) times: &'a [(f64, f64)],
    pub(super) events: &'a [f64],
    pub(super) total: &'a [f64],
}

fn sum(values: &[f64], steps: &Range<usize>) -> f64 {
    values[steps.clone()].iter().sum()
}

impl Counts<'_> {
    /// Groups all events into incidents, for kinds of harm where even one event matters.
    pub(super) fn every(&self, harm: Harm, subject: &str) -> Vec<DegradedPeriod> {
        let mut groups = self.groups(0.0);
        if groups.len() > GROUPS_MAX {
            groups[0].end = groups[groups.len() - 1].end;
            groups.truncate(1);
        }
        groups.iter().map(|steps| self.incident(harm, subject, steps)).collect()
    }

    /// Finds the incidents for kinds of harm where a low rate of events is normal. An incident is a period in which
    /// that rate is high or has risen. A period with repeated `failures` is an incident at any event rate.
    pub(super) fn rate(&self, harm: Harm, subject: &str, failures: &[f64]) -> Vec<DegradedPeriod> {
        let _span = tracing::debug_span!("harm", kind = harm.id(), subject).entered();
        let limits = RateThresholds::for_harm(harm);
        let level = (RAISED * self.normal_rate()).clamp(limits.floor, limits.ceiling);
        let mut found = Vec::new();
        for group in self.groups(SAMPLES_MIN) {
            let before = found.len();
            let mut open = vec![group.clone()];
            while let Some(steps) = open.pop() {
                let Some(best) = self.most_above(level, &steps) else { continue };
                if sum(self.events, &best) >= limits.events {
                    found.extend(self.is_harm(&best, &limits).then(|| self.incident(harm, subject, &best)));
                    open.extend([best.end..steps.end, steps.start..best.start]);
                }
            }
            let failed: f64 = failures.iter().take(group.end).skip(self.widened(&group, limits.window).start).sum();
            if found.len() == before && failed >= FAILURES_MIN && sum(self.events, &group) >= limits.events {
                tracing::debug!(failed, failed_min = FAILURES_MIN, "incident accepted: repeated failures");
                found.push(self.incident(harm, subject, &group));
            }
        }
        found
    }

    /// The number of events in the sampling intervals that end after the time `since`.
    pub(super) fn events_after(&self, since: f64) -> f64 {
        self.events[self.times.partition_point(|(_, end)| *end <= since)..].iter().sum()
    }

    /// An incident from the first event after the time `since` until the end of the run, if there is such an event.
    pub(super) fn until_end(&self, harm: Harm, subject: &str, since: f64) -> Option<DegradedPeriod> {
        let first = self.all().find(|at| self.times[*at].1 > since && self.events[*at] > 0.0)?;
        Some(DegradedPeriod { to_s: None, ..self.incident(harm, subject, &(first..self.times.len())) })
    }

    fn seconds(&self, steps: &Range<usize>) -> f64 {
        if steps.is_empty() { 0.0 } else { self.times[steps.end - 1].1 - self.times[steps.start].0 }
    }

    fn all(&self) -> Range<usize> {
        0..self.times.len()
    }

    /// Groups the sampling intervals that have harmful events into ranges. A range ends at an event-free gap in which
    /// at least `samples` operations succeeded, or at a much longer gap regardless of traffic.
    fn groups(&self, samples: f64) -> Vec<Range<usize>> {
        let pause = (PAUSE.0 * self.seconds(&self.all())).min(PAUSE.1).max(PAUSE_STEPS_MIN * self.seconds(&(0..1)));
        let is_pause = |gap: Range<usize>| {
            let seconds = self.seconds(&gap);
            seconds > IDLE_PAUSES * pause || (seconds > pause && sum(self.total, &gap) >= samples)
        };
        let mut groups: Vec<Range<usize>> = Vec::new();
        for at in self.all().filter(|at| self.events[*at] > 0.0) {
            match groups.last_mut() {
                Some(group) if !is_pause(group.end..at) => group.end = at + 1,
                _ => groups.push(at..at + 1),
            }
        }
        groups
    }

    /// Estimates the normal event rate as the lowest rate among equal parts of the run. Adds one standard error,
    /// because the minimum of several estimates is biased low.
    fn normal_rate(&self) -> f64 {
        let size = self.times.len().div_ceil(PARTS);
        let parts = self.events.chunks(size).zip(self.total.chunks(size));
        let sums = parts.map(|(events, total)| (events.iter().sum::<f64>(), total.iter().sum::<f64>()));
        let rates = sums.filter(|(_, total)| *total >= SAMPLES_MIN).map(|(events, all)| (events + events.sqrt()) / all);
        rates.reduce(f64::min).unwrap_or(0.0)
    }

    /// Returns the subrange of `steps` whose number of harmful events most exceeds the number expected at the rate
    /// `level`.
    fn most_above(&self, level: f64, steps: &Range<usize>) -> Option<Range<usize>> {
        let mut best = None;
        let mut most = 0.0;
        let mut start = steps.start;
        let mut excess = 0.0;
        for at in steps.clone() {
            excess += self.events[at] - level * self.total[at];
            if excess <= 0.0 {
                (start, excess) = (at + 1, 0.0);
            } else if excess > most {
                (best, most) = (Some(start..at + 1), excess);
            }
        }
        best
    }

    /// `steps`, extended on both sides to last `seconds` if the run is that long.
    fn widened(&self, steps: &Range<usize>, seconds: f64) -> Range<usize> {
        let mut steps = steps.clone();
        while self.seconds(&steps) < seconds && steps != self.all() {
            steps = steps.start.saturating_sub(1)..(steps.end + 1).min(self.times.len());
        }
        steps
    }

    /// Whether the event rate during `steps` exceeds `limits.ceiling`, or the rate in the rest of the run, by more than
    /// chance explains.
    fn is_harm(&self, steps: &Range<usize>, limits: &RateThresholds) -> bool {
        let steps = self.widened(steps, limits.window);
        let events = sum(self.events, &steps);
        let total = sum(self.total, &steps);
        let all_events = sum(self.events, &self.all());
        let all = sum(self.total, &self.all());
        let rate = events / total;
        let overall = all_events / all;
        let rest = all - total;
        if rate < limits.floor {
            tracing::debug!(rate, floor = limits.floor, "incident dismissed: rate below the floor");
            return false;
        }
        // Require a margin above the ceiling, so that a random cluster of events at a steady lower rate is not an
        // incident.
        let margin = SIGNIFICANT * (limits.ceiling * (1.0 - limits.ceiling) / total).sqrt();
        if overall >= limits.ceiling || rate >= limits.ceiling + margin {
            tracing::debug!(
                rate,
                overall,
                ceiling = limits.ceiling,
                margin,
                "incident accepted: rate above the ceiling"
            );
            return true;
        }
        let elsewhere = (all_events - events) / rest;
        let error = (overall * (1.0 - overall) * (1.0 / total + 1.0 / rest)).sqrt();
        // Require a larger margin if harmful events are frequent. The period was selected for its high rate, and
        // frequent events are more likely to cluster by chance.
        let margin = if elsewhere > limits.floor / FREQUENT_DIVISOR {
            FREQUENT_MARGIN_FACTOR * SIGNIFICANT
        } else {
            SIGNIFICANT / RARE_MARGIN_DIVISOR
        };
        let is_incident = rest >= SAMPLES_MIN && rate >= RAISED * elsewhere && rate - elsewhere >= margin * error;
        tracing::debug!(
            is_incident,
            rate,
            rate_min = (RAISED * elsewhere).max(elsewhere + margin * error),
            samples = rest,
            samples_min = SAMPLES_MIN,
            "compared the rate with the rest of the run"
        );
        is_incident
    }

    fn incident(&self, harm: Harm, subject: &str, steps: &Range<usize>) -> DegradedPeriod {
        let with_events: Vec<usize> = steps.clone().filter(|at| self.events[*at] > 0.0).collect();
        // Treat an event-free start or end of the run as healthy only if it is clearly longer than the pauses between
        // events.
        let longest = with_events.windows(2).map(|pair| pair[1] - pair[0] - 1).max().unwrap_or(0);
        let quiet = (QUIET_FACTOR * longest)
            .clamp(QUIET_STEPS_MIN, (self.times.len() / QUIET_RUN_DIVISOR).max(QUIET_STEPS_MIN));
        let worst = with_events.iter().copied().reduce(|a, b| if self.events[b] > self.events[a] { b } else { a });
        let worst = worst.unwrap_or(steps.start);
        let [size, total] = [self.events, self.total].map(|values| sum(values, steps).round() as u64);
        DegradedPeriod {
            from_s: (steps.start > quiet).then(|| self.times[steps.start].0),
            to_s: (self.times.len() - steps.end > quiet).then(|| self.times[steps.end - 1].1),
            worst: ((self.events[worst] / self.total[worst]).min(1.0), self.times[worst].0),
            in_bursts: 2 * with_events.len() < steps.len(),
            ..super::incident(harm, subject, size, total)
        }
    }
}
