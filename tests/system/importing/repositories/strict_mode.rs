//! Tests what happens when an import skips input that could affect traffic: `import --strict` fails, and the input is
//! listed in the scenario's `not_modelled`.

use super::{compose, deployment, repository, summary};
use crate::support::scratch::Scratch;

#[track_caller]
fn assert_reported(scratch: &Scratch, input: &str, expected: &str) {
    scratch.expect(99, &format!("import {input} --strict"));
    let imported = summary(scratch, input);
    let list = imported["scenario"].as_str().unwrap().split_once("not_modelled: [").unwrap_or_default().1;
    assert!(list.contains(expected), "{input}: {expected} is not in {list}");
}

#[test]
fn a_misspelt_manifest_is_reported_wherever_it_is() {
    let api = deployment("api", 2);
    let web = deployment("web", 2);
    for (from, to, expected) in [
        ("kind: Deployment", "kind: Deploymnet", "its kind must be spelt Deployment"),
        ("kind: Deployment", "kind: deployment", "its kind must be spelt Deployment"),
        ("apiVersion", "apiversion", "its key `apiVersion` is misspelt"),
        ("kind:", "knid:", "its key `kind` is misspelt"),
        ("kind: Deployment\n", "", "it has no `kind`"),
        ("apiVersion: apps/v1\n", "", "it has no `apiVersion`"),
        ("kind: Deployment", "kind:", "must have values"),
    ] {
        let wrong = web.replace(from, to);
        let both = format!("{api}---\n{wrong}");
        let files = [("a/api.yaml", &*api), ("a/web.yaml", &wrong), ("b/all.yaml", &both)];
        let scratch = repository("misspelt", &files);
        scratch.expect(0, "import a/api.yaml --strict");
        for input in ["a", "a/api.yaml a/web.yaml", "b", "b/all.yaml"] {
            assert_reported(&scratch, input, expected);
        }
        assert!(scratch.expect(1, "import a/web.yaml").contains(expected));
    }
}

#[test]
fn a_misspelt_compose_file_is_reported() {
    let wrong = compose("web", 5).replace("services", "Services");
    let scratch = repository("misspelt-compose", &[("compose.yaml", &compose("web", 2))]);
    scratch.write("compose.override.yaml", "networks:\n  back: {}\n");
    scratch.expect(0, "import . --strict");
    scratch.write("compose.override.yaml", &wrong);
    for input in [".", "compose.yaml compose.override.yaml"] {
        assert_reported(&scratch, input, "compose.override.yaml:1: document (its key `services` is misspelt)");
    }
    scratch.write("compose.yaml", &wrong);
    assert!(scratch.expect(1, "import .").contains("its key `services` is misspelt"));
}

#[test]
fn a_missing_or_malformed_env_file_is_reported() {
    let scratch =
        repository("env-file", &[("compose.yaml", "services:\n  web:\n    image: web\n    env_file: a.env\n")]);
    assert_reported(&scratch, ".", "compose.yaml:4: compose web: env_file[0] (the file cannot be read");
    scratch.write("a.env.example", "A=1\n");
    assert_reported(&scratch, ".", "its sample was read instead");
    scratch.write("a.env", "A=1\nset B=2\n");
    assert_reported(&scratch, ".", "a.env:2: compose (the line must have the form NAME=value)");
    scratch.write("a.env", "A='1\nB=2\n");
    assert_reported(&scratch, ".", "a.env:1: compose (a quote is not closed");
    scratch.write("a.env", "# A comment.\n\nexport A = 1\nB\n");
    scratch.expect(0, "import . --strict");
}

#[test]
fn import_reports_a_skipped_file_that_could_affect_traffic() {
    for (file, text) in [
        ("broken.yaml", "apiVersion: v1\nkind: Service\nspec: [\n"),
        ("envoy.yaml", "static_resources:\n  listeners: []\n"),
        ("db.yaml", "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata:\n  name: db\n"),
        ("alerts.yaml", "Groups:\n  - rules:\n      - expr: up == 0\n"),
    ] {
        let scratch = repository("skipped-traffic", &[("api.yaml", &deployment("api", 2)), ("main.tf", "a {}\n")]);
        scratch.write(&format!("examples/{file}"), text);
        scratch.expect(0, "import . --strict");
        scratch.write(file, text);
        assert_reported(&scratch, ".", file);
    }
}

#[test]
fn copy_and_paste_errors_are_explained() {
    let api = deployment("api", 2);
    for (text, expected) in [
        (format!("```yaml\n{api}```\n"), "api.yaml:1: this is a Markdown code fence"),
        (api.replace("apiVersion: ", "apiVersion:\u{a0}"), "api.yaml:1: the line has a no-break space"),
        (api.replace("Deployment", "Ｄeployment"), "its kind must have only ASCII letters"),
    ] {
        let output = repository("pasted", &[("api.yaml", &text)]).expect(1, "import api.yaml");
        assert!(output.contains(expected), "{output}");
    }
    let scratch = repository("nameless", &[("api.yaml", &api.replace("  name: api\n", "  namespace: shop\n"))]);
    assert_reported(&scratch, ".", "it must have `metadata.name`");
}

#[test]
#[ignore = "needs kustomize"]
fn a_kustomize_patch_needs_no_api_version() {
    if !super::rendering::has("kustomize") {
        return;
    }
    let overlay = "resources: [api.yaml]\npatches: [{ path: patches/a.yaml, target: { kind: Deployment } }]\n";
    let patch = "kind: Deployment\nmetadata:\n  name: api\nspec:\n  replicas: 5\n";
    let files = [("kustomization.yaml", overlay), ("api.yaml", &deployment("api", 2)), ("patches/a.yaml", patch)];
    repository("patch-without-version", &files).expect(0, "import . --strict");
}

#[test]
fn a_non_kubernetes_document_with_a_kind_is_not_reported_as_misspelt() {
    let (api, entity) = (deployment("api", 2), "apiVersion: v3\nkind: service\nmetadata:\n  name: api\n");
    let both = format!("{api}---\n{entity}");
    let files = [("a/api.yaml", &*api), ("a/entity.datadog.yaml", entity), ("b/all.yaml", &both)];
    let scratch = repository("other-format", &files);
    for input in ["a", "b"] {
        assert!(!scratch.expect(0, &format!("import {input} --strict")).contains("spelt"));
    }
}
