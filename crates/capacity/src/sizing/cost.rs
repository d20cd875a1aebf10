//! The cost of a system's pods and nodes.

use gameday_loader::schema::Scenario;
use gameday_studies::trials::results::Trial;

use super::size_settings::{Kind, Knob, Knobs};
use crate::capacity_settings::Question;

/// The cost assigned to a pool connection, a stream partition or an unused replica in an autoscaler's range. For scale,
/// a running replica with one core costs 1.
const SLOT: f64 = 1e-4;

/// The cost of the pods, in cores or replicas, if the capacity settings have these `values`. Autoscaled services use
/// their mean replica count in `trial`.
pub(super) fn of_pods(question: &Question, knobs: &Knobs, values: &[u32], trial: &Trial) -> f64 {
    let scenario = &question.loaded.scenario;
    let has_requests = has_requests(question);
    let cost = |(index, (knob, value)): (usize, (&Knob, &u32))| {
        let request = || scenario.services[&knob.part].pod.effective_cpu().filter(|_| has_requests);
        let each = || request().map_or(1.0, |cores| cores.as_milli() as f64 / 1e3);
        match &knob.kind {
            _ if knobs.is_of_nodes(index) => 0.0,
            Kind::Replicas => each() * f64::from(*value),
            Kind::Minimum { starts } => {
                let least = f64::from(*value) * starts.len() as f64;
                each() * trial.metric("service", &knob.part, "replicas.mean").unwrap_or(least).max(least) + SLOT * least
            }
            _ => SLOT * f64::from(*value),
        }
    };
    knobs.0.iter().zip(values).enumerate().map(cost).sum()
}

/// The cost of the nodes, in dollars per hour or nodes, if the capacity settings have these `values`. With autoscaled
/// pools, the cost measured in `trial` is used.
pub(super) fn of_nodes(question: &Question, knobs: &Knobs, values: &[u32], trial: &Trial) -> f64 {
    let scenario = &question.loaded.scenario;
    let is_priced = is_priced(scenario);
    let own = knobs.0.iter().zip(values).enumerate().filter(|(index, _)| knobs.is_of_nodes(*index));
    let fixed = own.map(|(_, (knob, value))| match knob.kind {
        Kind::Nodes if is_priced => scenario.nodes[&knob.part].price * f64::from(*value),
        Kind::Nodes => f64::from(*value),
        _ => SLOT * f64::from(*value),
    });
    let fixed: f64 = fixed.sum();
    match scenario.nodes.values().any(|pool| pool.scale.is_some()) {
        true => total(question, scenario, trial).1 + SLOT * fixed,
        false => fixed,
    }
}

/// Returns the cost of `scenario` as (unit, amount), using the metrics of its run, `trial`.
pub(super) fn total(question: &Question, scenario: &Scenario, trial: &Trial) -> (&'static str, f64) {
    let of_cluster = |name| trial.metric("cluster", "", name).unwrap_or(0.0);
    if is_priced(scenario) {
        return ("$/h", of_cluster("cost") * 3_600.0 / scenario.duration.as_secs_f64());
    }
    if !scenario.nodes.is_empty() {
        return ("nodes", of_cluster("nodes"));
    }
    let has_requests = has_requests(question);
    let costs = scenario.services.iter().map(|(name, service)| {
        let measured = trial.metric("service", name, "replicas.mean").filter(|_| scenario.is_scaled(service));
        let each =
            service.pod.effective_cpu().filter(|_| has_requests).map_or(1.0, |cores| cores.as_milli() as f64 / 1e3);
        each * measured.unwrap_or(service.replica_count().into())
    });
    (if has_requests { "cores" } else { "replicas" }, costs.sum())
}

fn is_priced(scenario: &Scenario) -> bool {
    scenario.nodes.values().any(|pool| pool.price > 0.0)
}

fn has_requests(question: &Question) -> bool {
    question.with_requests.len() == question.loaded.scenario.services.len()
}
