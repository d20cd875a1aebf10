//! Finds the pending pods that need new nodes: those that fit neither on existing nodes nor on nodes being provisioned.
//!
//! Source: `core/podlistprocessor/filter_out_schedulable.go`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use sim_core::Time;
use sim_core::order::Order;

use super::node_estimator::PodGroup;
use super::settings::ClusterAutoscalerSettings;
use super::state_and_actions::{Pool, View, Zones};
use crate::kubernetes::schedule::{ClassId, Cluster, FilterChain, NodeSpec, PodKey, Unplaced};
use crate::place::NodeId;

/// The pods that need new nodes, and a copy of the cluster in which all other pending pods are scheduled.
pub(super) struct Groups {
    groups: Vec<PodGroup>,
    cluster: Cluster,
}

impl Groups {
    /// The pods that need new nodes, if there are any.
    pub(super) fn find(
        settings: &ClusterAutoscalerSettings,
        pools: &[Pool],
        filters: &mut FilterChain,
        now: Time,
        view: &View<'_>,
        zones: &Zones<'_>,
    ) -> Option<Groups> {
        let priority = |unplaced: &Unplaced| view.cluster.class(unplaced.class).priority;
        let is_due = |unplaced: &&Unplaced| {
            unplaced.since + settings.new_pod_scale_up_delay <= now
                && priority(unplaced) >= settings.expendable_pods_priority_cutoff
        };
        let mut pending: Vec<&Unplaced> = view.pending.iter().filter(is_due).collect();
        if pending.is_empty() {
            return None;
        }
        pending.order_by_key(|unplaced| Reverse(priority(unplaced)));
        let mut cluster = view.cluster.clone();
        for (index, starting) in view.starting.iter().enumerate() {
            let template = pools[starting.pool.index()].template_in(zones.starting.get(index).copied().unwrap_or(&[]));
            cluster.add_node(&template.named(&format!("starting-{index}")));
        }
        let mut waiting: BTreeMap<ClassId, Vec<PodKey>> = BTreeMap::new();
        // Pods of one class have identical requirements, so once one fails to fit, skip the node search for the rest.
        let mut unschedulable = BTreeSet::new();
        for Unplaced { pod, class, .. } in pending {
            let candidate = (!unschedulable.contains(class)).then(|| any_node(&cluster, filters, *class));
            if let Some(node) = candidate.flatten() {
                cluster.bind(*pod, *class, node, now);
            } else {
                unschedulable.insert(*class);
                waiting.entry(*class).or_default().push(*pod);
            }
        }
        let groups: Vec<PodGroup> = waiting.into_iter().map(|(class, pods)| PodGroup { class, pods }).collect();
        (!groups.is_empty()).then_some(Groups { groups, cluster })
    }

    /// Returns the copy of the cluster with the upcoming nodes added and the other pending pods scheduled.
    pub(super) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns the groups of pending pods that would fit on an empty node built from `template`.
    pub(super) fn fitting(&self, template: &NodeSpec, filters: &mut FilterChain) -> Vec<PodGroup> {
        let mut cluster = self.cluster.clone();
        let node = cluster.add_node(&template.named("new"));
        self.groups.iter().filter(|group| filters.fits(&cluster, group.class, node).is_ok()).cloned().collect()
    }
}

fn any_node(cluster: &Cluster, filters: &mut FilterChain, class: ClassId) -> Option<NodeId> {
    filters.prepare(cluster, class);
    cluster.nodes().iter().copied().find(|&node| filters.check(cluster, class, node).is_ok())
}
