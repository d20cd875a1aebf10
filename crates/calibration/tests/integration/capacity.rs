//! Tests that calibration infers the limits of workers, cores, pools, locks and consumers from a recording at normal
//! load.

use gameday_loader::text::Source;

use super::calls::publish;
use crate::support::fixtures::telemetry::{CLIENT, Servers, combined, counter, database, log, reply, span, traces};
use crate::support::{EMPTY, SHOP, calibrate, configured, load, near, node_services};

#[test]
fn import_derives_worker_and_connection_limits_from_compose_commands_and_images() {
    let compose = include_str!("../../../../tests/reality/systems/shop/compose.yaml");
    let text = configured(&[
        ("compose.yaml", compose),
        ("nginx.conf", include_str!("../../../../tests/reality/systems/shop/nginx.conf")),
    ]);
    let services = load(&Source::new("shop.ron", text), &[]).scenario.services;
    assert_eq!(
        services["db"].connections,
        Some(97),
        "the default max_connections of PostgreSQL, less the reserved ones"
    );
    let unknown = configured(&[("compose.yaml", "services:\n  app: {image: my/app, ports: [\"80:80\"]}\n")]);
    assert!(unknown.lines().any(|line| line.contains("workers: ") && line.ends_with("// guess")), "{unknown}");
    assert_eq!(["nginx", "web", "stock", "db"].map(|name| services[name].workers), [None, Some(4), Some(16), None]);
}

#[test]
fn overlapping_spans_raise_a_guessed_number_of_workers() {
    let base = SHOP.replace("workers: None", "workers: 4").replace("\"shop\"", "\"front\"");
    let recording = traces(20, 30, |trace, start| {
        let end = start + trace.about(500.0);
        trace.root(start, end);
    });
    near(calibrate(&base, &[&recording]).run(20).clients("mean"), 502.0, 0.05);
}

#[test]
fn single_thread_capacity_is_inferred_with_or_without_cpu_metrics() {
    let mut event_loop = Servers(vec![0.0]);
    let recording = traces(10, 60, |trace, start| {
        let (begin, end) = event_loop.serve(start, trace.about(15.0));
        trace.delayed_call("a", start, begin - start, end - begin);
        trace.root(start, end);
    });
    let cpu = reply(&[counter("process_cpu_seconds_total", "job=a", 0.15)]);
    let base = node_services(&["a"]);
    for (base, files) in [(&*base, &[&*recording, &cpu][..]), (&base, &[&recording]), (EMPTY, &[&recording])] {
        let calibrated = calibrate(base, files);
        near(calibrated.run(60).goodput(), 60.0, 0.05);
        let goodput = calibrated.run(100).goodput();
        assert!(goodput < 70.0, "15 ms per request allow 67 per second, not {goodput}");
    }
}

#[test]
fn process_and_container_cpu_metrics_split_service_time_into_cpu_and_waiting() {
    let recording = traces(10, 60, |trace, start| {
        let end = trace.call("a", start, 70.0);
        trace.root(start, end);
    });
    let container = |labels: &str| counter("container_cpu_usage_seconds_total", labels, 0.15);
    let pod = "job=kubelet namespace=default pod=a-5d8c7b9f64-h2x4q";
    for usage in [
        counter("process_cpu_seconds_total", "job=a", 0.15),
        // The series without a `container` label is the pod's total, and must not be counted a second time.
        [container(&format!("{pod} container=a")), container(pod)].concat(),
        container("job=cadvisor container_label_com_docker_compose_service=a name=shop-a-1"),
    ] {
        let metrics = reply(&[usage, counter("process_cpu_seconds_total", "job=stranger", 0.5)]);
        let calibrated = calibrate(&node_services(&["a"]), &[&recording, &metrics]);
        assert!(calibrated.reports("stranger"));
        let run = calibrated.run(10);
        near(run.metric("service", "a", "cpu"), 0.15, 0.1);
        near(run.clients("mean"), 72.0, 0.05);
    }
}

#[test]
fn cpu_time_per_request_is_derived_from_a_cpu_metric_and_an_access_log() {
    let requests = log(10, 120, |_, time| combined(time, "GET /", 200, "0.070"));
    let cpu = reply(&[counter("process_cpu_seconds_total", "job=front", 0.15)]);
    near(calibrate(&node_services(&[]), &[&requests, &cpu]).run(10).metric("service", "front", "cpu"), 0.15, 0.1);
}

