//! Runs the scheduler: places pending pods on nodes, and adds and removes the nodes of pools.

use std::sync::Arc;

use gameday_algorithms::ids::{PodId, PoolId, ReplicaSetId};
use gameday_algorithms::place::{NodeId, Place};
use gameday_algorithms::schedule::defaults::HOSTNAME_KEY;
use gameday_algorithms::schedule::{
    Attempt, ClassId, ClassSpec, NodeSpec, PodKey, Scheduler, SchedulerSettings, Selector, Unfit,
};
use gameday_algorithms::self_healing::Cause;
use gameday_algorithms::support::slots::SlotId;
use sim_core::rng::hash_name;
use sim_core::sim::Cx;
use sim_core::{Rng, Time};

use super::{Cluster, Command, Node, Provision};
use crate::world::{Event, Fact, World};

/// What all nodes of a pool have in common.
#[derive(Clone, Debug)]
pub struct Pool {
    /// The template for the pool's nodes, without name and location.
    pub node: NodeSpec,
    /// The prefix of the node names.
    pub name: String,
    /// The locations over which nodes are spread in round-robin order, each with its topology labels.
    pub places: Vec<(Place, Vec<(String, String)>)>,
    /// How the pool's nodes are provisioned.
    pub provision: Provision,
    /// The number of nodes created so far.
    pub(crate) made: u32,
    /// The current number of nodes. `resized` is when that number last changed. `on_demand` is the node-hours that
    /// unreserved nodes had accumulated by then.
    pub(super) size: u32,
    pub(super) resized: Time,
    pub(super) on_demand: f64,
    /// The index in `places` for the next node.
    turn: usize,
    /// The names of the first nodes.
    names: Vec<Arc<str>>,
}

impl Pool {
    /// Creates an empty pool whose nodes are spread over `places` in round-robin order.
    pub fn new(name: &str, node: NodeSpec, places: Vec<(Place, Vec<(String, String)>)>, provision: Provision) -> Pool {
        assert!(!places.is_empty(), "a node pool needs a location");
        let name = name.to_owned();
        let resized = Time::ZERO;
        Pool { node, name, places, provision, made: 0, size: 0, resized, on_demand: 0.0, turn: 0, names: Vec::new() }
    }

    /// Names the pool's first nodes.
    #[must_use]
    pub fn with_names(self, names: &[String]) -> Pool {
        Pool { names: names.iter().map(|name| name.as_str().into()).collect(), ..self }
    }
}

impl World {
    /// Enables the scheduler, which places pods on the nodes of pools. `ties` is the random stream that chooses between
    /// equally good nodes.
    ///
    /// To be called before pools and replica sets are added.
    pub fn with_scheduler(mut self, settings: &SchedulerSettings, ties: Rng) -> World {
        self.cluster.scheduler = Some(Scheduler::new(settings, ties));
        self
    }

    /// Adds a pool with `count` nodes. Panics without a scheduler.
    pub fn add_pool(&mut self, pool: Pool, count: u32) -> PoolId {
        let id = self.cluster.pools.push(pool);
        let others = self.cluster.hours.len() - 1;
        self.cluster.hours.insert(others, 0.0);
        (0..count).for_each(|_| _ = self.cluster.add_node(Time::ZERO, id, None));
        id
    }

    /// Registers the pods of a replica set with the scheduler. Their labels must be unique to that set.
    pub fn set_class(&mut self, id: ReplicaSetId, class: ClassSpec) {
        let scheduler = self.cluster.scheduler.as_mut().expect("pod classes need a scheduler");
        let replica_set = &mut self.cluster.replica_sets[id];
        if replica_set.template.budget.is_some() {
            let labels = class.labels.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            let selector = Selector::labels(labels);
            replica_set.budget = Some(scheduler.cluster_mut().add_budget(&class.namespace, selector));
        }
        replica_set.owner = class.owner;
        replica_set.tolerations = class.tolerations.iter().map(|own| (own.clone(), None)).collect();
        replica_set.class = Some(scheduler.add_class(class));
    }

