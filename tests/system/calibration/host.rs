//! Tests that an import gives a Compose project its host.

use gameday_test_support::fixtures::telemetry::{combined, counter, log, reply, series};

use crate::support::scratch::Scratch;

const COMPOSE: &str = r#"services:
  edge: {image: "traefik:v3", ports: ["80:80"], depends_on: [web], PINNED}
  web: {image: "node:22", command: node web.js, deploy: {resources: {reservations: {cpus: "3"}}}, PINNED}
"#;

#[test]
fn the_cores_come_from_an_option_or_cpuset_or_a_metric_or_are_unknown() {
    let scratch = Scratch::new("calibration-host", "compose.yaml", &COMPOSE.replace(", PINNED", ""));
    scratch.write("pinned.yaml", &COMPOSE.replace("PINNED", "cpuset: '0-1,5'"));
    scratch.write("access.log", &log(20, 120, |_, time| combined(time, "GET /", 200, "0.090")));
    let cpu = counter("container_cpu_usage_seconds_total", "name=web", 0.9);
    scratch.write("cpu.json", &reply(std::slice::from_ref(&cpu)));
    scratch.write("machine.json", &reply(&[cpu, series("machine_cpu_cores", "instance=a", |_| 6.0)]));
    for (arguments, expected) in [
        ("compose.yaml", "HostCores(low: 1, high: 64)"),
        ("compose.yaml access.log cpu.json", "HostCores(low: 2, high: 64)"),
        ("compose.yaml --cores 2", r#"cpu: "2""#),
        ("pinned.yaml", r#"cpu: "3""#),
        ("compose.yaml access.log machine.json", r#"cpu: "6""#),
        ("access.log cpu.json --cores 4", r#"cpu: "4""#),
    ] {
        let _ = std::fs::remove_file(scratch.0.join("s.ron"));
        let output = scratch.expect(0, &format!("import {arguments} --out s.ron"));
        let text = scratch.read("s.ron");
        assert!(
            text.contains(expected) && text.contains("HostCores") != text.contains("nodes:"),
            "{arguments}: {text}"
        );
        assert!(!output.contains("cpuset"), "{output}");
        assert_eq!(text.contains("role: Proxy"), arguments.contains(".yaml"));
        scratch.expect(0, "run s.ron --duration 20s --no-report --no-fail");
    }
}
