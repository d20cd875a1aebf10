//! Tests the scenarios about call policies, and which requests each policy protects.

use sim_core::results::Results;

use super::result_helpers::{assert_between, value};
use crate::support;

#[test]
fn a_breaker_protects_requests_that_do_not_need_the_failing_dependency() {
    let run = |experiment: &[&str]| support::run("cascading-failure", experiment);
    let instead = |policies: &str| run(&[&format!("services.shop.endpoints.browse[1].policies={policies}")]);
    let failed = |results: &Results, workload: &str| 100.0 - value(results, workload, "ok_share");
    let with = run(&[]);
    assert!(failed(&with, "buyers") < 0.2, "{}", failed(&with, "buyers"));
    let without = instead(r#"[Timeout("2s")]"#);
    assert_between(failed(&without, "buyers"), 20.0, 30.0);
    // Requests that need recommendations fail both with and without the circuit breaker.
    assert_between(failed(&with, "browsers"), 31.0, 35.0);
    assert_between(failed(&without, "browsers"), 31.0, 35.0);
    // The bulkhead lets at most 12 of each server's 50 workers wait for recommendations, so the rest can still serve
    // buyers.
    assert!(failed(&instead(r#"[Bulkhead(at_once: 12), Timeout("2s")]"#), "buyers") < 0.1);
    // With a timeout that suits the call, no breaker is needed.
    assert_eq!(failed(&instead(r#"[Timeout("100ms")]"#), "buyers"), 0.0);
}

#[test]
fn a_retry_budget_ends_a_retry_storm() {
    let success_rate = |budget: &str| {
        let experiment = format!("workloads.clients.policies[0].budget={budget}");
        let results = support::run("retry-storm", &[&experiment, "replications=10"]);
        value(&results, "clients", "ok_share")
    };
    assert!(success_rate("None") < 60.0);
    for budget in [
        r#"Tokens(per_call: "10%", size: 10)"#,
        r#"Throttle(per_success: "10%", size: 10)"#,
        r#"Share("20%")"#,
        r#"Failures("10%")"#,
    ] {
        assert!(success_rate(budget) > 85.0, "{budget}");
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_concurrency_limit_protects_a_slow_database() {
    let run = |more: &[&str]| {
        let results = support::run("slow-dependency", more);
        (value(&results, "visitors", "good_share"), value(&results, "visitors", "degraded_share"))
    };
    let with = |policies: &str| run(&[&format!("services.shop.endpoints.look[1].of[0].policies={policies}")]);
    let (served, degraded) = run(&[]);
    assert!(served > 99.9);
    assert_between(degraded, 8.0, 12.0);
    assert!(run(&["faults=[]"]).1 < 1.0, "on a good day a limit costs little");
    assert!(with(r#"[Timeout("1s")]"#).0 < 40.0);
    assert!(with(r#"[Bulkhead(at_once: 8), Timeout("1s")]"#).0 > 99.9);
    let (served, degraded) = with(r#"[CircuitBreaker(), Timeout("1s")]"#);
    assert!(served > 98.0 && degraded > 25.0, "a breaker asks all or nothing: {served}, {degraded}");
    // Adaptive policies can fail here, because they learn from recent calls and come to treat the slow database as
    // normal.
    assert!(with("[AdaptiveTimeout()]").0 < 40.0);
    assert!(with(r#"[AdaptiveConcurrency(by: Gradient2(min: 4)), Timeout("1s")]"#).0 < 40.0);
    assert!(with(r#"[AdaptiveConcurrency(by: Gradient2(min: 4), window: "1s"), Timeout("1s")]"#).0 > 99.9);
}

#[test]
fn a_bulkhead_keeps_workers_free_for_checkout() {
    let sold = |more: &[&str]| value(&support::run("bulkhead-saves-checkout", more), "buyers", "good_share");
    assert!(sold(&[]) > 99.9);
    assert_between(sold(&[r#"services.shop.endpoints.newsletter[1].policies=[Timeout("10s")]"#]), 60.0, 72.0);
}

#[test]
fn load_shedding_and_priorities_raise_goodput_in_an_overload() {
    let served = |more: &[&str]| {
        let results = support::run("overload-shedding", more);
        ["members", "guests"].map(|workload| value(&results, workload, "good_share"))
    };
    let [members, guests] = served(&[]);
    assert!(members > 99.9);
    assert_between(guests, 75.0, 82.0);
    let [members, guests] = served(&["services.tickets.shedding=None"]);
    assert!(members > 99.9);
    assert_between(guests, 33.0, 42.0);
    let [members, guests] = served(&["services.tickets.shedding=None", "services.tickets.discipline=Fifo"]);
    assert!(members < 60.0 && guests < 42.0, "{members}, {guests}");
}

#[test]
#[ignore = "long suite: scenarios"]
fn hedging_hides_a_slow_server() {
    let p99 = |more: &[&str]| value(&support::run("tail-hedging", more), "readers", "latency.p99");
    assert_between(p99(&[]), 30.0, 37.0);
    assert_between(p99(&["services.pages.endpoints.show[0].policies=[]"]), 880.0, 960.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn removing_the_bulkhead_breaker_or_retry_from_a_policy_stack_lowers_the_good_request_rate() {
    let run = |more: &[&str]| support::run("resilience-stack", more);
    let served = |results: &Results| ["buyers", "visitors"].map(|workload| value(results, workload, "good_share"));
    let layers = [
        "Bulkhead(at_once: 30)",
        r#"CircuitBreaker(window: Calls(50), minimum_calls: 20, wait: "10s", trials: 5)"#,
        r#"Retry(attempts: 3, budget: Share("20%"))"#,
        r#"Timeout("2s")"#,
    ];
    let with = |layers: &[&str]| {
        served(&run(&[&format!("services.shop.endpoints.pay[1].of[0].policies=[{}]", layers.join(", "))]))
    };
    let whole = run(&[]);
    let [buyers, visitors] = served(&whole);
    // Require only 89% good requests for buyers. The slow period is 15% of the run, and over half of the payments in it
    // miss the latency threshold.
    assert!(buyers > 89.0 && visitors > 99.9, "{buyers}, {visitors}");
    assert!(with(&layers[1..])[1] < 99.8, "without a bulkhead, read-only requests wait too");
    assert!(with(&[layers[0], layers[2], layers[3]])[0] < buyers - 1.5, "without a breaker each tries the dead first");
    assert!(with(&[layers[0], layers[1], layers[3]])[0] < buyers - 0.3, "without retries the slower one is asked more");
    assert!(with(&layers[3..]).into_iter().all(|served| served < 90.0));
    // Retrying a completed payment does not charge twice.
    let deduplicated = value(&whole, "charges", "avoided");
    assert_between(value(&whole, "money", "done_again"), 400.0, 650.0);
    assert!(deduplicated > 4_000.0 && value(&whole, "charges", "done_again") == 0.0);
    assert!(value(&run(&["components.charges.once=false"]), "charges", "done_again") > 4_000.0);
}

#[test]
fn a_waiting_room_loses_fewest_fans_at_the_capacity_of_the_shop() {
    for (rate, low, high) in [(50, 0.0, 2.0), (1_000, 50.0, 90.0), (20, 10.0, 20.0)] {
        let results = support::run("waiting-room", &[&format!("bundles.admission[0].by.rate={rate}/s")]);
        assert_between(value(&results, "fans", "journeys.lost_share"), low, high);
    }
}
