//! Separates what a scenario demands of a system from the design of that system.
//!
//! A team can choose three or four replicas, but not 40 or 400 req/s. A study therefore treats two configurations as
//! alternatives only if they face the same demands.

use language::extensions::Extensions;
use language::schema::{Scenario, Workload};
use models::chaos::operator::OperatorAction;
use sim_core::rng::hash_name;

/// Hashes the demands of `scenario`: its traffic, faults, released versions, network, duration and checks.
pub(crate) fn demands_hash(scenario: &Scenario, extensions: &Extensions) -> u64 {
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
        // The design.
        regions: _,
        cluster: _,
        nodes: _,
        services: _,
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
        not_modelled: _,
        calibration: _,
    } = scenario;
    let traffic = Vec::from_iter(workloads.values().map(traffic));
    let actions = Vec::from_iter(actions.iter().filter(|action| is_stress(&action.deed)));
    // The strategy of a rollout is part of the design.
    let versions = Vec::from_iter(releases.iter().map(|release| (&release.service, &release.when, &release.version)));
    let checks = (expect, steady_state, min_resilience_score);
    let extended = Vec::from_iter(extensions.written().filter(|(path, _)| !is_design(path)));
    hash_name(&format!("{:?}", (traffic, faults, actions, versions, network, duration, warm_up, checks, extended)))
}

/// Whether the extension setting at `path` is part of the design. A setting in any other place counts as a demand, so
/// that a new one cannot make a sweep pass on its mildest value.
fn is_design(path: &str) -> bool {
    let is_initial_state = [".down", ".cordoned", ".running"].iter().any(|name| path.ends_with(name));
    match path.split(['.', '[']).next() {
        Some("regions" | "cluster" | "quotas" | "nodes" | "services" | "components") => !is_initial_state,
        // A team chooses the probes of a new version, the lock timeout of its migration and the surge of an upgrade.
        Some("releases") => true,
        Some("faults") => path.ends_with(".replace"),
        _ => false,
    }
}

/// Whether `action` can cause a failure. The other actions respond to one, so a team chooses them.
fn is_stress(action: &OperatorAction) -> bool {
    matches!(action, OperatorAction::Load(_) | OperatorAction::Drain(_) | OperatorAction::Stop(_))
}

/// `workload` without the settings of its clients, and the number of its persistent clients.
fn traffic(workload: &Workload) -> (Workload, Option<u32>) {
    let traffic = Workload { policies: Vec::new(), connection: None, clients: None, priority: 0, ..workload.clone() };
    (traffic, workload.clients.as_ref().map(|clients| clients.count))
}
