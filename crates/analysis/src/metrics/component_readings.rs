//! Metrics and time series for the values ("readings") that components, call policies and persistent clients report,
//! such as a cache's hit ratio.

use gameday_engine::measure::StepMetrics;
use gameday_engine::measure::component_metrics::{PolicyMeter, ReadingMeter, Sum};
use gameday_loader::layout::Layout;
use models::component::{Component, ComponentId};
use models::consensus::ConsensusGroupId;
use models::metric_spec::{Kind, Reading};
use sim_core::Time;
use sim_core::metric_value::{Better, MetricValue};
use sim_core::results::{Group, Series};

use super::{Replication, chunk_means, cluster, quantile_ms};
use crate::incidents::component_signals::Readings;
use crate::incidents::queues::{History, MESSAGE_AGE_MAX, MESSAGE_AGE_WARM};

/// The metrics that components, shards, policies and connected clients reported.
pub(crate) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let meters = replication.measure.components.iter().enumerate();
    let components = layout.scenario.components.iter().zip(meters);
    let mut checked = layout.scenario.expect.iter().filter_map(|expect| expect.metric.as_deref());
    let is_warm_age_checked = checked.any(|metric| metric.ends_with(MESSAGE_AGE_WARM));
    let of_component = |((name, component), (index, meters)): ((&String, &Component), (usize, &Vec<ReadingMeter>))| {
        let metric = |metric: &str, unit: &str, value| MetricValue::new("component", name, metric, unit, value);
        let group = ConsensusGroupId::Component(ComponentId(index as u16));
        let leaders = component.group().map(|_| cluster::leaders(replication, group, metric));
        let reported = meters.iter().flat_map(|meter| reading_metrics("component", name, meter));
        let readings = Readings { measure: &replication.measure, id: ComponentId(index as u16) };
        let queue = component.harms().into_iter().find_map(|signal| History::from_signal(layout, readings, signal));
        let age = queue.as_ref().map(|queue| metric(MESSAGE_AGE_MAX, "s", queue.oldest_age()).lower());
        let warm = queue.filter(|_| is_warm_age_checked);
        let warm = warm.map(|queue| metric(MESSAGE_AGE_WARM, "s", queue.oldest_warm_age()).lower());
        reported.chain(age).chain(warm).chain(leaders.into_iter().flatten()).collect::<Vec<_>>()
    };
    let shards = layout.scenario.components.iter().zip(&replication.measure.shards);
    let of_shards = shards.flat_map(|((name, component), shards)| {
        let named = shards.iter().enumerate().map(move |(number, meters)| (format!("{name}[{number}]"), meters));
        named.flat_map(move |(name, meters)| {
            let readings = meters.iter().flat_map(|meter| reading_metrics("shard", &name, meter));
            readings.chain(shard_size(&name, component, meters)).collect::<Vec<_>>()
        })
    });
    let of_policy = |PolicyMeter { name, meters, .. }: &PolicyMeter| {
        // Most policy metrics are zero at most call sites, so mark them as `rare`, which omits them when they are zero.
        let reported = meters.iter().flat_map(|meter| reading_metrics("policy", name, meter));
        // Drop the batch means, so that no confidence interval is computed from them. Their variation depends on when
        // the policies report, and is not sampling error.
        reported.map(|metric| MetricValue { sections: Vec::new(), ..metric.rare() }).collect::<Vec<_>>()
    };
    let clients = layout.scenario.workloads.keys().zip(&replication.measure.clients);
    let of_clients = |(name, meters): (&String, &Vec<ReadingMeter>)| {
        let longest = meters.iter().filter(|meter| meter.reading.kind == Kind::Span).map(|meter| {
            let longest = if meter.spans.is_empty() { f64::NAN } else { meter.spans.max() as f64 / 1e6 };
            MetricValue::new("workload", name, &format!("{}.max", meter.reading.name), "ms", longest).lower()
        });
        meters.iter().flat_map(|meter| reading_metrics("workload", name, meter)).chain(longest).collect::<Vec<_>>()
    };
    let components = clients.flat_map(of_clients).chain(components.flat_map(of_component)).chain(of_shards);
    components.chain(replication.measure.policies.values().flat_map(of_policy)).collect()
}

/// Computes a database shard's peak data size per replica. Returns `None` for other components.
fn shard_size(subject: &str, component: &Component, meters: &[ReadingMeter]) -> Option<MetricValue> {
    let data = component.properties().data?;
    let records = meters.iter().find(|meter| meter.reading.kind == Kind::Level("records"))?;
    let most = records.steps.iter().map(|(_, sum)| sum.mean()).fold(f64::NAN, f64::max);
    let size = most * data.record_size.count() as f64 / f64::from(1 << 30);
    Some(MetricValue::new("shard", subject, "size.max", "GiB", size))
}

