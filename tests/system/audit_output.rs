//! Tests what `gameday audit` prints, and when.

use crate::support::repository::{BUDGET, HOOK, PROBE, web};
use crate::support::scratch::Scratch;

/// Runs gameday, and returns its standard output and its standard error.
fn streams(scratch: &Scratch, arguments: &[&str]) -> [String; 2] {
    let output = scratch.run(arguments);
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn candidates_come_first_and_are_then_confirmed_or_dismissed() {
    let ingress = "---\n{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}\n\
        ---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web},\n  \
        spec: {ingressClassName: nginx, defaultBackend: {service: {name: web, port: {number: 8080}}}}}\n";
    let scratch = Scratch::repository(&[("web.yaml", &(web(3).replace(HOOK, "") + ingress))]);

    let [answer, progress] = streams(&scratch, &["audit"]);
    let candidates = "Candidates in main, to be tested by drills:\n  no-disruption-budget: web\n  no-pre-stop: web\n";
    assert!(progress.starts_with(candidates), "{progress}");
    assert!(progress.contains("web: confirmed no-disruption-budget; dismissed no-pre-stop\n"), "{progress}");
    assert_eq!(streams(&scratch, &["audit", "--quiet"]), [answer, String::new()]);
}

#[test]
#[ignore = "long suite: commands"]
fn ten_services_are_grouped_by_kind_within_80_lines() {
    let service = |index: usize| {
        let manifest = match index {
            0 => web(1).replace(PROBE, ""),
            1 => web(3).replace("  selector:", "  strategy: {type: Recreate}\n  selector:") + BUDGET,
            2 => web(3) + &BUDGET.replace("maxUnavailable: 1", "minAvailable: 3"),
            _ => web(3).replace(HOOK, "") + BUDGET,
        };
        format!("---\n{}", manifest.replace("web", &format!("web{index}")))
    };
    let scratch = Scratch::repository(&[("all.yaml", &String::from_iter((0..10).map(service)))]);

    let [answer, _] = streams(&scratch, &["audit"]);
    assert!(answer.lines().count() <= 80, "{answer}");
    assert_eq!(answer.matches("has no preStop hook").count(), 1, "{answer}");
    assert!(answer.contains("/no-pre-stop and 6 more"), "{answer}");
    assert_eq!(scratch.read("results/audit/report.html").matches("Id: main/web9/no-pre-stop").count(), 1);
}

#[test]
fn several_targets_are_listed_and_a_finding_that_they_share_is_shown_once() {
    let project = r#"Project(targets: {"east": (paths: ["web.yaml"]), "west": (paths: ["web.yaml"])})"#;
    let scratch = Scratch::repository(&[("web.yaml", &web(3)), ("gameday.ron", project)]);

    let [answer, progress] = streams(&scratch, &["audit", "--patch", "remedies.diff"]);
    assert!(
        progress.starts_with("Auditing 2 targets in turn: east, west\nTo audit fewer, pass --target"),
        "{progress}"
    );
    assert_eq!(answer.matches("has no disruption budget").count(), 1, "{answer}");
    assert!(answer.contains("Id: east/web/no-disruption-budget, west/web/no-disruption-budget"), "{answer}");
    scratch.git("apply remedies.diff");
    assert_eq!(scratch.read("web.yaml").matches("PodDisruptionBudget").count(), 1);
}

#[test]
fn a_mistake_in_one_object_does_not_hide_that_another_fails_without_a_fault() {
    let account =
        "---\n{apiVersion: v1, kind: ServiceAccount, metadata: {name: other}, automountServiceAccountToken: 'no'}\n";
    let scratch = Scratch::repository(&[
        ("web.yaml", &(web(3) + BUDGET + account)),
        ("failing.ron", r#"Assumptions(services: { "web": (endpoints: { "request": [Answer(Error)] }) })"#),
    ]);

    let audit = scratch.json(99, "audit web.yaml --assume failing.ron");
    let kinds = Vec::from_iter(audit["findings"].as_array().unwrap().iter().map(|finding| &finding["kind"]));
    assert!(kinds[0] == "mistake" && kinds.iter().any(|kind| *kind == "fails-without-fault"), "{audit:#}");
}

#[test]
fn a_route_to_a_service_that_may_exist_elsewhere_is_a_gap_and_no_finding() {
    let routes = "---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 8080}]}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web}
spec:
  hosts: [web]
  http: [{route: [{destination: {host: web}, weight: 50}, {destination: {host: elsewhere}, weight: 50}]}]
";
    let caller = web(3).replace("web", "front") + "          env: [{name: WEB_URL, value: 'http://web:8080'}]\n";
    let manifests = [caller, "---\n".to_owned(), web(3), routes.to_owned()].concat();
    let scratch = Scratch::repository(&[("web.yaml", &manifests)]);

    let [answer, _] = streams(&scratch, &["audit", "--verbose"]);
    assert!(answer.contains("elsewhere") && !answer.contains("fails-without-fault"), "{answer}");
}

#[test]
fn an_unfinished_audit_lists_its_candidates_and_claims_no_result() {
    let scratch = Scratch::repository(&[("web.yaml", &web(1))]);
    let [answer, _] =
        streams(&scratch, &["audit", "--budget", "3s", "--threads", "1", "--set", "workloads.customers.rate=200000/s"]);
    assert!(answer.contains("stopped early") && !answer.contains("0 services"), "{answer}");
    assert!(answer.contains("single-replica: web"), "{answer}");
}

#[test]
fn settings_that_are_not_modelled_take_one_line() {
    let settings = "  paused: true\n  selector:";
    let workload = web(3).replace("  selector:", settings) + "      schedulerName: other\n" + BUDGET;
    let scratch = Scratch::repository(&[("web.yaml", &workload)]);
    let [answer, _] = streams(&scratch, &["audit"]);
    assert!(answer.contains("2 gaps may hide weak points"), "{answer}");
}
