//! Tests of HPA settings, of sequences of evaluations, and against a trace from the Kubernetriks simulator. The `hpa-*`
//! conformance tests check single evaluations against the Kubernetes test suite.

use sim_core::{Bytes, Cores, Ratio, SimDuration, Time};

use super::behavior::{Policy, Select};
use super::calculator::Tolerances;
use super::controller::Controller;
use super::measure::{Measure, PodMetric, Resource, Shared, SharedKind};
use super::settings::Hpa;
use super::*;
use crate::kubernetes::pod::{Phase, Resources};
use crate::kubernetes::scale::{PodReading, PodSample, Reading, Reason, Scale, Settings, Signal};

fn secs(secs: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(secs)
}

/// Creates a pod that has been ready for a long time. `used` is its CPU usage and `requested` its CPU request, both in
/// millicores.
fn pod(now: Time, used: u64, requested: u64) -> PodReading {
    PodReading {
        phase: Phase::Running,
        deleting: false,
        ready: Some(true),
        started: Some(Time::ZERO),
        ready_changed: Some(Time::ZERO),
        requests: Some(Resources { cpu: Cores::milli(requested), memory: Bytes::new(1) }),
        sample: Some(PodSample {
            at: now,
            window: SimDuration::ZERO,
            cpu: Cores::milli(used),
            memory: Bytes::new(0),
            requests: 0,
            in_flight: 0,
        }),
    }
}

/// Returns the replica count after an evaluation at each of `times`. The pods share `load` (in millicores) evenly, and
/// none uses more than its request.
fn replica_counts(
    settings: &Hpa,
    mut replicas: u32,
    requested: u64,
    times: &[u64],
    load: impl Fn(u64) -> u64,
) -> Vec<u32> {
    let mut controller = Controller::new(settings.spec());
    let evaluate = |&at: &u64| {
        let now = secs(at);
        let used = (load(at) / u64::from(replicas)).min(requested);
        let pods = vec![pod(now, used, requested); replicas as usize];
        let reading = Reading { desired: replicas, current: replicas, pods: &pods, signals: &[] };
        replicas = controller.decide(now, &reading).replicas;
        replicas
    };
    times.iter().map(evaluate).collect()
}

/// Replays the HPA test of the Kubernetriks simulator (tests/test_hpa.rs). The total CPU load alternates between 8
/// times one pod's CPU request for 500 s and twice that request for 200 s. The HPA evaluates every minute once the pods
/// run, with a 60% target and no stabilisation.
fn kubernetriks(target: Metric) -> Vec<u32> {
    let settings = Hpa { metrics: vec![target], downscale_stabilization: SimDuration::ZERO, ..Hpa::up_to(100) };
    let requested = 100_000;
    let load = |at| if at % 700 < 500 { 8 * requested } else { 2 * requested };
    let times: Vec<u64> = (120..=1_080).step_by(60).collect();
    let mut replicas = vec![5];
    replicas.extend(replica_counts(&settings, 5, requested, &times, load));
    replicas.dedup();
    replicas
}

#[test]
fn an_average_cpu_target_gives_the_same_replica_counts_as_the_kubernetriks_simulator() {
    let average = Metric::Cpu { utilization: None, average: Some(Cores::milli(60_000)) };
    assert_eq!(kubernetriks(average), [5, 9, 14, 4, 7, 12, 14]);
}

#[test]
fn truncating_utilisation_to_a_whole_percent_stops_scaling_earlier_than_the_kubernetriks_simulator() {
    // On 12 replicas, the high load gives a utilisation of 8/12, which is truncated to 66%. That is just within the
    // tolerance of the 60% target, so scaling stops. Kubernetriks uses 66.7% and scales further.
    let utilization = Metric::Cpu { utilization: Some(Ratio::new(0.6)), average: None };
    assert_eq!(kubernetriks(utilization), [5, 9, 14, 4, 7, 12]);
}

#[test]
fn scale_down_waits_five_minutes_after_load_drops() {
    let times: Vec<u64> = (1..=30).map(|tick| tick * 15).collect();
    let load = |at| if at <= 30 { 4_000 } else { 800 };
    let replicas = replica_counts(&Hpa::up_to(10), 5, 1_000, &times, load);
    // The last high recommendation is made at 30 s, and still counts when it is exactly 300 s old.
    assert_eq!(replicas[times.iter().position(|&at| at == 330).unwrap()], 5);
    assert_eq!(replicas[times.iter().position(|&at| at == 345).unwrap()], 1);
}

#[test]
fn behavior_policies_limit_the_scaling_rate() {
    let behavior = r#"(scale_up: (policies: [Pods(value: 2, period: "30s")]),
        scale_down: (window: "0s", policies: [Percent(value: "50%", period: "15s")]))"#;
    let settings = Hpa { cpu: Some(Ratio::new(0.1)), behavior: Some(ron(behavior)), ..Hpa::up_to(10) };
    let times: Vec<u64> = (1..=10).map(|tick| tick * 15).collect();
    let load = |at| if at <= 75 { 8_000 } else { 80 };
    assert_eq!(replica_counts(&settings, 2, 1_000, &times, load), [4, 4, 6, 6, 8, 4, 2, 1, 1, 1]);
}

