//! Detects drains and rollouts that make no progress.

mod rollouts;

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Action, Service};
use models::chaos::{FaultId, Impact};
use models::cluster::{Command, DelayedCommand, RefusedEvictions};
use models::place::NodeId;
use models::self_healing::Cause;
use models::service::ServiceId;
use sim_core::dist::Recordings;
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::{Distribution, Time};

pub(crate) use self::rollouts::{Obstacle, rollouts};
use crate::metrics::Replication;

/// A drain counts as blocked after this many seconds if the disruption budget would refuse evictions even with all pods
/// ready.
const NEVER_ALLOWED: f64 = 30.0;
/// A drain or rollout that is still stalled when the run ends counts as blocked if it has waited this many seconds plus
/// a pod's startup time.
const UNRESOLVED: f64 = 120.0;
/// A drain that stalls but later resumes counts as blocked if it waited this many seconds plus a pod's startup time.
const RESOLVED: f64 = 300.0;

/// Finds the blocked drains. Each incident is paired with the evictions that a disruption budget refused, or with
/// `None` if the drain is waiting for the control plane.
pub(crate) fn drains<'a>(
    layout: &Layout<'_>,
    replication: &'a Replication,
) -> Vec<(DegradedPeriod, Option<&'a RefusedEvictions>)> {
    let incident = |refused: &'a RefusedEvictions| {
        let (name, service) = layout.scenario.services.get_index(usize::from(refused.service.0))?;
        let timeout = match refused.is_resolved {
            true => RESOLVED + startup(service, None),
            false if refused.budget.desired >= refused.budget.expected && refused.unready.is_none() => NEVER_ALLOWED,
            false => UNRESOLVED + startup(service, None),
        };
        let from = refused.first.as_secs_f64();
        let to = refused.last.as_secs_f64();
        let incident = DegradedPeriod {
            from_s: Some(from),
            to_s: (!refused.is_open(replication.end)).then_some(to),
            worst: (1.0, from),
            ..super::incident(Harm::BlockedDrain, name, refused.nodes.len() as u64, 0)
        };
        let is_incident = to - from >= timeout;
        tracing::debug!(service = name, is_incident, blocked_s = to - from, limit_s = timeout, "tested a drain");
        is_incident.then_some((incident, Some(refused)))
    };
    let cluster = &replication.measure.cluster;
    let mut found: Vec<_> = cluster.refusals.iter().filter_map(incident).collect();
    let mut evictions: BTreeMap<ServiceId, Vec<&DelayedCommand>> = BTreeMap::new();
    for command in &cluster.delayed {
        drained_service(layout, command)
            .into_iter()
            .for_each(|service| evictions.entry(service).or_default().push(command));
    }
    for (service, delayed) in evictions {
        let name = layout.caller(Caller::Service(service));
        for wait in long_waits(delayed) {
            let from = wait.from.as_secs_f64();
            let to = wait.until.map(Time::as_secs_f64);
            let overlaps = |known: &DegradedPeriod| {
                known.subject == name
                    && known.to_s.is_none_or(|end| from <= end)
                    && to.is_none_or(|to| known.from_s <= Some(to))
            };
            if !found.iter().any(|(known, _)| overlaps(known)) {
                let incident = super::incident(Harm::BlockedDrain, name, wait.nodes.len().max(1) as u64, 0);
                found.push((DegradedPeriod { from_s: Some(from), to_s: to, worst: (1.0, from), ..incident }, None));
            }
        }
    }
    found
}

/// Returns the service affected by a delayed eviction or node drain command. If a drain names no service, returns the
/// service with the most replicas, because the drain has not selected its nodes yet.
fn drained_service(layout: &Layout<'_>, delayed: &DelayedCommand) -> Option<ServiceId> {
    match delayed.command {
        Command::Delete { cause: Some(Cause::Drained), .. } => delayed.service,
        Command::Act { action } => {
            let drain = operator_action(layout, action)
                .filter(|action| action.deed.properties().impacts.contains(&Impact::Drain))?;
            let largest = layout.scenario.services.iter().rev().max_by_key(|(_, service)| service.replica_count());
            Some(layout.service(drain.target.service.as_ref().or(largest.map(|(name, _)| name))?))
        }
        _ => None,
    }
}

fn operator_action<'a>(layout: &Layout<'a>, id: FaultId) -> Option<&'a Action> {
    layout.scenario.actions.get(usize::from(id.0).checked_sub(layout.scenario.faults.len())?)
}

/// A period in which commands wait for the control plane.
struct Wait {
    from: Time,
    until: Option<Time>,
    /// The nodes of the pods that the waiting commands delete.
    nodes: BTreeSet<NodeId>,
}

/// Merges the overlapping waits of the `delayed` commands into periods, and returns those that are long or never end.
fn long_waits(mut delayed: Vec<&DelayedCommand>) -> Vec<Wait> {
    delayed.order_by_key(|command| command.issued);
    let mut found: Vec<Wait> = Vec::new();
    for command in delayed {
        match found.last_mut().filter(|last| last.until.is_none_or(|until| command.issued <= until)) {
            Some(last) => {
                last.until = last.until.zip(command.applied).map(|(a, b)| a.max(b));
                last.nodes.extend(command.node);
            }
            None => found.push(Wait {
                from: command.issued,
                until: command.applied,
                nodes: command.node.into_iter().collect(),
            }),
        }
    }
    found.retain(|wait| wait.until.is_none_or(|until| until.since(wait.from).as_secs_f64() >= UNRESOLVED));
    found
}

/// The mean time in seconds from the scheduling of a pod until its probes can pass. Distributions that use recorded
/// samples are ignored, because the recordings are not available here.
pub(super) fn startup(service: &Service, of_version: Option<&Distribution>) -> f64 {
    let times = [service.pod.pull.as_ref(), of_version.or(service.pod.startup.as_ref())].into_iter().flatten();
    let times = times.chain(service.pod.containers.iter().filter_map(|container| container.startup.as_ref()));
    let means = times.filter_map(|time| time.mean(&Recordings::default()));
    let probes = service.probes().into_iter().filter_map(|(.., probe)| probe);
    let probes = probes
        .chain(service.pod.containers.iter().flat_map(|container| container.all_probes()).map(|(.., probe)| probe));
    let attach = service.stateful.and_then(|set| set.volume).map_or(0.0, |volume| volume.attach_time().as_secs_f64());
    attach + means.sum::<f64>() + probes.map(|probe| probe.initial_delay.as_secs_f64()).fold(0.0, f64::max)
}
