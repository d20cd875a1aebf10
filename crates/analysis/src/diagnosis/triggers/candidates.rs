//! Lists the events that may have triggered an incident, and ranks them.

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_loader::layout::Caller;
use gameday_loader::schema::{InjectionSpec, Release};
use gameday_loader::text::key;
use models::chaos::{FaultId, Hits, Named};
use models::gitops::Drift;
use models::requests::attribution::{Kind, Part};
use models::requests::workload::WorkloadId;
use models::rollout::Phase;
use models::self_healing::{Affected, Cause, Recovery};
use models::service::ServiceId;
use models::traffic::Arrivals;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::root_cause::Evidence;
use sim_core::trigger::Event;
use sim_core::{SimDuration, Time};

use super::harm_mechanism::{self, Fit, Mechanism};
use super::search_scope::{Involvement, Scope};
use super::{injection_event, pushes_event, release_event, surges};
use crate::diagnosis::root_cause::{EXPIRY, traffic_label};
use crate::incidents::requests::step_counts;
use crate::metrics::decisions::flapping;
use crate::metrics::gitops;

/// Harm to messages and data can surface this many seconds after its trigger has ended, as after a visibility timeout.
const LINGERS: f64 = 900.0;
/// A candidate trigger scores this many points if its symptoms match the incident, and the same again if it is severe.
/// For comparison, being recent is worth 1 point.
const FIT_POINTS: u8 = 2;
/// A traffic surge defined in the scenario is measured up to this many seconds after the first harm.
const SURGE_LOOKAHEAD_S: f64 = 10.0;
/// A loss of replicas is attributed to an event if it shows within this many sampling intervals of the event.
const REPLICA_LOSS_STEPS: usize = 3;
/// A service counts as having lost replicas only if its mean running count drops by more than this amount.
const REPLICA_LOSS_MIN: f64 = 0.01;

/// Breaks ties between candidate triggers; later variants win. Faults outrank operator actions, because an action is
/// often a response to a fault. Actions outrank traffic changes, because traffic can change as a result of an action.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    Background,
    Action,
    Fault,
    /// A delayed effect of a fault, such as expired DNS records. It outranks the fault because it describes the
    /// incident better.
    Effect,
}

/// An event that may have triggered an incident, with its timing and how well it matches the incident.
struct Candidate {
    precedence: Precedence,
    begun: f64,
    /// When the event's effect ended, if it did.
    ended: Option<f64>,
    place: Involvement,
    fit: Fit,
}

/// Scores the candidate triggers of one incident and keeps the best.
struct Ranking<'a> {
    scope: &'a Scope<'a>,
    specs: &'a [InjectionSpec<'a>],
    best: Option<((u8, Precedence, f64), Event)>,
}

/// Returns the most likely trigger of the incident, if any event is plausible. `harmless` faults are ignored,
/// unless their victims differ and nothing else is plausible.
pub(super) fn best(scope: &Scope<'_>, harmless: &[FaultId]) -> Option<Event> {
    let _span = crate::incidents::span(scope.incident).entered();
    let mut ranking = Ranking { scope, specs: &scope.context.specs, best: None };
    ranking.add_faults(&|fault| !harmless.contains(&fault));
    ranking.add_actions();
    (0..scope.layout.releases.len()).for_each(|index| ranking.add_release(index));
    ranking.add_scalings();
    ranking.add_reverts();
    ranking.add_dns_expiry();
    ranking.add_cache_expiry();
    (0..scope.layout.scenario.workloads.len()).for_each(|index| ranking.add_traffic(index));
    if ranking.best.is_none() {
        // A fault such as Chaos Monkey can be harmless many times, and then hit a victim that matters.
        let draws = &scope.replication.measure.chaos.draws;
        let varies = |fault| draws.get(&fault).is_some_and(|draws| !draws.avoidable.is_empty());
        ranking.add_faults(&|fault| harmless.contains(&fault) && varies(fault));
    }
    match &ranking.best {
        Some(((score, ..), event)) => tracing::debug!(score, "trigger chosen: {}", event.description),
        None => tracing::debug!("no event is a plausible trigger"),
    }
    ranking.best.map(|(_, event)| event)
}

