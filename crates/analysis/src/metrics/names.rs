//! Resolves metric names in `expect`, in studies and on the command line.
//!
//! A name is a subject and a metric: `web.latency.p99`. The subject can be omitted for the run and the cluster
//! (`ok_share`, `cost`), and so can `latency.` (`p99`). If a workload and a service share a name, the kind selects one:
//! `services.web.p99`.
//!
//! If no reported metric has the name, [derived metrics](crate::derived_metrics) and two aliases are tried.
//! `availability` is `ok_share`. Without node prices, `cost` is `node_hours` if the scenario declares nodes and
//! `replica_hours` otherwise; for a service it is always `replica_hours`.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::subject::possible_names;
use gameday_loader::text::{Suggestion, closest};
use indexmap::IndexSet;
use sim_core::metric;
use sim_core::metric_value::{Attention, Metric};

use crate::derived_metrics::{AVAILABILITY, is_derived};

/// An error message lists at most this many known metrics.
const LISTED_MAX: usize = 32;

/// The error for a name that matches no metric, or more than one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameError {
    pub(crate) message: String,
    pub(crate) suggestion: Suggestion,
}

impl From<NameError> for String {
    fn from(NameError { message, suggestion }: NameError) -> String {
        format!("{message}: {}", suggestion.help)
    }
}

/// An index of a scenario's metrics, for looking them up by the names that users write.
pub struct Catalogue {
    metrics: Vec<Metric>,
    /// Each alias, as a renamed copy of its metric, with the index of that metric.
    aliases: Vec<(Metric, usize)>,
    /// For each measured entity, such as a service, the indices of its entries in the concatenation of `metrics` and
    /// `aliases`.
    by_subject: BTreeMap<String, Vec<usize>>,
}

impl Catalogue {
    /// Indexes `metrics` and adds their aliases. `has_nodes` is whether the scenario declares node pools.
    pub fn new(metrics: Vec<Metric>, has_nodes: bool) -> Catalogue {
        let has_price = metrics.iter().any(|known| known.kind == "cluster" && known.name == metric::COST);
        let alias = |(index, known): (usize, &Metric)| {
            let name = match (known.kind.as_str(), known.name.as_str()) {
                (_, metric::OK_SHARE) => AVAILABILITY,
                ("cluster", metric::NODE_HOURS) if has_nodes && !has_price => metric::COST,
                ("run", metric::REPLICA_HOURS) if !has_nodes => metric::COST,
                ("service", metric::REPLICA_HOURS) => metric::COST,
                _ => return None,
            };
            Some((Metric { name: name.to_owned(), ..known.clone() }, index))
        };
        let aliases: Vec<(Metric, usize)> = metrics.iter().enumerate().filter_map(alias).collect();
        let mut by_subject: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (position, name) in metrics.iter().chain(aliases.iter().map(|(alias, _)| alias)).enumerate() {
            match by_subject.get_mut(&name.subject) {
                Some(positions) => positions.push(position),
                None => _ = by_subject.insert(name.subject.clone(), vec![position]),
            }
        }
        Catalogue { metrics, aliases, by_subject }
    }

    /// Lists the metrics and aliases of every service, workload or other entity that `text` could name, each with the
    /// index of its metric.
    fn candidates(&self, text: &str) -> impl Iterator<Item = (&Metric, usize)> {
        let subjects = possible_names(text).chain([""]);
        let positions: BTreeSet<usize> =
            subjects.filter_map(|name| self.by_subject.get(name)).flatten().copied().collect();
        positions.into_iter().map(|position| match position.checked_sub(self.metrics.len()) {
            Some(alias) => (&self.aliases[alias].0, self.aliases[alias].1),
            None => (&self.metrics[position], position),
        })
    }

    /// All metrics, without aliases.
    pub fn metrics(&self) -> &[Metric] {
        &self.metrics
    }

    /// The metric that `text` names. An alias resolves to the metric that it stands for.
    pub fn find(&self, text: &str) -> Result<&Metric, NameError> {
        Ok(&self.metrics[self.position(text)?])
    }

