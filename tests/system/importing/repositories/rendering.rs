//! Tests the import of Helm charts and Kustomize overlays, which are rendered by the real tools.

use std::net::TcpListener;
use std::time::Duration;

use import::layout::{Input, Request};
use serde_json::Value;

use super::{alternatives, commands, deployment, list, repository, services, skipped, summary};
use crate::support::scratch::Scratch;

/// Whether `tool` is on PATH. If not, the rest of the test is reported as skipped.
pub(super) fn has(tool: &str) -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let is_there = std::env::split_paths(&folders).any(|folder| folder.join(tool).is_file());
    if !is_there {
        crate::support::skip(&format!("{tool} is not installed"));
    }
    is_there
}

/// Runs an import with an empty PATH, so that Helm and Kustomize are unavailable. Returns the exit code and standard
/// error.
fn without_tools(scratch: &Scratch, path: &str) -> (i32, String) {
    let output = scratch.command(&["import", path]).env("PATH", "").output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// The file and line that the value at `path` comes from.
fn origin(summary: &Value, path: &str) -> String {
    let value = list(summary, "values").iter().find(|value| value["path"] == path).unwrap_or_else(|| panic!("{path}"));
    let origin = list(value, "origins").iter().find(|origin| origin["kind"] == "file").unwrap();
    format!("{}:{}", origin["file"].as_str().unwrap(), origin["line"])
}

fn overlays(test: &str) -> Scratch {
    let patch = |count: u32| {
        format!("apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: api\nspec:\n  replicas: {count}\n")
    };
    let overlay = "resources:\n  - ../../base\npatches:\n  - path: replicas.yaml\n";
    repository(
        test,
        &[
            ("base/kustomization.yaml", "resources:\n  - app.yaml\n"),
            ("base/app.yaml", &format!("# The API.\n{}", deployment("api", 1))),
            ("overlays/prod/kustomization.yaml", overlay),
            ("overlays/prod/replicas.yaml", &patch(12)),
            ("overlays/staging/kustomization.yaml", &format!("{overlay}namePrefix: test-\n")),
            ("overlays/staging/replicas.yaml", &patch(3)),
        ],
    )
}

pub(super) fn chart_file(name: &str) -> String {
    format!("apiVersion: v2\nname: {name}\nversion: 1.0.0\n")
}

fn chart(test: &str) -> Scratch {
    let hook = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: probe\n  annotations:\n    helm.sh/hook: test\n\
                spec:\n  containers: [{name: a, image: curl}]\n";
    repository(
        test,
        &[
            ("chart/Chart.yaml", &chart_file("shop")),
            ("chart/values.yaml", "replicas: 2\n"),
            ("chart/values-prod.yaml", "replicas: 8\n"),
            (
                "chart/templates/api.yaml",
                &format!("{{{{/* The API. */}}}}\n{}", deployment("api", "{{ .Values.replicas }}")),
            ),
            ("chart/templates/probe.yaml", hook),
            ("environments/staging/values.yaml", "replicas: 4\n"),
        ],
    )
}

#[test]
#[ignore = "needs kustomize"]
fn an_overlay_is_rendered_with_its_base() {
    if !has("kustomize") {
        return;
    }
    let scratch = overlays("overlay");
    for input in ["overlays/prod", "overlays/prod/kustomization.yaml", "overlays", "."] {
        let imported = summary(&scratch, input);
        let scenario = imported["scenario"].as_str().unwrap();
        assert_eq!(services(&imported), "api=12");
        assert!(scenario.contains("cpu_limit: \"500m\"") && scenario.contains("readiness"), "{scenario}");
        assert_eq!(origin(&imported, "services.api.replicas"), "overlays/prod/replicas.yaml:6");
        assert_eq!(origin(&imported, "services.api.pod.cpu_limit"), "base/app.yaml:20");
    }
    assert_eq!(alternatives(&scratch, &summary(&scratch, ".")), ["test-api=3", "api=1"]);
    assert_eq!(
        origin(&summary(&scratch, "overlays/staging"), "services.test-api.replicas"),
        "overlays/staging/replicas.yaml:6"
    );
}

#[test]
#[ignore = "needs kustomize"]
fn the_overlays_of_several_services_form_one_environment() {
    if !has("kustomize") {
        return;
    }
    let scratch = repository("overlay-per-service", &[]);
    for name in ["cart", "web"] {
        scratch.write(&format!("{name}/base/kustomization.yaml"), "resources: [app.yaml]\n");
        scratch.write(&format!("{name}/base/app.yaml"), &deployment(name, 1));
        for (environment, count) in [("dev", 2), ("prod", 5)] {
            let text = format!("resources: [../../base]\nreplicas: [{{name: {name}, count: {count}}}]\n");
            scratch.write(&format!("{name}/overlays/{environment}/kustomization.yaml"), &text);
        }
    }
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "cart=5 web=5");
    assert_eq!(alternatives(&scratch, &chosen)[0], "cart=2 web=2");
}

