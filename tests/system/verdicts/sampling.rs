//! Tests how many replications a verdict rests on, and which of them the output and the files describe.

use serde_json::{Value, json};
use sim_core::results::Verdict;

use crate::support::scratch::Scratch;

const HEALTHY: &str = r#"Scenario(
    name: "healthy", duration: "20s",
    services: { "web": (workers: 8, endpoints: { "get": [Work("5ms")] }) },
    workloads: { "users": (to: "web", rate: "20/s") },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

/// There is no fault. In about one replication of ten, a request blocks the only worker for 10 s.
const RARE_STALL: &str = r#"Scenario(
    name: "stall", duration: "2min", seed: 2,
    services: { "web": (workers: 1, endpoints: { "get": [Work(Mixture([(9999, Constant("5ms")), (1, Constant("10s"))]))] }) },
    workloads: { "users": (to: "web", rate: "10/s", policies: [Timeout("1s")]) },
    expect: [(metric: "users.failed", below: 1)],
)"#;

fn scratch(scenario: &str) -> Scratch {
    Scratch::new(&std::thread::current().name().unwrap().replace(':', "-"), "s.ron", scenario)
}

fn sample_size(scratch: &Scratch, code: i32, options: &str) -> Value {
    scratch.json(code, format!("run s.ron --no-report {options}").trim_end())["sample"]["replications"].clone()
}

