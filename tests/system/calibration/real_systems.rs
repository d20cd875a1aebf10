//! Tests that calibrated scenarios predict how the real systems in `tests/reality/systems` behave under overload and
//! faults. Each scenario is built from recordings of normal operation, with no manual edits.
//!
//! The simulated periods and accuracy targets are the same as in that folder's `predict.py` and `report.py`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use serde_json::Value;

use crate::support::fixtures::calibration::CalibratedRun;
use crate::support::scratch::Scratch;

const REPLICATIONS: &str = "replications=10";
/// Latency predictions are checked only for loads up to this fraction of the system's capacity.
const LATENCY_LOAD: f64 = 0.8;

fn read(path: PathBuf) -> Option<Value> {
    fs::read(path).ok().map(|bytes| serde_json::from_slice(&bytes).unwrap())
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().map(|item| item.as_str().unwrap())
}

/// Calibrates a scenario. Tests that need the same one share it.
fn import(test: &str, folder: &Path, system: &Value, recordings: &Value) -> Source {
    static IMPORTS: Mutex<BTreeMap<String, Arc<OnceLock<String>>>> = Mutex::new(BTreeMap::new());
    let text = Arc::clone(IMPORTS.lock().unwrap().entry(format!("{} {recordings}", folder.display())).or_default());
    Source::new("x.ron", text.get_or_init(|| calibrate(test, folder, system, recordings)).clone())
}

fn calibrate(test: &str, folder: &Path, system: &Value, recordings: &Value) -> String {
    let scratch = Scratch::new(&format!("calibration-systems-{test}"), "notes.txt", "");
    let mut command = scratch.command(&["import", "--out", scratch.0.join("x.ron").to_str().unwrap()]);
    command.current_dir(folder).args(strings(&system["configuration"])).args(strings(recordings));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}: {}", folder.display(), String::from_utf8_lossy(&output.stderr));
    scratch.read("x.ron")
}

/// Returns each metric's name, predicted value and tolerance. The tolerance is absolute for the error rate, and
/// relative otherwise.
fn predictions(run: &CalibratedRun) -> Vec<(&'static str, f64, f64)> {
    let metric = |name: &str, subject: &str| {
        run.results.metric("component", subject, name).map_or(f64::NAN, |result| result.value)
    };
    let queues = run.results.of_kind("component").filter(|result| result.metric.name == "published");
    let queue = queues.max_by(|a, b| a.value.total_cmp(&b.value)).map_or("", |result| &result.metric.subject);
    vec![
        ("goodput", run.goodput(), 0.1),
        ("error_share", run.error_rate(), 0.05),
        ("p50_ms", run.clients("p50"), 0.15),
        ("p99_ms", run.clients("p99"), 0.3),
        ("queue.throughput", run.per_second(metric("delivered", queue)), 0.1),
        ("queue.delay_mean_ms", metric("delay.mean", queue), 0.15),
        ("queue.delay_p99_ms", metric("delay.p99", queue), 0.3),
    ]
}

/// Returns the name of the service at the root cause of the worst incident, or of the busiest service if there is no
/// incident. If the root cause is a queue or stream, returns its consumer. For any other component, returns the
/// services that use it.
fn bottleneck(run: &CalibratedRun) -> String {
    let Some(cause) = run.results.troubles.first().and_then(|incident| incident.why.chain.last()) else {
        let utilisations = run.results.of_kind("service").filter(|result| result.metric.name == "utilisation");
        return utilisations.max_by(|a, b| a.value.total_cmp(&b.value)).unwrap().metric.subject.clone();
    };
    let consumer = |to: &str| to.split('/').next().unwrap().to_owned();
    match run.scenario.components.get(&cause.at) {
        Some(models::component::Component::Queue(queue)) => consumer(&queue.to),
        Some(models::component::Component::Stream(stream)) => consumer(&stream.to),
        Some(_) => {
            let uses = run.results.entries("component_uses", ["service", "component"]);
            uses.iter().filter(|[_, used]| *used == cause.at).map(|[user, _]| *user).collect::<Vec<_>>().join(", ")
        }
        None => cause.at.clone(),
    }
}

/// Returns the predictions that miss their accuracy target, keyed by "period.metric", with their values.
fn misses(source: &Source, system: &Value, measured: &Value) -> BTreeMap<String, String> {
    let mut misses = BTreeMap::new();
    for period in system["periods"].as_array().unwrap() {
        let name = period["name"].as_str().unwrap();
        let number = |key: &str| period[key].as_f64().unwrap();
        let Some(real) = measured.get(name) else { continue };
        let overrides: Vec<&str> = strings(&period["set"]).chain([REPLICATIONS]).collect();
        let run = CalibratedRun::new(source, number("rate"), number("seconds"), &overrides);
        for (metric, predicted, tolerance) in predictions(&run) {
            let Some(real) = metric.split('.').fold(real, |value, key| &value[key]).as_f64() else { continue };
            let is_met = (predicted - real).abs() <= tolerance * if metric == "error_share" { 1.0 } else { real };
            if !is_met && (!metric.ends_with("_ms") || number("load") <= LATENCY_LOAD) {
                misses.insert(format!("{name}.{metric}"), format!("{predicted:.3} instead of {real}"));
            }
        }
        if name == system["bottleneck_period"].as_str().unwrap_or("overload")
            && system["bottleneck"] != bottleneck(&run)
        {
            misses.insert(format!("{name}.bottleneck"), bottleneck(&run));
        }
    }
    misses
}

