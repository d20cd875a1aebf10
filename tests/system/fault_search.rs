//! Tests that `gameday search` finds, shrinks and reproduces a deliberately planted weakness, and confirms its fix.

use std::fs;

use serde_json::{Value, json};

use crate::support::scratch::Scratch;

/// A scenario in which retries can duplicate a payment: the shop retries after 250 ms, and the bank, which normally
/// takes 100 ms, has no idempotency keys.
const SHOP: &str = r#"Scenario(
    name: "shop", duration: "100s",
    components: { "money": Ledger(once: false) },
    services: {
        "shop": (replicas: 8, workers: None, endpoints: { "pay": [Call(to: "bank", policies: [Retry(attempts: 2), Timeout("250ms")])] }),
        "bank": (workers: None, endpoints: { "charge": [Use(of: "money", steps: [Work(Constant("100ms"))])] }),
    },
    workloads: { "buyers": (to: "shop/pay", rate: "20/s") },
    search: (faults: ["Slow", "Crash"], lasts: "20s"),
)"#;
const NO_DOUBLE_CHARGE: [&str; 2] = ["--expect", "nobody charged twice"];

fn search(scratch: &Scratch, more: &[&str]) -> (i32, Value) {
    let output = scratch.run(&[&["search", "shop.ron", "--runs", "120", "--format", "json", "-q"], more].concat());
    let stderr = String::from_utf8_lossy(&output.stderr);
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).expect(&stderr))
}

fn replay_finding(scratch: &Scratch, more: &[&str]) -> i32 {
    scratch.code(&[&["run", "results/shop-search/finding-1.ron", "-q"], more].concat())
}

#[test]
fn search_saves_a_minimal_failing_scenario_that_passes_once_fixed() {
    let scratch = Scratch::new("search-finding", "shop.ron", SHOP);
    let (code, report) = search(&scratch, &NO_DOUBLE_CHARGE);
    let finding = &report["finding"];
    // The smallest slowdown factor that fails is 3, because at a factor of 2 the bank still responds within the
    // timeout.
    let minimal = r#"(what: Slow(3.0), target: (service: "bank"), when: At("10s"), lasts: "1s")"#;
    assert_eq!((code, &finding["faults"]), (99, &json!([minimal])));
    assert_eq!(finding["reduced"], json!(["duration=30s", "services.shop.replicas=2"]));
    let steps = finding["request"].to_string();
    for step in [
        "timeout of 250ms",
        "attempt 2",
        "money: operation applied on",
        "money: operation applied AGAIN",
        "receives: dependency",
    ] {
        assert!(steps.contains(step), "{step}: {steps}");
    }
    let fix = ["--set", "components.money.once=true"];
    assert_eq!((replay_finding(&scratch, &[]), replay_finding(&scratch, &fix)), (99, 0));

    let (code, after_fix) = search(&scratch, &[NO_DOUBLE_CHARGE, fix].concat());
    assert_eq!((code, &after_fix["tried_from_before"], &after_fix["runs"]), (0, &json!(2), &json!(120)));
    assert_eq!(after_fix["tried"].as_object().unwrap().keys().collect::<Vec<_>>(), ["1", "2", "3"]);
    let (_, again) = search(&scratch, &NO_DOUBLE_CHARGE);
    assert_eq!((&again["tried"], &again["finding"]["file"]), (&json!({ "1": 1 }), &json!("finding-1.ron")));

    let file = scratch.0.join("results/shop-search/finding-1.ron");
    fs::write(&file, "mine now").unwrap();
    assert_eq!(search(&scratch, &NO_DOUBLE_CHARGE).1["finding"]["file"], "finding-2.ron");
    assert_eq!(fs::read_to_string(file).unwrap(), "mine now");
}

#[test]
fn a_second_search_confirms_a_violation_that_the_first_had_too_few_runs_to_confirm() {
    let scratch = Scratch::new("search-continued", "shop.ron", SHOP);
    let only = r#"search=(faults: ["Slow"], targets: ["bank"])"#;
    let (code, output) = scratch
        .code_and_output(&[&["search", "shop.ron", "--runs", "4", "--set", only][..], &NO_DOUBLE_CHARGE].concat());
    assert!(code == 1 && output.contains("No confirmed violation"), "{output}");
    assert_eq!(search(&scratch, &[NO_DOUBLE_CHARGE, ["--set", only]].concat()).1["finding"]["is_known"], true);
}

#[test]
fn failed_requests_violate_a_latency_goal() {
    let scratch = Scratch::new("search-latency", "shop.ron", SHOP);
    let (code, report) = search(&scratch, &["--expect", "buyers.latency.p99 < 10s"]);
    assert_eq!((code, &report["finding"]["goal"]), (99, &json!("buyers.ok_share > 99%")));
}

