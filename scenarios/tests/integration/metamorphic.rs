//! Metamorphic tests (Chen, Cheung and Yiu 1998): how results must change, or stay the same, when a scenario changes.
//!
//! The correct metrics of a whole system are unknown, but relations between runs are known. For example, a service that
//! is never called must not affect the metrics of any other service.

use std::collections::BTreeMap;

use gameday_loader::Loaded;
use gameday_loader::schema::ControlPlane;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use crate::support;

/// Faults that have no duration.
const INSTANT: [&str; 3] = ["Crash", "DeletePods", "Reclaim(\"0s\")"];

/// Faults that have a duration and affect only one service. Losing a zone, a region or a region's capacity is excluded,
/// because it would affect other services too.
const LASTING: [&str; 19] = [
    "Pause",
    "Slow(4.0)",
    "Errors(\"30%\")",
    "Script(answers: [Fail, Pass])",
    "CpuStress(\"70%\")",
    "MemoryStress(\"200MiB\")",
    "DiskStress(5.0)",
    "ClockSkew(offset: \"3s\")",
    "BrownOut",
    "LoseNodes",
    "Drain",
    "Latency(delay: Exponential(mean: \"200ms\"))",
    "Loss(share: \"30%\")",
    "Duplication(\"50%\")",
    "Reordering(share: \"50%\", gap: \"1s\")",
    "Partition",
    "Bandwidth(per_second: \"50kB\", buffer: \"200kB\")",
    "DnsFailure(share: \"50%\")",
    "ExpiredCertificate",
];

fn parse(text: &str) -> Loaded {
    let loaded = gameday_analysis::load_from(&mut text.as_bytes(), "a small scenario", &[]);
    loaded.unwrap_or_else(|diagnostics| panic!("{}\n{text}", diagnostics.render(false)))
}

