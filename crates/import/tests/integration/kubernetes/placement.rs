//! Tests the import of scheduling constraints, and of the nodes and zones that they need.

use super::*;

const ZONE: &str = "topology.kubernetes.io/zone";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

fn apart(key: &str, labels: &str) -> String {
    let rule = format!("{{ topologyKey: {key}, labelSelector: {{ matchLabels: {{ {labels} }} }} }}");
    format!("affinity: {{ podAntiAffinity: {{ {REQUIRED}: [{rule}] }} }}")
}

fn spread(key: &str, labels: &str) -> String {
    format!(
        "topologySpreadConstraints: [{{ topologyKey: {key}, maxSkew: 1, whenUnsatisfiable: DoNotSchedule,
            labelSelector: {{ matchLabels: {{ {labels} }} }} }}]"
    )
}

fn node(name: &str, zone: &str, labels: &str, spec: &str) -> String {
    format!(
        "{{ apiVersion: v1, kind: Node, metadata: {{ name: {name}, labels: {{ {ZONE}: {zone}, {labels} }} }},
            spec: {{ {spec} }}, status: {{ allocatable: {{ cpu: 3920m, memory: 15Gi, pods: '58' }} }} }}"
    )
}

/// Loses `zone` at the start of the run, and returns the clients' error rate. The clients retry failed requests on
/// another pod.
fn without_zone(imported: &Imported, zone: u32) -> f64 {
    let fault = format!("faults=[(what: LoseZone, target: (zone: {zone}), when: At(\"0s\"))]");
    let stream = imported.load(&[]).scenario.workloads.keys().find(|name| name.ends_with("customers")).cloned();
    let stream = stream.expect("the Service has traffic");
    let retry = format!("workloads.{stream}.policies=[Retry(attempts: 3, elsewhere: true), Timeout(\"200ms\")]");
    error_rate_of(&imported.run(&[&fault, &retry]), &stream)
}

