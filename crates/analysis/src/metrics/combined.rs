//! Combines replications into the metrics of a run, from the little that each must keep for that.
//!
//! The measurements of one replication take megabytes, so they are reduced to a [`Contribution`] as soon as it ends.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{Read, Write};

use flate2::Compression;
use flate2::bufread::DeflateDecoder;
use flate2::write::DeflateEncoder;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, Scenario};
use sim_core::metric_value::{Attention, Metric, MetricValue};
use sim_core::results::{Distribution, Series};

use super::confidence_intervals::latency::{self, Latencies, PackedBatch, PlainBatch, Statistic};
use super::confidence_intervals::share::Share;
use super::confidence_intervals::{self, Estimate};
use super::replication_spread::{self, Course};
use super::timeline::{self, Step, TIMELINES_MAX};
use super::{Replication, aggregation, check_samples, journeys};

/// The name of the duration that the distributions of a run hold.
const LATENCY: &str = "latency";

/// What one replication adds to the metrics and series of a run.
pub(crate) struct Contribution {
    /// The value of each metric, in their common order.
    values: Vec<f64>,
    /// For each percentage of requests or journeys, by the index of its metric: how many there were.
    trials: BTreeMap<usize, u64>,
    /// The histograms of each duration, by the index of its first metric.
    latencies: BTreeMap<usize, Batches>,
    course: Course,
    /// Empty for all but the first few replications.
    timeline: Vec<Step>,
}

impl Contribution {
    /// Reduces the replication with this `index`, which has these `metrics`.
    pub(crate) fn new(
        layout: &Layout<'_>,
        (index, replication): (u32, &Replication),
        metrics: &[MetricValue],
    ) -> Contribution {
        let mut trials = BTreeMap::new();
        let mut latencies = BTreeMap::new();
        for (position, MetricValue { metric, .. }) in metrics.iter().enumerate() {
            trials.extend(trials_behind(layout.scenario, replication, metric).map(|count| (position, count)));
            if starts_duration(metrics, position) {
                let batches = latency::histograms(layout, replication, During::Whole, metric);
                latencies.extend(batches.map(|batches| (position, Batches::new(batches, index))));
            }
        }

        let is_charted = (index as usize) < TIMELINES_MAX;
        Contribution {
            values: metrics.iter().map(|metric| metric.value).collect(),
            trials,
            latencies,
            course: Course::of(replication),
            timeline: if is_charted { timeline::from_replication(replication) } else { Vec::new() },
        }
    }
}

/// The histograms of one duration in one replication.
enum Batches {
    /// Those of the first replication, so that a run of only that one does not pay for compression.
    Plain(Vec<PlainBatch>),
    /// Uncompressed, they would be most of the memory of a run with many replications.
    Compressed(Box<[u8]>),
}

impl Batches {
    fn new(batches: Vec<PlainBatch>, replication: u32) -> Batches {
        if replication == 0 {
            return Batches::Plain(batches);
        }

        let packed = Vec::from_iter(batches.iter().map(PackedBatch::new));
        let text = serde_json::to_vec(&packed).expect("batches are plain data");
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        let bytes = encoder.write_all(&text).and_then(|()| encoder.finish());
        Batches::Compressed(bytes.expect("writing to memory cannot fail").into())
    }

    fn plain(&self) -> Option<Cow<'_, [PlainBatch]>> {
        let bytes = match self {
            Batches::Plain(batches) => return Some(Cow::Borrowed(batches)),
            Batches::Compressed(bytes) => &**bytes,
        };

        let mut text = Vec::new();
        DeflateDecoder::new(bytes).read_to_end(&mut text).expect("`new` has compressed these bytes");
        let packed: Vec<PackedBatch> = serde_json::from_slice(&text).expect("`new` has written this text");
        PackedBatch::unpack_all(&packed).map(Cow::Owned)
    }
}

