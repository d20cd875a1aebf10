//! Estimates how many new nodes of a pool the pending pods need, by first-fit decreasing bin packing.
//!
//! Pods are grouped by class, and the class with the largest pods is placed first. Each pod goes to a new node with
//! room, or else to an additional node. If it does not fit on an empty node, the rest of its group is skipped.
//!
//! Source: `estimator/{binpacking_estimator,decreasing_pod_orderer}.go`.

use sim_core::Time;
use sim_core::order::Order;

use crate::kubernetes::schedule::{ClassId, Cluster, FilterChain, NodeSpec, PodKey};
use crate::place::NodeId;

/// Pending pods that have identical scheduling requirements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodGroup {
    /// The scheduling class that the pods share.
    pub class: ClassId,
    /// The pending pods.
    pub pods: Vec<PodKey>,
}

/// The result of packing pending pods onto new nodes of one type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// The number of new nodes that would get pods.
    pub nodes: u32,
    /// The pods that would be scheduled, in order of placement.
    pub pods: Vec<(PodKey, ClassId)>,
}

/// Packs the pods into at most `max_nodes` new nodes, each built from `template`.
pub fn estimate(
    cluster: &Cluster,
    filters: &mut FilterChain,
    template: &NodeSpec,
    groups: &[PodGroup],
    max_nodes: Option<u32>,
) -> Estimate {
    let mut packing =
        Packing { fork: cluster.clone(), filters, template, max_nodes, new: Vec::new(), estimate: Estimate::default() };
    let mut groups: Vec<&PodGroup> = groups.iter().collect();
    groups.order_by(|left, right| size(cluster, template, right).total_cmp(&size(cluster, template, left)));
    for group in groups {
        let placed = packing.fill_new_nodes(group);
        packing.add_nodes(group.class, &group.pods[placed..]);
    }
    packing.estimate.nodes = packing.new.iter().filter(|new| new.1).count() as u32;
    packing.estimate
}

/// Returns the sum of the fractions of a node's CPU and memory that one pod of the group requests.
fn size(cluster: &Cluster, template: &NodeSpec, group: &PodGroup) -> f64 {
    let requests = &cluster.class(group.class).requests;
    let share = |requested: u64, offered: u64| if offered > 0 { requested as f64 / offered as f64 } else { 0.0 };
    share(requests.cpu.unwrap_or_default().as_milli(), template.allocatable.cpu.as_milli())
        + share(requests.memory.unwrap_or_default().count(), template.allocatable.memory.count())
}

struct Packing<'a> {
    fork: Cluster,
    filters: &'a mut FilterChain,
    template: &'a NodeSpec,
    max_nodes: Option<u32>,
    /// The nodes that were added, and whether they have pods.
    new: Vec<(NodeId, bool)>,
    estimate: Estimate,
}

impl Packing<'_> {
    /// Places pods on the nodes added for earlier groups, until a pod fits on none. Returns the number placed.
    fn fill_new_nodes(&mut self, group: &PodGroup) -> usize {
        for (placed, &pod) in group.pods.iter().enumerate() {
            self.filters.prepare(&self.fork, group.class);
            let fits = |&(node, _): &(NodeId, bool)| self.filters.check(&self.fork, group.class, node).is_ok();
            match self.new.iter().position(fits) {
                Some(index) => self.place(pod, group.class, index),
                None => return placed,
            }
        }
        group.pods.len()
    }

    /// Places each pod on the most recently added node, or adds another node for it. Stops if a pod does not fit on an
    /// empty node, or if `max_nodes` is reached.
    fn add_nodes(&mut self, class: ClassId, pods: &[PodKey]) {
        for &pod in pods {
            if self.place_on_last(pod, class) {
                continue;
            }
            let last_is_empty = self.new.last().is_some_and(|(_, has_pods)| !has_pods);
            let may_add = self.max_nodes.is_none_or(|max| self.new.len() < max as usize);
            if last_is_empty || !may_add {
                return;
            }
            let name = format!("new-{}", self.new.len());
            self.new.push((self.fork.add_node(&self.template.named(&name)), false));
            if !self.place_on_last(pod, class) {
                return;
            }
        }
    }

    fn place_on_last(&mut self, pod: PodKey, class: ClassId) -> bool {
        let Some(&(node, _)) = self.new.last() else { return false };
        let fits = self.filters.fits(&self.fork, class, node).is_ok();
        if fits {
            self.place(pod, class, self.new.len() - 1);
        }
        fits
    }

    fn place(&mut self, pod: PodKey, class: ClassId, index: usize) {
        let (node, has_pods) = &mut self.new[index];
        *has_pods = true;
        self.fork.bind(pod, class, *node, Time::ZERO);
        self.estimate.pods.push((pod, class));
    }
}
