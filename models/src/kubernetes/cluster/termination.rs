//! Pod termination (SIGTERM, grace period, SIGKILL), and the choice of pods to delete when a replica set scales down.

use sim_core::sim::Cx;
use sim_core::{Draw, Time};

use super::pod::Container;
use super::{Cluster, PodEvent};
use crate::component::ProcessEvent;
use crate::ids::{PodId, ReplicaSetId};
use crate::kubernetes::incident::{Action, Affected, Cause, Incident};
use crate::kubernetes::pod::delete_rank::{Deletable, DeleteRank};
use crate::kubernetes::pod::termination::OnTerm;
use crate::kubernetes::schedule::PodKey;
use crate::outcome::Outcome;
use crate::place::Reachability;
use crate::world::World;

impl World {
    /// A pod is to end: it leaves its balancer, and is given time to finish. False if it is ending.
    pub(crate) fn delete_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Option<Cause>) -> bool {
        let Some(record) = self.cluster.pods.get_mut(pod) else { return false };
        if record.deleting.is_some() {
            return false;
        }
        let (id, ready, counts, node) = (record.replica_set, record.ready, record.is_active(), record.node);
        record.deleting = Some(cx.now);
        let marked = std::mem::take(&mut record.marked);
        let affected = Affected::Pod(id, record.serial);
        let replica_set = &mut self.cluster.replica_sets[id];
        replica_set.marked -= u32::from(marked);
        replica_set.active -= u32::from(counts);
        replica_set.ready -= u32::from(ready);
        let service = replica_set.service;
        if let Some(cause) = cause {
            // What a dead node took with it has been missing since then.
            let dead = node.map(|node| &self.cluster.nodes[node]).filter(|node| !node.alive);
            let since = dead.map_or(cx.now, |node| node.changed);
            replica_set.replacing.push_back(Incident { affected, cause, action: Action::Replace, since });
        }
        if ready {
            self.ready_changed(cx, service, false);
        }
        self.cluster.recovered(cx, pod, false);
        self.touch(id);
        self.announce(cx, pod);
        if let (Some(scheduler), Some(node)) = (&mut self.cluster.scheduler, node) {
            scheduler.set_terminating(cx.now, PodKey(pod.word()), node);
        }
        let runs = self.cluster.pods[pod].container == Container::Running;
        let heard = node.is_none_or(|node| self.cluster.nodes[node].alive);
        if runs {
            self.stop_container(cx, pod);
        } else if heard && self.cluster.pods[pod].container != Container::Stopping {
            self.remove_pod(cx, pod);
        }
        self.reconcile(cx, id);
        true
    }

    /// A pod ends at once, without grace, and another is to take its place.
    pub(crate) fn evict_at_once(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Cause) {
        self.end_container(cx, pod, Some(Outcome::Reset));
        if self.cluster.pods[pod].deleting.is_some() {
            self.remove_pod(cx, pod);
        } else {
            self.delete_pod(cx, pod, Some(cause));
        }
    }

    /// The kubelet ends a container that runs: first the pre-stop hook, then TERM, at last KILL.
    pub(crate) fn stop_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &mut self.cluster.pods[pod];
        let termination = &self.cluster.replica_sets[record.replica_set].template.termination;
        let ending = termination.begin(cx.now);
        record.container = Container::Stopping;
        record.ending = Some(ending);
        if ending.term <= cx.now {
            self.term(cx, pod);
        } else {
            self.cluster.schedule_pod(cx, pod, ending.term.since(cx.now), PodEvent::Term);
        }
    }

    /// The program is told to stop: as a rule it listens no longer, and exits when it has finished.
    pub(crate) fn term(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        let ending = record.ending.expect("a pod that is told to stop has been given a time");
        let on_term = self.cluster.replica_sets[record.replica_set].template.termination.on_term;
        let replica = self.replica_of(pod);
        if replica.is_paused() && ending.kill > cx.now {
            // A program that stands still hears of it when it goes on.
            return self.cluster.schedule_pod(cx, pod, ending.kill.since(cx.now), PodEvent::Kill);
        }
        let is_done = on_term == OnTerm::Exit || (on_term == OnTerm::Drain && replica.held() == 0);
        if let Some(replica) = self.cluster.pods[pod].replica.filter(|_| on_term != OnTerm::Ignore) {
            self.set_reachability(cx, replica, Reachability::Refusing);
            self.tell_components(cx, replica, ProcessEvent::Leaves);
            // What it has in hand it still answers.
            self.cut_connections(cx, replica);
        }
        if is_done || ending.kill <= cx.now {
            return self.kill(cx, pod);
        }
        self.cluster.schedule_pod(cx, pod, ending.kill.since(cx.now), PodEvent::Kill);
    }

    /// The program is stopped, whatever it does.
    pub(crate) fn kill(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.end_container(cx, pod, Some(Outcome::Reset));
        self.after_container(cx, pod);
    }

    /// A replica that listens no longer has nothing more to do.
    pub(crate) fn drained(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let record = &self.cluster.pods[pod];
        if record.container == Container::Stopping && record.ending.is_some_and(|ending| ending.term <= cx.now) {
            self.kill(cx, pod);
        }
    }

    /// A pod is gone, and its place free.
    pub(crate) fn remove_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.cluster.unschedule_pod(cx, pod);
        self.cluster.unschedule(cx, pod);
        self.cluster.stop_probing(cx, pod);
        self.set_ready(cx, pod, false);
        let place = self.place_of(pod);
        let record = &self.cluster.pods[pod];
        let (id, replica, node) = (record.replica_set, record.replica, record.node);
        let replica_set = &mut self.cluster.replica_sets[id];
        replica_set.pods.retain(|&other| other != pod);
        if let Some(count) = place.and_then(|place| replica_set.in_zone(place.zone)) {
            *count -= 1;
        }
        if let Some(replica) = replica {
            replica_set.reached_before += self.servers.vacate(replica);
        }
        self.cluster.pods.remove(pod);
        self.touch(id);
        if let Some(node) = node {
            self.vacate(cx, node, pod);
        }
        self.schedule(cx);
    }
}

