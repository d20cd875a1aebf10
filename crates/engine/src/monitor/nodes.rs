//! Exports the series of nodes: those of their kubelets, and their status in kube-state-metrics.

use std::cell::OnceCell;

use gameday_loader::schema::{NodePool, Scenario};
use gameday_loader::series::{Source, node_name};
use models::cluster::NodeObject;
use models::schedule::Effect;

use super::exporters::Losses;
use super::scrape::{STATUSES, Scrape, Subject, flag, status};

/// The key from which a node's name is derived, as (pool index, number within the pool). A node that is dedicated to
/// one pod has no pool, so its key is (`None`, node ID).
pub(super) type NodeKey = (Option<u16>, u32);

/// A node during one scrape.
pub(super) struct Node<'a> {
    object: NodeObject,
    /// The name of the node's pool.
    pool: Option<&'a str>,
    name: OnceCell<String>,
    /// Whether the node's kubelet responds to the scrape.
    pub(super) responds: bool,
}

impl Node<'_> {
    pub(super) fn key(&self) -> NodeKey {
        self.object.pool.map_or((None, self.object.place.node.0), |(pool, number)| (Some(pool.0), number))
    }

    pub(super) fn name(&self) -> &str {
        self.name.get_or_init(|| node_name(self.pool, self.key().1))
    }

    pub(super) fn scrape_kubelet(&self, scrape: &mut Scrape) {
        let fields = [("node", self.name())];
        let subject = Subject::new(Source::Kubelet, None, &fields);
        scrape.sample(subject, "up", &[], flag(self.responds));
        if self.responds {
            scrape.sample(subject, "kubelet_node_name", &[], 1.0);
            scrape.sample(subject, "kubelet_running_pods", &[], self.object.pods as f64);
        }
    }
}

/// The node pools of a scenario, with their names.
#[derive(Clone)]
pub(super) struct Nodes(Vec<(String, NodePool)>);

impl Nodes {
    pub(super) fn new(scenario: &Scenario) -> Nodes {
        Nodes(scenario.nodes.iter().map(|(name, pool)| (name.clone(), pool.clone())).collect())
    }

    /// All nodes by id, with the results of their scrapes.
    pub(super) fn list(&self, objects: Vec<NodeObject>, losses: &Losses) -> Vec<Option<Node<'_>>> {
        let mut nodes = Vec::new();
        nodes.resize_with(objects.iter().map(|object| object.place.node.0 as usize + 1).max().unwrap_or(0), || None);
        for object in objects {
            let id = object.place.node.0 as usize;
            let pool = object.pool.map(|(pool, _)| &*self.0[usize::from(pool.0)].0);
            let mut node = Node { responds: object.responds, object, pool, name: OnceCell::new() };
            node.responds &= losses.are_none() || losses.responds(&format!("kubelet/{}", node.name()));
            nodes[id] = Some(node);
        }
        nodes
    }

    /// Exports the series of kube-state-metrics.
    pub(super) fn scrape_state(&self, scrape: &mut Scrape, node: &Node<'_>) {
        let object = &node.object;
        let fields = [("node", node.name())];
        let subject = Subject::new(Source::State, None, &fields);
        scrape.sample(subject, "kube_node_info", &[], 1.0);
        scrape.sample(subject, "kube_node_spec_unschedulable", &[], flag(object.is_cordoned));
        for (condition, holds) in [("Ready", true), ("MemoryPressure", object.has_memory_pressure)] {
            // Report every condition of an unready node as `unknown`, because the control plane gets no heartbeats from
            // it.
            let current = if object.is_ready { status(holds) } else { "unknown" };
            let fields = [("condition", condition)];
            scrape.one_of(subject, "kube_node_status_condition", &fields, ("status", STATUSES), current);
        }
        let pool = object.pool.map(|(pool, _)| &self.0[usize::from(pool.0)].1);
        let added = [
            ("node.kubernetes.io/unreachable", Effect::NoSchedule, !object.is_ready),
            ("node.kubernetes.io/unreachable", Effect::NoExecute, !object.is_ready),
            ("node.kubernetes.io/unschedulable", Effect::NoSchedule, object.is_cordoned),
            ("node.kubernetes.io/memory-pressure", Effect::NoSchedule, object.has_memory_pressure),
            ("ToBeDeletedByClusterAutoscaler", Effect::NoSchedule, object.is_leaving),
        ];
        let added = added.into_iter().filter(|(.., is_set)| *is_set).map(|(key, effect, _)| (key, "", effect));
        let declared =
            pool.iter().flat_map(|pool| &pool.taints).map(|taint| (&*taint.key, &*taint.value, taint.effect));
        for (key, value, effect) in declared.chain(added) {
            let effect = match effect {
                Effect::NoSchedule => "NoSchedule",
                Effect::PreferNoSchedule => "PreferNoSchedule",
                Effect::NoExecute => "NoExecute",
            };
            scrape.sample(subject, "kube_node_spec_taint", &[("key", key), ("value", value), ("effect", effect)], 1.0);
        }
        let Some(pool) = pool else { return };
        for (resource, unit, amount) in [
            ("cpu", "core", pool.cpu.as_milli() as f64 / 1e3),
            ("memory", "byte", pool.memory.count() as f64),
            ("pods", "integer", pool.pods.into()),
        ] {
            for family in ["kube_node_status_allocatable", "kube_node_status_capacity"] {
                scrape.sample(subject, family, &[("resource", resource), ("unit", unit)], amount);
            }
        }
    }
}
