//! The mean and the percentiles of latency, pooled over all replications, with intervals for correlated requests.
//!
//! A percentile's interval is Woodruff's: an interval for the share of requests above it, mapped back through the
//! pooled distribution. The variance of that share comes from batches and replications. Its ratio to the variance of
//! independent requests is the design effect, which is roughly the number of requests in one busy period.
//!
//! A run that happens to lack a long busy period has both a low latency and a low variance, so it looks precise when it
//! is wrong. Two rules guard against that: there is no interval with too few independent observations, and near that
//! limit the upper end is extended. Their constants are empirical. They were chosen on M/M/c and M/G/c queues, and
//! crates/analysis/tests/integration/diagnosis/confidence_intervals.rs measures the coverage.

use std::borrow::Cow;

use gameday_engine::measure::Tally;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::Layout;
use gameday_loader::schema::During;
use serde::{Deserialize, Serialize};
use sim_core::metric;
use sim_core::metric_value::Metric;
use sim_core::stats::{Histogram, SparseHistogram};

use super::{Estimate, SamplingError, Support};
use crate::metrics::check_metrics::tallies;
use crate::metrics::{PERCENTILES, PERCENTILES_OF_ALL, Replication};

/// A confidence interval needs at least this many independent observations, or twice as many if requests are strongly
/// correlated.
const OBSERVATIONS_MIN: f64 = 100.0;
/// A percentile gets a confidence interval only if at least this many independent observations lie above it.
const TAIL_MIN: f64 = 4.0;
/// How far the upper end of the mean's confidence interval is raised, in half-widths of the interval. The full amount
/// applies if there are only just enough observations and they are strongly correlated.
const MEAN_EXTENSION: f64 = 7.0;
/// Controls how far the upper end of a percentile's confidence interval is raised when there are few observations. The
/// factor is multiplied by `-ln(tail)`, where `tail` is the fraction of requests above the percentile.
const TAIL_EXTENSION: f64 = 1.5;
/// If the range lies within this fraction of the estimated value, it is reported as a confidence interval even with few
/// observations, because the observations all agree.
const NARROW: f64 = 0.05;
/// The upper end of an interval is capped at this multiple of the slowest request's latency.
const BEYOND_MAX: f64 = 3.0;
/// The fractions of the slowest requests among which correlation is also measured. The few requests above a high
/// percentile come from too few busy periods to show how long such periods last.
const BODY: [f64; 3] = [0.5, 0.2, 0.05];
/// Requests count as clustered if the design effect (their variance relative to that of independent requests) exceeds
/// this value.
const CLUSTERED: f64 = 5.0;
/// The relative error of a histogram's percentile: half a bucket.
const ROUNDING: f64 = 1.0 / 256.0;
const NANOS_PER_MS: f64 = 1e6;

/// The statistic of a duration that a metric reports.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Statistic {
    Mean,
    /// The value that this fraction of the durations does not exceed.
    Percentile(f64),
}

impl Statistic {
    /// The statistic of `metric`, if its name is that of a mean or a percentile that can be pooled.
    pub(crate) fn of(metric: &Metric) -> Option<Statistic> {
        let known = PERCENTILES.iter().chain(&PERCENTILES_OF_ALL).find(|(name, _)| *name == metric.name);
        match known {
            Some((_, q)) => Some(Statistic::Percentile(*q)),
            None if metric.name == metric::LATENCY_MEAN => Some(Statistic::Mean),
            None => metric.name.ends_with(".p99").then_some(Statistic::Percentile(0.99)),
        }
    }
}

/// The name that `metric` shares with the other statistics of the same duration, if it can have histograms.
pub(crate) fn duration_of(metric: &Metric) -> Option<&str> {
    Statistic::of(metric)?;
    metric.name.strip_suffix(".p99").or(metric.name.split('.').next())
}

/// The [`histograms`] behind `metric`, in the form in which they are stored.
pub(crate) fn batches(
    layout: &Layout<'_>,
    replication: &Replication,
    during: During,
    metric: &Metric,
) -> Option<Vec<PackedBatch>> {
    Some(histograms(layout, replication, during, metric)?.iter().map(PackedBatch::new).collect())
}

