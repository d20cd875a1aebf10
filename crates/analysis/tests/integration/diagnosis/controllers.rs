//! Generates systems in which one setting of a controller does the harm, and tests that the diagnosis names it.
//!
//! A twin with a better value of that setting shows that it is the cause. `GAMEDAY_SEEDS=40..80` selects other systems.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::cause_kind::CauseKind;
use sim_core::results::Results;
use sim_core::{Draw, RequestRng};

use crate::support;

pub(super) fn simulate(fields: &str) -> Results {
    let source = Source::new("case.ron", format!(r#"Scenario(name: "case", {fields})"#));
    support::simulate(
        &gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|errors| panic!("{}", errors.render(false))),
    )
}

/// A scenario in which `$` stands for the value of `setting`.
struct Case {
    setting: &'static str,
    fields: String,
    harmful: String,
    better: &'static str,
}

/// A service of four replicas at 40% load, whose traffic rises by `factor` after five minutes.
fn surge(factor: usize, autoscaler: &str, startup: &str, nodes: &str) -> String {
    format!(
        r#"duration: "25min", {nodes}
        services: {{ "api": (replicas: 4, workers: 1, queue: 10, pod: (cpu: "1", startup: "{startup}"),
            probes: (readiness: (period: "2s")), autoscaler: {autoscaler}, endpoints: {{ "get": [Work("200ms")] }}) }},
        workloads: {{ "users": (to: "api", rate: Steps([("0s", "8/s"), ("303s", "{}/s")])) }},
        expect: [(slo: "users", good: "99%", within: "1500ms")]"#,
        8 * factor
    )
}

fn store(raft: &str, fault: &str) -> String {
    format!(
        r#"duration: "3min", components: {{ "kv": Store(group: (raft: ({raft}))) }},
        services: {{ "api": (workers: 500, endpoints: {{ "put": [Use(of: "kv", to: "put")] }}) }},
        workloads: {{ "users": (to: "api", rate: "50/s", keys: Uniform(keys: 100)) }}, faults: [{fault}],
        expect: [(slo: "users", good: "99.9%", within: "900ms")]"#
    )
}

fn release(rollout: &str) -> String {
    format!(
        r#"duration: "20min", services: {{ "api": (replicas: 4, rollout: {rollout}, endpoints: {{ "get": [Work("5ms")] }}) }},
        workloads: {{ "users": (to: "api", rate: "20/s") }}, expect: [(slo: "users", good: "99.9%")],
        releases: [(service: "api", when: At("2min"), version: (name: "v2", error_rate: "30%"))]"#
    )
}

const KINDS: u64 = 20;

fn generate(seed: u64) -> Case {
    let mut rng = RequestRng::new(seed);
    let factor = 4 + rng.below(3);
    let size = 3 + rng.below(4);
    let minutes = format!("{size}min");
    let scaled = |autoscaler: &str| surge(factor, autoscaler, "5s", "");
    let hpa = r#"Hpa(min: 4, max: 60, cpu: "45%")"#;
    let hpa_with = |more: &str| scaled(&format!(r#"Hpa(min: 4, max: 60, cpu: "45%", {more})"#));
    let pool = |more: &str| {
        surge(factor, hpa, "5s", &format!(r#"nodes: {{ "main": (count: 2, cpu: "2", memory: "8GiB", {more}) }},"#))
    };
    let check = r#"checks: [ErrorRate(max: "2%")]"#;

    let (setting, fields, harmful, better) = match seed % KINDS {
        0 => ("max", scaled(r#"Hpa(min: 4, max: $, cpu: "45%")"#), (factor + 1).to_string(), "60"),
        1 => ("cpu", surge(factor, r#"Hpa(min: 4, max: 60, cpu: "$")"#, "40s", ""), format!("{}%", 80 + size), "30%"),
        2 => (
            "behavior.scale_up.policies",
            hpa_with(r#"behavior: (scale_up: (policies: [Pods(value: 1, period: "$")]))"#),
            minutes,
            "5s",
        ),
        3 => ("behavior.scale_up.window", hpa_with(r#"behavior: (scale_up: (window: "$"))"#), minutes, "0s"),
        4 => ("sync_period", hpa_with(r#"sync_period: "$""#), format!("{}min", size + 6), "15s"),
        5 => ("tolerance", hpa_with(r#"tolerance: "$""#), format!("{}%", 125 + size), "10%"),
        6 => ("pod.startup", surge(factor, hpa, "$", ""), minutes, "5s"),
        7 => ("provision", pool(r#"scale: (min: 2, max: 30), provision: "$""#), minutes, "5s"),
        8 => ("scale", pool(r#"scale: (min: 2, max: $), provision: "10s""#), "3".to_owned(), "30"),
        9 => {
            ("cooldown_out", scaled(r#"Threshold(min: 4, max: 60, step: Pods(2), cooldown_out: "$")"#), minutes, "15s")
        }
        10 => ("step", scaled("Threshold(min: 4, max: 60, step: Pods($))"), "1".to_owned(), "10"),
        11 => {
            ("per_replica", scaled(r#"Predictive(min: 4, max: 60, per_replica: "$/s")"#), (size + 4).to_string(), "3")
        }
        12 => (
            "windows",
            scaled(r#"Scheduled(min: 4, max: 60, windows: [(from: "$", until: "25min", replicas: 16)])"#),
            format!("{}min", size + 5),
            "4min",
        ),
        13 => ("target", scaled("Kpa(min: 4, max: 60, target: $.0)"), (10 * size).to_string(), "1"),
        14 => {
            let fields = r#"duration: "40min", workloads: { "users": (to: "api", rate: "17/s", arrivals: Deterministic) },
                services: { "api": (replicas: 2, workers: 1, pod: (cpu: "1", startup: "20s"), endpoints: { "get": [Work("100ms")] },
                    autoscaler: Threshold(min: 2, max: 9, above: "80%", below: "$", step: Pods(1), cooldown_in: "3min")) }"#;
            ("below", fields.to_owned(), format!("{}%", 60 + size), "40%")
        }
        15 => {
            let fault = r#"(what: LoseMembers, target: (component: "kv"), when: At("61s"), lasts: "40s")"#;
            (
                "election_timeout",
                store("election_timeout: ($)", fault),
                format!(r#""{size}s", "{}s""#, 2 * size),
                r#""300ms", "600ms""#,
            )
        }
        16 => {
            let fault = r#"(what: Latency(delay: "100ms"), target: (component: "kv"), from: (component: "kv"), when: At("61s"), lasts: "40s")"#;
            (
                "election_timeout",
                store(r#"heartbeat: "20ms", election_timeout: ($)"#, fault),
                format!(r#""{size}5ms", "{}0ms""#, 2 * size),
                r#""1s", "2s""#,
            )
        }
        17 => (
            "threshold",
            release(&format!(r#"Progressive(interval: "30s", step_weight: 20, threshold: $, {check})"#)),
            (3 * size).to_string(),
            "1",
        ),
        18 => (
            "interval",
            release(&format!(r#"Canary(steps: [SetWeight(25), Analysis(interval: "$", {check})])"#)),
            minutes,
            "20s",
        ),
        _ => (
            "checks",
            release(r#"Canary(steps: [SetWeight(25), Analysis(checks: [ErrorRate(max: "$")])])"#),
            format!("{}%", 45 + size),
            "2%",
        ),
    };
    Case { setting, fields: format!("seed: {seed}, {fields}"), harmful, better }
}

fn harm(results: &Results) -> u64 {
    results.troubles.iter().map(|incident| incident.size()).sum()
}

fn root_cause(results: &Results) -> String {
    let root = results.troubles.first().and_then(|incident| incident.why.chain.last());
    format!("{:?}", root.map(|cause| (cause.kind.label(), cause)))
}

#[test]
fn the_root_cause_names_the_harmful_setting() {
    let seeds = std::env::var("GAMEDAY_SEEDS").unwrap_or_else(|_| "0..40".to_owned());
    let (from, to) = seeds.split_once("..").unwrap();

    let mut missed = Vec::new();
    for seed in from.parse().unwrap()..to.parse().unwrap() {
        let case = generate(seed);
        let [harmful, twin] =
            [case.harmful.as_str(), case.better].map(|value| simulate(&case.fields.replace('$', value)));
        assert!(2 * harm(&harmful) > 3 * harm(&twin), "{seed}: `{}` is not the cause", case.setting);

        let root = root_cause(&harmful);
        println!("{seed} {}: {root}", case.setting);
        if !root.contains(&format!("`{}`", case.setting)) {
            missed.push(seed);
        }
    }
    assert_eq!(missed, [0_u64; 0]);
}

#[test]
fn a_coarse_sampling_interval_gives_the_same_root_cause() {
    for case in [4, 11, 15, 18].map(generate) {
        let fields = case.fields.replace('$', &case.harmful);
        assert_eq!(
            root_cause(&simulate(&format!(r#"sample_every: "1min", {fields}"#))),
            root_cause(&simulate(&fields))
        );
    }
}

#[test]
fn a_setting_that_cannot_help_is_not_blamed() {
    for (autoscaler, expected) in [
        (r#"Scheduled(min: 4, max: 5, steps: [("0s", 16)])"#, "`max` is 5"),
        (r#"Hpa(min: 4, max: 4, cpu: "95%")"#, "`max` is 4"),
        (r#"QueueLength(min: 4, max: 60, average: 50.0, polling: "5min")"#, "`average` is 50"),
    ] {
        let root = root_cause(&simulate(&surge(5, autoscaler, "5s", "")));
        assert!(root.contains(expected), "{root}");
    }

    let fault = r#"(what: LoseMembers, target: (component: "kv", count: 3), when: At("61s"), lasts: "20s")"#;
    assert_eq!(decisions(&simulate(&store("", fault))), ["no quorum"]);
}

fn decisions(results: &Results) -> Vec<&str> {
    results.entries("decisions", ["kind"]).concat()
}

#[test]
fn a_returning_member_deposes_the_leader_only_without_pre_vote() {
    let fault = r#"(what: Partition, target: (component: "kv", count: 1), from: (component: "kv"), when: At("61s"), lasts: "20s")"#;
    assert_eq!(decisions(&simulate(&store("pre_vote: false", fault))), ["election timeout", "higher term"]);
    assert_eq!(decisions(&simulate(&store("pre_vote: true", fault))), ["election timeout"]);
}

#[test]
fn a_rollback_for_lack_of_traffic_says_so() {
    let fields =
        release(r#"Progressive(interval: "30s", step_weight: 5, threshold: 5, checks: [ErrorRate(max: "1%")])"#);
    let results = simulate(&format!(r#"allow: [NoEffect("api v2")], {}"#, fields.replace("20/s", "1/min")));
    assert_eq!(decisions(&results), ["canary without traffic"]);
}

#[test]
fn errors_after_a_scale_out_are_not_blamed_on_the_scale_in() {
    let case = generate(14);
    let results = simulate(&case.fields.replace('$', &case.harmful));
    assert_eq!(results.troubles[0].trigger.as_deref(), Some("scale-out of api from 2 to 3 replicas"));
    assert_eq!(decisions(&results), ["autoscaler flapping"]);
}

#[test]
fn a_fault_stays_the_root_cause_beside_an_autoscaler() {
    let fields = surge(1, r#"Hpa(min: 4, max: 5, cpu: "45%")"#, "5s", "");
    let results = simulate(&format!(
        r#"{fields}, faults: [(what: Slow(5.0), target: (service: "api"), when: At("5min"), lasts: "5min")]"#
    ));
    assert_eq!(results.troubles[0].why.chain.last().map(|cause| cause.kind), Some(CauseKind::SlowServer));
}

#[test]
fn the_incident_that_failed_the_check_comes_first() {
    let results = simulate(
        r#"duration: "10min", services: { "a": (endpoints: { "get": [Work("1ms")] }), "b": (endpoints: { "get": [Work("1ms")] }) },
        workloads: { "bots": (to: "a", rate: "20/s"), "users": (to: "b", rate: "20/s") }, expect: [(slo: "users", good: "99.9%")],
        faults: [(what: Errors("90%"), target: (service: "a"), when: At("1min"), lasts: "3min"),
            (what: Errors("20%"), target: (service: "b"), when: At("6min"), lasts: "1min")]"#,
    );
    assert_eq!(Vec::from_iter(results.troubles.iter().map(|incident| &incident.subject)), ["users", "bots"]);
}

#[test]
fn an_autoscaler_is_not_blamed_for_a_hot_key_or_a_saturated_dependency() {
    for (balancer, database_workers) in [("ConsistentHash()", 50), ("RoundRobin", 1)] {
        let results = simulate(&format!(
            r#"duration: "20min", services: {{
                "api": (replicas: 3, workers: 1, queue: 10, pod: (cpu: "1", startup: "5s"), balancer: {balancer},
                    autoscaler: Hpa(min: 3, max: 30, cpu: "40%"), endpoints: {{ "get": [Work("100ms"), Call(to: "db")] }}),
                "db": (workers: {database_workers}, endpoints: {{ "query": [Work("30ms")] }}),
            }},
            workloads: {{ "users": (to: "api", rate: Steps([("0s", "9/s"), ("3min", "64/s")]),
                keys: Zipf(keys: 100, exponent: 1.6)) }}"#
        ));
        assert!(!root_cause(&results).contains("autoscaler"), "{}", root_cause(&results));
    }
}
