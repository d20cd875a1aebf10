//! Tests L4 and L7 balancing, stream limits and the maximum connection age.

use models::outcome::Outcome;

use super::{ConnectionRun, assert_near, load, run};
use crate::support;

/// Builds a scenario in which two replicas of a gateway call `api`.
fn gateway(api: &str, client: &str, more: &str) -> String {
    format!(
        r#"duration: "60s", {more}
        services: {{
            "api": ({api}, workers: None, endpoints: {{ "get": [Sleep("10ms")] }}),
            "gateway": (replicas: 2, workers: None, upstreams: {{ "api": ({client}) }},
                endpoints: {{ "get": [Call(to: "api/get")] }}),
        }},
        workloads: {{ "users": (to: "gateway/get", rate: "30/s") }}"#
    )
}

const SCALE_OUT: &str = r#"actions: [(do: Scale(service: "api", to: 6), when: At("5s"), takes: "0s")],"#;

#[test]
fn two_grpc_clients_reach_two_of_six_pods() {
    for protocol in ["Grpc", "Http2"] {
        let run = run(&gateway("replicas: 6", &format!("protocol: {protocol}"), ""));
        assert_eq!((run.replicas_used(), run.failed()), (2, 0));
        assert_eq!((run.stats.opened, run.stats.open, run.stats.ready, run.stats.unconnected), (2, 2, 6, 4));
    }
}

#[test]
fn the_clients_of_a_workload_have_one_connection_each() {
    for load in [r#"rate: "30/s", connection: (protocol: Grpc, clients: 3)"#, CLOSED] {
        let run = run(&format!(
            r#"duration: "10s", services: {{ "api": (replicas: 6, endpoints: {{ "get": [Sleep("10ms")] }}) }},
            workloads: {{ "users": (to: "api/get", {load}) }}"#
        ));
        assert_eq!((run.replicas_used(), run.stats.opened), (3, 3));
    }
}

const CLOSED: &str = r#"users: (count: 3, think: "100ms"), connection: (protocol: Grpc)"#;

#[test]
fn l7_balancing_and_channel_pools_load_all_pods_evenly() {
    let clients =
        [("balancing: L7", 6..=12), ("balancing: L7, resolve: OnReconnect", 12..=12), ("min_connections: 3", 6..=6)];
    for (client, opened) in clients {
        let run = run(&gateway("replicas: 6", &format!("protocol: Grpc, {client}"), ""));
        run.served.iter().for_each(|served| assert_near(*served as f64, run.responses.len() as f64 / 6.0, 0.02));
        assert!(opened.contains(&run.stats.opened), "{client}: {}", run.stats.opened);
    }
}

#[test]
fn http1_keep_alive_is_sticky_unless_connections_are_replaced() {
    // A client opens only as many connections as it has concurrent requests, and each stays on its replica.
    let sticky = run(&gateway("replicas: 20", "", ""));
    assert!(sticky.stats.opened <= 10 && sticky.replicas_used() as u64 == sticky.stats.opened, "{:?}", sticky.served);
    for (client, requests_per_connection) in [("keepalive: 0", 1.0), ("max_requests: 10", 10.0)] {
        let run = run(&gateway("replicas: 6", client, ""));
        assert_near(run.stats.calls as f64 / run.stats.opened as f64, requests_per_connection, 0.04);
        run.served.iter().for_each(|served| assert_near(*served as f64, run.responses.len() as f64 / 6.0, 0.1));
    }
}

#[test]
fn new_pods_get_grpc_traffic_only_if_connections_have_a_maximum_age() {
    assert_eq!(run(&gateway("replicas: 2", "protocol: Grpc", SCALE_OUT)).replicas_used(), 2);
    let aged = run(&gateway(r#"replicas: 2, server: (max_age: "3s")"#, "protocol: Grpc", SCALE_OUT));
    assert_eq!((aged.replicas_used(), aged.failed()), (6, 0));
    assert_near(aged.stats.expired as f64, 2.0 * 60.0 / 3.0, 0.08);
}

/// Runs a scenario in which ten users call a replica that takes `sleep` for each request.
fn busy(server: &str, client: &str, sleep: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "60s",
        services: {{ "api": (workers: None, server: ({server}), endpoints: {{ "get": [Sleep("{sleep}")] }}) }},
        workloads: {{ "users": (to: "api/get", users: (count: 10, think: "0s"), connection: ({client})) }}"#
    ))
}

