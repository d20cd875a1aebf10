//! Estimates a latency distribution from buckets, quantiles or a mean.
//!
//! Between two known points the distribution is log-normal. `histogram_quantile` assumes a uniform distribution, which
//! overstates the tail of a wide bucket.

use sim_core::order::Order;
use sim_core::stats::normal_quantile;

use crate::Latency;

/// The quantiles of [`Latency::quantile_bounds`].
pub(super) const QUANTILES: [f64; 3] = [0.5, 0.95, 0.99];
const SAMPLES: usize = 2_000;
/// The log-normal sigma that is assumed when the data do not determine it. The p99 is then five times the median.
const USUAL_SIGMA: f64 = 0.7;

/// The measurements above `lower` and up to `upper` seconds, which may be infinite.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    pub(super) lower: f64,
    pub(super) upper: f64,
    pub(super) count: f64,
}

/// A latency value with its probability, and the bounds within which it may be adjusted to match a known mean.
struct Point {
    value: f64,
    weight: f64,
    lower: f64,
    upper: f64,
}

impl Point {
    /// Returns the value, shifted towards the upper bound if `factor` is above 1, or towards the lower bound if
    /// `factor` is below 1.
    fn tilted(&self, factor: f64) -> f64 {
        let offset = self.value - self.lower;
        let width = self.upper - self.lower;
        match () {
            // Move values in the `+Inf` bucket the most, because nothing limits how large they are.
            () if width.is_infinite() => self.lower + offset * factor * factor,
            () if width > 0.0 => self.lower + offset * factor / (1.0 + (factor - 1.0) * offset / width),
            () => self.value,
        }
    }
}

fn probit(probability: f64) -> f64 {
    normal_quantile(probability.clamp(1e-12, 1.0 - 1e-12))
}

fn normal_cdf(z: f64) -> f64 {
    0.5 * libm::erfc(-z / std::f64::consts::SQRT_2)
}

/// Estimates a latency distribution from non-empty histogram `buckets`, sorted by upper bound. The result has the given
/// `mean` if the buckets allow it.
pub(super) fn from_buckets(buckets: &[Bucket], mean: Option<f64>) -> Option<Latency> {
    let count: f64 = buckets.iter().map(|bucket| bucket.count).sum();
    let last = buckets.len().checked_sub(1)?;
    let mut edges = vec![0.0];
    buckets.iter().for_each(|bucket| edges.push(edges[edges.len() - 1] + bucket.count / count));
    // Estimate the log-normal sigma of each bucket from its bounds. The first and last buckets use the sigma of the
    // bucket next to them.
    let sigma = |index: usize| {
        let index = (last >= 2).then(|| index.clamp(1, last - 1))?;
        let sigma =
            libm::log(buckets[index].upper / buckets[index].lower) / (probit(edges[index + 1]) - probit(edges[index]));
        (sigma.is_finite() && sigma > 0.0).then_some(sigma)
    };
    let mut points = Vec::new();
    for (index, bucket) in buckets.iter().enumerate() {
        let sigma = sigma(index).unwrap_or(USUAL_SIGMA);
        let sigma = if index == 0 || index == last { sigma.clamp(0.05, 1.5) } else { sigma };
        let mu = match index {
            _ if last == 0 => {
                let middle = if bucket.upper.is_finite() { bucket.lower.midpoint(bucket.upper) } else { bucket.lower };
                libm::log(mean.unwrap_or(middle)) - sigma * sigma / 2.0
            }
            _ if index == last || bucket.upper.is_infinite() => libm::log(bucket.lower) - sigma * probit(edges[index]),
            _ => libm::log(bucket.upper) - sigma * probit(edges[index + 1]),
        };
        fill(&mut points, bucket, bucket.count / count, mu, sigma);
    }
    let mut latency = finish(points, mean);
    latency.count = count;
    latency.quantile_bounds = QUANTILES.map(|quantile| {
        let upper = quantile_of(buckets, quantile * count, |bucket| bucket.upper);
        upper.is_finite().then(|| (quantile_of(buckets, quantile * count, |bucket| bucket.lower), upper))
    });
    Some(latency)
}

/// Returns the latency at position `rank` in sorted order, assuming that every measurement lies on a bound of its
/// bucket. `edge` selects the lower or the upper bound.
fn quantile_of(buckets: &[Bucket], rank: f64, edge: fn(&Bucket) -> f64) -> f64 {
    let mut sorted = buckets.to_vec();
    sorted.order_by(|a, b| edge(a).total_cmp(&edge(b)));
    let mut below = 0.0;
    let reaches = |bucket: &&Bucket| {
        below += bucket.count;
        below >= rank * (1.0 - 1e-12)
    };
    sorted.iter().find(reaches).map_or(f64::INFINITY, edge)
}

