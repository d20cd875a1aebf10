//! Tests the scenarios about queues, load balancers, retries and regions.

use sim_core::results::Results;

use super::result_helpers::{assert_between, assert_in_interval, mean_between, metric, points, value};
use crate::support;

#[test]
fn the_hello_scenario_agrees_with_queueing_theory() {
    let results = support::run("hello", &[]);
    assert_in_interval(metric(&results, "server", "latency.mean"), 100.0);
    assert_in_interval(metric(&results, "server", "latency.p99"), 460.5);
    assert_in_interval(metric(&results, "server", "utilisation"), 90.0);
    // The mean queue length is rho^2 / (1 - rho), where rho is the utilisation, 0.9.
    assert_in_interval(metric(&results, "server", "waiting"), 8.1);
    let mean = |experiment| value(&support::run("hello", &["duration=20min", experiment]), "server", "latency.mean");
    assert_between(mean("workloads.customers.rate=80/s"), 48.5, 51.5);
    assert_between(mean("services.server.workers=2"), 12.4, 12.7);
    assert_between(mean(r#"services.server.endpoints.ask[0]=Work(Constant("10ms"))"#), 53.0, 57.0);
}

#[test]
fn load_aware_and_weighted_balancers_send_less_to_a_slow_server_than_round_robin_or_random() {
    let run = |balancer: &str, more: &[&str]| {
        let balancer = format!("services.web.balancer={balancer}");
        support::run("balancers", &[&["duration=50s", "replications=2", balancer.as_str()], more].concat())
    };
    let taken = |results: &Results, server: u32| value(results, &format!("web[{server}]"), "taken");
    let share_of_slow =
        |results: &Results| taken(results, 9) / (0..10).map(|server| taken(results, server)).sum::<f64>();
    let blind = [run("RoundRobin()", &[]), run("Random()", &[])];
    for results in &blind {
        assert_between(value(results, "", "ok_share"), 94.5, 97.0);
        assert_between(value(results, "", "latency.p99"), 1_000.0, 1_250.0);
        assert_between(value(results, "web[9]", "working"), 3.99, 4.0);
        assert_between(value(results, "web[0]", "working"), 1.6, 1.9);
    }
    // Random load balancing has a higher mean latency than an even split, because it loads the servers unevenly.
    assert!(value(&blind[0], "", "latency.mean") < value(&blind[1], "", "latency.mean"));

    let weights = ["services.web.groups[0].weight=4", "services.web.groups[1].weight=2"];
    let least = run("LeastConnections()", &[]);
    let two = run("PowerOfChoices()", &[]);
    let peak = run("PeakEwma()", &[]);
    let weighted = run("SmoothWeightedRoundRobin()", &weights);
    for results in [&least, &two, &peak, &weighted] {
        assert_eq!(value(results, "", "failed"), 0.0);
        assert_between(value(results, "", "latency.p99"), 80.0, 110.0);
        assert!(share_of_slow(results) < 0.075);
        // All balancers receive identical traffic.
        assert_eq!(results.requests, blind[0].requests);
    }
    assert!(value(&least, "", "latency.mean") < value(&two, "", "latency.mean"));
    assert!(value(&peak, "", "latency.p99") < value(&two, "", "latency.p99"));
    assert!(share_of_slow(&peak) < share_of_slow(&least));
    // The weights are proportional to capacity, so the slow server gets 1 in 25 requests.
    assert_between(share_of_slow(&weighted), 0.039, 0.041);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_flushed_cache_fails_requests_until_the_database_refills_it() {
    let failed = |experiment: &str| {
        let results = support::run("cold-cache", &[experiment]);
        (value(&results, "readers", "failed"), value(&results, "pages", "hit_ratio"))
    };
    let (flushed, _) = failed("seed=1");
    assert_between(flushed, 20_000.0, 30_000.0);
    let (never, hits) = failed("faults=[]");
    assert_eq!(never, 0.0);
    assert_between(hits, 80.0, 84.0);
    assert!(failed("services.database.replicas=2").0 < flushed / 10.0);
    assert_between(failed("components.pages.warm=20000").0, 0.9 * flushed, 1.1 * flushed);
    assert_between(failed("components.local.stale_if_error=10min").0, 0.4 * flushed, 0.6 * flushed);
    assert_between(failed("components.pages.coalesce=Collapse").0, 0.9 * flushed, flushed);
    assert!(failed("components.connections.holders=100").0 > 0.9 * flushed, "more connections do not read faster");
}

/// Returns the success rate after the load spike, and the attempts per request over the whole run.
fn after_the_spike(name: &str, experiment: &str) -> (f64, f64) {
    let whole = support::run(name, &[experiment]);
    let after = support::run(name, &[experiment, "warm_up=60s"]);
    // `ok_share` ignores requests that are still in flight and not overdue. That matters here: the run ends 20 s after
    // the warm-up, when a tenth of the requests sent in that time are still in flight.
    let share = value(&after, "clients", "ok_share") / 100.0;
    (share, value(&whole, "server", "attempts") / value(&whole, "clients", "requests"))
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_retry_storm_outlasts_its_cause_unless_clients_back_off() {
    let (storm, attempts) = after_the_spike("retry-storm", "seed=7");
    // Expect a low mean success rate, because most runs collapse into a retry storm: 35 of 50 here, and 15 of 20 in the
    // published simulation that this scenario reproduces.
    assert_between(storm, 0.1, 0.45);
    assert_between(attempts, 1.6, 2.1);
    assert_between(after_the_spike("retry-storm", "workloads.clients.rate.hold=7s").0, 0.0, 0.03);
    assert_between(after_the_spike("retry-storm", "workloads.clients.rate.hold=3s").0, 0.9, 1.02);
    assert_between(after_the_spike("retry-storm", "workloads.clients.policies[0].attempts=1").0, 0.97, 1.03);

    let (survived, attempts) = after_the_spike("retry-storm-survives", "seed=7");
    assert_between(survived, 0.97, 1.03);
    assert_between(attempts, 1.02, 1.08);
    assert_between(after_the_spike("retry-storm-survives", "workloads.clients.policies[0].first=1s").0, 0.1, 0.6);
    assert_between(after_the_spike("retry-storm-survives", "workloads.clients.rate.hold=10s").0, 0.1, 0.25);
    // Allow slightly less than 100%: unfinished requests that have waited longer than any successful one count as
    // failed.
    assert_between(after_the_spike("retry-storm-survives", "workloads.clients.policies[0].jitter=None").0, 0.95, 1.0);
}

#[test]
fn first_replication_shows_the_retry_storm_that_the_scenario_describes() {
    // Run only one replication, because series and plots show the first.
    let served = |name| {
        let points = points(&support::run(name, &["replications=1"]), "traffic", "clients", "ok");
        (mean_between(&points, 5.0, 20.0), mean_between(&points, 50.0, 80.0))
    };
    let (before, after) = served("retry-storm");
    let (calm, recovered) = served("retry-storm-survives");
    assert_between(before, 36.0, 44.0);
    assert_eq!((before, after), (calm, 0.0));
    assert_between(recovered, 37.0, 46.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn fan_out_amplifies_tail_latency() {
    let results = support::run("fan-out", &[]);
    let slow = |workload: &str| {
        let found = results.distributions.iter().find(|found| found.kind == "workload" && found.subject == workload);
        let histogram = &found.expect("a distribution").histogram;
        let share = histogram.fraction_above(1_000_000_000);
        (share, (share * (1.0 - share) / histogram.count() as f64).sqrt())
    };
    let (all, error) = slow("all 100");
    assert_between(all, 0.634 - 3.0 * error, 0.634 + 3.0 * error);
    let (single, error) = slow("one leaf");
    assert_between(single, 0.01 - 3.0 * error, 0.01 + 3.0 * error);
    assert!(slow("any 95").0 < 0.002);
    assert_between(value(&results, "all 100", "latency.p50"), 1_000.0, 1_500.0);
    assert_between(value(&results, "one leaf", "latency.p95"), 30.0, 34.0);
    assert_between(value(&results, "any 95", "latency.p99"), 44.0, 52.0);
    let rarer = ["services.leaf.endpoints.look[0][0][0]=999", r#"workloads."all 100".policies=[Timeout("1s")]"#];
    let ok_share = value(&support::run("fan-out", &rarer), "all 100", "ok_share");
    assert_between(ok_share, 89.5, 91.5);
}

#[test]
#[ignore = "long suite: scenarios"]
fn requests_from_india_survive_any_single_failure_with_higher_latency() {
    let lost = |what: &str| format!(r#"faults=[(what: LoseNodes, target: ({what}), when: At("90s"))]"#);
    // The expected values are the mean and p99 latency of reads and then of writes, in ms, as the scenario's comment
    // states them.
    for (experiment, expected) in [
        ("seed=1".to_owned(), [7.1, 68.0, 81.0, 102.0]),
        (lost(r#"service: "proxy", region: "mumbai""#), [39.0, 192.0, 233.0, 239.0]),
        (lost(r#"service: "redis", pod: 0"#), [7.4, 69.0, 81.0, 102.0]),
        (lost(r#"service: "database", region: "mumbai""#), [9.2, 123.0, 225.0, 264.0]),
        (lost(r#"service: "database", region: "singapore""#), [7.1, 68.0, 135.0, 163.0]),
    ] {
        let results = support::run("request-from-india", &[&experiment]);
        assert_eq!(value(&results, "", "failed"), 0.0, "{experiment}");
        let measured = [("reads", "mean"), ("reads", "p99"), ("writes", "mean"), ("writes", "p99")]
            .map(|(workload, name)| value(&results, workload, &format!("latency.{name}")));
        for (measured, expected) in measured.into_iter().zip(expected) {
            assert!((measured / expected - 1.0).abs() < 0.1, "{experiment}: {measured}, not {expected}");
        }
    }
    // A repeated read is served by the edge cache in the same city.
    assert_between(value(&support::run("request-from-india", &[]), "reads", "latency.p50"), 4.5, 5.3);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_saturated_region_does_not_affect_the_others() {
    let peak = |experiment| {
        let from = "workloads.visitors.arrivals.from=45h40min";
        support::run("worldcup98", &[from, "duration=3min", "warm_up=1min", "sample_every=10s", experiment])
    };
    let results = peak("seed=1");
    assert_between(value(&results, "europe", "ok_share"), 87.0, 94.0);
    assert_between(value(&results, "europe", "latency.p99"), 700.0, 850.0);
    for region in ["americas", "asia"] {
        assert_eq!(value(&results, region, "failed"), 0.0);
        assert_between(value(&results, region, "latency.p99"), 140.0, 165.0);
    }
    for (region, servers, busy) in
        [("europe", 0..12, 3.98..=4.0), ("americas", 12..24, 2.9..=3.4), ("asia", 24..30, 2.3..=3.0)]
    {
        for server in servers {
            let working = value(&results, &format!("site[{server}]"), "working");
            assert!(busy.contains(&working), "site[{server}] in {region}: {working} of 4 at work");
        }
    }
    let more = peak("services.site.groups[0].replicas=14");
    assert_eq!(value(&more, "europe", "failed"), 0.0);
    let everywhere = peak("services.site.balancer=PowerOfChoices()");
    assert_eq!(value(&everywhere, "europe", "failed"), 0.0);
    assert!(value(&everywhere, "americas", "latency.mean") > 3.0 * value(&results, "americas", "latency.mean"));
    assert!(value(&peak("services.site.queue=200"), "europe", "ok_share") < 30.0);
    let shut_out = peak(r#"services.site.health=(max_fails: 1, fail_timeout: "1s", counts: Any)"#);
    assert!(value(&shut_out, "americas", "ok_share") < 95.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn replaying_the_1998_world_cup_traffic_fails_requests_only_at_the_peak() {
    let results = support::run("worldcup98", &[]);
    assert_eq!(results.requests, 45_548_487);
    // No request is rejected before 21:26 or after 21:52. The run begins at 15:57.
    let clock = |hour: f64, minute: f64| ((hour - 15.0) * 60.0 + minute - 57.0) * 60.0;
    let failed = points(&results, "regions", "europe", "failed");
    assert!(failed.iter().all(|(t, rate)| *rate == 0.0 || (clock(21.0, 26.0)..=clock(21.0, 52.0)).contains(t)));
    let worst = failed.iter().fold((0.0, 0.0), |worst, point| if point.1 > worst.1 { *point } else { worst });
    assert_between(worst.0, clock(21.0, 40.0), clock(21.0, 46.0));
    assert_between(worst.1, 180.0, 220.0);
    let p99 = points(&results, "region_latency", "europe", "p99");
    assert_between(mean_between(&p99, 0.0, clock(21.0, 0.0)), 145.0, 160.0);
    assert_between(mean_between(&p99, clock(21.0, 35.0), clock(21.0, 45.0)), 740.0, 780.0);
    assert_between(value(&results, "visitors", "ok_share"), 99.5, 99.8);
}
