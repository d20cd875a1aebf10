//! Tests how services are named in Prometheus series, and how `monitoring.mappings` renames metrics and labels.

use std::path::Path;

use super::{OUTAGE, assert_fired, parse};

#[test]
fn mappings_rename_metrics_labels_and_values() {
    let mappings = r#"monitoring.mappings=[
        (metric: "http_request_duration_seconds", name: "shop_latency_seconds", service: "shop",
            values: { "handler": { "buy": "/api/buy" } }, rename: { "code": "status_code", "handler": "path" }),
        (values: { "job": { "shop": "prod/shop", "kubelet": "cadvisor" } }, labels: { "cluster": "eu" }),
        (metric: "up", labels: { "node": "" }),
    ]"#;
    let alerts = [
        ("Copy", r#"shop_latency_seconds_count{status_code="500", path="/api/buy", job="prod/shop", cluster="eu"}"#),
        ("CopyBucket", r#"shop_latency_seconds_bucket{le="0.007", code=""}"#),
        ("Cpu", r#"container_cpu_usage_seconds_total{job="cadvisor", cluster="eu"}"#),
        ("OldJob", r#"up{job="shop"}"#),
        ("OldLabel", r#"shop_latency_seconds_count{code="500"}"#),
        ("Original", r#"http_request_duration_seconds_count{code="500", handler="buy"}"#),
        ("Removed", r#"up{node=""}"#),
    ];
    // Add an SLO to check that its generated rules still match the renamed series.
    let slo = r#"monitoring.slos={ "shop": (objective: "99.9%") }"#;
    let expected = ["Copy", "CopyBucket", "Cpu", "ErrorBudgetBurn", "Original", "Removed"];
    assert_fired("mappings", OUTAGE, &alerts, &[mappings, slo], &expected);
}

#[test]
fn invalid_or_ineffective_prometheus_metric_mappings_are_rejected() {
    for (mapping, message) in [
        (r#"(metric: "http_request_total", name: "x")"#, "http_requests_total"),
        (r#"(name: "x")"#, "`name` requires the `metric` to copy"),
        (r#"(metric: "up")"#, "a mapping needs"),
        (r#"(metric: "up", name: "a-b")"#, "not a valid metric name"),
        (r#"(metric: "up", rename: { "code": "status" })"#, "label \"code\""),
        (r#"(rename: { "code": "le" })"#, "reserved"),
        (r#"(service: "shpo", labels: { "a": "b" })"#, "shpo"),
    ] {
        let error = parse(OUTAGE, &[&format!("monitoring.mappings=[{mapping}]")], Path::new(".")).unwrap_err();
        assert!(error.contains(message), "{mapping}: {error}");
    }
}

#[test]
fn service_metadata_sets_the_workload_name_and_labels_in_series() {
    let metadata = r#"services.shop.metadata=(namespace: "prod", name: "web", service: "www", kind: DaemonSet,
        labels: { "app.kubernetes.io/part-of": "store" })"#;
    let alerts = [
        ("DaemonSet", r#"kube_daemonset_status_number_ready{namespace="prod", daemonset="web"} == 2"#),
        ("Deployment", "kube_deployment_spec_replicas"),
        ("Job", r#"up{job="www", service="www", pod=~"web-.*", app_kubernetes_io_part_of="store"}"#),
        ("Labels", r#"kube_pod_labels{label_app_kubernetes_io_part_of="store"}"#),
        ("Mesh", r#"istio_requests_total{destination_service="www.prod.svc.cluster.local"}"#),
        ("Owner", r#"kube_pod_owner{owner_kind="DaemonSet", owner_name="web"}"#),
    ];
    assert_fired("metadata", OUTAGE, &alerts, &[metadata], &["DaemonSet", "Job", "Labels", "Mesh", "Owner"]);
}

/// A Deployment with a Service, an autoscaler and a budget, whose names all differ.
fn manifests(namespace: &str) -> String {
    let metadata = |name: &str| format!("metadata: {{ name: {name}, namespace: {namespace} }}");
    let [workload, service, autoscaler, budget] = ["shop", "www", "shop-hpa", "shop-pdb"].map(metadata);
    format!(
        "apiVersion: apps/v1
kind: Deployment
{workload}
spec:
  replicas: 2
  selector: {{ matchLabels: {{ app: store }} }}
  template:
    metadata: {{ labels: {{ app: store }} }}
    spec: {{ containers: [{{ name: server, image: 'example/shop:1', resources: {{ requests: {{ cpu: 1 }} }} }}] }}
---
apiVersion: v1
kind: Service
{service}
spec: {{ type: LoadBalancer, selector: {{ app: store }}, ports: [{{ port: 80 }}] }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{autoscaler}
spec: {{ scaleTargetRef: {{ kind: Deployment, name: shop }}, minReplicas: 2, maxReplicas: 5 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{budget}
spec: {{ minAvailable: 1, selector: {{ matchLabels: {{ app: store }} }} }}
"
    )
}

#[test]
fn imported_services_have_their_real_names_in_each_namespace() {
    let files = [("a.yaml", "prod"), ("b.yaml", "test")]
        .map(|(name, namespace)| import::File { name: name.to_owned(), text: manifests(namespace) });
    let system = import::read_with(&files, &files.as_slice(), &import::Options::default()).unwrap();
    assert_eq!(system.errors, []);
    let imported = system.draft("imported", &["files"]).text();
    let alerts = [
        (
            "Budget",
            r#"kube_poddisruptionbudget_status_expected_pods{namespace="prod", poddisruptionbudget="shop-pdb"}"#,
        ),
        (
            "Container",
            r#"kube_pod_container_status_ready{namespace="prod", container="server", pod=~"shop-[^-]+-[^-]+"}"#,
        ),
        ("Deployment", r#"count(kube_deployment_spec_replicas{deployment="shop"}) == 2"#),
        (
            "Hpa",
            r#"kube_horizontalpodautoscaler_spec_max_replicas{namespace="test", horizontalpodautoscaler="shop-hpa"}"#,
        ),
        ("Requests", r#"http_requests_total{namespace="prod", job="www", app="store"}"#),
    ];
    assert_fired("imported", &imported, &alerts, &["duration=1min"], &alerts.map(|(name, _)| name));
}
