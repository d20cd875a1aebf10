//! Detects requests that take a second connection or permit from a pool or lock while they still hold the first.
//!
//! Such requests deadlock once every connection or permit is held by a request that is waiting for another. If `t`
//! concurrent requests need `c` connections or permits each, a size of at least `t × (c − 1) + 1` is safe, because one
//! request can then always finish.
//!
//! Not detected: nested use through a call to another endpoint, and cycles through several components.

use std::collections::BTreeSet;

use super::replicas_max;
use crate::schema::{Scenario, Step, walk};
use crate::text::{Code, Problem, key};

/// Describes a pool or lock from which one request holds several connections or permits at once, which can deadlock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NestedUse {
    /// The most connections or permits that one request holds at once.
    pub depth: u64,
    /// The size of the pool or lock.
    pub size: u64,
    /// The smallest size that cannot deadlock. `None` if the number of workers is unlimited.
    pub safe_size: Option<u64>,
}

/// Returns the nesting depth and deadlock-free size of the pool or lock `component`, or `None` if no request acquires
/// it while already holding it.
pub fn nested_use(scenario: &Scenario, component: &str) -> Option<NestedUse> {
    let limit = scenario.components.get(component)?.properties().holders?;
    let size = limit.size as u64 + u64::from(limit.reserve);
    let is_shared = limit.is_shared;

    let mut deepest = 0;
    let mut held = Some(0_u64);
    for service in scenario.services.values() {
        let depth = service.endpoints.values().map(|steps| depth(steps, component)).max().unwrap_or(0);
        if depth > 1 {
            deepest = deepest.max(depth);
            let replicas = if is_shared { u64::from(replicas_max(service)) } else { 1 };
            let own = service.workers.map(|workers| (u64::from(workers) * replicas).saturating_mul(depth - 1));
            held = held.zip(own).map(|(held, own)| if is_shared { held.saturating_add(own) } else { held.max(own) });
        }
    }
    (deepest > 1).then(|| NestedUse { depth: deepest, size, safe_size: held.map(|held| held.saturating_add(1)) })
}

/// The maximum nesting depth of the uses of `component` in `steps`.
fn depth(steps: &[Step], component: &str) -> u64 {
    let of_step = |step: &Step| {
        let inside = || step.inside("").into_iter().map(|(_, steps)| depth(steps, component)).max().unwrap_or(0);
        match step {
            // All uses within a PgBouncer session share one connection.
            Step::Use(usage) if usage.of == component && usage.to.as_deref() == Some("session") => 1,
            Step::Use(usage) if usage.of == component => 1 + inside(),
            _ => inside(),
        }
    };
    steps.iter().map(of_step).max().unwrap_or(0)
}

/// Returns a warning for each pool or lock that is small enough to deadlock.
pub fn nested_use_warnings(scenario: &Scenario) -> Vec<Problem> {
    let warning = |name: &String| {
        let NestedUse { depth, size, safe_size } = nested_use(scenario, name)?;
        let help = match safe_size {
            Some(safe) if safe <= size => return None,
            Some(safe) => format!("remove the nested `Use`, or raise the size to {safe}: workers × {} + 1", depth - 1),
            None => "remove the nested `Use`, or limit `workers`; with unlimited workers, no size is safe".to_owned(),
        };
        let message = format!("{name} can deadlock: its size is {size}, and one request holds up to {depth} at once");
        Some(Problem::new(Code::StartOrder, format!("components.{}", key(name)), message).help(help))
    };
    // `nested_use` scans all services, so call it only for components whose uses are nested.
    let mut nested = BTreeSet::new();
    for steps in scenario.services.values().flat_map(|service| service.endpoints.values()) {
        walk("", steps, &mut |_, step| {
            if let Step::Use(usage) = step
                && depth(std::slice::from_ref(step), &usage.of) > 1
            {
                nested.insert(&usage.of);
            }
        });
    }
    scenario.components.keys().filter(|name| nested.contains(name)).filter_map(warning).collect()
}
