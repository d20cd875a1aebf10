//! Lists what an estimate leaves out of a scenario.

use gameday_loader::schema::{Scenario, Target};
use models::chaos::{Hits, Schedule, Trigger};
use models::traffic::Arrivals;
use sim_core::SimDuration;

use crate::failure_process::FailureProcess;
use crate::minutes;
use crate::settling::Unsettled;
use crate::system::System;

/// Samples of calm time can miss the bursts of a workload whose phases take longer.
const BURST_CYCLE_MAX: SimDuration = minutes(10);
/// A periodic fault with this many rounds in a cycle of the load meets every load.
const ROUNDS_MIN: u64 = 8;

/// Something that the estimate does not cover.
#[derive(Clone, Debug, PartialEq)]
pub struct Omission {
    /// The fault or the setting.
    pub subject: String,
    /// What is left out, as a clause.
    pub message: String,
    /// What would cover it. If this is set, the omission rules out a pass.
    pub remedy: Option<&'static str>,
}

impl Omission {
    pub(crate) fn gap(subject: &str, message: String, remedy: &'static str) -> Omission {
        Omission { subject: subject.to_owned(), message, remedy: Some(remedy) }
    }

    pub(crate) fn note(subject: &str, message: String) -> Omission {
        Omission { subject: subject.to_owned(), message, remedy: None }
    }
}

pub(crate) fn find(system: &System<'_>) -> Vec<Omission> {
    let scenario = system.question.scenario;
    let mut found = vec![unlisted_failures(system)];
    let unstated =
        "a rare outcome of a fault that no setting states, such as a race, which a few dozen episodes can miss";
    found.push(Omission::note("faults", unstated.to_owned()));
    found.extend(unsettled(system));
    found.extend(missing_traffic(system));
    found.extend(spared_components(system));
    found.extend(single_events(system));
    found.extend(schedules(system));
    found.extend(slow_state(scenario));
    if system.is_too_long_lived() {
        let message = format!(
            "cached entries or connections live for {}, and episodes would only meet new ones",
            system.lifetime
        );
        found.push(Omission::gap("components", message, "shorten that time, or scale the load and the replicas down"));
    }
    if system.exhaustion.is_none() {
        let message = "a rate limit can take more than an hour to run out, and episodes may end before that".to_owned();
        found.push(Omission::gap("policies", message, "give it a smaller bucket or a shorter window at the same rate"));
    }

    if system.calendar.is_blurred() {
        let message = format!("the load changes too often for a cycle of {}", system.calendar.length);
        found.push(Omission::gap("workloads", message, "replace its shortest wave or spike with the peak"));
    }

    if system.calendar.length > SimDuration::ZERO {
        found.push(Omission::note(
            "workloads",
            format!("other load than the scenario's, which repeats every {}", system.calendar.length),
        ));
    }
    if !scenario.components.is_empty() {
        found.push(Omission::note(
            "components",
            "harm other than bad requests and lost data, such as late messages".to_owned(),
        ));
    }
    if scenario.guard || !scenario.steady_state.is_empty() {
        found.push(Omission::gap(
            "steady_state",
            "the steady states and the guard belong to one experiment, and cannot be estimated over a period"
                .to_owned(),
            "move them to a scenario that is not estimated, and run that",
        ));
    }
    found
}

/// A gap for each of the `frequent` faults that should meet particular loads. Such faults ignore the calendar.
pub(crate) fn of_frequent_faults(system: &System<'_>, frequent: &[usize]) -> Vec<Omission> {
    let mut found = Vec::new();
    for process in frequent.iter().map(|index| &system.processes[*index]) {
        let cycle = system.calendar.length;
        let has_few_rounds = process.grid.is_some_and(|grid| grid.interval * ROUNDS_MIN > cycle);
        if cycle > SimDuration::ZERO && (process.hours.is_some() || has_few_rounds) {
            let message = format!(
                "the fault {} leaves no calm time, so it is sampled at every load instead of at its times",
                process.name
            );
            found.push(Omission::gap(
                &process.name,
                message,
                "make the load of those times the constant `rate`, and use `Random`",
            ));
        }
    }
    found
}

