//! Collects the samples of one scrape.
//!
//! Exporters report every sample that they have, as a metric family from the catalogue plus fields that supply the
//! label values. Only samples that a rule selects become series. A sample's series are looked up once and then cached
//! by its fields or, for per-pod samples, by a [`Key`] that is cheaper to build.

use std::ops::Range;
use std::sync::Arc;

use gameday_loader::series::{Demand, Output, Part, Source};
use indexmap::IndexSet;
use monitoring::memo::{Memo, Mixed};

use super::pods::PodKey;
use super::samples::{Collector, Samples};
use super::series_registry::Registry;

/// Named values, such as the pod or node name, from which the metric catalogue builds a sample's labels.
pub(super) type Fields<'a> = [(&'a str, &'a str)];

/// The object, such as a pod or a node, that a set of samples describes.
#[derive(Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) source: Source,
    /// The index of the service that the object belongs to, if any.
    pub(super) service: Option<usize>,
    pub(super) fields: &'a Fields<'a>,
}

impl<'a> Subject<'a> {
    pub(super) fn new(source: Source, service: Option<usize>, fields: &'a Fields<'a>) -> Subject<'a> {
        Subject { source, service, fields }
    }
}

/// A compact cache key for a [`Subject`]. Subjects with the same key have the same fields.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Key {
    source: u8,
    pod: Option<PodKey>,
    /// For request metrics, the (endpoint, outcome, status code) of the counted requests.
    pub(super) requests: (u16, u8, Option<u16>),
    /// For service mesh metrics, the call site and whether the reporter is the caller rather than the callee.
    pub(super) site: Option<(u16, bool)>,
}

impl Key {
    pub(super) fn new(source: Source, pod: Option<PodKey>) -> Key {
        Key { source: source as u8, pod, ..Key::default() }
    }
}

/// The time series that receive the samples of one monitored object, as a range in `Registry::targets`.
#[derive(Clone)]
pub(super) struct Targets(Range<usize>);

/// The observations of a histogram.
pub(super) struct Observations<F> {
    /// A function from (index of the exported metric, index of a bucket) to the number of observations at or below that
    /// bucket's upper bound.
    pub(super) within: F,
    pub(super) count: u64,
    pub(super) sum_s: f64,
    /// Whether only the proxy in front of the service counted these requests. They have the application's `job` label,
    /// although the process itself would not count them.
    pub(super) is_proxy: bool,
}

#[derive(Clone)]
pub(super) struct Scrape {
    registry: Registry,
    /// The metric families that rules select, each with the exporter that provides it.
    families: IndexSet<(&'static str, u8), Mixed>,
    by_key: Memo<Key, Targets>,
    /// Cached targets, keyed by metric family, service and field values.
    by_fields: Memo<Vec<u8>, Targets>,
    /// A buffer for a key of `by_fields`.
    text: Vec<u8>,
    collector: Collector,
}

impl Scrape {
    pub(super) fn new(demand: Arc<Demand>) -> Scrape {
        let families = demand.outputs().iter().map(|output| (output.family, output.source as u8)).collect();
        let (by_key, by_fields, text, collector) = Default::default();
        Scrape { registry: Registry::new(demand), families, by_key, by_fields, text, collector }
    }

    /// The registry of all series that have been scraped so far.
    pub(super) fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Ends the scrape.
    pub(super) fn finish(&mut self) -> Samples {
        self.collector.finish()
    }

    /// The cached series for `key`, if they have been [resolved](Scrape::resolve).
    #[inline]
    pub(super) fn known(&mut self, key: &Key) -> Option<Targets> {
        self.by_key.get(key).cloned()
    }

    /// Finds the series for `subject` in all metric families of its exporter, and caches them under `key`.
    pub(super) fn resolve(&mut self, key: Key, subject: Subject<'_>) -> Targets {
        self.by_key.get_or(key, || Targets(self.registry.resolve(subject, None))).clone()
    }

    /// Finds the series for `subject` in one metric family. `None` if no rule selects the family. `more` supplies
    /// additional label values.
    #[inline(never)]
    pub(super) fn targets(&mut self, subject: Subject<'_>, family: &str, more: &Fields<'_>) -> Option<Targets> {
        let number = self.family(family, subject.source)?;
        self.text.clear();
        for number in [number, subject.service.unwrap_or(usize::MAX)] {
            self.text.extend(number.to_le_bytes());
        }
        for (_, value) in more.iter().chain(subject.fields) {
            self.text.extend(value.as_bytes());
            // 0xff is a safe separator, because it never occurs in UTF-8.
            self.text.push(0xff);
        }
        self.by_fields.get(&self.text).cloned().or_else(|| {
            let fields = [more, subject.fields].concat();
            let targets = Targets(self.registry.resolve(Subject { fields: &fields, ..subject }, Some(family)));
            Some(self.by_fields.get_or(self.text.clone(), || targets).clone())
        })
    }

    fn family(&self, family: &str, source: Source) -> Option<usize> {
        let families: &IndexSet<(&str, u8), Mixed> = &self.families;
        families.get_index_of(&(family, source as u8))
    }

    /// Records the value of a gauge or counter if a rule selects it. `fields` supplies label values in addition to the
    /// subject's.
    #[inline(never)]
    pub(super) fn sample(&mut self, subject: Subject<'_>, family: &str, fields: &Fields<'_>, value: f64) {
        if let Some(targets) = self.targets(subject, family, fields) {
            self.add(targets, value);
        }
    }

    /// Adds the value of a gauge or counter to the series in `targets`.
    pub(super) fn add(&mut self, targets: Targets, value: f64) {
        for target in &self.registry.targets[targets.0] {
            self.collector.add(target.group, false, target.buckets.iter().map(|_| value));
        }
    }

    /// Exports a state with one series per possible value, as kube-state-metrics does for a pod's phase. The field
    /// `name` takes each of `values`. The series for `current` is 1, and the others are 0.
    #[inline(never)]
    pub(super) fn one_of(
        &mut self,
        subject: Subject<'_>,
        family: &str,
        fields: &Fields<'_>,
        (name, values): (&str, &[&str]),
        current: &str,
    ) {
        if self.family(family, subject.source).is_some() {
            for value in values {
                self.sample(subject, family, &[fields, &[(name, *value)]].concat(), flag(*value == current));
            }
        }
    }

    /// Adds histogram observations to the bucket, sum and count series in `targets`.
    pub(super) fn observe(&mut self, targets: Targets, mut seen: Observations<impl FnMut(usize, usize) -> u64>) {
        for target in &self.registry.targets[targets.0] {
            let Output { part, per_second, .. } = self.registry.demand.outputs()[target.output];
            let values = target.buckets.iter().map(|bucket| match part {
                Part::Buckets => (seen.within)(target.output, *bucket) as f64,
                Part::Sum => seen.sum_s * per_second,
                _ => seen.count as f64,
            });
            self.collector.add(target.group, seen.is_proxy, values);
        }
    }
}

/// Converts a boolean to a gauge value of 1 or 0.
pub(super) fn flag(is_set: bool) -> f64 {
    f64::from(u8::from(is_set))
}

/// The statuses of a Kubernetes condition.
pub(super) const STATUSES: &[&str] = &["true", "false", "unknown"];

/// Converts a boolean to the status of a Kubernetes condition.
pub(super) fn status(holds: bool) -> &'static str {
    if holds { "true" } else { "false" }
}
