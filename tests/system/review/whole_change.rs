//! Tests that a review judges a change as a whole, and that only settings which bear on resilience make it inconclusive.

use serde_json::Value;

use super::{SHOP, edited, review, scratch};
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
fn a_change_and_its_reverse_are_not_both_regressions() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let slow_probe = web(3).replace("periodSeconds: 2", "initialDelaySeconds: 20");
    assert_eq!(verdicts(&web(3).replace(PROBE, ""), &slow_probe), ["no_regression", "regression"]);
    let volume = "      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]\n---\n\
        {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}\n";
    let rolling = web(1) + volume;
    let [fix, reverse] =
        verdicts(&rolling, &edited(&rolling, "  selector:\n", "  strategy: {type: Recreate}\n  selector:\n"));
    assert!(fix != "regression" && reverse == "regression", "{fix} {reverse}");
}

#[test]
fn an_unrelated_gain_does_not_make_a_loss_pass() {
    if crate::support::skip_long("reviews") {
        return;
    }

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
fn traffic_is_conserved_if_a_route_gets_pods_of_its_own() {
    if crate::support::skip_long("reviews") {
        return;
    }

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
fn only_settings_that_bear_on_resilience_are_inconclusive() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let map = |text: &str| {
        format!(
            "---\n{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a}}, data: {{a.ini: \"x = 1\\n{text}\\n\"}}}}\n"
        )
    };
    // kubectl accepts a `|` below its key.
    let block = |text: &str| {
        format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\ndata:\n  page:\n  |\n    <html>\n    Retry {text}\n"
        )
    };
    let foreign = |spec: &str| {
        format!("---\n{{apiVersion: example.com/v1, kind: Widget, metadata: {{name: a}}, spec: {spec}}}\n")
    };
    let default_priority = "---\n{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: a}, value: 9, globalDefault: true}\n";
    let mount = "      volumes: [{name: a, csi: {driver: a, volumeAttributes: {secretProviderClass: keys}}}]\n";
    let provider =
        "---\n{apiVersion: secrets-store.csi.x-k8s.io/v1, kind: SecretProviderClass, metadata: {name: keys}}\n";
    let heap = |size: &str| format!("          env: [{{name: JAVA_OPTS, value: -Xmx{size}}}]\n");
    let ingress = |backend: &str| {
        format!(
            "---\n{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: a}},\n  \
             spec: {{rules: [{{http: {{paths: [{{path: /, pathType: Prefix{backend}}}]}}}}]}}}}\n"
        )
    };
    let old_ingress = ingress(", backend: {serviceName: web, servicePort: 8080}");
    let gpus = |count: u32| format!("          resources: {{limits: {{nvidia.com/gpu: {count}}}}}\n");
    for (old, new, verdict) in [
        (String::new(), "          env: [{name: BANNER_TEXT, value: hello}]\n".to_owned(), "no_regression"),
        (
            String::new(),
            "          env: [{name: PAY_URL, value: 'https://example.com'}]
"
            .to_owned(),
            "inconclusive",
        ),
        (String::new(), "          imagePullPolicy: \"Always\"# Without a space.\n".to_owned(), "no_regression"),
        (String::new(), "          args: [--colour, blue]\n".to_owned(), "no_regression"),
        (map("title = a"), map("title = b"), "no_regression"),
        (block("a"), block("b"), "no_regression"),
        (foreign("{colour: red}"), foreign("{colour: blue}"), "no_regression"),
        (String::new(), "          env: [{name: UPSTREAM_TIMEOUT, value: '1'}]\n".to_owned(), "inconclusive"),
        (heap("1g"), heap("64m"), "inconclusive"),
        (String::new(), heap("64m"), "inconclusive"),
        (String::new(), default_priority.to_owned(), "inconclusive"),
        (String::new(), "          args: [--max-conns, '2']\n".to_owned(), "inconclusive"),
        (String::new(), "          envFrom: [{configMapRef: {name: elsewhere}}]\n".to_owned(), "inconclusive"),
        (map("pool_size = 20"), map("pool_size = 2"), "inconclusive"),
        (map("pool:\\n  max: 20"), map("pool:\\n  max: 2"), "inconclusive"),
        (foreign("{resources: {storage: 1Gi}}"), foreign("{resources: {storage: 2Gi}}"), "no_regression"),
        (gpus(1), gpus(4), "inconclusive"),
        (foreign("{}"), foreign("{}").replace("/v1", "/v2"), "inconclusive"),
        (old_ingress.replace("/v1", "/v1beta1"), old_ingress.clone(), "regression"),
        ("      imagePullSecrets: [{name: registry}]\n".to_owned(), String::new(), "inconclusive"),
        (ingress(", backend: {service: {name: web, port: {number: 8080}}}"), ingress(""), "inconclusive"),
        (mount.to_owned() + provider, mount.to_owned(), "inconclusive"),
        (foreign("{replicas: 3}"), foreign("{replicas: 1}"), "inconclusive"),
    ] {
        let (_, found) = review(&scratch(), &(web(3) + &old), &(web(3) + &new), "");
        assert!(found["verdict"] == verdict && found["changes"].as_array().unwrap().len() == 1, "{new}: {found:#}");
    }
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
fn an_unchanged_gap_puts_only_a_related_change_in_doubt_until_it_is_accepted() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let review = "review --base main . --fail-on-inconclusive";
    let more = "          env: [{name: MAX_CONCURRENT_JOBS, value: '10'}]\n          resources: {limits: {cpu: 4}}\n";
    let scratch = Scratch::repository(&[("web.yaml", &(web(3) + more))]);
    let passes = |old: &str, new: &str| {
        scratch.replace("web.yaml", old, new);
        assert!(scratch.json(0, review)["notes"].to_string().contains("than the change: 1"));
        scratch.commit();
    };
    passes("seconds: 5", "seconds: 6");
    passes("cpu: 4", "cpu: 4500m");
    scratch.replace("web.yaml", "replicas: 3", "replicas: 6");
    let doubts = scratch.json(4, review)["doubts"].to_string();
    let id = doubts.split(' ').find(|word| word.starts_with("gap-")).expect(&doubts);
    scratch.write("gameday.ron", &format!("(accepted: {{{id:?}: \"It has no jobs yet.\"}})"));
    scratch.replace("web.yaml", "kind: Deployment", "# Another line.\nkind: Deployment");
    assert!(scratch.json(0, review)["notes"].to_string().contains("It has no jobs yet."));
    scratch.replace("web.yaml", "value: '10'", "value: '2'");
    assert_eq!(scratch.json(4, review)["verdict"], "inconclusive");
}