/// Describes the operator actions that are still in effect on the services and components involved in the incident.
pub(super) fn in_force(scope: &Scope<'_>) -> Vec<String> {
    let specs = &scope.context.specs;
    let active = scope.replication.measure.chaos.actions.iter().filter(|action| action.ended.is_none());
    let involved = active.filter_map(|action| {
        let index = usize::from(action.action.0);
        let is_involved = affected(scope, index, None, action.done).0 > Involvement::Elsewhere;
        is_involved.then(|| injection_event(scope.layout, index, &specs[index], action.done).description)
    });
    involved.collect()
}

/// The time of the injection of `fault` that began the incident, if the one at `at` only added to its harm.
fn first_in_incident(scope: &Scope<'_>, fault: FaultId, at: Time) -> Time {
    if at.as_secs_f64() <= scope.first_harm {
        return at;
    }

    let injections = scope.replication.measure.chaos.injections.iter().filter(|record| record.fault == fault);
    let mut times = injections.map(|record| record.begun);
    times.rfind(|time| (scope.since..=scope.first_harm).contains(&time.as_secs_f64())).unwrap_or(at)
}

impl Ranking<'_> {
    /// Scores a candidate, and keeps it if it is the best so far.
    fn add(&mut self, candidate: Candidate, event: &dyn Fn() -> Event) {
        let Candidate { precedence, begun, ended, place, fit } = candidate;
        let scope = self.scope;
        let since = scope.since;
        let until = scope.until();
        // The end of an event can also start an incident, as when a paused consumer resumes.
        let is_recent = begun < until && (begun >= since || ended.is_some_and(|ended| (since..until).contains(&ended)));
        let lingers = if scope.incident.harm() == Harm::Requests { 0.0 } else { LINGERS };
        let is_earlier = begun < since && ended.is_none_or(|ended| ended >= since - lingers);
        // Also consider a severe event just after the onset, because background errors can make an incident appear to
        // start early.
        let is_later = fit.is_severe && (until..until + scope.onset - since).contains(&begun);
        let is_plausible = match place {
            Involvement::Elsewhere => false,
            _ if is_recent => fit.explains || fit.is_severe,
            Involvement::Near => fit.explains && fit.is_severe && is_earlier,
            _ => fit.explains && (is_earlier || (is_later && begun <= scope.incident.worst.1)),
        };
        let just_before = scope.first_harm - scope.lead..=scope.first_harm;
        let is_just_before = just_before.contains(&begun) || ended.is_some_and(|ended| just_before.contains(&ended));
        let score = place as u8
            + FIT_POINTS * u8::from(fit.explains)
            + FIT_POINTS * u8::from(fit.is_severe)
            + u8::from(is_just_before);
        tracing::debug!(
            score,
            ?place,
            shows_symptoms = fit.explains,
            is_severe = fit.is_severe,
            begun_s = begun,
            recent_s = ?(since..until),
            "trigger {}: {}",
            if is_plausible { "is plausible" } else { "rejected" },
            event().description
        );
        // Of equal candidates, the last one before the first harm wins, or else the first one after it.
        let rank = (score, precedence, if begun <= scope.first_harm { begun } else { -begun });
        if is_plausible && self.best.as_ref().is_none_or(|(best, _)| rank >= *best) {
            self.best = Some((rank, event()));
        }
    }

    fn add_faults(&mut self, is_wanted: &dyn Fn(FaultId) -> bool) {
        let injections = &self.scope.replication.measure.chaos.injections;
        for record in injections.iter().filter(|record| is_wanted(record.fault)) {
            self.add_injection(record.fault, Some(record), record.begun, record.ended);
        }
    }

    fn add_actions(&mut self) {
        for action in &self.scope.replication.measure.chaos.actions {
            let spec = &self.specs[usize::from(action.action.0)];
            // Treat a scaling action as never ending: it is instantaneous, but its effect lasts.
            let ended =
                action.ended.filter(|ended| *ended > action.done || !matches!(spec.what.names(), Named::Scaled(..)));
            // Skip actions that run when a condition is met, because they respond to an incident and do not start it.
            if !spec.when.is_reactive() {
                self.add_injection(action.action, None, action.done, ended);
            }
        }
    }

    fn add_injection(&mut self, id: FaultId, record: Option<&InjectionRecord>, at: Time, ended: Option<Time>) {
        let scope = self.scope;
        let index = usize::from(id.0);
        let begun = at.as_secs_f64();
        // Skip injections far from the incident early, because a long run can have thousands.
        let is_long_over = ended.is_some_and(|ended| ended.as_secs_f64() < scope.since - LINGERS);
        if is_long_over || begun > scope.until() + scope.onset - scope.since {
            return;
        }
        let spec = &scope.context.specs[index];
        let (place, services) = affected(scope, index, record, at);
        if place == Involvement::Elsewhere && scope.incident.harm() != Harm::BlockedDrain {
            tracing::debug!("trigger rejected: {} affects no involved part", scope.layout.faults[index]);
            return;
        }
        let mechanisms = harm_mechanism::of_injection(scope.layout.scenario, index);
        let mut fit =
            mechanisms.iter().map(|mechanism| mechanism.fit(scope, place, &services, begun)).max().unwrap_or_default();
        let component = spec.target.component.as_deref().map(|name| scope.layout.component(name));
        fit.explains |= component.is_some_and(|id| mechanisms.iter().any(|mechanism| mechanism.shows_at(scope, id)));
        let precedence = if record.is_some() { Precedence::Fault } else { Precedence::Action };
        // If the incident is a blocked node drain, treat the drain action as its root cause, whichever services it
        // affects.
        let is_blocked = scope.incident.harm() == Harm::BlockedDrain && matches!(mechanisms[..], [Mechanism::Drain]);
        let place = if is_blocked { Involvement::Root } else { place };
        let candidate = Candidate { precedence, begun, ended: ended.map(Time::as_secs_f64), place, fit };
        self.add(candidate, &|| injection_event(scope.layout, index, spec, first_in_incident(scope, id, at)));
    }

    /// Adds two candidate triggers for a release: the defects of its version, and the pod churn of its rollout.
    fn add_release(&mut self, index: usize) {
        let scope = self.scope;
        let layout = self.scope.layout;
        let release = &layout.scenario.releases[index];
        let name = &layout.releases[index];
        let services = [layout.service(&release.service)];
        let place = scope.place(Part::Service(services[0]));
        if place == Involvement::Elsewhere {
            return;
        }
        let log = scope.replication.measure.releases.log.iter();
        let log = log.take_while(|(at, ..)| at.as_secs_f64() < scope.until());
        // `latest` describes the release's latest rollout as (start time, time of its last phase change, whether that
        // phase is final, time at which the version was rolled back or replaced).
        let mut latest: Option<(Time, Time, bool, Option<Time>)> = None;
        for (at, id, entry) in log {
            let is_final = matches!(entry.phase, Phase::Promoted | Phase::RolledBack);
            let other = &layout.scenario.releases[usize::from(id.0)];
            if usize::from(id.0) == index {
                let began =
                    latest.filter(|(_, _, was_final, _)| is_final || !was_final).map_or(*at, |rollout| rollout.0);
                latest = Some((began, *at, is_final, (entry.phase == Phase::RolledBack).then_some(*at)));
            } else if other.service == release.service && entry.phase == Phase::Promoted {
                latest.iter_mut().for_each(|(.., replaced)| _ = replaced.get_or_insert(*at));
            }
        }
        let Some((began, changed, is_final, replaced)) = latest else { return };
        let is_blocked = scope.incident.harm() == Harm::BlockedRollout
            && [name, &release.service].contains(&&scope.incident.subject);
        let fit = |mechanism: &Mechanism| mechanism.fit(scope, place, &services, began.as_secs_f64());
        let is_same_version = |other: &&Release| other.is_of(release);
        let version = &layout.scenario.releases.iter().find(is_same_version).unwrap_or(release).version;
        let mut defects = harm_mechanism::of_version(version).iter().map(fit).max().unwrap_or_default();
        defects.explains |= is_blocked;
        let event = self.release_event(index, began);
        let precedence = Precedence::Fault;
        let begun = changed.as_secs_f64().min(scope.first_harm).max(began.as_secs_f64());
        self.add(Candidate { precedence, begun, ended: replaced.map(Time::as_secs_f64), place, fit: defects }, &|| {
            event.clone()
        });
        // Keep a finished rollout as a candidate trigger if clients still use stale pod addresses. Their calls fail
        // only once the old pods stop, which can be long after promotion.
        if !is_final || begun >= scope.since || scope.has_stale_addresses(&release.service) {
            let rollout = Candidate { precedence, begun, ended: None, place, fit: fit(&Mechanism::Churn) };
            self.add(rollout, &|| event.clone());
        }
    }

    /// Creates the trigger event for a release, attributed to what started it: its schedule, a fault, an operator
    /// action or a pipeline.
    fn release_event(&self, index: usize, began: Time) -> Event {
        let layout = self.scope.layout;
        let measure = &self.scope.replication.measure;
        let release = &layout.scenario.releases[index];
        let name = &layout.releases[index];
        let mut event = release_event(layout, index, began);
        if release.when.is_some() {
            return event;
        }
        let faults = measure.chaos.injections.iter().map(|record| (record.begun, record.fault));
        let injections = faults.chain(measure.chaos.actions.iter().map(|action| (action.done, action.action)));
        let starts = |(at, id): &(Time, FaultId)| {
            *at <= began && self.specs[usize::from(id.0)].what.names() == Named::Release(name)
        };
        if let Some((at, id)) = injections.filter(starts).max() {
            return injection_event(layout, usize::from(id.0), &self.specs[usize::from(id.0)], at);
        }
        let push = measure.pushes.iter().find(|(_, push)| usize::from(push.release.0) == index);
        if let Some(((pipeline, _), _)) = push.filter(|_| !release.version.is_faulty()) {
            let (pipeline, _) =
                layout.scenario.pipelines.get_index(usize::from(pipeline.0)).expect("the pipeline exists");
            event.path = pushes_event(pipeline, began).path;
        }
        event
    }

    /// Adds the expiry of a cache's entries, if that is the root cause.
    fn add_cache_expiry(&mut self) {
        let Some(root) = self.scope.incident.why.chain.last().filter(|cause| cause.kind == EXPIRY) else { return };
        let Some(begun) = root.from_s else { return };

        let fit = Fit { explains: true, is_severe: true };
        let candidate =
            Candidate { precedence: Precedence::Background, begun, ended: None, place: Involvement::Root, fit };
        let path = format!("components.{}.ttl", key(&root.at));
        self.add(candidate, &|| Event::new(format!("expiry of the entries of {}", root.at), path.clone(), None, begun));
    }

    fn add_scalings(&mut self) {
        let scope = self.scope;
        let layout = self.scope.layout;
        // Unless new pods refuse connections, a scale-out is a response to an incident and not its trigger.
        let root = scope.incident.why.chain.iter().rfind(|cause| cause.kind != flapping::KIND);
        let refuses_connections = root.is_some_and(|cause| cause.kind == CauseKind::ConnectionRefused);

        for (at, scaling) in &scope.replication.measure.cluster.scalings.0 {
            let pods = &layout.pods[usize::from(scaling.replica_set.0)];
            let begun = at.as_secs_f64();
            let place = scope.place(Part::Service(pods.service));
            let (mechanism, direction) = if scaling.to < scaling.from {
                (Mechanism::Churn, "in")
            } else if refuses_connections {
                (Mechanism::ScaleOut, "out")
            } else {
                continue;
            };

            let fit = mechanism.fit(scope, place, &[pods.service], begun);
            self.add(Candidate { precedence: Precedence::Background, begun, ended: Some(begun), place, fit }, &|| {
                let service = layout.caller(Caller::Service(pods.service));
                let description =
                    format!("scale-{direction} of {} from {} to {} replicas", pods.name, scaling.from, scaling.to);
                Event::new(description, format!("services.{}.autoscaler", key(service)), None, begun)
            });
        }
    }

    /// Adds a candidate for each replica count or setting that a GitOps controller reverted. Reverted versions are
    /// covered by their releases.
    fn add_reverts(&mut self) {
        let scope = self.scope;
        let layout = self.scope.layout;
        for revert in &scope.replication.measure.cluster.reverted {
            let mechanism = match revert.drift {
                Drift::Replicas(live, in_git) if in_git < live => Mechanism::Outage,
                Drift::Replicas(..) => Mechanism::ScaleOut,
                Drift::Settings(_) => Mechanism::Other,
                _ => continue,
            };
            let place = match revert.drift {
                Drift::Settings(action) => affected(scope, usize::from(action.0), None, revert.at).0,
                _ => scope.place(Part::Service(revert.service)),
            };
            let begun = revert.at.as_secs_f64();
            let fit = mechanism.fit(scope, place, &[revert.service], begun);
            self.add(Candidate { precedence: Precedence::Action, begun, ended: Some(begun), place, fit }, &|| {
                let service = layout.caller(Caller::Service(revert.service));
                let description = format!("GitOps sync of {service}, which {}", gitops::describe(layout, revert.drift));
                Event::new(description, format!("services.{}.gitops", key(service)), None, begun)
            });
        }
    }

    /// Adds the expiry of service DNS records that an overloaded API server did not renew.
    fn add_dns_expiry(&mut self) {
        let scope = self.scope;
        let measure = &self.scope.replication.measure;
        let Some(dns) = scope.layout.scenario.api().and_then(|api| api.dns) else { return };
        for (since, _) in measure.cluster.dns_updates.0.iter().filter(|(_, renewed)| !renewed) {
            let overloads = |record: &&InjectionRecord| {
                let was_active = record.begun <= *since && record.ended.is_none_or(|ended| ended > *since);
                was_active && self.specs[usize::from(record.fault.0)].what.ends_by_command()
            };
            let fault = measure.chaos.injections.iter().rfind(overloads).map(|record| usize::from(record.fault.0));
            let by = fault.map_or_else(String::new, |index| format!(" (fault {})", scope.layout.faults[index]));
            let path = fault.map_or("cluster.api", |index| &self.specs[index].path).to_owned();
            let after = if dns.lasts() > SimDuration::ZERO { format!(" after {}", dns.lasts()) } else { String::new() };
            let description =
                format!("expiry of service DNS records{after}, because the API server was overloaded{by}");
            let begun = (*since + dns.lasts()).as_secs_f64();
            let explains = scope.shows_anywhere(&[Kind::Unresolved]);
            let fit = Fit { explains, is_severe: explains };
            let candidate =
                Candidate { precedence: Precedence::Effect, begun, ended: None, place: Involvement::Root, fit };
            self.add(candidate, &|| Event::new(description.clone(), path.clone(), None, begun));
        }
    }

    /// Adds candidate triggers for a workload: the increases that its settings define or, if none of them is under way,
    /// a sudden rise in its measured traffic.
    fn add_traffic(&mut self, index: usize) {
        let scope = self.scope;
        let scenario = self.scope.layout.scenario;
        let (name, workload) = scenario.workloads.get_index(index).expect("the workload exists");
        // Skip workloads with `clients`, so that reconnections after an incident are not mistaken for a traffic surge.
        if workload.clients.is_some() {
            return;
        }
        let is_rise =
            |evidence: &Evidence| matches!(evidence, Evidence::Changed { what, .. } if *what == traffic_label(name));
        let is_root =
            scope.incident.why.chain.last().is_some_and(|root| root.at == *name || root.evidence.iter().any(is_rise));
        let place = if is_root {
            Involvement::Root
        } else {
            scope.place_of_workload(WorkloadId(index as u16)).min(Involvement::Chain)
        };
        if place < Involvement::Chain && !scope.involves(name) {
            return;
        }
        let candidate = |begun, ended, (before, after): (f64, f64)| {
            let fit = Mechanism::Load(after / before).fit(scope, place, &[], begun);
            let place = if fit.explains { place } else { place.min(Involvement::Near) };
            Candidate { precedence: Precedence::Background, begun, ended, place, fit }
        };

        let mut is_under_way = false;
        for surge in surges::for_workload(workload, scenario.duration) {
            let [from, to] = [surge.from, surge.to].map(SimDuration::as_secs_f64);
            let until = SimDuration::from_secs_f64(scope.first_harm.max(from) + SURGE_LOOKAHEAD_S);
            let rates = surge.rates(workload, until).unwrap_or((0.0, 1.0));
            self.add(candidate(from, Some(to), rates), &|| surge.event(scenario, index));
            is_under_way |= from < scope.until() && to >= scope.since;
        }

        if is_under_way && !matches!(workload.arrivals, Arrivals::Bursty(_)) {
            return;
        }
        let steps = step_counts(&scope.replication.measure.workloads[index]);
        if let Some((by, rates)) = surges::measured(&steps, scope.since, scope.onset) {
            let event = || surges::event(scenario, index, surges::describe(rates), by);
            self.add(candidate((by - scope.step).min(scope.onset), None, rates), &event);
        }
    }
}

