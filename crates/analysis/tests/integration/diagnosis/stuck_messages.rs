//! Tests that a few messages that are never processed keep an incident open, and that slow ones do not.

use sim_core::harm::Harm;
use sim_core::results::Results;

use crate::helpers::{causes_of, run_with};

/// Each of five messages takes five minutes longer than the broker allows.
const REPORTS: &str = r#"Scenario(
    name: "Reports", duration: "3h", warm_up: "0s", sample_every: "5s",
    components: { "jobs": Queue(to: "worker", prefetch: 1, consumer_timeout: "30min") },
    services: {
        "api": (workers: None, endpoints: { "order": [Use(of: "jobs")] }),
        "worker": (replicas: 10, workers: None, endpoints: { "run": [Work("35min")] }),
    },
    workloads: { "users": (to: "api", arrivals: Herd(at: "1s", count: 5)) },
)"#;
const TIMEOUT: &str = "longer than the consumer timeout of jobs (30min)";
const TWENTY_MINUTES: &str = r#"services.worker.endpoints.run=[Work("20min")]"#;

/// The harm of each incident, and whether it has ended.
fn endings(results: &Results) -> Vec<(Harm, bool)> {
    results.troubles.iter().map(|incident| (incident.harm(), incident.to_s.is_some())).collect()
}

#[track_caller]
fn assert_stuck(overrides: &[&str], cause: &str) {
    let results = run_with(REPORTS, overrides);
    assert_eq!(endings(&results), [(Harm::Redelivery, false)], "{overrides:?}");

    let causes = causes_of(&results, Harm::Redelivery);
    assert!(causes.contains(cause), "{overrides:?}: {causes}");
}

#[test]
fn messages_that_always_time_out_are_one_incident_that_does_not_end() {
    assert_stuck(&[], TIMEOUT);
    assert_stuck(&["workloads.users.arrivals.count=1", "duration=55min"], TIMEOUT);
    // The run ends 9 s after a redelivery.
    assert_stuck(&["duration=9010s"], TIMEOUT);

    assert_eq!(endings(&run_with(REPORTS, &["components.jobs.consumer_timeout=1h"])), []);
}

#[test]
fn earlier_slow_messages_do_not_hide_one_that_times_out() {
    let slow = r#"faults=[(what: Slow(1.75), target: (service: "worker"), when: At("100min"))]"#;
    let later = r#"workloads.later=(to: "api", arrivals: Herd(at: "105min", count: 1))"#;
    assert_stuck(&[TWENTY_MINUTES, slow, later], TIMEOUT);
}

#[test]
fn messages_that_always_fail_after_a_long_time_are_stuck_too() {
    let call = r#"services.worker.endpoints.run=[Call(to: "db", policies: [Timeout("10min")])]"#;
    let database = r#"services.db=(workers: None, endpoints: { "query": [Sleep("11min")] })"#;
    assert_stuck(&[call, database, "workloads.users.arrivals.count=3"], "time limit on calls from worker to db");
}

#[test]
fn a_backlog_of_messages_that_time_out_names_the_timeout() {
    let results = run_with(REPORTS, &["workloads.users.arrivals.count=20", "services.worker.replicas=40"]);
    let causes = causes_of(&results, Harm::Backlog);
    assert!(causes.contains(TIMEOUT), "{causes}");
}

#[test]
fn an_incident_ends_if_the_messages_that_timed_out_are_acknowledged() {
    let slow = r#"faults=[(what: Slow(1.75), target: (service: "worker"), when: At("0s"), lasts: "20min")]"#;
    assert_eq!(endings(&run_with(REPORTS, &[TWENTY_MINUTES, slow])), [(Harm::Redelivery, true)]);
}

#[test]
fn long_messages_that_a_crash_has_redelivered_once_are_not_stuck() {
    let results = run_with(
        REPORTS,
        &[
            "duration=5min",
            "workloads.users.arrivals.count=2",
            "components.jobs.prefetch=2",
            "services.worker.replicas=1",
            r#"faults=[(what: Crash, target: (service: "worker"), when: At("1min"))]"#,
        ],
    );
    assert_eq!(endings(&results), []);
}
