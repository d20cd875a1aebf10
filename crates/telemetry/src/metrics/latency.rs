//! Collects the buckets, quantiles or mean of a set of series in a window.

use std::collections::BTreeMap;
use std::ops::Range;

use super::classify::Part;
use super::family_selection::{self, Detail};
use super::group_by_service::{Group, Member};
use super::interval_amounts::{Form, Timeline};
use super::latency_distribution::{self, Bucket, QUANTILES};
use crate::Latency;

/// The unit of a latency metric, in seconds. If the metric's name has no unit, a bucket bound of 1,000 or more implies
/// milliseconds.
pub(super) fn unit(group: &Group<'_>) -> f64 {
    let is_large = |part| matches!(part, Part::Bucket(bound) if (1e3..f64::INFINITY).contains(&f64::from_bits(bound)));
    group.family.kind.unit.unwrap_or_else(|| if group.has_part(&is_large) { 1e-3 } else { 1.0 })
}

pub(super) fn unit_name(unit: f64) -> &'static str {
    [(1.0, "s"), (1e-3, "ms"), (1e-6, "µs")].into_iter().find(|(size, _)| unit >= *size).map_or("ns", |(_, name)| name)
}

/// Estimates the combined latency distribution of the series in `members`. `None` if they measured nothing in `window`.
pub(super) fn of_members(group: &Group<'_>, members: &[&Member<'_>], window: Option<&Range<f64>>) -> Option<Latency> {
    let reader = Reader { group, timeline: group.timeline.within(window), unit: unit(group) };
    let counts: Vec<f64> = members.iter().map(|member| group.count(member, &reader.timeline)).collect();
    let count: f64 = counts.iter().sum();
    let active = members.iter().zip(&counts).filter(|(_, count)| **count > 0.0);
    let sum: Option<f64> = active.map(|(member, _)| reader.amount(member, Part::Sum)).sum();
    let mean = sum.map(|sum| sum * reader.unit / count).filter(|mean| *mean > 0.0 && mean.is_finite());
    let mut latency = match family_selection::detail(group)? {
        Detail::Buckets => latency_distribution::from_buckets(&reader.buckets(members, &counts), mean),
        Detail::Quantiles => reader.quantiles(members, &counts, window, mean),
        Detail::Mean => None,
    }
    .or_else(|| mean.map(latency_distribution::from_mean))?;
    let is_counted = group.family.kind.form == Form::Counter || !reader.timeline.is_snapshot;
    latency.count = if is_counted { count.max(latency.count) } else { 0.0 };
    latency.source = group.family.source(unit_name(reader.unit));
    Some(latency)
}

struct Reader<'a> {
    group: &'a Group<'a>,
    timeline: Timeline,
    unit: f64,
}

impl Reader<'_> {
    fn amount(&self, member: &Member<'_>, part: Part) -> Option<f64> {
        Some(self.timeline.total(member.parts.series.get(&part)?, self.group.family.kind.form, member.is_new))
    }

    /// Merges the histograms of `members` into non-empty buckets, sorted by upper bound. Buckets overlap if the
    /// histograms have different bounds.
    fn buckets(&self, members: &[&Member<'_>], counts: &[f64]) -> Vec<Bucket> {
        let mut merged: BTreeMap<(u64, u64), f64> = BTreeMap::new();
        for (member, count) in members.iter().zip(counts) {
            let is_native = member.parts.series.keys().any(|part| matches!(part, Part::Native(..)));
            let mut lower = 0;
            let mut below = 0.0;
            for &part in member.parts.series.keys() {
                let amount = || self.amount(member, part).unwrap_or(0.0);
                match part {
                    Part::Native(lower, upper) => *merged.entry((upper, lower)).or_default() += amount(),
                    Part::Bucket(upper) if !is_native => {
                        let cumulative = amount().max(below);
                        *merged.entry((upper, lower)).or_default() += cumulative - below;
                        (lower, below) = (upper, cumulative);
                    }
                    _ => {}
                }
            }
            if lower > 0 && f64::from_bits(lower).is_finite() {
                *merged.entry((f64::INFINITY.to_bits(), lower)).or_default() += (count - below).max(0.0);
            }
        }
        // Treat tiny counts as zero: interpolation at the edges of a window leaves rounding errors in empty buckets.
        let least = 1e-12 * merged.values().sum::<f64>();
        let seconds = |bound: u64| f64::from_bits(bound) * self.unit;
        let bucket = |((upper, lower), count)| Bucket { lower: seconds(lower), upper: seconds(upper), count };
        let is_bounded = |bucket: &Bucket| bucket.lower < 1e12 && (bucket.lower > 0.0 || bucket.upper.is_finite());
        merged.into_iter().map(bucket).filter(|bucket| bucket.count > least && is_bounded(bucket)).collect()
    }

    /// Estimates latency from the quantiles of several summaries. Quantiles cannot be added, so a distribution is
    /// fitted to each and these are mixed.
    fn quantiles(
        &self,
        members: &[&Member<'_>],
        counts: &[f64],
        window: Option<&Range<f64>>,
        mean: Option<f64>,
    ) -> Option<Latency> {
        let is_counted = members.iter().all(|member| member.parts.count().is_some());
        let mut summaries = Vec::new();
        for (member, count) in members.iter().zip(counts) {
            let known = member.parts.series.iter().filter_map(|(part, series)| match part {
                Part::Quantile(quantile) => Some((f64::from_bits(*quantile), series.level(window)? * self.unit)),
                _ => None,
            });
            // Drop quantiles 0 and 1, because the minimum and maximum depend on the number of measurements.
            let known: Vec<(f64, f64)> = known.filter(|(quantile, _)| (1e-9..1.0 - 1e-9).contains(quantile)).collect();
            let weight = if is_counted { *count } else { 1.0 };
            if weight > 0.0 && !known.is_empty() {
                summaries.push((known, weight));
            }
        }
        let mut latency = latency_distribution::from_quantiles(&summaries, mean)?;
        latency.quantile_bounds = QUANTILES.map(|wanted| {
            let bounds = summaries.iter().map(|(known, _)| {
                let lower = known.iter().rfind(|(quantile, _)| *quantile <= wanted + 1e-9)?;
                Some((lower.1, known.iter().find(|(quantile, _)| *quantile >= wanted - 1e-9)?.1.max(lower.1)))
            });
            bounds.reduce(|a, b| a.zip(b).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))))?
        });
        Some(latency)
    }
}
