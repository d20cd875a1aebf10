//! Runs the filter plugins in order.

use super::cluster::Cluster;
use super::plugin::{Filter, FilterPlugin};
use super::pod_class::ClassId;
use super::unschedulable_reasons::{Reason, Rejection};
use crate::place::NodeId;

/// The filter index reported when a node is rejected because it cannot use the pod's volume. The volume check always
/// runs, regardless of the configured plugins.
pub(super) const VOLUME_FILTER: usize = 32;

/// The scheduler's filter plugins. They are prepared for one class of identical pods at a time.
#[derive(Clone)]
pub struct FilterChain {
    filters: Vec<Box<dyn Filter>>,
    /// The indices of the filters that can reject a node for the prepared class.
    active: Vec<usize>,
}

impl FilterChain {
    /// Builds the chain from the configured plugins.
    pub fn new(plugins: &[FilterPlugin]) -> FilterChain {
        let filters = plugins.iter().map(|plugin| plugin.build()).collect();
        FilterChain { filters, active: Vec::new() }
    }

    /// Prepares the filters for a class. Must be called again after any change to the cluster.
    pub fn prepare(&mut self, cluster: &Cluster, class: ClassId) {
        self.active.clear();
        for (index, filter) in self.filters.iter_mut().enumerate() {
            if filter.prepare(cluster, class) {
                self.active.push(index);
            }
        }
    }

    /// Checks whether a pod of the prepared class can run on a node. The error holds the index of the rejecting filter.
    pub fn check(&self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), (usize, Rejection)> {
        if !cluster.reaches_volume(class, node) {
            return Err((VOLUME_FILTER, Rejection::unresolvable(Reason::NodeAffinity)));
        }
        for &index in &self.active {
            self.filters[index].check(cluster, class, node).map_err(|rejection| (index, rejection))?;
        }
        Ok(())
    }

    /// Prepares the filters and checks one node, for use after the cluster has changed.
    pub fn fits(&mut self, cluster: &Cluster, class: ClassId, node: NodeId) -> Result<(), (usize, Rejection)> {
        self.prepare(cluster, class);
        self.check(cluster, class, node)
    }

    /// Removes from `nodes` those on which a pod of `class` cannot run. `prepare` must have been called for that class.
    pub(super) fn retain(&self, cluster: &Cluster, class: ClassId, nodes: &mut Vec<NodeId>) {
        if cluster.is_pinned(class) {
            nodes.retain(|&node| cluster.reaches_volume(class, node));
        }
        for &index in &self.active {
            self.filters[index].retain(cluster, class, nodes);
        }
    }

    /// Whether any filter in the bit set `filters` depends on other nodes as well as the node being checked.
    pub(super) fn any_non_local(&self, filters: u32) -> bool {
        self.filters.iter().enumerate().any(|(index, filter)| filters & bit(index) != 0 && !filter.is_local())
    }
}

/// Returns the bit that represents a filter in a bit set, or 0 for [`VOLUME_FILTER`].
pub(super) fn bit(index: usize) -> u32 {
    1u32.checked_shl(index as u32).unwrap_or(0)
}