/// The histograms behind `metric` in one replication. `None` unless it is the mean or a percentile of a duration with a
/// histogram.
pub(crate) fn histograms(
    layout: &Layout<'_>,
    replication: &Replication,
    during: During,
    metric: &Metric,
) -> Option<Vec<PlainBatch>> {
    let Metric { kind, subject, name, .. } = metric;
    let is_in = |known: &[(&str, f64)]| known.iter().any(|(known, _)| known == name);
    let with_failures = is_in(&PERCENTILES_OF_ALL);
    if name == metric::LATENCY_MEAN || is_in(&PERCENTILES) || with_failures {
        let tallies = tallies(&replication.measure, Subject::find(layout.scenario, kind, subject)?, during);
        return Some(tallies.iter().map(|tally| plain_batch(tally, with_failures)).collect());
    }
    let latency = whole_run(layout, replication, metric, name.strip_suffix(".p99")?)?;
    Some(vec![(latency.clone(), 0)])
}

/// Returns the whole-run histogram of a duration that is not recorded per batch: a service's queueing time or a
/// component's metric.
fn whole_run<'a>(
    layout: &Layout<'_>,
    replication: &'a Replication,
    metric: &Metric,
    name: &str,
) -> Option<&'a Histogram> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let subject = metric.subject.as_str();
    let readings = match metric.kind.as_str() {
        "service" if name == "wait" => return Some(&measure.services[scenario.services.get_index_of(subject)?].waits),
        "component" => &measure.components[scenario.components.get_index_of(subject)?],
        "workload" => &measure.clients[scenario.workloads.get_index_of(subject)?],
        _ => return None,
    };
    readings.iter().find(|meter| meter.reading.name == name).map(|meter| &meter.spans)
}

/// The requests of one part of a replication.
struct Batch {
    latency: SparseHistogram,
    /// The number of failed requests, which rank as slower than every successful one.
    failed: u64,
}

/// A [`Batch`] in the form in which it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PackedBatch(String, u64);

/// A [`Batch`] as it was measured: its latencies, and the number of failed requests.
pub(crate) type PlainBatch = (Histogram, u64);

fn plain_batch(tally: &Tally, with_failures: bool) -> PlainBatch {
    let (latency, failed) = if with_failures { tally.all_requests() } else { (Cow::Borrowed(&tally.latency), 0) };
    (latency.into_owned(), failed)
}

impl PackedBatch {
    pub(crate) fn of(tally: &Tally, with_failures: bool) -> PackedBatch {
        PackedBatch::new(&plain_batch(tally, with_failures))
    }

    pub(crate) fn new((latency, failed): &PlainBatch) -> PackedBatch {
        let mut text = latency.pack();
        text.shrink_to_fit();
        PackedBatch(text, *failed)
    }

    /// Returns `None` if any of the `batches` is damaged.
    pub(crate) fn unpack_all(batches: &[PackedBatch]) -> Option<Vec<PlainBatch>> {
        batches.iter().map(|PackedBatch(text, failed)| Some((Histogram::unpack(text)?, *failed))).collect()
    }
}

/// The requests of all replications.
pub(crate) struct Latencies {
    /// The batches of each replication, in time order.
    rows: Vec<Vec<Batch>>,
    pub(crate) latency: Histogram,
    /// All requests, including the failed ones.
    count: f64,
}

/// How much independent evidence a sample has.
struct Evidence {
    /// How correlated the latencies are, from 0 for independent requests to 1 for long busy periods.
    correlation: f64,
    /// The number of independent observations that a confidence interval needs, divided by the number in the sample.
    shortage: f64,
    design_effect: f64,
}

