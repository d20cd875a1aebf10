//! Tests the patches of `gameday audit` for sidecars and for the templates of charts.

use crate::support::repository::{BUDGET, HOOK, has_tools, web};
use crate::support::scratch::Scratch;

const SERVICE: &str = "---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}}
";
const FRONT: &str = "        - name: front
          image: example/door:1
          ports: [{containerPort: 80}]
";

/// A template with a literal replica count, no probe and no hook. Its container ends with a block from the values.
const TEMPLATE: &str = "\u{feff}{{- /* The shop:
it has one container. */ -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Chart.Name }}
spec:
  replicas: 1 # One.
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      containers:
        - name: {{ .Chart.Name }}
          image: \"example/web:{{ .Values.tag }}\"
          ports: [{containerPort: 8080}]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
";

/// Applies the patch of the audit, and returns the kinds of the findings that it is for, in alphabetical order.
fn apply_patch(scratch: &Scratch) -> Vec<String> {
    let audit = scratch.json(99, "audit --patch results/remedies.diff");
    let patched = audit["findings"].as_array().unwrap().iter().filter(|finding| finding["remedy"]["is_patch"] == true);
    let mut kinds = Vec::from_iter(patched.map(|finding| finding["kind"].as_str().unwrap().to_owned()));
    assert!(!kinds.is_empty(), "{audit:#}");
    scratch.git("apply results/remedies.diff");
    kinds.sort();
    kinds
}

fn chart(template: &str) -> Scratch {
    Scratch::repository(&[
        ("chart/Chart.yaml", "apiVersion: v2\nname: web\nversion: 1.0.0\n"),
        ("chart/values.yaml", "tag: 1\ncount: 1\nresources: {requests: {cpu: 100m}}\n"),
        ("chart/templates/web.yaml", template),
    ])
}

#[test]
#[ignore = "long suite: commands"]
fn the_container_that_owns_the_port_gets_the_hook() {
    let delayed = r#"command: [sh, "-c", "sleep 10; nginx -s quit"]"#;
    let block = "          lifecycle:\n            preStop:\n              exec:\n                command:\n                \
                 - nginx\n                - -s\n                - quit\n";
    for (hook, expected) in [
        ("", "seconds: 10"),
        ("          lifecycle: {preStop: {exec: {command: [nginx, -s, quit]}}}\n", delayed),
        (block, delayed),
    ] {
        let scratch = Scratch::repository(&[("web.yaml", &[&web(3), FRONT, hook, SERVICE, BUDGET].concat())]);
        assert_eq!(apply_patch(&scratch), ["no-pre-stop"], "{hook}");

        let patched = scratch.read("web.yaml");
        let (application, front) = patched.split_once(FRONT).unwrap();
        assert!(application.ends_with(HOOK) && front.contains(expected), "{patched}");
        scratch.json(0, "audit --allow-inconclusive");
    }
}

#[test]
#[ignore = "long suite: commands"]
fn the_literal_text_of_a_template_is_patched() {
    if !has_tools() {
        return;
    }

    let scratch = chart(&(TEMPLATE.to_owned() + BUDGET));
    assert_eq!(apply_patch(&scratch), ["no-pre-stop", "no-readiness-probe", "single-replica"]);
    assert_eq!(scratch.git("status --short"), " M chart/templates/web.yaml\n");

    let patched = scratch.read("chart/templates/web.yaml");
    assert!(TEMPLATE.replace("1 # One.", "2 # One.").lines().all(|line| patched.contains(line)), "{patched}");
    assert_eq!(scratch.json(0, "audit")["verdict"], "pass");
}

#[test]
#[ignore = "long suite: commands"]
fn an_action_of_a_template_is_never_overwritten() {
    if !has_tools() {
        return;
    }

    let scratch = chart(&(TEMPLATE.replace("1 # One.", "{{ .Values.count }}") + BUDGET));
    assert_eq!(apply_patch(&scratch), ["no-pre-stop", "no-readiness-probe"]);
    assert!(scratch.read("chart/templates/web.yaml").contains("  replicas: {{ .Values.count }}\n"));
}

#[test]
#[ignore = "long suite: commands"]
fn a_new_budget_for_a_chart_is_shown_but_is_no_patch() {
    if !has_tools() {
        return;
    }

    let scratch = chart(&web(3).replace(HOOK, ""));
    assert_eq!(apply_patch(&scratch), ["no-pre-stop"]);
    let audit = scratch.json(99, "audit --patch results/remedies.diff");
    let [finding] = &audit["findings"].as_array().unwrap()[..] else { panic!("{audit:#}") };
    assert!(finding["kind"] == "no-disruption-budget" && finding["remedy"]["is_patch"] == false, "{audit:#}");
    assert_eq!(scratch.read("results/remedies.diff"), "");
}
