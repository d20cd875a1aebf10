//! Tests sweeps, shards and comparisons: their output, their exit codes, and resuming after a kill.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::scratch::Scratch;

fn with_queue(test: &str) -> Scratch {
    Scratch::new(&format!("studies-{test}"), "queue.ron", SCENARIO)
}

/// How many finished runs a study's folder holds.
fn cells(scratch: &Scratch, out: &str) -> usize {
    let entries = fs::read_dir(scratch.0.join(out).join("cells")).into_iter().flatten();
    entries.flatten().filter(|entry| entry.path().extension().is_some_and(|ending| ending == "cell")).count()
}

const SCENARIO: &str = r#"Scenario(
    name: "queue", duration: "20s", warm_up: "2s",
    services: { "web": (replicas: 2, workers: 1, balancer: Random(), endpoints: { "page": [Work(Exponential(mean: "10ms"))] }) },
    workloads: { "crowd": (to: "web/page", rate: "150/s") },
)"#;

const SWEEP: [&str; 8] = [
    "sweep",
    "queue.ron",
    "--param",
    "services.web.balancer=Random,LeastConnections",
    "--param",
    "workloads.crowd.rate=60/s..180/s:3",
    "--reps",
    "8",
];

fn sweep_with<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [&SWEEP[..], more].concat()
}

#[test]
fn a_killed_sweep_resumes_with_identical_results() {
    let scratch = with_queue("kill");
    let long = ["--goal", "min p99", "--set", "duration=2min", "--out"];
    let (code, text) = scratch.code_and_output(&sweep_with(&[&long[..], &["whole", "--threads", "1"]].concat()));
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("Choose LeastConnections"), "{text}");
    let page = fs::read_to_string(scratch.0.join("whole/report.html")).unwrap();
    assert!(page.contains("Choose LeastConnections") && page.contains("gameday sweep queue.ron --param"), "{page}");
    assert!(!page.contains("--threads") && scratch.0.join("whole/plots/latency-p99-heat.png").exists());
    let again = sweep_with(&[&long[..], &["killed", "--threads", "2"]].concat());
    let mut child = scratch.command(&again).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    while cells(&scratch, "killed") < 5 && child.try_wait().unwrap().is_none() {
        std::thread::sleep(Duration::from_millis(2));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    let kept = cells(&scratch, "killed");
    assert!((5..48).contains(&kept), "killed too late: {kept} of 48");
    assert!(!scratch.0.join("killed/sweep.csv").exists() && !scratch.0.join("killed/manifest.json").exists());
    // Do more damage than a kill could: truncate a finished run, and leave a partial file behind.
    let cells = scratch.0.join("killed/cells");
    let paths: Vec<PathBuf> = fs::read_dir(&cells).unwrap().map(|entry| entry.unwrap().path()).collect();
    let cell = paths.iter().find(|path| path.extension().is_some_and(|ending| ending == "cell")).unwrap();
    let text = fs::read(cell).unwrap();
    fs::write(cell, &text[..text.len() / 2]).unwrap();
    fs::write(cell.with_extension("cell.1.partial"), "half").unwrap();
    assert_eq!(scratch.code_and_output(&again).0, 0);
    assert_eq!(scratch.files("killed"), scratch.files("whole"));
}

