//! Tests `gameday audit`: what it finds, what it leaves alone, and its patches.

use serde_json::Value;

use crate::support::repository::{BUDGET, HOOK, PROBE, has_tools, web};
use crate::support::scratch::Scratch;

const ALL: [&str; 4] = ["no-disruption-budget", "no-pre-stop", "no-readiness-probe", "single-replica"];

fn weak(replicas: &str) -> String {
    web(replicas).replace(PROBE, "").replace(HOOK, "")
}

fn findings(audit: &Value) -> &[Value] {
    audit["findings"].as_array().unwrap()
}

fn kinds(audit: &Value) -> Vec<&str> {
    let mut kinds = Vec::from_iter(findings(audit).iter().map(|own| own["kind"].as_str().unwrap()));
    kinds.sort_unstable();
    kinds
}

/// Asserts that the audit of `path` finds `expected`, and that its patch applies, passes a review and removes them.
/// Returns the files that the patch touches.
#[track_caller]
fn assert_patched(scratch: &Scratch, path: &str, expected: &[&str]) -> String {
    let audit = scratch.json(99, &format!("audit {path} --patch results/fix.diff"));
    assert_eq!(kinds(&audit), expected, "{audit:#}");
    assert_eq!(scratch.git("status --short"), "");
    scratch.git("apply results/fix.diff");
    assert_eq!(scratch.json(0, &format!("audit {path}"))["verdict"], "pass");
    scratch.json(0, &format!("review --base main {path} --allow-inconclusive"));
    scratch.git("status --short")
}

#[test]
fn a_sound_service_has_no_finding() {
    let scratch = Scratch::repository(&[("web.yaml", &(web(3) + BUDGET))]);
    assert!(scratch.expect(0, "audit --fail-on-inconclusive").starts_with("NO WEAK POINT"));
}

