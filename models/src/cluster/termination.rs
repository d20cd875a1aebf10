//! The end of containers and pods: crashes, graceful termination (SIGTERM, grace period, SIGKILL) and restarts. Also
//! chooses the pods to delete when a replica set scales down.

use gameday_algorithms::ids::{PodId, ReplicaSetId, ServiceId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::place::Reachability;
use gameday_algorithms::pod::delete_rank::{Deletable, DeleteRank};
use gameday_algorithms::pod::termination::{OnTerm, Termination};
use gameday_algorithms::schedule::{Owner, PodKey};
use gameday_algorithms::self_healing::{Action, Affected, Cause, Incident};
use sim_core::sim::Cx;
use sim_core::{Draw, SimDuration, Time};

use super::containers::{Container, MAIN};
use super::{Cluster, PodEvent};
use crate::component::ProcessEvent;
use crate::service::Servers;
use crate::world::World;

impl World {
    /// The number of disrupted pods that are still running, and whose loss the run has therefore not shown.
    ///
    /// A terminating pod gets requests as long as its service has no ready pod. Otherwise it counts only if it has no
    /// replacement yet, and no earlier loss in its replica set has shown what follows.
    pub fn pods_to_stop(&self) -> usize {
        let cluster = &self.cluster;

        let mut count = 0;
        for pod in cluster.pods.iter().filter(|pod| pod.is_disrupted && pod.containers.any_runs()) {
            let replica_set = &cluster[pod.replica_set];
            let is_up = pod.node.is_some_and(|node| cluster.nodes[node].alive);
            let is_first_loss = !replica_set.has_lost_pod && replica_set.ready < cluster.wanted(pod.replica_set);
            count += usize::from(is_up && (is_first_loss || cluster.ready(replica_set.service) == 0));
        }
        count
    }

    /// Deletes a pod: it leaves its balancer and terminates gracefully. Returns false if it is already terminating.
    pub(crate) fn delete_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Option<Cause>) -> bool {
        self.cluster.wake_probes(cx, pod);
        let Some(record) = self.cluster.pods.get_mut(pod) else { return false };
        if record.deleting.is_some() {
            return false;
        }
        let id = record.replica_set;
        let ready = record.ready;
        let counts = record.is_active();
        let node = record.node;
        record.deleting = Some(cx.now);
        record.is_disrupted = cause.is_some();
        let marked = std::mem::take(&mut record.marked);
        let affected = Affected::Pod(id, record.serial);
        let replica_set = &mut self.cluster.replica_sets[id];
        replica_set.marked -= u32::from(marked);
        replica_set.active -= u32::from(counts);
        replica_set.ready -= u32::from(ready);
        let service = replica_set.service;
        if let Some(cause) = cause {
            // If the node is dead, date the incident from the node's failure, when the pod became unavailable.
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
        if self.cluster.pods[pod].containers.any_runs() {
            self.stop_pod(cx, pod);
        } else if self.cluster.is_on_cut_off_node(pod) {
            self.end_containers(cx, pod, Some(Outcome::Reset));
        } else if node.is_none_or(|node| self.cluster.nodes[node].alive) {
            self.remove_pod(cx, pod);
        }
        match self.cluster[id].owner {
            Owner::DaemonSet => self.count_daemons(cx, id),
            Owner::Nobody if cause.is_some() => _ = self.scale(cx, id, self.cluster.wanted(id).saturating_sub(1)),
            _ => {}
        }
        self.reconcile(cx, id);
        true
    }

    /// Kills a pod without a grace period, so that its replica set replaces it.
    pub(crate) fn evict_at_once(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Cause) {
        self.end_containers(cx, pod, Some(Outcome::Reset));
        if self.cluster.pods[pod].deleting.is_some() {
            self.remove_pod(cx, pod);
        } else {
            self.delete_pod(cx, pod, Some(cause));
        }
    }

    /// Begins the termination grace period of a deleted pod's running containers. Containers that are still waiting are
    /// never started.
    fn stop_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let ids = self.cluster.pods[pod].containers.ids();
        for container in ids.clone() {
            let own = &mut self.cluster.pods[pod].containers[container];
            if own.state() == Container::Waiting {
                own.exit(cx);
            }
        }
        for container in ids {
            // Check that the pod still exists: it is removed as soon as its last container exits.
            if self.cluster.pod(pod).is_some_and(|record| record.containers[container].state() == Container::Running) {
                self.stop_container(cx, pod, container, None);
            }
        }
    }

    /// Stops a running container: first the preStop hook, then SIGTERM, and finally SIGKILL. A `grace_period` replaces
    /// that of the pod.
    pub(super) fn stop_container(
        &mut self,
        cx: &mut Cx<'_, World>,
        pod: PodId,
        container: u8,
        grace_period: Option<SimDuration>,
    ) {
        self.cluster.wake_probes(cx, pod);
        let usual = self.cluster.termination(pod, container);
        let ending = Termination { grace_period: grace_period.unwrap_or(usual.grace_period), ..*usual }.begin(cx.now);
        self.cluster.pods[pod].containers[container].begin_stop(ending);
        if ending.term <= cx.now {
            self.term(cx, pod, container);
        } else {
            self.cluster.schedule_container(cx, pod, container, ending.term.since(cx.now), PodEvent::Term);
        }
    }

    /// Sends SIGTERM to a container. For a native sidecar, the signal is deferred while it must wait for the pod's
    /// other containers to exit.
    pub(crate) fn term(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        let &Termination { on_term, grace_period, .. } = self.cluster.termination(pod, container);
        let record = &mut self.cluster.pods[pod];
        if let Some(deadline) = record.deleting.map(|since| since + grace_period)
            && record.containers.defers_term(cx.now, container, deadline)
        {
            return self.cluster.schedule_container(cx, pod, container, deadline.since(cx.now), PodEvent::Term);
        }
        let id = record.replica.expect("a pod that runs has a replica");
        let own = &mut record.containers[container];
        let kill = own.ending().kill;
        let is_proxy = own.is_proxy();
        // Defer SIGTERM for a paused process, which handles the signal when it resumes.
        let is_paused = container == MAIN && self.servers[id].is_paused() && kill > cx.now;
        let mut is_done = false;
        if on_term != OnTerm::Ignore && !is_paused {
            own.drain();
            is_done = on_term == OnTerm::Exit || self.is_idle(pod, container);
            if container == MAIN || is_proxy {
                self.set_reachability(cx, id, Reachability::Refusing);
                if is_proxy {
                    self.disturb_components(cx)
                } else {
                    self.notify_components(cx, id, ProcessEvent::Leaves)
                }
                if on_term == OnTerm::Exit {
                    self.connections(cx).close_unannounced(id);
                }
                // Close the replica's connections. Requests in flight on them still get their responses.
                self.cut_connections(cx, id);
            }
        }
        if is_done || kill <= cx.now {
            return self.kill(cx, pod, container);
        }
        self.cluster.schedule_container(cx, pod, container, kill.since(cx.now), PodEvent::Kill);
    }

    /// Whether a container has no requests in flight. A proxy is idle only if the containers that it forwards to are
    /// idle too.
    fn is_idle(&self, pod: PodId, container: u8) -> bool {
        let record = &self.cluster.pods[pod];
        let is_main_idle = record.replica.is_none_or(|replica| self.servers[replica].held() == 0);
        let mut behind = record.containers.iter().skip(container.into()).filter_map(|other| other.sidecar.as_ref());
        match record.containers[container].is_proxy() {
            true => is_main_idle && behind.all(|sidecar| sidecar.held() == 0),
            false => is_main_idle || container != MAIN,
        }
    }

    /// Lets a pod's draining containers exit once they are idle, and sends SIGTERM to native sidecars that no longer
    /// need to wait for other containers.
    pub(crate) fn drained(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        let Some(containers) = self.cluster.pod(pod).map(|record| &record.containers) else { return };
        if let Some(done) = containers.ids().find(|index| containers[*index].is_draining() && self.is_idle(pod, *index))
        {
            self.kill(cx, pod, done);
        } else if let Some(next) = containers.next_to_term() {
            self.term(cx, pod, next);
        }
    }

    /// Stops the main container of a service from being restarted when it exits, like Docker's restart policy `no`.
    pub fn disable_restarts(&mut self, service: ServiceId) {
        self.cluster.stay_down.push(service);
    }

    /// Makes the main container of a pod exit at once, if it runs.
    pub(crate) fn crash(&mut self, cx: &mut Cx<'_, World>, pod: PodId, cause: Cause) {
        self.crash_container(cx, pod, MAIN, cause);
    }

    /// Makes a container exit at once, if it runs.
    pub(crate) fn crash_container(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8, cause: Cause) {
        let record = &mut self.cluster.pods[pod];
        if !record.containers[container].runs() {
            return;
        }
        if record.deleting.is_none() {
            record.fail(cx.now, container, cause);
        }
        self.kill(cx, pod, container);
    }

    /// Makes a container that has just crashed restart after `delay`, if it restarts at all.
    pub(crate) fn postpone_restart(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8, delay: SimDuration) {
        let is_kept = self.cluster.pod(pod).is_some_and(|record| record.deleting.is_none());
        if is_kept && !(container == MAIN && self.cluster.stays_down(pod)) {
            self.cluster.schedule_container(cx, pod, container, delay, PodEvent::Start);
        }
    }

    /// Ends a container. It restarts after its backoff, unless the pod is being deleted.
    pub(super) fn kill(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8) {
        self.end_process(cx, pod, container, Some(Outcome::Reset));
        let record = &self.cluster.pods[pod];
        let is_deleted = record.deleting.is_some();
        if is_deleted && !record.containers.any_runs() && !self.cluster.is_on_cut_off_node(pod) {
            return self.remove_pod(cx, pod);
        }
        if !self.cluster.is_on_cut_off_node(pod) {
            self.set_ready(cx, pod, false);
        }
        if !(is_deleted || (container == MAIN && self.cluster.stays_down(pod))) {
            let backoff = self.cluster.back_off(cx.now, pod, container);
            self.cluster.schedule_container(cx, pod, container, backoff, PodEvent::Start);
        }
        self.drained(cx, pod);
    }

    /// Ends all containers of a pod at once. Requests in flight get `outcome`, or no response if the node is dead.
    pub(crate) fn end_containers(&mut self, cx: &mut Cx<'_, World>, pod: PodId, outcome: Option<Outcome>) {
        self.cluster.unschedule_pod(cx, pod);
        for container in self.cluster.pods[pod].containers.ids() {
            self.end_process(cx, pod, container, outcome);
        }
    }

    /// Ends the process of a container, and fails the requests that depend on that process.
    fn end_process(&mut self, cx: &mut Cx<'_, World>, pod: PodId, container: u8, outcome: Option<Outcome>) {
        self.cluster.wake_probes(cx, pod);
        let ran = self.cluster.pods[pod].containers[container].exit(cx);
        self.update_stressor(cx, pod, container);

        let record = &mut self.cluster.pods[pod];
        let (set, service) = (record.replica_set, self.cluster.replica_sets[record.replica_set].service);
        let containers = &mut record.containers;
        if ran && container == MAIN {
            self.servers[service].levels.running.fall(cx.now);
        }
        let Some(replica) = record.replica else { return };
        let left = if outcome.is_some() { Reachability::Refusing } else { Reachability::Unreachable };
        if container == MAIN {
            self.set_reachability(cx, replica, left);
            self.notify_components(cx, replica, ProcessEvent::Ended);
            self.drop_tasks(cx, replica, outcome);
            self.cut_clients(cx, replica, outcome.is_none());
            return self.servers.forget_pause(cx, replica);
        }
        let held = containers.sidecar(container).stop(cx, &mut self.servers);
        if !(ran && containers[container].is_proxy()) {
            return;
        }
        let is_early = record.deleting.is_some() && containers[MAIN].runs();
        let failed = held.len() as u64 + self.reset_proxied(cx, replica);
        if is_early {
            self.cluster.containers.count((service, set), container, |stats| stats.failed_stopping += failed);
        }
        self.set_reachability(cx, replica, left);
        held.into_iter().for_each(|task| self.abort_task(cx, task, outcome));
        if outcome.is_some() {
            self.disconnect(cx, replica);
        }
        self.disturb_components(cx);
    }

    /// Removes or restarts a pod whose containers have all been ended. A restart runs its init containers again.
    pub(crate) fn restart_or_remove(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        if self.cluster.pods[pod].deleting.is_some() {
            return self.remove_pod(cx, pod);
        }
        self.set_ready(cx, pod, false);
        if self.cluster.stays_down(pod) {
            return;
        }
        let backoff = self.cluster.back_off(cx.now, pod, MAIN);
        for container in self.cluster.pods[pod].containers.ids().skip(1) {
            if self.cluster.pods[pod].containers[container].is_launched() {
                self.cluster.back_off(cx.now, pod, container);
            }
        }
        self.cluster.pods[pod].containers.reinitialise();
        self.cluster.schedule_launch(cx, pod, backoff);
    }

    /// Removes a pod whose containers no longer run, and frees its resources on its node.
    pub(crate) fn remove_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        self.cluster.unschedule_pod(cx, pod);
        self.cluster.release_containers(cx, &mut self.servers, pod);
        self.cluster.unschedule(cx, pod);
        self.cluster.stop_probing(cx, pod);
        self.cluster.abandon_volume(cx.now, pod);
        self.set_ready(cx, pod, false);
        let place = self.place_of(pod);
        let record = &self.cluster.pods[pod];
        let id = record.replica_set;
        let replica = record.replica;
        let node = record.node;
        let replica_set = &mut self.cluster.replica_sets[id];
        replica_set.pods.retain(|&other| other != pod);
        replica_set.has_lost_pod |= record.is_disrupted;
        if let Some(count) = place.and_then(|place| replica_set.in_zone(place.zone)) {
            *count -= 1;
        }
        if let Some(replica) = replica {
            replica_set.reached_before += self.servers.vacate(replica);
        }
        self.cluster.pods.remove(pod);
        self.touch(id);
        self.retry_refused_pods(cx, id);
        if let Some(node) = node {
            self.vacate(cx, node, pod);
        }
        self.schedule(cx);
    }
}

