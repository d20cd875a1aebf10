//! Tests that a diagnosis names the part that a mean hides, and explains a check that fails without an incident.

use crate::support::scratch::Scratch;

const HOT_SHARD: &str = r#"Scenario(
    name: "One lock key on a Redis Cluster",
    duration: "2min",
    components: { "data": Database(sharding: Slots(shards: 3), replication: Leader(failover: RedisCluster())) },
    services: {
        "api": (replicas: 3, workers: None, endpoints: {
            "get": [Call(to: "redis/get", policies: [Timeout("1s")])],
            "locked": [Call(to: "redis/eval", key: Another(Uniform(keys: 1)), policies: [Timeout("1s")])],
        }),
        "redis": (replicas: 3, workers: None, event_loop: true, endpoints: {
            "get": [Work("100us"), Use(of: "data")],
            "eval": [Work("1ms"), Use(of: "data", to: "write")],
        }),
    },
    workloads: {
        "readers": (to: "api/get", rate: "1200/s", keys: Uniform(keys: 100000)),
        "lockers": (to: "api/locked", rate: Steps([("0s", "100/s"), ("1min", "1100/s")])),
    },
    expect: [(slo: "readers", good: "99%", within: "100ms")],
)"#;

const SLOW_COMMAND: &str = r#"Scenario(
    name: "A 300 ms command every 2 s",
    duration: "2min",
    services: { "redis": (workers: None, event_loop: true, endpoints: { "get": [Work("20us")], "keys": [Work("300ms")] }) },
    workloads: { "app": (to: "redis/get", rate: "500/s"), "cron": (to: "redis/keys", rate: "30/min", arrivals: Deterministic) },
    expect: [(slo: "app", good: "99%", within: "100ms")],
)"#;

const EXPIRY: &str = r#"Scenario(
    name: "The catalogue expires",
    duration: "4min",
    components: {
        "catalogue": Cache(entries: 10, ttl: "2min", shared: true, preloaded: 1),
        "connections": Pool(to: "db", max: 20, timeout: "2s"),
    },
    services: {
        "shop": (replicas: 4, workers: 200, endpoints: {
            "checkout": [Work("1ms"), Use(of: "catalogue", steps: [Use(of: "connections", steps: [Call(to: "db/snapshot", policies: [Timeout("2s")])])])],
        }),
        "db": (workers: 100, cores: 8, endpoints: { "snapshot": [Work("400ms")] }),
    },
    workloads: { "users": (to: "shop/checkout", rate: "1000/s", keys: Uniform(keys: 1), policies: [Retry(attempts: 2), Timeout("3s")]) },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

/// Nothing is wrong with this shop, apart from the checks that a test gives it.
const SHOP: &str = r#"Scenario(
    name: "Shop", duration: "2min",
    nodes: { "main": (count: 4, cpu: "16", memory: "16GiB", price: 0.5) },
    components: { "pages": Cache(entries: 100, shared: true), "mails": Queue(to: "mailer", prefetch: 8) },
    services: {
        "web": (replicas: 4, workers: None, cores: 1, endpoints: {
            "get": [Work("4ms"), Use(of: "pages", steps: [Call(to: "db")]), Use(of: "mails")],
        }),
        "db": (workers: 8, endpoints: { "read": [Work("40ms")] }),
        "mailer": (workers: 8, endpoints: { "send": [Sleep("50ms")] }),
    },
    workloads: { "users": (to: "web", rate: "100/s", keys: Uniform(keys: 1000)) },
)"#;

/// The output of a run that fails. It has at most 35 lines, and is returned as one.
#[track_caller]
fn failure(scenario: &str, overrides: &[&str]) -> String {
    let scratch = Scratch::new(&std::thread::current().name().unwrap().replace(':', "-"), "s.ron", scenario);
    let options = overrides.iter().flat_map(|set| ["--set", set]);
    let command = ["run", "s.ron", "--no-report", "--cap", "8", "--progress", "none"].into_iter().chain(options);

    let (code, output) = scratch.code_and_output(&command.collect::<Vec<_>>());
    assert!(code == 99 && output.lines().count() <= 35, "{output}");
    Vec::from_iter(output.split_whitespace()).join(" ")
}

#[track_caller]
fn assert_has(output: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| output.contains(part)), "{output}");
}

#[test]
fn a_hot_shard_is_named_with_its_key_and_without_the_mean_utilisation() {
    for overrides in [&[][..], &["services.redis.event_loop=false", "services.redis.workers=1"]] {
        let output = failure(HOT_SHARD, overrides);
        assert_has(&output, &["shard 1 of redis is saturated", "one key of redis is hot", "are for key 1"]);
        assert!(!output.contains("capacity is in use") && !output.contains(" CPU main error"), "{output}");
    }
}

