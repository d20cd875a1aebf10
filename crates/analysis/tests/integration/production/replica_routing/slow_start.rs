//! Tests slow start against Envoy's formula.

use models::balance::{Balancer, BuildContext, Choice, Pool, Settled, SlowStart};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use sim_core::{RequestRng, SimDuration, Time};

use super::{assert_rejected, failed, is_offered};
use crate::support::incident_scenarios::run;

/// Returns the share of calls that a new backend gets, `age` seconds after it entered service. The only other backend
/// is fully warmed up.
fn share(balancer: &Balancer, settings: SlowStart, age: u64) -> f64 {
    const CALLS: u32 = 2_000;
    let balancer = balancer.with_slow_start().unwrap().build(&BuildContext::default());
    let mut pool = Pool::new(balancer, None).with_slow_start(Some(settings), 1);
    pool.add(1, Place::default(), 1);
    let new = pool.add(1, Place::default(), 2);
    pool.begin_slow_start(Time::ZERO, new);
    let now = Time::ZERO + SimDuration::from_secs(age);
    let mut draws = RequestRng::new(1);
    let settled = Settled { outcome: Outcome::Ok, latency: SimDuration::ZERO, from: RegionId(0) };
    let mut count = 0;
    for _ in 0..CALLS {
        let picked = pool.pick(now, &mut Choice::new(0, RegionId(0), &[], &mut draws)).unwrap();
        pool.settle(now, picked, settled);
        count += u32::from(picked.backend == new);
    }
    f64::from(count) / f64::from(CALLS)
}

#[test]
fn weights_follow_envoys_formula() {
    let round_robin = Balancer::RoundRobin(Default::default());
    let aggressive = SlowStart { aggression: 2.0, ..SlowStart::default() };
    let linear = SlowStart::default();
    for (settings, age, weight) in
        [(linear, 0, 0.1), (linear, 15, 0.25), (linear, 30, 0.5), (linear, 90, 1.0), (aggressive, 15, 0.5)]
    {
        let share = share(&round_robin, settings, age);
        assert!((share - weight / (1.0 + weight)).abs() < 0.002, "{share} after {age}s");
    }
}

#[test]
fn a_new_pod_ramps_up_with_every_supported_balancer() {
    // The new pod's weight `w` ramps up, so its share of the traffic is `w / (1 + w)`. That share averages 0.31 over
    // the slow start window, compared with 0.5 without slow start.
    for balancer in [
        "RoundRobin()",
        "Random()",
        "SmoothWeightedRoundRobin()",
        "FastWeightedRoundRobin()",
        "LeastConnections()",
        "PowerOfChoices()",
        "Geographic(inner: RoundRobin())",
    ] {
        let balancer = format!("services.api.balancer={balancer}");
        let ramped = failed(&run("slow-start", &[&balancer]));
        let full = failed(&run("slow-start", &[&balancer, "services.api.routing.slow_start=None"]));
        assert!((ramped / full - 0.62).abs() < 0.07, "{balancer}: {ramped} of {full}");
    }
}

#[test]
fn slow_start_does_not_apply_to_the_initial_pods() {
    let groups = r#"services.api.groups=[(replicas: 1), (replicas: 1, error_rate: "100%")]"#;
    let without = run("slow-start", &[groups, "services.api.routing.slow_start=None"]);
    assert_eq!(failed(&run("slow-start", &[groups])), failed(&without));
}

#[test]
fn unsupported_balancers_and_values_are_rejected() {
    for balancer in ["PeakEwma()", "ConsistentHash()", "JoinIdleQueue()", "Geographic(inner: Adaptive())"] {
        assert_rejected("slow-start", &[&format!("services.api.balancer={balancer}")], "does not support slow start");
    }
    assert_rejected("slow-start", &["services.api.groups[0].weight=3"], "RoundRobin ignores the weights");
    for (setting, message) in
        [("window=0s", "longer than 0s"), ("aggression=0", "greater than 0"), ("min_weight=100%", "from 1% to 99%")]
    {
        assert_rejected("slow-start", &[&format!("services.api.routing.slow_start.{setting}")], message);
    }
}

#[test]
fn advice_suggests_slow_start_for_pods_that_warm_up() {
    let warm_up = r#"services.api.pod.warm_up=(slowdown: 4, duration: "2min")"#;
    assert!(is_offered("prefer-close", &[warm_up], "services.api.routing.slow_start"));
    assert!(!is_offered(
        "prefer-close",
        &[warm_up, "services.api.balancer=PeakEwma()"],
        "services.api.routing.slow_start"
    ));
    assert!(is_offered("slow-start", &[], "services.api.routing.slow_start"));
    assert!(!is_offered("prefer-close", &[], "services.api.routing.slow_start"));
}
