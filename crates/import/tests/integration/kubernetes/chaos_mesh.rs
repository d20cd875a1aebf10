//! Tests that an imported Chaos Mesh experiment keeps its meaning, or that the difference is reported.

use super::*;

const STOCK: &str = "selector: { labelSelectors: { app: stock } }";
const WEB: &str = "selector: { labelSelectors: { app: web } }";

/// Imports an experiment beside `web`, which calls `stock` and the StatefulSet `ledger`.
fn experiment(kind: &str, spec: &str) -> Imported {
    let probed = "ports: [{ containerPort: 8080 }], readinessProbe: { tcpSocket: { port: 8080 } }";
    let addresses = "env: [{ name: STOCK_URL, value: 'http://stock' }, { name: LEDGER_URL, value: 'http://ledger' }]";
    let service = |name: &str| {
        object(
            "v1",
            "Service",
            name,
            &format!("spec: {{ selector: {{ app: {name} }}, ports: [{{ port: 80, targetPort: 8080 }}] }}"),
        )
    };
    manifests(&[
        &deployment("web", "replicas: 2", "", &format!("{probed}, {addresses}")),
        &deployment("stock", "replicas: 3", "", probed),
        &deployment("ledger", "replicas: 3, serviceName: ledger", "", "ports: [{ containerPort: 8080 }]")
            .replace("Deployment", "StatefulSet"),
        &service("stock"),
        &service("ledger"),
        &object("chaos-mesh.org/v1alpha1", kind, "test", &format!("spec: {{ {spec} }}")),
    ])
}

#[track_caller]
fn assert_faults(imported: &Imported, expected: &str) {
    let faults = |overrides: &[&str]| {
        let faults = imported.load(overrides).scenario.faults.into_iter();
        faults.map(|fault| gameday_loader::schema::Fault { name: None, ..fault }).collect::<Vec<_>>()
    };
    assert_eq!(faults(&[]), faults(&[&format!("faults=[{expected}]")]), "{}", imported.text);
}

#[track_caller]
fn assert_exactly(kind: &str, spec: &str, expected: &str) -> Imported {
    let imported = experiment(kind, spec);
    assert_faults(&imported, expected);
    assert_complete(&imported);
    imported
}

