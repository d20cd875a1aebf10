//! Tests how Kubernetes and load balancers react to faults that reach probes, leases, health checks and CPU metrics.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use super::{assert_near, errors, value};
use crate::support::simulate;

/// Runs ten minutes of a service `api` with three pods in three zones. The fault lasts from minute 1 to minute 8.
fn run(service: &str, fault: &str, fields: &str) -> Results {
    let text = format!(
        r#"Scenario(name: "cluster", duration: "10min", warm_up: "0s", regions: {{ "eu": (zones: 3) }},
        services: {{ "api": (replicas: 3, endpoints: {{ "get": [Work("5ms")] }}, {service}) }},
        workloads: {{ "users": (to: "api/get", rate: "6/s", policies: [Timeout("1s")]) }},
        faults: [(when: At("1min"), lasts: "7min", {fault})], {fields})"#
    );
    let loaded = gameday_analysis::parse(&Source::new("cluster.ron", text), Path::new("."));
    simulate(&loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false))))
}

const API: &str = r#"target: (service: "api")"#;

fn api(results: &Results, metric: &str) -> f64 {
    value(results, "service", "api", metric)
}

#[test]
fn delay_beyond_the_timeout_of_a_liveness_probe_restarts_the_pods() {
    let tcp = r#"probes: (liveness: (timeout: "5s"))"#;
    let http = r#"probes: (liveness: (timeout: "5s", endpoint: "get"))"#;
    let exec = format!(r#"{http}, exec_probes: ["liveness"]"#);

    for (probes, delay, restarts) in
        [(tcp, 6, true), (tcp, 3, false), (http, 3, true), (http, 2, false), (&exec, 6, false)]
    {
        let results = run(probes, &format!(r#"what: Latency(delay: "{delay}s"), {API}"#), "");
        let has_restarted = results.of_kind("cluster").any(|result| result.metric.name.starts_with("healing.restart"));
        assert_eq!(has_restarted, restarts, "{probes} at {delay} s");
    }
}

#[test]
fn one_lost_syn_fails_a_probe() {
    let probes = r#"probes: (readiness: (period: "2s"))"#;
    let passed = |what: &str| api(&run(probes, &format!("what: {what}, {API}"), ""), "probes.readiness.ok");
    assert_near(passed(r#"Loss(share: "30%")"#) / passed("Slow(1.1)"), 1.0 - 0.3 * 0.7, 0.04);
}

#[test]
fn stress_that_uses_up_a_cpu_limit_is_throttled() {
    let results = run(r#"pod: (cpu: "500m", cpu_limit: "500m")"#, &format!(r#"what: CpuStress("100%"), {API}"#), "");
    assert!(api(&results, "cpu.throttled") >= 70.0);
}

#[test]
fn a_second_partition_does_not_heal_the_nodes_of_the_first() {
    let first = "what: Partition, target: (zone: 1)";
    let both = format!(r#"{first}), (when: At("3min"), lasts: "5min", what: Partition, target: (zone: 2)"#);
    let unready = |faults: &str| {
        let results = run("", faults, "");
        value(&results, "cluster", "", "nodes") - value(&results, "cluster", "", "nodes.ready")
    };
    assert_near(unready(&both), unready(first), 0.05);
}

#[test]
fn an_autoscaler_sees_cpu_stress() {
    for cpu in ["workers: 64, cores: 2", "workers: 2"] {
        let service = format!(r#"{cpu}, pod: (cpu: "2"), autoscaler: Hpa(min: 3, max: 20, cpu: "40%")"#);
        let desired = |fault: &str| api(&run(&service, &format!("{fault}, {API}"), ""), "replicas.desired.max");

        // Three pods at 90% need seven at 40%. If the new pods have the stress too, no number is enough.
        assert_eq!(desired(r#"what: CpuStress("90%")"#), 7.0, "{cpu}");
        assert_eq!(desired(r#"what: CpuStress("100%"), new_pods: true"#), 20.0, "{cpu}");
    }
}

#[test]
fn stress_counts_once_in_the_cpu_metric() {
    for cpu in ["workers: 64, cores: 2", "workers: 2"] {
        let results = run(cpu, &format!(r#"what: CpuStress("90%"), {API}"#), "");
        // The stress lasts 70% of the run, and the requests take 0.5% of six cores.
        assert_near(api(&results, "cpu"), 0.7 * 90.0 + 0.5, 0.2);
    }
}

#[test]
fn the_nodes_of_a_partitioned_zone_lose_their_leases_but_pass_their_probes() {
    for nodes in ["", r#"nodes: { "main": (count: 3, cpu: "4", memory: "8GiB") }"#] {
        let results = run(r#"pod: (cpu: "1"), probes: (liveness: ())"#, "what: Partition, target: (zone: 1)", nodes);

        // One node is NotReady from about 45 s after the cut until it heals.
        let lost =
            480.0 - 600.0 * (value(&results, "cluster", "", "nodes") - value(&results, "cluster", "", "nodes.ready"));
        assert_near(lost, 105.0, 15.0);
        assert_eq!(api(&results, "probes.liveness.failed"), 0.0);
        // A third of the requests fails until the node is NotReady.
        assert_near(errors(&results, "users"), (lost - 60.0) / 6.0 / 3.0, 0.7);
    }
}

#[test]
fn only_a_deployment_replaces_a_pod_whose_node_is_cut_off() {
    let broken = |service: &str| {
        let check = r#"steady_state: { "whole": (service: "api", ready: 3) }"#;
        let results = run(service, "what: Partition, target: (zone: 1)", check);
        value(&results, "check", "whole", "broken")
    };

    assert_near(broken(""), 300.0, 15.0);
    assert!(broken("stateful: ()") > 370.0);
}

#[test]
fn a_proxy_removes_a_partitioned_pod_after_three_checks_have_timed_out() {
    let results = run("proxy: (check: ())", r#"what: Partition, target: (service: "api", pod: 0)"#, "");
    assert_near(errors(&results, "users"), 11.0 / 6.0 / 3.0, 0.3);
}

#[test]
fn replacement_pods_have_a_fault_that_belongs_to_their_service() {
    let replace = format!(r#"actions: [(do: DeletePods, {API}, when: At("2min"))]"#);
    for (new_pods, minutes) in [(false, 1.0), (true, 7.0)] {
        let results = run("", &format!(r#"what: Errors("100%"), new_pods: {new_pods}, {API}"#), &replace);
        assert_near(errors(&results, "users"), 10.0 * minutes, 2.0);
    }
}

#[test]
fn geo_dns_leaves_a_region_that_its_health_checks_do_not_reach() {
    for what in ["Partition", r#"Loss(share: "95%")"#, r#"Latency(delay: "3s")"#] {
        let text = format!(
            r#"Scenario(name: "geo", duration: "10min", regions: {{ "eu": (city: "frankfurt"), "us": (city: "new-york") }},
            services: {{ "api": (replicas: 2, balancer: GeoDns(), endpoints: {{ "get": [Work("5ms")] }}) }},
            workloads: {{ "users": (to: "api/get", from: "us", rate: "6/s", policies: [Timeout("1s")]) }},
            faults: [(what: {what}, target: (service: "api", region: "us"), when: At("1min"))])"#
        );
        let loaded = gameday_analysis::parse(&Source::new("geo.ron", text), Path::new(".")).unwrap();
        assert_near(errors(&simulate(&loaded), "users"), 20.0, 8.0);
    }
}

#[test]
fn a_scrape_fails_only_after_its_timeout() {
    let monitoring = r#"monitoring: (rules: ["groups:\n- name: g\n  rules:\n  - alert: Down\n    expr: up == 0\n"])"#;
    let results = run("", &format!("what: Partition, {API}"), monitoring);

    let fired: f64 = results.entries("alerts", ["firing_s"])[0][0].parse().unwrap();
    assert!((70.0..=120.0).contains(&fired), "{fired}");
}

fn has_gap(results: &Results, text: &str) -> bool {
    results.conditions().iter().any(|condition| condition.message.contains(text))
}

#[test]
fn loss_that_may_cost_nodes_their_leases_is_a_gap() {
    for (percent, is_gap) in [(60, true), (5, false)] {
        let results = run("", &format!("what: Slow(1.1), {API}"), &format!(r#"network: (loss: "{percent}%")"#));
        assert_eq!(has_gap(&results, "the heartbeats of the nodes"), is_gap);
    }
}

#[test]
fn a_slowdown_that_may_saturate_the_control_plane_is_a_gap() {
    for (what, is_gap) in [("Slow(1000.0)", true), (r#"CpuStress("100%")"#, true), ("Slow(5.0)", false)] {
        let results = run("", &format!("what: {what}, target: (member: Leader)"), "cluster: (control_plane: Raft())");
        assert_eq!(has_gap(&results, "may saturate a member of the control plane"), is_gap, "{what}");
    }
}