/// Appends points to `points` that approximate a log-normal distribution truncated to `bucket`. Their weights sum to
/// `share`, the bucket's probability.
fn fill(points: &mut Vec<Point>, bucket: &Bucket, share: f64, mu: f64, sigma: f64) {
    let Bucket { lower, upper, .. } = *bucket;
    let [from, to] = [lower, upper].map(|bound| normal_cdf((libm::log(bound) - mu) / sigma));
    let count = (share * SAMPLES as f64).ceil().max(8.0);
    for index in 0..count as usize {
        let position = (index as f64 + 0.5) / count;
        let value = match to - from > 1e-11 {
            true => libm::exp(mu + sigma * probit(from + position * (to - from))),
            false => lower + position * (if upper.is_finite() { upper - lower } else { lower }),
        };
        points.push(Point { value: value.max(lower).min(upper), weight: share / count, lower, upper });
    }
}

/// Estimates one latency distribution from several Prometheus summaries. Each is given as ascending `(quantile,
/// seconds)` pairs, with its weight in the mixture.
pub(super) fn from_quantiles(summaries: &[(Vec<(f64, f64)>, f64)], mean: Option<f64>) -> Option<Latency> {
    let total: f64 = summaries.iter().map(|(_, weight)| weight).sum();
    let mut points = Vec::new();
    for (known, weight) in summaries {
        let mut highest: f64 = 0.0;
        let rising = |&(quantile, value): &(f64, f64)| {
            highest = highest.max(value);
            (quantile, highest)
        };
        let known: Vec<(f64, f64)> = known.iter().map(rising).collect();
        for index in 0..=known.len() {
            let (from, lower) = index.checked_sub(1).map_or((0.0, 0.0), |before| known[before]);
            let (to, upper) = known.get(index).copied().unwrap_or((1.0, f64::INFINITY));
            let start = index.saturating_sub(1).min(known.len().saturating_sub(2));
            let (quantile, value) = *known.get(start)?;
            let slope = |next: &(f64, f64)| libm::log(next.1 / value) / (probit(next.0) - probit(quantile));
            let sigma = known.get(start + 1).map_or(USUAL_SIGMA, slope).max(1e-6);
            let (quantile, value) = known[index.saturating_sub(1)];
            let sigma = if index == 0 || index == known.len() { sigma.min(2.0) } else { sigma };
            let mu = libm::log(value) - sigma * probit(quantile);
            fill(&mut points, &Bucket { lower, upper, count: 0.0 }, (to - from) * weight / total, mu, sigma);
        }
    }
    (!points.is_empty()).then(|| finish(points, mean))
}

/// Builds a log-normal latency distribution with this mean and the default spread, `USUAL_SIGMA`.
pub(super) fn from_mean(mean: f64) -> Latency {
    let mut points = Vec::new();
    let everything = Bucket { lower: 0.0, upper: f64::INFINITY, count: 0.0 };
    fill(&mut points, &everything, 1.0, libm::log(mean) - USUAL_SIGMA * USUAL_SIGMA / 2.0, USUAL_SIGMA);
    finish(points, Some(mean))
}

/// Adjusts the latency `points` within their bounds until their mean equals `mean`, and converts them to equally likely
/// samples. Ignores `mean` if the bounds make it unreachable.
fn finish(mut points: Vec<Point>, mean: Option<f64>) -> Latency {
    let mean_at = |factor: f64| points.iter().map(|point| point.weight * point.tilted(factor)).sum::<f64>();
    let mut low = 1e-4;
    let mut high = 1e4;
    let mean = mean.filter(|mean| (0.95 * mean_at(low)..=1.05 * mean_at(high)).contains(mean));
    if let Some(mean) = mean {
        for _ in 0..32 {
            let middle = f64::sqrt(low * high);
            *(if mean_at(middle) < mean { &mut low } else { &mut high }) = middle;
        }
        points.iter_mut().for_each(|point| point.value = point.tilted(low));
    }
    points.order_by(|a, b| a.value.total_cmp(&b.value));
    // Divide the distribution into equal quantile ranges and use each range's mean as a sample, so that rare slow
    // requests still contribute to the overall mean.
    let mut samples = vec![0.0; SAMPLES];
    let scale = SAMPLES as f64 / points.iter().map(|point| point.weight).sum::<f64>();
    let mut from = 0.0;
    for point in &points {
        let to = from + point.weight * scale;
        for (index, sample) in samples.iter_mut().enumerate().take(to.ceil() as usize).skip(from as usize) {
            *sample += point.value * (to.min(index as f64 + 1.0) - from.max(index as f64));
        }
        from = to;
    }
    samples.order_by(f64::total_cmp);
    let mean = mean.unwrap_or_else(|| samples.iter().sum::<f64>() / SAMPLES as f64);
    Latency { samples, mean, ..Latency::default() }
}
