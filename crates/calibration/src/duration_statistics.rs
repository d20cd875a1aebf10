//! Statistics of measured durations.

use telemetry::Latency;

/// The maximum size of a stored sample. A larger sample is condensed to this many values.
const KEPT: usize = 1_000;

pub(crate) fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_unstable_by(f64::total_cmp);
    values
}

pub(crate) fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len().max(1) as f64
}

pub(crate) fn variance(values: &[f64]) -> f64 {
    let mean = mean(values);
    values.iter().map(|value| (value - mean) * (value - mean)).sum::<f64>() / values.len().max(1) as f64
}

/// The quantile of sorted values; 0 if there are none.
pub(crate) fn quantile(sorted: &[f64], share: f64) -> f64 {
    let index = (share.clamp(0.0, 1.0) * sorted.len() as f64) as usize;
    sorted.get(index).or(sorted.last()).copied().unwrap_or(0.0)
}

pub(crate) fn median(values: Vec<f64>) -> f64 {
    quantile(&sorted(values), 0.5)
}

/// Reduces a sorted sample to at most [`KEPT`] values by averaging equal-sized slices, which preserves its mean.
pub(crate) fn condensed(sorted: &[f64]) -> Vec<f64> {
    let weighted: Vec<(f64, f64)> = sorted.iter().map(|value| (*value, 1.0)).collect();
    if sorted.len() <= KEPT { sorted.to_vec() } else { parts(&weighted) }
}

/// Splits sorted (value, weight) pairs into [`KEPT`] slices of equal weight, and returns the mean of each slice.
fn parts(weighted: &[(f64, f64)]) -> Vec<f64> {
    let size = weighted.iter().map(|(_, weight)| weight).sum::<f64>() / KEPT as f64;
    let mut parts = Vec::new();
    let mut sum = 0.0;
    let mut room = size;
    for &(value, mut weight) in weighted.iter().filter(|_| size > 0.0) {
        while weight >= room * (1.0 - 1e-9) && parts.len() < KEPT {
            parts.push((sum + value * room) / size);
            (weight, sum, room) = (weight - room, 0.0, size);
        }
        (sum, room) = (sum + value * weight, room - weight);
    }
    parts
}

/// Builds a latency summary from individual request durations. Returns `None` if `values` is empty.
pub(crate) fn latency(values: Vec<f64>, source: &str) -> Option<Latency> {
    let values = sorted(values);
    let latency = Latency {
        quantile_bounds: [0.5, 0.95, 0.99].map(|share| Some((quantile(&values, share), quantile(&values, share)))),
        samples: condensed(&values),
        count: values.len() as f64,
        mean: mean(&values),
        source: source.to_owned(),
    };
    (!values.is_empty()).then_some(latency)
}

/// Merges the latency distributions of several groups of requests, each with its weight.
pub(crate) fn merged(groups: &[(f64, &Latency)]) -> Option<Latency> {
    let groups: Vec<_> = groups.iter().filter(|(weight, group)| *weight > 0.0 && !group.samples.is_empty()).collect();
    let mut all = groups.first()?.1.clone();
    if groups.len() == 1 {
        return Some(all);
    }
    let total: f64 = groups.iter().map(|(weight, _)| weight).sum();
    let values = |(weight, group): &&(f64, &Latency)| {
        let each = weight / group.samples.len() as f64;
        group.samples.iter().map(|value| (*value, each)).collect::<Vec<_>>()
    };
    let mut weighted: Vec<(f64, f64)> = groups.iter().flat_map(values).collect();
    weighted.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
    all.samples = parts(&weighted);
    all.count = groups.iter().map(|(_, group)| group.count).sum();
    all.mean = groups.iter().map(|(weight, group)| weight * group.mean).sum::<f64>() / total;
    for (index, share) in [0.5, 0.95, 0.99].into_iter().enumerate() {
        // Give the merged quantile the same relative error bounds as the quantile of the group with the largest weight.
        let largest = groups.iter().max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, group)| group);
        all.quantile_bounds[index] = largest.and_then(|group| {
            let (low, high) = group.quantile_bounds[index]?;
            let own = quantile(&group.samples, share).max(1e-9);
            let value = quantile(&all.samples, share);
            Some((value * (low / own).min(1.0), value * (high / own).max(1.0)))
        });
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condensing_a_sample_with_a_rare_outlier_preserves_its_mean() {
        let values: Vec<f64> = (0..10_001).map(|index| if index == 10_000 { 1e4 } else { 1.0 }).collect();
        let condensed = condensed(&values);
        assert_eq!(condensed.len(), KEPT);
        assert!((mean(&condensed) / mean(&values) - 1.0).abs() < 1e-6);
    }

    #[test]
    fn merged_latencies_respect_group_weights() {
        let [fast, slow] = [0.01, 1.0].map(|value| latency(vec![value; 10], "").expect("values"));
        let all = merged(&[(9.0, &fast), (1.0, &slow)]).expect("values");
        assert!((all.mean - 0.109).abs() < 1e-9);
        assert!((quantile(&all.samples, 0.85) - 0.01).abs() < 1e-9 && quantile(&all.samples, 0.95) > 0.99);
    }
}