    /// Schedules the pods that exist when the run begins. They skip startup and are marked as running at once.
    pub(crate) fn place_first_pods(
        &mut self,
        cx: &mut Cx<'_, World>,
        stopped: &dyn Fn() -> bool,
        is_starting: &dyn Fn(PodId) -> bool,
    ) {
        while let Some(attempt) = self.cluster.scheduler.as_mut().and_then(|scheduler| scheduler.next(cx.now)) {
            match attempt {
                Attempt::Bind { pod, node, .. } => {
                    let pod = SlotId::from_word(pod.0);
                    self.cluster.pods[pod].assigned = Some(node);
                    self.settle_on(cx, pod, node);
                    if is_starting(pod) {
                        self.cluster.launch(cx, pod);
                    } else {
                        self.cluster.mount_volume(pod);
                        self.begin_running(cx, pod);
                    }
                }
                Attempt::Preempt { .. } => {}
                Attempt::Unschedulable { pod, .. } => self.cluster.emit_unschedulable(cx, pod),
            }
            if stopped() {
                return;
            }
        }
        self.schedule(cx);
    }

    /// Runs the scheduler on the pending pods that are due for an attempt.
    pub(crate) fn schedule(&mut self, cx: &mut Cx<'_, World>) {
        self.cluster.idle.wake_autoscaler();
        let Some(scheduler) = &mut self.cluster.scheduler else { return };
        if !scheduler.has_active() && scheduler.wake_at().is_none_or(|at| at > cx.now) {
            return self.cluster.wake_scheduler(cx);
        }
        self.cluster.set_budgets();
        while let Some(attempt) = self.cluster.scheduler.as_mut().and_then(|scheduler| scheduler.next(cx.now)) {
            match attempt {
                Attempt::Bind { pod, node, .. } => {
                    let pod = SlotId::from_word(pod.0);
                    self.cluster.pods[pod].assigned = Some(node);
                    self.command(cx, Command::Bind { pod, node });
                }
                Attempt::Preempt { pod, victims, .. } => {
                    let pod: PodId = SlotId::from_word(pod.0);
                    let by = self.cluster.pods[pod].replica_set;
                    for victim in victims {
                        let victim: PodId = SlotId::from_word(victim.0);
                        self.requests.note_preemption(cx.now, self.cluster.pods[victim].replica_set, by);
                        self.mark_for_deletion(cx, victim, Some(Cause::Preempted));
                    }
                }
                Attempt::Unschedulable { pod, .. } => self.cluster.emit_unschedulable(cx, pod),
            }
        }
        self.cluster.wake_scheduler(cx);
    }

    /// Lists the unschedulable pods as (replica set, pod count, kube-scheduler's reasons). If volumes pin the pods of a
    /// replica set to different locations, each location gets its own entry.
    pub fn unplaced(&mut self) -> Vec<(ReplicaSetId, u32, Unfit)> {
        let Cluster { scheduler, replica_sets, .. } = &mut self.cluster;
        let Some(scheduler) = scheduler else { return Vec::new() };
        let misfits = scheduler.unschedulable_reasons();
        let find_set = |class: ClassId| replica_sets.entries().find(|(_, set)| set.class == Some(class));
        let set_of =
            |class: ClassId| find_set(scheduler.cluster().unpinned(class)).expect("each class has a replica set").0;
        misfits.into_iter().map(|(class, pods, unfit)| (set_of(class), pods, unfit)).collect()
    }

    /// Handles the scheduler's timer.
    pub(crate) fn schedule_again(&mut self, cx: &mut Cx<'_, World>) {
        self.cluster.wake = None;
        self.schedule(cx);
    }

    /// Binds a pod to a node, if both still exist.
    pub(crate) fn bind(&mut self, cx: &mut Cx<'_, World>, pod: PodId, node: NodeId) -> bool {
        let waits =
            self.cluster.pods.get(pod).is_some_and(|record| record.replica.is_none() && record.deleting.is_none());
        if !waits {
            return false;
        }
        if self.cluster.node(node).removed {
            self.cluster.pods[pod].assigned = None;
            self.cluster.await_node(cx.now, pod);
            self.queue_sync(self.cluster.pods[pod].replica_set);
            self.schedule(cx);
            return false;
        }
        self.settle_on(cx, pod, node);
        if self.cluster.node(node).alive {
            self.cluster.launch(cx, pod);
        } else {
            // End the pod's containers, because its node is down. The pod was bound there because the control plane has
            // not yet detected the failure.
            self.end_containers(cx, pod, None);
        }
        self.evict_intolerant_pods(cx, node);
        true
    }