/// Whether the metric at `position` is the first of the consecutive statistics of one duration.
fn starts_duration(metrics: &[MetricValue], position: usize) -> bool {
    let duration = |position: usize| {
        let metric = &metrics[position].metric;
        Some((&metric.kind, &metric.subject, latency::duration_of(metric)?))
    };
    duration(position).is_some() && position.checked_sub(1).and_then(duration) != duration(position)
}

/// The number of requests or journeys that `metric` is a percentage of, if it is one.
fn trials_behind(scenario: &Scenario, replication: &Replication, metric: &Metric) -> Option<u64> {
    if !aggregation::is_share_of_requests(metric) {
        return journeys::journeys_behind(scenario, &replication.measure, metric);
    }

    let subject = Subject::find(scenario, &metric.kind, &metric.subject)?;
    Some(subject.meter(&replication.measure).sections.iter().map(check_samples::demand).sum())
}

/// The metrics of a run, and the latency distribution of each workload and service. `first` are the metrics of the
/// first of `all` replications.
pub(crate) fn metrics(first: &[MetricValue], all: &[&Contribution]) -> (Vec<MetricValue>, Vec<Distribution>) {
    let mut metrics = Vec::new();
    let mut distributions = Vec::new();

    let mut latencies = None;
    for (position, MetricValue { metric, .. }) in first.iter().enumerate() {
        if starts_duration(first, position) {
            // Free the histograms of the previous duration first.
            drop(latencies.take());
            latencies =
                Latencies::of_plain(all.iter().filter_map(|own| own.latencies.get(&position)).map(Batches::plain));
            distributions.extend(distribution(metric, latencies.as_ref()));
        }
        let pooled = Statistic::of(metric).zip(latencies.as_ref());
        metrics.extend(combine(&first[position], position, all, pooled));
    }
    (metrics, distributions)
}

/// The distribution of the `latencies` behind `metric`, if they are those of a workload or a service.
fn distribution(metric: &Metric, latencies: Option<&Latencies>) -> Option<Distribution> {
    let is_wanted = ["workload", "service"].contains(&&*metric.kind) && latency::duration_of(metric) == Some(LATENCY);
    is_wanted.then(|| Distribution {
        kind: metric.kind.clone(),
        subject: metric.subject.clone(),
        name: LATENCY.to_owned(),
        histogram: latencies.map(|all| all.latency.clone()).unwrap_or_default(),
    })
}

/// Estimates the metric at `position` from the replications in which it is defined. `first` is its value in the first.
fn combine(
    first: &MetricValue,
    position: usize,
    all: &[&Contribution],
    pooled: Option<(Statistic, &Latencies)>,
) -> Option<MetricValue> {
    let metric = &first.metric;
    let values: Vec<f64> = all.iter().map(|own| own.values[position]).filter(|value| !value.is_nan()).collect();
    if metric.attention == Attention::Rare && values.iter().all(|value| *value == 0.0) {
        return None;
    }

    let plain = confidence_intervals::from_values(&values, &first.sections, all.len(), &metric.unit)?;
    let trials: Option<u64> = all.iter().map(|own| own.trials.get(&position)).sum();
    let estimate = match (pooled, trials) {
        (Some((statistic, latencies)), _) => latencies.estimate(statistic),
        _ if aggregation::is_maximum(metric) => Estimate::alone(values.iter().copied().fold(f64::NAN, f64::max)),
        (_, Some(trials)) => Share::new(plain.value, trials).with_bursts_in(&values).widen(plain),
        (_, None) => plain,
    };

    let (low, high) = estimate.interval().unzip();
    Some(MetricValue { metric: metric.clone(), value: estimate.value, low, high, sections: Vec::new() })
}

/// The series that compare the replications: their spread, and the timelines of the first few, numbered from 1.
pub(crate) fn series(all: &[&Contribution]) -> impl Iterator<Item = Series> {
    let courses: Vec<&Course> = all.iter().map(|own| &own.course).collect();
    let charted = all.iter().filter(|own| !own.timeline.is_empty());
    let timelines = (1_u32..).zip(charted).map(|(number, own)| (number.to_string(), own.timeline.clone()));
    replication_spread::series(&courses).into_iter().chain(timeline::series("replication", timelines))
}
