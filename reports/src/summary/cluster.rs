//! Describes the cluster: scaling, operator actions, control plane and provider delays, self-healing and cost.

use sim_core::cause_kind::CauseKind;
use sim_core::logs::{Action, ControllerDecision, GitOpsRevert, Stall, Unplaced};
use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::sample::in_described;
use super::{LISTED_MAX, clauses, on_average, rest};
use crate::cluster_lookup::{self, Fleet, HealingOutcomes};
use crate::format;

/// Control plane and cloud provider delays shorter than this many seconds are not reported. For comparison, autoscalers
/// run every 15 s, and an election takes 2 to 3 s.
const DELAY_MIN_S: f64 = 10.0;

/// One sentence for each finding about the cluster.
pub(crate) fn sentences(results: &Results) -> Vec<String> {
    let fleets = cluster_lookup::fleets(results);
    let resized: Vec<&Fleet<'_>> = fleets.iter().filter(|fleet| cluster_lookup::changes(fleet.desired)).collect();
    let mut sentences: Vec<String> = resized.iter().take(LISTED_MAX).map(|fleet| size(fleet, results)).collect();
    sentences.extend(rest(resized.len(), LISTED_MAX, "service", "scaled"));
    sentences.extend(decisions(results, &[CauseKind::AutoscalerFlapping]));
    sentences.extend(operator_actions(results));
    sentences.extend(gitops(results));
    sentences.extend(control_plane(results));
    sentences.extend(sold_out(results));
    sentences.extend(slow_provider(results));
    sentences.extend(leaderless(results));
    sentences
        .extend(decisions(results, &[CauseKind::HigherTerm, CauseKind::NeedlessElection, CauseKind::FailedElections]));
    sentences.extend(unschedulable(results));
    sentences.extend(stalled_pods(results));
    sentences.extend(healing(&cluster_lookup::healing_outcomes(results), results.replications));
    sentences.extend(cost(results));
    sentences
}

/// Describes the first recorded decision of each of these `kinds`, unless it is the root cause of the worst incident.
pub(super) fn decisions(results: &Results, kinds: &[CauseKind]) -> Vec<String> {
    let root = results.troubles.first().and_then(|incident| incident.why.chain.last());
    let rows = &results.logs.decisions;

    let mut sentences = Vec::new();
    for kind in kinds.iter().filter(|kind| root.is_none_or(|root| root.kind != **kind)) {
        if let Some(ControllerDecision { decision, settings, .. }) = rows.iter().find(|own| own.kind == *kind) {
            let colon = if settings.is_empty() { "" } else { ": " };
            sentences.push(format!("{}{}{colon}{settings}.", format::capitalised(decision), in_described(results)));
        }
    }
    sentences
}

/// Describes a service's scaling: "shop: 100 to 1,000 replicas, 338 replica-hours, 14 scale-outs, 18 scale-ins."
fn size(fleet: &Fleet<'_>, results: &Results) -> String {
    let known = || fleet.desired.iter().copied().filter(|count| count.is_finite());
    let least = known().fold(f64::INFINITY, f64::min);
    let most = known().fold(0.0, f64::max);
    let range = format!("{} to {} replicas{}", format::count(least), format::count(most), in_described(results));

    let mut parts = Vec::new();
    parts.extend(
        fleet.metric(metric::REPLICA_HOURS).map(|hours| format!("{} replica-hours", cluster_lookup::count(hours))),
    );
    let events = |name: &str, noun: &str| fleet.metric(name).map(|times| format::plural(times.value, noun));
    parts.extend(events(metric::SCALED_OUT, "scale-out"));
    parts.extend(events(metric::SCALED_IN, "scale-in"));

    let separator = match results.replications {
        _ if parts.is_empty() => "",
        ..=1 => ", ",
        _ => ". On average: ",
    };
    format!("{}: {range}{separator}{}.", fleet.service, parts.join(", "))
}