#[test]
fn finished_runs_are_reused_after_a_rebuild() {
    let scratch = with_queue("build");
    let sweep = ["sweep", "queue.ron", "--reps", "3", "--out", "x"];
    assert_eq!(scratch.code(&sweep), 0);
    let cells = || {
        let entries = fs::read_dir(scratch.0.join("x/cells")).unwrap().map(|entry| entry.unwrap());
        let mut cells: Vec<_> =
            entries.map(|cell| (cell.path(), cell.metadata().unwrap().modified().unwrap())).collect();
        cells.retain(|(path, _)| path.extension().is_some_and(|ending| ending == "cell"));
        cells.sort();
        cells
    };
    let before = cells();
    // Imitate a rebuild from the same sources, by making a copy of the binary with a different date and size.
    let copy = scratch.0.join("gameday");
    // Copy the binary in a shell subprocess. If this process wrote the copy, a child spawned by a concurrent test could
    // inherit the open write handle, and executing the copy would then fail.
    let write = r#"cp "$0" "$1" && printf x >> "$1""#;
    let written = Command::new("sh").args(["-c", write, env!("CARGO_BIN_EXE_gameday")]).arg(&copy).status().unwrap();
    assert!(written.success());
    assert!(Command::new(&copy).current_dir(&scratch.0).args(sweep).output().unwrap().status.success());
    assert_eq!((cells(), before.len()), (before, 3));
    // Runs from a build with different sources are simulated again, and are never mixed with current ones.
    let plan = scratch.0.join("x/cells/plan.json");
    let text = fs::read_to_string(&plan).unwrap().replacen("\"sources\": \"", "\"sources\": \"0", 1);
    fs::write(&plan, text).unwrap();
    let (code, text) = scratch.code_and_output(&["merge", "x"]);
    assert!(code == 1 && text.contains("from another version"), "{text}");
    let (code, text) = scratch.code_and_output(&sweep);
    assert!(code == 0 && text.contains("from another version"), "{text}");
}

#[test]
fn sharded_results_are_identical_to_unsharded_ones() {
    let scratch = with_queue("shards");
    assert_eq!(scratch.code_and_output(&sweep_with(&["--out", "whole"])).0, 0);
    // Run each shard in its own folder.
    for (shard, out) in [("1/2", "one"), ("2/2", "two")] {
        let (code, text) = scratch.code_and_output(&sweep_with(&["--shard", shard, "--out", out]));
        assert!(code == 0 && text.contains("24 runs of other shards are missing"), "{code} {text}");
    }
    let (code, text) = scratch.code_and_output(&["merge", "one"]);
    assert!(code == 1 && text.contains("24 runs are missing"), "{text}");
    assert_eq!(scratch.code_and_output(&["merge", "one", "two", "--out", "merged"]).0, 0);
    assert_eq!(scratch.files("merged"), scratch.files("whole"));
    // Run two automatic shards concurrently in one folder.
    let spawn = || {
        scratch
            .command(&sweep_with(&["--shard", "auto", "--out", "shared", "-q"]))
            .stdout(Stdio::null())
            .spawn()
            .unwrap()
    };
    let children = [spawn(), spawn()];
    assert!(children.into_iter().all(|mut child| child.wait().unwrap().success()));
    assert_eq!(scratch.files("shared"), scratch.files("whole"));
    // Running a different study in the shards' shared output folder must be rejected.
    let (code, text) = scratch.code_and_output(&["sweep", "queue.ron", "--shard", "auto", "--out", "shared"]);
    assert!(code == 1 && text.contains("contains a different study"), "{text}");
}

