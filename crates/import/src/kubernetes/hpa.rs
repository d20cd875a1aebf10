//! Reads HorizontalPodAutoscalers.
//!
//! Source: Kubernetes 1.34, `autoscaling/v1`, `v2beta1` and `v2`. The meaning of a custom metric is guessed from its
//! name. If none of an autoscaler's metrics can be imported, its minimum replica count still applies.

use super::Object;
use super::field_values::{KUBERNETES, OrDefault, choice, count, from, seconds};
use super::workload::{MissingTarget, REPLICAS_MAX, target};
use crate::Reading;
use crate::system::{
    Autoscaler, Behavior, ContainerRole, Measure, Metric, Pace, Rules, ScalerDetails, System, Target, Workload,
};
use crate::units::quantity;
use crate::value_origin::{Origin, Origins, Sourced};
use crate::yaml::{Node, ParseError};

pub(super) fn autoscaler(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    let mut details = ScalerDetails::default();
    let mut metrics = Vec::new();
    for node in spec.key("metrics").items()? {
        metrics.push(metric(node, metrics.len(), &mut details)?);
    }
    if metrics.is_empty() {
        let node = spec.key("targetCPUUtilizationPercentage");
        let percent = percent(node)?.map(|percent| node.sourced(percent)).or_default_of(KUBERNETES, 80);
        metrics.push(utilization("cpu", details.origins.keep("metrics[0]", percent)));
    }
    let min = count(spec.key("minReplicas"), 0.0..=REPLICAS_MAX)?.or_default_of(KUBERNETES, 1);
    let lowest = min.value.max(1);
    let max = count(spec.key("maxReplicas"), f64::from(lowest)..=REPLICAS_MAX)?.or_default_of(KUBERNETES, lowest);
    let autoscaler = Autoscaler {
        name: object.name(reading),
        target: target_name(spec.key("scaleTargetRef"), object, reading),
        min_replicas: details.origins.keep("min_replicas", min),
        max_replicas: details.origins.keep("max_replicas", max),
        behavior: behavior(spec.key("behavior"), &mut details)?,
        metrics,
    };
    details.current_cores = current_cores(object.node.key("status"), reading.system.workload(&autoscaler.target));
    add(autoscaler, details, spec, &mut reading.system);
    Ok(())
}

/// The CPU that the ready pods of `workload` use together, according to the `status` of its autoscaler.
fn current_cores(status: &Node, workload: Option<&Workload>) -> Option<f64> {
    let metrics = status.key("currentMetrics").items().ok()?.iter().map(|metric| metric.key("resource"));
    let cpu = metrics.into_iter().find(|resource| resource.key("name").peek() == Some("cpu"));
    let of_request = || {
        let percent =
            cpu.map_or(status.key("currentCPUUtilizationPercentage"), |cpu| cpu.at("current.averageUtilization"));
        Some(quantity(percent.peek()?)? / 100.0 * workload?.main()?.requests.cpu_millis? / 1e3)
    };
    let each = cpu.and_then(|cpu| quantity(cpu.at("current.averageValue").peek()?)).or_else(of_request)?;
    let ready = workload?.live.pods.iter().filter(|pod| pod.node.is_some() && pod.condition.is_none()).count();
    let pods = if ready > 0 { ready as f64 } else { quantity(status.key("currentReplicas").peek()?)? };
    Some(each * pods).filter(|cores| *cores > 0.0)
}

/// The name of an autoscaler's target workload. For a missing target, returns a name that matches no workload.
pub(super) fn target_name(reference: &Node, object: &Object<'_>, reading: &Reading<'_>) -> String {
    match target(reference, &object.namespace(), reading) {
        Ok(position) => reading.system.workloads[position].name.clone(),
        Err(MissingTarget { name }) if reading.system.workload(&name).is_none() => name,
        Err(MissingTarget { name }) => format!("the {} {name}", reference.key("kind").text_or("Deployment")),
    }
}

/// Builds an HPA metric that targets `percent` utilisation of the pod's request for `resource`.
pub(super) fn utilization(resource: &str, percent: u32) -> Metric {
    let target = Target { kind: "Utilization".to_owned(), average_utilization: Some(percent), ..Target::default() };
    Metric { kind: "Resource".to_owned(), metric: resource.to_owned(), target }
}

