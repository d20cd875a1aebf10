//! Tests how infrastructure failures are detected, and how the system recovers from them.

use sim_core::results::Results;

use super::result_helpers::{OPTIMISED, assert_between, at, mean_between, peak, points, rows, share_ok, value};
use crate::support;

/// Each self-healing event as "cause action", with its duration in seconds.
fn healings(results: &Results) -> Vec<(String, f64)> {
    let entry = |row: &Vec<String>| (format!("{} {}", row[2], row[3]), row[5].parse().expect("a number of seconds"));
    rows(results, "healing").iter().map(entry).collect()
}

/// The number of self-healing events of this kind, and their shortest and longest duration in seconds.
fn took(results: &Results, kind: &str) -> (usize, f64, f64) {
    let took: Vec<f64> =
        healings(results).into_iter().filter(|(which, _)| which == kind).map(|(_, took)| took).collect();
    let (least, most) =
        took.iter().fold((f64::MAX, f64::MIN), |(least, most), took| (least.min(*took), most.max(*took)));
    (took.len(), least, most)
}

fn p99(results: &Results, workload: &str, from: f64, to: f64) -> f64 {
    mean_between(&points(results, "latency", workload, "p99"), from, to)
}

#[test]
fn the_cluster_recovers_from_four_faults_without_failed_requests() {
    let run = |experiment: &[&str]| support::run("self-healing", experiment);
    let results = run(&[]);
    assert_eq!((results.requests, value(&results, "customers", "failed")), (179_537, 0.0));
    // Each kind of failure has its own recovery time.
    let (crashed, least, most) = took(&results, "killed restart");
    assert!(crashed == 1 && least >= 1.0 && most <= 8.0);
    let (deleted, _, most) = took(&results, "killed replace");
    assert!(deleted == 2 && most <= 10.0);
    let (lost, least, most) = took(&results, "node_lost replace");
    assert!((2..=5).contains(&lost) && least >= 340.0 && most <= 365.0);
    assert_eq!(took(&results, "node_lost rejoin"), (1, 480.0, 480.0));
    let (moved, _, most) = took(&results, "drained replace");
    assert!(moved >= 4 && most <= 10.0);
    let (emptied, least, most) = took(&results, "drained drain");
    assert!(emptied == 1 && least >= 5.0 && most <= 30.0);
    assert!(rows(&results, "healing").iter().all(|row| row[4] == "yes"));

    let ready = points(&results, "replicas", "shop", "ready");
    assert_eq!(at(&ready, 340.0), 10.0, "a lost node is believed in for 40 s");
    assert!(at(&ready, 360.0) <= 8.0 && at(&ready, 700.0) == 10.0);
    let during_drain = ready.iter().filter(|(t, _)| (960.0..1_000.0).contains(t));
    assert!(during_drain.map(|(_, ready)| *ready).fold(f64::MAX, f64::min) >= 8.0);

    // Remove the retries and health checks that hide the failures from clients.
    let no_retries = r#"workloads.customers.policies=[Timeout("1s")]"#;
    assert_between(value(&run(&[no_retries]), "customers", "failed"), 40.0, 150.0);
    let slow = run(&["services.shop.health=None"]);
    assert!(value(&slow, "customers", "failed") < 60.0 && p99(&slow, "customers", 305.0, 340.0) > 1_500.0);
    let neither = run(&["services.shop.health=None", no_retries]);
    assert_between(value(&neither, "customers", "failed"), 2_000.0, 3_500.0);
    let sooner = run(&[r#"cluster=(node_lifecycle: (toleration: "30s"))"#]);
    assert!(took(&sooner, "node_lost replace").2 <= 95.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn strict_liveness_probe_keeps_restarting_pods_after_a_traffic_spike() {
    let run = |experiment: &str| support::run("tight-liveness", &[experiment]);
    for seed in ["seed=1", "seed=2", "seed=3"] {
        let results = run(seed);
        let served = |from, to| share_ok(&results, "customers", from, to);
        assert_between(served(0.0, 300.0), 0.99, 1.01);
        assert!(served(330.0, 1_800.0) < 0.15, "{seed}: {} are served after the spike", served(330.0, 1_800.0));
        let ready = points(&results, "replicas", "shop", "ready");
        assert_eq!(at(&ready, 300.0), 10.0);
        assert!(mean_between(&ready, 600.0, 1_800.0) < 2.0);
        // Every pod is restarted again and again, and waits longer each time.
        let restarts = took(&results, "liveness_probe restart");
        assert!(restarts.0 > 60 && restarts.1 < 60.0 && restarts.2 > 250.0, "{seed}: {restarts:?}");
    }
    let liveness = "services.shop.probes.liveness";
    for experiment in [
        format!("{liveness}=None"),
        format!(r#"{liveness}=(period: "5s")"#),
        format!("{liveness}.failure_threshold=24"),
    ] {
        let results = run(&experiment);
        assert_between(value(&results, "customers", "failed"), 25_000.0, 31_000.0);
        assert_between(share_ok(&results, "customers", 420.0, 1_800.0), 0.99, 1.01);
        assert!(healings(&results).is_empty());
    }
    assert!(value(&run("services.shop.queue=15"), "customers", "failed") < 25_000.0);
    assert_eq!(value(&run("services.shop.replicas=16"), "customers", "failed"), 0.0);
    // The outage ends if all traffic is stopped for long enough that every pod can start.
    let kept_out = run(
        r#"workloads.customers.rate=Steps([("0s", "320/s"), ("5min", "600/s"), ("330s", "320/s"), ("10min", "0/s"), ("15min", "320/s")])"#,
    );
    assert_between(share_ok(&kept_out, "customers", 1_200.0, 1_800.0), 0.99, 1.01);
}

#[test]
#[ignore = "long suite: scenarios"]
fn the_pods_of_a_lost_zone_are_replaced_in_the_other_zones() {
    let run = |experiment: &[&str]| support::run("zone-outage", &[&["duration=23min"], experiment].concat());
    let results = run(&[]);
    assert_eq!(value(&results, "customers", "failed"), 0.0);
    let ready = points(&results, "replicas", "shop", "ready");
    assert_eq!([340.0, 360.0, 600.0, 720.0].map(|t| at(&ready, t)), [24.0, 16.0, 16.0, 24.0]);
    let cpu = points(&results, "utilisation", "shop", "cpu");
    assert_between(mean_between(&cpu, 0.0, 300.0), 48.0, 52.0);
    assert_between(mean_between(&cpu, 305.0, 640.0), 74.0, 78.0);
    assert_between(mean_between(&cpu, 720.0, 1_380.0), 48.0, 52.0);
    assert_between(p99(&results, "customers", 0.0, 300.0), 100.0, 135.0);
    assert_between(p99(&results, "customers", 320.0, 640.0), 150.0, 210.0);
    // The lost nodes' pods are evicted after 300 s of toleration, at a rate of one node every ten seconds.
    let (replaced, least, most) = took(&results, "node_lost replace");
    assert!(replaced == 10 && least >= 345.0 && most - least >= 20.0 && most <= 400.0);
    assert_eq!(took(&results, "node_lost rejoin"), (4, 900.0, 900.0));

    // With a strict zone spread constraint, no replacement pod can be scheduled. With a smaller cluster, only some of
    // them fit.
    let ready_at = |experiment: &str, t| at(&points(&run(&[experiment]), "replicas", "shop", "ready"), t);
    assert_eq!(ready_at("services.shop.pod.spread=[(over: Zone, max_skew: 1)]", 1_195.0), 16.0);
    assert_eq!(ready_at("nodes.general.count=9", 1_195.0), 20.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_lost_zone_causes_overload_without_enough_headroom() {
    let failed = |experiment: &[&str]| value(&support::run("zone-outage", experiment), "customers", "failed");
    let small = "services.shop.replicas=18";
    assert!(failed(&[small]) > 500_000.0);
    assert!(failed(&[small, "services.shop.queue=8"]) < 80_000.0);
    assert!(failed(&["services.shop.health=None"]) < 100.0);
    assert_between(failed(&[r#"workloads.customers.policies=[Timeout("1s")]"#]), 50.0, 300.0);
    let twice = r#"faults=[(what: LoseNodes, target: (region: "europe", zone: 1), when: At("5min"), lasts: "15min"), (what: LoseNodes, target: (region: "europe", zone: 0), when: At("22min"), lasts: "5min")]"#;
    assert!(failed(&[twice]) > 100_000.0, "the second zone has half of the pods");
}

/// Runs the multi-region scenario. Unoptimised builds use a fifth of the replicas and traffic.
fn regions(experiment: &[&str]) -> Results {
    let fifth = [
        "services.shop.groups[0].replicas=10",
        "services.shop.groups[1].replicas=6",
        "services.shop.groups[2].replicas=4",
        "workloads.americans.rate=250/s",
        "workloads.europeans.rate=150/s",
        "workloads.asians.rate=100/s",
    ];
    support::run("multi-region", &[if OPTIMISED { &[] } else { &fifth[..] }, experiment].concat())
}

#[test]
#[ignore = "long suite: scenarios"]
fn region_failover_succeeds_if_the_next_region_has_headroom() {
    let results = regions(&[]);
    let share_failed = |results: &Results| 1.0 - value(results, "", "ok_share") / 100.0;
    assert!(share_failed(&results) < 1e-4);
    let p50 = |workload, from, to| mean_between(&points(&results, "latency", workload, "p50"), from, to);
    assert_between(p50("europeans", 0.0, 300.0), 18.0, 22.0);
    assert_between(p50("europeans", 360.0, 900.0), 115.0, 135.0);
    assert_between(p50("europeans", 960.0, 1_500.0), 18.0, 22.0);
    assert!(p50("americans", 360.0, 900.0) > 1.4 * p50("americans", 0.0, 300.0));
    assert_between(p50("asians", 360.0, 900.0) / p50("asians", 0.0, 300.0), 0.95, 1.05);
    // The lost region has no nodes for replacement pods.
    let ready = points(&results, "replicas", "shop", "ready");
    assert_between(at(&ready, 895.0) / peak(&ready), 0.69, 0.71);
    assert_eq!(at(&ready, 1_495.0), peak(&ready));
    assert!(took(&results, "node_lost replace").1 > 600.0);

    let lost = "faults[0].target.region=us-east";
    let overloaded = regions(&[lost]);
    assert_between(share_failed(&overloaded), 0.06, 0.11);
    assert_eq!(value(&overloaded, "asians", "failed"), 0.0);
    assert_between(share_ok(&overloaded, "europeans", 960.0, 1_500.0), 0.99, 1.01);
    let everywhere = regions(&[lost, "services.shop.balancer=PowerOfChoices()"]);
    assert!(share_failed(&everywhere) < 0.2 * share_failed(&overloaded));
}

#[test]
#[ignore = "long suite: scenarios"]
fn headroom_and_autoscaling_help_a_failover_but_longer_queues_do_not() {
    let failed = |experiment: &str| value(&regions(&["faults[0].target.region=us-east", experiment]), "", "failed");
    assert!(failed("services.shop.groups[1].replicas=45") < 2_000.0);
    let scaled = failed(r#"services.shop.groups[1].autoscaler=Hpa(min: 30, max: 80, cpu: "70%")"#);
    assert_between(scaled, 8_000.0, 25_000.0);
    assert!(failed("services.shop.queue=1000") > 2_000_000.0);
    assert_between(value(&regions(&["services.shop.health=None"]), "", "failed"), 25_000.0, 40_000.0);
}

#[test]
fn spot_nodes_cost_a_third_of_on_demand_nodes_and_fail_no_requests() {
    let run = |experiment: &[&str]| {
        let results = support::run("spot-reclaim", &[&["duration=40min"], experiment].concat());
        let cost = results.figure("cluster", "", "cost").expect("nodes have a price").value;
        (value(&results, "customers", "failed"), cost, results)
    };
    let (failed, cost, results) = run(&[]);
    let (none, on_demand, _) = run(&["nodes.spot.count=0", "nodes.spot.scale.max=0", "nodes.on-demand.count=6"]);
    assert_eq!((failed, none), (0.0, 0.0));
    assert_between(on_demand, 0.79, 0.81);
    assert_between(cost / on_demand, 0.28, 0.36);
    // Each node is drained within its two-minute notice, and its pods are replaced in about two minutes.
    let (drained, _, most) = took(&results, "reclaimed drain");
    assert!(drained >= 4 && most <= 30.0);
    let (moved, _, most) = took(&results, "reclaimed replace");
    assert!(moved >= 16 && most <= 150.0);
    // No more than a fifth of the servers are missing.
    let ready = points(&results, "replicas", "shop", "ready");
    assert!(ready.iter().all(|(_, ready)| *ready >= 18.0));
    let (failed, ..) = run(&["nodes.spot.spot.notice=0s"]);
    assert!(failed > 10.0, "without a notice what a node holds dies with it: {failed}");
}

#[test]
fn losing_the_control_plane_quorum_stops_the_autoscaler() {
    let run = |experiment: &[&str]| support::run("control-plane-down", experiment);
    let ready = |results: &Results| points(results, "replicas", "shop", "ready");
    let failed = |results: &Results| 100.0 - value(results, "customers", "ok_share");
    let results = run(&[]);
    // The autoscaler decides to scale 30 s after the zone is lost, but the decision cannot be applied until the zone
    // returns.
    assert_between(value(&results, "", "leaderless"), 300.0, 304.0);
    assert_between(value(&results, "", "decisions.wait.max"), 270.0, 274.0);
    // The six lost pods still count as ready, because a control plane without a leader cannot mark them unready.
    assert_eq!((at(&ready(&results), 595.0), at(&ready(&results), 660.0) > 24.0), (12.0, true));
    let lost = points(&results, "traffic", "customers", "failed");
    assert_eq!((mean_between(&lost, 0.0, 300.0), mean_between(&lost, 660.0, 900.0)), (0.0, 0.0));
    assert_between(failed(&results), 20.0, 26.0);
    let journal: Vec<&str> = rows(&results, "journal").iter().map(|row| row[1].as_str()).collect();
    assert_eq!(journal.iter().filter(|what| ["leads", "no leader"].contains(what)).count(), 3);
    let message = "The control plane had no leader for 5 min 1 s; its decisions were delayed by up to 4 min 31 s.";
    assert!(reports::terminal::summary(&results, 200, false).contains(message));

    // Losing the same number of replicas fails almost no requests if the control plane keeps its leader.
    assert!(failed(&run(&["cluster.control_plane=Instant"])) < 0.1);
    assert!(failed(&run(&["faults[0].target.zone=1"])) < 0.1);
    // More members in the same two zones do not help, but a third zone does.
    assert!(failed(&run(&["cluster.control_plane.members=5"])) > 20.0);
    for members in ["cluster.control_plane.members=3", "cluster.control_plane.members=5"] {
        for zone in ["faults[0].target.zone=0", "faults[0].target.zone=1", "faults[0].target.zone=2"] {
            let results = run(&["regions.europe.zones=3", members, zone]);
            assert!(failed(&results) < 0.1 && value(&results, "", "leaderless") < 4.0, "{members} {zone}");
        }
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn stale_dns_records_keep_requests_succeeding_for_twenty_minutes_of_an_api_server_overload() {
    let run = |experiment: &[&str]| support::run("api-overload", experiment);
    let failed = |experiment: &[&str]| 100.0 - value(&run(experiment), "customers", "ok_share");
    let results = run(&[]);
    let share = |from, to| share_ok(&results, "customers", from, to);
    assert!(share(0.0, 1_800.0) > 0.999, "requests succeed at first");
    assert!(share(1_860.0, 3_060.0) < 0.01 && share(3_120.0, 3_600.0) > 0.99);
    let load = points(&results, "api", "", "load");
    assert!(at(&load, 600.0) < 1.0 && at(&load, 620.0) > 99.9 && at(&load, 3_200.0) < 1.0);
    // The fix is delayed. The telemetry agents overload the API server, and the request to remove them must pass
    // through that same server.
    assert_between(value(&results, "", "decisions.wait.max"), 85.0, 95.0);
    assert_between(super::result_helpers::rows(&results, "faults")[0][3].parse().unwrap(), 3_085.0, 3_095.0);
    let cause = results.troubles[0].trigger.as_deref().unwrap_or_default();
    assert!(cause.starts_with("expiry of service DNS records") && cause.contains("telemetry"), "{cause}");
    assert!(healings(&results).is_empty(), "controllers that hear nothing give up no node");

    for enough in [
        "faults[0].lasts=15min",
        "faults[0].what.nodes=5%",
        "faults[0].what.own_node=true",
        "cluster.api.dns.serve_stale=1h",
        "cluster.api.dns=None",
        "cluster.api.priorities=true",
    ] {
        assert!(failed(&[enough]) < 0.1, "{enough}");
    }
    assert!(failed(&["cluster.api.other_nodes=500", "cluster.api.other_pods=10000"]) < 0.1);
    assert!(failed(&["cluster.api.servers=9"]) > 30.0);
    assert_between(failed(&[r#"cluster.api.dns=(ttl: "20min")"#]), 44.0, 52.0);
    assert!(failed(&["cluster.api.dns.serve_stale=0s"]) > 65.0);
    assert_between(failed(&["cluster.api.dns.without_api=15min"]), 9.0, 12.0);

    // Without heartbeats, every node is marked as lost. The node controller evicts no pods when all nodes are lost at
    // once.
    let unheard = run(&["cluster.api.priorities=true", "faults[0].what.level=Nodes"]);
    let ready = points(&unheard, "cluster", "", "ready_nodes");
    assert_eq!([630.0, 700.0, 2_990.0, 3_060.0].map(|t| at(&ready, t)), [42.0, 0.0, 0.0, 42.0]);
    assert!(healings(&unheard).iter().all(|(kind, _)| kind != "node_lost replace"));
}