#[test]
fn words_in_the_name_of_a_file_do_not_excuse_its_gap() {
    let file = "create unless it exists.yaml";
    let gap = "          env: [{name: MAX_CONCURRENT_JOBS, value: '10'}]\n";
    let scratch = Scratch::repository(&[(file, &(web(3) + gap))]);

    scratch.replace(file, "replicas: 3", "replicas: 6");

    let doubts = scratch.json(4, "review --base main . --fail-on-inconclusive")["doubts"].to_string();
    assert!(doubts.contains("MAX_CONCURRENT_JOBS"), "{doubts}");
}

#[test]
fn a_gain_in_the_drills_does_not_pass_beside_a_gap_that_can_undo_it() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let pooled = |replicas: u32| web(replicas) + "          env: [{name: DB_MAX_CONNECTIONS, value: '30'}]\n";
    assert!(review(&scratch(), &pooled(1), &pooled(2), "").1["doubts"].to_string().contains("DB_MAX_CONNECTIONS"));
    let volume = "      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]\n";
    let rolling = web(1) + "          volumeMounts: [{name: data, mountPath: /data}]\n" + volume;
    let recreate = edited(&rolling, "  selector:", "  strategy: {type: Recreate}\n  selector:");
    assert_ne!(review(&scratch(), &recreate, &rolling, "").1["verdict"], "no_regression");
}

#[test]
fn a_rule_that_every_node_meets_is_no_regression() {
    let rule = "      affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: \
                [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}\n";
    let (_, found) = review(&scratch(), &web(3), &(web(3) + rule), "");
    assert_eq!(found["drills"], Value::Array(Vec::new()), "{found:#}");
}

#[test]
fn losing_the_hint_at_an_ingress_controller_is_no_regression_but_another_class_is_a_doubt() {
    let hint = "nginx.ingress.kubernetes.io/custom-http-errors: '418'";
    let old = web(3)
        + "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}\n"
        + &format!(
            "---\n{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: web, annotations: {{a: b, {hint}}}}},\n  \
             spec: {{ingressClassName: public, defaultBackend: {{service: {{name: web, port: {{number: 8080}}}}}}}}}}\n"
        );
    for (from, to) in [(hint, ""), ("public", "internal"), ("ingressClassName: public,", "")] {
        assert_eq!(review(&scratch(), &old, &edited(&old, from, to), "").1["verdict"], "inconclusive", "{from}");
    }
}

#[test]
fn the_requests_that_a_second_replica_can_hold_do_not_count_against_it() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let caller = |replicas: u32| web(replicas) + "          env: [{name: PAY_URL, value: 'https://example.com'}]\n";
    assert_eq!(verdicts(&caller(1), &caller(2)), ["no_regression", "regression"]);
}

#[test]
fn removing_a_service_that_only_guessed_clients_call_is_inconclusive() {
    let both = format!("{}---\n{}", web(3), web(3).replace("web", "docs"));
    assert_eq!(review(&scratch(), &both, &web(3), "").1["verdict"], "inconclusive");
}

