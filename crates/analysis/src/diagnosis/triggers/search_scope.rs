//! Describes where and when to look for the trigger of an incident, and which symptoms were observed there.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use gameday_engine::topology::Topology;
use gameday_loader::layout::{Caller, Layout};
use models::component::ComponentId;
use models::requests::attribution::{Held, Kind, Part};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::harm_mechanism::OVERLOAD;
use super::measurement_index::Context;
use crate::diagnosis::root_cause::kinds::of_degradation;
use crate::diagnosis::root_cause::{PREEMPTION, grown_connection_holders, lease_store};
use crate::incidents::requests::{BAD, PAUSE};
use crate::metrics::Replication;

/// A symptom counts only if it accounts for at least this fraction of the bad requests, or of the requests that occupy
/// one resource.
const NOTABLE: f64 = 0.15;
/// An event counts as recent if it occurred shortly before the incident. The length of that window is this multiple of
/// the gap that ends an incident (`PAUSE`), or of one sampling interval if that is longer.
const DELAY_PAUSES: f64 = 2.0;
/// A symptom must be observed this many times to count.
const SYMPTOM_COUNT_MIN: f64 = 3.0;

/// How closely a service or component is involved in an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Involvement {
    /// The service or component has no connection with the incident.
    Elsewhere,
    /// The service or component is affected, or is a caller or dependency of an affected one.
    Near,
    /// The service or component is in the causal chain, or runs a component that is.
    Chain,
    /// The service or component is the root cause.
    Root,
}

