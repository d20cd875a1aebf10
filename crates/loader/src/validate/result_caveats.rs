//! The warnings for a valid scenario: likely mistakes, and places where the simulation may be more optimistic than the
//! real system.

use std::collections::BTreeSet;

use models::chaos::{Hits, Schedule};

use super::{calibration_caveats, ineffective_faults};
use crate::inputs::Inputs;
use crate::layout::{Caller, each_call};
use crate::schema::{Allowance, Fault, Group, Scenario, Service, Target, split_reference};
use crate::text::{Code, Problem, key};

/// The maximum number of fault injections that a run records in detail. Later injections are only counted.
pub const RECORDED_INJECTIONS_MAX: usize = 10_000;

/// Returns the warnings for a valid scenario. `gameday check` shows them, and so does every command that runs it.
///
/// The first is the verdict of [calibration](calibration_caveats), which may only be informational.
pub fn caveats(scenario: &Scenario, inputs: &Inputs) -> Vec<Problem> {
    let mut found = calibration_caveats(scenario);
    found.extend(fault_gaps(scenario, inputs).into_iter().map(|(_, problem)| problem));
    for (workload, problem) in super::late_peaks(scenario, inputs) {
        if !scenario.allow.contains(&Allowance::NoEffect(workload.clone())) {
            found.push(problem);
        }
    }
    found.extend(super::overloads(scenario, inputs));
    found.extend(super::deadlocks(scenario));
    found.extend(super::unmeasured(inputs));
    found.extend(super::strict_budgets(scenario));
    found.extend(super::connection_hazards(scenario));
    found.extend(super::unused_statuses(scenario));
    found.extend(super::blocked_ejections(scenario));
    found.extend(assumed_holds(scenario));
    found.extend(super::held_releases(scenario));
    found.extend(super::unapplied_releases(scenario));
    found.extend(ignored_weights(scenario));
    found.extend(ignored_consumer_settings(scenario));
    found.extend(super::unreliable_sizes(scenario));
    found.extend(super::undeclared_egress(scenario));
    found.extend(providers_in_the_cluster(scenario));
    found.extend(unrecorded_injections(scenario));
    found.extend(super::gaps(scenario).into_iter().filter(|gap| gap.is_scheduled).map(|gap| gap.problem));
    found
}

/// The faults that cannot act as they would in the real system, each with its index and the reason.
pub fn fault_gaps(scenario: &Scenario, inputs: &Inputs) -> Vec<(usize, Problem)> {
    let mut found = ineffective_faults::by_fault(scenario, inputs);
    found.extend(spared_by_zone_loss(scenario));
    found
}

/// Returns a warning for each load balancing setting of a service that only consumes messages. A broker chooses the
/// consumer itself.
fn ignored_consumer_settings(scenario: &Scenario) -> Vec<Problem> {
    let mut consumers: BTreeSet<String> =
        scenario.brokers().map(|(_, to, _)| split_reference(to).0.to_owned()).collect();
    each_call(scenario, &mut |caller, to, _| {
        if matches!(caller, Caller::Workload(_) | Caller::Service(_)) {
            consumers.remove(split_reference(to).0);
        }
    });
    let default = Service::default();
    let mut found = Vec::new();
    for (name, service) in scenario.services.iter().filter(|(name, _)| consumers.contains(*name)) {
        let settings = [
            ("balancer", service.balancer != default.balancer),
            ("proxy", service.proxy != default.proxy),
            ("health", service.health != default.health),
            ("outliers", service.outliers != default.outliers),
        ];
        for (field, _) in settings.into_iter().filter(|(_, is_set)| *is_set) {
            let message = format!("`{field}` has no effect, because {name} only consumes messages");
            let problem = Problem::new(Code::Unmeasured, format!("services.{}.{field}", key(name)), message);
            found.push(problem.help("remove it; the broker decides which replica gets a message"));
        }
    }
    found
}

/// Returns a warning for each service with an `sla` that a fault of the scenario's own pods, nodes or zones also hits.
fn providers_in_the_cluster(scenario: &Scenario) -> Vec<Problem> {
    let hits_any_service = |fault: &Fault| {
        let Target { service, component, node, labels, .. } = &fault.target;
        let is_general = service.is_none() && component.is_none() && node.is_none() && labels.is_empty();
        is_general && matches!(fault.what.hits(), Hits::Pods | Hits::Nodes | Hits::Zones)
    };
    let Some(index) = scenario.faults.iter().position(hits_any_service) else { return Vec::new() };

    let mut found = Vec::new();
    for (name, _) in scenario.services.iter().filter(|(_, service)| service.sla.is_some()) {
        let message = format!(
            "others run {name}, but its pods are simulated among yours, so faults[{index}] can add to the downtime \
             of its SLA"
        );
        let problem = Problem::new(Code::Unmeasured, format!("services.{}.sla", key(name)), message);
        found.push(problem.help("name your own services, or the labels of their nodes, in the fault's `target`"));
    }
    found
}

