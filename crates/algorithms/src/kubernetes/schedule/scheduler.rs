//! The scheduling loop: takes pending pods one at a time, filters and scores the nodes, and binds each pod.
//!
//! ```text
//! push ──> active ──next──> filter ──> score ──> Bind
//!             ^                └─ none fits ──> Preempt or Unschedulable ──> parked
//!             └──── backoff <───── a relevant cluster event <───────────────────┘
//! ```
//!
//! Source: `pkg/scheduler/schedule_one.go`. In a large cluster, the search resumes where the previous one ended and
//! stops once it has enough feasible nodes. Binding takes effect immediately and never fails.

use std::collections::BTreeMap;

use sim_core::{Rng, Time};

use super::cluster::Cluster;
use super::filter_chain::FilterChain;
use super::node::{NodeSpec, Placed};
use super::node_ranking::Ranking;
use super::plugin::FilterPlugin;
use super::pod_class::{ClassId, ClassSpec, PodKey};
use super::queue::{Queue, Unplaced};
use super::settings::SchedulerSettings;
use super::taints::Taint;
use super::unschedulable_reasons::Unfit;
use crate::place::NodeId;

/// The result of one scheduling attempt.
#[derive(Clone, Debug, PartialEq)]
pub enum Attempt {
    /// The pod is bound to the node, and the scheduler's state already includes it.
    Bind { pod: PodKey, class: ClassId, node: NodeId },
    /// The pod fits on the node once the caller has evicted the victims. Until then the pod stays pending, and
    /// lower-priority pods cannot take the resources reserved for it.
    Preempt { pod: PodKey, node: NodeId, victims: Vec<PodKey> },
    /// The pod fits on no node for the given reasons, and stays pending.
    Unschedulable { pod: PodKey, unfit: Unfit },
}

/// Places pods on nodes as kube-scheduler does.
#[derive(Clone)]
pub struct Scheduler {
    pub(super) settings: SchedulerSettings,
    pub(super) cluster: Cluster,
    pub(super) ties: Rng,
    pub(super) has_broken_tie: bool,
    pub(super) filters: FilterChain,
    pub(super) ranking: Ranking,
    queue: Queue,
    /// The class and nominated node of each pod that is waiting for its preemption victims to terminate.
    pub(super) nominations: BTreeMap<PodKey, (ClassId, NodeId)>,
    pub(super) next_start: usize,
    pub(super) feasible: Vec<NodeId>,
    pub(super) chunk: Vec<NodeId>,
}

impl Scheduler {
    /// Creates a scheduler with an empty cluster. `ties` breaks ties between equally good nodes. The settings must have
    /// been validated.
    pub fn new(settings: &SchedulerSettings, ties: Rng) -> Scheduler {
        let settings = settings.clone();
        Scheduler {
            cluster: Cluster::new(settings.default_spread.clone()),
            filters: FilterChain::new(&settings.filters),
            ranking: Ranking::new(&settings.scores),
            queue: Queue::new(settings.pod_initial_backoff, settings.pod_max_backoff, settings.unschedulable_flush),
            nominations: BTreeMap::new(),
            next_start: 0,
            feasible: Vec::new(),
            chunk: Vec::new(),
            ties,
            has_broken_tie: false,
            settings,
        }
    }

    /// Returns the scheduler's configured filter plugins.
    pub fn filters(&self) -> &[FilterPlugin] {
        &self.settings.filters
    }

    /// Returns the scheduler's view of the cluster. Clone it to simulate changes.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Whether it has chosen among equally good nodes at random.
    pub fn has_broken_tie(&self) -> bool {
        self.has_broken_tie
    }

    /// Registers a class of pods.
    pub fn add_class(&mut self, class: ClassSpec) -> ClassId {
        self.cluster.add_class(class)
    }

