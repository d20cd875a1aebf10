//! Reads where pods may run: node selectors, affinity, tolerations, topology spread and priority.
//!
//! Source: Kubernetes 1.34. A scenario has no general label selectors. Its spread constraints and affinity rules match
//! labels only by equality. Selectors are therefore resolved here, against the workloads in the files.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::field_values::{choice, count, from, only, unmodelled};
use super::selectors::{expressions, selector};
use super::{Object, labels};
use crate::Reading;
use crate::system::{Neighbours, Operator, Placement, Requirement, Resources, Scope, Spread, Toleration};
use crate::units::quantity;
use crate::value_origin::{Origin, Sourced};
use crate::yaml::{Node, ParseError};

pub(super) const ZONE: &str = "topology.kubernetes.io/zone";
pub(super) const REGION: &str = "topology.kubernetes.io/region";
/// The label with the name of a node that the files describe.
pub(super) const HOSTNAME: &str = "kubernetes.io/hostname";
/// The label that stands for it on guessed nodes, whose names the simulator assigns itself.
pub(super) const HOST: &str = "node-name";
pub(super) const EFFECTS: &[&str] = &["NoSchedule", "PreferNoSchedule", "NoExecute"];

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
pub(super) const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
const NOT_READY: &str = "node.kubernetes.io/not-ready";
/// The default `tolerationSeconds` that the API server gives each pod for the `unreachable` and `not-ready` taints.
const EVICTION_SECONDS: f64 = 300.0;

/// The priority value of each PriorityClass, keyed by name. The global default is also stored under the key "".
/// Each has the origin of its `preemptionPolicy` if that is `Never`.
pub(super) type PriorityClasses = BTreeMap<String, (Sourced<i32>, Option<Origin>)>;
/// The overhead of each RuntimeClass that has one.
pub(super) type RuntimeClasses = BTreeMap<String, Sourced<Resources>>;
/// The labels that tell the revisions of a workload apart.
const REVISION_LABELS: [&str; 3] = ["pod-template-hash", "controller-revision-hash", "rollouts-pod-template-hash"];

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
    let value = (value, never_preempts(object.node)?);
    let classes = &mut reading.kubernetes.priority_classes;
    if object.node.key("globalDefault").is_true() {
        classes.insert(String::new(), value.clone());
    }
    classes.insert(object.own_name().to_owned(), value);
    Ok(())
}

fn never_preempts(spec: &Node) -> Result<Option<Origin>, ParseError> {
    let node = spec.key("preemptionPolicy");
    let policy = choice(node, &["PreemptLowerPriority", "Never"])?.inspect(|_| node.accept());
    Ok(policy.filter(|policy| policy.value == "Never").map(|policy| policy.origin))
}

pub(super) fn runtime_class(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    object.node.key("handler").accept();
    let overhead = overhead(object.node.at("overhead.podFixed"))?;
    reading.kubernetes.runtime_classes.extend(overhead.map(|own| (object.own_name().to_owned(), own)));
    Ok(())
}

fn overhead(node: &Node) -> Result<Option<Sourced<Resources>>, ParseError> {
    let cpu_millis = node.key("cpu").read("a CPU quantity", quantity)?.map(|cores| (cores * 1e3).round());
    let memory_bytes = node.key("memory").read("a memory quantity", quantity)?;
    Ok((!node.is_null()).then(|| Sourced::new(Resources { cpu_millis, memory_bytes }, node.place())))
}

/// The ports that a pod takes on its node. With `hostNetwork`, those are all its ports.
fn host_ports(pod: &Node) -> Result<Vec<Sourced<u16>>, ParseError> {
    let network = pod.key("hostNetwork");
    let is_on_host = network.peek() == Some("true");
    let mut all: Vec<Sourced<u16>> = Vec::new();
    for container in pod.key("containers").items()? {
        for port in container.key("ports").items()? {
            let is_implied = is_on_host && port.key("hostPort").is_null();
            let node = port.key(if is_implied { "containerPort" } else { "hostPort" });
            match node.peek().and_then(|text| text.parse::<u16>().ok()) {
                Some(number) if number > 0 && all.iter().all(|own| own.value != number) => {
                    all.push(if is_implied { network } else { node }.sourced(number));
                }
                Some(_) => node.accept(),
                None => {}
            }
        }
    }
    if network.used() != crate::yaml::Use::Setting {
        network.accept();
    }
    Ok(all)
}

fn priority(text: &str) -> Option<i32> {
    text.parse::<f64>().ok().filter(|number| number.fract() == 0.0).map(|number| number as i32)
}