#[test]
fn a_pinned_service_goes_down_with_its_zone_and_a_spread_one_survives() {
    let affinity = format!(
        "affinity: {{ nodeAffinity: {{ {REQUIRED}: {{ nodeSelectorTerms: [{{ matchExpressions: [
            {{ key: failure-domain.beta.kubernetes.io/zone, operator: In, values: [eu-west-1b] }}] }}] }} }} }}"
    );
    let api = |pod: &str| manifests(&[&deployment("api", "replicas: 3", pod, ""), &load_balancer()]);
    for pinned in [api(&format!("nodeSelector: {{ {ZONE}: eu-west-1b }}")), api(&affinity)] {
        assert_complete(&pinned);
        assert!(pinned.text.contains(r#"["eu-west-1b", "main-1", "main-2"]"#), "{}", pinned.text);
        assert_eq!([0, 1].map(|zone| without_zone(&pinned, zone)), [1.0, 0.0]);
    }
    for spread in [api(&spread(ZONE, "app: api")), api(&apart(ZONE, "app: api"))] {
        assert_complete(&spread);
        assert_eq!([0, 1, 2].map(|zone| without_zone(&spread, zone)), [0.0; 3]);
    }
}

#[test]
fn manifests_without_scheduling_constraints_generate_no_node_pools() {
    let pod = "nodeSelector: { kubernetes.io/os: linux }, tolerations: [{ key: spot, operator: Exists }]";
    let imported = manifests(&[&deployment("api", "", pod, "")]);
    let scenario = imported.load(&[]).scenario;
    assert!(scenario.nodes.is_empty() && scenario.regions.is_empty());
    assert_reports(&imported, "tolerations", "no tainted nodes");
}

#[test]
fn guessed_nodes_fit_all_pods_at_the_hpa_maximum_during_a_rollout() {
    let hpa = "spec: { scaleTargetRef: { kind: Deployment, name: api }, minReplicas: 2, maxReplicas: 11 }";
    let large = "resources: { requests: { cpu: 20, memory: 200Gi } }";
    let selector = format!("nodeSelector: {{ pool: memory, {ZONE}: b }}");
    let imported = manifests(&[
        &deployment("api", "", &apart("kubernetes.io/hostname", "tier: web"), REQUEST),
        &deployment("search", "replicas: 4", &selector, large),
        &deployment("pinned", "", "nodeName: worker-7", ""),
        &object("autoscaling/v2", "HorizontalPodAutoscaler", "api", hpa),
    ]);
    assert_complete(&imported);
    assert_has(&imported, r#"nodes.memory.labels={ "node-pool": "memory" }"#);
    assert_has(&imported, "nodes.worker-7.count=1");
    let release = r#"releases=[(service: "api", when: At("1s"), version: (name: "v2"))]"#;
    let results = imported.run(&["services.api.replicas=11", release, "duration=2min"]);
    assert_eq!(metric(&results, "release", "api v2", "promoted"), 1.0);
    assert_eq!(pending(&imported.run(&["services.api.replicas=11"])), 0.0);
}

#[test]
fn pod_affinity_selectors_resolve_to_the_workloads_with_matching_labels() {
    let near = |labels| apart(ZONE, labels).replace("podAntiAffinity", "podAffinity");
    let cache = deployment("cache", "", &format!("nodeSelector: {{ {ZONE}: a }}"), "").replace("app: cache", "role: c");
    let imported = manifests(&[&cache, &deployment("api", "replicas: 3", &near("role: c"), ""), &load_balancer()]);
    assert_has(&imported, r#"services.api.pod.near=[(labels: { "app": "cache" }, on: Zone)]"#);
    assert_eq!(without_zone(&imported, 0), 1.0);
    let alone = manifests(&[&deployment("api", "", &near("role: c"), "")]);
    assert_reports(&alone, "podAffinity", "selects no pod");
}

#[test]
fn ineffective_or_unsupported_scheduling_constraint_is_reported() {
    let api = |pod: &str| manifests(&[&deployment("api", "replicas: 3", pod, "")]);
    let mistyped = api(&spread(ZONE, "app: apl"));
    assert!(mistyped.load(&[]).scenario.services["api"].pod.spread.is_empty());
    assert_reports(&mistyped, "topologySpreadConstraints[0]", "selects no pod");
    assert_reports(&api(&spread("example.com/rack", "app: api")), "topologySpreadConstraints[0]", "topology domains");
    assert_reports(&api("schedulerName: volcano"), "schedulerName", "kube-scheduler");
}

#[test]
fn node_objects_keep_their_size_zones_and_taints() {
    let taint = "taints: [{ key: dedicated, value: api, effect: NoSchedule }]";
    let pod = "nodeSelector: { role: api }, tolerations: [{ key: dedicated, value: api, effect: NoSchedule }]";
    let imported = manifests(&[
        &node("n1", "a", "", ""),
        &node("n2", "b", "", ""),
        &node("n3", "b", "role: api", taint),
        &deployment("api", "replicas: 2", pod, REQUEST),
        &object("apps/v1", "DaemonSet", "agent", &format!("spec: {{ {} }}", template("agent", "", ""))),
        &load_balancer(),
    ]);
    assert_has(&imported, r#"regions={ "main": (zones: 2, zone_names: ["a", "b"]) }"#);
    assert_has(&imported, r#"nodes.nodes=(count: 2, cpu: "3920m", memory: "15GiB", pods: 58, names: ["n1", "n2"])"#);
    assert_has(&imported, "services.agent.replicas=2");
    assert_eq!([0, 1].map(|zone| without_zone(&imported, zone)), [0.0, 1.0]);
}

#[test]
fn karpenter_node_pool_sets_the_zones_and_the_maximum_node_count() {
    let pool = format!(
        "spec: {{ limits: {{ cpu: 80 }}, disruption: {{ consolidationPolicy: WhenEmpty }}, template: {{ spec: {{
            requirements: [{{ key: {ZONE}, operator: In, values: [a, b] }},
                {{ key: karpenter.sh/capacity-type, operator: In, values: [on-demand] }}] }} }} }}"
    );
    let imported = manifests(&[&object("karpenter.sh/v1", "NodePool", "main", &pool), &deployment("api", "", "", "")]);
    assert_has(&imported, r#"regions={ "main": (zones: 2, zone_names: ["a", "b"]) }"#);
    assert_has(&imported, "nodes.main.scale=(min: 4, max: 10)");
    assert_reports(&imported, "disruption", "not consolidated");
    assert_eq!(imported.draft.omissions().len(), 1);
}

