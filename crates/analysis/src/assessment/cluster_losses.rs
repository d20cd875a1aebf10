//! Finds what a cluster has lost in one replication without its requests showing the harm.

use std::collections::{BTreeMap, BTreeSet};

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_loader::layout::{Layout, each_call};
use gameday_loader::schema::{CONTROL_PLANE_LABELS, Fault, NodePool, PodCondition, PodOwner, split_reference};
use gameday_loader::text::{Code, Problem, key};
use models::chaos::NodeLoss;
use models::consensus::ConsensusGroupId;
use models::place::NodeId;
use models::stateful::{StallReason, VolumeScope};
use sim_core::Time;
use sim_core::condition::ConditionKind;

use super::gap_exposure::ExposedGap;
use crate::metrics::{Replication, stateful_set_stalls};

pub(super) fn find(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let mut found = unobserved_losses(layout, replication);
    found.extend(permanent_losses(layout, replication));
    found.extend(lost_control_plane(layout, replication));
    found
}

/// Finds the services of a live cluster that nothing calls, and that end the run without a ready pod or, for a
/// StatefulSet, without a majority. The real system may well need them.
fn unobserved_losses(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let scenario = layout.scenario;
    let mut unready: BTreeMap<usize, usize> = BTreeMap::new();
    for (set, _) in &replication.measure.cluster.unready {
        *unready.entry(layout.pods[usize::from(set.0)].service.0.into()).or_default() += 1;
    }
    let mut called = BTreeSet::new();
    if !unready.is_empty() {
        each_call(scenario, &mut |_, to, _| _ = called.insert(split_reference(to).0.to_owned()));
    }
    let loss = |(index, unready): (usize, usize)| {
        let (name, service) = scenario.services.get_index(index)?;
        let pods = service.initial_pods();
        let before = pods.iter().filter(|pod| pod.condition == PodCondition::Ready).count();
        let after = pods.len().saturating_sub(unready);
        let needed = if service.stateful.is_some() { pods.len() / 2 + 1 } else { 1 };
        (after < needed && before >= needed && !called.contains(name) && service.owner != PodOwner::Nobody).then(|| {
            let message = format!(
                "{name} ends the run with {after} of its {} pods ready, and no call shows what that breaks",
                pods.len()
            );
            let problem = Problem::new(Code::Unmeasured, format!("services.{}", key(name)), message)
                .help("add the calls to it, or remove its `running` if nothing needs it");
            ExposedGap { service: Some(name.clone()), ..ExposedGap::new(ConditionKind::Gap, problem) }
        })
    };
    unready.into_iter().filter_map(loss).collect()
}

