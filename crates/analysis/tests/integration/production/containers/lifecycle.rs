//! Tests the containers of a pod: start order, restarts, readiness, termination order and effective resource requests.

use super::{assert_cause, assert_near, failed, faults, load, metric, restarts, run, scenario};

const API: &str = r#"service: "api""#;

fn with(containers: &str, rest: &str) -> String {
    scenario(&format!("pod: (containers: [{containers}])"), rest)
}

/// The seconds for which `api` is down after its only pod is deleted.
fn replacement_time(containers: &str) -> f64 {
    failed(&run(&with(containers, &faults("DeletePods", API, &[10])))) / 10.0
}

#[test]
fn init_containers_run_in_order_before_the_main_container() {
    let init = r#"(name: "a", kind: Init, startup: "10s"), (name: "b", kind: Init, startup: "20s")"#;
    assert_near(replacement_time(init) - replacement_time(""), 30.0, 0.2);
    // Init containers do not run again when only the main container restarts.
    assert!(failed(&run(&with(init, &faults("Crash", API, &[10])))) <= 1.0);
}

#[test]
fn init_containers_run_again_after_a_node_reboots() {
    let fault = r#"faults: [(what: LoseNodes, target: (service: "api"), when: At("10s"), lasts: "5s")]"#;
    let down = |startup: &str| failed(&run(&with(&format!(r#"(name: "a", kind: Init, startup: "{startup}")"#), fault)));
    assert_near(down("31s") - down("1s"), 300.0, 2.0);
}

#[test]
fn an_init_container_that_uses_cpu_is_held_to_its_own_limit() {
    let init = r#"(name: "a", kind: Init, startup: "5s", startup_busy: true, cpu_limit: "250m")"#;
    assert_near(replacement_time(init) - replacement_time(""), 20.0, 0.3);
}

#[test]
fn a_failing_init_container_backs_off_and_keeps_the_pod_from_starting() {
    let init = r#"(name: "migrate", kind: Init, startup: "1s", failure_rate: "100%")"#;
    let results = run(&with(init, &faults("DeletePods", API, &[10])));
    // The init container fails at 11 s, 12 s, 23 s, 44 s and 85 s.
    assert_eq!((restarts(&results, "migrate"), restarts(&results, "api")), (5.0, 0.0));
    assert_near(failed(&results), 1_100.0, 1.0);
    assert_cause(&results, "init container migrate of api fails");
}

#[test]
fn a_native_sidecar_holds_up_later_containers_only_with_a_startup_probe() {
    let init = r#"(name: "b", kind: Init, startup: "30s")"#;
    let sidecar =
        |probes: &str| format!(r#"(name: "a", kind: NativeSidecar, startup: "9500ms", probes: ({probes})), {init}"#);
    let probed = replacement_time(&sidecar(r#"startup: (period: "1s", failure_threshold: 20)"#));
    assert_near(probed - replacement_time(&sidecar("")), 10.0, 0.2);
}

#[test]
fn a_crashed_sidecar_restarts_without_the_main_container_and_the_pod_is_unready_during_its_backoff() {
    let crashes = faults("Crash", r#"service: "api", container: "logs""#, &[10, 20, 40]);
    let results = run(&with(r#"(name: "logs")"#, &crashes));
    assert_eq!((restarts(&results, "logs"), restarts(&results, "api")), (3.0, 0.0));
    // The first restart is immediate, the second takes 10 s and the third 20 s.
    assert_near(failed(&results), 300.0, 2.0);
    assert_cause(&results, "sidecar logs of api is killed");
}

#[test]
fn each_container_has_a_backoff_of_its_own() {
    let crashes = r#"faults: [
        (what: Crash, target: (service: "api", container: "logs"), when: At("10s")),
        (what: Crash, target: (service: "api", container: "api"), when: At("20s")),
    ]"#;
    let results = run(&with(r#"(name: "logs")"#, crashes));
    assert_eq!((restarts(&results, "logs"), restarts(&results, "api")), (1.0, 1.0));
    assert!(failed(&results) <= 1.0);
}

#[test]
fn a_sidecar_is_oom_killed_at_its_own_limit() {
    // The leak takes 50 s to fill the free 100 MiB.
    let leaking = r#"(name: "logs", memory_limit: "128MiB", usage: (memory: "28MiB", leak_per_hour: "7200MiB"))"#;
    let results = run(&with(leaking, ""));
    assert_eq!((restarts(&results, "logs"), restarts(&results, "api")), (2.0, 0.0));
    assert_cause(&results, "sidecar logs of api is OOM-killed");
    let stress = faults(r#"MemoryStress("200MiB")"#, r#"service: "api", container: "logs""#, &[100]);
    // The sidecar is OOM-killed at 100 s, again after its immediate restart, and at 110 s.
    assert_eq!(restarts(&run(&with(r#"(name: "logs", memory_limit: "128MiB")"#, &stress)), "logs"), 3.0);
}

#[test]
fn a_failed_liveness_probe_restarts_only_its_container() {
    let slow = r#"(name: "logs", startup: "20s", probes: (liveness: (period: "2s")))"#;
    let results = run(&with(slow, &faults("DeletePods", API, &[10])));
    assert!(restarts(&results, "logs") >= 4.0);
    assert_eq!(restarts(&results, "api"), 0.0);
}

#[test]
fn the_pod_is_not_ready_until_its_sidecar_is() {
    let slow = r#"(name: "logs", startup: "19500ms", probes: (readiness: (period: "1s")))"#;
    assert_near(replacement_time(slow) - replacement_time(""), 20.0, 0.2);
}

/// The seconds for which a deleted pod with a 30s grace period is terminating.
fn termination_time(pre_stop: &str, containers: &str) -> f64 {
    let pod = format!(r#"pod: (termination: (pre_stop: "{pre_stop}"), containers: [{containers}])"#);
    let results = run(&scenario(&pod, &faults("DeletePods", API, &[10])));
    metric(&results, "cluster", "", "pods.ending") * 120.0
}

#[test]
fn containers_share_the_grace_period() {
    for (pre_stop, containers, expected) in [
        // The preStop hooks of all containers run concurrently.
        ("10s", r#"(name: "a", kind: NativeSidecar, pre_stop: "15s")"#, 15.0),
        ("10s", r#"(name: "a", pre_stop: "5s")"#, 10.0),
        ("10s", r#"(name: "a", kind: NativeSidecar, on_term: Ignore)"#, 30.0),
        // A native sidecar gets two more seconds if it is told to stop only when the grace period ends.
        ("10s", r#"(name: "a", kind: NativeSidecar, on_term: Ignore), (name: "b", on_term: Ignore)"#, 32.0),
        // Native sidecars stop in reverse order.
        (
            "0s",
            r#"(name: "a", kind: NativeSidecar, on_term: Ignore), (name: "b", kind: NativeSidecar, on_term: Ignore)"#,
            32.0,
        ),
        ("0s", r#"(name: "a", kind: NativeSidecar, on_term: Ignore), (name: "b", kind: NativeSidecar)"#, 30.0),
    ] {
        assert_near(termination_time(pre_stop, containers), expected, 1.1);
    }
}

#[test]
fn the_pod_cpu_request_is_the_larger_of_the_init_phase_and_the_running_containers() {
    let native = r#"(name: "a", kind: NativeSidecar, cpu: "200m")"#;
    let init = r#"(name: "b", kind: Init, cpu: "2")"#;
    for (containers, expected) in [
        (format!(r#"{native}, (name: "c", cpu_limit: "300m")"#), 1_500),
        (format!("{init}, {native}"), 2_000),
        (format!("{native}, {init}"), 2_200),
    ] {
        let pod =
            load(&scenario(&format!("workers: 1, pod: (containers: [{containers}])"), "")).scenario.services["api"]
                .filled_pod();
        assert_eq!(pod.requests().unwrap().cpu.as_milli(), expected, "{containers}");
    }
    // Only three of the five `api` pods fit on the node, even though they are scheduled before any other pod. Without
    // the init container's CPU request, all five would fit.
    let service = format!("replicas: 5, workers: 1, pod: (containers: [{init}])");
    let results = run(&scenario(&service, r#"nodes: { "n": (count: 1, cpu: "7", memory: "8GiB") }"#));
    assert_eq!(metric(&results, "service", "api", "replicas.ready.max"), 3.0);
}

#[test]
fn the_memory_of_a_sidecar_can_get_its_pod_evicted() {
    let nodes = r#"nodes: { "n": (count: 1, cpu: "16", memory: "1GiB") }"#;
    let results = run(&with(r#"(name: "logs", usage: (leak_per_hour: "36GiB"))"#, nodes));
    assert_eq!(metric(&results, "cluster", "", "healing.replace.node_pressure.unfinished"), 1.0);
}

#[test]
fn alerts_see_the_restarts_of_each_container() {
    let crashes = faults("Crash", r#"service: "api", container: "logs""#, &[10]);
    let text = with(r#"(name: "logs")"#, &format!(r#"{crashes} monitoring: (rules: ["rules.yaml"])"#));
    let folder = crate::support::TempFolder::new("container-alerts", "s.ron", &text);
    let rule = |name: &str| {
        format!(r#"{{ alert: {name}, expr: 'kube_pod_container_status_restarts_total{{container="{name}"}} > 0' }}"#)
    };
    folder.write("rules.yaml", &format!("groups: [{{ name: a, rules: [{}, {}] }}]", rule("logs"), rule("api")));
    let path = format!("{}/s.ron", folder.path().display());
    let results =
        crate::support::simulate(&gameday_analysis::load(&path, &[]).unwrap_or_else(|error| panic!("{error}")));
    assert_eq!((metric(&results, "alert", "logs", "rang"), metric(&results, "alert", "api", "rang")), (1.0, 0.0));
}