#[test]
fn compare_reports_better_or_worse_and_can_fail_on_a_regression() {
    let scratch = with_queue("compare");
    let (code, text) =
        scratch.code_and_output(&["compare", "queue.ron", "--set", "services.web.balancer=LeastConnections"]);
    assert_eq!(code, 0, "{text}");
    assert!(text.contains("Compared with queue") && text.contains("better"), "{text}");
    let worse = ["compare", "queue.ron", "--set", "workloads.crowd.rate=170/s; services.web.queue=500"];
    assert_eq!(scratch.code_and_output(&worse).0, 0);
    let (code, text) = scratch.code_and_output(&[&worse[..], &["--fail-on-regression", "5%"]].concat());
    assert!(code == 4 && text.contains("regression: latency_all.p99"), "{code} {text}");
    // A scenario compared with itself shows no difference.
    let (code, text) = scratch.code_and_output(&["compare", "queue.ron", "queue.ron", "--fail-on-regression", "1%"]);
    assert!(code == 0 && text.contains("no difference") && !text.contains("worse"), "{text}");
    // Compare the stored results of two runs.
    for (out, rate) in [("one", "150/s"), ("two", "170/s")] {
        let rate = format!("workloads.crowd.rate={rate}");
        assert_eq!(scratch.code_and_output(&["run", "queue.ron", "--reps", "3", "--set", &rate, "--out", out]).0, 0);
    }
    let (code, text) = scratch.code_and_output(&["compare", "one", "two"]);
    assert!(code == 0 && text.contains("6 replications in total") && text.contains("worse"), "{text}");
    // Compare the stored results of two sweeps, point by point.
    for (out, rate) in [("base", "150/s"), ("slow", "170/s"), ("same", "150/s")] {
        let rate = format!("workloads.crowd.rate={rate}");
        assert_eq!(scratch.code_and_output(&["sweep", "queue.ron", "--set", &rate, "--out", out]).0, 0);
    }
    assert_eq!(scratch.code_and_output(&["compare", "base", "slow", "--fail-on-regression", "5%"]).0, 4);
    assert_eq!(scratch.code_and_output(&["compare", "base", "same", "--fail-on-regression", "5%"]).0, 0);
}

#[test]
fn a_regression_with_failures_reports_the_error_rate() {
    let scratch = with_queue("placeholder");
    let output =
        scratch.run(&["compare", "queue.ron", "--set", "services.web.error_rate=5%", "--fail-on-regression", "5%"]);
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(4), "{stderr}");
    let line = stderr.lines().find(|line| line.starts_with("regression: latency_all.p99")).expect(&stderr);
    assert!(line.contains("error rate from 0% to ") && !line.contains("worse by"), "{line}");
}

#[test]
fn each_usage_error_has_its_message_and_exit_code() {
    let scratch = with_queue("mistakes");
    for (arguments, code, expected) in [
        (&["sweep", "queue.ron", "--param", "services.web.replica=1,2"][..], 3, "replica"),
        (&["sweep", "queue.ron", "--param", "services.web.replicas"], 3, "invalid parameter"),
        (&["sweep", "queue.ron", "--metric", "p98"], 3, "did you mean `p9"),
        (&["sweep", "queue.ron", "--shard", "3/2"], 2, "I/N"),
        (&["sweep", "queue.ron", "--reps", "0"], 2, "at least 1"),
        (&["sweep", "queue.ron", "--design", "sobol"], 2, "sobol:N"),
        (&["sweep", "qeue.ron"], 3, "did you mean queue.ron"),
        (&["compare", "queue.ron"], 1, "nothing to compare"),
        (&["merge", "nowhere"], 1, "does not contain a study"),
        (&["sweep", "queue.ron", "--out", "."], 1, "contains other files"),
    ] {
        let (got, text) = scratch.code_and_output(arguments);
        assert!(got == code && text.contains(expected), "{arguments:?}: {got}\n{text}");
    }
    let (code, text) = scratch.code_and_output(&sweep_with(&["--dry-run", "--out", "dry"]));
    assert!(code == 0 && text.contains("6 configurations, 8 replications each, 48 runs"), "{text}");
    assert!(!Path::new(&scratch.0.join("dry")).exists(), "nothing was run");
}

#[test]
fn every_library_study_is_valid_and_documented() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/studies");
    let mut files: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= 2);
    for file in files {
        let request = gameday_studies::study::Request::read(file.to_str().unwrap()).unwrap_or_else(|e| panic!("{e}"));
        let prepared = request.whole_study(&Default::default()).unwrap_or_else(|e| panic!("{e}"));
        assert!(prepared.plan.goal.is_some() && prepared.plan.compares, "{}", file.display());
        let lesson = fs::read_to_string(&file).unwrap();
        assert!(lesson.starts_with("// ") && lesson.contains("gameday sweep "), "{}", file.display());
    }
}
