//! Writes the faults of a scenario as a Chaos Mesh manifest. Nothing is applied to a cluster.
//!
//! A single fault becomes an experiment. Several faults become a Workflow that keeps their timing. The times are those of
//! the simulated injections, so a fault that the guard aborted after 2 s lasts for 2 s. A comment at the top of the
//! manifest lists anything that Chaos Mesh cannot inject.
//!
//! Source: Chaos Mesh 2.8, `api/v1alpha1`.

use std::collections::BTreeSet;

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_spec::schema::{Fault, Scenario, Target};
use models::spec::{Disruption, Schedule};
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

const VERSION: &str = "chaos-mesh.org/v1alpha1";

/// The Kubernetes `kind` and `spec` of a Chaos Mesh experiment.
type Experiment = (&'static str, Value);

/// An experiment with its start and its duration, which is `None` if it is instantaneous.
type Step = (SimDuration, Option<SimDuration>, Experiment);

/// Returns the Chaos Mesh manifest for the `injections` of a replication, and a sentence about each part of the
/// scenario that could not be exported.
pub(crate) fn manifest(scenario: &Scenario, injections: &[InjectionRecord]) -> (String, Vec<String>) {
    let mut steps = Vec::new();
    let mut gaps = Vec::new();
    for (index, fault) in scenario.faults.iter().enumerate() {
        let injections = injections.iter().filter(|record| usize::from(record.fault.0) == index);
        match fault_steps(scenario, fault, injections) {
            Ok(own) => {
                steps.extend(own);
                gaps.extend(stop_condition(scenario, fault));
            }
            Err(reason) => gaps.push(format!("{} is not exported: {reason}", fault.title())),
        }
    }

    let others = [(scenario.releases.len(), "releases"), (scenario.actions.len(), "operator actions")];
    gaps.extend(others.iter().filter(|(count, _)| *count > 0).map(|(_, name)| format!("the {name} are not exported")));
    gaps.extend(steps.is_empty().then(|| "the scenario has no fault that Chaos Mesh can inject".to_owned()));
    let mut text = "# Check the namespaces and the labels, and apply this in staging.\n".to_owned();
    text.extend(gaps.iter().map(|gap| format!("# {}\n", gap.replace(char::is_control, " "))));
    match &mut steps[..] {
        [] => {}
        [(_, lasts, (kind, spec))] => {
            lasts.iter().for_each(|lasts| spec["duration"] = duration(*lasts));
            yaml(&object(kind, spec.take()), "", &mut text);
        }
        _ => yaml(&object("Workflow", workflow(steps)), "", &mut text),
    }
    (text, gaps)
}

/// The name depends on the `spec`, because Chaos Mesh refuses to update that of an existing object.
fn object(kind: &str, spec: Value) -> Value {
    let hash = spec.to_string().bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    json!({ "apiVersion": VERSION, "kind": kind, "metadata": { "name": format!("gameday-{hash:08x}") }, "spec": spec })
}

/// One step for each of the `injections` of `fault`, or the reason why there is none.
fn fault_steps<'a>(
    scenario: &Scenario,
    fault: &Fault,
    injections: impl Iterator<Item = &'a InjectionRecord>,
) -> Result<Vec<Step>, &'static str> {
    if fault.random_duration().is_some() {
        return Err("its duration is random");
    }
    if !matches!(fault.when, Schedule::At(_) | Schedule::Times(_)) {
        return Err("only faults at fixed times are exported");
    }
    let experiment = experiment(scenario, fault)?;

    let mut steps = Vec::new();
    for record in injections {
        let simulated = record.ended.unwrap_or(Time::ZERO + scenario.duration).since(record.begun);
        let lasts = (!is_instant(fault)).then(|| simulated.min(fault.fixed_duration().unwrap_or(simulated)));
        if lasts != Some(SimDuration::ZERO) {
            steps.push((record.begun.since(Time::ZERO), lasts, experiment.clone()));
        }
    }

    if steps.is_empty() {
        return Err("it was never active in the simulation");
    }
    Ok(steps)
}

fn is_instant(fault: &Fault) -> bool {
    matches!(fault.what, Disruption::Crash(_) | Disruption::DeletePods(_)) && fault.lasts.is_none()
}

/// Says which condition could end or prevent `fault` in the simulation, but cannot in the cluster.
fn stop_condition(scenario: &Scenario, fault: &Fault) -> Option<String> {
    let condition = match (scenario.guard, &fault.until) {
        (true, Some(_)) => "`guard` and `until`",
        (true, None) => "`guard`",
        (false, Some(_)) => "`until`",
        (false, None) => return None,
    };
    let title = fault.title();
    Some(format!(
        "{title} is exported without {condition}: it keeps its simulated timing, and nothing stops it earlier"
    ))
}

