//! Tests hedged requests and circuit breakers.

use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use crate::helpers::{near, value};

/// Runs `workload` against a store whose mean service time is 10 ms.
fn run(duration: &str, store: &str, workload: &str, more: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "requests", duration: "{duration}",
            services: {{
                "store": (
                    workers: None, {store},
                    endpoints: {{ "read": [Work(Exponential(mean: "10ms"))], "write": [Work("10ms")] }},
                ),
            }},
            workloads: {{ "crowd": ({workload}) }},
            {more}
        )"#
    );
    crate::helpers::run(text)
}

#[test]
fn hedging_lowers_tail_latency_at_the_cost_of_a_few_more_attempts() {
    let run = |policies: &str| {
        let workload = format!(r#"to: "store/read", rate: "1000/s", policies: [{policies}]"#);
        let results = run("10min", "replicas: 20", &workload, "");
        let attempts =
            value(&results, "service", "store", "attempts") / value(&results, "workload", "crowd", "requests");
        (value(&results, "workload", "crowd", "latency.p999"), attempts)
    };
    // The p99.9 of an exponential distribution is ln(1000) times its mean.
    let (plain, once) = run("");
    near(plain, 69.1, 0.02);
    assert_eq!(once, 1.0);
    // Without a hedge, p99.9 is 69.1 ms. The hedge starts at the p95 latency of 30 ms, and two attempts in parallel
    // halve the time that remains, so p99.9 is 30 + (69.1 - 30) / 2 ms.
    let (hedged, attempts) = run("Hedge()");
    near(hedged, 49.5, 0.02);
    near(attempts, 1.05, 0.01);
    let (fixed, _) = run(r#"Hedge(after: "10ms")"#);
    near(fixed, 39.5, 0.02);
    // A deadline inside the hedge applies to each attempt separately. The first attempt expires at 45 ms, so any later
    // response comes from the hedge, which starts at 40 ms and expires at 85 ms.
    near(run(r#"Hedge(after: "40ms"), Deadline("45ms")"#).0, 64.0, 0.03);
}

#[test]
fn circuit_breaker_transitions_trigger_operator_actions() {
    let results = run(
        "3min",
        "replicas: 2",
        r#"to: "store/read", rate: "100/s", policies: [CircuitBreaker(wait: "20s", trials: 5)]"#,
        r#"faults: [(what: BrownOut(errors: "100%"), target: (service: "store"), when: At("1min"), lasts: "30s")],
           actions: [(do: Throttle(workload: "crowd", to: "50/s"), when: On(fact: Opens("store")), until: Closes("store"))],"#,
    );
    let journal = results.entries("journal", ["t_s", "what", "how"]);
    let event_times = |what: &str, how: &str| -> Vec<f64> {
        let rows = journal.iter().filter(|[_, this, so]| *this == what && *so == how);
        rows.map(|[at, ..]| at.parse().expect("seconds")).collect()
    };
    // The breaker opens half a second into the fault: at 100 calls per second, half of the last 100 calls have failed
    // by then.
    near(event_times("breaker", "opens")[0], 60.5, 0.01);
    assert_eq!(event_times("breaker", "opens")[0], event_times("action", "")[0]);
    near(event_times("breaker", "closes")[0], 100.6, 0.02);
    assert_eq!(event_times("breaker", "closes")[0], event_times("taken back", "")[0]);
}
