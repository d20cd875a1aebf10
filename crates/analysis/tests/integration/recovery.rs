//! Tests that no component keeps a memory of a fault: some time after the last one has ended, a lightly loaded system
//! is as healthy as one that had no fault.

use gameday_test_support as support;
use models::component::Component;
use rayon::prelude::*;
use sim_core::results::Results;

use crate::helpers::run;

const USE: &str = r#"Use(of: "it")"#;
const AROUND: &str = r#"Use(of: "it", steps: [Call(to: "back/get", policies: [Timeout("2s")])])"#;
const DATABASE: &str =
    r#"Call(to: "back/write", policies: [Timeout("2s")]), Call(to: "back/read", policies: [Timeout("2s")])"#;

/// Each component, and the steps with which `front` uses it.
const COMPONENTS: [(&str, &str); 22] = [
    (
        r#"Database(replication: Leader(reads: Any, failover: Sentinel(down_after: "5s", failover_timeout: "10s")))"#,
        DATABASE,
    ),
    (r#"Database(replication: Leader(reads: Any, failover: After("10s")))"#, DATABASE),
    (
        r#"Database(volumes: false, replication: Leader(synchronous: Any(1), reads: Any, failover: Lease("etcd")))"#,
        DATABASE,
    ),
    (
        r#"Database(sharding: Slots(shards: 3), replication: Leader(failover: RedisCluster(node_timeout: "5s")))"#,
        DATABASE,
    ),
    (
        "Database(iops: 500, replication: Leader(synchronous: Majority, commit: Applied, reads: Any, failover: Raft))",
        DATABASE,
    ),
    ("Database(replication: Leader(reads: Within(\"1s\"), failover: Manual))", DATABASE),
    ("Database(replication: Quorum(write: 4, read: 3))", DATABASE),
    (r#"Cache(entries: 100, ttl: "1min", shared: true)"#, AROUND),
    (r#"Queue(to: "back/get", prefetch: 4)"#, USE),
    (r#"Stream(to: "back/get", partitions: 6)"#, USE),
    (r#"Cache(entries: 100, ttl: "1min", shared: true, warm: 20, host: "back")"#, AROUND),
    (r#"Queue(to: "worker", prefetch: 4, queue_type: Quorum, max_deliveries: None, host: "back")"#, USE),
    (r#"Stream(to: "worker", partitions: 6, host: "back", replication: (factor: 3, min_in_sync: 2))"#, USE),
    ("Ledger()", AROUND),
    ("Lock(holders: 4)", AROUND),
    (r#"Pool(to: "back")"#, AROUND),
    (r#"PgBouncer(to: "back", mode: Transaction)"#, AROUND),
    (r#"Llm(step_time: Linear(fixed: "100us", per_prompt_token: "1us", per_decoding_request: "10us"))"#, USE),
    (r#"Batcher(time: [(1, "2ms"), (4, "5ms")])"#, USE),
    ("Gpus()", r#"Use(of: "model")"#),
    ("Store()", r#"Use(of: "it", to: "put"), Use(of: "it", to: "get")"#),
    ("Mesh(threads: 1000)", USE),
];

const FAULTS: [&str; 9] = [
    r#"what: Pause, lasts: "20s""#,
    r#"what: Crash, lasts: "20s""#,
    r#"what: LoseNodes, lasts: "20s""#,
    r#"what: Partition, lasts: "20s""#,
    r#"what: Slow(300.0), lasts: "20s""#,
    r#"what: CpuStress("99%"), lasts: "20s""#,
    r#"what: Latency(delay: "3s"), lasts: "20s""#,
    r#"what: Loss(share: "40%"), lasts: "20s""#,
    "what: DeletePods",
];
const TARGETS: [&str; 4] =
    [r#"service: "back", pod: 0"#, r#"service: "back", count: 2"#, r#"service: "front""#, r#"component: "it""#];

fn scenario((component, steps): (&str, &str), fault: &str) -> String {
    let others = match component {
        "Gpus()" => r#""model": Batcher(time: [(1, "2ms")], on: "it", memory: "10%", load_time: "1s")"#,
        _ if component.contains("Lease") => r#""etcd": Store(lease: "15s")"#,
        _ => "",
    };
    let endpoints = if steps == DATABASE {
        r#""read": [Work("1ms"), Use(of: "it")], "write": [Work("1ms"), Use(of: "it", to: "write")]"#
    } else {
        r#""get": [Work("1ms")]"#
    };
    let [stateful, worker] = match component.contains("worker") {
        true => ["stateful: (),", r#""worker": (workers: 200, endpoints: { "get": [Work("1ms")] }),"#],
        false => ["", ""],
    };

    format!(
        r#"Scenario(
            name: "Recovery", duration: "8min", sample_every: "5s",
            components: {{ "it": {component}, {others} }},
            services: {{
                "front": (replicas: 2, workers: 200, cores: 2, endpoints: {{ "get": [Work("1ms"), {steps}] }}),
                "back": (replicas: 6, workers: 200, cores: 2, {stateful} endpoints: {{ {endpoints} }}),
                {worker}
            }},
            workloads: {{ "users": (to: "front", rate: "10/s", keys: Uniform(keys: 50), policies: [Timeout("5s")]) }},
            faults: [{fault}],
            expect: [
                (metric: "error_rate", below: "100%", during: Between("6min", "8min")),
                (metric: "latency.mean", below: "1min", during: Between("6min", "8min")),
            ],
        )"#
    )
}

/// The error rate and the mean latency at the end, and the kinds of harm that go on then.
fn health(results: &Results) -> (f64, f64, Vec<String>) {
    let lasting = results.troubles.iter().filter(|incident| incident.to_s.is_none_or(|end| end > 360.0));
    let [errors, latency] = [0, 1].map(|index| results.checks[index].value.unwrap_or(f64::NAN));
    (errors, latency, lasting.map(|incident| format!("{} of {}", incident.harm().label(), incident.subject)).collect())
}

#[test]
fn every_component_is_tested() {
    for listing in Component::LIST {
        assert!(COMPONENTS.iter().any(|(component, _)| component.starts_with(listing.name)), "{}", listing.name);
    }
}

#[test]
fn a_lightly_loaded_system_recovers_from_every_fault() {
    let mut cases = Vec::new();
    for fault in FAULTS {
        for target in TARGETS {
            for component in COMPONENTS {
                let fault = format!(r#"({fault}, target: ({target}), when: Times(["20s", "50s"]))"#);
                cases.push((component, scenario(component, &fault)));
            }
        }
    }
    // Many a component has no servers of its own, or none that a fault of this type can hit.
    let parse = |text: &str| gameday_analysis::parse(&gameday_loader::text::Source::new("test.ron", text), "".as_ref());
    cases.retain(|(_, text)| !text.contains(TARGETS[3]) || parse(text).is_ok());

    let failures: Vec<String> = (support::sampled("swarm", cases).into_par_iter())
        .filter_map(|(component, text)| {
            let (_, usual, _) = health(&run(scenario(component, "")));
            let found = health(&run(text.clone()));
            let is_healthy = found.0 == 0.0 && found.1 <= 1.25 * usual && found.2.is_empty();
            (!is_healthy).then(|| format!("{found:?}, usually {usual} ms: {text}"))
        })
        .collect();
    assert!(failures.is_empty(), "{} cases:\n{}", failures.len(), failures.join("\n"));
}
