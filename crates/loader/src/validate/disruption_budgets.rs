//! Warns about disruption budgets that never allow an eviction, and so block every node drain.

use std::collections::BTreeMap;

use models::pod::budget::Guarded;

use crate::schema::replicas_max;
use crate::schema::{Scenario, Service};
use crate::text::{Code, Problem, key};

/// Returns a warning for each budget that allows no eviction even if the service has all its replicas ready. A
/// shared budget counts the replicas of all its services. The scenario must be valid.
pub fn strict_budgets(scenario: &Scenario) -> Vec<Problem> {
    let mut shared: BTreeMap<&String, u32> = BTreeMap::new();
    for service in scenario.services.values() {
        if let Some(total) = service.shared_budget.as_ref().map(|budget| shared.entry(budget).or_default()) {
            *total = total.saturating_add(replicas_max(service));
        }
    }
    let problem = |(name, service): (&String, &Service)| {
        let replicas = service.shared_budget.as_ref().map_or_else(|| replicas_max(service), |budget| shared[budget]);
        let status = service.budget?.status(&Guarded { pods: replicas, healthy: replicas, scales: &[replicas] });
        let message = format!(
            "the disruption budget of {name} never allows an eviction: {} must stay ready, and it has at most {replicas}",
            if status.desired == 1 { "1 replica".to_owned() } else { format!("{} replicas", status.desired) }
        );
        let problem = Problem::new(Code::StartOrder, format!("services.{}.budget", key(name)), message)
            .help("a drain of its nodes cannot finish; add a replica, or use `MaxUnavailable(1)`");
        (replicas > 0 && status.allowed == 0).then_some(problem)
    };
    scenario.services.iter().filter_map(problem).collect()
}