#[test]
#[ignore = "long suite: commands"]
fn two_weak_points_that_hide_each_other_are_found_together() {
    let recreated = web(2).replace(HOOK, "").replace("  selector:", "  strategy: {type: Recreate}\n  selector:");
    let scratch = Scratch::repository(&[("web.yaml", &(recreated.replace(PROBE, "") + BUDGET))]);
    // With so fast a start, a rolling update without a preStop hook loses as many requests as `Recreate`.
    scratch.write("fast.ron", r#"Assumptions(services: { "web": (pod: (startup: "50ms")) })"#);
    let audit = scratch.json(99, "audit web.yaml --assume fast.ron");
    for kind in ["no-pre-stop", "rollout-stops-pods-first"] {
        let found = findings(&audit).iter().find(|own| own["kind"] == kind).unwrap_or_else(|| panic!("{audit:#}"));
        assert!(found["remedy"]["after"].as_f64().unwrap() < 0.5 * found["effect"]["before"].as_f64().unwrap());
    }
}

#[test]
#[ignore = "long suite: commands"]
fn manifests_are_patched_in_place_with_their_comments() {
    let scratch = Scratch::repository(&[("k8s/web.yaml", &weak("1"))]);
    assert_eq!(assert_patched(&scratch, ".", &ALL), " M k8s/web.yaml\n");
    assert!(scratch.read("k8s/web.yaml").contains("  replicas: 2 # Enough for the peak.\n"));
}

#[test]
#[ignore = "long suite: commands"]
fn a_byte_order_mark_is_kept_and_another_encoding_is_named() {
    let manifest = format!("\u{feff}{}{BUDGET}", web(3).replace(HOOK, ""));
    let scratch = Scratch::repository(&[("web.yaml", &manifest)]);
    assert_eq!(assert_patched(&scratch, ".", &["no-pre-stop"]), " M web.yaml\n");
    assert!(scratch.read("web.yaml").starts_with('\u{feff}'));

    let utf16 = Vec::from_iter(manifest.encode_utf16().flat_map(u16::to_le_bytes));
    std::fs::write(scratch.0.join("web.yaml"), utf16).unwrap();
    assert!(scratch.expect(99, "audit").contains("The encoding of the file is not UTF-8"));
}

#[test]
fn each_finding_has_its_line_a_scenario_and_a_tested_remedy() {
    let scratch = Scratch::repository(&[("web.yaml", &weak("1").replace(" # Enough for the peak.", ""))]);
    let audit = scratch.json(99, "audit web.yaml --patch results/remedies.diff");
    let share = |own: &Value| own["effect"]["before"].as_f64().unwrap() / own["effect"]["requests"].as_f64().unwrap();
    assert!(findings(&audit).is_sorted_by(|a, b| share(a) >= share(b)), "{audit:#}");
    let first = &findings(&audit)[0];
    assert_eq!((&first["id"], &first["position"]["line"]), (&"main/web/single-replica".into(), &6.into()));
    assert!(first["remedy"]["confirm"].as_str().unwrap().contains("two copies"));
    assert_eq!(
        (&first["remedy"]["cost"][0]["replicas"], &first["remedy"]["cost"][1]["replicas"]),
        (&1.0.into(), &2.0.into())
    );
    scratch.expect(99, first["command"].as_str().unwrap().trim_start_matches("gameday "));
    for finding in findings(&audit) {
        assert!(finding["remedy"]["after"].as_f64() < finding["effect"]["before"].as_f64(), "{finding:#}");
        scratch.write("results/one.diff", finding["remedy"]["diff"].as_str().unwrap());
        scratch.git("apply --check --unidiff-zero results/one.diff");
        let plain =
            std::process::Command::new("git").args(["apply", "results/one.diff"]).current_dir(&scratch.0).output();
        assert!(!plain.unwrap().status.success(), "{finding:#}");
    }
    assert!(!scratch.read("results/audit/audit.md").contains("-metadata:"));
    assert!(!scratch.read("results/remedies.diff").contains("httpGet"));
    let sarif: Value = serde_json::from_str(&scratch.expect(99, "audit web.yaml --format sarif -q")).unwrap();
    let place = &sarif["runs"][0]["results"][0]["locations"][0]["physicalLocation"];
    assert_eq!((&place["artifactLocation"]["uri"], &place["region"]["startLine"]), (&"web.yaml".into(), &6.into()));
    assert!(scratch.read("results/audit/audit.md").contains("```diff"));
    assert!(scratch.read("results/audit/report.html").contains("web can run on one pod"));
}

#[test]
fn a_missing_hook_is_no_finding_if_the_proxy_retries_the_requests() {
    let ingress = "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}\n\
        ---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web},\n  \
        spec: {ingressClassName: nginx, defaultBackend: {service: {name: web, port: {number: 8080}}}}}\n";
    let scratch = Scratch::repository(&[("web.yaml", &(web(3).replace(HOOK, "") + BUDGET))]);
    assert_eq!(kinds(&scratch.json(99, "audit")), ["no-pre-stop"]);
    scratch.write("web.yaml", &(scratch.read("web.yaml") + ingress));
    assert_eq!(kinds(&scratch.json(0, "audit")), [""; 0]);
}

#[test]
#[ignore = "long suite: commands"]
fn a_blocking_budget_a_recreate_rollout_and_an_impatient_probe_are_patched() {
    let liveness = "          livenessProbe: {httpGet: {path: /live, port: 8080}, periodSeconds: 1, failureThreshold: 1, initialDelaySeconds: 30}\n";
    let text = web(3).replace("  selector:\n", "  strategy: {type: Recreate}\n  selector:\n") + liveness;
    let scratch =
        Scratch::repository(&[("web.yaml", &(text + &BUDGET.replace("maxUnavailable: 1", "minAvailable: 3")))]);
    assert_patched(&scratch, ".", &["impatient-liveness-probe", "rollout-stops-pods-first", "wrong-disruption-budget"]);
}

#[test]
fn a_pod_with_its_own_volume_gets_no_second_replica() {
    let volume = "      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]\n---\n\
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}\n";
    let audit = Scratch::repository(&[("web.yaml", &(web(1) + volume))]).json(99, "audit");
    let single = findings(&audit).iter().find(|own| own["kind"] == "single-replica").unwrap();
    assert!(single["remedy"].is_null(), "{audit:#}");
}

#[test]
#[ignore = "long suite: commands"]
fn an_overlay_is_patched_and_its_base_is_not() {
    if !has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[
        ("base/web.yaml", &weak("1")),
        ("base/kustomization.yaml", "resources: [web.yaml]\n"),
        ("overlays/prod/kustomization.yaml", "namePrefix: eu-\nresources:\n- ../../base\n"),
    ]);
    assert_eq!(
        assert_patched(&scratch, ".", &ALL),
        " M overlays/prod/kustomization.yaml\n?? overlays/prod/eu-web-pdb.yaml\n"
    );
}

