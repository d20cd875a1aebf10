//! Tests how `gameday import` splits a folder into projects and environments.

use super::{alternatives, commands, compose, deployment, list, repository, services, skipped, summary};

const RULES: &str = "groups:\n  - name: api\n    rules:\n      - alert: Down\n        expr: up == 0\n";

#[test]
fn environments_are_never_merged_and_production_is_chosen() {
    let shared = deployment("auth", 2);
    let dev = deployment("api", 1);
    let production = deployment("api", 12);
    for (dev_file, production_file) in [
        ("k8s/dev/api.yaml", "k8s/prod/api.yaml"),
        ("k8s/api-dev.yaml", "k8s/api-prod.yaml"),
        ("k8s/envs/blue/api.yaml", "k8s/envs/production/api.yaml"),
    ] {
        let files = [("k8s/auth.yaml", shared.as_str()), (dev_file, &dev), (production_file, &production)];
        let scratch = repository("environments", &files);
        let chosen = summary(&scratch, ".");
        assert_eq!(services(&chosen), "api=12 auth=2");
        assert_eq!(chosen["deployments"][0]["environment"], "production");
        assert_eq!(alternatives(&scratch, &chosen), ["api=1 auth=2"]);
    }
}

#[test]
fn the_manifests_and_rules_of_a_monorepo_form_one_system() {
    let scratch = repository(
        "monorepo",
        &[
            ("services/cart/k8s/app.yaml", &deployment("cart", 2)),
            ("services/dev-portal/k8s/app.yaml", &deployment("portal", 3)),
            ("k8s/local-storage.yaml", &deployment("storage", 1)),
            ("monitoring/alerts.yml", RULES),
            ("examples/app.yaml", &deployment("demo", 1)),
        ],
    );
    let chosen = summary(&scratch, ". --out new/folder/shop.ron");
    assert_eq!(services(&chosen), "cart=2 portal=3 storage=1");
    assert_eq!(alternatives(&scratch, &chosen), ["demo=1"]);
    assert!(scratch.read("new/folder/shop.ron").contains("\"../../monitoring/alerts.yml\""));
}

#[test]
fn an_import_with_equally_likely_projects_fails_and_suggests_a_command_for_each() {
    let scratch = repository(
        "ambiguous",
        &[("shop/compose.yaml", &compose("shop", 2)), ("blog/compose.yaml", &compose("blog", 3))],
    );
    let output = scratch.expect(1, "import . --out x.ron");
    assert_eq!(
        commands(&output),
        ["gameday import blog/compose.yaml --out x.ron", "gameday import shop/compose.yaml --out x.ron"]
    );
    assert!(!scratch.0.join("x.ron").exists());

    let scratch =
        repository("rivals", &[("k8s/eu/api.yaml", &deployment("api", 2)), ("k8s/us/api.yaml", &deployment("api", 5))]);
    let output = scratch.expect(1, "import .");
    let mut imported: Vec<String> =
        commands(&output).iter().map(|command| services(&summary(&scratch, command))).collect();
    imported.sort();
    assert_eq!(imported, ["api=2", "api=5"]);
}

#[test]
fn compose_override_files_are_merged_as_in_docker_compose() {
    let replicas = |count: u32| format!("services:\n  web:\n    deploy:\n      replicas: {count}\n");
    let scratch = repository(
        "compose",
        &[
            ("compose.yaml", &compose("web", 2)),
            ("compose.override.yaml", &replicas(6)),
            ("docker-compose.yml", &compose("old", 1)),
        ],
    );
    let chosen = summary(&scratch, ".");
    assert_eq!((services(&chosen), alternatives(&scratch, &chosen)), ("web=6".to_owned(), vec!["old=1".to_owned()]));

    let named = summary(&scratch, "compose.yaml");
    assert_eq!(services(&named), "web=2");
    assert_eq!(skipped(&named, "compose.override.yaml")["kind"], "unused");

    scratch.write("compose.prod.yaml", &replicas(9));
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "web=9");
    assert_eq!(alternatives(&scratch, &chosen), ["web=6", "old=1"]);
}

