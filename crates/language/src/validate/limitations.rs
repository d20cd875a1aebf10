//! Detects the entries of docs/limitations.md that can turn a failure into a pass in this scenario.

use models::chaos::Disruption;
use models::component::Component;

use super::gaps::KnownGap;
use crate::schema::{Exposure, Fault, Scenario, Step, walk};
use crate::text::{Code, Problem, key};

pub(super) fn gaps(scenario: &Scenario) -> Vec<KnownGap> {
    let mut gaps = Vec::new();
    for (index, fault) in scenario.faults.iter().enumerate() {
        gaps.extend(idle_connections(scenario, index, fault));
        gaps.extend(connections_to_lost_primary(scenario, index, fault));
    }
    gaps.extend(locking_migrations(scenario));
    gaps
}

fn gap(path: String, message: String, help: &str, service: &str, event: Exposure) -> KnownGap {
    KnownGap::new(Problem::new(Code::Unmeasured, path, message).help(help), Some(service), &[event])
}

/// Long-lived clients send nothing once they are connected, so they do not notice a server that keeps their
/// connections open but no longer works.
fn idle_connections(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let keeps_connections = matches!(
        fault.what,
        Disruption::Pause(_) | Disruption::Partition(_) | Disruption::Errors(_) | Disruption::Slow(_)
    );
    let service = fault.target.service.as_deref().filter(|_| keeps_connections)?;
    let only_connect = !scenario.workloads.is_empty() && scenario.workloads.values().all(|own| own.clients.is_some());
    let message =
        format!("connected clients send no messages, so they do not notice {} on {service}", fault.what.name());
    let help = "add a workload with a `rate` for their messages";
    only_connect.then(|| gap(format!("faults[{index}].what"), message, help, service, Exposure::Fault))
}

/// Calls to a database follow a failover at once. A real client that multiplexes its calls on one connection keeps
/// using it until TCP gives up, if the old primary is lost without a reset.
fn connections_to_lost_primary(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let is_silent = matches!(fault.what, Disruption::LoseNodes(_) | Disruption::Partition(_));
    let name = fault.target.service.as_deref().filter(|_| is_silent)?;
    let service = scenario.services.get(name)?;
    let is_database = |(component, settings): (&String, &Component)| {
        matches!(settings, Component::Database(_)) && scenario.keeps(service, component)
    };
    let has_connections = scenario.services.values().any(|caller| caller.upstreams.contains_key(name));
    let is_exposed = has_connections && service.replica_count() > 1 && scenario.components.iter().any(is_database);
    let message = format!(
        "the callers of {name} follow a failover at once, but real ones can keep their connection to a lost primary \
         for 15 minutes"
    );
    let help = "test those connections in a scenario without the `Database`, with `balancing: L4`";
    is_exposed.then(|| gap(format!("faults[{index}].what"), message, help, name, Exposure::Fault))
}

/// A migration takes its lock at once. A real one waits for open transactions, and blocks all other queries meanwhile.
fn locking_migrations(scenario: &Scenario) -> impl Iterator<Item = KnownGap> {
    scenario.releases.iter().enumerate().filter_map(|(index, release)| {
        let migration = release.version.migration.as_ref().filter(|migration| migration.locks)?;
        let holder = long_transaction(scenario, &migration.of)?;
        let message = format!(
            "the migration of {} does not wait for the transactions of {holder}; a real one blocks all queries until \
             they end",
            key(&migration.of)
        );
        let help =
            "add the time of the longest transaction to its `takes`, and remove the `Sleep` from that transaction";
        let path = format!("releases[{index}].version.migration");
        Some(gap(path, message, help, &release.service, Exposure::Release))
    })
}

/// The first service that waits, in a `Sleep` step, while it holds a transaction of `database`.
fn long_transaction<'a>(scenario: &'a Scenario, database: &str) -> Option<&'a String> {
    let waits = |step: &Step| {
        let Step::Use(usage) = step else { return false };
        usage.of == database
            && usage.to.as_deref() == Some("transaction")
            && usage.steps.iter().any(|nested| matches!(nested, Step::Sleep(_)))
    };
    let (name, _) = scenario.services.iter().find(|(_, service)| {
        let mut found = false;
        service.endpoints.values().for_each(|steps| walk("", steps, &mut |_, step| found |= waits(step)));
        found
    })?;
    Some(name)
}
