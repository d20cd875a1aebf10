//! Tests that a root cause names the setting at fault, and not only its trigger.

use crate::support::scratch::Scratch;

const SHOP: &str = r#"Scenario(name: "shop", duration: "6min",
    nodes: { "main": (count: 3, cpu: "16", memory: "16GiB", names: ["n1", "n2", "n3"]) },
    services: {
        "web": (replicas: 3, workers: None, pod: (cpu: "1", startup: "40s", termination: (pre_stop: "5s")),
            probes: (readiness: (period: "2s")), running: [(node: "n1"), (node: "n1"), (node: "n1")],
            endpoints: { "get": [Work("5ms")] }),
    },
    workloads: { "users": (to: "web", rate: "20/s") },
    expect: [(slo: "users", good: "99.9%", within: "1s")],
)"#;
const DRAIN: &str = r#"faults=[(what: Drain, target: (node: "n1"), when: At("1min"))]"#;
const RELEASE: &str = r#"releases=[(service: "web", when: At("1min"), version: (name: "v2"))]"#;

/// The output of a run that fails, on one line.
#[track_caller]
fn failure(test: &str, overrides: &[&str]) -> String {
    let sets = overrides.iter().flat_map(|own| ["--set", own]);
    let arguments = Vec::from_iter(["run", "s.ron", "--no-report"].into_iter().chain(sets));
    let (code, output) = Scratch::new(test, "s.ron", SHOP).code_and_output(&arguments);
    assert_eq!(code, 99, "{output}");
    output.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_drain_names_the_missing_budget_and_the_shared_node() {
    let output = failure("settings-drain", &[DRAIN]);
    assert!(output.contains("it has no PodDisruptionBudget - they all ran on one node"), "{output}");
    let output =
        failure("settings-single", &[DRAIN, "services.web.replicas=1", r#"services.web.running=[(node: "n1")]"#]);
    assert!(output.contains("it has one replica") && !output.contains("PodDisruptionBudget"), "{output}");
}

#[test]
fn refused_connections_in_a_rollout_name_a_hook_that_is_too_short() {
    let output = failure("settings-hook", &[RELEASE, "services.web.routing.endpoint_lag=20s"]);
    assert!(output.contains("deleted pods get requests for 20s, but `pre_stop` is 5s"), "{output}");
}

#[test]
fn a_liveness_probe_that_kills_starting_pods_names_the_missing_startup_probe() {
    let crash = r#"faults=[(what: Crash, target: (service: "web"), when: At("1min"))]"#;
    let output = failure("settings-probe", &[crash, "services.web.probes.liveness=()"]);
    assert!(output.contains("its liveness probe allows 20s to start, and there is no startup probe"), "{output}");
}

#[test]
fn a_pod_that_never_starts_again_fails_although_the_others_serve() {
    let delete = r#"faults=[(what: DeletePods, target: (service: "web", count: 1), when: At("1min"))]"#;
    let output = failure("settings-stuck", &[delete, "services.web.probes.liveness=()"]);
    assert!(output.contains("pods of web keep restarting, and have not become ready since 1min"), "{output}");
}

#[test]
fn a_fault_that_cannot_keep_a_pod_from_starting_does_not_excuse_it() {
    let delete = r#"(what: DeletePods, target: (service: "web", count: 1), when: At("1min"))"#;
    let latency = r#"(what: Latency(delay: "1ms"), target: (service: "web"), when: At("30s"))"#;
    let lose_node = r#"(what: LoseNodes, target: (node: "n3"), when: At("10s"))"#;
    for other in [latency, lose_node] {
        let output =
            failure("settings-excuse", &[&format!("faults=[{delete}, {other}]"), "services.web.probes.liveness=()"]);
        assert!(output.contains("pods of web keep restarting, and have not become ready since 1min"), "{output}");
    }
}

#[test]
fn a_fault_does_not_excuse_the_failed_starts_before_it() {
    let faults = r#"faults=[(what: Crash, target: (service: "web", count: 1), when: At("1min")),
        (what: Latency(delay: "1ms"), target: (service: "web"), when: At("3min"))]"#;
    let probe = r#"services.web.probes.startup=(endpoint: "health", period: "5s")"#;
    let slow =
        [r#"services.web.endpoints.health=[Sleep("2s")]"#, "workloads.users.to=web/get", "services.web.pod.startup=2s"];
    let output = failure("settings-earlier", &[faults, probe, slow[0], slow[1], slow[2], "expect[0].good=90%"]);
    assert!(output.contains("pods of web keep restarting"), "{output}");
}

#[test]
fn a_restarted_or_new_pod_that_stays_unready_is_inconclusive() {
    let scratch = Scratch::new("settings-unready", "s.ron", SHOP);
    let placed = r#"--set=services.web.running=[(node: "n1"), (node: "n2"), (node: "n3")]"#;
    for what in ["Crash", "Drain"] {
        let fault = format!(r#"--set=faults=[(what: {what}, target: (service: "web", count: 1), when: At("1min"))]"#);
        let sets = [&fault, placed, "--set=services.web.pod.startup=1h", "--set=expect[0].good=90%"];
        let (_, output) = scratch.code_and_output(&[&["run", "s.ron", "--no-report"][..], &sets].concat());
        assert!(output.contains("shop: INCONCLUSIVE") && output.contains("has not become ready"), "{output}");
    }
}

#[test]
fn neither_a_fault_on_the_network_nor_a_finished_release_excuses_a_pod_that_stays_unready() {
    let scratch = Scratch::new("settings-unready-excuse", "s.ron", SHOP);
    let run = |sets: [&str; 3]| {
        let sets = sets.into_iter().chain(["expect[0].good=90%"]).flat_map(|own| ["--set", own]);
        scratch.code_and_output(&Vec::from_iter(["run", "s.ron", "--no-report"].into_iter().chain(sets))).1
    };
    let faults = r#"faults=[(what: DeletePods, target: (service: "web", count: 1), when: At("1min")),
        (what: Latency(delay: "1ms"), target: (service: "web"), when: At("30s"))]"#;
    let output = run([faults, "services.web.pod.startup=1h", "duration=6min"]);
    assert!(output.contains("shop: INCONCLUSIVE") && output.contains("has not become ready"), "{output}");
    let slower = r#"releases=[(service: "web", when: At("10s"), version: (name: "v2", startup: "5min"))]"#;
    let delete = r#"faults=[(what: DeletePods, target: (service: "web", count: 1), when: At("17min"))]"#;
    let output = run([slower, delete, "duration=21min"]);
    assert!(output.contains("has not become ready since it started at 17min"), "{output}");
}

#[test]
fn a_failed_start_near_the_end_is_inconclusive_and_a_slow_one_is_not() {
    let scratch = Scratch::new("settings-short", "s.ron", SHOP);
    let run = |when: &str, liveness: &str| {
        let fault = format!(r#"faults=[(what: DeletePods, target: (service: "web", count: 1), when: At("{when}"))]"#);
        let liveness = format!("services.web.probes.liveness={liveness}");
        scratch.code_and_output(&["run", "s.ron", "--no-report", "--set", &fault, "--set", &liveness]).1
    };
    let output = run("5min", "()");
    assert!(output.contains("shop: INCONCLUSIVE") && output.contains("raise `duration`"), "{output}");
    assert!(run("5min40s", "None").contains("shop: PASSED"));
}

#[test]
fn a_release_can_change_the_probes() {
    let release = |probes: &str| RELEASE.replace(r#""v2""#, &format!(r#""v2", probes: ({probes})"#));
    let output = failure("settings-new-probe", &[&release("readiness: (), liveness: ()")]);
    assert!(output.contains("liveness"), "{output}");
    // The old pods wait long enough for the health check. The new ones do not, unless their timeout is longer too.
    let slow = [r#"services.web.endpoints.health=[Sleep("2s")]"#, "workloads.users.to=web/get"];
    let patient = r#"services.web.probes.readiness=(endpoint: "health", timeout: "3s")"#;
    let impatient = release(r#"readiness: (endpoint: "health")"#);
    assert!(failure("settings-new-timeout", &[slow[0], slow[1], patient, &impatient]).contains("rollout"));
    let scratch = Scratch::new("settings-longer-timeout", "s.ron", SHOP);
    let run = |release: &str| {
        let sets = [slow[0], slow[1], patient, release].map(|own| ["--set", own]);
        scratch.code_and_output(&[&["run", "s.ron", "--no-report"], sets.as_flattened()].concat())
    };
    let (code, output) = run(&release(r#"readiness: (endpoint: "health", timeout: "5s")"#));
    assert_eq!(code, 0, "{output}");
    assert!(run(&release(r#"readiness: (endpoint: "get")"#)).1.contains("only an endpoint that"));
}

#[test]
fn an_autoscaler_that_multiplies_a_pool_is_the_root_cause_of_a_connection_limit() {
    let output = failure(
        "settings-pool",
        &[
            r#"components={"pool": Pool(to: "db", max: 20, min: 0, fail_fast: true)}"#,
            r#"services.db=(workers: None, connections: 80, pod: (cpu: "1"), endpoints: {"read": [Sleep("500ms")]})"#,
            r#"services.web.endpoints.get=[Work("10ms"), Use(of: "pool", steps: [Call(to: "db")])]"#,
            r#"services.web.autoscaler=Hpa(min: 3, max: 10, cpu: "20%")"#,
            r#"workloads.users.rate=Ramp([("0s", "20/s"), ("1min", "20/s"), ("6min", "200/s")])"#,
        ],
    );
    assert!(output.contains("Root cause the autoscaler of web multiplies its connection pool"), "{output}");
}
