//! Tests the import of pods' containers, probes, hooks and disruption budgets.

use super::*;

const DRAIN: &str = r#"faults=[(what: Drain, target: (service: "api"), when: At("10s"))]"#;
const NODES: &str = r#"nodes={ "n": (count: 6, cpu: "4", memory: "16GiB") }"#;

fn budget(name: &str, spec: &str) -> String {
    object("policy/v1", "PodDisruptionBudget", name, &format!("spec: {{ {spec} }}"))
}

#[test]
fn application_limits_apply_even_if_a_sidecar_has_no_limits() {
    let limits = "resources: { limits: { cpu: 200m, memory: 256Mi } } }, { name: logs, image: log-shipper";
    let hpa = "spec: { scaleTargetRef: { name: api }, minReplicas: 2, maxReplicas: 20 }";
    let hpa = object("autoscaling/v2", "HorizontalPodAutoscaler", "api", hpa);
    let imported = manifests(&[&deployment("api", "replicas: 2", "", limits), &load_balancer(), &hpa]);
    assert_has(&imported, "services.api.pod.cpu_limit=200m");
    assert_has(&imported, "services.api.memory.limit=256MiB");
    let load = [r#"services.api.endpoints.request=[Work("20ms")]"#, "workloads.customers.rate=40/s", "duration=1min"];
    let results = imported.run(&load);
    assert_eq!(results.checks[0].verdict, sim_core::results::Verdict::Fail);
    // The sidecar has no resource request, so the HPA cannot compute the utilisation.
    assert_eq!(metric(&results, "service", "api", "replicas.desired.max"), 2.0);
}

#[test]
fn pre_stop_duration_is_the_sum_of_its_sleeps_and_other_commands_are_reported() {
    for (hook, seconds, is_complete) in [
        ("exec: { command: [/bin/sleep, '15'] }", 15, true),
        ("sleep: { seconds: 7 }", 7, true),
        ("exec: { command: [/bin/sh, -c, 'sleep 5 && sleep 10s'] }", 15, true),
        (r#"exec: { command: [bash, -ec, "echo bye\nsleep 20\n"] }"#, 20, true),
        ("exec: { command: [sh, -c, 'sleep 5; nginx -s quit'] }", 5, false),
        ("exec: { command: [sh, -c, 'while pgrep app; do sleep 1; done'] }", 0, false),
        ("exec: { command: [sh, -c, 'sleep $DELAY'] }", 0, false),
        ("httpGet: { path: /drain, port: 80 }", 0, false),
    ] {
        let imported = manifests(&[&deployment("api", "", "", &format!("lifecycle: {{ preStop: {{ {hook} }} }}"))]);
        assert_has(&imported, &format!("services.api.pod.termination.pre_stop={seconds}s"));
        assert_eq!(imported.omission("preStop").is_none(), is_complete, "{hook}");
    }
}

#[test]
fn a_stateful_set_keeps_its_partition_and_its_native_sidecar() {
    let pod = "initContainers: [{ name: proxy, restartPolicy: Always, resources: { requests: { cpu: 800m } } }]";
    let spec = format!(
        "spec: {{ replicas: 4, updateStrategy: {{ rollingUpdate: {{ partition: 3 }} }}, ordinals: {{ start: 1 }}, {} }}",
        template("api", pod, REQUEST)
    );
    let imported = manifests(&[&object("apps/v1", "StatefulSet", "api", &spec)]);
    assert_has(&imported, "services.api.stateful=(partition: 3)");
    assert_has(&imported, r#"services.api.pod.containers=[(name: "proxy", kind: NativeSidecar, cpu: "800m")]"#);
    assert_reports(&imported, "ordinals.start", "numbered from 0");
}

#[test]
fn only_a_probe_that_sends_a_request_restarts_a_hung_process() {
    let failures = |handler: &str, more: &str| {
        let probe = format!(
            "ports: [{{ name: http, containerPort: 80 }}, {{ name: metrics, containerPort: 9000 }}],
            livenessProbe: {{ {handler}, periodSeconds: 1, initialDelaySeconds: 10, {more} }}"
        );
        let imported = manifests(&[&deployment("api", "", "", &probe), &load_balancer()]);
        let hang = r#"faults=[(what: Pause, target: (service: "api"), when: At("10s"), lasts: "2min")]"#;
        let timeout = r#"workloads.customers.policies=[Timeout("1s")]"#;
        let results = imported.run(&[hang, timeout, "duration=2min", "workloads.customers.rate=5/s"]);
        (error_rate(&results) * 120.0).round()
    };
    let http = failures("httpGet: { port: http }", "");
    let tcp = failures("tcpSocket: { port: 80 }", "");
    assert!(tcp > 100.0 && http < 60.0, "{tcp} s and {http} s of failures");
    assert_eq!(failures("httpGet: { port: 9000 }", ""), tcp);
    assert_eq!(failures("exec: { command: [curl, 'localhost:80/up'] }", ""), http);
    let impatient = failures("httpGet: { port: 80 }", "terminationGracePeriodSeconds: 2");
    assert!(impatient < http - 15.0, "{impatient} s and {http} s of failures");
}

#[test]
fn limit_range_supplies_missing_container_requests_and_limits() {
    let range = "spec: { limits: [{ type: Container, default: { cpu: 300m }, defaultRequest: { cpu: 100m },
        max: { memory: 1Gi } }] }";
    let range = object("v1", "LimitRange", "defaults", range);
    let with = |container: &str| manifests(&[&range, &deployment("api", "", "", container)]);
    let bare = with("");
    assert_complete(&bare);
    for setting in ["pod.cpu=100m", "pod.cpu_limit=300m", "pod.memory=1GiB", "memory.limit=1GiB"] {
        assert_has(&bare, &format!("services.api.{setting}"));
    }
    assert_has(&with("resources: { limits: { cpu: 2 } }"), "services.api.pod.cpu=2");
    assert_reports(&with(REQUEST), "requests.cpu", "exceeds the limit");
    assert_reports(&with("resources: { limits: { memory: 2Gi } }"), "limits.memory", "outside the LimitRange");
}