impl Cluster {
    fn termination(&self, pod: PodId, container: u8) -> &Termination {
        let record = &self.pods[pod];
        let sidecar = record.containers[container].sidecar.as_ref();
        sidecar.map_or(&self.replica_sets[record.replica_set].template.termination, |sidecar| {
            &sidecar.template().termination
        })
    }

    pub(crate) fn stays_down(&self, pod: PodId) -> bool {
        self.stay_down.contains(&self.replica_sets[self.pods[pod].replica_set].service)
    }

    /// Counts the restart of a container that has exited, and returns its backoff.
    fn back_off(&mut self, now: Time, pod: PodId, container: u8) -> SimDuration {
        let record = &mut self.pods[pod];
        let (backoff, cause) = record.containers[container].back_off(now);
        self.containers.count(
            (self.replica_sets[record.replica_set].service, record.replica_set),
            container,
            |stats| {
                (stats.restarts, stats.cause) = (stats.restarts + 1, cause.or(Some(Cause::NodeLost)));
            },
        );
        backoff
    }

    /// Cancels the timers of a pod's containers, and removes the control groups of its sidecars.
    fn release_containers(&mut self, cx: &mut Cx<'_, World>, servers: &mut Servers, pod: PodId) {
        self.sample_containers(cx.now, servers, pod);
        let containers = &mut self.pods[pod].containers;
        containers.ids().for_each(|container| _ = containers[container].exit(cx));
        containers.sidecars().for_each(|sidecar| sidecar.detach(servers));
    }

