//! Tests HTTP/1.1 keep-alive: the race between a request and the server's idle timeout, the cost of connecting, and the
//! limits of a proxy.

use models::outcome::Outcome;

use super::{ConnectionRun, assert_near, run};

/// Runs a scenario in which users with a mean think time of 1s call a server. The round-trip time is 100ms, and the
/// server's idle timeout is 1s.
fn racing(client: &str, workload: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "10min", network: (same_region: "50ms"),
        services: {{ "api": (workers: None, server: (idle_timeout: "1s"), endpoints: {{ "get": [Sleep("1ms")] }}) }},
        workloads: {{ "users": (to: "api/get", users: (count: 20, think: Exponential(mean: "1s")),
            connection: ({client}), {workload}) }}"#
    ))
}

#[test]
fn requests_sent_within_one_round_trip_of_the_server_idle_timeout_are_reset() {
    let run = racing("", "");
    // A request is reset if its connection was idle for 0.9s to 1s, which has the probability `chance`. The next
    // request opens a new connection and cannot be reset, so the error rate is `chance / (1 + chance)`.
    let chance = libm::exp(-0.9) - libm::exp(-1.0);
    assert_near(run.failed() as f64 / run.responses.len() as f64, chance / (1.0 + chance), 0.12);
    assert_eq!(run.count(Outcome::Reset), run.failed());
    assert!(run.stats.idle_resets.abs_diff(run.failed() as u64) <= 1);
}

#[test]
fn a_shorter_client_timeout_or_http2_or_a_retry_avoids_keep_alive_race_failures() {
    for client in [r#"idle_timeout: "900ms""#, "keepalive: 0", "protocol: Http2"] {
        assert_eq!(racing(client, "").failed(), 0, "{client}");
    }
    assert!(racing(r#"idle_timeout: "950ms""#, "").failed() > 100, "the margin must be a whole round trip");
    let retried = racing("", "policies: [Retry(attempts: 2, retry_on: [ConnectionError])]");
    assert!(retried.stats.idle_resets > 100 && retried.failed() == 0);
}

#[test]
fn pooled_connections_are_reset_by_the_keep_alive_race() {
    let run = |timeout: &str| {
        run(&format!(
            r#"duration: "2h", network: (same_zone: "50ms", same_region: "50ms"),
            components: {{ "up": Pool(to: "api", min: 0, max: 10, idle_timeout: "10s", round_trips: 1) }},
            services: {{
                "api": (workers: None, server: (idle_timeout: "{timeout}"), endpoints: {{ "get": [Sleep("1ms")] }}),
                "proxy": (workers: None, endpoints: {{ "get": [Use(of: "up", steps: [Call(to: "api/get")])] }}),
            }},
            workloads: {{ "users": (to: "proxy/get", users: (count: 1, think: Exponential(mean: "1s"))) }}"#
        ))
    };
    // The proxy's pooled connection is idle for the user's think time plus the round trip between the user and the
    // proxy.
    let short = run("1s");
    let chance = libm::exp(-0.8) - libm::exp(-0.9);
    assert_near(short.failed() as f64 / short.responses.len() as f64, chance / (1.0 + chance), 0.2);
    assert_eq!(run("2min").failed(), 0);
}

#[test]
fn only_a_new_connection_pays_for_the_handshake() {
    let latency = |client: &str| {
        let run = run(&format!(
            r#"duration: "60s", network: (same_region: "5ms"),
            services: {{ "api": (endpoints: {{ "get": [Sleep("1ms")] }}) }},
            workloads: {{ "users": (to: "api/get", users: (count: 1, think: "1s"),
                connection: (round_trips: 3, connect_time: "2ms", {client})) }}"#
        ));
        (run.responses[0].2.round(), run.responses[1].2.round())
    };
    assert_eq!(latency(""), (43.0, 11.0));
    assert_eq!(latency("keepalive: 0"), (43.0, 43.0));
    assert_eq!(latency(r#"idle_timeout: "999ms""#), (43.0, 43.0));
}

/// Runs a proxy with two users. One triggers bursts of eight parallel calls, with the think time `burst`. The other
/// triggers a single call about every 0.1 s.
fn bursts(client: &str, burst: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "20s",
        services: {{
            "api": (replicas: 2, workers: None, endpoints: {{ "get": [Sleep("10ms")] }}),
            "proxy": (workers: None, upstreams: {{ "api": ({client}) }},
                endpoints: {{ "one": [Call(to: "api/get")], "many": [All([(to: "api/get", times: 8)])] }}),
        }},
        workloads: {{
            "bursts": (to: "proxy/many", users: (count: 1, think: "{burst}")),
            "steady": (to: "proxy/one", users: (count: 1, think: "107ms")),
        }}"#
    ))
}

#[test]
fn the_keepalive_limit_caps_the_total_of_idle_connections_across_all_replicas() {
    let kept = bursts("balancing: L7", "3s");
    let limited = bursts("balancing: L7, keepalive: 3", "3s");
    assert!((8..=9).contains(&kept.stats.open) && kept.stats.opened == kept.stats.open, "{:?}", kept.stats);
    assert_eq!(limited.stats.open, 3);
    assert!(limited.stats.opened >= 3 + 6 * 5, "each of six bursts opens five more: {:?}", limited.stats);
}

#[test]
fn lifo_reuse_lets_spare_connections_expire() {
    let open = |order: &str| bursts(&format!(r#"idle_timeout: "2s", reuse: {order}"#), "11s").stats.open;
    assert_eq!(open("Lifo"), 1);
    assert!(open("Fifo") >= 8);
}

#[test]
fn a_proxied_request_takes_two_worker_connections() {
    let run = |limit: u32, users: u32, connection: &str| {
        run(&format!(
            r#"duration: "20s",
            services: {{
                "proxy": (workers: None, server: (worker_connections: {limit}),
                    endpoints: {{ "get": [Call(to: "api/get")] }}),
                "api": (workers: None, endpoints: {{ "get": [Sleep("1s")] }}),
            }},
            workloads: {{ "users": (to: "proxy/get", users: (count: {users}, think: Exponential(mean: "100ms")),
                {connection}) }}"#
        ))
    };
    assert_eq!(run(20, 10, "").failed(), 0);
    for (limit, outcome) in [(20, Outcome::Refused), (21, Outcome::Dependency)] {
        let full = run(limit, 30, "");
        assert_near(full.count(Outcome::Ok) as f64, 10.0 * 19.0, 0.03);
        assert_eq!(full.count(outcome), full.failed());
        assert!(full.stats.worker_refusals as usize >= full.failed() && full.failed() > 1_000);
    }
}

#[test]
fn a_server_closes_idle_connections_when_it_reaches_worker_connections() {
    let run = run(r#"duration: "60s",
        services: { "api": (workers: None, server: (worker_connections: 10), endpoints: { "get": [Sleep("1ms")] }) },
        workloads: { "users": (to: "api/get", rate: "10/s", connection: (clients: 100)) }"#);
    assert_eq!((run.failed(), run.stats.open), (0, 10));
}

#[test]
fn idle_connections_count_towards_the_connection_limit_of_a_replica() {
    let run = run(r#"duration: "60s",
        services: { "api": (workers: None, connections: 5, endpoints: { "get": [Sleep("1ms")] }) },
        workloads: { "users": (to: "api/get", rate: "20/s", connection: (clients: 10)) }"#);
    assert_near(run.count(Outcome::Refused) as f64 / run.responses.len() as f64, 0.5, 0.1);
    assert_eq!(run.stats.open, 5);
}