/// Builds an HPA metric of `kind` that targets an average `value` per pod.
pub(super) fn average(kind: &str, name: &str, value: String) -> Metric {
    let target = Target { kind: "AverageValue".to_owned(), average_value: Some(value), ..Target::default() };
    Metric { kind: kind.to_owned(), metric: name.to_owned(), target }
}

/// Adds an autoscaler to `system`, with a note for each problem that stops it from working. If the autoscaler cannot be
/// imported, reports `spec` as omitted.
pub(super) fn add(autoscaler: Autoscaler, details: ScalerDetails, spec: &Node, system: &mut System) {
    let Autoscaler { name, target, metrics, .. } = &autoscaler;
    let mut notes = Vec::new();
    if let Some(workload) = system.workload(target) {
        for (index, metric) in metrics.iter().enumerate() {
            let is_guess = details.origins.of(&format!("metrics[{index}]")).any(Origin::is_guess);
            let flaw = workload.unusable(metric, details.containers.get(&index).map(String::as_str));
            let flaw = flaw.or_else(|| failing(workload, metric)).or_else(|| guessed(metric).filter(|_| is_guess));
            notes.extend(flaw.map(|flaw| (target, format!("the autoscaler {name} {flaw}"))));
        }
        if name != target && system.workload(name).is_some() && system.first_autoscaler(name).is_none() {
            notes.push((name, format!("not autoscaled: the autoscaler {name} has the same name but targets {target}")));
        }
        if let Some((first, _)) = system.first_autoscaler(target) {
            let all = format!("{}, {name}", first.name);
            let text =
                format!("several autoscalers target this workload and conflict: {all}; only the first is imported");
            notes.push((target, text));
            spec.omit("an earlier autoscaler has the same target");
        }
    } else {
        notes.push((name, format!("the autoscaler {name} scales {target}, which is not in the files")));
        spec.omit("its target is not in the files");
    }
    notes.into_iter().for_each(|(about, text)| system.note(about, text));
    system.add_autoscaler(autoscaler, details);
}

/// Returns an explanation if a utilisation metric can never be computed, because a container has no request for the
/// resource.
fn failing(workload: &Workload, metric: &Metric) -> Option<String> {
    let what = &metric.metric;
    let mut running =
        workload.members.iter().filter(|member| member.role != ContainerRole::Init).map(|member| &member.container);
    let needs_all = metric.kind == "Resource" && metric.target.average_utilization.is_some();
    let name = &running.find(|container| needs_all && !container.has_request(what))?.name;
    Some(format!("targets {what} utilisation, which has no effect because container {name} has no {what} request"))
}

/// Reads a target utilisation percentage, capping and reporting an extreme value.
pub(super) fn percent(node: &Node) -> Result<Option<u32>, ParseError> {
    const PERCENT_MAX: u32 = 1_000_000;
    if node.count()?.is_some_and(|percent| percent > PERCENT_MAX) {
        node.omit(format!("it is imported as {PERCENT_MAX}%"));
    }
    Ok(node.count()?.map(|percent| percent.min(PERCENT_MAX)))
}

fn guessed(metric: &Metric) -> Option<String> {
    let meaning = match metric.measure()? {
        Measure::RequestRate => "the request rate",
        Measure::InFlight => "the requests in flight",
        Measure::Backlog => "the backlog",
        Measure::Cpu | Measure::Memory => return None,
    };
    Some(format!("uses the metric {}, which needs a source; it is imported as {meaning}", metric.metric))
}