/// Lists what operators did and when: "Operator actions: Scale shop to 150 at 0:10:14; Throttle crowd to 90/s from
/// 0:12:00 to 0:20:00."
fn operator_actions(results: &Results) -> Option<String> {
    let describe = |Action { action, done_s, ended_s }: &Action| {
        let from = format::clock(*done_s);
        match ended_s {
            Some(ended_s) if ended_s == done_s => format!("{action} at {from}"),
            Some(ended_s) => format!("{action} from {from} to {}", format::clock(*ended_s)),
            None => format!("{action} from {from}"),
        }
    };
    let actions = Vec::from_iter(results.logs.actions.iter().map(describe));
    (!actions.is_empty()).then(|| format!("Operator actions: {}.", clauses(&actions)))
}

/// Describes any GitOps reverts: "GitOps reverted 3 changes, first at 0:06:00 in shop: it scaled from 12 back to 4."
fn gitops(results: &Results) -> Option<String> {
    let reverts = &results.logs.gitops;
    let GitOpsRevert { t_s, service, details, .. } = reverts.first()?;
    let count = format::plural(reverts.len() as f64, "change");
    let time = format::clock(*t_s);
    let first = if reverts.len() > 1 { ", first" } else { "" };
    Some(format!("GitOps reverted {count}{}{first} at {time} in {service}: it {details}.", in_described(results)))
}

/// Describes any significant control plane delay: "The control plane had no leader for 3 min 2 s; its decisions were
/// delayed by up to 3 min 4 s."
fn control_plane(results: &Results) -> Option<String> {
    let value = |name: &str| results.figure("cluster", "", name).map(|metric| metric.value);
    let waited = value(metric::DECISIONS_WAIT_MAX).filter(|waited| *waited >= DELAY_MIN_S)?;
    let delay = format!("decisions were delayed by up to {}", format::measured_duration(waited));
    let [leaderless, rejected] = [metric::LEADERLESS, metric::API_REFUSED].map(|name| value(name).unwrap_or(0.0));
    Some(if results.replications > 1 {
        let mean = format::measured_duration(leaderless);
        let outage = (leaderless > 0.0).then(|| format!("The control plane had no leader for {mean} on average. "));
        format!("{}In the worst replication, control plane {delay}.", outage.unwrap_or_default())
    } else if leaderless > 0.0 {
        format!("The control plane had no leader for {}; its {delay}.", format::measured_duration(leaderless))
    } else if rejected > 0.0 {
        format!("The API server rejected {}; control plane {delay}.", format::plural(rejected, "request"))
    } else {
        format!("Control plane {delay}.")
    })
}

/// Describes any node shortage: "The cloud provider had no capacity for 19 requested nodes."
fn sold_out(results: &Results) -> Option<String> {
    let missing = results.figure("cluster", "", metric::NODES_SOLD_OUT)?.value;
    let nodes = format::plural(missing, "requested node");
    (missing > 0.0).then(|| format!("The cloud provider had no capacity for {nodes}{}.", on_average(results)))
}

/// Describes any significant provisioning delay: "The cloud provider delayed node launches by up to 12 min."
fn slow_provider(results: &Results) -> Option<String> {
    let waited = results.figure("cluster", "", "nodes.launch_wait.max")?.value;
    (waited >= DELAY_MIN_S)
        .then(|| format!("The cloud provider delayed node launches by up to {}.", format::measured_duration(waited)))
}

/// Returns a sentence for each store that lost its leader: "config had no leader for 6.1 s in total (longest gap 2.4
/// s)."
fn leaderless(results: &Results) -> Vec<String> {
    let sentence = |metric: &MetricValue| {
        let name = &metric.metric.subject;
        let longest = format::measured_duration(results.figure("component", name, metric::LEADERLESS_MAX)?.value);
        let total = format::measured_duration(metric.value);
        Some(match results.replications {
            ..=1 => format!("{name} had no leader for {total} in total (longest gap {longest})."),
            _ => format!("{name} had no leader for {total} per replication. The longest gap of all was {longest}."),
        })
    };
    let stores = results.of_kind("component").filter(|metric| metric.metric.name == metric::LEADERLESS);
    stores.filter(|metric| metric.value > 0.0).filter_map(sentence).take(LISTED_MAX).collect()
}

