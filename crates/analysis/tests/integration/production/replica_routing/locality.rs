//! Tests same-zone routing: Kubernetes `PreferClose` and Istio locality failover.

use sim_core::results::Results;

use super::{assert_rejected, failed, is_offered, metric};
use crate::support::incident_scenarios::run;

/// Runs a load that one replica can serve.
fn light(overrides: &[&str]) -> Results {
    run("prefer-close", &[&["duration=10s", "workloads.users.rate=30/s"], overrides].concat())
}

/// The attempts that each of the first `replicas` api replicas received. Replica `n` is in zone `n % 3`.
fn taken(results: &Results, replicas: usize) -> Vec<f64> {
    (0..replicas).map(|replica| metric(results, "server", &format!("api[{replica}]"), "taken")).collect()
}

#[test]
fn the_callers_zone_gets_all_the_load_even_when_saturated() {
    let results = run("prefer-close", &[]);
    let throughput = metric(&results, "workload", "users", "ok") / 30.0;
    assert!((78.0..=80.0).contains(&throughput), "{throughput}");
    assert_eq!(taken(&results, 3)[1..], [0.0, 0.0]);
    assert!(is_offered("prefer-close", &[], "services.api.routing.locality"));
    assert_eq!(failed(&run("prefer-close", &["services.api.routing.locality=None"])), 0.0);
}

#[test]
fn prefer_same_zone_is_another_name_for_prefer_close() {
    assert_eq!(light(&["services.api.routing=(locality: PreferSameZone)"]).digest, light(&[]).digest);
}

#[test]
fn prefer_close_keeps_calls_in_the_callers_zone_with_every_balancer() {
    for balancer in [
        "Random()",
        "RoundRobin()",
        "SmoothWeightedRoundRobin()",
        "DeadlineRoundRobin()",
        "FastWeightedRoundRobin()",
        "LeastConnections()",
        "LeastConnections(ties: HaProxy)",
        "LeastConnections(ties: Random)",
        "Priorities()",
        "JoinIdleQueue()",
        "PowerOfChoices()",
        "PowerOfChoices(sampling: Ring)",
        "PeakEwma()",
        "Adaptive()",
        "ConsistentHash()",
        "Geographic()",
        "GeoDns()",
        "Anycast()",
        "Tiers([(split: Copies(2)), (split: Zone, balancer: LeastConnections()), (balancer: LeastConnections())])",
    ] {
        let balancer = format!("services.api.balancer={balancer}");
        let results = light(&[&balancer, "services.front.replicas=2", "services.api.replicas=6"]);
        let taken = taken(&results, 6);
        assert_eq!((failed(&results), taken[2], taken[5]), (0.0, 0.0, 0.0), "{balancer}");
        assert!([0, 1, 3, 4].iter().all(|replica| taken[*replica] > 0.0), "{balancer}: {taken:?}");
        assert!((taken[0] + taken[3] - taken[1] - taken[4]).abs() <= 2.0, "{balancer}: {taken:?}");
    }
}

#[test]
fn a_caller_in_a_zone_without_replicas_uses_the_replicas_of_all_zones() {
    let results = light(&["services.front.replicas=3", "services.api.replicas=2"]);
    let taken = taken(&results, 2);
    assert_eq!(failed(&results), 0.0);
    assert!((taken[0] - taken[1]).abs() <= 3.0, "{taken:?}");
}

#[test]
fn queued_calls_retries_and_hedges_stay_in_the_zone() {
    let call = |policy: &str| format!(r#"services.front.endpoints.get=[Call(to: "api/get", policies: [{policy}])]"#);
    let retry = call("Retry(attempts: 3, elsewhere: true)");
    let hedge = call(r#"Hedge(after: "10ms")"#);
    for overrides in [&["services.api.proxy=(maxconn: 1)"][..], &[&retry, "services.api.error_rate=20%"], &[&hedge]] {
        let results = light(overrides);
        assert_eq!(taken(&results, 3)[1..], [0.0, 0.0], "{overrides:?}");
        assert!(results.metric("workload", "users", "failed.no_backend").is_none_or(|failed| failed.value == 0.0));
    }
}

#[test]
fn replicas_in_an_idle_zone_do_not_serve_calls_queued_in_a_busy_zone() {
    // The first zone has two of the four callers, and gets 25 req/s for a capacity of 20 req/s.
    let results = light(&["workloads.users.rate=50/s", "services.front.replicas=4", "services.api.proxy=(maxconn: 1)"]);
    let taken = taken(&results, 3);
    let quarter = metric(&results, "service", "front", "attempts") / 4.0;
    assert!(taken[0] <= 200.0 && taken[1..].iter().all(|taken| *taken <= quarter + 1.0), "{taken:?}");
}

#[test]
fn a_queue_moves_to_other_zones_when_its_zone_loses_its_last_replica() {
    let results = light(&[
        "duration=20s",
        "services.api.proxy=(maxconn: 1, queue_timeout: \"1min\")",
        r#"faults=[(what: DeletePods(), target: (service: "api", zone: 0), when: At("5s"))]"#,
        "services.api.pod.startup=1min",
        "services.api.probes.readiness.period=1s",
        "services.api.pod.termination.pre_stop=5s",
    ]);
    // The first zone receives 30 req/s but serves fewer than 20, so it has a queue when its replica is deregistered.
    assert!(metric(&results, "workload", "users", "latency.p99") > 1_000.0);
    // The queue of about 50 requests has drained, so only requests in progress are unfinished at the end.
    assert!(results.metric("workload", "users", "unfinished").is_none_or(|unfinished| unfinished.value < 10.0));
    assert_eq!(failed(&results), 0.0);
}

#[test]
fn locality_failover_sends_traffic_to_other_zones_as_local_replicas_are_ejected() {
    // One of the two replicas in the caller's zone fails and is ejected. The zone keeps 70% of the traffic: 50% healthy
    // times the overprovisioning factor of 1.4.
    let share = |locality: &str| {
        let results = light(&[
            "workloads.users.rate=300/s",
            "services.api.workers=None",
            "services.api.replicas=None",
            r#"services.api.groups=[(replicas: 3), (replicas: 1, error_rate: "100%")]"#,
            r#"services.api.outliers=(share_max: "100%")"#,
            &format!("services.api.routing.locality={locality}"),
        ]);
        let taken = taken(&results, 3);
        taken[0] / taken.iter().sum::<f64>()
    };
    assert!((share("Failover") - 0.7).abs() < 0.03, "{}", share("Failover"));
    assert_eq!(share("PreferClose"), 1.0);
}

#[test]
fn locality_that_can_have_no_effect_is_rejected() {
    assert_rejected("prefer-close", &["regions.main.zones=1"], "no effect with a single zone");
    assert_rejected("prefer-close", &["services.api.routing.locality=Failover"], "requires `outliers`");
    assert_rejected("prefer-close", &["services.front.routing.locality=PreferClose"], "no service calls this one");
}
