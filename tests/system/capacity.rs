//! Checks the results of `gameday capacity` against queueing theory, exhaustive search and `gameday run`.

use serde_json::Value;

use crate::support::scratch::Scratch;

/// One service with `workers` and a mean service time of 10 ms.
fn queue(workers: u32, rate: u32, checks: &str) -> String {
    format!(
        r#"Scenario(
            name: "queue", duration: "40s", warm_up: "2s",
            services: {{ "web": (workers: {workers}, queue: 100000, endpoints: {{ "get": [Work(Exponential(mean: "10ms"))] }}) }},
            workloads: {{ "users": (to: "web", rate: "{rate}/s") }},
            expect: [{checks}],
        )"#
    )
}

/// `web` can serve 100 req/s, and `db` 50.
const CHAIN: &str = r#"Scenario(
    name: "chain", duration: "30s",
    services: {
        "web": (replicas: 2, workers: 32, cores: 1, endpoints: { "get": [Work("20ms"), Call(to: "db")] }),
        "db": (replicas: 2, workers: 1, endpoints: { "get": [Work("40ms")] }),
    },
    workloads: { "users": (to: "web", rate: "15/s") },
    expect: [(slo: "users", good: "95%", within: "400ms")],
)"#;

/// Runs `gameday capacity s.ron` with the space-separated `options`, and returns its exit code and JSON output.
fn capacity(scratch: &Scratch, options: &str) -> (i32, Value) {
    let arguments: Vec<&str> =
        ["capacity", "s.ron", "--format", "json"].into_iter().chain(options.split_whitespace()).collect();
    let output = scratch.run(&arguments);
    let message = String::from_utf8_lossy(&output.stderr);
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{message}")))
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value} is no number"))
}

fn strings(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|item| item.as_str().unwrap()).collect()
}

/// Whether a strict `gameday run` passes with these overrides.
fn passes(scratch: &Scratch, overrides: &[&str]) -> bool {
    let options = overrides.iter().flat_map(|set| ["--set", set]);
    let arguments: Vec<&str> =
        ["run", "s.ron", "--no-report", "--reps", "128", "--seed", "77", "--fail-on-inconclusive"]
            .into_iter()
            .chain(options)
            .collect();
    let (code, message) = scratch.code_and_output(&arguments);
    assert!([0, 99].contains(&code), "{message}");
    code == 0
}

/// The mean time in an M/M/c queue with a service rate of 100 per second, in seconds (Erlang C).
fn mean_response(servers: u32, rate: f64) -> f64 {
    let load = rate / 100.0;
    let servers = f64::from(servers);
    let blocking = (1..=servers as u32).fold(1.0, |before, count| load * before / (f64::from(count) + load * before));
    let waits = blocking / (1.0 - load / servers * (1.0 - blocking));
    0.01 + waits / (100.0 * servers - rate)
}

