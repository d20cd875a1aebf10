//! Tests that harm, slowdowns and detections are attributed by what was recorded, and not by coincidence.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::harm::Harm;
use sim_core::results::{DegradedPeriod, Results};

use crate::helpers::{near, run, value};

#[track_caller]
fn incident(results: &Results, harm: Harm) -> &DegradedPeriod {
    let found = results.troubles.iter().find(|incident| incident.harm() == harm);
    found.unwrap_or_else(|| panic!("no {harm:?}: {:?}", results.troubles))
}

/// The kind and place of each cause, from the symptom to the root.
fn chain(incident: &DegradedPeriod) -> Vec<(&str, &str)> {
    incident.why.chain.iter().map(|cause| (cause.kind.label(), cause.at.as_str())).collect()
}

/// A database that gets 10 writes per second.
fn database(leader: &str, faults: &str) -> Results {
    run(format!(
        r#"Scenario(name: "Lag", duration: "5min",
            components: {{ "notes": Database(replication: Leader({leader})) }},
            services: {{ "db": (replicas: 2, endpoints: {{
                "read": [Work("2ms"), Use(of: "notes")], "write": [Work("2ms"), Use(of: "notes", to: "write")] }}) }},
            workloads: {{ "users": (mix: {{ "db/read": 1, "db/write": 1 }}, rate: "20/s", keys: Uniform(keys: 500)) }},
            faults: [{faults}])"#
    ))
}

#[test]
fn a_growing_replication_lag_is_an_unrecovered_backlog_wherever_reads_go() {
    for leader in [r#"reads: Any, apply: "1s""#, r#"reads: Leader, apply: "1s""#, r#"apply: "108ms""#] {
        let results = database(leader, "");
        let backlog = incident(&results, Harm::Backlog);
        assert_eq!((backlog.subject.as_str(), backlog.to_s), ("notes", None), "{leader}");
        assert_eq!(chain(backlog), [("replication lag", "notes")], "{leader}");
    }
}