fn metric(node: &Node, index: usize, details: &mut ScalerDetails) -> Result<Metric, ParseError> {
    let kind = node.key("type").text_or("Resource");
    let mut key = kind.clone();
    if let Some(first) = key.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    let source = node.key(&key);
    let name = source.at("metric.name").text().or(source.key("name").text()).or(source.key("metricName").text());
    let target = source.key("target");
    // Fall back to the `v2beta1` fields, such as `targetAverageValue`, which are not nested under `target`.
    let either = |now: &str, before: &str| if target.key(now).is_null() { source.key(before) } else { target.key(now) };
    let amount = |node: &Node| node.read("a quantity, such as 500m", |text| quantity(text).map(|_| text.to_owned()));
    let average_utilization = either("averageUtilization", "targetAverageUtilization");
    let average_utilization = percent(average_utilization)?;
    let average_value = amount(either("averageValue", "targetAverageValue"))?;
    let implied = match (average_utilization, &average_value) {
        (Some(_), _) => "Utilization",
        (_, Some(_)) => "AverageValue",
        _ => "Value",
    };
    let value = amount(either("value", "targetValue"))?;
    let target = Target { kind: target.key("type").text_or(implied), average_utilization, average_value, value };
    let field = format!("metrics[{index}]");
    details.origins.keep(&field, node.sourced(()));
    if kind == "ContainerResource" {
        details.containers.insert(index, source.key("container").text_or(""));
    } else if kind != "Resource" {
        details.origins.keep(&field, Sourced::guess((), "what the name of the metric suggests"));
        // Ignore the fields that select the metric's time series, and assume that the metric measures the scaled
        // workload.
        ["metric.selector", "metricSelector", "selector", "describedObject"]
            .iter()
            .for_each(|at| source.at(at).accept());
    }
    Ok(Metric { kind, metric: name.unwrap_or("without a name").to_owned(), target })
}

/// Reads `behavior`, and fills in the defaults of the API server.
pub(super) fn behavior(node: &Node, details: &mut ScalerDetails) -> Result<Behavior, ParseError> {
    details.has_behavior = !node.is_null();
    let Behavior { scale_up, scale_down } = Behavior::default();
    let mut direction = |index: usize, key: &str, name: &str, defaults: Rules| {
        details.tolerances[index] = node.key(key).key("tolerance").setting("a number, such as 0.05", quantity)?;
        rules(node.key(key), name, defaults, &mut details.origins)
    };
    Ok(Behavior {
        scale_up: direction(0, "scaleUp", "scale_up", scale_up)?,
        scale_down: direction(1, "scaleDown", "scale_down", scale_down)?,
    })
}

/// The HPA scaling behaviour that the Kubernetes API server applies by default.
impl Default for Behavior {
    fn default() -> Behavior {
        let pace = |kind: &str, value| Pace { kind: kind.to_owned(), value, period_seconds: 15.0 };
        let rules = |window, policies| Rules {
            stabilization_window_seconds: window,
            select_policy: "Max".to_owned(),
            policies,
        };
        Behavior {
            scale_up: rules(0.0, vec![pace("Pods", 4), pace("Percent", 100)]),
            scale_down: rules(300.0, vec![pace("Percent", 100)]),
        }
    }
}

fn rules(node: &Node, name: &str, defaults: Rules, origins: &mut Origins) -> Result<Rules, ParseError> {
    let field = format!("{name}.policies");
    let mut policies = Vec::new();
    for policy in node.key("policies").items()? {
        let kind = choice(policy.key("type"), &["Pods", "Percent"])?.or_default_of(KUBERNETES, "Pods");
        let period = seconds(policy.key("periodSeconds"), 1.0..=1_800.0)?.or_default_of(KUBERNETES, 15.0);
        let Some(value) = count(policy.key("value"), from(1.0))? else {
            policy.omit("its value must be at least 1");
            continue;
        };
        policies.push(Pace {
            kind: origins.keep(&field, kind).to_owned(),
            value: origins.keep(&field, value),
            period_seconds: origins.keep(&field, period),
        });
    }
    let window = seconds(node.key("stabilizationWindowSeconds"), 0.0..=3_600.0)?;
    let window = window.or_default_of(KUBERNETES, defaults.stabilization_window_seconds);
    let select = choice(node.key("selectPolicy"), &["Max", "Min", "Disabled"])?.or_default_of(KUBERNETES, "Max");
    Ok(Rules {
        stabilization_window_seconds: origins.keep(&format!("{name}.window"), window),
        select_policy: origins.keep(&format!("{name}.select"), select).to_owned(),
        policies: if policies.is_empty() { defaults.policies } else { policies },
    })
}
