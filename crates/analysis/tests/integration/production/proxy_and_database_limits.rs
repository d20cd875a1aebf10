//! Tests limit settings of nginx, Envoy, PgBouncer and HBase with values that the recorded conformance cases do not
//! cover.

use models::balance::{BackendId, BuildContext, Choice, Outliers, Pool, RoundRobin, Settings, Settled};
use models::component::database::shards::ranges::Split;
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use sim_core::results::Results;
use sim_core::{Bytes, Ratio, RequestRng, SimDuration, Time};

use crate::support::incident_scenarios::{path, run};

const POOLED: &str = "workloads.users.to=\"api/pooled\"";

fn assert_metric(results: &Results, name: &str, expected: f64, tolerance: f64) {
    let found = results.figure("workload", "users", name).unwrap_or_else(|| panic!("{name} is measured")).value;
    assert!((found - expected).abs() <= tolerance, "{name} is {found}, expected {expected}");
}

fn policy(text: &str) -> String {
    format!("workloads.users.policies=[{text}]")
}

fn leaky_bucket(settings: &str) -> String {
    policy(&format!("RateLimit(by: LeakyBucket(rate: \"1/s\", {settings}))"))
}

fn bouncer(settings: &str) -> String {
    format!("components.bouncer=PgBouncer(to: \"database\", mode: Transaction, {settings})")
}

#[test]
fn a_leaky_bucket_passes_the_configured_number_of_excess_calls_at_once_and_delays_the_rest() {
    // The bucket accepts the first call and `burst` more. Call number `n`, counted from 0, waits for `n - delay`
    // seconds if that is positive.
    for (delay, total_wait_s) in [(0, 15.0), (2, 6.0), (5, 0.0), (9, 0.0)] {
        let results = run("proxy-limits", &[&leaky_bucket(&format!("burst: 5, delay: {delay}"))]);
        assert_metric(&results, "ok_share", 60.0, 0.01);
        assert_metric(&results, "latency.mean", 1_000.0 + 1_000.0 * total_wait_s / 6.0, 60.0);
    }
}

#[test]
fn calls_count_as_queued_while_their_connection_opens() {
    for (settings, succeeded) in [
        ("queue: 0", 80.0),
        ("queue: 0, connect_time: \"100us\"", 0.0),
        ("queue: 1, connect_time: \"100us\"", 90.0),
        ("queue: 3, connect_time: \"50ms\"", 30.0),
    ] {
        let results = run("proxy-limits", &[&policy(&format!("Bulkhead(at_once: 8, {settings})"))]);
        assert_metric(&results, "ok_share", succeeded, 0.01);
    }
}

#[test]
fn max_db_connections_limits_the_pool_and_its_reserve() {
    // Ten queries of 1 s finish after 3 s on average with two connections, and after 2.2 s with three.
    for (settings, mean_ms) in [
        ("max: 4, max_db_connections: 2", 3_000.0),
        ("max: 2, reserve: (size: 8, after: \"1ms\"), max_db_connections: 3", 2_200.0),
    ] {
        let results = run("proxy-limits", &[POOLED, &bouncer(settings)]);
        assert_metric(&results, "ok_share", 100.0, 0.01);
        assert_metric(&results, "latency.mean", mean_ms, 150.0);
    }
}

#[test]
fn validation_rejects_contradictory_rate_bulkhead_and_pgbouncer_limits() {
    for (change, message) in [
        (leaky_bucket("delay: 2"), "has no effect without `burst`"),
        (leaky_bucket("burst: 5, delay: 2, at_once: true"), "cannot be combined with `at_once`"),
        (policy("Bulkhead(connect_time: \"0s\")"), "must be longer than 0s"),
        (bouncer("max_db_connections: 0"), "omit it for no limit"),
        (bouncer("max: 4, max_db_connections: 5"), "has no effect above `max`"),
        (bouncer("min: 3, max_db_connections: 2"), "must not exceed `max_db_connections`"),
        (bouncer("reserve: (size: 2), max_db_connections: 2"), "has no effect unless `max_db_connections`"),
    ] {
        let Err(diagnostics) = gameday_analysis::load(&path("proxy-limits.ron"), std::slice::from_ref(&change)) else {
            panic!("{change} was accepted")
        };
        let text = diagnostics.render(false);
        assert!(text.contains(message), "{change}: {text}");
    }
}

/// Sends a request per millisecond for 4 s to two replicas, and counts those that reach the failing one.
fn requests_to_failing_replica(merge_window: Option<SimDuration>) -> u32 {
    let interval = SimDuration::from_millis(100);
    let ejection = SimDuration::from_secs(2);
    let outliers = Outliers { interval, ejection, share_max: Ratio::new(0.5), merge_window, ..Outliers::default() };
    let mut pool = Pool::new(RoundRobin::default().build(&BuildContext::default()), None).with_outliers(Some(outliers));
    (0..2).for_each(|identity| _ = pool.add(1, Place::default(), identity));
    let mut rng = RequestRng::new(1);
    let mut failed = 0;
    for millis in 0..4_000 {
        let now = Time::ZERO + SimDuration::from_millis(millis);
        let picked = pool.pick(now, &mut Choice::new(0, RegionId(0), &[], &mut rng)).expect("one replica is healthy");
        let outcome = if picked.backend == BackendId(0) { Outcome::Error } else { Outcome::Ok };
        failed += u32::from(outcome == Outcome::Error);
        pool.settle(now, picked, Settled { outcome, latency: SimDuration::ZERO, from: RegionId(0) });
    }
    failed
}

#[test]
fn envoy_update_merge_window_delays_ejecting_a_failing_replica_again_after_it_returns() {
    assert_eq!(requests_to_failing_replica(None), 10);
    assert_eq!(requests_to_failing_replica(Some(SimDuration::ZERO)), 10);
    // The merge window delays the second ejection, so the replica keeps half of the traffic for another 600 ms.
    let failed = requests_to_failing_replica(Some(SimDuration::from_millis(600)));
    assert!((309..=311).contains(&failed), "{failed}");
}

#[test]
fn hbase_splits_at_the_maximum_size_beyond_100_regions() {
    let split = Split::IncreasingToUpperBound { flush_size: Bytes::new(1) };
    let max_size = Bytes::new(1 << 30);
    assert_eq!(split.threshold(max_size, 100), Some(Bytes::new(2_000_000)));
    assert_eq!(split.threshold(max_size, 101), Some(max_size));
}
