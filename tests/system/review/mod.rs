//! Tests `gameday review` and assumptions files.

mod added_backends;
mod applying;
mod changes;
mod classes;
mod coincidences;
mod data_files;
mod data_stores;
mod guesses;
mod messages;
mod other_targets;
mod references;
mod regions;
mod replaced_addresses;
mod routes_and_updates;
mod standing_errors;
#[cfg(unix)]
mod symbolic_links;
mod unasked_targets;
mod whole_change;

use std::process::Command;

use serde_json::Value;

use crate::support::scratch::Scratch;

const SHOP: &str = include_str!("shop.yaml");
const ASSUMED: &str = r#"Assumptions(
    workloads: { "customers": (rate: "20/s") },
    services: {
        "web": (endpoints: { "request": [Work("3ms"), Call(to: "orders/create")] }),
        "orders": (replicas: 9, pod: (startup: "8s"), endpoints: { "create": [Work("7ms")] }),
    },
    expect: [(slo: "customers", good: "99.5%", within: "800ms")],
)"#;

fn scratch() -> Scratch {
    Scratch::new(&std::thread::current().name().unwrap_or("review").replace(':', "-"), "shop.yaml", SHOP)
}

fn edited(text: &str, old: &str, new: &str) -> String {
    assert_eq!(text.matches(old).count(), 1, "{old}");
    text.replace(old, new)
}

