//! Tests how a gRPC channel fails and reconnects.

use models::outcome::Outcome;

use super::{ConnectionRun, run};

/// Runs a scenario in which gRPC clients call ten replicas that are affected by `fault` from the start.
fn outage(load: &str, client: &str, fault: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "400s",
        services: {{ "api": (replicas: 10, endpoints: {{ "get": [Sleep("1ms")] }}) }},
        workloads: {{ "users": (to: "api/get", {load}, connection: (protocol: Grpc, {client})) }},
        faults: [(target: (service: "api"), when: At("0s"), {fault})]"#
    ))
}

#[test]
fn calls_fail_at_once_after_the_first_attempt_to_connect_has_timed_out() {
    for client in
        ["resolve: Watch", "resolve: OnReconnect", r#"resolve: Every("5s")"#, "resolve: AtStart, balancing: L7"]
    {
        let run = outage(r#"rate: "2/s""#, &format!("clients: 1, {client}"), r#"what: Partition, lasts: "100s""#);
        let later: Vec<_> = run.responses.iter().filter(|(end, ..)| (25.0..100.0).contains(end)).collect();
        assert!(later.len() > 120, "{client}: {}", later.len());
        assert!(later.iter().all(|(_, outcome, latency)| *outcome == Outcome::Refused && *latency == 0.0), "{client}");
        assert!(run.latencies(Outcome::Ok).all(|latency| latency < 10.0), "{client}: no call outlasts the partition");
        assert!(run.last_failure() < 150.0, "{client}: {}", run.last_failure());
    }
}

#[test]
fn the_reconnect_backoff_keeps_growing_while_the_channel_has_no_calls() {
    let fault = r#"what: ExpiredCertificate(), lasts: "215s""#;
    // Expect calls to keep failing well after the fault ends, which shows that the backoff grew while the channel was
    // idle. If the channel reconnected only when called, its backoff would stay below the users' think time.
    let run = outage(r#"users: (count: 50, think: "30s")"#, "", fault);
    assert!((245.0..215.0 + 1.2 * 120.0).contains(&run.last_failure()), "{}", run.last_failure());
}

#[test]
fn multiple_connections_do_not_make_the_reconnect_backoff_grow_faster() {
    let client = "clients: 1, min_connections: 12, connect_timeout: \"5s\"";
    let run = outage(r#"rate: "5/s""#, client, r#"what: Partition, lasts: "8s""#);
    assert!(run.stats.connect_timeouts >= 12 && run.last_failure() < 12.0, "{}", run.last_failure());
}

#[test]
fn a_refused_call_is_resent_only_once() {
    let run = |second: &str| {
        run(&format!(
            r#"duration: "8s", network: (same_region: "100ms"),
            services: {{ "api": (replicas: 3, workers: None, endpoints: {{ "get": [Sleep("1s")] }}) }},
            workloads: {{ "users": (to: "api/get", rate: "300/s",
                connection: (clients: 1, protocol: Grpc, balancing: L7, resolve: AtStart)) }},
            faults: [(what: DeletePods, target: (service: "api", pod: 0), when: At("3s")),
                (what: DeletePods, target: (service: "api", pod: 1), when: At("{second}"))]"#
        ))
    };
    assert_eq!(run("5s").failed(), 0);
    // The second pod terminates one round trip after the first, while resent calls are on their way to it.
    let twice = run("3200ms");
    assert!(twice.failed() > 0 && twice.failed() == twice.count(Outcome::Refused), "{:?}", twice.stats);
}

#[test]
fn server_exit_without_goaway_resets_calls_in_transit() {
    let run = |on_term: &str| {
        run(&format!(
            r#"duration: "12s", network: (same_region: "50ms"),
            services: {{ "api": (replicas: 2, pod: (termination: (pre_stop: "5s", on_term: {on_term})),
                endpoints: {{ "get": [] }}) }},
            workloads: {{ "users": (to: "api/get", rate: "200/s", connection: (clients: 1, protocol: Grpc)) }},
            faults: [(what: DeletePods, target: (service: "api", pod: 0), when: At("5s"))]"#
        ))
    };
    assert_eq!(run("Drain").failed(), 0);
    let exited = run("Exit");
    assert!(exited.failed() > 3 && exited.failed() == exited.count(Outcome::Reset), "{:?}", exited.stats);
}
