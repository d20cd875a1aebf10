//! An outage as a task, and which changes count as mending it.
//!
//! Whoever mends may set what an operator sets. The day stays as it was: traffic, faults, what people did, the work that a
//! request takes. What may change is listed, not what may not, so a field that is added later opens no way around a task.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_core::Ratio;

use super::{Scenario, Service};
use crate::text::key;

/// What it takes to have mended a famous outage; `gameday run --task` judges it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Task {
    /// The outage, by its name in `gameday list`: a copy is held against that one.
    pub of: String,
    /// The share of all requests that has to be answered well and in time.
    pub good: Ratio,
    /// How many servers all services together may have, on average over the run.
    pub servers: u32,
}

/// Where, and which fields may change there, with all that is below them; `*` is any name or number.
/// So may all `policies`.
#[rustfmt::skip]
const OPEN: &[(&[&str], &[&str])] = &[
    (&[], &["name", "description", "seed", "replications", "expect", "scorecard", "search", "monitoring", "bundles"]),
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
    /// The first thing in which it differs from `outage` and that does not count as mending, in words.
    pub fn unfair_change(&self, outage: &Scenario) -> Option<String> {
        let value = |scenario: &Scenario| {
            let filled = Scenario { cluster: Some(scenario.cluster().into_owned()), ..scenario.clone() };
            serde_json::to_value(filled).expect("a scenario is plain data")
        };
        if let Some(path) = difference(&[], &value(outage), &value(self)) {
            return Some(format!("a change of {}", path.trim_start_matches('.')));
        }
        let cores = |service: &Service| service.cores().unwrap_or(f64::INFINITY);
        let larger = outage.services.iter().find(|(name, was)| cores(&self.services[*name]) > cores(was));
        larger.map(|(name, _)| format!("giving each server of {name} more cores"))
    }
}

/// The way from `path` to the first difference that is not open. What is missing on one side is looked into as if it were empty.
fn difference(path: &[&str], was: &Value, is: &Value) -> Option<String> {
    if was == is || is_open(path) {
        return None;
    }
    let below = |part: &str, was, is| difference(&[path, &[part]].concat(), was, is);
    match (was, is) {
        (Value::Array(was), Value::Array(is)) if was.len() == is.len() => {
            (0..was.len()).find_map(|at| Some(format!("[{at}]{}", below("*", &was[at], &is[at])?)))
        }
        (Value::Object(_) | Value::Null, Value::Object(_) | Value::Null) => {
            let mut fields = [was, is].into_iter().filter_map(Value::as_object).flat_map(|object| object.keys());
            fields.find_map(|field| {
                // Another variant is a difference even if it has no settings, and its name is no part of a path.
                let is_variant = field.starts_with(char::is_uppercase);
                if is_variant && was[field].is_null() != is[field].is_null() {
                    return Some(String::new());
                }
                let rest = below(field, &was[field], &is[field])?;
                Some(if is_variant { rest } else { format!(".{}{rest}", key(field)) })
            })
        }
        _ => Some(String::new()),
    }
}

fn is_open(path: &[&str]) -> bool {
    let Some((field, place)) = path.split_last() else { return false };
    let is_at = |open: &[&str]| {
        open.len() == place.len() && open.iter().zip(place).all(|(open, part)| *open == "*" || open == part)
    };
    match path {
        [_, _, .., "policies"] => true,
        _ => OPEN.iter().any(|(open, fields)| is_at(open) && fields.contains(field)),
    }
}
