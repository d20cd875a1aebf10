//! Compares measurements during an incident with their baseline before it.

use std::ops::Range;

use gameday_engine::measure::causes::StepCauses;
use models::requests::attribution::ReplicaStates;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::root_cause::Evidence;

use super::Analysis;
use sim_core::stats::mean;

/// A value counts as changed from its baseline if it has grown or shrunk by more than this factor.
pub(super) const CHANGED: f64 = 1.25;
/// The minimum growth for a rate to count as having risen, as (factor over the baseline, standard deviations of a
/// Poisson count). Both must be exceeded.
const RISEN: (f64, f64) = (1.15, 4.0);
/// The minimum time before an incident that gives a usable baseline, as (sampling intervals, seconds).
const BASELINE_MIN: (usize, f64) = (3, 5.0);
/// The baseline is a median over about this many equal blocks of the time before an incident.
const BLOCKS: usize = 9;
/// The minimum length of an incident's opening period, as (sampling intervals, seconds). The analysis searches that
/// period for the trigger.
const OPENING: (usize, f64) = (3, 10.0);
/// The narrowest search for an incident's trigger ends this many sampling intervals after the incident starts.
const ONSET_STEPS: usize = 2;
/// A percentage has fallen only if it has lost this many percentage points.
pub(super) const DROP_POINTS_MIN: f64 = 1.0;

