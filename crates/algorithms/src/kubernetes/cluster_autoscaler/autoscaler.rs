//! The main loop of the cluster autoscaler: adds nodes for pending pods, or else removes unneeded nodes.
//!
//! Source: `core/static_autoscaler.go`, `core/scaleup/orchestrator`. Each scan scales up at most one pool, and a scan
//! that adds nodes removes none.
//!
//! Not modelled: balancing similar node groups, provisioning for future pods, and cluster-wide CPU and memory limits.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;
use sim_core::{Bytes, Cores, Draw, Rng, SimDuration, Time};

use super::expander::{Expander, Offer};
use super::node_estimator::{Estimate, PodGroup, estimate};
use super::node_removal::Removal;
use super::pending_pods::Groups;
use super::scale_down_eligibility::{eligible, is_being_deleted};
use super::settings::ClusterAutoscalerSettings;
use super::state_and_actions::{Action, NodeView, PlaceLabels, Pool, PoolId, View, Zones};
use super::unneeded_nodes::{PoolSize, Unneeded};
use crate::kubernetes::pod::Resources;
use crate::kubernetes::schedule::{ClassId, Cluster, FilterChain, FilterPlugin, PodKey};
use crate::place::NodeId;

/// The maximum number of nodes that one scale-up adds.
const MAX_NODES_PER_SCALE_UP: u32 = 1_000;
/// The initial backoff of a pool after a failed scale-up (`utils/backoff`).
const INITIAL_POOL_BACKOFF: SimDuration = SimDuration::from_secs(300);
/// The maximum backoff of a pool.
const MAX_POOL_BACKOFF: SimDuration = SimDuration::from_secs(1_800);
/// The time without a failure after which a pool's backoff resets.
const POOL_BACKOFF_RESET: SimDuration = SimDuration::from_secs(10_800);
/// The time before a node whose pods fit nowhere else is considered for removal again.
pub const UNREMOVABLE_RECHECK_TIME: SimDuration = SimDuration::from_secs(300);

/// The backoff of a pool after a failed scale-up.
#[derive(Clone, Copy, Debug)]
struct Backoff {
    wait: SimDuration,
    until: Time,
    failed_at: Time,
}

/// Adds nodes for pending pods, and removes unneeded nodes.
#[derive(Clone)]
pub struct ClusterAutoscaler {
    settings: ClusterAutoscalerSettings,
    pools: Vec<Pool>,
    expander: Expander,
    filters: FilterChain,
    ties: Rng,
    unneeded: Unneeded,
    /// The nodes that could not be removed, each with the time of its next check.
    unremovable: BTreeMap<NodeId, Time>,
    backoffs: BTreeMap<PoolId, Backoff>,
    added_at: Option<Time>,
    removed_at: Option<Time>,
    failed_at: Option<Time>,
}

impl ClusterAutoscaler {
    /// Creates an autoscaler for these node pools. `filters` are the scheduler's filter plugins, and `ties` breaks ties
    /// between equally good pools. The settings must have been validated.
    pub fn new(
        settings: &ClusterAutoscalerSettings,
        pools: Vec<Pool>,
        filters: &[FilterPlugin],
        ties: Rng,
    ) -> ClusterAutoscaler {
        ClusterAutoscaler {
            settings: settings.clone(),
            pools,
            expander: settings.expander.clone(),
            filters: FilterChain::new(filters),
            ties,
            unneeded: Unneeded::default(),
            unremovable: BTreeMap::new(),
            backoffs: BTreeMap::new(),
            added_at: None,
            removed_at: None,
            failed_at: None,
        }
    }

    /// Returns the unneeded nodes, each with the time since which it has been unneeded.
    pub fn unneeded(&self) -> &Unneeded {
        &self.unneeded
    }

    /// Records a failed scale-up. The pool backs off, and scale-down pauses for `scale_down_delay_after_failure`.
    pub fn failed(&mut self, now: Time, pool: PoolId) {
        self.failed_at = Some(now);
        let before = self.backoffs.get(&pool).filter(|before| now <= before.failed_at + POOL_BACKOFF_RESET);
        let wait = match before {
            None => INITIAL_POOL_BACKOFF,
            Some(before) if now < before.until => before.wait,
            Some(before) => before.wait.scale(2.0).min(MAX_POOL_BACKOFF),
        };
        self.backoffs.insert(pool, Backoff { wait, until: now + wait, failed_at: now });
    }

    /// Runs one scan of the cluster. Call this every `scan_interval`.
    pub fn step(&mut self, now: Time, view: &View<'_>) -> Vec<Action> {
        self.step_in_zones(now, view, &Zones::default()).0
    }

