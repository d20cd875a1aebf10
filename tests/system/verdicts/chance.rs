//! Tests that luck, too few requests or missing traffic cannot decide a verdict.

use crate::support::scratch::Scratch;

const SHOP: &str = r#"Scenario(
    name: "shop", duration: "2min",
    services: {
        "api": (replicas: 5, workers: 64, endpoints: { "get": [Work("5ms"), Call(to: "db", policies: [Timeout("100ms")])] }),
        "db": (workers: 64, endpoints: { "get": [Work("1ms")] }),
    },
    workloads: { "users": (to: "api", rate: "10/s", policies: [Retry(attempts: 3, elsewhere: true), Timeout("200ms")]) },
    expect: [(slo: "users", good: "99%")],
)"#;

const STORE: &str = r#"Scenario(
    name: "store", duration: "1min", regions: { "eu": (zones: 3) }, components: { "kv": Store() },
    services: { "app": (replicas: 3, workers: None, endpoints: { "put": [Use(of: "kv", to: "put")] }) },
    workloads: { "users": (to: "app/put", rate: "5/s", keys: Uniform(keys: 100)) },
    faults: [(what: LoseMembers, target: (component: "kv", zone: 1), when: At("20s"), lasts: "20s")],
)"#;

const QUEUES: &str = r#"Scenario(
    name: "queues", duration: "1min", seed: 6,
    services: { "web": (replicas: 8, workers: 1, balancer: Random(), endpoints: { "get": [Work(Exponential(mean: "100ms"))] }) },
    workloads: { "users": (to: "web", rate: "32/s") },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

const ONE_WORKER: &str = r#"Scenario(
    name: "one worker", duration: "2min", sample_every: "5s",
    services: { "web": (workers: 1, endpoints: { "get": [Work("10ms")] }) },
    workloads: { "users": (to: "web", rate: "10/s") },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

const RUN: &str = "run s.ron --no-report --fail-on-inconclusive";
const RUN_ONCE: &str = "run s.ron --no-report --fail-on-inconclusive --reps 1";

