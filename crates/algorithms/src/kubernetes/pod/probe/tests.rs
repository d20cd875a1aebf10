use super::*;

/// Ticks once per second. `outcomes` has one character per probe: '+' (success), '-' (failure) or '!' (error). Returns
/// the result after each tick: 'S' (success), 'F' (failure) or '?' (unknown).
fn verdicts(prober: &mut Prober, pod: &ProbedPod, outcomes: &str) -> String {
    let mut outcomes = outcomes.chars();
    let mut verdicts = String::new();
    for second in 0..30 {
        if prober.tick(Time::ZERO + SimDuration::from_secs(second), pod) == Tick::Probe {
            let Some(outcome) = outcomes.next() else { break };
            prober.outcome(match outcome {
                '+' => ProbeOutcome::Success,
                '-' => ProbeOutcome::Failure,
                _ => ProbeOutcome::Error,
            });
        }
        verdicts.push(match prober.verdict() {
            Verdict::Success => 'S',
            Verdict::Failure => 'F',
            Verdict::Unknown => '?',
        });
    }
    verdicts
}

fn running(id: u32, started: bool) -> ProbedPod {
    let container = ContainerView { id: ContainerId(id), state: ContainerState::Running(Time::ZERO), started };
    let phase = Some(Phase::Running);
    let restart_policy = RestartPolicy::Always;
    ProbedPod { phase, terminating: false, restart_policy, container: Some(container) }
}

#[test]
fn probe_result_changes_only_after_enough_consecutive_successes_or_failures() {
    let settings = ProbeSettings { success_threshold: 2, ..ProbeSettings::default() };
    for kind in [ProbeKind::Readiness, ProbeKind::Deep] {
        let mut prober = Prober::new(kind, settings.clone());
        assert_eq!(verdicts(&mut prober, &running(1, true), "+-++--+--!-+"), "FFFSSSSSSSFF");
    }
}

#[test]
fn liveness_probes_wait_for_the_startup_probe() {
    let settings = ProbeSettings { initial_delay: SimDuration::from_secs(3), ..ProbeSettings::default() };
    let mut startup = Prober::new(ProbeKind::Startup, settings);
    let mut liveness = Prober::new(ProbeKind::Liveness, ProbeSettings::default());
    assert_eq!(verdicts(&mut startup, &running(1, false), "--+")[..7].to_owned(), "?????SS");
    assert!(startup.is_on_hold());
    assert_eq!(verdicts(&mut liveness, &running(1, false), "---"), "S".repeat(30));
    assert_eq!(verdicts(&mut liveness, &running(1, true), "---")[..4].to_owned(), "SSFF");
}

#[test]
fn the_liveness_failure_count_resets_after_a_container_restart() {
    let mut liveness = Prober::new(ProbeKind::Liveness, ProbeSettings::default());
    assert_eq!(verdicts(&mut liveness, &running(1, true), "---"), "SS".to_owned() + &"F".repeat(28));
    assert_eq!(liveness.verdict_of(ContainerId(2)), Verdict::Success);
    assert_eq!(verdicts(&mut liveness, &running(2, true), "--+--"), "SSSSS");
}

#[test]
fn no_probe_starts_while_one_is_running_and_each_result_change_is_reported_once() {
    let mut readiness = Prober::new(ProbeKind::Readiness, ProbeSettings::default());
    let pod = running(1, true);
    let now = Time::ZERO;
    assert_eq!(readiness.tick(now, &pod), Tick::Probe);
    assert_eq!(readiness.tick(now, &pod), Tick::Skip(Skip::UnderWay));
    let change = ResultChange { kind: ProbeKind::Readiness, from: Verdict::Failure, to: Verdict::Success };
    assert_eq!(readiness.outcome(ProbeOutcome::Success), Some(change));
    assert_eq!(readiness.tick(now, &pod), Tick::Probe);
    assert_eq!(readiness.outcome(ProbeOutcome::Success), None);
}

#[test]
fn invalid_probe_settings_are_rejected() {
    let defaults = ProbeSettings::default();
    let twice = ProbeSettings { success_threshold: 2, ..defaults.clone() };
    assert_eq!(defaults.validate(ProbeKind::Startup), Ok(()));
    assert_eq!(twice.validate(ProbeKind::Deep), Ok(()));
    for (field, kind, settings) in [
        ("success_threshold", ProbeKind::Liveness, twice),
        ("period", ProbeKind::Readiness, ProbeSettings { period: SimDuration::ZERO, ..defaults.clone() }),
        ("timeout", ProbeKind::Readiness, ProbeSettings { timeout: SimDuration::ZERO, ..defaults.clone() }),
        ("failure_threshold", ProbeKind::Deep, ProbeSettings { failure_threshold: 0, ..defaults.clone() }),
    ] {
        let error = settings.validate(kind).expect_err(field).to_string();
        assert!(error.starts_with(&format!("{field}: ")), "{error}");
    }
    let read: ProbeSettings = crate::test_settings::read("(period: \"5s\")").unwrap();
    assert_eq!(read, ProbeSettings { period: SimDuration::from_secs(5), ..defaults });
}
