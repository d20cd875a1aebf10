//! Tests the files that `gameday run` writes in special cases: without a report, with awkward names, and after an
//! interruption that comes once the simulation has ended.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::scratch::Scratch;

const SCENARIO: &str = r#"Scenario(
    name: "Tiny", duration: "2s",
    services: { "a": (endpoints: { "x": [Work(Exponential(mean: "5ms"))] }) },
    workloads: { "w": (to: "a/x", rate: "100/s") },
    expect: [(metric: "w.latency.p50", below: "1us")],
)"#;

fn is_report(file: &Path) -> bool {
    file.starts_with("plots") || file == Path::new("report.html")
}

fn json(scratch: &Scratch, file: &str) -> Value {
    serde_json::from_str(&scratch.read(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn the_no_report_option_leaves_data_files_summary_and_exit_code_unchanged() {
    let scratch = Scratch::new("no-report", "tiny.ron", SCENARIO);
    let full = scratch.run(&["run", "tiny.ron", "--reps", "2", "--out", "full"]);
    let bare = scratch.run(&["run", "tiny.ron", "--reps", "2", "--out", "bare", "--no-report"]);
    assert_eq!((bare.status.code(), &bare.stdout), (Some(99), &full.stdout));
    let notes = String::from_utf8(bare.stderr).unwrap();
    assert!(notes.contains("Results bare\n") && !notes.contains("report.html"), "{notes}");

    let files = |folder: &str| {
        let mut files = scratch.files(folder);
        files.retain(|(file, _)| file != Path::new("manifest.json"));
        files
    };
    let (report, data): (Vec<_>, Vec<_>) = files("full").into_iter().partition(|(file, _)| is_report(file));
    assert!(report.len() > 2 && files("bare") == data);
    let output = scratch.expect(0, "compare full bare");
    assert!(!output.contains("simulating"), "{output}");
    scratch.expect(2, "run tiny.ron --no-report --open");
}

#[test]
fn the_no_report_option_removes_an_earlier_report_but_keeps_user_files() {
    let scratch = Scratch::new("no-report-again", "tiny.ron", SCENARIO);
    scratch.expect(99, "run tiny.ron --out x");
    scratch.expect(99, "run tiny.ron --out x --no-report --seed 2");
    assert!(!scratch.0.join("x/plots").exists() && !scratch.0.join("x/report.html").exists());

    scratch.expect(99, "run tiny.ron --out x");
    scratch.write("x/plots/mine.svg", "<svg/>");
    scratch.expect(99, "run tiny.ron --out x --no-report --export trace");
    let left: Vec<PathBuf> = scratch.files("x").into_iter().map(|(file, _)| file).filter(|f| is_report(f)).collect();
    assert_eq!(left, [Path::new("plots/mine.svg")]);
    let listed = json(&scratch, "x/manifest.json")["files"].to_string();
    assert!(listed.contains("trace.json") && !listed.contains("plots") && !listed.contains("html"), "{listed}");
}

#[test]
fn a_name_with_a_quote_a_backslash_and_a_newline_survives_every_export() {
    const NAME: &str = "say \"hi\" \\ and\nbye";
    let quoted = format!("{NAME:?}");
    let target = format!("{NAME}/{NAME}");
    let mut text = SCENARIO.replace("\"a/x\"", &format!("{target:?}"));
    text = text.replace("\"w.latency.p50\"", &format!("{:?}", format!("workloads.{NAME}.latency.p50")));
    for name in ["\"Tiny\"", "\"a\"", "\"x\"", "\"w\""] {
        text = text.replace(name, &quoted);
    }
    let scratch = Scratch::new("awkward-names", "odd.ron", &text);
    let exports = format!("openmetrics,trace,access-log{}", if cfg!(feature = "parquet") { ",parquet" } else { "" });
    let arguments = format!("run odd.ron --out x --format json --junit j.xml --trace-every 1 --export {exports}");
    let output = scratch.run(&arguments.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(99), "{}", String::from_utf8_lossy(&output.stderr));

    let summary = json(&scratch, "x/summary.json");
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap(), summary);
    assert!(summary["services"][NAME].is_object() && summary["workloads"][NAME].is_object());
    assert_eq!(json(&scratch, "x/manifest.json")["scenario"], NAME);
    assert_eq!(json(&scratch, "x/trace.json")["traceEvents"][1]["name"], *target);
    let log = scratch.read("x/access.jsonl");
    assert!(log.lines().count() > 100);
    for line in log.lines() {
        assert_eq!(serde_json::from_str::<Value>(line).unwrap()["request"], format!("GET /{target} HTTP/1.1"));
    }
    for file in ["x/openmetrics.txt", "x/metrics.prom"] {
        let text = scratch.read(file);
        assert!(text.contains(&format!("{{service={quoted},")) && !text.contains("\nbye"), "{file}");
    }
    assert_eq!(crate::support::exposition::check(&scratch.read("x/metrics.prom")), Ok(()));
    for (file, column) in [("x/summary.csv", 1), ("x/series/calls.csv", 1)] {
        let rows: Result<Vec<_>, _> = csv::Reader::from_path(scratch.0.join(file)).unwrap().into_records().collect();
        assert!(rows.unwrap().iter().any(|row| &row[column] == NAME), "{file}");
    }
    let page = scratch.read("x/report.html");
    let charts: Vec<&str> = page.split("<script type=\"application/json\">").skip(1).collect();
    assert!(!charts.is_empty());
    for chart in charts {
        serde_json::from_str::<Value>(chart.split_once("</script>").unwrap().0).unwrap();
    }
    roxmltree::Document::parse(&scratch.read("j.xml")).unwrap();
    if cfg!(feature = "parquet") {
        let bytes = fs::read(scratch.0.join("x/parquet/calls.parquet")).unwrap();
        assert!(bytes.windows(NAME.len()).any(|part| part == NAME.as_bytes()));
    }
}

/// Whether a folder called `name` exists anywhere below `folder`.
fn has_folder(folder: &Path, name: &str) -> bool {
    let mut folders = fs::read_dir(folder).into_iter().flatten().flatten().filter(|entry| entry.path().is_dir());
    folders.any(|entry| entry.file_name() == name || has_folder(&entry.path(), name))
}

#[cfg(unix)]
#[test]
fn an_interruption_after_the_simulation_keeps_the_results_and_names_the_missing_exports() {
    let scratch = Scratch::new("late-interruption", "tiny.ron", SCENARIO);
    // Interrupt once the series folder appears. The exports are written next, and take several times as long as the
    // run.
    let arguments = "run tiny.ron --duration 2h --out x --no-report --trace-every 1 --export openmetrics,trace";
    let mut command = scratch.command(&arguments.split(' ').collect::<Vec<_>>());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    while !has_folder(&scratch.0, "series") && child.try_wait().unwrap().is_none() {
        std::thread::sleep(std::time::Duration::from_millis(2));
    }
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    let output = child.wait_with_output().unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(130), "{notes}");
    assert!(notes.contains("not exported") && notes.contains("trace\n") && notes.contains("the whole run"), "{notes}");
    assert!(!scratch.0.join("x/trace.json").exists());
    let summary = json(&scratch, "x/summary.json");
    assert!(summary["interrupted"] == false && summary["simulated_seconds"] == 7_200.0, "{summary}");
}

#[cfg(unix)]
#[test]
fn an_interrupted_run_writes_its_report_and_prints_the_number_of_skipped_images() {
    let scratch = Scratch::new("interrupted-images", "tiny.ron", SCENARIO);
    let mut command = scratch.command(&["run", "tiny.ron", "--duration", "300h", "--set", "sample_every=5min"]);
    let mut child = command.args(["--out", "x"]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // Wait for the temporary results folder, which shows that the run has begun. Then let it simulate enough to have
    // charts.
    while fs::read_dir(&scratch.0).unwrap().count() == 1 && child.try_wait().unwrap().is_none() {
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    std::thread::sleep(std::time::Duration::from_millis(500));
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    let output = child.wait_with_output().unwrap();
    let notes = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(130), "{notes}");
    let files = scratch.files("x");
    let count = |ending: &str| files.iter().filter(|(file, _)| file.extension() == Some(ending.as_ref())).count();
    assert_eq!(count("html"), 1);
    let summary = String::from_utf8(output.stdout).unwrap();
    assert!(summary.contains("the run was stopped early") && !summary.contains("PASSED"), "{summary}");
    assert!(scratch.read("x/report.html").contains("Incomplete: the run was stopped early"));
    match count("svg") - count("png") {
        0 => assert!(!notes.contains("only as SVG"), "{notes}"),
        missing => assert!(notes.contains(&format!("has {missing} of the charts only as SVG")), "{notes}"),
    }
}
