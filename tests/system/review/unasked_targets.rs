//! Tests that a review judges only the targets that its command names.

use serde_json::Value;

use crate::support::repository::{has_tools, web};
use crate::support::scratch::Scratch;

#[track_caller]
fn assert_status(found: &Value, file: &str, status: &str) {
    let listed = found["files"].as_array().unwrap().iter().find(|listed| listed["file"] == file);
    assert_eq!(listed.map(|listed| &listed["status"]), Some(&Value::from(status)), "{found:#}");
    assert_eq!(found["verdict"] == "inconclusive", status == "not_read", "{found:#}");
}

#[test]
fn the_folder_of_another_environment_is_out_of_scope() {
    let scratch = Scratch::repository(&[("deploy/production/web.yaml", &web(3)), ("deploy/staging/web.yaml", &web(2))]);
    scratch.write("deploy/staging/web.yaml", &web(1));

    for arguments in ["deploy/production", "deploy/production/web.yaml", ". --target production/deploy"] {
        let found = scratch.json(0, &format!("review --base main {arguments}"));
        assert_status(&found, "deploy/staging/web.yaml", "other_target");
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn the_values_of_another_environment_are_out_of_scope() {
    if !has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[
        ("chart/values-production.yaml", "replicas: 3"),
        ("chart/values-dev.yaml", "replicas: 2"),
    ]);
    scratch.add_chart("chart", "1.0.0", 2);
    scratch.commit();
    scratch.write("chart/values-dev.yaml", "replicas: 1");

    let found = scratch.json(0, "review --base HEAD chart --values chart/values-production.yaml");
    assert_status(&found, "chart/values-dev.yaml", "other_target");
}

#[test]
fn the_deployer_of_the_named_folder_and_a_file_of_no_target_stay_open_questions() {
    let application = "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {name: web}\n\
                       spec: {source: {path: apps/web}, destination: {namespace: shop}}\n";
    let both = format!("{application}---\n{}", application.replace("web", "other").replace("shop", "tools"));
    let scratch = Scratch::repository(&[
        ("apps/web/web.yaml", &web(3)),
        ("apps/other/web.yaml", &web(1)),
        ("argo/web.yaml", &both),
    ]);

    scratch.replace("argo/web.yaml", "shop", "other");
    for arguments in ["apps/web", "apps/web --target main"] {
        assert_status(&scratch.json(4, &format!("review --base main {arguments}")), "argo/web.yaml", "not_read");
    }
    scratch.git("checkout -q .");
    scratch.write("helm/values.yaml", "replicas: 1");
    assert_status(&scratch.json(4, "review --base main apps/web"), "helm/values.yaml", "not_read");
}
