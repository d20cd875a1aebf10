//! Describes where and when to look for the trigger of an incident, and which symptoms were observed there.

use std::collections::{BTreeMap, BTreeSet};

use language::layout::{Caller, Layout};
use language::schema::{Service, Step, walk};
use models::component::ComponentId;
use models::requests::plan::SiteId;
use models::requests::setback::{Held, Kind, Part};
use models::service::ServiceId;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::mechanism::OVERLOAD;
use crate::figures::Replication;
use crate::figures::troubles::requests::{BAD, PAUSE, served};
use crate::figures::why::lease_store;

/// A symptom counts if it accounts for this fraction of the bad requests, or of the holders of one resource.
const NOTABLE: f64 = 0.15;

/// How closely a service or component is involved in an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// Nothing connects it with the incident.
    Elsewhere,
    /// It is affected, or is a caller or dependency of an affected part.
    Near,
    /// It is in the causal chain, or runs a component that is.
    Chain,
    /// It is the root cause.
    Root,
}

/// The surroundings of one incident.
pub(super) struct Scope<'a> {
    pub(super) layout: &'a Layout<'a>,
    pub(super) replication: &'a Replication,
    pub(super) incident: &'a DegradedPeriod,
    /// The start of the incident and the length of a sampling interval, in seconds.
    pub(super) onset: f64,
    pub(super) step: f64,
    /// Events from this time on are recent.
    pub(super) since: f64,
    /// By service: whether the affected clients depend on it.
    pub(super) reached: Vec<bool>,
    places: BTreeMap<Part, Place>,
    symptoms: BTreeSet<(Part, Kind)>,
}

