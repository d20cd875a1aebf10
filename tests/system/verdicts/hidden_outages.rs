//! Tests that a run does not pass while something is broken that the percentages of a workload hide.

use serde_json::Value;

use super::json;
use crate::support::scratch::Scratch;

const SLO: &str = r#"expect: [(slo: "users", good: "99%", within: "1s")]"#;

fn scratch(name: &str, body: &str) -> Scratch {
    Scratch::new(
        &format!("hidden-{name}"),
        "s.ron",
        &format!(r#"Scenario(name: "s", duration: "4min", {body}, {SLO})"#),
    )
}

/// The verdict of a run with these options, and the messages of the conditions that do not pass.
fn run(scratch: &Scratch, options: &str) -> (String, String) {
    let (_, summary) = json(scratch, &super::run_as_stated(options));
    let conditions = summary["conditions"].as_array().into_iter().flatten().filter(|own| own["verdict"] != "pass");
    let messages: Vec<&str> = conditions.filter_map(|own: &Value| own["message"].as_str()).collect();
    (summary["verdict"].as_str().unwrap().to_owned(), messages.join("; "))
}

#[track_caller]
fn assert_fails(scratch: &Scratch, options: &str, message: &str) {
    let found = run(scratch, options);
    assert!(found.0 == "fail" && found.1.contains(message), "{found:?}");
}

#[test]
fn a_rare_endpoint_that_stays_down_fails_the_run() {
    let scratch = scratch(
        "endpoint",
        r#"services: {
            "web": (workers: None, endpoints: {"browse": [Work("5ms")], "pay": [Call(to: "pay/charge")]}),
            "pay": (endpoints: {"charge": [Work("20ms")]}),
        },
        workloads: {"users": (mix: {"web/browse": 499, "web/pay": 1}, rate: "100/s")},
        faults: [(what: Errors("100%"), target: (service: "pay"), when: At("30s"))]"#,
    );
    assert_fails(&scratch, "", "requests of users to web/pay failed or took over 1s");
    assert_fails(&scratch, r#"--set faults[0].what=Errors("50%") --set duration=10min"#, "web/pay");
    assert_fails(&scratch, r#"--set faults[0].what=Slow(200.0) --set faults[0].when=At("90s")"#, "web/pay");
    assert_fails(&scratch, r#"--set faults[0].what=Errors("90%")"#, "web/pay");
    assert_fails(&scratch, "--set faults[0].what=Pause", "web/pay");
    assert_eq!(run(&scratch, "--set faults[0].lasts=1min").0, "pass");
    assert_eq!(run(&scratch, r#"--set allow=[Harm("users.requests")]"#).0, "pass");
}

#[test]
fn a_rare_endpoint_may_be_slow_by_design() {
    let scratch = scratch(
        "report",
        r#"services: {"web": (workers: None, endpoints: {
            "browse": [Work("5ms")], "report": [Work(LogNormal(mean: "4s", cv: 0.5))],
        })},
        workloads: {"users": (mix: {"web/browse": 199, "web/report": 1}, rate: "100/s")}"#,
    );
    assert_eq!(run(&scratch, ""), ("pass".to_owned(), String::new()));
}

#[test]
fn a_small_lasting_rise_of_bad_requests_needs_a_check() {
    let scratch = scratch(
        "rise",
        r#"services: {"web": (replicas: 200, workers: None, endpoints: {"get": [Work("20ms")]})},
        workloads: {"users": (to: "web/get", rate: "100/s")},
        faults: [(what: Errors("100%"), target: (service: "web", count: 1), when: At("1min"))]"#,
    );
    let only = |metric: &str, limit: &str| format!(r#"--set expect=[(metric:"{metric}",below:"{limit}")]"#);
    let slow = "--set faults[0].what=Slow(100.0)";
    for (options, message) in [
        (only("latency.p50", "1s"), "of the requests of users keep failing"),
        (format!("{slow} {}", only("error_rate", "1%")), "of the requests of users keep taking over 1s"),
    ] {
        let found = run(&scratch, &options);
        assert!(found.0 == "inconclusive" && found.1.contains(message), "{found:?}");
        assert_eq!(run(&scratch, &format!("{options} --set faults[0].lasts=1min")).0, "pass");
    }
    // The SLO accepts 1%.
    assert_eq!([run(&scratch, "").0, run(&scratch, slow).0], ["pass", "pass"]);
}

#[test]
fn a_release_that_rejects_requests_or_slows_them_down_does_not_pass() {
    let scratch = scratch(
        "rejecting-release",
        r#"services: {"api": (replicas: 4, workers: None, pod: (termination: (pre_stop: "5s")), endpoints: {
            "get": [Work("20ms")], "reject": [Answer(Invalid)],
        })},
        workloads: {"users": (to: "api/get", rate: "20/s")},
        releases: [(service: "api", when: At("30s"), version: (name: "v2"))]"#,
    );
    let errors_only = r#"--set expect=[(metric:"error_rate",below:"1%")]"#;
    assert_eq!(run(&scratch, errors_only).0, "pass");
    assert_fails(&scratch, r#"--set releases[0].version.endpoints={"get":"reject"}"#, "rejected as invalid");
    let slow = "--set releases[0].version.latency=12.0";
    let found = run(&scratch, &format!("{slow} {errors_only}"));
    assert!(found.0 == "inconclusive" && found.1.contains("take 240 ms on average, instead of 20 ms"), "{found:?}");
    assert_eq!(run(&scratch, slow).0, "pass");
}

#[test]
fn a_service_that_an_operator_leaves_saturated_does_not_pass() {
    let scratch = scratch(
        "scale-in",
        r#"services: {"api": (replicas: 6, workers: 1, pod: (termination: (pre_stop: "5s")), endpoints: {"get": [Work("40ms")]})},
        workloads: {"users": (to: "api/get", users: (count: 24, think: "500ms"))},
        actions: [(do: Scale(service: "api", to: 1), when: At("1min"))]"#,
    );
    let found = run(&scratch, r#"--set expect=[(metric:"error_rate",below:"1%")]"#);
    assert!(found.0 == "inconclusive" && found.1.contains("ms on average"), "{found:?}");
}

#[test]
fn a_model_that_rejects_prompts_does_not_pass() {
    let scratch = scratch(
        "context",
        r#"components: {"model": Llm(max_model_len: 64)},
        services: {"chat": (workers: None, endpoints: {"ask": [Use(of: "model")]})},
        workloads: {"users": (to: "chat/ask", rate: "1/s", prompt: (mean: 500), output: (mean: 5))}"#,
    );
    assert_fails(&scratch, "", "are rejected as invalid");
    assert_eq!(run(&scratch, "--set components.model.max_model_len=16000 --reps auto").0, "pass");
}

#[test]
fn clients_that_do_not_reconnect_fail_the_run() {
    let scratch = scratch(
        "clients",
        r#"services: {"gateway": (replicas: 3, connections: 1000, endpoints: {"connect": [Work("5ms")]})},
        workloads: {"users": (to: "gateway/connect", clients: (count: 600, wait: Uniform(low: "0s", high: "30min")))},
        faults: [(what: Disconnect, target: (service: "gateway"), when: At("1min"))]"#,
    );
    assert_fails(&scratch, "", "of the 600 clients of users are disconnected at the end");
    assert_eq!(run(&scratch, "--set workloads.users.clients.wait.high=1min").0, "pass");
    let late = r#"--set workloads.users.clients.wait.high=1min --set faults[0].when=At("230s")"#;
    assert_eq!(run(&scratch, late).0, "inconclusive");
}

#[test]
fn a_crash_loop_behind_retries_fails_the_run() {
    let scratch = scratch(
        "restarts",
        r#"services: {"api": (replicas: 8, pod: (startup: "0s"), endpoints: {"get": [Work("10ms")]})},
        workloads: {"users": (to: "api/get", rate: "20/s", policies: [Retry(attempts: 8, elsewhere: true)])},
        releases: [(service: "api", when: At("10s"), version: (name: "v2", crash_after: Uniform(low: "40s", high: "3min")))]"#,
    );
    assert_fails(&scratch, "", "the pods of api keep restarting without a fault");
    assert_eq!(run(&scratch, r#"--set allow=[Restarts("api")]"#).0, "pass");
    // Restarts that a fault causes are the experiment itself.
    let monkey =
        r#"--set releases=[] --set faults=[(what:Crash,target:(service:"api",count:1),when:Every(interval:"30s"))]"#;
    assert_eq!(run(&scratch, monkey), ("pass".to_owned(), String::new()));
}

#[test]
#[ignore = "long suite: commands"]
fn messages_that_slowly_pile_up_do_not_pass() {
    let scratch = scratch(
        "messages",
        r#"components: {"mails": Queue(to: "mailer/send")},
        services: {
            "shop": (workers: 8, endpoints: {"order": [Use(of: "mails")]}),
            "mailer": (replicas: 2, workers: 1, endpoints: {"send": [Work("54ms")]}),
        },
        workloads: {"users": (to: "shop/order", rate: "37.7/s")}"#,
    );
    let (verdict, message) = run(&scratch, "--reps 8");
    assert!(verdict != "pass" && message.contains("mails"), "{verdict}: {message}");
    assert_eq!(run(&scratch, "--reps 8 --set workloads.users.rate=35/s").0, "pass");
    let (_, capacity) = json(&scratch, "capacity s.ron --set workloads.users.rate=20/s");
    assert!(capacity["recommended"]["rate"].as_f64().unwrap() < 1.01 * 2.0 / 0.054, "{capacity}");
}

#[test]
fn few_requests_do_not_show_that_random_errors_are_rare() {
    let scratch = scratch(
        "few",
        r#"services: {"web": (endpoints: {"get": [Work("5ms")]})}, workloads: {"users": (to: "web/get", rate: "0.1/s")}"#,
    );
    assert_eq!(run(&scratch, "").0, "inconclusive");
    for seed in 1..=6 {
        assert_ne!(run(&scratch, &format!("--set services.web.error_rate=3% --seed {seed}")).0, "pass");
    }
    assert_eq!(run(&scratch, "--set services.web.error_rate=0.01% --reps auto").0, "pass");
}

#[test]
fn more_redeliveries_are_no_regression_if_they_save_messages() {
    let scratch = scratch(
        "redelivery",
        r#"components: {"mails": Queue(to: "mailer/send", max_deliveries: 2, redelivery_delay: "5s")},
        services: {
            "shop": (workers: 8, endpoints: {"order": [Use(of: "mails")]}),
            "mailer": (replicas: 3, endpoints: {"send": [Work("20ms")]}),
        },
        workloads: {"users": (to: "shop/order", rate: "20/s")},
        faults: [(what: Errors("100%"), target: (service: "mailer"), when: At("1min"), lasts: "10s")]"#,
    );
    scratch.write("fixed.ron", &scratch.read("s.ron").replace("max_deliveries: 2", "max_deliveries: 20"));
    assert_eq!(json(&scratch, "compare s.ron fixed.ron --reps 3").1["verdict"], "pass");
    assert_eq!(json(&scratch, "compare fixed.ron s.ron --reps 3").1["verdict"], "fail");
    assert_eq!(json(&scratch, "advise s.ron --runs 80").1["verdict"], "pass");
}

#[test]
#[ignore = "long suite: commands"]
fn a_run_that_is_slow_throughout_needs_a_latency_check() {
    let scratch = scratch(
        "slow",
        r#"services: {"web": (replicas: 10, workers: 2, endpoints: {"get": [Work("100ms")]})},
        workloads: {"users": (to: "web/get", users: (count: 100, think: "1s"))}"#,
    );
    scratch.write("s.ron", &scratch.read("s.ron").replace(r#", within: "1s""#, ""));
    assert_eq!(run(&scratch, "").0, "pass");
    let delay = r#"--set faults=[(what:Latency(delay:"20s"),target:(service:"web"),when:At("0s"))]"#;
    for (options, suspect) in [("--set services.web.replicas=1", "web is saturated"), (delay, "the fault")] {
        let (verdict, message) = run(&scratch, options);
        assert!(verdict != "pass" && message.contains(suspect), "{verdict}: {message}");
    }
    let (_, sized) = json(&scratch, "capacity s.ron --for 4x");
    assert!(sized["sizing"]["cost"]["sized"].as_f64().unwrap() >= 10.0, "{sized}");
    // A service may be slow by design, but a change that makes it so does not pass a comparison.
    let slower = r#"--set services.web.endpoints.get=[Sleep("5s")];services.web.workers=None"#;
    assert_eq!(run(&scratch, &slower.replace(';', " --set ")).0, "pass");
    assert_ne!(json(&scratch, &format!("compare s.ron --reps 3 {slower}")).1["verdict"], "pass");
}

#[test]
fn a_release_whose_pods_are_never_ready_does_not_pass() {
    let scratch = scratch(
        "unready-release",
        r#"services: {"api": (
            replicas: 4, pod: (termination: (pre_stop: "5s")), probes: (readiness: (endpoint: "get", period: "1s")),
            endpoints: {"get": [Work("10ms")]},
        )},
        workloads: {"users": (to: "api/get", rate: "20/s")},
        releases: [(service: "api", when: At("30s"), version: (name: "v2", startup: "1h"))]"#,
    );
    let message = "the run ends before any pod of the release api v2 is ready";
    assert_eq!(run(&scratch, ""), ("inconclusive".to_owned(), message.to_owned()));
    assert_eq!(run(&scratch, "--set releases[0].version.startup=5s").0, "pass");
}

#[test]
fn a_quiet_moment_at_the_end_is_no_recovery() {
    let breaker = r#"CircuitBreaker(window: Calls(20), minimum_calls: 10, failures: "10%", wait: "20s", trials: 2)"#;
    let scratch = scratch(
        "chronic",
        &format!(
            r#"services: {{
                "api": (workers: 32, endpoints: {{"get": [Call(to: "pay", policies: [{breaker}])]}}),
                "pay": (workers: 16, error_rate: "1%", endpoints: {{"charge": [Work("20ms")]}}),
            }},
            workloads: {{"users": (to: "api/get", rate: "40/s")}}"#
        ),
    );
    scratch
        .write("s.ron", &scratch.read("s.ron").replace(SLO, r#"expect: [(metric: "pay.utilisation", below: "70%")]"#));
    let results: Vec<_> = (1..=20).map(|seed| run(&scratch, &format!("--seed {seed}"))).collect();
    assert!(results.iter().all(|(verdict, _)| verdict != "pass"), "{results:?}");
    assert!(results.iter().any(|(_, message)| message.contains("fill much of the run")), "{results:?}");
}

#[test]
fn capacity_recommends_less_than_the_throughput_if_no_check_limits_the_load() {
    let scratch = scratch(
        "throughput",
        r#"services: {"api": (replicas: 2, workers: 2, endpoints: {"get": [Work("60ms")]})},
        workloads: {"users": (to: "api/get", rate: "2/s", visit: (requests: 5, think: "2s"))}"#,
    );
    scratch.write("s.ron", &scratch.read("s.ron").replace(r#", within: "1s""#, ""));
    let (_, capacity) = json(&scratch, "capacity s.ron");
    assert!((55.0..4.0 / 0.06).contains(&capacity["recommended"]["rate"].as_f64().unwrap()), "{capacity}");
}

#[test]
#[ignore = "long suite: commands"]
fn a_pool_that_stays_too_small_never_recovers() {
    let scratch = scratch(
        "pool",
        r#"components: {"pool": Pool(to: "db", max: 2, timeout: "1s")},
        services: {
            "api": (workers: 100, endpoints: {"get": [Use(of: "pool", steps: [Call(to: "db")])]}),
            "db": (workers: 16, endpoints: {"query": [Work(LogNormal(mean: "20ms", cv: 0.6))]}),
        },
        workloads: {"users": (to: "api/get", rate: "40/s")},
        faults: [(what: Slow(3.0), target: (service: "db"), when: At("1min"))]"#,
    );
    let median = r#"--set expect=[(metric:"latency.p50",below:"2s")] --set faults=[] --set components.pool.max=1 --set workloads.users.rate=60/s"#;
    for (seed, options) in (1..=20).flat_map(|seed| [(seed, "--set expect[0].during=BeforeFaults"), (seed, median)]) {
        assert_ne!(run(&scratch, &format!("--seed {seed} {options}")).0, "pass", "seed {seed}, {options}");
    }
}

#[test]
fn users_who_queue_for_a_lock_throughout_need_a_latency_check() {
    let scratch = scratch(
        "lock",
        r#"components: {"row": Lock(holders: 1)},
        services: {"web": (workers: None, endpoints: {"get": [Use(of: "row", steps: [Sleep("20ms")])]})},
        workloads: {"users": (to: "web/get", users: (count: 300, think: "1s"))}"#,
    );
    let errors = r#"--set expect=[(metric:"users.error_rate",below:"1%")]"#;
    let (verdict, message) = run(&scratch, errors);
    assert!(verdict == "inconclusive" && message.contains(" ms for row"), "{verdict}: {message}");
    assert_eq!(run(&scratch, &format!("{errors} --set workloads.users.users.count=20")).0, "pass");
}

#[test]
fn clients_that_keep_losing_their_connections_need_a_check() {
    let scratch = scratch(
        "flapping",
        r#"services: {"gateway": (endpoints: {"connect": [Work("2ms")]})},
        workloads: {"users": (to: "gateway/connect", clients: (count: 500, wait: Uniform(low: "10s", high: "25s")))},
        faults: [(what: Disconnect, target: (service: "gateway"), when: Every(interval: "45s"))]"#,
    );
    let (verdict, message) = run(&scratch, "");
    assert!(verdict == "inconclusive" && message.contains("% of the time"), "{verdict}: {message}");
    assert_eq!(run(&scratch, r#"--set expect=[(metric:"users.connected",above:100)]"#).0, "pass");
    assert_eq!(run(&scratch, r#"--set faults[0].when=At("1min")"#).0, "pass");
}

#[test]
fn a_median_does_not_accept_one_outage_after_another() {
    let scratch = scratch(
        "recurring",
        r#"services: {"web": (workers: None, endpoints: {"get": [Work("5ms")]})},
        workloads: {"users": (to: "web/get", rate: "30/s")},
        faults: [(what: Errors("100%"), when: Every(interval: "50s"), lasts: "10s")]"#,
    );
    let median = r#"--set expect=[(metric:"users.latency.p50",below:"1s")]"#;
    for (what, harm) in [(r#"Errors("100%")"#, "fail"), (r#"Latency(delay:"2s")"#, "take over 1s")] {
        let (verdict, message) = run(&scratch, &format!("{median} --set faults[0].what={what}"));
        assert!(verdict == "inconclusive" && message.contains(&format!("of users {harm}, in ")), "{message}");
    }
    assert_eq!(run(&scratch, "--set expect[0].good=50%").0, "pass");
}
