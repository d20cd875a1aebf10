//! Decides from the scenario alone whether a PromQL selector can ever match a simulated series. Such a selector is
//! called covered.
//!
//! A selector that needs an event, such as `code="503"` or `reason="OOMKilled"`, counts as covered. Within a service,
//! each label is checked separately, so a combination of values that never occurs can also count as covered.

use std::collections::BTreeMap;

use monitoring::matcher::{Comparison, Matcher};
use monitoring::promql::{NoSeries, Selector};

use super::catalogue::{Need, Source};
use super::labels::{Label, Value};
use super::names::{ServiceNames, node_name};
use super::{Exports, Metric, Part, queried_series};
use crate::schema::Scenario;

/// Pod and node names are numbered, and a run can create new ones. When testing whether a selector can match such a
/// name, this many further numbers are tried beyond those that exist at the start.
const EXTRA_NAMES: u32 = 20;
/// The maximum number of prefixes of a matcher's value that are looked up as service names. For `cart-api-.*`, the
/// first two are `cart` and `cart-api`.
const PREFIXES_TRIED: usize = 8;
/// The taints that Kubernetes and the Cluster Autoscaler add.
const TAINTS: &str = "node.kubernetes.io/unreachable|node.kubernetes.io/unschedulable|\
                      node.kubernetes.io/memory-pressure|ToBeDeletedByClusterAutoscaler";
const GRPC_CODES: &str = "OK|Canceled|InvalidArgument|DeadlineExceeded|ResourceExhausted|Internal|Unavailable";

/// The cluster-wide names that can appear as label values, such as node pools, taints and components.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterNames {
    /// The node pools, with their initial sizes.
    pools: Vec<(String, u32)>,
    /// The possible values of label fields, as (field name, value) pairs.
    values: Vec<(&'static str, String)>,
    has_components: bool,
}

impl ClusterNames {
    pub(super) fn new(scenario: &Scenario) -> ClusterNames {
        let mut values = Vec::new();
        for taint in scenario.nodes.values().flat_map(|pool| &pool.taints) {
            values.extend([("key", taint.key.clone()), ("value", taint.value.clone())]);
        }
        for (name, component) in &scenario.components {
            values.push(("component", name.clone()));
            values.extend(component.readings().iter().map(|reading| ("reading", reading.name.to_owned())));
        }
        let pools = scenario.nodes.iter().map(|(name, pool)| (name.clone(), pool.count)).collect();
        ClusterNames { pools, values, has_components: !scenario.components.is_empty() }
    }
}

/// Maps each workload, job, host and container name to the indices of the services that use that name.
pub(super) fn services_by_name(services: &[ServiceNames]) -> BTreeMap<String, Vec<usize>> {
    let mut index: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (at, service) in services.iter().enumerate() {
        for (_, name) in service.constants.iter().filter(|(field, _)| !matches!(*field, "namespace" | "kind")) {
            let positions = index.entry(name.clone()).or_default();
            if positions.last() != Some(&at) {
                positions.push(at);
            }
        }
    }
    index
}

/// Why a selector does not match a metric, as (closeness, reason). Closeness is the number of satisfied label matchers
/// plus one.
type Miss = (usize, NoSeries);

impl Exports {
    /// Checks that the scenario can export a series that matches `selector`, given the right faults.
    ///
    /// # Errors
    ///
    /// The reason why no series can match, taken from the metric and service that came closest to matching.
    pub fn covers(&self, selector: &Selector) -> Result<(), NoSeries> {
        let mut closest: Option<Miss> = None;
        for metric in &self.metrics {
            for part in metric.parts_of(selector) {
                match self.matches(metric, part, selector) {
                    Ok(()) => return Ok(()),
                    Err(miss) => closest = closest.filter(|(rank, _)| *rank >= miss.0).or(Some(miss)),
                }
            }
        }
        Err(closest.map_or(NoSeries::Metric, |(_, reason)| reason))
    }