    /// Returns the `count` pods to delete when a replica set scales down, in deletion order. With several shards, the
    /// shard with the most pods loses one first.
    pub(crate) fn surplus(&self, now: Time, id: ReplicaSetId, count: usize, servers: &Servers) -> Vec<PodId> {
        let replica = |pod: PodId| self.pods[pod].replica.map(|replica| &servers[replica]);
        let shard = |pod: PodId| replica(pod).map_or(0, |replica| replica.upstream);
        let replica_set = &self.replica_sets[id];
        let can_go = |pod: &PodId| {
            let record = &self.pods[*pod];
            record.is_active() && !record.marked
        };
        let pods: Vec<PodId> = replica_set.pods.iter().copied().filter(can_go).collect();
        let lead = pods.iter().map(|pod| self.pods[*pod].age).max().unwrap_or_default();
        let ranked: Vec<Deletable> = pods.iter().map(|&pod| self.deletable(pod, lead)).collect();
        let order = DeleteRank::default().order(now + lead, &ranked);
        let mut order: Vec<(u16, PodId)> = order.into_iter().map(|index| (shard(pods[index]), pods[index])).collect();
        if self.replica_sets[self.head_of(id)].keeps_busy_pods {
            order.sort_by_key(|(_, pod)| replica(*pod).is_some_and(|replica| replica.held() > 0));
        }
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

    /// A pod as the ranking sees it, on a clock that began `lead` before the run.
    fn deletable(&self, pod: PodId, lead: SimDuration) -> Deletable {
        let record = &self.pods[pod];
        let shifted = |time: Time| time + if time == Time::ZERO { lead - record.age } else { lead };
        // The pods of all versions of a Deployment count, as in `getIndirectlyRelatedPods`.
        let is_sibling = |other: &PodId| {
            let other = &self.pods[*other];
            self.head_of(other.replica_set) == self.head_of(record.replica_set) && other.is_active()
        };
        let node = record.node.map(|node| &self.nodes[node]);
        Deletable {
            assigned: node.is_some(),
            phase: record.phase,
            ready: record.ready,
            cost: 0,
            colocated: node.map_or(0, |node| node.pods.iter().filter(|pod| is_sibling(pod)).count() as u32),
            ready_since: record.ready.then_some(shifted(record.ready_changed)),
            restarts: record.containers.restarts(),
            created: Some(shifted(record.created)),
            id: record.rng.branch(0).next_u64(),
        }
    }
}