fn run(loaded: &Loaded) -> Results {
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn short_scenario(name: &str, overrides: &[&str]) -> Loaded {
    support::load(name, &[overrides, &["replications=1"]].concat())
}

/// The metrics of a run, by name. Omits cluster totals, per-server metrics (which are listed differently once there are
/// faults) and fault metrics.
fn metrics(results: &Results) -> BTreeMap<String, f64> {
    let is_excluded = |result: &&MetricValue| ["cluster", "server", "fault"].contains(&result.metric.kind.as_str());
    let own = results.figures.iter().filter(|result| !is_excluded(result));
    own.map(|result| (format!("{} {} {}", result.metric.kind, result.metric.subject, result.metric.name), result.value))
        .collect()
}

/// Panics if `after` lacks a metric of `before`, or has another value for it.
#[track_caller]
fn assert_unchanged(before: &Results, after: &Results, what: &str) {
    let after = metrics(after);
    let moved = |(name, value): (&String, &f64)| {
        let now = after.get(name);
        (now != Some(value)).then(|| format!("{name}: {value}, now {now:?}\n"))
    };
    let moved: String = metrics(before).iter().filter_map(moved).collect();
    assert!(moved.is_empty(), "{what} moves\n{moved}");
}

#[test]
fn an_unused_service_does_not_affect_the_others() {
    let fault =
        |what: &str, lasts: &str| format!("(what: {what}, target: (service: \"idle\"), when: At(\"1s\"){lasts}), ");
    let faults: String = INSTANT.iter().map(|what| fault(what, "")).collect();
    let faults = LASTING.iter().fold(faults, |all, what| all + &fault(what, ", lasts: \"2s\""));
    for &(name, overrides) in support::sampled_library() {
        let mut before = short_scenario(name, overrides);
        if before.scenario.raft_group().is_some() {
            // Use an instant control plane. With Raft, all decisions share one log, so adding an unused service would
            // change the time of the next election.
            before.scenario.cluster.get_or_insert_default().control_plane = ControlPlane::Instant;
        }
        let service = "(memory: (base: \"64MiB\", per_request: \"1MiB\", limit: \"512MiB\"), \
             endpoints: { \"rest\": [Work(Constant(\"1ms\"))] })";
        let mut idle = parse(&format!(
            "Scenario(name: \"idle\", duration: \"5s\", services: {{ \"idle\": {service}, \"quiet\": {service} }},
             workloads: {{ \"nobody\": (to: \"idle/rest\", rate: \"0/s\") }},
             faults: [{faults}], steady_state: {{ \"calm\": (service: \"quiet\", ready: 1) }})"
        ));
        if !before.scenario.nodes.is_empty() {
            // Scale the unused services to zero, because their pods would take node capacity from the other services.
            idle.scenario.services.values_mut().for_each(|service| service.replicas = Some(0));
        }
        let mut after = before.clone();
        let middle = after.scenario.services.len() / 2;
        after.scenario.services.shift_insert(middle, "quiet".to_owned(), idle.scenario.services["quiet"].clone());
        after.scenario.services.shift_insert(0, "idle".to_owned(), idle.scenario.services["idle"].clone());
        let before = support::run_shared(&before);
        assert_unchanged(&before, &run(&after), &format!("{name}: an unused service"));
        after.scenario.faults.splice(0..0, idle.scenario.faults);
        after.scenario.steady_state.shift_insert(0, "calm".to_owned(), idle.scenario.steady_state["calm"].clone());
        assert_unchanged(&before, &run(&after), &format!("{name}: a fault or a check of an unused service"));
    }
}

#[test]
fn an_unused_node_pool_does_not_affect_faults_in_another() {
    let gpu = "\"gpu\": (count: 3, cpu: \"4\", memory: \"8GiB\", taints: [(key: \"gpu\", effect: NoSchedule)]), ";
    let with = |pool: &str, seed: u32| {
        run(&parse(&format!(
            "Scenario(name: \"pools\", duration: \"1min\", seed: {seed},
                nodes: {{ {pool}\"plain\": (count: 5, cpu: \"2\", memory: \"8GiB\") }},
                services: {{ \"web\": (replicas: 9, pod: (cpu: \"1\"), endpoints: {{ \"get\": [Work(\"5ms\")] }}) }},
                workloads: {{ \"crowd\": (to: \"web/get\", rate: \"100/s\", policies: [Timeout(\"100ms\")]) }},
                faults: [(what: LoseNodes, target: (pool: \"plain\", count: 2), when: At(\"20s\"), lasts: \"20s\")],
            )"
        )))
    };
    (1..5).for_each(|seed| assert_unchanged(&with("", seed), &with(gpu, seed), "an unused pool"));
}

#[test]
fn declaration_order_does_not_affect_results() {
    for &(name, overrides) in support::sampled_library() {
        let before = short_scenario(name, overrides);
        let mut after = before.clone();
        let scenario = &mut after.scenario;
        scenario.services.values_mut().for_each(|service| service.endpoints.reverse());
        // Reverse the services only if there are no shared nodes, because their order determines pod placement.
        if scenario.nodes.is_empty() {
            scenario.services.reverse();
        }
        scenario.regions.reverse();
        for workload in scenario.workloads.values_mut() {
            workload.origins.reverse();
            workload.mix.reverse();
        }
        scenario.workloads.reverse();
        scenario.steady_state.reverse();
        assert_unchanged(&support::run_shared(&before), &run(&after), &format!("{name}: another order"));
    }
}

/// A shop that calls a stock service with occasional errors. All times are multiples of `unit` milliseconds.
fn shop(unit: u64) -> Loaded {
    let ms = |units: u64| format!("\"{}ms\"", units * unit);
    let policies = format!("[Retry(attempts: 3, first: {}, max: {}), Timeout({})]", ms(10), ms(80), ms(100));
    parse(&format!(
        "Scenario(name: \"shop\", duration: {}, replications: 4,
            services: {{
                \"shop\": (replicas: 4, workers: 2, endpoints: {{
                    \"buy\": [Work(LogNormal(mean: {}, cv: 1.0)), Call(to: \"stock/reserve\", policies: {policies})],
                }}),
                \"stock\": (replicas: 3, error_rate: \"5%\", endpoints: {{ \"reserve\": [Work(Exponential(mean: {}))] }}),
            }},
            workloads: {{ \"crowd\": (to: \"shop/buy\", rate: \"{}/s\") }},
        )",
        ms(60_000),
        ms(20),
        ms(10),
        150.0 / unit as f64,
    ))
}

fn latency(results: &Results) -> &MetricValue {
    results.figure("run", "", "latency.mean").expect("requests were answered")
}

/// Asserts that the first mean latency is not above the second, within their confidence intervals.
#[track_caller]
fn assert_not_longer(first: &Results, second: &Results, what: &str) {
    let first = latency(first);
    let second = latency(second);
    assert!(first.low <= second.high, "{what}: {first:?} is longer than {second:?}");
}

#[test]
fn scaling_all_times_by_ten_scales_latency_by_ten() {
    let fast = run(&shop(1));
    let slow = run(&shop(10));
    assert_eq!(fast.requests, slow.requests);
    for name in ["latency.mean", "latency.p50", "latency.p99"] {
        let value = |results: &Results| results.figure("run", "", name).expect("requests were answered").value;
        let ratio = value(&slow) / value(&fast);
        // Allow the ratio a 1% error, because percentiles are only accurate to 1%.
        assert!((ratio - 10.0).abs() < 0.1, "{name}: {ratio}");
    }
}

#[test]
fn doubling_the_replicas_does_not_raise_latency() {
    let balancers = ["Random", "RoundRobin", "LeastConnections", "JoinIdleQueue", "PowerOfChoices", "PeakEwma"];
    for balancer in balancers.into_iter().chain(["SmoothWeightedRoundRobin", "Adaptive", "ConsistentHash"]) {
        let with = |replicas: u32| {
            run(&parse(&format!(
                "Scenario(name: \"servers\", duration: \"1min\", replications: 4,
                    services: {{ \"web\": (replicas: {replicas}, balancer: {balancer}, endpoints: {{
                        \"get\": [Work(Exponential(mean: \"20ms\"))],
                    }}) }},
                    workloads: {{ \"crowd\": (to: \"web/get\", rate: \"150/s\") }},
                )"
            )))
        };
        assert_not_longer(&with(8), &with(4), balancer);
    }
}

#[test]
fn splitting_a_workload_in_two_gives_equivalent_results() {
    let whole = shop(1);
    let mut parts = whole.clone();
    let workloads = &mut parts.scenario.workloads;
    workloads.clear();
    for name in ["one half", "the other"] {
        let half = parse(
            "Scenario(name: \"half\", duration: \"1s\", services: { \"shop\": (endpoints: { \"buy\": [] }) },
             workloads: { \"half\": (to: \"shop/buy\", rate: \"75/s\") })",
        );
        workloads.insert(name.to_owned(), half.scenario.workloads["half"].clone());
    }
    let whole = run(&whole);
    let parts = run(&parts);
    assert_not_longer(&whole, &parts, "the whole");
    assert_not_longer(&parts, &whole, "its parts");
    let a = whole.requests as f64;
    let b = parts.requests as f64;
    assert!((a - b).abs() < 4.0 * (a + b).sqrt(), "{a} and {b} are no two counts of one rate");
}

#[test]
fn a_policy_that_never_acts_changes_nothing() {
    let plain = shop(1);
    let mut more = plain.clone();
    more.scenario.workloads["crowd"].policies = parse(
        "Scenario(name: \"patient\", duration: \"1s\", services: { \"shop\": (endpoints: { \"buy\": [] }) },
         workloads: { \"patient\": (to: \"shop/buy\", rate: \"1/s\", policies: [Retry(on: [Lost]), Timeout(\"1h\")]) })",
    )
    .scenario
    .workloads["patient"]
        .policies
        .clone();
    assert_unchanged(&run(&plain), &run(&more), "a timeout that never expires");
}

#[test]
fn the_series_of_a_shorter_run_are_a_prefix_of_those_of_a_longer_run() {
    for &(name, overrides) in support::sampled_library() {
        let mut short = short_scenario(name, overrides);
        // Sample both runs at the same times.
        let step = short.scenario.step();
        let long = support::run(name, &[overrides, &["replications=1", &format!("sample_every={step}")]].concat());
        short.scenario.sample_every = Some(step);
        short.scenario.duration = short.scenario.duration / 2;
        let short = run(&short);
        // Skip the `causes` series: the most frequent causes, and the requests that never complete, are known only at
        // the end of a run.
        let [short, long] = [&short, &long].map(|run| run.series.iter().filter(|series| series.name != "causes"));
        for (short, long) in short.zip(long) {
            for (short, long) in short.groups.iter().zip(&long.groups) {
                // Skip the short run's last sample, which may be taken between two regular sampling times.
                let rows = short.t_s.len().saturating_sub(1);
                assert_eq!(short.t_s[..rows], long.t_s[..rows], "{name}");
                for (short, long) in short.values.iter().zip(&long.values) {
                    let text = |values: &[f64]| format!("{:?}", &values[..rows]);
                    assert_eq!(text(short), text(long), "{name}: {}", long.len());
                }
            }
        }
    }
}
