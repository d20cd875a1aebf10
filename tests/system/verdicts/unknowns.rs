//! Tests that no command passes or fails on an unknown.

use serde_json::Value;

use super::{json, run_suggested};
use crate::support::scratch::Scratch;

/// A request takes 40 ms of CPU time, so one core serves 25 req/s. The workers of `web` would serve 200 req/s.
fn scratch(name: &str, range: &str) -> Scratch {
    let text = format!(
        r#"Scenario(
    name: "s",
    duration: "1min",
    services: {{
        "web": (replicas: 2, workers: 4, endpoints: {{ "get": [Work(LogNormal(mean: "30ms", cv: 0.3)), Call(to: "db")] }}),
        "db": (workers: None, endpoints: {{ "read": [Work("10ms")] }}),
    }},
    workloads: {{ "users": (to: "web/get", rate: "60/s", policies: [Timeout("2s")]) }},
    expect: [(slo: "users", good: "99%", within: "1s")],
    unknowns: {{
        "idle": (range: CpuTime(of: "db", low: 0.99, high: 1.01)),
        "it": (range: {range}, measure: "look it up"),
    }},
)"#
    );
    Scratch::new(&format!("unknowns-{name}"), "s.ron", &text)
}

/// A run whose exit code tells an inconclusive result from a failure.
const RUN: &str = "run s.ron --no-report --cap 1 --allow-inconclusive";
const HOST: &str = "HostCores(low: 1, high: 64)";

/// The verdict of a run, and the message of its unknown.
fn run(scratch: &Scratch, options: &str) -> (String, String) {
    let (_, summary) = json(scratch, &super::run_as_stated(options));
    let unknown = summary["conditions"].as_array().into_iter().flatten().find(|own| own["kind"] == "unknown");
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (text(&summary["verdict"]), unknown.map(|own| text(&own["message"])).unwrap_or_default())
}

#[test]
fn a_run_is_decided_only_if_it_is_across_the_ranges() {
    let scratch = scratch("host", HOST);
    let at = |rate: u32| run(&scratch, &format!("--set workloads.users.rate={rate}/s"));
    assert_eq!(run(&scratch, "--set workloads.users.rate=5/s --duration 5min"), ("pass".to_owned(), String::new()));
    assert_eq!(at(400), ("fail".to_owned(), String::new()));
    let message = "the checks hold if the number of cores of the host is at least 3, and it may be 1";
    assert_eq!(at(56), ("inconclusive".to_owned(), message.to_owned()));
    let nodes = r#"--set nodes={"n":(count:1,cpu:"16",memory:"1GiB")}"#;
    assert_eq!(run(&scratch, nodes).0, "pass");
}

#[test]
fn the_metrics_are_those_of_the_estimates() {
    let scratch = scratch("digest", HOST);
    let digest = |options: &str| json(&scratch, &format!("run s.ron --no-report {options}")).1["digest"].clone();
    assert_eq!(digest("--threads 1"), digest("--set unknowns={}"));
}

