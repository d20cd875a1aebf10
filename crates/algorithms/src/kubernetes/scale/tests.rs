//! Scripted tests of each autoscaler, and properties that hold for all of them.

use proptest::prelude::*;
use serde::de::DeserializeOwned;
use sim_core::{Bytes, Cores, SimDuration, Time};

use super::*;
use crate::kubernetes::pod::{Phase, Resources};
use crate::scale::Autoscaler;
use crate::traffic::CountTrace;

/// Parses RON with the options used for scenario files.
fn ron<T: DeserializeOwned>(text: &str) -> T {
    crate::test_settings::read(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn pod(used: u64) -> PodReading {
    PodReading {
        phase: Phase::Running,
        deleting: false,
        ready: Some(true),
        started: Some(Time::ZERO),
        ready_changed: Some(Time::ZERO),
        requests: Some(Resources { cpu: Cores::milli(1_000), memory: Bytes::new(1 << 30) }),
        sample: Some(PodSample {
            at: Time::ZERO,
            window: SimDuration::from_secs(15),
            cpu: Cores::milli(used),
            memory: Bytes::new(1 << 29),
            requests: 10_000,
            in_flight: 1_000,
        }),
    }
}

/// Evaluates an autoscaler every period, applies its decisions, and returns a transcript of the changes. Each step
/// gives a start time in seconds, the signal's value, and each pod's CPU usage in millicores.
fn script(settings: &str, replicas: u32, until: u64, steps: &[(u64, f64, u64)]) -> String {
    let settings: Autoscaler = ron(settings);
    settings.validate().unwrap();
    let mut scaler = settings.build(&ScaleContext::default());
    let mut now = Time::ZERO;
    let mut replicas = replicas;
    let mut transcript = String::new();
    while now <= Time::ZERO + SimDuration::from_secs(until) {
        let reached = |&&(from, ..): &&(u64, f64, u64)| Time::ZERO + SimDuration::from_secs(from) <= now;
        let &(_, signal, used) = steps.iter().rfind(reached).expect("the first step is at 0");
        let pods = vec![pod(used); replicas as usize];
        let signals = [Some((signal * 1e3) as i64)];
        let reading = Reading { desired: replicas, current: replicas, pods: &pods, signals: &signals };
        let decision = scaler.decide(now, &reading);
        if decision.replicas != replicas {
            let line = format!("{now}: {replicas} -> {} {}\n", decision.replicas, decision.reason);
            transcript.push_str(&line);
        }
        replicas = decision.replicas;
        now = now + scaler.period();
    }
    transcript
}

#[test]
fn the_default_autoscaler_keeps_the_replica_count() {
    assert_eq!(ron::<Autoscaler>("None()"), Autoscaler::default());
    assert_eq!(script("None()", 3, 60, &[(0, 0.0, 1_000)]), "");
}

#[test]
fn threshold_autoscaler_waits_for_the_cooldown_between_scaling_steps() {
    let steps = [(0, 0.0, 800), (100, 0.0, 300)];
    insta::assert_snapshot!(script(r#"Threshold(min: 2, max: 9, step: Pods(2))"#, 4, 1_100, &steps), @r"
    0s: 4 -> 6 AboveThreshold
    1min: 6 -> 8 AboveThreshold
    6min: 8 -> 6 BelowThreshold
    11min: 6 -> 4 BelowThreshold
    16min: 4 -> 2 BelowThreshold
    ");
    insta::assert_snapshot!(script(r#"Threshold(max: 100, step: Percent("25%"))"#, 10, 90, &steps), @r"
    0s: 10 -> 13 AboveThreshold
    1min: 13 -> 16 AboveThreshold
    ");
}

#[test]
fn scale_out_needs_high_cpu_or_memory_and_scale_in_needs_both_low() {
    // Pods use half of the memory that they request, whatever their CPU does.
    let steps = [(0, 0.0, 100), (400, 0.0, 800)];
    let with = |memory: &str| script(&format!("Threshold(max: 9, step: Pods(1), memory: {memory})"), 4, 450, &steps);
    insta::assert_snapshot!(with("()"), @"6min45s: 4 -> 5 AboveThreshold");
    insta::assert_snapshot!(with(r#"(above: "45%")"#), @r"
    0s: 4 -> 5 AboveThreshold
    1min: 5 -> 6 AboveThreshold
    2min: 6 -> 7 AboveThreshold
    3min: 7 -> 8 AboveThreshold
    4min: 8 -> 9 AboveThreshold
    ");
    insta::assert_snapshot!(with(r#"(below: "60%")"#), @r"
    0s: 4 -> 3 BelowThreshold
    5min: 3 -> 2 BelowThreshold
    6min45s: 2 -> 3 AboveThreshold
    ");
}

#[test]
fn a_daily_schedule_repeats() {
    let text = r#"Scheduled(min: 10, max: 100, steps: [("8h", 80), ("20h", 20)], every: "24h", period: "30min",
        windows: [(from: "10h", until: "11h", replicas: 200)])"#;
    insta::assert_snapshot!(script(text, 10, 40 * 3_600, &[(0, 0.0, 0)]), @r"
    8h: 10 -> 80 Schedule
    10h: 80 -> 100 Schedule
    11h: 100 -> 80 Schedule
    20h: 80 -> 20 Schedule
    1d8h: 20 -> 80 Schedule
    ");
}

#[test]
fn queue_length_autoscaler_scales_up_from_zero_and_back_to_zero() {
    let steps = [(0, 0.0, 0), (100, 40.0, 0), (200, 4.0, 0), (700, 0.0, 0), (710, 1.0, 0), (740, 0.0, 0)];
    insta::assert_snapshot!(script("QueueLength(max: 20, average: 5)", 2, 1_200, &steps), @r"
    30s: 2 -> 0 Deactivated
    2min: 0 -> 1 Activated
    2min15s: 1 -> 4 ScaleUpLimit
    2min30s: 4 -> 8 DesiredWithinRange
    8min30s: 8 -> 1 DesiredWithinRange
    17min30s: 1 -> 0 Deactivated
    ");
    insta::assert_snapshot!(script("QueueLength(min: 3, idle: true, average: 5)", 3, 1_200, &steps), @r"
    30s: 3 -> 0 Deactivated
    2min: 0 -> 3 Activated
    2min15s: 3 -> 6 ScaleUpLimit
    2min30s: 6 -> 8 DesiredWithinRange
    8min30s: 8 -> 3 TooFewReplicas
    17min30s: 3 -> 0 Deactivated
    ");
}

#[test]
fn a_request_between_two_keda_polls_triggers_a_scale_up_from_zero() {
    let settings: Autoscaler = ron("QueueLength(average: 5)");
    let mut scaler = settings.build(&ScaleContext::default());
    // A single request arrives and is rejected before the evaluation at 15 s. KEDA's next poll is at 30 s.
    let replicas = [0, 1_000, 0].into_iter().zip([0, 15, 30]).map(|(waiting, at)| {
        let reading = Reading { desired: 0, current: 0, pods: &[], signals: &[Some(waiting)] };
        scaler.decide(Time::ZERO + SimDuration::from_secs(at), &reading).replicas
    });
    assert_eq!(replicas.collect::<Vec<_>>(), [0, 0, 1]);
}

/// The hourly load of a daily cycle, three times as high at noon as at midnight.
fn day(hour: u64) -> u64 {
    let from_noon = 12u64.abs_diff(hour % 24);
    100 * (36 - 2 * from_noon)
}

#[test]
fn the_forecast_anticipates_a_recorded_daily_pattern() {
    let settings: Predictive = ron(r#"(max: 1000, per_replica: "10/s", step: "1h", horizon: "2h", season: "24h",
        period: "1h", hold: "0s", history: (file: "days.csv"))"#);
    let hour = SimDuration::from_secs(3_600);
    let mut traces = Traces::default();
    let counts = (0..48).map(|hour| day(hour) * 3_600).collect();
    traces.insert_counts("days.csv", "requests", CountTrace { interval: hour, counts });
    assert_eq!(settings.history.as_ref().unwrap().validate(&traces), Ok(()));
    let mut scaler = Autoscaler::Predictive(settings).build(&ScaleContext { traces });
    let mut replicas = 1;
    for now in 1..48 {
        // The load of the past hour, 50% higher than in the recorded days.
        let load = day(now - 1) * 3 / 2;
        let signals = [Some(load as i64 * 1_000)];
        let reading = Reading { desired: replicas, current: replicas, pods: &[], signals: &signals };
        let decision = scaler.decide(Time::ZERO + hour * now, &reading);
        let forecast = decision.forecast.expect("a history gives a forecast");
        let coming = day(now + 2) as f64 * 1.5;
        // Skip the first day: the initial jump in load distorts the seasonal indices of its first hours.
        if now > 24 {
            assert!((forecast.value - coming).abs() / coming < 0.08, "{now}: {} for {coming}", forecast.value);
            assert!(forecast.error.unwrap() < 0.08, "{now}: {forecast:?}");
            assert!(f64::from(decision.replicas) * 10.0 >= load as f64);
        }
        replicas = decision.replicas;
    }
}

#[test]
fn the_forecast_follows_the_trend_before_a_full_season() {
    let text = r#"Predictive(max: 1000, per_replica: "1/s", step: "15s", horizon: "60s", level: "50%", trend: "50%")"#;
    let settings: Autoscaler = ron(text);
    let mut scaler = settings.build(&ScaleContext::default());
    let mut last = None;
    for tick in 1..=100 {
        let signals = [Some(tick * 1_000)];
        let reading = Reading { desired: 1, current: 1, pods: &[], signals: &signals };
        last = Some(scaler.decide(Time::ZERO + SimDuration::from_secs(15) * tick as u64, &reading));
    }
    let last = last.unwrap();
    let forecast = last.forecast.unwrap();
    // The load rises by 1 req/s in each 15 s interval, and has reached 100. The 60 s horizon falls in the fifth
    // interval from now, so the forecast is 105.
    assert!((forecast.value - 105.0).abs() < 0.01, "{forecast:?}");
    assert!(forecast.error.unwrap() < 0.001);
    assert_eq!((last.replicas, last.reason), (105, Reason::Forecast));
}

#[test]
fn predictive_scaling_holds_replicas_after_a_spike() {
    let text = r#"Predictive(min: 2, max: 50, per_replica: "10/s", hold: "60s", horizon: "60s")"#;
    let steps = [(0, 100.0, 0), (120, 300.0, 0), (135, 100.0, 0), (600, 1.0, 0)];
    insta::assert_snapshot!(script(text, 10, 900, &steps), @r"
    2min: 10 -> 30 PresentLoad
    3min15s: 30 -> 13 ScaleDownStabilized
    4min: 13 -> 12 ScaleDownStabilized
    5min: 12 -> 11 Forecast
    9min: 11 -> 10 PresentLoad
    11min: 10 -> 9 ScaleDownStabilized
    12min: 9 -> 4 ScaleDownStabilized
    13min: 4 -> 2 PresentLoad
    ");
}

#[test]
fn invalid_autoscaler_settings_are_rejected() {
    let refused = [
        ("max", r#"Threshold(min: 3, max: 2)"#),
        ("below", r#"Threshold(max: 2, above: "50%", below: "50%")"#),
        ("memory.below", r#"Threshold(max: 2, memory: (above: "50%", below: "60%"))"#),
        ("step", r#"Threshold(max: 2, step: Pods(0))"#),
        ("period", r#"Threshold(max: 2, period: "0s")"#),
        ("steps", r#"Scheduled(max: 2)"#),
        ("steps", r#"Scheduled(max: 2, steps: [("1h", 1), ("1h", 2)])"#),
        ("every", r#"Scheduled(max: 2, steps: [("1h", 1)], every: "1h")"#),
        ("every", r#"Scheduled(max: 2, steps: [("0s", 1)], every: "0s")"#),
        ("windows", r#"Scheduled(max: 2, windows: [(from: "1h", until: "1h", replicas: 2)])"#),
        ("per_replica", r#"Predictive(max: 2, per_replica: "0/s")"#),
        ("step", r#"Predictive(max: 2, per_replica: "1/s", step: "10s")"#),
        ("season", r#"Predictive(max: 2, per_replica: "1/s", season: "90s")"#),
        ("season", r#"Predictive(max: 2, per_replica: "1/s", season: "0s")"#),
        ("level", r#"Predictive(max: 2, per_replica: "1/s", level: "101%")"#),
        ("load", r#"Predictive(max: 2, per_replica: "1/s", load: Workload(""))"#),
        ("average", r#"QueueLength(average: 0)"#),
        ("activation", r#"QueueLength(average: 1, activation: -1)"#),
        ("idle", r#"QueueLength(average: 1, idle: true)"#),
        ("polling", r#"QueueLength(average: 1, polling: "1500ms")"#),
        ("behavior.scale_up.window", r#"QueueLength(average: 1, behavior: (scale_up: (window: "2h")))"#),
    ];
    for (field, text) in refused {
        let error = ron::<Autoscaler>(text).validate().expect_err(text).to_string();
        assert!(error.starts_with(&format!("{field}: ")), "{error}");
    }
}

/// Example autoscaler settings for the tests. Each has a minimum of 2 replicas and a maximum of 7, so none scales to
/// zero.
const SAMPLES: [&str; 6] = [
    r#"Hpa(min: 2, max: 7, metrics: [Cpu(utilization: "50%"), External(signal: Waiting(""), average: 3)])"#,
    r#"Hpa(min: 2, max: 7, behavior: (scale_down: (window: "0s"), scale_up: (policies: [Pods(value: 1, period: "1s")])))"#,
    r#"Threshold(min: 2, max: 7, step: Pods(3), cooldown_out: "0s", cooldown_in: "0s")"#,
    r#"Scheduled(min: 2, max: 7, steps: [("20s", 0), ("1min", 100)], every: "2min")"#,
    r#"Predictive(min: 2, max: 7, per_replica: "1/s", step: "15s", season: "1min", hold: "0s")"#,
    r#"QueueLength(min: 2, max: 7, average: 1, polling: "15s")"#,
];

fn readings() -> impl Strategy<Value = (u32, Vec<PodReading>, Option<i64>)> {
    let phase = prop_oneof![Just(Phase::Running), Just(Phase::Pending), Just(Phase::Failed), Just(Phase::Unknown)];
    let pods = (phase, any::<bool>(), any::<Option<bool>>(), any::<bool>(), 0..2_000u64);
    let pods = pods.prop_map(|(phase, deleting, ready, is_measured, used)| {
        let known = pod(used);
        let sample = known.sample.filter(|_| is_measured);
        PodReading { phase, deleting, ready, sample, ..known }
    });
    let signal = prop_oneof![Just(None), (-5_000..50_000i64).prop_map(Some), Just(Some(i64::MAX))];
    (1..12u32, prop::collection::vec(pods, 0..9), signal)
}

proptest! {
    #[test]
    fn replica_counts_stay_within_bounds_for_any_reading(looks in prop::collection::vec(readings(), 1..40)) {
        for sample in SAMPLES {
            let settings: Autoscaler = ron(sample);
            prop_assert_eq!(settings.validate(), Ok(()));
            let mut scaler = settings.build(&ScaleContext::default());
            for (tick, (desired, pods, signal)) in looks.iter().enumerate() {
                let reading = Reading { desired: *desired, current: pods.len() as u32, pods, signals: &[*signal] };
                let replicas = scaler.decide(Time::ZERO + scaler.period() * tick as u64, &reading).replicas;
                prop_assert!((2..=7).contains(&replicas), "{} gives {}", sample, replicas);
            }
        }
    }
}
