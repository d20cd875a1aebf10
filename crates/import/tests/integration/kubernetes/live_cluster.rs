//! Tests the import of a dump, and of the platform's pods. The recordings in `tests/reality/cluster` have real dumps.

use gameday_test_support::WrittenTables;

use super::*;

fn node(name: &str, zone: &str, spec: &str) -> String {
    format!(
        "{{ apiVersion: v1, kind: Node, metadata: {{ name: {name}, labels: {{ topology.kubernetes.io/zone: {zone} }} }},
            spec: {{ {spec} }}, status: {{ allocatable: {{ cpu: '4', memory: 16Gi, pods: '110' }} }} }}"
    )
}

/// A pod of the Deployment `api`. `more` holds further containers.
fn pod(suffix: &str, node: &str, is_ready: &str, more: &str) -> String {
    format!(
        "{{ apiVersion: v1, kind: Pod, metadata: {{ name: api-abc-{suffix}, labels: {{ app: api, pod-template-hash: abc }},
            ownerReferences: [{{ kind: ReplicaSet, name: api-abc }}] }},
            spec: {{ nodeName: {node}, containers: [{{ name: api, image: 'example/api:1', {REQUEST} }}, {more}] }},
            status: {{ phase: Running, conditions: [{{ type: Ready, status: '{is_ready}' }}] }} }}"
    )
}

fn dump(pods: [String; 2]) -> Imported {
    let nodes = [node("n1", "a", ""), node("n2", "b", ""), node("n3", "b", "unschedulable: true")];
    let others = [deployment("api", "replicas: 2", "", REQUEST), load_balancer()];
    manifests(&nodes.iter().chain(&others).chain(&pods).map(String::as_str).collect::<Vec<_>>())
}