#[test]
fn a_small_or_briefly_raised_replication_lag_is_no_incident() {
    let slow = r#"(what: Slow(4.0), target: (service: "db"), when: At("1min"), lasts: "15s")"#;
    let cut = r#"(what: Pause, target: (service: "db", pod: 1), when: At("1min"), lasts: "1min")"#;
    for (leader, fault) in [(r#"apply: "85ms""#, ""), (r#"apply: "50ms""#, slow), (r#"apply: "1ms""#, cut)] {
        let results = database(leader, fault);
        assert!(results.troubles.iter().all(|incident| incident.harm() != Harm::Backlog), "{:?}", results.troubles);
    }
}

#[test]
fn a_long_replication_lag_recovers_after_the_fault_that_triggered_it() {
    let slow = r#"(what: Slow(20.0), target: (service: "db"), when: At("1min"), lasts: "1min")"#;
    let results = database(r#"apply: "20ms""#, slow);
    let backlog = incident(&results, Harm::Backlog);
    assert!(backlog.to_s.is_some(), "{backlog:?}");
    assert_eq!(backlog.trigger.as_deref(), Some("fault Slow db"));
}

fn provider(fault: &str) -> String {
    format!(
        r#"Scenario(name: "Provider", duration: "2min",
            services: {{ "payment": (replicas: 2, workers: 64,
                endpoints: {{ "charge": [Work("1ms"), Sleep("200ms")] }}) }},
            workloads: {{ "buyers": (to: "payment", rate: "10/s") }},
            faults: [(name: "slow", {fault}, target: (service: "payment"), when: At("30s"), lasts: "1min")])"#
    )
}

#[test]
fn only_a_whole_slowdown_stretches_waits_and_the_achieved_factor_shows_it() {
    for (fault, factor) in [
        ("what: Slow(20.0)", 220.0 / 201.0),
        ("what: Slow(20.0), whole: true", 20.0),
        (r#"what: Latency(delay: "100ms")"#, 301.0 / 201.0),
    ] {
        let results = run(provider(fault));
        near(value(&results, "fault", "slow", "response.before"), 201.0, 0.01);
        near(value(&results, "fault", "slow", "slowdown"), factor, 0.02);
    }
    let summary = reports::terminal::summary(&run(provider("what: Slow(20.0)")), 120, false);
    assert!(summary.contains("from 201 ms to 220 ms (1.1x, not 20x)"), "{summary}");
}

#[test]
fn whole_is_rejected_for_other_faults() {
    let source = Source::new("test.ron", provider("what: Pause, whole: true"));
    let error = gameday_analysis::parse(&source, Path::new("")).unwrap_err().render(false);
    assert!(error.contains("applies only to Slow"), "{error}");
}

/// A front end with an optional call to `recs`, and a cache in front of `db`.
fn storefront(cache: &str, faults: &[(&str, &str)]) -> Results {
    let fault = |(service, rate): &(&str, &str)| {
        format!(r#"(what: Errors("{rate}"), target: (service: "{service}"), when: At("1min"), lasts: "1min"),"#)
    };
    let faults: String = faults.iter().map(fault).collect();
    run(format!(
        r#"Scenario(name: "Shop", duration: "3min",
            components: {{ "pages": Cache(entries: 100, ttl: "1s", {cache}) }},
            services: {{
                "web": (endpoints: {{ "get": [
                    Use(of: "pages", steps: [Call(to: "db", policies: [Retry(attempts: 5, first: "1ms")])]),
                    Fallback(of: [(to: "recs")], or_default: true),
                ] }}),
                "db": (endpoints: {{ "get": [Work("1ms")] }}),
                "recs": (endpoints: {{ "get": [Work("1ms")] }}),
            }},
            workloads: {{ "users": (to: "web", rate: "20/s", keys: Uniform(keys: 50)) }},
            faults: [{faults}])"#
    ))
}

#[test]
fn degraded_responses_are_traced_to_the_fallback_that_served_them() {
    // More calls to db fail than to recs, but retries hide them and they degrade no response.
    let results = storefront("", &[("db", "50%"), ("recs", "25%")]);
    assert_eq!(chain(incident(&results, Harm::DegradedResponses)), [("fallback", "recs"), ("error", "recs")]);
}

#[test]
fn stale_responses_are_traced_to_the_cache_and_its_origin() {
    let results = storefront(r#"stale_if_error: "10min""#, &[("db", "100%")]);
    assert_eq!(chain(incident(&results, Harm::DegradedResponses)), [("fallback", "pages"), ("error", "db")]);
}

/// Two independent services, one of which uses a Raft store. `rest` has further fields of the scenario.
fn two_services(rest: &str) -> Results {
    run(format!(
        r#"Scenario(name: "Two", duration: "3min",
            components: {{ "etcd": Store(group: (members: 5)) }},
            services: {{
                "stock": (replicas: 2, probes: (readiness: ()), endpoints: {{ "put": [Use(of: "etcd", to: "put")] }}),
                "mail": (replicas: 2, probes: (readiness: ()), endpoints: {{ "send": [Work("1ms")] }}),
            }},
            workloads: {{
                "buyers": (to: "stock", rate: "5/s", keys: Uniform(keys: 50)),
                "readers": (to: "mail", rate: "5/s", policies: [Timeout("1s")]),
            }},
            {rest})"#
    ))
}

const CRASH_MAIL: &str = r#"(name: "crash", what: Crash, target: (service: "mail"), when: At("1min"))"#;
const SLOW_STOCK: &str =
    r#"(name: "slow", what: Slow(1.1), target: (service: "stock"), when: At("1min"), lasts: "1min")"#;

#[test]
fn a_failed_probe_or_check_detects_only_the_fault_that_hit_its_service() {
    for checks in ["", r#"steady_state: { "served": (workload: "readers", good: "99%", within: "1s") }"#] {
        let results = two_services(&format!("faults: [{CRASH_MAIL}, {SLOW_STOCK}], {checks}"));
        assert_eq!(["crash", "slow"].map(|fault| value(&results, "fault", fault, "detected")), [1.0, 0.0], "{checks}");
    }
}

#[test]
fn a_probe_that_calls_a_dependency_detects_a_fault_in_it() {
    let results = run(r#"Scenario(name: "Deep check", duration: "2min",
        services: {
            "web": (probes: (readiness: (endpoint: "get")), endpoints: { "get": [Call(to: "db")] }),
            "db": (endpoints: { "get": [Work("1ms")] }),
        },
        workloads: { "users": (to: "web", rate: "1/s") },
        faults: [(what: Errors("100%"), target: (service: "db"), when: At("1min"), lasts: "30s")])"#
        .to_owned());
    near(value(&results, "fault", "Errors db", "detected"), 1.0, 0.0);
}

#[test]
fn a_lost_node_is_detected_only_if_it_stays_away_until_the_control_plane_misses_it() {
    for (lasts, detected) in [("20s", 0.0), ("90s", 1.0)] {
        let results = two_services(&format!(
            r#"faults: [(name: "loss", what: LoseNodes, target: (service: "mail", count: 1), when: At("1min"),
                lasts: "{lasts}")]"#
        ));
        near(value(&results, "fault", "loss", "detected"), detected, 0.0);
        assert!(value(&results, "fault", "loss", "recover.mean") > 0.0);
    }
}