/// What the search for a trigger knows about one incident: its time window, its symptoms, and the services and
/// components involved.
pub(super) struct Scope<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) layout: &'a Layout<'a>,
    pub(super) replication: &'a Replication,
    pub(super) incident: &'a DegradedPeriod,
    /// The start of the incident and the length of a sampling interval, in seconds.
    pub(super) onset: f64,
    pub(super) step: f64,
    /// The exact time at which the incident's main symptom first harmed a request. Without such requests, it is the end
    /// of the incident's first sampling interval.
    pub(super) first_harm: f64,
    /// The longest time from an event to its first harm, in seconds. It does not depend on the sampling interval.
    pub(super) lead: f64,
    /// A candidate trigger is considered if it occurred at or after this time, in seconds.
    pub(super) since: f64,
    /// For each service, whether the affected clients depend on it.
    pub(super) reached: Vec<bool>,
    places: BTreeMap<Part, Involvement>,
    symptoms: BTreeSet<(Part, Kind)>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(context: &'a Context<'a>, incident: &'a DegradedPeriod) -> Scope<'a> {
        let Context { layout, replication, .. } = *context;
        let step = layout.scenario.step().as_secs_f64();
        let start = replication.warm.0.as_secs_f64();
        let onset = incident.from_s.unwrap_or(start);
        // Look for triggers before the onset too, because a request waits before it fails and some effects take time to
        // show.
        let delay = (DELAY_PAUSES * PAUSE.0 * (replication.end.as_secs_f64() - start)).min(DELAY_PAUSES * PAUSE.1);
        let lead = incident.limit_s.max(0.0) + delay;
        let since = onset - incident.limit_s.max(0.0) - delay.max(DELAY_PAUSES * step);
        let first_harm = onset + step;
        let reached = reached(layout, &context.topology, incident);
        let (places, symptoms) = Default::default();
        let mut scope = Scope {
            context,
            layout,
            replication,
            incident,
            onset,
            step,
            first_harm,
            lead,
            since,
            reached,
            places,
            symptoms,
        };
        match incident.harm() {
            Harm::Requests => scope.mark_affected(),
            _ => scope.mark_subject(),
        }
        match scope.exact_onset() {
            Some(at) => scope.first_harm = at,
            None => scope.lead = first_harm - since,
        }
        scope.mark_chain();
        scope.collect_symptoms();
        scope
    }

    /// The time at which the most frequent symptom of the incident's first bad requests first occurred.
    fn exact_onset(&self) -> Option<f64> {
        match self.incident.harm() {
            Harm::Requests => {}
            // These incidents begin at an event, not at a sample.
            Harm::BlockedDrain | Harm::BlockedRollout => return self.incident.from_s,
            _ => return None,
        }

        let measure = &self.replication.measure;
        let first = measure.run.steps.partition_point(|step| step.end.as_secs_f64() <= self.onset);
        (first..self.steps().end).find_map(|step| {
            let bad = measure.causes[step].bad.iter();
            let affected = bad.filter(|((_, (id, _)), _)| self.involves(self.layout.caller(Caller::Workload(*id))));
            let ((cause, (workload, _)), _) = affected.max_by_key(|(_, bad)| bad.failed + bad.late)?;
            measure.onsets.get(&(step, *workload, (cause.at, cause.kind))).map(|time| time.as_secs_f64())
        })
    }

    /// The latest time at which an event can have started the incident, in seconds.
    pub(super) fn until(&self) -> f64 {
        self.first_harm.max(self.onset + self.step)
    }

    pub(super) fn place(&self, part: Part) -> Involvement {
        self.places.get(&part).copied().unwrap_or(Involvement::Elsewhere)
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
        self.incident.why.chain.last().is_some_and(|root| root.kind == CauseKind::StaleAddresses && root.at == service)
    }

    /// Whether the causal chain shows that pods of one of `services` preempt others.
    pub(super) fn preempts(&self, services: &[ServiceId]) -> bool {
        let mut preemptions = self.incident.why.chain.iter().filter(|cause| cause.kind == PREEMPTION);
        preemptions.any(|cause| services.contains(&self.layout.service(&cause.at)))
    }

    /// Whether one of `kinds` was observed anywhere.
    pub(super) fn shows_anywhere(&self, kinds: &[Kind]) -> bool {
        self.symptoms.iter().any(|(_, kind)| kinds.contains(kind))
    }

    /// Whether the incident may involve the clients of this workload.
    pub(super) fn involves(&self, workload: &str) -> bool {
        self.incident.kind != "workload" || workload == self.incident.subject
    }

    /// How closely any service that `workload` depends on is involved in the incident.
    pub(super) fn place_of_workload(&self, workload: WorkloadId) -> Involvement {
        let called = self.context.dependencies(workload);
        called.iter().copied().map(|id| self.place(Part::Service(id))).max().unwrap_or(Involvement::Elsewhere)
    }

    fn mark(&mut self, part: Part, place: Involvement) {
        let known = self.places.entry(part).or_insert(place);
        *known = place.max(*known);
    }

    /// Marks the affected clients' dependencies as `Near`. These are the components that the clients use, and the
    /// services whose calls also failed or were slow.
    fn mark_affected(&mut self) {
        let context = self.context;
        let from = self.onset;
        let to = self.incident.to_s.unwrap_or(f64::INFINITY);
        let is_affected = |id: &ServiceId| {
            let (bad, ended) = context.calls(*id, from, to);
            bad > 0.0 && bad >= BAD * ended
        };
        let reached: Vec<ServiceId> = self.services().filter(|id| self.reached[usize::from(id.0)]).collect();
        let affected: Vec<ServiceId> = reached.iter().copied().filter(is_affected).collect();
        for id in if affected.is_empty() { &reached } else { &affected } {
            self.mark(Part::Service(*id), Involvement::Near);
        }
        for id in reached.iter().flat_map(|id| context.topology.used_by(*id)) {
            self.mark(Part::Component(id), Involvement::Near);
            // Also mark the server behind a connection pool. It never looks affected, because the calls that get a
            // connection succeed.
            if let Some(server) = self.layout.scenario.components[usize::from(id.0)].connects_to() {
                self.mark(Part::Service(self.layout.service(server)), Involvement::Near);
            }
        }
    }

    /// Marks the subject of an incident that is not about client requests, with its callers and dependencies.
    fn mark_subject(&mut self) {
        let layout = self.layout;
        let topology = &self.context.topology;
        let subject = &self.incident.subject;
        let release = layout.releases.iter().position(|name| name == subject);
        let name = release.map_or(subject, |index| &layout.scenario.releases[index].service);
        self.mark_named(name, Involvement::Chain);
        let mut seeds: Vec<ServiceId> =
            self.services().filter(|id| self.place(Part::Service(*id)) == Involvement::Chain).collect();
        let mut near = topology.upstream(&seeds);
        if layout.scenario.workloads.contains_key(subject) {
            seeds = self.context.dependencies(layout.workload(subject)).to_vec();
        }
        near.extend(topology.downstream(seeds.iter().copied().map(Caller::Service).collect()));
        for id in near.into_iter().chain(seeds) {
            self.mark(Part::Service(id), Involvement::Near);
            topology.used_by(id).for_each(|used| self.mark(Part::Component(used), Involvement::Near));
        }
    }

    /// Marks the services and components in the causal chain. Also marks the callers of the root cause, because they
    /// may have sent it more load.
    fn mark_chain(&mut self) {
        let chain = &self.incident.why.chain;
        for (index, cause) in chain.iter().enumerate() {
            let place = if index + 1 == chain.len() { Involvement::Root } else { Involvement::Chain };
            let kind = match cause.kind {
                CauseKind::Overload | CauseKind::ColdStart => Some(Kind::Queue),
                // Treat stale addresses as missing replicas, because addresses go stale when pods are replaced.
                CauseKind::StaleAddresses => Some(Kind::NoBackend),
                CauseKind::NoPrimary => Some(Kind::NoBackend),
                other => Kind::ALL.into_iter().find(|kind| of_degradation(*kind) == other),
            };
            for part in self.mark_named(&cause.at, place) {
                self.symptoms.extend(kind.map(|kind| (part, kind)));
                // Add the store that holds the leader lease: no request uses it, but the primary depends on it.
                if let (Part::Service(id), CauseKind::NoPrimary) = (part, cause.kind)
                    && let Some(store) = lease_store(self.layout, id)
                {
                    self.mark(Part::Component(store), Involvement::Chain);
                    self.symptoms.insert((Part::Component(store), Kind::NoBackend));
                }
                if let (Part::Service(id), Some(Kind::NoConnection)) = (part, kind) {
                    let system = (self.layout, &self.context.topology, &self.replication.measure);
                    for holder in grown_connection_holders(system, id, &self.steps()) {
                        self.mark(Part::Service(holder), Involvement::Chain);
                    }
                }
                if let (Part::Service(id), Involvement::Root) = (part, place) {
                    let callers = self.context.topology.upstream(&[id]);
                    callers.into_iter().for_each(|caller| self.mark(Part::Service(caller), Involvement::Near));
                }
            }
        }
    }

    /// Marks and returns the service or component with this name. For a component, it also marks the services that run
    /// or use it.
    fn mark_named(&mut self, name: &str, place: Involvement) -> Vec<Part> {
        let layout = self.layout;
        let scenario = self.layout.scenario;
        let service = scenario.services.contains_key(name).then(|| Part::Service(layout.service(name)));
        let component = scenario.components.contains_key(name).then(|| layout.component(name));
        for id in component.into_iter().flat_map(|id| self.services_of(id)).collect::<Vec<_>>() {
            self.mark(Part::Service(id), Involvement::Chain);
        }
        let parts: Vec<Part> = service.into_iter().chain(component.map(Part::Component)).collect();
        parts.iter().for_each(|part| self.mark(*part, place));
        parts
    }

    /// The services that use a component, and those that it calls or connects to.
    fn services_of(&self, id: ComponentId) -> Vec<ServiceId> {
        let layout = self.layout;
        let topology = &self.context.topology;
        let server = layout.scenario.components[usize::from(id.0)].connects_to().map(|server| layout.service(server));
        topology.users_of(id).iter().copied().chain(topology.callees(Caller::Component(id))).chain(server).collect()
    }

    /// The sampling intervals of the incident, and the one before it.
    fn steps(&self) -> Range<usize> {
        let steps = &self.replication.measure.run.steps;
        let to = self.incident.to_s.unwrap_or(f64::INFINITY);
        let first = steps.partition_point(|step| step.end.as_secs_f64() <= self.onset - self.step);
        first..steps.partition_point(|step| step.end.as_secs_f64() - self.step < to).max(first)
    }

    /// Collects the incident's symptoms: the causes that failed or delayed the affected requests, and those seen at the
    /// calls and workers in the causal chain.
    fn collect_symptoms(&mut self) {
        let context = self.context;
        let incident = self.incident;
        let during = self.steps();
        // Use samples of slow calls only for incidents that are not about client requests, because bad requests record
        // their own causes.
        let is_background = incident.harm() != Harm::Requests;
        // Count the symptoms per occupied resource. The key `None` holds the symptoms of the bad requests themselves.
        let mut counts: BTreeMap<Option<Held>, BTreeMap<_, f64>> = BTreeMap::new();
        for (index, name) in self.layout.scenario.workloads.keys().enumerate() {
            if !is_background && self.involves(name) {
                for (_, symptom, count) in context.causes(index, &during) {
                    *counts.entry(None).or_default().entry(Some(*symptom)).or_default() += count;
                }
            }
        }
        for (&part, &place) in &self.places {
            let has_queue = OVERLOAD.iter().any(|kind| self.symptoms.contains(&(part, *kind)));
            let is_involved = |held: Held| match held {
                Held::Place(_) => place >= Involvement::Chain && (is_background || has_queue),
                Held::Call(_) => is_background && place >= Involvement::Chain,
                Held::Failure(_) => place >= Involvement::Near,
            };
            for (_, holder, count) in
                context.holders(part, &during).iter().filter(|(_, holder, _)| is_involved(holder.held))
            {
                let symptom = holder.kept_by.map(|cause| (cause.at, cause.kind));
                *counts.entry(Some(holder.held)).or_default().entry(symptom).or_default() += count;
            }
        }
        for group in counts.values() {
            let least = (NOTABLE * group.values().sum::<f64>()).max(SYMPTOM_COUNT_MIN);
            for (part, kind) in group.iter().filter(|(_, count)| **count >= least).filter_map(|(symptom, _)| *symptom) {
                self.symptoms.insert((part, kind));
                self.mark(part, Involvement::Near);
            }
        }
    }

    pub(super) fn services(&self) -> impl Iterator<Item = ServiceId> + use<> {
        (0..self.layout.scenario.services.len() as u16).map(ServiceId)
    }
}

/// For each service, whether the clients that an incident affected depend on it.
pub(crate) fn reached(layout: &Layout<'_>, topology: &Topology, incident: &DegradedPeriod) -> Vec<bool> {
    let mut reached = vec![incident.kind != "workload"; layout.scenario.services.len()];
    let clients = (incident.kind == "workload").then(|| Caller::Workload(layout.workload(&incident.subject)));
    topology.downstream(Vec::from_iter(clients)).into_iter().for_each(|id| reached[usize::from(id.0)] = true);
    reached
}
