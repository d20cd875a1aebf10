//! Tests `gameday test`: what it finds, its exit codes, its snapshots and its files.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::support::scratch::Scratch;

const WEB: &str = r#"Scenario(
    name: "web", duration: "1min",
    services: { "web": (replicas: 3, endpoints: { "get": [Work(LogNormal(mean: "20ms", cv: 0.5))] }) },
    workloads: { "users": (to: "web/get", rate: "50/s") },
    expect: [(slo: "users", good: "99%", within: "500ms")],
)"#;
const DAYS: &str = r#"Scenario(
    extends: "web.ron",
    environments: { "a": (), "b": (seed: 2) },
    experiments: { "calm": (), "slow": (faults: [(what: Slow(2.0), when: At("10s"), lasts: "10s")]) },
)"#;

fn project(name: &str) -> Scratch {
    let scratch = Scratch::new(&format!("test-{name}"), "days.ron", DAYS);
    scratch.write("web.ron", WEB);
    scratch
}

fn names(scratch: &Scratch, options: &str) -> Vec<String> {
    scratch.expect(0, format!("test --list --quiet {options}").trim_end()).lines().map(str::to_owned).collect()
}

#[test]
fn the_tests_are_the_combinations_of_files_that_are_not_only_extended() {
    let scratch = project("discovery");
    scratch.write("sub/fix.ron", r#"Scenario(extends: "../days.ron", environment: "b", experiment: "slow")"#);
    scratch.write("study.ron", r#"Study(name: "s", scenario: "web.ron")"#);
    scratch.write("editor.ron", "Config(tabs: 4)");
    scratch.write(".hidden/web.ron", WEB);
    scratch.expect(0, "run web.ron --no-report");
    let all =
        ["days.ron::a::calm", "days.ron::a::slow", "days.ron::b::calm", "days.ron::b::slow", "sub/fix.ron::b::slow"];
    assert_eq!(names(&scratch, ""), all);
    assert_eq!(names(&scratch, "web.ron"), ["web.ron"]);
    assert_eq!(names(&scratch, "--env b --filter days --experiment slow"), [all[3]]);
    assert_eq!(
        [names(&scratch, "--shard 1/2"), names(&scratch, "--shard 2/2")],
        [vec![all[0], all[2], all[4]], vec![all[1], all[3]]]
    );
    assert!(scratch.expect(0, "test").contains("web.ron is not a test"));
    assert_eq!(names(&scratch, "web.ron sub"), ["web.ron", all[4]]);
    assert!(scratch.expect(1, "test --shard 6/6").contains("use fewer shards"));
    assert!(scratch.expect(1, "test --filter nothing").contains("none of the 5 tests matches"));
    assert!(Scratch::new("test-empty", "README", "").expect(1, "test").contains("found no test"));
}

#[test]
fn anything_but_a_pass_fails_and_no_test_stops_the_others() {
    let scratch = project("strict");
    let with = |fields: &str| format!(r#"Scenario(extends: "web.ron", {fields})"#);
    let script = r#"services: { "web": (autoscaler: Script(max: 9, code: "loop {}")) }"#;
    for (text, code, line) in [
        (with("expect: Remove"), 99, "INCONCLUSIVE  other.ron"),
        (with(r#"faults: [(what: Errors("50%"), when: At("10s"))]"#), 99, "FAIL  other.ron"),
        (with(script), 3, "the autoscaler script"),
        (with("seed: -1"), 3, "INVALID  other.ron"),
        ("Scenario(name: ".to_owned(), 3, "INVALID  other.ron"),
    ] {
        scratch.write("other.ron", &text);
        let output = scratch.expect(code, "test --junit junit.xml --github-summary summary.md");
        assert!(output.contains(line) && output.contains("5 tests: 4 passed, 1 "), "{output}");
        let junit = scratch.read("junit.xml");
        let junit = roxmltree::Document::parse(&junit).unwrap();
        let cases = junit.descendants().filter(|node| node.has_tag_name("testcase"));
        assert_eq!(Vec::from_iter(cases.map(|case| case.has_children())), [false, false, false, false, true]);
        for file in ["summary.md", "results/tests/index.html", "results/tests/tests.json"] {
            assert!(scratch.read(file).contains("other.ron"), "{file}");
        }
    }
}

#[test]
fn replications_are_added_until_a_check_is_decided() {
    let close = WEB.replace("replicas: 3,", r#"replicas: 3, error_rate: "0.85%","#);
    let scratch = Scratch::new("test-replications", "web.ron", &close);
    assert!(scratch.expect(99, "test --cap 1").contains("INCONCLUSIVE  web.ron\n"));
    assert!(scratch.expect(0, "test").contains(" replications: harm in"));
}

#[test]
fn stored_runs_are_reused_only_while_every_input_is_unchanged() {
    let scratch = project("reuse");
    scratch.replace("web.ron", r#"LogNormal(mean: "20ms", cv: 0.5)"#, r#"Empirical(file: "times.csv")"#);
    scratch.write("times.csv", "t_ms\n10\n20\n");
    scratch.write("plain.ron", WEB);
    let modified = || {
        let cells = std::fs::read_dir(scratch.0.join("results/tests/cells")).unwrap().map(Result::unwrap);
        let cells = cells.filter(|entry| entry.path().extension().is_some_and(|own| own == "cell"));
        std::collections::BTreeMap::from_iter(
            cells.map(|own| (own.path(), own.metadata().unwrap().modified().unwrap())),
        )
    };
    let first = (scratch.expect(0, "test --quiet"), modified());
    assert_eq!((scratch.expect(0, "test --quiet --threads 1"), modified()), first);
    first.1.keys().for_each(|cell| std::fs::remove_file(cell).unwrap());
    assert_eq!(scratch.expect(0, "test --quiet"), first.0);
    scratch.write("times.csv", "t_ms\n900\n");
    assert!(scratch.expect(99, "test").contains("1 passed, 4 failed"));
    scratch.replace("plain.ron", "500ms", "5ms");
    assert!(scratch.expect(99, "test").contains("0 passed, 5 failed"));
}

#[test]
fn a_snapshot_shows_verdicts_first_and_only_what_exceeds_the_tolerance() {
    let scratch = project("snapshots");
    scratch.expect(0, "test --update --cap 16");
    insta::assert_snapshot!(scratch.read("snapshots/days@a@slow.test.snap"));
    scratch.replace("web.ron", r#"mean: "20ms""#, r#"mean: "20.8ms""#);
    scratch.expect(0, "test --cap 16");
    assert!(scratch.expect(4, "test --tolerance 1% --cap 16").contains("accept them with `gameday test --update`"));
    scratch.replace("web.ron", "20.8ms", "30ms");
    scratch.replace("web.ron", "99%", "9%");
    insta::assert_snapshot!(scratch.expect(4, "test --quiet --filter a::calm --cap 16"));
    scratch.expect(0, "test --update --cap 16");
    scratch.replace("days.ron", r#""calm""#, r#""quiet""#);
    let output = scratch.expect(4, "test --cap 16");
    assert!(
        output.contains("no snapshot at snapshots/days@a@quiet") && output.contains("belongs to no test"),
        "{output}"
    );
    scratch.expect(0, "test --update --cap 16");
    scratch.expect(0, "test --cap 16");
    scratch.replace("days.ron", "extends:", "extends");
    scratch.expect(3, "test --update --cap 16");
    assert_eq!(scratch.files("snapshots").len(), 4);
    std::fs::remove_file(scratch.0.join("days.ron")).unwrap();
    assert!(scratch.expect(4, "test --cap 16").contains("4 with a changed snapshot"));
}

#[test]
fn a_missed_check_does_not_suggest_an_update() {
    let scratch = project("missed-check");
    scratch.expect(0, "test --update");
    scratch.replace("web.ron", r#"mean: "20ms""#, r#"mean: "20s""#);

    let output = scratch.expect(99, "test --filter a::calm");
    assert!(!output.contains("--update"), "{output}");
}

#[test]
fn the_service_template_passes() {
    let scratch = Scratch::new("test-template", "README", "");
    scratch.expect(0, "new service --out shop.ron");
    assert_eq!(scratch.expect(0, "test --quiet --cap 32").lines().last(), Some("6 tests: 6 passed"));
    scratch.expect(0, "fmt --check");
}

#[test]
fn watching_runs_the_tests_again_when_an_extended_file_changes() {
    let scratch = project("watch");
    let mut child =
        scratch.command(&["test", "days.ron", "--watch", "--quiet"]).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let mut totals = lines.filter(|line| line.starts_with("4 tests"));
    let first = totals.next();
    scratch.write("new", &WEB.replace("500ms", "5ms"));
    std::fs::rename(scratch.0.join("new"), scratch.0.join("web.ron")).unwrap();
    let second = totals.next();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!([first.unwrap(), second.unwrap()], ["4 tests: 4 passed", "4 tests: 0 passed, 4 failed"]);
}

#[test]
fn a_failing_game_day_remains_a_test_when_another_file_extends_it() {
    let scratch = project("extended-day");
    scratch.write("crash.ron", r#"Scenario(extends: "web.ron", faults: [(what: Errors("50%"), when: At("10s"))])"#);
    scratch.write("fix.ron", r#"Scenario(extends: "crash.ron", faults: Remove)"#);
    let output = scratch.expect(99, "test --github-summary summary.md");
    assert!(output.contains("FAIL  crash.ron") && output.contains("PASS  fix.ron"), "{output}");
    assert!(scratch.read("summary.md").contains("others only extend them: web"));
}

#[test]
fn what_no_test_covers_is_a_warning() {
    let scratch = project("omissions");
    let days = |more: &str| {
        let peak = r#""peak": (workloads: { "users": (rate: "3/s") }, expect: Replace([(slo: "users", good: "9%")]))"#;
        scratch.write("days.ron", &format!(r#"Scenario(extends: "web.ron", experiments: {{ {peak}, {more} }})"#));
        scratch.expect(0, "test --filter days --filter typo")
    };
    let output = days("");
    for warning in ["replaces the load of users", r#"replaces the check (slo: "users", good: "99%""#, "has `typo`"] {
        assert!(output.contains(warning), "{output}");
    }
    assert!(!days(r#""baseline": ()"#).contains("every experiment"));
    scratch.write(
        "days.ron",
        r#"Scenario(extends: "web.ron", environments: { "a": (set: { "workloads.*.rate": "3/s" }) })"#,
    );
    assert!(scratch.expect(0, "test").contains("the only environment replaces the load of users"));
}
