//! The history of a queue or stream in one replication. Backlogs and message ages are derived from it.

use gameday_engine::measure::component_metrics::ReadingMeter;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Expect};
use models::component::HarmSignal;
use sim_core::results::DegradedPeriod;

use super::backlog::{self, Backlog};
use super::cold_starts;
use super::component_signals::{Readings, consumer, step_times};
use super::stuck_messages::Unprocessed;

/// The name of the metric that reports the greatest age of an unprocessed message, from [`History::oldest_age`].
pub(crate) const MESSAGE_AGE_MAX: &str = "message_age.max";
/// The same without the wait for consumers that scale from zero, from [`History::oldest_warm_age`].
pub(crate) const MESSAGE_AGE_WARM: &str = "message_age.warm";

/// The state of a queue in each sampling interval. The queue counts as idle while its consumers are scaling up from
/// zero within the expected time.
pub(crate) struct History<'a> {
    name: &'a str,
    times: Vec<(f64, f64)>,
    unprocessed: Vec<f64>,
    arrivals: Vec<f64>,
    delays: Vec<(f64, f64)>,
    warm_up: Vec<(f64, f64)>,
    /// The busy workers of the consuming service.
    busy: Vec<f64>,
    /// The longest delay of any message, in seconds. Messages that were processed during a cold start are excluded.
    longest_delay: f64,
    /// The same with those messages.
    longest_cold_delay: f64,
    /// The age of the oldest message that is unprocessed at the end of the run, in seconds.
    final_age: f64,
    has_cold_starts: bool,
    has_processed: bool,
    /// The maximum message age that the scenario's checks allow, in seconds.
    allowed_age: f64,
}

impl<'a> History<'a> {
    /// Builds a queue's history from its readings. Returns `None` unless `signal` is a backlog signal.
    pub(crate) fn from_signal(layout: &Layout<'a>, readings: Readings<'_>, signal: HarmSignal) -> Option<History<'a>> {
        let HarmSignal::Backlog { level, arrivals, delay, .. } = signal else { return None };
        let Readings { measure, id } = readings;
        let (name, _) = layout.scenario.components.get_index(usize::from(id.0))?;
        let times = step_times(measure);
        let consumer = consumer(layout, id);
        let meters = readings.meters(delay);
        let mut unprocessed = readings.series(level);
        let mut delays = readings.durations(delay);
        let queue = Backlog { times: &times, waiting: &unprocessed, arrivals: &[], delays: &delays, warm_up: &[] };
        let cold = consumer.map(|service| cold_starts::steps(layout, measure, service, &queue)).unwrap_or_default();
        let has_processed = delays.iter().any(|(count, _)| *count > 0.0);
        for &step in &cold {
            (unprocessed[step], delays[step]) = (0.0, (0.0, 0.0));
        }
        let longest = meters.iter().map(|meter| longest_delay(meter, &cold)).max();
        let earlier = meters.iter().flat_map(|meter| &meter.warm_up);
        let gauges = consumer.map(|consumer| &measure.services[usize::from(consumer.0)].gauges);
        let limits = layout.scenario.expect.iter().filter_map(|expect| allowed_age(expect, name));
        Some(History {
            name,
            times,
            unprocessed,
            arrivals: readings.series(arrivals),
            delays,
            warm_up: earlier.map(|step| (step.weight as f64, step.sum as f64 / 1e9)).collect(),
            busy: gauges.iter().flat_map(|[busy, ..]| &busy.steps).map(|step| step.1).collect(),
            longest_delay: longest.unwrap_or(0) as f64 / 1e9,
            longest_cold_delay: meters.iter().map(|meter| longest_delay(meter, &[])).max().unwrap_or(0) as f64 / 1e9,
            final_age: meters.iter().map(|meter| meter.longest_open).max().unwrap_or(0) as f64 / 1e9,
            has_cold_starts: !cold.is_empty(),
            has_processed,
            allowed_age: limits.fold(f64::INFINITY, f64::min),
        })
    }

    pub(super) fn incidents(&self) -> Vec<DegradedPeriod> {
        let unprocessed = self.backlog();
        let waiting = backlog::waiting(&unprocessed, &self.busy);
        Backlog { waiting: &waiting, ..unprocessed }.incidents(self.name, self.allowed_age)
    }

    /// The messages that are unprocessed at the end of the run, if there are any.
    pub(super) fn unprocessed_at_end(&self) -> Option<Unprocessed> {
        let count = self.unprocessed.last().filter(|count| **count > 0.0 && self.final_age > 0.0)?.ceil();
        let last_processed = self.delays.iter().rposition(|(processed, _)| *processed > 0.0);
        Some(Unprocessed {
            count,
            age: self.final_age,
            published: self.times.last()?.1 - self.final_age,
            idle_since: last_processed.map_or(0.0, |step| self.times[step].1),
        })
    }

    /// The greatest age that any message reached before it was processed, in seconds. NaN if no message was processed
    /// and none was overdue.
    pub(crate) fn oldest_age(&self) -> f64 {
        let warm = self.oldest_warm_age();
        if self.longest_cold_delay > 0.0 { warm.max(self.longest_cold_delay) } else { warm }
    }

    /// The greatest age, without the expected wait for consumers that scale from zero.
    pub(crate) fn oldest_warm_age(&self) -> f64 {
        // If there were cold starts, also estimate the age from the backlog. `longest_delay` omits the messages
        // processed during a cold start, but they may already have been waiting before it began.
        let estimate = if self.has_cold_starts { self.backlog().longest_wait() } else { 0.0 };
        let age = self.longest_delay.max(estimate);
        if age > 0.0 || self.has_processed { age } else { f64::NAN }
    }

    fn backlog(&self) -> Backlog<'_> {
        let History { times, unprocessed, arrivals, delays, warm_up, .. } = self;
        Backlog { times, waiting: unprocessed, arrivals, delays, warm_up }
    }
}

/// Returns the longest message delay in nanoseconds, ignoring the sampling intervals with a cold start. `cold` lists
/// their indices in ascending order.
fn longest_delay(meter: &ReadingMeter, cold: &[usize]) -> u64 {
    if cold.is_empty() {
        return if meter.spans.is_empty() { 0 } else { meter.spans.max() };
    }
    let is_warm = |step: &usize| cold.binary_search(step).is_err();
    let open = if is_warm(&meter.steps.len().saturating_sub(1)) { meter.longest_open } else { 0 };
    (0..meter.steps.len()).filter(is_warm).map(|step| meter.steps[step].1.longest).fold(open, u64::max)
}

/// If the check `expect` limits the age of the messages in `queue` over the whole run, returns that limit in seconds.
fn allowed_age(expect: &Expect, queue: &str) -> Option<f64> {
    let metric = expect.metric.as_deref()?;
    let subject = metric.strip_suffix(MESSAGE_AGE_MAX).or(metric.strip_suffix(MESSAGE_AGE_WARM))?.strip_suffix('.')?;
    let is_own = ["", "component.", "components."].iter().any(|kind| subject.strip_prefix(kind) == Some(queue));
    expect.below.as_ref().filter(|_| is_own && expect.during == During::Whole)?.in_unit("s").ok()
}
