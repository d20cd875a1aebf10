//! The metrics, the funnel and the time series of journeys. A journey counts when it ends.
//!
//! Most visitors of a shop would not have bought anything. A lost journey therefore loses its value only with the chance
//! that it would have completed from the step at which it was lost.

use gameday_engine::measure::Measure;
use gameday_loader::schema::Scenario;
use models::requests::workload::{Funnel, FunnelStep};
use models::traffic::Visit;
use serde::{Deserialize, Serialize};
use sim_core::metric::journey as names;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::{Group, Series};
use sim_core::{Time, logs};

/// The number of batches that give the interval of a single replication.
const BATCHES: usize = 20;
/// The number of equal parts of a run, whose best gives the pace of a fixed number of users.
const PARTS: usize = 10;

/// A workload's name, journey and samples.
type Journey<'a> = (&'a String, &'a Visit, &'a [(Time, Funnel)]);

fn journeys<'a>(scenario: &'a Scenario, measure: &'a Measure) -> impl Iterator<Item = Journey<'a>> {
    let workloads = scenario.workloads.iter().zip(&measure.funnels);
    workloads.filter_map(|((name, workload), samples)| Some((name, workload.journey()?, &samples[..])))
}

/// The time from the first to the last of some samples.
#[derive(Clone, Copy)]
struct Period<'a>(&'a [(Time, Funnel)]);

impl Period<'_> {
    fn increase(self, total: &dyn Fn(&Funnel) -> f64) -> f64 {
        self.0.first().zip(self.0.last()).map_or(0.0, |((_, first), (_, last))| total(last) - total(first))
    }

    fn at_step(self, index: usize, count: fn(&FunnelStep) -> u64) -> f64 {
        self.increase(&|funnel| count(&funnel.steps[index]) as f64)
    }

    fn sum(self, count: fn(&FunnelStep) -> u64) -> f64 {
        self.increase(&|funnel| funnel.steps.iter().map(count).sum::<u64>() as f64)
    }

    fn started(self) -> f64 {
        self.at_step(0, |step| step.reached)
    }

    fn completed(self) -> f64 {
        self.increase(&|funnel| funnel.completed as f64)
    }

    fn lost(self) -> f64 {
        self.sum(FunnelStep::lost)
    }

    fn ended(self) -> f64 {
        self.completed() + self.lost() + self.sum(|step| step.left)
    }

    /// The value that each step has lost.
    fn lost_values(self, visit: &Visit) -> Vec<f64> {
        let chances = if visit.has_end() { visit.completion_chances() } else { vec![1.0; visit.steps.len()] };
        let chances = chances.into_iter().enumerate();
        chances
            .map(|(index, chance)| self.at_step(index, FunnelStep::lost) * chance * visit.value.unwrap_or(1.0))
            .collect()
    }

    /// A mean over the period, and its value in each batch.
    fn mean(self, metric: MetricValue, value: fn(Period<'_>) -> f64) -> MetricValue {
        let last = self.0.len().saturating_sub(1);
        let size = last.div_ceil(BATCHES).max(1);
        let batches = (0..last).step_by(size).map(|first| value(Period(&self.0[first..=last.min(first + size)])));
        MetricValue { value: value(self), sections: batches.filter(|value| value.is_finite()).collect(), ..metric }
    }
}

pub(super) fn metrics(scenario: &Scenario, measure: &Measure) -> Vec<MetricValue> {
    journeys(scenario, measure).flat_map(metrics_of).collect()
}

