//! Cluster metrics, series and tables: replicas, scaling, self-healing, probes, nodes and cost.

use gameday_engine::measure::cluster::{ClusterMeter, RecoveryEnd, ReplicaSetMeter};
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::api::Reading;
use models::cluster::ClusterGauge;
use models::component::model_server::OUTPUT_TOKENS;
use models::consensus::{ConsensusGroupId, Status};
use models::raft::{MemberId, Role};
use models::self_healing::{Action, Cause};
use models::service::ServiceId;
use sim_core::logs::{Healing, HealingEnd, Logs, MemberRole, MemberStatus, Placement, Scaling, Unplaced};
use sim_core::metric_value::MetricValue;
use sim_core::results::{Group, Series};
use sim_core::{Time, metric};

use super::{Replication, chaos};

/// The metrics of a service's replicas, for a scenario that has a cluster.
pub(super) fn service(layout: &Layout<'_>, replication: &Replication, index: usize) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    let (name, service) = scenario.services.get_index(index).expect("a service of the scenario");
    let measure = &replication.measure;
    let meters: Vec<&ReplicaSetMeter> = pods_of(layout, index, &measure.cluster).collect();
    let metric = |metric: &str, unit, value| MetricValue::new("service", name, metric, unit, value);
    let counts = totals(&meters);
    let most = |select: fn(&(Time, u32, u32)) -> u32| counts.iter().map(select).max().map_or(f64::NAN, f64::from);
    let running = &measure.services[index].gauges[3];
    let hours = measure.measured(replication.end).as_secs_f64() / 3_600.0;
    let sum = |select: fn(&ReplicaSetMeter) -> u64| meters.iter().map(|meter| select(meter)).sum::<u64>() as f64;
    let mut list = vec![
        metric(metric::REPLICAS_MEAN, "replicas", running.mean()),
        metric(metric::REPLICAS_DESIRED_MAX, "replicas", most(|&(_, desired, _)| desired)),
        metric(metric::REPLICAS_READY_MAX, "replicas", most(|&(_, _, ready)| ready)),
        metric(metric::REPLICAS_DESIRED_END, "replicas", counts.last().map_or(f64::NAN, |last| f64::from(last.1))),
        metric(metric::REPLICA_HOURS, "h", running.mean() * hours).lower(),
    ];
    if scenario.is_scaled(service) {
        list.push(metric(metric::SCALED_OUT, "times", sum(|meter| meter.scaled_out)));
        list.push(metric(metric::SCALED_IN, "times", sum(|meter| meter.scaled_in)));
        let errors: Vec<f64> = meters
            .iter()
            .filter(|meter| meter.forecast_error.count() > 0)
            .map(|meter| meter.forecast_error.mean())
            .collect();
        let error = if errors.is_empty() { f64::NAN } else { 100.0 * errors.iter().sum::<f64>() / errors.len() as f64 };
        list.push(metric("forecast_error", "%", error));
    }
    if service.gitops.is_some() {
        let reverts = measure.cluster.reverted.iter().filter(|revert| usize::from(revert.service.0) == index);
        list.push(metric("gitops_reverts", "times", reverts.count() as f64).counted().lower());
    }
    // A later version can have other probes.
    let has_run = |kind: &_| meters.iter().any(|meter| meter.probes.contains_key(kind));
    for (label, kind, _) in service.probes().into_iter().filter(|(_, kind, own)| own.is_some() || has_run(kind)) {
        let count = |which: fn(&(u64, u64)) -> u64| {
            meters.iter().filter_map(|meter| meter.probes.get(&kind)).map(which).sum::<u64>()
        };
        list.push(metric(&format!("probes.{label}.ok"), "probes", count(|&(ok, _)| ok) as f64));
        list.push(metric(&format!("probes.{label}.failed"), "probes", count(|&(_, failed)| failed) as f64));
    }
    list
}

