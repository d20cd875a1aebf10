//! Lists the safeguards that a recommended change removes. The scenario may have no fault that would show their loss.

use gameday_loader::schema::{Scenario, Service};

/// What `after` gives up compared with `before`, as noun phrases such as "the redundancy of web (1 replica)".
pub fn given_up(before: &Scenario, after: &Scenario) -> Vec<String> {
    let services = || before.services.iter().filter_map(|(name, old)| Some((name, old, after.services.get(name)?)));
    let lost = |has: fn(&Service) -> bool| {
        let names = services().filter(|(_, old, new)| has(old) && !has(new)).map(|(name, ..)| name.as_str());
        Some(names.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
    };
    let nodes = |scenario: &Scenario| scenario.nodes.values().map(|pool| pool.count).sum::<u32>();
    let found = [
        lost(|service| fewest_replicas(service) > 1).map(|names| format!("the redundancy of {names} (1 replica)")),
        (nodes(before) > 1 && nodes(after) == 1).then(|| "the redundancy of the cluster (1 node)".to_owned()),
        lost(|service| service.probes.readiness.is_some()).map(|names| format!("the readiness probe of {names}")),
        lost(|service| service.probes.liveness.is_some()).map(|names| format!("the liveness probe of {names}")),
        lost(|service| service.budget.is_some()).map(|names| format!("the disruption budget of {names}")),
    ];
    found.into_iter().flatten().collect()
}

fn fewest_replicas(service: &Service) -> u32 {
    service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.min)
}
