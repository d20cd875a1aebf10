//! Tests `gameday verify` with load tests of a server whose behaviour is known.

use std::fmt::Write as _;

use gameday_test_support::fixtures::telemetry::{EPOCH, Servers, Traces, counter, reply};
use serde_json::Value;

use crate::support::scratch::Scratch;

const SCENARIO: &str = r#"Scenario(
    name: "api",
    duration: "5min",
    services: { "api": (workers: 4, endpoints: { "get": [Work(LogNormal(mean: "40ms", cv: 0.2))] }) },
    workloads: { "users": (to: "api/get", users: (count: 3, think: "1s")) },
    unknowns: { "workers": (range: Setting(path: "services.api.workers", best: "4", worst: "1")) },
)"#;

/// The JMeter results of one minute of Poisson arrivals at a server with `workers`. Clients give up after 2 s.
fn results(rate: f64, workers: usize) -> String {
    let (mut random, mut servers) = (Traces::default(), Servers(vec![0.0; workers]));
    let mut text = "timeStamp,elapsed,label,responseCode,success\n".to_owned();
    let mut at = 0.0;
    while at < 60_000.0 {
        let elapsed = servers.serve(at, random.about(40.0)).1 - at;
        let outcome =
            if elapsed < 2e3 { "200,true" } else { "Non HTTP response code: java.net.SocketTimeoutException,false" };
        writeln!(text, "{:.0},{:.0},get,{outcome}", 1e3 * EPOCH as f64 + at, elapsed.min(2e3)).unwrap();
        at -= libm::log(random.uniform()) * 1e3 / rate;
    }
    text
}

#[test]
fn a_scenario_is_verified_only_by_the_tests_that_it_predicts() {
    let scratch = Scratch::new("verify", "api.ron", SCENARIO);
    for (file, rate, workers) in [("calm.jtl", 10.0, 4), ("overload.jtl", 140.0, 4), ("small.jtl", 40.0, 1)] {
        scratch.write(file, &results(rate, workers));
    }
    assert!(scratch.expect(0, "verify api.ron calm.jtl overload.jtl").contains("predicts 2 of 2 load tests"));
    let output = scratch.expect(99, "verify api.ron calm.jtl small.jtl");
    assert!(output.contains("would agree if `services.api.workers` were 1."), "{output}");
    let data: Value = serde_json::from_str(&scratch.read("results/api-verify/verify.json")).unwrap();
    assert_eq!([&data["verdict"], &data["tests"][0]["verdict"]], ["fail", "pass"]);
    assert!(scratch.read("results/api-verify/plots/test-2.svg").contains("predicted"));
    scratch.expect(99, r#"verify api.ron calm.jtl --set services.api.endpoints.get=[Work("20ms")]"#);
    assert_eq!(scratch.read("api.ron"), SCENARIO);
}

#[test]
fn too_few_requests_are_inconclusive_and_other_files_are_errors() {
    let scratch = Scratch::new("verify-errors", "api.ron", SCENARIO);
    scratch.write("few.jtl", &results(0.4, 4));
    assert!(scratch.expect(99, "verify api.ron few.jtl").contains("inconclusive"));
    scratch.expect(0, "verify api.ron few.jtl --allow-inconclusive");
    scratch.write("torn.jtl", &(results(10.0, 4) + &"1767607200000,,get,500,false\n".repeat(50)));
    assert!(scratch.expect(99, "verify api.ron torn.jtl --fail-on-inconclusive").contains("Too many lines"));
    let late = r#"--set faults=[(what:Errors("100%"),when:At("4min"))]"#;
    scratch.write("calm.jtl", &results(10.0, 4));
    scratch.expect(0, &format!("verify api.ron calm.jtl --fail-on-inconclusive {late}"));
    assert!(scratch.expect(1, "verify api.ron api.ron").contains("expected the JSON, CSV or summary of k6"));
    assert!(scratch.expect(1, "verify api.ron few.jtl --workload x").contains("known: users"));
    assert!(scratch.expect(1, "import few.jtl").contains("gameday verify"));
}

/// An access log of Poisson arrivals, from `start` seconds on, at a server on which `cores` requests run at once.
fn access_log(rate: f64, cores: usize, start: u64) -> String {
    let (mut random, mut servers) = (Traces::default(), Servers(vec![0.0; cores]));
    let (mut text, mut at) = (String::new(), 0.0);
    while at < 120_000.0 {
        let end = servers.serve(at, random.about(40.0)).1;
        let (time, seconds) = ((EPOCH + start) as f64 + end / 1e3, (end - at) / 1e3);
        writeln!(text, r#"{{"msec": {time:.3}, "request": "GET /", "status": 200, "request_time": {seconds:.3}}}"#)
            .unwrap();
        at -= libm::log(random.uniform()) * 1e3 / rate;
    }
    text
}

#[test]
#[ignore = "long suite: recordings"]
fn a_higher_load_narrows_the_cores_of_the_host() {
    let compose = "services: {web: {image: shop, command: gunicorn -w 8 app, ports: ['80:8000']}}";
    let scratch = Scratch::new("narrowing", "compose.yaml", compose);
    scratch.write("calm.log", &access_log(3.0, 1, 0));
    scratch.write("cpu.json", &reply(&[counter("container_cpu_usage_seconds_total", "name=web", 0.12)]));
    scratch.write("busy.log", &access_log(20.0, 1, 1_000));
    for (file, rate, cores) in [("small.jtl", 40.0, 1), ("large.jtl", 100.0, 8), ("broken.jtl", 2.0, 1)] {
        scratch.write(file, &results(rate, cores));
    }
    scratch.replace("broken.jtl", "200,true", "500,false");
    let import = |file: &str| {
        let _ = std::fs::remove_file(scratch.0.join("s.ron"));
        let output = scratch.expect(0, &format!("import compose.yaml calm.log cpu.json {file} --out s.ron"));
        (output, scratch.read("s.ron"))
    };
    for file in ["small.jtl", "busy.log"] {
        let (output, text) = import(file);
        assert!(text.contains(r#"(count: 1, cpu: "1""#) && !text.contains("HostCores"), "{file}: {output}{text}");
        scratch.expect(99, "run s.ron --set workloads.customers.rate=40/s --duration 1min --no-report");
    }
    let (output, text) = import("large.jtl");
    // This load saturates four cores.
    assert!(["4", "5"].iter().any(|low| text.contains(&format!("HostCores(low: {low}, high: 64)"))), "{output}{text}");
    // Neither cheaper requests nor evenly spaced ones show that the host is large.
    let even = |index: u32, seconds: f64| {
        let time = (EPOCH + 1_000) as f64 + f64::from(index) / 23.0;
        format!("{{\"msec\": {time:.3}, \"request\": \"GET /\", \"status\": 200, \"request_time\": {seconds}}}\n")
    };
    for seconds in [0.02, 0.04] {
        scratch.write("even.log", &String::from_iter((0..2_000).map(|index| even(index, seconds))));
        assert!(import("even.log").1.contains("HostCores(low: 1,"), "{seconds}");
    }
    assert!(import("broken.jtl").0.contains("Mismatch"));
}
