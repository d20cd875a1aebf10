//! Tests the changes to a deployer that no rendering shows: removals, dependencies, and keys without effect.

use crate::support::repository::{has_tools, web};
use crate::support::scratch::Scratch;

const REVIEW: &str = "review --base main . --fail-on-inconclusive";

fn kustomization(name: &str, more: &str) -> String {
    format!(
        "---\napiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {{name: {name}}}\n\
         spec:\n  path: ./{name}\n  {more}\n"
    )
}

/// Asserts that the edit makes the review inconclusive for the `reason`, and reverts it.
#[track_caller]
fn assert_doubt(scratch: &Scratch, [file, old, new]: [&str; 3], reason: &str) {
    scratch.replace(file, old, new);
    let review = scratch.json(4, REVIEW);
    assert!(review["verdict"] == "inconclusive" && review["doubts"].to_string().contains(reason), "{review:#}");
    scratch.git("checkout -q .");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn the_chart_of_a_removed_release_does_not_take_its_place() {
    if !has_tools() {
        return;
    }

    let scratch = Scratch::repository(&[
        ("helmfile.yaml", "helmfiles: [apps/web.yaml]\n"),
        ("apps/web.yaml", "releases:\n- {name: web, chart: ../charts/web, installed: true}\n"),
    ]);
    scratch.add_chart("charts/web", "1.0.0", 5);
    scratch.commit();
    assert_doubt(&scratch, ["apps/web.yaml", "true", "false"], "web is no longer deployed");
    assert_doubt(&scratch, ["helmfile.yaml", "apps/web.yaml", ""], "web is no longer deployed");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_deployer_without_objects_of_its_own_is_reviewed() {
    if !has_tools() {
        return;
    }

    let scratch = Scratch::repository(&[
        ("cluster/kustomization.yaml", "resources: [api.yaml, apps.yaml]\n"),
        ("cluster/api.yaml", &kustomization("api", "")),
        ("cluster/apps.yaml", &kustomization("apps", "suspend: false")),
        ("apps/web.yaml", &kustomization("web", "")),
        ("api/api.yaml", &web(2).replace("web", "api")),
        ("web/web.yaml", &web(2)),
    ]);
    assert_doubt(&scratch, ["cluster/kustomization.yaml", ", apps.yaml", ""], "web is no longer deployed");
    assert_doubt(&scratch, ["cluster/apps.yaml", "false", "true"], "`spec.suspend`");
}

#[test]
fn a_key_without_effect_is_listed_and_a_broken_dependency_is_invalid() {
    let all = kustomization("api", "interval: 5m") + &kustomization("web", "dependsOn: [{name: api}]");
    let api = web(2).replace("web", "api");
    let scratch = Scratch::repository(&[("sync.yaml", &all), ("api/api.yaml", &api), ("web/web.yaml", &web(2))]);

    scratch.replace("sync.yaml", "5m", "9m");
    let review = scratch.json(0, REVIEW);
    let change = &review["changes"][0];
    assert_eq!([&change["field"], &change["class"], &change["after"]], ["spec.interval", "not_assessed", "9m"]);
    scratch.commit();

    // A dependency that is only added can be in another repository.
    scratch.replace("sync.yaml", "[{name: api}]", "[{name: api}, {name: issuer}]");
    assert_eq!(scratch.json(0, REVIEW)["changes"][0]["class"], "not_assessed");
    scratch.commit();

    scratch.replace("sync.yaml", "[{name: api}", "[{name: apl}");
    let review = scratch.json(4, REVIEW);
    assert_eq!([&review["verdict"], &review["changes"][0]["class"]], ["regression", "invalid"]);
}

#[test]
fn a_task_that_only_prints_a_chart_deploys_nothing() {
    let tasks = "tasks:\n  render:\n    cmd: helm template web ./chart --set a=b\n";
    let scratch = Scratch::repository(&[("k8s/web.yaml", &web(2)), ("Taskfile.yaml", tasks)]);
    assert_doubt(&scratch, ["Taskfile.yaml", "a=b", "a=b | kubectl apply -f -"], "Taskfile.yaml");
    scratch.replace("Taskfile.yaml", "a=b", "a=c");
    scratch.json(0, REVIEW);
}