#[test]
fn a_new_leader_detects_the_isolation_or_loss_of_members_whatever_else_happens() {
    for what in ["Partition", "LoseMembers"] {
        let split = format!(
            r#"(name: "split", what: {what}, target: (component: "etcd", count: 2), when: At("1min"), lasts: "1min")"#
        );
        let alone = two_services(&format!("faults: [{split}]"));
        let seconds = value(&alone, "fault", "split", "detect.mean");
        assert!(seconds > 0.0 && seconds < 4.0, "{seconds}");
        let together = two_services(&format!("faults: [{split}, {CRASH_MAIL}]"));
        near(value(&together, "fault", "split", "detect.mean"), seconds, 1e-9);
        let [hit] = alone.entries("faults", ["hit"])[0];
        assert_eq!(hit.matches("etcd member").count(), 2, "{hit}");
        assert!(alone.entries("journal", ["what", "how"]).contains(&["strike", hit]));
    }
}

#[test]
fn an_election_after_the_members_have_returned_detects_nothing() {
    let results = two_services(
        r#"faults: [(name: "all", what: LoseMembers, target: (component: "etcd", count: 5), when: At("1min"),
            lasts: "30s")]"#,
    );
    near(value(&results, "fault", "all", "detected"), 0.0, 0.0);
}

#[test]
fn a_rollout_that_exhausts_the_connections_of_a_database_is_the_trigger() {
    let results = run(r#"Scenario(name: "Pools", duration: "4min",
        components: { "pool": Pool(to: "postgres", max: 10, min: 10, timeout: "30s", fail_fast: true) },
        services: {
            "api": (replicas: 8, workers: 200, pod: (startup: "10s", termination: (pre_stop: "20s")),
                probes: (readiness: (period: "2s")), balancer: Random(),
                endpoints: { "get": [Work("2ms"), Use(of: "pool", steps: [Call(to: "postgres")])] }),
            "postgres": (workers: None, connections: 80, endpoints: { "read": [Work("1ms")] }),
        },
        workloads: { "users": (to: "api", rate: "40/s") },
        releases: [(service: "api", when: At("2min"), version: (name: "v2"))])"#
        .to_owned());
    let outage = incident(&results, Harm::Requests);
    assert_eq!(outage.trigger.as_deref(), Some("release api v2"), "{outage:?}");
    assert!(format!("{:?}", outage.why.chain).contains("80 are held by api"), "{outage:?}");
    assert!(value(&results, "release", "api v2", "harmed") >= outage.failed as f64);
}

#[test]
fn a_preemption_names_the_service_that_took_the_nodes() {
    let results = run(r#"Scenario(name: "Priorities", duration: "4min",
        nodes: { "main": (count: 3, cpu: "16", memory: "60GiB") },
        services: {
            "ingester": (replicas: 10, workers: 1, pod: (cpu: "4", memory: "15GiB", termination: (pre_stop: "5s")),
                endpoints: { "push": [Work("200ms")] }),
            "newcell": (pod: (cpu: "4", memory: "15GiB", priority: 1000), endpoints: { "push": [Work("50ms")] }),
        },
        workloads: { "writers": (to: "ingester", rate: "35/s", policies: [Timeout("2s")]) },
        actions: [(do: Scale(service: "newcell", to: 6), when: At("2min"))])"#
        .to_owned());
    let outage = incident(&results, Harm::Requests);
    assert_eq!(chain(outage).last(), Some(&("preemption", "newcell")));
    assert_eq!(outage.trigger.as_deref(), Some("operator action Scale newcell to 6"), "{outage:?}");
}

#[test]
fn a_queue_at_a_model_server_is_traced_to_its_full_kv_cache() {
    let results = run(r#"Scenario(name: "KV cache", duration: "5min",
        components: { "llm": Llm(model: "Qwen/Qwen2.5-7B-Instruct", config: (num_hidden_layers: 28, hidden_size: 3584,
            intermediate_size: 18944, num_attention_heads: 28, num_key_value_heads: 4, vocab_size: 152064,
            max_position_embeddings: 32768), gpu: A40, num_gpu_blocks: 4818, max_num_seqs: 256) },
        services: { "chat": (workers: None, endpoints: { "ask": [Use(of: "llm")] }) },
        workloads: { "batch": (to: "chat", users: (count: 256, think: "1ms"), prompt: (mean: 1000, cv: 0.3),
            output: (mean: 128, cv: 0.5)) },
        expect: [(slo: "batch", good: "95%", within: "30s")])"#
        .to_owned());
    assert_eq!(chain(incident(&results, Harm::Requests)).last(), Some(&("kv cache", "llm")));
}
