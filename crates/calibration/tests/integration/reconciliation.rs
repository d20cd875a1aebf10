//! Tests that more sources for the same requests change nothing, and that the totals are checked against the files.

use gameday_calibration::{Agreement, Verdict};

use crate::support::fixtures::telemetry::{SERVER, Traces, combined, counter, log, reply, series, span, traces};
use crate::support::{Calibrated, SHOP, calibrate, configured, near};

const COMPOSE: &str = r#"services:
  nginx: {image: "nginx:1.22", ports: ["80:80"]}
  front: {image: "node:22", command: node front.js, environment: {DATABASE_URL: "postgresql://db:5432/app"}}
  db: {image: "postgres:16"}
"#;
const NGINX: &str = "events {}\nhttp { server { listen 80; location / { proxy_pass http://front:8000; } } }\n";
const PATHS: [&str; 4] = ["/", "/news", "/news/first-post", "/guides/garden/winter"];

fn site() -> String {
    configured(&[("compose.yaml", COMPOSE), ("nginx.conf", NGINX)])
}

/// Two minutes at 10 req/s to one catch-all route, with three queries each. The database is named by its address.
fn pages(has_paths: bool) -> String {
    let mut number = 0;
    traces(10, 120, |trace: &mut Traces, start| {
        number += 1;
        let end = (0..3).fold(start, |at, _| trace.query("10.0.0.7", at, 4.0)) + trace.about(10.0);
        let root =
            span("front", "GET", SERVER, start - 1.0, end).under(0).status(200).tag("http.request.method", "GET");
        let root = root.tag("http.route", "/<path:page>");
        trace.add(if has_paths { root.tag("url.path", PATHS[number % 4]) } else { root });
    })
}

fn access_log(prefix: &str) -> String {
    log(10, 120, |number, time| combined(time, &format!("GET {prefix}{}", PATHS[number as usize % 4]), 200, ""))
}

#[track_caller]
fn total(calibrated: &Calibrated, what: &str) -> (f64, f64, Agreement) {
    let row = calibrated.result.totals.iter().find(|row| row.what == what);
    row.map(|row| (row.recorded, row.simulated, row.agreement))
        .unwrap_or_else(|| panic!("{:?}", calibrated.result.totals))
}

#[test]
#[ignore = "long suite: recordings"]
fn a_log_of_the_traced_requests_adds_no_traffic() {
    for (has_paths, prefix) in [(true, ""), (false, ""), (true, "/rewritten/by/the/proxy")] {
        let calibrated = calibrate(&site(), &[&pages(has_paths), &access_log(prefix)]);
        near(calibrated.rate(), 10.0, 0.02);
        let (recorded, simulated, _) = total(&calibrated, "calls to db");
        near(recorded, 30.0, 0.03);
        near(simulated, 30.0, 0.05);
        assert!(calibrated.result.totals.iter().all(|row| row.agreement == Agreement::Agrees));
    }
}

#[test]
#[ignore = "long suite: recordings"]
fn a_second_calibration_keeps_the_stores() {
    let recording = pages(true);
    let first = calibrate(&site(), &[&recording]);
    let second = calibrate(first.text(), &[&recording]);
    assert_eq!(second.services(), ["db", "front", "nginx"]);
    assert_eq!(second.scenario.components, first.scenario.components);
    assert_eq!(second.result.totals, first.result.totals);
    assert_eq!(second.text().matches("recorded-variation").count(), 1);
}

#[test]
fn health_checks_after_the_traffic_do_not_extend_the_recording() {
    let probes = traces(1, 5, |trace, start| trace.route("GET /healthz", 600_000.0 + start, 600_001.0 + start, 200));
    // Other IDs keep the probes from joining the traces of the pages.
    let probes = probes.replace("\"traceId\":\"", "\"traceId\":\"probe");
    let [plain, probed] = [String::new(), probes].map(|more| calibrate(&site(), &[&(pages(true) + &more)]));
    assert_eq!(probed.scenario.workloads, plain.scenario.workloads);
}

