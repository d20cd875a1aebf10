//! The Prometheus series that a scenario can export, and those that its rules ask for.
//!
//! ```text
//! catalogue ──▶ Exports::of(scenario) ──▶ covers(selector): can a series ever match?
//!                        └──────────────▶ Demand::of(selectors): what a run must scrape
//! ```
//!
//! The catalogue is the only list of metrics and labels. The reference, the check of a rule's selectors and the samples
//! of a run all derive from it. A scrape supplies *fields*, such as the pod or the status code, and the catalogue says
//! which label each field becomes.

mod catalogue;
mod labels;
mod names;
mod queried_series;
mod sample_labelling;
mod selector_matchability;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use self::catalogue::Source;
use self::catalogue::{Family, GROUPS, Group};
use self::labels::Label;
pub use self::names::{ServiceNames, label_name, node_name};
pub use self::queried_series::{Demand, Output};
pub use self::sample_labelling::Labeller;
use crate::layout::Layout;
use crate::schema::{Scenario, SeriesMapping};

/// The metrics of a scenario, under the names that its mappings give them.
#[derive(Clone, Debug)]
pub struct Exports {
    services: Vec<ServiceNames>,
    services_by_name: BTreeMap<String, Vec<usize>>,
    cluster: selector_matchability::ClusterNames,
    mappings: Vec<SeriesMapping>,
    metrics: Vec<Metric>,
}

/// A metric that the scenario can export: a built-in metric family, or a renamed copy made by `monitoring.mappings`.
#[derive(Clone, Debug)]
struct Metric {
    name: String,
    group: &'static Group,
    family: &'static Family,
    /// The indexes of the `monitoring.mappings` entries that apply to this metric, in order.
    mappings: Vec<usize>,
    /// The only service that exports this metric, if a mapping copied it for one service.
    service: Option<String>,
}

/// The kind of series within a metric: a plain value, or a histogram's `_bucket`, `_sum` or `_count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The value of a gauge or counter.
    Value,
    /// The cumulative buckets of a histogram.
    Buckets,
    /// The sum of a histogram's observations.
    Sum,
    /// The number of a histogram's observations.
    Count,
}

impl Exports {
    /// Lists the metrics that a scenario can export. The scenario need not have passed validation.
    pub fn of(scenario: &Scenario) -> Exports {
        let mappings = scenario.monitoring.as_ref().map(|monitoring| monitoring.mappings.clone()).unwrap_or_default();
        let services = ServiceNames::all(&Layout::of(scenario));
        let services_by_name = selector_matchability::services_by_name(&services);
        let cluster = selector_matchability::ClusterNames::new(scenario);
        Exports { services, services_by_name, cluster, metrics: metrics(&mappings), mappings }
    }

    /// Returns the names that identify each service in metric labels, in the scenario's order of services.
    pub fn services(&self) -> &[ServiceNames] {
        &self.services
    }

    /// The labels of a metric's series for `service`, after all mappings.
    fn labels<'a>(&'a self, metric: &Metric, service: Option<&'a ServiceNames>) -> Vec<Label<'a>> {
        let mut labels = labels::parse(metric.group, metric.family, service);
        for mapping in metric.mappings.iter().map(|index| &self.mappings[*index]) {
            if mapping.service.as_ref().is_none_or(|only| service.is_some_and(|service| service.name == *only)) {
                labels::apply(mapping, &mut labels);
            }
        }
        labels
    }

    /// Returns the names that the entry of `monitoring.mappings` at `index` can refer to, as the pair (metric names,
    /// label names).
    pub(crate) fn mappable(&self, index: usize) -> (Vec<String>, Vec<String>) {
        let mut names = Vec::new();
        let mut labels = Vec::new();
        for metric in metrics(&self.mappings[..index]).into_iter().filter(Metric::is_mappable) {
            if self.mappings[index].metric.as_ref().is_none_or(|name| *name == metric.name) {
                let services = self.services.iter().filter(|_| metric.group.is_per_service).map(Some);
                for label in services.chain([None]).flat_map(|service| self.labels(&metric, service)) {
                    if !labels.contains(&label.name) {
                        labels.push(label.name);
                    }
                }
            }
            names.push(metric.name);
        }
        (names, labels)
    }
}

impl Metric {
    /// Whether mappings may change this metric. SLO metrics are excluded, because the generated SLO rules rely on their
    /// original names.
    fn is_mappable(&self) -> bool {
        self.group.source != Source::Slo
    }

    fn applies_to(&self, service: &ServiceNames) -> bool {
        self.service.as_ref().is_none_or(|only| *only == service.name)
    }
}

/// Lists all built-in metrics, plus the renamed copies that `mappings` create.
fn metrics(mappings: &[SeriesMapping]) -> Vec<Metric> {
    let mut metrics = Vec::new();
    for group in &GROUPS {
        for family in group.families {
            metrics.push(Metric { name: family.name.to_owned(), group, family, mappings: Vec::new(), service: None });
        }
    }
    for (index, mapping) in mappings.iter().enumerate() {
        let is_selected =
            |metric: &Metric| metric.is_mappable() && mapping.metric.as_ref().is_none_or(|name| *name == metric.name);
        let Some(name) = &mapping.name else {
            metrics.iter_mut().filter(|metric| is_selected(metric)).for_each(|metric| metric.mappings.push(index));
            continue;
        };
        let mut copies: Vec<Metric> = metrics.iter().filter(|metric| is_selected(metric)).cloned().collect();
        for copy in &mut copies {
            copy.name.clone_from(name);
            copy.mappings.push(index);
            copy.service = mapping.service.clone().or(copy.service.take());
        }
        // Remove any existing metric with the name of the mapping's renamed copy, so that requests are not counted
        // twice.
        metrics.retain(|metric| metric.name != *name || metric.service.is_some() && metric.service != mapping.service);
        metrics.extend(copies);
    }
    metrics
}

/// A section of the metrics reference documentation, listing the metrics of one exporter.
#[derive(Clone, Debug)]
pub struct Section {
    /// The section's heading.
    pub title: &'static str,
    /// The labels that all metrics in this section have.
    pub labels: String,
    /// Each metric as (name, labels beyond the section's `labels`, description). A histogram is listed once, without a
    /// suffix.
    pub metrics: Vec<(&'static str, String, String)>,
}

/// Lists all simulated metrics for the reference documentation, with one section per exporter.
pub fn sections() -> Vec<Section> {
    let metric = |family: &Family| {
        let kind = if family.buckets.is_some() { "Histogram: " } else { "" };
        (family.name, labels::describe(family.labels), format!("{kind}{}", family.about))
    };
    let section = |group: &Group| Section {
        title: group.title,
        labels: labels::describe(group.labels),
        metrics: group.families.iter().map(metric).collect(),
    };
    GROUPS.iter().map(section).collect()
}

/// The series that rules can query: name, labels and description.
pub fn all_metrics() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    static ALL: LazyLock<Vec<(String, String, &str)>> = LazyLock::new(|| {
        let mut all: Vec<(String, String, &str)> = Vec::new();
        for Metric { group, family, .. } in metrics(&[]) {
            for (part, suffix) in family.parts() {
                let name = format!("{}{suffix}", family.name);
                let bound = if *part == Part::Buckets { "le" } else { "" };
                if all.iter().all(|(known, ..)| *known != name) {
                    all.push((name, labels::describe(&[group.labels, family.labels, bound].join(" ")), family.about));
                }
            }
        }
        all
    });
    ALL.iter().map(|(name, labels, about)| (name.as_str(), labels.as_str(), *about))
}