/// Returns how closely the targets of a fault or action are involved in the incident, and which services it affected.
fn affected(
    scope: &Scope<'_>,
    index: usize,
    record: Option<&InjectionRecord>,
    at: Time,
) -> (Involvement, Vec<ServiceId>) {
    let layout = scope.layout;
    let spec = &scope.context.specs[index];
    let nothing = (Involvement::Elsewhere, Vec::new());
    let of_services = |services: Vec<ServiceId>| {
        (services.iter().map(|id| scope.place(Part::Service(*id))).max().unwrap_or(Involvement::Elsewhere), services)
    };
    let of_component = |name: &str| (scope.place(Part::Component(layout.component(name))), Vec::new());
    let sides = [spec.target, spec.from];
    if !sides.iter().all(|side| side.workload.as_deref().is_none_or(|name| scope.involves(name))) {
        return nothing;
    }
    match spec.what.names() {
        Named::Emptied(name) | Named::Divided(name) | Named::Restored(name) => return of_component(name),
        Named::Workload(name) if scope.involves(name) => return (Involvement::Chain, Vec::new()),
        Named::Workload(_) => return nothing,
        Named::Arrivals(name) => return (scope.place_of_workload(layout.workload(name)), Vec::new()),
        Named::Scaled(name, _) => return of_services(vec![layout.service(name)]),
        Named::Values(set) => {
            return (set.values.iter().map(|value| setting(scope, value)).fold(nothing.0, Ord::max), nothing.1);
        }
        Named::Nothing | Named::Release(_) | Named::Fault(_) => {}
    }
    if let Some(component) = &spec.target.component {
        return of_component(component);
    }
    let named = &scope.context.named[index];
    match (spec.what.hits(), record) {
        // A control plane fault can block a rollout, but does not affect client requests.
        (Hits::Members | Hits::Seats, _) if scope.incident.harm() == Harm::BlockedRollout => {
            (Involvement::Chain, Vec::new())
        }
        (Hits::Members | Hits::Seats, _) => nothing,
        (Hits::Pods | Hits::Nodes | Hits::Zones | Hits::Regions, Some(record)) if record.victims == 0 => nothing,
        (Hits::Nodes | Hits::Zones | Hits::Regions, _) => {
            let drains = matches!(harm_mechanism::of_injection(layout.scenario, index)[..], [Mechanism::Drain]);
            let is_drained = |id: &ServiceId| drains && had_evictions(scope, *id, at);
            let lost =
                scope.services().filter(|id| named.contains(id) || lost_replicas(scope, *id, at) || is_drained(id));
            let (place, services) = of_services(lost.collect());
            (place.max(Involvement::Near), services)
        }
        // Find the affected services from the recorded list of pods, unless the fault hit so many pods that the list
        // was truncated.
        (Hits::Pods, Some(record)) if record.hit.len() >= record.victims as usize => {
            let service = |victim: &Affected| match victim {
                Affected::Pod(set, _) => Some(layout.pods[usize::from(set.0)].service),
                Affected::Node(_) => None,
            };
            of_services(record.hit.iter().filter_map(service).collect())
        }
        _ if named.is_empty() => {
            let (place, services) = of_services(scope.services().collect());
            (if spec.what.hits() == Hits::Named { place.min(Involvement::Near) } else { place }, services)
        }
        // A fault between two services matters only if the affected clients depend on both of them.
        _ if named.len() > 1 && !named.iter().all(|id| scope.reached[usize::from(id.0)]) => nothing,
        _ => of_services(named.clone()),
    }
}

