//! Tests two simulator features that imported routes use: the `Mirror` step and per-key concurrency limits.

use std::path::Path;

use gameday_engine::measure::Measure;
use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::text::Source;
use models::world::World;
use sim_core::{Seed, Sim, Time};

use super::{assert_about, count, failed};
use crate::support::simulate;

/// A scenario in which each mirrored call outlives its request, and some are hedged, time out or lose their caller.
const MIRROR: &str = r#"Scenario(
    name: "mirror",
    duration: "10s",
    services: {
        "web": (replicas: 2, workers: None, endpoints: { "get": [
            Mirror(to: "shadow", policies: [Hedge(after: "200ms"), Timeout("1s")]),
            Work("2ms"),
        ] }),
        "shadow": (replicas: 2, workers: None, error_rate: "50%", endpoints: { "get": [Sleep(Exponential(mean: "500ms"))] }),
    },
    workloads: { "customers": (to: "web", rate: "100/s", policies: [Hedge(after: "1ms")]) },
    faults: [(what: Crash, target: (service: "web", pod: 0), when: At("5s"))],
    monitoring: (tracing: (head: "100%", tail: (policies: [Errors()]))),
)"#;

fn load(text: &str, overrides: &[&str]) -> Loaded {
    let source = overrides.iter().fold(Source::new("test", text), |source, setting| source.set(setting).unwrap());
    gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn a_mirrored_call_neither_delays_nor_fails_its_request() {
    let results = simulate(&load(MIRROR, &["faults=[]", "workloads.customers.policies=[]"]));
    assert_eq!(failed(&results), 0.0);
    assert!(count(&results, "workload", "customers", "latency.p99") < 3.0);
    assert!(count(&results, "service", "shadow", "attempts") > count(&results, "workload", "customers", "requests"));
}

#[test]
fn simulation_cloned_with_mirrored_calls_in_flight_matches_the_original() {
    let loaded = load(MIRROR, &[]);
    assert!(failed(&simulate(&loaded)) < 5.0);
    let world = gameday_engine::assemble::assemble(&loaded.scenario, &loaded.inputs, Seed::new(1));
    let mut sim = Sim::new(world, Measure::new(&Layout::of(&loaded.scenario)));
    sim.prime(World::start);
    sim.run_until(Time::from_nanos(4_900_000_000));
    let mut clone = sim.clone();
    for sim in [&mut sim, &mut clone] {
        sim.run_until(Time::ZERO + loaded.scenario.duration);
        sim.world().check();
    }
    assert_eq!(sim.digest(), clone.digest());
}

/// Simulates a service that runs `steps` for each request, and returns the number of attempts that `a`, `b` and
/// `broken` receive.
fn attempts(steps: &str) -> [f64; 3] {
    let text = format!(
        r#"Scenario(name: "order", duration: "10s",
        services: {{
            "web": (endpoints: {{ "get": [{steps}] }}),
            "a": (endpoints: {{ "get": [Work("1ms")] }}),
            "b": (endpoints: {{ "get": [Work("1ms")] }}),
            "broken": (endpoints: {{ "get": [Fail(503)] }}),
        }},
        workloads: {{ "customers": (to: "web", rate: "2/s") }},
    )"#
    );
    let results = simulate(&load(&text, &[]));
    assert_eq!(failed(&results), 0.0, "{steps}");
    ["a", "b", "broken"].map(|name| count(&results, "service", name, "attempts"))
}

#[test]
fn a_mirror_or_balance_step_does_not_change_the_calls_made_by_adjacent_steps() {
    let steps = [
        r#"Mirror(to: "a")"#,
        r#"Mirror(to: "broken", times: 2, policies: [Retry(attempts: 2), Timeout("1s")])"#,
        r#"Balance(of: [(to: "a"), (to: "b", policies: [Hedge(after: "1s")])])"#,
        r#"Branch([(weight: 1, steps: [Mirror(to: "b")])])"#,
        r#"FallbackOn(of: [(to: "broken"), (to: "a"), (to: "b")], on: [Status(503)])"#,
        r#"Fallback(of: [(to: "broken"), (to: "b")])"#,
        r#"Call(to: "a")"#,
        r#"All([(to: "a"), (to: "b")])"#,
    ];
    let alone = steps.map(attempts);
    for (first, second) in
        (0..4).flat_map(|left| (0..steps.len()).flat_map(move |right| [(left, right), (right, left)]))
    {
        let both = format!("{}, {}", steps[first], steps[second]);
        let found = attempts(&both);
        let expected = [0, 1, 2].map(|at| alone[first][at] + alone[second][at]);
        // If both steps are the same `Balance` step, allow a difference of one call, because they share their
        // round-robin position.
        let slack = f64::from(u8::from((first, second) == (2, 2)));
        assert!(
            found.iter().zip(expected).all(|(found, expected)| (found - expected).abs() <= slack),
            "{both}: {found:?}"
        );
    }
}

#[test]
fn a_mirrored_call_to_each_shard_reaches_all_of_them() {
    let text = r#"Scenario(name: "shards", duration: "10s",
        components: { "rows": Database(sharding: Modulo(shards: 3), replication: Leader(reads: Any)) },
        services: {
            "web": (endpoints: { "get": [Mirror(to: "data/read", key: EachShard), Work("1ms")] }),
            "data": (replicas: 3, endpoints: { "read": [Use(of: "rows")] }),
        },
        workloads: { "customers": (to: "web", rate: "2/s") },
    )"#;
    let results = simulate(&load(text, &[]));
    let taken = [0, 1, 2].map(|replica| count(&results, "server", &format!("data[{replica}]"), "taken"));
    assert_eq!(taken, [count(&results, "workload", "customers", "requests"); 3]);
}

#[test]
fn a_per_key_concurrency_limit_rejects_the_percentage_predicted_by_erlangs_loss_formula() {
    let text = r#"Scenario(
        name: "limit",
        duration: "20s",
        services: { "api": (workers: None, endpoints: { "get": [Sleep("100ms")] }) },
        workloads: { "customers": (to: "api", rate: "100/s", keys: Uniform(keys: 10),
            policies: [Bulkhead(at_once: 2, per_key: true)]) },
    )"#;
    // By Erlang's loss formula, a limit of 2 with an offered load of 1 rejects 20% of requests.
    assert_about(failed(&simulate(&load(text, &[]))), 20.0);
}