fn reading_metrics(subject_kind: &str, subject: &str, meter: &ReadingMeter) -> Vec<MetricValue> {
    let &Reading { name, kind, better } = meter.reading;
    let metric = |name: &str, unit: &str, value: f64| {
        let metric = MetricValue::new(subject_kind, subject, name, unit, value);
        match better {
            Better::Lower => metric.lower(),
            Better::Higher => metric.higher(),
            Better::Neither => metric,
        }
    };
    let steps: Vec<_> = meter.steps.iter().map(|(end, sum)| (*end, scaled(kind, sum))).collect();
    let reported: Vec<_> = steps.into_iter().filter(|(_, mean)| !mean.is_nan()).collect();
    let mean = |name: &str, unit: &str| MetricValue {
        sections: chunk_means(&reported),
        ..metric(name, unit, scaled(kind, &meter.all))
    };
    match kind {
        Kind::Count(unit) => vec![metric(name, unit, meter.all.sum as f64).counted()],
        Kind::Loss(unit) => vec![metric(name, unit, meter.all.sum as f64).counted().loss()],
        Kind::Share => vec![mean(name, "%")],
        Kind::Level(unit) => vec![mean(name, unit)],
        Kind::Span => {
            let p99 = quantile_ms(&meter.spans, 0.99).unwrap_or(f64::NAN);
            vec![mean(&format!("{name}.mean"), "ms"), metric(&format!("{name}.p99"), "ms", p99)]
        }
    }
}

/// The mean of a component's or policy's reported values, converted to the unit used in results.
fn scaled(kind: Kind, sum: &Sum) -> f64 {
    match kind {
        Kind::Share => 100.0 * sum.mean(),
        Kind::Span => sum.mean() / 1e6,
        Kind::Count(_) | Kind::Loss(_) | Kind::Level(_) => sum.mean(),
    }
}

/// Returns a component metric's value in each sampling interval: a rate per second for counts, and otherwise the mean.
pub(crate) fn over_time(meter: &ReadingMeter, steps: &[StepMetrics]) -> Vec<f64> {
    let value = |((_, sum), step): (&(Time, Sum), &StepMetrics)| match meter.reading.kind {
        Kind::Count(_) | Kind::Loss(_) => sum.sum as f64 / step.length.as_secs_f64(),
        kind => scaled(kind, sum),
    };
    meter.steps.iter().zip(steps).map(value).collect()
}

/// The unit of the values that [`over_time`] returns.
pub(crate) fn unit_over_time(kind: Kind) -> &'static str {
    match kind {
        Kind::Count(_) | Kind::Loss(_) => "1/s",
        Kind::Share => "%",
        Kind::Span => "ms",
        Kind::Level(unit) => unit,
    }
}

/// Returns one time series per reported metric. Each series has a group for every workload, component, shard or policy
/// that reports the metric.
pub(crate) fn series(layout: &Layout<'_>, replication: &Replication) -> Vec<Series> {
    let mut list: Vec<Series> = Vec::new();
    let components = layout.scenario.components.keys().zip(&replication.measure.components);
    let policies = replication.measure.policies.values().map(|policy| ("policy", &policy.name, &policy.meters));
    let components = components.map(|(name, meters)| ("component", name, meters));
    let clients = layout.scenario.workloads.keys().zip(&replication.measure.clients);
    let clients = clients.map(|(name, meters)| ("workload", name, meters));
    let shards = layout.scenario.components.keys().zip(&replication.measure.shards);
    let shards = shards.flat_map(|(name, shards)| (0..).map(move |number| format!("{name}[{number}]")).zip(shards));
    let shards: Vec<(String, &Vec<ReadingMeter>)> = shards.collect();
    let shards = shards.iter().map(|(name, meters)| ("shard", name, *meters));
    for (subject_kind, subject, meters) in clients.chain(components).chain(shards).chain(policies) {
        for meter in meters {
            let Reading { name, kind, .. } = *meter.reading;
            let values = vec![over_time(meter, &replication.measure.run.steps)];
            let t_s = meter.steps.iter().map(|(end, _)| end.as_secs_f64()).collect();
            let group = Group { subject: subject.clone(), t_s, values };
            if let Some(known) =
                list.iter_mut().find(|series| (series.kind.as_str(), series.name.as_str()) == (subject_kind, name))
            {
                known.groups.push(group);
                continue;
            }
            list.push(Series::new(name, subject_kind, &[(name, unit_over_time(kind))], vec![group]));
        }
    }
    list
}