    /// The index in [`metrics`](Catalogue::metrics) of the metric that `text` names.
    pub(crate) fn position(&self, text: &str) -> Result<usize, NameError> {
        let aliases = self.aliases.iter().map(|(alias, index)| (alias, *index));
        let names = self.metrics.iter().zip(0..).chain(aliases);
        let mut meant: Vec<(&Metric, usize)> = self.candidates(text).filter(|(name, _)| is_named(name, text)).collect();
        let is_reported = |&(name, index): &(&Metric, usize)| *name == self.metrics[index] && !is_derived(name);
        if meant.iter().any(is_reported) {
            meant.retain(is_reported);
        }
        match meant[..] {
            [(_, index)] => Ok(index),
            [] => Err(unknown(text, &names.map(|(name, _)| name).collect::<Vec<_>>())),
            _ => {
                let full = |(Metric { kind, subject, name, .. }, _): &(&Metric, usize)| match subject.as_str() {
                    "" => format!("{kind}.{name}"),
                    _ => format!("{kind}s.{subject}.{name}"),
                };
                let full: Vec<String> = meant.iter().map(full).collect();
                let message = format!("{text:?} matches {} metrics", meant.len());
                Err(NameError { message, suggestion: Suggestion::plain(format!("write {}", full.join(" or "))) })
            }
        }
    }

    /// Whether the metric name `text` refers to `cost`, but resolved to node-hours or replica-hours (`found`) instead.
    pub(crate) fn is_cost_fallback(text: &str, found: &Metric) -> bool {
        text.rsplit('.').next() == Some(metric::COST) && found.name != metric::COST
    }
}

fn is_named(Metric { kind, subject, name, .. }: &Metric, text: &str) -> bool {
    let suffix = match subject.as_str() {
        "" => text.strip_prefix(kind.as_str()).and_then(|rest| rest.strip_prefix('.')).or(Some(text)),
        subject => {
            let of_kind = text.strip_prefix(kind.as_str()).map(|rest| rest.strip_prefix('s').unwrap_or(rest));
            let rest = of_kind.and_then(|rest| rest.strip_prefix('.')).filter(|rest| rest.starts_with(subject));
            rest.unwrap_or(text).strip_prefix(subject).and_then(|rest| rest.strip_prefix('.'))
        }
    };
    suffix.is_some_and(|rest| rest == name || name.strip_prefix("latency.") == Some(rest))
}

/// Returns the name of the entity that `metric` measures, or its kind (such as "run") if it has no name.
fn subject(metric: &Metric) -> &str {
    if metric.subject.is_empty() { &metric.kind } else { &metric.subject }
}

