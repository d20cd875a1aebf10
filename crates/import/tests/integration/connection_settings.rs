//! Tests the import of connection and routing settings from Kubernetes manifests and nginx configuration.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::balance::Locality;
use models::connection::{BalancingLayer, ClientConnections, HttpProtocol, NameResolution};
use sim_core::SimDuration;
use sim_core::results::Verdict;

use crate::support;

const GRPC: &str = "ports: [{ name: grpc, port: 50051 }]";
const HTTP: &str = "ports: [{ name: http, port: 50051 }]";
const INJECTED: &str = "annotations: { sidecar.istio.io/inject: 'true' }";
const INGRESS: &str = "---\n{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: edge },
    spec: { defaultBackend: { service: { name: api } } } }\n";

/// Six pods of `api`, behind a Service with the fields `service`.
fn api(service: &str) -> String {
    format!(
        "---\n{{ apiVersion: apps/v1, kind: Deployment, metadata: {{ name: api }}, spec: {{ replicas: 6, template: {{
            metadata: {{ labels: {{ app: api }} }},
            spec: {{ containers: [{{ name: api, ports: [{{ name: grpc, containerPort: 9000 }}] }}] }} }} }} }}
---\n{{ apiVersion: v1, kind: Service, metadata: {{ name: api }}, spec: {{ selector: {{ app: api }}, {service} }} }}\n"
    )
}

/// Two pods of `web` that call `api:50051`, with the fields `metadata` in their template.
fn web(metadata: &str) -> String {
    format!(
        "---\n{{ apiVersion: apps/v1, kind: Deployment, metadata: {{ name: web }}, spec: {{ replicas: 2, template: {{
            metadata: {{ {metadata} }},
            spec: {{ containers: [{{ name: web, ports: [{{ containerPort: 80 }}],
                env: [{{ name: API, value: 'api:50051' }}] }}] }} }} }} }}\n"
    )
}

fn rule(policy: &str) -> String {
    format!(
        "---\n{{ apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {{ name: api }},
            spec: {{ host: api, trafficPolicy: {{ {policy} }} }} }}\n"
    )
}

fn import(files: &[(&str, &str)]) -> String {
    let file = |(name, text): &(&str, &str)| import::File { name: (*name).to_owned(), text: (*text).to_owned() };
    import::read(&files.iter().map(file).collect::<Vec<_>>()).unwrap().scenario("Imported", &["files"])
}

fn manifests(parts: &[&str]) -> String {
    import(&[("all.yaml", &parts.concat())])
}

