//! Infers the event that triggered an incident: the one that best fits its root cause in place, mechanism and time.
//!
//! An event scores higher if it is close to the root cause, its typical symptoms were observed, it is severe, and it is
//! recent. Two kinds of event are never chosen: a mild one whose symptoms are absent, and a fault that was injected
//! repeatedly, on equal victims, without an incident. The result is a correlation, which
//! `gameday_studies::confirm` can test.

mod candidates;
mod harm_mechanism;
pub mod incident_overlap;
mod measurement_index;
mod search_scope;
pub mod surges;

use std::collections::BTreeMap;

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_engine::measure::subject::Subject;
use gameday_loader::layout::Layout;
use gameday_loader::schema::InjectionSpec;
use gameday_loader::text::key;
use models::chaos::{FaultId, Named};
use sim_core::Time;
use sim_core::results::DegradedPeriod;
use sim_core::trigger::{Attribution, Event};

use self::measurement_index::Context;
use self::search_scope::Scope;
pub(crate) use self::search_scope::reached;
use crate::incidents::requests::pooled_workloads::Pool;
use crate::incidents::requests::{PAUSE, StepCounts, step_counts};
use crate::metrics::Replication;

/// A fault is ruled out as a trigger if it was injected at least this many times without an incident.
const HARMLESS: usize = 5;

/// Sets the trigger of each incident. For an incident that never ended, also records the operator actions that are
/// still in effect. Root cause analysis must have run first.
pub(crate) fn find(layout: &Layout<'_>, replication: &Replication, incidents: &mut [DegradedPeriod]) {
    let context = Context::new(layout, replication);
    let harmless = harmless(&replication.measure.chaos.injections, incidents);
    for incident in incidents {
        let scope = Scope::new(&context, incident);
        let trigger = candidates::best(&scope, &harmless).map(|event| event.description);
        let mut in_force = if incident.to_s.is_none() { candidates::in_force(&scope) } else { Vec::new() };
        in_force.retain(|action| trigger.as_ref() != Some(action));
        (incident.trigger, incident.in_force) = (trigger, in_force);
    }
}

/// Attributes each incident of replication number `index` to its most likely trigger.
pub(crate) fn attributions(
    layout: &Layout<'_>,
    (index, replication): (u32, &Replication),
    incidents: &[DegradedPeriod],
) -> Vec<Attribution> {
    let suspects = suspects(layout, replication, incidents).into_iter().enumerate();
    suspects.map(|(incident, suspect)| Attribution::inferred(incident, index, suspect)).collect()
}

/// The most likely trigger of each incident, if any event fits.
pub(crate) fn suspects(
    layout: &Layout<'_>,
    replication: &Replication,
    incidents: &[DegradedPeriod],
) -> Vec<Option<Event>> {
    if incidents.is_empty() {
        return Vec::new();
    }
    let context = Context::new(layout, replication);
    let harmless = harmless(&replication.measure.chaos.injections, incidents);
    incidents.iter().map(|incident| candidates::best(&Scope::new(&context, incident), &harmless)).collect()
}

/// Returns the faults that are ruled out as triggers because they were injected at least `HARMLESS` times without an
/// incident.
fn harmless(injections: &[InjectionRecord], incidents: &[DegradedPeriod]) -> Vec<FaultId> {
    let mut without: BTreeMap<FaultId, usize> = BTreeMap::new();
    for record in injections {
        let at = record.begun.as_secs_f64();
        let is_near = |incident: &DegradedPeriod| {
            incident.from_s.unwrap_or(0.0) - incident.limit_s.max(0.0) - PAUSE.1 <= at
                && at <= incident.to_s.unwrap_or(f64::INFINITY)
        };
        *without.entry(record.fault).or_default() += usize::from(!incidents.iter().any(is_near));
    }
    without.retain(|_, times| *times >= HARMLESS);
    for (fault, times) in &without {
        tracing::debug!(
            fault = fault.0,
            times,
            limit = HARMLESS,
            "trigger rejected: often injected without an incident"
        );
    }
    without.into_keys().collect()
}

/// Returns the request counts per sampling interval for the workloads or region that an incident affected.
fn requests(layout: &Layout<'_>, replication: &Replication, incident: &DegradedPeriod) -> Option<Vec<StepCounts>> {
    let measure = &replication.measure;
    match Pool::for_incident(incident, measure) {
        Some(pool) => Some(step_counts(&pool.meter(measure))),
        None => Subject::find(layout.scenario, &incident.kind, &incident.subject)
            .map(|subject| step_counts(subject.meter(measure))),
    }
}

/// The event for an injection of a fault or operator action. `index` counts the faults first, then the actions.
pub fn injection_event(layout: &Layout<'_>, index: usize, spec: &InjectionSpec<'_>, at: Time) -> Event {
    let kind = if spec.people.is_some() { "operator action" } else { "fault" };
    let release = if let Named::Release(name) = spec.what.names() { Some(name.to_owned()) } else { None };
    Event::new(format!("{kind} {}", layout.faults[index]), spec.path.clone(), release, at.as_secs_f64())
}

/// Creates the trigger event for the start of the release with this index.
pub fn release_event(layout: &Layout<'_>, index: usize, at: Time) -> Event {
    let name = &layout.releases[index];
    Event::new(format!("release {name}"), format!("releases[{index}]"), Some(name.clone()), at.as_secs_f64())
}

/// Creates the trigger event that represents all deployments of `pipeline`.
pub fn pushes_event(pipeline: &str, at: Time) -> Event {
    let path = format!("pipelines.{}", key(pipeline));
    Event::new(format!("deployments of pipeline {pipeline}"), path, None, at.as_secs_f64())
}
