//! Tests CPU limits, shared nodes, start-up work and warm-up.

use sim_core::results::{Results, Verdict};

use crate::support;
use crate::support::incident_scenarios::run;

fn metric(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).unwrap_or_else(|| panic!("{subject}.{name} is missing")).value
}

#[track_caller]
fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found / expected - 1.0).abs() <= tolerance, "expected {expected}, found {found}");
}

/// Formats the causal chain of the worst incident, with each cause as "KIND at SERVICE".
fn chain(results: &Results) -> String {
    let causes = results.troubles.first().expect("there is an incident").why.chain.iter();
    causes.map(|cause| format!("{} at {}", cause.kind, cause.at)).collect::<Vec<_>>().join(" < ")
}

#[test]
fn a_limit_does_not_slow_down_a_pod_that_stays_within_its_quota() {
    let threads = ["services.proxy.workers=200", "services.proxy.discipline=Fifo", "services.proxy.pod.cpu_limit=1"];
    for overrides in [&[][..], &threads, &["services.proxy.discipline=Fifo"]] {
        let results = run("idle-limit", overrides);
        assert_near(metric(&results, "workload", "users", "latency.p99"), 5.0, 0.01);
        assert_eq!(metric(&results, "service", "proxy", "cpu.throttled"), 0.0);
    }
}

