//! Reads where pods may run: node selectors, affinity, tolerations, topology spread and priority.
//!
//! Source: Kubernetes 1.33. A scenario has no general label selectors. Its spread constraints count the pods of their
//! own service, and its affinity rules match labels only by equality. Selectors are therefore resolved here, against
//! the workloads in the files.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::field_values::{choice, count, from, only, unmodelled};
use super::selectors::{expressions, selector};
use super::{Object, labels};
use crate::Reading;
use crate::system::{Neighbours, Placement, Requirement, Scope, Spread, Toleration};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

pub(super) const ZONE: &str = "topology.kubernetes.io/zone";
pub(super) const REGION: &str = "topology.kubernetes.io/region";
/// The node label that scenarios use instead of `kubernetes.io/hostname`, whose values the simulator assigns itself.
pub(super) const HOST: &str = "node-name";
pub(super) const EFFECTS: &[&str] = &["NoSchedule", "PreferNoSchedule", "NoExecute"];

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
const NOT_READY: &str = "node.kubernetes.io/not-ready";
/// The default `tolerationSeconds` that the API server gives each pod for the `unreachable` and `not-ready` taints.
pub(super) const EVICTION_SECONDS: f64 = 300.0;

/// The priority value of each PriorityClass, keyed by name. The global default is also stored under the key "".
pub(super) type PriorityClasses = BTreeMap<String, Sourced<i32>>;

/// Translates the key of a Kubernetes node label to the key used in the scenario.
pub(super) fn label_key(key: &str) -> &str {
    match key {
        "failure-domain.beta.kubernetes.io/zone" => ZONE,
        "failure-domain.beta.kubernetes.io/region" => REGION,
        "kubernetes.io/hostname" | "metadata.name" => HOST,
        // Rename the label `pool`, because scenarios reserve it for the node pool's name.
        "pool" => "node-pool",
        key => key,
    }
}

pub(super) fn priority_class(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let node = object.node.key("value");
    let value = Sourced::new(node.read("a whole number", priority)?.unwrap_or(0), node.place());
    only(object.node.key("preemptionPolicy"), "PreemptLowerPriority", "pods always preempt those of lower priority");
    let classes = &mut reading.kubernetes.priority_classes;
    if object.node.key("globalDefault").is_true() {
        classes.insert(String::new(), value.clone());
    }
    classes.insert(object.own_name().to_owned(), value);
    Ok(())
}

fn priority(text: &str) -> Option<i32> {
    text.parse::<f64>().ok().filter(|number| number.fract() == 0.0).map(|number| number as i32)
}

/// Reads the scheduling constraints of a pod spec.
pub(super) fn read(pod: &Node, reading: &Reading<'_>) -> Result<Placement, ParseError> {
    let mut placement = Placement { priority: pod_priority(pod, reading)?, ..Placement::default() };
    only(pod.key("schedulerName"), "default-scheduler", "pods are placed as kube-scheduler places them");
    only(pod.key("preemptionPolicy"), "PreemptLowerPriority", "pods always preempt those of lower priority");
    for (key, value) in pod.key("nodeSelector").entries()? {
        placement.selector.push(value.sourced(Requirement::equal(label_key(key), &value.text_or(""))));
    }
    let host = pod.key("nodeName");
    if let Some(name) = host.text().filter(|name| !name.is_empty() && host.used() != crate::yaml::Use::Accepted) {
        placement.selector.push(host.sourced(Requirement::equal(HOST, name)));
    }
    let affinity = pod.at("affinity.nodeAffinity");
    for node in affinity.key(REQUIRED).key("nodeSelectorTerms").items()? {
        let term = term(node)?;
        placement.required.extend((!term.is_empty()).then(|| node.sourced(term)));
    }
    for node in affinity.key(PREFERRED).items()? {
        placement.preferred.push(node.sourced((weight(node)?, term(node.key("preference"))?)));
    }
    for (key, is_apart) in [("podAffinity", false), ("podAntiAffinity", true)] {
        let rules = pod.key("affinity").key(key);
        for node in rules.key(REQUIRED).items()? {
            placement.neighbours.extend(neighbours(node, is_apart, None)?.map(|rule| node.sourced(rule)));
        }
        for node in rules.key(PREFERRED).items()? {
            let rule = neighbours(node.key("podAffinityTerm"), is_apart, Some(weight(node)?))?;
            placement.neighbours.extend(rule.map(|rule| node.sourced(rule)));
        }
    }
    for node in pod.key("topologySpreadConstraints").items()? {
        placement.spread.extend(spread(node)?.map(|spread| node.sourced(spread)));
    }
    for node in pod.key("tolerations").items()? {
        toleration(node, &mut placement)?;
    }
    Ok(placement)
}

