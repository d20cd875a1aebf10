//! Separates what a scenario demands of a system from the design of that system.
//!
//! A team can choose three or four replicas, but not 40 or 400 req/s. A study therefore treats two configurations as
//! alternatives only if they face the same demands.

use gameday_loader::schema::{Fault, Scenario, Workload};
use sim_core::rng::hash_name;

/// Hashes the demands of `scenario`: its traffic, faults, released versions, initial state, network, duration and
/// checks.
pub(crate) fn demands_hash(scenario: &Scenario) -> u64 {
    // Every field is named, so that a new one must be classified.
    let Scenario {
        workloads,
        faults,
        actions,
        releases,
        network,
        duration,
        warm_up,
        expect,
        steady_state,
        min_resilience_score,
        allow,
        unknowns,
        not_modelled,
        estimate_over,
        // The design, apart from the state in which it begins.
        nodes,
        services,
        // The design.
        regions: _,
        cluster: _,
        quotas: _,
        components: _,
        bundles: _,
        pipelines: _,
        monitoring: _,
        guard: _,
        // Neither.
        name: _,
        description: _,
        seed: _,
        replications: _,
        sample_every: _,
        scorecard: _,
        search: _,
        task: _,
        calibration: _,
    } = scenario;
    let traffic = Vec::from_iter(workloads.values().map(traffic));
    let faults = Vec::from_iter(faults.iter().map(Fault::as_demand));
    let actions = Vec::from_iter(actions.iter().filter(|action| !action.deed.properties().is_response));
    // The strategy of a rollout is part of the design.
    let versions = releases.iter().map(|release| (&release.service, &release.when, release.version.as_demand()));
    let versions = Vec::from_iter(versions);
    let checks = (expect, steady_state, min_resilience_score, allow, unknowns, not_modelled, estimate_over);

    let cordoned = Vec::from_iter(nodes.values().flat_map(|pool| &pool.cordoned));
    let down = Vec::from_iter(nodes.values().flat_map(|pool| &pool.down));
    let running = Vec::from_iter(services.iter().filter_map(|(name, service)| Some((name, service.running.as_ref()?))));
    let initial_state = (cordoned, down, running);

    hash_name(&format!("{:?}", (traffic, faults, actions, versions, network, duration, warm_up, checks, initial_state)))
}

/// `workload` without the settings of its clients, and the number of its persistent clients.
fn traffic(workload: &Workload) -> (Workload, Option<u32>) {
    let traffic = Workload { policies: Vec::new(), connection: None, clients: None, priority: 0, ..workload.clone() };
    (traffic, workload.clients.as_ref().map(|clients| clients.count))
}