#[test]
fn a_failure_that_a_range_could_avoid_is_inconclusive() {
    let scratch = scratch("failure", r#"Setting(path: "services.web.workers", best: "8", worst: "1")"#);
    assert_eq!(run(&scratch, "--set services.*.workers=1").0, "fail", "an override settles the range");
    scratch.replace("s.ron", "workers: 4", "workers: 1");
    let (verdict, message) = run(&scratch, "");
    assert!(verdict == "inconclusive" && message.contains("no worse than 2"), "{verdict}: {message}");
    scratch.expect(0, RUN);
    scratch.replace("s.ron", "workers: 1", "workers: 4");
    // Ends that are the wrong way round do not give a pass.
    scratch.replace("s.ron", r#"best: "8", worst: "1""#, r#"best: "1", worst: "8""#);
    assert_eq!(run(&scratch, "").0, "inconclusive");
}

#[test]
fn guessed_calls_matter_only_if_their_callee_is_further_away() {
    let scratch = scratch("calls", r#"Calls(to: "db", low: 1, high: 30)"#);
    assert_eq!(run(&scratch, "").0, "pass");
    let far = r#"--set faults=[(what:Latency(delay:"20ms"),target:(service:"db"),when:At("0s"))]"#;
    for step in [r#"Call(to:"db")"#, r#"All([(to:"db")])"#] {
        let (verdict, message) = run(&scratch, &format!("{far} --set services.web.endpoints.get[1]={step}"));
        assert!(
            verdict == "inconclusive" && message.contains("calls to db in a row is at most"),
            "{verdict}: {message}"
        );
    }
}

#[test]
#[ignore = "long suite: commands"]
fn no_gate_passes_on_an_unknown() {
    let scratch = scratch("gates", HOST);
    assert!(scratch.expect(99, "test s.ron").contains("at least 3"));
    scratch.expect(0, "snapshot s.ron --update");
    for command in [
        "sweep s.ron --param services.web.workers=4,5 --reps 2",
        "compare s.ron --set services.web.workers=5 --reps 2",
        "snapshot s.ron",
        "advise s.ron --runs 20",
        "capacity s.ron --reps 2 --ci-width 20%",
        "capacity s.ron --for 1x --reps 2 --ci-width 20%",
    ] {
        let (code, output) = json(&scratch, &format!("{command} --fail-on-inconclusive"));
        assert!(code != 0 && output["verdict"] == "inconclusive", "{command}: {code}, {}", output["verdict"]);
    }
}

#[test]
#[ignore = "long suite: commands"]
fn capacity_has_the_range_of_the_unknowns_and_the_utilisation_law() {
    let scratch = scratch("capacity", HOST);
    let command = "capacity s.ron --reps 4 --ci-width 10%";
    let (_, found) = json(&scratch, command);
    let rate = |value: &Value| value.as_f64().unwrap();
    assert!((15.0..25.0).contains(&rate(&found["max_rate_low"])) && rate(&found["max_rate_high"]) > 170.0, "{found}");
    assert_eq!(found["widest_unknown"]["name"], "it");
    assert!((23.0..27.0).contains(&rate(&found["utilisation_bound_low"]["rate"])), "{found}");
    assert_eq!(run_suggested(&scratch, command), Some(0));
}

#[test]
fn an_invalid_range_is_an_error() {
    for (range, message) in [
        ("HostCores(low: 0, high: 4)", "`low` must be above 0"),
        ("ServiceTime(low: 2.0, high: 1.0)", "`high` must be from `low`"),
        (r#"Calls(to: "bd", low: 1, high: 3)"#, "unknown service"),
        (r#"Setting(path: "services.web.wrokers", best: "8", worst: "1")"#, "invalid with the value 8"),
        (r#"Setting(path: "services.web.workers", best: "8", worst: "0")"#, "invalid with the value 0"),
    ] {
        let output = scratch("invalid", range).expect(3, "check s.ron");
        assert!(output.contains(message), "{output}");
    }
}

#[test]
fn a_range_of_the_load_does_not_hide_the_other_ranges_from_capacity() {
    let scratch = scratch("load", r#"Setting(path: "workloads.users.rate", best: "1/s", worst: "5/s")"#);
    scratch.replace("s.ron", r#"CpuTime(of: "db", low: 0.99, high: 1.01)"#, "ServiceTime(low: 1.0, high: 2.0)");
    let (_, found) = json(&scratch, "capacity s.ron --reps 2 --ci-width 10%");
    assert!(found["recommended"]["rate"].as_f64().unwrap() < 105.0, "{found}");
}

#[test]
fn a_guessed_start_up_time_or_memory_use_does_not_decide_a_run() {
    let scenario = r#"Scenario(
        name: "guesses",
        duration: "5min",
        services: { "web": (
            pod: (startup: "5s"), // guess
            memory: (base: "0B", per_request: "0B", limit: "1GiB"), // guess
            endpoints: { "get": [Work("2ms")] },
        ) },
        workloads: { "users": (to: "web", rate: "20/s") },
        faults: [(what: Crash, target: (service: "web"), when: At("30s"))],
        expect: [(slo: "users", good: "93%")],
    )"#;
    let scratch = Scratch::new("unknowns-guessed", "s.ron", scenario);
    let strict = "run s.ron --no-report --cap 1 --fail-on-inconclusive";
    let stress = r#"--set faults[0].what=MemoryStress("512MiB") --set faults[0].lasts=2min --set expect[0].good=99.9%"#;
    assert!(scratch.expect(99, strict).contains("the checks hold if the start-up time of web is at most"));
    scratch.expect(0, &format!("{strict} --set expect[0].good=40%"));
    scratch.expect(0, &format!("{strict} --set services.web.pod.startup=5s"));
    let output = scratch.expect(99, &format!("{strict} {stress}"));
    assert!(output.contains("memory limit in use by web is at most 0."), "{output}");
    scratch.replace("s.ron", "// guess", "");
    scratch.expect(0, strict);
    scratch.expect(0, &format!("{strict} {stress}"));
}

#[test]
fn a_connection_for_each_request_adds_its_round_trips_once() {
    let scenario = r#"Scenario(
        name: "connections",
        duration: "1min",
        services: {
            "web": (workers: None, endpoints: { "get": [Work("1ms"), Call(to: "db"), Call(to: "db/query")] }),
            "db": (workers: None, endpoints: { "query": [Work("1ms")] }),
        },
        workloads: { "users": (to: "web", rate: "20/s") },
        faults: [(what: Latency(delay: "20ms"), from: (service: "web"), target: (service: "db"), when: At("0s"))],
        expect: [(slo: "users", good: "99%", within: "110ms")],
        unknowns: { "connections": (range: RoundTrips(from: "web", to: "db", low: 0, high: 5)) },
    )"#;
    let output = Scratch::new("unknowns-connections", "s.ron", scenario).expect(0, RUN);
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("round trips to db in a request of web is at most 3, and it may be 5"), "{output}");
    assert!(output.contains("across the unknowns, for this seed: errors 0% to 0%, p50 43.0 ms to 143 ms"), "{output}");
}

#[test]
fn time_that_may_be_waiting_does_not_fail_an_overload() {
    let scenario = r#"Scenario(
        name: "share",
        duration: "1min",
        services: { "web": (workers: None, cores: 1, endpoints: { "get": [Work("100ms")] }) },
        workloads: { "users": (to: "web", rate: "20/s", policies: [Timeout("2s")]) },
        expect: [(slo: "users", good: "99%", within: "1s")],
        unknowns: { "cpu": (range: CpuShare(of: ["web"], low: 0.1, high: 1.0)) },
    )"#;
    let scratch = Scratch::new("unknowns-cpu-share", "s.ron", scenario);
    let output = scratch.expect(0, RUN).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("the time in web that is CPU time is at most 0."), "{output}");
    // The waiting keeps the latency of a request that is alone.
    assert!(output.contains("p50 100 ms to"), "{output}");
    scratch.expect(99, &format!("{RUN} --set unknowns.cpu.range.low=0.8"));
    // On idle cores, the share does not shorten the tail: 1.8% of these requests take over 400 ms.
    let idle = scenario.replace("cores: 1", "cores: 64").replace(r#""100ms""#, r#"Exponential(mean: "100ms")"#);
    let idle = idle.replace(r#""1s""#, r#""400ms""#).replace("1min", "10min");
    Scratch::new("unknowns-cpu-tail", "s.ron", &idle.replace("low: 0.1", "low: 0.5")).expect(99, RUN);
}

#[test]
fn guessed_sharding_does_not_fail_the_loss_of_a_replica() {
    let scenario = r#"Scenario(
        name: "copies",
        duration: "1min",
        components: {
            "data": Database(
                sharding: Modulo(shards: 2), // guess
                replication: Leader(failover: Manual),
            ),
        },
        services: {
            "store": (replicas: 2, pod: (stays_down: true), endpoints: { "get": [Work("1ms"), Use(of: "data")] }),
        },
        workloads: { "users": (to: "store", rate: "50/s", policies: [Retry(attempts: 3, elsewhere: true)]) },
        faults: [(what: Crash, target: (service: "store", count: 1), when: At("10s"))],
        expect: [(slo: "users", good: "99%", within: "1s")],
    )"#;
    let output = Scratch::new("unknowns-copies", "s.ron", scenario).expect(0, RUN);
    let output = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains("copies of each record in data is at least 2, and it may be 1"), "{output}");
    // Two copies on three replicas do not survive the loss of two.
    let three = scenario.replace("s: 2", "s: 3").replace("count: 1", "count: 2");
    let output = Scratch::new("unknowns-three-copies", "s.ron", &three).expect(0, RUN);
    assert!(output.split_whitespace().collect::<Vec<_>>().join(" ").contains("is at least 3"), "{output}");
    Scratch::new("unknowns-one-copy", "s.ron", &scenario.replace("// guess", "")).expect(99, RUN);
}

#[test]
fn time_that_may_be_the_database_s_does_not_pass_a_slow_database() {
    let scenario = r#"Scenario(
        name: "callee",
        duration: "1min",
        services: {
            "web": (workers: None, endpoints: { "get": [Sleep("100ms"), Call(to: "db")] }),
            "db": (workers: None, endpoints: { "query": [Work("1ms")] }),
        },
        workloads: { "users": (to: "web", rate: "20/s") },
        faults: [(what: Slow(10.0), whole: true, target: (service: "db"), when: At("0s"))],
        expect: [(slo: "users", good: "99%", within: "500ms")],
        unknowns: { "db": (range: TimeIn(of: ["db"], from: "web", low: 0.0, high: 0.9)) },
    )"#;
    let scratch = Scratch::new("unknowns-time-in", "s.ron", scenario);
    let run = |options: &str| scratch.expect(0, options).split_whitespace().collect::<Vec<_>>().join(" ");
    // A request takes 110 ms, and 900 ms more for each whole share, so the limit is at 0.433.
    assert!(run(RUN).contains("web that is spent in db is at most 0.422"));
    assert!(run(&format!("{RUN} --set faults=[]")).contains("p50 101 ms to 101 ms"));
    // In a chain, each callee gets the time, so the one in the middle is as slow.
    let chain = scenario
        .replace(r#"[Work("1ms")] }),"#, r#"[Work("1ms"), Call(to: "disk")] }), "disk": (endpoints: { "read": [] }),"#);
    let chain = Scratch::new("unknowns-time-chain", "s.ron", &chain.replace(r#"["db"]"#, r#"["db", "disk"]"#));
    assert!(chain.expect(0, RUN).contains("INCONCLUSIVE"));
}

#[test]
fn a_possible_lock_limits_the_throughput() {
    // At 60 req/s, a lock that is held for more than 55% of 30 ms is saturated.
    let scratch = scratch("lock", r#"LockShare(of: "web", low: 0.0, high: 1.0, holders: 1, shared: true)"#);
    let (verdict, message) = run(&scratch, "");
    assert!(verdict == "inconclusive" && message.contains("holds a lock is at most 0."), "{message}");
    assert_eq!(run(&scratch, "--set workloads.users.rate=20/s").0, "pass");
}