fn pod_priority(pod: &Node, reading: &Reading<'_>) -> Result<Option<Sourced<i32>>, ParseError> {
    let class = pod.key("priorityClassName");
    let name = class.text().unwrap_or_default();
    let built_in = match name {
        "system-cluster-critical" => Some(class.sourced(2_000_000_000)),
        "system-node-critical" => Some(class.sourced(2_000_001_000)),
        _ => None,
    };
    let given = pod.key("priority").setting("a whole number", priority)?;
    let found = built_in.or(given).or_else(|| reading.kubernetes.priority_classes.get(name).cloned());
    if found.is_none() {
        unmodelled(class, "the PriorityClass is not in the files; set `pod.priority`");
    }
    Ok(found)
}

fn term(node: &Node) -> Result<Vec<Requirement>, ParseError> {
    let mut all = expressions(node.key("matchExpressions"))?;
    all.extend(expressions(node.key("matchFields"))?);
    Ok(all
        .into_iter()
        .map(|requirement| Requirement { key: label_key(&requirement.key).to_owned(), ..requirement })
        .collect())
}

fn weight(node: &Node) -> Result<u32, ParseError> {
    let weight = node.key("weight").count()?.unwrap_or(1);
    if !(1..=100).contains(&weight) {
        node.key("weight").omit("it must be from 1 to 100");
    }
    Ok(weight.clamp(1, 100))
}

/// Maps a placement rule's `topologyKey` to node, zone or region scope. For any other key, reports the rule as not
/// imported.
fn scope(rule: &Node) -> Option<Scope> {
    match label_key(rule.key("topologyKey").text().unwrap_or_default()) {
        HOST => Some(Scope::Node),
        ZONE => Some(Scope::Zone),
        REGION => Some(Scope::Region),
        _ => {
            rule.omit("the only topology domains are nodes, zones and regions");
            None
        }
    }
}

/// Reads a placement rule's `labelSelector`. If it has none, reports the rule as not imported.
fn pods(rule: &Node) -> Result<Option<Vec<Requirement>>, ParseError> {
    unmodelled(rule.key("matchLabelKeys"), "the pods of all versions are counted together");
    let selector = selector(rule.key("labelSelector"))?;
    if selector.is_none() {
        rule.omit("it has no labelSelector, so it selects no pods");
    }
    Ok(selector)
}

fn neighbours(node: &Node, is_apart: bool, weight: Option<u32>) -> Result<Option<Neighbours>, ParseError> {
    let (Some(on), Some(selector)) = (scope(node), pods(node)?) else { return Ok(None) };
    let mut namespaces: Vec<String> = node.key("namespaces").items()?.iter().map(|name| name.text_or("")).collect();
    let by_labels = node.key("namespaceSelector");
    if !by_labels.is_null() {
        let name = labels(by_labels.key("matchLabels"))?.remove("kubernetes.io/metadata.name");
        if name.is_none() {
            unmodelled(by_labels, "pods are selected in all namespaces");
        }
        namespaces.push(name.unwrap_or_default());
    }
    let (label, workloads) = Default::default();
    Ok(Some(Neighbours { is_apart, on, weight, namespaces, selector, label, workloads }))
}

fn spread(node: &Node) -> Result<Option<Spread>, ParseError> {
    let (Some(over), Some(selector)) = (scope(node), pods(node)?) else { return Ok(None) };
    only(node.key("minDomains"), "1", "only the domains that have nodes count");
    only(node.key("nodeAffinityPolicy"), "Honor", "only the nodes that the pod selects count");
    only(node.key("nodeTaintsPolicy"), "Ignore", "tainted nodes, such as lost ones, count too");
    let skew = node.key("maxSkew");
    let otherwise = node.key("whenUnsatisfiable");
    let max_skew = count(skew, from(1.0))?.inspect(|_| skew.accept()).map_or(1, |skew| skew.value);
    let policy = choice(otherwise, &["DoNotSchedule", "ScheduleAnyway"])?.inspect(|_| otherwise.accept());
    let is_required = policy.is_none_or(|policy| policy.value == "DoNotSchedule");
    Ok(Some(Spread { over, max_skew, is_required, selector }))
}