/// Describes the pods that never found a node: "6 pods of shop are unschedulable at the end of the run: 0/3 nodes are
/// available: 3 node(s) had untolerated taint."
fn unschedulable(results: &Results) -> Vec<String> {
    let rows = &results.logs.unplaced;
    let sentence = |Unplaced { deployment, pods, why }: &Unplaced| {
        let verb = if *pods == 1 { "is" } else { "are" };
        let pods = format::plural(f64::from(*pods), "pod");
        format!("{pods} of {deployment} {verb} unschedulable at the end of the run: {why}")
    };
    let more = rest(rows.len(), LISTED_MAX, "deployment", "left with unschedulable pods");
    rows.iter().take(LISTED_MAX).map(sentence).chain(more).collect()
}

/// Describes the pods that are still stuck when the run ends: "From 0:02:00 to the end of the run, pod db-1 is not
/// replaced while its node is unreachable."
fn stalled_pods(results: &Results) -> Vec<String> {
    let is_stuck = |stall: &&Stall| stall.until_s.is_none() && stall.reason != CauseKind::VolumeAttachment;
    let sentence =
        |stall: &Stall| format!("From {} to the end of the run, {}.", format::clock(stall.from_s), stall.details);
    let all = Vec::from_iter(results.logs.stalls.iter().filter(is_stuck).map(sentence));
    let more = rest(all.len(), LISTED_MAX, "pod", "held up");
    all.into_iter().take(LISTED_MAX).chain(more).collect()
}

/// Summarises the self-healing actions: "Self-healing: 58 of 60 pods replaced (node lost), 5 min 43 s on average."
/// The counts are the totals of all `replications`.
fn healing(healed: &[HealingOutcomes], replications: u32) -> Option<String> {
    let healed = Vec::from_iter(healed.iter().map(|outcomes| outcomes.total(replications)));
    let scope = if replications > 1 { format!(" in {replications} replications") } else { String::new() };
    let clause = |entry: &HealingOutcomes| {
        let (noun, done) = match entry.action.as_str() {
            "restart" => ("pod", "restarted"),
            "replace" => ("pod", "replaced"),
            "drain" => ("node", "drained"),
            "rejoin" => ("node", "rejoined"),
            other => ("case", other),
        };
        let all = format::plural(entry.tried(), noun);
        let took = if entry.took_s.is_finite() {
            format!(", {} on average", format::measured_duration(entry.took_s))
        } else {
            String::new()
        };
        let cause = if entry.cause == done { String::new() } else { format!(" ({})", entry.cause) };
        format!("{} of {all} {done}{cause}{}{took}", format::count(entry.succeeded), entry.in_progress_suffix())
    };
    let mut parts: Vec<String> = healed.iter().take(LISTED_MAX).map(clause).collect();
    if healed.len() > LISTED_MAX {
        let others: f64 = healed[LISTED_MAX..].iter().map(HealingOutcomes::tried).sum();
        parts.push(format!("{} more of other kinds", format::count(others)));
    }
    (!parts.is_empty()).then(|| format!("Self-healing{scope}: {}.", parts.join("; ")))
}

/// Describes the node cost: "Cost: $12.30 for 5.20 node-hours, $0.69 per million tokens." Returns `None` if nodes have
/// no price.
fn cost(results: &Results) -> Option<String> {
    let metric = |name: &str| results.figure("cluster", "", name);
    let hours = metric(metric::NODE_HOURS)
        .map_or(String::new(), |hours| format!(" for {} node-hours", cluster_lookup::count(hours)));
    let tokens = metric(metric::COST_PER_MILLION_TOKENS).filter(|cost| cost.value.is_finite());
    let tokens = tokens.map_or(String::new(), |cost| format!(", {} per million tokens", cluster_lookup::count(cost)));
    Some(format!("Cost{}: {}{hours}{tokens}.", on_average(results), cluster_lookup::count(metric(metric::COST)?)))
}
