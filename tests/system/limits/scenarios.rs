//! Tests scenarios at and beyond the documented size limits.

use std::fs::File;

use super::{expect, repeated};
use crate::support::scratch::Scratch;

const SMALL: &str = r#"Scenario(
    name: "small",
    duration: "10s",
    components: { "c": Cache() },
    services: { "web": (replicas: 2, endpoints: { "get": [Use(of: "c", steps: [Work("1ms")])] }) },
    workloads: { "users": (to: "web/get", keys: Uniform(keys: 100), rate: "20/s") },
)"#;

/// Returns the `SMALL` scenario with `more` inserted after the first occurrence of `after`.
fn with(after: &str, more: &str) -> String {
    assert!(SMALL.contains(after), "{after}");
    SMALL.replacen(after, &format!("{after}{more}"), 1)
}

#[test]
#[ignore = "long suite: commands"]
fn a_scenario_beyond_a_limit_is_refused() {
    let top = |more: &str| with("Scenario(", &format!("{more},"));
    let cache = |settings: &str| with("Cache(", settings);
    let component = |settings: &str| with("components: {", &format!("\"d\": {settings},"));
    let service = |settings: &str| with("replicas: 2,", &format!("{settings},"));
    let workload = |settings: &str| with("\"users\": (", &format!("{settings},"));
    let canary = "rollout: Canary(steps: [SetCanaryScale(Replicas(4000000000))])";
    let cases = [
        (top(&format!("faults: {}", "[".repeat(50_000))), "deeper than 64 levels"),
        (with("endpoints: {", &repeated("\"e#\": [],\n", 60_000)), "endpoints: the limit is 60000"),
        (with("workloads: {", &repeated("\"w#\": (to: \"web\", rate: \"1/s\"),\n", 10_000)), "the limit is 10000"),
        (with("components: {", &repeated("\"c#\": Lock(),\n", 10_000)), "components: the limit is 10000"),
        (with("\"get\": [", &"Use(of: \"x\"),".repeat(5_000)), "only 200 of 5000 are shown"),
        (top("replications: 4000000000"), "at most 100000"),
        (top("sample_every: \"1ns\""), "the limit for this scenario is 100000"),
        (top("regions: { \"a\": (zones: 1001) }"), "zones: the limit is 1000"),
        (top("nodes: { \"a\": (count: 4000000000, cpu: \"4\", memory: \"8GiB\") }"), "nodes: the limit is 100000"),
        (with("replicas: 2", "00000000"), "the limit per service is 100000"),
        (service(canary), "replicas: the limit is 100000"),
        (workload(&format!("policies: [{}]", "Timeout(\"1s\"),".repeat(33))), "the limit per call is 32"),
        (workload("policies: [Retry(attempts: 1001)]"), "at most 1000"),
        (cache("entries: 4000000000, shared: true, warm: 4000000000"), "the limit is 20000000"),
        (cache("entries: 20000000, preloaded: 10000001"), "the limit is 20000000, found 20000002"),
        (component("Stream(to: \"web\", partitions: 4000000000)"), "at most 10000"),
        (component("Pool(to: \"web\", max: 4000000000)"), "at most 100000"),
        (component("Database(sharding: Modulo(shards: 65535))"), "at most 256"),
    ];
    let scratch = Scratch::new("limits-refused", "small.ron", SMALL);
    for (text, limit) in cases {
        scratch.write("big.ron", &text);
        expect(&scratch, 3, "run big.ron", &["big.ron", limit]);
    }
    File::create(scratch.0.join("big.ron")).unwrap().set_len(4 << 30).unwrap();
    expect(&scratch, 3, "run big.ron", &["big.ron", "at most 32 MiB"]);
    expect(
        &scratch,
        3,
        &format!("run small.ron --set {}b=1", "a.".repeat(50_000)),
        &["--set", "deeper than the limit"],
    );
}