#[test]
#[ignore = "long suite: commands"]
fn the_values_of_an_application_are_patched_where_they_have_the_effect() {
    if !has_tools() {
        return;
    }
    let template = weak("{{ .Values.replicaCount }}")
        + "          {{- with .Values.readinessProbe }}\n          readinessProbe: {{ toJson . }}\n          {{- end }}\n\
           {{- if .Values.pdb.enabled }}\n"
        + BUDGET
        + "{{- end }}\n";
    let application = "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {name: web}\nspec:\n  source:\n    \
                       path: chart\n    helm:\n      values: |\n        # Small.\n        replicaCount: 1\n";
    let scratch = Scratch::repository(&[
        ("chart/Chart.yaml", "apiVersion: v2\nname: web\nversion: 1.0.0\n"),
        ("chart/values.yaml", "replicaCount: 5\npdb: {enabled: false}\n"),
        ("chart/templates/web.yaml", &template),
        ("apps/web.yaml", application),
    ]);
    let audit = scratch.json(99, "audit --patch results/remedies.diff");
    assert_eq!(kinds(&audit), ALL);
    assert!(findings(&audit).iter().all(|own| own["remedy"]["is_patch"] == true), "{audit:#}");
    scratch.git("apply results/remedies.diff");
    assert_eq!(scratch.git("status --short"), " M apps/web.yaml\n M chart/templates/web.yaml\n");
    assert!(scratch.read("apps/web.yaml").contains("        # Small.\n        replicaCount: 2\n"));
    assert_eq!(scratch.json(0, "audit")["verdict"], "pass");
}

#[test]
#[ignore = "long suite: commands"]
fn a_scenario_and_a_compose_file_are_patched() {
    let scenario = r#"Scenario(name: "a", duration: "1min", workloads: { "users": (to: "web", rate: "10/s") },
    services: {
        // The shop.
        "web": (replicas: 3, pod: (startup: "5s", termination: (pre_stop: "5s")), probes: (readiness: ()), endpoints: { "get": [] }),
    },
)
"#;
    let compose = "services:\n  web:\n    image: shop\n    ports: ['80:80']\n";
    let scratch = Scratch::repository(&[("shop.ron", scenario), ("compose.yaml", compose)]);
    assert_eq!(assert_patched(&scratch, "shop.ron", &["no-disruption-budget"]), " M shop.ron\n");
    scratch.commit();
    assert_eq!(assert_patched(&scratch, "compose.yaml", &["no-restart"]), " M compose.yaml\n");
}