    /// Runs one scan and returns the actions. If the scan adds nodes for pods with volumes, the second result is the
    /// zone of those nodes, as an index into `zones.open`.
    pub fn step_in_zones(&mut self, now: Time, view: &View<'_>, zones: &Zones<'_>) -> (Vec<Action>, Option<usize>) {
        let mut actions = self.give_up(now, view);
        if !self.is_healthy(now, view) {
            self.unneeded.update(now, []);
            return (actions, None);
        }
        if let Some((add, zone)) = self.scale_up(now, view, zones) {
            self.added_at = Some(now);
            actions.push(add);
            return (actions, zone);
        }
        if self.settings.scale_down {
            self.find_unneeded(now, view);
            actions.extend(self.scale_down(now, view));
        }
        (actions, None)
    }

    /// The earliest time from `now` at which a scan of an unchanged and healthy cluster can have another result.
    pub fn next_timer(&self, now: Time) -> Time {
        let settings = &self.settings;
        let mut timers = vec![
            (self.added_at, settings.scale_down_delay_after_add),
            (self.removed_at, settings.scale_down_delay_after_delete),
            (self.failed_at, settings.scale_down_delay_after_failure),
        ];
        timers.extend(self.unneeded.nodes().map(|node| (self.unneeded.since(node), settings.scale_down_unneeded_time)));

        let ends = timers.into_iter().filter_map(|(start, delay)| Some(start? + delay));
        ends.chain(self.unremovable.values().copied()).filter(|time| *time >= now).min().unwrap_or(Time::MAX)
    }

    /// Gives up on the nodes that have exceeded `max_node_provision_time`, and backs off their pools.
    fn give_up(&mut self, now: Time, view: &View<'_>) -> Vec<Action> {
        let mut late: BTreeMap<PoolId, u32> = BTreeMap::new();
        for starting in view.starting.iter().filter(|starting| self.is_late(now, starting.since)) {
            *late.entry(starting.pool).or_default() += 1;
        }
        late.keys().for_each(|&pool| self.failed(now, pool));
        late.into_iter().map(|(pool, count)| Action::GiveUp { pool, count }).collect()
    }

    fn is_late(&self, now: Time, since: Time) -> bool {
        since + self.settings.max_node_provision_time < now
    }

    /// Whether enough nodes are ready for the autoscaler to trust its view of the cluster.
    fn is_healthy(&self, now: Time, view: &View<'_>) -> bool {
        let late = view.starting.iter().filter(|starting| self.is_late(now, starting.since)).count();
        let unready = view.nodes.iter().filter(|node| !node.ready).count() + late;
        let share = self.settings.max_total_unready.fraction() * (view.nodes.len() + late) as f64;
        unready <= self.settings.ok_total_unready_count as usize || unready as f64 <= share
    }

    fn scale_up(&mut self, now: Time, view: &View<'_>, zones: &Zones<'_>) -> Option<(Action, Option<usize>)> {
        let groups = Groups::find(&self.settings, &self.pools, &mut self.filters, now, view, zones)?;
        let anywhere = (0..self.pools.len() as u32).map(|index| (PoolId(index), None));
        let in_zones = zones.open.iter().enumerate().map(|(index, (pool, _))| (*pool, Some(index)));
        let mut offers = Vec::new();
        let mut places = Vec::new();
        for (pool, zone) in anywhere.chain(in_zones) {
            if let Some(offer) = self.offer(now, view, pool, zone.map(|index| zones.open[index].1), &groups) {
                offers.push(offer);
                places.push(zone);
            }
        }
        let best = self.expander.best(&offers);
        let index = if best.len() > 1 { best[self.ties.below(best.len())] } else { *best.first()? };
        Some((Action::Add { pool: offers[index].pool, count: offers[index].nodes }, places[index]))
    }

    /// Estimates how many nodes a scale-up of this pool would add, and how many pending pods it would schedule. If
    /// `zone` is given, only pods with volumes are considered. Otherwise only pods without volumes are.
    fn offer(
        &mut self,
        now: Time,
        view: &View<'_>,
        id: PoolId,
        zone: Option<PlaceLabels<'_>>,
        groups: &Groups,
    ) -> Option<Offer> {
        let pool = &self.pools[id.index()];
        let total = view.nodes.len() + view.starting.len();
        let room = match self.settings.max_nodes_total {
            0 => u32::MAX,
            max => max.saturating_sub(total as u32),
        };
        let max = pool.max.saturating_sub(view.size(id)).min(room).min(MAX_NODES_PER_SCALE_UP);
        if max == 0 || self.backoffs.get(&id).is_some_and(|backoff| now < backoff.until) {
            return None;
        }
        let template = pool.template_in(zone.unwrap_or(&[]));
        let mut helped: Vec<PodGroup> = groups.fitting(&template, &mut self.filters);
        helped.retain(|group| view.cluster.is_pinned(group.class) == zone.is_some());
        let Estimate { nodes, pods } = estimate(groups.cluster(), &mut self.filters, &template, &helped, Some(max));
        (nodes > 0).then(|| Offer {
            pool: id,
            nodes,
            pods: pods.len() as u32,
            requested: sum(groups.cluster(), &pods),
            offered: pool.template.allocatable,
            price: pool.price,
        })
    }