fn words(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[test]
fn a_pass_states_its_bound_once() {
    let scratch = scratch(HEALTHY);
    let claim = "200 replications: harm in 1 run of 40 would have shown";

    for command in ["run s.ron", "test s.ron"] {
        assert_eq!(words(&scratch.expect(0, command)).matches(claim).count(), 1, "{command}");
    }
    assert_eq!(scratch.read("results/s/report.html").matches(claim).count(), 1);
}

#[test]
fn the_options_bound_the_sample() {
    let scratch = scratch(HEALTHY);

    for (options, size) in [
        ("", 200),
        ("--fail-on-inconclusive", 200),
        ("--reps 3", 3),
        ("--cap 12", 12),
        ("--reps auto --cap 12", 12),
        ("--set replications=210", 210),
        ("--set expect=[]", 1),
    ] {
        assert_eq!(sample_size(&scratch, 0, options), size, "{options}");
    }
    assert!(scratch.expect(1, "run s.ron --reps 3 --cap 2").contains("--reps N is exact"));
}

#[test]
#[ignore = "long suite: commands"]
fn a_large_scenario_gets_one_replication_in_a_run_and_four_in_a_test() {
    let scratch = scratch(&HEALTHY.replace("20s", "5h").replace("20/s", "700/s"));
    assert!(scratch.expect(0, "run s.ron --no-report").contains("1 replication; `gameday test` runs more"));
    assert_eq!(scratch.json(0, "test s.ron")["tests"][0]["replications"], 4);
}

#[test]
fn only_a_test_continues_while_a_check_is_undecided() {
    // 200 replications have 80,000 requests, and this SLO needs 150,000.
    let scratch = scratch(&HEALTHY.replace("99%", "99.998%"));

    assert_eq!(sample_size(&scratch, 99, "--fail-on-inconclusive"), 200);
    assert_eq!(scratch.json(0, "test s.ron")["tests"][0]["replications"], 400);
}

#[test]
fn a_certain_failure_ends_the_sample_early() {
    let scratch = scratch(HEALTHY);

    assert_eq!(sample_size(&scratch, 99, r#"--set expect=[(metric:"users.requests",below:1)]"#), 1);
    assert_eq!(sample_size(&scratch, 99, "--set services.web.error_rate=3%"), 8);
}

#[test]
fn rare_harm_is_explained_by_a_replication_that_has_it() {
    let scratch = scratch(RARE_STALL);
    scratch.expect(0, "run s.ron --no-report --reps 1");

    let sample = &scratch.json(99, "run s.ron")["sample"];
    let described = sample["described"].as_u64().unwrap();
    let name = format!("replication {described}");
    assert!(described > 1 && sample["troubles"][0]["failed"].as_u64() > Some(50), "{sample}");
    assert!(scratch.read("results/s/report.html").contains(&name));

    let output = words(&scratch.expect(99, "run s.ron --no-report"));
    let misses = format!("not zero in {} of {} replications", sample["misses"][0], sample["replications"]);
    for text in [&misses, &format!("{name} is described"), &format!("gameday run s.ron --{name}")] {
        assert!(output.contains(text), "{text} in {output}");
    }

    let alone = scratch.json(99, &format!("run s.ron --no-report --{name}"));
    assert_eq!(
        (&alone["replications"], &alone["troubles"][0]["failed"]),
        (&json!(1), &sample["troubles"][0]["failed"])
    );
    assert_eq!(
        scratch.json(99, "run results/s/scenario.ron --out again --no-report --reps 1")["digest"],
        alone["digest"]
    );
}

#[test]
fn the_files_describe_the_stated_replications_of_a_failed_sample() {
    let scratch = scratch(RARE_STALL);
    let sampled = scratch.json(99, "run s.ron --no-report --export access-log --out sampled");
    let stated = scratch.json(0, "run s.ron --no-report --export access-log --out stated --reps 1");

    for key in ["digest", "replications", "events", "requests", "workloads", "services", "troubles"] {
        assert_eq!(sampled[key], stated[key], "{key}");
    }
    for file in ["summary.csv", "series/traffic.csv", "access.jsonl"] {
        assert!(scratch.read(&format!("sampled/{file}")) == scratch.read(&format!("stated/{file}")), "{file}");
    }
    assert_eq!(scratch.files("sampled/cells").len(), 1);
}

#[test]
fn the_sample_does_not_depend_on_the_threads() {
    let scratch = scratch(RARE_STALL);
    let [one, two] = [1, 2].map(|threads| scratch.json(99, &format!("run s.ron --no-report --threads {threads}")));
    assert_eq!(one, two);
}

#[test]
fn a_comparison_does_not_hide_that_a_stored_run_failed() {
    let scratch = scratch(RARE_STALL);
    scratch.write("safe.ron", &RARE_STALL.replace(r#"Constant("10s")"#, r#"Constant("6ms")"#));
    scratch.expect(99, "run s.ron --no-report");
    scratch.expect(0, "run safe.ron --no-report");

    for baseline in ["results/safe", "safe.ron"] {
        let compare = format!("compare {baseline} results/s --fail-on-regression 5%");
        assert_eq!(scratch.json(0, &compare)["verdict"], "inconclusive");
    }
    scratch.expect(4, "compare results/safe results/s --fail-on-regression 5% --reps 64");
}

#[test]
fn a_doubt_counts_although_each_replication_raises_it_for_another_subject() {
    let services = String::from_iter((0..25).map(|n| format!(r#""s{n}": (endpoints: {{ "get": [Work("1ms")] }}),"#)));
    let workloads = (0..25).map(|n| format!(r#""w{n}": (to: "s{n}", rate: "5/s", policies: [Timeout("200ms")]),"#));
    let scratch = scratch(&format!(
        r#"Scenario(name: "late", duration: "30s", services: {{ {services} }}, workloads: {{ {} }},
            faults: [(what: Pause, target: (count: 1), when: At("25s"), lasts: "10s")],
            expect: [(metric: "error_rate", below: "5%")])"#,
        String::from_iter(workloads)
    ));
    assert!(words(&scratch.expect(99, "test s.ron --cap 200")).contains("too soon"));
}

#[test]
fn a_fault_that_fires_in_some_replications_has_not_hit_nothing() {
    let fields = r#"faults: [(what: Slow(1.1), target: (service: "web"), when: Random(mean: "2min", until: "10s"), lasts: "1s")], expect"#;
    let scratch = scratch(&HEALTHY.replace("expect", fields));

    assert!(words(&scratch.expect(99, "run s.ron --no-report --reps 1")).contains("more replications can also help"));
    assert!(!scratch.expect(0, "run s.ron --no-report --fail-on-inconclusive").contains("hit nothing"));
}

#[test]
fn only_the_sampled_run_of_the_library_sees_rare_harm() {
    let scratch = scratch(RARE_STALL);
    let scenario = gameday::Scenario::load(scratch.0.join("s.ron")).unwrap();
    let [stated, sampled] = [scenario.run().unwrap(), scenario.run_sampled().unwrap()];

    assert_eq!((stated.verdict(), sampled.verdict()), (Verdict::Pass, Verdict::Fail));
    assert_eq!(stated.results().digest, sampled.results().digest);
}

#[test]
fn a_study_states_its_bound_and_the_test_of_its_winner() {
    let scratch = scratch(RARE_STALL);

    for study in
        ["sweep s.ron --param services.web.queue=900 --reps 2", "compare s.ron --set services.web.queue=900 --reps 2"]
    {
        let output = scratch.expect(0, study);
        assert!(words(&output).contains("2 replications: harm in 9 runs of 10 would have shown"), "{output}");

        let test = output.lines().find_map(|line| line.strip_prefix("Confirm gameday ")).unwrap();
        assert_eq!(test, "test s.ron --set services.web.queue=900");
        scratch.expect(99, test);
    }
}

#[test]
fn advice_explains_a_rare_failure_instead_of_a_common_incident() {
    let fields = r#"faults: [(what: Errors("50%"), target: (service: "web"), when: At("5s"), lasts: "5s")],
        expect: [(metric: "users.failed.timeout", below: 1)]"#;
    let scratch = scratch(&RARE_STALL.replace(r#"expect: [(metric: "users.failed", below: 1)]"#, fields));

    scratch.expect(0, "run s.ron --no-report --reps 1 --fail-on-inconclusive");
    assert!(words(&scratch.expect(0, "advise s.ron --runs 10")).contains("web is saturated"));
}

#[test]
fn a_review_sees_rare_harm_in_the_scenario_as_written() {
    let scratch = scratch(RARE_STALL);
    scratch.write("old.ron", &RARE_STALL.replace(r#"Constant("10s")"#, r#"Constant("6ms")"#));
    assert_ne!(scratch.json(4, "review old.ron s.ron --fail-on-inconclusive")["verdict"], "no_regression");
}

#[test]
fn no_sentence_mixes_means_with_maxima() {
    let scratch = scratch(
        r#"Scenario(
            name: "crashes", duration: "2min", regions: { "eu": (zones: 3) }, components: { "kv": Store(retry_writes: true) },
            services: { "web": (replicas: 6, pod: (startup: "5s"), endpoints: { "put": [Use(of: "kv", to: "put")] }) },
            workloads: { "users": (to: "web", rate: "2/s") },
            faults: [
                (what: Crash, target: (service: "web", count: 1), when: Random(mean: "30s", until: "1min")),
                (what: Crash, target: (component: "kv", count: 1), when: At("20s"), lasts: "10s"),
            ],
        )"#,
    );
    let output = words(&scratch.expect(0, "run s.ron --no-report --reps 7"));

    let (_, healed) = output.split_once("Self-healing in 7 replications: ").unwrap();
    assert!(healed.split(' ').next().unwrap().parse::<u32>().is_ok(), "{output}");
    assert!(output.contains("per replication. The longest gap of all was"), "{output}");
}

#[test]
fn an_estimate_does_not_pass_while_it_ignores_a_check() {
    let fields = r#"faults: [(what: Slow(1.1), target: (service: "web"), when: Random(mean: "30d"), lasts: "5s")],
        expect: [(metric: "incidents", below: 1), "#;
    let scratch = scratch(&HEALTHY.replace("expect: [", fields));
    let estimate = scratch.json(99, "availability s.ron --fail-on-inconclusive");
    assert_eq!((&estimate["verdict"], &estimate["checks"][1]["verdict"]), (&json!("inconclusive"), &json!("pass")));

    scratch.replace(
        "s.ron",
        r#"expect: [(metric: "incidents", below: 1), "#,
        r#"steady_state: { "up": (workload: "users", good: "90%") }, expect: ["#,
    );
    assert_eq!(scratch.json(99, "availability s.ron")["verdict"], "inconclusive");
}

#[test]
fn the_cause_of_writes_that_are_lost_with_a_leader_names_the_setting() {
    let scratch = scratch("");
    let run = "run raft-elections --no-report --reps 1 --duration 20min --set components.config.retry_writes=false";
    assert!(words(&scratch.expect(99, run)).contains("because `retry_writes` is false"));
}

#[test]
#[ignore = "long suite: commands"]
fn capacity_confirms_only_its_answer() {
    let scratch = scratch(include_str!("../../../scripts/benchmark/shop.ron"));
    let answer = scratch.json(0, "capacity s.ron");
    assert!(answer["runs"].as_u64() <= Some(200), "{answer}");
}

#[test]
fn capacity_fails_if_only_todays_low_load_does_harm() {
    // Half of the requests of the new version fail. At a low load, the analysis often sees none of them.
    let scratch = scratch(
        r#"Scenario(name: "canary", duration: "60s",
    services: { "web": (replicas: 4, workers: 1, endpoints: { "get": [Work("20ms")] },
        rollout: Canary(steps: [SetWeight(10), Pause("2s"), Analysis(checks: [ErrorRate(max: "5%")], interval: "5s", count: 1, min_requests: 1)])) },
    workloads: { "users": (to: "web", rate: "8/s") },
    releases: [(service: "web", when: At("5s"), version: (name: "v2", error_rate: "50%"))],
    expect: [(slo: "users", good: "97%", within: "300ms")], allow: [Harm("requests")],
)"#,
    );
    assert_eq!(scratch.json(99, "run s.ron --no-report")["verdict"], "fail");

    let answer = scratch.json(99, "capacity s.ron");
    assert_eq!(answer["recommended"]["verdict"], "pass", "{answer}");
    assert_eq!(answer["fails_today"]["verdict"], "fail", "{answer}");
    assert!(
        words(&scratch.code_and_output(&["capacity", "s.ron"]).1).contains("A run at today's 8 req/s does not pass")
    );
}