#[test]
fn a_scenario_with_events_of_its_own_never_passes() {
    let scenario = |event: &str| {
        format!(
            r#"Scenario(name: "a", duration: "1min", workloads: {{ "users": (to: "web", rate: "10/s") }},
            services: {{ "web": (
                replicas: 3, budget: MaxUnavailable(1), pod: (startup: "5s", termination: (pre_stop: "5s")),
                probes: (readiness: ()), endpoints: {{ "get": [] }},
            ) }}, {event})"#
        )
    };
    for (event, verdict) in [
        ("", "pass"),
        (
            r#"faults: [(what: Errors("100%"), target: (service: "web"), when: At("10s"), lasts: "20s")]"#,
            "inconclusive",
        ),
        (r#"actions: [(do: Drain, target: (service: "web", count: 1), when: At("10s"))]"#, "inconclusive"),
        (r#"releases: [(service: "web", when: At("10s"), version: (name: "v2", error_rate: "100%"))]"#, "inconclusive"),
    ] {
        let audit =
            Scratch::repository(&[("shop.ron", &scenario(event))]).json(0, "audit shop.ron --allow-inconclusive");
        assert_eq!(audit["verdict"], verdict, "{event}: {audit:#}");
    }
}

#[test]
fn an_accepted_finding_needs_a_reason_and_does_not_fail_the_audit() {
    let project = |reason: &str| {
        format!(r#"Project(accepted: {{"main/web/no-disruption-budget": "{reason}", "main/web/x": "y"}})"#)
    };
    let scratch = Scratch::repository(&[("web.yaml", &web(3)), ("gameday.ron", &project(" "))]);
    assert!(scratch.expect(1, "audit").contains("needs a reason"));
    scratch.write("gameday.ron", &project("Drains happen at night."));
    let audit = scratch.json(0, "audit --patch fix.diff");
    assert_eq!(
        (&findings(&audit)[0]["accepted"], scratch.read("fix.diff")),
        (&"Drains happen at night.".into(), String::new())
    );
    assert!(audit["notes"].to_string().contains("accepts main/web/x, which was not found"));
    assert!(scratch.expect(1, "audit --patch web.yaml").contains("is not a diff"));
}

#[test]
fn a_mistake_is_a_finding_and_an_unreadable_file_is_no_pass() {
    let service = "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: none}]}}\n";
    let scratch = Scratch::repository(&[("web.yaml", &(web(3) + BUDGET + service))]);
    assert!(kinds(&scratch.json(99, "audit")).contains(&"mistake"));
    scratch.replace(
        "web.yaml",
        "{app: web}, ports: [{port: 80, targetPort: none}]",
        "{app: elsewhere}, ports: [{port: 80}]",
    );
    assert_eq!(scratch.json(99, "audit")["verdict"], "inconclusive");
    scratch.write("web.yaml", &(web(3) + BUDGET));
    scratch.write("other.yaml", "apiVersion: apps/v1\nkind: Deployment\nspec: {replicas: 1\n");
    assert_eq!(scratch.json(99, "audit --fail-on-inconclusive")["verdict"], "inconclusive");
}

#[test]
fn the_nodes_and_zones_that_a_live_cluster_cannot_lose_are_listed() {
    let scenario = r#"Scenario(name: "Cluster", duration: "10min",
        regions: { "east": (zones: 3, zone_names: ["a", "b", "c"]) },
        nodes: { "all": (count: 3, cpu: "4", memory: "16GiB", names: ["one", "two", "three"]) },
        services: { "cart": (
            replicas: 2,
            pod: (cpu: "500m", startup: "20s", termination: (pre_stop: "5s")),
            probes: (readiness: (period: "2s")),
            endpoints: { "get": [Work("2ms")] },
            running: [(node: "one"), (node: "one")],
        ) },
        workloads: { "customers": (to: "cart", rate: "20/s") })"#;
    let audit = Scratch::repository(&[("cluster.ron", scenario)]).json(99, "audit cluster.ron");
    let ids = findings(&audit).iter().filter_map(|own| own["id"].as_str()).filter(|id| id.contains("cannot"));
    assert_eq!(Vec::from_iter(ids), ["main/a/zone-cannot-be-lost", "main/one/node-cannot-be-drained"], "{audit:#}");
}

#[test]
fn a_pod_without_a_port_gets_no_finding_from_invented_requests() {
    let worker = weak("1").replace("          ports: [{containerPort: 8080}]\n", "");
    let audit = Scratch::repository(&[("worker.yaml", &worker)]).json(99, "audit");
    assert!(audit["doubts"].to_string().contains("No request reaches web"), "{audit:#}");
}

/// One replica cannot serve the whole load, and no usual remedy adds capacity.
const BUSY_PAIR: &str = r#"Scenario(name: "pair", duration: "1min",
    services: { "web": (replicas: 2, workers: 1, endpoints: { "get": [Work("100ms")] }) },
    workloads: { "users": (to: "web/get", rate: "14/s") },
    nodes: { "all": (count: 3, cpu: "4", memory: "8Gi") },
    expect: [(slo: "users", good: "95%", within: "1s")])"#;

#[test]
#[ignore = "long suite: commands"]
fn a_finding_without_a_remedy_leads_to_advise() {
    let scratch = Scratch::repository(&[("pair.ron", BUSY_PAIR)]);
    let audit = scratch.json(99, "audit pair.ron");
    let found = findings(&audit).iter().find(|own| own["kind"] == "zone-loss-fails").unwrap();
    assert!(found["no_remedy"].to_string().contains("`gameday advise`"), "{found:#}");
    let file = found["command"].as_str().unwrap().trim_start_matches("gameday run ");
    let (_, advice) = scratch.code_and_output(&["advise", file]);
    assert!(advice.contains("scale web to 3 replicas"), "{advice}");
}

#[test]
fn a_mistake_in_a_scenario_is_shown_at_its_own_line() {
    let scratch = Scratch::repository(&[("pair.ron", &BUSY_PAIR.replace(r#"cpu: "4""#, "cpu: 4"))]);
    let output = scratch.expect(3, "audit pair.ron");
    assert!(output.contains("pair.ron:4:"), "{output}");
}

#[test]
fn a_drill_that_loses_data_is_a_finding_unless_the_scenario_allows_it() {
    let scenario = r#"Scenario(
        name: "Store",
        duration: "1min",
        components: { "data": Database(volumes: false) },
        services: { "db": (endpoints: { "put": [Work("1ms"), Use(of: "data", to: "write")] }) },
        workloads: { "users": (to: "db/put", rate: "2/s") },
    )"#;
    let scratch = Scratch::new("audit-lost-data", "s.ron", scenario);
    assert!(kinds(&scratch.json(99, "audit s.ron")).contains(&"loses-data"));

    scratch.replace("s.ron", "workloads:", r#"allow: [Harm("data.lost_writes")], workloads:"#);
    assert!(!kinds(&scratch.json(99, "audit s.ron")).contains(&"loses-data"));
}