    /// Places a pod on `node`. For a StatefulSet pod whose ordinal has no volume yet, also provisions the volume there.
    pub(super) fn settle_on(&mut self, cx: &mut Cx<'_, World>, pod: PodId, node: NodeId) {
        self.occupy(cx, pod, node);
        self.cluster.bind_volume(pod, node);
        self.queue_sync(self.cluster.pods[pod].replica_set);
    }
}

impl Cluster {
    /// Adds a node to a pool. `place` is an index into the pool's locations; without it, the next available zone in
    /// round-robin order is used.
    pub(crate) fn add_node(&mut self, now: Time, id: PoolId, place: Option<usize>) -> NodeId {
        self.wake_node_controller();
        let pool = &mut self.pools[id];
        pool.resize(now, pool.size + 1);
        let lost = &self.lost_zones;
        let turns = (0..pool.places.len()).map(|ahead| (pool.turn + ahead) % pool.places.len());
        let turn = turns.clone().find(|&turn| !lost.contains(&pool.places[turn].0.zone)).unwrap_or(pool.turn);
        if place.is_none() {
            pool.turn = (turn + 1) % pool.places.len();
        }
        let (place, labels) = &pool.places[place.unwrap_or(turn)];
        let given = pool.names.get(pool.made as usize).cloned();
        let name = given.as_deref().map_or_else(|| format!("{}-{}", pool.name, pool.made), str::to_owned);
        let mut spec = pool.node.named(&name);
        spec.labels.extend(labels.iter().cloned());
        pool.made += 1;
        let mut node = Node::new(now, Place { node: self.nodes.next_id(), ..*place });
        (node.pool, node.identity, node.allocatable) = (Some(id), hash_name(&name), spec.allocatable);
        node.name = given;
        let scheduler = self.scheduler.as_mut().expect("a world with pools has a scheduler");
        let node_id = scheduler.add_node(now, &spec);
        assert_eq!(self.nodes.push(node), node_id, "scheduler and cluster must agree on node ids");
        node_id
    }

    fn class_of(&self, pod: PodId) -> Option<ClassId> {
        self.replica_sets[self.pods[pod].replica_set].class
    }

    /// Queues a new pod for scheduling. Returns false if there is no scheduler.
    pub(crate) fn await_node(&mut self, now: Time, pod: PodId) -> bool {
        let Some(class) = self.class_of(pod) else { return false };
        let class = self.class_with_volume(pod, class);
        let Some(scheduler) = &mut self.scheduler else { return false };
        let home = self.pods[pod].home;
        let class = home.map_or(class, |node| scheduler.cluster_mut().pinned(class, HOSTNAME_KEY, node));
        scheduler.push(now, PodKey(pod.word()), class);
        true
    }

    fn emit_unschedulable(&self, cx: &mut Cx<'_, World>, pod: PodKey) {
        let replica_set = self.pods[SlotId::from_word(pod.0)].replica_set;
        cx.emit(Fact::Unschedulable { replica_set });
    }

    /// Sets the timer for the scheduler's next wake-up.
    fn wake_scheduler(&mut self, cx: &mut Cx<'_, World>) {
        let wake_at = self.scheduler.as_ref().and_then(Scheduler::wake_at);
        if self.wake.map(|(at, _)| at) == wake_at {
            return;
        }
        if let Some((_, timer)) = self.wake.take() {
            cx.cancel(timer);
        }
        self.wake = wake_at.map(|at| (at, cx.at(at.max(cx.now), Event::Schedule)));
    }

    /// Removes a pod from the scheduler, and frees its resources.
    pub(crate) fn unschedule(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let assigned = self.pods[pod].assigned;
        let Some(scheduler) = &mut self.scheduler else { return };
        match assigned {
            Some(node) => _ = scheduler.release(cx.now, PodKey(pod.word()), node),
            None => _ = scheduler.remove_pending(PodKey(pod.word())),
        }
    }

    /// Passes to the scheduler the number of disruptions that each budget allows, for preemption and scale-down.
    pub(super) fn set_budgets(&mut self) {
        for id in self.replica_sets.ids() {
            let Some(budget) = self.replica_sets[id].budget else { continue };
            let allowed = self.budget(id).map_or(0, |status| status.allowed);
            if let Some(scheduler) = &mut self.scheduler {
                scheduler.cluster_mut().set_allowed(budget, allowed);
            }
        }
    }
}