#[test]
#[ignore = "long suite: commands"]
fn the_capacity_of_mmc_queues_is_within_five_percent_of_theory() {
    let of_mean =
        |servers| (1..100 * servers).map(f64::from).rfind(|rate| mean_response(servers, *rate) < 0.02).unwrap();
    let mean = r#"(metric: "latency.mean", below: "20ms")"#;
    for (workers, today, check, exact) in [
        (1, 20, r#"(metric: "users.p99", below: "100ms")"#, 100.0 - 46.05),
        (1, 80, r#"(slo: "users", good: "90%", within: "100ms")"#, 100.0 - 23.03),
        (1, 5, mean, 50.0),
        (4, 100, mean, of_mean(4)),
    ] {
        let (code, found) = capacity(&Scratch::new("capacity-theory", "s.ron", &queue(workers, today, check)), "");
        let [limit, low, high] = ["max_rate", "max_rate_low", "max_rate_high"].map(|key| number(&found[key]));
        assert!((limit / exact - 1.0).abs() < 0.05 && (low..=high).contains(&limit), "{exact}: {found}");
        assert_eq!((code, &found["bottleneck"]), (if exact > f64::from(today) { 0 } else { 99 }, &"web".into()));
        assert!((number(&found["headroom"]) + 1.0 - limit / f64::from(today)).abs() < 0.01);
        assert_eq!(found["recovery"]["is_metastable"], false);
        // The search must use at most a third as many runs as a grid search over 35 loads. That grid would have the
        // same resolution as the search, although its highest load is only twice its lowest.
        let grid = 35.0 * number(&found["replications"]);
        let confirming = number(&found["recommended"]["replications"]);
        assert!(number(&found["limit_runs"]) - confirming <= grid / 3.0, "{found}");
    }
}

#[test]
fn a_growing_backlog_limits_capacity_even_if_checks_pass() {
    let scratch = Scratch::new("capacity-backlog", "s.ron", &queue(1, 50, r#"(metric: "error_rate", below: "20%")"#));
    let (_, found) = capacity(&scratch, "");
    assert!((number(&found["max_rate"]) / 100.0 - 1.0).abs() < 0.05, "{found}");
    assert_eq!(found["recovery"]["is_metastable"], false, "a long queue drains");
    // The limit must also be found when requests wait for a lock, although no service then looks busy.
    scratch.replace("s.ron", "workers: 1", "workers: None");
    scratch.replace("s.ron", r#"[Work(Exponential(mean: "10ms"))]"#, r#"[Use(of: "lock", steps: [Sleep("10ms")])]"#);
    let (_, found) = capacity(&scratch, r#"--set components={"lock":Lock()}"#);
    assert!((number(&found["max_rate"]) / 100.0 - 1.0).abs() < 0.05 && found["bottleneck"] == "lock", "{found}");
}

#[test]
fn capacity_reports_a_saturated_dependency_as_first_bottleneck_and_its_caller_as_second() {
    let scratch = Scratch::new("capacity-chain", "s.ron", CHAIN);
    let (_, found) = capacity(&scratch, "--reps 4");
    let [first, next] = &found["bottlenecks"].as_array().unwrap()[..] else { panic!("{found}") };
    assert!(first["name"] == "db" && (40.0..50.0).contains(&number(&first["rate"])), "{first}");
    assert!(next["name"] == "web" && (85.0..100.0).contains(&number(&next["rate"])), "{next}");
    let page = scratch.read("results/s-capacity/report.html");
    assert!(["Latency and goodput against load", "both limits", "SLO", "today"].iter().all(|part| page.contains(part)));
}

#[test]
fn shortcuts_keep_the_interval_and_find_both_bottlenecks_with_few_runs() {
    let scratch = Scratch::new("capacity-few-runs", "s.ron", &CHAIN.replace(r#"Work("20ms")"#, r#"Work("2ms")"#));
    let (_, short) = capacity(&scratch, "");
    let (_, full) = capacity(&scratch, "--no-shortcuts");

    for key in ["max_rate", "max_rate_low", "max_rate_high", "replications", "recommended", "bottleneck"] {
        assert_eq!(short[key], full[key], "{key}");
    }

    let next = &short["bottlenecks"][1];
    assert!(next["name"] == "db" && (180.0..205.0).contains(&number(&next["rate"])), "{next}");

    // Both confirm today's load with 200 replications.
    let later_runs = |answer: &Value| number(&answer["runs"]) - number(&answer["limit_runs"]) - 200.0;
    assert!(later_runs(&short) <= 0.65 * later_runs(&full), "{short}");
}

#[test]
fn capacity_reports_a_small_pool_as_the_bottleneck_and_recommends_a_larger_pool() {
    let text = CHAIN
        .replace(r#"Call(to: "db")"#, r#"Use(of: "pool", steps: [Call(to: "db")])"#)
        .replace("replicas: 2, workers: 1", "replicas: 1, workers: 50")
        .replace("services: {", r#"components: { "pool": Pool(to: "db", max: 1) }, services: {"#);
    let scratch = Scratch::new("capacity-pool", "s.ron", &text);
    let (_, found) = capacity(&scratch, "--reps 4 --for 60/s");
    assert_eq!(found["bottleneck"], "pool");
    assert_eq!(strings(&found["sizing"]["set"]), ["components.pool.max=2"]);
}

#[test]
fn retries_prevent_recovery_from_overload_even_below_the_capacity_limit() {
    let retried =
        CHAIN.replace(r#"Call(to: "db")"#, r#"Call(to: "db", policies: [Retry(attempts: 3), Timeout("300ms")])"#);
    let scratch = Scratch::new(
        "capacity-metastable",
        "s.ron",
        &retried.replace("workers: 32", "workers: None").replace("15/s", "25/s"),
    );
    let (_, found) = capacity(&scratch, "--reps 4");
    // In a retry storm each request makes three attempts, so the system recovers only when load falls below a third of
    // its 50 req/s capacity.
    let recovery = &found["recovery"];
    assert!(recovery["is_metastable"] == true && (10.0..17.5).contains(&number(&recovery["max_rate"])), "{found}");
    assert!(scratch.expect(99, "capacity s.ron --reps 4").contains("does not recover"));
}

#[test]
#[ignore = "long suite: commands"]
fn losing_a_pod_node_or_zone_lowers_capacity() {
    let zoned =
        CHAIN.replace("replicas: 2", "replicas: 3").replace("services:", r#"regions: { "eu": (zones: 3) }, services:"#);
    let scratch = Scratch::new("capacity-survive", "s.ron", &zoned.replace("workers: 32", "workers: None"));
    for (lost, worst) in [("pod", "a replica of db"), ("node", "a node of db"), ("zone", "of eu")] {
        let (code, found) = capacity(&scratch, &format!("--reps 2 --survive {lost}"));
        assert!(code == 0 && (38.0..50.0).contains(&number(&found["max_rate"])), "{found}");
        assert!(strings(&found["worst_losses"])[0].ends_with(worst), "{found}");
    }
    let (code, found) = capacity(&scratch, "--survive pod --set services.db.replicas=1");
    assert_eq!((code, &found["status"]), (99, &"fails_at_any_load".into()));
    assert_eq!(strings(&found["worst_losses"]), ["a replica of db"]);
    let message = Scratch::new("capacity-one-zone", "s.ron", CHAIN).expect(3, "capacity s.ron --survive zone");
    assert!(message.contains("only one zone"), "{message}");
}

#[test]
#[ignore = "long suite: commands"]
fn recommended_replica_counts_are_as_cheap_as_those_from_an_exhaustive_search() {
    let scratch = Scratch::new("capacity-sizes", "s.ron", CHAIN);
    for (target, rate) in [("1x", 15), ("8x", 120)] {
        let (code, found) = capacity(&scratch, &format!("--for {target}"));
        let sizing = &found["sizing"];
        assert!(code == 0 && sizing["is_confirmed"] == true && number(&sizing["rate"]) == f64::from(rate), "{found}");
        assert!(passes(&scratch, &[strings(&sizing["load"]), strings(&sizing["set"])].concat()));
        // With one replica fewer in total, every split between the two services must fail the checks.
        let total = number(&sizing["cost"]["sized"]) as u32;
        for web in 1..total - 1 {
            let sizes = [format!("services.web.replicas={web}"), format!("services.db.replicas={}", total - 1 - web)];
            assert!(!passes(&scratch, &[&format!("workloads.users.rate={rate}/s"), &sizes[0], &sizes[1]]), "{sizes:?}");
        }
    }
}

#[test]
#[ignore = "long suite: commands"]
fn cpu_requests_hpa_limits_and_nodes_are_sized_together() {
    let text = r#"Scenario(
        name: "cluster", duration: "1min",
        nodes: { "pool": (count: 6, cpu: "2", memory: "8GiB", price: 0.5) },
        services: { "web": (
            replicas: 4, workers: 1, pod: (cpu: "2"), autoscaler: Hpa(min: 4, max: 5, cpu: "50%"),
            endpoints: { "get": [Work("10ms"), Sleep("30ms")] },
        ) },
        workloads: { "users": (to: "web", rate: "50/s") },
        expect: [(slo: "users", good: "95%", within: "200ms")],
    )"#;
    let scratch = Scratch::new("capacity-cluster", "s.ron", text);
    let (code, found) = capacity(&scratch, "--reps 4 --for 3x");
    let (sizing, set) = (&found["sizing"], strings(&found["sizing"]["set"]));
    // Seven pods are needed for 175 req/s. Each then uses 0.21 cores, and they fit on two nodes.
    let expected = ["services.web.autoscaler.min=7", "services.web.autoscaler.max=7", "nodes.pool.count=2"];
    assert!(code == 0 && expected.iter().all(|setting| set.contains(setting)), "{sizing}");
    assert!(
        set.iter().any(|setting| setting.starts_with("services.web.pod.cpu=3"))
            && set.contains(&"services.web.autoscaler.cpu=80%")
    );
    assert_eq!((number(&sizing["cost"]["today"]), number(&sizing["cost"]["sized"])), (3.0, 1.0));
    assert!(passes(&scratch, &[strings(&sizing["load"]), set].concat()));
}

#[test]
fn unlimited_and_zero_capacity_are_explained() {
    let scratch = Scratch::new("capacity-ends", "s.ron", &queue(1, 2, ""));
    let message = scratch.expect(99, "capacity s.ron --set services.web.error_rate=20%");
    assert!(message.contains("checks fail at any load") && message.contains("default SLO"), "{message}");
    let message = scratch.expect(
        99,
        "capacity s.ron --set services.web.workers=None --set duration=10s --set workloads.users.rate=0.5/s",
    );
    assert!(message.contains("checks pass at every load tried"), "{message}");
    assert!(
        scratch
            .expect(99, "capacity s.ron --set services.web.error_rate=20% --for 2x")
            .contains("No number of replicas")
    );
    assert!(scratch.expect(3, "capacity s.ron --workload user").contains("unknown workload"));
    assert!(scratch.expect(2, "capacity s.ron --for lots").contains("such as 3x"));
}

#[test]
fn capacity_scales_a_selected_workload_alone_and_supports_every_workload_kind() {
    let with = |other: &str| {
        CHAIN.replace(r#"rate: "15/s") }"#, &format!(r#"rate: "15/s"), "other": (to: "db", {other}) }}"#))
    };
    let scratch = Scratch::new("capacity-workloads", "s.ron", &with(r#"rate: "20/s""#));
    let (_, found) = capacity(&scratch, "--reps 2 --workload users");
    assert!(found["rate"] == 15.0 && (18.0..30.0).contains(&number(&found["max_rate"])), "{found}");
    for (other, today) in [
        (r#"rate: Sum([Constant("1/s"), Ramp([("0s", "0/s"), ("10s", "4/s")])])"#, 20.0),
        (r#"users: (count: 10, think: "2s")"#, 20.0),
    ] {
        scratch.write("s.ron", &with(other));
        let (_, found) = capacity(&scratch, "--reps 2");
        assert!(
            (number(&found["rate"]) - today).abs() < 1.0 && (35.0..52.0).contains(&number(&found["max_rate"])),
            "{found}"
        );
    }
}

#[test]
fn capacity_reports_only_the_guessed_inputs_that_change_the_limit() {
    let guessed = CHAIN.replace("[Work(\"40ms\")] }),", "[Work(\"40ms\")] }), // guess");
    let guessed =
        guessed.replace("services: {", "services: {\n\"idle\": (endpoints: { \"get\": [Work(\"1ms\")] }), // guess");
    let (_, found) = capacity(&Scratch::new("capacity-guesses", "s.ron", &guessed), "--reps 4");
    let [decisive] = &found["guesses"]["decisive"].as_array().unwrap()[..] else { panic!("{found}") };
    assert!(found["guesses"]["varied"] == 2 && decisive["text"].as_str().unwrap().contains("\"db\""), "{found}");
    assert_eq!(decisive["factor_percent"], 125, "{found}");
}

#[test]
fn capacity_results_are_identical_across_threads_shards_and_resumed_runs() {
    let scratch = Scratch::new("capacity-same", "s.ron", CHAIN);
    let (_, alone) = capacity(&scratch, "--reps 2 --threads 1 --out one");
    let shared = || capacity(&scratch, "--reps 2 --shard auto --out two").1;
    let shards =
        std::thread::scope(|scope| [scope.spawn(shared), scope.spawn(shared)].map(|shard| shard.join().unwrap()));
    assert!(shards.iter().all(|shard| *shard == alone) && shared() == alone);
    assert_eq!(scratch.read("one/capacity.json"), scratch.read("two/capacity.json"));
    let message = scratch.expect(1, "capacity s.ron --reps 2 --budget 1ms --out one");
    assert!(message.contains("No limit was found") && message.contains("the budget ended"), "{message}");
    assert_eq!(scratch.read("one/capacity.json"), scratch.read("two/capacity.json"));
    assert!(scratch.expect(1, "run s.ron --out one").contains("contains a capacity plan"));
}

#[test]
fn capacity_names_the_rate_limit_when_the_bottleneck_is_not_busy() {
    let text = r#"Scenario(name: "c", duration: "30s", workloads: { "users": (to: "web", rate: "20/s") }, services: {
        "web": (workers: 50, endpoints: { "get": [Call(to: "api", policies: [RateLimit(by: TokenBucket(rate: "100/s", size: 20))])] }),
        "api": (workers: 8, endpoints: { "get": [Work("5ms")] }),
    })"#;
    let message = Scratch::new("capacity-idle", "s.ron", text).expect(0, "capacity s.ron --reps 2");
    assert!(message.contains("web, ") && message.contains("calls from web to api are throttled"), "{message}");
}