/// Generates traces of 100 ms queries on a pool of three connections. The `connect` span is the wait for a connection.
fn pooled(rate: u32) -> String {
    let mut pool = Servers(vec![0.0; 3]);
    traces(rate, 60, |trace, start| {
        let (begin, end) = pool.serve(start + 0.1, trace.about(100.0));
        trace.add(database("connect", "postgresql", start, begin));
        trace.add(database("SELECT", "postgresql", begin, end));
        trace.root(start, end);
    })
}

#[test]
fn inferred_pool_limits_throughput_and_checkout_spans_do_not_count_as_queries() {
    let compose = r#"services:
  front:
    build: .
    command: uvicorn app:app --port 8000
    ports: ["80:8000"]
    environment: {DATABASE_URL: "postgresql://app@postgresql/app", DATABASE_POOL_SIZE: "3", DATABASE_MAX_OVERFLOW: "0"}
  postgresql: {image: "postgres:16"}
"#;
    for base in [&configured(&[("compose.yaml", compose)]), EMPTY] {
        let calibrated = calibrate(base, &[&pooled(10)]);
        let run = calibrated.run(10);
        near(run.clients("p50"), 103.0, 0.05);
        near(run.calls("postgresql"), 1.0, 0.01);
        near(calibrated.run(40).goodput(), 30.0, 0.1);
    }
}

#[test]
fn lock_inferred_from_waits_inside_spans_limits_throughput() {
    let mut mutex = Servers(vec![0.0]);
    let recording = traces(6, 100, |trace, start| {
        let (_, end) = mutex.serve(start, trace.about(50.0));
        trace.add(database("SELECT", "db", start, end));
        trace.root(start, end);
    });
    near(calibrate(EMPTY, &[&recording]).run(30).goodput(), 20.0, 0.1);
}

#[test]
fn a_lock_that_cpu_usage_nearly_explains_is_an_unknown() {
    let mut mutex = Servers(vec![0.0]);
    let recording = traces(14, 100, |trace, start| {
        let (_, end) = mutex.serve(start, trace.about(50.0));
        trace.add(database("SELECT", "db", start, end));
        trace.root(start, end);
    });
    let base = r#"Scenario(name: "shop", duration: "1min", services: {
  "front": (workers: None, endpoints: {
    "get": [Work("2ms"), Call(to: "db")], // guess
  }),
  "db": (workers: None, cores: 1, endpoints: {
    "query": [Work("2ms")], // guess
  }),
}, workloads: {})"#;
    // The lock is held 70% of the time, and the core is 55% busy.
    let cpu = reply(&[counter("container_cpu_usage_seconds_total", "container=db", 0.55)]);
    let calibrated = calibrate(base, &[&recording, &cpu]);
    let text = calibrated.text();
    assert!(
        !text.contains("Lock(") && text.contains(r#"LockShare(of: "db", low: 0.0, high: 1.0, holders: 1"#),
        "{text}"
    );
}

#[test]
fn inferred_consumer_concurrency_limit_causes_a_backlog_at_higher_load() {
    let mut consumers = Servers(vec![0.0; 2]);
    let recording = traces(10, 60, |trace, start| {
        let period = consumers.serve(start + 4.0, trace.about(125.0));
        publish(trace, start, period);
    });
    let run = calibrate(EMPTY, &[&recording]).run(30);
    near(run.goodput(), 30.0, 0.05);
    near(run.per_second(run.metric("service", "a", "ok")), 16.0, 0.1);
    assert!(!run.results.troubles.is_empty(), "the backlog is an incident");
}

#[test]
fn the_cores_of_an_untraced_dependency_are_not_taken_for_a_lock() {
    let base = r#"Scenario(name: "shop", duration: "1min", services: {
  "front": (workers: None, endpoints: { "request": [Work("2ms"), Call(to: "a")] }), // guess
  "a": (replicas: 2, workers: None, cores: 1, endpoints: {
    "request": [Work("2ms")], // guess
  }),
}, workloads: {
  "customers": (to: "front", rate: "10/s"), // guess
})"#;
    let mut replicas = [Servers(vec![0.0]), Servers(vec![0.0])];
    let recording = traces(30, 120, |trace, start| {
        let (_, end) = replicas[usize::from(trace.uniform() < 0.5)].serve(start, trace.about(20.0));
        trace.add(span("front", "GET", CLIENT, start, end).tag("server.address", "a").status(200));
        trace.root(start, end);
    });
    let calibrated = calibrate(base, &[&recording]);
    assert!(!calibrated.text().contains("Lock("));
    // Each replica serves 50 req/s.
    assert!(calibrated.run(60).clients("mean") < 100.0);
    assert!(calibrated.run_with(60, &["services.a.replicas=1"]).clients("mean") > 1_000.0);
}