#[test]
fn requests_in_flight_are_reset_when_the_grace_period_after_the_maximum_connection_age_ends() {
    assert_eq!(busy(r#"max_age: "1s""#, "protocol: Grpc", "5s").failed(), 0);
    assert_eq!(busy(r#"max_age: "1s", max_age_grace: "4200ms""#, "protocol: Grpc", "5s").failed(), 0);
    // Expect resets after 2.9 to 3.1 s: the maximum connection age of 1 s has 10% jitter, and the 2 s grace period has
    // none.
    let run = busy(r#"max_age: "1s", max_age_grace: "2s""#, "protocol: Grpc", "5s");
    assert_eq!(run.count(Outcome::Reset), run.responses.len());
    let (min, max) =
        run.latencies(Outcome::Reset).fold((f64::MAX, 0.0), |(min, max), latency| (latency.min(min), latency.max(max)));
    assert!((2_900.0..2_920.0).contains(&min) && (3_080.0..=3_100.0).contains(&max), "{min} to {max}");
}

#[test]
fn grpc_queues_at_the_stream_limit_and_http2_opens_another_connection() {
    let queued = busy("max_streams: 2", "protocol: Grpc, clients: 1", "200ms");
    assert_near(queued.responses.len() as f64, 2.0 * 60.0 / 0.2, 0.01);
    assert_near(queued.mean_latency(), 1_000.0, 0.01);
    assert_near(queued.stats.waited.as_secs_f64() / queued.stats.waits as f64, 0.8, 0.03);
    assert_eq!(queued.stats.opened, 1);
    let opened = busy("max_streams: 2", "protocol: Http2, clients: 1", "200ms");
    assert_eq!((opened.stats.opened, opened.stats.waits), (5, 0));
    assert_near(opened.mean_latency(), 200.0, 1e-9);
    assert_near(busy("", "clients: 1, max_connections: 5", "200ms").mean_latency(), 400.0, 0.01);
}

#[test]
fn persistent_clients_move_to_new_pods_after_the_maximum_age() {
    let run = |server: &str| {
        run(&format!(
            r#"duration: "60s", {SCALE_OUT}
            services: {{ "api": (replicas: 2, server: ({server}), endpoints: {{ "get": [Sleep("1ms")] }}) }},
            workloads: {{ "phones": (to: "api/get", clients: (count: 120, wait: "10ms", heartbeat: "30s")) }}"#
        ))
    };
    let aged = run(r#"max_age: "20s""#);
    assert_near(aged.responses.len() as f64, 120.0 * 3.0, 0.03);
    assert_eq!(aged.stats.unconnected, 0);
    assert_eq!(run(r#"idle_timeout: "31s""#).responses.len(), 0, "heartbeats keep the connections open");
    assert_eq!(run(r#"idle_timeout: "25s""#).responses.len(), 2 * 120);
}

#[test]
fn connection_metrics_are_reported_only_for_services_called_with_connection_settings() {
    let results = support::simulate(&load(&gateway("replicas: 6", "protocol: Grpc", "")));
    let metric = |service, name| results.metric("service", service, name).map(|metric| metric.value);
    assert_eq!(metric("api", "connections.opened"), Some(2.0));
    assert_near(metric("api", "connections.unused_replicas").unwrap(), 4.0, 0.01);
    assert_eq!(metric("gateway", "connections.open"), None);
}

#[test]
fn a_rolling_update_with_a_pre_stop_delay_loses_no_request() {
    let api = r#"replicas: 3, pod: (termination: (pre_stop: "5s"))"#;
    let release = r#"releases: [(service: "api", when: At("5s"), version: (name: "v2"))],"#;
    for client in ["protocol: Grpc", "protocol: Http2, balancing: L7", "protocol: Http1"] {
        let run = run(&gateway(api, client, release));
        assert!(run.failed() == 0 && run.stats.opened >= 4, "{client}: {:?}", run.stats);
    }
}

#[test]
fn blue_green_mirroring_also_copies_requests_sent_over_long_lived_grpc_connections() {
    let api = r#"replicas: 2, rollout: BlueGreen(mirror: true,
        before: (checks: [ErrorRate(max: "5%")], interval: "1min", count: 4))"#;
    let release = r#"releases: [(service: "api", when: At("5s"), version: (name: "v2"))],"#;
    let mirrored = |client| run(&gateway(api, client, release)).served[2..].iter().sum::<u64>() as f64;
    assert!(mirrored("balancing: L7") > 1_000.0);
    assert_near(mirrored("protocol: Grpc"), mirrored("balancing: L7"), 0.01);
}
