//! Tests that an import gives a Compose project its host.

use gameday_test_support::fixtures::telemetry::{combined, counter, log, reply, series, traces};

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

#[test]
fn cpu_time_that_requests_do_not_wait_for_limits_the_host_without_slowing_them() {
    let compose = "services: {front: {image: shop, command: gunicorn -w 4 app, ports: ['80:8000']}}";
    let scratch = Scratch::new("calibration-background", "compose.yaml", compose);
    scratch.write("t.jsonl", &traces(4, 600, |all, at| all.root(at, at + 38.0)));
    scratch.write("cpu.json", &reply(&[counter("container_cpu_usage_seconds_total", "name=front", 0.18)]));
    scratch.expect(0, "import compose.yaml t.jsonl cpu.json --cores 1 --out s.ron");
    let text = scratch.read("s.ron");
    assert!(text.contains(r#""background-cpu": ("#) && text.contains(r#"Mirror(to: "background-cpu/front-"#), "{text}");
    let output = scratch.run(&["capacity", "s.ron", "--set=duration=1min", "--reps=2", "--format=json"]);
    let found: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!((found["utilisation_bound"]["rate"].as_f64().unwrap() * 0.045 - 1.0).abs() < 0.06, "{found}");
    scratch.expect(0, "import t.jsonl cpu.json --into s.ron --out again.ron");
    assert_eq!(scratch.read("again.ron").matches("background-cpu").count(), text.matches("background-cpu").count());
}
