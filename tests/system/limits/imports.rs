//! Tests the import of configuration and telemetry files at and beyond the size and nesting limits.

use std::fs::{self, File};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;

use super::{expect, repeated};
use crate::support::scratch::Scratch;

const COMPOSE: &str = "services:\n  web:\n    image: web\n";

fn deployments(count: usize) -> String {
    let template = "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: s#}\nspec: {template: {metadata: {labels: \
               {app: s#}}, spec: {containers: [{name: app, image: s#, readinessProbe: {httpGet: {port: 80}}}]}}, \
               selector: {matchLabels: {app: s#}}}\n";
    repeated(template, count)
}

#[test]
fn import_rejects_or_reports_files_that_exceed_its_limits() {
    let aliases = format!("a0: &a0 {}\n{}", "x".repeat(10_000), repeated("a@: &a@ [*a#, *a#, *a#]\n", 50));
    let nested = format!("{COMPOSE}    command: {}{}\n", "${A:-".repeat(20_000), "}".repeat(20_000));
    let extends = format!("services:\n{}  s40: {{image: web}}\n", repeated("  s#: {extends: s@}\n", 40));
    let defaults =
        format!("defaults d0\n{}listen a\n bind :80\n server a a:80\n", repeated("defaults d@ from d#\n", 5_000));
    let cases = [
        ("deep.yaml", format!("a: {}", "[".repeat(50_000)), 1, "more than 128 levels"),
        ("aliases.yaml", aliases, 1, "more than 100 MiB"),
        ("nginx.conf", "a {".repeat(50_000), 1, "more than 64 levels"),
        ("deep.json", format!("{{\"resourceSpans\": {}", "[".repeat(50_000)), 1, "at most 100 levels"),
        ("compose.yaml", nested, 0, "more than 32 levels"),
        ("compose.yaml", extends, 0, "more than 32 levels"),
        ("haproxy.cfg", defaults, 0, "more than 64 levels"),
    ];
    let scratch = Scratch::new("limits-imports", "empty", "");
    for (name, text, code, limit) in cases {
        scratch.write(name, &text);
        expect(&scratch, code, &format!("import {name}"), &[name, limit]);
    }
    for (name, limit) in [("huge.yaml", "256 MiB"), ("huge.log", "64 MiB")] {
        scratch.write(name, if name == "huge.yaml" { COMPOSE } else { "" });
        File::options().write(true).open(scratch.0.join(name)).unwrap().set_len(4 << 30).unwrap();
        expect(&scratch, 1, &format!("import {name}"), &[name, limit]);
    }
}

#[test]
fn exponentially_expanding_env_variables_hit_the_size_limit() {
    let scratch = Scratch::new("limits-variables", "compose.yaml", COMPOSE);
    let copies = repeated("B#=$A16\n", 5_000);
    scratch.write(".env", &format!("A0=0123456789\n{}{copies}", repeated("A@=$A#$A#\n", 16)));
    expect(&scratch, 0, "import compose.yaml", &[".env", "more than 16 MiB"]);
}

#[test]
fn import_does_not_loop_on_cyclic_folder_symlinks() {
    let scratch = Scratch::new("limits-links", "k8s/all.yaml", &deployments(1));
    for name in ["k8s/current", "k8s/latest"] {
        symlink(".", scratch.0.join(name)).unwrap();
    }
    expect(&scratch, 0, "import k8s", &["\"s0\": ("]);
}

#[test]
fn importing_over_a_thousand_deployments_keeps_every_probe_and_entry_point() {
    let scratch = Scratch::new("limits-stream", "all.yaml", &deployments(1_100));
    expect(&scratch, 0, "import all.yaml --out all.ron", &[]);
    let text = scratch.read("all.ron");
    assert_eq!([text.matches("endpoint: \"health\"").count(), text.matches("slo: ").count()], [1_100; 2]);
}