fn metrics_of((workload, visit, samples): Journey<'_>) -> Vec<MetricValue> {
    let period = Period(samples);
    let metric = |name: &str, unit, value| MetricValue::new("workload", workload, name, unit, value);
    let count = |name: &str, value| metric(name, "journeys", value).counted();

    let mut list = vec![
        count(names::STARTED, period.started()),
        count(names::COMPLETED, period.completed()).higher(),
        count("journeys.left", period.sum(|step| step.left)),
        count(names::LOST, period.lost()).lower(),
        count(names::FAILED, period.sum(|step| step.failed)).lower(),
        count(names::GAVE_UP, period.sum(|step| step.gave_up)).lower(),
        count(names::STUCK, period.sum(|step| step.stuck)).lower(),
        period.mean(metric(names::COMPLETED_SHARE, "%", 0.0).higher(), |period| {
            100.0 * period.completed() / period.ended()
        }),
        period.mean(metric(names::LOST_SHARE, "%", 0.0).lower().headline(), |period| {
            100.0 * period.lost() / period.ended()
        }),
        period.mean(metric("journeys.duration.mean", "s", 0.0).lower(), |period| {
            period.increase(&|funnel| funnel.completed_seconds) / period.completed()
        }),
        metric(names::VALUE_COMPLETED, "", period.completed() * visit.value.unwrap_or(1.0)).higher(),
        metric(names::VALUE_LOST, "", period.lost_values(visit).iter().sum()).lower().headline(),
    ];
    for (index, name) in visit.steps.keys().enumerate() {
        list.push(count(&format!("steps.{name}.reached"), period.at_step(index, |step| step.reached)));
        list.push(count(&format!("steps.{name}.lost"), period.at_step(index, FunnelStep::lost)).lower());
    }
    list
}

/// The number of journeys that `metric` is a percentage of, if it is one.
pub(super) fn journeys_behind(scenario: &Scenario, measure: &Measure, metric: &Metric) -> Option<u64> {
    if ![names::COMPLETED_SHARE, names::LOST_SHARE].contains(&metric.name.as_str()) {
        return None;
    }
    Some(Period(&measure.funnels[scenario.workloads.get_index_of(&metric.subject)?]).ended() as u64)
}

/// How the journeys that a run has cut short bear on a metric.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Unfinished {
    /// How many more are under way at the end than at the start, for each that has ended. The long journeys may be the
    /// few that complete, so the ratio is also taken by their chance of completing.
    pub(crate) ratio: f64,
    /// The change in the metric from their [coming losses](with_coming_losses).
    pub(crate) shift: f64,
    /// The journeys that a fixed number of users did not start. They are among those losses.
    pub(crate) unstarted: u64,
}

/// `None` unless `metric` is one of journeys that have an end.
pub(super) fn unfinished(scenario: &Scenario, measure: &Measure, metric: &Metric) -> Option<Unfinished> {
    let (name, visit, samples) =
        journeys(scenario, measure).find(|(name, visit, _)| **name == metric.subject && visit.has_end())?;
    let value_of =
        |samples| Some(metrics_of((name, visit, samples)).iter().find(|value| value.metric == *metric)?.value);

    let now = value_of(samples)?;
    let unstarted = unstarted(scenario, measure, scenario.workloads.get_index_of(name)?);
    let mut later = with_coming_losses(visit, samples, metric);
    later.last_mut()?.1.steps[0].stuck += unstarted;
    let shift = Some(value_of(&later)? - now).filter(|shift| shift.is_finite()).unwrap_or(0.0);

    let period = Period(samples);
    let mut open_orders = 0.0;
    let mut ended_orders = period.completed();
    for (index, chance) in visit.completion_chances().into_iter().enumerate() {
        open_orders += chance * period.at_step(index, |step| step.present);
        ended_orders += chance * period.at_step(index, FunnelStep::lost);
    }
    let ratio = (period.sum(|step| step.present) / period.ended().max(1.0)).max(open_orders / ended_orders.max(1.0));
    Some(Unfinished { ratio, shift, unstarted })
}

/// The journeys that a fixed number of users did not start, compared with the best part of the run. The shortfall of a
/// part counts by its share of bad requests, because users who think at the same time also start nothing.
fn unstarted(scenario: &Scenario, measure: &Measure, workload: usize) -> u64 {
    if scenario.workloads[workload].users.is_none() {
        return 0;
    }

    let (samples, meter) = (&measure.funnels[workload], &measure.workloads[workload]);
    let size = (samples.len() / PARTS).max(1);
    let parts = samples.windows(size + 1).step_by(size).map(Period);
    // The first part can have the start of every user.
    let best = parts.clone().skip(1).map(|period| period.started() - period.lost()).fold(0.0, f64::max);

    let (mut missing, mut bad_share) = (0.0, 0.0);
    for (index, (period, outcomes)) in parts.zip(meter.outcomes.chunks(size)).enumerate() {
        let unsent = meter.unsent.iter().skip(index * size).take(size).map(|unsent| unsent.bad());
        let bad: u64 = outcomes.iter().map(|outcomes| outcomes.failed + outcomes.late).chain(unsent).sum();
        let good: u64 = outcomes.iter().map(|outcomes| outcomes.good).sum();
        if bad + good > 0 {
            bad_share = bad as f64 / (bad + good) as f64;
        }
        missing += bad_share * (best - period.started()).max(0.0);
    }

    // If users are held up in every part, their pace between those times still shows what they would have sent.
    let unsent: u64 = meter.unsent.iter().map(|unsent| unsent.bad()).sum();
    let sent: u64 = meter.steps.iter().map(|step| step.begun).sum();
    missing.max(unsent as f64 * Period(samples).started() / sent.max(1) as f64) as u64
}

