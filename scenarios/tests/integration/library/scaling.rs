//! Tests scenarios in which autoscalers react too late, scale ahead of demand, or act on misleading metrics.

use sim_core::results::Results;

use super::result_helpers::{assert_between, at, mean_between, peak, points, rows, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn cpu_usage_during_start_up_misleads_the_autoscaler() {
    let run = |experiment: &str| support::run("slow-start-hpa", &[experiment]);
    let desired = |results: &Results| points(results, "replicas", "shop", "desired");
    let results = run("seed=1");
    assert_eq!(peak(&desired(&results)), 100.0);
    assert_eq!(at(&desired(&results), 1_800.0), 18.0);
    assert_between(value(&results, "shop", "replica_hours"), 17.0, 18.5);
    // The fleet reaches its maximum in two minutes, driven only by the CPU usage of starting pods.
    let steps: Vec<&str> = rows(&results, "scaling").iter().map(|row| row[3].as_str()).collect();
    assert_eq!(&steps[..7], ["12", "14", "22", "25", "45", "90", "100"]);
    let cpu = points(&results, "utilisation", "shop", "cpu");
    assert_between(mean_between(&cpu, 390.0, 450.0), 75.0, 90.0);
    assert_between(mean_between(&cpu, 600.0, 750.0), 5.0, 7.0);
    assert_between(value(&results, "customers", "failed.refused"), 14_000.0, 16_000.0);

    for probe in ["(readiness: (period: \"5s\"))", "(startup: (period: \"5s\", failure_threshold: 60))"] {
        let results = run(&format!("services.shop.probes={probe}"));
        assert_eq!((peak(&desired(&results)), value(&results, "customers", "failed")), (18.0, 0.0), "{probe}");
        assert_between(value(&results, "shop", "replica_hours"), 7.5, 8.0);
    }
    let hpa = |more: &str| run(&format!("services.shop.autoscaler=Hpa(min: 10, max: 100, {more})"));
    let stabilised = hpa(r#"cpu: "70%", behavior: (scale_up: (window: "3min"))"#);
    assert_between(peak(&desired(&stabilised)), 17.0, 18.0);
    let flag = hpa(r#"cpu: "70%", cpu_initialization: "10min""#);
    assert_eq!(peak(&desired(&flag)), 100.0);
    let counting = hpa(r#"metrics: [External(signal: Workload("customers"), average: 17.5)]"#);
    assert_eq!(peak(&desired(&counting)), 18.0);
    assert_eq!(peak(&desired(&run("services.shop.pod.startup_busy=false"))), 18.0);
}

/// Runs the World Cup scenario with this autoscaler. The overrides in `part` can select a shorter period.
fn world_cup(autoscaler: &str, part: &[&str]) -> Results {
    let autoscaler = format!("services.site.autoscaler={autoscaler}");
    support::run("worldcup98-autoscaled", &[&[autoscaler.as_str()], part].concat())
}

const HPA: &str = r#"Hpa(min: 3, max: 30, cpu: "70%")"#;

/// Returns the RON for a predictive autoscaler. If `until` is given, the autoscaler's history is the recorded World Cup
/// traffic up to that time.
fn predictive(until: Option<&str>) -> String {
    let history = until
        .map(|until| format!(r#", history: (file: "data/worldcup98.csv", scale: "3%", until: "{until}")"#))
        .unwrap_or_default();
    format!(r#"Predictive(min: 3, max: 30, per_replica: "9.3/s", horizon: "7min"{history})"#)
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_predictive_autoscaler_with_history_handles_a_spike_that_the_hpa_misses() {
    let part = ["workloads.visitors.arrivals.from=37h30min", "duration=100min", "sample_every=1min", "replications=6"];
    let failed = |autoscaler: &str| {
        let results = world_cup(autoscaler, &part);
        (value(&results, "visitors", "failed"), value(&results, "site", "replica_hours"))
    };
    let (late, hours) = failed(HPA);
    let (trend, _) = failed(&predictive(None));
    let (season, more_hours) = failed(&predictive(Some("37h30min")));
    assert!(season < 30.0 && trend > 20.0 * season && late > 2.0 * trend, "{late}, {trend}, {season}");
    assert_between(more_hours / hours, 1.0, 1.15);
    let (reserve, _) = failed(r#"Hpa(min: 3, max: 30, cpu: "50%")"#);
    assert!(reserve < 30.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn autoscaling_costs_two_fifths_of_a_fleet_sized_for_the_peak() {
    let results = world_cup(HPA, &[]);
    assert_eq!(results.requests, 7_520_765);
    assert_between(value(&results, "site", "replica_hours"), 330.0, 345.0);
    // The range is wide because six seeds gave 48,000 to 108,000 failures, depending on when the autoscaler last scaled
    // out before the match's kick-off.
    assert_between(value(&results, "visitors", "failed"), 40_000.0, 120_000.0);
    let failed = points(&results, "regions", "europe", "failed");
    let kick_off = |t: f64| (52_200.0..=53_700.0).contains(&t) || (68_400.0..=69_900.0).contains(&t);
    assert!(failed.iter().all(|(t, rate)| *rate < 0.1 || kick_off(*t)));
    assert!(value(&results, "asia", "failed") < 100.0);
    let fleet = r#"services.site.groups=[(region: "europe", replicas: 18), (region: "americas", replicas: 12), (region: "asia", replicas: 6)]"#;
    let fixed = world_cup("None", &[fleet]);
    assert_eq!(value(&fixed, "site", "replica_hours"), 864.0);
    let season = world_cup(&predictive(Some("24h")), &[]);
    assert!(value(&season, "visitors", "failed") < 200.0);
    assert_between(value(&season, "site", "replica_hours"), 340.0, 360.0);
}

#[test]
#[ignore = "long suite: scenarios"]
fn a_sold_out_machine_type_blocks_scaling_without_another_node_pool() {
    let run = |experiment: &[&str]| {
        let results = support::run("sold-out", experiment);
        (100.0 - value(&results, "crowd", "good_share"), value(&results, "", "cost"), results)
    };
    let (bad_percent, cost, results) = run(&[]);
    assert_between(bad_percent, 25.0, 28.5);
    assert_eq!(
        (peak(&points(&results, "cluster", "", "nodes")), value(&results, "", "nodes.sold_out") > 6.0),
        (14.0, true)
    );
    // Reserved nodes are billed for the whole run, and no node-hour is billed twice.
    let on_demand = value(&results, "", "node_hours") - 8.0 * 40.0 / 60.0;
    assert_between(
        cost,
        0.12 * 8.0 * 40.0 / 60.0 + 0.20 * on_demand - 1e-6,
        0.12 * 8.0 * 40.0 / 60.0 + 0.20 * on_demand + 1e-6,
    );
    let message = "The cloud provider had no capacity for ";
    assert!(reports::terminal::summary(&results, 200, false).contains(message));

    let (bad_percent, higher_cost, _) = run(&["nodes.large.scale.max=10"]);
    assert!(bad_percent < 0.1 && higher_cost > 2.0 * cost, "{bad_percent} {higher_cost}");
    assert!(run(&["nodes.general.capacity=None"]).0 < 0.1);
    let slow = run(&["nodes.general.capacity=None", r#"cluster.provider=(launches: "1/min", burst: 1)"#]);
    assert_between(slow.0, 10.0, 15.0);
    let waited =
        support::run("sold-out", &["nodes.general.capacity=None", "cluster.provider=(launches: \"1/min\", burst: 1)"]);
    assert!(value(&waited, "", "nodes.launch_wait.max") > 300.0, "the last of many waits for all before");
    let ready = run(&["nodes.general.capacity=34", "nodes.general.count=34", "nodes.general.reserved.count=34"]);
    assert_between(ready.1, 2.71, 2.73);
    assert!(ready.0 < 0.1 && run(&["nodes.general.reserved=None"]).1 > cost);
}