#[test]
fn a_dependency_shared_with_the_fallback_is_a_single_point_of_failure() {
    let scratch = Scratch::new("search-single", "shop.ron", SHOP);
    let other = r#"services.other=(endpoints: { "pay": [Call(to: "bank")] })"#;
    let either = r#"services.shop.endpoints.pay=[Fallback(of: [(to: "bank"), (to: "other")])]"#;
    let (_, report) = search(&scratch, &["--expect", "ok_share > 1%", "--set", other, "--set", either]);
    assert_eq!(report["single_points_of_failure"], json!(["shop", "bank"]));
}

#[test]
#[ignore = "long suite: commands"]
fn results_do_not_depend_on_the_thread_count() {
    let scratch = Scratch::new("search-threads", "shop.ron", SHOP);
    for goal in ["ok_share > 80%", "good again within 5s"] {
        let on = |threads| {
            (search(&scratch, &["--expect", goal, "--threads", threads, "--out", threads]), scratch.files(threads))
        };
        assert!(on("1") == on("3"), "{goal}");
    }
}

#[test]
fn search_loosens_a_goal_that_is_already_violated_without_faults() {
    let scratch = Scratch::new("search-calm", "shop.ron", SHOP);
    let (code, report) = search(&scratch, &["--expect", "ok_share > 99.9%", "--set", "services.shop.error_rate=2%"]);
    assert_eq!((code, &report["finding"]["goal"]), (99, &report["missed_without_faults"][0]["eased"]));
    assert_eq!((replay_finding(&scratch, &[]), replay_finding(&scratch, &["--set", "faults=[]"])), (99, 0));
}

#[test]
#[ignore = "long suite: commands"]
fn search_finds_a_retry_storm_that_outlasts_its_fault() {
    let scratch = Scratch::new("search-recovery", "shop.ron", SHOP);
    let goal = ["--expect", "good again within 30 seconds after the last fault"];
    assert_eq!(search(&scratch, &[goal, ["--set", "components.money.once=true"]].concat()).0, 0);
    // Three workers can serve the load, but not twice the load. Arrivals come from a data file, which the search must
    // store with its finding.
    let times: String = (0..4_000).map(|request| format!("{}\n", 50 * request)).collect();
    scratch.write("data/times.csv", &format!("t_ms\n{times}"));
    scratch.write(
        "shop.ron",
        &SHOP.replace(r#"rate: "20/s""#, r#"arrivals: Times(file: "data/times.csv", column: "t_ms")"#),
    );
    let (code, report) = search(&scratch, &[goal, ["--set", "services.bank.workers=3"]].concat());
    assert!(report["finding"]["timeline"].to_string().contains("not recovered at the end"), "{report:#}");
    scratch.write("data/times.csv", "t_ms\n0\n");
    search(&scratch, &goal);
    assert_eq!((code, replay_finding(&scratch, &[])), (99, 99), "a later search leaves it its data");
}

#[test]
fn search_findings_trace_a_lost_write_and_a_stale_read() {
    let database = r#"Scenario(
        name: "rows", duration: "1min",
        components: { "rows": Database(replication: Leader(reads: Any, failover: After("3s"))) },
        services: {
            "shop": (workers: None, endpoints: { "edit": [Call(to: "db/write"), Sleep("200ms"), Call(to: "db/read")] }),
            "db": (replicas: 3, endpoints: { "read": [Use(of: "rows")], "write": [Use(of: "rows", to: "write")] }),
        },
        workloads: { "editors": (to: "shop/edit", rate: "20/s", keys: Uniform(keys: 1000000)) },
        search: (faults: ["Partition"]),
    )"#;
    let scratch = Scratch::new("search-data", "shop.ron", database);
    for (goal, step) in [("no acknowledged write lost", "is LOST"), ("own writes read", "read MISSES")] {
        let steps = search(&scratch, &["--expect", goal]).1["finding"]["request"].to_string();
        assert!(steps.contains("rows: written") && steps.contains(step), "{goal}: {steps}");
    }
}

#[test]
fn invalid_search_settings_are_rejected() {
    let scratch = Scratch::new("search-refused", "shop.ron", SHOP);
    let mistakes = [
        ("--expect", "nobody charged twise", "did you mean"),
        ("--expect", "own writes read", "requires a Database"),
        ("--expect", "buyers.ok_shar > 99%", "buyers.ok_share"),
        ("--expect", "p99 < 5%", "is not a valid threshold"),
        ("--set", "search.at_most=0", "between 1 and 20"),
        ("--set", r#"search.faults=["Deploy"]"#, "cannot inject Deploy"),
        ("--set", r#"search=(faults: ["Crash", "Pause"], targets: ["bank"])"#, "single point of failure"),
    ];
    for (option, value, why) in mistakes {
        let (code, output) = scratch.code_and_output(&["search", "shop.ron", option, value]);
        assert!(code == 3 && output.contains(why), "{value}: {output}");
    }
    let (code, output) = scratch.code_and_output(&["search", "shop.ron", "--runs", "2"]);
    assert!(code == 1 && !output.contains("Goals met"), "{output}");
}