    /// Returns the cluster, for registering budgets and images. Add and remove nodes and pods through the scheduler
    /// instead, so that pending pods are retried.
    pub fn cluster_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }

    /// Adds a node. IDs count up from 0 and are never reused.
    pub fn add_node(&mut self, now: Time, node: &NodeSpec) -> NodeId {
        let id = self.cluster.add_node(node);
        self.node_changed(now, id);
        id
    }

    /// Removes a node and its pods, and returns those pods.
    pub fn remove_node(&mut self, now: Time, node: NodeId) -> Vec<Placed> {
        let pods = self.cluster.remove_node(node);
        self.nominations.retain(|_, (_, nominated)| *nominated != node);
        self.wake_where(now, |scheduler, class, refused_by| {
            // Retry pods blocked by a topology spread constraint: removing the node may have removed the emptiest
            // domain, which reduces the skew.
            let non_local = scheduler.filters.any_non_local(refused_by);
            non_local && !scheduler.cluster.classes[class.index()].hard_spread.is_empty()
                || pods.iter().any(|placed| scheduler.cluster.is_affected_by(class, placed.class))
        });
        pods
    }

    /// Cordons or uncordons a node.
    pub fn set_cordoned(&mut self, now: Time, node: NodeId, cordoned: bool) {
        self.cluster.set_cordoned(node, cordoned);
        self.node_changed(now, node);
    }

    /// Sets whether a node is ready. An unready node has the taint `node.kubernetes.io/not-ready`.
    pub fn set_ready(&mut self, now: Time, node: NodeId, ready: bool) {
        self.cluster.set_ready(node, ready);
        self.node_changed(now, node);
    }

    /// Replaces the taints of a node.
    pub fn set_taints(&mut self, now: Time, node: NodeId, taints: Vec<Taint>) {
        self.cluster.set_taints(node, taints);
        self.node_changed(now, node);
    }

    /// Queues a pod for scheduling. Panics if it is already pending.
    pub fn push(&mut self, now: Time, pod: PodKey, class: ClassId) {
        self.queue.push(pod, class, self.cluster.class(class).priority, now);
    }

    /// Removes a pod from the queue, and returns whether it was pending.
    pub fn remove_pending(&mut self, pod: PodKey) -> bool {
        self.nominations.remove(&pod);
        self.queue.done(pod)
    }

    /// Removes a pod from its node and requeues the pods that may now fit. Returns whether it was on the node.
    pub fn release(&mut self, now: Time, pod: PodKey, node: NodeId) -> bool {
        if !self.cluster.has_node(node) {
            return false;
        }
        let Some(placed) = self.cluster.unbind(pod, node) else { return false };
        self.pod_left(now, placed.class, node);
        true
    }

    /// Marks a pod as terminating: it keeps its resources, but no longer counts for topology spread.
    pub fn set_terminating(&mut self, now: Time, pod: PodKey, node: NodeId) {
        if self.cluster.has_node(node) && self.cluster.set_terminating(pod, node, now) {
            self.wake_where(now, |scheduler, class, refused_by| {
                scheduler.filters.any_non_local(refused_by)
                    && !scheduler.cluster.classes[class.index()].hard_spread.is_empty()
            });
        }
    }

    /// How many pods wait for a node.
    pub fn pending(&self) -> usize {
        self.queue.len()
    }

    /// Returns the unschedulable pods in key order, for the cluster autoscaler. Pods with a nominated node are
    /// excluded.
    pub fn unplaced(&self) -> impl Iterator<Item = Unplaced> + '_ {
        self.queue.tried().filter(|unplaced| !self.nominations.contains_key(&unplaced.pod))
    }

    /// Returns each class that has unschedulable pods, as (class, number of those pods, why the nodes currently reject
    /// them).
    pub fn unschedulable_reasons(&mut self) -> Vec<(ClassId, u32, Unfit)> {
        let mut classes: Vec<(ClassId, PodKey, u32)> = Vec::new();
        for Unplaced { pod, class, .. } in self.unplaced() {
            match classes.iter_mut().find(|(other, ..)| *other == class) {
                Some((.., pods)) => *pods += 1,
                None => classes.push((class, pod, 1)),
            }
        }
        classes.into_iter().map(|(class, pod, pods)| (class, pods, self.explain(pod, class).unfit)).collect()
    }

    /// Whether a pod is waiting for a node, regardless of whether scheduling has been attempted yet.
    pub fn is_pending(&self, pod: PodKey) -> bool {
        self.queue.contains(pod)
    }

    /// Whether [`next`](Scheduler::next) would try a pod now.
    pub fn has_active(&self) -> bool {
        self.queue.has_active()
    }

    /// Returns the next time at which a pod is retried without a cluster event, because its backoff or the flush
    /// interval expires.
    pub fn wake_at(&self) -> Option<Time> {
        self.queue.wake_at()
    }

    /// Tries to schedule the next pending pod. Returns `None` if no pod is due for an attempt.
    pub fn next(&mut self, now: Time) -> Option<Attempt> {
        self.queue.wake(now);
        let (pod, class) = self.queue.pop()?;
        self.find(pod, class);
        if let Some(node) = self.select(class) {
            return Some(self.bind(now, pod, class, node));
        }
        let diagnosis = self.explain(pod, class);
        self.queue.park(pod, now, diagnosis.refused_by);
        let Some(candidate) = self.preempt(pod, class, &diagnosis.potential) else {
            self.nominations.remove(&pod);
            return Some(Attempt::Unschedulable { pod, unfit: diagnosis.unfit });
        };
        self.nominate(now, pod, class, candidate.node);
        let victims = candidate.victims.iter().map(|victim| victim.pod).collect();
        Some(Attempt::Preempt { pod, node: candidate.node, victims })
    }

    fn bind(&mut self, now: Time, pod: PodKey, class: ClassId, node: NodeId) -> Attempt {
        self.queue.done(pod);
        self.nominations.remove(&pod);
        self.cluster.bind(pod, class, node, now);
        self.wake_where(now, |scheduler, parked, _| scheduler.cluster.is_affected_by(parked, class));
        Attempt::Bind { pod, class, node }
    }

    /// Nominates a node for a pod. Lower-priority pods lose their nominations for that node and are requeued.
    fn nominate(&mut self, now: Time, pod: PodKey, class: ClassId, node: NodeId) {
        let priority = self.cluster.class(class).priority;
        let is_displaced =
            |&(other, at): &(ClassId, NodeId)| at == node && self.cluster.class(other).priority < priority;
        let displaced: Vec<PodKey> =
            self.nominations.iter().filter(|(_, nominated)| is_displaced(nominated)).map(|(&pod, _)| pod).collect();
        for other in displaced {
            self.nominations.remove(&other);
            self.queue.wake_pod(other, now);
        }
        self.nominations.insert(pod, (class, node));
    }

    pub(super) fn nominated_node(&self, pod: PodKey) -> Option<NodeId> {
        self.nominations.get(&pod).map(|&(_, node)| node)
    }

    /// Requeues the pods that may fit after a node is added or updated.
    fn node_changed(&mut self, now: Time, node: NodeId) {
        self.wake_where(now, |scheduler, class, refused_by| {
            scheduler.filters.any_non_local(refused_by)
                || scheduler.filters.fits(&scheduler.cluster, class, node).is_ok()
        });
    }

    fn pod_left(&mut self, now: Time, left: ClassId, node: NodeId) {
        self.wake_where(now, |scheduler, class, _| {
            scheduler.cluster.is_affected_by(class, left)
                || scheduler.filters.fits(&scheduler.cluster, class, node).is_ok()
        });
    }

    /// Requeues the unschedulable pods of the classes for which `helps` returns true.
    fn wake_where(&mut self, now: Time, helps: impl Fn(&mut Scheduler, ClassId, u32) -> bool) {
        let parked: Vec<(ClassId, u32)> = self.queue.parked().collect();
        for (class, refused_by) in parked {
            if helps(self, class, refused_by) {
                self.queue.wake_class(class, now);
            }
        }
    }
}
