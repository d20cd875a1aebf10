//! Tests that `gameday review` finds the changes that do harm when they are applied to the old version.

use super::{SHOP, edited, review, scratch};
use crate::support::scratch::Scratch;

const STORE: &str = "{ apiVersion: apps/v1, kind: StatefulSet, metadata: { name: files }, spec: {
    selector: { matchLabels: { app: files } },
    template: { metadata: { labels: { app: files } }, spec: { containers: [{ name: app, image: example/files }] } },
    volumeClaimTemplates: [{ metadata: { name: data }, spec: { resources: { requests: { storage: 1Gi } } } }] } }";

/// The messages of the configuration errors that the review finds.
fn mistakes(old: &str, new: &str) -> Vec<String> {
    let (_, found) = review(&scratch(), old, new, "");
    found["mistakes"].as_array().unwrap().iter().map(|own| own["message"].as_str().unwrap().to_owned()).collect()
}

#[track_caller]
fn assert_found(old: &str, new: &str, part: &str) {
    let (code, found) = review(&scratch(), old, new, "");
    let [mistake] = &found["mistakes"].as_array().unwrap()[..] else { panic!("{found:#}") };
    assert!(code == 4 && mistake["message"].as_str().unwrap().contains(part), "{found:#}");
    assert!(!mistake["changes"].as_array().unwrap().is_empty());
}

fn labelled() -> String {
    edited(SHOP, "{labels: {app: web}}", "{labels: {app: web, tier: front}}")
}

#[test]
fn a_changed_immutable_field_is_a_regression() {
    let new = edited(&labelled(), "{matchLabels: {app: web}}", "{matchLabels: {app: web, tier: front}}");
    assert_found(SHOP, &new, "Deployment web: `spec.selector` is immutable");
    assert_found(SHOP, &new.replace("tier: front", "version: v1"), "`spec.selector` is immutable");
    assert_found(STORE, &edited(STORE, "1Gi", "2Gi"), "`spec.volumeClaimTemplates` is immutable");
}

#[test]
fn an_immutable_field_can_be_written_differently_or_belong_to_a_new_object() {
    let default = edited(STORE, "volumeClaimTemplates", "podManagementPolicy: OrderedReady, volumeClaimTemplates");
    for new in [default, edited(STORE, "1Gi", "1024Mi")] {
        assert_eq!(mistakes(STORE, &new), [""; 0]);
    }

    let renamed = mistakes(STORE, &STORE.replace("files", "blobs").replace("1Gi", "2Gi"));
    assert!(matches!(&renamed[..], [only] if only.contains("empty volumes")), "{renamed:?}");
}

#[test]
fn a_service_selector_must_match_the_pods_that_already_run() {
    let new = edited(&labelled(), "{selector: {app: web}", "{selector: {app: web, tier: front}");
    assert_found(SHOP, &new, "no running pod has the labels");
    assert_eq!(mistakes(&labelled(), &new), [""; 0]);
}

#[test]
#[ignore = "long suite: reviews"]
fn removing_the_replicas_beside_an_autoscaler_scales_to_one_pod() {
    let without = edited(SHOP, "  replicas: 2\n", "");
    assert_found(SHOP, &without, "scales it from 2 pods to 1");
    assert_eq!(mistakes(&edited(SHOP, "  replicas: 2\n", "  replicas: 1\n"), &without), [""; 0]);
}

#[test]
fn a_stricter_budget_is_found_although_the_service_is_on_every_node() {
    let node = |name: &str| {
        let status = "{ allocatable: { cpu: '8', memory: 16Gi, pods: '110' } }";
        format!("{{ apiVersion: v1, kind: Node, metadata: {{ name: {name} }}, status: {status} }}\n---\n")
    };
    let old = ["a", "b"].map(node).concat()
        + "{ apiVersion: apps/v1, kind: Deployment, metadata: { name: web }, spec: { replicas: 4,
    selector: { matchLabels: { app: web } },
    template: { metadata: { labels: { app: web } }, spec: { containers: [{ name: app, image: example/web }] } } } }
---
{ apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: { name: web },
    spec: { maxUnavailable: 1, selector: { matchLabels: { app: web } } } }";
    let (code, found) = review(&scratch(), &old, &edited(&old, "maxUnavailable: 1", "maxUnavailable: 0"), "");
    assert!(code == 4 && found.to_string().contains("drain of one node"), "{found:#}");
}

#[test]
fn a_job_that_kubernetes_rejects_is_a_regression_and_its_repair_passes() {
    let job = "{ apiVersion: batch/v1, kind: CronJob, metadata: { name: nightly }, spec: { schedule: '0 3 * * *',
    jobTemplate: { spec: { template: { spec: { restartPolicy: Never, containers: [{ name: job, image: job }] } } } } } }";
    let with_shop = |job: &str| format!("{SHOP}---\n{job}");
    let mounting = edited(job, "image: job", "image: job, volumeMounts: [{ name: media, mountPath: /media }]");
    for (new, part) in [
        (mounting.clone(), "no volume of this name"),
        (edited(job, "restartPolicy: Never,", ""), "`restartPolicy` must be"),
        (edited(job, "restartPolicy", "concurrencyPolicy: Forbid, restartPolicy"), "belongs at another level"),
        (edited(job, "0 3 * * *", "0 0 3 * * *"), "five fields"),
        (edited(job, "nightly", &"n".repeat(53)), "at most 52 characters"),
    ] {
        assert!(mistakes(&with_shop(job), &with_shop(&new)).concat().contains(part), "{part}");
    }
    let retired = with_shop(&edited(job, "batch/v1", "batch/v1beta1"));
    assert_eq!(review(&scratch(), &with_shop(job), &retired, "").1["verdict"], "regression");
    assert_eq!(review(&scratch(), &with_shop(&mounting), &with_shop(job), "").1["verdict"], "no_regression");
}

#[test]
fn a_field_of_another_type_of_service_is_a_regression() {
    for field in ["allocateLoadBalancerNodePorts: false", "externalTrafficPolicy: Cluster"] {
        let new = edited(SHOP, "{selector: {app: web}", &format!("{{type: ClusterIP, {field}, selector: {{app: web}}"));
        assert!(mistakes(SHOP, &new).concat().contains("must not have this field"), "{field}");
    }
}

#[test]
fn a_new_restart_policy_can_be_applied_to_the_old_containers() {
    let compose = "services:\n  web: {image: shop/web, restart: 'no', ports: ['80:8080']}\n";
    let scratch = Scratch::repository(&[("compose.yaml", compose)]);
    scratch.replace("compose.yaml", "'no'", "always");
    assert_eq!(scratch.json(0, "review --base main .")["verdict"], "no_regression");
}

#[test]
fn a_standing_error_does_not_hide_a_new_one_of_its_kind() {
    let with_variables = |variables: &str| {
        let store = edited(STORE, "image: example/files", &format!("image: example/files, env: [{variables}]"));
        format!("{SHOP}\n---\n{store}")
    };
    let old = with_variables("{ name: A, value: 1 }");

    assert_eq!(mistakes(&old, &with_variables("{ name: A, value: 1 }, { name: B, value: 2 }")).len(), 1);
    assert!(mistakes(&old, &with_variables("{ name: B, value: two }, { name: A, value: 1 }")).is_empty());
}
