//! Tests checks, snapshots and exports in the way that CI and monitoring systems use them.

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

/// A shop that is overloaded from the second to the fourth minute of six.
const SCENARIO: &str = r#"Scenario(
    name: "A <shop> & its \"crowd\"",
    duration: "6min",
    services: { "shop": (replicas: 2, workers: 1, queue: 10, endpoints: { "buy": [Work(Exponential(mean: "10ms")), Call(to: "stock")] }),
                "stock": (workers: None, endpoints: { "reserve": [Work(Constant("1ms"))] }) },
    workloads: { "crowd": (to: "shop/buy", rate: Steps([("0s", "80/s"), ("2min", "400/s"), ("4min", "80/s")])) },
    expect: [
        (metric: "crowd.latency.p50", below: "1s"),
        (metric: "crowd.ok_share", above: "99%", during: Between("0s", "2min")),
        EXPECT
    ],
)
"#;
const FAILS: &str = r#"(slo: "crowd", good: "99%", within: "250ms", during: Between("2min", "4min")),"#;
const INCONCLUSIVE: &str = r#"(metric: "crowd.ok_share", below: "65%"),"#;

/// A temporary folder for one test, which is removed on drop.
struct Scratch(PathBuf);

impl Scratch {
    fn new(test: &str, expect: &str) -> Scratch {
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("ci-{test}"));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(&path).unwrap();
        fs::write(path.join("shop.ron"), SCENARIO.replace("EXPECT", expect)).unwrap();
        Scratch(path)
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_gameday"));
        command.current_dir(&self.0).args(arguments).env_remove("NO_COLOR").env("COLUMNS", "100");
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).stdin(Stdio::null()).output().unwrap()
    }

    fn code(&self, arguments: &[&str]) -> i32 {
        self.run(arguments).status.code().unwrap()
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn a_failed_check_exits_with_code_99() {
    let failing = Scratch::new("failing", FAILS);
    let output = failing.run(&["run", "shop.ron"]);
    assert_eq!(output.status.code(), Some(99), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("FAILED (2 of 3 checks passed)"), "{}", text(&output.stdout));
    assert!(failing.read("results/shop/report.html").contains("1 of 3 checks failed. "));
    assert_eq!(failing.code(&["run", "shop.ron", "--no-fail"]), 0);
    let object: serde_json::Value = serde_json::from_str(&failing.read("results/shop/summary.json")).unwrap();
    let verdicts: Vec<_> = (0..3).map(|at| object["checks"][at]["verdict"].as_str().unwrap()).collect();
    assert_eq!(verdicts, ["pass", "pass", "fail"]);
    assert_eq!(object["checks"][2]["during"], "2min to 4min");

    // Rerunning the scenario copy saved with the results must give the same check results.
    assert_eq!(failing.code(&["run", "results/shop/scenario.ron", "--out", "again"]), 99);
    let again: serde_json::Value = serde_json::from_str(&failing.read("again/summary.json")).unwrap();
    assert_eq!(again["checks"], object["checks"]);

    // An inconclusive check is reported as such, and has the exit code of a failure.
    let doubtful = Scratch::new("doubtful", INCONCLUSIVE);
    let output = doubtful.run(&["run", "shop.ron", "--reps", "1"]);
    assert_eq!(output.status.code(), Some(99), "{}", text(&output.stdout));
    assert!(text(&output.stdout).contains("INCONCLUSIVE (2 of 3 checks passed)"), "{}", text(&output.stdout));
    assert_eq!(Scratch::new("misspelled", "(metric: \"crwd.ok\", above: 1)").code(&["check", "shop.ron"]), 3);
}

#[test]
fn an_outage_that_misses_the_slo_fails_the_gate() {
    // The overload widens the confidence interval enough to include the 70% target. The check must still fail, not be
    // inconclusive.
    let scratch = Scratch::new("outage", r#"(slo: "crowd", good: "70%"),"#);
    assert_eq!(scratch.code(&["run", "shop.ron", "--reps", "1", "--junit", "shop.xml"]), 99);
    let xml = scratch.read("shop.xml");
    assert!(xml.contains("<failure") && !xml.contains("<skipped"), "{xml}");
}

#[test]
fn a_command_that_ends_without_a_result_replaces_an_earlier_junit_report() {
    let scratch = Scratch::new("stale-junit", "");
    assert_eq!(scratch.code(&["run", "shop.ron", "--no-report", "--reps", "1", "--junit", "shop.xml"]), 0);
    let passed = scratch.read("shop.xml");
    for command in [&["run", "missing.ron"][..], &["review", "shop.ron", "missing.ron"]] {
        fs::write(scratch.0.join("shop.xml"), &passed).unwrap();
        assert_eq!(scratch.code(&[command, &["--junit", "shop.xml"]].concat()), 3);
        let xml = scratch.read("shop.xml");
        let document = roxmltree::Document::parse(&xml).expect("well-formed");
        assert!(document.descendants().any(|node| node.has_tag_name("error")), "{xml}");
    }
}

#[test]
fn junit_and_markdown_report_the_same_checks() {
    let scratch = Scratch::new("junit", FAILS);
    let arguments = ["run", "shop.ron", "--junit", "shop.xml", "--github-summary", "summary.md"];
    assert_eq!(scratch.code(&arguments), 99);
    let xml = scratch.read("shop.xml");
    let document = roxmltree::Document::parse(&xml).expect("well-formed");
    let suite = document.descendants().find(|node| node.has_tag_name("testsuite")).expect("a suite");
    assert_eq!(suite.attribute("name"), Some("A <shop> & its \"crowd\""));
    assert_eq!((suite.attribute("tests"), suite.attribute("failures")), (Some("4"), Some("1")));
    let failed = document.descendants().find(|node| node.has_tag_name("failure")).expect("a failure");
    assert!(failed.attribute("message").is_some_and(|message| message.ends_with("missed in 8 of 8 replications")));
    let markdown = scratch.read("summary.md");
    assert_eq!(markdown.matches("| ✅ PASS |").count(), 2, "{markdown}");
    assert_eq!(markdown.matches("| ❌ FAIL |").count(), 1, "{markdown}");

    // A second run appends to the summary, as GitHub expects, and writes identical XML.
    assert_eq!(scratch.code(&arguments), 99);
    assert_eq!(scratch.read("summary.md"), format!("{markdown}{markdown}"));
    assert_eq!(scratch.read("shop.xml"), xml);
    assert_eq!(scratch.code(&["run", "shop.ron", "--no-fail", "--junit", "no/such/folder.xml"]), 1);
    assert_eq!(scratch.code(&["run", "shop.ron", "--no-fail", "--junit", "shop.ron"]), 1, "it would be lost");
}

#[test]
fn metric_snapshots_are_stored_and_compared() {
    let scratch = Scratch::new("snapshot", "");
    let missing = scratch.run(&["snapshot", "shop.ron"]);
    assert_eq!(missing.status.code(), Some(4));
    assert!(text(&missing.stdout).contains("create it with --update"), "{}", text(&missing.stdout));
    assert_eq!(scratch.code(&["snapshot", "shop.ron", "--update"]), 0);
    let golden = scratch.read("snapshots/shop.snap");
    assert!(golden.contains("\n[workload crowd]\nrequests "), "{golden}");
    let same = scratch.run(&["snapshot", "shop.ron"]);
    assert_eq!(same.status.code(), Some(0));
    assert!(text(&same.stdout).contains("metrics match the snapshot"), "{}", text(&same.stdout));

    // A slightly slower service changes the metrics, and each difference is listed.
    let slower = scratch.read("shop.ron").replace("mean: \"10ms\"", "mean: \"10.1ms\"");
    fs::write(scratch.0.join("shop.ron"), slower).unwrap();
    let changed = scratch.run(&["snapshot", "shop.ron"]);
    assert_eq!(changed.status.code(), Some(4));
    let line = text(&changed.stdout).lines().find(|line| line.contains("workload crowd: latency.p50"));
    assert!(line.is_some_and(|line| line.starts_with('!') && line.ends_with('%')), "{}", text(&changed.stdout));
    assert_eq!(scratch.code(&["snapshot", "shop.ron", "--tolerance", "1000%"]), 0);
    assert_eq!(scratch.read("snapshots/shop.snap"), golden, "only --update writes");
    assert_eq!(scratch.code(&["snapshot", "shop.ron", "nope.ron"]), 3);
    fs::write(scratch.0.join("snapshots/shop.snap"), "garbage").unwrap();
    assert_eq!(scratch.code(&["snapshot", "shop.ron"]), 1);
    assert_eq!(scratch.code(&["snapshot", "shop.ron", "--update"]), 0);
    assert_eq!(scratch.code(&["snapshot", "shop.ron"]), 0);
}

/// Takes a metric snapshot through the library API, as a user of the `insta` crate would.
#[test]
fn metric_snapshots_work_with_insta() {
    let scratch = Scratch::new("insta", "");
    let file = scratch.0.join("shop.ron");
    let loaded =
        gameday_analysis::load(file.to_str().unwrap(), &["duration=10s".to_owned(), "expect=[]".to_owned()]).unwrap();
    let run = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default());
    insta::assert_snapshot!("insta_user", reports::snapshot::text(&run.results));
}

#[test]
fn a_scenario_is_read_from_standard_input() {
    let scratch = Scratch::new("stdin", "");
    let piped = |arguments: &[&str], text: &str| {
        let mut child = scratch
            .command(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    };
    // For a scenario on standard input, data files are resolved relative to the current folder.
    fs::write(scratch.0.join("work.csv"), "work_s\n0.010\n0.020\n").unwrap();
    let recorded = scratch
        .read("shop.ron")
        .replace("Exponential(mean: \"10ms\")", "Empirical(file: \"work.csv\", column: \"work_s\")");
    let output = piped(&["run", "-", "--duration", "30s", "--cap", "1", "--no-fail"], &recorded);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(scratch.0.join("results/stdin/summary.json").exists());
    let broken = piped(&["run", "-"], "Scenario(name: 5)");
    assert_eq!(broken.status.code(), Some(3));
    assert!(text(&broken.stderr).contains("standard input:1"), "{}", text(&broken.stderr));
}

/// tests/action/test_action.py runs these workflows and jobs.
#[test]
fn new_writes_workflows_for_github_and_jobs_for_gitlab() {
    let scratch = Scratch::new("workflow", "");
    assert_eq!(scratch.code(&["new", "--ci", "--out", "ci.yml"]), 0);
    assert!(scratch.read("ci.yml").contains("uses: ./.gameday\n"));
    for (options, line) in [
        (&["--ci"][..], "command: test\n"),
        (&["--ci", "--review"][..], "command: review\n"),
        (&["--ci", "--gitlab"][..], "- gameday test "),
        (&["--ci", "--gitlab", "--review"][..], "- gameday review "),
    ] {
        let output = scratch.run(&[&["new"][..], options].concat());
        assert!(output.status.success() && text(&output.stdout).contains(line), "{options:?}");
        assert!(text(&output.stderr).contains("builds gameday from .gameday/"), "{}", text(&output.stderr));
    }
    assert_eq!(scratch.code(&["new", "--ci", "--list"]), 2);
    assert_eq!(scratch.code(&["new", "--gitlab"]), 2);
}

#[test]
fn a_workflow_can_take_the_action_from_a_repository() {
    let scratch = Scratch::new("workflow-action", "");
    let output = scratch.run(&["new", "--ci", "--review", "--action", "owner/repo@v1.2.3"]);
    let workflow = text(&output.stdout);
    assert_eq!(workflow.matches("uses: owner/repo@v1.2.3\n").count(), 2, "{workflow}");
    assert!(!workflow.contains("uses: ./") && !text(&output.stderr).contains(".gameday"), "{}", text(&output.stderr));
    for invalid in ["owner/repo", "repo@v1", "owner/repo@", "./repo@v1", "owner/repo@v1\nrun: x"] {
        assert_eq!(scratch.code(&["new", "--ci", "--action", invalid]), 2, "{invalid}");
    }
    assert_eq!(scratch.code(&["new", "--ci", "--gitlab", "--action", "owner/repo@v1"]), 2);
}

#[test]
fn exported_json_traces_nest_each_span_within_its_parent() {
    let scratch = Scratch::new("trace", "");
    let run = |out: &str| {
        scratch.code(&[
            "run",
            "shop.ron",
            "--duration",
            "1min",
            "--cap",
            "1",
            "--no-fail",
            "--export",
            "trace",
            "--trace-every",
            "20",
            "--out",
            out,
        ])
    };
    assert_eq!(run("one"), 0);
    let trace = scratch.read("one/trace.json");
    let object: serde_json::Value = serde_json::from_str(&trace).unwrap();
    let slices: Vec<_> = object["traceEvents"].as_array().unwrap().iter().filter(|event| event["ph"] == "X").collect();
    let roots: Vec<_> = slices.iter().filter(|slice| slice["args"]["parent_span_id"].is_null()).collect();
    // 80 req/s for a minute, sampled at 1 in 20, gives about 240 traces.
    assert!((180..300).contains(&roots.len()), "{}", roots.len());
    for slice in &slices {
        let args = &slice["args"];
        let Some(parent) = args["parent_span_id"].as_str() else { continue };
        let parent = slices.iter().find(|other| other["args"]["span_id"] == parent).expect("the caller is there");
        assert_eq!((&slice["name"], &parent["name"]), (&"stock/reserve".into(), &"shop/buy".into()));
        let ends = |slice: &serde_json::Value| {
            (slice["ts"].as_f64().unwrap(), slice["ts"].as_f64().unwrap() + slice["dur"].as_f64().unwrap())
        };
        let (from, to) = ends(slice);
        let (began, ended) = ends(parent);
        assert!(began <= from && to <= ended + 1e-3, "{from} to {to} within {began} to {ended}");
        assert!(args["attempts"][0]["replica"].is_number());
    }
    assert!(slices.len() > 3 * roots.len() / 2, "calls further down are there");
    assert_eq!(run("two"), 0);
    assert_eq!(scratch.read("two/trace.json"), trace);
}

#[test]
fn the_openmetrics_export_matches_the_summary() {
    let scratch = Scratch::new("openmetrics", "");
    let arguments = ["run", "shop.ron", "--set", "expect=[]", "--export", "openmetrics"];
    assert_eq!(scratch.code(&arguments), 0);
    let at_end = scratch.read("results/shop/metrics.prom");
    assert_eq!(crate::support::exposition::check(&at_end), Ok(()));
    let summary: serde_json::Value = serde_json::from_str(&scratch.read("results/shop/summary.json")).unwrap();
    let sample = |start: &str| {
        let line = at_end.lines().find(|line| line.starts_with(start)).unwrap_or_else(|| panic!("{start} in {at_end}"));
        line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()
    };
    let ok = summary["workloads"]["crowd"]["ok"].as_f64().unwrap();
    assert_eq!(sample(r#"gameday_requests_total{workload="crowd",outcome="ok"}"#), ok);
    assert_eq!(sample(r#"gameday_request_duration_seconds_bucket{workload="crowd",le="+Inf"}"#), ok);
    let full = summary["workloads"]["crowd"]["failed"]["queue_full"].as_f64().unwrap();
    assert_eq!(sample(r#"gameday_requests_total{workload="crowd",outcome="queue_full"}"#), full);
    let over_time = scratch.read("results/shop/openmetrics.txt");
    assert!(over_time.ends_with("# EOF\n"));

    let Ok(promtool) = Command::new("promtool").arg("--version").output() else {
        return crate::support::skip("promtool is not installed (Debian: prometheus)");
    };
    assert!(promtool.status.success());
    let mut lint = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    lint.stdin.take().unwrap().write_all(at_end.as_bytes()).unwrap();
    let lint = lint.wait_with_output().unwrap();
    assert!(lint.status.success(), "{}{}", text(&lint.stdout), text(&lint.stderr));
    let blocks = Command::new("promtool")
        .current_dir(&scratch.0)
        .args(["tsdb", "create-blocks-from", "openmetrics", "results/shop/openmetrics.txt", "blocks"])
        .output()
        .unwrap();
    assert!(blocks.status.success(), "{}{}", text(&blocks.stdout), text(&blocks.stderr));
    assert!(fs::read_dir(scratch.0.join("blocks")).unwrap().count() > 0);
}
