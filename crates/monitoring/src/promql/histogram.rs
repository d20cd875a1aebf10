//! Quantiles of classic histograms, following Prometheus' `histogram_quantile`.
//!
//! Buckets are cumulative up to their bound, `le`. The quantile is interpolated linearly within the first bucket that
//! reaches its rank. A quantile in the `+Inf` bucket is reported as the highest finite bound, so an alert with a
//! threshold at or above that bound never fires.

use super::Item;
use super::query_cache::Groups;
use crate::memo::Memo;
use crate::series::{Identity, Symbol, Symbols};

/// Groups bucket series into histograms.
#[derive(Clone, Debug)]
pub(super) struct Histograms {
    /// The label `le`.
    label: Symbol,
    /// The parsed `le` bound of each series, or `None` if it is not a bucket.
    bounds: Memo<Identity, Option<f64>>,
    /// The bounds and counts of each histogram.
    buckets: Groups<(f64, f64)>,
}

impl Histograms {
    pub(super) fn new(symbols: &mut Symbols) -> Histograms {
        Histograms { label: symbols.intern("le"), bounds: Memo::default(), buckets: Groups::default() }
    }

    /// The quantile of each histogram in `vector`, and the highest finite bound among all buckets, if there is one.
    pub(super) fn quantiles(&mut self, q: f64, vector: &[Item], symbols: &mut Symbols) -> (Vec<Item>, Option<f64>) {
        let label = self.label;
        let mut ceiling = None::<f64>;
        for &Item { identity, value } in vector {
            let parse = || symbols.text(symbols.get(identity, label)).parse().ok();
            let Some(bound) = *self.bounds.get_or(identity, parse) else { continue };
            if bound.is_finite() {
                ceiling = Some(ceiling.map_or(bound, |ceiling| ceiling.max(bound)));
            }
            self.buckets.push(identity, || symbols.filtered(identity, &[label], false), (bound, value));
        }
        let mut quantiles = Vec::new();
        self.buckets.sort(symbols);
        self.buckets.drain(|identity, buckets| quantiles.push(Item { identity, value: quantile(q, buckets) }));
        (quantiles, ceiling)
    }
}

/// Computes quantile `q` from `buckets`, given as (upper bound, cumulative count).
fn quantile(q: f64, buckets: &mut Vec<(f64, f64)>) -> f64 {
    if q.is_nan() {
        return f64::NAN;
    }
    if !(0.0..=1.0).contains(&q) {
        return f64::INFINITY.copysign(q);
    }
    buckets.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    buckets.dedup_by(|(le, count), (before, sum)| {
        let is_same = le == before;
        *sum += if is_same { *count } else { 0.0 };
        is_same
    });
    make_monotonic(buckets);
    let [.., (highest, _), (last, observations)] = buckets[..] else { return f64::NAN };
    if last != f64::INFINITY || observations == 0.0 {
        return f64::NAN;
    }
    let rank = q * observations;
    let at = buckets[..buckets.len() - 1].partition_point(|(_, count)| *count < rank);
    if at == buckets.len() - 1 {
        return highest;
    }
    let (end, count) = buckets[at];
    if at == 0 && end <= 0.0 {
        return end;
    }
    let (start, below) = if at == 0 { (0.0, 0.0) } else { buckets[at - 1] };
    start + (end - start) * ((rank - below) / (count - below))
}

/// Makes the cumulative counts monotonic. Counter resets and rounding errors can break this in bucket rates.
fn make_monotonic(buckets: &mut [(f64, f64)]) {
    let mut before = buckets[0].1;
    for (_, count) in &mut buckets[1..] {
        let is_rounding = (*count - before).abs() < 1e-12 * (count.abs() + before.abs());
        if *count < before || is_rounding {
            *count = before;
        }
        before = *count;
    }
}