#[test]
fn baseline_recordings_predict_the_measured_incidents() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/reality/systems");
    let mut systems = Vec::new();
    for folder in fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()) {
        let has_bad_days = |measured: &Value| measured.as_object().unwrap().len() > 1;
        let Some(measured) = read(folder.join("measured.json")).filter(has_bad_days) else { continue };
        let system = read(folder.join("system.json")).unwrap();
        if system["third_party"] != true {
            systems.push((folder, system, measured));
        }
    }
    systems.sort_by_key(|(folder, ..)| folder.clone());
    assert!(systems.len() >= 2, "the recordings are missing");

    let mut differences = Vec::new();
    for (folder, system, measured) in crate::support::sampled("recordings", systems) {
        let variants = system["variants"].as_object().into_iter().flatten();
        let variants = variants.map(|(name, recordings)| (format!("{name}: "), recordings));
        let mut found = BTreeMap::new();
        for (prefix, recordings) in std::iter::once((String::new(), &system["recordings"])).chain(variants) {
            let misses = misses(&import("bad-days", &folder, &system, recordings), &system, &measured);
            found.extend(misses.into_iter().map(|(key, values)| (format!("{prefix}{key}"), values)));
        }
        let met: Vec<&str> = strings(&system["known_misses"]).filter(|known| found.remove(*known).is_none()).collect();
        if !found.is_empty() || !met.is_empty() {
            differences.push(format!("{}: new misses {found:#?}; known misses that are met {met:?}", folder.display()));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
#[ignore = "long suite: recordings"]
fn the_predicted_capacity_is_within_ten_percent_of_the_measured_capacity() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/reality/systems");
    // Check only errors and backlog, not latency, because the measured capacity is the load that saturates the system.
    let checks = r#"expect=[(metric: "error_rate", below: "5%"), (metric: "harm.backlog", below: 1)]"#;
    for (name, bottleneck) in [
        ("shop", "web"),
        ("hotrod", "mysql-lock"),
        ("quotes", "pricing"),
        ("bookings", "api-db-pool"),
        ("orders", "worker"),
    ] {
        let system = read(root.join(name).join("system.json")).unwrap();
        let text = import("capacity", &root.join(name), &system, &system["recordings"]).text().replace("// guess", "");
        let scratch = Scratch::new("calibration-capacity", "x.ron", &text);
        // Simulate two minutes, which is about as long as each load was measured on the real system.
        let options = ["--reps=2", "--set=duration=2min", "--set", checks, "--format=json"];
        let output = scratch.run(&[&["capacity", "x.ron"], &options[..]].concat());
        let found: Value = serde_json::from_slice(&output.stdout).unwrap();
        let error = found["max_rate"].as_f64().unwrap() / system["capacity"].as_f64().unwrap() - 1.0;
        assert!(error.abs() <= 0.1 && found["bottleneck"] == bottleneck, "{name}: {found}");
        let [low, high] = ["max_rate_low", "max_rate_high"].map(|end| found[end].as_f64().unwrap());
        assert!((low..high).contains(&system["capacity"].as_f64().unwrap()), "{name}: {low} to {high}");
    }
}

/// The real systems had this many seconds of calm load first (`periods.py`), so their connection pools were open.
const WARM_UP_S: u64 = 40;

#[test]
#[ignore = "long suite: recordings"]
fn no_measured_bad_day_of_a_third_party_system_passes() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/reality/systems");
    let mut bad_days = 0;
    for folder in fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()) {
        let files = read(folder.join("system.json")).zip(read(folder.join("measured.json")));
        let Some((system, measured)) = files.filter(|(system, _)| system["third_party"] == true) else { continue };
        let source = import("third-party", &folder, &system, &system["recordings"]);
        let scratch = Scratch::new("calibration-third-party", "x.ron", source.text());
        let (good, within) = (system["slo"]["good"].as_f64().unwrap(), &system["slo"]["within_ms"]);
        for period in &system["periods"].as_array().unwrap()[1..] {
            let runs = measured[period["name"].as_str().unwrap()]["runs"].as_array().unwrap();
            let is_bad = runs.iter().all(|run| run["good_share"].as_f64().unwrap() < good);
            let calm = &system["periods"][0]["rate"];
            let overrides = [
                format!(r#"expect=[(slo: "customers", good: "{}%", within: "{within}ms")]"#, 100.0 * good),
                format!(r#"workloads.customers.policies=[Timeout("{}s")]"#, system["timeout"]),
                format!(
                    r#"workloads.customers.rate=Steps([("0s", "{calm}/s"), ("{WARM_UP_S}s", "{}/s")])"#,
                    period["rate"]
                ),
                format!("warm_up={WARM_UP_S}s"),
                format!("duration={}s", WARM_UP_S + period["seconds"].as_u64().unwrap()),
                // Without its gaps, only the simulation can keep a run from passing.
                "not_modelled=[]".to_owned(),
            ];
            let faults =
                strings(&period["set"]).map(|set| set.replace(r#"At("0s")"#, &format!(r#"At("{WARM_UP_S}s")"#)));
            let overrides = overrides.into_iter().chain(faults);
            let mut command = scratch.command(&["run", "x.ron", "--reps=10", "--no-report", "--format=json"]);
            let output = command.args(overrides.map(|own| format!("--set={own}"))).output().unwrap();
            let run: Value = serde_json::from_slice(&output.stdout).unwrap();
            let miss = format!("{}.verdict", period["name"].as_str().unwrap());
            // Only a false alarm can be a known miss.
            let is_known = !is_bad && strings(&system["known_misses"]).any(|known| known == miss);
            let is_wrong = run["verdict"] == if is_bad { "pass" } else { "fail" };
            assert_eq!(is_wrong, is_known, "{}: {period}", folder.display());
            bad_days += usize::from(is_bad);
        }
    }
    assert!(bad_days >= 10, "the recordings are missing");
}
