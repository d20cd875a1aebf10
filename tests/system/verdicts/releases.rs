//! Tests that a bad release does not pass because the run is short or lucky.

use super::json;
use crate::support::scratch::Scratch;

const CANARY: &str = r#"Canary(steps: [SetWeight(10), Pause("10min")])"#;
const ANALYSED: &str = r#"Canary(
    steps: [SetWeight(10), Pause("1min"), SetWeight(50), Pause("1min")],
    analysis: (checks: [ErrorRate(max: "2%")], interval: "20s", count: None),
)"#;

fn scenario(rollout: &str, defect: &str) -> String {
    format!(
        r#"Scenario(
            name: "release", duration: "5min",
            services: {{ "api": (
                replicas: 10, memory: (base: "100MiB", per_request: "1MiB", limit: "200MiB"),
                rollout: {rollout}, endpoints: {{ "get": [Work("20ms")] }},
            ) }},
            workloads: {{ "users": (to: "api/get", rate: "50/s") }},
            releases: [(service: "api", when: At("1min"), version: (name: "v2", {defect}))],
            expect: [(slo: "users", good: "97%", within: "1s")],
        )"#
    )
}

#[test]
fn a_release_whose_harm_comes_after_the_run_is_inconclusive() {
    for (rollout, defect, message, allowance) in [
        ("Rolling()", r#"crash_after: "6min""#, "would crash", r#"Restarts("api")"#),
        ("Rolling()", r#"leak: (per_hour: "1GiB")"#, "would run out of memory", r#"Restarts("api")"#),
        (CANARY, r#"error_rate: "10%""#, "before the release api v2 is promoted", r#"Harm("blocked_rollout")"#),
    ] {
        let scratch = Scratch::new("late-harm", "s.ron", &scenario(rollout, defect));
        let run = |options: &str| json(&scratch, &super::run_as_stated(options)).1;
        let summary = run("--reps 1");
        assert_eq!(summary["verdict"], "inconclusive", "{defect}");
        assert!(summary["conditions"].to_string().contains(message), "{summary:#}");
        assert_eq!(run("--set duration=30min")["verdict"], "fail", "{defect}");
        assert_eq!(run(&format!("--set allow=[{allowance}]"))["verdict"], "pass", "{defect}");
    }
}

#[test]
fn a_late_promotion_or_a_rollback_to_a_crashing_version_is_inconclusive() {
    let late = scenario("Rolling()", r#"error_rate: "4%""#).replace("1min", "285s");
    let next = r#"crash_after: "10min")), (service: "api", when: At("4min"), version: (name: "v3", error_rate: "30%""#;
    for (text, message) in [(late, "just after the release"), (scenario(ANALYSED, next), "api v2 is still deployed")] {
        let (_, summary) = json(&Scratch::new("hidden-release", "s.ron", &text), "run s.ron --no-report");
        assert!(
            summary["verdict"] == "inconclusive" && summary["conditions"].to_string().contains(message),
            "{summary:#}"
        );
    }
}

#[test]
fn a_release_that_can_do_no_more_harm_passes() {
    let replaced = r#"crash_after: "6min")), (service: "api", when: At("3min"), version: (name: "v3""#;
    for (rollout, defect) in [
        (CANARY, "latency: 0.8"),
        ("Rolling()", r#"leak: (per_hour: "1KiB")"#),
        (ANALYSED, r#"crash_after: "6min", error_rate: "20%""#),
        ("Rolling()", replaced),
    ] {
        let scratch = Scratch::new("no-late-harm", "s.ron", &scenario(rollout, defect));
        let (_, summary) = json(&scratch, "run s.ron --no-report");
        assert_eq!(summary["verdict"], "pass", "{summary:#}");
    }
}

#[test]
fn a_count_that_passes_by_luck_is_not_confirmed() {
    // The analysis rejects a version with 1% errors only by chance, as it does in the first replication.
    let text = scenario(ANALYSED, r#"error_rate: "1%""#)
        .replace("expect: [", r#"expect: [(metric: "api v2.harmed", below: 10), "#);
    let scratch = Scratch::new("lucky-count", "s.ron", &text);
    assert!(scratch.expect(0, "run s.ron --no-report --reps 1").contains("`gameday test` runs more"));
    assert_eq!(json(&scratch, "run s.ron --no-report").1["verdict"], "fail");
    assert_eq!(scratch.code(&["test", "s.ron"]), 99);

    // Whatever the count, the version is promoted in some replications, where its errors then last.
    let (_, summary) = json(&scratch, "run s.ron --no-report --reps auto --set expect[0].below=1000");
    assert!(summary["checks"][0]["verdict"] == "pass" && summary["replications"] == 16, "{summary:#}");
    assert_eq!(summary["conditions"][0]["kind"], "unrecovered");
}

#[test]
fn one_run_without_a_failure_does_not_rule_out_random_errors() {
    let text = r#"Scenario(
        name: "rare", duration: "1min",
        services: { "api": (replicas: 4, rollout: BlueGreen(), endpoints: { "get": [Work("20ms")] }) },
        workloads: { "u": (to: "api/get", rate: "2/s") },
        releases: [(service: "api", when: At("10s"), version: (name: "v2", error_rate: "0.5%"))],
        expect: [(metric: "u.failed", below: 1)],
    )"#;
    let scratch = Scratch::new("rare-errors", "s.ron", text);
    for (options, verdict) in [
        ("--reps 1", "inconclusive"),
        ("--reps auto", "fail"),
        ("--set expect[0].below=10", "pass"),
        ("--set releases[0].version.error_rate=0%", "pass"),
    ] {
        let (_, summary) = json(&scratch, &super::run_as_stated(options));
        assert_eq!(summary["checks"][0]["verdict"], verdict, "{options}");
    }
}

/// The run ends while the canary has 10% of the traffic.
const UNFINISHED_CANARY: &str = r#"Scenario(
    name: "Unfinished canary", duration: "3min", replications: 5,
    services: { "shop": (
        replicas: 10, workers: 8, rollout: Canary(steps: [SetWeight(10), Pause("5min")]),
        pod: (startup: "2s", termination: (pre_stop: "5s")), endpoints: { "buy": [Work("20ms")] },
    ) },
    workloads: { "customers": (to: "shop/buy", rate: "10/s") },
    releases: [(service: "shop", when: At("30s"), version: (name: "v2"))],
    expect: [(metric: "customers.p50", below: "30ms"), (slo: "customers", good: "99%", within: "1s")],
)"#;

#[test]
fn an_unfinished_canary_is_inconclusive_whichever_setting_makes_its_version_differ() {
    let scratch = Scratch::new("unfinished-canary", "s.ron", UNFINISHED_CANARY);
    let verdict = |options: &str| json(&scratch, &super::run_as_stated(options)).1["verdict"].take();
    let limited = r#"--set releases[0].version.pod=(cpu_limit:"100m")"#;

    assert_eq!(verdict("--set releases[0].version.latency=1.0"), "pass");
    assert_eq!(verdict("--set releases[0].version.latency=3.0"), "inconclusive");
    assert_eq!(verdict(limited), "inconclusive");
    assert_eq!(verdict(r#"--set releases[0].version.probes=(liveness:())"#), "inconclusive");
    assert_eq!(verdict(&format!("{limited} --duration 20min")), "fail");
}
