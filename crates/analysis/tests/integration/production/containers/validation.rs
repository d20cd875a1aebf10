//! Tests the errors and warnings about container settings.

use std::path::Path;

use gameday_loader::text::Source;

use super::{faults, scenario};

#[track_caller]
fn assert_rejected(service: &str, rest: &str, words: &str) {
    let text = scenario(service, rest);
    let Err(error) = gameday_analysis::parse(&Source::new("containers", &text), Path::new(".")) else {
        panic!("{text}")
    };
    assert!(error.to_string().contains(words), "{words:?} is not in {error}");
}

#[test]
fn contradictory_containers_are_rejected() {
    for (container, words) in [
        (r#"name: "api""#, "two containers called"),
        (r#"name: "a.b""#, r#"the container name "a.b" must be"#),
        (r#"name: "a", cpu: "2", cpu_limit: "1""#, "at most the container's `cpu_limit`"),
        (r#"name: "a", memory: "2GiB", memory_limit: "1GiB""#, "at most the container's `memory_limit`"),
        (r#"name: "a", cpu_limit: "0""#, "must be greater than 0"),
        (r#"name: "a", kind: Init, work: "1ms""#, "exits before requests arrive"),
        (r#"name: "a", kind: Init, probes: (readiness: ())"#, "cannot have probes"),
        (r#"name: "a", probes: (liveness: (endpoint: "get"))"#, "has no endpoints"),
        (r#"name: "a", threads: 4"#, "`threads` requires `work`"),
        (r#"name: "a", work: "1ms", threads: 0"#, "between 1 and"),
        (r#"name: "a", egress: ["db"]"#, "called service"),
        (r#"name: "a", kind: Init, egress: ["db"]"#, "exits before calls are made"),
        (r#"name: "a", work: "1ms", cpu_limit: "1", usage: (cpu: "1")"#, "no CPU is left"),
        (r#"name: "a", startup_busy: true"#, "requires `startup`"),
        (r#"name: "a", needs: ["dv"]"#, "unknown service"),
    ] {
        assert_rejected(&format!("pod: (containers: [({container})])"), "", words);
    }
}

#[test]
fn invalid_references_to_containers_are_rejected() {
    let pod = r#"pod: (containers: [(name: "logs"), (name: "migrate", kind: Init)])"#;
    for (what, target, words) in [
        ("Crash", r#"service: "api", container: "log""#, "did you mean"),
        ("Crash", r#"service: "api", container: "migrate""#, "unknown running container"),
        ("Crash", r#"container: "logs""#, "requires `service`"),
        ("Pause", r#"service: "api", container: "logs""#, "can target a container"),
        ("Slow(2)", r#"service: "api", container: "logs""#, "has no effect"),
        (r#"MemoryStress("1GiB")"#, r#"service: "api", container: "logs""#, "has no effect"),
    ] {
        assert_rejected(pod, &faults(what, target, &[10]), words);
    }
    for (container, words) in [("log", "unknown running container"), ("logs", "requires a request")] {
        let hpa = format!(r#"Hpa(max: 2, metrics: [ContainerCpu(container: "{container}", utilization: "50%")])"#);
        assert_rejected(&format!("{pod}, autoscaler: {hpa}"), "", words);
    }
}
