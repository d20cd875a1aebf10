//! Tests the root causes and advice for problems with connections, same-zone routing and failover.

use sim_core::results::{Results, Verdict};

use crate::support;
use crate::support::incident_scenarios::{load, run};

/// Formats the worst incident's causal chain as "kind at location" entries, from the symptom to the root cause.
fn chain(results: &Results) -> String {
    let causes = results.troubles.first().expect("there is an incident").why.chain.iter();
    causes.map(|cause| format!("{} at {}", cause.kind, cause.at)).collect::<Vec<_>>().join(" < ")
}

/// Asserts that the chain contains `cause`, and that a candidate change to `setting` meets the SLO.
#[track_caller]
fn assert_diagnosed(overrides: &[&str], cause: &str, setting: &str) {
    let results = run("connection-causes", overrides);
    assert_eq!(results.checks[0].verdict, Verdict::Fail, "{overrides:?}");
    assert!(chain(&results).contains(cause), "{overrides:?}: {}", chain(&results));
    let mut changes = load("connection-causes", overrides).scenario.candidate_changes();
    changes.retain(|change| change.path.ends_with(setting));
    let is_fixed = changes.iter().any(|change| {
        let set = format!("{}={}", change.path, change.value);
        run("connection-causes", &[overrides, &[&set]].concat()).checks[0].verdict == Verdict::Pass
    });
    assert!(is_fixed, "{overrides:?}: {changes:?}");
}

#[test]
fn diagnosis_blames_the_http2_stream_limit() {
    let limit = "services.api.server=(max_streams: 3)";
    assert_diagnosed(&[limit], "stream limit at api", "max_streams");
    assert_diagnosed(&[limit], "stream limit at api", "min_connections");
}

#[test]
fn diagnosis_blames_the_connection_limit_of_a_client() {
    let limit = "services.front.upstreams.api=(max_connections: 4)";
    assert_diagnosed(&[limit], "client connection limit at api", "max_connections");
}

#[test]
fn diagnosis_blames_the_worker_connections_limit_of_a_proxy() {
    let overrides = ["services.front.upstreams.api=(balancing: L7)", "services.front.server=(worker_connections: 7)"];
    assert_diagnosed(&overrides, "worker connections at front", "worker_connections");
}

#[test]
fn diagnosis_blames_stale_addresses_of_deleted_pods() {
    let client = r#"services.front.upstreams.api=(balancing: L7, resolve: AtStart, connect_timeout: "1s")"#;
    let delete = r#"faults=[(what: DeletePods(), target: (service: "api", count: 1), when: At("20s"))]"#;
    assert_diagnosed(&[client, delete], "stale addresses at api", "resolve");
}

#[test]
fn diagnosis_blames_uneven_load_on_a_client_that_has_not_resolved_new_replicas() {
    let overrides = [
        "services.front.upstreams.api=(protocol: Grpc, balancing: L7, resolve: OnReconnect)",
        "services.api.workers=4",
        r#"workloads.users.rate=Steps([("0s", "10/s"), ("30s", "50/s")])"#,
        r#"actions=[(do: Scale(service: "api", to: 6), when: At("10s"))]"#,
    ];
    assert_diagnosed(&overrides, "uneven load at api < stale addresses at api", "resolve");
}

#[test]
fn diagnosis_blames_uneven_load_on_unevenly_pinned_connections() {
    // Three connections put two thirds of the load on one of two replicas, and none is idle.
    let overrides = [
        "services.front.upstreams.api=(protocol: Grpc, min_connections: 3)",
        "services.api.workers=8",
        "workloads.users.rate=63/s",
    ];
    assert_diagnosed(&overrides, "uneven load at api < pinned connections at api", "balancing");
}

#[test]
fn diagnosis_blames_a_short_grace_period_at_the_maximum_connection_age() {
    let server = r#"services.api.server=(max_age: "1s", max_age_grace: "10ms")"#;
    assert_diagnosed(&[server], "connection age at api", "max_age_grace");
}

