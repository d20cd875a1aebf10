//! Finds the recoveries of one replication that are cleaner in the simulation than they may be in the real system.

use gameday_loader::layout::Layout;
use gameday_loader::schema::Allowance;
use gameday_loader::text::{Code, Problem, key};
use models::requests::attribution::Mechanism;
use sim_core::condition::ConditionKind;

use super::evidence::whole_seconds;
use super::gap_exposure::ExposedGap;
use crate::metrics::Replication;

pub(super) fn find(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let pools = layout.scenario.components.iter().filter_map(|(name, component)| {
        component.properties().client_connections().filter(|connections| connections.keeps_former_primary.is_none())?;
        Some((name, component.connects_to()?))
    });
    let failovers = pools.filter_map(|(pool, server)| followed_failover(layout, replication, pool, server));
    failovers.chain(full_node(layout, replication)).chain(saturated_servers(layout, replication)).collect()
}

/// A simulated broker, shared cache or store has no queue that could grow while it is slow.
fn saturated_servers(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let mut gaps = Vec::new();
    for name in layout.scenario.components.keys() {
        if replication.measure.cluster.mechanisms.contains_key(&Mechanism::SaturatedServer(layout.component(name))) {
            let message =
                format!("a fault slows {name} down so much that it may saturate, and its capacity is not modelled");
            let help = "model its server as a service with `Work` steps, or use Latency if you know that it keeps up";
            let problem = Problem::new(Code::Unmeasured, format!("components.{}", key(name)), message).help(help);
            gaps.push(ExposedGap::new(ConditionKind::Gap, problem));
        }
    }
    gaps
}

/// A simulated node that runs out of memory only loses a container. A real one can stall, and lose all its pods.
fn full_node(layout: &Layout<'_>, replication: &Replication) -> Option<ExposedGap> {
    let first = replication.measure.cluster.mechanisms.get(&Mechanism::FullNode)?.first()?;
    let message = format!(
        "a node runs out of memory at {}, and a real node can then stall and lose all its pods",
        whole_seconds(first.as_secs_f64())
    );
    let help = "set memory limits that fit the nodes, or add `allow: [FullNode]` if yours reserve enough to stay ready";
    let gap = ExposedGap::new(ConditionKind::Gap, Problem::new(Code::Unmeasured, "nodes", message).help(help));
    Some(ExposedGap { is_allowed: layout.scenario.allow.contains(&Allowance::FullNode), ..gap })
}

/// By default, a pool leaves a former primary at once. That is a guess if the former primary keeps running, except in a
/// StatefulSet, whose operator restarts a server to demote it.
fn followed_failover(layout: &Layout<'_>, replication: &Replication, pool: &str, server: &str) -> Option<ExposedGap> {
    let scenario = layout.scenario;
    let service = scenario.services.get(server).filter(|own| own.stateful.is_none())?;
    let is_replaced = |mechanism: &Mechanism| {
        let Mechanism::RunningPrimaryReplaced(id) = mechanism else { return false };
        scenario.components.get_index(usize::from(id.0)).is_some_and(|(name, _)| scenario.keeps(service, name))
    };
    replication.measure.cluster.mechanisms.keys().find(|own| is_replaced(own))?;
    let message = format!(
        "{pool} follows the failover of {server} at once, but the former primary keeps running, and a real pool can \
         keep writing to it"
    );
    let help = "set `keeps_former_primary: true`, or `false` if the driver closes a connection whose write is refused";
    let problem = Problem::new(Code::Unmeasured, format!("components.{}", key(pool)), message).help(help);
    Some(ExposedGap { service: Some(server.to_owned()), ..ExposedGap::new(ConditionKind::Gap, problem) })
}
