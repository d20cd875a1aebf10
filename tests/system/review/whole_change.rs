//! Tests that a review judges a change as a whole.

use serde_json::Value;

use super::{SHOP, classes, edited, review, scratch};
use crate::support::repository::{HOOK, PROBE, has_tools, web};
use crate::support::scratch::Scratch;

fn verdicts(old: &str, new: &str) -> [Value; 2] {
    [(old, new), (new, old)].map(|(old, new)| review(&scratch(), old, new, "").1["verdict"].clone())
}

fn with_nodes(text: &str) -> String {
    let node = |name| {
        let status = "{ allocatable: { cpu: '8', memory: 16Gi, pods: '110' } }";
        format!("{{ apiVersion: v1, kind: Node, metadata: {{ name: {name} }}, status: {status} }}\n---\n")
    };
    ["a", "b", "c"].map(node).concat() + text
}

#[test]
#[ignore = "long suite: reviews"]
fn a_change_and_its_reverse_are_not_both_regressions() {
    let slow_probe = web(3).replace("periodSeconds: 2", "initialDelaySeconds: 20");
    // The probe stops a broken release, but delays each restart.
    assert_eq!(verdicts(&web(3).replace(PROBE, ""), &slow_probe), ["inconclusive", "regression"]);
    let volume = "      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]\n---\n\
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}\n";
    let rolling = web(1) + volume;
    let [fix, reverse] =
        verdicts(&rolling, &edited(&rolling, "  selector:\n", "  strategy: {type: Recreate}\n  selector:\n"));
    assert!(fix != "regression" && reverse == "regression", "{fix} {reverse}");
}

#[test]
#[ignore = "long suite: reviews"]
fn an_unrelated_gain_does_not_make_a_loss_pass() {
    assert_eq!(verdicts(&web(3).replace(PROBE, ""), &web(3).replace(HOOK, "")), ["inconclusive", "regression"]);
}

