//! Tests `gameday verify` with files that k6 and Locust wrote, and with loads that are not steady.

use std::path::Path;

use serde_json::Value;

use crate::support::scratch::Scratch;

/// The server of the recordings in `tests/fixtures/load-tests`.
const SCENARIO: &str = r#"Scenario(
    name: "api",
    duration: "5min",
    services: { "api": (workers: 8, endpoints: { "get": [Work(LogNormal(mean: "200ms", cv: 0.3))] }) },
    workloads: { "users": (to: "api/get", rate: "1/s") },
)"#;

/// The results for each test in `file`, if the server has `workers`.
fn verify(scratch: &Scratch, file: &str, workers: u32) -> Vec<Value> {
    let set = format!("services.api.workers={workers}");
    let output = scratch.run(&["verify", "api.ron", file, "--set", &set, "--format", "json"]);
    let data: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    data["tests"].as_array().unwrap().clone()
}

#[test]
fn real_recordings_confirm_the_true_server_and_refute_a_smaller_one() {
    let scratch = Scratch::new("verify-recorded", "api.ron", SCENARIO);
    for (name, requests) in [
        ("k6.json.gz", 481.0),
        ("k6.csv.gz", 481.0),
        ("k6-summary.json", 481.0),
        ("single_stats.csv", 1_175.0),
        ("single_stats_history.csv.gz", 1_156.0),
        ("reset_stats_history.csv.gz", 1_058.0),
        ("workers_stats_history.csv.gz", 1_116.0),
        ("workers-reset_stats_history.csv.gz", 987.0),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/load-tests").join(name);
        let test = &verify(&scratch, path.to_str().unwrap(), 8)[0];
        assert!(test["verdict"] == "pass" && test["requests"] == requests, "{name}: {}", test["metrics"]);
        assert_eq!(verify(&scratch, path.to_str().unwrap(), 4)[0]["verdict"], "fail", "{name}");
    }
}

/// JMeter's results for bursts at 25 requests per second, which last `seconds` and begin at `starts`.
fn bursts(starts: impl Iterator<Item = u64>, seconds: u64) -> String {
    let mut text = "timeStamp,elapsed,success\n".to_owned();
    for start in starts {
        for index in 0..25 * seconds {
            let elapsed = [130, 160, 180, 195, 210, 240, 310][index as usize % 7];
            text += &format!("{},{elapsed},true\n", 1_767_225_600_123 + 1_000 * start + 40 * index);
        }
    }
    text
}

#[test]
fn idle_time_neither_hides_an_overload_nor_adds_load() {
    let scratch = Scratch::new("verify-idle", "api.ron", SCENARIO);
    scratch.write("twice.jtl", &bursts([0, 86_400].into_iter(), 20));
    scratch.write("bursts.jtl", &bursts((0..30).map(|index| 20 * index), 5));
    scratch.write("long.jtl", &bursts((0..180).map(|index| 20 * index), 5));
    for (file, runs) in [("twice.jtl", 2), ("bursts.jtl", 1), ("long.jtl", 1)] {
        for (workers, verdict) in [(8, "pass"), (3, "fail")] {
            let verdicts = Vec::from_iter(verify(&scratch, file, workers).iter().map(|test| test["verdict"].clone()));
            assert_eq!(verdicts, vec![verdict; runs], "{file} with {workers} workers");
        }
    }

    // The simulation sends as many requests as the test did.
    let test = &verify(&scratch, "bursts.jtl", 8)[0];
    let goodput = test["timeline"].as_array().unwrap().iter().map(|window| &window["goodput"][1]["estimate"]);
    let mean = goodput.filter_map(Value::as_f64).sum::<f64>() / 20.0;
    assert!((mean * test["seconds"].as_f64().unwrap() / 3_750.0 - 1.0).abs() < 0.05, "{mean}");
    assert!(scratch.expect(0, "verify api.ron twice.jtl").contains("twice.jtl, run 2 of 2"));
}

#[test]
fn failures_that_are_not_compared_prevent_a_pass() {
    let scratch = Scratch::new("verify-left-out", "api.ron", SCENARIO);
    let dead_run = "1767229200123,5000,false\n".repeat(40);
    scratch.write("dead.jtl", &(bursts([0].into_iter(), 20) + &dead_run));
    let test = &verify(&scratch, "dead.jtl", 8)[0];
    assert!(test["verdict"] == "inconclusive" && test["notes"][0].to_string().contains("40 failed"), "{test}");
}

#[test]
fn runs_that_follow_each_other_closely_share_the_clock_of_a_fault() {
    let fault = r#"faults: [(what: Errors("100%"), when: At("70s"), lasts: "20s")], workloads:"#;
    let scratch = Scratch::new("verify-clock", "api.ron", &SCENARIO.replace("workloads:", fault));
    scratch.write("stages.jtl", &bursts([0, 60].into_iter(), 40));
    let verdicts = Vec::from_iter(verify(&scratch, "stages.jtl", 8).iter().map(|test| test["verdict"].clone()));
    assert_eq!(verdicts, ["pass", "fail"]);
}

/// JMeter's results for `count` rounds that begin `gap_ms` apart. Each sends `at_once` requests, which take 200 ms.
fn rounds(count: u64, gap_ms: u64, at_once: usize) -> String {
    let round = |index: u64| format!("{},200,true\n", 1_767_225_600_123 + gap_ms * index).repeat(at_once);
    format!("timeStamp,elapsed,success\n{}", String::from_iter((0..count).map(round)))
}

#[test]
fn requests_are_replayed_at_their_recorded_times() {
    let scenario = SCENARIO.replace(r#"LogNormal(mean: "200ms", cv: 0.3)"#, r#""200ms""#);
    let scratch = Scratch::new("verify-times", "api.ron", &scenario);

    for (count, gap_ms, at_once) in [(720, 2_000, 20), (120, 1_000, 8), (300, 250, 3)] {
        scratch.write("rounds.jtl", &rounds(count, gap_ms, at_once));
        for (workers, verdict) in [(at_once, "pass"), (2, "fail")] {
            assert_eq!(verify(&scratch, "rounds.jtl", workers as u32)[0]["verdict"], verdict, "{at_once} {workers}");
        }
    }

    // Four in five random arrivals at this rate would queue.
    scratch.write("even.jtl", &rounds(300, 250, 1));
    assert_eq!(verify(&scratch, "even.jtl", 1)[0]["verdict"], "pass");
}

#[test]
fn a_later_stage_finds_the_system_as_the_earlier_ones_left_it() {
    let scaled = r#"replicas: 4, autoscaler: Hpa(min: 1, max: 4, cpu: "60%"), workers: 8"#;
    let scratch = Scratch::new("verify-stages", "api.ron", &SCENARIO.replace("workers: 8", scaled));
    let later = bursts([615].into_iter(), 40);
    scratch.write("stages.jtl", &(bursts([0].into_iter(), 600) + later.split_once('\n').unwrap().1));

    let verdicts = Vec::from_iter(verify(&scratch, "stages.jtl", 2).iter().map(|test| test["verdict"].clone()));
    assert_eq!(verdicts, ["pass", "pass"]);
}
