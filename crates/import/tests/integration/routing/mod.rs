//! Tests the import of Istio, Gateway API and Ingress routing, by running the imported scenarios.

mod destination_rules;
mod gateway;
mod ingress;
mod istio;
mod mirror_and_key_limits;

use sim_core::results::Results;

use super::support::{Imported, import};

const SIDECAR: &str = "sidecar.istio.io/inject: 'true'";
/// Overrides that let `api` serve any number of requests in 200 ms each.
const SLOW_API: [&str; 2] = ["services.api.workers=None", r#"services.api.endpoints.request=[Sleep("200ms")]"#];

/// A Deployment whose pods have `labels`. `more` holds extra container fields.
fn deployment(name: &str, replicas: u32, labels: &str, more: &str) -> String {
    format!(
        "---\n{{ apiVersion: apps/v1, kind: Deployment, metadata: {{ name: {name} }}, spec: {{ replicas: {replicas},
            selector: {{ matchLabels: {{ {labels} }} }}, template: {{ metadata: {{ labels: {{ {labels} }} }},
            spec: {{ containers: [{{ name: app, image: example.com/{name}, {more} }}] }} }} }} }}\n"
    )
}

/// A Service for the pods with the label `app: NAME`.
fn service(name: &str, spec: &str) -> String {
    object("v1", "Service", name, &format!("selector: {{ app: {name} }}, {spec}"))
}

/// A Deployment with its Service on port 80.
fn app(name: &str, replicas: u32) -> String {
    deployment(name, replicas, &format!("app: {name}"), "") + &service(name, "ports: [{ name: http, port: 80 }]")
}

/// One exposed pod of `web` that has `labels` and calls `url`.
fn caller(labels: &str, url: &str) -> String {
    deployment("web", 1, &format!("app: web, {labels}"), &format!("env: [{{ name: API_URL, value: '{url}' }}]"))
        + &service("web", "type: LoadBalancer, ports: [{ port: 80 }]")
}

/// A pod with a sidecar that calls `api`.
fn web() -> String {
    caller(SIDECAR, "http://api:80")
}

/// Builds the YAML of a Kubernetes object. `name` can be followed by more metadata fields, such as a namespace.
fn object(version: &str, kind: &str, name: &str, spec: &str) -> String {
    format!("---\n{{ apiVersion: {version}, kind: {kind}, metadata: {{ name: {name} }}, spec: {{ {spec} }} }}\n")
}

fn istio(kind: &str, spec: &str) -> String {
    object("networking.istio.io/v1", kind, "api", spec)
}

/// A VirtualService with one route to `api`. `more` holds extra fields for the route.
fn route(more: &str) -> String {
    istio("VirtualService", &format!("hosts: [api], http: [{{ route: [{{ destination: {{ host: api }} }}], {more} }}]"))
}

fn destination_rule(policy: &str) -> String {
    istio("DestinationRule", &format!("host: api, trafficPolicy: {{ {policy} }}"))
}

fn manifests(parts: &[&str]) -> Imported {
    import(&[("all.yaml", &parts.concat())])
}

/// Sends 50 requests per second for 20 seconds, unless `overrides` say otherwise.
fn run(imported: &Imported, overrides: &[&str]) -> Results {
    let web = imported.text.contains("\"web\": (").then_some("services.web.workers=None");
    let usual = ["duration=20s", "workloads.customers.rate=50/s"].into_iter().chain(web);
    imported.run(&usual.chain(overrides.iter().copied()).collect::<Vec<_>>())
}

fn count(results: &Results, kind: &str, subject: &str, name: &str) -> f64 {
    results.metric(kind, subject, name).map_or(0.0, |metric| metric.value)
}

/// The percentage of the clients' completed requests that fail.
fn failed(results: &Results) -> f64 {
    let [ok, failed] = ["ok", "failed"].map(|name| count(results, "workload", "customers", name));
    100.0 * failed / (ok + failed)
}

/// The attempts that a service gets, as a percentage of the clients' requests.
fn share(results: &Results, service: &str) -> f64 {
    100.0 * count(results, "service", service, "attempts") / count(results, "workload", "customers", "requests")
}

/// Asserts that the percentage `found` is within three standard errors of `expected`, for a sample of about 1,000
/// requests.
#[track_caller]
fn assert_about(found: f64, expected: f64) {
    let error = 100.0 * (expected / 100.0 * (1.0 - expected / 100.0) / 900.0).sqrt();
    assert!((found - expected).abs() <= 3.0 * error + 0.5, "expected about {expected}%, found {found}%");
}

/// Asserts that the scenario contains `part`, ignoring line breaks and comments.
#[track_caller]
fn assert_has(imported: &Imported, part: &str) {
    assert!(compact(&imported.text).contains(&compact(part)), "no {part} in\n{}", imported.text);
}

fn compact(text: &str) -> String {
    let code: String = text.lines().flat_map(|line| line.split("//").next()).flat_map(str::split_whitespace).collect();
    code.replace(",)", ")").replace(",]", "]")
}

/// Returns the routing fields that the import reports as unmodelled although they affect traffic.
fn omitted(imported: &Imported) -> Vec<&str> {
    let all =
        imported.draft.omissions().iter().filter(|omission| omission.affects_traffic && omission.kind != "Deployment");
    all.map(|omission| omission.field.as_str()).collect()
}

#[track_caller]
fn assert_complete(imported: &Imported) {
    assert!(omitted(imported).is_empty(), "{}", imported.text);
}
