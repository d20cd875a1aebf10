//! Tests failed, slow and hanging requests: when they are counted, which of them form incidents, and how the results
//! show them.

mod check_windows;
mod false_alarms;
mod health_timeline;

use gameday_test_support::WrittenTables;
use sim_core::results::{DegradedPeriod, Results};

use super::run;
use crate::support;

/// A healthy system with capacity to spare, and without timeouts.
const SHOP: &str = r#"Scenario(
    name: "shop", duration: "10min",
    services: {
        "web": (replicas: 2, workers: None, endpoints: { "get": [Work(Exponential(mean: "5ms")), Call(to: "db")] }),
        "db": (replicas: 2, workers: 50, endpoints: { "query": [Work(Exponential(mean: "15ms"))] }),
    },
    workloads: { "users": (to: "web", rate: "20/s") },
)"#;

fn shop(overrides: &[&str]) -> Results {
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let loaded = gameday_analysis::load_from(&mut SHOP.as_bytes(), "shop", &overrides);
    support::simulate(&loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false))))
}

/// The override that injects a fault into `db`. The fault is permanent if `lasts` is empty.
fn fault(what: &str, at: &str, lasts: &str) -> String {
    let lasts = if lasts.is_empty() { String::new() } else { format!(r#", lasts: "{lasts}""#) };
    format!(r#"faults=[(what: {what}, target: (service: "db"), when: At("{at}"){lasts})]"#)
}

/// The start and end of each incident in seconds: zero if it was there from the start, infinite if it did not end.
fn periods(results: &Results) -> Vec<(f64, f64)> {
    let period = |incident: &DegradedPeriod| (incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(f64::INFINITY));
    results.troubles.iter().map(period).collect()
}

/// Asserts that there is exactly one incident, within `slack` seconds of this period.
#[track_caller]
fn assert_incident(results: &Results, (from, to): (f64, f64), slack: f64) {
    let is_near = |seen: f64, expected: f64| seen == expected || (seen - expected).abs() <= slack;
    let found = periods(results);
    assert!(matches!(found[..], [(a, b)] if is_near(a, from) && is_near(b, to)), "{found:?}, not {from} to {to}");
}

fn root(results: &Results) -> Option<&str> {
    Some(results.troubles.first()?.why.chain.last()?.at.as_str())
}

/// The periods in which a subject of the health timeline was not up, as (subject, state, from, to).
fn unhealthy(results: &Results) -> Vec<(&str, &str, f64, f64)> {
    let rows = results.entries("health", ["subject", "state", "from_s", "to_s"]).into_iter();
    let rows = rows.filter(|[_, state, ..]| *state != "up");
    rows.map(|[subject, state, from, to]| (subject, state, from.parse().unwrap(), to.parse().unwrap())).collect()
}

const END: f64 = f64::INFINITY;

#[test]
fn late_timeouts_are_attributed_to_the_outage_in_which_the_requests_hung() {
    let timeout = r#"workloads.users.policies=[Timeout("5min")]"#;
    let partition = r#"faults=[(what: Pause, target: (service: "db"), when: At("2min"), lasts: "1min")]"#;
    let results = shop(&[timeout, partition]);
    assert_incident(&results, (120.0, 180.0), 2.0);
    assert_eq!(root(&results), Some("db"));

    // Requests to a lost node fail when TCP gives up, 15 minutes later.
    let lost = r#"faults=[(what: LoseNodes, target: (service: "db", count: 1), when: At("2min"))]"#;
    let results = shop(&["duration=30min", r#"nodes={"n": (count: 6, cpu: "64", memory: "16GiB")}"#, lost]);
    assert_incident(&results, (120.0, 175.0), 20.0);
    assert!(results.troubles[0].failed > 100, "{:?}", results.troubles);
    let ends = results.entries("causes", ["to_s"]);
    assert!(ends.iter().all(|[to]| to.parse::<f64>().unwrap() < 200.0), "{ends:?}");
    assert!(unhealthy(&results).iter().all(|(subject, .., to)| !subject.is_empty() || *to < 200.0));
}

#[test]
fn a_low_traffic_incident_starts_and_ends_with_its_failures() {
    let results = run("primary-crash", &[]);
    assert!(results.troubles.iter().any(|incident| incident.subject == "exports"));
    for incident in results.troubles.iter().filter(|incident| incident.kind == "workload") {
        let from = incident.from_s.unwrap();
        let to = incident.to_s.unwrap();
        assert!((180.0..=186.0).contains(&from) && (204.0..=214.0).contains(&to), "{incident:?}");
    }
}

#[test]
fn an_outage_at_low_traffic_is_one_incident() {
    for seed in 1..=5 {
        for (rate, slack) in [("0.2/s", 30.0), ("0.04/s", 110.0)] {
            let set = [format!("seed={seed}"), format!("workloads.users.rate={rate}"), "duration=20min".to_owned()];
            let results = shop(&[&set[0], &set[1], &set[2], &fault(r#"Errors("100%")"#, "8min", "4min")]);
            assert_incident(&results, (480.0, 720.0), slack);
            assert!(unhealthy(&results).iter().any(|row| (row.0, row.1) == ("db", "down")), "{set:?}");
        }
    }
}

#[test]
fn an_incident_continues_while_all_clients_are_blocked_and_send_nothing() {
    let users = r#"workloads.users=(to: "web", users: (count: 3, think: "1s"))"#;
    assert_incident(&shop(&[users, &fault("Pause", "2min", "3min")]), (120.0, 300.0), 4.0);
    assert_incident(&shop(&[users, &fault("Pause", "2min", "")]), (120.0, END), 4.0);
}

#[test]
fn a_queue_that_grows_from_the_start_is_an_incident() {
    // In the last case, 5 s of work raises the default latency threshold to 16 s, so the incident cannot start earlier.
    for (work, (from, slack), threshold) in
        [("110ms", (0.0, 20.0), 1.0), ("300ms", (0.0, 0.0), 1.0), ("5s", (16.0, 0.0), 16.0)]
    {
        let db = format!(r#"services.db=(replicas: 2, workers: 1, endpoints: {{ "query": [Work("{work}")] }})"#);
        let results = shop(&[&db]);
        assert_incident(&results, (from, END), slack);
        assert_eq!((root(&results), results.troubles[0].limit_s), (Some("db"), threshold), "{work}");
    }
}

#[test]
fn a_burst_that_delays_requests_without_failing_any_is_an_incident() {
    let db = r#"services.db=(workers: 1, endpoints: { "query": [Work("100ms")] })"#;
    let results = shop(&[db, r#"workloads.users.rate=Steps([("0s", "0/s"), ("3min", "25/s"), ("4min", "0/s")])"#]);
    // The burst has 1,500 requests and the database serves 10 req/s, so the incident lasts 150 s.
    assert_incident(&results, (180.0, 330.0), 10.0);
}

#[test]
fn a_system_that_is_slow_by_design_has_incidents_only_when_it_gets_worse() {
    let slow = r#"services.db=(workers: None, endpoints: { "query": [Work(LogNormal(mean: "3s", cv: 0.4))] })"#;
    let healthy = shop(&[slow]);
    assert_eq!((periods(&healthy), unhealthy(&healthy)), (vec![], vec![]));
    for what in ["Pause", "Slow(20.0)", r#"Errors("50%")"#] {
        let results = shop(&[slow, &fault(what, "3min", "2min")]);
        assert_incident(&results, (190.0, 305.0), 15.0);
        assert_eq!(root(&results), Some("db"), "{what}");
    }
}

#[test]
fn a_small_error_rate_that_breaks_the_slo_is_an_incident() {
    for expect in [r#"slo: "users", good: "99.9%""#, r#"metric: "users.error_rate", below: "0.1%""#] {
        // At 20 req/s, the first error comes a minute after the fault.
        for (rate, slack) in [("20/s", 60.0), ("200/s", 8.0)] {
            let set = [format!("expect=[({expect})]"), format!("workloads.users.rate={rate}")];
            let results = shop(&[&set[0], &set[1], &fault(r#"Errors("0.5%")"#, "3min", "")]);
            assert_incident(&results, (180.0, END), slack);
            assert_eq!(root(&results), Some("db"));
        }
    }
}

#[test]
fn a_latency_check_sets_the_latency_threshold_for_incidents() {
    let slower = fault("Slow(20.0)", "3min", "2min");
    let fast = r#"services.db.endpoints.query=[Work("15ms")]"#;
    assert_eq!(periods(&shop(&[fast, &slower])), []);
    for (metric, below) in
        [("users.latency.p99", "100ms"), ("p95", "100ms"), ("web.p99", "0.1s"), ("users.mean", "25ms")]
    {
        let results = shop(&[fast, &slower, &format!(r#"expect=[(metric: "{metric}", below: "{below}")]"#)]);
        assert_incident(&results, (180.0, 300.0), 2.0);
        assert_eq!((root(&results), results.troubles[0].limit_s), (Some("db"), 0.1), "{metric}");
    }
}

#[test]
fn an_incident_is_reported_as_unrecovered_if_errors_continue_after_an_outage() {
    let faults = r#"faults=[
        (what: Errors("100%"), target: (service: "db"), when: At("2min"), lasts: "1min"),
        (what: Errors("5%"), target: (service: "web"), when: At("3min")),
    ]"#;
    let found = periods(&shop(&[faults, "workloads.users.rate=100/s"]));
    assert!(found[0].0 == 120.0 && found.iter().any(|(_, to)| *to == END), "{found:?}");
}