fn with_fault(imported: &Imported, what: &str, target: &str) -> f64 {
    let fault = format!(r#"faults=[(what: {what}, target: ({target}), when: At("0s"))]"#);
    error_rate(&imported.run(&[&fault, r#"workloads.customers.policies=[Timeout("200ms")]"#]))
}

#[test]
fn pods_keep_their_nodes_and_their_readiness() {
    let together = dump([pod("x", "n2", "True", ""), pod("y", "n2", "True", "")]);
    assert_complete(&together);
    assert!(together.text.contains(r#"cordoned: ["n3"]"#), "{}", together.text);
    let one_ready =
        dump([created(&pod("x", "n1", "False", ""), "11:00"), created(&pod("y", "n2", "True", ""), "12:00")]);
    for imported in [together, one_ready] {
        assert_eq!(
            [r#"node: "n1""#, r#"zone: "b""#].map(|target| with_fault(&imported, "LoseNodes", target)),
            [0.0, 1.0]
        );
    }
}

#[test]
fn nodes_keep_their_regions() {
    let placed = |name: &str, region: &str, zone: &str| {
        node(name, zone, "").replace("labels: {", &format!("labels: {{ topology.kubernetes.io/region: {region},"))
    };
    let nodes = [placed("n1", "west", "w1"), placed("n2", "west", "w2"), placed("n3", "east", "e1")];
    let pods = [pod("x", "n3", "True", ""), pod("y", "n3", "True", "")];
    let others = [deployment("api", "replicas: 2", "", REQUEST), load_balancer()];
    let imported = manifests(&nodes.iter().chain(&others).chain(&pods).map(String::as_str).collect::<Vec<_>>());
    assert_complete(&imported);
    let regions = imported.load(&[]).scenario.regions.clone();
    assert_eq!(
        Vec::from_iter(regions.iter().map(|(name, own)| (name.as_str(), own.zones))),
        [("west", 2), ("east", 1)]
    );
    let targets = [r#"region: "west", zone: 1"#, r#"region: "east""#, r#"zone: "e1""#];
    assert_eq!(targets.map(|target| with_fault(&imported, "LoseNodes", target)), [0.0, 1.0, 1.0]);
}

#[test]
fn a_node_without_a_zone_matches_no_selector_of_one() {
    let nodes = [node("n1", "a", ""), node("home", "a", "").replace("topology.kubernetes.io/zone: a", "")];
    let api = deployment("api", "replicas: 1", "nodeSelector: { topology.kubernetes.io/zone: a }", REQUEST);
    let imported = manifests(&[&nodes[0], &nodes[1], &api, &pod("x", "n1", "True", ""), &load_balancer()]);
    let drain = r#"faults=[(what: Drain, target: (node: "n1"), when: At("0s"))]"#;
    assert!(error_rate(&imported.run(&[drain, "duration=2min"])) > 0.9, "{}", imported.text);
}

#[test]
fn an_injected_sidecar_is_taken_from_the_pods() {
    let proxy = "{ name: istio-proxy, image: istio/proxyv2, resources: { requests: { cpu: 100m } } }";
    let imported = dump([pod("x", "n1", "True", proxy), pod("y", "n2", "True", proxy)]);
    let containers = imported.load(&[]).scenario.services["api"].pod.containers.clone();
    assert!(matches!(&containers[..], [own] if own.name == "istio-proxy" && own.work.is_some()), "{}", imported.text);
}

#[test]
fn requests_fail_without_the_ingress_controller_or_the_dns_server() {
    let image = |name: &str, image: &str| deployment(name, "", "", "").replace(&format!("example/{name}"), image);
    let service = |name: &str| {
        object("v1", "Service", name, &format!("spec: {{ selector: {{ app: {name} }}, ports: [{{ port: 80 }}] }}"))
    };
    let ingress = "spec: { ingressClassName: nginx, defaultBackend: { service: { name: web, port: { number: 80 } } } }";
    let imported = manifests(&[
        &image("controller", "registry.k8s.io/ingress-nginx/controller"),
        &image("coredns", "registry.k8s.io/coredns/coredns"),
        &deployment("web", "", "", "env: [{ name: API_URL, value: 'http://api' }]"),
        &deployment("api", "", "", ""),
        &service("web"),
        &service("api"),
        &object("networking.k8s.io/v1", "Ingress", "web", ingress),
    ]);
    assert_complete(&imported);
    assert_eq!(error_rate(&imported.run(&[])), 0.0);
    for name in ["controller", "coredns"] {
        assert_eq!(with_fault(&imported, "LoseNodes", &format!("service: {name:?}")), 1.0, "{name}");
    }
}

#[test]
fn a_named_target_port_leaves_out_the_pods_that_lack_it() {
    let service = "spec: { type: LoadBalancer, selector: { tier: web }, ports: [{ port: 80, targetPort: http }] }";
    let imported = manifests(&[
        &deployment("api", "", "", "ports: [{ name: http, containerPort: 8080 }]"),
        &deployment("scanner", "", "", "ports: [{ name: scan, containerPort: 3310 }]"),
        &object("v1", "Service", "front", service),
    ]);
    let fault = r#"faults=[(what: Errors("100%"), target: (service: "scanner"), when: At("0s"))]"#;
    let stream = imported.load(&[]).scenario.workloads.keys().find(|name| name.ends_with("customers")).cloned();
    assert_eq!(error_rate_of(&imported.run(&[fault]), &stream.unwrap()), 0.0);
}

#[test]
fn ingress_nginx_skips_a_canary_without_pods_and_rejects_a_limit_with_a_unit() {
    let ingress = |name: &str, annotations: &str| {
        let spec = format!(
            "spec: {{ ingressClassName: nginx, defaultBackend: {{ service: {{ name: {name}, port: {{ number: 80 }} }} }} }}"
        );
        let metadata = format!(
            "metadata: {{ name: {name}, annotations: {{ {} }} }}",
            annotations.replace('@', "nginx.ingress.kubernetes.io/")
        );
        let service =
            object("v1", "Service", name, &format!("spec: {{ selector: {{ app: {name} }}, ports: [{{ port: 80 }}] }}"));
        format!("{{ apiVersion: networking.k8s.io/v1, kind: Ingress, {metadata}, {spec} }}\n---\n{service}")
    };
    let [api, next] = [deployment("api", "", "", ""), deployment("next", "replicas: 0", "", "")];
    let imported =
        manifests(&[&api, &next, &ingress("api", ""), &ingress("next", "@canary: 'true', @canary-weight: '20'")]);
    assert_complete(&imported);
    let rejected = manifests(&[&api, &ingress("api", "@limit-rps: 10r/s")]);
    assert!(matches!(rejected.draft.omissions(), [only] if only.is_mistake()), "{}", rejected.text);
}

const DRAIN: &str = r#"faults=[(what: Drain, target: (node: "n1"), when: At("10s"))]"#;
const BUDGET: &str = "{ apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: { name: api },
    spec: { maxUnavailable: 1, selector: { matchLabels: { app: api } } } }";

/// Whether the pod of `api` on n1 is still there at the end of a drain of that node.
fn is_blocked(controller: &str, others: &[&str]) -> bool {
    let down = node("n3", "b", "").replace("status: {", "status: { conditions: [{ type: Ready, status: Unknown }],");
    let common = [node("n1", "a", ""), node("n2", "b", ""), down, load_balancer(), BUDGET.to_owned()];
    let imported = manifests(&[&common.each_ref().map(String::as_str)[..], &[controller], others].concat());
    let results = imported.run(&[DRAIN, "duration=3min"]);
    results.entries("placement", ["node", "deployment", "pods_at_end"]).contains(&["n1", "api", "1"])
}

fn created(pod: &str, time: &str) -> String {
    pod.replacen("labels:", &format!("creationTimestamp: '2026-01-01T{time}:00Z', labels:"), 1)
}

#[test]
fn a_pod_that_has_long_been_pending_uses_up_the_budget() {
    let api = deployment("api", "replicas: 2", "", REQUEST);
    let ready = created(&pod("x", "n1", "True", ""), "12:00");
    let pending = pod("y", "n2", "False", "").replace("nodeName: n2,", "").replace("Running", "Pending");
    assert_eq!(["11:00", "11:59"].map(|time| is_blocked(&api, &[&ready, &created(&pending, time)])), [true, false]);
}

#[test]
fn a_terminating_pod_of_a_stateful_set_uses_up_the_budget_if_its_node_is_down() {
    let set = deployment("api", "replicas: 2", "", REQUEST).replace("Deployment", "StatefulSet");
    let of_set = |pod: String| pod.replace("ReplicaSet", "StatefulSet").replace("api-abc", "api");
    let ready = of_set(pod("0", "n1", "True", ""));
    let leaving = |node| {
        of_set(pod("1", node, "False", "")).replacen("labels:", "deletionTimestamp: '2026-01-01T00:00:00Z', labels:", 1)
    };
    assert_eq!(["n3", "n2"].map(|node| is_blocked(&set, &[&ready, &leaving(node)])), [true, false]);
}

#[test]
fn a_budget_that_selects_the_pod_of_a_job_allows_no_eviction() {
    let api = deployment("api", "replicas: 2", "", REQUEST);
    let [first, second] = [pod("x", "n1", "True", ""), pod("y", "n2", "True", "")];
    let job = pod("z", "n2", "True", "")
        .replace("ReplicaSet", "Job")
        .replace("api-abc", "migrate")
        .replace("nodeName", "restartPolicy: Never, nodeName");
    assert!(is_blocked(&api, &[&first, &second, &job]) && !is_blocked(&api, &[&first, &second]));
}

#[test]
fn finished_pods_count_only_in_an_object_count_quota() {
    let done = pod("z", "n2", "False", "").replace("Running", "Succeeded");
    for (resource, pods) in [("pods", 3), ("count/pods", 2)] {
        let quota = object("v1", "ResourceQuota", "team", &format!("spec: {{ hard: {{ {resource}: '3' }} }}"));
        let loaded = manifests(&[&deployment("api", "", "", ""), &done, &quota]).load(&[]);
        assert_eq!(loaded.scenario.quotas[0].pods, Some(pods));
    }
}

#[test]
fn missing_pods_are_reported_and_ready_ones_prove_their_references() {
    let volume = "volumes: [{ name: v, configMap: { name: settings } }]";
    let api =
        deployment("api", "replicas: 2", volume, REQUEST).replacen("spec:", "status: { readyReplicas: 1 }, spec:", 1);
    let imported = manifests(&[&node("n1", "a", ""), &api, &pod("x", "n1", "True", "")]);
    assert_reports(&imported, "placement", "1 of its 2 pods");
    assert_eq!(imported.draft.omissions().len(), 1, "{}", imported.text);
}

#[test]
fn the_items_of_a_typed_list_need_no_kind() {
    let item = deployment("api", "replicas: 2", "", "").replace("apiVersion: apps/v1, kind: Deployment,", "");
    let imported = manifests(&[&format!("{{ apiVersion: apps/v1, kind: DeploymentList, items: [{item}] }}")]);
    assert_complete(&imported);
    assert_has(&imported, "services.api.replicas=2");
}
