//! Tests Knative's autoscaler, and how requests are held while a service has no replicas.

use models::pod::Phase;
use models::scale::{Kpa, PodReading, Reading, ScaleContext, Settings};
use sim_core::{SimDuration, Time};

use super::{assert_rejected, failed, is_offered, metric};
use crate::support::incident_scenarios::{load, run};

const KNATIVE: &str = "services.fn.autoscaler=Kpa(target: 1)";

#[test]
fn no_request_is_lost_while_scaling_from_zero() {
    for overrides in [&[][..], &[KNATIVE], &["services.fn.proxy.maxconn=None"]] {
        let results = run("from-zero", overrides);
        assert_eq!(failed(&results), 0.0, "{overrides:?}");
        let slowest = metric(&results, "workload", "users", "latency.p999");
        assert!((10_000.0..15_000.0).contains(&slowest), "{overrides:?}: {slowest} ms");
    }
}

#[test]
fn haproxy_fails_requests_at_once_without_a_server() {
    let results = run("from-zero", &["services.fn.proxy.hold=false"]);
    assert_eq!(metric(&results, "workload", "users", "failed.no_backend"), 49.0);
    assert!(is_offered("from-zero", &["services.fn.proxy=None"], "services.fn.proxy"));
}

#[test]
fn validation_adds_a_caveat_if_holding_requests_at_zero_replicas_is_only_assumed() {
    let caveats = |overrides: &[&str]| {
        let loaded = load("from-zero", overrides);
        let found = gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs);
        found.into_iter().map(|problem| problem.path).collect::<Vec<_>>()
    };
    assert_eq!(caveats(&[]), ["services.fn.proxy"]);
    let checked = "services.fn.proxy.check=()";
    for known in ["services.fn.proxy.hold=true", "services.fn.proxy.hold=false", KNATIVE, checked] {
        assert!(caveats(&[known]).is_empty(), "{known}");
    }
    assert!(metric(&run("from-zero", &[checked]), "workload", "users", "failed.no_backend") > 40.0);
}

#[test]
fn held_requests_time_out_and_can_be_cancelled() {
    for maxconn in ["services.fn.proxy.maxconn=1", "services.fn.proxy.maxconn=None"] {
        let results = run("from-zero", &[maxconn, "services.fn.proxy.queue_timeout=4s"]);
        assert!(failed(&results) > 10.0);
        assert_eq!(failed(&results), metric(&results, "workload", "users", "failed.queue_full"));
        let results = run("from-zero", &[maxconn, r#"workloads.users.policies=[Timeout("4s")]"#]);
        assert!(failed(&results) > 10.0);
        assert_eq!(failed(&results), metric(&results, "workload", "users", "failed.timeout"));
    }
}

#[test]
fn knative_keeps_one_replica_for_rare_short_requests() {
    let short = r#"services.fn.endpoints.call=[Work("100us")]"#;
    let results = run("from-zero", &[KNATIVE, short, "services.fn.replicas=1", "workloads.users.rate=0.5/s"]);
    assert_eq!(metric(&results, "service", "fn", "replicas.mean"), 1.0);
}

/// Returns the changes of the replica count as (second, new count). Each pod is ready one second after it is requested.
fn changes(settings: &Kpa, seconds: u64, concurrency: fn(u64) -> i64) -> Vec<(u64, u32)> {
    let pod = PodReading {
        phase: Phase::Running,
        deleting: false,
        ready: Some(true),
        started: None,
        ready_changed: None,
        requests: None,
        sample: None,
    };
    let mut autoscaler = settings.build(&ScaleContext::default());
    let mut desired = 0;
    let mut changes = Vec::new();
    for second in 1..=seconds {
        let pods = vec![pod; desired as usize];
        let signals = [Some(1_000 * concurrency(second))];
        let reading = Reading { desired, current: desired, pods: &pods, signals: &signals };
        let replicas = autoscaler.decide(Time::ZERO + SimDuration::from_secs(second), &reading).replicas;
        changes.extend((replicas != desired).then_some((second, replicas)));
        desired = replicas;
    }
    changes
}

#[test]
fn knative_scales_to_zero_after_the_stable_window_and_any_configured_delay() {
    // The default target is 70 concurrent requests per replica. The last request leaves the 60 s window in second 160.
    let load = |second| if (11..=100).contains(&second) { 70 } else { 0 };
    let mut settings = Kpa::default();
    assert_eq!(changes(&settings, 300, load), [(11, 1), (161, 0)]);
    settings.retention = SimDuration::from_secs(30);
    assert_eq!(changes(&settings, 300, load), [(11, 1), (191, 0)]);
    (settings.retention, settings.scale_down_delay) = (SimDuration::ZERO, SimDuration::from_secs(100));
    assert_eq!(changes(&settings, 300, load), [(11, 1), (259, 0)]);
}

#[test]
fn knative_scales_out_for_a_burst_and_does_not_scale_in_until_panic_mode_ends() {
    // After 1, 3 and 5 s of the burst, the mean concurrency over the 6 s panic window is 175, 385 and 595. The first
    // two values call for at least twice the ready replicas, which triggers panic mode, but the third does not. Panic
    // mode therefore ends 60 s after second 103. The replica count then halves at each evaluation.
    let load = |second| if (101..=106).contains(&second) { 700 } else { 70 };
    let expected = [(1, 1), (101, 3), (103, 6), (105, 9), (165, 4), (167, 2), (169, 1)];
    assert_eq!(changes(&Kpa::default(), 300, load), expected);
}

#[test]
fn invalid_settings_are_rejected() {
    for (settings, message) in [
        ("target: 0", "at least 0.01"),
        (r#"stable_window: "2s""#, "from 6s to 1h"),
        ("panic_threshold: 1", "greater than 1"),
        (r#"min: 1, retention: "1min""#, "no effect"),
    ] {
        assert_rejected("from-zero", &[&format!("services.fn.autoscaler=Kpa({settings})")], message);
    }
    let unused = ["services.fn.proxy.maxconn=None", "services.fn.proxy.hold=false"];
    assert_rejected("from-zero", &unused, "has no effect unless `maxconn` is set or `hold` is true");
}