    /// Checks whether the label matchers of `selector` can match any series in this `part` of `metric`.
    pub(super) fn matches(&self, metric: &Metric, part: Part, selector: &Selector) -> Result<(), Miss> {
        let need = metric.group.need(metric.family);
        let has = |service: &&ServiceNames| metric.applies_to(service) && service.features.contains(&need);
        if !metric.group.is_per_service {
            let is_lacking = match need {
                Need::Pools => self.cluster.pools.is_empty(),
                Need::Components => !self.cluster.has_components,
                _ => false,
            };
            return self.matches_any(metric, part, selector, &mut (!is_lacking).then_some(None).into_iter());
        }
        let named = |value: &str| {
            let positions = self.services_by_name.get(value).map_or(&[][..], Vec::as_slice);
            positions.iter().map(|at| &self.services[*at])
        };
        let matches = |services: &mut dyn Iterator<Item = &ServiceNames>| {
            self.matches_any(metric, part, selector, &mut services.filter(has).map(Some))
        };
        // Look up services by the names in the selector. Trying every service would take quadratic time when each
        // service has its own rule.
        let names = selector.labels().filter(|matcher| self.selects_by_name(metric, matcher));
        let fewest = names.map(|matcher| named(&matcher.value)).min_by_key(|all| (all.len() == 0, all.len()));
        if let Some(mut services) = fewest {
            // If none of the named services has this metric, also try a service that does. That attempt fails too, but
            // it gives a better error, which blames the labels instead of claiming that the metric is missing.
            let mut other =
                self.services.iter().find(has).filter(|_| !services.clone().any(|service| has(&service))).into_iter();
            return matches(&mut services.by_ref().chain(&mut other));
        }
        let prefixes = selector.labels().flat_map(|matcher| {
            let ends = matcher.value.match_indices(|c: char| !c.is_alphanumeric()).map(|(at, _)| at);
            ends.take(PREFIXES_TRIED).map(|at| &matcher.value[..at]).chain([matcher.value.as_str()])
        });
        matches(&mut prefixes.flat_map(named)).or_else(|_| matches(&mut self.services.iter()))
    }

    /// Whether `matcher` is an equality test on a service's name, so that the [name index](services_by_name) lists
    /// every service that can satisfy it.
    fn selects_by_name(&self, metric: &Metric, matcher: &Matcher) -> bool {
        let is_name = |label: &Label<'_>| {
            label.name == matcher.label && matches!(label.value, Value::Field("name" | "workload" | "job" | "host"))
        };
        matcher.comparison == Comparison::Equal
            && !matcher.value.is_empty()
            && metric.mappings.is_empty()
            && self.labels(metric, None).iter().any(is_name)
    }

    /// Checks whether `selector` matches the metric's labels for any service in `subjects`. A `None` entry stands for a
    /// cluster-wide series.
    fn matches_any(
        &self,
        metric: &Metric,
        part: Part,
        selector: &Selector,
        subjects: &mut dyn Iterator<Item = Option<&ServiceNames>>,
    ) -> Result<(), Miss> {
        let need = metric.group.need(metric.family);
        let mut closest = (0, NoSeries::Scenario(need.unmet_message().to_owned()));
        for service in subjects {
            let labels = self.labels(metric, service);
            let mut rank = 1;
            let mut reason = None;
            for matcher in selector.labels() {
                let label = labels.iter().find(|label| label.name == matcher.label);
                let is_bound = part == Part::Buckets && matcher.label == "le";
                let is_met = match label {
                    _ if is_bound => queried_series::has_bound(metric, matcher),
                    Some(label) => self.can_satisfy(metric, service, label, matcher),
                    None => matcher.matches(""),
                };
                if is_met {
                    rank += 1;
                } else if label.is_some() || is_bound {
                    reason.get_or_insert(NoSeries::Value(matcher.label.clone()));
                } else {
                    reason.get_or_insert(NoSeries::Label(matcher.label.clone()));
                }
            }
            match reason {
                None => return Ok(()),
                Some(reason) if rank > closest.0 => closest = (rank, reason),
                Some(_) => {}
            }
        }
        Err(closest)
    }

    fn can_satisfy(
        &self,
        metric: &Metric,
        service: Option<&ServiceNames>,
        label: &Label<'_>,
        matcher: &Matcher,
    ) -> bool {
        let accepts = |value: &str| matcher.matches(label.mapped(value));
        match label.value {
            Value::Constant(value) => accepts(value),
            Value::OneOf(_, values) => values.split('|').any(accepts),
            Value::Field(field) => {
                // Some labels can also be empty: a request that no process responded to has no pod, and a pending pod
                // has no node.
                let is_proxied = matches!(metric.group.source, Source::Http | Source::Slo);
                let is_optional = is_proxied && ["target", "pod", "node"].contains(&field)
                    || field == "node" && metric.family.name == "kube_pod_info";
                let number = matcher.value.rsplit('-').next().and_then(|digits| digits.parse().ok());
                is_optional && accepts("") || self.values(field, service, number).iter().any(|value| accepts(value))
            }
        }
    }

    /// Lists the label values that `field` can have. Pod and node names are numbered without limit, so only the names
    /// with the lowest numbers are listed, plus the name with `number`.
    fn values(&self, field: &str, service: Option<&ServiceNames>, number: Option<u32>) -> Vec<String> {
        let list = |values: &str| values.split('|').map(str::to_owned).collect::<Vec<_>>();
        let codes = |others: &str| list(others).into_iter().chain((500..600).map(|code| code.to_string())).collect();
        let numbers = |count: u32| (0..count.min(1_000) + EXTRA_NAMES).chain(number);
        let of_all = |name: fn(&ServiceNames) -> &String, other: &str| {
            self.services.iter().map(|service| name(service).clone()).chain(list(other)).collect()
        };
        let own = self.cluster.values.iter().filter(|(known, _)| *known == field).map(|(_, value)| value.clone());
        match field {
            "code" => codes("200|400|429|499"),
            "mesh_code" => codes("0|200|400|429"),
            "response" => codes("|200|400|429"),
            "client_status" => codes("IO_ERROR|200|400|429"),
            "error_type" => codes("|timeout|connection_error"),
            "grpc_code" => list(GRPC_CODES),
            "grpc_number" => list("0|1|3|4|8|13|14"),
            "caller" => of_all(|service| &service.workload, "istio-ingressgateway"),
            "caller_job" => of_all(|service| &service.job, "istio-ingressgateway"),
            "caller_namespace" | "reporter_namespace" => of_all(|service| &service.namespace, "istio-system"),
            "callee" => self.services.iter().map(|service| service.job.clone()).collect(),
            "callee_endpoint" => self.services.iter().flat_map(|service| service.endpoints.clone()).collect(),
            "key" => own.chain(list(TAINTS)).collect(),
            "value" => own.chain([String::new()]).collect(),
            "component" | "reading" => own.collect(),
            "rollback_reason" => models::rollout::Reason::ALL.map(|reason| reason.label().to_owned()).into(),
            "node" if self.cluster.pools.is_empty() => numbers(0).map(|number| node_name(None, number)).collect(),
            "node" => {
                let pools = self.cluster.pools.iter();
                pools.flat_map(|(pool, count)| numbers(*count).map(|number| node_name(Some(pool), number))).collect()
            }
            _ => service
                .map_or_else(Vec::new, |service| service.values(field, &numbers(service.replicas).collect::<Vec<_>>())),
        }
    }
}