#[test]
fn a_large_kubernetes_list_and_many_yaml_aliases_are_imported() {
    let item = format!("- {{apiVersion: v1, kind: ConfigMap, metadata: {{name: c#}}, data: {{{}}}}}\n", "k: v");
    let list = format!("apiVersion: v1\nkind: List\nitems:\n{}{}", repeated(&item, 2_000), deployments(1));
    let scratch = Scratch::new("limits-list", "list.yaml", &list);
    expect(&scratch, 0, "import list.yaml", &["\"s0\": ("]);
    scratch.write("compose.yaml", &format!("x-a: &a {{image: web}}\nservices:\n{}", repeated("  s#: *a\n", 150)));
    expect(&scratch, 0, "import compose.yaml", &["\"s149\": ("]);
}

#[test]
fn import_writes_no_file_if_the_scenario_would_be_invalid() {
    let scratch = Scratch::new("limits-invalid", "compose.yaml", &format!("{COMPOSE}    scale: 4000000000\n"));
    expect(&scratch, 3, "import compose.yaml --out out/a.ron", &["the limit per service is 100000"]);
    scratch.write("compose.yaml", &COMPOSE.replace("web:", "a/b:"));
    expect(&scratch, 3, "import compose.yaml --out out/a.ron", &["none was written"]);
    assert_eq!(scratch.files("out"), []);
}

#[test]
fn the_imported_scenario_has_default_permissions_and_leaves_no_temporary_file() {
    let scratch = Scratch::new("limits-output", "compose.yaml", COMPOSE);
    expect(&scratch, 0, "import compose.yaml --out a.ron", &[]);
    let mode = |name: &str| fs::metadata(scratch.0.join(name)).unwrap().permissions().mode();
    assert_eq!((mode("a.ron"), scratch.files(".").len()), (mode("compose.yaml"), 2));
}

#[test]
fn import_finds_the_one_blocked_call_among_many_network_policies() {
    let service = "---\n{apiVersion: v1, kind: Service, metadata: {name: s#}, spec: {selector: {app: s#}, ports: \
                   [{port: 80}]}}\n";
    let policy = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p#}, spec: {podSelector: \
                  {}, ingress: [{from: [{podSelector: {matchExpressions: [{key: app, operator: In, values: [x, s#]}]}}]}]}}\n";
    let callers =
        deployments(1).replace("s0", "s#").replace("image:", "env: [{name: NEXT, value: 'http://s@'}], image:");
    let all = repeated(&[&callers, service, policy].concat(), 40).replace("[x, s17]", "[x]");
    let scratch = Scratch::new("limits-policies", "all.yaml", &all);
    expect(&scratch, 0, "import all.yaml --out all.ron --verbose", &["p39", "it blocks the calls of s17 to s18)"]);
}

#[test]
fn alert_rules_are_matched_to_the_right_service_among_many() {
    let rule =
        |name: &str, labels: &str| format!("  - {{alert: {name}, expr: 'http_requests_total{{{labels}}} > 0'}}\n");
    let rules = [
        rule("Job", "job=\"s17\""),
        rule("Pod", "pod=~\"s17-.*\""),
        rule("Unknown", "job=\"s40\""),
        rule("Unlabelled", "job=\"s17\", tenant=\"a\""),
    ];
    let scratch = Scratch::new("limits-rules", "all.yaml", &deployments(40));
    scratch.write("rules.yaml", &format!("groups:\n- name: all\n  rules:\n{}", rules.concat()));
    scratch.expect(0, "import all.yaml rules.yaml --out all.ron");
    let output = scratch.expect(0, "check all.ron");
    let is_named = ["Job", "Pod", "Unknown", "Unlabelled", "tenant"].map(|name| output.contains(name));
    assert_eq!(is_named, [false, false, true, true, true], "{output}");
}

#[test]
fn a_write_that_fails_halfway_leaves_no_file() {
    let scratch = Scratch::new("limits-full", "all.yaml", &deployments(20));
    let script = r#"trap '' XFSZ; ulimit -f 4; exec "$0" import all.yaml --out out/a.ron"#;
    let mut command = Command::new("sh");
    let output = command.args(["-c", script, env!("CARGO_BIN_EXE_gameday")]).current_dir(&scratch.0).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot write out/a.ron"), "{output:?}");
    assert_eq!((output.status.code(), scratch.files("out")), (Some(1), Vec::new()));
}