/// Whether a drain evicted a pod of a service between `at` and the incident. Its replacement can be running, but not
/// ready, before it stops.
fn had_evictions(scope: &Scope<'_>, id: ServiceId, at: Time) -> bool {
    scope.replication.measure.cluster.recoveries.0.iter().any(|(_, (Recovery { incident, .. }, _))| {
        matches!(incident.affected, Affected::Pod(set, _) if scope.layout.pods[usize::from(set.0)].service == id)
            && incident.cause == Cause::Drained
            && (at.as_secs_f64()..scope.onset + scope.step).contains(&incident.since.as_secs_f64())
    })
}

/// Whether a service had fewer running replicas within [`REPLICA_LOSS_STEPS`] from `at` than before.
fn lost_replicas(scope: &Scope<'_>, id: ServiceId, at: Time) -> bool {
    let [.., running] = &scope.replication.measure.services[usize::from(id.0)].gauges;
    let after = running.steps.partition_point(|(end, _)| *end <= at);
    let Some((_, before)) = running.steps.get(after.saturating_sub(1)) else { return false };
    running.steps[after..].iter().take(REPLICA_LOSS_STEPS).any(|(_, mean)| *mean < before - REPLICA_LOSS_MIN)
}

/// Finds the service or workload that an override such as "services.shop.queue=20" changes, and returns how closely it
/// is involved in the incident.
fn setting(scope: &Scope<'_>, value: &str) -> Involvement {
    let scenario = scope.layout.scenario;
    let is_below = |kind: &str, name: &str| {
        let rest = value.strip_prefix(kind).and_then(|rest| rest.strip_prefix(&*key(name)));
        rest.is_some_and(|rest| rest.starts_with('.'))
    };
    match scope.services().zip(scenario.services.keys()).find(|(_, name)| is_below("services.", name)) {
        Some((id, _)) if scope.reached[usize::from(id.0)] => scope.place(Part::Service(id)).max(Involvement::Near),
        Some((id, _)) => scope.place(Part::Service(id)),
        None if scenario.workloads.keys().any(|name| scope.involves(name) && is_below("workloads.", name)) => {
            Involvement::Chain
        }
        None => Involvement::Elsewhere,
    }
}