#[test]
fn work_beyond_the_quota_waits_for_the_next_periods() {
    // The CPU quota is 20 ms per CFS period, so 50 ms of work spans three periods. The latency depends on when in a
    // period the request arrives.
    let results = run("idle-limit", &[r#"services.proxy.endpoints.get=[Work("50ms")]"#, "workloads.users.rate=0.47/s"]);
    let [mean, p99] = ["latency.mean", "latency.p99"].map(|name| metric(&results, "workload", "users", name));
    assert!((160.0..180.0).contains(&mean) && (205.0..211.0).contains(&p99), "{mean}, {p99}");
    assert_near(metric(&results, "service", "proxy", "cpu"), 100.0 * 0.47 * 0.05 / 0.2, 0.02);
}

#[test]
fn a_node_delivers_no_more_cpu_than_it_has() {
    let results = run("node-cpu", &["duration=20s"]);
    assert_near(metric(&results, "service", "api", "cpu") / 100.0 * 16.0, 1.0, 0.01);
    assert_near(metric(&results, "service", "api", "cpu.starved"), 100.0 * 15.0 / 16.0, 0.01);
    assert!(chain(&results).ends_with("node cpu at api"), "{}", chain(&results));
}

#[test]
fn pods_share_a_saturated_node_in_proportion_to_their_cpu_requests() {
    let results = run("full-node", &["duration=20s", "services.api.pod.cpu=300m"]);
    let cores = |service| metric(&results, "service", service, "cpu") / 100.0 * 4.0;
    assert_near(cores("api"), 1.5, 0.02);
    assert_near(cores("reports"), 0.5, 0.05);
}

#[test]
fn the_queue_discipline_applies_when_workers_share_cores() {
    let overloaded = |order: &str| {
        let order = format!("services.proxy.discipline={order}");
        let service = [&order, "services.proxy.workers=2", "services.proxy.cores=1", "services.proxy.pod=()"];
        let results = run("idle-limit", &[&service[..], &["workloads.users.rate=250/s", "duration=10s"]].concat());
        assert_near(metric(&results, "service", "proxy", "cpu"), 100.0, 0.01);
        metric(&results, "workload", "users", "latency.p50")
    };
    assert!(overloaded("Lifo") < 20.0 && overloaded("Fifo") > 500.0);
}

#[test]
fn a_cpu_bound_start_up_takes_longer_under_a_cpu_limit() {
    let downtime = |limit: &str| {
        let pod = format!(r#"services.proxy.pod=(cpu_limit: "{limit}", startup: "10s", startup_busy: true)"#);
        let crash = r#"faults=[(what: Crash, target: (service: "proxy"), when: At("10s"))]"#;
        let results = run("idle-limit", &[&pod, crash, "services.proxy.discipline=Sharing(cores: 2)"]);
        results.troubles[0].failed as f64
    };
    // Start-up needs 10 s of CPU time, so it takes 50 s under a 200m limit. At one request per second, the extra 40 s
    // of downtime affects 40 more requests.
    assert_near(downtime("200m") - downtime("2"), 40.0, 0.03);
    assert_eq!(downtime("1100m"), downtime("2"));
}

#[test]
fn warm_up_slowdown_fades_after_a_restart_and_does_not_affect_initial_pods() {
    let pod = r#"services.proxy.pod=(warm_up: (slowdown: 5, duration: "100s"))"#;
    let crash = r#"faults=[(what: Crash, target: (service: "proxy"), when: At("10s"))]"#;
    for cores in ["services.proxy.discipline=Fifo", "services.proxy.discipline=Sharing(cores: 2)"] {
        assert_near(metric(&run("idle-limit", &[pod, cores]), "workload", "users", "latency.p99"), 5.0, 0.01);
        // Warm-up slows 100 of the 300 requests by 10 ms on average, which raises the mean latency by 10/3 ms.
        let results = run("idle-limit", &[pod, cores, crash]);
        assert_near(metric(&results, "workload", "users", "latency.mean"), 5.0 + 10.0 / 3.0, 0.03);
    }
}

#[test]
fn throttling_fires_the_cpu_throttling_high_alert() {
    let rule = r#"monitoring=(rules: ["throttling-alert.yaml"])"#;
    let fires = |work: &str| {
        let work = format!(r#"services.proxy.endpoints.get=[Work("{work}")]"#);
        metric(&run("idle-limit", &[rule, &work]), "alert", "CPUThrottlingHigh", "rang")
    };
    assert_eq!((fires("5ms"), fires("50ms")), (0.0, 1.0));
}

#[test]
fn the_built_in_cpu_scenarios_report_the_expected_root_cause_and_pass_with_the_fix() {
    for (name, root, fix) in [
        ("cold-start", "warm-up at api", r#"services.api.routing.slow_start=(window: "60s")"#),
        ("cpu-throttling", "cpu limit at index", "services.index.pod.cpu_limit=None"),
        (
            "noisy-neighbour",
            "node cpu at api < noisy neighbour at reports < traffic at batch",
            "services.api.pod.cpu=1",
        ),
    ] {
        let results = support::run(name, &[]);
        assert_eq!(results.checks[0].verdict, Verdict::Fail, "{name}");
        assert!(chain(&results).ends_with(root), "{name}: {}", chain(&results));
        assert_eq!(support::run(name, &[fix]).checks[0].verdict, Verdict::Pass, "{name}");
    }
}

#[test]
fn a_container_that_failed_its_liveness_probe_restarts_even_if_its_start_up_then_completes() {
    let pod = r#"services.proxy.pod=(startup: "10s", startup_busy: true, termination: (pre_stop: "20s"))"#;
    let probe = r#"services.proxy.probes=(liveness: (period: "1s", failure_threshold: 2))"#;
    let crash = r#"faults=[(what: Crash, target: (service: "proxy"), when: At("10s"))]"#;
    assert!(metric(&run("idle-limit", &[pod, probe, crash]), "workload", "users", "ok_share") < 5.0);
}

#[test]
fn a_pod_paused_during_start_up_does_not_keep_using_start_up_cpu_afterwards() {
    let pod = r#"services.proxy.pod=(startup: "10s", startup_busy: true)"#;
    let faults = r#"faults=[
        (what: Crash, target: (service: "proxy"), when: At("10s")),
        (what: Pause, target: (service: "proxy"), when: At("15s"), lasts: "20s"),
    ]"#;
    let results = run("idle-limit", &[pod, faults, "services.proxy.discipline=Fifo", "services.proxy.workers=4"]);
    assert!(metric(&results, "service", "proxy", "cpu") < 5.0);
}

#[test]
fn cpu_starvation_is_measured_for_work_that_has_not_finished_when_the_run_ends() {
    let results = run("node-cpu", &["duration=10s", r#"services.api.endpoints.get=[Work("1h")]"#]);
    assert_near(metric(&results, "service", "api", "cpu.starved"), 100.0 * 15.0 / 16.0, 0.01);
}

#[test]
fn the_throttling_time_series_exists_only_for_services_with_a_cpu_limit() {
    let results = run("idle-limit", &[r#"services.proxy.endpoints.get=[Work("50ms")]"#, "workloads.users.rate=20/s"]);
    let series = results.series.iter().find(|series| series.name == "cpu").expect("the pod has a limit");
    assert_eq!(series.groups[0].values[0].last(), Some(&100.0));
    let unlimited = run("idle-limit", &["services.proxy.pod.cpu_limit=None"]);
    assert!(unlimited.series.iter().all(|series| series.name != "cpu"));
}