fn unknown(text: &str, known: &[&Metric]) -> NameError {
    let message = format!("unknown metric {text:?}");
    let known = || known.iter().copied();
    // Find the longest entity name that `text` starts with, because the name of a service or workload may itself
    // contain a dot.
    let fits = |subject: &&str| text.strip_prefix(subject).is_some_and(|rest| rest.starts_with('.'));
    if let Some(owner) = known().map(subject).filter(fits).max_by_key(|subject| subject.len()) {
        let label = |metric: &Metric| format!("{owner}.{}", metric.name);
        let own: Vec<&Metric> = known().filter(|metric| subject(metric) == owner).collect();
        let all: Vec<String> = own.iter().map(|metric| label(metric)).collect();
        let listed = own.iter().filter(|metric| metric.attention != Attention::Rare).take(LISTED_MAX);
        let listed = format!("known: {}", listed.map(|metric| label(metric)).collect::<Vec<_>>().join(", "));
        let suggestion = match closest(text, all.iter().map(String::as_str)) {
            Some(near) => Suggestion::rename(text, near, &format!(" ({listed})")),
            None => Suggestion::plain(listed),
        };
        return NameError { message, suggestion };
    }
    let subjects: IndexSet<&str> = known().map(subject).collect();
    let head = text.split('.').next().unwrap_or_default();
    let bare = known().filter(|metric| metric.subject.is_empty()).map(|metric| metric.name.as_str());
    let bare: Vec<&str> = bare.clone().chain(bare.filter_map(|name| name.strip_prefix("latency."))).collect();
    let is_near_subject = closest(head, subjects.iter().copied()).is_some();
    let common = if is_near_subject { "" } else { "; common metrics: error_rate, availability, p95, p99, throughput" };
    match closest(text, bare.iter().copied()).filter(|_| !is_near_subject) {
        Some(near) => NameError { message, suggestion: Suggestion::rename(text, near, "") },
        None => {
            let mut suggestion = Suggestion::for_name(head, subjects);
            suggestion.help += common;
            NameError {
                message: format!("{message}: no service, workload or other subject is named {head:?}"),
                suggestion,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use sim_core::metric_value::MetricValue;

    use super::*;

    fn known() -> Vec<Metric> {
        let metrics = [
            ("run", "", "latency.p99", "ms"),
            ("run", "", "ok_share", "%"),
            ("service", "web", "latency.p99", "ms"),
            ("service", "web", "waiting", "requests"),
            ("workload", "web", "latency.p99", "ms"),
            ("release", "web v2", "harmed", "requests"),
            ("fault", "Crash web", "detect.mean", "s"),
            ("cluster", "", "cost", "$"),
        ];
        metrics.map(|(kind, subject, name, unit)| MetricValue::new(kind, subject, name, unit, 0.0).metric).into()
    }

    #[test]
    fn unambiguous_short_names_resolve_and_others_get_suggestions() {
        let known = Catalogue::new(known(), true);
        let found = |text: &str| known.find(text).map(|metric| format!("{}:{}", metric.kind, metric.label()));
        for (text, meant) in [
            ("p99", "run:latency.p99"),
            ("latency.p99", "run:latency.p99"),
            ("run.latency.p99", "run:latency.p99"),
            ("web.waiting", "service:web.waiting"),
            ("service.web.p99", "service:web.latency.p99"),
            ("workloads.web.latency.p99", "workload:web.latency.p99"),
            ("web v2.harmed", "release:web v2.harmed"),
            ("Crash web.detect.mean", "fault:Crash web.detect.mean"),
            ("cost", "cluster:cost"),
            ("cluster.cost", "cluster:cost"),
        ] {
            assert_eq!(found(text).as_deref(), Ok(meant), "{text}");
        }
        let error = |text: &str| String::from(known.find(text).unwrap_err());
        assert!(error("web.p99").contains("write services.web.latency.p99 or workloads.web.latency.p99"));
        assert!(error("latency.p9").contains("did you mean `latency.p99`"));
        assert!(error("web.latency.p9").contains("did you mean `web.latency.p99`"));
        assert!(error("http_req_failed").contains("common metrics: error_rate"));
        assert!(error("wep.p99").contains("did you mean `web`"));
        assert!(error("availabilty").contains("did you mean `availability`"));
    }

    #[test]
    fn name_lookup_prefers_reported_metrics_to_derived_metrics_and_aliases() {
        let metric = |kind, subject, name| MetricValue::new(kind, subject, name, "", 0.0).metric;
        let hours = [metric("cluster", "", "node_hours"), metric("run", "", "replica_hours")];
        let cost = |more: &[Metric], has_nodes| {
            Catalogue::new([&hours[..], more].concat(), has_nodes).find("cost").map(|found| found.name.clone())
        };
        assert_eq!(cost(&[metric("cluster", "", "cost")], true).as_deref(), Ok("cost"));
        assert_eq!(cost(&[], true).as_deref(), Ok("node_hours"));
        assert_eq!(cost(&[], false).as_deref(), Ok("replica_hours"));
        let both = vec![metric("service", "db", "replicas"), metric("component", "db", "replicas")];
        let both = Catalogue::new(both, false);
        assert_eq!((both.position("db.replicas"), both.position("services.db.replicas")), (Ok(1), Ok(0)));
    }
}
