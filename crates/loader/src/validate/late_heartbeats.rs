//! Says when loss or delay could make real heartbeats time out that only a cut stops in the simulation.

use models::chaos::{Disruption, Impact};
use models::component::Component;
use sim_core::SimDuration;

use super::gaps::KnownGap;
use crate::schema::Scenario;
use crate::text::{Code, Problem};

/// Up to these shares of lost packets, TCP delivers the heartbeats of replicas, and of consumers and nodes, in time.
const HARMLESS_LOSS: f64 = 0.05;
const HARMLESS_LOSS_FOR_SESSIONS: f64 = 0.3;

pub(super) const NO_FAILOVER: &str =
    "its writes are delayed, but late heartbeats cause no failover; use Partition, or `Lease` failover";

/// Whether the real replicas of a database could take their leader for dead.
pub(super) fn may_cause_failover(component: &Component, impacts: &[Impact]) -> bool {
    let timeout = component.properties().primary().and_then(|primary| primary.heartbeat_timeout);
    timeout.is_some_and(|duration| exceed(impacts, duration / 4, HARMLESS_LOSS))
}

/// Whether real brokers could take the consumers of a stream or queue for dead.
pub(super) fn may_expel_consumers(component: &Component, impacts: &[Impact]) -> bool {
    let timeout = component.properties().broker.and_then(|broker| broker.heartbeat_timeout);
    timeout.is_some_and(|duration| exceed(impacts, duration / 3, HARMLESS_LOSS_FOR_SESSIONS))
}

/// What a network fault can do to a heartbeat. On a saturated link, a heartbeat waits behind a full buffer.
pub(super) fn worst_impacts(fault: &Disruption) -> Vec<Impact> {
    match fault {
        Disruption::Bandwidth(link) => vec![Impact::Delay(link.time_for(link.buffer.max(link.message)).as_secs_f64())],
        _ => fault.properties().impacts,
    }
}

fn exceed(impacts: &[Impact], delay: SimDuration, loss: f64) -> bool {
    impacts.iter().any(|impact| match impact {
        Impact::Delay(seconds) => *seconds >= delay.as_secs_f64(),
        Impact::PacketLoss(share) => *share > loss,
        _ => false,
    })
}

/// A gap for everything whose heartbeats `network.loss` could hold up.
pub(super) fn gaps(scenario: &Scenario) -> Vec<KnownGap> {
    let loss = scenario.network.as_ref().map_or(0.0, |network| network.loss.fraction());
    let impacts = [Impact::PacketLoss(loss)];

    let mut senders = Vec::new();
    for (name, component) in &scenario.components {
        if may_cause_failover(component, &impacts) || may_expel_consumers(component, &impacts) {
            senders.push(format!("{name:?}"));
        }
    }
    if loss > HARMLESS_LOSS_FOR_SESSIONS && scenario.has_cluster() {
        senders.push("the nodes".to_owned());
    }

    let mut gaps = Vec::new();
    for sender in senders {
        let message = format!("the effect of so much loss on the heartbeats of {sender} is not modelled");
        let problem = Problem::new(Code::Unmeasured, "network.loss", message);
        gaps.push(KnownGap::new(problem.help("use Partition to test heartbeats that time out"), None, &[]));
    }
    gaps
}
