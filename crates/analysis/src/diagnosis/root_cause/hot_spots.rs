//! Finds the part of a service that is full, where the mean utilisation of the service hides it.
//!
//! For example, one of three shards is saturated while the service is 36% busy, or one command in a thousand blocks an
//! event loop for 300 ms.

use std::collections::BTreeSet;

use gameday_loader::validate::endpoint_times;
use models::balance::Balancer;
use models::requests::attribution::{HotSpot, Part};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Evidence;

use super::chain::Chain;
use super::{Analysis, CERTAIN, DOMINANT_SHARE, LIKELY, MENTIONED, name, ranked};

/// A replica is saturated if it has a queue in this fraction of the samples.
const SATURATED: f64 = 0.8;
/// Fewer samples of the queues than this show nothing.
const SAMPLES_MIN: usize = 3;

/// The replicas that are saturated, although their service as a whole is not.
pub(super) struct Saturated {
    replicas: usize,
    shards: BTreeSet<u16>,
}

/// An endpoint that takes most of the time of its service, although it gets at most half of the requests.
struct Expensive<'a> {
    name: &'a str,
    /// The mean time of one request, in seconds.
    seconds: f64,
    share_of_time: f64,
    share_of_requests: f64,
    /// What the time is: "CPU time" or "worker time".
    resource: &'static str,
}

impl<'a> Analysis<'a> {
    fn hot_spots(&self, id: ServiceId) -> impl Iterator<Item = &HotSpot> {
        self.steps().iter().flat_map(|step| step.hot_spots.iter().flatten()).filter(move |spot| spot.service == id)
    }

    pub(super) fn saturated_replicas(&self, id: ServiceId) -> Option<Saturated> {
        let samples = self.steps().iter().filter(|step| step.hot_spots.is_some()).count();
        if samples < SAMPLES_MIN || self.overloaded(id).is_some() {
            return None;
        }

        let mut counts = ranked(self.hot_spots(id).flat_map(|spot| &spot.replicas).map(|replica| (*replica, 1.0)));
        counts.retain(|(_, count)| *count >= SATURATED * samples as f64);
        let shards = counts.iter().filter_map(|((_, shard), _)| *shard).collect();
        (!counts.is_empty()).then_some(Saturated { replicas: counts.len(), shards })
    }

    /// Says which replicas are saturated: "shard 1 of redis is saturated".
    pub(super) fn saturation_claim(&self, id: ServiceId) -> Option<String> {
        let Saturated { replicas, shards } = self.saturated_replicas(id)?;
        let service = name(self.layout, Part::Service(id));
        let running = self.gauge(id, Gauge::Running, &self.during).round().max(replicas as f64 + 1.0);

        Some(match (shards.first(), shards.len()) {
            (Some(shard), 1) => format!("shard {shard} of {service} is saturated"),
            (Some(_), count) => format!("{count} shards of {service} are saturated"),
            (None, _) if replicas == 1 => format!("1 of the {running} replicas of {service} is saturated"),
            (None, _) => format!("{replicas} of the {running} replicas of {service} are saturated"),
        })
    }

    /// Extends `chain` with the keys that load some replicas more than others, if the key chooses the replica.
    pub(super) fn explain_hot_keys(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let Some(Saturated { shards, .. }) = self.saturated_replicas(id) else { return false };
        let is_keyed = !shards.is_empty() || matches!(self.service(id).balancer, Balancer::ConsistentHash(_));
        if !is_keyed || self.replicas(id, |states| states.slow + states.paused) > 0.0 {
            return false;
        }

        let at = Part::Service(id);
        let service = name(self.layout, at);
        let all: f64 = self.hot_spots(id).map(|spot| f64::from(spot.requests)).sum();
        let keys = ranked(self.hot_spots(id).map(|spot| (spot.top_key.0, f64::from(spot.top_key.1) / all)));
        let cause = match keys.first().filter(|(_, share)| *share >= LIKELY) {
            Some(&(key, share)) => {
                let of = format!("of the requests at the saturated replicas are for key {key}");
                self.finding(
                    CauseKind::HotKey,
                    at,
                    format!("one key of {service} is hot"),
                    vec![Evidence::Share { share, of }],
                )
            }
            None => {
                self.finding(CauseKind::UnevenLoad, at, format!("the keys of {service} load it unevenly"), Vec::new())
            }
        };
        chain.push(cause, at)
    }

    /// Extends `chain` with an endpoint whose few requests hold up all others.
    pub(super) fn explain_expensive_endpoint(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let Some(endpoint) = self.expensive_endpoint(id).filter(|endpoint| endpoint.share_of_requests <= MENTIONED)
        else {
            return false;
        };

        let at = Part::Service(id);
        let claim = format!("the endpoint {} of {} holds up the other requests", endpoint.name, name(self.layout, at));
        let each = match endpoint.seconds {
            seconds @ 1.0.. => format!("{seconds:.1} s"),
            seconds => format!("{:.0} ms", (1e3 * seconds).ceil()),
        };
        let evidence = vec![Evidence::Seen(format!("each of its requests takes about {each}")), endpoint.evidence()];
        chain.push(self.finding(CauseKind::ExpensiveEndpoint, at, claim, evidence), at)
    }

    pub(super) fn endpoint_evidence(&self, id: ServiceId) -> Option<Evidence> {
        self.expensive_endpoint(id).map(|endpoint| endpoint.evidence())
    }

    /// Multiplies the measured calls to each endpoint by the time that the scenario gives it.
    fn expensive_endpoint(&self, id: ServiceId) -> Option<Expensive<'a>> {
        let service = self.service(id);
        let sites = self.sites_to(id);
        if service.endpoints.len() < 2 || sites.len() < 2 {
            return None;
        }

        let uses_cpu = service.workers.is_none() || self.gauge(id, Gauge::Waiting, &self.during) == 0.0;
        let times = endpoint_times(self.layout.scenario, usize::from(id.0));
        let times: Vec<f64> = times.into_iter().map(|(work, held)| if uses_cpu { work } else { held }).collect();

        // A long request can have begun before the incident that it causes.
        let longest = times.iter().copied().fold(0.0, f64::max);
        let steps = self.step_at(self.time(self.during.start) - longest)..self.during.end;
        let rates =
            ranked(sites.iter().filter_map(|site| Some((self.called_endpoint(*site)?, self.calls(&[*site], &steps)))));
        let loads = ranked(rates.iter().map(|(endpoint, rate)| (*endpoint, rate * times[*endpoint])));

        let &(endpoint, load) = loads.first()?;
        let found = Expensive {
            name: service.endpoints.get_index(endpoint)?.0,
            seconds: times[endpoint],
            share_of_time: load / loads.iter().map(|(_, load)| load).sum::<f64>(),
            share_of_requests: load / times[endpoint] / rates.iter().map(|(_, rate)| rate).sum::<f64>(),
            resource: if uses_cpu { "CPU time" } else { "worker time" },
        };
        (found.share_of_time >= CERTAIN && found.share_of_requests <= DOMINANT_SHARE).then_some(found)
    }
}

impl Expensive<'_> {
    fn evidence(&self) -> Evidence {
        let of = format!("of the {} goes to the endpoint {}", self.resource, self.name);
        Evidence::Share { share: self.share_of_time, of }
    }
}