/// The metrics of the cluster as a whole.
pub(super) fn metrics(layout: &Layout<'_>, replication: &Replication) -> Vec<MetricValue> {
    let scenario = layout.scenario;
    if !scenario.has_cluster() {
        return Vec::new();
    }
    let cluster = &replication.measure.cluster;
    let metric = |metric: &str, unit: &str, value| MetricValue::new("cluster", "", metric, unit, value);
    let mean =
        |gauge: ClusterGauge| super::mean(cluster.gauges.iter().map(|(_, values)| values[gauge as usize] as f64));
    let share = |part: ClusterGauge, whole: ClusterGauge| {
        100.0 * mean(part) / Some(mean(whole)).filter(|whole| *whole > 0.0).unwrap_or(f64::NAN)
    };
    let memory_used = if knows_memory(scenario) {
        share(ClusterGauge::MemoryUsed, ClusterGauge::MemoryAllocatable)
    } else {
        f64::NAN
    };
    let mut list = vec![
        metric("nodes", "nodes", mean(ClusterGauge::Nodes)),
        metric(metric::NODES_READY, "nodes", mean(ClusterGauge::ReadyNodes)),
        metric(metric::PODS_PENDING, "pods", mean(ClusterGauge::PendingPods)).lower(),
        metric(metric::PODS_RUNNING, "pods", mean(ClusterGauge::RunningPods)),
        metric(metric::PODS_ENDING, "pods", mean(ClusterGauge::EndingPods)),
        metric(metric::CPU_REQUESTED, "%", share(ClusterGauge::CpuRequested, ClusterGauge::CpuAllocatable)),
        metric(metric::CPU_USED, "%", share(ClusterGauge::CpuUsed, ClusterGauge::CpuAllocatable)),
        metric(metric::MEMORY_REQUESTED, "%", share(ClusterGauge::MemoryRequested, ClusterGauge::MemoryAllocatable)),
        metric("memory.used", "%", memory_used),
        metric(metric::NODE_HOURS, "h", replication.node_hours.iter().sum()).lower().headline(),
        metric("commands", "commands", cluster.commands as f64),
        metric("unschedulable", "attempts", cluster.unschedulable as f64).lower(),
    ];
    // If each region has its own cluster, report the worst value of each leader election metric across the control
    // planes.
    let planes = layout.control_planes().into_iter().map(|id| leaders(replication, id, metric));
    let worse = |mut worst: [MetricValue; 3], other: [MetricValue; 3]| {
        worst.iter_mut().zip(other).for_each(|(worst, other)| worst.value = worst.value.max(other.value));
        worst
    };
    list.extend(planes.reduce(worse).into_iter().flatten());
    if scenario.api().is_some() {
        let readings = || cluster.api.iter().map(|(_, reading)| reading);
        let wait = readings().map(|reading| reading.wait).max().unwrap_or_default();
        list.push(metric("api.load", "%", super::mean(readings().map(|reading| 100.0 * reading.load))));
        list.push(metric("api.wait.max", "s", wait.as_secs_f64()).lower());
        list.push(
            metric(metric::API_REFUSED, "requests", readings().map(|reading| reading.refused).sum::<f64>().round())
                .lower(),
        );
    }
    if scenario.raft_group().is_some() || scenario.api().is_some() {
        list.push(metric(metric::DECISIONS_WAIT_MAX, "s", cluster.decision_wait_max.as_secs_f64()).lower());
    }
    if scenario.nodes.values().any(|pool| pool.capacity.is_some()) {
        list.push(metric(metric::NODES_SOLD_OUT, "nodes", cluster.sold_out as f64).lower());
    }
    if scenario.cluster().provider.is_some() {
        list.push(metric("nodes.launch_wait.max", "s", cluster.launch_wait_max.as_secs_f64()).lower());
    }
    if scenario.has_prices() {
        let Replication { end, on_demand_hours, warm: (measured_from, hours_before), .. } = replication;
        let cost = scenario.cost_of_nodes(*end, on_demand_hours);
        list.push(metric("cost", "$", cost).lower().headline());
        // Exclude the warm-up from the cost per request or token, because the counts exclude it too. The result is NaN
        // if the count is zero.
        let since = cost - scenario.cost_of_nodes(*measured_from, hours_before);
        let cost_of_one = |all: u128| if all > 0 { since / all as f64 } else { f64::NAN };
        list.push(metric("cost_per_request", "$", cost_of_one(replication.measure.run.total().ok().into())).lower());
        let readings = replication.measure.components.iter().flatten();
        let written = readings.filter(|meter| meter.reading.name == OUTPUT_TOKENS).map(|meter| meter.all.sum);
        let tokens = written.reduce(|sum, other| sum + other);
        list.extend(tokens.map(|all| metric(metric::COST_PER_MILLION_TOKENS, "$", 1e6 * cost_of_one(all)).lower()));
    }
    for (cause, action) in Cause::ALL.into_iter().flat_map(|cause| ACTIONS.map(|action| (cause, action))) {
        let name = |what: &str| format!("healing.{}.{}.{what}", action.label(), cause.label());
        let healed = cluster.healed.get(&(cause, action)).cloned().unwrap_or_default();
        list.push(metric(&name("succeeded"), "times", healed.succeeded as f64).higher().rare());
        list.push(metric(&name("failed"), "times", healed.failed as f64).lower().rare());
        list.push(metric(&name("unfinished"), "times", healed.unfinished as f64).lower().rare());
        let took = if healed.took.count() > 0 { healed.took.mean() } else { f64::NAN };
        // The mean duration is NaN, not zero, if no such recovery succeeded.
        list.push(metric(&name("mean"), "s", took).lower());
    }
    list
}

