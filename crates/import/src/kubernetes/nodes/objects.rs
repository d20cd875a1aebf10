//! Reads Node objects, and the NodePools from which Karpenter creates nodes.
//!
//! Sources: Kubernetes 1.34, and Karpenter's `NodePool` (v1) and `Provisioner` (v1alpha5). Karpenter chooses the size
//! of each node at run time, so the importer guesses it. Consolidation, node expiry and spot interruptions are reported
//! as not modelled.

use std::collections::BTreeMap;

use super::super::field_values::{choice, only, unmodelled};
use super::super::live_state::is_ready;
use super::super::placement::{EFFECTS, HOST, label_key};
use super::super::selectors::{equal, expressions};
use super::super::{Object, labels};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{Requirement, Taint};
use crate::units::quantity;
use crate::value_origin::{Origin, Sourced};
use crate::yaml::{Node, ParseError};

/// The node labels in which cloud providers store the name of a node's pool.
const POOL_LABELS: [&str; 4] =
    ["karpenter.sh/nodepool", "eks.amazonaws.com/nodegroup", "cloud.google.com/gke-nodepool", "agentpool"];

/// The taints that follow from a cordon, or from a node being down.
const IMPLIED_TAINTS: [&str; 3] = ["unschedulable", "unreachable", "not-ready"];

const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
const CONSOLIDATION: &str = "nodes are added and removed as by the Cluster Autoscaler, not consolidated";

/// The labels, taints and capacity of a Kubernetes Node object.
#[derive(Clone, Debug)]
pub(in crate::kubernetes) struct Machine {
    pub(in crate::kubernetes) name: String,
    pub(super) is_cordoned: bool,
    pub(super) is_down: bool,
    pub(super) pool: String,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) taints: Vec<Taint>,
    pub(super) cpu_millis: Option<Sourced<f64>>,
    pub(super) memory_bytes: Option<Sourced<f64>>,
    pub(super) pods: Option<Sourced<u32>>,
    pub(super) origin: Origin,
}

/// A template for a node pool, from a Karpenter NodePool or guessed. It constrains the nodes, and the importer chooses
/// their number and size.
#[derive(Clone, Debug, Default)]
pub(in crate::kubernetes) struct Blueprint {
    pub(super) name: String,
    pub(super) requirements: Vec<Requirement>,
    pub(super) taints: Vec<Taint>,
    /// The pool's total CPU limit in millicores, and its total memory limit in bytes.
    pub(super) limits: [Option<Sourced<f64>>; 2],
    /// The source position of the Karpenter NodePool. `None` for a guessed pool, which the files do not describe.
    pub(super) origin: Option<Origin>,
}

pub(in crate::kubernetes) fn node(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let node = object.node;
    let mut labels = node_labels(node.at("metadata.labels"))?;
    labels.entry(HOST.to_owned()).or_insert_with(|| object.own_name().to_owned());
    let is_cordoned = node.at("spec.unschedulable").is_true();
    node.at("spec.unschedulable").accept();
    let resource = |name: &str| {
        let all = ["status.allocatable", "status.capacity"].map(|path| node.at(path).key(name));
        let given = all.into_iter().find(|value| !value.is_null()).unwrap_or(all[0]);
        let value = given.read("a quantity", quantity)?.filter(|value| *value > 0.0);
        let max = if name == "memory" { (1_u64 << 47) as f64 } else { 100_000.0 };
        if value.is_some_and(|value| value > max) {
            return Err(given.error("at most 100,000 cores or pods, or 128TiB"));
        }
        Ok(value.map(|value| Sourced::new(value, given.place())))
    };
    let machine = Machine {
        name: object.own_name().to_owned(),
        is_cordoned,
        is_down: is_ready(node) == Some(false),
        pool: POOL_LABELS.iter().find_map(|key| labels.get(*key)).map_or("nodes", String::as_str).to_owned(),
        taints: taints(node.at("spec.taints"))?,
        cpu_millis: resource("cpu")?.map(|cores| cores.map(|cores| (cores * 1e3).round().max(1.0))),
        memory_bytes: resource("memory")?,
        pods: resource("pods")?.map(|pods| pods.map(|pods| pods.ceil() as u32)),
        origin: node.place(),
        labels,
    };
    reading.kubernetes.machines.push(machine);
    Ok(())
}

pub(in crate::kubernetes) fn node_pool(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    let (template, own_labels, limits) = match object.kind() {
        "Provisioner" => (spec, spec.key("labels"), spec.at("limits.resources")),
        _ => (spec.at("template.spec"), spec.at("template.metadata.labels"), spec.key("limits")),
    };
    let mut requirements = equal(&node_labels(own_labels)?);
    requirements.push(Requirement::equal(POOL_LABELS[0], object.own_name()));
    let items = template.key("requirements");
    for (requirement, item) in expressions(items)?.into_iter().zip(items.items()?) {
        if requirement.key == CAPACITY_TYPE && requirement.accepts(Some("spot")) {
            item.omit("spot nodes are not reclaimed; set the pool's `spot`");
        }
        requirements.push(Requirement { key: label_key(&requirement.key).to_owned(), ..requirement });
    }
    unmodelled(spec.key("disruption"), CONSOLIDATION);
    only(template.key("expireAfter"), "Never", "nodes do not expire");
    if object.kind() == "NodePool" {
        report_defaults(object, &requirements, reading);
    }
    let cpu = limits.key("cpu").setting("a CPU quantity", quantity)?.map(|cores| cores.map(|cores| cores * 1e3));
    let blueprint = Blueprint {
        name: object.own_name().to_owned(),
        requirements,
        taints: taints(template.key("taints"))?,
        limits: [cpu, limits.key("memory").setting("a memory quantity", quantity)?],
        origin: Some(object.node.origin()),
    };
    reading.kubernetes.blueprints.push(blueprint);
    Ok(())
}

/// Reports the NodePool defaults that are not modelled: immediate consolidation, and a preference for spot nodes.
fn report_defaults(object: &Object<'_>, requirements: &[Requirement], reading: &mut Reading<'_>) {
    let mut report = |field: &str, reason: &str| {
        let omission = Omission::new(object.node.location.clone(), object.kind(), &object.name(reading), field);
        reading.system.ledger.report(omission.reason(reason));
    };
    if object.node.at("spec.disruption").entries().is_ok_and(<[_]>::is_empty) {
        report("spec.disruption", &format!("Karpenter consolidates by default; {CONSOLIDATION}"));
    }
    if requirements.iter().all(|requirement| requirement.key != CAPACITY_TYPE) {
        let reason = "without a capacity type, nodes can be spot nodes, which are not reclaimed; set the pool's `spot`";
        report("spec.template.spec.requirements", reason);
    }
}

fn node_labels(node: &Node) -> Result<BTreeMap<String, String>, ParseError> {
    Ok(labels(node)?.into_iter().map(|(key, value)| (label_key(&key).to_owned(), value)).collect())
}

fn taints(node: &Node) -> Result<Vec<Taint>, ParseError> {
    let mut all = Vec::new();
    for item in node.items()? {
        let effect = choice(item.key("effect"), EFFECTS)?.ok_or_else(|| item.error("a taint with an effect"))?;
        let key =
            item.key("key").peek().filter(|key| !key.is_empty()).ok_or_else(|| item.error("a taint with a key"))?;
        item.accept();
        if key.strip_prefix("node.kubernetes.io/").is_some_and(|name| IMPLIED_TAINTS.contains(&name)) {
            continue;
        }
        all.push(Taint { key: key.to_owned(), value: item.key("value").text_or(""), effect: effect.value });
    }
    Ok(all)
}
