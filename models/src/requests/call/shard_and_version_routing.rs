//! Routes a call to one of its service's upstreams, first by shard and then by version.

use gameday_algorithms::balance::BackendId;
use gameday_algorithms::ids::{CallId, ReplicaId, WorkloadId};
use gameday_algorithms::outcome::Outcome;
use sim_core::Time;
use sim_core::sim::Cx;

use super::{Blame, CallRecord, Origin};
use crate::component::database::failover::clients::Client;
use crate::component::{EligibleReplicas, RoutingQuery};
use crate::requests::attribution::Repeat;
use crate::requests::plan::Asks;
use crate::world::{Due, Fact, World};

impl CallRecord {
    #[inline]
    pub(crate) fn sender(&self) -> Client {
        match self.caller.checked_sub(1) {
            Some(caller) => Client::Replica(ReplicaId(caller)),
            None => Client::Workload(self.client.workload().unwrap_or(WorkloadId(0)), self.from.region),
        }
    }
}

impl World {
    /// Describes a call and its sender to the component that routes it. `None` if the call names its replica itself.
    #[inline]
    fn routing_query(&self, id: CallId) -> Option<(RoutingQuery, Client)> {
        let call = &self.requests[id];
        if let Origin::Probe(..) | Origin::Mirror | Origin::Component { .. } = call.origin {
            return None;
        }

        let (endpoint, service) = self.requests.target(call.site);
        let queries_each_shard = matches!(self.requests.plan().sites[call.site].asks, Asks::EachShard);
        let shard = queries_each_shard.then_some(call.upstream / self.servers[service].subsets());
        Some((RoutingQuery { key: call.key, shard, endpoint, home: call.home }, call.sender()))
    }

    /// Tells the component whose data a call was for that the call has failed, because its client may then reconnect.
    #[cold]
    pub(super) fn report_failure_to_data(&mut self, now: Time, id: CallId, outcome: Outcome) {
        let service = self.requests.target(self.requests[id].site).1;
        if let Some(data) = self.servers[service].data
            && let Some((query, client)) = self.routing_query(id)
        {
            self.components[data].call_failed(now, &query, client, outcome);
        }
    }

    /// Selects the upstream for an attempt. Also returns the backend if routing determines it instead of the balancer.
    pub(crate) fn find_upstream(&mut self, cx: &mut Cx<'_, World>, id: CallId) -> Option<BackendId> {
        let (query, client) = self.routing_query(id)?;
        let key = query.key;
        let service = self.requests.target(self.requests[id].site).1;
        let (shard, eligible) = match self.servers[service].data {
            Some(data) => self.with_component(cx, data, |data, env| data.route(env, &query, client)),
            None => (0, EligibleReplicas::Any),
        };
        let service = &mut self.servers[service];
        let call = &mut self.requests[id];
        call.upstream = shard;
        let mut mirror = None;
        if let Some(versions) = &mut service.versions {
            call.upstream = 2 * shard + u16::from(versions.choose(key, call.seed, call.version_chosen));
            call.version_chosen = true;
            mirror = versions.mirror().map(|subset| 2 * shard + u16::from(subset));
        }
        let chosen = match eligible {
            EligibleReplicas::Any => None,
            EligibleReplicas::AllBut(others) => {
                for backend in others.into_iter().map(|other| self.servers[other].backend) {
                    if !self.requests.tried.get(self.requests.calls[id].tried).contains(&backend) {
                        self.requests.tried.push(&mut self.requests.calls[id].tried, backend);
                    }
                }
                None
            }
            EligibleReplicas::Only(replica) => {
                self.requests[id].upstream = self.servers[replica].upstream;
                Some(self.servers[replica].backend)
            }
            EligibleReplicas::Nobody => Some(BackendId::NOBODY),
        };
        if let Some(upstream) = mirror {
            self.mirror(cx, id, upstream);
        }
        chosen
    }

    /// Sends a copy of an attempt to the upstream of a version that receives shadow traffic.
    pub(in crate::requests) fn mirror(&mut self, cx: &mut Cx<'_, World>, id: CallId, upstream: u16) {
        let copy = CallRecord {
            origin: Origin::Mirror,
            upstream,
            blame: Blame::None,
            open: 0,
            attempts: 0,
            picked: None,
            tried: None,
            in_flight: false,
            ..self.requests[id]
        };
        cx.emit(Fact::Repeated { site: copy.site, by: Repeat::Shadow });
        let copy = self.requests.begin(cx, || copy);
        self.agenda.push_back(Due::Mirror(copy));
    }
}
