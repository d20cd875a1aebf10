//! Tests of calibration on realistic recordings, which have stray lines, rare traffic, missing parts and
//! contradictions.

use gameday_calibration::Verdict;

use crate::support::fixtures::telemetry::{
    CLIENT, CONSUMER, SERVER, combined, counter, database, histogram, log, reply, series, span, traces,
};
use crate::support::{EMPTY, calibrate, near, node_services};

pub(super) fn haproxy(time: &str, backend: &str, status: u16, request: &str) -> String {
    format!(r#"10.0.0.1:4 [05/Jan/2026:{time}] in {backend} 0/0/0/20/20 {status} 9 - - ---- 1/1/1/1/0 0/0 "{request}""#)
}

#[test]
fn logged_failures_get_a_duration_separate_from_successes() {
    let line = |number, time: &str| match number % 10 {
        0 => combined(time, "GET /", 504, "2.000"),
        _ => combined(time, "GET /", 200, "0.020"),
    };
    let calibrated = calibrate(EMPTY, &[&log(10, 60, line)]);
    assert!(calibrated.text().contains(r#"[Sleep("2s"), Fail(504)]"#));
    near(calibrated.run(10).clients("p99"), 20.0, 0.05);
}

#[test]
fn a_rarely_used_backend_and_responses_generated_by_the_proxy_do_not_prevent_validation() {
    let line = |number, time: &str| match number % 4 {
        _ if number == 799 => haproxy(time, "rare/r1", 200, "GET /r HTTP/1.1"),
        0 => haproxy(time, "in/<NOSRV>", 401, "GET /admin HTTP/1.1"),
        1 => haproxy(time, "in/<NOSRV>", 400, "<BADREQ>"),
        _ => haproxy(time, "web/w1", 200, "GET / HTTP/1.1"),
    };
    let calibrated = calibrate(EMPTY, &[&log(10, 80, line)]);
    assert_eq!((calibrated.services(), calibrated.result.verdict), (vec!["rare", "web"], Verdict::Matches));
    assert!(calibrated.reports("400 requests that the proxy answered by itself"));
    assert!(calibrated.result.summary.contains("too few latencies to validate rare-customers"));
}

#[test]
fn requests_with_no_server_or_no_response_count_as_backend_failures() {
    let line = |number, time: &str| match number % 10 {
        0 => haproxy(time, "in/<NOSRV>", 503, "GET / HTTP/1.1"),
        _ => haproxy(time, "in/w1", 200, "GET / HTTP/1.1"),
    };
    let calibrated = calibrate(EMPTY, &[&log(10, 60, line)]);
    assert_eq!(calibrated.services(), ["in"]);
    near(calibrated.run(10).error_rate(), 0.1, 0.15);
    let alb = log(1, 60, |_, time| {
        let end = format!("2026-01-05T{}Z", time.replacen(":00:", ":01:", 1));
        let start = format!("2026-01-05T{time}Z");
        let rest = format!(r#""curl" - - - "-" "-" "-" 0 {start}"#);
        format!(r#"http {end} app/lb/1 192.0.2.1:4 10.0.0.1:80 -1 -1 -1 504 - 9 9 "GET / HTTP/1.1" {rest}"#)
    });
    assert!(calibrate(EMPTY, &[&alb]).text().contains(r#"[Sleep("60s"), Fail(504)]"#));
}

#[test]
fn median_and_errors_are_reported_as_unmeasured_if_metrics_have_only_a_p99() {
    let p99 = series("http_request_duration_seconds", "job=front quantile=0.99", |_| 0.2);
    let calibrated = calibrate(EMPTY, &[&reply(&[p99, counter("http_requests_total", "job=front", 10.0)])]);
    assert!(calibrated.reports("errors are not measured") && calibrated.reports("median latency is not measured"));
}

#[test]
fn iis_log_gives_the_request_rate_and_latency() {
    let header = "#Software: Microsoft Internet Information Services 10.0\n\
        #Fields: date time s-ip cs-method cs-uri-stem cs-uri-query sc-status sc-substatus time-taken\n";
    let lines = log(10, 60, |_, time| format!("2026-01-05 {} ::1 GET /cart - 200 0 35", &time[..8]));
    let calibrated = calibrate(EMPTY, &[&(header.to_owned() + &lines)]);
    near(calibrated.rate(), 10.0, 0.02);
    near(calibrated.run(10).clients("p50"), 35.0, 0.02);
}

#[test]
fn one_request_per_hour_is_simulated_long_enough_to_validate() {
    let line = |number: u32| {
        let day = format!("[{:02}/Jan", 1 + number / 24);
        let time = format!("{:02}:00:00", number % 24);
        combined(&time, "GET /", if number.is_multiple_of(10) { 500 } else { 200 }, "0.020\n").replace("[05/Jan", &day)
    };
    let result = calibrate(EMPTY, &[&(0..480).map(line).collect::<String>()]).result;
    near(result.entry_points[0].simulated.ok.unwrap(), 0.9, 0.02);
    assert_eq!(result.verdict, Verdict::Matches);
}

#[test]
fn rare_job_does_not_inflate_the_rate_and_a_single_trace_gets_a_guessed_rate() {
    let mut number = 0;
    let recording = traces(5, 60, |trace, start| {
        number += 1;
        match number {
            100 => _ = trace.add(span("front", "seed", 1, start, start + 500.0).under(0)),
            _ => trace.root(start, start + 18.0),
        }
    });
    near(calibrate(EMPTY, &[&recording]).rate(), 5.0, 0.05);
    let single = calibrate(EMPTY, &[&traces(1, 1, |trace, start| trace.root(start, start + 18.0))]);
    assert!(single.reports("so 10/s is assumed") && !single.reports("assumed to have a trace"));
}

#[test]
fn recording_gaps_are_excluded_from_measured_endpoint_rates() {
    let recording = traces(5, 120, |trace, start| {
        let start = if start > 20_000.0 { start + 200_000.0 } else { start };
        trace.root(start, start + 18.0);
    });
    let base =
        crate::support::SHOP.replace("\"shop\"", "\"front\"").replace(r#""2ms")] }), // guess"#, r#""90ms")] }),"#);
    let result = calibrate(&base, &[&recording]).result;
    assert!(!result.is_held_out);
    near(result.endpoints[0].measured.rate.unwrap(), 5.0, 0.1);
}

#[test]
fn missing_spans_and_mismatched_recording_periods_are_reported() {
    let mut number = 0;
    let recording = traces(10, 60, |trace, start| {
        number += 1;
        match number % 3 {
            0 => _ = trace.call("a", start, 5.0),
            1 => _ = trace.add(span("front", "GET", CLIENT, start, start + 5.0).tag("server.address", "a").status(200)),
            _ => {
                trace.add(database("SELECT", "db", start, start + 5.0));
                return;
            }
        }
        trace.root(start, start + 10.0);
    });
    let requests = log(10, 60, |_, time| combined(time, "GET /page", 200, "0.012")).replace("05/Jan", "06/Jan");
    let calibrated = calibrate(EMPTY, &[&recording, &requests]);
    assert!(calibrated.reports("200 calls without a request in the traces"));
    assert!(calibrated.reports("200 of 400 calls to it have no server span"));
    assert!(calibrated.reports("apart from the lines of recording-1"));
    assert_ne!(calibrated.result.verdict, Verdict::Matches);
}

#[test]
fn database_named_after_its_caller_becomes_a_separate_service() {
    let recording = traces(10, 30, |trace, start| {
        let query = span("front", "select", CLIENT, start, start + 4.0).tag("cassandra.keyspace", "front");
        trace.add(query.tag("peer.service", "front"));
        let search = span("front", "search", CLIENT, start + 5.0, start + 9.0).tag("db.system", "elasticsearch");
        let search = trace.add(search.tag("peer.service", "elasticsearch"));
        trace.add(
            span("front", "POST", CLIENT, start + 5.1, start + 8.9).tag("url.full", "http://index/x").under(search),
        );
        trace.root(start, start + 10.0);
    });
    assert_eq!(calibrate(EMPTY, &[&recording]).services(), ["cassandra", "front", "index"]);
}

#[test]
fn handler_span_after_a_poll_span_counts_as_consumer_service_time() {
    let recording = traces(10, 30, |trace, start| {
        let poll = trace.add(span("a", "poll", CONSUMER, start + 5.0, start + 5.001).tag("kafka.topic", "jobs"));
        trace.add(span("a", "on-message", 1, start + 6.0, start + 25.0).under(poll));
        trace.root(start, start + 3.0);
    });
    near(calibrate(EMPTY, &[&recording]).run(10).metric("service", "a", "mean"), 20.0, 0.05);
}

#[test]
fn messages_that_always_fail_are_not_redelivered_for_ever() {
    let recording = traces(10, 30, |trace, start| {
        trace.add(span("a", "jobs process", CONSUMER, start + 5.0, start + 6.0).failed(true));
        trace.root(start, start + 3.0);
    });
    near(calibrate(EMPTY, &[&recording]).run(10).calls("a"), 1.0, 0.02);
}

/// Traces of `front` from processes with these hosts and process IDs.
fn from_processes(processes: &[(&str, usize)]) -> String {
    let recording =
        traces(10, 60, |trace, start| _ = trace.add(span("front", "GET /", SERVER, start, start + 9.0).under(0)));
    let line = |(line, (host, pid)): (&str, &(&str, usize))| {
        let host = format!(r#"{{"key":"host.name","value":{{"stringValue":"{host}"}}}}"#);
        let pid = format!(r#"{{"key":"process.pid","value":{{"intValue":"{pid}"}}}}"#);
        line.replacen(r#""attributes":["#, &format!(r#""attributes":[{host},{pid},"#), 1) + "\n"
    };
    recording.lines().zip(processes.iter().cycle()).map(line).collect()
}

#[test]
fn replicas_are_counted_by_host_and_fewer_than_configured_cause_a_mismatch() {
    let one_host = from_processes(&[("h", 1), ("h", 2), ("h", 3), ("h", 4)]);
    assert_eq!(calibrate(EMPTY, &[&one_host]).scenario.services["front"].replica_count(), 1);
    let base = node_services(&[]).replace("workers: None,", "replicas: 3, workers: None,");
    for (recording, seen) in [(one_host, 1), (from_processes(&[("h", 1), ("i", 1)]), 2)] {
        let result = calibrate(&base, &[&recording]).result;
        assert_eq!(result.verdict, Verdict::Mismatch);
        assert!(result.summary.contains(&format!("3 replicas in the scenario, but {seen} reported")));
    }
    assert_eq!(calibrate(&base, &[&from_processes(&[("h", 1), ("i", 1), ("j", 1)])]).result.verdict, Verdict::Matches);
}

#[test]
fn guessed_call_is_removed_from_a_route_that_is_faster_than_the_callee() {
    let route = |labels: &str, rate, mean| histogram("http_request_duration_seconds", labels, rate, mean);
    let routes = [route("job=front route=/home", 5.0, 0.002), route("job=front route=/item", 5.0, 0.2)];
    let calibrated = calibrate(&node_services(&["a"]), &[&reply(&[routes.concat(), route("job=a", 5.0, 0.08)])]);
    let calls =
        |name: &str| calibrated.scenario.services["front"].endpoints[name].iter().flat_map(|step| step.calls()).count();
    assert_eq!((calls("home"), calls("item")), (0, 1));
    near(calibrated.run(10).calls("a"), 0.5, 0.1);
}

#[test]
fn wrong_route_latencies_cause_a_mismatch_even_if_overall_latency_matches() {
    let services = r#"services: { "app": (workers: None, endpoints: { "a": [Sleep("10ms")], "b": [Sleep("90ms")] }) }"#;
    let workloads = r#"workloads: { "customers": (mix: { "app/a": 2, "app/b": 1 }, rate: "10/s") }"#;
    let line = |number: u32, time: &str| match number % 6 {
        0 | 1 => combined(time, "GET /b", 200, "0.010"),
        2 | 3 => combined(time, "GET /a", 200, "0.090"),
        _ => combined(time, "GET /a", 200, "0.010"),
    };
    let base = EMPTY.replace("services: {}", services).replace("workloads: {}", workloads);
    let result = calibrate(&base, &[&log(10, 60, line)]).result;
    assert!(result.verdict == Verdict::Mismatch && result.summary.contains("has a p50 of"), "{}", result.summary);
}

#[test]
fn calibration_distrusts_a_counter_shared_by_several_processes() {
    let shared = series("http_requests_total", "job=front", |at| 600.0 + 2.5 * at - 3.0 * (at % 30.0));
    let metrics = reply(&[shared]);
    let calibrated = calibrate(&node_services(&[]), &[&metrics]);
    assert!(calibrated.result.summary.contains("several processes"), "{}", calibrated.result.summary);
    let recording = traces(10, 120, |trace, start| trace.root(start, start + 5.0));
    let calibrated = calibrate(&node_services(&[]), &[&metrics, &recording]);
    assert!(calibrated.reports("ignored the request counters of front"));
    near(calibrated.rate(), 10.0, 0.02);
}

#[test]
fn requests_counted_at_haproxy_frontend_and_backends_are_not_doubled() {
    let total = |side: &str, name: &str, count: u32| {
        format!("haproxy_{side}_http_responses_total{{proxy=\"{name}\",code=\"2xx\"}} {count}\n")
    };
    let scrape = total("frontend", "in", 1_000) + &total("backend", "web", 800) + &total("backend", "api", 200);
    let calibrated = calibrate(EMPTY, &[&scrape]);
    assert_eq!(calibrated.services(), ["api", "web"]);
    near(calibrated.rate(), 12.5, 0.001);
    let side = |side: &str, name: &str| {
        counter(&format!("haproxy_{side}_http_responses_total"), &format!("proxy={name}"), 10.0)
    };
    near(
        calibrate(&node_services(&[]), &[&reply(&[side("frontend", "in"), side("backend", "front")])]).rate(),
        10.0,
        0.01,
    );
}

#[test]
fn recording_with_a_50_percent_error_rate_leaves_the_scenario_unvalidated() {
    let requests =
        log(10, 60, |number, time| combined(time, "GET /", if number % 2 == 0 { 499 } else { 200 }, "0.020"));
    let result = calibrate(EMPTY, &[&requests]).result;
    assert!(result.verdict == Verdict::Unvalidated && result.summary.contains("50% of its requests failed"));
}