fn json(scratch: &Scratch, arguments: &str) -> (i32, Value) {
    let output = scratch.run(&arguments.split_whitespace().chain(["--format", "json"]).collect::<Vec<_>>());
    let stderr = String::from_utf8_lossy(&output.stderr);
    (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{stderr}")))
}

/// Reviews two versions of a manifest. The exit code 4 means a regression, unless `options` has
/// `--fail-on-inconclusive`.
fn review(scratch: &Scratch, old: &str, new: &str, options: &str) -> (i32, Value) {
    scratch.write("old.yaml", old);
    scratch.write("new.yaml", new);
    let gate = if options.contains("--fail-on-inconclusive") { "" } else { "--allow-inconclusive" };
    json(scratch, &format!("review old.yaml new.yaml {gate} {options}"))
}

fn classes(review: &Value) -> Vec<&str> {
    review["changes"].as_array().unwrap().iter().map(|change| change["class"].as_str().unwrap()).collect()
}

#[test]
fn review_warns_if_the_clone_lacks_the_merge_base() {
    let scratch = scratch();
    let git = |arguments: &str| {
        let identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
        let output = Command::new("git").current_dir(&scratch.0).args(identity).args(arguments.split(' ')).output();
        assert!(output.unwrap().status.success(), "{arguments}");
    };
    let warns = || scratch.expect(0, "review --base main shop.yaml").contains("--unshallow");
    ["init -q -b main", "add .", "commit -q -m shop"].into_iter().for_each(git);
    assert!(!warns());
    ["checkout -q --orphan shallow", "commit -q -m branch"].into_iter().for_each(git);
    assert!(warns());
}

#[test]
#[ignore = "long suite: reviews"]
fn review_reads_the_old_version_from_git_without_changing_the_work_tree() {
    let scratch = scratch();
    let git = |arguments: &str| {
        let identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
        let output = Command::new("git").current_dir(&scratch.0).args(identity).args(arguments.split(' ')).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    scratch.write("deploy/shop.yaml", SHOP);
    ["init -q -b main", "add .", "commit -q -m shop"].iter().for_each(|arguments| drop(git(arguments)));
    scratch.write("deploy/shop.yaml", &edited(SHOP, "    timeout: 2s\n", ""));
    let (code, found) = json(&scratch, "review --base main deploy --junit j.xml --github-summary s.md");
    assert_eq!((code, &found["changes"][0]["file"]), (4, &"deploy/shop.yaml".into()), "{found:#}");
    assert_eq!(git("status --short -uno"), " M deploy/shop.yaml\n");
    assert!(
        roxmltree::Document::parse(&scratch.read("j.xml"))
            .unwrap()
            .descendants()
            .any(|node| node.has_tag_name("failure"))
    );
    assert!(scratch.read("s.md").starts_with("## gameday review: regression\n"));
    let command: Vec<&str> = found["findings"][0]["command"].as_str().unwrap().split(' ').skip(1).collect();
    assert_eq!(scratch.code_and_output(&command).0, 0);
    scratch.write("new.env", "N=1\n");
    scratch.write("compose.yaml", "services: {web: {image: web}}");
    ["add compose.yaml", "commit -q -m compose"].iter().for_each(|arguments| drop(git(arguments)));
    assert!(
        scratch
            .code_and_output(&["review", "--base", "main", "compose.yaml", "--env-file", "new.env"])
            .1
            .contains("new.env is new")
    );
    assert!(scratch.code_and_output(&["review", "--base", "nope", "deploy"]).1.contains("no branch or commit nope"));
}

#[test]
fn review_lists_an_unmodelled_change_without_revealing_secret_values() {
    let scratch = scratch();
    let old = format!("{SHOP}---\napiVersion: example.com/v1\nkind: Widget\nmetadata: {{name: a}}\n");
    let new = edited(&old, "env: [", "env: [{name: TOKEN, value: hunter2}, ") + "\"@team`<b>\": 1\n\"<i>\": 1\n";
    let (code, found) = review(&scratch, &old, &new, "--fail-on-inconclusive");
    assert_eq!((code, &found["verdict"], &found["runs"]), (0, &"no_regression".into(), &0.into()), "{found:#}");
    assert!(found["changes"].as_array().unwrap().iter().all(|change| change["is_modelled"] == false));
    let comment = scratch.read("results/review/review.md");
    assert!(comment.contains("env[TOKEN]` added") && !(comment.clone() + &found.to_string()).contains("hunter2"));
    assert!(comment.split('`').step_by(2).all(|prose| !prose.contains(['@', '<'])), "{comment}");
}

#[test]
fn reviewing_two_scenario_files_reports_the_changed_field_and_line() {
    let scratch = scratch();
    let old = r#"Scenario(name: "a", duration: "1min", workloads: { "users": (to: "web", rate: "10/s") },
        services: { "web": (replicas: 3, endpoints: { "get": [Work("5ms")] }) })"#;
    scratch.write("old.ron", old);
    scratch.write("new.ron", &edited(old, "replicas: 3", "replicas: 1"));
    let (code, found) = json(&scratch, "review old.ron new.ron");
    let change = &found["changes"][0];
    assert_eq!((code, &change["field"], &change["line"]), (4, &"services.web.replicas".into(), &2.into()), "{found:#}");
    assert_eq!(found["cost"][1]["replicas"], 1.0);
    let (code, found) = json(&scratch, "review old.ron new.ron --budget 1ms --out stopped --allow-inconclusive");
    assert_eq!((code, &found["verdict"]), (1, &"inconclusive".into()));
}

#[test]
#[ignore = "long suite: reviews"]
fn an_assumptions_file_overrides_guessed_values_but_not_configured_ones() {
    let scratch = scratch();
    scratch.write("a.ron", ASSUMED);
    let (code, found) = review(&scratch, SHOP, &edited(SHOP, "timeout: 2s", "timeout: 100ms"), "--assume a.ron");
    assert_eq!(code, 4, "{found:#}");
    let (_, output) = scratch.code_and_output(&["import", "old.yaml", "--assume", "a.ron", "--out", "s.ron"]);
    assert!(output.contains("a.ron:5: services.orders.replicas is not used"), "{output}");
    let text = scratch.read("s.ron");
    for part in ["rate: \"20/s\",\n", "startup: \"8s\",\n", "replicas: 3", "\"orders/create\"", "Timeout(", "800ms"] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn measurements_saved_as_assumptions_are_applied_to_a_later_import() {
    let scratch = scratch();
    let line = |at: u32| {
        format!(
            "::1 - - [10/Oct/2025:13:{:02}:{:02} +0000] \"GET /cart HTTP/1.1\" 200 512 0.025\n",
            at / 180,
            at / 3 % 60
        )
    };
    scratch.write("access.log", &(0..540).map(line).collect::<String>());
    let (code, output) = scratch.code_and_output(&[
        "import",
        "shop.yaml",
        "access.log",
        "--write-assumptions",
        "a.ron",
        "--out",
        "one.ron",
    ]);
    assert_eq!(code, 0, "{output}");
    scratch.code_and_output(&["import", "shop.yaml", "--assume", "a.ron", "--out", "two.ron"]);
    let digest = |file: &str| json(&scratch, &format!("run {file} --no-report")).1["digest"].clone();
    assert!(digest("one.ron").is_string() && digest("one.ron") == digest("two.ron"), "{}", scratch.read("a.ron"));
    let ranges = |file: &str| {
        Vec::from_iter(scratch.read(file).lines().filter(|own| own.contains("range:")).map(|own| own.trim().to_owned()))
    };
    assert!(!ranges("one.ron").is_empty() && ranges("one.ron") == ranges("two.ron"), "{}", scratch.read("two.ron"));
}

#[test]
fn review_traces_a_regression_to_its_line_in_a_mounted_nginx_configuration() {
    let scratch = scratch();
    let compose = r#"services:
  nginx: {image: nginx, ports: ["80:80"], volumes: ["./nginx.conf:/etc/nginx/nginx.conf"], restart: always}
  a: {image: shop, restart: always}
  b: {image: shop, restart: always}"#;
    let nginx = "events {}\nhttp {\nupstream u { server a:80; server b:80; }\nserver { listen 80; location / {\n\
                 proxy_pass http://u;\n} }\n}\n";
    for (side, text) in [("old", nginx.to_owned()), ("new", edited(nginx, "u;\n", "u;\nproxy_next_upstream off;\n"))] {
        scratch.write(&format!("{side}/compose.yaml"), compose);
        scratch.write(&format!("{side}/nginx.conf"), &text);
    }
    let (code, found) = json(&scratch, "review old new");
    let change = &found["changes"][found["findings"][0]["changes"][0].as_u64().unwrap() as usize];
    assert_eq!((code, &change["file"], &change["line"]), (4, &"new/nginx.conf".into(), &6.into()), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_change_that_no_drill_tests_is_not_assessed_but_an_unreadable_file_is_no_pass() {
    let scratch = scratch();
    let without_ingress = SHOP.split_once("---\n").unwrap().1;
    assert_eq!(classes(&review(&scratch, SHOP, without_ingress, "").1), ["not_assessed"]);
    let https = edited(SHOP, "path: /ready,", "path: /ready, scheme: HTTPS,");
    assert_eq!(classes(&review(&scratch, SHOP, &https, "").1), ["not_assessed"]);
    for (side, replicas) in [("a", 3), ("b", 1)] {
        scratch.write(&format!("{side}/shop.yaml"), SHOP);
        scratch.write(
            &format!("{side}/x.yaml"),
            &format!("apiVersion: apps/v1\nkind: Deployment\nspec: {{replicas: {replicas}\n"),
        );
    }
    assert_eq!(json(&scratch, "review a b").1["verdict"], "inconclusive");
    for (name, rate) in [("slow", 5), ("fast", 5000)] {
        let workloads = format!(r#"workloads: {{ "users": (to: "web", rate: "{rate}/s") }}"#);
        let text = format!(
            r#"Scenario(name: "a", duration: "1min", services: {{ "web": (endpoints: {{ "get": [] }}) }}, {workloads})"#
        );
        scratch.write(&format!("{name}.ron"), &text);
    }
    assert_eq!(json(&scratch, "review slow.ron fast.ron").1["verdict"], "inconclusive");
}

#[test]
fn review_tests_a_change_to_declared_node_pools_on_every_service() {
    let scratch = scratch();
    let old = r#"Scenario(name: "a", duration: "1min", regions: { "eu": (zones: 3) },
        nodes: { "all": (count: 6, cpu: "8", memory: "8GiB", zones: [0, 1, 2]) },
        workloads: { "users": (to: "web", rate: "10/s") },
        services: {
            "web": (replicas: 3, endpoints: { "get": [Work("5ms")] }),
            "other": (queue: 100, endpoints: { "get": [] }),
        })"#;
    scratch.write("old.ron", old);
    scratch.write("new.ron", &edited(&edited(old, "[0, 1, 2]", "[0]"), "queue: 100", "queue: 101"));
    assert_eq!(json(&scratch, "review old.ron new.ron").0, 4);
}

#[test]
#[ignore = "long suite: reviews"]
fn fixing_one_broken_selector_does_not_hide_a_newly_broken_one() {
    let old = edited(SHOP, "{selector: {app: web},", "{selector: {app: wep},");
    let new = edited(SHOP, "  selector: {app: orders}", "  selector: {app: order}");
    let (code, found) = review(&scratch(), &old, &new, "");
    assert!(code == 4 && found["mistakes"].to_string().contains("orders"), "{found:#}");
}

#[test]
fn review_reports_disabling_the_compose_restart_policy_as_a_regression() {
    let scratch = scratch();
    let old = "services:\n  web: {image: shop, ports: ['80'], restart: always, deploy: {replicas: 2}}\n";
    let (code, found) = review(&scratch, old, &edited(old, "always", "'no'"), "");
    assert!(code == 4 && found["findings"].to_string().contains("kill of all replicas"), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_renamed_service_is_compared_with_its_predecessor() {
    let scratch = scratch();
    let renamed = SHOP.replace("orders", "sales");
    let (code, found) = review(&scratch, SHOP, &edited(&renamed, "replicas: 3", "replicas: 1"), "");
    let blamed = &found["changes"][found["findings"][0]["changes"][0].as_u64().unwrap() as usize];
    assert_eq!((code, &blamed["field"], &blamed["line"]), (4, &"spec.replicas".into(), &44.into()), "{found:#}");
    let deployment = edited(SHOP, "Deployment\nmetadata: {name: orders}", "Deployment\nmetadata: {name: sales}");
    let (_, found) = review(&scratch, SHOP, &deployment, "");
    assert!(found["verdict"] == "no_regression" && found["notes"].to_string().contains("sales was"), "{found:#}");
    assert_eq!(review(&scratch, SHOP, &renamed, "").1["verdict"], "no_regression");
}

#[test]
fn review_passes_an_equivalent_cpu_notation_and_a_new_log_level() {
    let new = edited(SHOP, "{requests: {cpu: 500m}", "{requests: {cpu: 0.5}");
    let (_, found) = review(&scratch(), SHOP, &edited(&new, "env: [", "env: [{name: LOG_LEVEL, value: info}, "), "");
    assert_eq!((&found["verdict"], found["changes"].as_array().unwrap().len()), (&"no_regression".into(), 1));
}

#[test]
#[ignore = "long suite: reviews"]
fn a_review_is_inconclusive_if_passing_depends_on_a_guessed_value() {
    let scratch = scratch();
    let deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: api}\nspec: {replicas: 3, \
        selector: {matchLabels: {app: api}}, template: {metadata: {labels: {app: api}}, spec: {containers: [{name: api, \
        image: golang, ports: [{containerPort: 80}], readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}, \
        lifecycle: {preStop: {sleep: {seconds: 15}}}}]}}}\n";
    let budget = "---\napiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: api}\n\
        spec: {maxUnavailable: 1, selector: {matchLabels: {app: api}}}\n";
    let (_, found) = review(&scratch, &format!("{deployment}{budget}"), deployment, "");
    let decisive = &found["guesses"]["decisive"][0];
    assert_eq!(
        (&found["verdict"], &decisive["guess"]),
        (&"inconclusive".into(), &"start-up times".into()),
        "{found:#}"
    );
    let nginx = "events {}\nhttp { limit_req_zone $binary_remote_addr zone=z:1m rate=50r/s;\n\
        server { location / { limit_req zone=z burst=20 nodelay; proxy_pass http://app:80; } } }\n";
    scratch.write("old.conf", nginx);
    scratch.write("new.conf", &edited(nginx, "50r/s", "2r/s"));
    assert!(json(&scratch, "review old.conf new.conf").1["doubts"].to_string().contains("clients are a guess"));
}

#[test]
fn a_sharded_review_gives_the_same_result_as_a_single_process() {
    let scratch = scratch();
    let old = "services:\n  web: {image: shop, ports: ['80'], restart: always, deploy: {replicas: 3}}\n";
    let (_, alone) = review(&scratch, old, &edited(old, "replicas: 3", "replicas: 1"), "--threads 1");
    let shared = || json(&scratch, "review old.yaml new.yaml --shard auto --out shared").1.to_string();
    let shards =
        std::thread::scope(|scope| [scope.spawn(shared), scope.spawn(shared)].map(|thread| thread.join().unwrap()));
    assert_eq!(alone["verdict"], "regression");
    assert!(shards.iter().all(|shard| *shard == alone.to_string().replace("results/review/", "shared/")), "{shards:?}");
}

const COMPOSE: &str = r#"services:
  web:
    image: shop
    ports: ["80"]
    restart: always
    deploy: {replicas: 3}
    environment: {DATABASE_URL: "postgres://db/shop", DB_POOL_SIZE: "20"}
  db: {image: postgres, restart: always}
"#;

#[test]
#[ignore = "long suite: reviews"]
fn a_renamed_compose_service_is_compared_field_by_field() {
    let scratch = scratch();
    let renamed = edited(COMPOSE, "  web:", "  site:");
    assert_eq!(review(&scratch, COMPOSE, &renamed, "").1["verdict"], "no_regression");
    let (code, found) = review(&scratch, COMPOSE, &edited(&renamed, "    restart: always\n", ""), "");
    let blamed = &found["changes"][found["findings"][0]["changes"][0].as_u64().unwrap() as usize];
    assert_eq!((code, &blamed["field"]), (4, &"services.site.restart".into()), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn pools_that_exceed_the_connection_limit_are_reported() {
    let (_, found) = review(&scratch(), COMPOSE, &edited(COMPOSE, "\"20\"", "\"60\""), "--cap 10");
    assert!(found["doubts"].to_string().contains("180 connections to db, which accepts 97"), "{found:#}");
}