impl<'a> Scope<'a> {
    pub(super) fn of(layout: &'a Layout<'a>, replication: &'a Replication, incident: &'a DegradedPeriod) -> Scope<'a> {
        let (step, start) = (layout.scenario.step().as_secs_f64(), replication.warm.0.as_secs_f64());
        let onset = incident.from_s.unwrap_or(start);
        // A request waits before it fails, and some effects take time to show.
        let delay = (2.0 * PAUSE.0 * (replication.end.as_secs_f64() - start)).min(2.0 * PAUSE.1).max(2.0 * step);
        let since = onset - incident.limit_s.max(0.0) - delay;
        let (reached, used) = reached(layout, incident);
        let (places, symptoms) = Default::default();
        let mut scope = Scope { layout, replication, incident, onset, step, since, reached, places, symptoms };
        match incident.harm() {
            Harm::Requests => scope.mark_affected(&used),
            _ => scope.mark_subject(),
        }
        scope.mark_chain();
        scope.collect_symptoms();
        scope
    }

    pub(super) fn place(&self, part: Part) -> Place {
        self.places.get(&part).copied().unwrap_or(Place::Elsewhere)
    }

    /// Whether one of `kinds` was observed at one of `services`.
    pub(super) fn shows(&self, services: &[ServiceId], kinds: &[Kind]) -> bool {
        services.iter().any(|id| kinds.iter().any(|kind| self.symptoms.contains(&(Part::Service(*id), *kind))))
    }

    /// Whether one of `kinds` was observed at a component.
    pub(super) fn shows_at(&self, id: ComponentId, kinds: &[Kind]) -> bool {
        kinds.iter().any(|kind| self.symptoms.contains(&(Part::Component(id), *kind)))
    }

    /// Whether the root cause is that a client has stale addresses for the service with this name.
    pub(super) fn has_stale_addresses(&self, service: &str) -> bool {
        self.incident.why.chain.last().is_some_and(|root| root.kind == "stale addresses" && root.at == service)
    }

    /// Whether one of `kinds` was observed anywhere.
    pub(super) fn shows_anywhere(&self, kinds: &[Kind]) -> bool {
        self.symptoms.iter().any(|(_, kind)| kinds.contains(kind))
    }

    /// Whether the incident may involve the clients of this workload.
    pub(super) fn involves(&self, workload: &str) -> bool {
        self.incident.kind != "workload" || workload == self.incident.subject
    }

    /// The closest involvement of the services that the clients of a workload depend on.
    pub(super) fn place_of_workload(&self, name: &str) -> Place {
        let called = self.downstream(Caller::Workload(self.layout.workload(name)));
        called.into_iter().map(|id| self.place(Part::Service(id))).max().unwrap_or(Place::Elsewhere)
    }

    fn mark(&mut self, part: Part, place: Place) {
        let known = self.places.entry(part).or_insert(place);
        *known = place.max(*known);
    }

    /// Marks the services that the affected clients depend on and whose calls also went badly, and the components that
    /// these clients use.
    fn mark_affected(&mut self, used: &BTreeSet<&str>) {
        let (scenario, measure) = (self.layout.scenario, &self.replication.measure);
        let (from, to) = (self.onset, self.incident.to_s.unwrap_or(f64::INFINITY));
        let is_affected = |id: &ServiceId| {
            let steps = served(&measure.services[usize::from(id.0)].calls);
            let inside = steps.iter().filter(|step| step.from >= from && step.to <= to);
            let (bad, ended) = inside.fold((0.0, 0.0), |sum, step| (sum.0 + step.bad(), sum.1 + step.ended));
            bad > 0.0 && bad >= BAD * ended
        };
        let reached: Vec<ServiceId> = self.services().filter(|id| self.reached[usize::from(id.0)]).collect();
        let affected: Vec<ServiceId> = reached.iter().copied().filter(is_affected).collect();
        for id in if affected.is_empty() { reached } else { affected } {
            self.mark(Part::Service(id), Place::Near);
        }
        for name in used {
            self.mark(Part::Component(self.layout.component(name)), Place::Near);
            // A server behind a pool responds well to the calls that get a connection, so it never looks affected.
            if let Some(server) = scenario.components[*name].connects_to() {
                self.mark(Part::Service(self.layout.service(server)), Place::Near);
            }
        }
    }

    /// Marks the subject of an incident that is not about client requests, with its callers and dependencies.
    fn mark_subject(&mut self) {
        let (layout, subject) = (self.layout, &self.incident.subject);
        let release = layout.releases.iter().position(|name| name == subject);
        let name = release.map_or(subject, |index| &layout.scenario.releases[index].service);
        self.mark_named(name, Place::Chain);
        let mut seeds: Vec<ServiceId> =
            self.services().filter(|id| self.place(Part::Service(*id)) == Place::Chain).collect();
        let mut near: Vec<ServiceId> = seeds.iter().flat_map(|id| self.upstream(*id)).collect();
        if layout.scenario.workloads.contains_key(subject) {
            seeds = self.downstream(Caller::Workload(layout.workload(subject)));
            near.extend(&seeds);
        }
        near.extend(seeds.iter().flat_map(|id| self.downstream(Caller::Service(*id))));
        for id in near.into_iter().chain(seeds) {
            self.mark(Part::Service(id), Place::Near);
            for name in used_by(&layout.scenario.services[usize::from(id.0)]) {
                self.mark(Part::Component(layout.component(name)), Place::Near);
            }
        }
    }

    /// Marks the parts in the causal chain, and the callers of its root, which may have sent it more load.
    fn mark_chain(&mut self) {
        let chain = &self.incident.why.chain;
        for (index, cause) in chain.iter().enumerate() {
            let place = if index + 1 == chain.len() { Place::Root } else { Place::Chain };
            let kind = Kind::ALL.into_iter().find(|kind| kind.label() == cause.kind);
            let kind = kind.or(match cause.kind.as_str() {
                "overload" | "cold start" => Some(Kind::Queue),
                // Addresses go stale when pods are replaced.
                "stale addresses" => Some(Kind::NoBackend),
                "no primary" => Some(Kind::NoBackend),
                _ => None,
            });
            for part in self.mark_named(&cause.at, place) {
                self.symptoms.extend(kind.map(|kind| (part, kind)));
                // No request uses the store behind a leader lease, but the primary depends on it.
                if let (Part::Service(id), "no primary") = (part, cause.kind.as_str())
                    && let Some(store) = lease_store(self.layout, id)
                {
                    self.mark(Part::Component(store), Place::Chain);
                    self.symptoms.insert((Part::Component(store), Kind::NoBackend));
                }
                if let (Part::Service(id), Place::Root) = (part, place) {
                    self.upstream(id).into_iter().for_each(|caller| self.mark(Part::Service(caller), Place::Near));
                }
            }
        }
    }

    /// Marks and returns the service or component with this name. A component brings the services that run or use it.
    fn mark_named(&mut self, name: &str, place: Place) -> Vec<Part> {
        let (layout, scenario) = (self.layout, self.layout.scenario);
        let service = scenario.services.contains_key(name).then(|| Part::Service(layout.service(name)));
        let component = scenario.components.contains_key(name).then(|| layout.component(name));
        for id in component.into_iter().flat_map(|id| self.services_of(id)).collect::<Vec<_>>() {
            self.mark(Part::Service(id), Place::Chain);
        }
        let parts: Vec<Part> = service.into_iter().chain(component.map(Part::Component)).collect();
        parts.iter().for_each(|part| self.mark(*part, place));
        parts
    }

    /// The services that use a component, and those that it calls or connects to.
    fn services_of(&self, id: ComponentId) -> Vec<ServiceId> {
        let (layout, name) = (self.layout, self.layout.caller(Caller::Component(id)));
        let users = self.services().filter(|id| used_by(&layout.scenario.services[usize::from(id.0)]).contains(&name));
        let callees = layout.sites.iter().filter(|site| site.caller == Caller::Component(id)).map(|site| site.callee);
        let server = layout.scenario.components[name].connects_to().map(|server| layout.service(server));
        users.chain(callees).chain(server).collect()
    }

    /// Collects what failed or delayed the affected requests, and the calls and workers in the causal chain.
    fn collect_symptoms(&mut self) {
        let (layout, measure, incident) = (self.layout, &self.replication.measure, self.incident);
        let (from, to) = (self.onset - self.step, incident.to_s.unwrap_or(f64::INFINITY));
        let is_during = |end: f64| from < end && end - self.step < to;
        let steps =
            measure.setbacks.iter().zip(&measure.run.steps).filter(|(_, step)| is_during(step.end.as_secs_f64()));
        // Bad requests have their own first causes, so slow calls are of interest only for other harm.
        let is_background = incident.harm() != Harm::Requests;
        let has_queue = |part| OVERLOAD.iter().any(|kind| self.symptoms.contains(&(part, *kind)));
        let callee = |site: SiteId| self.place(Part::Service(layout.sites[usize::from(site.0)].callee));
        let is_involved = |held: Held| match held {
            Held::Place(part) => self.place(part) >= Place::Chain && (is_background || has_queue(part)),
            Held::Call(site) => is_background && callee(site) >= Place::Chain,
            Held::Failure(site) => callee(site) >= Place::Near,
        };
        // The key `None` stands for the bad requests themselves.
        let mut counts: BTreeMap<Option<Held>, BTreeMap<_, f64>> = BTreeMap::new();
        for (step, _) in steps {
            for ((cause, (workload, _)), bad) in &step.bad {
                if incident.harm() == Harm::Requests && self.involves(layout.caller(Caller::Workload(*workload))) {
                    *counts.entry(None).or_default().entry(Some((cause.at, cause.kind))).or_default() += bad.all();
                }
            }
            for (holder, count) in step.holders.iter().filter(|(holder, _)| is_involved(holder.held)) {
                let symptom = holder.kept_by.map(|cause| (cause.at, cause.kind));
                *counts.entry(Some(holder.held)).or_default().entry(symptom).or_default() += *count as f64;
            }
        }
        for group in counts.values() {
            let least = (NOTABLE * group.values().sum::<f64>()).max(3.0);
            for (part, kind) in group.iter().filter(|(_, count)| **count >= least).filter_map(|(symptom, _)| *symptom) {
                self.symptoms.insert((part, kind));
                self.mark(part, Place::Near);
            }
        }
    }

    pub(super) fn services(&self) -> impl Iterator<Item = ServiceId> + use<> {
        (0..self.layout.scenario.services.len() as u16).map(ServiceId)
    }

    /// The services that `caller` calls, directly or through services and components.
    fn downstream(&self, caller: Caller) -> Vec<ServiceId> {
        let (layout, mut found, mut open) = (self.layout, BTreeSet::new(), vec![caller]);
        while let Some(caller) = open.pop() {
            for site in layout.sites.iter().filter(|site| site.caller == caller) {
                if found.insert(site.callee) {
                    let used = used_by(&layout.scenario.services[usize::from(site.callee.0)]);
                    open.extend(used.into_iter().map(|name| Caller::Component(layout.component(name))));
                    open.push(Caller::Service(site.callee));
                }
            }
        }
        found.into_iter().collect()
    }

    /// The services that call this one, directly or through other services.
    fn upstream(&self, id: ServiceId) -> Vec<ServiceId> {
        let (mut found, mut open) = (BTreeSet::new(), vec![id]);
        while let Some(callee) = open.pop() {
            for site in self.layout.sites.iter().filter(|site| site.callee == callee) {
                if let Caller::Service(caller) = site.caller
                    && found.insert(caller)
                {
                    open.push(caller);
                }
            }
        }
        found.into_iter().collect()
    }
}

