//! Lists the faults, releases and traffic surges of a replication, and builds the scenario without some of them, to
//! confirm which caused an incident.
//!
//! Nothing is deleted from the scenario: a removed event gets a schedule that never fires. Names, indices, references
//! and random streams therefore stay as they are.

use gameday_analysis::diagnosis::triggers::surges::{self, Surge};
use gameday_analysis::diagnosis::triggers::{injection_event, pushes_event, release_event};
use gameday_analysis::metrics::Replication;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Scenario, Version};
use models::chaos::{Named, Schedule, Times, Trigger};
use sim_core::trigger::Event;
use sim_core::{SimDuration, Time};

/// A possible cause of an incident, such as a fault or release, and how to remove it from the scenario.
pub(super) struct Removable {
    pub(super) event: Event,
    removal: Removal,
}

enum Removal {
    /// A fault or operator action. The index counts the faults first, then the actions.
    Injection(usize),
    /// A release with a start time.
    Release(usize),
    /// Removes the defects of a version that a pipeline deploys, but keeps the pushes that deploy it.
    Defects(usize),
    /// All pushes to a pipeline.
    Pushes(usize),
    /// An increase in the traffic of a workload.
    Surge(usize, Surge),
}

/// For each fault and operator action, the start and end of its injections in the original run.
pub(super) type Timings = Vec<Vec<(Time, Option<Time>)>>;

impl Removable {
    /// Whether removing this event also removes `other`, which is then the more precise cause.
    pub(super) fn includes(&self, other: &Removable) -> bool {
        match (&self.removal, &other.removal) {
            (Removal::Pushes(_), Removal::Defects(_)) => true,
            (Removal::Surge(workload, surge), Removal::Surge(other_workload, later)) => {
                workload == other_workload && surge.includes(later)
            }
            _ => false,
        }
    }
}

/// The index of `event` in `events`. A workload can have several traffic surges, so a measured traffic increase is
/// matched to the last surge that began at or before its time.
pub(super) fn position(events: &[Removable], event: &Event) -> Option<usize> {
    let same = || events.iter().enumerate().filter(|(_, known)| known.event.path == event.path);
    // Allow 1 ms of slack, because times in the table of triggers are rounded to milliseconds.
    let begun = same().filter(|(_, known)| known.event.at_s <= event.at_s + 1e-3);
    let latest = begun.max_by(|a, b| a.1.event.at_s.total_cmp(&b.1.event.at_s));
    latest.or_else(|| same().next()).map(|(index, _)| index)
}

pub(super) fn timings(scenario: &Scenario, replication: &Replication) -> Timings {
    let chaos = &replication.measure.chaos;
    let mut timings = vec![Vec::new(); scenario.faults.len() + scenario.actions.len()];
    chaos.injections.iter().for_each(|record| timings[usize::from(record.fault.0)].push((record.begun, record.ended)));
    chaos.actions.iter().for_each(|record| timings[usize::from(record.action.0)].push((record.done, record.ended)));
    timings
}

/// The removable events that occurred in `replication`, each with the time of its first occurrence.
pub(super) fn occurred(layout: &Layout<'_>, replication: &Replication) -> Vec<Removable> {
    let scenario = layout.scenario;
    let measure = &replication.measure;
    let mut events = Vec::new();
    let mut add = |event, removal| events.push(Removable { event, removal });
    // If the injection log was truncated, keep unlogged faults as candidates, because they may have begun after its
    // last entry.
    let log = &measure.chaos.injections;
    let unlogged = log.last().filter(|_| measure.chaos.injection_count > log.len() as u64).map(|last| last.begun);
    let timings = timings(scenario, replication);
    let first_time = |index: usize| timings[index].first().map(|(begun, _)| *begun).or(unlogged);
    for (index, spec) in scenario.injections().enumerate().filter(|(_, spec)| !matches!(spec.when, Schedule::By(_))) {
        // A script needs all its faults, so they are removed together.
        let group = layout.faults_of_script(index);
        if let Some(at) = group.iter().copied().filter_map(first_time).min() {
            let mut event = injection_event(layout, index, &spec, at);
            for other in &group[1..] {
                event.description += &format!(" with {}", layout.faults[*other]);
            }
            add(event, Removal::Injection(index));
        }
    }
    for (index, release) in scenario.releases.iter().enumerate() {
        let began = measure.releases.log.iter().find(|(_, id, _)| usize::from(id.0) == index).map(|(at, ..)| *at);
        let pushes = measure.pushes.values().filter(|push| usize::from(push.release.0) == index);
        match (began, pushes.map(|push| push.at).min()) {
            (Some(at), _) if release.when.is_some() => add(release_event(layout, index, at), Removal::Release(index)),
            (Some(_), Some(at)) if release.version.is_faulty() => {
                add(release_event(layout, index, at), Removal::Defects(index));
            }
            _ => {}
        }
    }
    for (index, name) in scenario.pipelines.keys().enumerate() {
        if let Some((_, push)) = measure.pushes.iter().find(|((pipeline, _), _)| usize::from(pipeline.0) == index) {
            add(pushes_event(name, push.at), Removal::Pushes(index));
        }
    }
    for (index, workload) in scenario.workloads.values().enumerate() {
        for surge in surges::for_workload(workload, scenario.duration) {
            add(surge.event(scenario, index), Removal::Surge(index, surge));
        }
    }
    events
}