#[test]
fn patches_and_templates_are_never_read_unrendered() {
    let scratch = overlays("patches");
    let (code, output) = without_tools(&scratch, ".");
    assert!(code == 1 && output.contains("kustomize build overlays/prod | gameday import -"), "{output}");
    let output = scratch.expect(1, "import base/app.yaml overlays/prod/replicas.yaml");
    assert_eq!(commands(&output), ["gameday import overlays/prod"]);

    scratch.write("overlays/prod/kustomization.yaml", "resources: [../../base]\npatches: [{path: patches/a.yaml}]\n");
    scratch.write("overlays/prod/patches/a.yaml", &scratch.read("overlays/prod/replicas.yaml"));
    assert!(scratch.expect(1, "import overlays/prod/patches").contains("run `gameday import overlays/prod`"));

    let scratch = chart("templates");
    let (code, output) = without_tools(&scratch, "chart");
    assert!(code == 1 && output.contains("helm template shop chart --skip-tests | gameday import -"), "{output}");
    assert_eq!(commands(&scratch.expect(1, "import chart/templates/api.yaml")), ["gameday import chart"]);
    let output = scratch.expect(1, "import chart/values-prod.yaml");
    assert_eq!(commands(&output), ["gameday import chart --values chart/values-prod.yaml"]);

    // If a chart cannot be rendered, the import fails instead of falling back to other manifests.
    scratch.write("k8s/api.yaml", &deployment("api", 3));
    let (code, output) = without_tools(&scratch, ".");
    assert!(code == 1 && output.contains("helm template shop chart"), "{output}");
    assert_eq!(commands(&output), ["gameday import k8s"]);
}