/// For each service, whether the clients that an incident affected depend on it; and the components that they use.
pub(crate) fn reached<'a>(layout: &'a Layout<'a>, incident: &DegradedPeriod) -> (Vec<bool>, BTreeSet<&'a str>) {
    let scenario = layout.scenario;
    let mut reached = vec![incident.kind != "workload"; scenario.services.len()];
    let clients = (incident.kind == "workload").then(|| Caller::Workload(layout.workload(&incident.subject)));
    loop {
        let users = scenario.services.values().zip(&reached).filter(|(_, is_reached)| **is_reached);
        let used: BTreeSet<&str> = users.flat_map(|(service, _)| used_by(service)).collect();
        let calls = |caller: Caller| match caller {
            Caller::Service(service) => reached[usize::from(service.0)],
            Caller::Component(_) => used.contains(layout.caller(caller)),
            _ => Some(caller) == clients,
        };
        let next = layout.sites.iter().find(|site| calls(site.caller) && !reached[usize::from(site.callee.0)]);
        let Some(next) = next.map(|site| usize::from(site.callee.0)) else { return (reached, used) };
        reached[next] = true;
    }
}

/// The components that the endpoints of a service use.
fn used_by(service: &Service) -> Vec<&str> {
    let mut used = Vec::new();
    for steps in service.endpoints.values() {
        walk("", steps, &mut |_, step| {
            if let Step::Use(usage) = step {
                used.push(usage.of.as_str());
            }
        });
    }
    used
}
