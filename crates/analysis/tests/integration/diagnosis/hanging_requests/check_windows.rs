//! Tests that a check's time window counts the requests that started in it, however late they end.

use sim_core::results::Verdict::{self, Fail, Pass};

use super::{fault, shop};

/// The verdict and the value of each check.
fn checks(overrides: &[&str], expect: &[(&str, &str)]) -> (Vec<Verdict>, Vec<f64>) {
    let expect: String = expect.iter().map(|(check, during)| format!("({check}, during: {during}),")).collect();
    let results = shop(&[overrides, &[&format!("expect=[{expect}]")]].concat());
    results.checks.iter().map(|check| (check.verdict, check.value.unwrap_or(f64::NAN))).unzip()
}

const SLO: &str = r#"slo: "users", good: "99%", within: "500ms""#;

#[test]
fn a_pause_fails_only_the_checks_whose_window_covers_it() {
    let expect = [
        (SLO, "Faults"),
        (r#"metric: "users.latency.p99", below: "1s""#, "Faults"),
        (r#"metric: "users.error_rate", below: "1%""#, "Faults"),
        (r#"metric: "web.ok_share", above: "99%""#, "Faults"),
        (r#"metric: "users.throughput", above: "10/s""#, "Faults"),
        (SLO, r#"Between("3min", "4min")"#),
        (SLO, "BeforeFaults"),
        (SLO, r#"Between("0s", "3min")"#),
        (SLO, r#"Recovered("2s")"#),
    ];
    let (verdicts, values) = checks(&[&fault("Pause", "3min", "1min")], &expect);
    assert_eq!(verdicts, [Fail, Fail, Fail, Fail, Fail, Fail, Pass, Pass, Pass], "{values:?}");
    assert!(values[0] < 1.0 && values[2] > 95.0 && values[6..] == [100.0; 3], "{values:?}");
}

#[test]
fn the_window_of_a_fault_shorter_than_a_sampling_step_excludes_healthy_requests() {
    let ok = r#"metric: "users.ok_share", above: "90%""#;
    let expect = [
        (ok, "Faults"),
        (r#"metric: "users.rate", above: "1/s""#, "Faults"),
        (ok, "BeforeFaults"),
        (ok, "AfterFaults"),
    ];
    let (verdicts, values) = checks(&["sample_every=1min", &fault(r#"Errors("100%")"#, "200s", "3s")], &expect);
    assert_eq!(verdicts, [Fail, Pass, Pass, Pass], "{values:?}");
    assert!(values[0] < 5.0 && (12.0..28.0).contains(&values[1]) && values[2..] == [100.0; 2], "{values:?}");
}

#[test]
fn requests_in_flight_at_an_injection_count_towards_the_fault_window() {
    let slow = r#"services.db.endpoints.query=[Work("400ms")]"#;
    let failed = r#"metric: "users.failed", below: 1"#;
    let (verdicts, values) =
        checks(&[slow, &fault("Crash", "3min", "")], &[(failed, "BeforeFaults"), (failed, "Faults")]);
    assert_eq!(verdicts, [Pass, Fail], "{values:?}");
}
