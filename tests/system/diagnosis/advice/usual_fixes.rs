//! Tests that `gameday advise` finds the usual fixes for common production incidents.

use serde_json::Value;

use crate::support::fixtures::containers::{overloaded, scenario};
use crate::support::scratch::Scratch;

#[test]
fn advise_finds_the_usual_fixes_for_sidecars() {
    let race = scenario(
        r#"replicas: 2, pod: (termination: (pre_stop: "5s"), containers: [(name: "proxy", work: "1ms")])"#,
        r#"releases: [(service: "api", when: At("20s"), version: (name: "v2"))]"#,
    );
    let throttled = scenario(r#"pod: (containers: [(name: "proxy", work: "5ms", cpu_limit: "20m")])"#, "");
    for (text, fixes) in [
        (overloaded(), &["services.api.pod.containers[0].cpu=", "services.api.autoscaler.metrics=[ContainerCpu("][..]),
        (race.replace("10/s", "100/s"), &["services.api.pod.containers[0].kind=NativeSidecar"]),
        (throttled, &["services.api.pod.containers[0].cpu_limit="]),
    ] {
        let scratch = Scratch::new("container-advice", "s.ron", &text);
        let output = scratch.run(&["advise", "s.ron", "-q", "--runs", "100", "--format", "json"]);
        let advice: Value = serde_json::from_slice(&output.stdout).unwrap();
        for fix in fixes {
            let mut changes = advice["cures"].as_array().unwrap().iter().filter(|change| change["meets_slo"] == true);
            assert!(changes.any(|change| change["set"][0].as_str().unwrap().starts_with(fix)), "{fix}: {advice:#}");
        }
    }
}

#[test]
#[ignore = "long suite: commands"]
fn advise_finds_the_usual_fixes_for_cpu_shortages() {
    let scratch = Scratch::new("cpu-advice", "empty", "");
    for (name, fix) in [
        ("cpu-throttling", "services.index.pod.cpu_limit="),
        ("noisy-neighbour", "services.api.pod.cpu="),
        ("cold-start", "services.api.routing.slow_start="),
    ] {
        let output = scratch.run(&["advise", name, "-q", "--runs", "100", "--format", "json"]);
        let advice: Value = serde_json::from_slice(&output.stdout).unwrap();
        let mut fixes = advice["cures"].as_array().unwrap().iter().filter(|change| change["meets_slo"] == true);
        assert!(fixes.any(|change| change["set"][0].as_str().unwrap().starts_with(fix)), "{name}: {advice:#}");
    }
}

#[test]
#[ignore = "long suite: commands"]
fn advise_finds_the_usual_fixes_for_connections() {
    let scratch = Scratch::new("connection-advice", "empty", "");
    for (name, usual) in [
        ("grpc-scale-out", ["services.ingest.server.max_age=", "workloads.clients.connection.balancing="]),
        ("keep-alive-race", ["services.app.server.idle_timeout=", "services.proxy.upstreams.app.idle_timeout="]),
    ] {
        let output = scratch.run(&["advise", name, "-q", "--runs", "100", "--format", "json"]);
        let advice: Value = serde_json::from_slice(&output.stdout).unwrap();
        for fix in usual {
            let mut fixes = advice["cures"].as_array().unwrap().iter().filter(|change| change["meets_slo"] == true);
            assert!(fixes.any(|change| change["set"][0].as_str().unwrap().starts_with(fix)), "{fix}: {advice:#}");
        }
    }
}

/// In the baseline, redeliveries mask a large backlog. Once they are fixed, a smaller backlog becomes visible, and
/// `advise` must not count that backlog as new harm.
#[test]
fn advise_accepts_a_redelivery_fix_that_reveals_a_smaller_backlog() {
    let text = r#"Scenario(
        name: "prefetch", duration: "8min",
        components: { "jobs": Queue(to: "worker/do", prefetch: 10, visibility_timeout: "30s") },
        services: {
            "web": (endpoints: { "add": [Use(of: "jobs")] }),
            "worker": (replicas: 4, workers: 1, endpoints: { "do": [Sleep("5s")] }),
        },
        workloads: { "users": (to: "web", rate: Steps([("0s", "0.5/s"), ("1min", "2/s"), ("90s", "0.5/s")])) },
    )"#;
    let scratch = Scratch::new("advice-prefetch", "prefetch.ron", text);
    let output = scratch.run(&["advise", "prefetch.ron", "--runs", "60", "--format", "json"]);
    assert!(output.status.success(), "{output:?}");
    let advice: Value = serde_json::from_slice(&output.stdout).unwrap();
    for fix in ["components.jobs.visibility_timeout=5min", "components.jobs.prefetch=1"] {
        assert!(advice["cures"].as_array().unwrap().iter().any(|change| change["set"][0] == fix), "{fix}: {advice:#}");
    }
}
