//! Tests sidecars on the request path, and their CPU use.

use super::{assert_cause, assert_near, failed, faults, metric, restarts, run, scenario};

const RELEASE: &str = r#"releases: [(service: "api", when: At("20s"), version: (name: "v2"))]"#;
const STARTUP_PROBE: &str = r#"probes: (startup: (period: "1s", failure_threshold: 30))"#;

/// Builds a scenario with two pods that are deregistered before they stop. Each has a sidecar proxy with the extra
/// fields `proxy`.
fn meshed(pod: &str, proxy: &str, rest: &str) -> String {
    let containers = format!(r#"containers: [(name: "proxy", work: "2ms", {proxy})]"#);
    scenario(&format!(r#"replicas: 2, pod: ({pod} termination: (pre_stop: "5s"), {containers})"#), rest)
}

#[test]
fn proxy_work_adds_to_request_latency_and_counts_as_sidecar_cpu() {
    let results = run(&meshed("", r#"usage: (cpu: "50m")"#, ""));
    assert_near(metric(&results, "workload", "users", "latency.mean"), 12.0, 0.01);
    assert_near(metric(&results, "service", "api", "containers.proxy.cpu"), 0.02 + 2.0 * 0.05, 0.001);
    assert_near(metric(&results, "service", "api", "cpu"), 100.0 * 0.1 / 8.0, 0.02);
}

#[test]
fn a_proxy_is_throttled_by_its_own_limit() {
    // The proxy's limit leaves 10 millicores for requests, which is enough for 5 req/s.
    let proxy = r#"(name: "proxy", work: "2ms", cpu_limit: "60m", usage: (cpu: "50m"))"#;
    let results = run(&scenario(&format!(r#"pod: (cpu_limit: "4", containers: [{proxy}])"#), ""));
    assert_near(metric(&results, "workload", "users", "ok"), 600.0, 5.0);
    assert!(metric(&results, "service", "api", "containers.proxy.throttled") > 95.0);
    assert_eq!(metric(&results, "service", "api", "cpu.throttled"), 0.0);
    assert_cause(&results, "sidecar proxy of api is throttled by its CPU limit of 60m");
}

#[test]
fn a_slow_proxy_saturates_and_its_queue_can_fill_its_memory() {
    let slow = faults("Slow(500)", r#"service: "api", container: "proxy""#, &[20]);
    assert_cause(&run(&meshed("", "", &slow)), "sidecar proxy of api is saturated");
    let results = run(&meshed("", r#"memory_limit: "50MiB", usage: (memory_per_request: "1MiB")"#, &slow));
    assert!(restarts(&results, "proxy") >= 2.0);
    assert_eq!(restarts(&results, "api"), 0.0);
}

#[test]
fn background_cpu_use_of_a_sidecar_slows_the_main_container_on_a_full_node() {
    let pod = r#"pod: (cpu: "500m", containers: [(name: "logs", cpu: "500m", usage: (cpu: "1"))])"#;
    let text = scenario(pod, r#"nodes: { "n": (count: 1, cpu: "1", memory: "1GiB") }"#);
    let results = run(&text.replace(r#""db": ("#, r#""db": (workers: None, "#));
    assert_near(metric(&results, "workload", "users", "latency.mean"), 20.0, 0.1);
    assert_near(metric(&results, "cluster", "", "cpu.used"), 100.0, 1.5);
}

#[test]
fn background_cpu_use_of_a_sidecar_is_throttled_at_its_limit() {
    for (usage, used, throttled) in [("80m", 0.08, 0.0), ("500m", 0.1, 100.0), ("2500m", 0.1, 100.0)] {
        let pod = format!(r#"pod: (containers: [(name: "logs", cpu_limit: "100m", usage: (cpu: "{usage}"))])"#);
        let results = run(&scenario(&pod, ""));
        assert_near(metric(&results, "service", "api", "containers.logs.cpu"), used, 0.001);
        assert_near(metric(&results, "service", "api", "containers.logs.throttled"), throttled, 0.5);
    }
}

#[test]
fn a_blocked_rollout_names_the_container_that_its_pods_wait_for() {
    for (container, claim) in [
        (r#"kind: Init, failure_rate: "100%""#, "init container a of api fails"),
        (r#"kind: Init, startup: "1h""#, "init container a of api has not finished"),
        (r#"startup: "1h", probes: (readiness: ())"#, "sidecar a of api is not ready"),
    ] {
        let pod = format!(r#"pod: (containers: [(name: "a", {container})])"#);
        assert_cause(&run(&scenario(&format!(r#"{pod}, rollout: Rolling(progress_deadline: "30s")"#), RELEASE)), claim);
    }
}

#[test]
fn requests_fail_while_the_proxy_is_down_but_the_main_container_passes_its_probes() {
    let service = r#"probes: (liveness: (endpoint: "get", period: "1s", failure_threshold: 2)),
        pod: (containers: [(name: "proxy", work: "2ms", startup: "20s")])"#;
    let results = run(&scenario(service, &faults("Crash", r#"service: "api", container: "proxy""#, &[10])));
    assert_near(failed(&results), 200.0, 1.0);
    assert_eq!((restarts(&results, "proxy"), restarts(&results, "api")), (1.0, 0.0));
}

#[test]
fn the_main_container_finishes_the_requests_that_a_crashed_proxy_has_reset() {
    let service = r#"workers: None, pod: (containers: [(name: "proxy", work: "2ms")])"#;
    let text = scenario(service, &faults("Crash", r#"service: "api", container: "proxy""#, &[30]));
    let steps = |crashes: bool| {
        let text = if crashes { text.clone() } else { scenario(service, "") };
        run(&text.replace(r#"Work("10ms")"#, r#"Sleep("1950ms"), Call(to: "db/query")"#))
    };
    let calm = steps(false);
    let crashed = steps(true);
    assert_near(failed(&crashed), 20.0, 1.0);
    let queries = |results| metric(results, "service", "db", "requests");
    assert_near(queries(&crashed), queries(&calm), 1.0);
}

#[test]
fn a_proxy_can_crash_while_requests_wait_for_a_model_to_load() {
    let overrides = [
        "duration=1min",
        "workloads.reviews.rate=1/s",
        r#"services.models.pod.containers=[(name: "proxy", work: "1ms")]"#,
        r#"faults=[(what: Crash, target: (service: "models", container: "proxy"), when: At("20s"))]"#,
    ];
    let results = crate::support::run("cold-model", &overrides);
    assert_eq!(metric(&results, "service", "models", "containers.proxy.restarts"), 1.0);
    assert!(metric(&results, "workload", "reviews", "failed") > 0.0);
}

#[test]
fn calls_through_an_egress_sidecar_fail_while_it_does_not_listen() {
    let text = |sidecar: &str, rest: &str| {
        let pod = format!(r#"termination: (pre_stop: "5s"), containers: [(name: "cloud-sql-proxy", {sidecar})]"#);
        let text = scenario(&format!("replicas: 2, pod: ({pod})"), rest).replace("10/s", "100/s");
        text.replace(r#"Work("10ms")"#, r#"Call(to: "db/query")"#).replace(r#""2min""#, r#""50s""#)
    };
    let warnings = |text: &str| gameday_loader::validate::undeclared_egress(&super::load(text).scenario).len();
    let ordinary = text(r#"egress: ["db"]"#, RELEASE);
    let native = r#"egress: ["db"], kind: NativeSidecar"#;
    assert_eq!((warnings(&text("", RELEASE)), warnings(&ordinary)), (1, 0));
    let results = run(&ordinary);
    assert!(failed(&results) >= 50.0);
    assert_cause(&results, "sidecar cloud-sql-proxy of api refuses calls to db");
    assert_cause(&results, "stops while the main container is still serving");
    assert_eq!(failed(&run(&text(native, RELEASE))), 0.0);
    let crash = faults("Crash", r#"service: "api", container: "cloud-sql-proxy""#, &[10]);
    assert_near(failed(&run(&text(r#"egress: ["db"], startup: "3s""#, &crash))), 300.0, 2.0);
}

#[test]
fn a_regular_sidecar_proxy_stops_before_the_main_container_but_a_native_sidecar_does_not() {
    let run = |text: &str| run(&text.replace("10/s", "100/s"));
    let results = run(&meshed("", "", RELEASE));
    assert!(failed(&results) >= 50.0);
    assert_cause(&results, "sidecar proxy of api stops while the main container is still serving");
    for fix in ["kind: NativeSidecar", r#"pre_stop: "6s""#] {
        assert_eq!(failed(&run(&meshed("", fix, RELEASE))), 0.0, "{fix}");
    }
}

#[test]
fn a_pod_gets_requests_before_its_proxy_listens_unless_the_proxy_has_a_startup_probe() {
    for kind in ["Sidecar", "NativeSidecar"] {
        let proxy = format!(r#"kind: {kind}, startup: "8s", pre_stop: "6s","#);
        let results = run(&meshed("", &proxy, RELEASE));
        assert!(failed(&results) >= 50.0, "{kind}");
        assert_cause(&results, "sidecar proxy of api does not listen yet when its pods get requests");
        assert_eq!(failed(&run(&meshed("", &format!("{proxy} {STARTUP_PROBE}"), RELEASE))), 0.0, "{kind}");
    }
}

#[test]
fn an_application_that_connects_at_startup_crashes_unless_its_proxy_is_a_native_sidecar() {
    let crashes = |kind: &str| {
        let proxy = format!(r#"kind: {kind}, startup: "8s", {STARTUP_PROBE}"#);
        restarts(&run(&meshed(r#"needs: ["db"], startup: "1s","#, &proxy, RELEASE)), "api")
    };
    // In each of the two pods, the application crashes after 1 s and 2 s, and starts after a backoff of 10 s.
    assert_eq!((crashes("Sidecar"), crashes("NativeSidecar")), (4.0, 0.0));
}
