//! Puts experiments into one Kubernetes object: the experiment itself if it is alone, and otherwise a Workflow.

use gameday_loader::layout::Layout;
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario, SteadyState, split_reference};
use import::chaos_mesh::KINDS;
use serde_json::{Value, json};
use sim_core::{SimDuration, Time};

use crate::selector::{namespace_of, service_name};
use crate::{Notes, Step, duration};

const VERSION: &str = "chaos-mesh.org/v1alpha1";
/// A step of a Workflow ends only at its deadline, so an instantaneous fault needs one too.
const INSTANT_DEADLINE: SimDuration = SimDuration::from_secs(10);

/// The object for `steps`, which are in the order of their starts. It is empty if there are none.
pub(crate) fn yaml(layout: &Layout<'_>, steps: &[Step], notes: &mut Notes) -> String {
    let Some(first) = steps.first() else { return String::new() };
    let end = steps.iter().map(|step| step.begins + deadline(step)).max().unwrap_or(first.begins);
    let checks = abort_conditions(layout.scenario, end.since(first.begins), notes);

    let (kind, spec) = if steps.len() > 1 || !checks.is_empty() {
        for step in steps.iter().filter(|step| deadline(step) < SimDuration::from_secs(2)) {
            let difference = "A Workflow stores whole seconds, so a step of less than 2 s may not be injected at all.";
            notes.differ(&layout.faults[step.fault], difference);
        }
        ("Workflow", workflow(steps, first.begins, checks))
    } else {
        let mut spec = first.spec.clone();
        if !first.action.is_instant() {
            spec["duration"] = json!(duration(deadline(first)));
        }
        (first.action.names().0, spec)
    };

    // The name depends on the `spec`, because Chaos Mesh refuses to update that of an existing object.
    let hash = spec.to_string().bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    let metadata = json!({ "name": format!("gameday-{hash:08x}") });
    let mut text = String::new();
    write(&json!({ "apiVersion": VERSION, "kind": kind, "metadata": metadata, "spec": spec }), "", &mut text);
    text
}

fn deadline(step: &Step) -> SimDuration {
    if step.action.is_instant() { INSTANT_DEADLINE } else { whole_millis(step.lasts) }
}

fn whole_millis(time: SimDuration) -> SimDuration {
    SimDuration::from_millis(time.as_nanos() / 1_000_000)
}

/// All steps wait in parallel, so that the delays of the controller do not add up.
fn workflow(steps: &[Step], start: Time, checks: Vec<Value>) -> Value {
    let mut children: Vec<Value> = checks.iter().map(|check| check["name"].clone()).collect();
    let mut templates = checks;
    for (number, step) in (1..).zip(steps) {
        let [serial, wait, fault] = ["step", "wait", "fault"].map(|name| format!("{name}-{number}"));
        let delay = whole_millis(step.begins.since(start));
        if delay > SimDuration::ZERO {
            templates.push(json!({ "name": serial, "templateType": "Serial", "children": [wait, fault] }));
            templates.push(json!({ "name": wait, "templateType": "Suspend", "deadline": duration(delay) }));
            children.push(json!(serial));
        } else {
            children.push(json!(fault));
        }

        let (kind, field) = KINDS.iter().find(|(kind, _)| *kind == step.action.names().0).expect("a known kind");
        let mut template = json!({ "name": fault, "templateType": kind, "deadline": duration(deadline(step)) });
        template[field] = step.spec.clone();
        templates.push(template);
    }

    templates.insert(0, json!({ "name": "entry", "templateType": "Parallel", "children": children }));
    json!({ "entry": "entry", "templates": templates })
}

/// A StatusCheck for each steady-state check of the scenario's `guard` that can have one.
fn abort_conditions(scenario: &Scenario, length: SimDuration, notes: &mut Notes) -> Vec<Value> {
    let mut templates = Vec::new();
    for (name, check) in scenario.steady_state.iter().filter(|_| scenario.guard) {
        let Some((url, failures, spec)) = status_check(scenario, check) else {
            let reason = "a StatusCheck can only send HTTP requests, so it cannot count ready pods";
            notes.left_out.push(format!("the guard's check {name} is not exported: {reason}"));
            continue;
        };

        let difference = format!(
            "The Workflow requests {url} once per second, and aborts at {failures} failed in a row. It can miss a \
             failure of only some requests."
        );
        notes.differ(&format!("The guard's check {name}"), &difference);
        super::add_once(
            &mut notes.assumptions,
            format!("{url} succeeds only while the system is healthy. Edit `url` otherwise."),
        );
        templates.push(json!({
            "name": format!("guard-{}", templates.len() + 1),
            "templateType": "StatusCheck",
            "deadline": duration(whole_millis(length)),
            "abortWithStatusCheck": true,
            "statusCheck": spec,
        }));
    }
    templates
}

/// The address that stands for the workload of `check`, the number of failures that abort, and the StatusCheck.
fn status_check(scenario: &Scenario, check: &SteadyState) -> Option<(String, u64, Value)> {
    let targets = scenario.workloads[check.workload.as_ref()?].targets();
    let (service, _) = split_reference(targets.first()?.1);
    let namespace = namespace_of(scenario, service).unwrap_or("default");
    let url = format!("http://{}.{namespace}.svc/", service_name(scenario, service));

    let failures = ((1.0 - check.good?.fraction()) * check.window().as_secs_f64() + 1e-9) as u64 + 1;
    let spec = json!({
        "mode": "Continuous",
        "type": "HTTP",
        "intervalSeconds": 1,
        "timeoutSeconds": check.within.unwrap_or(LIMIT_DEFAULT).as_secs_f64().ceil().max(1.0) as u64,
        "failureThreshold": failures,
        "http": { "url": url, "method": "GET", "criteria": { "statusCode": "200-399" } },
    });
    Some((url, failures, spec))
}

/// Writes a JSON object as block-style YAML. Its leaf values are written as JSON, which is valid YAML.
fn write(object: &Value, indent: &str, out: &mut String) {
    let inner = format!("{indent}  ");
    for (key, value) in object.as_object().into_iter().flatten() {
        let is_plain = key.chars().all(|letter| letter.is_ascii_alphabetic()) && !is_yaml_keyword(key);
        let key = if is_plain { key.clone() } else { json!(key).to_string() };
        match value {
            Value::Object(_) => {
                out.push_str(&format!("{indent}{key}:\n"));
                write(value, &inner, out);
            }
            Value::Array(items) if items.iter().all(Value::is_object) => {
                out.push_str(&format!("{indent}{key}:\n"));
                for item in items {
                    let start = out.len() + indent.len();
                    write(item, &inner, out);
                    out.replace_range(start..=start, "-");
                }
            }
            _ => out.push_str(&format!("{indent}{key}: {value}\n")),
        }
    }
}

/// Whether YAML 1.1 reads `word` as a boolean or as null.
fn is_yaml_keyword(word: &str) -> bool {
    ["y", "n", "yes", "no", "on", "off", "true", "false", "null"].contains(&word.to_ascii_lowercase().as_str())
}
