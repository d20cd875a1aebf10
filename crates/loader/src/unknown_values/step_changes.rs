//! Changes the steps of a scenario's endpoints, to give an unknown a value.

use sim_core::SimDuration;
use sim_core::dist::Distribution;

use crate::layout::each_call;
use crate::schema::{Call, Scenario, Step, Usage, Way, split_reference, walk};

/// The endpoint that stands for one extra round trip.
const ROUND_TRIP: &str = "round-trip";
const FROM_FILE: &str = "times that are read from a file cannot be scaled";

/// Makes the calls to `service` name their endpoint, so that it can get more. Returns false if a workload or a
/// component still relies on it having only one.
fn name_endpoint(scenario: &mut Scenario, service: &str) -> bool {
    let Some(first) = scenario.services.get(service).and_then(|own| own.endpoints.keys().next()).cloned() else {
        return false;
    };
    edit_steps(scenario, None, &mut |steps| {
        let calls = steps.iter_mut().flat_map(Step::calls_mut);
        calls.filter(|call| call.to == service).for_each(|call| call.to = format!("{service}/{first}"));
    });
    let mut is_bare = false;
    each_call(scenario, &mut |_, called, _| is_bare |= called == service);
    !is_bare
}

/// Makes each endpoint of `from` that calls `to` first make `count` calls to it that take no time of their own. If `to`
/// cannot get an endpoint for them, its queries stand in.
pub(super) fn add_round_trips(scenario: &mut Scenario, (from, to): (&str, &str), count: usize) {
    let has_endpoint = count > 0 && name_endpoint(scenario, to);
    let called = if has_endpoint { format!("{to}/{ROUND_TRIP}") } else { to.to_owned() };
    let round_trip = Call { to: called, times: 1, key: Default::default(), policies: Vec::new() };
    let reaches = |step: &Step| {
        let mut is_found = false;
        walk("", std::slice::from_ref(step), &mut |_, own| {
            is_found |= own.calls().iter().any(|call| split_reference(&call.to).0 == to);
        });
        is_found
    };
    for steps in scenario.services.get_mut(from).into_iter().flat_map(|own| own.endpoints.values_mut()) {
        if let Some(first) = steps.iter().position(reaches) {
            steps.splice(first..first, vec![Step::Call(round_trip.clone()); count]);
        }
    }
    if let Some(callee) = scenario.services.get_mut(to).filter(|_| has_endpoint) {
        callee.endpoints.entry(ROUND_TRIP.to_owned()).or_default();
    }
}

/// Moves `share` of the time of each endpoint of `from` into each of the `callees` that it reaches. `takes_work` and
/// `cpu_share` are those of [`TimeIn`](crate::schema::UnknownRange::TimeIn).
pub(super) fn move_time(
    scenario: &mut Scenario,
    (from, callees): (&String, &[String]),
    share: f64,
    (takes_work, cpu_share): (bool, f64),
) -> Result<(), String> {
    if let Some(callee) = callees.iter().find(|callee| !name_endpoint(scenario, callee)) {
        return Err(format!("every workload and component that calls {callee} must name its endpoint"));
    }
    let mut endpoints = scenario.services.get(from).map(|own| own.endpoints.clone()).unwrap_or_default();
    for (name, steps) in &mut endpoints {
        let (mut kept, mut moved) = (steps.clone(), Vec::new());
        for step in kept.iter_mut().filter(|step| takes_work || matches!(step, Step::Sleep(_))) {
            let (Step::Work(time) | Step::Sleep(time)) = step else { continue };
            let (mut work, mut wait) = (time.clone(), time.clone());
            work.scale(share * cpu_share);
            wait.scale(share * (1.0 - cpu_share));
            time.scale(1.0 - share).then_some(()).ok_or(FROM_FILE)?;
            moved.extend((cpu_share > 0.0).then_some(Step::Work(work)));
            moved.extend((cpu_share < 1.0).then_some(Step::Sleep(wait)));
        }
        if redirect(scenario, &mut kept, callees, (&format!("for-{from}-{name}"), &moved)) {
            *steps = kept;
        }
    }
    scenario.services.get_mut(from).into_iter().for_each(|own| own.endpoints = std::mem::take(&mut endpoints));
    Ok(())
}

