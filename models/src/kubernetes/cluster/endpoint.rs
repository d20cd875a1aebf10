//! Service endpoints: tracks pod readiness and propagates it to load balancers.
//!
//! As in kube-proxy, a service without ready endpoints falls back to terminating pods that are still serving.

use sim_core::SimDuration;
use sim_core::sim::Cx;

use crate::ids::{PodId, ReplicaId};
use crate::kubernetes::pod::endpoints::{Conditions, EndpointPod};
use crate::place::Reachability;
use crate::service::Replica;
use crate::world::{Due, Event, World};

impl World {
    /// A pod becomes ready or not.
    pub(crate) fn set_ready(&mut self, cx: &mut Cx<'_, World>, pod: PodId, ready: bool) {
        let record = &mut self.cluster.pods[pod];
        if record.ready == ready {
            return;
        }
        (record.ready, record.ready_changed) = (ready, cx.now);
        if record.deleting.is_none() {
            let replica_set = &mut self.cluster.replica_sets[record.replica_set];
            replica_set.ready = if ready { replica_set.ready + 1 } else { replica_set.ready - 1 };
            let service = replica_set.service;
            self.ready_changed(cx, service, ready);
        }
        self.touch(self.cluster.pods[pod].replica_set);
        self.recover_if_serving(cx, pod);
        self.announce(cx, pod);
    }

    /// Balancers are told, in time, whether a pod serves.
    pub(crate) fn announce(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        if cx.now == sim_core::Time::ZERO {
            return self.route_now(pod);
        }
        let record = &mut self.cluster.pods[pod];
        let Some(replica) = record.replica else { return };
        if self.servers.checks_of(replica).is_some() {
            // What is being found out already takes all of it in.
            return if self.servers[replica].finds_out.is_none() {
                self.find_out(cx, replica)
            };
        }
        let lag = self.cluster.settings.endpoint_lag.draw(&mut record.draws) + self.cluster.api_wait();
        if lag == SimDuration::ZERO {
            self.update_endpoint(replica)
        } else {
            _ = cx.after(lag, Event::Endpoint(replica))
        }
    }

    /// A replica is reached otherwise from now on; a proxy that checks its servers finds out in time.
    pub(crate) fn set_reachability(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId, now: Reachability) {
        let before = std::mem::replace(&mut self.servers[replica].reachability, now);
        let backend = self.servers[replica].backend;
        self.servers.pool_of(replica).set_reached(backend, now);
        if before != now && self.servers.checks_of(replica).is_some() {
            self.find_out(cx, replica);
        }
    }

    /// The checks of a proxy will have found out by then whether a replica listens.
    fn find_out(&mut self, cx: &mut Cx<'_, World>, replica: ReplicaId) {
        let Replica { reachability, pod, .. } = self.servers[replica];
        let (Some(checks), Some(pod)) = (self.servers.checks_of(replica), pod) else { return };
        let silent = reachability == Reachability::Unreachable;
        let lag = checks.lag(reachability == Reachability::Listening, silent, &mut self.cluster.pods[pod].draws);
        let ticket = cx.after(lag, Event::Endpoint(replica));
        if let Some(before) = self.servers[replica].finds_out.replace(ticket) {
            cx.cancel(before);
        }
    }

    /// Balancers know at once whether a pod serves.
    pub(crate) fn route_now(&mut self, pod: PodId) {
        if let Some(replica) = self.cluster.pods[pod].replica {
            self.update_endpoint(replica);
        }
    }

    /// The balancer of a replica's service takes it in or out, as things are now.
    pub(crate) fn update_endpoint(&mut self, id: ReplicaId) {
        self.servers[id].finds_out = None;
        let conditions = self.conditions(id);
        let ready = conditions.is_some_and(|conditions| conditions.ready);
        let replica = &mut self.servers[id];
        let (service, upstream) = (replica.service, replica.upstream);
        let was_ready = std::mem::replace(&mut replica.is_ready_endpoint, ready);
        let ready_endpoints = &mut self.servers[service].upstreams[usize::from(upstream)].ready_endpoints;
        let before = *ready_endpoints;
        *ready_endpoints = before + u32::from(ready) - u32::from(was_ready);
        let any_ready = *ready_endpoints > 0;
        self.set_up(id, any_ready);
        if any_ready == (before > 0) {
            return;
        }
        // The first one that is ready relieves those that stood in for it; the last one leaves it to them. Of all
        // others the news is still on its way.
        let may_stand_in = |other: &ReplicaId| {
            let ends = self.conditions(*other).is_some_and(|conditions| conditions.terminating);
            ends && self.servers[*other].upstream == upstream
        };
        let stand_ins: Vec<ReplicaId> = self.servers[service].all_replicas().filter(may_stand_in).collect();
        stand_ins.into_iter().for_each(|other| self.set_up(other, any_ready));
    }

    fn set_up(&mut self, id: ReplicaId, any_ready: bool) {
        let up = self.conditions(id).is_some_and(|conditions| conditions.gets_traffic(any_ready));
        let Replica { backend, pod, .. } = self.servers[id];
        self.servers.pool_of(id).set_up(backend, up);
        if self.servers.has_line(id) {
            if up { self.agenda.push_back(Due::ServeLine(id)) } else { self.disperse_line(id) }
        }
        if let Some(pod) = pod.filter(|_| up) {
            // A rollout may have waited until the balancer knows this pod.
            self.touch(self.cluster.pods[pod].replica_set);
        }
    }

    /// What is to be said of a replica as an endpoint, if it is one.
    fn conditions(&self, id: ReplicaId) -> Option<Conditions> {
        let record = &self.cluster.pods[self.servers[id].pod?];
        let (ready, terminating) = match self.servers.checks_of(id) {
            None => (record.ready, record.deleting.is_some()),
            Some(_) => (self.servers[id].reachability == Reachability::Listening, false),
        };
        let endpoint = EndpointPod { phase: record.phase, has_address: true, ready, terminating };
        let selected = self.cluster.replica_sets[record.replica_set].selected;
        (selected && endpoint.is_endpoint(true)).then(|| endpoint.conditions(false))
    }

    /// Whether the balancer sends requests to a pod.
    pub(crate) fn is_routed(&self, pod: PodId) -> bool {
        self.cluster.pods[pod].replica.is_some_and(|id| {
            let replica = &self.servers[id];
            let upstream = &self.servers[replica.service].upstreams[usize::from(replica.upstream)];
            upstream.pool.backends().is_up(replica.backend)
        })
    }
}
