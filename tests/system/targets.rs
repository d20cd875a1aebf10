//! Tests that `review`, `audit` and `import` read what Argo CD, Flux, Helmfile and `gameday.ron` say is deployed.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use serde_json::Value;

use crate::support::repository::{BUDGET, has_tools, web};
use crate::support::scratch::Scratch;

const REVIEW: &str = "review --base main . --fail-on-inconclusive";

/// A repository with `files` and a chart in `charts/web`, which has 5 replicas by default. `None` without Helm.
fn with_chart(files: &[(&str, &str)]) -> Option<Scratch> {
    let scratch = has_tools().then(|| Scratch::repository(files))?;
    scratch.add_chart("charts/web", "1.0.0", 5);
    scratch.commit();
    Some(scratch)
}

fn names(scratch: &Scratch) -> Vec<String> {
    scratch.expect(0, "audit --list").lines().map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

/// Asserts that the review finds a regression from 3 replicas to 1, and returns it.
#[track_caller]
fn assert_scaled_down(scratch: &Scratch, options: &str) -> Value {
    let review = scratch.json(4, format!("review --base main . {options}").trim());
    let change = &review["changes"][review["findings"][0]["changes"][0].as_u64().unwrap() as usize];
    assert_eq!((&change["before"], &change["after"]), (&"3".into(), &"1".into()), "{review:#}");
    review
}

#[track_caller]
fn assert_inconclusive(scratch: &Scratch, part: &str) {
    let review = scratch.json(4, REVIEW);
    assert!(review["verdict"] == "inconclusive" && review["doubts"].to_string().contains(part), "{review:#}");
}

fn application(name: &str, source: &str) -> String {
    format!(
        "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata:\n  name: {name}\nspec:\n  source: {source}\n"
    )
}

#[test]
#[ignore = "long suite: reviews"]
fn each_way_in_which_an_application_sets_a_value_is_followed() {
    let Some(scratch) = with_chart(&[("envs/prod.yaml", "replicas: 3\n")]) else { return };
    for (helm, file) in [
        ("valuesObject: {replicas: 3}", "app.yaml"),
        ("values: 'replicas: 3'", "app.yaml"),
        ("parameters: [{name: replicas, value: '3'}]", "app.yaml"),
        ("valueFiles: [../../envs/prod.yaml]", "envs/prod.yaml"),
    ] {
        scratch.write("app.yaml", &application("web", &format!("{{path: charts/web, helm: {{{helm}}}}}")));
        scratch.commit();
        scratch.replace(file, "3", "1");
        assert_eq!(assert_scaled_down(&scratch, "")["files"][0], serde_json::json!({"file": file, "status": "read"}));
    }
    assert_eq!(names(&scratch), ["production/web"]);
    assert!(scratch.expect(0, "import . --target production/web").contains("\"web\""));
    assert!(scratch.expect(1, "import . --target production/wep").contains("production/web"));
}

#[test]
#[ignore = "long suite: reviews"]
fn applications_from_a_chart_or_a_generator_are_followed() {
    let from_chart =
        application("{{ .Values.name }}", "{path: charts/web, helm: {valuesObject: {{ toJson .Values.web }} }}");
    let set = |template: &str, more: &str| {
        format!(
            "apiVersion: argoproj.io/v1alpha1\nkind: ApplicationSet\nmetadata: {{name: all}}\nspec:\n  {more}\n  template: {template}\n"
        )
    };
    let by_folder = set(
        "{metadata: {name: '{{path.basename}}'}, spec: {source: {path: charts/web, helm: {valueFiles: ['/{{path}}/values.yaml']}}}}",
        "generators: [{git: {directories: [{path: 'shops/*'}, {path: shops/old, exclude: true}]}}]",
    );
    let by_list = set(
        "{metadata: {name: '{{ .name | lower }}'}, spec: {source: {path: charts/web, helm: {values: 'replicas: {{ .count }}'}}}}",
        "goTemplate: true\n  generators: [{list: {elements: [{name: Cart, count: 3}]}}]",
    );
    let files = [
        ("charts/apps/Chart.yaml", "apiVersion: v2\nname: apps\nversion: 1.0.0\n"),
        ("charts/apps/values.yaml", "name: search\nweb: {replicas: 3}\n"),
        ("charts/apps/templates/apps.yaml", &from_chart),
        ("folders.yaml", &by_folder),
        ("list.yaml", &by_list),
        ("shops/books/values.yaml", "replicas: 3\n"),
        ("shops/old/README.md", ""),
    ];
    let Some(scratch) = with_chart(&files) else { return };
    for (file, name) in
        [("charts/apps/values.yaml", "search"), ("shops/books/values.yaml", "books"), ("list.yaml", "cart")]
    {
        scratch.replace(file, "3", "1");
        assert_eq!(assert_scaled_down(&scratch, "")["targets"][0]["name"], name);
        scratch.commit();
    }
    assert!(!names(&scratch).contains(&"old".to_owned()));
}

#[test]
#[ignore = "long suite: reviews"]
fn a_flux_release_gets_the_patches_and_variables_of_its_kustomization() {
    let release = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: web}\nspec:\n  \
                   chart: {spec: {chart: ./charts/web, sourceRef: {kind: GitRepository, name: all}}}\n";
    let cluster = "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: apps}\n\
                   spec: {path: ./apps/production, postBuild: {substitute: {COUNT: '3'}}}\n";
    let files = [
        ("apps/base/release.yaml", release),
        ("apps/base/kustomization.yaml", "resources: [release.yaml]\n"),
        ("apps/production/kustomization.yaml", "resources: [../base]\npatches: [{path: patch.yaml}]\n"),
        ("apps/production/patch.yaml", &format!("{release}  values:\n    replicas: ${{COUNT:=9}}\n")),
        ("clusters/production/apps.yaml", cluster),
    ];
    let Some(scratch) = with_chart(&files) else { return };
    scratch.replace("clusters/production/apps.yaml", "'3'", "'1'");
    assert_eq!(assert_scaled_down(&scratch, "")["targets"][0]["name"], "production/web");
    scratch.commit();
    scratch.replace("apps/base/release.yaml", "spec:\n", "spec:\n  postRenderers: [{kustomize: {patches: [a]}}]\n");
    assert_inconclusive(&scratch, "postRenderers");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_helmfile_is_evaluated_in_each_environment_and_runs_nothing() {
    let helmfile = "environments:\n  staging: {}\n  production:\n    values: [{count: 3}]\n---\n\
                    releases:\n- name: web\n  chart: charts/web\n  values: [web.yaml.gotmpl]\n";
    let values = "replicas: {{ .Values | get \"count\" 2 }}\n";
    let Some(scratch) = with_chart(&[("helmfile.yaml.gotmpl", helmfile), ("web.yaml.gotmpl", values)]) else { return };
    assert_eq!(names(&scratch), ["production/web", "staging/web"]);
    scratch.replace("helmfile.yaml.gotmpl", "3", "1");
    assert_eq!(assert_scaled_down(&scratch, "")["targets"].as_array().unwrap().len(), 1);
    scratch.write("web.yaml.gotmpl", "replicas: {{ exec \"touch\" (list \"ran\") }}\n");
    assert_inconclusive(&scratch, "cannot be evaluated");
    assert!(!scratch.0.join("ran").exists());
}

#[test]
#[ignore = "long suite: reviews"]
fn a_target_that_cannot_be_rendered_does_not_stop_the_others() {
    let remote = application("cache", "{chart: redis, repoURL: 'http://127.0.0.1:1', targetRevision: 1.0.0}");
    let Some(scratch) = with_chart(&[("cache.yaml", &remote), ("web.yaml", &application("web", "{path: charts/web}"))])
    else {
        return;
    };
    let audit = scratch.json(99, "audit");
    assert_eq!(
        (&audit["verdict"], &audit["targets"][1]["services"][0]),
        (&"inconclusive".into(), &"web".into()),
        "{audit:#}"
    );
    scratch.replace("charts/web/values.yaml", "5", "6");
    scratch.json(0, REVIEW);
    scratch.replace("cache.yaml", "1.0.0", "2.0.0");
    assert_inconclusive(&scratch, "--download");
    scratch.write("charts/web/templates/broken.yaml", "{{ fail \"no\" }}");
    assert_eq!(scratch.json(4, REVIEW)["verdict"], "regression");
}

/// Serves the files of `folder` on loopback until the tests end, and returns the URL.
fn serve(folder: std::path::PathBuf) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let head = Vec::from_iter(
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()),
            );
            let name = head[0].split([' ', '/']).nth(2).unwrap();
            let body = std::fs::read(folder.join(name)).unwrap_or_default();
            write!(stream, "HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n", body.len()).unwrap();
            stream.write_all(&body).unwrap();
        }
    });
    url
}

