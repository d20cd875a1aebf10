//! Checks the scheduler's plug-ins against kube-scheduler's table tests.
//!
//! Each case builds a cluster from its nodes and pods, and calls only the plug-in under test.

mod cluster;
mod pod_affinity;
mod preemption;
mod resources;
mod spread;
mod taints;

use models::place::NodeId;
use models::schedule::{ClassId, Cluster, Filter, Score};
use serde_json::{Map, Value};

use crate::case_result::Case;
use crate::json_cases;

/// Runs the cases of the family `scheduler`.
pub(crate) fn scheduler(file: &str) -> Vec<Case> {
    json_cases::cases(file, |kind, input, expected| match kind {
        "sched.fit" => resources::fit(input, expected),
        "sched.least_allocated" | "sched.most_allocated" | "sched.requested_to_capacity_ratio" => {
            resources::allocated(kind, input, expected)
        }
        "sched.balanced" => resources::balanced(input, expected),
        "sched.least_allocated_config" | "sched.most_allocated_config" => resources::config(input, expected),
        "sched.spread_score" => spread::score(input, expected),
        "sched.spread_filter" => spread::filter(input, expected),
        "sched.interpod_score" => pod_affinity::score(input, expected),
        "sched.interpod_filter" => pod_affinity::filter(input, expected),
        "sched.taint_score" => taints::score(input, expected),
        "sched.taint_filter" => taints::filter(input, expected),
        "sched.pick_node_for_preemption" => preemption::pick(input, expected),
        _ => Err(format!("unknown kind {kind}")),
    })
}

/// A filter's result for a node, as a status code of the scheduling framework.
fn status(filter: &mut dyn Filter, cluster: &Cluster, class: ClassId, node: NodeId) -> &'static str {
    let refused = filter.prepare(cluster, class);
    match filter.check(cluster, class, node) {
        Ok(()) => "Success",
        Err(_) if !refused => "a refusal that was not announced",
        Err(rejection) if rejection.unresolvable => "UnschedulableAndUnresolvable",
        Err(_) => "Unschedulable",
    }
}

/// A node with its name in the case. The name is empty if the case gives none.
type Named = (String, NodeId);

/// Compares node scores with the case's list or map, or checks that the plug-in skips scoring.
fn expect_scores(
    plugin: &mut dyn Score,
    cluster: &Cluster,
    class: ClassId,
    nodes: &[Named],
    expected: &Value,
) -> Result<(), String> {
    let ids: Vec<NodeId> = nodes.iter().map(|(_, id)| *id).collect();
    let mut scores = Vec::new();
    if !plugin.score(cluster, class, &ids, &mut scores) {
        let missed = expected.get("scores").map(|_| Err("scores: none".to_owned()));
        return missed.unwrap_or_else(|| json_cases::expect(expected, "status", "Skip"));
    }
    json_cases::expect(expected, "status", "Success")?;
    if expected.get("scores").is_some_and(Value::is_array) {
        return json_cases::expect(expected, "scores", scores);
    }
    let scores = nodes.iter().zip(scores).map(|((name, _), score)| (name.clone(), Value::from(score)));
    json_cases::expect(expected, "scores", scores.collect::<Map<_, _>>())
}

/// Checks each node's filter status. The case gives a map by node name, or a single status if there is only one node.
fn expect_status(
    filter: &mut dyn Filter,
    cluster: &Cluster,
    class: ClassId,
    nodes: &[Named],
    expected: &Value,
) -> Result<(), String> {
    let wanted = expected.get("status").or_else(|| expected.get("statuses"));
    for (name, id) in nodes {
        let found = status(filter, cluster, class, *id);
        let wanted = match wanted {
            Some(Value::Object(by_name)) => by_name.get(name).and_then(Value::as_str),
            wanted => wanted.and_then(Value::as_str),
        };
        if wanted.is_some_and(|wanted| wanted != found) {
            return Err(format!("status of {name}: {found} instead of {}", wanted.unwrap_or_default()));
        }
    }
    Ok(())
}
