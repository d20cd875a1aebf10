//! Tests the experiment that each kind of fault becomes.

use import::chaos_mesh::{CORRESPONDENCES, WITHOUT_COUNTERPART};
use serde_json::{Value, json};

use super::{Step, export, scratch};
use crate::support::scratch::Scratch;

#[track_caller]
fn only_step(scratch: &Scratch, fault: &str) -> Step {
    let exported = export(scratch, &format!(r#"(what: {fault}, when: At("30s"))"#), &[]);
    assert_ne!(exported.object["kind"], "Workflow", "{fault}");
    exported.steps().pop().unwrap_or_else(|| panic!("{fault}: {}", exported.header))
}

fn names(pods: &[&str]) -> Value {
    json!([{ "key": "statefulset.kubernetes.io/pod-name", "operator": "In", "values": pods }])
}

#[test]
fn each_fault_becomes_its_counterpart() {
    let scratch = scratch();
    let web = r#"target: (service: "web")"#;
    let stock = r#"target: (service: "stock"), lasts: "20s""#;
    let zone = json!({ "topology.kubernetes.io/zone": "eu-1" });
    let cases = [
        (format!("Crash, {web}"), "PodChaos", "/action", json!("container-kill")),
        (r#"Crash, target: (service: "stock")"#.to_owned(), "PodChaos", "/containerNames", json!(["app"])),
        (format!("Crash, {stock}"), "PodChaos", "/action", json!("pod-failure")),
        (format!("DeletePods, {web}"), "PodChaos", "/gracePeriod", json!(30)),
        (format!(r#"Reclaim("10s"), {web}"#), "PodChaos", "/gracePeriod", json!(10)),
        (format!("Pause, {stock}"), "NetworkChaos", "/action", json!("partition")),
        (
            r#"Latency(delay: "50ms"), target: (service: "web", zone: 1)"#.to_owned(),
            "NetworkChaos",
            "/selector/nodeSelectors",
            zone,
        ),
        (format!("Slow(4.0), {stock}"), "StressChaos", "/stressors/cpu", json!({ "workers": 2, "load": 75 })),
        (format!(r#"MemoryStress("1MB"), {stock}"#), "StressChaos", "/stressors/memory/size", json!("1000000B")),
        (format!(r#"Errors("100%"), status: 503, {stock}"#), "HTTPChaos", "/replace/code", json!(503)),
        (format!("ExpiredCertificate, {stock}"), "HTTPChaos", "/abort", json!(true)),
        (format!("DnsFailure, {stock}"), "DNSChaos", "/patterns", json!(["inventory.shop.svc.*"])),
        (format!("DnsFailure, {stock}"), "DNSChaos", "/selector/labelSelectors", json!({ "app": "web" })),
        (format!(r#"ClockSkew(offset: "5s", behind: true), {stock}"#), "TimeChaos", "/timeOffset", json!("-5s")),
        (format!("DiskStress(11.0), {stock}"), "IOChaos", "/delay", json!("40ms")),
        (format!(r#"Bandwidth(per_second: "300kB"), {stock}"#), "NetworkChaos", "/bandwidth/rate", json!("100000bps")),
        (
            format!(r#"Latency(delay: Uniform(low: "1ms", high: "9ms")), {stock}"#),
            "NetworkChaos",
            "/delay/jitter",
            json!("4ms"),
        ),
        (
            r#"LoseNodes, target: (service: "stock", pod: 1)"#.to_owned(),
            "NetworkChaos",
            "/selector/expressionSelectors",
            names(&["inventory-1"]),
        ),
    ];

    for (fault, kind, path, value) in cases {
        let step = only_step(&scratch, &fault);
        assert_eq!((step.kind.as_str(), step.spec.pointer(path)), (kind, Some(&value)), "{fault}: {step:#?}");
    }
}

#[test]
fn the_table_has_every_kind_of_fault() {
    let kinds = gameday_loader::catalog::definitions::all();
    let kinds = &kinds.iter().find(|definition| definition.name == "Disruption").unwrap().variants;
    let known = CORRESPONDENCES.iter().map(|row| row.fault).chain(WITHOUT_COUNTERPART.iter().map(|(fault, _)| *fault));

    let known: std::collections::BTreeSet<&str> = known.collect();
    assert_eq!(known, kinds.iter().map(|kind| kind.name.as_str()).collect());
}

#[test]
fn a_delay_between_services_is_applied_to_the_responses_and_a_partition_keeps_its_direction() {
    let scratch = scratch();
    let ends =
        |step: &Step| [&step.spec, &step.spec["target"]].map(|end| end["selector"]["labelSelectors"]["app"].clone());
    let requests = r#"from: (service: "web"), target: (service: "stock")"#;
    let responses = r#"from: (service: "stock"), target: (service: "web")"#;

    for route in [requests, responses] {
        let step = only_step(&scratch, &format!(r#"Latency(delay: "50ms", both_ways: true), {route}"#));
        assert_eq!(ends(&step), ["inventory", "web"]);
        assert_eq!((&step.spec["direction"], &step.spec["delay"]["latency"]), (&json!("to"), &json!("100ms")));
    }

    let step = only_step(&scratch, &format!("Partition(one_way: true), {requests}"));
    assert_eq!((ends(&step), &step.spec["direction"]), ([json!("web"), json!("inventory")], &json!("to")));
    for (side, direction) in [("target", "from"), ("from", "to")] {
        let step = only_step(&scratch, &format!(r#"Partition(one_way: true), {side}: (service: "web")"#));
        assert_eq!(step.spec["direction"], direction);
    }
}

#[test]
fn a_share_of_errors_becomes_as_many_failed_requests() {
    let step = only_step(&scratch(), r#"Errors("25%"), target: (service: "web"), lasts: "60s""#);
    assert_eq!((&step.spec["value"], step.lasts), (&json!("2"), Some(45.0)));
}

#[test]
fn a_script_is_exported_with_each_strength_that_it_sets() {
    let script = r#"Script(period: "30s", code: "strength(now / 1000); inject();")"#;
    let fault = format!(r#"(what: Loss(share: "20%"), target: (service: "stock"), when: {script})"#);

    let steps = export(&scratch(), &fault, &["duration=100s"]).steps();
    let found: Vec<_> = steps.iter().map(|step| (step.start, step.lasts, step.spec["loss"]["loss"].as_str())).collect();
    assert_eq!(found, [(0.0, Some(30.0), Some("3")), (30.0, Some(30.0), Some("6")), (60.0, Some(10.0), Some("9"))]);
}

#[test]
fn a_guard_becomes_an_abort_condition_and_ends_the_faults_as_in_the_run() {
    let pause = r#"what: Pause, target: (service: "web")"#;
    let faults = format!(r#"({pause}, when: At("1min")), (name: "later", {pause}, when: At("2min"))"#);
    let exported = export(&scratch(), &faults, &["guard=true", r#"steady_state.enough=(service: "web", ready: 1)"#]);

    let [step] = &exported.steps()[..] else { panic!("{}", exported.object) };
    assert!(step.lasts < Some(5.0), "{step:?}");
    exported.assert_says(&["The guard aborted the fault in the run"]);
    let guard = &exported.object["spec"]["templates"][1];
    assert_eq!((&guard["abortWithStatusCheck"], &guard["statusCheck"]["failureThreshold"]), (&json!(true), &json!(2)));
    assert_eq!(guard["statusCheck"]["http"]["url"], "http://web.default.svc/");
    for warning in ["later is not exported: it was never active", "the guard's check enough is not exported"] {
        assert!(exported.header.contains(warning) && exported.output.contains(warning), "{}", exported.output);
    }
}

#[test]
fn an_export_is_imported_with_the_same_faults() {
    let manifests =
        include_str!("../review/shop.yaml").replace("metadata: {name:", "metadata: {namespace: shop, name:");
    let scratch = Scratch::new("chaos-mesh-round-trip", "shop.yaml", &manifests);
    let faults = r#"[
        (what: DeletePods, target: (service: "web", count: 1), when: At("1min")),
        (what: Latency(delay: "250ms"), target: (service: "web"), from: (service: "orders"), when: At("90s"), lasts: "20s"),
        (what: MemoryStress("100MiB"), target: (service: "orders", count: 1), when: At("2min"), lasts: "1min"),
        (what: Errors("100%"), status: 503, target: (service: "orders"), when: At("4min"), lasts: "5s"),
        (what: DnsFailure, target: (service: "orders"), from: (service: "web"), when: At("5min"), lasts: "5s"),
        (what: ClockSkew(offset: "3s"), target: (service: "orders"), when: At("6min"), lasts: "5s"),
    ]"#;
    scratch.expect(0, "import shop.yaml --out shop.ron");
    export(&scratch, &faults[1..faults.len() - 1], &[]);
    let output = scratch.expect(0, "import shop.yaml out/chaos-mesh.yaml --out again.ron");
    assert!(output.contains("CAN AFFECT TRAFFIC (1)") && output.contains("HTTP probes on this port"), "{output}");

    let faults_of = |file: &str, overrides: &[String]| {
        let loaded = gameday_analysis::load(scratch.0.join(file).to_str().unwrap(), overrides).unwrap();
        loaded
            .scenario
            .faults
            .into_iter()
            .map(|fault| gameday_loader::schema::Fault { name: None, ..fault })
            .collect::<Vec<_>>()
    };
    assert_eq!(faults_of("again.ron", &[]), faults_of("shop.ron", &[format!("faults={faults}")]));
}

#[test]
fn stress_on_a_sidecar_is_sized_by_its_own_limit() {
    let sidecar = r#"services.web.pod.containers=[(name: "envoy", cpu_limit: "1", work: "1ms")]"#;
    let fault =
        r#"(what: CpuStress("90%"), target: (service: "web", container: "envoy"), when: At("30s"), lasts: "9s")"#;
    let steps = export(&scratch(), fault, &[sidecar]).steps();
    assert_eq!(steps[0].spec["stressors"]["cpu"], json!({ "workers": 1, "load": 90 }));
}