/// The scenario in which `removed` do not occur.
pub(super) fn remove(original: &Scenario, timings: &Timings, removed: &[&Removable]) -> Scenario {
    let never = || Schedule::Times(Times(Vec::new()));
    let mut scenario = original.clone();
    keep_timing(&mut scenario, original, timings, removed);
    for Removable { removal, .. } in removed {
        match removal {
            Removal::Injection(index) => match index.checked_sub(scenario.faults.len()) {
                None => scenario.faults[*index].when = never(),
                Some(action) => scenario.actions[action].when = never(),
            },
            Removal::Release(index) => scenario.releases[*index].when = None,
            Removal::Defects(index) => {
                let version = &mut scenario.releases[*index].version;
                *version = Version::bare(version.name.clone());
            }
            Removal::Pushes(index) => {
                scenario.pipelines[*index].teams.values_mut().for_each(|team| team.pushes = never());
            }
            Removal::Surge(workload, surge) => surge.remove(&mut scenario.workloads[*workload], original.duration),
        }
    }
    scenario
}

/// If a removed event would have started or ended a fault, schedules that fault at its times from the original run.
/// Otherwise, removing a harmless event would also remove the fault that follows it, and the harmless event would be
/// blamed.
///
/// Operator actions are not kept in this way. An action that a removed event starts is a response to that event, so it
/// disappears with the event.
fn keep_timing(scenario: &mut Scenario, original: &Scenario, timings: &Timings, removed: &[&Removable]) {
    let layout = Layout::of(original);
    let specs: Vec<_> = original.injections().collect();
    let is_removed = |trigger: &Trigger| {
        removed.iter().any(|event| match (&event.removal, trigger) {
            (Removal::Injection(index), Trigger::Begins(name) | Trigger::Ends(name)) => layout.faults[*index] == *name,
            (Removal::Injection(index), Trigger::Share(name, _) | Trigger::Phase(name, _)) => {
                specs[*index].what.names() == Named::Release(name)
            }
            (Removal::Release(index), Trigger::Share(name, _) | Trigger::Phase(name, _)) => {
                layout.releases[*index] == *name
            }
            _ => false,
        })
    };
    let lasted =
        |times: &[(Time, Option<Time>)]| times.first().and_then(|(begun, ended)| Some((*ended)?.since(*begun)));
    for (fault, times) in scenario.faults.iter_mut().zip(timings) {
        if fault.when.trigger().is_some_and(is_removed) {
            let starts: Vec<SimDuration> = times.iter().map(|(begun, _)| begun.since(Time::ZERO)).collect();
            fault.when = Schedule::Times(Times(starts));
        }
        if fault.until.as_ref().is_some_and(is_removed) {
            fault.lasts = lasted(times).map(Into::into).or(fault.lasts.take());
        }
    }
    for (action, times) in scenario.actions.iter_mut().zip(&timings[original.faults.len()..]) {
        if action.until.as_ref().is_some_and(is_removed) {
            action.lasts = lasted(times).or(action.lasts);
        }
    }
}
