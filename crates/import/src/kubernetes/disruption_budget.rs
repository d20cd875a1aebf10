//! Reads PodDisruptionBudgets.
//!
//! Source: Kubernetes 1.33, the disruption controller and the eviction API. An empty selector selects all pods of the
//! namespace in `policy/v1`, and none in `policy/v1beta1`.

use super::Object;
use super::field_values::{amount, choice};
use super::selectors::selector;
use crate::Reading;
use crate::system::{Budget, BudgetDetails};
use crate::yaml::ParseError;

pub(super) fn budget(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let name = object.name(reading);
    let spec = object.node.key("spec");
    let is_beta = object.node.key("apiVersion").peek() == Some("policy/v1beta1");
    let selector = selector(spec.key("selector"))?.filter(|selector| !(is_beta && selector.is_empty()));
    let workloads = selector.map_or_else(Vec::new, |selector| reading.matching(&object.namespace(), &selector));
    let policy = choice(spec.key("unhealthyPodEvictionPolicy"), &["IfHealthyBudget", "AlwaysAllow"])?;
    let system = &mut reading.system;
    let mut details = BudgetDetails {
        pods: workloads.iter().filter_map(|name| system.workload(name)).map(|workload| system.replicas(workload)).sum(),
        evicts_unready: policy.map(|policy| policy.map(|policy| policy == "AlwaysAllow")),
        ..BudgetDetails::default()
    };
    let min_available = amount(spec.key("minAvailable"), 100)?.map(|pods| details.origins.keep("amount", pods));
    let max_unavailable = amount(spec.key("maxUnavailable"), 100)?.map(|pods| details.origins.keep("amount", pods));
    if min_available.is_some() && max_unavailable.is_some() {
        spec.key("minAvailable").omit("Kubernetes rejects it beside maxUnavailable");
    }
    if workloads.is_empty() {
        let text = format!("the PodDisruptionBudget {name} selects nothing: no pod in these files has its labels");
        system.note(&name, text);
        spec.omit("it selects no pod in these files");
    } else if workloads.len() > 1 {
        spec.key("selector").omit("several workloads share the budget, but each gets all of it in the scenario");
    }
    for workload in &workloads {
        if !system.budgets_of(workload).is_empty() {
            system.note(workload, "several PodDisruptionBudgets select its pods, so Kubernetes refuses to evict any");
        } else if min_available.is_none() && max_unavailable.is_none() {
            system.note(workload, format!("the PodDisruptionBudget {name} sets no amount, so it allows no eviction"));
        }
    }
    system.add_budget(Budget { name, workloads, min_available, max_unavailable }, details);
    Ok(())
}
