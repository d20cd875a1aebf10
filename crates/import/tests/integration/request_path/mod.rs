//! Tests which containers and pods the requests of an imported scenario pass through.

mod gateways;
mod injection;
mod port_owners;
mod renaming;
mod unreachable_pods;

use gameday_loader::schema::Scenario;

use super::support::{Imported, import};

const APP: &str = "{ name: app, image: example/shop, ports: [{ containerPort: 8080 }] }";

/// An object in YAML. `name` can be followed by more metadata, and `rest` holds the fields after `metadata`.
fn object(version: &str, kind: &str, name: &str, rest: &str) -> String {
    format!("---\n{{ apiVersion: {version}, kind: {kind}, metadata: {{ name: {name} }}, {rest} }}\n")
}

/// A Deployment of three pods, which have the label `app: NAME`, further `labels` and `annotations`.
fn annotated(name: &str, labels: &str, annotations: &str, containers: &str) -> String {
    let metadata = format!("labels: {{ app: {name}, {labels} }}, annotations: {{ {annotations} }}");
    let template = format!("{{ metadata: {{ {metadata} }}, spec: {{ containers: [{containers}] }} }}");
    let spec = format!("spec: {{ replicas: 3, selector: {{ matchLabels: {{ app: {name} }} }}, template: {template} }}");
    object("apps/v1", "Deployment", name, &spec)
}

fn deployment(name: &str, containers: &str) -> String {
    annotated(name, "", "", containers)
}

fn service(name: &str, kind: &str, ports: &str) -> String {
    object("v1", "Service", name, &format!("spec: {{ type: {kind}, selector: {{ app: {name} }}, ports: [{ports}] }}"))
}

/// A Deployment with a Service that leads from port 80 to its only container.
fn app(name: &str) -> String {
    deployment(name, APP) + &service(name, "ClusterIP", "{ port: 80, targetPort: 8080 }")
}

/// An Ingress of `class` that leads to `port` of the Service `web`.
fn ingress(class: &str, port: &str) -> String {
    let backend = format!("{{ service: {{ name: web, port: {{ {port} }} }} }}");
    let spec = format!("spec: {{ ingressClassName: {class}, defaultBackend: {backend} }}");
    object("networking.k8s.io/v1", "Ingress", class, &spec)
}

fn manifests(parts: &[&str]) -> Imported {
    import(&[("all.yaml", &parts.concat())])
}

fn scenario(parts: &[&str]) -> Scenario {
    manifests(parts).load(&[]).scenario
}

/// The services and endpoints to which the scenario's workloads send requests, in alphabetical order.
fn targets(parts: &[&str]) -> Vec<String> {
    let scenario = scenario(parts);
    let all = scenario.workloads.values().flat_map(|workload| workload.targets());
    let mut targets = Vec::from_iter(all.map(|(_, target)| target.to_owned()));
    targets.sort();
    targets
}

/// The number of requests of the only workload that fail in a run with `event`.
fn failed(imported: &Imported, event: &str) -> f64 {
    let results = imported.run(&["duration=90s", "workloads.customers.rate=50/s", event]);
    results.metric("workload", "customers", "failed").map_or(0.0, |metric| metric.value)
}

fn failed_in_rollout(parts: &[&str]) -> f64 {
    failed(&manifests(parts), r#"releases=[(service: "web", when: At("5s"), version: (name: "v2"))]"#)
}
