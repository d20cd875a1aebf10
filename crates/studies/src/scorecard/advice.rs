//! Suggests a fix for each scorecard finding: a `--set` override if one override is enough, and otherwise a description
//! of the change.

use gameday_loader::layout::Caller;
use gameday_loader::schema::{Scenario, Step, split_reference, walk};
use gameday_loader::text::key;
use models::policy::CallPolicy;

use super::goodput::name;

/// A call site in the scenario file: its path and its policies.
type CallSite<'a> = (String, &'a [CallPolicy]);

/// The first call site from `caller` to `service` whose policies match the predicate `lack`.
fn find_call_site<'a>(
    scenario: &'a Scenario,
    caller: Caller,
    service: usize,
    lack: impl Fn(&[CallPolicy]) -> bool,
) -> Option<CallSite<'a>> {
    let to = name(scenario, service);
    let mut found: Vec<CallSite<'a>> = Vec::new();
    match caller {
        Caller::Service(id) => {
            let (caller, service) = scenario.services.get_index(usize::from(id.0))?;
            for (endpoint, steps) in &service.endpoints {
                walk(&format!("services.{}.endpoints.{}", key(caller), key(endpoint)), steps, &mut |path, step| {
                    let calls = step.calls().iter().enumerate().filter(|(_, call)| split_reference(&call.to).0 == to);
                    found.extend(calls.map(|(index, call)| (step.path_of_call(path, index), &call.policies[..])));
                });
            }
        }
        Caller::Workload(id) => {
            let (name, workload) = scenario.workloads.get_index(usize::from(id.0))?;
            found.push((format!("workloads.{}", key(name)), &workload.policies));
        }
        Caller::Probes | Caller::Component(_) => {}
    }
    found.into_iter().find(|(_, policies)| lack(&scenario.expand_bundles(policies)))
}

/// Suggests a timeout for calls from `caller` to `service`.
pub(super) fn timeout(scenario: &Scenario, caller: Caller, service: usize) -> String {
    let lacks = |policies: &[CallPolicy]| {
        !policies.iter().any(|policy| {
            matches!(policy, CallPolicy::Timeout(_) | CallPolicy::Deadline(_) | CallPolicy::AdaptiveTimeout(_))
        })
    };
    match find_call_site(scenario, caller, service, lacks) {
        Some((path, [])) => set(&format!("{path}.policies=[Timeout(\"1s\")]")),
        Some((path, policies)) => set(&format!("{path}.policies[{}]=Timeout(\"1s\")", policies.len())),
        None => format!("a shorter timeout on calls to {}", name(scenario, service)),
    }
}

/// Suggests `policy` as the outermost policy on calls from `caller` to `service`.
pub(super) fn outermost(scenario: &Scenario, caller: Caller, service: usize, policy: &str) -> String {
    match find_call_site(scenario, caller, service, <[CallPolicy]>::is_empty) {
        Some((path, _)) => set(&format!("{path}.policies=[{policy}]")),
        None => format!("{policy} as the first policy on calls to {}", name(scenario, service)),
    }
}

/// Suggests changing `setting` in the first retry policy on calls to `service`, from any caller.
pub(super) fn retries(scenario: &Scenario, service: usize, setting: &str) -> String {
    let services = (0..scenario.services.len()).map(|id| Caller::Service(models::service::ServiceId(id as u16)));
    let workloads = scenario.workloads.values().enumerate().filter(|(_, workload)| {
        workload.targets().iter().any(|(_, to)| split_reference(to).0 == name(scenario, service))
    });
    let workloads = workloads.map(|(id, _)| Caller::Workload(models::requests::workload::WorkloadId(id as u16)));
    let is_retry = |policy: &CallPolicy| matches!(policy, CallPolicy::Retry(_));
    let retrying = services.chain(workloads).find_map(|caller| {
        let (path, policies) = find_call_site(scenario, caller, service, |policies| policies.iter().any(is_retry))?;
        Some(format!("{path}.policies[{}].{setting}", policies.iter().position(is_retry)?))
    });
    retrying.map_or_else(|| format!("a Retry policy with {setting}"), |path| set(&path))
}

/// Suggests a way to detect a hung pod of `service`: a readiness probe, or else passive health checks.
pub(super) fn health(scenario: &Scenario, service: usize) -> String {
    let path = format!("services.{}", key(name(scenario, service)));
    let settings = &scenario.services[service];
    let is_alone = |steps: &[Step]| steps.iter().all(|step| step.calls().is_empty() && !matches!(step, Step::Use(_)));
    let endpoint = settings.endpoints.iter().find(|(_, steps)| is_alone(steps)).map(|(name, _)| name);
    match endpoint.filter(|_| settings.probes.readiness.is_none()) {
        Some(endpoint) => set(&format!("{path}.probes.readiness=(endpoint: \"{endpoint}\", period: \"2s\")")),
        None => set(&format!("{path}.health=(max_fails: 3)")),
    }
}

/// Formats an override as a `--set` argument, quoted for a shell.
pub(super) fn set(change: &str) -> String {
    format!("--set '{}'", change.replace('\'', "'\\''"))
}