#[test]
#[ignore = "long suite: reviews"]
fn each_version_gets_its_own_chart_and_only_with_the_option_to_download() {
    if !has_tools() {
        return;
    }
    let server = Scratch::new("targets-chart-repository", "empty", "");
    for (version, replicas) in [("1.0.0", 3), ("2.0.0", 1)] {
        server.add_chart("web", version, replicas);
        server.tool("helm", "package web");
    }
    server.tool("helm", "repo index .");
    let url = serve(server.0.clone());
    let chart = format!(
        "apiVersion: v2\nname: shop\nversion: 0.1.0\ndependencies: [{{name: web, version: 1.0.0, repository: '{url}'}}]\n"
    );
    let scratch = Scratch::repository(&[("shop/Chart.yaml", &chart), ("shop/.gitignore", "*.tgz\n")]);
    scratch.replace("shop/Chart.yaml", "1.0.0", "2.0.0");
    scratch.write("shop/charts/.gitignore", "*\n");
    std::fs::copy(server.0.join("web-2.0.0.tgz"), scratch.0.join("shop/charts/web-2.0.0.tgz")).unwrap();
    assert_inconclusive(&scratch, "web-2.0.0.tgz stands in");
    assert_scaled_down(&scratch, "--download");
    scratch
        .write("app.yaml", &application("other", &format!("{{chart: web, repoURL: '{url}', targetRevision: 1.0.0}}")));
    scratch.commit();
    scratch.replace("app.yaml", "1.0.0", "2.0.0");
    assert_scaled_down(&scratch, "--download");
    assert_eq!(scratch.git("status --short"), " M app.yaml\n");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_chart_sees_the_kinds_of_a_cluster_and_the_values_of_the_command_line() {
    let Some(scratch) = with_chart(&[]) else { return };
    let guarded = |api: &str| format!("{{{{- if .Capabilities.APIVersions.Has {api:?} }}}}\n{BUDGET}{{{{- end }}}}\n");
    for (api, option) in [("policy/v1/PodDisruptionBudget", ""), ("example.com/v1", " --api-versions example.com/v1")] {
        scratch.write("charts/web/templates/web.yaml", &(web("{{ required \"\" .Values.count }}") + &guarded(api)));
        scratch.commit();
        scratch.replace("charts/web/templates/web.yaml", "maxUnavailable: 1", "maxUnavailable: 0");
        let review = scratch.json(4, &format!("review --base main . --helm-set count=3{option}"));
        assert!(review["findings"].to_string().contains("the drain is blocked"), "{review:#}");
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn each_version_gets_its_own_commit_of_a_submodule() {
    if !has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[("prod/kustomization.yaml", "resources: [../base]\n")]);
    scratch.write("base/web.yaml", &web(3));
    scratch.write("base/kustomization.yaml", "resources: [web.yaml]\n");
    for command in
        ["init -q -b main base", "-C base add .", "-C base commit -q -m base", "submodule -q add ./base base"]
    {
        scratch.git(command);
    }
    scratch.commit();
    scratch.replace("base/web.yaml", "replicas: 3", "replicas: 1");
    scratch.git("-C base commit -q -a -m fewer");
    assert_scaled_down(&scratch, "");
}

#[test]
fn a_changed_submodule_that_is_not_checked_out_is_not_read() {
    let scratch = Scratch::repository(&[("web.yaml", &web(3))]);
    let point_at =
        |digit: &str| scratch.git(&format!("update-index --add --cacheinfo 160000,{},base", digit.repeat(40)));
    point_at("1");
    scratch.git("commit -q -m base");
    assert_eq!(scratch.json(0, REVIEW)["verdict"], "no_regression");

    point_at("2");
    let review = scratch.json(4, REVIEW);
    assert!(review["verdict"] == "inconclusive" && review["files"][0]["status"] == "not_read", "{review:#}");
}

#[test]
fn a_deployment_file_that_no_target_reads_is_never_a_pass() {
    let scratch = Scratch::repository(&[
        ("compose.yaml", "services: {web: {image: web}}\n"),
        ("kubernetes/production.tmpl", &web(3)),
    ]);
    scratch.replace("kubernetes/production.tmpl", "replicas: 3", "replicas: 1");
    assert_scaled_down(&scratch, "");
    scratch.commit();
    for file in ["README.md", "src/main.py", "tests/web.yaml"] {
        scratch.write(file, &web(0));
    }
    scratch.write("src/main.py", "print()\n");
    assert!(scratch.json(0, REVIEW)["files"].as_array().unwrap().iter().all(|file| file["status"] == "other"));
    for (file, text) in [
        ("infra/main.tf", "count = 0\n"),
        ("deploy.sh", "helm upgrade web . --set replicas=0\n"),
        ("a.j2", &web("{{ n }}")),
    ] {
        scratch.write(file, text);
        assert_inconclusive(&scratch, &format!("The change to {file} was not read"));
        scratch.commit();
    }
    scratch.write("gameday.ron", r#"Project(ignore: ["infra"])"#);
    scratch.write("infra/main.tf", "count = 1\n");
    assert_inconclusive(&scratch, "infra/main.tf");
    scratch.commit();
    scratch.write("infra/main.tf", "count = 2\n");
    assert_eq!(scratch.json(0, REVIEW)["files"][0]["status"], "ignored");
}

#[test]
fn a_render_command_needs_the_option_and_comes_from_the_old_version() {
    let project = r#"Project(targets: {"web": (paths: ["web.in"], render: ["cat", "web.in"])})"#;
    let scratch = Scratch::repository(&[("web.in", &web(3)), ("gameday.ron", project)]);
    scratch.replace("web.in", "replicas: 3", "replicas: 1");
    scratch.replace("gameday.ron", r#""cat", "web.in""#, r#""touch", "ran""#);
    assert!(scratch.expect(1, REVIEW).contains("--run-commands"));
    let review = assert_scaled_down(&scratch, "--run-commands");
    assert!(review["files"][0]["lines"].to_string().contains("touch") && !scratch.0.join("ran").exists(), "{review:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_change_can_be_accepted_but_not_unnoticed() {
    let scratch = Scratch::repository(&[("prod/web.yaml", &web(3)), ("staging/web.yaml", &web(2))]);
    scratch.expect(0, "new project");
    scratch.commit();
    scratch.replace("prod/web.yaml", "replicas: 3", "replicas: 1");
    scratch.replace("gameday.ron", "\"production/main\": (),", "");
    let id = assert_scaled_down(&scratch, "")["changes"][0]["id"].clone();
    scratch.replace("gameday.ron", "accepted: {}", &format!("accepted: {{{id}: \"It is a demo.\"}}"));
    let comment = scratch.expect(0, "review --base main . --format markdown");
    assert!(
        comment.contains("Changed settings of the review") && comment.contains("+    accepted: {\"change-"),
        "{comment}"
    );
    scratch.replace("prod/web.yaml", "replicas: 1", "replicas: 0");
    scratch.expect(4, "review --base main .");
    scratch.write("gameday.ron", r#"Project(targets: {"web": (paths: ["../other"])})"#);
    assert!(scratch.expect(1, "audit").contains("must be a path inside"));
    scratch.write("gameday.ron", "Project(target: {})");
    assert!(scratch.expect(1, "audit").contains("targets"));
}

#[test]
#[ignore = "long suite: reviews"]
fn no_edit_of_a_deployer_passes_without_being_followed_or_reported() {
    let set = "{apiVersion: argoproj.io/v1alpha1, kind: ApplicationSet, metadata: {name: all}, spec: {\n  \
               generators: [{list: {elements: [{a: b}]}}],\n  template: {metadata: {name: listed}, spec: {source: {path: charts/web}}}}}\n";
    let release = "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: flux}, spec: {\n  \
                   chart: {spec: {chart: charts/web}}}}\n";
    let files = [
        ("apps.yaml", &*(application("a", "{path: charts/web}") + "---\n" + &application("b", "{path: ./charts/web}"))),
        ("set.yaml", set),
        ("release.yaml", release),
        ("helmfile.yaml", "releases:\n- {name: file, chart: charts/web, values: [v/a.yaml]}\n"),
        ("v/a.yaml", "replicas: 3\n"),
        ("v/z.yaml", "replicas: 1\n"),
        ("gameday.ron", "// The workloads: a.\nProject(targets: {\"a\": ()})"),
    ];
    let Some(scratch) = with_chart(&files) else { return };
    for (file, old, new) in [
        ("apps.yaml", "./charts/web", "gone"),
        ("apps.yaml", "spec:\n", "spec:\n  syncPolicy: {syncOptions: [Replace=true]}\n"),
        ("set.yaml", "{list:", "{selector: {matchLabels: {a: c}}, list:"),
        ("set.yaml", "elements:", "template: {spec: {source: {helm: {values: 'replicas: 1'}}}}, elements:"),
        ("release.yaml", "spec: {\n", "spec: {suspend: true,\n"),
        ("helmfile.yaml", "name: file", "name: file, installed: false"),
        ("helmfile.yaml", "v/a.yaml", "'v/*.yaml'"),
        ("helmfile.yaml", "v/a.yaml", "v/typo.yaml"),
        ("helmfile.yaml", "releases:", "helmDefaults: {force: true}\nreleases:"),
    ] {
        scratch.replace(file, old, new);
        scratch.json(4, REVIEW);
        scratch.git("checkout -q .");
    }
    scratch.write("charts/web/.argocd-source-a.yaml", "helm: {parameters: [{name: replicas, value: '1'}]}\n");
    assert_eq!(scratch.json(4, REVIEW)["verdict"], "regression");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn the_defaults_of_a_chart_do_not_stand_in_for_an_application_that_cannot_be_read() {
    let Some(scratch) = with_chart(&[("app.yaml", &application("web", "{path: charts/web"))]) else { return };
    assert!(scratch.expect(1, "audit").contains("app.yaml cannot be read"));
    let misspelt = application("web", "{path: charts/web}").replace("Application", "Aplication");
    scratch.write("app.yaml", &(misspelt + "  destination: {namespace: web}\n"));
    assert!(scratch.expect(1, "audit").contains("must be Application"));
}

#[test]
#[ignore = "long suite: reviews"]
fn a_compose_project_for_development_is_simulated_only_if_it_is_named() {
    let compose = "services: {web: {build: ., ports: ['80'], scale: 3}}\n";
    let scratch = Scratch::repository(&[("compose.yaml", compose), ("k8s/production/web.yaml", &web(3))]);
    scratch.replace("compose.yaml", "scale: 3", "scale: 1");
    assert!(scratch.json(0, REVIEW)["notes"].to_string().contains("Use --target main"));
    assert_scaled_down(&scratch, "--target main");
    // A restart policy in either version shows that the project is meant to keep running.
    scratch.replace("compose.yaml", "scale: 1", "restart: always");
    scratch.commit();
    scratch.replace("compose.yaml", ", restart: always", "");
    scratch.json(4, "review --base main .");
}

#[test]
fn alerting_rules_pass_and_a_new_template_or_a_removed_worker_is_no_regression() {
    let rules = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: rules}\ndata:\n  rules.yaml: |\n    - alert: Slow\n      \
                 expr: upstream_timeout_total > 1\n";
    let worker = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: worker}\n\
                  spec: {template: {spec: {containers: [{name: worker, image: worker}]}}}\n";
    let scratch =
        Scratch::repository(&[("k8s/web.yaml", &web(3)), ("k8s/rules.yaml", rules), ("k8s/worker.yaml", worker)]);
    scratch.replace("k8s/rules.yaml", "> 1", "> 5");
    scratch.json(0, REVIEW);
    scratch.commit();
    scratch.git("rm k8s/worker.yaml");
    assert_eq!(scratch.json(0, REVIEW)["changes"][0]["class"], "not_assessed");
    scratch.commit();
    scratch.write("k8s/next.yaml", &web("{{ count }}"));
    assert_inconclusive(&scratch, "next.yaml");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_overlay_can_use_a_file_elsewhere_in_its_repository() {
    let overlay = ("production/kustomization.yaml", "resources: [../shared/web.yaml]\n");
    let Some(scratch) = has_tools().then(|| Scratch::repository(&[overlay, ("shared/web.yaml", &web(3))])) else {
        return;
    };
    scratch.expect(0, "import production --out web.ron");
    assert!(scratch.read("web.ron").contains("replicas: 3"));
}

#[test]
fn flux_refuses_a_repeated_key_that_kubectl_accepts() {
    let flux =
        "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: web}\nspec: {path: ./web}\n";
    let scratch = Scratch::repository(&[("flux.yaml", flux), ("web/web.yaml", &web(3))]);
    scratch.replace("web/web.yaml", "  replicas: 3", "  replicas: 3\n  replicas: 3");
    assert!(scratch.json(4, REVIEW)["mistakes"].to_string().contains("duplicate mapping key: replicas"));
    scratch.git("rm flux.yaml");
    scratch.commit();
    scratch.replace("web/web.yaml", "3 # Enough", "1 # Enough");
    assert_scaled_down(&scratch, "");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_chart_is_rendered_without_the_secrets_of_its_pipeline() {
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: web}\ndata:\n  key: {{ required \"no key\" .Values.key | toString | b64enc }}\n";
    let Some(scratch) = with_chart(&[("charts/web/templates/secret.yaml", secret)]) else { return };
    scratch.replace("charts/web/values.yaml", "5", "3");
    scratch.commit();
    scratch.replace("charts/web/values.yaml", "3", "1");
    assert!(assert_scaled_down(&scratch, "")["notes"].to_string().contains("placeholders stand in"));
    scratch.commit();
    scratch.replace("charts/web/templates/secret.yaml", "data:\n", "data:\n  new: {{ .Values.new | b64enc }}\n");
    assert_inconclusive(&scratch, "needs from a pipeline");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_missing_dependency_matters_only_to_a_change_of_what_it_reads() {
    let chart = "apiVersion: v2\nname: web\nversion: 1.0.0\ndependencies:\n\
                 - {name: redis, alias: cache, version: 1.0.0, repository: 'http://127.0.0.1:1', condition: cached}\n";
    let values = "replicas: 3\ncached: true\ncache: {copies: 2}\nglobal: {class: fast}\n";
    let Some(scratch) = with_chart(&[]) else { return };
    scratch.write("charts/web/Chart.yaml", chart);
    scratch.write("charts/web/values.yaml", values);
    scratch.commit();
    scratch.expect(0, "import . --target web --out results/web.ron");
    assert!(scratch.read("results/web.ron").contains("rendered without the dependency cache"));
    for (old, new) in [("copies: 2", "copies: 1"), ("fast", "slow"), ("true", "false")] {
        scratch.write("charts/web/values.yaml", &values.replace(old, new));
        assert_inconclusive(&scratch, "the dependency cache");
    }
    scratch.commit();
    scratch.replace("charts/web/values.yaml", "fast", "slow");
    scratch.json(0, REVIEW);
    scratch.replace("charts/web/values.yaml", "replicas: 3", "replicas: 1");
    assert_scaled_down(&scratch, "");
    scratch.write("charts/web/templates/web.yaml", &web("{{ 5 | b64enc }}"));
    assert!(scratch.json(4, "review --base main .")["mistakes"].to_string().contains("cannot render"));
    // Without the defaults of the dependency, this template takes the wrong branch.
    scratch.write("charts/web/values.yaml", values);
    scratch.write(
        "charts/web/templates/web.yaml",
        &web("{{ if .Values.cache.on }}{{ .Values.replicas }}{{ else }}2{{ end }}"),
    );
    scratch.commit();
    scratch.replace("charts/web/values.yaml", "replicas: 3", "replicas: 1");
    assert_inconclusive(&scratch, "the dependency cache");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_overlay_with_a_remote_base_does_not_stop_those_beside_it() {
    let files = [
        ("web/prod/kustomization.yaml", "resources: [web.yaml]\n"),
        ("web/prod/web.yaml", &web(3)),
        ("edge/prod/kustomization.yaml", "resources: [edge.yaml, 'http://127.0.0.1:1/base.yaml']\n"),
        ("edge/prod/edge.yaml", &web(3).replace("web", "edge")),
    ];
    let Some(scratch) = has_tools().then(|| Scratch::repository(&files)) else { return };
    scratch.replace("web/prod/web.yaml", "example/web:1", "example/web:2");
    scratch.json(0, REVIEW);
    scratch.replace("edge/prod/edge.yaml", "replicas: 3", "replicas: 0");
    assert_inconclusive(&scratch, "edge/prod");
}

#[test]
fn a_folder_called_test_beside_production_is_an_environment() {
    let scratch = Scratch::repository(&[("manifests/prod/web.yaml", &web(3)), ("manifests/test/web.yaml", &web(3))]);
    scratch.replace("manifests/test/web.yaml", "replicas: 3", "replicas: 1");
    assert_scaled_down(&scratch, "");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn the_values_of_an_environment_are_found_beside_the_workflows_and_without_defaults() {
    let files = [(".github/environments/values.prod.yaml", "replicas: 3\n"), (".github/kind.yaml", &web(1))];
    let Some(scratch) = with_chart(&files) else { return };
    std::fs::remove_file(scratch.0.join("charts/web/values.yaml")).unwrap();
    scratch.commit();
    assert_eq!(names(&scratch), ["production/web"]);
    scratch.replace(files[0].0, "3", "1");
    assert_scaled_down(&scratch, "");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_pipeline_supplies_the_values_that_a_chart_lacks_and_overrides_none() {
    let needs = "{{ if not .Values.allowed }}{{ fail \"not allowed\" }}{{ end }}{{ $key := .Values.aws.key }}";
    let workflow =
        "run: helm upgrade web charts/web --set aws.key=\"${{ secrets.KEY }}\",allowed=true --set replicas=9\n";
    let files = [("charts/web/templates/needs.yaml", needs), (".github/workflows/deploy.yaml", workflow)];
    let Some(scratch) = with_chart(&files) else { return };
    scratch.replace("charts/web/values.yaml", "5", "3");
    scratch.commit();
    scratch.replace("charts/web/values.yaml", "3", "1");
    assert_scaled_down(&scratch, "");
    scratch.expect(0, "import charts/web --out results/web.ron");
    assert!(scratch.read("results/web.ron").contains("placeholders stand in"));
}

#[test]
fn a_deploy_script_matters_only_where_it_decides_what_is_deployed() {
    let script = "POOL=5\nhelm upgrade web . -f prod.yaml \\\n  --atomic --set size=$POOL --set image.tag=1\necho done\n\
                  kubectl scale deploy/jobs \\\n  --replicas=6\n";
    let scratch = Scratch::repository(&[("deploy.sh", script), ("k8s/web.yaml", &web(3))]);
    for (old, new) in [
        ("echo done", "docker build -f Other ."),
        ("tag=1", "tag=2"),
        ("--set size", "--set api.size=${{ secrets.TOKEN }} --set size"),
    ] {
        scratch.write("deploy.sh", &script.replace(old, new));
        scratch.json(0, REVIEW);
    }
    for (old, new) in [
        ("POOL=5", "POOL=1"),
        ("prod.yaml", "dev.yaml"),
        ("tag=1", "tag=1,pdb.enabled=false"),
        ("--atomic", "--force"),
        ("--atomic", "--atomic --set service.port=$PORT"),
        ("--atomic", "--atomic --set pool.name=$NAME"),
        ("--atomic", "--atomic --set hashtag=1"),
        ("replicas=6", "replicas=1"),
    ] {
        scratch.write("deploy.sh", &script.replace(old, new));
        assert_inconclusive(&scratch, "The change to deploy.sh was not read");
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_overlay_is_rendered_without_its_absent_or_encrypted_secrets() {
    let overlay = "resources: [web.yaml]\nsecretGenerator: [{name: web, envs: [.env]}]\ngenerators: [sops.yaml]\n";
    let sops = "apiVersion: viaduct.ai/v1\nkind: ksops\nmetadata: {name: keys}\n";
    let files = [("prod/kustomization.yaml", overlay), ("prod/sops.yaml", sops), ("prod/web.yaml", &web(3))];
    let Some(scratch) = has_tools().then(|| Scratch::repository(&files)) else { return };
    scratch.replace("prod/web.yaml", "replicas: 3", "replicas: 1");
    assert!(assert_scaled_down(&scratch, "")["notes"].to_string().contains("absent or encrypted"));
    scratch.commit();
    scratch.replace("prod/kustomization.yaml", "[.env]", "[.env, typo.env]");
    assert_inconclusive(&scratch, "absent or encrypted");
}

#[test]
fn a_number_that_loses_its_quotes_is_found_among_several_targets() {
    let quoted = web(3) + "          env: [{name: PAGE, value: '5'}]\n";
    let scratch = Scratch::repository(&[("envs/prod/web.yaml", &quoted), ("envs/dev/web.yaml", &quoted)]);
    scratch.replace("envs/prod/web.yaml", "'5'", "5");
    assert!(scratch.json(4, "review --base main .")["mistakes"].to_string().contains("must be a string"));
}
