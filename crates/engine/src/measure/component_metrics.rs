//! Aggregates the readings that components and call policies report, according to each reading's kind.

use models::component::HarmSignal;
use models::metric_spec::{Kind, Reading};
use models::policy::Report;
use sim_core::stats::Histogram;
use sim_core::{SimDuration, Time};

/// Aggregates the values of one metric of a component or policy.
#[derive(Clone, Debug)]
pub struct ReadingMeter {
    pub reading: &'static Reading,
    /// The sum for the current sampling interval.
    now: Sum,
    /// The sum for the whole measured period.
    pub all: Sum,
    /// The durations reported during the measured period.
    pub spans: Histogram,
    /// The longest duration of an operation that was still in progress when the run ended, in nanoseconds.
    pub longest_open: u64,
    /// The current value of a gauge, and when it was set.
    level: (u64, Time),
    /// The end time and the sum of each sampling interval.
    pub steps: Vec<(Time, Sum)>,
    /// The sum for each sampling interval of the warm-up. It is kept only for duration metrics, to show what was normal
    /// before an early incident.
    pub warm_up: Vec<Sum>,
    /// Whether the metric counts harm that cannot be undone. Such harm outlasts the warm-up, so the events of the
    /// warm-up count in the first sampling interval after it.
    is_permanent_harm: bool,
    /// How many of those events belong to the warm-up.
    pub harm_in_warm_up: u64,
}

/// A weighted sum of values. For a gauge, a value's weight is how long it lasted. For other metrics, each value has a
/// weight of 1.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    pub sum: u128,
    pub weight: u128,
    /// The longest reported duration, in nanoseconds. It is tracked per sampling interval, but not for the whole run.
    pub longest: u64,
}

impl Sum {
    fn add(&mut self, value: u64, weight: u64) {
        self.sum += u128::from(value) * u128::from(weight);
        self.weight += u128::from(weight);
    }

    /// The weighted mean, or NaN if no value was reported.
    pub fn mean(&self) -> f64 {
        self.sum as f64 / self.weight as f64
    }
}

/// The aggregated metrics of one call policy, such as a circuit breaker.
#[derive(Clone, Debug)]
pub struct PolicyMeter {
    /// The display name, such as "CircuitBreaker from shop to stock".
    pub name: String,
    pub meters: Vec<ReadingMeter>,
    counts: [u64; 2],
}

impl PolicyMeter {
    pub(super) fn new(name: String, readings: &'static [Reading]) -> PolicyMeter {
        PolicyMeter { name, meters: readings.iter().map(ReadingMeter::new).collect(), counts: [0; 2] }
    }

    pub(super) fn record(&mut self, now: Time, report: &Report) {
        let before = std::mem::replace(&mut self.counts, report.counts);
        let mut added = report.counts.into_iter().zip(before).map(|(now, before)| now - before);
        let mut levels = report.levels.into_iter();
        for meter in &mut self.meters {
            let value =
                if let Kind::Count(_) | Kind::Loss(_) = meter.reading.kind { added.next() } else { levels.next() };
            value.into_iter().for_each(|value| meter.record(now, value));
        }
    }
}

impl ReadingMeter {
    pub(crate) fn new(reading: &'static Reading) -> ReadingMeter {
        ReadingMeter {
            reading,
            now: Sum::default(),
            all: Sum::default(),
            spans: Histogram::default(),
            longest_open: 0,
            level: (0, Time::ZERO),
            steps: Vec::new(),
            warm_up: Vec::new(),
            is_permanent_harm: false,
            harm_in_warm_up: 0,
        }
    }

    /// Creates the meters for the `readings` of a component that declares these `harms`.
    pub(super) fn of_component(
        readings: impl Iterator<Item = &'static Reading>,
        harms: &[HarmSignal],
    ) -> Vec<ReadingMeter> {
        let meter = |reading: &'static Reading| {
            let is_permanent_harm = harms.iter().any(|signal| match signal {
                HarmSignal::Every { harm, events, .. } => harm.is_permanent() && events.contains(&reading.name),
                _ => false,
            });
            ReadingMeter { is_permanent_harm, ..ReadingMeter::new(reading) }
        };
        readings.map(meter).collect()
    }

    pub(super) fn record(&mut self, now: Time, value: u64) {
        match self.reading.kind {
            Kind::Level(_) => {
                self.integrate_level(now);
                self.level.0 = value;
            }
            kind => {
                self.now.add(value, 1);
                if kind == Kind::Span {
                    self.spans.record(value);
                    self.now.longest = self.now.longest.max(value);
                }
            }
        }
    }

    /// Records the duration so far of an operation that is still in progress when the run ends.
    pub(super) fn record_unfinished(&mut self, span: SimDuration) {
        if self.reading.kind == Kind::Span {
            self.spans.record(span.as_nanos());
            self.all.add(span.as_nanos(), 1);
            self.longest_open = self.longest_open.max(span.as_nanos());
        }
    }

    /// Adds a gauge's current value to the sum for this sampling interval, weighted by the time since the last update.
    fn integrate_level(&mut self, now: Time) {
        if let Kind::Level(_) = self.reading.kind {
            let (value, since) = self.level;
            self.level.1 = now;
            self.now.add(value, now.since(since).as_nanos());
        }
    }

    /// Ends a sampling interval. `is_measured` is false if the interval is part of the warm-up.
    pub(super) fn end_step(&mut self, now: Time, is_measured: bool) {
        if self.is_permanent_harm && !is_measured {
            self.harm_in_warm_up = self.now.sum as u64;
            return;
        }

        self.integrate_level(now);
        let step = std::mem::take(&mut self.now);
        if is_measured {
            self.all.sum += step.sum;
            self.all.weight += step.weight;
            self.steps.push((now, step));
        } else {
            self.spans.clear();
            self.warm_up.extend((self.reading.kind == Kind::Span).then_some(step));
        }
    }
}