/// Adds the losses among the users who are under way. Each step loses the share that it has lost so far. A step that
/// nobody has got through loses everybody, in the way that `metric` counts.
fn with_coming_losses(visit: &Visit, samples: &[(Time, Funnel)], metric: &Metric) -> Vec<(Time, Funnel)> {
    let period = Period(samples);
    let shares = Vec::from_iter((0..visit.steps.len()).map(|index| {
        let through = period.at_step(index, |step| step.reached) - period.at_step(index, |step| step.present);
        let share = |count| (period.at_step(index, count) / through).min(1.0);
        match metric.name.as_str() {
            _ if through > 0.0 => [share(|step| step.failed), share(|step| step.gave_up), share(|step| step.stuck)],
            names::GAVE_UP => [0.0, 1.0, 0.0],
            names::STUCK => [0.0, 0.0, 1.0],
            _ => [1.0, 0.0, 0.0],
        }
    }));

    let mut coming = vec![0.0; shares.len()];
    for (from, visits) in visit.visits().iter().enumerate() {
        // A user is lost at most once.
        let risk: f64 =
            visits.iter().zip(&shares).map(|(visits, shares)| visits.min(1.0) * shares.iter().sum::<f64>()).sum();
        for (users, visits) in coming.iter_mut().zip(visits) {
            *users += period.at_step(from, |step| step.present) * visits.min(1.0) / risk.max(1.0);
        }
    }

    let mut later = samples.to_vec();
    let Some((_, funnel)) = later.last_mut() else { return later };
    for ((step, users), shares) in funnel.steps.iter_mut().zip(coming).zip(shares) {
        for (count, share) in [&mut step.failed, &mut step.gave_up, &mut step.stuck].into_iter().zip(shares) {
            *count += (users * share).round() as u64;
        }
    }
    later
}

pub(super) fn funnel(scenario: &Scenario, measure: &Measure) -> Vec<logs::FunnelStep> {
    let mut rows = Vec::new();
    for (workload, visit, samples) in journeys(scenario, measure) {
        let period = Period(samples);
        for (index, (name, value)) in visit.steps.keys().zip(period.lost_values(visit)).enumerate() {
            rows.push(logs::FunnelStep {
                workload: workload.clone(),
                step: name.clone(),
                reached: period.at_step(index, |step| step.reached) as u64,
                left: period.at_step(index, |step| step.left) as u64,
                failed: period.at_step(index, |step| step.failed) as u64,
                gave_up: period.at_step(index, |step| step.gave_up) as u64,
                stuck: period.at_step(index, |step| step.stuck) as u64,
                value_lost: value,
            });
        }
    }
    rows
}

/// The journeys that start, complete and are lost per second. Stuck users were not lost at any one time.
pub(super) fn series(scenario: &Scenario, measure: &Measure) -> Option<Series> {
    let mut groups = Vec::new();
    for (workload, _, samples) in journeys(scenario, measure) {
        let mut group = Group { subject: workload.clone(), t_s: Vec::new(), values: vec![Vec::new(); 3] };
        for pair in samples.windows(2) {
            let period = Period(pair);
            let counts = [period.started(), period.completed(), period.sum(|step| step.failed + step.gave_up)];
            group.t_s.push(pair[1].0.as_secs_f64());
            for (column, count) in group.values.iter_mut().zip(counts) {
                column.push(count / pair[1].0.since(pair[0].0).as_secs_f64());
            }
        }
        groups.push(group);
    }

    let columns = ["started", "completed", "lost"].map(|name| (name, "1/s"));
    (!groups.is_empty()).then(|| Series::new("journeys", "workload", &columns, groups))
}
