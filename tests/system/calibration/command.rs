//! Tests the arguments, output and exit codes of `gameday import` with telemetry.

use gameday_loader::text::Source;
use serde_json::Value;

use crate::support::fixtures::calibration::{SHOP, load, mean_rate, near};
use crate::support::fixtures::telemetry::{combined, compose, counter, log, reply, traces};
use crate::support::scratch::Scratch;

fn with_traces(test: &str) -> Scratch {
    let scratch = Scratch::new(&format!("calibration-{test}"), "compose.yaml", &compose(&["a"]));
    let recording = traces(5, 60, |trace, start| {
        let end = trace.call("a", start, 5.0);
        trace.root(start, end);
    });
    scratch.write("traces.json", &recording);
    scratch
}

#[test]
fn importing_configuration_and_telemetry_together_or_separately_gives_the_same_scenario() {
    let scratch = with_traces("one-command");
    scratch.expect(0, "import compose.yaml --out base/shop.ron");
    scratch.expect(0, "import traces.json --into base/shop.ron --out two/shop.ron");
    let output = scratch.expect(0, "import compose.yaml traces.json --strict --out one/shop.ron");
    assert_eq!(scratch.read("one/shop.ron"), scratch.read("two/shop.ron"));
    assert!(output.contains("matches") && output.contains("does not validate capacity"), "{output}");
    scratch.expect(0, "import traces.json compose.yaml --out again/shop.ron");
    assert_eq!(scratch.read("again/shop.ron"), scratch.read("one/shop.ron"));
}

#[test]
fn json_output_has_the_scenario_and_its_validation() {
    let scratch = with_traces("json");
    let output = scratch.run(&["import", "compose.yaml", "traces.json", "--sample-ratio", "80%", "--format", "json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let calibration = &json["calibration"];
    assert_eq!(calibration["verdict"], "matches", "{json:#}");
    assert_eq!(calibration["files"][0]["records"], 900);
    assert!(calibration["unknowns"][0]["measure"].is_string(), "{json:#}");
    assert!(calibration["entry_points"][0]["measured"].is_object(), "{json:#}");
    let loaded = load(&Source::new("shop.ron", json["scenario"].as_str().unwrap()), &[]);
    near(mean_rate(&loaded.scenario), 5.0 / 0.8, 0.03);
}

#[test]
fn telemetry_mismatch_fails_a_strict_import_and_is_reported_by_run() {
    let requests =
        log(10, 80, |number, time| combined(time, "GET /", 200, if number < 600 { "0.020" } else { "0.080" }));
    let scratch = Scratch::new("calibration-mismatch", "access.log", &requests);
    scratch.write("base.ron", SHOP);
    scratch.expect(99, "import access.log --into base.ron --strict --out shop.ron");
    assert!(!scratch.0.join("shop.ron").exists());
    let output = scratch.expect(0, "import access.log --into base.ron --out shop.ron");
    assert!(output.contains("Mismatch"), "{output}");
    assert!(scratch.read("shop.ron").contains("verdict: Mismatch"));
    let output = scratch.expect(99, "run shop.ron --duration 5s").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("does not match its recording"), "{output}");
}

#[test]
#[cfg(unix)]
fn a_newline_in_a_file_name_stays_inside_its_comment() {
    let scratch =
        Scratch::new("calibration-newline", "a\nb.log", &log(10, 30, |_, time| combined(time, "GET /", 200, "0.020")));
    scratch.expect(0, "import a\nb.log --out shop.ron");
    scratch.expect(0, "check shop.ron");
    assert!(scratch.read("shop.ron").contains("rate: \"10/s\""));
}

#[test]
fn the_latency_fault_help_explains_that_the_targets_own_calls_are_delayed() {
    let output = Scratch::new("calibration-list", "notes.txt", "").expect(0, "list Latency");
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("the target's own calls are delayed too"), "{output}");
}

#[test]
fn import_reads_a_telemetry_folder_and_warns_about_telemetry_in_a_configuration_folder() {
    let scratch = with_traces("folder");
    scratch.write("app/compose.yaml", &compose(&["a"]));
    scratch.write("app/package.json", r#"{"name": "app"}"#);
    scratch.write("app/calm/traces.json", &scratch.read("traces.json"));
    scratch.write("app/calm/access.log.1", &log(5, 60, |_, time| combined(time, "GET /page", 200, "0.008")));
    let output = scratch.expect(0, "import app --out alone.ron");
    assert!(output.contains("2 files look like telemetry"), "{output}");
    let output = scratch.expect(0, "import app app/calm --out both.ron");
    assert!(output.contains("900 spans") && output.contains("300 requests"), "{output}");
    assert!(!output.contains("like telemetry"), "{output}");
}

#[test]
fn import_rejects_telemetry_without_requests_and_explains_why() {
    let usage = reply(&[counter("process_cpu_seconds_total", "job=a", 0.1)]);
    let scratch = Scratch::new("calibration-only-cpu", "cpu.json", &usage);
    let text = scratch.expect(3, "import cpu.json");
    assert!(text.contains("the telemetry has no requests") && text.contains("1 series in cpu.json"), "{text}");
    let scrapes = log(1, 60, |_, time| combined(time, "GET /metrics", 200, "0.020"));
    let scratch = Scratch::new("calibration-only-scrapes", "access.log", &scrapes);
    assert!(scratch.expect(3, "import access.log").contains("left out 60 log lines of health checks"));
}