/// Returns a warning for each proxy that is assumed to hold requests while its service has zero replicas, although the
/// scenario does not say so.
pub fn assumed_holds(scenario: &Scenario) -> Vec<Problem> {
    let warning = |name: &String| {
        let message = format!(
            "the proxy of {name} is assumed to hold requests at zero replicas, as in Knative, but HAProxy fails them"
        );
        Problem::new(Code::Unmeasured, format!("services.{}.proxy", key(name)), message)
            .help("write `hold: true` for Knative's activator or KEDA's HTTP add-on, or `hold: false` for HAProxy")
    };
    scenario.services.iter().filter(|(_, service)| service.assumes_hold()).map(|(name, _)| warning(name)).collect()
}

/// Returns a warning for each service whose groups have different weights, which its balancer ignores.
pub fn ignored_weights(scenario: &Scenario) -> Vec<Problem> {
    let warning = |(name, service): (&String, &Service)| {
        let has_weights = service.groups.windows(2).any(|pair| pair[0].weight != pair[1].weight);
        let balancer = has_weights.then(|| service.balancer.ignores_weights())??;
        let message = format!("the groups of {name} have different weights, which the balancer {balancer} ignores");
        let problem = Problem::new(Code::Unmeasured, format!("services.{}.groups", key(name)), message);
        Some(problem.help("use `SmoothWeightedRoundRobin`, `LeastConnections` or `Random`, or remove the weights"))
    };
    scenario.services.iter().filter_map(warning).collect()
}

/// Returns a warning if a service escapes a zone loss only because replicas are assigned to zones in order. For
/// example, a service with two replicas has none in the third zone.
fn spared_by_zone_loss(scenario: &Scenario) -> Option<(usize, Problem)> {
    let is_loss = |(_, fault): &(usize, &Fault)| fault.what.hits() == Hits::Zones;
    let losses = scenario.faults.iter().enumerate().filter(is_loss);
    let (zone, index) = losses.filter_map(|(index, fault)| Some((fault.target.zone_number()?, index))).min()?;
    let region = scenario.faults[index].target.region.as_ref().or(scenario.regions.keys().next())?;
    let is_small = |count: u32| scenario.nodes.is_empty() && (1..=u32::from(zone)).contains(&count);
    let mut spared =
        scenario.services.iter().filter(|(_, service)| is_small(largest_group_in(scenario, service, region)));
    let (first, _) = spared.next()?;
    let names = match spared.count() {
        0 => format!("{first} has"),
        more => format!("{first} and {more} more have"),
    };
    let message =
        format!("replicas fill the zones from zone 0, so {names} none in zone {zone}; a real cluster can differ");
    let help = "lose zone 0, which has a replica of every service in its region";
    Some((index, Problem::new(Code::Unmeasured, format!("faults[{index}].target.zone"), message).help(help)))
}

/// The largest number of replicas that any group of `service` has in `region`. A group's replicas are assigned to its
/// regions round-robin.
fn largest_group_in(scenario: &Scenario, service: &Service, region: &str) -> u32 {
    let replicas = |group: &Group| {
        let mut regions = service.regions_of(group);
        if regions.is_empty() {
            regions.extend(scenario.regions.keys().cloned());
            regions.sort();
        }
        let turn = regions.iter().position(|name| name == region)?;
        Some(group.replicas.saturating_sub(turn as u32).div_ceil(regions.len() as u32))
    };
    service.all_groups().iter().filter_map(replicas).max().unwrap_or(0)
}

/// The expected number of injections of a fault. A round of `Monkey` that selects no victim is not an injection.
fn expected_injections(scenario: &Scenario, fault: &Fault) -> f64 {
    let Some(interval) = fault.when.interval() else { return 1.0 };
    let rounds = scenario.duration.as_secs_f64() / interval.as_secs_f64();

    let mut candidates = 0.0;
    for (name, service) in &scenario.services {
        if fault.target.service.as_ref().is_none_or(|target| target == name) {
            candidates += f64::from(service.replica_count().max(1));
        }
    }
    match &fault.when {
        Schedule::Monkey(monkey) => rounds * (monkey.level * candidates).min(1.0),
        Schedule::Each(_) if fault.what.hits() == Hits::Pods && !fault.target.is_outside_pods() => rounds * candidates,
        _ => rounds,
    }
}

/// Returns a warning if the scenario is expected to have more fault injections than a run can record.
fn unrecorded_injections(scenario: &Scenario) -> Option<Problem> {
    let count = scenario.faults.iter().map(|fault| expected_injections(scenario, fault)).sum::<f64>().round() as u64;
    (count > RECORDED_INJECTIONS_MAX as u64).then(|| {
        let message = format!(
            "faults are injected about {count} times, and only the first {RECORDED_INJECTIONS_MAX} can be named as the \
             trigger of an incident or appear in charts"
        );
        Problem::new(Code::Unmeasured, "faults", message).help("inject them less often, or shorten the run")
    })
}

/// Returns a warning if the scenario's `not_modelled` field lists real settings that the simulation omits.
pub fn not_modelled(scenario: &Scenario) -> Option<Problem> {
    let message = match &scenario.not_modelled[..] {
        [] => return None,
        [only] => format!("a setting of the real system is not modelled, and can change the result: {}", only.0.what),
        [first, ..] => format!(
            "settings of the real system are not modelled, and can change the result: {}, and {} more",
            first.0.what,
            scenario.not_modelled.len() - 1
        ),
    };
    let help = "model or rule out each entry of `not_modelled`, then delete it";
    Some(Problem::new(Code::Unmeasured, "not_modelled", message).help(help))
}