#[test]
fn remote_kustomize_references_are_rejected_before_rendering() {
    let scratch = overlays("remote");
    let transformer =
        "apiVersion: builtin\nkind: PatchTransformer\nmetadata: {name: a}\npath: https://example.invalid/a\n";
    scratch.write("base/transformer.yaml", transformer);
    for (field, expected) in [
        (
            "resources: ['https://user:hunter2@example.invalid/base?ref=v1']",
            "base/kustomization.yaml:1 refers to a URL, which would be downloaded",
        ),
        ("components: ['git@example.invalid:a/b']", "would be downloaded"),
        ("patches: [{path: 'https://example.invalid/patch.yaml'}]", "would be downloaded"),
        ("configMapGenerator: [{name: a, files: ['b=https://example.invalid/c']}]", "would be downloaded"),
        ("transformers: [transformer.yaml]", "would be downloaded"),
        ("helmCharts: [{name: a}]", "kustomize build --enable-helm overlays/prod | gameday import -"),
    ] {
        scratch.write("base/kustomization.yaml", field);
        let (code, output) = without_tools(&scratch, "overlays/prod");
        assert!(code == 1 && output.contains(expected) && !output.contains("hunter2"), "{field}: {output}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_chart_is_rendered_with_its_values() {
    if !has("helm") {
        return;
    }
    let scratch = chart("chart");
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "api=8");
    assert_eq!(origin(&chosen, "services.api.replicas"), "chart/templates/api.yaml:7");
    assert_eq!(alternatives(&scratch, &chosen), ["api=2", "api=4"]);
    scratch.write("a,b.yaml", "replicas: 5\n");
    assert_eq!(services(&summary(&scratch, ". --values chart/values-prod.yaml --values a,b.yaml")), "api=5");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_overlay_renders_a_local_chart_without_a_download() {
    if !has("helm") || !has("kustomize") {
        return;
    }
    let scratch = chart("local-chart");
    let overlay = |more: &str| format!("helmGlobals: {{chartHome: .}}\nhelmCharts: [{{name: chart, {more}}}]\n");
    scratch.write("kustomization.yaml", &overlay("valuesInline: {replicas: 7}"));
    assert_eq!(services(&summary(&scratch, "kustomization.yaml")), "api=7");

    for text in [overlay("repo: 'http://127.0.0.1:1'"), overlay("") + "generators: ['{kind: Other}']"] {
        scratch.write("kustomization.yaml", &text);
        let output = scratch.expect(1, "import kustomization.yaml");
        assert!(output.contains("--download"), "{text}: {output}");
    }
}

#[test]
#[ignore = "needs helm"]
fn rendering_a_chart_neither_downloads_dependencies_nor_modifies_the_repository() {
    if !has("helm") {
        return;
    }
    let scratch = chart("dependencies");
    let local = "dependencies:\n  - {name: shop, version: 1.0.0, repository: 'file://../chart'}\n";
    scratch.write("all/Chart.yaml", &(chart_file("all") + local));
    scratch.write("all/values.yaml", "shop:\n  replicas: 6\n");
    let before = scratch.files(".");
    let imported = summary(&scratch, ".");
    assert_eq!(services(&imported), "api=6");
    assert_eq!(origin(&imported, "services.api.replicas"), "chart/templates/api.yaml:7");
    assert!(scratch.files(".") == before);

    let remote = "  - {name: redis, version: 1.0.0, repository: 'https://example.invalid'}\n";
    scratch.write("all/Chart.yaml", &(chart_file("all") + local + remote));
    let output = scratch.expect(1, "import all");
    assert!(output.contains("helm dependency build all"), "{output}");
    assert_eq!(commands(&output), ["gameday import all --skip-missing-charts"]);
    let partial = summary(&scratch, commands(&output)[0]);
    assert_eq!(services(&partial), "api=6");
    assert_eq!(skipped(&partial, "all")["kind"], "not_rendered");

    scratch.write("all/templates/library.yaml", "{{ include \"redis.labels\" . }}");
    let output = scratch.expect(1, "import all --skip-missing-charts");
    assert!(output.contains("helm dependency build all") && !output.contains("Pass the values"), "{output}");
}

#[test]
#[ignore = "needs helm"]
fn a_failed_helm_render_suggests_a_working_command_and_hides_secrets() {
    if !has("helm") {
        return;
    }
    let scratch = chart("required");
    scratch.write("chart/values.yaml", "replicas: 2\npassword: hunter2\n");
    scratch.write(
        "chart/templates/check.yaml",
        "{{ if lt (int .Values.replicas) 3 }}{{ fail (cat \"is too weak:\" .Values.password) }}{{ end }}",
    );
    let output = scratch.expect(1, "import chart");
    assert!(output.contains("too weak: [hidden]") && !output.contains("hunter2"), "{output}");
    assert_eq!(services(&summary(&scratch, commands(&output)[0])), "api=8");
}

#[test]
#[ignore = "needs helm"]
fn rendering_has_a_time_limit() {
    if !has("helm") {
        return;
    }
    let scratch = chart("timeout");
    scratch.write("chart/templates/slow.yaml", "{{ range until 100000 }}{{ range until 100000 }}{{ end }}{{ end }}");
    let mut request = Request::default();
    request.inputs.push(Input::Path(scratch.0.join("chart")));
    request.values.push(scratch.0.join("chart/values.yaml"));
    request.timeout = Duration::from_millis(50);
    let error = import::layout::import(request).unwrap_err();
    assert!(error.message.contains("helm did not finish within 0.05 s"), "{error}");
}

#[test]
#[ignore = "needs helm"]
fn a_remote_schema_is_never_downloaded() {
    if !has("helm") {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://{}/a.json", listener.local_addr().unwrap());
    let schemas = [
        format!("{{\"$ref\":\n\"{url}\"}}"),
        format!(r#"{{"$ref": "{}"}}"#, url.replace('/', "\\/")),
        format!(r#"{{"\u0024ref": "{url}"}}"#),
        format!("{{\"$id\": \"{url}\",\n\"$ref\": \"b.json\"}}"),
        format!(r#"{{"$schema": "{url}"}}"#),
    ];
    for (index, place) in ["chart", "chart/charts/part", "local", "packaged"].into_iter().enumerate() {
        let scratch = chart("schema");
        if index > 0 {
            scratch.write(&format!("{place}/Chart.yaml"), &chart_file("part"));
        }
        if place == "local" {
            let local = "dependencies: [{name: part, version: 1.0.0, repository: 'file://../local'}]\n";
            scratch.write("chart/Chart.yaml", &(chart_file("shop") + local));
        }
        for schema in &schemas {
            scratch.write(&format!("{place}/values.schema.json"), schema);
            if place == "packaged" {
                let mut helm = std::process::Command::new("helm");
                helm.args(["package", place, "--destination", "chart/charts"]).current_dir(&scratch.0);
                assert!(helm.output().unwrap().status.success());
            }
            let mut request = Request::default();
            request.inputs.push(Input::Path(scratch.0.join("chart")));
            request.timeout = Duration::from_secs(20);
            let result = import::layout::import(request);
            assert!(listener.accept().is_err(), "{place}: {schema}");
            assert_eq!(result.unwrap().system.workloads.len(), 1);
        }
    }
}
