//! Lists what an estimate leaves out of a scenario.

use gameday_spec::schema::{Fault, Scenario, Target};
use models::chaos::Hits;
use models::spec::{Arrivals, Schedule, Trigger};
use sim_core::SimDuration;

use crate::failure_process::FailureProcess;
use crate::minutes;
use crate::system::System;

/// Samples of calm time can miss the bursts of a workload whose phases take longer.
const BURST_CYCLE_MAX: SimDuration = minutes(10);
/// A periodic fault that meets more points of the load cycle is as good as random.
const POINTS_MIN: u64 = 8;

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
    found.push(Omission::note("faults", "a rare outcome of a fault, which a few dozen episodes can miss".to_owned()));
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

    if system.load.length > SimDuration::ZERO {
        found.push(Omission::note(
            "workloads",
            format!("other load than the scenario's, which repeats every {}", system.load.length),
        ));
    }
    if !scenario.components.is_empty() {
        found.push(Omission::note(
            "components",
            "harm other than bad requests, such as lost writes or late messages".to_owned(),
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

fn unlisted_failures(system: &System<'_>) -> Omission {
    let kinds = [
        (Hits::Pods, "failing pods"),
        (Hits::Nodes, "lost nodes"),
        (Hits::Zones, "lost zones"),
        (Hits::Messages, "network faults"),
        (Hits::Named, "bad releases"),
    ];
    let unlisted = kinds.iter().filter(|(hits, _)| system.processes.iter().all(|process| process.hits != *hits));
    let names = Vec::from_iter(unlisted.map(|(_, name)| *name).chain(["operator mistakes"]));
    Omission::note("faults", format!("failures that the scenario does not list, such as {}", names.join(", ")))
}

/// The components whose servers no listed fault takes down by name. Those run on no node or pod of the scenario,
/// although "each node fails once a year" seems to include them.
fn spared_components(system: &System<'_>) -> Vec<Omission> {
    let target = |process: &FailureProcess| &system.recurring.faults[usize::from(process.id.0)].target;
    let is_general = |process: &&FailureProcess| {
        let Target { service, component, node, labels, .. } = target(process);
        let is_of_any_service = service.is_none() && component.is_none() && node.is_none() && labels.is_empty();
        process.is_outage && matches!(process.hits, Hits::Pods | Hits::Nodes) && is_of_any_service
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

    for (spec, name) in scenario.injections().zip(&layout.faults).filter(|(spec, _)| spec.when.trigger().is_none()) {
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
                "start it with `On`, or describe it as a fault or in the `rate` of a workload",
            ));
        } else if spec.when.interval().is_none() {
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
        if is_in_step(fault, system.load.length) {
            let message = format!("the fault {name} keeps striking at the same load, but is sampled at every load");
            found.push(Omission::gap(
                name,
                message,
                "make that load the constant `rate`, or use `Random` if any time is as likely",
            ));
        }
        if !keeps_business_hours && fault.when != system.recurring.faults[index].when {
            found.push(Omission::note(
                name,
                format!("the end of the schedule of {name}, whose rate holds for the whole period"),
            ));
        }

        if let Some(other) = faults[..index].iter().position(|earlier| coincide(fault, earlier)) {
            let message = format!("{name} and {} strike together, but are sampled apart", system.layout.faults[other]);
            found.push(Omission::gap(
                name,
                message,
                "use `Random` or `Each` if they are independent, and `On(fact: Begins(…))` if not",
            ));
        }
    }
    found
}

/// Whether a fault meets only some points of a load `cycle`.
pub(crate) fn is_in_step(fault: &Fault, cycle: SimDuration) -> bool {
    if cycle == SimDuration::ZERO {
        return false;
    }

    let (Schedule::Every(_) | Schedule::Monkey(_), Some(period)) = (&fault.when, fault.when.interval()) else {
        return matches!(fault.when, Schedule::BusinessHours(_));
    };
    (1..=POINTS_MIN).any(|rounds| (period * rounds).as_nanos().is_multiple_of(cycle.as_nanos()))
}

/// Whether two periodic faults keep striking within one episode, although each leaves calm time between its rounds.
fn coincide(first: &Fault, second: &Fault) -> bool {
    let grid = |fault: &Fault| match fault.when {
        Schedule::Every(every) => Some((every.interval, every.from.unwrap_or_default())),
        Schedule::Monkey(monkey) => Some((monkey.every, monkey.from.unwrap_or_default())),
        _ => None,
    };
    let (Some((period, from)), Some((other_period, other_from))) = (grid(first), grid(second)) else { return false };

    let episode = first.fixed_duration().max(second.fixed_duration()).unwrap_or_default() + minutes(1);
    let shorter = period.min(other_period).as_nanos();
    let offset = from.as_nanos().abs_diff(other_from.as_nanos()) % shorter;
    shorter > episode.as_nanos() && offset.min(shorter - offset) < episode.as_nanos()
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
        if workload.journey().is_some() {
            let message = format!(
                "the users of {name} are on a journey, and episodes do not count the requests that lost users never send"
            );
            found.push(Omission::gap(
                name,
                message,
                "describe them with a `mix` here, and test the journey with `gameday run`",
            ));
        }
        if workload.clients.is_some() {
            found
                .push(Omission::note(name, format!("the persistent clients of {name}, which send no steady requests")));
        }
    }
    found
}