fn workflow(steps: Vec<Step>) -> Value {
    let first = steps.iter().map(|step| step.0).min().unwrap_or_default();
    let mut children = Vec::new();
    let mut templates = Vec::new();
    for (number, (at, lasts, (kind, spec))) in (1..).zip(steps) {
        let [step, wait, fault] = ["step", "wait", "fault"].map(|name| format!("{name}-{number}"));
        if at > first {
            templates.push(json!({ "name": step, "templateType": "Serial", "children": [wait, fault] }));
            templates.push(json!({ "name": wait, "templateType": "Suspend", "deadline": duration(at - first) }));
        }
        children.push(if at > first { step } else { fault.clone() });
        // A Chaos Mesh workflow step ends only at its deadline, so give an instantaneous fault a deadline of 10 s.
        let mut template = json!({ "name": fault, "templateType": kind, "deadline": duration(lasts.unwrap_or(SimDuration::from_secs(10))) });
        template[kind[..1].to_lowercase() + &kind[1..]] = spec;
        templates.push(template);
    }
    templates.insert(0, json!({ "name": "entry", "templateType": "Parallel", "children": children }));
    json!({ "entry": "entry", "templates": templates })
}

fn experiment(scenario: &Scenario, fault: &Fault) -> Result<Experiment, &'static str> {
    let Fault { what, target, from, .. } = fault;
    if fault.new_pods {
        return Err("Chaos Mesh does not inject a fault into the pods that start later");
    }
    // A network fault without a target affects all traffic from its source. Export it as an experiment that selects the
    // source's pods and leaves the other end of the connection unspecified.
    let is_outgoing = *target == Target::default() && from.service.is_some();
    let (target, from) = if is_outgoing { (from, target) } else { (target, from) };
    let is_partition = matches!(what, Disruption::Partition(_));
    let with = |kind, more: Value| Ok((kind, merged(selection(scenario, target)?, more)));
    if matches!(what, Disruption::LoseZone(_) | Disruption::LoseNodes(_)) {
        return with("PodChaos", json!({ "action": "pod-failure" }));
    } else if matches!(what, Disruption::Drain(_)) {
        return Err("use `kubectl drain`, which respects disruption budgets");
    }
    let service = target.service.as_ref().map(|name| &scenario.services[name]).ok_or("its target is not a service")?;
    let network = |is_both_ways: bool, more: Value| {
        let route = match &from.service {
            // Apply the fault to the responses that travel from the target to the caller. Chaos Mesh cannot match the
            // requests, because they leave the caller addressed to the Service's IP instead of a pod's.
            Some(_) => {
                json!({ "direction": if is_both_ways { "both" } else { "to" }, "target": selection(scenario, from)? })
            }
            None if *from != Target::default() => return Err("its source is not a service"),
            None if is_both_ways && is_partition => json!({ "direction": "both" }),
            None if is_both_ways => return Err("Chaos Mesh needs both ends to affect both directions"),
            None if is_partition && !is_outgoing => json!({ "direction": "from" }),
            // Use the outgoing direction. Without a selector for the other end, Chaos Mesh can affect only the packets
            // that leave the pods, such as their responses.
            None => json!({ "direction": "to" }),
        };
        with("NetworkChaos", merged(more, route))
    };
    match what {
        Disruption::Crash(_) if fault.lasts.is_some() && target.container.is_none() => {
            with("PodChaos", json!({ "action": "pod-failure" }))
        }
        Disruption::Crash(_) if fault.lasts.is_some() => Err("Chaos Mesh cannot keep one container down"),
        Disruption::Crash(_) => match &target.container {
            Some(name) => with("PodChaos", json!({ "action": "container-kill", "containerNames": [name] })),
            None => with("PodChaos", json!({ "action": "pod-kill" })),
        },
        Disruption::DeletePods(_) => {
            let grace = service.pod.termination.grace_period.as_secs_f64().ceil().max(1.0) as u64;
            with("PodChaos", json!({ "action": "pod-kill", "gracePeriod": grace }))
        }
        Disruption::Partition(own) => network(!own.one_way, json!({ "action": "partition" })),
        Disruption::Latency(own) => {
            let mean = own.delay.mean(&Default::default()).filter(|_| own.share.fraction() == 1.0);
            let latency =
                duration(SimDuration::from_secs_f64(mean.ok_or("it delays only some messages, or by recorded times")?));
            network(own.both_ways, json!({ "action": "delay", "delay": { "latency": latency } }))
        }
        Disruption::Loss(own) => {
            network(own.both_ways, json!({ "action": "loss", "loss": { "loss": percent(own.share.fraction()) } }))
        }
        // netem delays every packet, except the share that it reorders.
        Disruption::Reordering(own) => {
            let reorder = json!({ "reorder": percent(1.0 - own.share.fraction()), "gap": 1 });
            network(
                own.both_ways,
                json!({ "action": "delay", "delay": { "latency": duration(own.gap), "reorder": reorder } }),
            )
        }
        Disruption::Duplication(_) => {
            Err("Chaos Mesh duplicates packets, which TCP discards, so no request runs twice")
        }
        Disruption::Bandwidth(own) => {
            let [limit, buffer] = [own.buffer, own.message].map(|size| size.count().min(u32::MAX.into()));
            let limit = json!({ "rate": format!("{}bps", own.per_second.count()), "limit": limit, "buffer": buffer });
            network(own.both_ways, json!({ "action": "bandwidth", "bandwidth": limit }))
        }
        Disruption::CpuStress(own) => {
            let cores = own.0.fraction() * service.usable_cores().unwrap_or(1.0);
            let cpu = json!({ "workers": cores.ceil() as u64, "load": (100.0 * cores / cores.ceil()).ceil() as u64 });
            with("StressChaos", json!({ "stressors": { "cpu": cpu } }))
        }
        Disruption::MemoryStress(own) => with(
            "StressChaos",
            json!({ "stressors": { "memory": { "workers": 1, "size": format!("{}B", own.0.count()) } } }),
        ),
        Disruption::Pause(_) => with("PodChaos", json!({ "action": "pod-failure" })),
        _ => Err("only pod, network and stress experiments are written"),
    }
}