#[test]
fn a_compose_import_applies_profiles_and_env_files() {
    let file = "services:
  web: { image: web, deploy: { replicas: '${COUNT:?}' } }
  search: { image: search, profiles: [full] }
";
    let optional = "services:\n  web:\n    image: ${UNSET:?}\n";
    let files = [
        ("compose.yaml", file),
        ("compose.gpu.yaml", optional),
        (".env.example", "COUNT=2\n"),
        ("big.env", "COUNT=7\n"),
    ];
    let scratch = repository("variables", &files);
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "web=2");
    assert_eq!(chosen["deployments"][0]["paths"][1], ".env.example");
    assert_eq!(services(&summary(&scratch, ". --env-file big.env --profile full")), "search=1 web=7");
    assert!(scratch.expect(1, "import . --env-file none.env").contains("cannot read none.env"));
    assert!(scratch.expect(1, "import . --values big.env").contains("--values applies to a Helm chart"));
}

#[test]
fn unrelated_and_unreadable_files_are_skipped_and_listed() {
    let definition = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata:\n  name: a.b\n";
    let scratch = repository(
        "skipped",
        &[
            ("k8s/api.yaml", &deployment("api", 3)),
            ("k8s/crd.yaml", definition),
            ("k8s/broken.yaml", "apiVersion: v1\nkind: Service\nspec: [\n"),
            ("k8s/binary.yaml", "\0\0\0"),
            ("k8s/worker.yaml.j2", &deployment("worker", "{{ count }}")),
            ("tests/api.yaml", &deployment("api", 1)),
            ("vendor/x/compose.yaml", &compose("vendored", 1)),
            (".github/workflows/ci.yml", "jobs: {}\nservices:\n  db: { image: postgres }\n"),
            ("ci/pipeline.yml", "stages: [test]\nservices:\n  db: { image: postgres }\n"),
        ],
    );
    #[cfg(unix)]
    for (target, link) in
        [("..", "k8s/up"), ("self.yaml", "k8s/self.yaml"), ("api.yaml", "k8s/same.yaml"), ("k8s", "again")]
    {
        std::os::unix::fs::symlink(target, scratch.0.join(link)).unwrap();
    }
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "api=3");
    assert!(list(&chosen, "alternatives").is_empty(), "{chosen:#}");
    for file in ["k8s/crd.yaml", "tests", "vendor"] {
        assert_eq!(skipped(&chosen, file)["kind"], "ignored");
    }
    for file in ["k8s/broken.yaml", "k8s/binary.yaml", "k8s/worker.yaml.j2"] {
        assert_eq!(skipped(&chosen, file)["kind"], "unreadable");
    }
    assert!(scratch.expect(99, "import . --strict").contains("inputs could not be read"));
    assert!(scratch.expect(1, "import k8s/api.yaml k8s/broken.yaml").contains("k8s/broken.yaml:"));
    assert!(scratch.expect(1, "import k8s/api.yaml k8s/binary.yaml").contains("cannot read k8s/binary.yaml"));
}

