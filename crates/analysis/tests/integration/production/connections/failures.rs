//! Tests how client connections behave when a server terminates, crashes or becomes unreachable.

use models::outcome::Outcome;

use super::{ConnectionRun, assert_near, run};

/// Runs a scenario in which one client calls two replicas with a round-trip time of 10ms, and `fault` starts after 10s.
fn disturbed(client: &str, policies: &str, fault: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "100s", network: (same_region: "5ms"),
        services: {{ "api": (replicas: 2, workers: None, pod: (termination: (pre_stop: "10s")),
            endpoints: {{ "get": [Sleep("100ms")] }}) }},
        workloads: {{ "users": (to: "api/get", rate: "20/s", connection: (clients: 1, {client}), policies: [{policies}]) }},
        faults: [(when: At("10s"), {fault})]"#
    ))
}

const LOST_NODE: &str = r#"what: LoseNodes, target: (service: "api", pod: 0), lasts: "85s""#;
const TIMEOUT: &str = r#"Timeout("2s")"#;

#[test]
fn a_goaway_loses_no_grpc_call() {
    let run = |protocol: &str, policies: &str| {
        run(&format!(
            r#"duration: "30s", network: (same_region: "100ms"),
            services: {{ "api": (replicas: 2, workers: None, pod: (termination: (pre_stop: "10s")),
                endpoints: {{ "get": [Sleep("500ms")] }}) }},
            workloads: {{ "users": (to: "api/get", rate: "100/s", connection: (clients: 1, protocol: {protocol}),
                policies: [{policies}]) }},
            faults: [(what: DeletePods, target: (service: "api", pod: 0), when: At("5s"))]"#
        ))
    };
    let grpc = run("Grpc", "");
    assert!(grpc.failed() == 0 && grpc.stats.refused_streams > 0, "{:?}", grpc.stats);
    let http2 = run("Http2", "");
    assert_eq!(http2.count(Outcome::Refused) as u64, http2.stats.refused_streams);
    assert!(http2.failed() > 0 && http2.failed() == http2.count(Outcome::Refused));
    assert_eq!(run("Http2", "Retry(attempts: 2, retry_on: [RefusedStream])").failed(), 0);
    assert_eq!(run("Http2", "Retry(attempts: 2, retry_on: [ConnectFailure])").failed(), http2.failed());
    let http1 = run("Http1", "");
    assert!(http1.failed() > 0 && http1.failed() == http1.count(Outcome::Reset));
}

#[test]
fn a_crash_or_a_disconnection_resets_the_requests_in_flight() {
    for what in ["Crash", "Disconnect"] {
        let run = run(&format!(
            r#"duration: "20s",
            services: {{ "api": (replicas: 2, workers: None, endpoints: {{ "get": [Sleep("3s")] }}) }},
            workloads: {{ "users": (to: "api/get", users: (count: 7, think: "100ms"),
                connection: (protocol: Grpc, clients: 1)) }},
            faults: [(what: {what}, target: (service: "api", pod: 0), when: At("10s"))]"#
        ));
        assert_eq!((run.count(Outcome::Reset), run.stats.resets, run.stats.opened), (7, 7, 2), "{what}");
    }
}

