//! Writes a service's `autoscaler` and its PodDisruptionBudget (`budget`).

use crate::ron::{Entry, Ron, element, field, fields, list, plain, text};
use crate::system::{Autoscaler, Metric, Rules, System, Workload};
use crate::units::quantity;

use super::service::{bytes, cores, kept};
use super::span;

impl System {
    /// The first autoscaler of a workload, if it can work here.
    pub(super) fn autoscaler(&self, workload: &Workload) -> Option<&Autoscaler> {
        let scaler = self.autoscalers.iter().find(|scaler| scaler.target == workload.name)?;
        (!self.resource_targets(workload).is_empty()).then_some(scaler)
    }

    /// The metrics of a workload's first autoscaler that can be imported, each with its container if it has one.
    pub(super) fn metrics(&self, workload: &Workload) -> Vec<(&Metric, Option<&str>)> {
        let Some(at) = self.autoscalers.iter().position(|one| one.target == workload.name) else { return Vec::new() };
        let container = |index| self.metric_containers.get(&(at, index)).map(String::as_str);
        let all = self.autoscalers[at].metrics.iter().enumerate().map(|(index, metric)| (metric, container(index)));
        all.filter(|(metric, container)| workload.unusable(metric, *container).is_none()).collect()
    }

    /// The CPU and memory targets of a workload's first autoscaler.
    fn resource_targets(&self, workload: &Workload) -> Vec<Entry> {
        let (mut all, mut listed, mut short) = (Vec::new(), Vec::new(), Vec::new());
        for (metric, container) in self.metrics(workload) {
            let is_cpu = metric.metric == "cpu";
            let average = metric.target.average_value.as_deref().and_then(quantity);
            let target = match (metric.target.average_utilization, average) {
                (Some(percent), _) if container.is_none() && !short.contains(&is_cpu) => {
                    short.push(is_cpu);
                    all.push(field(&metric.metric, text(format!("{percent}%"))));
                    continue;
                }
                (Some(percent), _) => field("utilization", text(format!("{percent}%"))),
                (None, Some(value)) => field("average", if is_cpu { cores(value * 1e3) } else { bytes(value) }),
                (None, None) => continue,
            };
            let variant = match (container.is_some(), is_cpu) {
                (false, true) => "Cpu",
                (false, false) => "Memory",
                (true, true) => "ContainerCpu",
                (true, false) => "ContainerMemory",
            };
            let container = container.map(|name| field("container", super::containers::name(name)));
            listed.push(element(fields(variant, container.into_iter().chain([target]).collect())));
        }
        all.extend((!listed.is_empty()).then(|| field("metrics", list(listed))));
        all
    }

    pub(super) fn scaling(&self, workload: &Workload) -> Vec<Entry> {
        let mut all = Vec::new();
        if let Some(scaler) = self.autoscaler(workload) {
            let most = scaler.max_replicas.max(scaler.min_replicas);
            let mut settings = vec![field("min", plain(scaler.min_replicas.max(1))), field("max", plain(most.max(1)))];
            settings.extend(self.resource_targets(workload));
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