#[test]
fn the_first_drill_applies_the_change_to_the_old_pods() {
    let apart = "      affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: \
                 [{topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: web}}}]}}\n";
    let (code, found) = review(&scratch(), &with_nodes(&(web(3) + apart)), &with_nodes(&web(3)), "");
    assert_eq!((code, &found["drills"][0]["drill"]), (4, &"update from the old version".into()), "{found:#}");
    assert!(found["mistakes"].to_string().contains("the old pods block the rollout"), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn traffic_is_conserved_if_a_route_gets_pods_of_its_own() {
    let service = |name: &str, replicas: u32| {
        web(replicas).replace("name: web", &format!("name: {name}")).replace("app: web", &format!("app: {name}"))
            + &format!(
                "---\n{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{selector: {{app: {name}}}, ports: [{{port: 8080}}]}}}}\n\
                 ---\n{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: {name}}}, spec: {{rules: [{{http: {{paths:\n  \
                 [{{path: /{name}, pathType: Prefix, backend: {{service: {{name: {name}, port: {{number: 8080}}}}}}}}]}}}}]}}}}\n---\n"
            )
    };
    let (code, found) = review(&scratch(), &service("web", 6), &(service("web", 3) + &service("search", 3)), "");
    assert!(code == 0 && found["doubts"].to_string().contains("search gets about 50%"), "{found:#}");
}

#[test]
fn defaults_that_are_written_out_are_no_change() {
    let new = web(3)
        .replace("periodSeconds: 2", "periodSeconds: 2, timeoutSeconds: 1, failureThreshold: 3")
        .replace("containerPort: 8080", "containerPort: 8080, protocol: TCP")
        .replace("  selector:\n", "  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%}}\n  selector:\n");
    assert_eq!(
        review(&scratch(), &web(3), &(new + "          resources: {}\n"), "").1["changes"],
        Value::Array(Vec::new())
    );
}

#[test]
fn the_comment_has_a_table_with_totals_a_reason_and_a_tested_remedy() {
    let scratch = scratch();
    review(&scratch, SHOP, &edited(SHOP, "replicas: 3", "replicas: 1"), "");
    let comment = scratch.read("results/review/review.md");
    for part in [
        "| Drill | Harm | Before | After |",
        " of 2,",
        "`new.yaml:44`",
        "Reason: ",
        "Remedy: revert this change. Tested: ",
    ] {
        assert!(comment.contains(part), "{part} in {comment}");
    }
    let sarif: Value = serde_json::from_str(&scratch.read("results/review/review.sarif")).unwrap();
    assert_eq!(sarif["runs"][0]["results"][0]["locations"][0]["physicalLocation"]["region"]["startLine"], 44);
    assert!(scratch.read("results/review/report.html").contains("<table "));
}

#[test]
fn a_rule_that_every_node_meets_is_no_regression() {
    let rule = "      affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: \
                [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}\n";
    let (_, found) = review(&scratch(), &web(3), &(web(3) + rule), "");
    assert_eq!(found["drills"], Value::Array(Vec::new()), "{found:#}");
}

#[test]
fn losing_the_hint_at_an_ingress_controller_or_changing_its_class_is_not_assessed() {
    let hint = "nginx.ingress.kubernetes.io/custom-http-errors: '418'";
    let old = web(3)
        + "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}\n"
        + &format!(
            "---\n{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: web, annotations: {{a: b, {hint}}}}},\n  \
             spec: {{ingressClassName: public, defaultBackend: {{service: {{name: web, port: {{number: 8080}}}}}}}}}}\n"
        );
    for (from, to) in [(hint, ""), ("public", "internal"), ("ingressClassName: public,", "")] {
        assert_eq!(classes(&review(&scratch(), &old, &edited(&old, from, to), "").1), ["not_assessed"], "{from}");
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn the_requests_that_a_second_replica_can_hold_do_not_count_against_it() {
    let caller = |replicas: u32| web(replicas) + "          env: [{name: PAY_URL, value: 'https://example.com'}]\n";
    assert_eq!(verdicts(&caller(1), &caller(2)), ["no_regression", "regression"]);
}

#[test]
#[ignore = "long suite: reviews"]
fn a_removed_workload_does_not_keep_other_changes_from_being_tested_with_other_guesses() {
    let api = web(3).replace("periodSeconds: 2", "periodSeconds: 1").replace("seconds: 5", "seconds: 15");
    let budget = "---\n{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web},\n  \
                  spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}\n";
    let old = format!("{api}{budget}---\n{}", web(3).replace("web", "docs"));
    let (_, found) = review(&scratch(), &old, &api, "");
    assert_eq!(found["guesses"]["decisive"][0]["guess"], "start-up times", "{found:#}");
}

#[test]
fn a_chat_bot_is_an_application() {
    let scratch = Scratch::repository(&[("kubernetes/bot.yaml", &web(3).replace("web", "chat-bot"))]);
    scratch.replace("kubernetes/bot.yaml", "replicas: 3", "replicas: 1");
    assert_eq!(scratch.json(4, "review --base main .")["verdict"], "regression");
}

#[test]
fn a_first_cpu_limit_has_a_condition_because_the_cores_without_it_are_a_guess() {
    let (_, found) = review(&scratch(), &web(3), &(web(3) + "          resources: {limits: {cpu: 200m}}\n"), "");
    assert_eq!(found["verdict"], "inconclusive", "{found:#}");
    assert!(found["doubts"].to_string().contains("never needs more CPU than"), "{found:#}");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn the_repair_of_a_chart_that_did_not_render_is_no_regression() {
    if !has_tools() {
        return;
    }
    let chart = ("chart/Chart.yaml", "{apiVersion: v2, name: web, version: 1.0.0}");
    let scratch = Scratch::repository(&[chart, ("chart/templates/web.yaml", &(web(3) + "{{ if }}"))]);
    scratch.write("chart/templates/web.yaml", &web(3));
    assert!(scratch.json(4, "review --base main .")["doubts"].to_string().contains("not reviewed in the old version"));
}

#[test]
fn only_a_folder_of_examples_or_tests_excuses_an_unread_manifest() {
    let text = web(3);
    let review = "review --base main . --fail-on-inconclusive";
    let excused = ["ci/e2e", "docs", "tools/examples"].map(|folder| format!("{folder}/api.yaml"));
    let others = ["ci/k8s", "tools/k8s", "extras", "legacy/k8s", "contrib", "example-api", "load-test"];
    let others = others.map(|folder| format!("{folder}/api.yaml"));
    let others = [&others[..], &["ci/composer.yaml".to_owned()]].concat();
    let files = excused.iter().chain(&others).map(String::as_str).chain(["web.yaml"]);
    let scratch = Scratch::repository(&Vec::from_iter(files.map(|file| (file, &*text))));
    excused.iter().for_each(|file| scratch.replace(file, "replicas: 3", "replicas: 1"));
    scratch.json(0, review);
    for file in &others {
        scratch.replace(file, "replicas: 3", "replicas: 1");
        let doubts = scratch.json(4, review)["doubts"].to_string();
        assert!(doubts.contains(&format!("{file} was not read")), "{doubts}");
        scratch.replace(file, "replicas: 1", "replicas: 3");
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_staging_target_that_never_rendered_blocks_only_its_own_changes() {
    if !crate::support::repository::has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[
        ("base/web.yaml", &web(3)),
        ("base/kustomization.yaml", "resources: [web.yaml]\n"),
        ("overlays/production/kustomization.yaml", "resources: [../../base]\n"),
        ("overlays/staging/kustomization.yaml", "resources: [../../base, missing.yaml]\nnamespace: a\n"),
    ]);
    let review = "review --base main . --fail-on-inconclusive";
    scratch.replace("base/web.yaml", "example/web:1", "example/web:2");
    scratch.json(0, review);
    scratch.replace("overlays/staging/kustomization.yaml", "namespace: a", "namespace: b");
    assert!(scratch.json(4, review)["doubts"].to_string().contains("was not reviewed"));
}