#[test]
fn a_connection_to_a_lost_node_stays_in_use_unless_the_client_pings() {
    let silent = disturbed("protocol: Grpc", TIMEOUT, LOST_NODE);
    assert!(silent.last_failure() > 95.0 && silent.stats.opened == 1, "{:?}", silent.stats);
    assert_near(silent.stats.stalled_calls as f64, 20.0 * 85.0, 0.08);
    let pinging = disturbed(r#"protocol: Grpc, ping: (timeout: "5s")"#, TIMEOUT, LOST_NODE);
    assert_near(pinging.last_failure(), 15.0, 0.01);
}

#[test]
fn tcp_abandons_a_dead_connection_after_about_15_minutes() {
    let run = run(r#"duration: "20min",
        services: { "api": (replicas: 2, endpoints: { "get": [Sleep("1ms")] }) },
        workloads: { "users": (to: "api/get", rate: "1/s", connection: (protocol: Grpc, clients: 1),
            policies: [Timeout("2s")]) },
        faults: [(what: LoseNodes, target: (service: "api", pod: 0), when: At("10s"))]"#);
    assert_near(run.last_failure(), 10.0 + 924.6, 0.01);
}

#[test]
fn the_connect_timeout_applies_only_to_new_connections() {
    let partition = r#"what: Partition, target: (service: "api"), lasts: "60s""#;
    for fault in [LOST_NODE, partition] {
        let new = disturbed(r#"keepalive: 0, connect_timeout: "300ms""#, TIMEOUT, fault);
        let quick = new.latencies(Outcome::Timeout).filter(|latency| (latency - 300.0).abs() < 1e-6).count();
        assert!(quick > 200 && quick + 10 > new.failed(), "{quick} of {}", new.failed());
        assert_eq!(new.stats.connect_timeouts, quick as u64);
        let open = disturbed(r#"protocol: Http2, connect_timeout: "300ms""#, TIMEOUT, fault);
        assert!(open.failed() > 1_000 && open.latencies(Outcome::Timeout).all(|latency| latency > 1_999.0));
        assert_eq!(open.stats.connect_timeouts, 0);
    }
}

#[test]
fn a_retry_policy_recognises_a_connect_timeout() {
    let client = r#"balancing: L7, keepalive: 0, connect_timeout: "300ms""#;
    let retry = |on: &str| format!("Retry(attempts: 2, elsewhere: true, retry_on: [{on}]), {TIMEOUT}");
    assert!(disturbed(client, &retry("ConnectFailure"), LOST_NODE).failed() < 10);
    assert!(disturbed(client, &retry("Status(503)"), LOST_NODE).failed() > 200);
}

#[test]
fn established_connections_need_neither_dns_nor_a_valid_certificate() {
    for what in ["DnsFailure()", "ExpiredCertificate()"] {
        let fault = format!(r#"what: {what}, target: (service: "api"), lasts: "20s""#);
        assert_eq!(disturbed("protocol: Grpc", "", &fault).failed(), 0, "{what}");
        assert_near(disturbed("keepalive: 0", "", &fault).failed() as f64, 400.0, 0.15);
    }
}

#[test]
fn grpc_backs_off_between_attempts_to_connect() {
    let run = run(r#"duration: "60s",
        services: { "api": (down: true, endpoints: { "get": [Sleep("1ms")] }) },
        workloads: { "users": (to: "api/get", rate: "20/s", connection: (protocol: Grpc, clients: 1)) }"#);
    // The client tries to connect at about 0s, 1s, 2.6s, 5.2s, 9.3s, 16s, 26s and 43s.
    assert_eq!((run.stats.connect_failures, run.count(Outcome::Refused)), (8, run.responses.len()));
}

#[test]
fn client_connections_close_when_the_client_process_exits() {
    let run = run(r#"duration: "60s",
        services: {
            "api": (workers: None, server: (max_streams: 1), endpoints: { "get": [Sleep("200ms")] }),
            "web": (workers: None, upstreams: { "api": (protocol: Grpc) }, endpoints: { "get": [Call(to: "api/get")] }),
        },
        workloads: { "users": (to: "web/get", users: (count: 5, think: "10ms")) },
        faults: [(what: Crash, target: (service: "web"), when: At("10s"))]"#);
    assert_eq!((run.count(Outcome::Reset), run.stats.opened, run.stats.open), (5, 2, 1));
}

#[test]
fn pings_detect_a_paused_server() {
    let pause = |lasts: &str| format!(r#"what: Pause, target: (service: "api", pod: 0), lasts: "{lasts}""#);
    let client = r#"protocol: Grpc, ping: (interval: "10s", timeout: "5s")"#;
    assert_near(disturbed(client, TIMEOUT, &pause("60s")).last_failure(), 25.0, 0.02);
    assert_eq!(disturbed(client, TIMEOUT, &pause("12s")).stats.opened, 1);
}

#[test]
fn a_connection_closed_by_the_server_during_a_partition_is_reset_on_its_next_use() {
    let run = run(r#"duration: "100s", network: (),
        services: { "api": (server: (idle_timeout: "10s"), endpoints: { "get": [Sleep("1ms")] }) },
        workloads: { "users": (to: "api/get", users: (count: 1, think: "30s"), connection: ()) },
        faults: [(what: Partition, target: (service: "api"), when: At("35s"), lasts: "10s")]"#);
    let outcomes: Vec<Outcome> = run.responses.iter().map(|response| response.1).collect();
    assert_eq!(outcomes, [Outcome::Ok, Outcome::Reset, Outcome::Ok]);
}

#[test]
fn a_timed_out_or_cancelled_attempt_stops_counting_towards_the_proxy_maxconn() {
    // Hedges and timeouts abandon attempts while they connect, while they wait for a connection, and after sending.
    let run = run(r#"duration: "60s", network: (same_region: "20ms"),
        services: { "api": (replicas: 2, workers: None, proxy: (maxconn: 10),
            endpoints: { "get": [Sleep(Exponential(mean: "100ms"))] }) },
        workloads: { "users": (to: "api/get", rate: Steps([("0s", "60/s"), ("30s", "1/s")]),
            connection: (balancing: L7, clients: 1, max_connections: 2),
            policies: [Timeout("500ms"), Hedge(after: "100ms")]) }"#);
    let late: Vec<Outcome> =
        run.responses.iter().filter(|response| response.0 > 45.0).map(|response| response.1).collect();
    assert!(run.stats.waits > 100 && run.count(Outcome::Timeout) > 100, "{:?}", run.stats);
    assert!(late.iter().filter(|outcome| **outcome == Outcome::Ok).count() > 5, "{late:?}");
}
