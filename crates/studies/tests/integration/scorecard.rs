//! Tests the resilience scorecard on a brittle system and on a resilient one.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use sim_core::results::{Mark, Score};

/// A shop that violates every resilience principle.
const BRITTLE: &str = r#"Scenario(
    name: "A brittle shop",
    duration: "2min",
    services: {
        "shop": (workers: 20, endpoints: {
            "look": [Work("2ms")],
            "buy": [Work("2ms"), Call(to: "payment/charge", policies: [Retry(attempts: 4, first: "1ms", jitter: None)])],
        }),
        "payment": (replicas: 2, workers: 2, endpoints: { "charge": [Sleep("50ms")] }),
    },
    workloads: {
        "buyers": (to: "shop/buy", rate: "50/s", policies: [Retry(attempts: 4, first: "1ms", jitter: None), Timeout("500ms")]),
        "visitors": (to: "shop/look", rate: "100/s"),
    },
)"#;

/// The `BRITTLE` shop, hardened against faults.
const STURDY: &str = r#"Scenario(
    name: "A sturdy shop",
    duration: "4min",
    services: {
        "shop": (
            replicas: 4, workers: 40, queue: 40, health: (max_fails: 3),
            probes: (readiness: (endpoint: "health", period: "2s")),
            endpoints: {
                "health": [Work("1ms")],
                "look": [Work("2ms")],
                "buy": [Work("2ms"), Fallback(of: [(to: "payment/charge", policies: [
                    CircuitBreaker(window: Calls(20), minimum_calls: 10, wait: "5s", trials: 2), Bulkhead(at_once: 20),
                    Retry(attempts: 2, first: "50ms", budget: Share("20%")), Timeout("300ms"),
                ])], or_default: true)],
            },
        ),
        "payment": (replicas: 2, workers: 40, health: (max_fails: 3), endpoints: {
            "charge": [Use(of: "charges", steps: [Sleep("50ms")])],
        }),
    },
    components: { "charges": Ledger() },
    workloads: {
        "buyers": (to: "shop/buy", rate: "50/s", policies: [Retry(attempts: 2, elsewhere: true), Timeout("400ms")]),
        "visitors": (to: "shop/look", rate: "100/s", policies: [Retry(attempts: 2, elsewhere: true), Timeout("400ms")]),
    },
    faults: [(what: Crash, target: (service: "shop", count: 1), when: At("2min"))],
    steady_state: { "buyers": (workload: "buyers", good: "99%"), "visitors": (workload: "visitors", good: "99%") },
)"#;

fn load(source: &Source) -> Loaded {
    gameday_analysis::parse(source, Path::new("")).unwrap_or_else(|errors| panic!("{}", errors.render(false)))
}

fn scores(text: &str) -> Vec<Score> {
    let loaded = load(&Source::new("shop.ron", text.to_owned()));
    let run = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    gameday_studies::scorecard::score(&loaded, &run, &(), &Default::default()).expect("the run is not stopped")
}

#[test]
fn a_resilient_system_scores_better_than_a_brittle_one_on_every_applicable_scorecard_item() {
    let brittle = scores(BRITTLE);
    let sturdy = scores(STURDY);
    assert_eq!(brittle.len(), 15);
    for (brittle, sturdy) in brittle.iter().zip(&sturdy) {
        assert!(matches!(brittle.mark, Mark::Not | Mark::InPart), "{brittle:?}");
        // Expect rate limiting to be marked not applicable, because five times the load does not overload the resilient
        // shop.
        let expected = if sturdy.principle == "rate limiting" { Mark::Void } else { Mark::Kept };
        assert_eq!(sturdy.mark, expected, "{sturdy:?}");
        assert!(!brittle.advice.is_empty() && sturdy.advice.is_empty(), "{brittle:?} {sturdy:?}");
    }
}

#[test]
fn suggested_overrides_are_valid() {
    let source = Source::new("shop.ron", BRITTLE.to_owned());
    let advised = scores(BRITTLE)
        .into_iter()
        .filter_map(|score| Some(score.advice.strip_prefix("--set '")?.strip_suffix('\'')?.to_owned()));
    let advised: Vec<String> = advised.collect();
    assert!(advised.len() > 5, "{advised:?}");
    for set in advised {
        load(&source.set(&set).unwrap_or_else(|errors| panic!("{set}: {errors:?}")));
    }
}

#[test]
fn scorecard_does_not_depend_on_the_thread_count() {
    let alone = rayon::ThreadPoolBuilder::new().num_threads(1).build().expect("a thread");
    assert_eq!(scores(BRITTLE), alone.install(|| scores(BRITTLE)));
}