fn ron<T: serde::de::DeserializeOwned>(text: &str) -> T {
    crate::test_settings::read(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn shorthand_and_full_hpa_settings_are_parsed() {
    let short: Hpa = ron(r#"(min: 10, max: 1000, cpu: "70%")"#);
    assert_eq!(short.spec().measures, [Measure::Utilization(Resource::Cpu, 70)]);
    assert_eq!(Hpa::up_to(3).spec().measures, [Measure::Utilization(Resource::Cpu, 80)]);
    let full: Hpa = ron(r#"(min: 0, max: 50, memory: "90%", metrics: [
        Cpu(average: "500m"), Memory(average: "1MB"), Requests(average: "100/s"), InFlight(average: 2.5),
        External(signal: Waiting("mail"), average: 30), Object(signal: Rate(""), value: 1000),
    ], behavior: (scale_up: (select: Disabled, tolerance: "2%")))"#);
    assert_eq!(full.validate(), Ok(()));
    assert_eq!(full.signals(), [Signal::Waiting("mail".to_owned()), Signal::Rate(String::new())]);
    let shared = |kind, signal| Shared { kind, signal };
    let spec = full.spec();
    assert_eq!(
        spec.measures,
        [
            Measure::Utilization(Resource::Memory, 90),
            Measure::PerPod(PodMetric::Usage(Resource::Cpu), 500),
            Measure::PerPod(PodMetric::Usage(Resource::Memory), 1_000_000_000),
            Measure::PerPod(PodMetric::Requests, 100_000),
            Measure::PerPod(PodMetric::InFlight, 2_500),
            Measure::PerReplica(shared(SharedKind::External, 0), 30_000),
            Measure::Value(shared(SharedKind::Object, 1), 1_000_000),
        ]
    );
    assert_eq!(spec.calculator.tolerances, Tolerances { down: 0.1, up: 0.02 });
    let rules = spec.rules.unwrap();
    let period = SimDuration::from_secs(15);
    let default = [Policy::Pods { value: 4, period }, Policy::Percent { value: Ratio::ONE, period }];
    assert_eq!(
        (rules.up.select, &rules.up.policies[..], rules.up.window),
        (Select::Disabled, &default[..], SimDuration::ZERO)
    );
    assert_eq!((&rules.down.policies[..], rules.down.window), (&default[1..], SimDuration::from_secs(300)));
}

#[test]
fn invalid_hpa_settings_are_rejected() {
    let refused = [
        ("max", r#"(min: 5, max: 4)"#),
        ("max", r#"(min: 0, max: 0)"#),
        ("min", r#"(min: 0, max: 4)"#),
        ("cpu", r#"(max: 4, cpu: "70.5%")"#),
        ("metrics[0]", r#"(max: 4, metrics: [Cpu(utilization: "70%", average: "1")])"#),
        ("metrics[0]", r#"(max: 4, metrics: [External(signal: Workload(""), average: 1)])"#),
        ("metrics[0]", r#"(max: 4, metrics: [InFlight(average: 0)])"#),
        ("sync_period", r#"(max: 4, sync_period: "0s")"#),
        ("behavior.scale_up.window", r#"(max: 4, behavior: (scale_up: (window: "2h")))"#),
        ("behavior.scale_up.policies", r#"(max: 4, behavior: (scale_up: (policies: [])))"#),
        (
            "behavior.scale_down.policies[0]",
            r#"(max: 4, behavior: (scale_down: (policies: [Pods(value: 1, period: "31min")])))"#,
        ),
        (
            "behavior.scale_down.policies[0]",
            r#"(max: 4, behavior: (scale_down: (policies: [Pods(value: 0, period: "1min")])))"#,
        ),
    ];
    for (field, text) in refused {
        let error = ron::<Hpa>(text).validate().expect_err(text).to_string();
        assert!(error.starts_with(&format!("{field}: ")), "{error}");
    }
}

#[test]
fn a_failed_metric_blocks_scale_down_but_not_scale_up() {
    let metrics = vec![
        Metric::Cpu { utilization: Some(Ratio::new(0.5)), average: None },
        Metric::External { signal: Signal::Rate(String::new()), value: None, average: Some(1.0) },
    ];
    let settings = Hpa { metrics, downscale_stabilization: SimDuration::ZERO, ..Hpa::up_to(10) };
    let decide = |used| {
        let now = secs(1_000);
        let pods = [pod(now, used, 1_000); 4];
        let reading = Reading { desired: 4, current: 4, pods: &pods, signals: &[None] };
        let decision = Controller::new(settings.spec()).decide(now, &reading);
        (decision.replicas, decision.reason)
    };
    assert_eq!(decide(100), (4, Reason::FailedGetExternalMetric));
    assert_eq!(decide(900), (8, Reason::DesiredWithinRange));
}
