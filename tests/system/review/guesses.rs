//! Tests that a review neither passes nor blocks a change on a guess, and names the break-even value.

use super::{edited, json, review, scratch};

const WEB: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: example/web:1
        ports: [{containerPort: 8080}]
        lifecycle: {preStop: {sleep: {seconds: 10}}}
        resources: {requests: {cpu: 250m, memory: 1Gi}, limits: {memory: 4Gi}}
        readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 2, initialDelaySeconds: 25, timeoutSeconds: 2}
        livenessProbe: {httpGet: {path: /live, port: 8080}, initialDelaySeconds: 60, timeoutSeconds: 2}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: web}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}
";

fn assert_inconclusive(old: &str, new: &str, expected: &str) {
    let (code, found) = review(&scratch(), old, new, "");
    assert_eq!((code, &found["verdict"]), (0, &"inconclusive".into()), "{found:#}");
    assert!(found["doubts"][0].as_str().unwrap().contains(expected), "{:#}", found["doubts"]);
}

#[test]
#[ignore = "long suite: reviews"]
fn a_probe_timeout_depends_on_how_late_a_pod_answers() {
    let patient = WEB.replace("timeoutSeconds: 2", "timeoutSeconds: 10");
    assert_inconclusive(&patient, WEB, "is safe with the probe response times at 1.4 s or less");
    assert_inconclusive(WEB, &patient, "is a regression with the probe response times at 1.4 s or less");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_lower_memory_limit_depends_on_the_usage() {
    assert_inconclusive(WEB, &edited(WEB, "4Gi", "1280Mi"), "safe if the peak memory usage of web is below 1280MiB");
    assert_inconclusive(&edited(WEB, "1Gi", "4Gi"), &WEB.replace("1Gi", "2Gi").replace("4Gi", "2Gi"), "below 2GiB");
    let scratch = scratch();
    for (usage, verdict) in [("900MiB", "no_regression"), ("2GiB", "regression")] {
        scratch.write("a.ron", &format!(r#"Assumptions(services: {{"web": (memory: (base: "{usage}"))}})"#));
        assert_eq!(review(&scratch, WEB, &edited(WEB, "4Gi", "1280Mi"), "--assume a.ron").1["verdict"], verdict);
    }
}

#[test]
fn the_time_at_which_a_bad_release_crashes_does_not_decide() {
    let (code, found) = review(&scratch(), WEB, &edited(WEB, "Seconds: 25", "Seconds: 15"), "");
    assert!(code == 0 && !found["findings"].to_string().contains("crashes"), "{found:#}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_shorter_minimum_ready_time_or_a_removed_request_has_a_condition() {
    let ready =
        |seconds: u32| edited(WEB, "  replicas: 3\n", &format!("  replicas: 3\n  minReadySeconds: {seconds}\n"));
    for (new, condition) in
        [(ready(60), "crashes within 1min of becoming ready"), (WEB.to_owned(), "becomes ready before")]
    {
        // The faster rollout also spreads a release with errors sooner.
        let (code, found) = review(&scratch(), &ready(90), &new, "");
        assert!(code == 4 && found["changes"][0]["doubts"].to_string().contains(condition), "{found:#}");
    }
    assert_inconclusive(WEB, &edited(WEB, "cpu: 250m, ", ""), "now requests no CPU");
}

#[test]
fn a_guess_does_not_excuse_another_change_in_the_same_review() {
    let new = WEB.replace("timeoutSeconds: 2", "timeoutSeconds: 10").replace("seconds: 10}}}", "seconds: 0}}}");
    assert_eq!(review(&scratch(), WEB, &new, "").0, 4);
}

#[test]
fn a_shorter_allowance_for_the_start_up_depends_on_its_time() {
    let patient = edited(WEB, "initialDelaySeconds: 60", "initialDelaySeconds: 180");
    assert_inconclusive(&patient, WEB, "is safe if it starts within 64 s");
}

#[test]
fn a_limit_below_the_request_is_an_error() {
    let (code, found) = review(&scratch(), WEB, &edited(WEB, "4Gi", "900Mi"), "");
    assert!(code == 4 && found["mistakes"].to_string().contains("exceeds the limit"), "{found:#}");
}

/// A request takes from 15 ms to 715 ms, so the load keeps from 0.6 to 29 workers busy.
const WAITING: &str = r#"Scenario(name: "a", duration: "1min", workloads: { "users": (to: "web", rate: "40/s") },
    services: {
        "web": (workers: 64, cores: 1, endpoints: { "get": [Work("5ms"), Call(to: "db")] }),
        "db": (workers: None, endpoints: { "query": [Sleep("10ms")] }),
    },
    expect: [(slo: "users", good: "99%", within: "1s")],
    unknowns: { "wait": (range: WaitTime(of: ["db"], low: "0s", high: "700ms")) })"#;

#[test]
#[ignore = "long suite: reviews"]
fn a_review_covers_the_ranges_of_the_unknowns() {
    let scratch = scratch();
    let doubts = |high: &str| {
        let old = edited(WAITING, "700ms", high);
        scratch.write("old.ron", &old);
        scratch.write("new.ron", &edited(&old, "workers: 64", "workers: 24"));
        json(&scratch, "review old.ron new.ron").1
    };
    assert_eq!(doubts("1ms")["verdict"], "no_regression");
    let found = doubts("700ms");
    assert_eq!(found["guesses"]["decisive"][0]["unknown"], "wait", "{found:#}");
    assert!(found["doubts"][0].as_str().unwrap().contains("safe with the time that a request waits in db at"));
}

#[test]
fn an_assumed_unknown_of_a_missing_service_is_reported() {
    let scratch = scratch();
    scratch.write("a.ron", r#"Assumptions(unknowns: {"x": (range: CpuTime(of: "gone", low: 1.0, high: 2.0))})"#);
    let (code, output) = scratch.code_and_output(&["import", "shop.yaml", "--assume", "a.ron", "--out", "s.ron"]);
    assert!(code == 0 && output.contains("unknowns.x is not used"), "{output}");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_wider_range_or_swapped_ends_do_not_hide_a_regression() {
    let scratch = scratch();
    let setting =
        r#"Setting(path: "services.db.endpoints.query[0]", best: "Sleep(\"700ms\")", worst: "Sleep(\"10ms\")")"#;
    let range = r#"WaitTime(of: ["db"], low: "0s", high: "700ms")"#;
    for old in [edited(WAITING, "700ms", "4s"), edited(WAITING, range, setting)] {
        scratch.write("old.ron", &old);
        scratch.write("new.ron", &edited(&old, "workers: 64", "workers: 24"));
        let (_, found) = json(&scratch, "review old.ron new.ron");
        assert_eq!(found["guesses"]["decisive"][0]["unknown"], "wait", "{found:#}");
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn a_smaller_margin_that_the_guessed_requests_do_not_use_has_a_condition() {
    let pod = |fields: &str| edited(WEB, "      containers:\n", &format!("      {fields}\n      containers:\n"));
    let old = pod("terminationGracePeriodSeconds: 40");
    let new = pod("nodeSelector: {kubernetes.io/arch: arm64}")
        .replace("cpu: 250m, memory: 1Gi", "cpu: 200m, memory: 900Mi")
        .replace("seconds: 10", "seconds: 9");
    let patient = edited(WEB, "60, timeoutSeconds: 2", "60, timeoutSeconds: 60");
    assert_inconclusive(&patient, &WEB.replace("livenessProbe", "# livenessProbe"), "never hang");
    assert_inconclusive(&patient, WEB, "never stalls for 22s");
    let (_, found) = review(&scratch(), &old, &new, "");
    for part in ["within 30s", "no more CPU than 200m", "less than 900MiB", "the first 9s", "has room on nodes"] {
        assert!(found["verdict"] == "inconclusive" && found["doubts"].to_string().contains(part), "{part}: {found:#}");
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn accepting_a_change_clears_only_its_own_condition() {
    let (scratch, new) = (scratch(), WEB.replace("cpu: 250m", "cpu: 200m").replace("memory: 1Gi", "memory: 900Mi"));
    let doubt = review(&scratch, WEB, &new, "").1["doubts"][0].to_string();
    let id = doubt.split(' ').find(|word| word.starts_with("change-")).expect(&doubt);
    scratch.write("gameday.ron", &format!("(accepted: {{{id:?}: \"It is mostly idle.\"}})"));
    let left = review(&scratch, WEB, &new, "").1["doubts"].to_string();
    assert!(doubt.contains("200m") && !left.contains("200m") && left.contains("900MiB"), "{left}");
}