#[test]
fn formats_are_detected_by_content() {
    let name = r#""metadata": {"name": "api"}"#;
    let pod = r#""template": {"spec": {"containers": [{"name": "app", "image": "api"}]}}"#;
    let json =
        format!(r#"{{"apiVersion": "apps/v1", "kind": "Deployment", {name}, "spec": {{"replicas": 4, {pod}}}}}"#);
    let scratch = repository(
        "content",
        &[
            ("json/api.json", &json),
            ("json/package.json", r#"{"name": "api"}"#),
            ("flow/api.yaml", &json.replace('"', "")),
            ("stack.txt", "{services: {api: {image: api, deploy: {replicas: 4}}}}"),
            ("default", "server {\n  listen 80;\n  location / { proxy_pass http://api:8080; }\n}\n"),
            ("lb.cfg", "frontend in\n  bind :80\n  default_backend api\nbackend api\n  server a api:80\n"),
            ("metrics.json", r#"{"status": "success", "data": {"result": [],}}"#),
        ],
    );
    let utf16: Vec<u8> = format!("\u{feff}{json}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(scratch.0.join("wide.json"), utf16).unwrap();
    for input in ["json", "json/api.json", "flow", "flow/api.yaml", "stack.txt", "wide.json"] {
        assert_eq!(services(&summary(&scratch, input)), "api=4", "{input}");
    }
    assert!(services(&summary(&scratch, "default")).contains("nginx="));
    assert!(services(&summary(&scratch, "lb.cfg")).contains("haproxy="));
    let output = scratch.expect(1, "import metrics.json");
    assert!(output.contains("metrics.json:1:45: invalid JSON: expected a key in quotes"), "{output}");
}

#[test]
fn import_names_the_product_of_an_unsupported_configuration_file() {
    let release = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata:\n  name: api\n";
    let application = "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata:\n  name: api\n";
    let cases = [
        ("proxy.yaml", "static_resources:\n  listeners: []\n", "Envoy"),
        ("Caddyfile", "example.com {\n  reverse_proxy api:8080\n}\n", "Caddyfile"),
        ("application.yml", "resilience4j.retry:\n  instances: {}\n", "Resilience4j"),
        ("load.js", "import http from 'k6/http';\n", "k6"),
        ("main.tf", "resource \"aws_lb\" \"a\" {\n}\n", "Terraform"),
        ("helmfile.yaml", "releases:\n  - name: api\n", "helmfile template"),
        ("grafana.yaml", "apiVersion: 1\ngroups:\n  - rules:\n      - condition: A\n", "Grafana"),
        ("release.yaml", release, "Flux HelmRelease"),
        ("argo.yaml", application, "Argo CD Application"),
    ];
    let scratch = repository("unsupported", &cases.map(|(file, text, _)| (file, text)));
    scratch.write("k8s/api.yaml", &deployment("api", 1));
    let chosen = summary(&scratch, ".");
    for (file, _, product) in cases {
        assert!(skipped(&chosen, file)["reason"].as_str().unwrap().contains(product), "{file}");
        let output = scratch.expect(1, &format!("import {file}"));
        assert!(output.contains(product) && output.contains("is not supported; "), "{output}");
    }
}

#[test]
fn files_that_share_an_object_are_imported_together_and_an_unreferenced_patch_is_ignored() {
    let shared = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: shared}\n";
    let patch = "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: api\nspec:\n  replicas: 9\n";
    let scratch = repository(
        "stray",
        &[
            ("k8s/api.yaml", &(deployment("api", 2) + shared)),
            ("k8s/web.yaml", &(deployment("web", 3) + shared)),
            ("k8s/prod/api.yaml", patch),
            ("k8s/notes.yaml", "items: [\n"),
        ],
    );
    let chosen = summary(&scratch, ".");
    assert_eq!(services(&chosen), "api=2 web=3");
    assert_eq!(skipped(&chosen, "k8s/prod/api.yaml")["kind"], "not_rendered");
    assert_eq!(skipped(&chosen, "k8s/notes.yaml")["kind"], "unreadable");
}

#[cfg(unix)]
#[test]
fn the_search_for_dockerfiles_and_code_follows_no_links_to_folders() {
    let files = [
        (".git/HEAD", ""),
        ("api.yaml", &*deployment("api", 2)),
        ("api/Dockerfile", "FROM x"),
        ("api/lib/notes.txt", ""),
    ];
    let scratch = repository("linked-builds", &files);
    for (target, link) in
        [(".", "again"), (".", "api/lib/a"), (".", "api/lib/b"), (".", "api/lib/c"), (".", "api/lib/d")]
    {
        std::os::unix::fs::symlink(target, scratch.0.join(link)).unwrap();
    }
    let imported = summary(&scratch, ".").to_string();
    assert!(imported.contains("assumed to be built from api/Dockerfile"), "{imported}");
}

#[test]
fn importing_an_examples_folder_finds_the_dockerfiles_inside_it() {
    let api = deployment("api", 2);
    let files = [(".git/HEAD", ""), ("examples/shop/api.yaml", &api), ("examples/shop/api/Dockerfile", "FROM x")];
    let imported = summary(&repository("example-builds", &files), "examples/shop").to_string();
    assert!(
        imported.contains("the image of api is assumed to be built from examples/shop/api/Dockerfile"),
        "{imported}"
    );
}