#[test]
fn each_kind_of_experiment_becomes_its_fault() {
    let stock = r#"target: (service: "stock")"#;
    let lasting = r#"when: At("1min"), lasts: "30s""#;
    for (kind, spec, fault) in [
        ("PodChaos", "action: pod-kill, gracePeriod: 0", format!(r#"DeletePods, {stock}, when: At("1min")"#)),
        ("PodChaos", "action: container-kill, containerNames: [stock]", format!(r#"Crash, {stock}, when: At("1min")"#)),
        ("PodChaos", "action: pod-failure", format!("Crash, {stock}, {lasting}")),
        ("TimeChaos", "timeOffset: -10m", format!(r#"ClockSkew(offset: "10min", behind: true), {stock}, {lasting}"#)),
        ("HTTPChaos", "target: Request, port: 8080, abort: true", format!(r#"Errors("100%"), {stock}, {lasting}"#)),
        (
            "HTTPChaos",
            "target: Response, port: 8080, path: '*', replace: { code: 503 }",
            format!(r#"Errors("100%"), status: 503, {stock}, {lasting}"#),
        ),
        (
            "NetworkChaos",
            "action: bandwidth, bandwidth: { rate: 1mbps, limit: 20000, buffer: 10000 }",
            format!(r#"Bandwidth(per_second: "3MB", buffer: "20kB"), from: (service: "stock"), {lasting}"#),
        ),
    ] {
        assert_exactly(
            kind,
            &format!("mode: all, value: '', duration: 30s, {STOCK}, {spec}"),
            &format!("(what: {fault})"),
        );
    }
}

#[test]
fn host_names_select_the_calls_to_them() {
    let calls = r#"from: (service: "web"), target: (service: "stock"), when: At("1min"), lasts: "30s""#;
    let web = format!("mode: all, duration: 30s, {WEB}");
    assert_exactly(
        "DNSChaos",
        &format!("{web}, action: error, patterns: ['sto?k.*']"),
        &format!("(what: DnsFailure, {calls})"),
    );
    assert_exactly(
        "NetworkChaos",
        &format!("{web}, action: loss, loss: {{ loss: '5' }}, externalTargets: [stock.shop.svc.cluster.local]"),
        &format!(r#"(what: Loss(share: "5%"), {calls})"#),
    );

    let imported = experiment("DNSChaos", &format!("{web}, action: error, patterns: [example.com]"));
    assert_faults(&imported, "");
    assert_reports(&imported, "patterns", "no call");
}

#[test]
fn a_schedule_repeats_and_forbids_overlapping_rounds() {
    let delay = format!(
        "type: NetworkChaos, networkChaos: {{ action: delay, mode: all, {STOCK}, delay: {{ latency: 1s }}, duration: 90s }}"
    );
    for (schedule, interval) in [
        ("schedule: '*/5 * * * *'", "5min"),
        ("schedule: '@every 20s'", "90s"),
        ("schedule: '@every 20s', concurrencyPolicy: Forbid", "90s"),
        ("schedule: '@every 20s', concurrencyPolicy: Allow", "20s"),
    ] {
        let when = format!(r#"when: Every(interval: "{interval}", from: "1min"), lasts: "90s""#);
        let fault = format!(r#"(what: Latency(delay: "1s"), from: (service: "stock"), {when})"#);
        assert_exactly("Schedule", &format!("{schedule}, {delay}"), &fault);
    }
}

#[test]
fn a_workflow_keeps_its_order_and_its_deadlines() {
    let failure = format!("podChaos: {{ action: pod-failure, mode: all, {STOCK} }}");
    let kill = format!("type: PodChaos, podChaos: {{ action: pod-kill, mode: one, {WEB} }}");
    let templates = format!(
        "entry: all, templates: [
            {{ name: all, templateType: Serial, deadline: 100s, children: [wait, kills, failure] }},
            {{ name: wait, templateType: Suspend, deadline: 10s }},
            {{ name: kills, templateType: Schedule, deadline: 50s, schedule: {{ schedule: '@every 20s', {kill} }} }},
            {{ name: failure, templateType: PodChaos, deadline: 5m, {failure} }},
            {{ name: unused, templateType: PodChaos, deadline: 5m, {failure} }}]"
    );
    assert_exactly(
        "Workflow",
        &templates,
        r#"(what: DeletePods, target: (service: "web", count: 1), when: At("90s")),
           (what: DeletePods, target: (service: "web", count: 1), when: At("110s")),
           (what: Crash, target: (service: "stock"), when: At("120s"), lasts: "40s")"#,
    );
}

#[test]
fn pods_are_selected_by_name_or_from_several_workloads() {
    for (selection, target) in [
        ("mode: all, selector: { pods: { default: [ledger-1] } }", r#"(service: "ledger", pod: 1)"#),
        (
            "mode: one, selector: { labelSelectors: { statefulset.kubernetes.io/pod-name: ledger-2 } }",
            r#"(service: "ledger", pod: 2)"#,
        ),
        ("mode: all, selector: { pods: { default: [web-6d4cf56db6-x7k2p] } }", r#"(service: "web", pod: 0)"#),
        ("mode: one, selector: { labelSelectors: { tier: web } }", r#"(labels: { "chaos-1": "true" }, count: 1)"#),
    ] {
        let fault = format!(r#"(what: DeletePods, target: {target}, when: At("1min"))"#);
        let imported = assert_exactly("PodChaos", &format!("action: pod-kill, {selection}"), &fault);
        let labelled =
            imported.load(&[]).scenario.services.values().filter(|service| !service.pod.labels.is_empty()).count();
        assert_eq!(labelled, if target.contains("labels") { 3 } else { 0 });
    }
}

#[test]
fn what_selects_nothing_or_cannot_be_evaluated_is_left_out_and_reported() {
    let kill = "action: pod-kill, mode: all";
    for (kind, spec, reason) in [
        (
            "PodChaos",
            format!("action: container-kill, mode: all, containerNames: [mysql], {STOCK}"),
            "no such container",
        ),
        ("PodChaos", format!("{kill}, selector: {{ pods: {{ default: [ledger-7] }} }}"), "selects no pod"),
        ("PodChaos", format!("{kill}, selector: {{ nodes: [n1] }}"), "selects nodes"),
        ("PodChaos", format!("{kill}, selector: {{ annotationSelectors: {{ a: b }} }}"), "annotations"),
        ("PodChaos", format!("{kill}, {STOCK}, remoteCluster: other"), "another cluster"),
        ("HTTPChaos", format!("mode: all, {STOCK}, target: Request, port: 81, abort: true"), "port"),
        ("IOChaos", format!("mode: all, {STOCK}, action: fault, errno: 5, volumePath: /data"), "latency"),
        (
            "NetworkChaos",
            format!("action: partition, mode: one, {STOCK}, target: {{ mode: all, {STOCK} }}"),
            "between the pods",
        ),
    ] {
        let imported = experiment(kind, &spec);
        assert_faults(&imported, "");
        assert_reports(&imported, "", reason);
    }
}

#[test]
fn a_difference_that_can_hide_harm_is_a_gap() {
    let unprobed =
        experiment("PodChaos", "action: pod-failure, mode: one, selector: { labelSelectors: { app: ledger } }");
    assert_reports(&unprobed, "action", "without a readiness probe");

    let kill = object(
        "chaos-mesh.org/v1alpha1",
        "PodChaos",
        "kill",
        &format!("spec: {{ action: pod-kill, mode: one, {WEB} }}"),
    );
    let hooked = deployment("web", "", "", "lifecycle: { preStop: { sleep: { seconds: 10 } } }");
    assert_reports(&manifests(&[&hooked, &kill]), "action", "preStop");
}

#[test]
fn a_pick_across_workloads_spares_those_without_the_container_and_reports_each_gap() {
    let any = "mode: fixed, value: '5', selector: { labelSelectors: { tier: web } }";
    let imported = experiment("PodChaos", &format!("action: container-kill, containerNames: [stock], {any}"));
    assert_faults(&imported, r#"(what: Crash, target: (service: "stock", count: 5), when: At("1min"))"#);
    assert_reports(&imported, "containerNames", "no such container");

    assert_reports(&experiment("PodChaos", &format!("action: pod-failure, {any}")), "action", "readiness probe");
}

#[test]
fn a_cron_schedule_in_a_workflow_starts_at_once_and_one_without_a_round_is_reported() {
    let workflow = |schedule: &str| {
        let kill =
            format!("schedule: '{schedule}', type: PodChaos, podChaos: {{ action: pod-kill, mode: all, {WEB} }}");
        format!("entry: a, templates: [{{ name: a, templateType: Schedule, deadline: 5m, schedule: {{ {kill} }} }}]")
    };
    let fault = r#"(what: DeletePods, target: (service: "web"), when: At("1min"))"#;
    assert_exactly("Workflow", &workflow("*/5 * * * *"), fault);
    assert_reports(&experiment("Workflow", &workflow("@every 5m")), "schedule", "no round");
}

#[test]
fn a_numbered_pod_that_another_step_can_delete_is_a_gap() {
    let templates = format!(
        "entry: all, templates: [
            {{ name: all, templateType: Serial, children: [kill, dns] }},
            {{ name: kill, templateType: PodChaos, deadline: 1m, podChaos: {{ action: pod-kill, mode: one, {WEB} }} }},
            {{ name: dns, templateType: DNSChaos, deadline: 1m, dnsChaos: {{ action: error, mode: one, {WEB} }} }}]"
    );
    assert_reports(&experiment("Workflow", &templates), "", "can be deleted first");
}

#[test]
fn a_dns_fault_reaches_the_hosts_outside_the_cluster() {
    let web = deployment(
        "web",
        "",
        "",
        "ports: [{ containerPort: 80 }], env: [{ name: PAYMENT_API_URL, value: 'https://api.stripe.com' }]",
    );
    for pattern in ["*", "api.*", "api.stripe.com"] {
        let spec = format!("spec: {{ action: error, mode: all, duration: 9s, {WEB}, patterns: ['{pattern}'] }}");
        let imported = manifests(&[&web, &object("chaos-mesh.org/v1alpha1", "DNSChaos", "dns", &spec)]);
        let calls = r#"from: (service: "web"), target: (service: "api-stripe-com")"#;
        assert_faults(&imported, &format!(r#"(what: DnsFailure, {calls}, when: At("1min"), lasts: "9s")"#));
    }
}

#[test]
fn a_schedule_for_a_day_that_does_not_exist_injects_nothing() {
    let kill = format!("type: PodChaos, podChaos: {{ action: pod-kill, mode: all, {WEB} }}");
    assert_exactly("Schedule", &format!("schedule: '0 0 31 2 *', {kill}"), "");
}

#[test]
fn failed_responses_on_the_port_of_an_http_probe_are_a_gap() {
    let web = deployment("web", "", "", "livenessProbe: { httpGet: { port: 8080, path: /health } }");
    for (port, is_gap) in [(8080, true), (9090, false)] {
        let spec = format!("spec: {{ mode: all, {WEB}, target: Request, port: {port}, abort: true }}");
        let imported = manifests(&[&web, &object("chaos-mesh.org/v1alpha1", "HTTPChaos", "abort", &spec)]);
        assert_eq!(imported.omission("spec.port").is_some(), is_gap, "{}", imported.text);
    }
}