#[test]
fn huge_configured_capacities_are_not_allocated_up_front() {
    let llm = r#"Scenario(
        name: "llm",
        duration: "10s",
        components: { "llm": Llm(model: "meta-llama/Llama-3.1-8B-Instruct", num_gpu_blocks: 16000000) },
        services: { "web": (replicas: 10, endpoints: { "get": [Use(of: "llm")] }) },
        workloads: { "users": (to: "web", rate: "5/s", prompt: (mean: 100), output: (mean: 10)) },
    )"#;
    let ring = "groups: [(replicas: 1, weight: 4000000000), (replicas: 1)], balancer: ConsistentHash()";
    let mut cases = vec![llm.to_owned(), SMALL.replace("replicas: 2", ring)];
    for eviction in ["Lru", "Fifo", "Lfu", "Clock", "Slru", "TwoQ", "Arc", "S3Fifo", "Sieve", "WTinyLfu"] {
        cases.push(with("Cache(", &format!("entries: {}, eviction: {eviction}", u64::MAX)));
    }
    cases.push(with("Cache(", "entries: 4294967295, eviction: WTinyLfu"));
    for window in ["Calls", "Seconds"] {
        cases.push(with("\"users\": (", &format!("policies: [CircuitBreaker(window: {window}(4000000000))],")));
    }
    cases.push(SMALL.replace("keys: 100", "keys: 9000000000000000"));
    let scratch = Scratch::new("limits-capacities", "big.ron", "");
    for text in cases {
        scratch.write("big.ron", &text);
        expect(&scratch, 0, "snapshot big.ron --update", &[]);
    }
}

#[test]
fn a_thousand_services_with_ten_routes_each_are_accepted() {
    let service = format!("\"s#\": (endpoints: {{ {} }}),\n", repeated("\"e#\": [Call(to: \"leaf\")],", 10));
    let text = with("services: {", &repeated(&service, 1_000))
        .replace(
            "workloads: {",
            &format!("workloads: {{ {}", repeated("\"w#\": (to: \"s0/e0\", rate: \"0.1/s\"),", 1_100)),
        )
        .replace("services: {", "services: { \"leaf\": (endpoints: { \"get\": [] }),")
        + &format!("\n// {}", "x".repeat(5 << 20));
    expect(&Scratch::new("limits-accepted", "big.ron", &text), 0, "check big.ron", &[]);
}

/// Builds a scenario of `count` services, each with a check over a different time window.
fn with_windows(count: usize) -> String {
    format!(
        r#"Scenario(name: "windows", duration: "{count}s", sample_every: "5s", services: {{ {} }},
            workloads: {{ "users": (mix: {{ {} }}, rate: "100/s") }}, expect: [{}])"#,
        repeated(r#""s#": (endpoints: { "get": [Work(Exponential(mean: "1ms"))] }),"#, count),
        repeated(r#""s#": 1,"#, count),
        repeated(r#"(metric: "s#.p99", below: "1s", during: Between("0s", "@s")),"#, count)
    )
}

#[test]
fn many_services_with_their_own_check_windows_fit_in_limited_memory() {
    let scratch = Scratch::new("limits-windows", "many.ron", &with_windows(300));
    expect(&scratch, 0, "snapshot many.ron --update", &[]);
    scratch.write("more.ron", &with_windows(2_001));
    expect(&scratch, 3, "check more.ron", &["more.ron", "different values of `during`", "2000"]);
}

#[test]
fn a_run_warns_if_it_injects_more_faults_than_it_can_record() {
    let fault = r#"faults=[(what:Errors("1%"),target:(service:"web"),when:Every(interval:"1ms"),lasts:"500us")]"#;
    let scratch = Scratch::new("limits-injections", "small.ron", SMALL);
    let arguments = format!("run small.ron --no-report --no-fail --duration 11s --set {fault}");
    expect(&scratch, 0, &arguments, &["faults are injected about 11000 times"]);
}