#[test]
fn diagnosis_traces_dead_connections_and_connect_timeouts_to_a_lost_node() {
    let lose = r#"faults=[(what: LoseNodes, target: (service: "api", pod: 0), when: At("20s"), lasts: "1h")]"#;
    let dead = run("connection-causes", &[lose]);
    assert_eq!(chain(&dead), "dead connection at api < lost node at api");

    let client = r#"services.front.upstreams.api=(balancing: L7, keepalive: 0, connect_timeout: "1s")"#;
    let retry =
        r#"services.front.endpoints.get[0].policies=[Retry(first: "0s", elsewhere: true, retry_on: [ConnectFailure])]"#;
    assert_diagnosed(&[lose, client, retry], "connect timeout at api < lost node at api", "connect_timeout");
}

#[test]
fn a_connect_timeout_below_the_handshake_is_not_blamed_on_the_network() {
    let overrides = [
        r#"services.front.upstreams.api=(balancing: L7, connect_timeout: "100ms", round_trips: 3)"#,
        r#"network=(same_node: "20ms", same_zone: "20ms", same_region: "20ms")"#,
    ];
    assert_eq!(chain(&run("connection-causes", &overrides)), "connect timeout at api");
    assert_diagnosed(&overrides, "connect timeout at api", "connect_timeout");
}

#[test]
fn stale_address_failures_are_attributed_to_the_release() {
    let client = r#"services.front.upstreams.api=(balancing: L7, resolve: Every("30s"))"#;
    let release = r#"releases=[(service: "api", version: (name: "v2"), when: At("10s"))]"#;
    let results = run("connection-causes", &[client, release]);
    assert_eq!(chain(&results), "stale addresses at api");
    let trigger = &results.troubles[0].trigger;
    assert!(trigger.as_ref().is_some_and(|trigger| trigger.contains("v2")), "{trigger:?}");
}

#[test]
fn a_crash_is_not_mistaken_for_the_keep_alive_race() {
    let overrides = [
        "services.front.upstreams.api=(balancing: L7)",
        r#"services.api.server=(idle_timeout: "1s")"#,
        "services.api.pod.startup=10s",
        r#"faults=[(what: Crash, target: (service: "api"), when: At("20s"))]"#,
    ];
    let results = run("connection-causes", &overrides);
    assert!(chain(&results).ends_with("killed at api"), "{}", chain(&results));
}

#[test]
fn diagnosis_reports_that_pooled_connections_do_not_reach_new_replicas() {
    let results = run("grpc-by-pool", &["components.channel.max=100", "duration=5min"]);
    let root = results.troubles[0].why.chain.last().expect("there is a root cause");
    assert_eq!(root.claim, "load does not reach the new replicas of ingest");
}

#[test]
fn diagnosis_blames_same_zone_routing_that_saturates_one_zone() {
    assert_eq!(chain(&run("prefer-close", &[])), "overload at api < uneven load at api < same-zone routing at api");
    // With a caller in each zone, the service is saturated as a whole.
    let even = run("prefer-close", &["services.front.replicas=3", "workloads.users.rate=300/s", "duration=10s"]);
    assert_eq!(chain(&even), "overload at api");
}

#[test]
fn diagnosis_blames_the_lag_limit_that_blocks_failover() {
    let lagging = ["workloads.writers.rate=10/s", "components.rows.record_size=20KiB"];
    assert_eq!(chain(&run("patroni-lag", &lagging)), "no primary at db < failover lag limit at db");
    let raised = [&lagging[..], &["components.rows.replication.maximum_lag_on_failover=30MiB"]].concat();
    let results = run("patroni-lag", &raised);
    let mut causes = results.troubles.iter().flat_map(|incident| &incident.why.chain);
    assert!(causes.all(|cause| cause.kind.label() != "failover lag limit"));
}

#[test]
fn the_built_in_connection_scenarios_report_the_expected_root_cause_and_pass_with_the_fix() {
    for (name, root, fix) in [
        (
            "grpc-scale-out",
            "uneven load at ingest < pinned connections at ingest",
            "services.ingest.server.max_age=10s",
        ),
        ("keep-alive-race", "keep-alive race at app", "services.app.server.idle_timeout=65s"),
    ] {
        let results = support::run(name, &[]);
        assert_eq!(results.checks[0].verdict, Verdict::Fail, "{name}");
        assert!(chain(&results).ends_with(root), "{name}: {}", chain(&results));
        assert_eq!(support::run(name, &[fix]).checks[0].verdict, Verdict::Pass, "{name}");
    }
}