fn toleration(node: &Node, placement: &mut Placement) -> Result<(), ParseError> {
    let key = node.key("key").text().filter(|key| !key.is_empty());
    let effect = choice(node.key("effect"), EFFECTS)?.map(|effect| effect.value);
    let is_any = choice(node.key("operator"), &["Equal", "Exists"])?.is_some_and(|operator| operator.value == "Exists");
    let value = node.key("value").text_or("");
    let operator = node.key("operator");
    let seconds = node.key("tolerationSeconds").seconds_setting()?;
    let is_for_lost_nodes = effect.is_none_or(|effect| effect == "NoExecute")
        && key.is_none_or(|key| matches!(key, UNREACHABLE | NOT_READY));
    node.key("effect").accept();
    if !is_for_lost_nodes || seconds.is_some() {
        operator.accept();
    }
    if is_for_lost_nodes {
        // Without `tolerationSeconds`, the pods stay on a lost node for ever.
        let unlimited = if operator.is_null() { node } else { operator };
        placement.eviction_seconds.push(seconds.unwrap_or_else(|| unlimited.sourced(f64::INFINITY)));
        if key.is_some() {
            return Ok(());
        }
    }
    let toleration = Toleration { key: key.map(str::to_owned), value: (!is_any).then_some(value), effect };
    placement.tolerations.push(node.sourced(toleration));
    Ok(())
}

/// Finds the workloads that each affinity or spread rule selects. A rule that a scenario cannot express is reported as
/// not imported.
pub(super) fn resolve(reading: &mut Reading<'_>) {
    let mut sets = Sets::default();
    for position in 0..reading.system.workloads.len() {
        let placement = &mut reading.system.workloads[position].placement;
        let mut spread = std::mem::take(&mut placement.spread);
        let mut rules = std::mem::take(&mut placement.neighbours);
        let namespace = [reading.system.workloads[position].namespace.clone()];
        spread.retain(|constraint| {
            let selected = sets.find(&namespace, &constraint.value.selector, reading);
            let is_own = selected.binary_search(&position).is_ok();
            if !is_own {
                reading
                    .system
                    .ledger
                    .omit(&constraint.origin, "its labelSelector does not select the workload's own pods");
            } else if selected.len() > 1 {
                reading
                    .system
                    .ledger
                    .omit(&constraint.origin, "it selects several workloads, and each is spread by itself");
            }
            is_own
        });
        rules.retain_mut(|Sourced { value: rule, origin }| {
            let namespaces = if rule.namespaces.is_empty() { &namespace[..] } else { &rule.namespaces };
            rule.workloads = sets.find(namespaces, &rule.selector, reading);
            match rule.workloads.is_empty() {
                true => reading.system.ledger.omit(origin, "it selects no pod in these files"),
                false => rule.label = sets.label(&rule.workloads, reading),
            }
            !rule.workloads.is_empty()
        });
        let placement = &mut reading.system.workloads[position].placement;
        (placement.spread, placement.neighbours) = (spread, rules);
    }
}

/// Caches the workloads that each label selector matches, because many workloads can use the same selector.
#[derive(Default)]
struct Sets {
    selected: BTreeMap<Selection, Arc<[usize]>>,
    labels: BTreeMap<Arc<[usize]>, String>,
}

/// The namespaces and the requirements of a selector.
type Selection = (Vec<String>, Vec<Requirement>);

impl Sets {
    fn find(&mut self, namespaces: &[String], selector: &[Requirement], reading: &Reading<'_>) -> Arc<[usize]> {
        let search = || {
            let find_in =
                |namespace: &String| reading.kubernetes.labels.find(&reading.system.workloads, namespace, selector);
            namespaces.iter().flat_map(find_in).collect::<std::collections::BTreeSet<_>>().into_iter().collect()
        };
        Arc::clone(self.selected.entry((namespaces.to_vec(), selector.to_vec())).or_insert_with(search))
    }

    /// Returns a label, as (key, value), that selects exactly the pods of `workloads` in the scenario. If there are
    /// several workloads, adds a new label to each of them.
    fn label(&mut self, workloads: &Arc<[usize]>, reading: &mut Reading<'_>) -> (String, String) {
        if let [only] = workloads[..] {
            return ("app".to_owned(), reading.system.workloads[only].name.clone());
        }
        let key = format!("selector-{}", self.labels.len() + 1);
        let key = self.labels.entry(Arc::clone(workloads)).or_insert_with(|| {
            for position in workloads.iter() {
                reading.system.workloads[*position].placement.labels.insert(key.clone(), "true".to_owned());
            }
            key
        });
        (key.clone(), "true".to_owned())
    }
}