/// A consensus group's number of leader changes, and its total and longest time without a leader.
pub(super) fn leaders(
    replication: &Replication,
    group: ConsensusGroupId,
    metric: impl Fn(&str, &str, f64) -> MetricValue,
) -> [MetricValue; 3] {
    let leaders = replication.measure.cluster.leaders.get(&group).cloned().unwrap_or_default();
    [
        metric("leader_changes", "times", leaders.changes as f64).lower(),
        metric("leaderless", "s", leaders.missing(replication.end).as_secs_f64()).lower(),
        metric(metric::LEADERLESS_MAX, "s", leaders.longest(replication.end).as_secs_f64()).lower(),
    ]
}

/// Each consensus member's sampled role, term and commit index.
pub(super) fn members(layout: &Layout<'_>, replication: &Replication) -> Vec<MemberStatus> {
    let sample = |&(time, group, member, status): &(Time, ConsensusGroupId, MemberId, Status)| MemberStatus {
        t_s: time.as_secs_f64(),
        member: layout.member(group, member),
        role: match status.role {
            Some(Role::Follower) => MemberRole::Follower,
            Some(Role::PreCandidate) => MemberRole::PreCandidate,
            Some(Role::Candidate) => MemberRole::Candidate,
            Some(Role::Leader) => MemberRole::Leader,
            None => MemberRole::Down,
        },
        term: status.term,
        commit: status.commit,
    };
    replication.measure.cluster.members.rows.iter().map(sample).collect()
}

/// Whether any service declares its memory use.
fn knows_memory(scenario: &Scenario) -> bool {
    scenario.services.values().any(|service| service.memory.is_some())
}

const ACTIONS: [Action; 4] = [Action::Restart, Action::Replace, Action::Drain, Action::Rejoin];

/// Returns the recorded measurements of the replica sets with which a service starts the run.
fn pods_of<'a>(
    layout: &Layout<'_>,
    index: usize,
    cluster: &'a ClusterMeter,
) -> impl Iterator<Item = &'a ReplicaSetMeter> {
    let groups = layout.scenario.services[index].groups.len().max(1);
    // Start the search at `index`, because every earlier service has at least one replica set.
    let first = (index..layout.pods.len()).find(|at| layout.pods[*at].service == ServiceId(index as u16));
    cluster.replica_sets.iter().skip(first.unwrap_or(usize::MAX)).take(groups)
}

/// Sums the desired and ready replica counts of several replica sets at each sample time.
fn totals(meters: &[&ReplicaSetMeter]) -> Vec<(Time, u32, u32)> {
    let mut totals: Vec<(Time, u32, u32)> = Vec::new();
    for meter in meters {
        for (at, &(time, desired, ready)) in meter.counts.iter().enumerate() {
            match totals.get_mut(at) {
                Some(total) => (total.1, total.2) = (total.1 + desired, total.2 + ready),
                None => totals.push((time, desired, ready)),
            }
        }
    }
    totals
}

/// The desired and ready pod counts of a service at each sample.
pub(super) fn pods_over_time(layout: &Layout<'_>, service: usize, cluster: &ClusterMeter) -> Vec<(Time, u32, u32)> {
    totals(&pods_of(layout, service, cluster).collect::<Vec<_>>())
}

/// The time series of each service's replicas, of the cluster and of the API server.
pub(super) fn series(layout: &Layout<'_>, replication: &Replication) -> Vec<Series> {
    let scenario = layout.scenario;
    if !scenario.has_cluster() {
        return Vec::new();
    }
    let cluster = &replication.measure.cluster;
    let group = |(index, name): (usize, &String)| {
        let counts = pods_over_time(layout, index, cluster);
        Group {
            subject: name.clone(),
            t_s: counts.iter().map(|(time, ..)| time.as_secs_f64()).collect(),
            values: vec![
                counts.iter().map(|&(_, desired, _)| f64::from(desired)).collect(),
                counts.iter().map(|&(.., ready)| f64::from(ready)).collect(),
            ],
        }
    };
    let groups = scenario.services.keys().enumerate().map(group).collect();
    let replicas = Series::new("replicas", "service", &[("desired", "replicas"), ("ready", "replicas")], groups);
    let api = scenario.api().map(|_| api(cluster));
    [replicas, gauge_series(cluster, knows_memory(scenario))].into_iter().chain(api).collect()
}

/// The time series of the API server's utilisation, wait time and rejections.
fn api(cluster: &ClusterMeter) -> Series {
    let read = |select: fn(&Reading) -> f64| cluster.api.iter().map(|(_, reading)| select(reading)).collect();
    let t_s = cluster.api.iter().map(|(time, _)| time.as_secs_f64()).collect();
    let values = vec![
        read(|reading| 100.0 * reading.load),
        read(|reading| reading.wait.as_secs_f64()),
        read(|reading| reading.refused.round()),
    ];
    let columns = [("load", "%"), ("wait", "s"), ("refused", "requests")];
    Series::new("api", "run", &columns, vec![Group { subject: String::new(), t_s, values }])
}