/// A folder in which `s.ron` extends `base` with `fields`.
fn extend(base: &str, fields: &str) -> Scratch {
    let scratch = Scratch::new(&std::thread::current().name().unwrap().replace(':', "-"), "base.ron", base);
    scratch.write("s.ron", &format!(r#"Scenario(extends: "base.ron", {fields})"#));
    scratch
}

#[track_caller]
fn assert_says(scratch: &Scratch, code: i32, command: &str, text: &str) {
    let output = Vec::from_iter(scratch.expect(code, command).split_whitespace()).join(" ");
    assert!(output.contains(text), "{output}");
}

#[test]
fn a_fault_that_spares_the_database_does_not_pass() {
    let scratch =
        extend(SHOP, r#"faults: [(name: "hang", what: Pause, target: (count: 1), when: At("30s"), lasts: "30s")]"#);
    assert_says(&scratch, 99, RUN_ONCE, "the fault hang hits, and it has not yet hit db");
    assert_says(&scratch, 99, RUN, "FAILED");
    assert_eq!(scratch.json(99, "test s.ron")["tests"][0]["status"], "fail");
}

#[test]
fn a_test_loses_every_zone() {
    let fields = r#"regions: { "eu": (zones: 3) }, faults: [(what: LoseZone, when: At("30s"), lasts: "20s")],
        expect: Replace([(slo: "users", good: "60%")])"#;
    let scratch = extend(SHOP, fields);
    assert_says(&scratch, 99, RUN_ONCE, "has not yet hit zone");
    scratch.expect(0, "test s.ron --cap 16");
}

#[test]
fn the_primary_of_a_database_is_a_kind_of_victim() {
    let fields = r#"components: { "data": Database(replication: Leader(failover: After("10s"))) },
        services: { "db": (replicas: 7, endpoints: { "get": [Use(of: "data", to: "write")] }) },
        workloads: { "users": (keys: Uniform(keys: 100)) },
        faults: [(what: Pause, target: (service: "db", count: 1), when: At("30s"), lasts: "20s")]"#;
    assert_says(&extend(SHOP, fields), 99, RUN_ONCE, "has not yet hit the primary of db");
}

#[test]
fn a_random_fault_near_the_end_is_excused_only_if_others_recover() {
    let fields = r#"faults: [(what: Pause, target: (service: "db"), when: Random(mean: "4min"), lasts: "40s")],
        expect: Replace([(slo: "users", good: "50%")])"#;
    let scratch = extend(SHOP, fields);
    scratch.expect(0, "test s.ron");

    scratch.replace("s.ron", "40s", "1h");
    assert_says(&scratch, 99, "test s.ron", "not recovered");
}

#[test]
fn a_fault_whose_harm_lies_after_the_end_does_not_pass() {
    let pod = r#"services: { "db": (pod: (startup: "1min", termination: (pre_stop: "20s"))) }"#;
    for (fault, at) in [("Crash", "119.6s"), ("Pause", "119.6s"), ("DeletePods", "105s"), ("DeletePods", "99.6s")] {
        let fields = format!(r#"{pod}, faults: [(what: {fault}, target: (service: "db"), when: At("{at}"))]"#);
        assert_says(&extend(SHOP, &fields), 99, RUN_ONCE, "the run ends");
    }
}

#[test]
fn a_fault_that_rarely_hits_the_hot_shard_does_not_pass() {
    let fields = r#"components: { "rows": Database(sharding: Ranges(shards: 16), records: 1600) },
        services: { "db": (replicas: 16, endpoints: { "get": [Use(of: "rows", to: "write")] }) },
        workloads: { "users": (keys: Zipf(keys: 1600, exponent: 2.0)) }, expect: [(slo: "users", good: "99.5%")],
        faults: [(what: Pause, target: (service: "db", count: 1), when: At("30s"), lasts: "20s")]"#;
    let scratch = extend(SHOP, fields);
    scratch.expect(99, RUN);

    let even_load = r#"workloads: { "batch": (to: "db", rate: "200/s", keys: Uniform(keys: 1600)),"#;
    scratch.replace("s.ron", "workloads: {", even_load);
    scratch.expect(99, "test s.ron --cap 64");
}

/// Asserts that `test` passes on none of six seeds.
#[track_caller]
fn assert_never_passes(base: &str, fields: &str) {
    let seeds = String::from_iter((1..=6).map(|seed| format!(r#""{seed}": (seed: {seed}),"#)));
    let scratch = extend(base, &format!("{fields}, experiments: {{ {seeds} }}"));
    assert_says(&scratch, 99, "test s.ron --cap 64", ": 0 passed");
}

#[test]
fn a_lucky_repair_time_does_not_pass() {
    // On average, the database is away for a sixth of the run.
    let restart = r#"services: { "db": (pod: (startup: Exponential(mean: "20s"))) },
        faults: [(what: Crash, target: (service: "db"), when: At("10s"))], expect: Replace([(slo: "users", good: "92%")])"#;
    assert_never_passes(SHOP, restart);

    let election = r#"faults: Replace([(what: LoseMembers, target: (component: "kv"), when: At("20s"), lasts: "20s")]),
        workloads: { "users": (rate: "50/s") }, expect: [(slo: "users", good: "99.89%", within: "1200ms")]"#;
    assert_never_passes(STORE, election);
}

#[test]
fn a_fault_that_spares_the_busy_pod_does_not_pass() {
    for victim in ["count: 1", "pod: 3"] {
        let fields = format!(
            r#"workloads: {{ "users": (connection: (protocol: Grpc, clients: 1)) }},
            services: {{ "web": (replicas: 8, balancer: Random()) }},
            faults: [(what: Errors("100%"), target: (service: "web", {victim}), when: At("30s"), lasts: "24s")]"#
        );
        assert_never_passes(ONE_WORKER, &fields);
    }
}

#[test]
fn a_replication_without_its_rare_event_does_not_pass() {
    for fields in [
        r#"services: { "web": (endpoints: { "get": [Work(Mixture([(1999, Constant("5ms")), (1, Constant("5s"))]))] }) }"#,
        r#"workloads: { "users": (arrivals: Bursty(phases: [(factor: "100%", mean: "5min"), (factor: "3000%", mean: "3s")])) }"#,
        r#"releases: [(service: "web", version: (name: "ok")), (service: "web", version: (name: "bug", error_rate: "100%"))],
        pipelines: { "main": (teams: { "web": (pushes: At("10s"), changes: { "web ok": 7, "web bug": 3 }) }, jobs: { "ship": (deploy: true) }) }"#,
        r#"services: { "web": (endpoints: { "export": [Work("5s")] }) },
        workloads: { "users": (to: "web/get"), "admins": (to: "web/export", rate: "30/h") }"#,
        r#"services: { "web": (replicas: 3, workers: 500, endpoints: { "get": [Use(of: "row", steps: [Sleep("30ms")])] }) },
        components: { "row": Lock(session_timeout: "25s") }, faults: [(what: Crash, target: (service: "web", pod: 0), when: At("20s"))]"#,
        r#"workloads: { "users": (policies: [CircuitBreaker(window: Calls(10), minimum_calls: 10, wait: "30s")]) },
        faults: [(what: Errors("18%"), target: (service: "web"), when: At("20s"), lasts: "5s")], expect: Replace([(slo: "users", good: "97%")])"#,
        r#"faults: [(what: Pause, target: (service: "web"), when: At("10s"), lasts: Exponential(mean: "3s"))]"#,
        r#"faults: [(what: Slow(99.0), target: (service: "web"), lasts: "40s",
            when: Script(code: "if now == 20 { strength(if random() < 0.1 { 99 } else { 1.1 }); inject(); }"))]"#,
        r#"services: { "web": (error_rate: "0.02%") }, expect: [(slo: "users", good: "100%")]"#,
        r#"duration: "10min", faults: [(what: Errors("100%"), target: (service: "web"), when: Random(mean: "10s"), lasts: "1s")],
        expect: Replace([(slo: "users", good: "96%", during: Between("60s", "70s"))])"#,
    ] {
        assert_never_passes(ONE_WORKER, fields);
    }
}

#[test]
fn a_heavy_tail_does_not_pass_on_a_lucky_seed() {
    // Over 400 replications, 98.45% of the requests are good.
    let seeds = String::from_iter((1..=40).map(|seed| format!(r#""{seed}": (seed: {seed}),"#)));
    let fields = format!(
        r#"services: {{ "web": (endpoints: {{ "get": [Work(Pareto(low: "5ms", alpha: 1.3, high: "10s"))] }}) }},
        expect: Replace([(slo: "users", good: "99.2%", within: "1s")]), experiments: {{ {seeds} }}"#
    );
    assert_says(&extend(ONE_WORKER, &fields), 99, "test s.ron --cap 64", ": 0 passed");
}

#[test]
fn brief_errors_after_each_of_several_random_crashes_are_not_a_lasting_incident() {
    // In replication 62, four crashes in the last six minutes fail ten requests together.
    let monkey = r#"Scenario(name: "monkey", seed: 3, duration: "20min",
        services: { "a": (replicas: 3, pod: (startup: "20s"), probes: (readiness: (period: "5s")), endpoints: { "x": [Work("1ms")] }) },
        workloads: { "u": (to: "a/x", rate: "5/s") },
        faults: [(what: Crash, when: Monkey(level: 0.06, every: "1min"))],
        expect: [(slo: "u", good: "99.7%", within: "2s")])"#;
    let scratch = extend(monkey, "");
    assert_says(&scratch, 0, "run s.ron --replication 62 --no-report --allow-inconclusive", "in bursts");
    assert_says(&scratch, 0, "run s.ron --reps 64 --no-report", "PASSED");
    drop(scratch);

    // Errors that continue between the crashes have not recovered, however rare they are.
    let fields = r#"faults: [(what: Errors("1%"), target: (service: "a"), when: At("14min"), lasts: "1h")]"#;
    assert_says(&extend(monkey, fields), 99, "run s.ron --replication 62 --no-report", "not recovered since");
}

#[test]
fn a_busy_period_is_no_precedent_for_a_later_action() {
    let fields = r#"duration: "5min", services: { "web": (endpoints: { "get": [Work(Exponential(mean: "80ms"))] }) },
        faults: [(what: Slow(1.1), target: (service: "web"), when: At("10s"), lasts: "10s")],
        actions: [(do: Scale(service: "web", to: 0), when: At("265s"))], expect: Replace([(slo: "users", good: "70%", within: "1s")])"#;
    assert_never_passes(ONE_WORKER, fields);
}

#[test]
fn a_lucky_request_is_no_recovery_while_its_pod_is_missing() {
    let fields = r#"components: { "rows": Database(sharding: Ranges(shards: 2), records: 1600) }, sample_every: "10s",
        services: { "db": (replicas: 2, pod: (startup: "1h"), endpoints: { "get": [Use(of: "rows", to: "write")] }) },
        workloads: { "users": (rate: Steps([("0s", "10/s"), ("69s", "0.03/s")]), keys: Uniform(keys: 1600)) },
        faults: [(what: Crash, target: (service: "db", pod: 0), when: At("60s"))], expect: Replace([(slo: "users", good: "70%")])"#;
    assert_never_passes(SHOP, fields);
}

#[test]
fn percentages_of_faults_and_components_need_enough_requests() {
    for metric in ["slow.good.during", "pages.hit_ratio"] {
        let fields = format!(
            r#"components: {{ "pages": Cache(entries: 10, ttl: "1h") }}, warm_up: "10s",
            services: {{ "web": (endpoints: {{ "get": [Work("1ms"), Use(of: "pages", steps: [Work("1ms")])] }}) }},
            workloads: {{ "users": (keys: Uniform(keys: 2)) }}, expect: [(metric: "{metric}", above: "99.999%")],
            faults: [(name: "slow", what: Slow(2.0), target: (service: "web"), when: At("30s"), lasts: "20s")]"#
        );
        assert_says(&extend(ONE_WORKER, &fields), 99, RUN_ONCE, "of about 300,000 that would decide");
    }
}

#[test]
fn bad_luck_does_not_fail_a_test() {
    let seeds = String::from_iter((1..=20).map(|seed| format!(r#""{seed}": (seed: {seed}),"#)));
    for fields in [
        r#"services: { "web": (error_rate: "0.125%") }, expect: [(metric: "users.failed", below: 3)]"#,
        r#"duration: "5min", workloads: { "users": (rate: "1/s") }, expect: Replace([(slo: "users", good: "80%")]),
        faults: [(what: Errors("100%"), target: (service: "web"), when: Random(mean: "20s", until: "260s"), lasts: "1s")]"#,
    ] {
        extend(ONE_WORKER, &format!("{fields}, experiments: {{ {seeds} }}")).expect(0, "test s.ron --cap 32");
    }
}

#[test]
fn a_comparison_that_spares_a_victim_cannot_find_no_difference() {
    let fields = r#"services: { "api": (replicas: 40) },
        faults: [(what: Slow(1.1), target: (count: 1), when: At("30s"), lasts: "20s")]"#;
    let comparison = extend(SHOP, fields).json(0, "compare s.ron --set faults[0].lasts=40s --reps 3 --metric ok_share");
    assert_eq!(comparison["comparisons"][0]["verdict"], "Inconclusive");
}

#[test]
fn a_queue_at_102_percent_does_not_pass_by_luck() {
    let fields = r#"components: { "jobs": Queue(to: "db/get", prefetch: 1) }, services: {
        "api": (endpoints: { "get": [Use(of: "jobs")] }),
        "db": (workers: 1, endpoints: { "get": [Work(Exponential(mean: "102ms"))] }) }"#;
    let scratch = extend(SHOP, fields);
    for seed in 1..=9 {
        scratch.expect(99, &format!("{RUN} --duration 5min --seed {seed}"));
    }
}

#[test]
fn five_nines_need_300_000_requests() {
    for check in [
        r#"slo: "users", good: "99.999%""#,
        r#"metric: "availability", above: "99.999%""#,
        r#"metric: "error_rate", below: "0.001%""#,
    ] {
        assert_says(&extend(SHOP, &format!("expect: [({check})]")), 99, RUN_ONCE, "of about 300,000 that would decide");
    }

    let scratch = extend(SHOP, r#"expect: [(slo: "users", good: "99.9%")]"#);
    scratch.expect(99, RUN_ONCE);
    scratch.expect(0, &format!("{RUN} --cap 3"));
}

#[test]
fn counts_and_maxima_must_hold_in_every_replication() {
    for (check, reason) in [
        (r#"metric: "kv.leader_changes", below: 1"#, "the count is not zero in"),
        (r#"metric: "kv.leaderless.max", below: "900ms""#, "the limit is missed in"),
    ] {
        let scratch = extend(STORE, &format!("expect: [({check})]"));
        assert_says(&scratch, 99, &format!("{RUN} --reps 16"), reason);
        assert_says(&scratch, 99, RUN_ONCE, "has not yet hit the leader of kv");
        assert_eq!(scratch.json(99, "test s.ron")["tests"][0]["status"], "fail");
    }
}

#[test]
fn a_fault_by_role_must_meet_each_member_that_can_lead() {
    let fields = |fault: &str, replicas: u32, slo: &str| {
        format!(
            r#"services: {{ "app": (replicas: {replicas}) }}, expect: [(slo: "users", good: "{slo}")],
            faults: Replace([(what: Pause, {fault}, lasts: "20s")])"#
        )
    };
    let script = |victim: &str| {
        format!(r#"target: (component: "kv"), when: Script(code: "if now == 20 {{ inject({victim}) }}")"#)
    };
    let leader = r#"target: (component: "kv", member: Leader), when: At("20s")"#;

    // The only replica loses a third of its requests if its nearest member is paused, and few otherwise.
    for fault in [
        leader,
        r#"target: (component: "kv", count: 1), when: At("20s")"#,
        &script("leader()"),
        &script("targets().filter(|member| !member.is_leader)[0]"),
    ] {
        let scratch = extend(STORE, &fields(fault, 1, "90%"));
        for seed in 1..=6 {
            assert_says(&scratch, 99, &format!("{RUN_ONCE} --seed {seed}"), "was the leader");
        }
    }

    // With a replica in each zone, any leader costs a ninth of the requests.
    extend(STORE, &fields(leader, 3, "70%")).expect(0, "test s.ron");
}

#[test]
fn the_zone_of_the_leader_is_a_draw() {
    let fields = r#"services: { "app": (replicas: 1) }, expect: [(slo: "users", good: "80%")],
        faults: Replace([(what: LoseZone, when: Script(code: "if now == 20 { inject(leader()) }"), lasts: "20s")])"#;

    // The only replica is in the zone of one member in three.
    let scratch = extend(STORE, fields);
    for seed in 1..=6 {
        assert_says(&scratch, 99, &format!("{RUN_ONCE} --seed {seed}"), "was the leader");
    }
}

#[test]
fn a_stopped_leader_is_a_draw_only_among_several_regions() {
    let store = STORE.replace(", zone: 1", "");
    let check = r#"expect: [(slo: "users", good: "70%")]"#;
    extend(&store, check).expect(0, RUN);

    let regions =
        r#""eu": (city: "frankfurt", zones: 1), "uk": (city: "london", zones: 1), "fr": (city: "paris", zones: 1)"#;
    let store = store.replace(r#""eu": (zones: 3)"#, regions);
    let store = store.replace("Store()", r#"Store(group: (regions: ["eu", "uk", "fr"]))"#);
    assert_says(&extend(&store, check), 99, RUN_ONCE, "was the leader");
}

#[test]
fn a_random_busy_period_does_not_fail_but_a_growing_queue_does() {
    let scratch = extend(QUEUES, "");
    assert_says(&scratch, 99, RUN_ONCE, "INCONCLUSIVE");
    scratch.expect(0, "test s.ron");
    drop(scratch);

    let fields =
        r#"workloads: { "users": (rate: "85/s") }, expect: Replace([(slo: "users", good: "50%", within: "30s")])"#;
    assert_eq!(extend(QUEUES, fields).json(99, "test s.ron")["tests"][0]["status"], "fail");
}

#[test]
#[ignore = "long suite: commands"]
fn the_sizes_that_capacity_saves_pass_a_test() {
    let scratch =
        extend(QUEUES, r#"seed: 1, services: { "web": (replicas: 2) }, workloads: { "users": (rate: "16/s") }"#);
    scratch.expect(0, "capacity s.ron --for 2x --save saved.ron --fail-on-inconclusive");
    scratch.expect(0, "test saved.ron");
}

#[test]
fn an_outage_does_not_end_because_its_traffic_does() {
    let release = r#"releases: [(service: "db", when: At("40s"), version: (name: "v2", error_rate: "100%"))]"#;
    let endless = r#"faults: [(what: Errors("100%"), target: (service: "db"), when: At("40s"))]"#;
    let cleared = r#"faults: [(what: Errors("100%"), target: (service: "db"), when: At("40s"), lasts: "45s")]"#;

    for rate in [r#"Steps([("0s", "10/s"), ("70s", "0/s")])"#, r#"Ramp([("60s", "10/s"), ("80s", "0/s")])"#] {
        for (cause, verdict) in [(release, "fail"), (endless, "fail"), (cleared, "inconclusive")] {
            let check = r#"expect: Replace([(slo: "users", good: "10%")])"#;
            let scratch = extend(SHOP, &format!(r#"workloads: {{ "users": (rate: {rate}) }}, {cause}, {check}"#));
            assert_eq!(scratch.json(99, "test s.ron")["tests"][0]["status"], verdict, "{rate}, {cause}");
        }
    }
}

#[test]
fn a_peak_after_the_end_is_reported() {
    for load in [
        r#"rate: Spike(base: "10/s", peak: "50/s", at: "3min", hold: "1min")"#,
        r#"rate: Ramp([("0s", "10/s"), ("3min", "50/s")])"#,
        r#"rate: Shaped(rate: "10/s", by: [Steps([("0s", "100%"), ("3min", "300%")])])"#,
        r#"rate: Wave(mean: "20/s", amplitude: "50%", period: "6min", peak_at: "3min")"#,
        r#"rate: Remove, arrivals: Counts(file: "load.csv")"#,
        r#"rate: Remove, arrivals: Times(file: "times.csv", from: "10s", speed: "200%")"#,
    ] {
        let scratch = extend(SHOP, &format!(r#"workloads: {{ "users": ({load}) }}"#));
        scratch.write("load.csv", "t_s,requests\n0,600\n60,600\n120,600\n180,3000\n");
        let times = (0..3700).step_by(2).chain(3700..4900).map(|tenths| format!("{}\n", f64::from(tenths) / 10.0));
        scratch.write("times.csv", &format!("t_s\n{}", String::from_iter(times)));
        assert_says(&scratch, 0, "check s.ron", "the load of users peaks at 3min");
        assert_says(&scratch, 99, RUN_ONCE, "the load of users peaks at 3min");
        scratch.expect(0, &format!("{RUN_ONCE} --duration 4min"));
        scratch.expect(0, &format!(r#"{RUN_ONCE} --set allow=[NoEffect("users")]"#));
    }
}

#[test]
fn a_scenario_with_a_changing_load_stays_a_test_when_it_is_extended() {
    let spike = SHOP.replace(r#""10/s""#, r#"Spike(base: "10/s", peak: "50/s", at: "1min", hold: "10s")"#);
    assert_eq!(extend(&spike, "").json(0, "test --list"), serde_json::json!(["base.ron", "s.ron"]));
    assert_eq!(extend(SHOP, "").json(0, "test --list"), serde_json::json!(["s.ron"]));
}

#[test]
fn eight_times_the_errors_are_a_regression() {
    let fields = r#"services: { "db": (error_rate: "0.01%") }, workloads: { "users": (rate: "300/s", policies: []) }"#;
    let compare = "compare s.ron --set services.db.error_rate=0.08% --reps 5 --fail-on-regression 5%";
    assert_says(&extend(SHOP, fields), 4, compare, "regression: good_share of error_rate=0.08% is worse");
}

#[test]
fn a_fault_on_a_random_follower_must_hit_the_one_that_clients_use() {
    let scenario = STORE.replace("zones: 3", "zones: 1").replace("zone: 1", "member: Follower");
    let scenario = scenario
        .replace("faults: [(what: LoseMembers", r#"expect: [(slo: "users", good: "98%")], faults: [(what: Pause"#);
    let scratch = Scratch::new("chance-follower", "store.ron", &scenario);
    for seed in 1..=6 {
        scratch.expect(99, &format!("run store.ron --seed {seed} --no-report --fail-on-inconclusive"));
    }
}

const POOL: &str = r#"Scenario(
    name: "pool", duration: "2min", regions: { "eu": (zones: 3) },
    nodes: { "first": (count: 3, cpu: "4", memory: "16Gi"), "second": (count: 3, cpu: "4", memory: "16Gi") },
    services: {
        "jobs": (replicas: 6, pod: (cpu: "1"), endpoints: { "run": [Work("5ms")] }),
        "web": (replicas: 1, pod: (cpu: "1"), endpoints: { "get": [Work("5ms")] }),
    },
    workloads: { "users": (to: "web", rate: "20/s"), "batch": (to: "jobs", rate: "20/s", policies: [Timeout("1s")]) },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

#[test]
fn a_fixed_place_does_not_pass_because_the_scheduler_put_the_pod_elsewhere() {
    for fault in [
        "LoseZone, target: (zone: 0)",
        "LoseNodes, target: (zone: 1)",
        "LoseNodes, target: (node: 2)",
        r#"LoseNodes, target: (pool: "first")"#,
        r#"LoseNodes, target: (service: "jobs", pod: 0)"#,
        "Pause, target: (zone: 2)",
    ] {
        let scratch = extend(POOL, &format!(r#"faults: [(what: {fault}, when: At("20s"), lasts: "30s")]"#));
        for seed in 1..=6 {
            scratch.expect(99, &format!("{RUN} --seed {seed}"));
        }
        assert_eq!(scratch.json(99, "test s.ron")["tests"][0]["status"], "fail", "{fault}");
    }
}

#[test]
fn a_fault_on_one_of_many_nodes_needs_enough_replications_to_meet_a_pod() {
    for fault in
        [r#"target: (node: 2), when: At("20s")"#, r#"when: Script(code: "if now == 20 { inject(targets()[2]) }")"#]
    {
        let fields = format!(
            r#"nodes: {{ "first": (count: 57) }}, services: {{ "jobs": (replicas: 1) }}, duration: "80s",
            expect: [(slo: "users", good: "99.9%", within: "1s")], faults: [(what: LoseNodes, {fault}, lasts: "30s")]"#
        );
        let scratch = extend(POOL, &fields);
        for seed in 1..=8 {
            scratch.expect(99, &format!("{RUN} --reps 45 --seed {seed}"));
        }
    }
}

#[test]
fn a_place_is_no_draw_if_chance_cannot_change_what_runs_there() {
    let fault = r#"faults: [(what: Slow(1.1), target: (zone: 0), when: At("20s"), lasts: "30s")]"#;
    for fields in [r#"services: { "web": (replicas: 3) }"#, "cluster: (scheduler: (ties: Name))"] {
        let scratch = extend(POOL, &format!("{fields}, {fault}"));
        scratch.expect(0, RUN_ONCE);
    }
}