fn unsettled(system: &System<'_>) -> Option<Omission> {
    Some(match system.settling.unsettled? {
        Unsettled::Cache(index, time) => {
            let name = &system.recurring.components.keys()[index];
            let time = SimDuration::from_secs(time.as_secs_f64() as u64);
            let message = format!("the cache {name} was still filling after {time}, and episodes cannot wait for it");
            Omission::gap(name, message, "fill it with `preloaded`, or scale its entries and the keys down")
        }
        Unsettled::Alert(time) => {
            let message = format!("an alert looks back for {time}, which is too long a history at this load");
            Omission::gap(
                "monitoring",
                message,
                "scale the load and the replicas down, or start the action with `Begins(…)`",
            )
        }
    })
}

fn missing_traffic(system: &System<'_>) -> Option<Omission> {
    let mut checked = system.question.measures.iter().filter(|measure| measure.is_wanted && !measure.limits.is_empty());
    let message = "a check is about a workload that sends no requests".to_owned();
    checked
        .any(|measure| system.lacks_traffic(measure))
        .then(|| Omission::gap("workloads", message, "give it a `rate`"))
}

fn unlisted_failures(system: &System<'_>) -> Omission {
    let kinds = [
        (Hits::Pods, "failing pods"),
        (Hits::Nodes, "lost nodes"),
        (Hits::Zones, "lost zones"),
        (Hits::Messages, "network faults"),
        (Hits::Named, "bad releases"),
    ];
    let unlisted = kinds
        .iter()
        .filter(|(hits, _)| system.recurring.faults.iter().all(|fault| !fault.recurs() || fault.what.hits() != *hits));
    let names = Vec::from_iter(unlisted.map(|(_, name)| *name).chain(["operator mistakes"]));
    Omission::note("faults", format!("failures that the scenario does not list, such as {}", names.join(", ")))
}

/// The components whose servers no listed fault takes down by name. Those run on no node or pod of the scenario,
/// although "each node fails once a year" seems to include them.
fn spared_components(system: &System<'_>) -> Vec<Omission> {
    let target = |process: &FailureProcess| &system.recurring.faults[usize::from(process.id.0)].target;
    let is_general = |process: &&FailureProcess| {
        if !process.is_outage {
            return false;
        }
        let Target { service, component, node, labels, .. } = target(process);
        let is_of_any_service = service.is_none() && component.is_none() && node.is_none() && labels.is_empty();
        matches!(process.hits, Hits::Pods | Hits::Nodes) && is_of_any_service
    };
    let Some(general) = system.processes.iter().find(is_general) else { return Vec::new() };

    let mut found = Vec::new();
    for (name, component) in &system.question.scenario.components {
        let takes_down =
            |process: &FailureProcess| process.is_outage && target(process).component.as_ref() == Some(name);
        if system.processes.iter().any(takes_down) {
            continue;
        }

        if component.group().is_some() {
            let message = format!(
                "the fault {} does not cover the members of {name}, which have their own machines",
                general.name
            );
            let remedy = r#"add a fault such as `(what: LoseNodes, target: (component: …), when: Each(mean: "1y"), lasts: "4h")`"#;
            found.push(Omission::gap(name, message, remedy));
        } else if component.location().is_some() {
            found.push(Omission::note(
                name,
                format!("failures of the servers of {name}, which {} does not cover", general.name),
            ));
        }
    }
    found
}

