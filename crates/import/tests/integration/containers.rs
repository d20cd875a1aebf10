//! Tests the import of manifests whose pods have several containers.

use gameday_loader::schema::Service;
use models::pod::container::ContainerKind;
use sim_core::results::Verdict;

use crate::support::fixtures::containers::{assert_cause, assert_near, load, metric, run};
use crate::support::incident_scenarios::path;

fn try_import(text: &str) -> Result<String, import::ImportError> {
    let file = import::File { name: "pods.yaml".to_owned(), text: text.to_owned() };
    Ok(import::read(&[file])?.scenario("Imported", &["pods.yaml"]))
}

fn manifest(name: &str) -> String {
    std::fs::read_to_string(path(&format!("{name}.yaml"))).unwrap()
}

/// The imported scenario, with the CPU time per request and the request rate replaced.
fn loaded(manifest: &str, work: &str, rate: &str) -> String {
    let text = try_import(manifest).unwrap().replace(r#"Work("2ms")"#, &format!(r#"Work("{work}")"#));
    let source = gameday_loader::text::Source::new("imported", text);
    source.set(&format!("workloads.customers.rate={rate}")).unwrap_or_else(|_| panic!("{rate}")).text().to_owned()
}

fn deployment(name: &str, template: &str) -> String {
    format!(
        "{{ apiVersion: apps/v1, kind: Deployment, metadata: {{ name: {name} }}, spec: {{ template: {{ {template} }} }} }}"
    )
}

fn service(manifest: &str) -> Service {
    load(&try_import(manifest).unwrap()).scenario.services[0].clone()
}

#[test]
fn sidecar_without_a_resource_request_prevents_hpa_scaling() {
    let manifest = manifest("sidecar-no-request");
    let ramp = r#"Ramp([("0s", "5/s"), ("8min", "65/s")])"#;
    let results = run(&loaded(&manifest, "400ms", ramp));
    assert_eq!(metric(&results, "service", "gateway", "replicas.desired.max"), 5.0);
    assert_eq!(results.checks[0].verdict, Verdict::Fail);
    assert_cause(&results, "because container proxy has no CPU request");
    let scoped = manifest
        .replace("type: Resource, resource: {", "type: ContainerResource, containerResource: { container: gateway,");
    assert!(metric(&run(&loaded(&scoped, "400ms", ramp)), "service", "gateway", "replicas.desired.max") >= 12.0);
}

#[test]
fn cpu_limits_apply_per_container_and_an_idle_sidecar_halves_the_utilisation_seen_by_the_hpa() {
    let text = loaded(&manifest("sidecar-limits"), "20ms", "200/s");
    let results = run(&text);
    assert_eq!(metric(&results, "service", "gateway", "replicas.desired.max"), 5.0);
    assert_eq!(results.checks[0].verdict, Verdict::Fail);
    // Five pods limited to 500m can serve 125 req/s. About 1,000 requests are half done when the 600 s run ends, so
    // subtract 500 completions.
    assert_near(metric(&results, "workload", "customers", "ok") / 600.0, 125.0 - 500.0 / 600.0, 1.0);
    assert_cause(&results, "throttled by its CPU limit of 500m");
    assert_cause(&results, "utilisation cannot exceed 50%");
}

#[test]
fn each_container_keeps_its_probes_and_limits() {
    let api = service(&manifest("sidecar-first"));
    let own = api.probes.liveness.unwrap();
    let other = api.pod.containers[0].probes.liveness.clone().unwrap();
    assert_eq!((own.period.to_string().as_str(), own.failure_threshold), ("2s", 1));
    assert_eq!((other.period.to_string().as_str(), other.failure_threshold), ("1min", 9));
    assert_eq!((api.pod.cpu.unwrap().as_milli(), api.pod.cpu_limit.unwrap().as_milli()), (250, 500));
    assert_eq!(api.memory.unwrap().limit.count(), 256 << 20);
    assert_eq!(api.pod.requests().unwrap().cpu.as_milli(), 300);
}

#[test]
fn main_container_is_identified_regardless_of_its_position_in_the_pod() {
    let default = "metadata: { annotations: { kubectl.kubernetes.io/default-container: b } },";
    for (workload, metadata, containers, main) in [
        ("shop", default, "{ name: shop }, { name: b }", "b"),
        ("shop", "", "{ name: istio-proxy, ports: [{ containerPort: 15090 }] }, { name: server }", "server"),
        ("shop", "", "{ name: a, image: 'gcr.io/cloud-sql-proxy:2' }, { name: b, image: 'shop:1' }", "b"),
        ("shop", "", "{ name: web, image: 'nginx:1', ports: [{ containerPort: 80 }] }, { name: php }", "php"),
        ("shop", "", "{ name: exporter, ports: [{ containerPort: 9113 }] }, { name: nginx }", "nginx"),
        ("shop", "", "{ name: a }, { name: b, ports: [{ containerPort: 80 }] }", "b"),
        ("shop", "", "{ name: redis, ports: [{ containerPort: 6379 }] }, { name: java, image: 'a/shop:1' }", "java"),
        ("shop", "", "{ name: s }, { name: b, resources: { requests: { cpu: 2 } } }", "b"),
        ("pg", "", "{ name: postgresql }, { name: backup, ports: [{ containerPort: 8432 }] }", "postgresql"),
        ("shop", "", "{ name: <APP> }, { name: cloud-sql-proxy }", "-APP-"),
        ("log-api", "", "{ name: fluentd }, { name: log-server }", "log-server"),
    ] {
        let manifest = deployment(workload, &format!("{metadata} spec: {{ containers: [{containers}] }}"));
        assert_eq!(service(&manifest).main_container(workload), main, "{containers}");
    }
}

#[test]
fn init_containers_native_sidecars_and_hooks_are_imported_per_container() {
    let pod = "spec: {
        initContainers: [
            { name: istio-proxy, restartPolicy: Always, startupProbe: { periodSeconds: 1, failureThreshold: 600 } },
            { name: migrate, command: [sh, -c, 'sleep 7'], resources: { limits: { cpu: 2 } } }],
        containers: [{ name: shop }, { name: logs, lifecycle: { preStop: { exec: { command: [/bin/sleep, '9'] } } } }] }";
    let pod = service(&deployment("shop", pod)).pod;
    let kinds: Vec<_> = pod
        .containers
        .iter()
        .map(|container| (container.name.as_str(), container.kind, container.work.is_some()))
        .collect();
    assert_eq!(
        kinds,
        [
            ("istio-proxy", ContainerKind::NativeSidecar, true),
            ("migrate", ContainerKind::Init, false),
            ("logs", ContainerKind::Sidecar, false)
        ]
    );
    assert_eq!(pod.containers[0].probes.startup.as_ref().unwrap().failure_threshold, 600);
    assert_eq!(pod.containers[1].cpu_request().unwrap().as_milli(), 2_000);
    assert_eq!((pod.termination.pre_stop.as_secs_f64(), pod.containers[2].pre_stop.as_secs_f64()), (0.0, 9.0));
}

#[test]
fn invalid_and_unknown_containers_are_reported() {
    let twice = try_import(&deployment("shop", "spec: { containers: [{ name: a }, { name: a }] }"));
    assert_eq!(twice.unwrap_err().message, "the pod has two containers called \"a\"");
    let misspelt = try_import(&deployment("shop", "spec: { initContainers: [{ name: a, restartPolicy: always }] }"));
    assert_eq!(misspelt.unwrap_err().message, "expected Always, OnFailure or Never, found other text");
    let unknown = "type: ContainerResource, containerResource: { container: app,";
    let text = try_import(&manifest("sidecar-limits").replace("type: Resource, resource: {", unknown)).unwrap();
    assert!(text.contains("measures the container \"app\"") && !text.contains("Hpa("), "{text}");
}