/// The `selector` and the `mode` for the pods of a service, or for all pods in a zone or on a node.
fn selection(scenario: &Scenario, target: &Target) -> Result<Value, &'static str> {
    if target.member.is_some() {
        return Err("it selects pods by their role, which Chaos Mesh does not know");
    }

    let nodes = scenario.named_nodes();
    let node = nodes.iter().find(|node| Some(node.number) == target.node_number());
    if target.version.is_some()
        || target.pool.is_some()
        || target.node.is_some() && node.is_none()
        || target.region.is_some() && target.zone.is_none()
    {
        return Err("it selects pods by their version, region, pool or the number of their node");
    }
    let mut selector = json!({});
    if let Some(name) = &target.service {
        let metadata = scenario.services[name].metadata.clone().unwrap_or_default();
        let labels = match metadata.labels.is_empty() {
            true => json!({ "app": metadata.name.as_ref().unwrap_or(name) }),
            false => json!(metadata.labels),
        };
        selector["labelSelectors"] = merged(labels, json!(target.labels));
        metadata.namespace.iter().for_each(|namespace| selector["namespaces"] = json!([namespace]));
    } else if (target.zone.is_some() || node.is_some())
        && target.labels.is_empty()
        && target.count.is_none()
        && target.percent.is_none()
    {
        // Without namespaces, Chaos Mesh selects only pods in the namespace of the experiment.
        let namespaces = scenario.services.values().filter_map(|own| own.metadata.as_ref()?.namespace.as_ref());
        let namespaces = BTreeSet::from_iter(namespaces);
        if !namespaces.is_empty() {
            selector["namespaces"] = json!(namespaces);
        }
    } else {
        return Err("its target is not a service, one zone or a named node");
    }
    node.iter().for_each(|node| selector["nodes"] = json!([node.name]));
    if let Some(zone) = target.zone_number() {
        let region = target.region.as_ref().or(scenario.regions.keys().next());
        let name = scenario.zone_name(region.map_or("", String::as_str), zone.into());
        selector["nodeSelectors"] = json!({ "topology.kubernetes.io/zone": name });
    }
    let mode = match (target.pod.map(|_| 1).or(target.count), target.percent) {
        (Some(1), _) => json!({ "mode": "one" }),
        (Some(count), _) => json!({ "mode": "fixed", "value": count.to_string() }),
        (None, Some(share)) => {
            json!({ "mode": "fixed-percent", "value": (100.0 * share.fraction()).round().max(1.0).to_string() })
        }
        (None, None) => json!({ "mode": "all" }),
    };
    Ok(merged(mode, json!({ "selector": selector })))
}

fn percent(fraction: f64) -> String {
    ((fraction * 1e8).round() / 1e6).to_string()
}

fn merged(mut object: Value, more: Value) -> Value {
    more.as_object().into_iter().flatten().for_each(|(key, value)| object[key] = value.clone());
    object
}

fn duration(time: SimDuration) -> Value {
    let units = [(1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "us"), (1, "ns")];
    let (size, unit) = units.into_iter().find(|(size, _)| time.as_nanos().is_multiple_of(*size)).unwrap_or(units[3]);
    json!(format!("{}{unit}", time.as_nanos() / size))
}

/// Writes a JSON object as block-style YAML. Its leaf values are written as JSON, which is valid YAML.
fn yaml(object: &Value, indent: &str, out: &mut String) {
    for (key, value) in object.as_object().into_iter().flatten() {
        let key =
            if key.chars().all(|letter| letter.is_ascii_alphabetic()) { key.clone() } else { json!(key).to_string() };
        match value {
            Value::Object(_) => {
                out.push_str(&format!("{indent}{key}:\n"));
                yaml(value, &format!("{indent}  "), out);
            }
            Value::Array(items) if items.iter().all(Value::is_object) => {
                out.push_str(&format!("{indent}{key}:\n"));
                for item in items {
                    let start = out.len() + indent.len();
                    let inner = format!("{indent}  ");
                    yaml(item, &inner, out);
                    out.replace_range(start..=start, "-");
                }
            }
            _ => out.push_str(&format!("{indent}{key}: {value}\n")),
        }
    }
}