fn load(text: &str, overrides: &[&str]) -> Loaded {
    let source = overrides.iter().fold(Source::new("imported", text), |source, setting| source.set(setting).unwrap());
    gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn upstream(text: &str, caller: &str) -> Option<ClientConnections> {
    load(text, &[]).scenario.services[caller].upstreams.get("api").copied()
}

/// Runs the scenario with 60 req/s, while each pod of `api` can serve 20 req/s. Returns the verdict of the first check.
fn verdict(text: &str) -> Verdict {
    let overrides = [
        "duration=1min",
        "services.web.workers=None",
        "services.api.workers=1",
        r#"services.api.endpoints.request=[Work("50ms")]"#,
        "workloads.customers.rate=60/s",
    ];
    support::simulate(&load(text, &overrides)).checks[0].verdict
}

/// Asserts that the scenario's comments contain `words`, ignoring line breaks.
#[track_caller]
fn assert_notes(text: &str, words: &str) {
    let joined = text.split_whitespace().filter(|word| *word != "//").collect::<Vec<_>>().join(" ");
    assert!(joined.contains(words), "{text}");
}

fn is_guess(text: &str, setting: &str) -> bool {
    text.lines().any(|line| line.contains(setting) && line.ends_with("// guess"))
}

#[test]
fn two_grpc_clients_overload_their_pods_unless_they_are_meshed() {
    assert_eq!(verdict(&manifests(&[&web(""), &api(GRPC)])), Verdict::Fail);
    assert_eq!(verdict(&manifests(&[&web(INJECTED), &api(GRPC)])), Verdict::Pass);
    assert_eq!(verdict(&manifests(&[&web(""), &api(HTTP)])), Verdict::Pass);
}

#[test]
fn the_called_port_decides_the_protocol() {
    for (ports, is_grpc, is_guessed) in [
        ("{ port: 50051, appProtocol: grpc }", true, false),
        ("{ port: 50051, appProtocol: kubernetes.io/h2c }", true, false),
        ("{ port: 50051, name: grpc-api }", true, false),
        ("{ port: 50051, name: http2 }", true, false),
        ("{ port: 50051, targetPort: grpc }", true, false),
        ("{ port: 50051, targetPort: 9000 }", true, false),
        ("{ port: 50051, name: grpc }, { port: 80, name: http }", true, false),
        ("{ port: 1, name: grpc }, { port: 80, name: http }", true, true),
        ("{ port: 1, name: grpc }, { port: 50051, name: http }", false, false),
        ("{ port: 50051, name: grpc, appProtocol: http }", false, false),
        ("{ port: 50051, name: grpc-web }", false, false),
    ] {
        let text = manifests(&[&web(""), &api(&format!("ports: [{ports}]"))]);
        let found = upstream(&text, "web").map(|client| (client.protocol, client.balancing));
        assert_eq!(found, is_grpc.then_some((HttpProtocol::Grpc, BalancingLayer::L4)), "{text}");
        assert_eq!(is_guess(&text, "protocol"), is_guessed, "{text}");
    }
}

#[test]
fn meshed_grpc_callers_balance_at_layer_7_and_others_at_layer_4() {
    let namespace =
        "---\n{ apiVersion: v1, kind: Namespace, metadata: { name: a, labels: { istio-injection: enabled } } }\n";
    let opted_out = INJECTED.replace("true", "false");
    let rule = rule("");
    for (metadata, more, layer, is_guessed) in [
        ("annotations: { linkerd.io/inject: enabled }", "", BalancingLayer::L7, false),
        ("", namespace, BalancingLayer::L7, false),
        ("", rule.as_str(), BalancingLayer::L7, true),
        (opted_out.as_str(), namespace, BalancingLayer::L4, false),
        ("", INGRESS, BalancingLayer::L4, false),
    ] {
        let text = manifests(&[&web(metadata), &api(GRPC), more]);
        assert_eq!(upstream(&text, "web").unwrap().balancing, layer, "{text}");
        assert_eq!(is_guess(&text, "protocol"), is_guessed, "{text}");
    }
}

#[test]
fn name_resolution_for_a_headless_grpc_service_is_marked_as_a_guess() {
    let text = manifests(&[&web(""), &api(&format!("clusterIP: None, {GRPC}"))]);
    assert_eq!(upstream(&text, "web").unwrap().resolve, NameResolution::OnReconnect);
    assert!(is_guess(&text, "OnReconnect"), "{text}");
    assert!(gameday_loader::validate::connection_hazards(&load(&text, &[]).scenario).is_empty());
}

#[test]
fn external_grpc_clients_keep_connections_unless_an_ingress_balances_them() {
    let connection = |parts: &[&str]| load(&manifests(parts), &[]).scenario.workloads[0].connection;
    assert_eq!(connection(&[&api(GRPC), INGRESS]), None);
    let direct = connection(&[&api(&format!("type: LoadBalancer, {GRPC}"))]).unwrap();
    assert_eq!((direct.protocol, direct.balancing), (HttpProtocol::Grpc, BalancingLayer::L4));
}

#[test]
fn same_zone_routing_overloads_the_pods_in_the_zone_of_the_caller() {
    let web = web("").replace("replicas: 2", "replicas: 1");
    for name in ["PreferClose", "PreferSameZone"] {
        let api = api(&format!("trafficDistribution: {name}, {HTTP}"));
        let text = manifests(&[&web, &api]);
        assert_eq!(load(&text, &[]).scenario.services["api"].routing.locality, Some(Locality::PreferClose));
        assert!(is_guess(&text, "zones: 3"), "{text}");
        assert_eq!(verdict(&text), Verdict::Fail);
        let uncalled = manifests(&[&api]);
        assert!(load(&uncalled, &[]).scenario.regions.is_empty());
        assert_notes(&uncalled, "Same-zone routing is not imported");
    }
}

#[test]
fn a_destination_rule_is_imported_or_reported() {
    let rule = rule(
        "loadBalancer: { warmupDurationSecs: 45s },
        connectionPool: { tcp: { connectTimeout: 1s, maxConnections: 1 }, http: { idleTimeout: 30s, maxRetries: 3 } },
        outlierDetection: { consecutiveGatewayErrors: 3, baseEjectionTime: 10m, minHealthPercent: 30 }",
    );
    let text = manifests(&[&web(INJECTED), &api(&format!("sessionAffinity: ClientIP, {GRPC}")), &rule]);
    let scenario = load(&text, &[]).scenario;
    let seconds = SimDuration::from_secs;
    let client = scenario.services["web"].upstreams["api"];
    assert_eq!((client.connect_timeout, client.idle_timeout), (Some(seconds(1)), Some(seconds(30))));
    let outliers = scenario.services["api"].outliers.as_ref().unwrap();
    assert_eq!((outliers.gateway_errors, outliers.ejection_max, outliers.deviations), (Some(3), seconds(600), 0.0));
    assert_eq!(scenario.services["api"].routing.slow_start.unwrap().window, seconds(45));
    assert_notes(&text, r#"budget: AtOnce(share: "0%", min: 3)"#);
    assert_notes(&text, r#"balancer: Priorities(panic: "30%","#);
    assert_notes(&text, "spec.sessionAffinity = ClientIP");
    // All requests are multiplexed over one gRPC connection, so the limit of one connection delays no request.
    assert_eq!(verdict(&text), Verdict::Pass);
    assert_eq!(gameday_loader::validate::blocked_ejections(&scenario).len(), 1);
    let raised = load(&text, &["services.api.outliers.share_max=20%"]);
    assert!(gameday_loader::validate::blocked_ejections(&raised.scenario).is_empty());
}

#[test]
fn nginx_keepalive_and_connection_limits_are_imported() {
    let reuse = "proxy_http_version 1.1; proxy_set_header Connection '';";
    let conf = format!(
        "worker_processes 2; events {{ worker_connections 100; }}
        http {{ upstream api {{ server api:50051; keepalive 32; keepalive_timeout 30s; }} keepalive_timeout 65;
          server {{ location / {{ proxy_pass http://api; proxy_connect_timeout 2s; {reuse} }} }} }}"
    );
    let nginx = |conf: &str| import(&[("nginx.conf", conf)]);
    let text = nginx(&conf);
    let seconds = SimDuration::from_secs;
    let client = upstream(&text, "nginx").unwrap();
    assert_eq!((client.balancing, client.keepalive, client.max_requests), (BalancingLayer::L7, Some(64), Some(1_000)));
    assert_eq!((client.idle_timeout, client.connect_timeout), (Some(seconds(30)), Some(seconds(2))));
    assert!(!text.contains("not modelled") && !text.contains("1.27"), "{text}");
    assert_notes(&text, "timeout for clients is not imported");
    assert_notes(&nginx(&conf.replace(reuse, "")), "reuses connections only with");
    assert_eq!(upstream(&nginx(&conf.replace("keepalive 32;", "")), "nginx").unwrap().keepalive, Some(0));
    assert!(is_guess(&nginx(&conf.replace("processes 2", "processes auto")), "worker_connections: 100"));

    // Each request needs one connection to the client and one to the upstream, so 200 connections allow 100 concurrent
    // requests.
    let failed = |rate: &str| {
        let slow = r#"services.api.endpoints.request=[Sleep("2s")]"#;
        let results = support::simulate(&load(&text, &["duration=10s", "services.api.workers=None", slow, rate]));
        results.metric("workload", "customers", "failed").unwrap().value
    };
    assert_eq!(failed("workloads.customers.rate=25/s"), 0.0);
    assert!(failed("workloads.customers.rate=80/s") > 100.0);
}

#[test]
fn nginx_keepalive_to_a_cluster_ip_balances_per_connection() {
    let conf = "upstream pods { server api:50051; keepalive 8; } server { location / { grpc_pass pods; } }";
    let text = import(&[("api.yaml", &api(GRPC)), ("nginx.conf", conf)]);
    let client = upstream(&text, "nginx").unwrap();
    assert_eq!((client.balancing, client.keepalive), (BalancingLayer::L4, Some(8)));
}

#[test]
fn an_egress_sidecar_and_a_waiting_init_container_are_reported() {
    let containers = "initContainers: [{ name: wait, command: [sh, -c, 'until nc -z db 5432; do sleep 1; done'] }],
        containers: [{ name: sql, image: 'gcr.io/cloud-sql-connectors/cloud-sql-proxy:2' }, ";
    let text = manifests(&[&web("").replace("containers: [", containers)]);
    assert!(is_guess(&text, "egress: []"), "{text}");
    assert!(load(&text, &[]).scenario.services["web"].pod.containers[1].egress.is_empty());
    assert_notes(&text, "init container wait waits in a loop");
}

#[test]
fn pgbouncer_sidecar_becomes_the_egress_proxy_for_its_configured_service() {
    let web = web("").replace("containers: [{ name: web,", "containers: [{ name: web }, { name: pgbouncer,");
    let scenario = load(&manifests(&[&web, &api(HTTP)]), &[]).scenario;
    assert_eq!(scenario.services["web"].pod.containers[0].egress, ["api"]);
}

#[test]
fn nginx_limit_req_burst_and_delay_are_imported() {
    let text = "http { limit_req_zone $binary_remote_addr zone=one:10m rate=5r/s; upstream app { server a:80; }
        server { listen 80; location / { proxy_pass http://app; limit_req zone=one burst=12 delay=8; } } }";
    let file = import::File { name: "nginx.conf".to_owned(), text: text.to_owned() };
    let system = import::read(&[file]).unwrap_or_else(|error| panic!("{error}"));
    let scenario = system.scenario("imported", &["nginx.conf"]);
    assert!(scenario.contains("burst: 12, at_once: false, delay: 8"), "{scenario}");
}

#[test]
fn retry_conditions_are_imported() {
    let manifests = std::fs::read_to_string(support::incident_scenarios::path("istio-eject.yaml")).unwrap();
    let text = manifests
        + "---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: { name: hello }
spec:
  hosts: [hello]
  http:
    - route: [{ destination: { host: hello } }]
      retries: { attempts: 2, retryOn: 'connect-failure,503,unavailable' }
      fault: { abort: { httpStatus: 502, percentage: { value: 10 } } }
";
    let system = import::read(&[import::File { name: "mesh.yaml".to_owned(), text }]).unwrap();
    let scenario = system.scenario("imported", &["mesh.yaml"]);
    assert!(scenario.contains("retry_on: [ConnectFailure, Status(503)]"), "{scenario}");
    assert!(scenario.contains("Fail(502)"), "{scenario}");
}
