//! Assigns an index to each series that the rules select.
//!
//! The buckets of a histogram form one group, and any other series is a group by itself. Labels are computed once, when
//! an exporter first reports a sample with new label values.

use std::ops::Range;
use std::sync::Arc;

use gameday_loader::series::{Demand, Labeller, Part};
use indexmap::IndexMap;
use monitoring::memo::Mixed;

use super::scrape::Subject;

/// The name of a metric followed by the names and values of its labels, in one allocation.
#[derive(Clone, PartialEq, Eq, Hash)]
struct PackedNames {
    text: String,
    /// The offset in `text` at which the metric name, and each label name and value, ends.
    ends: Vec<u32>,
}

impl PackedNames {
    fn new(metric: &str, labels: &[(&str, &str)]) -> PackedNames {
        let length = metric.len() + labels.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>();
        let mut words =
            PackedNames { text: String::with_capacity(length), ends: Vec::with_capacity(2 * labels.len() + 1) };
        for word in std::iter::once(metric).chain(labels.iter().flat_map(|(name, value)| [*name, *value])) {
            words.text.push_str(word);
            words.ends.push(u32::try_from(words.text.len()).expect("a scenario file is far smaller than 4 GiB"));
        }
        words
    }
}

/// The metric name and labels of a group of series.
pub(super) struct Names<'a> {
    pub(super) metric: &'a str,
    pub(super) labels: Vec<(&'a str, &'a str)>,
    /// The `le` label of each bucket series. Empty if the group is a single series, fully described by `labels`.
    pub(super) bounds: Vec<&'a str>,
}

/// A group of series to which an exported sample contributes.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) group: usize,
    /// The index of the exported metric in `Demand::outputs`.
    pub(super) output: usize,
    /// The histogram bucket index of each series in the group, or 0 for a series that is not a bucket.
    pub(super) buckets: Box<[usize]>,
}

#[derive(Clone)]
pub(super) struct Registry {
    pub(super) demand: Arc<Demand>,
    /// The cached label builder for each pair of exported metric and service.
    labellers: IndexMap<(usize, Option<usize>), Option<Labeller>, Mixed>,
    /// All groups of series, indexed by group number. For a group of histogram buckets, the value is the index of its
    /// first entry in `targets`.
    groups: IndexMap<PackedNames, Option<usize>, Mixed>,
    pub(super) targets: Vec<Target>,
    /// For each exported metric, whether its histogram buckets form one group of series. This is false if another
    /// metric family is exported under the same name.
    is_grouped: Vec<bool>,
}

impl Registry {
    pub(super) fn new(demand: Arc<Demand>) -> Registry {
        let outputs = demand.outputs();
        let is_grouped = outputs.iter().map(|output| {
            output.part == Part::Buckets
                && outputs.iter().all(|other| other.name != output.name || other.family == output.family)
        });
        let (labellers, groups, targets) = Default::default();
        Registry { is_grouped: is_grouped.collect(), demand, labellers, groups, targets }
    }

    /// The number of groups of series registered so far.
    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    pub(super) fn names(&self, group: usize) -> Names<'_> {
        let (PackedNames { text, ends }, target) = self.groups.get_index(group).expect("groups are never removed");
        let word = |at: usize| &text[ends[at - 1] as usize..ends[at] as usize];
        let bounds = target.map(|target| &self.targets[target]).map_or_else(Vec::new, |target| {
            let bounds = &self.demand.outputs()[target.output].bounds;
            target.buckets.iter().map(|bucket| bounds[*bucket].1.as_str()).collect()
        });
        let labels = (1..ends.len()).step_by(2).map(|at| (word(at), word(at + 1))).collect();
        Names { metric: &text[..ends[0] as usize], labels, bounds }
    }

    /// Registers the time series for the monitored object `subject`, such as a pod, and returns their index range in
    /// `targets`. Covers one metric `family` or, if that is `None`, all families that the object's exporter reports.
    #[inline(never)]
    pub(super) fn resolve(&mut self, subject: Subject<'_>, family: Option<&str>) -> Range<usize> {
        let Registry { demand, labellers, groups, targets, is_grouped } = self;
        let first = targets.len();
        for (index, output) in demand.outputs().iter().enumerate() {
            if output.source != subject.source || family.is_some_and(|family| family != output.family) {
                continue;
            }
            let labeller = labellers.entry((index, subject.service));
            let Some(labeller) = labeller.or_insert_with(|| demand.labeller(output, subject.service)) else { continue };
            let labels = labeller.labels(subject.fields);
            let wanted = labeller.wanted(&labels);
            let mut add = |labels: &[(&str, &str)], buckets: &[usize]| {
                let entry = groups.entry(PackedNames::new(&output.name, labels));
                let group = entry.index();
                entry.or_insert(is_grouped[index].then_some(targets.len()));
                targets.push(Target { group, output: index, buckets: buckets.into() });
            };
            if output.part == Part::Buckets && !is_grouped[index] {
                for bucket in wanted {
                    add(&[&labels[..], &[("le", &output.bounds[bucket].1)]].concat(), &[bucket]);
                }
            } else if !wanted.is_empty() {
                add(&labels, &wanted);
            }
        }
        first..targets.len()
    }
}
