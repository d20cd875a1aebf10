//! Tests that a warm-up hides harm that passes, but not harm that cannot be undone.

use serde_json::Value;

use super::json;
use crate::support::scratch::Scratch;

/// A burst from 10 s to 20 s overflows the queue.
const DROPS: &str = r#"Scenario(
    name: "drops", duration: "3min", warm_up: "0s",
    components: { "jobs": Queue(to: "worker/do", max_length: 5) },
    services: {
        "api": (replicas: 2, endpoints: { "put": [Work("1ms"), Use(of: "jobs")] }),
        "worker": (replicas: 2, endpoints: { "do": [Work("20ms")] }),
    },
    workloads: { "users": (to: "api/put", rate: Steps([("0s", "2/s"), ("10s", "200/s"), ("20s", "2/s")])) },
    expect: [(slo: "users", good: "90%")],
)"#;

/// From 10 s to 40 s, the primary is cut off from its replicas and goes on taking writes.
pub(super) const WRITES: &str = r#"Scenario(
    name: "writes", duration: "5min", warm_up: "0s",
    components: { "data": Database(replication: Leader(failover: Sentinel(down_after: "5s"))) },
    services: {
        "redis": (replicas: 3, workers: None, endpoints: { "set": [Work("1ms"), Use(of: "data", to: "write")] }),
    },
    workloads: { "users": (to: "redis/set", rate: "5/s", policies: [Timeout("1s")]) },
    faults: [(name: "split", what: Partition, from: (service: "redis", member: Leader), target: (service: "redis"),
              when: At("10s"), lasts: "30s")],
    allow: [NoEffect("split")],
    expect: [(slo: "users", good: "90%")],
)"#;

/// The exit code and the size of the first check, which limits `harm` to nothing.
fn counted(test: &str, scenario: &str, harm: &str, warm_up: &str) -> (i32, Value) {
    let checked = scenario.replace("expect: [", &format!(r#"expect: [(metric: "harm.{harm}", below: 1), "#));
    let scratch = Scratch::new(test, "s.ron", &checked);
    let (code, summary) = json(&scratch, &format!("run s.ron --no-report --reps 1 --set warm_up={warm_up}"));
    (code, summary["checks"][0]["value"].clone())
}

#[test]
fn a_warm_up_changes_no_count_of_lost_data() {
    for (scenario, harm) in [(DROPS, "dead_letters"), (WRITES, "lost_writes")] {
        let whole = counted("warm-up-count", scenario, harm, "0s");
        assert!(whole.0 == 99 && whole.1.as_f64().unwrap() > 10.0, "{harm}: {whole:?}");
        assert_eq!(counted("warm-up-count", scenario, harm, "2min"), whole, "{harm}");
    }
}

#[test]
fn data_that_is_lost_in_the_warm_up_fails_unless_it_is_allowed() {
    let scratch = Scratch::new("warm-up-allow", "s.ron", &DROPS.replace(r#"warm_up: "0s""#, r#"warm_up: "1min""#));
    let text = scratch.expect(99, "run s.ron --no-report");
    assert!(text.contains(r#"Harm("jobs.dead_letters")"#), "{text}");

    scratch.replace("s.ron", "expect:", r#"allow: [Harm("jobs.dead_letters")], expect:"#);
    scratch.expect(0, "run s.ron --no-report");
}

#[test]
fn the_cause_of_a_loss_in_the_warm_up_does_not_rest_on_what_happened_later() {
    let scratch = Scratch::new("warm-up-cause", "s.ron", DROPS);
    let text = scratch.expect(99, "run s.ron --no-report --reps 1 --set warm_up=1min");
    assert!(text.contains("Root cause") && text.contains("jobs is at its max_length (5)"), "{text}");
    assert!(text.contains("--set warm_up=0s") && !text.contains("does not keep up"), "{text}");
}

/// Messages expire until the cache has filled. The only fault is harmless.
const COLD: &str = r#"Scenario(
    name: "cold", duration: "3min", warm_up: "1min",
    components: { "jobs": Queue(to: "worker/do", message_ttl: "3s"), "prices": Cache(entries: 100, shared: true) },
    services: {
        "api": (replicas: 2, endpoints: { "put": [Use(of: "jobs")] }),
        "worker": (workers: 1, endpoints: { "do": [Use(of: "prices", steps: [Sleep("2s")]), Work("5ms")] }),
        "help": (replicas: 2, endpoints: { "get": [Work("5ms")] }),
    },
    workloads: {
        "users": (to: "api/put", rate: "5/s", keys: Uniform(keys: 8)),
        "readers": (to: "help/get", rate: "5/s"),
    },
    faults: [(what: Slow(2.0), target: (service: "help"), when: Each(mean: "30d"), lasts: "1min")],
    expect: [(slo: "users", good: "95%", within: "2s")],
)"#;

#[test]
fn an_estimate_counts_the_data_that_is_lost_while_the_system_starts() {
    let scratch = Scratch::new("warm-up-estimate", "s.ron", COLD);
    let estimate = "availability s.ron --over 30d";
    let text = scratch.expect(99, estimate);
    assert!(text.contains("dead letters of jobs") && text.contains("system starts"), "{text}");
    scratch.expect(99, "test s.ron --over 30d");

    let limited = |limit| COLD.replace("expect: [", &format!(r#"expect: [(metric: "jobs.expired", below: {limit}), "#));
    let text = Scratch::new("warm-up-estimate-check", "s.ron", &limited(5)).expect(99, estimate);
    assert!(text.starts_with("FAIL"), "{text}");

    scratch.replace("s.ron", "expect:", r#"allow: [Harm("jobs.dead_letters")], expect:"#);
    scratch.expect(0, estimate);
}

#[test]
fn a_goal_that_is_missed_without_faults_still_covers_its_harm() {
    let scratch = Scratch::new("warm-up-search", "s.ron", COLD);
    let text = scratch.expect(99, "search s.ron --runs 8");
    assert!(text.contains("dead letters") && !text.contains("no goal covers"), "{text}");
}
