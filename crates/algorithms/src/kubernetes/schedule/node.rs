//! Nodes as the scheduler sees them: resources, labels and taints, stored in columns.

use sim_core::{Bytes, Time};

use super::defaults::{HOSTNAME_KEY, NOT_READY_TAINT, REGION_KEY, ZONE_KEY};
use super::pod_class::{ClassId, PodKey};
use super::selector::Labels;
use super::taints::{Effect, Taint, TaintsId};
use crate::kubernetes::pod::Resources;
use crate::place::NodeId;

/// The specification of a node that joins the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeSpec {
    /// The CPU and memory available to pods.
    pub allocatable: Resources,
    /// The allocatable extended resources, as pairs of name and amount.
    pub extended: Vec<(String, u64)>,
    /// The maximum number of pods.
    pub pods: u32,
    /// The node's labels, including its hostname, zone and region.
    pub labels: Labels,
    /// The node's taints.
    pub taints: Vec<Taint>,
    /// The container images already on the node, with their sizes.
    pub images: Vec<(String, Bytes)>,
    /// Whether the node is cordoned.
    pub cordoned: bool,
    /// Whether the node is ready.
    pub ready: bool,
}

impl Default for NodeSpec {
    fn default() -> NodeSpec {
        NodeSpec {
            allocatable: Resources::default(),
            extended: Vec::new(),
            pods: 110,
            labels: Labels::new(),
            taints: Vec::new(),
            images: Vec::new(),
            cordoned: false,
            ready: true,
        }
    }
}

impl NodeSpec {
    /// A node called `name` in `zone` of `region`, with room for 110 pods.
    pub fn new(name: &str, region: &str, zone: &str, allocatable: Resources) -> NodeSpec {
        let labels = [(HOSTNAME_KEY, name), (REGION_KEY, region), (ZONE_KEY, zone)];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        NodeSpec { allocatable, labels, ..NodeSpec::default() }
    }

    /// Returns a copy of this specification with the hostname label set to `name`.
    pub fn named(&self, name: &str) -> NodeSpec {
        let mut node = self.clone();
        node.labels.insert(HOSTNAME_KEY.to_owned(), name.to_owned());
        node
    }
}

/// A pod that is bound to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The ID of the pod.
    pub pod: PodKey,
    /// The class of the pod.
    pub class: ClassId,
    /// The time at which the pod was bound.
    pub start: Time,
    /// The time at which the pod started terminating, if it has.
    pub ending: Option<Time>,
}

/// All nodes, indexed by ID. Removed nodes keep their entries, because IDs are never reused.
#[derive(Clone, Debug, Default)]
pub(super) struct Nodes {
    pub(super) present: Vec<bool>,
    pub(super) cordoned: Vec<bool>,
    pub(super) ready: Vec<bool>,
    pub(super) labels: Vec<Labels>,
    pub(super) explicit_taints: Vec<Vec<Taint>>,
    pub(super) taints: Vec<TaintsId>,
    pub(super) slots: Vec<u32>,
    pub(super) pods: Vec<Vec<Placed>>,
    /// The number of times that a pod has been added to or removed from each node.
    pub(super) changes: Vec<u32>,
    pub(super) ports: Vec<Vec<u16>>,
    pub(super) zone: Vec<usize>,
    order: Vec<NodeId>,
    zones: Vec<(String, Vec<NodeId>)>,
}

impl Nodes {
    /// Appends a node without taints and pods.
    pub(super) fn push(&mut self, spec: &NodeSpec) -> NodeId {
        let id = NodeId(u32::try_from(self.present.len()).expect("fewer than 2^32 nodes"));
        self.present.push(true);
        self.cordoned.push(spec.cordoned);
        self.ready.push(spec.ready);
        self.labels.push(spec.labels.clone());
        self.explicit_taints.push(spec.taints.clone());
        self.taints.push(TaintsId::default());
        self.slots.push(spec.pods);
        self.pods.push(Vec::new());
        self.changes.push(0);
        self.ports.push(Vec::new());
        let zone = self.zone_named(&spec.labels);
        self.zone.push(zone);
        // Insert the node into `order` without rebuilding it, because most clusters are built node by node.
        let turn = self.zones[zone].1.len();
        let before = |(at, (_, nodes)): (usize, &(String, Vec<NodeId>))| nodes.len().min(turn + usize::from(at < zone));
        let place = self.zones.iter().enumerate().map(before).sum();
        self.order.insert(place, id);
        self.zones[zone].1.push(id);
        id
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        let node = id.0 as usize;
        self.present[node] = false;
        self.zones[self.zone[node]].1.retain(|other| *other != id);
        self.interleave();
    }

    /// Undoes `remove`.
    pub(super) fn restore(&mut self, id: NodeId) {
        let node = id.0 as usize;
        self.present[node] = true;
        let zone = &mut self.zones[self.zone[node]].1;
        let at = zone.partition_point(|other| *other < id);
        zone.insert(at, id);
        self.interleave();
    }

    /// The current nodes, interleaved by zone as kube-scheduler lists them.
    pub(super) fn order(&self) -> &[NodeId] {
        &self.order
    }

    /// The taints of a node, including the not-ready taint if it applies.
    pub(super) fn effective_taints(&self, node: usize) -> Vec<Taint> {
        let not_ready = (!self.ready[node]).then(|| Taint::new(NOT_READY_TAINT, Effect::NoSchedule));
        self.explicit_taints[node].iter().cloned().chain(not_ready).collect()
    }

    fn zone_named(&mut self, labels: &Labels) -> usize {
        let part = |key| labels.get(key).map_or("", String::as_str);
        let name = format!("{}:{}", part(REGION_KEY), part(ZONE_KEY));
        self.zones.iter().position(|(known, _)| *known == name).unwrap_or_else(|| {
            self.zones.push((name, Vec::new()));
            self.zones.len() - 1
        })
    }

    /// Orders the nodes round-robin by zone, so that a search of only the first few covers all zones.
    fn interleave(&mut self) {
        self.order.clear();
        let longest = self.zones.iter().map(|(_, nodes)| nodes.len()).max().unwrap_or(0);
        for turn in 0..longest {
            self.order.extend(self.zones.iter().filter_map(|(_, nodes)| nodes.get(turn)));
        }
    }
}
