//! Writes a service's `autoscaler` and its PodDisruptionBudget (`budget`).

use crate::ron::{Entry, Ron, element, field, fields, list, plain, text};
use crate::system::{Autoscaler, Rules, System, Workload};
use crate::units::quantity;

use super::service::kept;
use super::span;

impl System {
    /// The first autoscaler of a workload, if it can work here.
    pub(super) fn autoscaler(&self, workload: &Workload) -> Option<&Autoscaler> {
        let scaler = self.autoscalers.iter().find(|scaler| scaler.target == workload.name)?;
        (!targets(scaler, workload).is_empty()).then_some(scaler)
    }

    pub(super) fn scaling(&self, workload: &Workload) -> Vec<Entry> {
        let mut all = Vec::new();
        if let Some(scaler) = self.autoscaler(workload) {
            let most = scaler.max_replicas.max(scaler.min_replicas);
            let mut settings = vec![field("min", plain(scaler.min_replicas.max(1))), field("max", plain(most.max(1)))];
            settings.extend(targets(scaler, workload));
            let (up, down) = (&scaler.behavior.scale_up, &scaler.behavior.scale_down);
            let up = (!is_default(up, 0.0, 2)).then(|| field("scale_up", rules(up)));
            let down = (!is_default(down, 300.0, 1)).then(|| field("scale_down", rules(down)));
            let behavior: Vec<Entry> = up.into_iter().chain(down).collect();
            if !behavior.is_empty() {
                settings.push(field("behavior", fields("", behavior)));
            }
            all.push(field("autoscaler", fields("Hpa", settings)));
        }
        if let Some(budget) = self.budgets.iter().find(|budget| budget.workloads.contains(&workload.name)) {
            let most = budget.max_unavailable.as_deref().map(|pods| kept("MaxUnavailable", pods));
            let least = budget.min_available.as_deref().map(|pods| kept("MinAvailable", pods));
            all.extend(most.or(least).map(|budget| field("budget", budget)));
        }
        all
    }
}

/// What an autoscaler goes by, as far as it is known here: processor and memory, each as a share of what is requested,
/// or so much a pod.
fn targets(scaler: &Autoscaler, workload: &Workload) -> Vec<Entry> {
    let mut all = Vec::new();
    let mut averages = Vec::new();
    for metric in scaler.metrics.iter().filter(|metric| metric.kind.ends_with("Resource")) {
        let requested = match metric.metric.as_str() {
            "cpu" => workload.requests(|one| one.cpu_millis),
            "memory" => workload.requests(|one| one.memory_bytes),
            _ => continue,
        };
        let average = metric.target.average_value.as_deref().and_then(quantity);
        match (metric.target.average_utilization, average) {
            (Some(percent), _) if requested.is_some() => {
                all.push(field(&metric.metric, text(format!("{percent}%"))));
            }
            (None, Some(value)) if metric.metric == "cpu" => {
                let cores = text(sim_core::Cores::milli((value * 1e3) as u64).to_string());
                averages.push(element(fields("Cpu", vec![field("average", cores)])));
            }
            (None, Some(value)) => {
                let size = text(sim_core::Bytes::new(value as u64).to_string());
                averages.push(element(fields("Memory", vec![field("average", size)])));
            }
            _ => {}
        }
    }
    if !averages.is_empty() {
        all.push(field("metrics", list(averages)));
    }
    all
}

/// Whether rules are those that the API server fills in: the first `paces` of four pods and all pods, each 15 s.
fn is_default(rules: &Rules, window: f64, paces: usize) -> bool {
    let known = [("Percent", 100), ("Pods", 4)];
    rules.stabilization_window_seconds == window
        && rules.select_policy == "Max"
        && rules.policies.len() == paces
        && rules
            .policies
            .iter()
            .all(|pace| pace.period_seconds == 15.0 && known[..paces].contains(&(&pace.kind, pace.value)))
}

fn rules(rules: &Rules) -> Ron {
    let policies = rules.policies.iter().map(|pace| {
        let (name, value) = match pace.kind.as_str() {
            "Percent" => ("Percent", text(format!("{}%", pace.value))),
            _ => ("Pods", plain(pace.value)),
        };
        element(fields(name, vec![field("value", value), field("period", span(pace.period_seconds))]))
    });
    let select = (rules.select_policy != "Max").then(|| field("select", plain(&rules.select_policy)));
    let window = field("window", span(rules.stabilization_window_seconds));
    fields("", [window, field("policies", list(policies.collect()))].into_iter().chain(select).collect())
}