fn single_events(system: &System<'_>) -> Vec<Omission> {
    let layout = &system.layout;
    let scenario = layout.scenario;
    let mut found = Vec::new();

    for (index, (spec, name)) in scenario.injections().zip(&layout.faults).enumerate() {
        if spec.when.trigger().is_some() || system.processes.iter().any(|process| usize::from(process.id.0) == index) {
            continue;
        }

        if spec.when.is_scripted() {
            let message = format!("{name} is left out, because episodes cannot know when its script would inject it");
            found.push(Omission::gap(
                name,
                message,
                "give it a rate or a trigger here, and test the script with `gameday run`",
            ));
        } else if spec.people.is_some() {
            let message = format!("the action {name} is left out, because it does not respond to anything");
            found.push(Omission::gap(
                name,
                message,
                "start it with `On`, or describe it as a fault, or as a `Load` with a rate and `lasts`",
            ));
        } else {
            let message = format!("the fault {name} is left out, because it has no rate");
            found.push(Omission::gap(
                name,
                message,
                r#"give it one, such as `when: Random(mean: "1y")`, or remove it"#,
            ));
        }
    }

    for (spec, name) in scenario.injections().zip(&layout.faults) {
        if spec.when.trigger().into_iter().chain(spec.until).any(|trigger| matches!(trigger, Trigger::Metric(_))) {
            let message = format!("{name} waits for a metric, which can cross its limit in skipped time");
            found.push(Omission::gap(name, message, "use a rate, `lasts` or a trigger such as `Begins(…)` instead"));
        }
    }

    let timed = scenario.releases.iter().zip(&layout.releases).filter(|(release, _)| release.when.is_some());
    let timed = timed.map(|(_, name)| ("release", name));
    for (kind, name) in timed.chain(scenario.pipelines.keys().map(|name| ("pipeline", name))) {
        let remedy = r#"deploy from a fault instead, as in `(what: Deploy("shop v2"), when: Random(mean: "1w"))`"#;
        found.push(Omission::gap(name, format!("the {kind} {name} is left out"), remedy));
    }
    found
}

fn schedules(system: &System<'_>) -> Vec<Omission> {
    let faults = &system.question.scenario.faults;
    let mut found = Vec::new();

    for (index, (fault, name)) in
        faults.iter().zip(&system.layout.faults).enumerate().filter(|(_, (fault, _))| fault.recurs())
    {
        let keeps_business_hours = matches!(fault.when, Schedule::BusinessHours(_));
        if !keeps_business_hours && fault.when != system.recurring.faults[index].when {
            found.push(Omission::note(
                name,
                format!("the end of the schedule of {name}, whose rate holds for the whole period"),
            ));
        }
    }
    found
}

/// What changes too slowly or too rarely for episodes and samples of calm time to see it.
fn slow_state(scenario: &Scenario) -> Vec<Omission> {
    const PLAIN_RUN: &str = "remove it here, and test it with a long `gameday run`";
    let mut found = Vec::new();

    for (name, service) in &scenario.services {
        let mut releases = scenario.releases.iter().filter(|release| release.service == *name);
        if service.pod.containers.iter().any(|container| container.usage.leak_per_hour.count() > 0)
            || releases.any(|release| release.version.leak.is_some())
        {
            found.push(Omission::gap(
                name,
                format!("{name} leaks memory, and episodes are too short to show a leak"),
                PLAIN_RUN,
            ));
        }
    }

    for (name, _) in scenario.nodes.iter().filter(|(_, pool)| pool.spot.is_some()) {
        let remedy = r#"replace `spot` with a fault, as in `(what: Reclaim("2min"), target: (pool: …), when: Each(mean: "2w"))`"#;
        found.push(Omission::gap(name, format!("the spot interruptions of {name} are not sampled"), remedy));
    }

    for (name, workload) in &scenario.workloads {
        let has_rare_bursts = match &workload.arrivals {
            Arrivals::Bursty(bursty) => bursty.phases.iter().any(|phase| phase.mean > BURST_CYCLE_MAX),
            Arrivals::Herd(_) | Arrivals::Times(_) => true,
            _ => false,
        };
        if has_rare_bursts {
            found.push(Omission::gap(
                name,
                format!("the bursts of {name} may be missed"),
                "describe them in its `rate`",
            ));
        }
        if workload.journey().is_some() && workload.users.is_some() {
            let message =
                format!("the journeys of {name} have a fixed number of users, whose lost time is not estimated");
            found.push(Omission::gap(name, message, "give the workload a `rate` of arriving users"));
        }
        if workload.clients.is_some() {
            found
                .push(Omission::note(name, format!("the persistent clients of {name}, which send no steady requests")));
        }
    }
    found
}