/// Reads the scheduling constraints of a pod spec.
pub(super) fn read(pod: &Node, reading: &Reading<'_>) -> Result<Placement, ParseError> {
    let mut placement = Placement { priority: pod_priority(pod, reading)?, ..Placement::default() };
    only(pod.key("schedulerName"), "default-scheduler", "pods are placed as kube-scheduler places them");
    let state = &reading.kubernetes;
    let class = state.priority_classes.get(pod.key("priorityClassName").peek().unwrap_or_default());
    placement.never_preempts = never_preempts(pod)?.or_else(|| class?.1.clone());
    placement.host_ports = host_ports(pod)?;
    let runtime = pod.key("runtimeClassName");
    let of_runtime = runtime.peek().and_then(|name| state.runtime_classes.get(name)).inspect(|_| runtime.accept());
    placement.overhead = overhead(pod.key("overhead"))?.or(of_runtime.cloned());
    for (key, value) in pod.key("nodeSelector").entries()? {
        placement.selector.push(value.sourced(Requirement::equal(label_key(key), &value.text_or(""))));
    }
    let host = pod.key("nodeName");
    if let Some(name) = host.text().filter(|name| !name.is_empty() && host.used() != crate::yaml::Use::Accepted) {
        placement.selector.push(host.sourced(Requirement::equal(HOST, name)));
    }
    let affinity = pod.at("affinity.nodeAffinity");
    for node in affinity.key(REQUIRED).key("nodeSelectorTerms").items()? {
        let mut term = term(node)?;
        // Every node has a host name. One term that asks for no more allows all nodes.
        let asks_for_name = term.extract_if(.., |own| own.key == HOST && own.operator == Operator::Exists).count() > 0;
        if asks_for_name && term.is_empty() {
            affinity.key(REQUIRED).accept();
            placement.required.clear();
            break;
        }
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
    if built_in.is_some() {
        pod.key("priority").accept();
    }
    let found =
        built_in.or(given).or_else(|| reading.kubernetes.priority_classes.get(name).map(|(value, _)| value.clone()));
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
    let selector = selector(rule.key("labelSelector"))?;
    if selector.is_none() {
        rule.omit("it has no labelSelector, so it selects no pods");
    }
    Ok(selector)
}

/// Whether the `matchLabelKeys` of a rule restrict it to the pods of one revision.
fn is_per_version(rule: &Node) -> Result<bool, ParseError> {
    let mut is_found = false;
    for key in rule.key("matchLabelKeys").items()? {
        if key.text().is_some_and(|key| REVISION_LABELS.contains(&key)) {
            is_found = true;
        } else {
            key.omit("pods are counted together whatever this label says");
        }
    }
    Ok(is_found)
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
    Ok(Some(Neighbours {
        is_apart,
        on,
        is_same_version: is_per_version(node)?,
        weight,
        namespaces,
        selector,
        label,
        workloads,
    }))
}

fn spread(node: &Node) -> Result<Option<Spread>, ParseError> {
    let (Some(over), Some(selector)) = (scope(node), pods(node)?) else { return Ok(None) };
    let domains = node.key("minDomains");
    let min_domains = count(domains, from(1.0))?.inspect(|_| domains.accept()).map_or(1, |own| own.value);
    let is_honored = |key: &str, default: bool| {
        let policy = choice(node.key(key), &["Honor", "Ignore"])?.inspect(|_| node.key(key).accept());
        Ok::<_, ParseError>(policy.map_or(default, |policy| policy.value == "Honor"))
    };
    let (honors_affinity, honors_taints) =
        (is_honored("nodeAffinityPolicy", true)?, is_honored("nodeTaintsPolicy", false)?);
    let skew = node.key("maxSkew");
    let otherwise = node.key("whenUnsatisfiable");
    let max_skew = count(skew, from(1.0))?.inspect(|_| skew.accept()).map_or(1, |skew| skew.value);
    let policy = choice(otherwise, &["DoNotSchedule", "ScheduleAnyway"])?.inspect(|_| otherwise.accept());
    let is_required = policy.is_none_or(|policy| policy.value == "DoNotSchedule");
    let is_per_version = is_per_version(node)?;
    Ok(Some(Spread {
        over,
        max_skew,
        is_required,
        min_domains,
        honors_taints,
        honors_affinity,
        is_per_version,
        counted: None,
        selector,
    }))
}

fn toleration(node: &Node, placement: &mut Placement) -> Result<(), ParseError> {
    let key = node.key("key").text().filter(|key| !key.is_empty());
    let effect = choice(node.key("effect"), EFFECTS)?.map(|effect| effect.value);
    let is_any = choice(node.key("operator"), &["Equal", "Exists"])?.is_some_and(|operator| operator.value == "Exists");
    let value = node.key("value").text_or("");
    let seconds =
        node.key("tolerationSeconds").seconds_setting()?.filter(|_| effect.is_none_or(|own| own == "NoExecute"));
    ["effect", "operator"].into_iter().for_each(|key| node.key(key).accept());
    // A lost node is unreachable, and never reports that it is not ready.
    let is_default = key == Some(UNREACHABLE) && seconds.as_ref().is_some_and(|own| own.value == EVICTION_SECONDS);
    if is_default || key == Some(NOT_READY) && effect == Some("NoExecute") {
        node.accept();
        return Ok(());
    }
    let effect = effect.or(seconds.as_ref().map(|_| "NoExecute"));
    let toleration = Toleration { key: key.map(str::to_owned), value: (!is_any).then_some(value), effect, seconds };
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
        spread.retain_mut(|Sourced { value: constraint, origin }| {
            let selected = sets.find(&namespace, &constraint.selector, reading);
            match &selected[..] {
                [] => reading.system.ledger.omit(origin, "it selects no pod in these files"),
                [only] if *only == position => {}
                _ => constraint.counted = Some(sets.label(&selected, reading)),
            }
            !selected.is_empty()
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