#[test]
fn a_removed_workload_does_not_keep_other_changes_from_being_tested_with_other_guesses() {
    if crate::support::skip_long("reviews") {
        return;
    }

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
fn taking_files_or_privileges_from_a_process_has_a_condition() {
    if crate::support::skip_long("reviews") {
        return;
    }

    let context = |fields: &str| format!("          securityContext: {{{fields}}}\n");
    let volume = "      volumes: [{name: a, emptyDir: {}}]\n";
    let mounts = |mounts: &str| format!("          volumeMounts: [{mounts}]\n{volume}");
    let (tmp, cache) = ("{name: a, mountPath: /tmp}", "{name: a, mountPath: /cache, subPath: c}");
    let has_condition = |old: &str, new: &str| {
        let (_, found) = review(&scratch(), &(web(3) + old), &(web(3) + new), "");
        let has_condition = found["changes"].to_string().contains("it is safe only if");
        assert_eq!(found["verdict"], if has_condition { "inconclusive" } else { "no_regression" }, "{found:#}");
        has_condition
    };
    for (loose, tight) in [
        (String::new(), context("readOnlyRootFilesystem: true")),
        (context("capabilities: {drop: [MKNOD]}"), context("capabilities: {drop: [MKNOD, CHOWN]}")),
        (context("capabilities: {add: [NET_ADMIN]}"), String::new()),
        (context("privileged: true"), context("privileged: false")),
        (mounts(&format!("{tmp}, {cache}")), mounts(tmp)),
        (mounts(tmp), mounts("{name: a, mountPath: /tmp, readOnly: true}")),
        (volume.to_owned(), volume.replace("emptyDir: {}", "hostPath: {path: /home/a}")),
    ] {
        assert!(has_condition(&loose, &tight) && !has_condition(&tight, &loose), "{loose}{tight}");
    }
    assert!(has_condition("", &context("runAsUser: 1000")) && has_condition(&context("runAsUser: 1000"), ""));
    assert!(!has_condition("", &context("readOnlyRootFilesystem: false, allowPrivilegeEscalation: false")));
    assert!(!has_condition(&mounts(tmp), &mounts(tmp).replace("name: a", "name: b")));
}

#[test]
fn a_first_cpu_limit_has_a_condition_because_the_cores_without_it_are_a_guess() {
    let (_, found) = review(&scratch(), &web(3), &(web(3) + "          resources: {limits: {cpu: 200m}}\n"), "");
    assert_eq!(found["verdict"], "inconclusive", "{found:#}");
    assert!(found["doubts"].to_string().contains("never needs more CPU than"), "{found:#}");
}

#[test]
fn the_repair_of_a_chart_that_did_not_render_is_not_blocked() {
    if !has_tools() {
        return;
    }
    let chart = ("chart/Chart.yaml", "{apiVersion: v2, name: web, version: 1.0.0}");
    let scratch = Scratch::repository(&[chart, ("chart/templates/web.yaml", &(web(3) + "{{ if }}"))]);
    scratch.write("chart/templates/web.yaml", &web(3));
    assert!(scratch.json(0, "review --base main .")["doubts"].to_string().contains("not reviewed in the old version"));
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
fn a_job_that_fewer_nodes_can_run_gets_a_condition() {
    let job = |pod: &str, container: &str| {
        format!(
            "{}---\n{{apiVersion: batch/v1, kind: CronJob, metadata: {{name: n}}, spec: {{schedule: '0 3 * * *', jobTemplate: \
             {{spec: {{template: {{spec: {{restartPolicy: Never, {pod} containers: [{{{container} name: j, image: j}}]}}}}}}}}}}}}\n",
            web(3)
        )
    };
    let limit = |own: &str| job("", &format!("resources: {{limits: {{{own}}}}},"));
    let [plain, selected, tolerant] =
        ["", "nodeSelector: {pool: batch},", "tolerations: [{key: batch, operator: Exists}],"].map(|own| job(own, ""));
    for (old, new, has_condition) in [
        (&limit("nvidia.com/gpu: 1"), &limit("nvidia.com/gpu: 8"), true),
        (&limit("cpu: 1"), &limit("cpu: 1, hugepages-2Mi: 1Gi"), true),
        (&plain, &limit("amd.com/gpu: 1"), true),
        (&plain, &selected, true),
        (&tolerant, &plain, true),
        (&tolerant, &tolerant.replace("Exists", "Exists, effect: NoExecute"), true),
        (&limit("cpu: 1"), &limit("cpu: 2"), false),
        (&selected, &plain, false),
        (&plain, &tolerant, false),
    ] {
        let (_, found) = review(&scratch(), old, new, "");
        assert_eq!(found["verdict"], if has_condition { "inconclusive" } else { "no_regression" }, "{new}: {found:#}");
        assert_eq!(found.to_string().contains("only if a node can still run the job"), has_condition, "{new}");
    }
}

#[test]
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

#[test]
fn a_changed_setting_that_the_chart_does_not_render_is_no_pass() {
    if !crate::support::repository::has_tools() {
        return;
    }
    let scratch = Scratch::repository(&[("chart/values-production.yaml", "banner: a\ndb: {replicas: 3}\n")]);
    scratch.add_chart("chart", "1.0.0", 3);
    scratch.commit();
    let review = "review --base main . --fail-on-inconclusive";
    scratch.replace("chart/values-production.yaml", "banner: a", "banner: b");
    scratch.json(0, review);
    scratch.replace("chart/values-production.yaml", "replicas: 3", "replicas: 1");
    assert!(
        scratch.json(4, review)["doubts"].to_string().contains("changes `db.replicas`, but the chart renders the same")
    );
}
