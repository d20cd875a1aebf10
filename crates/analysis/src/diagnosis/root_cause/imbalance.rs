//! Explains why some replicas are overloaded while the service as a whole has spare capacity.
//!
//! The imbalance is detected from measurements. It is then attributed to any setting that restricts the service's main
//! caller to some of the replicas.

use gameday_loader::layout::Caller;
use models::balance::Balancer;
use models::connection::BalancingLayer;
use models::requests::attribution::Part;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::chain::Chain;
use super::{Analysis, REPLICA_PRESENT, name};
use sim_core::stats::mean;

/// Load is uneven if, on average, this fraction of the replicas is idle.
const UNEVEN: f64 = 0.25;
/// A replica counts as saturated if its mean queue reaches this length. With random arrivals, such a queue needs a
/// utilisation of at least 90%.
const LONG_QUEUE: f64 = 10.0;

impl Analysis<'_> {
    /// Extends `chain` with uneven load and the routing or connection setting behind it, if there is such a setting.
    pub(super) fn explain_restricted_routing(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let (Some(imbalance), Some(reason)) =
            (self.idle_replicas(id).or_else(|| self.hot_replicas(id)), self.restriction(id))
        else {
            return false;
        };
        chain.push(imbalance, Part::Service(id)) && chain.push(reason, Part::Service(id))
    }

    /// Extends `chain` with uneven load if some replicas are overloaded while others are almost idle.
    pub(super) fn explain_imbalance(&self, chain: &mut Chain, id: ServiceId) -> bool {
        self.idle_replicas(id).is_some_and(|cause| chain.push(cause, Part::Service(id)))
    }

    fn idle_replicas(&self, id: ServiceId) -> Option<Cause> {
        let idle = self.replicas(id, |states| states.idle);
        let running = self.gauge(id, Gauge::Running, &self.during);
        if idle < UNEVEN * running || idle < REPLICA_PRESENT || self.is_saturated(id, &self.during) {
            return None;
        }
        let at = Part::Service(id);
        let service = name(self.layout, Part::Service(id));
        let are_new = running - self.before(|steps| self.gauge(id, Gauge::Running, steps)) >= idle / 2.0;
        let mut evidence = vec![Evidence::Seen(format!("{idle:.0} of {running:.0} replicas get almost no requests"))];
        let mut pools = self.layout.scenario.components.iter().filter(|(_, pool)| pool.connects_to() == Some(service));
        let pinned = pools.next().map(|(pool, _)| format!("the connections of {pool} stay on their replicas"));
        evidence.extend(pinned.map(Evidence::Seen));
        let claim = match are_new {
            true => format!("load does not reach the new replicas of {service}"),
            false => format!("load is uneven across the replicas of {service}"),
        };
        Some(self.finding(CauseKind::UnevenLoad, at, claim, evidence))
    }

    /// Returns a cause if only some replicas have long queues, although none is idle or slow.
    fn hot_replicas(&self, id: ServiceId) -> Option<Cause> {
        let queues = self.steps().iter().flat_map(|step| &step.queues).filter(|(service, _)| *service == id);
        let hot = mean(queues.map(|(_, queues)| f64::from(queues.servers)));
        let is_uneven = hot <= (1.0 - UNEVEN) * self.serving(id, &self.during)
            && self.gauge(id, Gauge::Waiting, &self.during) >= LONG_QUEUE * hot
            && self.replicas(id, |states| states.slow + states.paused) == 0.0
            && self.overloaded(id).is_none();
        let at = Part::Service(id);
        let claim = format!("load is uneven across the replicas of {}", name(self.layout, at));
        is_uneven.then(|| self.finding(CauseKind::UnevenLoad, at, claim, Vec::new()))
    }

    /// Finds the setting that restricts a service's main caller to only some of the service's replicas.
    fn restriction(&self, id: ServiceId) -> Option<Cause> {
        let service = self.service(id);
        let at = Part::Service(id);
        let (caller, _) = self.callers(id, &self.during).into_iter().next()?;
        let from = self.layout.caller(caller);
        let to = name(self.layout, at);
        // With a hashing balancer the cause is uncertain, because a hot key could equally explain the imbalance.
        let is_certain = !matches!(service.balancer, Balancer::ConsistentHash(_) | Balancer::CacheAware(_));
        let client = self.client(from, id);
        let of_ready =
            |count: f64| format!("{count:.0} of {:.0} replicas", self.connection_level(id, |stats| stats.ready));
        if client.is_some_and(|client| client.balancing == BalancingLayer::L4 && client.keepalive != Some(0)) {
            let claim = format!("calls from {from} to {to} are balanced per connection, not per request");
            let unconnected = self.connection_level(id, |stats| stats.unconnected);
            let age = match service.server.max_age {
                Some(age) => format!("connections are replaced only after {age}"),
                None => "connections have no maximum age".to_owned(),
            };
            let unconnected =
                (unconnected >= REPLICA_PRESENT).then(|| format!("{} have no connection", of_ready(unconnected)));
            let evidence = unconnected.into_iter().chain([age]).map(Evidence::Seen).collect();
            return Some(Cause { is_certain, ..self.finding(CauseKind::PinnedConnections, at, claim, evidence) });
        }
        let unresolved = self.connection_level(id, |stats| stats.unresolved);
        if unresolved >= REPLICA_PRESENT {
            return self.stale_addresses(
                id,
                from,
                Evidence::Seen(format!("it does not know {}", of_ready(unresolved))),
            );
        }
        // Same-zone routing applies only to calls from services, because workloads have no zone.
        let locality = service.routing.locality.filter(|_| matches!(caller, Caller::Service(_)))?;
        let claim = format!("same-zone routing keeps calls from {from} on the replicas of {to} in the caller's zone");
        let evidence = vec![Evidence::Seen(format!("`{locality:?}` ignores their load"))];
        Some(Cause { is_certain, ..self.finding(CauseKind::SameZoneRouting, at, claim, evidence) })
    }
}