#[test]
fn a_daemon_set_has_one_pod_on_each_node() {
    let daemons = object("apps/v1", "DaemonSet", "api", &format!("spec: {{ {} }}", template("api", "", "")));
    let imported = manifests(&[&daemons, &load_balancer()]);
    let scenario = imported.load(&[]).scenario;
    assert_eq!(scenario.services["api"].replicas, Some(scenario.nodes["general"].count));
    assert_has(&imported, "services.api.rollout=Rolling(max_surge: 0, max_unavailable: 1)");
    let results = imported.run(&[]);
    assert_eq!((error_rate(&results), pending(&results)), (0.0, 0.0));
    let more = imported.run(&["nodes.general.count=7"]);
    assert_eq!(metric(&more, "service", "api", "replicas.mean"), 7.0);
}

#[test]
fn priorities_and_eviction_times_are_imported() {
    let class = object("scheduling.k8s.io/v1", "PriorityClass", "high", "value: 1000");
    let fast = "tolerations: [{ key: node.kubernetes.io/unreachable, operator: Exists, tolerationSeconds: 20 }]";
    let api = deployment("api", "", &format!("priorityClassName: high, {fast}"), "");
    let imported = manifests(&[&class, &api]);
    assert_complete(&imported);
    assert_has(&imported, "services.api.pod.priority=1000");
    assert!(imported.text.contains(r#"effect: NoExecute, stays_for: "20s""#), "{}", imported.text);
    let mixed = manifests(&[&api, &deployment("web", "", "", "")]);
    assert_reports(&mixed, "priorityClassName", "not in the files");
    assert_complete(&manifests(&[&deployment("api", "", "tolerations: [{ operator: Exists }]", "")]));
}

#[test]
fn a_mounted_claim_ties_a_deployment_to_a_zone_unless_it_is_shared() {
    let pod =
        format!("{}, volumes: [{{ name: d, persistentVolumeClaim: {{ claimName: d }} }}]", spread(ZONE, "app: api"));
    let with = |mode: &str| {
        let spec = format!("spec: {{ accessModes: [{mode}], resources: {{ requests: {{ storage: 1Gi }} }} }}");
        let claim = object("v1", "PersistentVolumeClaim", "d", &spec);
        manifests(&[&deployment("api", "replicas: 3", &pod, ""), &claim, &load_balancer()])
    };
    let zonal = with("ReadWriteOnce");
    let shared = with("ReadWriteMany");
    assert_reports(&zonal, "persistentVolumeClaim", "attaches to one node");
    assert_complete(&shared);
    assert_eq!([&zonal, &shared].map(|imported| without_zone(imported, 0)), [1.0, 0.0]);
}

#[test]
fn run_warns_if_the_lost_zone_does_not_contain_a_services_only_pod() {
    let imported = manifests(&[&deployment("api", "", "", ""), &load_balancer()]);
    let warnings = |zone: u32| {
        let fault = format!("faults=[(what: LoseZone, target: (zone: {zone}), when: At(\"0s\"))]");
        let loaded = imported.load(&[r#"regions={ "main": (zones: 3) }"#, &fault]);
        gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs)
    };
    assert!(warnings(0).is_empty());
    assert!(warnings(1)[0].message.contains("api has none in zone 1"));
}

#[test]
fn zone_loss_warning_counts_only_pods_in_the_affected_region() {
    let warns = |placement: &str| {
        let text = format!(
            r#"Scenario(
                name: "zones", duration: "10s", regions: {{ "east": (zones: 3), "west": (zones: 3) }},
                network: (wan: [(between: ("east", "west"), latency: "10ms")]),
                services: {{ "api": ({placement}, endpoints: {{ "get": [Work("1ms")] }}) }},
                workloads: {{ "users": (to: "api/get", from: "east", rate: "1/s") }},
                faults: [(what: LoseZone, target: (region: "west", zone: 1), when: At("1s"))],
            )"#
        );
        let source = gameday_loader::text::Source::new("zones.ron", &text);
        let loaded = gameday_analysis::parse(&source, std::path::Path::new(".")).unwrap();
        let warnings = gameday_loader::validate::caveats(&loaded.scenario, &loaded.inputs);
        warnings.iter().any(|warning| warning.message.contains("api has none in zone 1"))
    };
    let placements = ["replicas: 2", "replicas: 4", r#"replicas: 1, regions: ["east"]"#];
    assert_eq!(placements.map(warns), [true, false, false]);
}
