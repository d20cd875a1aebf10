//! Migrates sweep folders that were written in storage format 1, the oldest format.
//!
//! Their plan is `plan.json`, not `cells/plan.json`, and their metrics have fewer fields.

use std::path::Path;

use serde_json::{Value, json};

pub(crate) const PLAN: &str = "plan.json";
/// The name of the file that records the size and date of the binary that ran the sweep.
pub(crate) const BUILD: &str = "build";

/// Reads the format 1 sweep plan in `folder`, if there is one, and converts it to the current format.
pub(crate) fn plan(folder: &Path) -> Option<Value> {
    let mut plan = crate::format::read_json(&folder.join(PLAN)).ok()?;
    // Check for gameday's own keys, because other programs also write files named `plan.json`.
    plan.get("warm_up_found").and(plan.pointer("/points/0/fingerprint"))?;
    plan["metrics"].as_array_mut()?.iter_mut().for_each(complete_metric);
    let limits = plan["limits"].as_array_mut()?.iter_mut();
    limits.filter_map(|limit| limit.get_mut("metric")).for_each(complete_metric);
    plan.pointer_mut("/goal/metric").into_iter().for_each(complete_metric);
    Some(plan)
}

/// Migrates `results`, the contents of the `study.json` in `folder`, if they are in format 1. Returns false if the
/// migration needs the sweep's plan and the plan is missing.
///
/// Format 1 names each metric only by a label such as `web.latency.p99`, so the metric's kind and subject are taken
/// from the plan.
pub(crate) fn migrate_results(results: &mut Value, folder: &Path) -> bool {
    let Some(metrics) = results["metrics"].as_array_mut() else { return true };
    if metrics.iter().all(|metric| metric.get("kind").is_some()) {
        return true;
    }
    // Take the metrics from the format 1 `plan.json`. That file is still there even if the sweep has been resumed:
    // resuming adds `cells/plan.json`, but keeps the old plan until the results are replaced.
    match plan(folder).map(|mut plan| plan["metrics"].take()) {
        Some(Value::Array(planned)) if planned.len() == metrics.len() => *metrics = planned,
        _ => return false,
    }
    true
}

/// Adds the fields that storage format 1 did not store for a metric, deriving them from the metric's name.
fn complete_metric(metric: &mut Value) {
    const LOWER_IS_BETTER: &str =
        "latency failed wait waiting cost node_hours replica_hours pods.pending unschedulable healing";
    let Some(name) = metric["name"].as_str().map(str::to_owned) else { return };
    let is_in = |group: &str| name.strip_prefix(group).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    let better = match name.as_str() {
        "ok" | "ok_share" => "Higher",
        name if name.ends_with(".succeeded") => "Higher",
        _ if LOWER_IS_BETTER.split(' ').any(is_in) => "Lower",
        _ => "Neither",
    };
    metric["better"] = json!(better);
    metric["counted"] = json!(["requests", "ok", "failed", "attempts"].into_iter().any(is_in));
    metric["attention"] = json!("Normal");
}