#[test]
fn the_log_of_a_proxy_without_a_configuration_gives_the_rate() {
    let base = r#"Scenario(name: "shop", duration: "1min", services: {
  "edge": (role: Proxy, workers: None, endpoints: { "request": [
    Work("2ms"), // guess
    Call(to: "web"), // guess
  ] }),
  "web": (workers: None, endpoints: { "request": [Work("2ms")] }), // guess
}, workloads: {
  "customers": (to: "edge", rate: "10/s"), // guess
})"#;
    let traefik = log(5, 120, |number, time| {
        let line = combined(time, "GET /", 200, &format!(r#"{number} "web@docker" "http://172.18.0.3:8000" 40ms"#));
        line.replace("curl", "-")
    });
    near(calibrate(base, &[&traefik]).rate(), 5.0, 0.02);
    // Without the role, the rate stays a guess, which the totals expose.
    let blind = calibrate(&base.replace("role: Proxy, ", ""), &[&traefik]);
    assert_eq!((total(&blind, "requests to web").2, blind.result.verdict), (Agreement::Differs, Verdict::Mismatch));
}

#[test]
fn cpu_usage_without_a_request_rate_is_not_a_service_time() {
    let calibrated = calibrate(SHOP, &[&reply(&[counter("container_cpu_usage_seconds_total", "name=shop", 0.5)])]);
    assert!(calibrated.reports("the request rate is unknown") && calibrated.text().contains(r#"Work("2ms")"#));
}

#[test]
#[ignore = "long suite: recordings"]
fn the_number_and_the_time_of_queries_without_traces_get_a_range() {
    let timed = log(10, 120, |_, time| combined(time, "GET /", 200, "0.050"));
    assert!(calibrate(&site(), &[&timed]).text().contains(r#"Calls(to: "db", low: 1, high: 30)"#));
    assert!(calibrate(&site(), &[&timed]).text().contains(r#"TimeIn(of: ["db"], from: "front""#));
    let traced = calibrate(&site(), &[&timed, &pages(true)]);
    assert!(!traced.text().contains("Calls(") && !traced.text().contains("TimeIn("));
}

#[test]
fn a_pause_changes_neither_the_rate_nor_the_cpu_time() {
    // There are no requests from 40 s to 85 s, and the metrics are scraped every 15 s.
    let recording = traces(10, 75, |trace, start| {
        let start = if start > 40_000.0 { start + 45_000.0 } else { start };
        trace.root(start, start + 40.0);
    });
    let loaded = |seconds: f64| seconds.min(40.0) + (seconds - 85.0).max(0.0);
    let cpu = series("container_cpu_usage_seconds_total", "name=front", |seconds| 0.2 * loaded(seconds));
    let requests = series("http_requests_total", "job=front", |seconds| 10.0 * loaded(seconds));
    for metrics in [vec![cpu.clone()], vec![cpu, requests]] {
        let calibrated = calibrate(&SHOP.replace("\"shop\"", "\"front\""), &[&recording, &reply(&metrics)]);
        near(calibrated.rate(), 10.0, 0.1);
        near(total(&calibrated, "the CPU usage of front").1, 0.2, 0.08);
        assert!(calibrated.result.totals.iter().all(|row| row.agreement == Agreement::Agrees));
    }
}

#[test]
#[ignore = "long suite: recordings"]
fn what_neither_spans_nor_metrics_show_gets_a_range() {
    let cpu = reply(&[counter("container_cpu_usage_seconds_total", "name=front", 0.1)]);
    let timed = log(10, 120, |_, time| combined(time, "GET /", 200, "0.020"));
    let [without, with] = [calibrate(&site(), &[&timed]), calibrate(&site(), &[&timed, &cpu])];
    assert!(
        calibrate(&site(), &[&pages(true)]).text().contains(r#"RoundTrips(from: "front", to: "db", low: 0, high: 4)"#)
    );
    let has_share =
        |own: &Calibrated| own.text().lines().any(|line| line.contains("CpuShare(") && line.contains("front"));
    assert!(has_share(&without) && !has_share(&with));
}

#[test]
fn a_service_that_is_named_background_cpu_is_kept() {
    let base = SHOP.replace("\"shop\"", "\"background-cpu\"");
    let timed = log(10, 120, |_, time| combined(time, "GET /", 200, "0.050"));
    assert_eq!(calibrate(&base, &[&timed]).services(), ["background-cpu"]);
}

#[test]
#[ignore = "long suite: recordings"]
fn a_pause_of_any_length_is_left_out_of_a_log() {
    for pause in [45, 77, 200, 301] {
        let lines = log(10, 120 + pause, |number, time| match number < 600 || number >= 600 + 10 * pause {
            true => combined(time, "GET /", 200, "0.050"),
            false => String::new(),
        });
        near(calibrate(&site(), &[&lines]).rate(), 10.0, 0.05);
    }
}

#[test]
fn a_consumer_that_nothing_measures_may_be_as_slow_as_keeping_up_allows() {
    let base = r#"Scenario(name: "jobs", duration: "1min", components: {
  "jobs": Queue(to: "worker/request", prefetch: 8),
}, services: {
  "front": (workers: None, endpoints: { "request": [
    Work("2ms"), // guess
    Use(of: "jobs"),
  ] }),
  "worker": (replicas: 2, workers: 2, endpoints: { "request": [
    Work("10ms"), // guess
  ] }),
}, workloads: {
  "customers": (to: "front", rate: "10/s"), // guess
})"#;
    let calibrated = calibrate(base, &[&log(10, 120, |_, time| combined(time, "GET /", 200, "0.020"))]);
    // Four workers that are 60% busy with 10 messages per second take 240 ms for each.
    let high = calibrated.text().split(r#"WaitTime(of: ["worker"], low: "0s", high: ""#).nth(1).unwrap();
    near(high.split("ms").next().unwrap().parse().unwrap(), 230.0, 0.03);
}