impl<'a> Analysis<'a> {
    /// Returns a copy of this analysis that covers the sampling intervals `during`.
    pub(super) fn over(&self, during: Range<usize>) -> Analysis<'a> {
        Analysis { onset: self.onset.min(during.start), during, ..self.clone() }
    }

    /// Returns the start time in seconds of sampling interval `step`. The index after the last interval gives the end
    /// of the run.
    pub(super) fn time(&self, step: usize) -> f64 {
        let steps = &self.measure.run.steps;
        match step.checked_sub(1) {
            Some(before) => steps[before].end.as_secs_f64(),
            None => steps[0].end.as_secs_f64() - steps[0].length.as_secs_f64(),
        }
    }

    /// Returns the index of the sampling interval that contains a time, or of the nearest interval.
    pub(super) fn step_at(&self, seconds: f64) -> usize {
        let steps = &self.measure.run.steps;
        steps.partition_point(|step| step.end.as_secs_f64() < seconds).min(steps.len() - 1)
    }

    pub(super) fn seconds(&self, steps: &Range<usize>) -> f64 {
        self.time(steps.end) - self.time(steps.start)
    }

    fn opening_steps(&self) -> usize {
        ((OPENING.1 / self.seconds(&(0..1))).ceil() as usize).max(OPENING.0)
    }

    /// Returns a short range of sampling intervals that leads up to and includes `step`.
    pub(super) fn lead_up(&self, step: usize) -> Range<usize> {
        step.saturating_sub(self.opening_steps())..(step + 1).min(self.measure.run.steps.len())
    }

    /// Returns analyses of three increasingly long periods from the start of `steps`. The shortest period isolates the
    /// trigger, because the trigger's knock-on effects have not appeared yet.
    pub(super) fn earliest_first(&self, steps: &Range<usize>) -> [Analysis<'a>; 3] {
        let end = |length: usize| steps.start.saturating_add(length).min(steps.end);
        [steps.start.saturating_sub(1)..end(ONSET_STEPS), steps.start..end(self.opening_steps()), steps.clone()]
            .map(|steps| self.over(steps))
    }

    /// The increase of a counter per second.
    pub(super) fn rate(&self, steps: &Range<usize>, counter: impl Fn(&StepCauses) -> u64) -> f64 {
        let at = |step: usize| step.checked_sub(1).map_or(0, |before| counter(&self.measure.causes[before])) as f64;
        (at(steps.end) - at(steps.start)) / self.seconds(steps)
    }

    pub(super) fn gauge(&self, service: ServiceId, gauge: Gauge, steps: &Range<usize>) -> f64 {
        let readings = &self.measure.services[usize::from(service.0)].gauges[gauge as usize].steps;
        mean(readings.iter().take(steps.end).skip(steps.start).map(|(_, mean)| *mean))
    }

    /// The mean number of a service's replicas that are in the state selected by `state`.
    pub(super) fn replicas(&self, service: ServiceId, state: fn(&ReplicaStates) -> u32) -> f64 {
        let all = self.steps().iter().flat_map(|step| &step.states);
        let sum: f64 = all.filter(|(id, _)| *id == service).map(|(_, states)| f64::from(state(states))).sum();
        sum / self.during.len().max(1) as f64
    }

    /// Returns the sampling interval since which the service has had a replica in the state selected by `state`. This
    /// can be before the analysed period. Returns `None` if no replica is in that state during the period.
    pub(super) fn first_step_with(&self, service: ServiceId, state: fn(&ReplicaStates) -> u32) -> Option<usize> {
        let has = |step: &usize| {
            self.measure.causes[*step].states.iter().any(|(id, states)| *id == service && state(states) > 0)
        };
        let first = self.during.clone().find(has)?;
        Some((0..first).rev().take_while(has).last().unwrap_or(first))
    }

    /// Returns the baseline of `value`. The time before the incident is split into blocks, and the baseline is the
    /// median over those blocks. Returns NaN if that time is too short.
    pub(super) fn before(&self, value: impl Fn(&Range<usize>) -> f64) -> f64 {
        self.baseline(&value)
    }

    fn baseline(&self, value: &dyn Fn(&Range<usize>) -> f64) -> f64 {
        let length = (self.onset / BLOCKS).max(1);
        let mut each: Vec<f64> = (0..self.onset / length).map(|at| value(&(at * length..(at + 1) * length))).collect();
        each.retain(|value| value.is_finite());
        each.order_by(f64::total_cmp);
        let is_short = each.len() < BASELINE_MIN.0 || self.seconds(&(0..self.onset)) < BASELINE_MIN.1;
        if is_short { f64::NAN } else { each[each.len() / 2] }
    }

    /// The baseline and the current value of a rate, if it has risen by more than chance explains.
    pub(super) fn risen(&self, rate: &dyn Fn(&Range<usize>) -> f64) -> Option<(f64, f64)> {
        let before = self.baseline(rate);
        let during = rate(&self.during);
        let seconds = self.seconds(&self.during);
        let noise = (before * seconds).max(1.0).sqrt() / seconds;
        (during > RISEN.0 * before && during - before > RISEN.1 * noise).then_some((before, during))
    }

    /// Estimates the level at which a rate settled after it rose. The estimate also looks past the end of the analysed
    /// period, because a short period can include sampling intervals from before the rise.
    pub(super) fn settled(&self, rate: &dyn Fn(&Range<usize>) -> f64) -> f64 {
        rate(&self.during).max(rate(&self.aftermath()))
    }

    /// A short range of sampling intervals that starts with the last one of the analysed period.
    pub(super) fn aftermath(&self) -> Range<usize> {
        let last = self.during.end.saturating_sub(1);
        last..(last + self.opening_steps()).min(self.measure.run.steps.len())
    }

    /// Returns evidence of a change if `value` is clearly worse in `steps` than its baseline.
    pub(super) fn changed(
        &self,
        what: &str,
        unit: &str,
        better: Better,
        steps: &Range<usize>,
        value: impl Fn(&Range<usize>) -> f64,
    ) -> Option<Evidence> {
        let before = self.baseline(&value);
        let during = value(steps);
        let is_worse = match better {
            Better::Lower => during > CHANGED * before,
            // Compare the distance from 100%: a fall from 99% to 90% is ten times as many misses or failures.
            Better::Higher if unit == "%" => {
                100.0 - during > CHANGED * (100.0 - before) && before - during >= DROP_POINTS_MIN
            }
            Better::Higher => CHANGED * during < before,
            Better::Neither => false,
        };
        tracing::debug!(what, is_worse, before, during, factor_min = CHANGED, "compared with the baseline");
        (is_worse && during.is_finite()).then(|| change(what, unit, (before, during)))
    }
}

/// Evidence that a value went from `before` to `during`.
pub(super) fn change(what: &str, unit: &str, (before, during): (f64, f64)) -> Evidence {
    Evidence::Changed { what: what.to_owned(), unit: unit.to_owned(), before, during }
}
