//! Schema of `task`: the success criteria for fixing a built-in outage, and the changes that count as a fix.
//!
//! A fix may change what an operator can configure. Traffic, faults, operator actions and the work per request must
//! stay the same. The permitted fields are an allowlist, so a field added later cannot be used to bypass a task,
//! unless it is nested in a permitted one.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_core::Ratio;

use super::{Scenario, Service};
use crate::text::key;

/// Success criteria for fixing a built-in outage, checked by `gameday run --task`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Task {
    /// Name of the built-in outage, as shown by `gameday list`. The scenario is compared with that original.
    pub of: String,
    /// Minimum percentage of good requests: those that succeed within the latency threshold.
    pub good: Ratio,
    /// Maximum total number of replicas across all services, averaged over the run.
    pub servers: u32,
}

/// The fields that a fix may change, as (path of the parent, field names). Everything nested in these fields may change
/// too, and so may any `policies` field. In a path, `*` matches any name or index.
#[rustfmt::skip]
const CHANGEABLE: &[(&[&str], &[&str])] = &[
    (&[], &["name", "description", "seed", "replications", "expect", "scorecard", "min_resilience_score", "search", "monitoring", "bundles"]),
    (&["services", "*"], &["replicas", "autoscaler", "workers", "queue", "discipline", "shedding", "retry_after"]),
    (&["services", "*"], &["balancer", "proxy", "health", "outliers", "rollout", "budget"]),
    (&["services", "*", "groups", "*"], &["replicas", "autoscaler", "weight"]),
    (&["services", "*", "memory"], &["limit"]),
    (&["services", "*", "pod"], &["cpu", "memory", "termination"]),
    (&["services", "*", "probes", "*"], &["initial_delay", "period", "timeout", "success_threshold", "failure_threshold"]),
    (&["components", "*", "Cache"], &["entries", "eviction", "coalesce", "stale_if_error"]),
    (&["components", "*", "Database"], &["replication"]),
    (&["components", "*", "Mesh"], &["threads"]),
    (&["releases", "*"], &["rollout"]),
    (&["cluster"], &["crash_loop", "metrics", "node_lifecycle"]),
    (&["cluster", "api"], &["priorities", "dns"]),
];

impl Scenario {
    /// Describes the first difference from `outage` that is not a permitted fix, if there is one.
    pub fn unfair_change(&self, outage: &Scenario) -> Option<String> {
        let value = |scenario: &Scenario| {
            let filled = Scenario { cluster: Some(scenario.cluster().into_owned()), ..scenario.clone() };
            serde_json::to_value(filled).expect("a scenario is plain data")
        };
        if let Some(path) = difference(&[], &value(outage), &value(self)) {
            return Some(format!("a change of {}", path.trim_start_matches('.')));
        }
        let cores = |service: &Service| service.cores().unwrap_or(f64::INFINITY);
        let larger = outage.services.iter().find(|(name, old)| cores(&self.services[*name]) > cores(old));
        larger.map(|(name, _)| format!("giving each replica of {name} more cores"))
    }
}

/// Finds the first difference between `old` and `new` that a fix is not permitted to make, and returns its path
/// relative to `path`. A struct or map that is missing on one side is compared as if it were empty.
fn difference(path: &[&str], old: &Value, new: &Value) -> Option<String> {
    if old == new || is_changeable(path) {
        return None;
    }
    let below = |part: &str, old, new| difference(&[path, &[part]].concat(), old, new);
    match (old, new) {
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            (0..old.len()).find_map(|at| Some(format!("[{at}]{}", below("*", &old[at], &new[at])?)))
        }
        (Value::Object(_) | Value::Null, Value::Object(_) | Value::Null) => {
            let mut fields = [old, new].into_iter().filter_map(Value::as_object).flat_map(|object| object.keys());
            fields.find_map(|field| {
                // A capitalised key is the name of an enum variant. Switching to another variant counts as a change,
                // even if the variant has no settings. Variant names are left out of the path.
                let is_variant = field.starts_with(char::is_uppercase);
                if is_variant && old[field].is_null() != new[field].is_null() {
                    return Some(String::new());
                }
                let rest = below(field, &old[field], &new[field])?;
                Some(if is_variant { rest } else { format!(".{}{rest}", key(field)) })
            })
        }
        _ => Some(String::new()),
    }
}

fn is_changeable(path: &[&str]) -> bool {
    let Some((field, place)) = path.split_last() else { return false };
    let is_at = |open: &[&str]| {
        open.len() == place.len() && open.iter().zip(place).all(|(open, part)| *open == "*" || open == part)
    };
    match path {
        [_, _, .., "policies"] => true,
        _ => CHANGEABLE.iter().any(|(open, fields)| is_at(open) && fields.contains(field)),
    }
}
