//! Tests streams: the cost of consumers joining, leaving and crashing, and scaling on consumer lag.

use super::result_helpers::{assert_between, peak, points, value};
use crate::support;

/// The peak consumer lag during the release, and after the crash.
fn lags(more: &[&str]) -> [f64; 2] {
    let results = support::run("consumer-lag", more);
    let lag = points(&results, "lag", "orders", "lag");
    // Ignore the first minute, during which the consumer group is still forming.
    let (before, after): (Vec<_>, Vec<_>) = lag.into_iter().filter(|(t, _)| *t > 60.0).partition(|(t, _)| *t < 600.0);
    [peak(&before), peak(&after)]
}

#[test]
fn a_crashed_consumer_stalls_its_group_unless_rebalancing_is_cooperative() {
    let [released, crashed] = lags(&[]);
    assert_between(released, 300.0, 700.0);
    assert_between(crashed, 7_000.0, 9_000.0);
    let [released, crashed] = lags(&["components.orders.assignor=CooperativeSticky"]);
    assert!(released < 250.0 && crashed < 2_500.0, "{released} {crashed}");
    assert!(lags(&[r#"components.orders.session_timeout="10s""#])[1] < 1_500.0);
}

#[test]
fn a_paused_consumer_is_expelled_and_some_records_are_processed_twice() {
    let pause = |lasts: &str| {
        let results = support::run("consumer-lag", &["faults[0].what=Pause", &format!("faults[0].lasts={lasts}")]);
        ["expelled", "handled_again"].map(|name| value(&results, "orders", name))
    };
    let [expelled, again] = pause("30s");
    assert_eq!([expelled, again], [0.0, 0.0], "no consumer is expelled");
    let [expelled, again] = pause("3min");
    // The paused consumer handles a sixth of the 200 orders per second. At most five seconds of its orders are
    // processed again, plus the order in progress.
    assert!(expelled == 1.0 && (1.0..=170.0).contains(&again), "{expelled} expelled, {again} billed again");
}

#[test]
fn consumers_scale_on_their_lag() {
    let scaler = r#"services.billing.autoscaler=QueueLength(min: 6, max: 24, average: 100, queue: "orders")"#;
    let results = support::run("consumer-lag", &[scaler]);
    assert!(value(&results, "billing", "replicas.desired.max") > 12.0);
}
