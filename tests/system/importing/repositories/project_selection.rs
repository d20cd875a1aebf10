//! Tests how `gameday import` picks the application in a repository that also contains other projects.

use super::{commands, compose, deployment, repository, services, summary};

const STORES: &str = "services:\n  db: { image: postgres }\n  cache: { image: redis }\n  pool: { image: pgbouncer }\n";

fn deployments(names: &[&str]) -> String {
    names.iter().map(|name| deployment(name, 1)).collect::<Vec<_>>().join("---\n")
}

#[test]
fn test_tool_and_monitoring_deployments_are_never_imported_instead_of_the_application() {
    let fixture = deployments(&["a", "b", "c"]);
    let stack = compose("a", 1);
    let monitoring = deployments(&["prometheus", "grafana", "loki"]);
    let operator = deployments(&["controller-manager"]);
    for (file, text) in [
        ("e2e-suite/app.yaml", &*fixture),
        ("ci/app.yaml", &fixture),
        ("pkg/integrationtest/app.yaml", &fixture),
        ("tools/importer/app.yaml", &fixture),
        ("docker-compose.test.yml", &stack),
        ("docker-compose.devcontainer.yml", &stack),
        ("k8s/prod/stack.yaml", &monitoring),
        ("config/manager/manager.yaml", &operator),
        ("monitoring/compose.yaml", &stack),
        ("docker-compose.yml", STORES),
    ] {
        let scratch = repository("choice", &[(file, text)]);
        let output = scratch.expect(1, "import .");
        assert!(output.contains("To import one of these"), "{file}: {output}");
        summary(&scratch, commands(&output)[0]);

        scratch.write("docker/compose.yaml", &compose("shop", 4));
        assert_eq!(services(&summary(&scratch, ".")), "shop=4", "{file}");
    }
}

#[test]
fn import_adds_the_application_compose_file_if_the_default_one_has_only_data_stores() {
    let scratch = repository("stores-first", &[("compose.yaml", STORES), ("compose.full.yaml", &compose("shop", 4))]);
    assert!(services(&summary(&scratch, ".")).contains("shop=4"));
}

#[test]
fn the_profile_option_is_suggested_for_an_application_behind_a_profile() {
    let text = format!("{STORES}  shop: {{ image: shop, profiles: [app] }}\n");
    let scratch = repository("profile-only", &[("compose.yaml", &text)]);
    let output = scratch.expect(1, "import .");
    assert_eq!(commands(&output), ["gameday import compose.yaml --profile app"]);
    scratch.write(".env", "COMPOSE_PROFILES=app\n");
    assert!(services(&summary(&scratch, ".")).contains("shop=1"));
}

#[test]
fn import_does_not_prefer_kubernetes_over_compose_when_they_describe_different_systems() {
    let files = [("k8s/bridge.yaml", &*deployment("bridge", 2)), ("compose.yaml", &compose("shop", 4))];
    let scratch = repository("two-systems", &files);
    assert_eq!(commands(&scratch.expect(1, "import .")), ["gameday import k8s", "gameday import compose.yaml"]);
    scratch.write("README.md", "# Bridge\n");
    assert_eq!(services(&summary(&scratch, ".")), "bridge=2");
}

#[test]
fn proxy_configuration_that_is_not_mounted_adds_no_service() {
    let edge = "  edge:\n    image: nginx\n    volumes:\n      - ./nginx/a.conf:/etc/nginx/conf.d/default.conf\n";
    let site = "server { location / { proxy_pass http://shop; } }\n";
    let text = compose("shop", 4) + edge;
    let files = [("compose.yaml", &*text), ("nginx/a.conf", site), ("nginx/b.conf", site)];
    assert_eq!(services(&summary(&repository("unmounted", &files), ".")), "edge=1 shop=4");
}

#[test]
fn a_deployment_without_its_config_map_is_not_chosen_over_a_complete_one() {
    let api = |replicas, more: &str| {
        deployment("api", replicas)
            + "          envFrom:\n            - configMapRef:\n                name: addresses\n"
            + more
    };
    let complete = api(1, "---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: addresses\n");
    let scratch = repository("incomplete", &[("prod/api.yaml", &api(9, "")), ("staging/api.yaml", &complete)]);
    let output = scratch.expect(1, "import .");
    assert!(output.contains("lacks the ConfigMaps addresses"), "{output}");
    let imported: Vec<String> = commands(&output).iter().map(|command| services(&summary(&scratch, command))).collect();
    assert_eq!(imported, ["api=1", "api=9"]);
    scratch.write("prod/api.yaml", &api(9, "                optional: true\n"));
    assert_eq!(services(&summary(&scratch, ".")), "api=9");
}

#[test]
fn the_command_that_merges_sibling_charts_is_suggested_last() {
    let scratch = repository("merge-last", &[]);
    for name in ["shop", "wiki"] {
        scratch.write(&format!("charts/{name}/Chart.yaml"), &super::rendering::chart_file(name));
        scratch.write(&format!("charts/{name}/templates/{name}.yaml"), &deployment(name, 1));
    }
    let output = scratch.expect(1, "import .");
    assert_eq!(
        commands(&output).iter().map(|command| command.matches("charts/").count()).collect::<Vec<_>>(),
        [1, 1, 2],
        "{output}"
    );
}