    /// Finds a set of nodes that can all be removed together.
    fn find_unneeded(&mut self, now: Time, view: &View<'_>) {
        self.unremovable.retain(|_, until| now < *until);
        let candidates: Vec<&NodeView> = view
            .nodes
            .iter()
            .filter(|node| !self.unremovable.contains_key(&node.node))
            .filter(|node| eligible(&self.settings, view.cluster, node, now).is_ok())
            .collect();
        let drains =
            |node: NodeId| Removal::pods_to_move(view.cluster, node, now).is_none_or(|moving| !moving.is_empty());
        let mut candidates: Vec<(bool, bool, NodeId)> = candidates
            .into_iter()
            .map(|view| (drains(view.node), self.unneeded.since(view.node).is_none(), view.node))
            .collect();
        // Try empty nodes first, and then nodes that were already unneeded, so that their timers do not restart.
        candidates.order_by(Ord::cmp);
        let mut removal = Removal::new(view.cluster, &mut self.filters, now);
        let mut unneeded = Vec::new();
        for (drains, _, node) in candidates {
            if removal.take(node) {
                unneeded.push((node, drains));
            } else {
                self.unremovable.insert(node, now + UNREMOVABLE_RECHECK_TIME);
            }
        }
        self.unneeded.update(now, unneeded);
    }

    /// Removes the nodes that have been unneeded for long enough, a few at a time.
    fn scale_down(&mut self, now: Time, view: &View<'_>) -> Vec<Action> {
        if self.is_cooling_down(now) {
            return Vec::new();
        }
        let mut sizes = self.sizes(now, view);
        let removable = self.unneeded.removable_at(now, &self.settings, view.nodes, &mut sizes);
        let deleting: BTreeSet<NodeId> =
            view.nodes.iter().filter(|node| is_being_deleted(node, now)).map(|node| node.node).collect();
        let has_pods =
            |node: &&NodeId| Removal::pods_to_move(view.cluster, **node, now).is_none_or(|moving| !moving.is_empty());
        let draining = deleting.iter().filter(has_pods).count();
        let mut room = (self.settings.max_scale_down_parallelism as usize).saturating_sub(deleting.len());
        let mut chosen: Vec<NodeId> = removable.empty.into_iter().take(room).collect();
        room -= chosen.len();
        let drains = (self.settings.max_drain_parallelism as usize).saturating_sub(draining).min(room);
        chosen.extend(removable.drain.into_iter().take(drains));
        if !chosen.is_empty() {
            self.removed_at = Some(now);
        }
        chosen.into_iter().map(|node| Action::Remove { node }).collect()
    }

    fn sizes(&self, now: Time, view: &View<'_>) -> BTreeMap<PoolId, PoolSize> {
        let size = |(index, pool): (usize, &Pool)| {
            let id = PoolId(index as u32);
            let deletions = view.nodes.iter().filter(|node| node.pool == id && is_being_deleted(node, now)).count();
            (id, PoolSize { size: view.size(id), deletions: deletions as u32, min: pool.min })
        };
        self.pools.iter().enumerate().map(size).collect()
    }

    fn is_cooling_down(&self, now: Time) -> bool {
        let settings = &self.settings;
        let within = |at: Option<Time>, delay: SimDuration| at.is_some_and(|at| now < at + delay);
        within(self.added_at, settings.scale_down_delay_after_add)
            || within(self.removed_at, settings.scale_down_delay_after_delete)
            || within(self.failed_at, settings.scale_down_delay_after_failure)
    }
}

/// Returns the total resource requests of these pods.
fn sum(cluster: &Cluster, pods: &[(PodKey, ClassId)]) -> Resources {
    let requests = |amount: fn(Resources) -> u64| pods.iter().map(|&(_, class)| amount(cluster.requests(class))).sum();
    Resources {
        cpu: Cores::milli(requests(|resources| resources.cpu.as_milli())),
        memory: Bytes::new(requests(|resources| resources.memory.count())),
    }
}