impl Cluster {
    /// The pods that a replica set can do without, `count` of them, in the order of their ending: of several shards
    /// the fullest gives first.
    pub(crate) fn surplus(
        &self,
        now: Time,
        id: ReplicaSetId,
        count: usize,
        shard: impl Fn(PodId) -> u16,
    ) -> Vec<PodId> {
        let replica_set = &self.replica_sets[id];
        let can_go = |pod: &PodId| {
            let record = &self.pods[*pod];
            record.is_active() && !record.marked
        };
        let pods: Vec<PodId> = replica_set.pods.iter().copied().filter(can_go).collect();
        let ranked: Vec<Deletable> = pods.iter().map(|&pod| self.deletable(pod)).collect();
        let order = DeleteRank::default().order(now, &ranked);
        let mut order: Vec<(u16, PodId)> = order.into_iter().map(|index| (shard(pods[index]), pods[index])).collect();
        let mut sizes = vec![0; order.iter().map(|(shard, _)| usize::from(*shard) + 1).max().unwrap_or(0)];
        order.iter().for_each(|(shard, _)| sizes[usize::from(*shard)] += 1);
        let next = |_| {
            let fullest = sizes.iter().max()?;
            let at = order.iter().position(|(shard, _)| sizes[usize::from(*shard)] == *fullest)?;
            let (shard, pod) = order.remove(at);
            sizes[usize::from(shard)] -= 1;
            Some(pod)
        };
        (0..count).map_while(next).collect()
    }

    fn deletable(&self, pod: PodId) -> Deletable {
        let record = &self.pods[pod];
        let kin = |other: &PodId| {
            let other = &self.pods[*other];
            other.replica_set == record.replica_set && other.is_active()
        };
        let node = record.node.map(|node| &self.nodes[node]);
        Deletable {
            assigned: node.is_some(),
            phase: record.phase,
            ready: record.ready,
            cost: 0,
            colocated: node.map_or(0, |node| node.pods.iter().filter(|pod| kin(pod)).count() as u32),
            ready_since: record.ready.then_some(record.ready_changed),
            restarts: record.restarts,
            created: Some(record.created),
            id: record.draws.branch(0).next_u64(),
        }
    }
}