/// Finds the pods that are gone for good although requests may still succeed: those without a controller, and those
/// whose volume is on a healthy node, or in a healthy zone, that cannot run them.
fn permanent_losses(layout: &Layout<'_>, replication: &Replication) -> Vec<ExposedGap> {
    let (scenario, cluster) = (layout.scenario, &replication.measure.cluster);
    let gap = |set: usize, message: String, help: &str| {
        let (name, _) = scenario.services.get_index(usize::from(layout.pods[set].service.0))?;
        let problem = Problem::new(Code::Unmeasured, format!("services.{}", key(name)), message).help(help);
        Some(ExposedGap { service: Some(name.clone()), ..ExposedGap::new(ConditionKind::Gap, problem) })
    };
    let is_down = |own: &InjectionRecord| {
        own.ended.is_none_or(|ended| ended >= replication.end)
            && scenario.faults.get(usize::from(own.fault.0)).is_some_and(loses_nodes)
    };
    let lost_pods =
        replication.measure.chaos.injections.iter().filter(|own| is_down(own)).flat_map(|own| &own.reach.pods);
    let in_outage = BTreeSet::from_iter(lost_pods.map(|(set, _)| layout.pods[usize::from(set.0)].service));
    let mut found = Vec::new();
    for stall in cluster.stalls.iter().filter(|stall| stall.until.is_none()) {
        let is_stranded = match stall.reason {
            // A pod is meant to wait for its node while that is drained.
            StallReason::VolumeOutOfReach(VolumeScope::Node, home) => {
                let mut injections = replication.measure.chaos.injections.iter();
                stall.from > Time::ZERO && !injections.any(|own| own.reach.nodes.contains(&home.node))
            }
            reason => matches!(reason, StallReason::VolumeOutOfReach(VolumeScope::Zone, _)),
        };
        if is_stranded && !in_outage.contains(&layout.pods[usize::from(stall.replica_set.0)].service) {
            let message =
                format!("at the end of the run, {}", stateful_set_stalls::describe(layout, replication, stall));
            found.extend(gap(stall.replica_set.0.into(), message, "make room for the pod where its volume is"));
        }
    }
    for (set, meter) in cluster.replica_sets.iter().enumerate() {
        let Some((name, service)) = scenario.services.get_index(usize::from(layout.pods[set].service.0)) else {
            continue;
        };
        let [before, after] = [meter.counts.first(), meter.counts.last()].map(|own| own.map_or(0, |own| own.1));
        let before = if service.groups.is_empty() { service.replica_count() } else { before };
        let has_pods = after > 0 || !service.groups.is_empty();
        if after < before && has_pods && service.owner == PodOwner::Nobody {
            let message =
                format!("{} of the {before} pods of {name} are gone, because nothing replaces them", before - after);
            found.extend(gap(set, message, "remove its `owner` if the other pods can do their work"));
        }
    }
    found
}

fn loses_nodes(fault: &Fault) -> bool {
    fault.what.properties().node_loss.is_some()
}

/// Returns a gap if the loss of control plane nodes leaves etcd without a quorum. The simulated control plane does not
/// run on nodes, so it would continue to replace pods.
fn lost_control_plane(layout: &Layout<'_>, replication: &Replication) -> Option<ExposedGap> {
    let scenario = layout.scenario;
    let pools = scenario.nodes.values().flat_map(|pool| std::iter::repeat_n(pool, pool.count as usize));
    let has_role = |pool: &NodePool| CONTROL_PLANE_LABELS.iter().any(|label| pool.labels.contains_key(*label));
    let members = BTreeSet::from_iter(pools.zip(0..).filter(|(pool, _)| has_role(pool)).map(|(_, node)| NodeId(node)));
    let injections = &replication.measure.chaos.injections;
    let mut groups = injections.iter().flat_map(|own| &own.reach.members).map(|(group, _)| *group);
    if members.is_empty() || groups.any(|group| group == ConsensusGroupId::ControlPlane) {
        return None;
    }
    let fault = |own: &InjectionRecord| scenario.faults.get(usize::from(own.fault.0));
    let losses = injections.iter().filter(|own| fault(own).is_some_and(loses_nodes));
    let losses = losses.filter(|own| own.reach.nodes.iter().any(|node| members.contains(node)));
    let named = scenario.named_nodes();
    let lost_at = |time| {
        let lasts = |own: &&InjectionRecord| {
            let is_final =
                fault(own).is_some_and(|fault| fault.what.properties().node_loss == Some(NodeLoss::Permanent));
            own.begun <= time && (is_final || own.ended.is_none_or(|ended| ended > time))
        };
        let hit = losses.clone().filter(lasts).flat_map(|own| own.reach.nodes.iter().copied());
        let down = named.iter().filter(|node| node.is_down).map(|node| NodeId(node.number));
        BTreeSet::from_iter(hit.chain(down)).intersection(&members).count()
    };
    let lost = losses.clone().map(|own| lost_at(own.begun)).max()?;
    let message = format!(
        "the faults leave {} of the {} control plane nodes, so a real cluster would stop replacing pods and updating endpoints",
        members.len() - lost,
        members.len()
    );
    let help = "set `cluster.control_plane: Raft()`, and add a `LoseMembers` fault at the same time";
    let problem = Problem::new(Code::Unmeasured, "cluster.control_plane", message).help(help);
    (2 * lost >= members.len()).then(|| ExposedGap::new(ConditionKind::Gap, problem))
}