/// Sends the first call of each of `callees`, in each list of `steps`, to a copy of its endpoint that starts with the
/// `added` steps and has a `suffix` on its name. Does the same in those copies. Returns whether there was such a call.
fn redirect(
    scenario: &mut Scenario,
    steps: &mut Vec<Step>,
    callees: &[String],
    (suffix, added): (&str, &[Step]),
) -> bool {
    let mut is_found = false;
    edit_lists(steps, &mut |steps| {
        for callee in callees {
            let mut calls = steps.iter_mut().flat_map(Step::calls_mut);
            let Some(call) = calls.find(|call| split_reference(&call.to).0 == callee) else { continue };
            let endpoint = split_reference(&call.to).1.unwrap_or_default();
            let Some(mut copy) = scenario.services[callee].endpoints.get(endpoint).cloned() else { continue };
            let name = format!("{endpoint}-{suffix}");
            if !scenario.services[callee].endpoints.contains_key(&name) {
                let others = Vec::from_iter(callees.iter().filter(|own| *own != callee).cloned());
                redirect(scenario, &mut copy, &others, (suffix, added));
                scenario.services[callee].endpoints.insert(name.clone(), [added, &copy].concat());
            }
            (call.to, is_found) = (format!("{callee}/{name}"), true);
        }
    });
    is_found
}

/// Starts each endpoint of `services` with a wait, unless a probe calls it.
pub(super) fn add_wait(scenario: &mut Scenario, services: &[String], wait: SimDuration) {
    for (_, service) in scenario.services.iter_mut().filter(|(name, _)| services.contains(name)) {
        let probed = Vec::from_iter(service.probed().map(|endpoint| endpoint.to_string()));
        for (_, steps) in service.endpoints.iter_mut().filter(|(name, _)| !probed.contains(name)) {
            steps.insert(0, Step::Sleep(Distribution::Constant(wait)));
        }
    }
}

/// Makes each `Work` step of `service` a `Sleep` in all but `share` of the requests. Two shorter steps in a row would
/// draw their times independently, which thins the tail of the latency.
pub(super) fn turn_into_waiting(scenario: &mut Scenario, service: &String, share: f64) {
    edit_steps(scenario, Some(service), &mut |steps| {
        for step in steps {
            let Step::Work(time) = step else { continue };
            let ways = [(share, Step::Work(time.clone())), (1.0 - share, Step::Sleep(time.clone()))];
            *step = Step::Branch(ways.map(|(weight, step)| Way { weight, steps: vec![step] }).into());
        }
    });
}

/// Makes `share` of the requests of `service` hold `lock` during each step of its own time. The step stays whole, for the
/// same reason as in [`turn_into_waiting`].
pub(super) fn hold_lock(scenario: &mut Scenario, service: &String, lock: &str, share: f64) {
    edit_steps(scenario, Some(service), &mut |steps| {
        for step in steps.iter_mut().filter(|step| matches!(step, Step::Work(_) | Step::Sleep(_) | Step::RecordedWork))
        {
            let held = Step::Use(Usage { of: lock.to_owned(), to: None, steps: vec![step.clone()] });
            let ways = [(share, held), (1.0 - share, step.clone())].into_iter().filter(|(weight, _)| *weight > 0.0);
            *step = Step::Branch(ways.map(|(weight, step)| Way { weight, steps: vec![step] }).collect());
        }
    });
}

/// Calls `edit` for the lists that are nested in `steps`, and then for `steps`.
fn edit_lists(steps: &mut Vec<Step>, edit: &mut dyn FnMut(&mut Vec<Step>)) {
    for step in steps.iter_mut() {
        match step {
            Step::Branch(ways) | Step::ByDifficulty { ways, .. } => {
                ways.iter_mut().for_each(|way| edit_lists(&mut way.steps, edit));
            }
            Step::ByLength(ways) => ways.iter_mut().for_each(|way| edit_lists(&mut way.steps, edit)),
            Step::Use(usage) => edit_lists(&mut usage.steps, edit),
            _ => {}
        }
    }
    edit(steps);
}

/// Calls `edit` for every list of steps in one service, or in all.
pub(super) fn edit_steps(scenario: &mut Scenario, service: Option<&String>, edit: &mut dyn FnMut(&mut Vec<Step>)) {
    let services = scenario.services.iter_mut().filter(|(name, _)| service.is_none_or(|wanted| wanted == *name));
    services.flat_map(|(_, own)| own.endpoints.values_mut()).for_each(|steps| edit_lists(steps, edit));
}

pub(super) fn scale_times(
    scenario: &mut Scenario,
    service: Option<&String>,
    factor: f64,
    has_waits: bool,
) -> Result<(), String> {
    let mut is_scaled = true;
    edit_steps(scenario, service, &mut |steps| {
        for step in steps {
            is_scaled &= match step {
                Step::Work(time) => time.scale(factor),
                Step::Sleep(time) if has_waits => time.scale(factor),
                step => *step != Step::RecordedWork,
            };
        }
    });
    is_scaled.then_some(()).ok_or_else(|| FROM_FILE.to_owned())
}
