//! Computes the weighted sum of all score plugins for each node.
//!
//! Scores that depend only on a node's own pods are cached for each pod class and node, until that node's pods change.
//! The cache is effective because hundreds of nodes are scored for each pod, but few of them change from one pod to the
//! next.

use super::cluster::Cluster;
use super::plugin::Score;
use super::pod_class::ClassId;
use super::settings::WeightedScore;
use crate::place::NodeId;

/// A cached sum of the scores that depend only on a node's own pods. `changes` is the number of pod additions and
/// removals that the node had seen when the sum was computed. The entry is stale if that number has changed.
#[derive(Clone, Copy)]
struct CachedScore {
    changes: u32,
    sum: i32,
}

/// The scheduler's weighted score plugins, with a cache of their scores.
#[derive(Clone, Default)]
pub(super) struct Ranking {
    plugins: Vec<(Box<dyn Score>, i64)>,
    /// The cached scores, indexed by class and then by node.
    cache: Vec<Vec<Option<CachedScore>>>,
    totals: Vec<i64>,
    scores: Vec<i64>,
    stale: Vec<NodeId>,
    sums: Vec<i64>,
}

impl Ranking {
    pub(super) fn new(plugins: &[WeightedScore]) -> Ranking {
        let plugins = plugins.iter().map(|score| (score.plugin.build(), score.weight)).collect();
        Ranking { plugins, ..Ranking::default() }
    }

    /// The weighted sum of all scores for each of `nodes`.
    pub(super) fn rank(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId]) -> &[i64] {
        self.refresh(cluster, class, nodes);
        let cache = &self.cache[class.index()];
        self.totals.clear();
        self.totals.extend(nodes.iter().map(|node| cache[node.0 as usize].map_or(0, |local| i64::from(local.sum))));
        let others = self.plugins.iter_mut().filter(|(plugin, _)| !plugin.is_local());
        add(others, cluster, class, nodes, &mut self.scores, &mut self.totals);
        &self.totals
    }

    /// Recomputes the node-local scores of the nodes that have changed.
    fn refresh(&mut self, cluster: &Cluster, class: ClassId, nodes: &[NodeId]) {
        if class.index() >= self.cache.len() {
            self.cache.resize_with(class.index() + 1, Vec::new);
        }
        let cache = &mut self.cache[class.index()];
        let changes = &cluster.nodes.changes;
        cache.resize(changes.len(), None);
        let is_stale = |node: &&NodeId| {
            let index = node.0 as usize;
            cache[index].is_none_or(|known| known.changes != changes[index])
        };
        self.stale.clear();
        self.stale.extend(nodes.iter().filter(is_stale));
        self.sums.clear();
        self.sums.resize(self.stale.len(), 0);
        let local = self.plugins.iter_mut().filter(|(plugin, _)| plugin.is_local());
        add(local, cluster, class, &self.stale, &mut self.scores, &mut self.sums);
        for (node, &sum) in self.stale.iter().zip(&self.sums) {
            let index = node.0 as usize;
            let sum = i32::try_from(sum).expect("scores and weights are small");
            cache[index] = Some(CachedScore { changes: changes[index], sum });
        }
    }
}

fn add<'a>(
    plugins: impl Iterator<Item = &'a mut (Box<dyn Score>, i64)>,
    cluster: &Cluster,
    class: ClassId,
    nodes: &[NodeId],
    scores: &mut Vec<i64>,
    totals: &mut [i64],
) {
    for (plugin, weight) in plugins {
        scores.clear();
        if plugin.score(cluster, class, nodes, scores) {
            let is_valid = scores.len() == nodes.len() && scores.iter().all(|score| (0..=100).contains(score));
            assert!(is_valid, "a score plug-in must give each node one score from 0 to 100, found {scores:?}");
            for (total, score) in totals.iter_mut().zip(&*scores) {
                *total += *weight * score;
            }
        }
    }
}