impl ServiceNames {
    fn values(&self, field: &str, serials: &[u32]) -> Vec<String> {
        let pods = || self.sets.iter().flat_map(|(set, _)| serials.iter().map(move |serial| (*set, *serial)));
        match field {
            "pod" => pods().map(|(set, serial)| self.pod(set, serial)).collect(),
            "target" => pods().map(|(set, serial)| self.target(set, serial)).collect(),
            "container_id" => {
                let ids = |target: String| self.containers.iter().map(move |name| format!("{target}-{name}"));
                pods().flat_map(|(set, serial)| ids(self.target(set, serial))).collect()
            }
            "container" => self.containers.clone(),
            "endpoint" => self.endpoints.clone(),
            "route" => self.endpoints.iter().map(|endpoint| format!("/{endpoint}")).collect(),
            "span" => self.endpoints.iter().map(|endpoint| format!("GET /{endpoint}")).collect(),
            _ => {
                let fields = self.constants.iter().chain(self.sets.iter().flat_map(|(_, fields)| fields));
                fields.filter(|(known, _)| *known == field).map(|(_, value)| value.clone()).collect()
            }
        }
    }
}

impl Metric {
    /// The parts of this metric (value, buckets, sum or count) whose series names match `selector`.
    pub(super) fn parts_of(&self, selector: &Selector) -> Vec<Part> {
        if selector.metric().is_some_and(|name| !name.starts_with(&self.name)) {
            return Vec::new();
        }
        let parts = self.family.parts().iter();
        parts
            .filter(|(_, end)| selector.accepts_metric(&format!("{}{end}", self.name)))
            .map(|(part, _)| *part)
            .collect()
    }
}