/// The time series of nodes, pods and node utilisation. Memory use is NaN unless `knows_memory` is set.
fn gauge_series(cluster: &ClusterMeter, knows_memory: bool) -> Series {
    const COUNTS: [(ClusterGauge, &str, &str); 5] = [
        (ClusterGauge::Nodes, "nodes", "nodes"),
        (ClusterGauge::ReadyNodes, "ready_nodes", "nodes"),
        (ClusterGauge::PendingPods, "pending_pods", "pods"),
        (ClusterGauge::RunningPods, "running_pods", "pods"),
        (ClusterGauge::EndingPods, "ending_pods", "pods"),
    ];
    const SHARES: [(ClusterGauge, ClusterGauge, &str); 4] = [
        (ClusterGauge::CpuRequested, ClusterGauge::CpuAllocatable, "cpu_requested"),
        (ClusterGauge::CpuUsed, ClusterGauge::CpuAllocatable, "cpu_used"),
        (ClusterGauge::MemoryRequested, ClusterGauge::MemoryAllocatable, "memory_requested"),
        (ClusterGauge::MemoryUsed, ClusterGauge::MemoryAllocatable, "memory_used"),
    ];
    let read = |gauge: ClusterGauge| cluster.gauges.iter().map(move |(_, values)| values[gauge as usize] as f64);
    let counts = COUNTS.iter().map(|(gauge, ..)| read(*gauge).collect());
    let share = |part: ClusterGauge, whole: ClusterGauge| {
        let known = knows_memory || part != ClusterGauge::MemoryUsed;
        let share = move |(part, whole)| if known { 100.0 * part / whole } else { f64::NAN };
        read(part).zip(read(whole)).map(share).collect()
    };
    let shares = SHARES.iter().map(|&(part, whole, _)| share(part, whole));
    let columns = COUNTS.iter().map(|(_, name, unit)| (*name, *unit));
    let columns: Vec<(&str, &str)> = columns.chain(SHARES.iter().map(|(.., name)| (*name, "%"))).collect();
    let t_s = cluster.gauges.iter().map(|(time, _)| time.as_secs_f64()).collect();
    let group = Group { subject: String::new(), t_s, values: counts.chain(shares).collect() };
    Series::new("cluster", "run", &columns, vec![group])
}

/// The logs of the cluster and of its faults.
pub(super) fn logs(layout: &Layout<'_>, replication: &Replication) -> Logs {
    let scenario = layout.scenario;
    let mut logs = Logs::default();
    if !scenario.has_cluster() {
        return logs;
    }

    let cluster = &replication.measure.cluster;
    let deployment = |index: u16| layout.pods[usize::from(index)].name.clone();
    for (time, (recovery, end)) in &cluster.recoveries.0 {
        logs.healing.push(Healing {
            t_s: time.as_secs_f64(),
            subject: chaos::affected(layout, cluster, recovery.incident.affected),
            cause: recovery.incident.cause.label(),
            action: recovery.incident.action.label(),
            end: match end {
                RecoveryEnd::Succeeded => HealingEnd::Succeeded,
                RecoveryEnd::Failed => HealingEnd::Failed,
                RecoveryEnd::Unfinished => HealingEnd::Unfinished,
            },
            took_s: recovery.took.as_secs_f64(),
        });
    }
    for (time, scaling) in &cluster.scalings.0 {
        logs.scaling.push(Scaling {
            t_s: time.as_secs_f64(),
            deployment: deployment(scaling.replica_set.0),
            from: scaling.from,
            to: scaling.to,
            reason: scaling.reason.label(),
        });
    }
    for (set, pods, unfit) in &replication.unplaced {
        logs.unplaced.push(Unplaced { deployment: deployment(set.0), pods: *pods, why: unfit.to_string() });
    }
    for (&(node, set), &[pods_at_start, pods_at_end]) in &cluster.placement {
        let node = cluster.node_name(node);
        logs.placement.push(Placement { node, deployment: deployment(set.0), pods_at_start, pods_at_end });
    }

    logs.stalls = super::stateful_set_stalls::log(layout, replication);
    logs.gitops = super::gitops::log(layout, replication);
    logs.faults = chaos::faults(layout, replication);
    logs.actions = chaos::actions(layout, replication);

    let is_eventful = [scenario.faults.len(), scenario.actions.len(), scenario.steady_state.len()] != [0; 3];
    let has_failover = cluster.elected.0.iter().any(|(time, _)| *time > Time::ZERO);
    if is_eventful || has_failover {
        logs.journal = chaos::journal(layout, &replication.measure);
    }
    logs
}