#[test]
fn disruption_budget_supports_match_expressions_and_an_empty_selector() {
    let api = deployment("api", "replicas: 3", "", REQUEST);
    let expression = "selector: { matchExpressions: [{ key: app, operator: In, values: [api, web] }] }";
    let strict = manifests(&[&api, &load_balancer(), &budget("a", &format!("maxUnavailable: 0, {expression}"))]);
    assert_complete(&strict);
    assert!(blocked_drains(&strict.run(&[NODES, DRAIN, "duration=20min", "workloads.customers.rate=1/s"])) > 0.0);
    let everything = budget("a", "minAvailable: 2, selector: {}");
    assert_has(&manifests(&[&api, &everything]), "services.api.budget=MinAvailable(2)");
    for nothing in [everything.replace("policy/v1", "policy/v1beta1"), budget("a", "minAvailable: 2")] {
        assert_reports(&manifests(&[&api, &nothing]), "spec", "selects no pod");
    }
    let shared = manifests(&[&api, &deployment("web", "", "", ""), &everything]);
    assert_has(&shared, "services.web.budget=MinAvailable(2)");
    assert_eq!(shared.text.matches(r#"shared_budget: "a""#).count(), 2);
    let twice = manifests(&[&api, &everything, &budget("b", &format!("maxUnavailable: 1, {expression}"))]);
    assert_has(&twice, "services.api.budget=MaxUnavailable(0)");
}

#[test]
fn unready_pods_block_a_drain_unless_they_can_always_be_evicted() {
    let blocked = |policy: &str| {
        let api = deployment(
            "api",
            "replicas: 2",
            "",
            &format!("{REQUEST}, readinessProbe: {{ tcpSocket: {{ port: 80 }} }}"),
        );
        let budget = budget("a", &format!("minAvailable: 1, selector: {{}}, unhealthyPodEvictionPolicy: {policy}"));
        let imported = manifests(&[&api, &load_balancer(), &budget]);
        assert_complete(&imported);
        let broken = [NODES, DRAIN, "services.api.down=true", "duration=20min", "workloads.customers.rate=1/s"];
        blocked_drains(&imported.run(&broken)) > 0.0
    };
    assert_eq!(["IfHealthyBudget", "AlwaysAllow"].map(blocked), [true, false]);
}