#[test]
fn a_rare_slow_endpoint_is_the_root_cause() {
    for overrides in [&[][..], &["services.redis.event_loop=false", "services.redis.workers=1"]] {
        let output = failure(SLOW_COMMAND, overrides);
        assert_has(&output, &["Root cause the endpoint keys of redis holds up", "takes about 300 ms"]);
    }
}

#[test]
fn the_expiry_of_a_cache_is_the_trigger_but_a_flush_is_no_expiry() {
    let output = failure(EXPIRY, &["duration=150s"]);
    assert_has(&output, &["Preceded by expiry of the entries of catalogue", "`ttl` is 2min", "from 100% to 0%"]);

    let flush = r#"faults=[(what: Flush("catalogue"), when: At("30s"))]"#;
    let output = failure(EXPIRY, &["duration=60s", flush]);
    assert!(output.contains("Root cause catalogue is cold") && !output.contains("`ttl`"), "{output}");
}

#[test]
fn a_short_pause_explains_a_violated_steady_state() {
    let pauses =
        r#"faults=[(name: "gc", what: Pause, target: (service: "web"), when: Every(interval: "50s"), lasts: "90ms")]"#;
    let steady = r#"steady_state={"fast": (workload: "users", good: "99.9%", within: "100ms", window: "10s")}"#;

    let output = failure(SHOP, &[pauses, steady, "sample_every=10s"]);
    assert!(!output.contains("INCIDENT"), "{output}");
    assert_has(&output, &["why the steady state fast failed", "replicas of web are paused", "during the fault gc"]);
}

#[test]
fn each_kind_of_failed_check_gets_a_cause() {
    for (check, cause) in [
        (r#"metric: "users.latency.p50", below: "20ms""#, "requests spend the most time in db"),
        (r#"metric: "db.cpu", below: "10%""#, "a request takes 40.0 ms"),
        (r#"metric: "pages.hit_ratio", above: "90%""#, "pages is too small for its keys"),
        (r#"metric: "mails.delay.p99", below: "10ms""#, "mailer has 1 replica for a load of "),
        (r#"metric: "cost", below: 0.001"#, "the node pool main has 4 nodes"),
    ] {
        let output = failure(SHOP, &[&format!("expect=[({check})]")]);
        assert_has(&output, &["CAUSE why ", cause, "the run had no fault, action or release", "gameday advise"]);
    }
}

#[test]
fn a_check_is_not_explained_from_a_replication_that_met_it() {
    // All replications miss the first check, and only the fifth misses the second.
    let scenario = r#"Scenario(name: "Two checks", duration: "1min", replications: 8,
        services: { "web": (workers: None, error_rate: "0.3%", endpoints: { "get": [Work(Exponential(mean: "100ms"))] }) },
        workloads: { "users": (to: "web", rate: "1/s") },
        expect: [(metric: "users.latency.p50", below: "20ms"), (metric: "users.failed", below: 1)])"#;

    let output = failure(scenario, &[]);
    assert_has(&output, &["FAIL users.failed", "why users.latency.p50 failed", "those of replication 1"]);
    assert!(!output.contains("why users.failed failed"), "{output}");

    let alone = failure(scenario, &[r#"expect=[(metric: "users.failed", below: 1)]"#]);
    assert_has(&alone, &["why users.failed failed", "web returns errors"]);
}

#[test]
fn a_steady_state_of_ready_replicas_names_the_pods_that_terminated() {
    let deletion = r#"faults=[(what: DeletePods, target: (service: "mailer"), when: At("1min"))]"#;
    let steady = r#"steady_state={"enough": (service: "mailer", ready: 1)}"#;
    let starts = r#"services.mailer.pod=(startup: "3s")"#;

    let output = failure(
        SHOP,
        &[deletion, steady, starts, "services.mailer.probes=(readiness: (period: \"1s\"))", "sample_every=1s"],
    );
    assert_has(&output, &["pods of mailer terminated, which left too few ready", "the run had the fault DeletePods"]);
}

#[test]
fn a_short_incident_at_the_end_does_not_hide_the_one_that_failed_the_check() {
    let scenario = r#"Scenario(name: "CRM", duration: "4min",
        services: { "app": (replicas: 2, workers: 3, endpoints: { "list": [Work("10ms")], "export": [Work("4s")] }) },
        workloads: { "staff": (to: "app/list", rate: "70/s"), "exports": (to: "app/export", rate: "0.7/s") },
        expect: [(slo: "staff", good: "99%", within: "200ms")])"#;
    let output = failure(scenario, &[]);
    assert!(output.contains("export") && !output.contains("to the end of the run"), "{output}");
}

#[test]
fn a_short_ttl_explains_a_low_hit_ratio() {
    let check = r#"expect=[(metric: "pages.hit_ratio", above: "90%")]"#;
    let output = failure(SHOP, &[check, "components.pages.entries=5000", "components.pages.ttl=2s"]);
    assert_has(&output, &["the entries of pages expire before they are used again", "`ttl` is 2s"]);
}
