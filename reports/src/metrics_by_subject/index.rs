//! An index of metrics by service, workload or other subject, which avoids the linear search of [`Results::figure`].

use std::collections::BTreeMap;

use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::subject_ranking::Subject;

/// A run's metrics, indexed by the kind and name of the entity that they measure. Build it once before looping over
/// entities.
#[derive(Clone, Debug)]
pub(crate) struct Index<'a>(BTreeMap<Subject<'a>, Vec<&'a [MetricValue]>>);

impl<'a> Index<'a> {
    pub(crate) fn new(results: &'a Results) -> Index<'a> {
        let subject = |metric: &'a MetricValue| (metric.metric.kind.as_str(), metric.metric.subject.as_str());
        let mut subjects: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // Index slices instead of single metrics, because the metrics of one service or workload are usually
        // contiguous.
        let is_same =
            |a: &MetricValue, b: &MetricValue| a.metric.subject == b.metric.subject && a.metric.kind == b.metric.kind;
        for metrics in results.figures.chunk_by(is_same) {
            subjects.entry(subject(&metrics[0])).or_default().push(metrics);
        }
        Index(subjects)
    }

    /// Whether any metric was recorded for `subject`, such as a service or workload.
    pub(crate) fn has(&self, subject: Subject<'_>) -> bool {
        self.0.contains_key(&subject)
    }

    /// The metric `name` of `subject`, if it was measured.
    pub(crate) fn metric(&self, subject: Subject<'_>, name: &str) -> Option<&'a MetricValue> {
        let subjects: &BTreeMap<Subject<'_>, Vec<&'a [MetricValue]>> = &self.0;
        subjects.get(&subject)?.iter().copied().flatten().find(|metric| metric.metric.name == name)
    }

    /// Returns the number of requests or calls of a workload, service or other subject, or zero if they were not
    /// counted.
    pub(crate) fn traffic(&self, subject: Subject<'_>) -> f64 {
        let counted = [metric::REQUESTS, "calls"].into_iter().find_map(|name| self.metric(subject, name));
        counted.map_or(0.0, |metric| metric.value).max(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run_fixtures;

    #[test]
    fn index_agrees_with_linear_search() {
        let mut results = run_fixtures::cluster();
        // Append a duplicate and a new metric for the first measured entity, to test metrics that are not contiguous.
        let first = results.figures[0].metric.clone();
        for name in [first.name.as_str(), "later"] {
            results.figures.push(MetricValue::new(&first.kind, &first.subject, name, "", -1.0));
        }
        let index = Index::new(&results);
        for MetricValue { metric, .. } in &results.figures {
            let found = index.metric((&metric.kind, &metric.subject), &metric.name).expect("the metric is indexed");
            assert!(std::ptr::eq(found, results.figure(&metric.kind, &metric.subject, &metric.name).unwrap()));
        }
        assert!(index.has((&first.kind, &first.subject)) && !index.has(("service", "unknown")));
        assert_eq!(index.metric((&first.kind, &first.subject), "unknown"), None);
    }
}
