//! Explains why a component delays or rejects requests.
//!
//! This analysis is used when the requests that occupy the component are not themselves waiting for something else.

use std::ops::Range;

use gameday_engine::measure::component_metrics::ReadingMeter;
use gameday_loader::validate::nested_use;
use models::component::{ComponentId, ComponentProperties};
use models::metric_spec;
use models::requests::attribution::{DegradationCause, Held, Kind, Part};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::metric_value::Better;
use sim_core::root_cause::Evidence;

use super::chain::Chain;
use super::load::FULL;
use super::{Analysis, CERTAIN, Link, REPLICA_PRESENT, SEEN_MIN, name};
use crate::incidents::component_signals::Readings;
use crate::metrics::component_readings::over_time;
use sim_core::stats::mean;

/// The network is blamed if the number of requests in transit to a lock exceeds this multiple of the usual number.
const IN_TRANSIT_FACTOR: f64 = 2.0;

/// A state that lasts for this fraction of an incident explains it.
const MOSTLY: f64 = 0.5;

impl Analysis<'_> {
    pub(super) fn properties_of(&self, id: ComponentId) -> ComponentProperties {
        self.layout.scenario.components[usize::from(id.0)].properties()
    }

    /// Extends `chain` with the reason why requests wait for, or are rejected by, the component `id`.
    pub(super) fn explain_component(&self, chain: &mut Chain, id: ComponentId, kind: Kind) {
        if let Some(site) = self.host_site(id) {
            return self.explain_host(chain, id, site);
        }

        let is_wait = kind == Kind::Wait;
        if is_wait && (self.explain_lock_queue(chain, id) || self.explain_missing_followers(chain, id))
            || !is_wait && (self.explain_refusals(chain, id) || self.explain_former_primary(chain, id))
        {
            return;
        }
        // Do not blame the component's load for these kinds of failure, because such requests never reached it.
        if matches!(kind, Kind::Network | Kind::Certificate | Kind::Refused | Kind::Error) {
            return;
        }
        let component = &self.layout.scenario.components[usize::from(id.0)];
        let server = component.connects_to().map(|name| self.layout.service(name));
        if self.explain_deadlock(chain, id) || server.is_some_and(|to| self.explain_connecting(chain, id, to)) {
            return;
        }

        let properties = component.properties();
        let users = self.users_of(id);
        if properties.data.is_some() {
            _ = users.iter().any(|host| self.explain_no_primary(chain, *host));
            return;
        }
        if component.group().is_some() && self.explain_store(chain, id) {
            return;
        }

        let inside = self.sites_inside(id);
        let batches_calls = properties.inference.is_some_and(|inference| inference.batches_calls);
        let sites = if properties.inference.is_some() && inside.is_empty() {
            let slow = users.iter().find(|user| self.replicas(**user, |states| states.slow) >= REPLICA_PRESENT);
            if slow.is_some_and(|user| self.extend_at(chain, Kind::SlowServer, Part::Service(*user))) {
                return;
            }
            self.explain_kv_cache(chain, id);
            users.iter().flat_map(|user| self.sites_to(*user)).collect()
        } else if properties.holders.is_some() || batches_calls {
            // Explain rejected requests in the same way as waiting ones: find what delays the requests that hold the
            // resource.
            let holder = self.kept_by(Held::Place(Part::Component(id)));
            let holder = holder.filter(|link| kind == Kind::Rejected && link.cause.kind != Kind::LongWork);
            let callees: Vec<ServiceId> = inside.iter().map(|site| self.callee(*site)).collect();
            if holder.is_some_and(|link| self.extend(chain, link))
                || (self.slower(&self.reached_from(&callees), None))
                    .is_some_and(|(slower, cause)| chain.push(cause, Part::Service(slower)))
                || self.explain_cold_cache(chain, &inside)
            {
                return;
            }
            users.iter().flat_map(|user| self.sites_to(*user)).collect()
        } else {
            Vec::new()
        };

        let has_more_load = self.earliest_first(&self.during).iter().any(|part| part.explain_callers(chain, &sites));
        if !has_more_load && properties.lends_permits() {
            self.explain_round_trips(chain, id);
        }
    }

    /// Extends `chain` if a model server preempts requests, which it does only when its KV cache is full.
    fn explain_kv_cache(&self, chain: &mut Chain, id: ComponentId) {
        let at = Part::Component(id);
        let preemptions = Readings { measure: self.measure, id }.series(&["preemptions"]);
        let preempted: f64 = preemptions[self.during.clone()].iter().sum();
        if preempted >= SEEN_MIN {
            let claim = format!("the KV cache of {} is full", name(self.layout, at));
            let seen = format!("{preempted:.0} requests were preempted to free its blocks");
            chain.push(self.finding(CauseKind::KvCache, at, claim, vec![Evidence::Seen(seen)]), at);
        }
    }

    /// Blames the network if more requests than before are in transit to a shared lock. A slow network also delays the
    /// messages that release the lock.
    fn explain_round_trips(&self, chain: &mut Chain, id: ComponentId) {
        let at = Part::Component(id);
        let in_transit = |steps: &Range<usize>| {
            let holders = self.measure.causes[steps.clone()].iter().flat_map(|step| &step.holders);
            let delayed = holders.filter(|(holder, _)| {
                matches!(holder.held, Held::Place(_))
                    && holder.kept_by.is_some_and(|cause| cause.kind == Kind::Network && cause.at == at)
            });
            delayed.map(|(_, count)| *count as f64).sum::<f64>() / steps.len() as f64
        };
        let during = in_transit(&self.during);
        if during * self.during.len() as f64 >= SEEN_MIN && during > IN_TRANSIT_FACTOR * self.before(in_transit) {
            let claim = format!("round trips to {} take longer than before", name(self.layout, at));
            let evidence = vec![Evidence::Seen("it stays held until a release reaches it".to_owned())];
            chain.push(self.finding(CauseKind::Network, at, claim, evidence), at);
        }
    }

    /// Whether a component completes operations in most sampling intervals of the period.
    pub(super) fn responds(&self, id: ComponentId) -> bool {
        self.measure.components[usize::from(id.0)].iter().any(|meter| {
            let shows_work = match meter.reading.kind {
                metric_spec::Kind::Span => true,
                metric_spec::Kind::Count(_) | metric_spec::Kind::Share => meter.reading.better != Better::Lower,
                metric_spec::Kind::Level(_) | metric_spec::Kind::Loss(_) => false,
            };
            let values = over_time(meter, &self.measure.run.steps);
            let active = values[self.during.clone()].iter().filter(|value| **value > 0.0).count();
            shows_work && active as f64 > CERTAIN * self.during.len() as f64
        })
    }

    /// Extends `chain` with a deadlock if the holders of a pool or lock are waiting to acquire it again.
    fn explain_deadlock(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let at = Part::Component(id);
        let pool = name(self.layout, Part::Component(id));
        let Some(link) = self.kept_by(Held::Place(at)).filter(|link| link.cause.at == at) else { return false };
        let mut evidence =
            vec![Evidence::Share { share: link.share, of: "of its holders wait for it again".to_owned() }];
        let safe = nested_use(self.layout.scenario, pool).map(|nested| match nested.safe_size {
            Some(safe) => format!("a size of {safe} cannot deadlock"),
            None => "with unlimited workers, no size is safe".to_owned(),
        });
        evidence.extend(safe.map(Evidence::Seen));
        chain.push(self.finding(CauseKind::Deadlock, at, format!("{pool} is deadlocked by nested use"), evidence), at)
    }

    /// If a pool cannot open connections to the service `to`, extends `chain` with the reason.
    fn explain_connecting(&self, chain: &mut Chain, id: ComponentId, to: ServiceId) -> bool {
        let server = Part::Service(to);
        // Connections that hang on a lost primary can block a pool for long after the failover.
        if self.replicas(to, |states| states.leaderless) >= MOSTLY && self.explain_no_primary(chain, to) {
            return true;
        }
        let running = self.gauge(to, Gauge::Running, &self.during);
        if self.serving(to, &self.during) + self.replicas(to, |states| states.paused) < REPLICA_PRESENT {
            return self.extend_at(chain, Kind::NoBackend, server);
        }
        let open = |id: ComponentId, steps: &Range<usize>| {
            let part = self.over(steps.clone());
            part.reading(id, "active") + part.reading(id, "idle")
        };
        let pools = (0..).map(ComponentId).zip(self.layout.scenario.components.values());
        let pools = pools.filter(|(_, pool)| pool.connects_to() == Some(name(self.layout, server)));
        let all: f64 = pools.map(|(pool, _)| open(pool, &self.during)).sum();
        // Count only one replica's connection limit for a database, because pools connect only to its primary.
        let replicas = if self.layout.scenario.keeps_data(self.service(to)) { 1.0 } else { running };
        if self.service(to).connections.is_some_and(|most| all >= FULL * f64::from(most) * replicas) {
            return self.extend_at(chain, Kind::NoConnection, server);
        }
        let fewer = self.changed("open connections", "", Better::Higher, &self.during, |steps| open(id, steps));
        let Some(fewer) = fewer else { return false };
        chain.root().evidence.push(fewer);
        let wider = self.over(self.lead_up(self.during.start).start..self.during.end);
        let site = self.sites_inside(id).into_iter().find(|site| self.callee(*site) == to);
        let silent = DegradationCause { kind: Kind::Network, at: server, site, version: None };
        wider.extend_by_any(chain, wider.failures(&self.sites_to(to), &|_| true))
            || self.extend(chain, Link { cause: silent, share: 1.0, is_certain: false })
    }

    /// Returns the mean of the component's metric `name` over the analysed period, or NaN if it has no such metric.
    pub(super) fn reading(&self, id: ComponentId, name: &str) -> f64 {
        let mut meters = self.measure.components[usize::from(id.0)].iter();
        meters.find(|meter| meter.reading.name == name).map_or(f64::NAN, |meter| self.mean_of(meter))
    }

    pub(super) fn mean_of(&self, meter: &ReadingMeter) -> f64 {
        let values = over_time(meter, &self.measure.run.steps);
        mean(values[self.during.clone()].iter().copied().filter(|value| value.is_finite()))
    }
}
