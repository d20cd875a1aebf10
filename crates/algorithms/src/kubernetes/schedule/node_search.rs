//! The node search for one pod: finds enough feasible nodes and selects the best, or reports why none fits.
//!
//! Source: `schedule_one.go` (findNodesThatPassFilters, prioritizeNodes and selectHost). Ties are broken with a single
//! random draw, which gives the same probabilities as upstream's one draw per tied node.

use sim_core::{Draw, Time};

use super::filter_chain::{VOLUME_FILTER, bit};
use super::pod_class::{ClassId, PodKey};
use super::scheduler::Scheduler;
use super::settings::Ties;
use super::unschedulable_reasons::{Rejection, Unfit};
use crate::place::NodeId;

/// The minimum number of nodes filtered in one batch.
const CHUNK: usize = 32;

/// The reasons why a pod fits on no node, and the nodes where preemption could help.
pub(super) struct Diagnosis {
    pub(super) unfit: Unfit,
    pub(super) refused_by: u32,
    /// The nodes on which the pod could fit after evictions.
    pub(super) potential: Vec<NodeId>,
}

impl Scheduler {
    /// Fills `feasible` with nodes on which the pod can run, stopping at the number given by `nodes_to_find`.
    pub(super) fn find(&mut self, pod: PodKey, class: ClassId) {
        self.feasible.clear();
        self.filters.prepare(&self.cluster, class);
        if let Some(node) = self.nominated_node(pod)
            && self.fits_beside_nominated(pod, class, node).is_ok()
        {
            self.feasible.push(node);
            return;
        }
        let count = self.cluster.nodes().len();
        let wanted = self.settings.nodes_to_find(count);
        let mut examined = 0;
        while self.feasible.len() < wanted && examined < count {
            let missing = wanted - self.feasible.len();
            examined += self.find_some(pod, class, examined, missing);
        }
        if count > 0 {
            self.next_start = (self.next_start + examined) % count;
        }
    }

    /// Filters the next batch, adding at most `missing` feasible nodes. Returns the number of nodes examined.
    fn find_some(&mut self, pod: PodKey, class: ClassId, examined: usize, missing: usize) -> usize {
        let order = self.cluster.nodes();
        let size = missing.max(CHUNK).min(order.len() - examined);
        let from = (self.next_start + examined) % order.len();
        let first = size.min(order.len() - from);
        let mut chunk = std::mem::take(&mut self.chunk);
        chunk.clear();
        chunk.extend_from_slice(&order[from..from + first]);
        chunk.extend_from_slice(&order[..size - first]);
        self.filters.retain(&self.cluster, class, &mut chunk);
        if !self.nominations.is_empty() {
            chunk.retain(|&node| !self.is_nominated(node) || self.fits_beside_nominated(pod, class, node).is_ok());
            self.filters.prepare(&self.cluster, class);
        }
        let mut seen = size;
        if chunk.len() > missing {
            chunk.truncate(missing);
            let order = self.cluster.nodes();
            let last = chunk[missing - 1];
            let ends = |offset: &usize| order[(from + offset) % order.len()] == last;
            seen = (0..size).find(ends).expect("the last node is in the search order") + 1;
        }
        self.feasible.extend_from_slice(&chunk);
        self.chunk = chunk;
        seen
    }

    /// Whether any pod has this node as its nominated node, meaning that it is waiting for preempted pods there to
    /// terminate.
    fn is_nominated(&self, node: NodeId) -> bool {
        self.nominations.values().any(|&(_, nominated)| nominated == node)
    }

    /// Checks that a pod fits on a node both with and without the pods that preemption has nominated for that node.
    /// Only nominated pods of equal or higher priority count.
    pub(super) fn fits_beside_nominated(
        &mut self,
        pod: PodKey,
        class: ClassId,
        node: NodeId,
    ) -> Result<(), (usize, Rejection)> {
        let priority = self.cluster.class(class).priority;
        let competing = |(&other, &(other_class, at)): (&PodKey, &(ClassId, NodeId))| {
            let counts = other != pod && at == node && self.cluster.class(other_class).priority >= priority;
            counts.then_some((other, other_class))
        };
        let nominated: Vec<(PodKey, ClassId)> = self.nominations.iter().filter_map(competing).collect();
        if !nominated.is_empty() {
            for &(other, other_class) in &nominated {
                self.cluster.bind(other, other_class, node, Time::ZERO);
            }
            let fits = self.filters.fits(&self.cluster, class, node);
            for &(other, _) in &nominated {
                self.cluster.unbind(other, node);
            }
            fits?;
        }
        self.filters.fits(&self.cluster, class, node)
    }

    /// The best of the feasible nodes.
    pub(super) fn select(&mut self, class: ClassId) -> Option<NodeId> {
        if self.feasible.len() < 2 {
            return self.feasible.first().copied();
        }
        let totals = self.ranking.rank(&self.cluster, class, &self.feasible);
        let most = *totals.iter().max().expect("there are feasible nodes");
        let best = || self.feasible.iter().zip(totals).filter(|(_, total)| **total == most).map(|(node, _)| *node);
        match self.settings.ties {
            Ties::Name => best().min(),
            Ties::Random => {
                let equals = best().count();
                self.has_broken_tie |= equals > 1;
                let at = if equals > 1 { self.ties.below(equals) } else { 0 };
                best().nth(at)
            }
        }
    }

    /// Collects the reason why each node rejects the pod. Nodes that have become feasible since the attempt are
    /// skipped.
    pub(super) fn explain(&mut self, pod: PodKey, class: ClassId) -> Diagnosis {
        let order = self.cluster.nodes().to_vec();
        let unfit = Unfit::new(order.len(), self.cluster.resource_names.clone());
        let mut diagnosis = Diagnosis { unfit, refused_by: 0, potential: Vec::new() };
        self.filters.prepare(&self.cluster, class);
        for node in order {
            let mut fits = self.filters.check(&self.cluster, class, node);
            if fits.is_ok() {
                fits = self.fits_beside_nominated(pod, class, node);
                self.filters.prepare(&self.cluster, class);
            }
            let Err((filter, rejection)) = fits else { continue };
            match filter {
                VOLUME_FILTER => diagnosis.unfit.count_volume_conflict(),
                _ => diagnosis.unfit.count(rejection.reason),
            }
            diagnosis.refused_by |= bit(filter);
            if !rejection.unresolvable {
                diagnosis.potential.push(node);
            }
        }
        diagnosis
    }
}