impl Latencies {
    /// Pools the batches of each replication. `None` if they have no requests, or if any is damaged.
    pub(crate) fn new<'a>(replications: impl Iterator<Item = &'a [PackedBatch]>) -> Option<Latencies> {
        Latencies::of_plain(replications.map(PackedBatch::unpack_all))
    }

    /// The same for batches that need no unpacking. `None` stands for damaged ones.
    pub(crate) fn of_plain(replications: impl Iterator<Item = Option<impl AsRef<[PlainBatch]>>>) -> Option<Latencies> {
        let mut latency = Histogram::default();
        let mut rows = Vec::new();
        for batches in replications {
            let mut row = Vec::new();
            for (histogram, failed) in batches?.as_ref() {
                latency.merge(histogram);
                row.push(Batch { latency: SparseHistogram::from(histogram), failed: *failed });
            }
            rows.push(row);
        }

        let count = latency.count() + rows.iter().flatten().map(|batch| batch.failed).sum::<u64>();
        (count > 0).then_some(Latencies { rows, latency, count: count as f64 })
    }

    pub(crate) fn estimate(&self, statistic: Statistic) -> Estimate {
        match statistic {
            Statistic::Mean => self.mean(),
            Statistic::Percentile(q) => self.percentile(q),
        }
    }

    /// The number of consecutive requests whose latencies count as one observation, because they share a busy period.
    pub(crate) fn busy_period_size(&self) -> f64 {
        // Latencies that are all about the same have not queued, however closely they follow each other.
        if self.quantile(0.99) > 1.1 * self.quantile(0.1) { self.evidence(1.0, 1.0).design_effect } else { 1.0 }
    }

    /// The latency in milliseconds that the fraction `q` of all requests does not exceed.
    fn quantile(&self, q: f64) -> f64 {
        let successes = self.latency.count() as f64;
        match if successes == self.count { q } else { q * self.count / successes } {
            q if q <= 1.0 => self.latency.quantile(q) as f64 / NANOS_PER_MS,
            _ => metric::FAILURE_MS.max(self.slowest()),
        }
    }

    fn slowest(&self) -> f64 {
        self.latency.max() as f64 / NANOS_PER_MS
    }

    /// Estimates the sampling error of the sum of `amount` over all batches, allowing for their different request
    /// counts. Returns `None` for a single batch.
    fn error(&self, amount: &dyn Fn(&Batch) -> f64) -> Option<SamplingError> {
        let length = self.rows.iter().map(Vec::len).max().filter(|length| length * self.rows.len() > 1)?;
        let mut rows: Vec<Vec<f64>> = self.rows.iter().map(|row| row.iter().map(amount).collect()).collect();
        let per_request = rows.iter().flatten().sum::<f64>() / self.count;
        for (residuals, batches) in rows.iter_mut().zip(&self.rows) {
            for (residual, batch) in residuals.iter_mut().zip(batches) {
                *residual -= per_request * (batch.latency.count() + batch.failed) as f64;
            }
            residuals.resize(length, 0.0);
        }
        Some(SamplingError::from_residuals(rows))
    }

    /// Measures how correlated the slowest requests are. `tail` is their fraction of all requests. Returns (design
    /// effect, t quantile). The design effect is the factor by which correlation inflates the variance, and the t
    /// quantile converts a standard error to the half-width of a confidence interval.
    fn clustering(&self, tail: f64) -> Option<(f64, f64)> {
        let threshold = (self.quantile(1.0 - tail) * NANOS_PER_MS).round() as u64;
        let above = |batch: &Batch| {
            batch.latency.fraction_above(threshold) * batch.latency.count() as f64 + batch.failed as f64
        };
        let error = self.error(&above)?;
        Some(((error.variance / (self.count * tail * (1.0 - tail))).max(1.0), error.t))
    }

    /// Measures how many independent observations support an estimate that depends on the slowest fraction `tail` of
    /// requests. `own` is the design effect of that tail.
    fn evidence(&self, tail: f64, own: f64) -> Evidence {
        let body = BODY.iter().filter_map(|share| self.clustering(*share));
        let design_effect = body.fold(own, |most, (effect, _)| most.max(effect));
        let correlation = 1.0 - 1.0 / design_effect;
        let needed = (OBSERVATIONS_MIN * (1.0 + correlation)).max(TAIL_MIN / tail);
        Evidence { correlation, shortage: needed * design_effect / self.count, design_effect }
    }

    fn mean(&self) -> Estimate {
        let value = self.latency.mean() / NANOS_PER_MS;
        let Some(error) = self.error(&|batch| batch.latency.sum() as f64 / NANOS_PER_MS) else {
            return Estimate::alone(value);
        };
        let evidence = self.evidence(1.0, 1.0);
        let half_width = error.t * error.variance.sqrt() / self.count;
        let extension = MEAN_EXTENSION * evidence.correlation * evidence.shortage.min(1.0);
        let high = (value + half_width * (1.0 + extension)).min(BEYOND_MAX * self.slowest());
        self.conclude(value, (value - half_width, high), 1.0, &evidence)
    }

    fn percentile(&self, q: f64) -> Estimate {
        let value = self.quantile(q);
        let tail = 1.0 - q;
        let Some((own, t)) = self.clustering(tail) else { return Estimate::alone(value) };
        let evidence = self.evidence(tail, own);
        // Compute a score (Wilson) confidence interval for the odds that a request exceeds the percentile. The closure
        // returns a factor `f`, and the interval runs from `odds / f` to `odds * f`.
        let odds_factor = |design_effect: f64| {
            let half = t / 2.0 / (self.count * q * tail / design_effect).sqrt();
            let root = half + (1.0 + half * half).sqrt();
            root * root
        };
        let low = self.quantile(q / (q + tail * odds_factor(own)));
        let high_tail = tail / (tail + q * odds_factor(evidence.design_effect));
        let observed = self.quantile(1.0 - high_tail);
        // Extrapolate the tail exponentially from the slope just below the percentile, because the sample has no data
        // beyond its slowest request.
        let inner = (4.0 * tail).min(0.5 + tail / 2.0);
        let step = (value - self.quantile(1.0 - inner)) * libm::log(tail / high_tail) / libm::log(inner / tail);
        let shortage = evidence.shortage.min(1.0);
        let extension = TAIL_EXTENSION * -libm::log(tail) * evidence.correlation * shortage * shortage.sqrt();
        let extended = observed.max(value + shortage * step) + extension * step;
        let high = (extended * (1.0 + ROUNDING)).min(self.ceiling(tail)).max(observed);
        let low = if low > self.slowest() { low } else { low * (1.0 - ROUNDING) };
        self.conclude(value, (low, high), tail, &evidence)
    }

    /// Returns the cap on the upper end of a percentile's confidence interval. If many requests have the maximum
    /// latency, as with a constant service time, that maximum is a hard limit and becomes the cap.
    fn ceiling(&self, tail: f64) -> f64 {
        let near_max = (self.latency.max() as f64 * (1.0 - 2.0 * ROUNDING)) as u64;
        let at_max = self.latency.fraction_above(near_max) * self.latency.count() as f64;
        let is_limited = self.latency.min() == self.latency.max() || at_max >= (self.count * tail).max(10.0);
        self.slowest() * if is_limited { 1.0 } else { BEYOND_MAX }
    }

    fn conclude(&self, value: f64, (low, high): (f64, f64), tail: f64, evidence: &Evidence) -> Estimate {
        let fastest = self.latency.min() as f64 / NANOS_PER_MS;
        let below = (value - low.max(fastest)).max(0.0);
        let above = (high - value).max(0.0);
        let margin = below.max(above);
        let is_narrow = margin <= NARROW * value && self.count >= OBSERVATIONS_MIN.max(TAIL_MIN / tail);
        let support = match evidence.design_effect > CLUSTERED {
            _ if evidence.shortage <= 1.0 || is_narrow => Support::Interval,
            true => Support::FewBusyPeriods,
            false => Support::FewRequests,
        };
        // If the interval is nearly symmetric, use its wider side for both sides, so that it can be shown with ±.
        let is_even = support == Support::Interval && margin <= (2.0 * below.min(above)).min(value);
        let range = if is_even { (value - margin, value + margin) } else { (value - below, value + above) };
        Estimate { value, range, support }
    }
}
