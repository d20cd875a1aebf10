//! Imports real configuration files. Checks the values that the import extracts, and checks that the resulting scenario
//! runs.
//!
//! The files are third-party inputs, read from the cases folder or from `shared/cases` beside the project. Without
//! them, the cases are skipped. Each case lists the expected names and numbers, which come from the files or from
//! upstream defaults. They are compared individually, in any order. An expected warning must appear as a comment in the
//! scenario, with the same meaning but not necessarily the same words.

use std::path::Path;

use gameday_loader::text::Source;
use import::{File, Route, System};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::case_result::Case;
use crate::{case_files, json_cases};

#[derive(Deserialize)]
struct Cases {
    cases: Vec<json_cases::Plain>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Input {
    folder: String,
    files: Vec<String>,
    environment_file: Option<String>,
}

/// Runs the `imports` cases, each of which imports real configuration files and checks the extracted values.
pub(crate) fn imports(file: &str, folder: &Path) -> Vec<Case> {
    let Cases { cases } = match crate::json_cases::parse(file) {
        Ok(cases) => cases,
        Err(error) => return Case::unreadable(error),
    };
    let case = |case: json_cases::Plain| {
        let input: Input = match json_cases::parameters(&case.input) {
            Ok(input) => input,
            Err(error) => return Case::new(case.id, || Err(error)),
        };
        match case_files::find(folder, "open-imports", &input.folder) {
            None => case_files::missing(case.id, &input.folder),
            Some(place) => Case::new(case.id, || run(&place, &input, &case.kind, &case.expected)),
        }
    };
    cases.into_iter().map(case).collect()
}

fn run(place: &Path, input: &Input, kind: &str, expected: &Value) -> Result<(), String> {
    let read = |name: &String| -> Result<File, String> {
        let text = std::fs::read_to_string(place.join(name)).map_err(|error| format!("{name}: {error}"))?;
        Ok(File { name: name.clone(), text })
    };
    let files: Vec<File> = input.files.iter().chain(&input.environment_file).map(read).collect::<Result<_, _>>()?;
    let system = import::read(&files).map_err(|mistake| mistake.to_string())?;
    let names: Vec<&str> = input.files.iter().map(String::as_str).collect();
    let text = system.scenario("imported", &names);
    let found = match kind {
        "import.kubernetes" => kubernetes(&system),
        "import.compose" => compose(&system),
        "import.nginx" => nginx(&system),
        "import.prometheus-rules" => json!({ "groups": system.groups }),
        other => return Err(format!("unknown kind {other}")),
    };
    for (key, wanted) in expected.as_object().into_iter().flatten() {
        match key.as_str() {
            // Calls that appear only in the application's documentation need not be found.
            "callsKnownFromItsDocumentation" => {}
            "warnings" => warnings(wanted, &system, &text)?,
            "calls" => calls(wanted, &found["calls"])?,
            _ => same(key, wanted, &found[key])?,
        }
    }
    runs(&text, place)
}

/// Checks that the imported scenario is valid and generates requests.
fn runs(text: &str, place: &Path) -> Result<(), String> {
    let source = Source::new("imported.ron", text).set("duration=30s").map_err(|error| error.message)?;
    let loaded = gameday_analysis::parse(&source, place).map_err(|error| error.render(false))?;
    let results = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    if results.requests == 0 { Err("the scenario sends no request".to_owned()) } else { Ok(()) }
}

fn kubernetes(system: &System) -> Value {
    let mut found = json!(system);
    for workload in found["workloads"].as_array_mut().into_iter().flatten() {
        // Copy the strategy to `canary` or `blueGreen`, because the expected results use the manifest's field names.
        let strategy = workload["strategy"].clone();
        match strategy["type"].as_str() {
            Some("Canary") => workload["canary"] = strategy,
            Some("BlueGreen") => workload["blueGreen"] = strategy,
            _ => {}
        }
    }
    let by = |name: &'static str| system.routes.iter().filter(move |route| route.by == name);
    let ingress =
        |route: &Route| json!({ "host": route.hosts.first(), "path": route.path, "service": route.split[0].host });
    found["ingress"] = by("Ingress").map(ingress).collect();
    found["routes"] = by("VirtualService").map(|route| json!(route)).collect();
    found["subsets"] =
        system.services.iter().flat_map(|service| &service.subsets).map(|subset| json!(subset)).collect();
    let call = |call: &import::Call| json!({ "from": call.from, "toService": call.to, "by": call.by });
    found["calls"] = system.calls.iter().map(call).collect();
    found
}

fn compose(system: &System) -> Value {
    let service = |workload: &import::Workload| {
        let container = &workload.containers[0];
        let health = container.probes.get("health").map(|probe| {
            json!({
                "intervalSeconds": probe.period_seconds,
                "timeoutSeconds": probe.timeout_seconds,
                "retries": probe.failure_threshold,
                "startPeriodSeconds": probe.initial_delay_seconds,
            })
        });
        json!({
            "name": workload.name,
            "replicas": workload.replicas,
            "restart": workload.restart,
            "healthcheck": health,
            "dependsOn": workload.depends_on,
            "memoryLimitBytes": container.limits.memory_bytes,
            "cpuLimitMillis": container.limits.cpu_millis,
        })
    };
    // The expected results do not cover calls found in container arguments.
    let calls = system.calls.iter().filter(|call| call.by != "args");
    json!({
        "services": system.workloads.iter().map(service).collect::<Value>(),
        "notStarted": system.not_started,
        "calls": calls.map(|call| json!(call)).collect::<Value>(),
    })
}

fn nginx(system: &System) -> Value {
    let by = |name: &'static str| system.routes.iter().filter(move |route| route.by == name);
    let location = |route: &Route| {
        let mut found = json!(route);
        found["passTo"] = json!(route.split[0].host);
        found["nextUpstream"] = json!(route.retries.as_ref().map(|retries| &retries.on));
        found["nextUpstreamTries"] = json!(route.retries.as_ref().map(|retries| retries.attempts));
        found
    };
    let checks = by("nginx").filter_map(|route| {
        let check = route.health_check.as_ref()?;
        let fails = check.failure_threshold;
        let passes = check.success_threshold;
        let upstream = &route.split[0].host;
        Some(json!({ "upstream": upstream, "intervalSeconds": check.period_seconds, "fails": fails, "passes": passes }))
    });
    json!({
        "upstreams": system.upstreams,
        "locations": by("nginx").map(location).collect::<Value>(),
        "streams": by("stream").map(location).collect::<Value>(),
        "activeHealthChecks": checks.collect::<Value>(),
    })
}

/// Checks that the import found every expected call between services, except those marked "possible", and no unexpected
/// ones.
fn calls(wanted: &Value, found: &Value) -> Result<(), String> {
    let pair = |call: &Value| {
        let to = if call["to"].is_null() { &call["toService"] } else { &call["to"] };
        format!("{} to {} by {}", call["from"], to, call["by"])
    };
    let all = |calls: &Value| calls.as_array().into_iter().flatten().cloned().collect::<Vec<Value>>();
    let wanted = all(wanted);
    let found = all(found);
    let known: Vec<String> = found.iter().map(pair).collect();
    let missing = wanted.iter().find(|call| call["certainty"] != "possible" && !known.contains(&pair(call)));
    let recorded: Vec<String> = wanted.iter().map(pair).collect();
    match (missing, known.iter().find(|call| !recorded.contains(call))) {
        (Some(call), _) => Err(format!("a call is missing: {}", pair(call))),
        (_, Some(call)) => Err(format!("a call is made up: {call}")),
        _ => Ok(()),
    }
}

/// The text that the importer's note must contain for each warning code. Other codes match any text.
const MEANINGS: &[(&str, &str)] = &[
    ("calls-unknown", "no calls between services"),
    ("no-cpu-request", "no CPU request"),
    ("utilization-without-request", "has no effect without"),
    ("metric-needs-a-source", "needs a source"),
    ("several-autoscalers-on-one-target", "several autoscalers"),
    ("target-missing", "not in the files"),
    ("service-selects-nothing", "selects nothing"),
    ("service-selects-several", "selects several"),
    ("exec-probe", "probe runs a command"),
    ("manual-gate", "waits for manual approval"),
    ("webhook", "Flagger webhook"),
    ("health-check-may-be-in-image", "may be in its image"),
    ("waits-for-health-without-check", "has no health check"),
    ("upstream-without-servers", "has no servers"),
    ("commercial-only", "require NGINX Plus"),
    ("cache-unused", "no location uses it"),
];

fn warnings(wanted: &Value, system: &System, text: &str) -> Result<(), String> {
    // Ignore line breaks, comment markers and case.
    let words =
        |text: &str| text.split_whitespace().filter(|word| *word != "//").collect::<Vec<_>>().join(" ").to_lowercase();
    let comments = words(text);
    for warning in wanted.as_array().into_iter().flatten() {
        let code = warning["code"].as_str().unwrap_or_default();
        let object = warning["object"].as_str().unwrap_or("*");
        let meaning = MEANINGS.iter().find(|(known, _)| *known == code).map_or("", |(_, meaning)| meaning);
        let matches_warning = |note: &&import::Note| {
            let is_about = object == "*" || note.about == object || note.text.contains(object);
            is_about && note.text.contains(meaning)
        };
        match system.notes.iter().find(matches_warning) {
            None => return Err(format!("nothing is said of {code} at {object}")),
            Some(note) if !comments.contains(&words(&note.text)) => {
                return Err(format!("no comment says: {}", note.text));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that everything in `wanted` was found. Additional fields in `found` are ignored.
fn same(path: &str, wanted: &Value, found: &Value) -> Result<(), String> {
    let error = || Err(format!("{path}: expected {wanted}, found {found}"));
    match (wanted, found) {
        (Value::Null, _) if is_empty(found) => Ok(()),
        (Value::Object(fields), _) if fields.is_empty() || found.is_object() => {
            fields.iter().try_for_each(|(key, value)| same(&format!("{path}.{key}"), value, &found[key]))
        }
        (Value::Array(items), Value::Array(others)) => {
            if items.len() != others.len() {
                return Err(format!("{path}: expected {}, found {}: {found}", items.len(), others.len()));
            }
            // Steps are ordered. Other lists are matched by name, or in any order.
            let is_ordered = path.ends_with("steps");
            items.iter().enumerate().try_for_each(|(index, item)| {
                let name = item.get("name").filter(|name| name.is_string());
                let named = others.iter().find(|other| name.is_some() && other.get("name") == name);
                match named.or(others.get(index).filter(|_| is_ordered)) {
                    Some(other) => same(&format!("{path}.{}", name.unwrap_or(&json!(index))), item, other),
                    None if others.iter().any(|other| same(path, item, other).is_ok()) => Ok(()),
                    None => Err(format!("{path}: {item} is not in {found}")),
                }
            })
        }
        _ if text(wanted).is_some() && text(wanted) == text(found) => Ok(()),
        _ => error(),
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty)
}

/// Normalises a scalar to text, so that 1 equals 1.0 and "0" equals 0.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => Some(number.as_f64()?.to_string()),
        Value::String(text) => Some(text.parse::<f64>().map_or_else(|_| text.clone(), |number| number.to_string())),
        Value::Bool(value) => Some(value.to_string()),
        _ => None,
    }
}
