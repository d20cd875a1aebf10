//! Collects the samples of one Prometheus scrape, by group of series. Samples that have the same labels are summed.

use std::ops::Range;

/// The samples collected by one scrape.
#[derive(Clone, Default)]
pub(super) struct Samples {
    /// The groups of series that were in the previous scrape but are missing from this one.
    pub(super) ended: Vec<usize>,
    /// One entry per group of series. They are sorted by group when the scrape finishes.
    entries: Vec<Entry>,
    values: Vec<f64>,
}

#[derive(Clone)]
struct Entry {
    group: usize,
    /// The range of the group's values in `Samples::values`.
    values: Range<usize>,
    /// The offset in `Samples::values` of a second set of the group's values. That set excludes the requests that only
    /// a proxy counted, and is `None` if no other requests remain.
    without_proxy: Option<usize>,
}

/// The values of a group of series in one scrape.
pub(super) struct Sample<'a> {
    pub(super) group: usize,
    pub(super) values: &'a [f64],
    /// The values excluding requests that only a proxy counted. `None` if that excludes all requests.
    pub(super) without_proxy: Option<&'a [f64]>,
}

impl Samples {
    /// The number of values.
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Sample<'_>> {
        self.entries.iter().map(|Entry { group, values, without_proxy }| Sample {
            group: *group,
            values: &self.values[values.clone()],
            without_proxy: without_proxy.map(|start| &self.values[start..][..values.len()]),
        })
    }
}

/// Builds the [`Samples`] of each scrape in turn, and tracks which series disappear between scrapes.
#[derive(Clone, Default)]
pub(super) struct Collector {
    samples: Samples,
    /// The index of each group's entry in this scrape.
    places: Vec<Option<u32>>,
    /// The groups of the previous scrape.
    live: Vec<usize>,
}

impl Collector {
    /// Adds `values` to the series of `group`. `is_proxy` says that only a proxy has counted them.
    #[inline]
    pub(super) fn add(&mut self, group: usize, is_proxy: bool, values: impl Iterator<Item = f64>) {
        if self.places.len() <= group {
            self.places.resize(group + 1, None);
        }
        let Samples { entries, values: all, .. } = &mut self.samples;
        let start = all.len();
        // Add 0.0 to turn -0 into +0, as a sum that starts at zero would.
        all.extend(values.map(|value| 0.0 + value));
        match self.places[group] {
            Some(place) => merge(&mut entries[place as usize], all, start, is_proxy),
            None => {
                self.places[group] = Some(u32::try_from(entries.len()).expect("the number of series fits in a u32"));
                entries.push(Entry { group, values: start..all.len(), without_proxy: (!is_proxy).then_some(start) });
            }
        }
    }

    /// Ends the scrape.
    pub(super) fn finish(&mut self) -> Samples {
        let entries = self.samples.entries.len();
        let values = self.samples.values.len();
        let next =
            Samples { ended: Vec::new(), entries: Vec::with_capacity(entries), values: Vec::with_capacity(values) };
        let mut samples = std::mem::replace(&mut self.samples, next);
        samples.ended.extend(self.live.drain(..).filter(|group| self.places[*group].is_none()));
        samples.entries.sort_by_key(|entry| entry.group);
        for entry in &samples.entries {
            self.places[entry.group] = None;
            self.live.push(entry.group);
        }
        samples
    }
}

/// Removes the new values at `all[start..]` and adds them to the existing values of `entry`.
#[inline(never)]
fn merge(entry: &mut Entry, all: &mut Vec<f64>, start: usize, is_proxy: bool) {
    let new = all.split_off(start);
    let is_shared = entry.without_proxy == Some(entry.values.start);
    match entry.without_proxy {
        Some(_) if is_proxy && is_shared => {
            entry.without_proxy = Some(all.len());
            all.extend_from_within(entry.values.clone());
        }
        Some(own) if !is_proxy && !is_shared => all[own..].iter_mut().zip(&new).for_each(|(sum, value)| *sum += value),
        None if !is_proxy => {
            entry.without_proxy = Some(all.len());
            all.extend_from_slice(&new);
        }
        _ => {}
    }
    all[entry.values.clone()].iter_mut().zip(&new).for_each(|(sum, value)| *sum += value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_collector_sums_each_group_both_with_and_without_proxy_only_samples() {
        let mut collector = Collector::default();
        let offers =
            [(2, false, 1.0), (0, true, 2.0), (2, true, 4.0), (1, true, 8.0), (0, false, 16.0), (2, false, 32.0)];
        for (group, is_proxy, value) in offers {
            collector.add(group, is_proxy, [value, -value].into_iter());
        }
        let samples = collector.finish();
        let found: Vec<_> = samples.iter().map(|sample| (sample.group, sample.values, sample.without_proxy)).collect();
        let [first, third] = [[16.0, -16.0], [33.0, -33.0]];
        type Case<'a> = (usize, &'a [f64], Option<&'a [f64]>);
        let expected: [Case; 3] =
            [(0, &[18.0, -18.0], Some(&first)), (1, &[8.0, -8.0], None), (2, &[37.0, -37.0], Some(&third))];
        assert_eq!(found, expected);
        collector.add(1, false, [0.0, 0.0].into_iter());
        assert_eq!(collector.finish().ended, [0, 2]);
    }
}
