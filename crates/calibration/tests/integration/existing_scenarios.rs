//! Tests which parts of an existing scenario are kept by calibration, and which warnings about its load a later run
//! gives.

use gameday_loader::text::Source;
use gameday_loader::validate::calibration_caveats;

use crate::support::fixtures::telemetry::{CLIENT, CONSUMER, PRODUCER, combined, log, span, traces};
use crate::support::{Calibrated, EMPTY, SHOP, calibrate, configured, load, near};

fn steady_log() -> String {
    log(20, 60, |_, time| combined(time, "GET /", 200, "0.050"))
}

#[test]
fn guess_comment_on_a_line_with_several_steps_applies_only_to_the_work_step() {
    let base = r#"Scenario(name: "shop", duration: "1min", services: {
  "front": (endpoints: { "get": [Work("2ms"), Sleep("3ms"), Call(to: "a", policies: [Timeout("1s")])] }), // guess
  "a": (endpoints: { "get": [Sleep("5ms")] }),
}, workloads: { "customers": (to: "front", rate: "10/s") })"#;
    let recording = traces(10, 60, |trace, start| {
        let end = trace.call("a", start, 5.0) + trace.about(43.0);
        trace.root(start, end);
    });
    for recording in [recording, steady_log()] {
        let calibrated = calibrate(base, &[&recording]);
        let line = |part: &str| calibrated.text().lines().find(|line| line.contains(part)).unwrap_or_default();
        for step in [r#"Sleep("3ms")"#, r#"Timeout("1s")"#] {
            assert!(line(step).trim_end().ends_with(','), "{step} is kept without a mark");
        }
        assert!(!calibrated.text().contains(r#"Work("2ms")"#));
        assert!(calibrated.reports("cover only `Work` in front/get"));
        near(calibrated.run(10).clients("mean"), 50.0, 0.05);
    }
}

fn caveat(calibrated: &Calibrated, overrides: &[&str]) -> String {
    let source = Source::new("shop.ron", calibrated.text());
    calibration_caveats(&load(&source, overrides).scenario).remove(0).message
}

#[test]
fn run_warns_if_a_hand_written_rate_is_below_the_recorded_rate() {
    let calibrated = calibrate(&SHOP.replace(r#""7/s"), // guess"#, r#""1/s"),"#), &[&steady_log()]);
    let message = caveat(&calibrated, &[]);
    assert!(message.contains("reaches only 1 of the recorded 20 req/s for customers"), "{message}");
    assert!(!caveat(&calibrated, &["workloads.customers.rate=18/s"]).contains("but this run"));
}

#[test]
fn run_warns_about_load_only_if_its_peak_differs_from_the_recorded_peak() {
    let second = |second: u32| {
        let line = combined(&format!("10:{:02}:{:02}", second / 60, second % 60), "GET /", 200, "0.050\n");
        line.repeat(if (100..130).contains(&second) { 40 } else { 4 })
    };
    let calibrated = calibrate(SHOP, &[&(0..240).map(second).collect::<String>()]);
    assert!(!caveat(&calibrated, &[]).contains("but this run"));
    assert!(caveat(&calibrated, &["duration=1min"]).contains("reaches only 4 of the recorded 40 req/s"));
    assert!(caveat(&calibrated, &["workloads.customers.rate=80/s"]).contains("to 2 times the recorded load"));
}

#[test]
fn inferred_cache_is_sized_by_the_key_count_of_the_workload_that_uses_it() {
    let services = r#"services: {
        "other": (endpoints: { "get": [Work("1ms")] }),
        "front": (workers: None, endpoints: { "request": [Work("1ms")] }), // guess
    }"#;
    let workloads = r#"workloads: {
        "others": (to: "other", rate: "1/s", keys: Uniform(keys: 100)),
        "customers": (to: "front", rate: "10/s", keys: Uniform(keys: 5000)),
    }"#;
    let base = EMPTY.replace("services: {}", services).replace("workloads: {}", workloads);
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        trace.add(span("front", "GET", CLIENT, start, start + 1.0).tag("db.system", "redis"));
        let end = if number % 5 == 0 { trace.query("db", start + 1.0, 20.0) } else { start + 1.0 };
        trace.root(start, end);
    });
    let calibrated = calibrate(&base, &[&recording]);
    assert!(calibrated.text().contains("entries: 4000"));
    near(calibrated.run(10).calls("db"), 0.2, 0.1);
}

#[test]
fn a_traced_consumer_takes_over_the_hosted_stream() {
    let compose = r#"services:
  front: {image: "node:22", ports: ["80:8000"], environment: {KAFKA_BROKERS: "kafka:9092"}}
  a: {image: "node:22", ports: ["81:8000"], environment: {KAFKA_BROKERS: "kafka:9092"}}
  kafka: {image: "apache/kafka:3.8.0"}
"#;
    let base = configured(&[("compose.yaml", compose)]);
    assert!(base.contains("kafka-consumers/request"), "{base}");
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        let topic = |span: crate::support::fixtures::telemetry::Span| {
            let span = span.tag("messaging.system", "kafka").tag("messaging.destination.name", "jobs");
            span.tag("messaging.destination.partition.id", &(number % 6).to_string())
        };
        let sent = trace.add(topic(span("front", "jobs publish", PRODUCER, start, start + 3.0)));
        trace.add(topic(span("a", "jobs process", CONSUMER, start + 5.0, start + 15.0)).under(sent));
        trace.root(start, start + 3.0);
    });
    let calibrated = calibrate(&base, &[&recording]);
    let streams = Vec::from_iter(calibrated.scenario.components.values());
    assert!(matches!(streams[..], [stream] if stream.host_endpoint().is_some()), "{}", calibrated.text());
    assert!(!calibrated.text().contains("Call("), "{}", calibrated.text());
    assert!(!calibrated.reports("no trace has a call") && calibrated.text().contains("partitions: 6"));
    near(calibrated.run(10).calls("a"), 1.0, 0.02);
}

#[test]
fn a_hosted_broker_keeps_the_traced_latency_and_a_sharded_cache_becomes_a_gap() {
    for (image, address, system) in [("apache/kafka", "bus:9092", "kafka"), ("rabbitmq", "amqp://bus", "rabbitmq")] {
        let compose = format!(
            r#"services:
  front: {{image: shop, ports: ["80:8000"], environment: {{BROKER_URL: "{address}", CACHE_URL: "redis://redis"}}}}
  bus: {{image: "{image}"}}
  redis: {{image: redis, deploy: {{replicas: 2}}}}
  a: {{image: mail, command: worker, environment: {{BROKER_URL: "{address}"}}}}
"#
        );
        let recording = traces(10, 60, |trace, start| {
            let topic = |span: crate::support::fixtures::telemetry::Span| {
                span.tag("messaging.system", system)
                    .tag("messaging.destination.name", "jobs")
                    .tag("server.address", "bus")
            };
            let lookup = span("front", "GET", CLIENT, start + 1.0, start + 2.0);
            trace.add(lookup.tag("db.system", "redis").tag("server.address", "redis"));
            let sent = trace.add(topic(span("front", "jobs publish", PRODUCER, start + 3.0, start + 7.0)));
            trace.add(topic(span("a", "jobs process", CONSUMER, start + 9.0, start + 15.0)).under(sent));
            trace.root(start, start + 8.0);
        });

        let calibrated = calibrate(&configured(&[("compose.yaml", &compose)]), &[&recording]);
        let text = calibrated.text();
        assert!(text.contains("verdict: Matches") && text.contains(r#"host: "bus/"#), "{text}");
        assert!(text.contains("each key of redis is on one pod"), "{text}");
    }
}
